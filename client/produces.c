// Batches are a list in the order of the calls, and calls ("tickets") a ring beside it: a batch
// knows which tickets it holds. A batch keeps its events until it is answered, so that it can be
// sent again: as a new produce if it is certain that nothing was stored, or else as a repeat.
//
// A call with conditions is a batch of its own. It always has a key or a producer, so it is sent
// again even if it may have been stored. The same holds for a transaction with events. Without
// events it has no key, and is sent again only if it has no trims either.

#include "client/produces.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/conditions.h"
#include "client/drafts.h"
#include "client/produces_state.h"
#include "proto/base/limits.h"
#include "proto/model/requests/error_text.h"

enum { TICKETS_FIRST = 256, SPARE_BYTES_MAX = 1024 * 1024 };

enum {
    TIMEOUT_MS_DEFAULT = 30000, // longer than a silent node is waited for
    // The client's clock is that of its last tick, which may be long before a call. So a time limit
    // starts with the next check.
    START_DELAY_MS = 10,
    RANDOM_KEY_LENGTH = WEIR_KEY_SEED_SIZE + sizeof(uint64_t), // the seed and the ticket
    CONDITIONAL_BYTES = sizeof(struct outgoing) + sizeof(struct conditional), // count as pending
};

// Of the memory of batches that are done, some is kept: it has the size that the next one needs.
static void give_back(struct produces *produces, struct batch *batch)
{
    bool has_use = batch->events.capacity > 0 && batch->events.capacity <= SPARE_BYTES_MAX;
    if (has_use && produces->spares_count < PRODUCES_SPARES_MAX) {
        batch_clear(batch);
        produces->spares[produces->spares_count++] = *batch;
        *batch = (struct batch){0};
    }
    batch_deinit(batch);
}

void outgoing_free(struct produces *produces, struct outgoing *outgoing)
{
    if (produces->queued == &outgoing->node) {
        produces->queued = NULL;
    }
    list_remove(&outgoing->node);
    give_back(produces, &outgoing->batch);
    buffer_deinit(&outgoing->views);
    if (outgoing->conditional) {
        parts_deinit(&outgoing->conditional->parts);
    }
    free(outgoing->conditional);
    free(outgoing);
}

void produces_init(struct produces *produces, const struct produces_limits *limits)
{
    *produces = (struct produces){.limits = *limits, .ticket_front = 1, .ticket_end = 1};
    list_init(&produces->batches);
    produces->check_at = INSTANT_NEVER;
    produces->expires_at = INSTANT_NEVER;
}

void produces_deinit(struct produces *produces)
{
    while (!list_is_empty(&produces->batches)) {
        outgoing_free(produces, outgoing_of(list_first(&produces->batches)));
    }
    while (produces->spares_count > 0) {
        batch_deinit(&produces->spares[--produces->spares_count]);
    }
    lanes_deinit(&produces->lanes);
    free(produces->told_parts);
    free(produces->ring);
}

static int ring_grow(struct produces *produces)
{
    uint64_t count = produces->ticket_end - produces->ticket_front;
    if (count < produces->ring_capacity) {
        return 0;
    }
    struct produces grown = *produces;
    grown.ring_capacity = produces->ring_capacity ? 2 * produces->ring_capacity : TICKETS_FIRST;
    grown.ring = calloc(grown.ring_capacity, sizeof *grown.ring);
    if (!grown.ring) {
        return ERR_MEMORY;
    }
    for (uint64_t i = produces->ticket_front; i < produces->ticket_end; i++) {
        *ticket_at(&grown, i) = *ticket_at(produces, i);
    }
    free(produces->ring);
    *produces = grown;
    return 0;
}

static bool settings_equal(const struct produce_settings *a, const struct produce_settings *b)
{
    return bytes_equal(a->after, b->after) && a->after_timeout_ms == b->after_timeout_ms &&
           a->replicas == b->replicas && a->replicas_timeout_ms == b->replicas_timeout_ms &&
           a->patience_ms == b->patience_ms && a->is_separate == b->is_separate &&
           a->local_key.length == 0 && b->local_key.length == 0;
}

