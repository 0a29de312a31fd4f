// A Lamport clock counts events, so after a partition the busier side would have the higher ids,
// even for older values. Therefore a node that is out of contact with a member moves its clock to
// the next tick once a second. Both sides do so, counted from their last contact, and their ids
// then sort by time. Whole ticks absorb the events between them, which a smooth rise would not.
//
// A node in a large cluster always lacks some links, so it always ticks.
//
// A node that starts takes the tick of a running member, its *witness*. Only without one does it
// use the wall clock, to estimate how long the absent members may have been ticking.

#include "replication/ticks.h"

#include "proto/base/code_probe.h"
#include "proto/model/cluster/tick.h"
#include "replication/replica_state.h"

#include <sys/param.h>

#define TICKS_KEY "ticks"

enum {
    RECORD_BYTES = 16, // tick 8, wall time 8
    SAVE_MS = 10000,
    DOWN_TICKS_MAX = 30 * 86400, // so that a wrong clock cannot make counters implausible
};

#define TICK_MAX (tick_of(COUNTER_MAX) - 1)

static uint64_t highest_tick(const struct replica *replica)
{
    return tick_of(MAX(replica->counters.asked, replica->clock));
}

static bool has_other_members(const struct replica *replica)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    return self && !self->is_retired && joining_is_member(replica) &&
           membership_active_count(&replica->members) > 1;
}

static bool should_run(const struct replica *replica)
{
    return replica->starting.phase == STARTING_DONE && has_other_members(replica);
}

static struct instant next_tick_at(const struct ticks_state *state)
{
    return instant_add(state->at, duration_ms(TICK_PERIOD_MS));
}

// --- Contact -----------------------------------------------------------------------------------

// A message in transit does not count, because the member's newer ticks wait behind it.
static struct instant last_heard(const struct replica *replica, uint16_t actor)
{
    struct instant heard = {INT64_MIN};
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link->actor == actor && link->is_noted && !link->is_copy) {
            heard.ns = MAX(heard.ns, link->whole_heard.ns);
        }
    }
    return heard;
}

// After a pause of this process, old messages would look like contact.
void ticks_note_contact(struct replica *replica)
{
    struct ticks_state *state = &replica->ticks;
    const struct duration period = duration_ms(TICK_PERIOD_MS);
    struct instant contact = replica->now;
    if (!state->is_running || instant_reached(instant_add(next_tick_at(state), period), contact)) {
        return;
    }
    for (uint32_t i = 0; i < replica->members.count && contact.ns != INT64_MIN; i++) {
        const struct member *member = &replica->members.members[i];
        if (member_is_active_node(member) && member->actor != replica->actor) {
            contact = instant_earlier(contact, last_heard(replica, member->actor));
        }
    }
    state->at.ns = MAX(state->at.ns, contact.ns);
    bool was_apart = state->is_apart;
    state->is_apart = instant_reached(instant_add(contact, period), replica->now);
    // From now on the tick follows the wall clock, so this record stays exact.
    state->save_at = state->is_apart && !was_apart ? replica->now : state->save_at;
}

// --- The record --------------------------------------------------------------------------------

static bool is_save_due(const struct replica *replica)
{
    const struct ticks_state *state = &replica->ticks;
    return instant_reached(state->save_at, replica->now) ||
           (replica->series.log.is_stopping && !state->is_stop_saved);
}

// Without memory, the older record stays, and a start after it is further ahead.
static void save_tick(struct replica *replica)
{
    struct ticks_state *state = &replica->ticks;
    uint64_t age_ms = (uint64_t)((replica->now.ns - state->at.ns) / duration_ms(1).ns);
    uint8_t value[RECORD_BYTES];
    store_be64(value, state->tick);
    store_be64(value + 8, replica->series.wall_ms - MIN(age_ms, replica->series.wall_ms));
    (void)push_record(replica, TICKS_KEY, 0, value, sizeof value);
    state->save_at = instant_add(replica->now, duration_ms(SAVE_MS));
    state->is_stop_saved = replica->series.log.is_stopping;
}

void ticks_record(struct replica *replica, struct bytes key, struct bytes value)
{
    if (bytes_equal(key, bytes_of_text(TICKS_KEY)) && value.length >= RECORD_BYTES) {
        replica->ticks.saved_tick = load_be64(value.data);
        replica->ticks.saved_wall_ms = load_be64(value.data + 8);
    }
}

