// Notices: from the results of produces, from connections that drain, from the one that stands.

#include <assert.h>
#include <stdlib.h>

#include "client/event_view.h"
#include "client/result.h"
#include "client/weir_state.h"
#include "proto/base/prefetch.h"
#include "proto/model/requests/request_type.h"

static void tell_made(struct weir *weir, const struct reply_hello *hello, const struct uuid *node)
{
    struct connection_news *made = &weir->made;
    made->is_due = true;
    uuid_format(&weir->cluster, made->cluster);
    uuid_format(node, made->node);
    made->news = (struct weir_connection){
        .address = roster_address(&weir->roster),
        .cluster = made->cluster,
        .node = made->node,
        .actor = hello->actor,
        .is_switch = !uuid_is_zero(&weir->node) && !uuid_equal(&weir->node, node),
    };
    weir_tell_formers(made, hello);
}

// Cursors are of use in their own cluster alone. A node that founds or joins one has none yet:
// which it will be nobody knows, so it is tried again later by who has been in one.
static bool may_use(struct weir *weir, const struct uuid *cluster)
{
    char own[UUID_TEXT_LENGTH + 1];
    char other[UUID_TEXT_LENGTH + 1];
    struct reason reason;
    if (uuid_is_zero(&weir->cluster) || uuid_equal(&weir->cluster, cluster)) {
        return true;
    }
    uuid_format(&weir->cluster, own);
    uuid_format(cluster, other);
    int err = uuid_is_zero(cluster)
                  ? reason_set(&reason, ERR_CLOSED, "this node has not joined cluster %s yet", own)
                  : reason_set(&reason, ERR_FOREIGN,
                               "this node belongs to another cluster, %s, not to %s; check the "
                               "addresses, or restart the client if the cluster was restored",
                               other, own);
    weir_drop(weir, err, reason.text);
    return false;
}

// A node without these features would ignore parts of some requests, such as their conditions.
static bool is_recent_enough(struct weir *weir, const struct reply_hello *hello)
{
    struct reason reason;
    if ((hello->features & NODE_FEATURES_REQUIRED) == NODE_FEATURES_REQUIRED) {
        return true;
    }
    int err =
        reason_set(&reason, ERR_VERSION,
                   "this node runs %.*s, which is too old for this client: upgrade the "
                   "node, or use a client of the node's version",
                   (int)hello->server_version.length, (const char *)hello->server_version.data);
    weir_drop(weir, err, reason.text);
    return false;
}

void weir_on_ready(struct weir *weir, const struct reply_hello *hello)
{
    struct uuid cluster;
    struct uuid node;
    memcpy(cluster.bytes, hello->cluster.data, sizeof cluster.bytes);
    memcpy(node.bytes, hello->node.data, sizeof node.bytes);
    if (!is_recent_enough(weir, hello) || !may_use(weir, &cluster)) {
        return;
    }
    weir->cluster = cluster;
    tell_made(weir, hello, &node);
    weir->node = node;
    weir->node_dots = hello->features & FEATURE_DOTS ? DOTS_MATCHED : DOTS_SKIPPED;
    weir->data_bytes_max = core_data_bytes_max(weir->connection->core);
    weir->is_ready = true;
    weir->was_ready = true;
    weir->ready_at = weir->now;
    produces_connected(&weir->produces, weir->roster.at, hello, weir->now);
    const struct last_id last_id = {.cluster = cluster, .id = weir->produces.last_id};
    if ((hello->features & FEATURE_ONCE) && !event_id_is_none(last_id.id) &&
        core_tell_last_id(weir->connection->core, &last_id) != 0) {
        weir_drop(weir, ERR_MEMORY, err_text(ERR_MEMORY));
    }
    weir_resume(weir);
}

// A node that lacks the key of the client's JWT is busy only until it has fetched the key.
static bool may_await_key(const struct weir *weir, const struct reply *reply)
{
    struct instant until = instant_add(weir->ready_at, duration_ms(weir->connect_timeout_ms));
    return reply->kind == REPLY_ERROR && reply->error.detail == DETAIL_FETCHING_KEYS &&
           !instant_reached(until, weir->now);
}