static struct outgoing *open_batch(const struct produces *produces)
{
    struct outgoing *last = outgoing_of(list_last(&produces->batches));
    return last && last->state == OUTGOING_OPEN ? last : NULL;
}

static int open_new(struct produces *produces, const struct produces_call *call,
                    struct outgoing **outgoing_out)
{
    struct outgoing *outgoing = malloc(sizeof *outgoing);
    if (!outgoing) {
        return ERR_MEMORY;
    }
    memset(outgoing, 0, offsetof(struct outgoing, reason));
    outgoing->reason.text[0] = '\0';
    list_init(&outgoing->node);
    const struct produce_settings *settings = &call->settings;
    if (buffer_append(&outgoing->views, settings->after) != 0 ||
        buffer_append(&outgoing->views, settings->local_key) != 0) {
        buffer_deinit(&outgoing->views);
        free(outgoing);
        return ERR_MEMORY;
    }
    if (produces->spares_count > 0) {
        outgoing->batch = produces->spares[--produces->spares_count];
    }
    outgoing->settings = call->settings;
    outgoing->settings.after.data = outgoing->views.data;
    if (settings->local_key.length > 0) {
        outgoing->settings.local_key.data = outgoing->views.data + settings->after.length;
    }
    outgoing->ticket_first = produces->ticket_end;
    outgoing->ticket_end = produces->ticket_end;
    outgoing->lingers_until = instant_add(call->now, produces->limits.linger);
    list_append(&produces->batches, &outgoing->node);
    *outgoing_out = outgoing;
    return 0;
}

// A failure that the program does not know of yet.
static bool is_failure_untold(const struct produces *produces)
{
    uint64_t failed = produces->ticket_failed;
    return failed >= produces->ticket_front && !ticket_at(produces, failed)->is_taken;
}

static int check_room(const struct produces *produces, const struct produces_call *call,
                      struct reason *reason)
{
    if (is_failure_untold(produces)) {
        return reason_set(reason, ERR_BUSY, "an earlier produce has failed; take results first");
    }
    if (!call->parts && (call->count == 0 || call->count > PRODUCE_EVENTS_MAX)) {
        return reason_set(reason, ERR_LIMIT, "%zu events in one call; it must be 1 to %d",
                          call->count, PRODUCE_EVENTS_MAX);
    }
    bool is_empty = produces->pending_events == 0;
    uint64_t events_max = produces->limits.pending_events_max;
    if (!is_empty && (produces->pending_events + call->count > events_max ||
                      produces->pending_bytes >= produces->limits.pending_bytes_max)) {
        return reason_set(reason, ERR_BUSY,
                          "%llu events wait for their results; take results first",
                          (unsigned long long)produces->pending_events);
    }
    return 0;
}

// Takes `parts`, unless it fails.
static int add_conditions(struct produces *produces, const struct produces_call *call,
                          const struct parts *parts, struct outgoing *outgoing,
                          struct reason *reason)
{
    struct produce_conditions conditions = call->conditions;
    uint8_t key[RANDOM_KEY_LENGTH];
    if (conditions.producer_kind == PRODUCER_NONE && outgoing->batch.count > 0) {
        if (!produces->has_key_seed) {
            return reason_set(reason, ERR_INVALID,
                              "this client has no random bytes for a key: call weir_seed_keys "
                              "first, or give the produce a key or a producer");
        }
        memcpy(key, produces->key_seed, WEIR_KEY_SEED_SIZE);
        memcpy(key + WEIR_KEY_SEED_SIZE, &outgoing->ticket_first, sizeof outgoing->ticket_first);
        conditions.producer_kind = PRODUCER_KEY;
        conditions.producer = bytes_of(key, sizeof key);
    }
    struct conditional *conditional = malloc(sizeof *conditional + conditions.producer.length);
    if (!conditional) {
        return ERR_MEMORY;
    }
    *conditional = (struct conditional){
        .conditions = conditions,
        .parts = *parts,
        .timeout_ms = call->timeout_ms > 0 ? call->timeout_ms : TIMEOUT_MS_DEFAULT,
        .is_resumable = call->is_resumable,
        .until = INSTANT_NEVER,
        .refusers_until = INSTANT_NEVER,
    };
    if (conditions.producer.length > 0) {
        memcpy(conditional->producer, conditions.producer.data, conditions.producer.length);
    }
    conditional->conditions.producer.data = conditional->producer;
    outgoing->conditional = conditional;
    outgoing->state = OUTGOING_QUEUED;
    produces->pending_bytes += CONDITIONAL_BYTES + parts->steps.length;
    produces->check_at =
        instant_earlier(produces->check_at, instant_add(call->now, duration_ms(START_DELAY_MS)));
    return 0;
}

