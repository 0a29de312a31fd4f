// A consumer lives as long as its connection wants it and the first loop knows it: the one says so
// by DETACH, the other by GONE, which is the last letter. Until then its session stays.
//
// The coordinator gets the client's credit one window at a time, as the connection sends the
// events. So the jobs of a client that does not read stay in the log, and other workers get them.

#include "server/session/consumer.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/utf8.h"
#include "proto/model/cluster/format.h"
#include "proto/model/removal/gone_doubt.h"
#include "server/session/access/audit.h"
#include "server/session/ask.h"
#include "server/session/node.h"
#include "server/session/produce/inquiry.h"
#include "server/session/query/number_lookup.h"
#include "server/session/readiness.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/stripping.h"
#include "server/session/subscription_limit.h"
#include "server/session/waiter.h"

enum { SENDING_MS = 200 }; // so often the first loop hears that a client is still being sent to

#define WINDOW_BYTES_MAX ((size_t)MIB)

struct consumer {
    struct list_node link;       // of the session's
    struct list_node ready_link; // of those with an item
    struct list_node stop_link;  // of those whose END waits for answers
    struct session *session;
    uint64_t id;
    struct list_node inbox; // letters that are to become items
    struct letter *taken;   // the last item points into it
    struct letter *last;    // DETACH, made ahead; NULL: it is on its way
    struct letter *end;     // ENDED, made ahead; NULL: it is in the inbox, or was
    struct waiter waiter;   // for what `after` names
    struct call *attach;    // until then
    uint64_t delivered;     // events
    uint64_t delivered_end; // of the last of them, in bytes of the connection's output
    uint64_t answers_ahead; // of the session: those that END follows
    uint64_t credit_unpaid; // bytes that were sent beyond those that the coordinator has charged
    uint64_t credit_kept;   // the client's credit that the coordinator has not been given
    int64_t credit_passed;  // given to the coordinator, less the bytes that have been sent
    struct window window;   // limits credit_passed
    uint32_t acks_open;     // in the first loop
    uint32_t heartbeat_ms;
    struct timer heartbeat;
    bool is_heartbeat_due;
    bool is_over;    // END, or an error, was taken: nothing more is said
    bool is_stopped; // the client asked
    bool is_known;   // in the first loop
    bool is_closed;  // by its session
    enum group_farewell farewell;
    struct attachment *attachment; // the first loop's
};

struct attachment *consumer_attachment(const struct consumer *consumer)
{
    return consumer->attachment;
}

void consumer_set_attachment(struct consumer *consumer, struct attachment *attachment)
{
    consumer->attachment = attachment;
}

struct consumer *session_consumer(const struct session *session, uint64_t id)
{
    LIST_FOR_EACH(&session->consumers, link)
    {
        struct consumer *consumer = container_of(link, struct consumer, link);
        if (consumer->id == id) {
            return consumer;
        }
    }
    return NULL;
}

// --- Life --------------------------------------------------------------------------------------

static void consumer_free(struct consumer *consumer)
{
    struct list_node *link;
    while ((link = list_first(&consumer->inbox)) != NULL) {
        list_remove(link);
        letter_free(container_of(link, struct letter, link));
    }
    timer_clear(&consumer->session->service->timers, &consumer->heartbeat);
    waiter_deinit(&consumer->waiter);
    window_release(&consumer->window, &consumer->session->service->node->window_budget);
    letter_free(consumer->attach ? &consumer->attach->letter : NULL);
    letter_free(consumer->taken);
    letter_free(consumer->last);
    letter_free(consumer->end);
    list_remove(&consumer->link);
    list_remove(&consumer->ready_link);
    list_remove(&consumer->stop_link);
    free(consumer);
}

static void free_if_done(struct consumer *consumer)
{
    struct session *session = consumer->session;
    if (consumer->is_closed && !consumer->is_known) {
        consumer_free(consumer);
        session_landed(session);
    }
}

static void make_ready(struct consumer *consumer)
{
    if (!consumer->is_closed && list_is_empty(&consumer->ready_link)) {
        list_append(&consumer->session->consumers_ready, &consumer->ready_link);
        session_mark_ready(consumer->session);
    }
}

