// The checks repeat those of a node, because a refusal by the node also ends the produces that are
// under way after the refused request.

#include "client/conditions.h"

#include <assert.h>
#include <inttypes.h>

#include "proto/base/utf8.h"

static_assert(WEIR_PRODUCER_BYTES_MAX == (int)PRODUCER_BYTES_MAX &&
                  WEIR_NUMBER_MAX == SEQUENCE_MAX &&
                  WEIR_LEADER_ATTRIBUTES == (int)NUMBERED_ATTRIBUTES &&
                  WEIR_LEADER_ATTRIBUTES_BYTES == (int)NUMBERED_ATTRIBUTES_BYTES_MAX,
              "the limits are the protocol's");
static_assert(WEIR_EXPECT_ANY == (int)EXPECT_ANY && WEIR_EXPECT_EXISTS == (int)EXPECT_EXISTS &&
                  WEIR_EXPECT_VERSION == (int)EXPECT_VERSION,
              "expectations pass through");

// A longer namespace is shortened in a reason, so that the numbers after it have room.
enum { NAME_SHOWN_MAX = 96 };

int conditions_read(const struct weir_produce_options *options,
                    struct produce_conditions *conditions_out, struct reason *reason)
{
    if ((unsigned)options->expect > WEIR_EXPECT_VERSION) {
        return reason_set(reason, ERR_UNSUPPORTED, "libweir %s does not know this expectation",
                          WEIR_VERSION);
    }
    if (options->version != 0 && options->expect != WEIR_EXPECT_VERSION) {
        return reason_set(reason, ERR_INVALID, "a version needs WEIR_EXPECT_VERSION");
    }
    if (options->key && options->producer) {
        return reason_set(reason, ERR_INVALID, "a produce has a key or a producer, not both");
    }
    struct produce_conditions conditions = {
        .expect = (enum expect_kind)options->expect,
        .version = options->version,
        .epoch = options->epoch,
        .sequence = options->sequence,
    };
    if (options->key || options->producer) {
        conditions.producer_kind = options->key ? PRODUCER_KEY : PRODUCER_NAMED;
        conditions.producer = bytes_of_text(options->key ? options->key : options->producer);
    }
    *conditions_out = conditions;
    if (conditions_are_plain(&conditions) && (conditions.epoch | conditions.sequence) == 0) {
        return 0;
    }
    if (options->replicas > 0) {
        return reason_set(reason, ERR_INVALID,
                          "a produce with an expectation, a key or a producer cannot ask for "
                          "replicas: it always waits for a majority");
    }
    return produce_conditions_check(&conditions, reason);
}

int conditions_read_of_transaction(const struct weir_produce_options *options,
                                   struct produce_conditions *conditions_out, struct reason *reason)
{
    if (options->expect != WEIR_EXPECT_NO_NUMBER || options->producer ||
        (options->version | options->epoch | options->sequence | options->replicas) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "a transaction has its expectations in its parts, has no producer, and "
                          "always waits for a majority: its options may have only a key");
    }
    const struct weir_produce_options keyed = {.expect = WEIR_EXPECT_ANY, .key = options->key};
    return conditions_read(&keyed, conditions_out, reason);
}

static struct event take_event(struct bytes *rest)
{
    struct event event;
    event_next_trusted(rest, &event);
    return event;
}