// Puts the call into a batch that is still empty.
static int fill_new(struct produces *produces, const struct produces_call *call,
                    struct outgoing *outgoing, struct reason *reason)
{
    struct parts parts = {0};
    int err = call->parts ? parts_init(&parts, &outgoing->batch, call, reason)
                          : drafts_add(&outgoing->batch, call, reason);
    if (err == BATCH_FULL) {
        return reason_set(reason, ERR_LIMIT, "events of more than %llu bytes in one call",
                          (unsigned long long)PRODUCE_BYTES_MAX);
    }
    if (err == 0 && call->settings.local_key.length > 0) {
        outgoing->state = OUTGOING_QUEUED;
        return conditions_check_batch(&outgoing->batch, reason);
    }
    if (err != 0 || conditions_are_plain(&call->conditions)) {
        return err;
    }
    if (!call->parts && (err = conditions_check_batch(&outgoing->batch, reason)) != 0) {
        return err;
    }
    err = add_conditions(produces, call, &parts, outgoing, reason);
    if (err != 0) {
        parts_deinit(&parts);
    }
    return err;
}

// Into the open batch, or a new one where that is full or stored in another way.
static int add_call(struct produces *produces, const struct produces_call *call,
                    struct outgoing **outgoing_out, uint32_t *offset_out, struct reason *reason)
{
    struct outgoing *outgoing = open_batch(produces);
    int err = BATCH_FULL;
    bool has_conditions = !conditions_are_plain(&call->conditions);
    if (outgoing && !has_conditions && settings_equal(&outgoing->settings, &call->settings)) {
        *offset_out = outgoing->batch.count;
        size_t before = outgoing->batch.events.length;
        err = drafts_add(&outgoing->batch, call, reason);
        produces->pending_bytes += outgoing->batch.events.length - before;
    }
    if (err == BATCH_FULL) {
        struct outgoing *added;
        err = open_new(produces, call, &added);
        if (err != 0) {
            return err;
        }
        *offset_out = 0;
        err = fill_new(produces, call, added, reason);
        if (err != 0) {
            outgoing_free(produces, added);
            return err;
        }
        if (outgoing) {
            outgoing->state = OUTGOING_QUEUED;
        }
        outgoing = added;
        produces->pending_bytes += outgoing->batch.events.length;
    }
    *outgoing_out = outgoing;
    return err;
}

int produces_add(struct produces *produces, const struct produces_call *call, uint64_t *ticket_out,
                 struct reason *reason)
{
    int err = check_room(produces, call, reason);
    err = err ? err : ring_grow(produces);
    struct outgoing *outgoing;
    uint32_t offset;
    err = err ? err : add_call(produces, call, &outgoing, &offset, reason);
    if (err != 0) {
        return err;
    }
    uint64_t ticket = produces->ticket_end++;
    *ticket_at(produces, ticket) = (struct ticket){
        .on_produced = call->on_produced,
        .context = call->context,
        .count = outgoing->batch.count - offset,
        .offset = offset,
    };
    outgoing->ticket_end = produces->ticket_end;
    produces->pending_events += pending_of(ticket_at(produces, ticket));
    if (outgoing->batch.count >= produces->limits.batch_events_max ||
        outgoing->batch.events.length >= produces->limits.batch_bytes_max) {
        outgoing->state = OUTGOING_QUEUED;
    }
    *ticket_out = ticket;
    return 0;
}

