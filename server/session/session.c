// The parts of the node leave their answers for a client here. session_requests.c brings the
// client's requests to those parts, and session_take.c hands the answers to its front end.
//
// Each open request has a place in the ring of replies from the start, so that no reply can fail
// for lack of memory; what a client can pile up is bounded by the limits of is_full, beyond which
// nothing more is taken from it until half of that is gone.

#include "server/session/session.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/message.h"
#include "server/session/access/access.h"
#include "server/session/access/client_login.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/subscription/subscription.h"

enum {
    ANSWERS_CAPACITY_MIN = 8,
    ANSWERS_CAPACITY_KEPT = 256, // a larger ring is given back when it is empty
};

int session_open(struct service *service, void *owner, struct session **session_out)
{
    struct session *session = calloc(1, sizeof *session);
    if (!session) {
        return ERR_MEMORY;
    }
    session->service = service;
    session->owner = owner;
    waiter_init(&session->own_write.waiter, session);
    list_init(&session->link);
    list_init(&session->ready_link);
    list_init(&session->patient_link);
    list_init(&session->congested_link);
    list_init(&session->produces);
    list_init(&session->produces_held);
    list_init(&session->queries);
    list_init(&session->queries_queued);
    list_init(&session->subscriptions_ready);
    list_init(&session->consumers);
    list_init(&session->consumers_ready);
    list_init(&session->consumers_stopped);
    list_init(&session->asks);
    list_init(&session->readers_waiting);
    list_append(&service->sessions, &session->link);
    (void)session_look_up(session);
    *session_out = session;
    return 0;
}

static void answer_release(struct answer *answer)
{
    switch ((enum reply_kind)answer->kind) {
    case REPLY_ERROR:
        free(answer->text);
        break;
    case REPLY_NUMBERED:
        free(answer->verdict);
        break;
    case REPLY_EVENTS:
    case REPLY_STRAND:
        block_unref(answer->block);
        free(answer->page);
        break;
    case REPLY_TIMERS:
    case REPLY_NAMESPACES:
        buffer_deinit(&answer->rows);
        break;
    case REPLY_CLUSTER:
    case REPLY_ACKED:
    case REPLY_SUBSCRIPTIONS:
    case REPLY_ACCESS:
    case REPLY_REMOVED:
    case REPLY_RETENTION:
    case REPLY_SETTLED:
    case REPLY_PENDING:
    case REPLY_TAKEN: // it still has its events if the front end has not taken it
        call_return_events(answer->call->letter.service, answer->call);
        letter_free(&answer->call->letter);
        break;
    case REPLY_VERSION:
        free(answer->version);
        break;
    case REPLY_HELLO:
    case REPLY_PONG:
    case REPLY_BARRIER:
    case REPLY_PRODUCED:
    case REPLY_SUBSCRIBED:
    case REPLY_STATUS:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
    case DELIVERY_MARK:
    case DELIVERY_END:
    case REPLY_ATTACHED:
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        break;
    }
    *answer = (struct answer){0};
}

static size_t answer_bytes(const struct answer *answer)
{
    if (answer->kind == REPLY_ERROR) {
        return answer->text ? strlen(answer->text) : 0;
    }
    if (answer->kind == REPLY_EVENTS || answer->kind == REPLY_STRAND) {
        return answer->block ? answer->block->length : 0;
    }
    if (answer->kind == REPLY_NUMBERED) {
        return answer->code;
    }
    if (answer->kind == REPLY_PENDING) {
        return answer->call->letter.length + answer->call->rows.length;
    }
    if (answer->kind == REPLY_TAKEN) {
        return answer->call->letter.length;
    }
    if (answer->kind == REPLY_ACCESS) {
        return answer->call->rows.length;
    }
    return answer->kind == REPLY_NAMESPACES ? answer->rows.length : 0;
}

static struct answer *answers_take(struct session *session)
{
    struct answer *answer = &session->answers[session->answers_first];
    session->answers_first = (session->answers_first + 1) & (session->answers_capacity - 1);
    session->answers_count--;
    return answer;
}

static void session_free(struct session *session)
{
    buffer_deinit(&session->item_cursor);
    buffer_deinit(&session->item_accounted);
    buffer_deinit(&session->item_replayed);
    buffer_deinit(&session->item_text);
    free(session->answers);
    letter_free(session->takes_cancel);
    free(session->subscriptions);
    free(session->derived);
    client_login_free(session->login);
    free(session);
}

void session_set_client(struct session *session, const char *text)
{
    (void)snprintf(session->client, sizeof session->client, "%s", text);
}

void session_set_features(struct session *session, uint32_t features)
{
    session->features = features;
}

void session_ignore_gaps(struct session *session)
{
    session->ignores_gaps = true;
}

void session_skip_backlog(struct session *session)
{
    session->skips_backlog = true;
}