// Whether the node has done nothing because it is not ready, and the request is sent again.
// Requests for a node's own state do not wait: they are how people find out why it is not ready.
static bool redirect_request(struct weir *weir, struct asked *asked, const struct reply *reply)
{
    uint32_t code = reply->kind == REPLY_ERROR ? reply->error.code : 0;
    bool has_lost_leader = code == WIRE_UNKNOWN_OUTCOME && asked->request.kind == REQUEST_BARRIER;
    bool is_lookup =
        asked->request.kind == REQUEST_VERSION || asked->request.kind == REQUEST_BARRIER;
    bool awaits_repair =
        is_lookup && (code == WIRE_CORRUPT || code == WIRE_DISK_FULL || code == WIRE_INTERNAL);
    bool is_not_ready = code == WIRE_BUSY || code == WIRE_NOT_MEMBER || code == WIRE_NO_LEADER ||
                        has_lost_leader || awaits_repair;
    // A node that has no leader has waited already, and a repair may never come.
    bool waits = !request_type_of(asked->request.kind)->is_diagnostic && code != WIRE_NO_LEADER &&
                 !awaits_repair;
    bool is_pinned = asked->is_here || asked->never_moves;
    if (may_await_key(weir, reply) && (is_pinned || !waits || weir_must_stay(weir))) {
        return weir_wait_for_node(weir, &asked->refusals, weir->connect_timeout_ms);
    }
    if (!is_not_ready || is_pinned) {
        return false;
    }
    int64_t wait_ms = waits ? weir_patience_ms(weir, code) : 0;
    return code == WIRE_NOT_MEMBER && weir_must_stay(weir)
               ? weir_wait_for_node(weir, &asked->refusals, wait_ms)
               : weir_try_next_node(weir, &asked->refusals, wait_ms, reply->error.text);
}

// In a deep pipeline, a request leaves the processor's cache before its answer comes. Its buffer of
// events is prefetched too, because the next new request reuses it.
static void prefetch_following(const struct list_node *batches, const struct outgoing *outgoing)
{
    if (outgoing->node.next == batches) {
        return;
    }
    const struct outgoing *next = container_of(outgoing->node.next, struct outgoing, node);
    if (next->conditional && next->node.next != batches) {
        size_t length = next->batch.events.length;
        prefetch_bytes(next->conditional, sizeof *next->conditional);
        prefetch_bytes(next->batch.events.data, length < KIB ? length : KIB);
        prefetch_bytes(next->node.next, offsetof(struct outgoing, reason) + CACHE_LINE_BYTES);
    }
}

// Without `retries`, a plain produce waits like other requests for a node that may have just
// started. The node refuses the later produces of the connection too, and they share the fate of
// the first, so that their order is kept. It does so only for a second: if it stores a later one,
// the refused produces fail. A client that may give up connecting gets the refusal at once,
// unless the node is fetching the key of its JWT.
static bool redirect_produce(struct weir *weir, struct outgoing *outgoing,
                             const struct reply *reply)
{
    const struct produces_limits *limits = &weir->produces.limits;
    uint32_t code = reply->kind == REPLY_ERROR ? reply->error.code : 0;
    bool may_pass = (code == WIRE_NOT_MEMBER && weir->reconnect == WEIR_RECONNECT_ALWAYS) ||
                    may_await_key(weir, reply) ||
                    (code == WIRE_BUSY && weir->readiness == READINESS_AWAITED);
    if (!may_pass || outgoing->conditional || outgoing->attempts.is_in_doubt || limits->retries) {
        return false;
    }
    if (weir->readiness == READINESS_UNKNOWN &&
        weir_try_next_node(weir, &outgoing->refusals, weir_patience_ms(weir, code),
                           reply->error.text)) {
        weir->readiness = READINESS_AWAITED;
        weir->lost_detail = code == WIRE_BUSY ? WEIR_DETAIL_UNKNOWN_TOKEN : weir->lost_detail;
    }
    return weir->readiness == READINESS_AWAITED;
}

static bool answer_produce(struct weir *weir, struct outgoing *outgoing, const struct reply *reply)
{
    prefetch_following(&weir->produces.batches, outgoing);
    if (reply->kind == REPLY_ERROR && reply->error.code == WIRE_NO_LEADER) {
        produces_note_no_leader(outgoing, weir->roster.at, weir->ready_at, weir->now);
    }
    return produces_answered(&weir->produces, outgoing, reply, weir->now);
}

