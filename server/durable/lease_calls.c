// A lease call takes a TAKE, SETTLE, PENDING or SHOW to the coordinator. It exists at the client's
// node and, if a request about leases is forwarded, again at the coordinator. A forwarded call has
// a channel of the link, and gets exactly one answer on it. STOP only asks for that answer at once,
// so an answer that crosses it still finds its call, which gives the events back. Repeating a
// request loses no event, so a call whose coordinator ends or changes is simply placed again. If
// another node does not answer a SHOW, this node does. FOLLOWER and REPORT travel as SHOW does, but
// only the coordinator may take a REPORT.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/model/requests/request_type.h"
#include "proto/model/subscriptions/follower_names.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "server/durable/attachments_state.h"
#include "server/durable/holders.h"
#include "server/durable/take_window.h"

enum {
    CALLS_BYTES_MAX = 128 * 1024 * 1024, // of the open calls of a node
    CALL_RETRY_MS = 20,
    CALL_UNKNOWN_RETRIES_MAX = 25, // for a subscription that another node may just have created
};

enum call_place {
    CALL_NOWHERE, // its timer is set
    CALL_HERE,    // its job waits, or is finished
    CALL_UNSENT,
    CALL_SENT,
    CALL_STOP_UNSENT,
    CALL_STOP_SENT,
};

struct lease_call {
    struct list_node link;       // of attachments.calls_in_order
    struct tree_node by_session; // of attachments.calls: the session's address, a serial number
    struct list_node ready_link; // of peer.calls_ready
    struct attachments *attachments;
    struct lease_job job; // has the request and its reply
    size_t bytes;
    enum call_place place;
    struct peer_forwards *asker; // the node that has forwarded the call, or NULL
    struct peer_forwards *peer;  // the coordinator, while the call is forwarded
    uint64_t channel;            // of the link to `asker` or `peer`
    struct buffer cursor;        // job.need, encoded for `peer`
    struct take_window window;
    struct timer retry;
    uint32_t retries;
    bool is_hurried;      // its next retry does not pause
    struct denial cancel; // its text is static; the code 0: the call is not cancelled
};

static const struct request *request_of(const struct lease_call *call)
{
    return &call->job.call->request;
}

static bool is_take(const struct lease_call *call)
{
    return request_of(call)->kind == REQUEST_TAKE;
}

static bool is_show(const struct lease_call *call)
{
    return request_of(call)->kind == REQUEST_SUBSCRIPTIONS;
}

static bool is_report(const struct request *request)
{
    return request->kind == REQUEST_SUBSCRIPTIONS &&
           request->subscriptions.which == SUBSCRIPTIONS_REPORT;
}

static bool only_looks(const struct lease_call *call)
{
    const struct request *request = request_of(call);
    return is_show(call) ||
           (request->kind == REQUEST_PENDING && request->pending.which <= PENDING_LIST_HOLDER);
}

static bool is_claim(const struct lease_call *call)
{
    const struct request *request = request_of(call);
    return request->kind == REQUEST_PENDING && request->pending.which >= PENDING_RESEND &&
           request->pending.which <= PENDING_CLAIM_RANGE;
}

static struct bytes name_of(const struct lease_call *call)
{
    return request_subscription_of(request_of(call));
}

static bool has_need(const struct lease_call *call)
{
    return is_take(call) || request_of(call)->kind == REQUEST_PENDING;
}

static bool is_for_named(const struct lease_call *call)
{
    const struct request *request = request_of(call);
    return request->kind == REQUEST_PENDING || (is_take(call) && request->take.is_named);
}

static struct lease_call *call_of(struct tree_node *by_session)
{
    return container_of(by_session, struct lease_call, by_session);
}

// --- Ending ------------------------------------------------------------------------------------

