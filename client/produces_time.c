// The time limits of produces, and what a new connection or the client's end means for them.

#include <assert.h>

#include "client/produces_state.h"
#include "proto/model/requests/error_text.h"

static bool is_unfinished_conditional(const struct outgoing *outgoing)
{
    return outgoing->conditional && outgoing->state != OUTGOING_ANSWERED;
}

// Ends a queued request with conditions. Those after it are not sent any more, so that none of them
// is stored without it.
static void give_up(struct produces *produces, struct outgoing *first, int err, const char *text)
{
    assert(first->conditional && first->state == OUTGOING_QUEUED);
    struct reason cause;
    reason_set(&cause, err, "%s", text[0] ? text : "no node could be reached");
    bool tells_outcome = error_text_tells_outcome(cause.text); // as a node's refusal does
    for (struct list_node *node = &first->node; node != &produces->batches; node = node->next) {
        struct outgoing *outgoing = outgoing_of(node);
        if (!is_unfinished_conditional(outgoing)) {
            continue;
        }
        bool is_sent = outgoing->state == OUTGOING_SENT;
        bool adds_outcome = !is_sent && !outgoing->conditional->is_unknown && !tells_outcome;
        outgoing->is_behind_failure = true;
        outgoing->err = reason_set(&outgoing->reason, err, "%s%s",
                                   adds_outcome ? TEXT_NOTHING_STORED ": " : "", cause.text);
        if (!is_sent) {
            produces_settle(produces, outgoing, err);
            produces->given_up++;
        }
    }
    if (produces->limits.repeats) {
        produces_fail_behind(produces, first);
    }
}

// Only the requests since the last check lack a time limit, and they are the last ones of the list.
static void start_times(struct produces *produces, struct instant now)
{
    for (struct list_node *node = produces->batches.previous;
         node != &produces->batches && outgoing_of(node)->ticket_first >= produces->ticket_timed;
         node = node->previous) {
        struct conditional *conditional = outgoing_of(node)->conditional;
        if (!is_unfinished_conditional(outgoing_of(node))) {
            continue;
        }
        conditional->started = now;
        if (conditional->timeout_ms != WEIR_TIMEOUT_NEVER) {
            conditional->until = instant_add(now, duration_ms(conditional->timeout_ms));
        }
        produces->expires_at = instant_earlier(produces->expires_at, conditional->until);
    }
    produces->ticket_timed = produces->ticket_end;
}

// As produces_check_time.
static bool end_expired(struct produces *produces, struct instant now)
{
    struct instant next = INSTANT_NEVER;
    LIST_FOR_EACH(&produces->batches, node)
    {
        struct outgoing *outgoing = outgoing_of(node);
        if (!is_unfinished_conditional(outgoing)) {
            continue;
        }
        if (!instant_reached(outgoing->conditional->until, now)) {
            next = instant_earlier(next, outgoing->conditional->until);
        } else if (outgoing->state == OUTGOING_SENT) {
            return true;
        } else {
            give_up(produces, outgoing, ERR_TIMEOUT, outgoing->reason.text);
        }
    }
    produces->expires_at = next;
    return false;
}

// As produces_check_time. Repeats that are under way must be cut off first.
static bool end_expired_doubts(struct produces *produces, struct instant now)
{
    if (!instant_reached(produces_doubts_deadline(produces), now)) {
        return false;
    }
    produces->doubts.are_final = true;
    if (produces->sent_count > 0) {
        return true;
    }
    produces_give_up_doubts(produces);
    return false;
}

bool produces_check_time(struct produces *produces, struct instant now)
{
    if (!instant_reached(produces->check_at, now)) {
        return false;
    }
    start_times(produces, now);
    bool is_under_way = instant_reached(produces->expires_at, now) && end_expired(produces, now);
    is_under_way |= end_expired_doubts(produces, now);
    produces->check_at = instant_earlier(produces->expires_at, produces_doubts_deadline(produces));
    return is_under_way;
}

static_assert(ROSTER_ADDRESSES_MAX <= 64, "each address has a bit in `refusers`");

void produces_note_no_leader(struct outgoing *outgoing, uint32_t node, struct instant ready_at,
                             struct instant now)
{
    struct conditional *conditional = outgoing->conditional;
    if (!conditional || conditional->until.ns == INSTANT_NEVER.ns) {
        return;
    }
    struct instant sent = conditional->started.ns > ready_at.ns ? conditional->started : ready_at;
    struct instant last_start = {.ns = conditional->until.ns - (now.ns - sent.ns) * 3 / 2};
    conditional->refusers |= UINT64_C(1) << node;
    conditional->refusers_until = instant_earlier(conditional->refusers_until, last_start);
}

void produces_connected(struct produces *produces, uint32_t node, const struct reply_hello *hello,
                        struct instant now)
{
    struct uuid uuid;
    memcpy(uuid.bytes, hello->node.data, sizeof uuid.bytes);
    lanes_connected(&produces->lanes, hello->lane_seed, &uuid);
    produces->knows_local_keys = hello->features & FEATURE_ONCE;
    if (!produces->lanes.are_known) {
        produces_give_up_doubts(produces);
    }
    produces->is_last_id_here = false;
    LIST_FOR_EACH(&produces->batches, each)
    {
        struct outgoing *outgoing = outgoing_of(each);
        if (!is_unfinished_conditional(outgoing)) {
            continue;
        }
        const struct conditional *conditional = outgoing->conditional;
        bool is_refuser = conditional->refusers >> node & 1;
        if (instant_reached(conditional->until, now) ||
            (is_refuser && instant_reached(conditional->refusers_until, now))) {
            give_up(produces, outgoing, ERR_TIMEOUT, outgoing->reason.text);
        }
    }
}

void produces_end(struct produces *produces, int err, const char *text)
{
    LIST_FOR_EACH(&produces->batches, node)
    {
        if (is_unfinished_conditional(outgoing_of(node))) {
            give_up(produces, outgoing_of(node), err, text);
        } else if (outgoing_of(node)->attempts.is_in_doubt) {
            produces_settle(produces, outgoing_of(node), ERR_UNKNOWN);
        }
    }
}

void produces_refuse_unsupported(struct produces *produces, struct outgoing *outgoing)
{
    assert(outgoing->state == OUTGOING_QUEUED);
    reason_set(&outgoing->reason, 0,
               TEXT_NOTHING_STORED ": this node is too old for local keys: upgrade it");
    produces_settle(produces, outgoing, ERR_UNSUPPORTED);
    produces->given_up++;
    if (produces->limits.repeats) {
        produces_fail_behind(produces, outgoing);
    }
}