// The first loop is to forget it.
static void detach(struct consumer *consumer)
{
    struct letter *letter = consumer->last;
    if (!letter || !consumer->is_known) {
        return;
    }
    consumer->last = NULL;
    letter->farewell = consumer->farewell;
    if (!letter_send(consumer->session->service, letter)) {
        // the first loop has closed: GONE is on its way, or has come
        letter_free(letter);
    }
}

// What is here yet never went to the client: handing it out was no attempt.
static void give_back(struct consumer *consumer)
{
    LIST_FOR_EACH(&consumer->inbox, link)
    {
        struct letter *letter = container_of(link, struct letter, link);
        if (letter->kind == LETTER_ASSIGNED && consumer->is_known) {
            list_remove(link);
            letter->kind = LETTER_UNTAKEN;
            if (!letter_send(consumer->session->service, letter)) {
                letter_free(letter);
            }
        }
    }
}

// Nothing more is said to the client.
static void consumer_close(struct consumer *consumer)
{
    struct session *session = consumer->session;
    consumer->is_closed = true;
    list_remove(&consumer->ready_link);
    list_remove(&consumer->stop_link);
    list_remove(&consumer->link);
    atomic_fetch_sub_explicit(&session->service->counters->subscriptions, 1, memory_order_relaxed);
    subscription_limit_remove(session);
    give_back(consumer);
    detach(consumer);
    free_if_done(consumer);
}

void consumers_close(struct session *session)
{
    asks_close(session);
    LIST_FOR_EACH(&session->consumers, link)
    {
        consumer_close(container_of(link, struct consumer, link));
    }
}

// What ends it, as a letter that the first loop did not write.
// `reason` is 0 for an error.
static void end_with(struct consumer *consumer, uint32_t reason, struct denial error)
{
    struct letter *letter = consumer->end;
    if (letter) { // else it ends already
        consumer->end = NULL;
        letter->consumer = consumer;
        letter->end_reason = reason;
        letter->error = error.code;
        letter->detail = error.detail;
        reason_set(&letter->reason, 0, "%s", error.text);
        list_append(&consumer->inbox, &letter->link);
    }
    make_ready(consumer);
}

static void end_here(struct consumer *consumer, uint32_t reason, enum wire_error error,
                     const char *text)
{
    end_with(consumer, reason,
             (struct denial){error, text, session_denial_detail(consumer->session, error)});
}

// END follows the answers to what was acknowledged before it, and nothing is handed out meanwhile:
// a client that has acknowledged, and leaves, knows what counted.
static bool waits_to_end(const struct consumer *consumer)
{
    return !list_is_empty(&consumer->stop_link);
}

static void end_if_answered(struct consumer *consumer)
{
    uint64_t taken = session_answers_taken(consumer->session);
    if (consumer->acks_open == 0 && taken >= consumer->answers_ahead) {
        list_remove(&consumer->stop_link);
        give_back(consumer);
        end_here(consumer, END_STOPPED, 0, "");
    }
}

void consumers_answered(struct session *session)
{
    LIST_FOR_EACH(&session->consumers_stopped, link)
    {
        end_if_answered(container_of(link, struct consumer, stop_link));
    }
}

void consumer_stop(struct consumer *consumer)
{
    struct session *session = consumer->session;
    if (!consumer->is_stopped && !consumer->is_over) {
        consumer->is_stopped = true;
        consumer->farewell = GROUP_LEFT;
        consumer->answers_ahead = session->answers_total;
        waiter_stop(&consumer->waiter);
        list_append(&session->consumers_stopped, &consumer->stop_link);
        session_mark_ready(session); // answers that wait for more go out now
        end_if_answered(consumer);
    }
}

