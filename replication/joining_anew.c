// Founding a cluster over the events of another one: this disk was restored from a backup, and the
// other cluster may still run. Its members are retired with what this disk holds of them, and until
// that is done this node has no links. Later nobody connects to them either: see was_met in
// links_dial.c.
//
// The record that says so is on the disk before this node has an actor. So a start after a crash
// goes on where the last one ended. It stays, as no event names this node as the founder.

#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

#define ANEW_KEY "anew"

enum {
    RETIRED_AT_ONCE = ACTIONS_PER_CALL / 2,
    RECORD_BYTES = 19, // whether all are retired, actor, cluster
};

void anew_record(struct replica *replica, struct bytes key, struct bytes value)
{
    struct joining_state *state = &replica->joining;
    const struct uuid *cluster = &replica->cluster;
    if (bytes_equal(key, bytes_of_text(ANEW_KEY)) && value.length == RECORD_BYTES) {
        state->is_refounder = replica->actor != 0 && load_be16(value.data + 1) == replica->actor &&
                              memcmp(value.data + 3, cluster->bytes, sizeof cluster->bytes) == 0;
        state->is_anew = state->is_refounder && value.data[0] == 0;
    }
}

// False: no memory.
static bool save_anew(struct replica *replica, uint16_t actor, const struct uuid *cluster,
                      bool is_done)
{
    uint8_t value[RECORD_BYTES] = {is_done};
    store_be16(value + 1, actor);
    memcpy(value + 3, cluster->bytes, sizeof cluster->bytes);
    return push_record(replica, ANEW_KEY, 0, value, sizeof value);
}

bool joining_is_anew(const struct replica *replica)
{
    return replica->joining.is_anew;
}

bool replica_is_restoring(const struct replica *replica)
{
    return joining_is_anew(replica);
}

// The members of the backup had the clocks of another cluster, so they do not count.
bool joining_is_alone_since_restore(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (!member->is_series && member->actor != replica->actor &&
            (!member->is_retired || member->admitted.actor == replica->actor)) {
            return false;
        }
    }
    return state->is_refounder && state->consents_count == 0 && joining_knows_members(replica);
}

// A log with events whose node has never started: a backup that is to be a cluster of its own.
static bool is_backup(const struct replica *replica)
{
    const struct replica_config *config = &replica->config;
    return replica->actor == 0 && uuid_is_zero(&config->home) && replica->held.count > 0 &&
           config->run.number == 1;
}

void anew_start(struct replica *replica)
{
    replica->joining.is_anew |= is_backup(replica);
}

static bool is_free(const struct replica *replica, uint16_t actor)
{
    return actor != 0 && !membership_of_actor(&replica->members, actor) &&
           version_vector_get(&replica->held, actor) == 0 &&
           version_vector_get(&replica->config.missing_removals, actor) == 0;
}

bool replica_may_begin(const struct replica *replica, struct reason *why)
{
    uint16_t wanted = replica->config.wanted;
    if (replica->has_started) {
        return peers_allow_start(replica, why);
    }
    if (!is_backup(replica) || wanted == 0 || is_free(replica, wanted)) {
        return true;
    }
    (void)reason_set(why, ERR_FOREIGN,
                     "actor %u has events in this backup, and a restored node needs a new one: "
                     "choose another --actor-id, or leave it out",
                     (unsigned)wanted);
    return false;
}

// One that was asked for and is taken: see replica_may_begin.
static uint16_t free_actor(const struct replica *replica)
{
    if (is_free(replica, replica->config.wanted)) {
        return replica->config.wanted;
    }
    uint16_t actor = SERIES_ACTOR_MIN - 1;
    while (actor > 0 && is_free(replica, actor)) {
        actor--;
    }
    while (!is_free(replica, actor)) {
        actor++; // there are fewer members than actors
    }
    return actor;
}

// A node that starts alone continues above the age of its log. A backup does not say when that log
// was made, which can be long before its first event, so the highest possible age is assumed.
uint64_t anew_clock(const struct replica *replica)
{
    const struct replica_config *config = &replica->config;
    uint64_t clock = config->clock_unheard > config->clock_of_oldest ? config->clock_unheard
                                                                     : config->clock_of_oldest;
    return clock > replica->clock && !IS_PLANTED(PLANTED_BACKUP_REPEATS) ? clock : replica->clock;
}

bool anew_found(struct replica *replica, struct replica_become *become)
{
    struct joining_state *state = &replica->joining;
    become->actor = free_actor(replica);
    if (!save_anew(replica, become->actor, &become->cluster, false)) {
        return false;
    }
    become->clock = anew_clock(replica);
    state->is_refounder = true;
    state->is_anew = true;
    state->anew_next = 0;
    runs_forget(replica);
    return true;
}

static void retire_former(struct replica *replica, uint16_t actor)
{
    push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
        .kind = MEMBER_RETIRED,
        .actor = actor,
        .by = replica->config.node,
        .seal = version_vector_get(&replica->held, actor),
        .seal_hash = head_hash(replica, actor),
        .former = replica->config.former,
    };
}

// It was retired before, with events that the backup lacks: nobody will bring them.
static void lose_missing(struct replica *replica, const struct member *member)
{
    push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
        .kind = MEMBER_LOST,
        .actor = member->actor,
        .by = replica->config.node,
        .first = version_vector_get(&replica->held, member->actor) + 1,
        .last = member->seal,
    };
}

static bool is_left(const struct replica *replica, uint32_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, (uint16_t)actor);
    uint64_t held = version_vector_get(&replica->held, (uint16_t)actor);
    bool is_done = member && member->is_retired && held >= member->seal;
    return !is_free(replica, (uint16_t)actor) && actor != replica->actor && !is_done &&
           !IS_PLANTED(PLANTED_FORMER_MEMBERS_STAY);
}

void anew_tick(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    if (!state->is_anew || !joining_is_member(replica)) {
        return;
    }
    uint32_t left = 0;
    uint32_t asked = 0;
    for (uint32_t actor = 1; actor <= ACTORS_MAX; actor++) {
        if (!is_left(replica, actor)) {
            continue;
        }
        left++;
        if (actor >= state->anew_next && asked < RETIRED_AT_ONCE) {
            const struct member *member = membership_of_actor(&replica->members, (uint16_t)actor);
            if (member && member->is_retired) {
                lose_missing(replica, member);
            } else {
                retire_former(replica, (uint16_t)actor);
            }
            state->anew_next = actor + 1;
            asked++;
        }
    }
    if (left > 0) {
        // there may be more
        state->due = asked > 0 ? replica->now : instant_add(replica->now, duration_ms(TICK_MS));
    } else if (save_anew(replica, replica->actor, &replica->cluster, true)) {
        state->is_anew = false;
        push_report(replica, SEVERITY_INFO,
                    "this cluster goes on from a backup: the members that it had are retired");
    }
}
