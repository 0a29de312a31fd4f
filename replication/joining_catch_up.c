// Tracks whether a new node has fetched the events that its cluster held before it joined. Until
// then its log says nothing about the cluster, and clients must not take it for complete.
//
// Becoming a member does not imply that: it leaves out retired actors and, in a large cluster,
// members without a link. So a new member takes the heads of its linked members as its target, up
// to its own admission, and keeps a record until it has reached them. The target is taken again
// whenever a link ends, so the node never waits for events that no remaining member has.

#include "replication/replica_state.h"

#define CATCHING_UP_KEY "catching-up"

void catch_up_record(struct replica *replica, struct bytes key)
{
    if (bytes_equal(key, bytes_of_text(CATCHING_UP_KEY))) {
        replica->joining.catch_up.is_recorded = true;
    }
}

void catch_up_start(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    state->catch_up.is_pending =
        replica->actor == 0 || state->phase == JOINING_TELLING || state->catch_up.is_recorded;
}

void catch_up_forget_target(struct replica *replica)
{
    replica->joining.catch_up.has_target = false;
    version_vector_clear(&replica->joining.catch_up.target);
}

// False: no member has told its heads yet, or there is no memory.
static bool take_target(struct replica *replica)
{
    struct joining_catch_up *state = &replica->joining.catch_up;
    if (state->has_target) {
        return true;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link->is_noted || !link_speaks_for(link, link->actor)) {
            continue;
        }
        if (version_vector_merge(&state->target, &link->held) != 0) {
            catch_up_forget_target(replica);
            return false;
        }
        state->has_target = true;
    }
    return state->has_target;
}

static bool has_caught_up(struct replica *replica)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    if (!self || event_id_is_none(self->admitted) || rejoining_admits_itself(replica)) {
        return true; // the founder, or a node that was a member before
    }
    if (!take_target(replica)) {
        return replica->config.is_last || membership_active_count(&replica->members) <= 1;
    }
    const struct version_vector *target = &replica->joining.catch_up.target;
    for (uint32_t i = 0; i < target->count; i++) {
        const struct version_entry *entry = &target->entries[i];
        uint64_t held = version_vector_get(&replica->held, entry->actor);
        if (held < entry->counter && held < self->admitted.counter &&
            held < replica_takes_up_to(replica, entry->actor)) {
            return false;
        }
    }
    return true;
}

bool catch_up_save(struct replica *replica)
{
    static const uint8_t version = 1;
    struct joining_catch_up *state = &replica->joining.catch_up;
    if (state->is_pending && !state->is_recorded && !has_caught_up(replica)) {
        state->is_recorded = push_record(replica, CATCHING_UP_KEY, 0, &version, sizeof version);
        return state->is_recorded;
    }
    return true;
}

void catch_up_tick(struct replica *replica)
{
    struct joining_catch_up *state = &replica->joining.catch_up;
    if (!state->is_pending || !joining_is_member(replica) || !has_caught_up(replica)) {
        return;
    }
    if (state->is_recorded) {
        if (!push_record(replica, CATCHING_UP_KEY, 0, NULL, 0)) {
            return; // tried again at the next tick
        }
        push_report(replica, SEVERITY_INFO, "this node has caught up with its cluster");
    }
    version_vector_deinit(&state->target);
    *state = (struct joining_catch_up){0};
}

bool replica_has_caught_up(const struct replica *replica)
{
    return !replica->joining.catch_up.is_pending;
}