// Takes over the call.
static void send_answer(struct attachments *attachments, struct peer_forwards *asker,
                        struct call *call)
{
    if (asker) {
        guest_answer(asker, &call->letter);
    } else if (call->request.kind != REQUEST_SUBSCRIPTIONS) {
        call_answer(attachments->node, call);
    } else if (is_report(&call->request) &&
               attachments_coordinator(attachments, call->request.subscriptions.name)) {
        if (call_error(call) == WIRE_SHUTTING_DOWN && !attachments->is_closed) {
            call_set_error(call, WIRE_BUSY, "the coordinator is changing: report again later");
        }
        attachments_answer_show(attachments, call);
    } else if (call_error(call) && !attachments->is_closed) {
        call_clear_reply(call); // the coordinator does not know it yet, or cannot say
        attachments_show(attachments, call, 0);
    } else {
        attachments_answer_show(attachments, call);
    }
}

static void call_unplace(struct lease_call *call)
{
    if (call->place == CALL_HERE && call->job.hosting) {
        holders_cancel(&call->job);
    }
    list_remove(&call->job.link);
    if (call->peer) {
        channel_remove(&call->peer->calls, call->channel);
        list_remove(&call->ready_link);
        call->peer = NULL;
    }
    timer_clear(&call->attachments->service->timers, &call->retry);
    call->place = CALL_NOWHERE;
}

// Sends the answer that the job has, and frees the lease call.
static void call_end(struct lease_call *call)
{
    struct attachments *attachments = call->attachments;
    call_unplace(call);
    if (call->cancel.code) {
        call_return_events(attachments->service, call->job.call);
        call_set_error(call->job.call, call->cancel.code, call->cancel.text);
    }
    if (call->asker) {
        channel_remove(&call->asker->guest_calls, call->channel);
    }
    tree_remove(&attachments->calls, &call->by_session);
    list_remove(&call->link);
    attachments->calls_bytes -= call->bytes;
    take_window_close(&call->window);
    send_answer(attachments, call->asker, call->job.call);
    version_vector_deinit(&call->job.need);
    buffer_deinit(&call->cursor);
    buffer_deinit(&call->job.runs);
    free(call);
}

static void call_fail(struct lease_call *call, enum wire_error error, const char *text)
{
    call_set_error(call->job.call, error, text);
    call_end(call);
}

// --- Placing -----------------------------------------------------------------------------------

static void mark_ready(struct lease_call *call, enum call_place place)
{
    call->place = place;
    list_append(&call->peer->calls_ready, &call->ready_link);
    peer_forwards_mark_ready(call->peer);
}

static void call_forward(struct lease_call *call, struct peer_forwards *peer)
{
    buffer_clear(&call->cursor);
    int err = has_need(call) ? version_vector_encode(&call->job.need, &call->cursor) : 0;
    if (err == 0) {
        err = channel_add(&peer->calls, peer->channel_last + 1, call, FORWARD_CHANNELS_MAX);
    }
    if (err) {
        call_fail(call, WIRE_BUSY,
                  err == ERR_BUSY ? "this node already forwards as many requests to the "
                                    "coordinator as it can: use another node"
                                  : TEXT_NO_MEMORY);
        return;
    }
    call->peer = peer;
    call->channel = ++peer->channel_last;
    mark_ready(call, CALL_UNSENT);
}

// Returns the call's subscription, or NULL if this node knows of none.
static const struct durable *subscription_of(const struct lease_call *call)
{
    const struct durable *durable = durable_find(call->attachments->groups, name_of(call));
    if (durable && is_report(request_of(call))) {
        return durable->follower.kind != FOLLOWER_NONE ? durable : NULL;
    }
    bool exists = durable && !event_id_is_none(subscription_fold_generation(durable->fold));
    return exists ? durable : NULL;
}

static bool lacks_numbers(const struct lease_call *call)
{
    const struct durable *durable = is_for_named(call) ? subscription_of(call) : NULL;
    return durable && !durable_is_numbered(durable);
}

static void call_answered(struct lease_call *call);