void consumers_shut_down(struct session *session)
{
    asks_cancel_takes(session, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    LIST_FOR_EACH(&session->consumers, link)
    {
        struct consumer *consumer = container_of(link, struct consumer, link);
        if (!consumer->is_stopped && !consumer->is_over) {
            consumer->is_stopped = true;
            consumer->farewell = GROUP_MOVED;
            end_here(consumer, END_SHUTDOWN, 0, "");
        }
    }
}

static void fail_consumers(struct session *session, enum wire_error error, const char *text)
{
    LIST_FOR_EACH(&session->consumers, link)
    {
        struct consumer *consumer = container_of(link, struct consumer, link);
        if (!consumer->is_stopped && !consumer->is_over) {
            consumer->is_stopped = true;
            consumer->farewell = GROUP_MOVED;
            give_back(consumer);
            end_here(consumer, 0, error, text);
        }
    }
}

void consumers_send_away(struct session *session)
{
    asks_cancel_takes(session, WIRE_NOT_MEMBER, TEXT_NODE_RETIRED);
    fail_consumers(session, WIRE_REFUSED, TEXT_NODE_RETIRED);
}

// BUSY is what clients try again after.
void consumers_attach_anew(struct session *session)
{
    static const struct denial has_changed = {WIRE_BUSY,
                                              "the token's rights have changed: try again"};
    const struct denial *why = session->denied ? session->denied : &has_changed;
    asks_deny(session, why);
    fail_consumers(session, why->code, why->text);
}

static void heartbeat_expired(struct timer *timer)
{
    struct consumer *consumer = container_of(timer, struct consumer, heartbeat);
    consumer->is_heartbeat_due = true;
    make_ready(consumer);
}

static void arm_heartbeat(struct consumer *consumer)
{
    struct service *service = consumer->session->service;
    if (consumer->heartbeat_ms > 0) {
        struct instant due = instant_add(service->now, duration_ms(consumer->heartbeat_ms));
        if (timer_set(&service->timers, &consumer->heartbeat, due)) {
            consumer->heartbeat_ms = 0; // without memory it is silent
        }
    }
}

// --- Requests ----------------------------------------------------------------------------------

static void attach_resolved(struct waiter *waiter, int result);

// So that no sum overflows.
static uint64_t sensible_credit(uint64_t bytes)
{
    return bytes < SUBSCRIPTION_CREDIT_BYTES_MAX ? bytes : SUBSCRIPTION_CREDIT_BYTES_MAX;
}

static struct consumer *consumer_new(struct session *session, const struct request *request)
{
    struct consumer *consumer = calloc(1, sizeof *consumer);
    if (!consumer) {
        return NULL;
    }
    list_init(&consumer->link);
    list_init(&consumer->ready_link);
    list_init(&consumer->stop_link);
    list_init(&consumer->inbox);
    consumer->session = session;
    consumer->id = request->id;
    consumer->heartbeat_ms = request->attach.heartbeat_ms;
    consumer->heartbeat.expired = heartbeat_expired;
    waiter_init(&consumer->waiter, session);
    consumer->waiter.resolve = attach_resolved;
    consumer->last = letter_new(LETTER_DETACH);
    consumer->end = letter_new(LETTER_ENDED);
    consumer->attach = ask_call_new(session, request);
    if (!consumer->last || !consumer->end || !consumer->attach) {
        consumer_free(consumer);
        return NULL;
    }
    consumer->last->service = session->service;
    consumer->last->consumer = consumer;
    consumer->attach->letter.service = session->service;
    consumer->attach->letter.consumer = consumer;
    // Stripping would decompress chunks, and send many times the consumer's window.
    consumer->attach->takes_chunks =
        session_takes_chunks(session) &&
        (session_takes_numbers(session) || (!service_may_hold_numbers(session->service) &&
                                            !node_has_local_keys(session->service->node)));
    uint64_t credit = request->attach.credit_bytes;
    consumer->credit_kept =
        credit > 0 ? sensible_credit(credit) : SUBSCRIPTION_CREDIT_BYTES_DEFAULT;
    return consumer;
}

// The call that was to attach it says why it does not.
static void end_attach(struct consumer *consumer, enum wire_error error, const char *text)
{
    call_set_error(consumer->attach, error, text);
    list_append(&consumer->inbox, &consumer->attach->letter.link);
    consumer->attach = NULL;
    make_ready(consumer);
}

// Counts as much of the kept credit as passed as the window has room for. Returns that amount.
static uint64_t fill_window(struct consumer *consumer)
{
    int64_t room = (int64_t)window_bytes(consumer->window) - consumer->credit_passed;
    uint64_t bytes = room > 0 ? (uint64_t)room : 0;
    bytes = bytes < consumer->credit_kept ? bytes : consumer->credit_kept;
    consumer->credit_kept -= bytes;
    consumer->credit_passed += (int64_t)bytes;
    return bytes;
}

static void post_attach(struct consumer *consumer)
{
    struct service *service = consumer->session->service;
    consumer->attach->request.attach.credit_bytes = fill_window(consumer);
    if (!letter_send(service, &consumer->attach->letter)) {
        end_attach(consumer, ask_closed_error(service), ask_closed_text(service));
        return;
    }
    consumer->attach = NULL;
    consumer->is_known = true;
    arm_heartbeat(consumer);
}

static void attach_resolved(struct waiter *waiter, int result)
{
    struct consumer *consumer = container_of(waiter, struct consumer, waiter);
    if (result != 0) {
        end_attach(consumer, ask_wait_error(result), ask_wait_text(waiter->session, result));
    } else {
        post_attach(consumer);
    }
}

void consumer_attach(struct session *session, const struct request *request)
{
    if (subscription_limit_refuses(session, request)) {
        return;
    }
    struct consumer *consumer = consumer_new(session, request);
    int err = consumer ? waiter_take_after(&consumer->waiter, &request->attach.after) : ERR_MEMORY;
    bool waits = err == 0 && !waiter_is_covered(&consumer->waiter);
    if (waits) {
        err = waiter_begin(&consumer->waiter);
    }
    if (err) {
        if (consumer) {
            consumer_free(consumer);
        }
        ask_answer_not_waiting(session, request->id, err);
        return;
    }
    consumer->attach->until = consumer->waiter.deadline;
    session_launched(session);
    list_append(&session->consumers, &consumer->link);
    atomic_fetch_add_explicit(&session->service->counters->subscriptions, 1, memory_order_relaxed);
    subscription_limit_add(session);
    session->open_requests--; // it answers for itself
    if (!waits) {
        post_attach(consumer);
    }
}

static uint64_t attachment_of(const struct request *request)
{
    return request->kind == REQUEST_ACK    ? request->ack.attachment
           : request->kind == REQUEST_NACK ? request->nack.attachment
                                           : request->extend.attachment;
}

// The call is sent at once. If it were refused later, it could come back after the consumer's GONE.
void consumer_ack(struct session *session, const struct request *request)
{
    uint64_t id = attachment_of(request);
    struct consumer *consumer = session_consumer(session, id);
    if (consumer && !consumer->is_over && !consumer->last) {
        ask_answer_closed(session, request->id); // the first loop has stopped, and END follows
        return;
    }
    if (!consumer || consumer->is_over || !consumer->is_known) {
        session_answer_error(
            session, request->id, WIRE_NOT_IN_FLIGHT,
            "this connection has no consumer %llu: it has ended, or never attached",
            (unsigned long long)id);
        return;
    }
    struct call *call = call_from(request);
    if (!call) {
        ask_answer_no_memory(session, request->id);
        return;
    }
    struct letter *letter = &call->letter;
    letter->service = session->service;
    letter->consumer = consumer;
    if (letter_send(session->service, letter)) {
        consumer->acks_open++;
    } else {
        letter_free(letter);
        ask_answer_closed(session, request->id);
    }
}

// False: no memory.
static bool post_credit(struct consumer *consumer, uint64_t bytes)
{
    struct session *session = consumer->session;
    struct letter *letter = letter_new(LETTER_CREDIT);
    if (!letter) {
        return false;
    }
    letter->consumer = consumer;
    letter->count = bytes;
    if (!letter_send(session->service, letter)) {
        letter_free(letter);
    }
    return true;
}

// Refills the window once half of it has been sent. It doubles each time, if the budget allows.
static void pass_credit(struct consumer *consumer)
{
    int64_t window = (int64_t)window_bytes(consumer->window);
    if (!consumer->is_known || consumer->credit_kept == 0 || consumer->credit_passed > window / 2) {
        return;
    }
    int64_t credit = (int64_t)consumer->credit_kept + consumer->credit_passed;
    size_t wanted = credit > 2 * window ? 2 * (size_t)window : credit > 0 ? (size_t)credit : 0;
    window_resize(&consumer->window, &consumer->session->service->node->window_budget,
                  wanted < WINDOW_BYTES_MAX ? wanted : WINDOW_BYTES_MAX);
    uint64_t bytes = fill_window(consumer);
    if (bytes > 0 && !post_credit(consumer, bytes)) {
        end_here(consumer, 0, WIRE_BUSY, "the node is out of memory");
    }
}

void consumer_add_credit(struct consumer *consumer, uint64_t bytes)
{
    uint64_t repaid = bytes < consumer->credit_unpaid ? bytes : consumer->credit_unpaid;
    consumer->credit_unpaid -= repaid;
    bytes = sensible_credit(bytes - repaid);
    consumer->credit_kept = sensible_credit(consumer->credit_kept + bytes);
    pass_credit(consumer);
}

void session_sending(struct session *session, uint64_t sent)
{
    const struct node_env *env = &session->service->env;
    if (list_is_empty(&session->consumers)) {
        return;
    }
    struct instant now = env->now(env->context); // the service may have had no turn for long
    if (!instant_reached(session->sending_at, now)) {
        return;
    }
    session->sending_at = instant_add(now, duration_ms(SENDING_MS));
    LIST_FOR_EACH(&session->consumers, link)
    {
        struct consumer *consumer = container_of(link, struct consumer, link);
        bool is_sending = consumer->delivered_end > sent || !list_is_empty(&consumer->inbox);
        if (consumer->is_known && is_sending) {
            (void)!post_credit(consumer, 0);
        }
    }
}

// --- Letters -----------------------------------------------------------------------------------

static void answer_request(struct session *session, struct call *call)
{
    const struct reply *reply = &call->reply;
    if (reply->kind == REPLY_ERROR) {
        session_answer_error(session, reply->id, call_error(call), "%s", call->letter.reason.text);
        letter_free(&call->letter);
    } else {
        session_answer(session,
                       &(struct answer){.id = reply->id, .kind = reply->kind, .call = call});
    }
}

static void take_gone(struct consumer *consumer, struct letter *letter)
{
    letter_free(letter);
    consumer->is_known = false;
    letter_free(consumer->last);
    consumer->last = NULL;
    free_if_done(consumer);
}

// A client without FEATURE_GONE would ignore the mark.
static void end_with_gone(struct consumer *consumer, const struct gone_notice *notice)
{
    enum { NAMES_SHOWN_MAX = 100 };
    struct reason text;
    if (consumer->is_stopped || consumer->is_over) {
        return;
    }
    reason_set(&text, 0,
               "events of %.*s are gone, and the subscription skips them: attach again, or use "
               "on-gone=continue%s",
               notice->names.length < NAMES_SHOWN_MAX ? (int)notice->names.length : NAMES_SHOWN_MAX,
               (const char *)notice->names.data,
               notice->flags & GONE_MAYBE ? ". The loss is not certain" : "");
    utf8_clean(text.text);
    gone_doubt_append(&text, notice->names, notice->flags);
    consumer->is_stopped = true;
    consumer->farewell = GROUP_MOVED;
    give_back(consumer);
    enum error_detail detail = notice->flags & GONE_MAYBE ? DETAIL_MAYBE_GONE : DETAIL_NONE;
    end_with(consumer, 0, (struct denial){WIRE_GONE, text.text, detail});
}

// Notices cost no credit, so those that wait for a slow client are merged.
static void take_notice(struct consumer *consumer, struct letter *letter)
{
    struct list_node *link = list_last(&consumer->inbox);
    struct letter *last = link ? container_of(link, struct letter, link) : NULL;
    if (!(consumer->session->features & FEATURE_GONE)) {
        end_with_gone(consumer, &letter->gone.notice);
        letter_free(letter);
    } else if (last && last->kind == LETTER_NOTICE &&
               kept_notice_merge(&last->gone, &letter->gone.notice) == 0) {
        letter_free(letter);
    } else {
        list_append(&consumer->inbox, &letter->link);
        make_ready(consumer);
    }
}

static void take_for_consumer(struct consumer *consumer, struct letter *letter)
{
    if (letter->kind == LETTER_GONE) {
        take_gone(consumer, letter);
    } else if (consumer->is_closed) {
        letter_free(letter);
    } else if (letter->kind == LETTER_NOTICE) {
        take_notice(consumer, letter);
    } else {
        list_append(&consumer->inbox, &letter->link);
        make_ready(consumer);
    }
}

static void take_call(struct call *call)
{
    struct session *session = call->letter.session;
    struct consumer *consumer = call->letter.consumer;
    if (session) {
        session->takes_open -= call->request.kind == REQUEST_TAKE;
        audit_call(session, call);
        answer_request(session, call);
        session_landed(session);
    } else if (call->request.kind == REQUEST_ATTACH) {
        take_for_consumer(consumer, &call->letter);
    } else {
        answer_request(consumer->session, call);
        consumer->acks_open--;
        consumer->answers_ahead = consumer->session->answers_total;
        if (waits_to_end(consumer)) {
            end_if_answered(consumer);
        }
    }
}

void letters_deliver(struct service *service)
{
    struct list_node letters;
    struct list_node *link;
    list_init(&letters);
    mailbox_take_replies(service, &letters);
    while ((link = list_first(&letters)) != NULL) {
        struct letter *letter = container_of(link, struct letter, link);
        list_remove(link);
        if (letter->kind == LETTER_CALL) {
            take_call(letter_call(letter));
        } else if (letter->kind == LETTER_INQUIRY) {
            inquiry_returned(letter);
        } else {
            take_for_consumer(letter->consumer, letter);
        }
    }
}

// --- Taking ------------------------------------------------------------------------------------

// The coordinator has charged the stored bytes, but the client grants credit for those that it
// receives: the difference is settled here. A failure ends the consumer at once, because the client
// could acknowledge the missing events together with later ones.
static void strip_delivery(struct consumer *consumer, struct session_item *item)
{
    size_t charged = item->length;
    session_strip_item(consumer->session, item);
    if (item->head.kind == REPLY_ERROR) {
        consumer->is_over = true;
    } else if (item->length < charged) {
        consumer_add_credit(consumer, charged - item->length);
    } else {
        consumer->credit_unpaid += item->length - charged;
    }
}

bool consumer_take(struct list_node *ready_link, struct session_item *item_out)
{
    struct consumer *consumer = container_of(ready_link, struct consumer, ready_link);
    // A front end asks for the next item when it has sent most of the previous one.
    consumer->credit_passed -= consumer->taken ? (int64_t)consumer->taken->length : 0;
    letter_free(consumer->taken);
    consumer->taken = NULL;
    if (consumer->is_over) {
        consumer_close(consumer); // its last item was sent
        return false;
    }
    if (waits_to_end(consumer)) {
        return false;
    }
    pass_credit(consumer);
    *item_out = (struct session_item){.head = {.id = consumer->id}};
    struct list_node *link = list_first(&consumer->inbox);
    if (!link && !consumer->is_heartbeat_due) {
        return false;
    }
    consumer->is_heartbeat_due = false;
    arm_heartbeat(consumer);
    make_ready(consumer); // for what follows, or to be closed
    if (!link) {
        item_out->head.kind = DELIVERY_MARK;
        item_out->head.mark.kind = MARK_HEARTBEAT;
        return true;
    }
    struct letter *letter = container_of(link, struct letter, link);
    list_remove(link);
    consumer->taken = letter;
    consumer->is_over =
        letter->kind == LETTER_ENDED || letter->kind == LETTER_CALL; // a refused ATTACH
    letter_fill(letter, consumer->delivered, &item_out->head);
    if (letter->block) {
        item_out->block = letter->block; // the reference goes with it
        item_out->offset = letter->offset;
        item_out->length = letter->length;
        item_out->end_out = &consumer->delivered_end;
        letter->block = NULL;
        consumer->delivered += letter->count;
        strip_delivery(consumer, item_out);
    }
    return true;
}
