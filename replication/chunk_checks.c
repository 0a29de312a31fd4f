// Decides which chunks a node takes and sends on. It takes them only from a link that it has asked,
// and only as far as strand_limits.h says.

#include <inttypes.h>

#include "replication/replica_state.h"

static enum replica_verdict refuse_counter(struct replica *replica, struct link *link,
                                           uint16_t actor, enum peer_refusal *refusal_out,
                                           struct reason *reason)
{
    *refusal_out = REFUSAL_COUNTER;
    (void)reason_set(reason, ERR_DENIED,
                     "chunks of actor %u have impossible counters; see counter_from_nowhere in "
                     "docs/alarms.md",
                     actor);
    link->is_ended = true; // the driver ends it, which is reported
    replica->is_unfinished = true;
    return VERDICT_REFUSE;
}

enum replica_verdict replica_may_apply(struct replica *replica, link_id id, uint16_t actor,
                                       uint64_t first, uint64_t last,
                                       enum peer_refusal *refusal_out, struct reason *reason)
{
    struct link *link = link_find(replica, id);
    if (!link || !link_speaks_for(link, actor)) {
        return VERDICT_DROP;
    }
    bool was_asked = version_vector_get(&link->asked, actor) > 0;
    if (!was_asked && !IS_PLANTED(PLANTED_FLOOD)) {
        return VERDICT_DROP;
    }
    if (last > sources_open_up_to(replica, actor)) {
        return VERDICT_DROP;
    }
    if (!counters_believe(replica, link, actor, last, false)) {
        return refuse_counter(replica, link, actor, refusal_out, reason);
    }
    uint64_t held = version_vector_get(&replica->held, actor);
    // lost by the disk, after it was promised
    bool is_own = actor == replica->actor || forking_was_ours(replica, actor);
    if (!is_own && first > held && promises_forbid(replica, actor, first)) {
        *refusal_out = REFUSAL_PROTOCOL;
        (void)reason_set(reason, ERR_DENIED,
                         "actor %u sent chunks from %" PRIu64
                         " on, which it had promised never to issue",
                         actor, first);
        alarm_raise(&replica->alarms, ALARM_PROMISE_BROKEN, actor,
                    "actor %u sent events at %" PRIu64
                    ", but had promised to issue none up to %" PRIu64
                    ". They are refused; check whether its data directory was restored or cloned, "
                    "and use `weir cluster rescue`",
                    actor, first, promises_counted(replica, actor));
        return VERDICT_REFUSE;
    }
    return VERDICT_APPLY;
}

uint64_t replica_send_limit(const struct replica *replica, uint16_t actor)
{
    uint64_t limit = strand_limit(replica, actor, LIMIT_FENCED | LIMIT_FORKED | LIMIT_GIVEN_UP);
    uint64_t recorded = unconfirmed_send_limit(replica, actor);
    return recorded < limit ? recorded : limit;
}

struct hash128 replica_seal_hash(const struct replica *replica, uint16_t actor, uint64_t counter)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    bool is_seal = member && member->is_sealed && member->seal == counter;
    return is_seal ? member->seal_hash : (struct hash128){{0}};
}