void produces_flush(struct produces *produces)
{
    struct outgoing *outgoing = open_batch(produces);
    if (outgoing) {
        outgoing->state = OUTGOING_QUEUED;
    }
}

void produces_linger(struct produces *produces, struct instant now)
{
    if (instant_reached(produces_deadline(produces), now)) {
        produces_flush(produces);
    }
}

struct instant produces_deadline(const struct produces *produces)
{
    const struct outgoing *outgoing = open_batch(produces);
    return outgoing ? outgoing->lingers_until : INSTANT_NEVER;
}

struct outgoing *produces_queued(struct produces *produces)
{
    struct list_node *node = produces->queued ? produces->queued : produces->batches.next;
    while (node != &produces->batches && outgoing_of(node)->state != OUTGOING_QUEUED) {
        node = node->next;
    }
    if (node == &produces->batches) {
        produces->queued = list_last(&produces->batches);
        return NULL;
    }
    produces->queued = node;
    const struct doubts *doubts = &produces->doubts;
    bool waits = doubts->count > 0 && outgoing_of(node)->ticket_first > doubts->last_ticket;
    produces->is_run_refused &= produces->sent_count > 0;
    return waits || produces->is_run_refused ? NULL : outgoing_of(node);
}

void produces_sent(struct produces *produces, struct outgoing *outgoing, uint64_t stream_end)
{
    assert(outgoing->state == OUTGOING_QUEUED);
    outgoing->state = OUTGOING_SENT;
    outgoing->stream_end = stream_end;
    produces->sent_count++;
}

static void end_doubt(struct produces *produces, struct outgoing *outgoing)
{
    assert(outgoing->attempts.is_in_doubt && produces->doubts.count > 0);
    outgoing->attempts = (struct attempts){0};
    if (--produces->doubts.count == 0) {
        produces->doubts = (struct doubts){0};
    }
}

// The reason is only that of the last attempt.
static void end_as_unknown(struct outgoing *outgoing)
{
    const struct reason cause = outgoing->reason;
    outgoing->err = reason_set(&outgoing->reason, ERR_UNKNOWN,
                               "an attempt got no answer, so the events may or may not be "
                               "stored. The last attempt: %s",
                               error_text_without_outcome(cause.text));
}

void produces_settle(struct produces *produces, struct outgoing *outgoing, int err)
{
    produces->sent_count -= outgoing->state == OUTGOING_SENT;
    outgoing->state = OUTGOING_ANSWERED;
    outgoing->err = err;
    produces->pending_bytes -= outgoing->batch.events.length;
    give_back(produces, &outgoing->batch);
    bool is_unknown = err != 0 && (outgoing->attempts.is_in_doubt || outgoing->may_be_doubled);
    if (outgoing->attempts.is_in_doubt) {
        end_doubt(produces, outgoing);
    }
    if (outgoing->conditional) {
        produces->pending_bytes -= CONDITIONAL_BYTES + outgoing->conditional->parts.steps.length;
        is_unknown = outgoing->conditional->is_unknown;
    }
    if (is_unknown) {
        end_as_unknown(outgoing);
    }
}

// Returns whether a plain produce whose attempt may have been stored can be repeated.
static bool begin_doubt(struct produces *produces, struct outgoing *outgoing, struct instant now)
{
    struct doubts *doubts = &produces->doubts;
    if (outgoing->attempts.tag.attempt.first == 0 || !produces->limits.reconnects) {
        return false;
    }
    struct instant until = instant_add(now, duration_ms(outgoing->settings.patience_ms));
    doubts->until = doubts->count == 0 ? until : instant_earlier(doubts->until, until);
    doubts->count += !outgoing->attempts.is_in_doubt;
    doubts->last_ticket = MAX(doubts->last_ticket, outgoing->ticket_first);
    attempts_note_unanswered(&outgoing->attempts, &produces->lanes);
    produces->check_at = instant_earlier(produces->check_at, produces_doubts_deadline(produces));
    return true;
}