// --- The start ---------------------------------------------------------------------------------

// A member that is starting does not tick, so its tick may be as old as its last run. It may also
// be newer than the witness's, and then includes the missed ticks.
void ticks_find_witness(struct replica *replica)
{
    struct ticks_state *state = &replica->ticks;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link->is_witness && link->is_noted && !link->is_copy &&
            (!state->has_witness || link->whole_heard.ns > state->heard_at.ns)) {
            state->heard_at = link->whole_heard;
            state->heard_tick = highest_tick(replica);
            state->has_witness = true;
        }
    }
    int64_t silent_ns = state->has_witness ? replica->now.ns - state->heard_at.ns : 0;
    state->missed_ticks = (uint64_t)(silent_ns / duration_ms(TICK_PERIOD_MS).ns);
}

// Returns 0 if the wall clock is not needed, or tells nothing.
static uint64_t tick_by_wall_clock(const struct replica *replica)
{
    const struct ticks_state *state = &replica->ticks;
    const uint64_t own_tick = tick_of(replica->config.clock);
    const bool is_told = state->has_witness && highest_tick(replica) > own_tick;
    if (!replica->starting.lacks_answers || is_told || state->saved_wall_ms == 0 ||
        replica->series.wall_ms <= state->saved_wall_ms) {
        return 0;
    }
    CODE_PROBE(true, "a node that starts alone catches up with the ticks by its wall clock");
    uint64_t down_ticks = (replica->series.wall_ms - state->saved_wall_ms) / TICK_PERIOD_MS;
    return MIN(state->saved_tick, own_tick + 1) + MIN(down_ticks, DOWN_TICKS_MAX);
}

uint64_t ticks_counter_at_start(const struct replica *replica)
{
    if (!has_other_members(replica)) {
        return 0;
    }
    const uint64_t missed = replica->ticks.missed_ticks;
    const uint64_t by_witness = missed > 0 ? replica->ticks.heard_tick + missed : 0;
    const uint64_t by_wall_clock = tick_by_wall_clock(replica);
    return tick_first_counter(MIN(MAX(by_witness, by_wall_clock), TICK_MAX));
}

// --- Ticking -----------------------------------------------------------------------------------

void ticks_tick(struct replica *replica)
{
    struct ticks_state *state = &replica->ticks;
    if (!state->is_running || !should_run(replica)) {
        state->is_running = should_run(replica);
        state->is_apart = false;
        state->tick = highest_tick(replica);
        state->at = state->save_at = replica->now;
        return;
    }
    ticks_note_contact(replica);
    const int64_t period_ns = duration_ms(TICK_PERIOD_MS).ns;
    const uint64_t due = (uint64_t)((replica->now.ns - state->at.ns) / period_ns);
    const uint64_t expected = state->tick + due;
    if (highest_tick(replica) > expected) { // another node is ahead, or the events have filled it
        state->tick = highest_tick(replica);
        state->at = replica->now;
    } else if (due > 0) {
        state->tick = expected;
        state->at.ns += (int64_t)due * period_ns;
        counters_raise_clock(replica, tick_first_counter(MIN(expected, TICK_MAX)));
    }
    if (is_save_due(replica)) {
        save_tick(replica);
    }
}

struct instant ticks_deadline(const struct replica *replica)
{
    const struct ticks_state *state = &replica->ticks;
    if (!state->is_running) {
        return should_run(replica) ? replica->now : INSTANT_NEVER;
    }
    return highest_tick(replica) > state->tick || is_save_due(replica)
               ? replica->now
               : instant_earlier(next_tick_at(state), state->save_at);
}

uint64_t replica_ticking_counter(const struct replica *replica, struct instant now)
{
    const struct ticks_state *state = &replica->ticks;
    if (!state->is_apart) {
        return 0;
    }
    int64_t age_ms = MAX(MIN((now.ns - state->at.ns) / duration_ms(1).ns, TICK_PERIOD_MS), 0);
    return tick_first_counter(MIN(state->tick, TICK_MAX)) +
           tick_first_counter((uint64_t)age_ms) / TICK_PERIOD_MS;
}