void session_set_late_text(struct session *session, const char *text)
{
    session->late_text = text;
}

void session_set_unpipelined(struct session *session)
{
    session->is_unpipelined = true;
}

void session_set_failing_alone(struct session *session)
{
    session->fails_alone = true;
}

bool session_refuses_numbered(const struct session *session)
{
    return session->has_numbered_failed;
}

void session_mark_ready(struct session *session)
{
    struct service *service = session->service;
    if (session->is_closed || !list_is_empty(&session->ready_link)) {
        return;
    }
    if (session->is_inside || session->is_resident) {
        list_append(session->is_resident ? &service->ready_resident : &service->ready_inside,
                    &session->ready_link);
        service_wake(service);
    } else {
        list_remove(&session->patient_link);
        list_append(&service->ready, &session->ready_link);
    }
}

// The client has what it needs, and waits for nothing but more events. Not when older answers are
// there: they are about to go out, and do not begin to wait anew.
static void mark_patient(struct session *session)
{
    struct service *service = session->service;
    if (!list_is_empty(&session->consumers_stopped)) {
        session_mark_ready(session);
    } else if (list_is_empty(&session->ready_link) && session->answers_count == 1) {
        session->patient_until =
            instant_add(service->env.now(service->env.context), duration_ms(SESSION_PATIENCE_MS));
        list_append(&service->patient, &session->patient_link);
    }
}

void session_launched(struct session *session)
{
    session->in_flight++;
    session->service->in_flight++;
}

void session_landed(struct session *session)
{
    assert(session->in_flight > 0 && session->service->in_flight > 0);
    session->service->in_flight--;
    if (--session->in_flight == 0 && session->is_closed) {
        session_free(session);
    }
}

bool session_is_idle(const struct session *session)
{
    // Consumers do not count: one whose client says nothing more can acknowledge nothing, and what
    // it holds is for another.
    return session->open_requests == 0 && session->subscriptions_count == 0;
}

// --- Saturation --------------------------------------------------------------------------------

// Whether one of the limits is reached, each divided by `part`.
static bool is_full(const struct session *session, uint32_t part)
{
    return session->open_requests >= SESSION_REQUESTS_MAX / part ||
           session->answer_bytes >= SESSION_OUT_BYTES_MAX / part ||
           session->waiters_count >= SESSION_WAITERS_MAX / part ||
           session->queries_count >= SESSION_QUERIES_MAX / part;
}

bool session_is_full(const struct session *session)
{
    return is_full(session, 1);
}

void session_relieve(struct session *session)
{
    if (session->is_saturated && list_is_empty(&session->congested_link) && !is_full(session, 2) &&
        session->append_bytes <= SESSION_APPEND_BYTES_MAX / 2) {
        session->is_saturated = false;
        session_mark_ready(session);
    }
}

// --- Replies -----------------------------------------------------------------------------------

static int answers_grow(struct session *session)
{
    uint32_t first_capacity = session->is_inside ? 1 : ANSWERS_CAPACITY_MIN; // a group asks once
    uint32_t capacity =
        session->answers_capacity > 0 ? 2 * session->answers_capacity : first_capacity;
    struct answer *answers = malloc(capacity * sizeof *answers);
    if (!answers) {
        return ERR_MEMORY;
    }
    uint32_t count = session->answers_count;
    for (uint32_t i = 0; i < count; i++) {
        answers[i] = *answers_take(session);
    }
    free(session->answers);
    session->answers = answers;
    session->answers_capacity = capacity;
    session->answers_first = 0;
    session->answers_count = count;
    return 0;
}

int session_admit(struct session *session)
{
    if (session->open_requests >= session->answers_capacity) {
        int err = answers_grow(session);
        if (err) {
            return err;
        }
    }
    session->open_requests++;
    return 0;
}

void session_answer(struct session *session, struct answer *answer)
{
    if (session->is_closed) {
        answer_release(answer);
        return;
    }
    assert(session->answers_count < session->answers_capacity);
    uint32_t place =
        (session->answers_first + session->answers_count) & (session->answers_capacity - 1);
    session->answers[place] = *answer;
    session->answers_count++;
    session->answers_total++;
    session->answer_bytes += answer_bytes(answer);
    if (answer->kind == REPLY_ACKED) {
        session->answers_acked++;
        mark_patient(session);
    } else {
        session_mark_ready(session);
    }
}

bool session_is_patient(const struct session *session)
{
    return !list_is_empty(&session->patient_link) &&
           session->answers_count == session->answers_acked &&
           list_is_empty(&session->consumers_stopped) &&
           list_is_empty(&session->subscriptions_ready) && list_is_empty(&session->consumers_ready);
}

void session_release_taken(struct session *session)
{
    answer_release(&session->taken);
}