void weir_on_answer(struct weir *weir, const struct notice *notice)
{
    const struct reply *reply = &notice->reply;
    bool is_error = reply->kind == REPLY_ERROR;
    bool stops = is_error && refusal_err(reply->error.code) == ERR_CLOSED;
    void *asked = (void *)(uintptr_t)notice->tag;
    bool is_queued = false;
    weir->is_run = false;
    if (notice_is_of_produce(notice) && redirect_produce(weir, asked, reply)) {
        produces_note_denied(&weir->produces, asked, reply->error.text);
        produces_send_again(&weir->produces, asked);
    } else if (notice_is_of_produce(notice)) {
        is_queued = answer_produce(weir, asked, reply);
        weir->readiness = is_queued ? weir->readiness : READINESS_SETTLED;
    } else if (notice->request == REQUEST_ACK || notice->request == REQUEST_NACK) {
        weir_on_acked(weir, notice);
    } else if (redirect_request(weir, asked, reply)) {
        requests_send_again(&weir->requests, asked);
    } else {
        requests_answered(&weir->requests, asked, notice);
    }
    if (reply->kind == REPLY_STATUS && uuid_is_zero(&weir->cluster) &&
        reply->status.cluster.length == sizeof weir->cluster.bytes) {
        // It had none when it said hello.
        memcpy(weir->cluster.bytes, reply->status.cluster.data, sizeof weir->cluster.bytes);
    }
    weir->is_good = weir->is_good || !is_error;
    if (stops) {
        weir_begin_leaving(weir, "the node is shutting down");
    } else if (is_queued) {
        struct reason why;
        reason_set(&why, 0, "%.*s", (int)reply->error.text.length,
                   (const char *)reply->error.text.data);
        if (notice->request == REQUEST_NUMBERED && reply->error.code == WIRE_UNKNOWN_OUTCOME) {
            reason_set(&why, 0, "the node has lost the leader"); // its text asks for a repeat
        }
        weir->is_refused = true; // a pause, unless there is another node
        weir_begin_leaving(weir, why.text);
    }
    weir_check_leaving(weir);
}

void weir_note_ends(struct weir *weir, struct standing *standing)
{
    if (!standing->is_over && standing_settle(standing)) {
        weir->ends_due++;
        if (standing->attachment && list_is_empty(&standing->attachment->telling)) {
            list_append(&weir->telling, &standing->attachment->telling);
        }
    }
}

void weir_resume(struct weir *weir)
{
    bool is_serving = weir_is_serving(weir);
    weir->retry_at = INSTANT_NEVER;
    weir->are_attachments_held = false;
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (standing->core) {
            continue;
        }
        weir_note_ends(weir, standing);
        if (!is_serving || standing->is_over) {
            continue;
        }
        const struct attachment *attachment = standing->attachment;
        if (attachment && !instant_reached(attachment->retry_at, weir->now)) {
            weir->retry_at = instant_earlier(weir->retry_at, attachment->retry_at);
            continue;
        }
        if (attachment && weir->produces.doubts.count > 0) {
            // Repeats go from node to node, and each lost connection would cost its jobs an
            // attempt.
            weir->are_attachments_held = true;
            continue;
        }
        if (!attachment && !list_is_empty(&weir->draining)) {
            continue; // it goes on behind what it has received
        }
        int err = standing_begin(standing, weir->connection->core, weir->node_dots);
        if (err != 0) {
            weir_drop(weir, err, "no memory to resume a subscription");
            return;
        }
    }
}

void weir_drained(struct weir *weir, struct connection *connection)
{
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (standing->core != connection->core) {
            continue;
        }
        if (standing_leave(standing) != 0) {
            weir->err = reason_set(&weir->reason, ERR_MEMORY, "no memory to keep a cursor");
            weir->want = WEIR_WANT_NOTHING;
            standing->core = NULL;
        }
    }
    list_remove(&connection->node);
    core_free(connection->core);
    free(connection);
    weir_resume(weir);
}

struct standing *weir_find_served(const struct weir *weir, const struct core *core, uint64_t id)
{
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (standing->core == core && standing->core_id == id) {
            return standing;
        }
    }
    return NULL;
}