void produces_give_up_doubts(struct produces *produces)
{
    LIST_FOR_EACH(&produces->batches, node)
    {
        struct outgoing *outgoing = outgoing_of(node);
        if (!outgoing->attempts.is_in_doubt) {
            continue;
        }
        assert(outgoing->state == OUTGOING_QUEUED);
        if (produces->limits.repeats) {
            end_doubt(produces, outgoing);
            outgoing->may_be_doubled = true;
        } else {
            produces_settle(produces, outgoing, ERR_UNKNOWN);
            produces->given_up++;
        }
    }
}

// Whether a request with conditions may be sent again. A second trim could remove further events.
static bool may_resend(const struct produces_limits *limits, const struct conditional *conditional)
{
    return limits->reconnects && (!conditional->is_unknown || !conditional->parts.has_trims ||
                                  conditional->conditions.producer_kind != PRODUCER_NONE);
}

// An attempt got no answer. That leaves nothing open if it had only conditions.
static void note_unanswered(struct outgoing *outgoing)
{
    const struct parts *parts = &outgoing->conditional->parts;
    outgoing->conditional->is_unknown |=
        outgoing->batch.count > 0 || parts->has_trims || parts->has_timers;
}

// What may be stored later, or by another node.
static bool can_come(const struct produces_limits *limits, const struct outgoing *outgoing,
                     uint32_t code)
{
    if (code == WIRE_DISK_FULL) {
        bool moves = limits->reconnects && (outgoing->conditional || limits->retries);
        return moves && outgoing->full_count < limits->addresses_count;
    }
    if (outgoing->conditional) {
        return may_resend(limits, outgoing->conditional) &&
               (code == WIRE_NOT_MEMBER || code == WIRE_BUSY || code == WIRE_NO_LEADER ||
                code == WIRE_UNKNOWN_OUTCOME);
    }
    return (limits->retries && (code == WIRE_NOT_MEMBER || code == WIRE_BUSY)) ||
           (limits->repeats && code == WIRE_UNKNOWN_OUTCOME);
}

// Nothing behind it may be stored without it: what was not sent ends like it, and what was is not
// sent again.
void produces_fail_behind(struct produces *produces, struct outgoing *failed)
{
    produces->ticket_failed = failed->ticket_first;
    produces->queued = NULL;
    for (struct list_node *node = failed->node.next; node != &produces->batches;
         node = node->next) {
        struct outgoing *outgoing = outgoing_of(node);
        if (outgoing->state == OUTGOING_ANSWERED) {
            continue;
        }
        outgoing->is_behind_failure = true;
        outgoing->err = failed->err;
        outgoing->denial = failed->denial;
        outgoing->reason = failed->reason;
        if (outgoing->state != OUTGOING_SENT) {
            produces_settle(produces, outgoing, failed->err);
        }
    }
}

void produces_note_denied(struct produces *produces, struct outgoing *outgoing, struct bytes text)
{
    assert(outgoing->state == OUTGOING_SENT);
    if (!outgoing->is_behind_failure) {
        reason_set(&outgoing->reason, ERR_DENIED, "%.*s", (int)text.length,
                   (const char *)text.data);
        outgoing->is_denied = true;
        produces->has_denied = true;
    }
}

// The node has accepted a later batch, so the denied ones would be stored out of order. If they
// waited for a newer token, the old token is still valid, and only lacked the right for them.
static void fail_denied(struct produces *produces)
{
    produces->has_denied = false;
    LIST_FOR_EACH(&produces->batches, node)
    {
        struct outgoing *outgoing = outgoing_of(node);
        if (outgoing->is_denied && outgoing->state == OUTGOING_QUEUED) {
            produces_settle(produces, outgoing, ERR_DENIED);
            if (produces->limits.repeats) {
                produces_fail_behind(produces, outgoing);
            }
        }
    }
}

// The answer to a repeated request may name older events.
static void note_stored(struct produces *produces, struct event_id first, uint32_t count)
{
    if (event_id_is_none(first) || count == 0) {
        return;
    }
    const struct event_id last = {.counter = first.counter + count - 1, .actor = first.actor};
    if (event_id_compare(last, produces->last_id) > 0) {
        produces->last_id = last;
        produces->is_last_id_here = true;
    }
}