static void call_place(struct lease_call *call)
{
    struct attachments *attachments = call->attachments;
    const struct request *request = request_of(call);
    struct bytes rights = request_rights_of(request);
    struct reason reason = {0};
    assert(call->place == CALL_NOWHERE);
    if (attachments->is_closed || attachments->groups->is_over) {
        call_fail(call, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    call_clear_reply(call->job.call);
    enum wire_error wrong = check_request(attachments, name_of(call), rights, NULL, &reason);
    if (!wrong && !only_looks(call)) {
        wrong = check_consumer(attachments, name_of(call), rights, &reason);
    }
    if (wrong) {
        call_fail(call, wrong, reason.text);
        return;
    }
    if (lacks_numbers(call)) {
        call_fail(call, WIRE_NOT_FOUND,
                  "named holders need a subscription that wants numbered events only: create one "
                  "under another name");
        return;
    }
    struct peer_forwards *peer =
        call->asker ? NULL : attachments_coordinator(attachments, name_of(call));
    if (peer) {
        call_forward(call, peer);
        return;
    }
    if (is_show(call)) {
        call_fail(call, WIRE_SHUTTING_DOWN, "the coordinator has changed"); // see send_answer
        return;
    }
    // A node that has just started may not know what was acknowledged while it was away.
    bool is_early = is_take(call) ? !atomic_load(&attachments->node->view.may_produce)
                                  : is_claim(call) && attachments_await_peers(attachments);
    if (is_early && !call->asker) {
        cluster_why_not(attachments->node, &reason);
        call_set_error(call->job.call, WIRE_NOT_MEMBER, reason.text);
        call_answered(call);
        return;
    }
    call->place = CALL_HERE;
    holders_submit(attachments->groups, &call->job);
}

static void retry_expired(struct timer *timer)
{
    call_place(container_of(timer, struct lease_call, retry));
}

// Whether the error may pass: the coordinator changes, or has not heard of the subscription yet.
static bool should_retry(const struct lease_call *call)
{
    enum wire_error error = call_error(call->job.call);
    int64_t retries_ms = node_timeout_ms(call->attachments->service->node, ATTACHMENT_RETRIES_MS);
    if ((is_show(call) && !is_report(request_of(call))) || call->asker || call->cancel.code ||
        call->attachments->is_closed || call->retries == retries_ms / CALL_RETRY_MS) {
        return false;
    }
    if (error == WIRE_NOT_MEMBER) { // HTTP workers try another node, but those of Redis would end
        return is_for_named(call) &&
               (call->retries > 0 || attachments_await_peers(call->attachments));
    }
    if (error != WIRE_NOT_FOUND) {
        return error == WIRE_SHUTTING_DOWN;
    }
    // The workers of named holders cannot pass the cursor of the creation as `after`.
    return subscription_of(call) ||
           (is_for_named(call) && call->retries < CALL_UNKNOWN_RETRIES_MAX &&
            !list_is_empty(&call->attachments->peers));
}

// The reply is filled, or is an error.
static void call_answered(struct lease_call *call)
{
    struct service *service = call->attachments->service;
    struct duration pause = duration_ms(call->is_hurried ? 0 : CALL_RETRY_MS);
    bool is_known_only_here =
        call->peer && call_error(call->job.call) == WIRE_NOT_FOUND && subscription_of(call);
    call_unplace(call);
    if (!should_retry(call) ||
        timer_set(&service->timers, &call->retry, instant_add(service->now, pause))) {
        if (is_known_only_here) {
            call_set_error(call->job.call, WIRE_BUSY, TEXT_UNKNOWN_AT_COORDINATOR);
        }
        call_end(call);
        return;
    }
    call->is_hurried = false;
    call->retries++;
}

void lease_calls_hear_groups(struct attachments *attachments)
{
    struct list_node *link;
    while ((link = list_first(&attachments->finished_jobs)) != NULL) {
        call_answered(container_of(link, struct lease_call, job.link));
    }
}

// --- Beginning ---------------------------------------------------------------------------------

static bool are_leases_valid(struct bytes leases)
{
    if (leases.length % LEASE_LENGTH != 0) {
        return false;
    }
    for (size_t at = 0; at < leases.length; at += LEASE_LENGTH) {
        const struct lease lease = lease_decode(leases.data + at);
        if (!lease_is_valid(&lease)) {
            return false;
        }
    }
    return true;
}

static int check_holder(struct bytes name, bool is_named, struct reason *reason)
{
    if (name.length > LEASE_HOLDER_NAME_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "the name of a %s has at most %d bytes",
                          is_named ? "consumer" : "request", LEASE_HOLDER_NAME_BYTES_MAX);
    }
    return 0;
}

static int check_pending(const struct request_pending *pending, struct reason *reason)
{
    if (pending->ids.length % PENDING_ID_LENGTH != 0) {
        return reason_set(reason, ERR_INVALID, "each id must have %d bytes", PENDING_ID_LENGTH);
    }
    if (pending->ids.length / PENDING_ID_LENGTH > TAKE_EVENTS_MAX ||
        pending->events_max > TAKE_EVENTS_MAX) {
        return reason_set(reason, ERR_LIMIT, "ask for at most %d events at once", TAKE_EVENTS_MAX);
    }
    return check_holder(pending->holder, true, reason);
}

static int check_arguments(const struct request *request, struct reason *reason)
{
    const struct request_take *take = &request->take;
    if (request->kind == REQUEST_SUBSCRIPTIONS) {
        return 0;
    }
    if (request->kind == REQUEST_PENDING) {
        return check_pending(&request->pending, reason);
    }
    if (request->kind == REQUEST_SETTLE) {
        if (request->settle.leases.length > (size_t)TAKE_EVENTS_MAX * LEASE_LENGTH) {
            return reason_set(reason, ERR_LIMIT, "send at most %d leases at once", TAKE_EVENTS_MAX);
        }
        return are_leases_valid(request->settle.leases)
                   ? 0
                   : reason_set(reason, ERR_INVALID, "a lease is malformed: send leases unchanged");
    }
    if (take->events_max == 0 || take->events_max > TAKE_EVENTS_MAX) {
        return reason_set(reason, ERR_LIMIT, "take 1 to %d events at once", TAKE_EVENTS_MAX);
    }
    if (take->wait_ms > TAKE_WAIT_MS_MAX) {
        return reason_set(reason, ERR_LIMIT, "wait for at most %d s, and then ask again",
                          TAKE_WAIT_MS_MAX / 1000);
    }
    return check_holder(take->holder, take->is_named, reason);
}

// A forwarded TAKE or PENDING has the cursor of the client's node as its `after`. It passes a seal
// if that node has a rescued branch, whose events never come here.
static int set_need(struct lease_call *call, struct bytes after)
{
    if (!has_need(call)) {
        return 0;
    }
    struct store_port *port = call->attachments->service->port;
    int err = call->asker && after.length > 0
                  ? version_vector_decode(&after, &call->job.need)
                  : version_vector_copy(&call->job.need, store_port_served(port));
    if (err == 0) {
        store_port_cut_at_seals(port, &call->job.need);
    }
    return err;
}

// Returns a lease call that has taken over `carried`, or NULL without memory.
static struct lease_call *lease_call_new(struct attachments *attachments, struct call *carried,
                                         struct peer_forwards *asker)
{
    struct lease_call *call = calloc(1, sizeof *call);
    if (!call) {
        return NULL;
    }
    uint32_t wait_ms = carried->request.kind == REQUEST_TAKE ? carried->request.take.wait_ms : 0;
    call->attachments = attachments;
    call->asker = asker;
    call->channel = carried->letter.channel;
    call->retry.expired = retry_expired;
    call->bytes = sizeof *call + carried->size;
    call->job.call = carried;
    call->job.until = instant_add(attachments->service->now, duration_ms(wait_ms));
    call->job.actor = asker ? asker->actor : node_actor(attachments->node);
    call->job.finished = &attachments->finished_jobs;
    list_init(&call->job.link);
    list_init(&call->ready_link);
    call->by_session.high = (uintptr_t)carried->letter.session;
    call->by_session.low = ++attachments->calls_serial;
    tree_insert(&attachments->calls, &call->by_session);
    list_init(&call->link);
    list_append(&attachments->calls_in_order, &call->link);
    attachments->calls_bytes += call->bytes;
    return call;
}

static void call_begin(struct attachments *attachments, struct call *carried,
                       struct peer_forwards *asker, struct bytes after)
{
    struct reason reason;
    struct lease_call *call = lease_call_new(attachments, carried, asker);
    if (!call) {
        call_set_error(carried, WIRE_BUSY, TEXT_NO_MEMORY);
        send_answer(attachments, asker, carried);
    } else if (check_arguments(&carried->request, &reason)) {
        call_fail(call, WIRE_INVALID_ARGUMENT, reason.text);
    } else if (attachments->calls_bytes > CALLS_BYTES_MAX) {
        call_fail(call, WIRE_BUSY, "too many requests for events are open: try again later");
    } else if (set_need(call, after) ||
               (is_take(call) &&
                take_window_open(&call->window, attachments->service, &call->job)) ||
               (asker &&
                channel_add(&asker->guest_calls, call->channel, call, FORWARD_CHANNELS_MAX))) {
        call_fail(call, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        call_place(call);
    }
}

void attachments_take_call(struct attachments *attachments, struct call *call)
{
    const struct request *request = &call->request;
    if (request->kind != REQUEST_SUBSCRIPTIONS ||
        ((request->subscriptions.which == SUBSCRIPTIONS_SHOW ||
          (request_is_about_follower(request) && !request_lists_followers(request))) &&
         !is_about_incoming_link(attachments->groups, request) &&
         attachments_coordinator(attachments, request->subscriptions.name))) {
        call_begin(attachments, call, NULL, bytes_of(NULL, 0));
    } else {
        attachments_serve(attachments, call);
    }
}

// --- Cancelling and moving ---------------------------------------------------------------------

static void call_cancel(struct lease_call *call, enum wire_error error, const char *text)
{
    call->cancel = (struct denial){error, text};
    if (call->place == CALL_SENT) {
        mark_ready(call, CALL_STOP_UNSENT);
    } else if (call->place != CALL_STOP_UNSENT && call->place != CALL_STOP_SENT) {
        call_end(call);
    }
}

// A forwarded TAKE is stopped first, and placed again when its answer has come.
static void call_place_again(struct lease_call *call)
{
    bool is_waiting_here = call->place == CALL_HERE && call->job.hosting;
    if (is_waiting_here || call->place == CALL_UNSENT) {
        call_unplace(call);
        call_place(call);
    } else if (call->place == CALL_SENT && is_take(call)) {
        mark_ready(call, CALL_STOP_UNSENT);
    }
}

static void call_hurry(struct lease_call *call)
{
    struct instant now = call->attachments->service->now;
    if (!call->cancel.code && !instant_reached(call->job.until, now)) {
        call->job.until = now;
        call->is_hurried = true;
        call_place_again(call);
    }
}

void lease_calls_cancel_takes(struct attachments *attachments, const struct letter *cancel)
{
    uint64_t session = (uintptr_t)cancel->session;
    struct tree_node *node = tree_at_or_below(&attachments->calls, session, UINT64_MAX);
    while (node && node->high == session) {
        struct lease_call *call = call_of(node);
        node = node->previous;
        if (is_take(call) && cancel->cancel.code) {
            call_cancel(call, cancel->cancel.code, cancel->cancel.text);
        } else if (is_take(call)) {
            call_hurry(call);
        }
    }
}

static void call_move(struct lease_call *call)
{
    if (!call->asker && call->peer != attachments_coordinator(call->attachments, name_of(call))) {
        call_place_again(call);
    }
}

void lease_calls_move(struct attachments *attachments)
{
    LIST_FOR_EACH(&attachments->calls_in_order, link)
    {
        call_move(container_of(link, struct lease_call, link));
    }
}

void lease_calls_close_link(struct peer_forwards *peer)
{
    while (peer->guest_calls.count > 0) {
        call_cancel(peer->guest_calls.channels[0].owner, WIRE_SHUTTING_DOWN, "the link has ended");
    }
    while (peer->calls.count > 0) {
        struct lease_call *call = peer->calls.channels[0].owner;
        CODE_PROBE(is_take(call), "a forwarded TAKE loses its link");
        call_set_error(call->job.call, WIRE_SHUTTING_DOWN,
                       "the link to the coordinator has ended: try again");
        call_answered(call);
    }
}

void lease_calls_stop(struct attachments *attachments)
{
    lease_calls_hear_groups(attachments);
    LIST_FOR_EACH(&attachments->calls_in_order, link)
    {
        call_fail(container_of(link, struct lease_call, link), WIRE_SHUTTING_DOWN,
                  TEXT_NODE_STOPPING);
    }
}

// --- Over a link -------------------------------------------------------------------------------

bool lease_calls_next(struct peer_forwards *peer, struct forward_item *item_out)
{
    struct list_node *link = list_first(&peer->calls_ready);
    if (!link) {
        return false;
    }
    struct lease_call *call = container_of(link, struct lease_call, ready_link);
    list_remove(link);
    *item_out = (struct forward_item){.channel = call->channel, .request = &peer->request};
    if (call->place == CALL_STOP_UNSENT) {
        call->place = CALL_STOP_SENT;
        peer->request = (struct request){.kind = REQUEST_STOP, .id = request_of(call)->id};
        return true;
    }
    call->place = CALL_SENT;
    peer->request = *request_of(call);
    request_set_after(&peer->request,
                      (struct request_after){.cursor = buffer_bytes(&call->cursor)});
    if (is_take(call)) {
        int64_t left_ns = call->job.until.ns - call->attachments->service->now.ns;
        peer->request.take.wait_ms = left_ns > 0 ? (uint32_t)((left_ns + 999999) / 1000000) : 0;
    }
    return true;
}

int lease_calls_take_request(struct peer_forwards *peer, uint64_t channel,
                             const struct request *request)
{
    struct lease_call *call = channel_find(&peer->guest_calls, channel);
    if (request->kind == REQUEST_STOP && call) {
        call_cancel(call, WIRE_SHUTTING_DOWN, "the request was withdrawn");
    }
    if (request->kind == REQUEST_STOP || call) {
        return 0;
    }
    struct call *carried = call_from(request);
    if (!carried) {
        return ERR_MEMORY;
    }
    carried->letter.channel = channel;
    call_begin(peer->attachments, carried, peer, request_after_of(request).cursor);
    return 0;
}

static size_t count_slices(const struct block *block)
{
    size_t count = 0;
    for (struct bytes rest = block ? block_bytes(block) : bytes_of(NULL, 0); rest.length > 0;
         count++) {
        struct block_run run;
        block_run_next(BLOCK_SLICES, &rest, &run);
    }
    return count;
}

static int copy_pending(struct call *call, const struct reply_pending *pending)
{
    struct pending_row row;
    for (struct bytes rest = pending->rows; rest.length > 0;) {
        if (pending_row_next(&rest, &row)) {
            return ERR_INVALID;
        }
    }
    if ((pending->slices.length > 0 && !call->letter.block) ||
        buffer_append(&call->rows, pending->rows)) {
        return ERR_MEMORY;
    }
    call->reply.pending = *pending;
    call->reply.pending.rows = buffer_bytes(&call->rows);
    call->reply.pending.slices = bytes_of(NULL, 0);
    return 0;
}

static int copy_settled(struct call *call, struct bytes outcomes)
{
    if (outcomes.length * LEASE_LENGTH != call->request.settle.leases.length) {
        return ERR_INVALID;
    }
    int err = buffer_append(&call->rows, outcomes);
    call->reply.settled.outcomes = buffer_bytes(&call->rows);
    return err;
}

static int copy_taken(struct groups *groups, struct call *call, const struct reply_taken *taken)
{
    call->reply.taken = (struct reply_taken){
        .generation = taken->generation,
        .holder = taken->holder,
        .ack_wait_ms = taken->ack_wait_ms,
        .retry_delay_ms = groups_retry_delay_ms(groups, call->request.take.name),
    };
    if (taken->slices.length > 0 && !call->letter.block) {
        return ERR_MEMORY;
    }
    if (taken->attempts.length != 4 * count_slices(call->letter.block)) {
        return ERR_INVALID;
    }
    if (kept_notice_set(&call->letter.gone, &taken->gone) ||
        buffer_append(&call->rows, taken->attempts)) {
        return ERR_MEMORY;
    }
    call->reply.taken.attempts = buffer_bytes(&call->rows);
    call->reply.taken.gone = call->letter.gone.notice;
    return 0;
}

// A client must see its own change, which may still be on its way to the coordinator.
static int copy_row(struct call *call, const struct attachments *attachments, struct bytes encoded)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    const struct durable *durable = durable_find(attachments->groups, request->name);
    struct bytes rest = encoded;
    struct subscription_row row;
    if (request->which != SUBSCRIPTIONS_SHOW || !durable ||
        atomic_load(&attachments->node->view.may_lack_events) ||
        subscription_row_next(&rest, &row) != 0 ||
        event_id_compare(row.generation, subscription_fold_generation(durable->fold)) > 0) {
        return buffer_append(&call->rows, encoded);
    }
    const struct tuning tuning = subscription_fold_tuning(durable->fold, (struct event_id){0});
    tuning_apply(&tuning, &row.definition);
    row.flags |= (tuning.given & TUNING_FIRST) << SUBSCRIPTION_ROW_TUNED_SHIFT;
    if (!request->shows_backoff) {
        row.definition.backoff = (struct retry_backoff){0};
    }
    if (!request->shows_queue) {
        subscription_definition_hide_queue(&row.definition);
    }
    return subscription_row_append(&call->rows, &row);
}

static int copy_shown(const struct peer_forwards *peer, struct call *call,
                      const struct reply *reply)
{
    if (copy_row(call, peer->attachments, reply->subscriptions.rows) ||
        buffer_append(&call->details, reply->subscriptions.consumers) ||
        kept_notice_set(&call->letter.gone, &reply->subscriptions.gone)) {
        return ERR_MEMORY;
    }
    return 0;
}

// Returns ERR_INVALID if the reply does not fit the request, or ERR_MEMORY.
static int copy_answer(const struct peer_forwards *peer, struct call *call,
                       const struct reply *reply)
{
    if (reply->kind != call->reply.kind) {
        return ERR_INVALID;
    }
    if (reply->kind == REPLY_TAKEN) {
        return copy_taken(peer->attachments->groups, call, &reply->taken);
    }
    if (reply->kind == REPLY_SETTLED) {
        return copy_settled(call, reply->settled.outcomes);
    }
    if (reply->kind == REPLY_PENDING) {
        return copy_pending(call, &reply->pending);
    }
    assert(reply->kind == REPLY_SUBSCRIPTIONS);
    return copy_shown(peer, call, reply);
}

static void copy_error(struct call *call, const struct reply *reply)
{
    struct bytes text = reply->error.text;
    struct reason reason;
    reason_set(&reason, 0, "%.*s",
               text.length < REASON_LENGTH_MAX ? (int)text.length : REASON_LENGTH_MAX,
               text.length > 0 ? (const char *)text.data : "");
    call_set_error(call, reply->error.code != 0 ? reply->error.code : WIRE_INTERNAL, reason.text);
}

void lease_call_take_reply(struct lease_call *call, const struct reply *reply, struct block *events)
{
    struct call *carried = call->job.call;
    carried->letter.block = events;
    carried->letter.length = events ? events->length : 0;
    carried->letter.count = events ? events->events : 0;
    int err = reply->kind == REPLY_ERROR ? 0 : copy_answer(call->peer, carried, reply);
    if (err) {
        call_return_events(call->attachments->service, carried);
        block_unref(carried->letter.block); // those of a PENDING are not given back
        carried->letter.block = NULL;
        call_set_error(carried, err == ERR_MEMORY ? WIRE_BUSY : WIRE_INTERNAL,
                       err == ERR_MEMORY ? TEXT_NO_MEMORY
                                         : "the coordinator's answer is malformed");
    } else if (reply->kind == REPLY_ERROR) {
        copy_error(carried, reply);
    }
    call_answered(call);
}