static int hand_out(struct weir *weir, enum weir_notice_kind kind, const struct standing *standing)
{
    weir->notice = (struct weir_notice){.kind = kind};
    if (standing) {
        weir->notice.subscription = standing->number;
        weir->notice.context = standing->context;
    }
    return 0;
}

static int hand_out_end(struct weir *weir, struct standing *standing)
{
    weir->ends_due--;
    weir->ended = standing;
    weir->standings_count--;
    list_remove(&standing->node);
    weir->walked = weir->walked == standing ? NULL : weir->walked;
    weir->held = weir->held == standing ? NULL : weir->held;
    hand_out(weir, WEIR_NOTICE_END, standing);
    weir->notice.end = &standing->end;
    return 0;
}

static int on_mark(struct weir *weir, struct standing *standing, const struct reply *reply)
{
    weir->mark = (struct weir_mark){
        .kind = (enum weir_mark_kind)reply->mark.kind,
        .passed = reply->mark.passed,
        .at = {.counter = reply->mark.at.counter, .actor = reply->mark.at.actor},
    };
    if (reply->mark.kind == MARK_SAFE) {
        standing->safe_count = standing->delivered;
    }
    if (reply->mark.kind == MARK_GONE) {
        int err = result_view_gone(&reply->mark.gone, &weir->gone_text, &weir->gone);
        if (err != 0) {
            return reason_set(&weir->reason, err, "cannot read a notice about removed events: %s",
                              err_text(err));
        }
        weir->mark.gone = &weir->gone;
    }
    hand_out(weir, WEIR_NOTICE_MARK, standing);
    weir->notice.mark = &weir->mark;
    return 0;
}

static int on_subscribed(struct weir *weir, const struct standing *standing, struct bytes reads)
{
    buffer_clear(&weir->reads);
    int err = reads.length > 0 ? buffer_append(&weir->reads, reads) : 0;
    err = err ? err : buffer_append(&weir->reads, bytes_of("", 1));
    if (err != 0) {
        return reason_set(&weir->reason, err, "no memory for what the token may read");
    }
    hand_out(weir, WEIR_NOTICE_SUBSCRIBED, standing);
    weir->notice.reads = reads.length > 0 ? (const char *)weir->reads.data : NULL;
    weir->notice.has_safe_points = standing_has_safe_points(standing);
    return 0;
}

// Whether a subscription that a busy node has ended is tried again. A program that reads up to an
// end expects to finish, so its wait for a first node is bounded, unless it always reconnects.
static bool outlasts_busy(struct weir *weir, struct standing *standing, struct bytes text)
{
    bool is_bounded =
        weir->reconnect == WEIR_RECONNECT_NEVER ||
        (weir->reconnect == WEIR_RECONNECT_LATER && standing->request.end != END_NEVER);
    // A node confirms a read of the latest events before it knows whether they fit its memory.
    bool is_served = standing->request.is_latest ? standing->delivered > 0 : standing->has_begun;
    return is_served || !is_bounded ||
           weir_try_next_node(weir, &standing->refusals, weir_patience_ms(weir, WIRE_BUSY), text);
}

// The subscription's own cursor stays before the removed events, so a program that saves it does
// not pass them by accident. Without memory for the text, the program only gets the error.
static void offer_resume_cursor(struct standing *standing, const struct reply *reply)
{
    if (reply->error.code == WIRE_GONE && reply->cursor.length > 0 &&
        result_write_cursor(reply->cursor, &standing->encoded) == 0) {
        standing->end.resume_cursor = (const char *)standing->encoded.data;
    }
}

