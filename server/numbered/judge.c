// The producer is checked before the expectation, because a retry of a stored request would
// otherwise conflict with its own events. Epochs and sequences follow the protocol of Durable
// Streams. A key is a producer whose epoch and sequence are always 0.

#include "server/numbered/judge.h"

#include <assert.h>

static bool is_stored(const struct stored_request *stored)
{
    return stored && !event_id_is_none(stored->first);
}

bool judge_needs_older(const struct produce_conditions *conditions,
                       const struct stored_request *newest)
{
    return is_stored(newest) && conditions->epoch == newest->epoch &&
           conditions->sequence < newest->sequence;
}

static enum produce_outcome judge_producer(const struct produce_conditions *conditions,
                                           const struct stored_request *newest)
{
    if (!is_stored(newest) || conditions->epoch > newest->epoch) {
        return conditions->sequence == 0 ? OUTCOME_STORED : OUTCOME_SEQUENCE_GAP;
    }
    if (conditions->epoch < newest->epoch) {
        return OUTCOME_STALE_EPOCH;
    }
    if (conditions->sequence <= newest->sequence) {
        return OUTCOME_REPEATED;
    }
    return conditions->sequence == newest->sequence + 1 ? OUTCOME_STORED : OUTCOME_SEQUENCE_GAP;
}

bool judge_is_expected(enum expect_kind expect, uint64_t expected, uint64_t version)
{
    switch (expect) {
    case EXPECT_EXISTS:
        return version > 0;
    case EXPECT_VERSION:
        return version == expected;
    case EXPECT_NO_NUMBER:
    case EXPECT_ANY:
        break;
    }
    return true;
}

static void copy_first_answer(const struct stored_request *stored, struct produce_verdict *verdict)
{
    assert(stored);
    verdict->first = stored->first;
    verdict->count = stored->count;
    verdict->number = stored->number;
    verdict->time_ms = stored->time_ms;
}

bool judge_is_repeat(const struct stored_request *stored, struct produce_verdict *verdict_out)
{
    if (!is_stored(stored)) {
        return false;
    }
    *verdict_out = (struct produce_verdict){.outcome = OUTCOME_REPEATED};
    copy_first_answer(stored, verdict_out);
    return true;
}

int judge(const struct produce_conditions *conditions, const struct judge_rows *rows,
          struct event_id first, uint32_t count, uint64_t now_ms,
          struct produce_verdict *verdict_out)
{
    struct produce_verdict verdict = {.outcome = OUTCOME_STORED};
    bool is_named = conditions->producer_kind == PRODUCER_NAMED;
    if (conditions->producer_kind != PRODUCER_NONE) {
        assert(rows->newest);
        verdict.outcome = judge_producer(conditions, rows->newest);
        verdict.has_sequence = is_named && is_stored(rows->newest);
        verdict.epoch = rows->newest->epoch;
        verdict.sequence = rows->newest->sequence;
    }
    if (verdict.outcome == OUTCOME_REPEATED) {
        copy_first_answer(judge_needs_older(conditions, rows->newest) ? rows->older : rows->newest,
                          &verdict);
    }
    if (verdict.outcome != OUTCOME_STORED) {
        *verdict_out = verdict;
        return 0;
    }
    if (conditions->expect != EXPECT_NO_NUMBER) {
        const struct last_number *last = rows->last;
        assert(last);
        if (last->number == 0 && last->has_plain_events) {
            return JUDGE_PLAIN_ONLY;
        }
        if (!judge_is_expected(conditions->expect, conditions->version, last->number)) {
            verdict.outcome = OUTCOME_CONFLICT;
            verdict.version = last->number;
            *verdict_out = verdict;
            return 0;
        }
        verdict.number = last->number + 1;
        verdict.time_ms = now_ms > last->time_ms ? now_ms : last->time_ms;
    }
    verdict.first = first;
    verdict.count = count;
    verdict.has_sequence = is_named;
    verdict.epoch = conditions->epoch;
    verdict.sequence = conditions->sequence;
    *verdict_out = verdict;
    return 0;
}