int conditions_check_batch(const struct batch *batch, struct reason *reason)
{
    struct bytes rest = buffer_bytes(&batch->events);
    struct bytes name = {0};
    if (rest.length > NUMBERED_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "the events have %zu bytes, but a produce with an expectation, a key or "
                          "a producer has at most %zu",
                          rest.length, (size_t)NUMBERED_BYTES_MAX);
    }
    for (uint32_t i = 0; i < batch->count; i++) {
        struct event event = take_event(&rest);
        if (i > 0 && !bytes_equal(event.name, name)) {
            return reason_set(reason, ERR_INVALID,
                              "all events of a produce with an expectation, a key or a producer "
                              "must have the same namespace");
        }
        name = event.name;
        int err = event_check_room(&event, reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static bool is_too_low(const struct produce_conditions *conditions,
                       const struct produce_verdict *verdict)
{
    return conditions->expect == EXPECT_VERSION && conditions->version < verdict->version;
}

// An earlier attempt may still be on its way to the leader, and a refusal does not use up its key.
// It is stored if other requests have raised the version or the sequence to its own by then. If the
// epoch is stale, the leader has not looked for the attempt at all.
bool conditions_settle_attempts(const struct produce_conditions *conditions,
                                const struct produce_verdict *verdict)
{
    if (verdict->outcome == OUTCOME_CONFLICT) {
        return is_too_low(conditions, verdict);
    }
    return verdict->outcome == OUTCOME_STORED || verdict->outcome == OUTCOME_REPEATED;
}

static void show_name(const struct batch *batch, char out[NAME_SHOWN_MAX + sizeof "..."])
{
    struct bytes rest = buffer_bytes(&batch->events);
    struct bytes name = take_event(&rest).name;
    size_t length = name.length < NAME_SHOWN_MAX ? name.length : NAME_SHOWN_MAX;
    while (!utf8_is_valid(bytes_of(name.data, length))) {
        length--;
    }
    memcpy(out, name.data, length);
    const char *end = length < name.length ? "..." : "";
    memcpy(out + length, end, strlen(end) + 1);
}

static int explain_conflict(const struct produce_conditions *conditions,
                            const struct produce_verdict *verdict, const char *name,
                            struct reason *reason)
{
    if (conditions->expect == EXPECT_EXISTS) {
        return reason_set(reason, WEIR_ERR_CONFLICT,
                          "%s is at version 0: it was expected to exist, but has no numbered "
                          "events",
                          name);
    }
    return reason_set(
        reason, WEIR_ERR_CONFLICT,
        "%s is at version %" PRIu64 ", not %" PRIu64 ": the expected version is too %s", name,
        verdict->version, conditions->version, is_too_low(conditions, verdict) ? "low" : "high");
}

int conditions_explain(const struct produce_conditions *conditions,
                       const struct produce_verdict *verdict, const struct batch *batch,
                       struct reason *reason)
{
    char name[NAME_SHOWN_MAX + sizeof "..."];
    if (verdict->outcome == OUTCOME_STORED || verdict->outcome == OUTCOME_REPEATED) {
        return 0;
    }
    show_name(batch, name);
    if (verdict->outcome == OUTCOME_CONFLICT) {
        return explain_conflict(conditions, verdict, name, reason);
    }
    if (verdict->outcome == OUTCOME_STALE_EPOCH) {
        return reason_set(reason, WEIR_ERR_STALE_EPOCH,
                          "a newer run of this producer has taken over %s: its epoch is %" PRIu64
                          ", not %" PRIu64,
                          name, verdict->epoch, conditions->epoch);
    }
    bool is_same_epoch = verdict->has_sequence && verdict->epoch == conditions->epoch;
    return reason_set(reason, WEIR_ERR_SEQUENCE_GAP,
                      "the next sequence of this producer in %s is %" PRIu64 ", not %" PRIu64, name,
                      is_same_epoch ? verdict->sequence + 1 : 0, conditions->sequence);
}

void conditions_fill(const struct produce_conditions *conditions,
                     const struct produce_verdict *verdict, struct weir_produced *produced)
{
    produced->has_sequence = verdict->has_sequence;
    produced->epoch = verdict->epoch;
    produced->sequence = verdict->sequence;
    if (produced->err == WEIR_ERR_CONFLICT) {
        produced->version = verdict->version;
        produced->is_too_low = is_too_low(conditions, verdict);
    }
    if (produced->err != 0) {
        return;
    }
    produced->number = verdict->number;
    produced->version = verdict->number > 0 ? verdict->number + verdict->count - 1 : 0;
    produced->timestamp_ms = verdict->time_ms;
    produced->stored_count = verdict->count;
    produced->is_repeat = verdict->outcome == OUTCOME_REPEATED;
}