// A subscription that its connection has ended: it goes on elsewhere, or is over.
static int on_end(struct weir *weir, struct standing *standing, const struct notice *notice)
{
    const struct reply *reply = &notice->reply;
    bool is_error = reply->kind == REPLY_ERROR;
    int err = is_error ? refusal_err(reply->error.code) : 0;
    bool goes_on =
        is_error ? err == ERR_CLOSED || err == ERR_BUSY : reply->end.reason == END_SHUTDOWN;
    bool is_current = weir->connection && weir->connection->core == standing->core;
    if (standing_leave(standing) != 0) {
        return reason_set(&weir->reason, ERR_MEMORY, "no memory to keep a cursor");
    }
    if (err == ERR_BUSY && is_current) {
        goes_on = outlasts_busy(weir, standing, reply->error.text);
    }
    if (goes_on) {
        weir_note_ends(weir, standing);
        if (is_current) {
            struct reason why = {"the node is shutting down"};
            weir->is_refused = err == ERR_BUSY;
            if (weir->is_refused) {
                struct bytes text = reply->error.text;
                reason_set(&why, err, "%.*s", (int)text.length, (const char *)text.data);
            }
            weir_begin_leaving(weir, why.text);
            weir_check_leaving(weir);
        }
        return WEIR_QUIET;
    }
    if (is_error) {
        standing_end(standing, WEIR_END_ERROR, err, reply->error.text);
        standing->end.detail = (enum weir_detail)reply->error.detail;
        offer_resume_cursor(standing, reply);
    } else {
        enum weir_end_reason reason =
            reply->end.reason == END_STOPPED ? WEIR_END_STOPPED : WEIR_END_REACHED;
        standing_end(standing, reason, 0, (struct bytes){0});
        standing->end.has_skipped_plain = reply->end.remarks & REMARK_MIXED;
    }
    weir->ends_due++;
    return hand_out_end(weir, standing);
}

static void note_attempt(struct standing *standing, const struct reply *reply)
{
    if (standing->attachment) {
        standing->attachment->attempt = reply->assigned.attempt;
    }
}

static int translate(struct weir *weir, const struct core *core, const struct notice *notice)
{
    struct standing *standing = weir_find_served(weir, core, notice->id);
    bool is_current = weir->connection && weir->connection->core == core;
    if (!standing && !is_current) {
        return WEIR_QUIET; // produces of a lost connection have their results
    }
    if (weir_on_attachment(weir, standing, notice)) {
        return WEIR_QUIET;
    }
    switch (notice->kind) {
    case NOTICE_READY:
        weir_on_ready(weir, &notice->reply.hello);
        return WEIR_QUIET;
    case NOTICE_PRODUCED:
        weir_on_answer(weir, notice);
        return WEIR_QUIET;
    case NOTICE_REFUSED:
        if (!standing) {
            weir_on_answer(weir, notice);
            return WEIR_QUIET;
        }
        return on_end(weir, standing, notice);
    case NOTICE_SUBSCRIBED:
        assert(standing);
        return on_subscribed(weir, standing, notice->reply.subscribed.entries);
    case NOTICE_EVENTS:
        if (standing) { // else what an attachment that has ended since had received
            weir->walk = notice->events;
            weir->walked = standing;
            note_attempt(standing, &notice->reply);
        }
        return WEIR_QUIET;
    case NOTICE_MARK:
        return !standing ? WEIR_QUIET : on_mark(weir, standing, &notice->reply);
    case NOTICE_END:
        assert(standing);
        return on_end(weir, standing, notice);
    case NOTICE_ATTACHED:
        return WEIR_QUIET;
    case NOTICE_ANSWER:
        weir_on_answer(weir, notice);
        return WEIR_QUIET;
    }
    return WEIR_QUIET;
}

static int next_event(struct weir *weir)
{
    struct received_event received;
    if (events_next(weir->walk, &received) != 0) {
        weir->walk = NULL; // what is wrong with the events, the core says next
        return WEIR_QUIET;
    }
    struct standing *standing = weir->walked;
    if (!weir_hands_out(weir, standing, received.id)) {
        return WEIR_QUIET;
    }
    event_view(&received, standing->attachment ? standing->attachment->attempt : 0, &weir->event);
    standing->delivered++;
    weir->is_good = true;
    hand_out(weir, WEIR_NOTICE_EVENT, standing);
    weir->notice.event = &weir->event;
    weir->is_run = !standing->attachment;
    return 0;
}

// The next event of a run: nothing but the event changes.
static bool next_of_run(struct weir *weir)
{
    struct received_event received;
    if (events_next(weir->walk, &received) != 0) {
        weir->is_run = false;
        weir->walk = NULL; // what is wrong with the events, the core says next
        return false;
    }
    event_view(&received, 0, &weir->event);
    weir->walked->delivered++;
    return true;
}