static void take_verdict(struct produces *produces, struct outgoing *outgoing,
                         const struct reply_numbered *numbered)
{
    struct conditional *conditional = outgoing->conditional;
    conditional->verdict = numbered->verdict;
    outgoing->first = numbered->verdict.first;
    note_stored(produces, outgoing->first, numbered->verdict.count);
    outgoing->remarks = numbered->remarks;
    if (outgoing_is_transaction(outgoing)) {
        int err = parts_take_reply(&conditional->parts, numbered, &outgoing->reason);
        // Without a key, a conflict does not tell whether an earlier attempt has cancelled a timer.
        bool has_key = conditional->conditions.producer_kind != PRODUCER_NONE;
        conditional->is_unknown &= err != 0 && !(has_key && conditional->parts.is_too_low);
        produces_settle(produces, outgoing, err);
        return;
    }
    if (conditions_settle_attempts(&conditional->conditions, &conditional->verdict)) {
        conditional->is_unknown = false;
    }
    produces_settle(produces, outgoing,
                    conditions_explain(&conditional->conditions, &conditional->verdict,
                                       &outgoing->batch, &outgoing->reason));
}

void produces_send_again(struct produces *produces, struct outgoing *outgoing)
{
    assert(outgoing->state == OUTGOING_SENT);
    outgoing->state = OUTGOING_QUEUED;
    produces->queued = NULL;
    produces->sent_count--;
}

// A refusal of a repeat settles nothing. Returns whether another repeat may follow.
static bool note_refused_repeat(struct produces *produces, const struct outgoing *outgoing,
                                uint32_t code, struct instant now)
{
    struct doubts *doubts = &produces->doubts;
    if (code == WIRE_OUT_OF_REACH && !doubts->is_out_of_reach && produces->limits.repeats) {
        // After an outage of all nodes, the first to answer may not have found the others yet.
        struct instant soonest = instant_add(now, duration_ms(outgoing->settings.patience_ms / 2));
        doubts->until = instant_reached(doubts->until, soonest) ? soonest : doubts->until;
    }
    doubts->is_out_of_reach |= code == WIRE_OUT_OF_REACH;
    doubts->are_final |= code == WIRE_UNSETTLED;
    produces->check_at = instant_earlier(produces->check_at, produces_doubts_deadline(produces));
    return refusal_err(code) == ERR_UNKNOWN || code == WIRE_NOT_MEMBER || code == WIRE_BUSY ||
           (code == WIRE_DISK_FULL && (!instant_reached(doubts->until, now) ||
                                       outgoing->full_count < produces->limits.addresses_count));
}

// True: the request is queued again.
static bool take_refusal(struct produces *produces, struct outgoing *outgoing, uint32_t code,
                         struct bytes text, struct instant now)
{
    int err = refusal_err(code);
    if (outgoing->conditional && err == ERR_UNKNOWN) {
        note_unanswered(outgoing);
    } else if (code == WIRE_UNKNOWN_OUTCOME || code == WIRE_UNSETTLED) {
        (void)begin_doubt(produces, outgoing, now);
    }
    produces->is_run_refused |=
        code == WIRE_NOT_MEMBER && outgoing->attempts.tag.attempt.first != 0;
    outgoing->full_count = code == WIRE_DISK_FULL ? outgoing->full_count + 1 : 0;
    if (outgoing->is_behind_failure) {
        produces_settle(produces, outgoing, outgoing->err);
        return false;
    }
    reason_set(&outgoing->reason, err, "%.*s", (int)text.length, (const char *)text.data);
    if (code == WIRE_EXISTS && outgoing->conditional) {
        // The key is taken, so no attempt sets a timer that fires. Later produces go on.
        outgoing->conditional->is_unknown = false;
        produces_settle(produces, outgoing, WEIR_ERR_CONFLICT);
        return false;
    }
    bool is_in_doubt = outgoing->attempts.is_in_doubt;
    if (err == ERR_CLOSED || (is_in_doubt ? note_refused_repeat(produces, outgoing, code, now)
                                          : can_come(&produces->limits, outgoing, code))) {
        produces_send_again(produces, outgoing);
        produces->unknown += code == WIRE_UNKNOWN_OUTCOME ? outgoing->batch.count : 0;
        outgoing->may_be_doubled |= err == ERR_UNKNOWN && !is_in_doubt && !outgoing->conditional;
        return true;
    }
    produces_settle(produces, outgoing, err);
    if (produces->limits.repeats) {
        produces_fail_behind(produces, outgoing);
    }
    return false;
}

