// One broken counter would raise the clocks of the whole cluster for good. So this node does not
// believe a counter that is further above all plausible ones than any cluster can get: it refuses
// the link, and takes nothing of that actor's strand until an operator forgives the actor. A node
// without an actor knows no counters and believes all; at its admission it gets the clock of the
// cluster.

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

// A series has no clock of its own, so the member that reports its counter is at fault. The others
// go on writing the series, and this node must still take their events.
static uint16_t actor_at_fault(const struct replica *replica, const struct link *link,
                               uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    bool is_series = member ? member->is_series : actor >= SERIES_ACTOR_MIN;
    return is_series && link->actor != 0 ? link->actor : actor;
}

static bool is_forgiven(const struct replica *replica, uint16_t actor)
{
    const struct strand_limit *limit = strand_limit_of(replica, actor, LIMIT_COUNTER);
    return limit && limit->counter == UINT64_MAX;
}

static void counters_refuse(struct replica *replica, struct link *link, uint16_t actor,
                            uint64_t counter, uint64_t known)
{
    uint16_t at_fault = actor_at_fault(replica, link, actor);
    CODE_PROBE(at_fault != actor, "a member reports an impossible counter of a series");
    // Without memory the link is refused all the same.
    (void)!strand_limit_set(replica, at_fault, LIMIT_COUNTER, 0);
    const struct member *member = membership_of_actor(&replica->members, at_fault);
    if (!member || !member->is_retired) { // else there is nothing left to do about it
        alarm_raise(&replica->alarms, ALARM_COUNTER_FROM_NOWHERE, at_fault,
                    "actor %u is said to be at counter %" PRIu64 ", %" PRIu64
                    " above the highest plausible counter. It is ignored. Check the clocks of both "
                    "machines; if it is right after all: weir cluster forgive %u",
                    at_fault, counter, counter - known, at_fault);
    }
    if (replica->actions) {
        push_drop(replica, link->id, REFUSAL_COUNTER,
                  "actor %u cannot have reached counter %" PRIu64, actor, counter);
    }
}

// A node that gives way to another cluster knows that cluster's counters as little as a newcomer.
static bool knows_counters(const struct replica *replica)
{
    return replica->actor != 0 && !joining_gives_way(replica);
}

void counters_raise_clock(struct replica *replica, uint64_t counter)
{
    struct counters_state *state = &replica->counters;
    if (!knows_counters(replica) || counter <= state->asked ||
        IS_PLANTED(PLANTED_CLOCK_NOT_RAISED)) {
        return;
    }
    state->asked = counter;
    replica->raise_to = counter > replica->raise_to ? counter : replica->raise_to;
}

// Any member may be restored or started with --last-member at any time, and then continues at the
// counter that the age of its log gives. That log can be older than this one, and than all events.
static uint64_t highest_plausible(const struct replica *replica)
{
    const struct replica_config *config = &replica->config;
    uint64_t at_start = config->clock_unheard > config->clock_of_oldest ? config->clock_unheard
                                                                        : config->clock_of_oldest;
    uint64_t uptime_ms = (uint64_t)((replica->now.ns - config->now.ns) / duration_ms(1).ns);
    uint64_t by_age = at_start + uptime_ms * COUNTERS_PER_MS_MAX;
    uint64_t known =
        replica->counters.known > replica->clock ? replica->counters.known : replica->clock;
    return by_age > known ? by_age : known;
}

bool counters_believe(struct replica *replica, struct link *link, uint16_t actor, uint64_t counter,
                      bool raises)
{
    struct counters_state *state = &replica->counters;
    uint64_t known = highest_plausible(replica);
    uint64_t ahead = counter > known ? counter - known : 0;
    bool is_exempt = !knows_counters(replica) || IS_PLANTED(PLANTED_COUNTER_POISON) ||
                     is_forgiven(replica, actor_at_fault(replica, link, actor));
    if (counter > COUNTER_MAX || (ahead > COUNTER_JUMP_MAX && !is_exempt)) {
        counters_refuse(replica, link, actor, counter, known);
        return false;
    }
    if (strand_limit(replica, actor, LIMIT_COUNTER) == 0) {
        return true; // what others hold of it from before: it moves nothing here
    }
    if (ahead > COUNTER_JUMP_ALARM && knows_counters(replica)) {
        alarm_raise(
            &replica->alarms, ALARM_COUNTER_JUMP, actor,
            "actor %u jumped to counter %" PRIu64 ", %" PRIu64
            " above the highest plausible counter. It is accepted; find out what happened there",
            actor, counter, ahead);
    }
    if (counter > state->known) {
        state->known = counter;
    }
    if (raises) {
        counters_raise_clock(replica, counter);
    }
    return true;
}

bool replica_may_relay(struct replica *replica, link_id id, struct event_id job)
{
    struct link *link = link_find(replica, id);
    if (!link || counters_believe(replica, link, job.actor, job.counter, false)) {
        return true;
    }
    link->is_ended = true;
    replica->is_unfinished = true;
    return false;
}

void counters_forgive(struct replica *replica, uint16_t actor)
{
    if (!strand_limit_set(replica, actor, LIMIT_COUNTER, UINT64_MAX)) {
        replica->is_unfinished = true;
    }
    alarm_clear(&replica->alarms, ALARM_COUNTER_FROM_NOWHERE, actor);
    alarm_clear(&replica->alarms, ALARM_COUNTER_JUMP, actor);
}