static int next_result(struct weir *weir)
{
    weir_on_produced *on_produced;
    while (produces_take(&weir->produces, &weir->produced, &on_produced)) {
        if (!on_produced) {
            hand_out(weir, WEIR_NOTICE_PRODUCED, NULL);
            weir->notice.produced = &weir->produced;
            weir->notice.context = weir->produced.context;
            return 0;
        }
        struct weir_produced produced = weir->produced;
        on_produced(weir, &produced);
    }
    struct asked *asked = requests_take(&weir->requests);
    if (!asked) {
        return WEIR_NOTHING;
    }
    weir->requests.told = asked;
    hand_out(weir, WEIR_NOTICE_RESULT, NULL);
    weir->notice.result = &asked->result;
    weir->notice.context = asked->result.context;
    return 0;
}

static int next_news(struct weir *weir)
{
    struct connection_news *news = weir->lost.is_due ? &weir->lost : &weir->made;
    if (!news->is_due) {
        return WEIR_NOTHING;
    }
    news->is_due = false;
    hand_out(weir, news == &weir->lost ? WEIR_NOTICE_DISCONNECTED : WEIR_NOTICE_CONNECTED, NULL);
    weir->notice.connection = &news->news;
    return 0;
}

static int next_end(struct weir *weir)
{
    LIST_FOR_EACH(&weir->standings, node)
    {
        struct standing *standing = container_of(node, struct standing, node);
        if (standing->is_over) {
            return hand_out_end(weir, standing);
        }
    }
    return WEIR_NOTHING;
}

static int next_of_draining(struct weir *weir)
{
    struct list_node *node = list_first(&weir->draining);
    if (!node) {
        return WEIR_NOTHING;
    }
    struct connection *connection = container_of(node, struct connection, node);
    struct notice notice;
    if (core_next(connection->core, &notice) != 0) {
        weir_drained(weir, connection);
        return WEIR_QUIET;
    }
    weir_check_denial(weir, connection, &notice);
    return translate(weir, connection->core, &notice);
}

static int next_of_connection(struct weir *weir)
{
    if (weir->want != WEIR_WANT_BYTES) {
        return WEIR_NOTHING;
    }
    struct core *core = weir->connection->core;
    struct notice notice;
    int outcome = core_next(core, &notice);
    if (outcome == CORE_NOTHING) {
        return WEIR_NOTHING;
    }
    if (outcome < 0) {
        weir_drop(weir, outcome, core_reason(core));
        return WEIR_NOTHING;
    }
    weir_check_denial(weir, weir->connection, &notice);
    return translate(weir, core, &notice);
}

static int next_step(struct weir *weir)
{
    int outcome = next_result(weir);
    if (outcome == WEIR_NOTHING && weir->walk) {
        return next_event(weir);
    }
    if (outcome == WEIR_NOTHING) {
        outcome = next_of_draining(weir);
    }
    if (outcome == WEIR_NOTHING) {
        outcome = next_news(weir);
    }
    if (outcome == WEIR_NOTHING && !list_is_empty(&weir->telling)) {
        outcome = weir_next_told(weir);
    }
    if (outcome == WEIR_NOTHING && weir->ends_due > 0) {
        outcome = next_end(weir);
    }
    if (outcome == WEIR_NOTHING) {
        outcome = weir->err != 0 ? weir->err : next_of_connection(weir);
    }
    return outcome;
}

int weir_next(struct weir *weir, const struct weir_notice **notice_out)
{
    if (weir->is_run && next_of_run(weir)) {
        *notice_out = &weir->notice;
        return 0;
    }
    weir->is_run = false;
    standing_free(weir->ended);
    weir->ended = NULL;
    asked_free(weir->requests.told);
    weir->requests.told = NULL;
    int err = weir_ack_held(weir);
    for (;;) {
        int outcome = err ? err : next_step(weir);
        if (outcome == 0) {
            *notice_out = &weir->notice;
            return 0;
        }
        if (outcome == WEIR_QUIET) {
            continue;
        }
        if (outcome < 0) {
            weir->err = outcome;
            weir->want = WEIR_WANT_NOTHING;
        }
        return outcome;
    }
}