bool produces_answered(struct produces *produces, struct outgoing *outgoing,
                       const struct reply *reply, struct instant now)
{
    assert(outgoing->state == OUTGOING_SENT);
    if (reply->kind == REPLY_ERROR) {
        if (outgoing->conditional) {
            parts_take_error(&outgoing->conditional->parts, reply);
        }
        if (!outgoing->is_behind_failure) {
            outgoing->denial = (enum weir_detail)reply->error.detail;
        }
        return take_refusal(produces, outgoing, reply->error.code, reply->error.text, now);
    }
    if (produces->has_denied) {
        fail_denied(produces);
    }
    if (outgoing->conditional) {
        take_verdict(produces, outgoing, &reply->numbered);
        return false;
    }
    outgoing->first = reply->produced.first;
    note_stored(produces, outgoing->first, reply->produced.count);
    attempts_succeed(&outgoing->attempts, &produces->lanes);
    outgoing->stored_count = reply->produced.count;
    outgoing->nodes_durable = reply->produced.nodes_durable;
    outgoing->remarks = reply->produced.remarks;
    produces_settle(produces, outgoing, 0);
    return false;
}

// Returns whether a plain produce is queued again after its attempt has had no answer.
static bool note_plain_unanswered(struct produces *produces, struct outgoing *outgoing,
                                  struct instant now)
{
    if (outgoing->is_behind_failure) {
        return false;
    }
    if (begin_doubt(produces, outgoing, now)) {
        return true;
    }
    outgoing->may_be_doubled |= produces->limits.repeats;
    return produces->limits.repeats;
}

// Returns whether the request is queued again although it may have been stored.
static bool lose_sent(struct produces *produces, struct outgoing *outgoing, bool is_unsent,
                      const char *text, struct instant now)
{
    if (outgoing->is_behind_failure && is_unsent) {
        produces_settle(produces, outgoing, outgoing->err);
        return false;
    }
    if (outgoing->conditional && !is_unsent) {
        note_unanswered(outgoing);
    }
    reason_set(&outgoing->reason, 0, "%s", text);
    if (is_unsent ||
        (outgoing->conditional
             ? may_resend(&produces->limits, outgoing->conditional) && !outgoing->is_behind_failure
             : note_plain_unanswered(produces, outgoing, now))) {
        outgoing->state = OUTGOING_QUEUED;
        produces->sent_count--;
        return !is_unsent;
    }
    if (!outgoing->conditional) {
        reason_set(&outgoing->reason, ERR_UNKNOWN,
                   "the connection was lost before the node answered: "
                   "the events may or may not be stored");
    }
    produces_settle(produces, outgoing, ERR_UNKNOWN);
    return false;
}

uint64_t produces_lost(struct produces *produces, uint64_t stream_sent, const char *text,
                       struct instant now)
{
    uint64_t repeated = produces->unknown;
    produces->unknown = 0;
    produces->has_denied = false;
    produces->queued = NULL;
    LIST_FOR_EACH(&produces->batches, node)
    {
        struct outgoing *outgoing = outgoing_of(node);
        outgoing->is_denied = false;
        if (outgoing->state == OUTGOING_SENT &&
            lose_sent(produces, outgoing, outgoing->stream_end > stream_sent, text, now)) {
            repeated += outgoing->batch.count;
        }
    }
    if (produces->doubts.are_final) {
        produces_give_up_doubts(produces);
    }
    return repeated;
}