void session_next_answer(struct session *session)
{
    session->taken = *answers_take(session);
    session->answer_bytes -= answer_bytes(&session->taken);
    session->open_requests--;
    session->answers_acked -= session->taken.kind == REPLY_ACKED;
    if (session->answers_count == 0) {
        list_remove(&session->patient_link);
    }
    if (session->answers_count == 0 && session->open_requests == 0 &&
        session->answers_capacity > ANSWERS_CAPACITY_KEPT) {
        free(session->answers);
        session->answers = NULL;
        session->answers_capacity = 0;
        session->answers_first = 0;
    }
}

struct bytes session_cursor(struct session *session)
{
    if (session->denied) {
        return bytes_of("\x80", 1); // an empty map
    }
    buffer_clear(&session->item_cursor);
    (void)!buffer_append(&session->item_cursor, service_cursor(session->service));
    return buffer_bytes(&session->item_cursor);
}

void session_drop_answers(struct session *session)
{
    while (session->answers_count > 0) {
        answer_release(answers_take(session));
    }
    answer_release(&session->taken);
}

void session_answer_error(struct session *session, uint64_t id, enum wire_error code,
                          const char *format, ...)
{
    struct reason reason;
    va_list arguments;
    va_start(arguments, format);
    message_format_list(reason.text, sizeof reason.text, format, arguments);
    va_end(arguments);
    struct answer answer = {
        .id = id,
        .kind = REPLY_ERROR,
        .code = code,
        .detail = session_denial_detail(session, code),
        .text = strdup(reason.text),
    };
    session_answer(session, &answer);
}

enum wire_error wire_error_of(int err)
{
    switch ((enum err)err) {
    case ERR_MEMORY:
    case ERR_BUSY:
        return WIRE_BUSY;
    case ERR_CORRUPT:
        return WIRE_CORRUPT;
    case ERR_FULL:
        return WIRE_DISK_FULL;
    case ERR_UNKNOWN:
        return WIRE_UNKNOWN_OUTCOME;
    case ERR_CLOSED:
        return WIRE_SHUTTING_DOWN;
    case ERR_TIMEOUT:
        return WIRE_TIMEOUT;
    case ERR_NOT_FOUND:
        return WIRE_NOT_FOUND;
    case ERR_LIMIT:
    case ERR_INVALID:
        return WIRE_INVALID_ARGUMENT;
    case ERR_UNSUPPORTED:
        return WIRE_UNSUPPORTED;
    case ERR_NONE:
    case ERR_IO:
    case ERR_LOCKED:
    case ERR_VERSION:
    case ERR_FOREIGN:
    case ERR_DENIED:
    case ERR_CONNECT:
        break;
    }
    return WIRE_INTERNAL;
}

int session_refuse(struct session *session, uint64_t id, enum wire_error code, const char *text)
{
    if (is_full(session, 1)) {
        session->is_saturated = true;
        return SESSION_SATURATED;
    }
    int err = session_admit(session);
    if (err) {
        return err;
    }
    session_answer_error(session, id, code, "%s", text);
    return 0;
}

// --- Subscriptions by id -----------------------------------------------------------------------

// The place of the first subscription whose id is not below `id`.
static uint32_t subscriptions_find(const struct session *session, uint64_t id)
{
    uint32_t low = 0;
    uint32_t high = session->subscriptions_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (subscription_id(session->subscriptions[middle]) < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct subscription *session_subscription(const struct session *session, uint64_t id)
{
    uint32_t place = subscriptions_find(session, id);
    bool is_there = place < session->subscriptions_count &&
                    subscription_id(session->subscriptions[place]) == id;
    return is_there ? session->subscriptions[place] : NULL;
}

int session_add_subscription(struct session *session, struct subscription *subscription)
{
    if (session->subscriptions_count == session->subscriptions_capacity) {
        uint32_t capacity =
            session->subscriptions_capacity > 0 ? 2 * session->subscriptions_capacity : 4;
        struct subscription **grown =
            realloc(session->subscriptions, capacity * sizeof(struct subscription *));
        if (!grown) {
            return ERR_MEMORY;
        }
        session->subscriptions = grown;
        session->subscriptions_capacity = capacity;
    }
    uint32_t place = subscriptions_find(session, subscription_id(subscription));
    struct subscription **at = session->subscriptions + place;
    memmove(at + 1, at, (session->subscriptions_count - place) * sizeof(struct subscription *));
    *at = subscription;
    session->subscriptions_count++;
    return 0;
}

void session_remove_subscription(struct session *session, struct subscription *subscription)
{
    uint32_t place = subscriptions_find(session, subscription_id(subscription));
    assert(place < session->subscriptions_count && session->subscriptions[place] == subscription);
    session->subscriptions_count--;
    struct subscription **at = session->subscriptions + place;
    memmove(at, at + 1, (session->subscriptions_count - place) * sizeof(struct subscription *));
}
