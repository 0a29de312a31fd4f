// What is asked of a replica between steps, mostly by status. Nothing here decides anything.

#include <assert.h>

#include "replication/replica.h"
#include "replication/replica_state.h"

// --- This node ---------------------------------------------------------------------------------

uint64_t replica_checksum(const struct replica *replica)
{
    uint64_t checksum = 0;
    for (uint32_t i = 0; i < replica->held.count; i++) {
        const struct version_entry *entry = &replica->held.entries[i];
        uint8_t head[10 + sizeof(struct hash128)];
        store_be16(head, entry->actor);
        store_be64(head + 2, entry->counter);
        memcpy(head + 10, replica->hashes[i].bytes, sizeof(struct hash128));
        checksum = hash64_keyed(bytes_of(head, sizeof head), checksum);
    }
    return checksum != 0 ? checksum : 1;
}

uint64_t replica_frontier(const struct replica *replica)
{
    uint16_t waits_for = 0;
    return promises_frontier(replica, &waits_for);
}

uint16_t replica_frontier_waits_for(const struct replica *replica)
{
    uint16_t waits_for = 0;
    (void)promises_frontier(replica, &waits_for);
    return waits_for;
}

// How far each of the others holds this node's own strand, the furthest first. Returns how many.
static uint32_t holders(const struct replica *replica, uint64_t counters_out[LINKS_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; replica->actor != 0 && i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        bool counts = link_speaks_for(link, link->actor) && link->holds_our_branch;
        for (uint32_t k = 0; counts && k < i; k++) {
            const struct link *other = &replica->links[k];
            counts = other->is_ended || other->is_copy || !uuid_equal(&other->node, &link->node);
        }
        if (!counts) {
            continue;
        }
        uint64_t counter = version_vector_get(&link->held, replica->actor);
        uint32_t at = count++;
        for (; at > 0 && counters_out[at - 1] < counter; at--) {
            counters_out[at] = counters_out[at - 1];
        }
        counters_out[at] = counter;
    }
    return count;
}

void replica_held_by(const struct replica *replica, uint64_t held_out[REPLICAS_MAX])
{
    uint64_t counters[LINKS_MAX];
    uint32_t count = holders(replica, counters);
    uint64_t own = version_vector_get(&replica->held, replica->actor);
    for (uint32_t i = 0; i < REPLICAS_MAX; i++) {
        uint32_t others = IS_PLANTED(PLANTED_REPLICAS_COUNT_SELF_TWICE) && i > 0 ? i - 1 : i;
        uint64_t held = others == 0 ? own : others <= count ? counters[others - 1] : 0;
        held_out[i] = held < own ? held : own;
    }
}

struct replica_counts replica_counts(const struct replica *replica)
{
    return replica->counts;
}

// --- Members -----------------------------------------------------------------------------------

uint32_t replica_active_count(const struct replica *replica)
{
    return membership_active_count(&replica->members);
}

uint32_t replica_members_count(const struct replica *replica)
{
    return replica->members.count;
}

void link_verify(const struct replica *replica, const struct link *link, struct replica_member *out)
{
    const struct event_id *diverged = &link->comparison.diverged;
    if (!event_id_is_none(*diverged)) {
        uint64_t common = strand_limit(replica, diverged->actor, LIMIT_FORKED);
        bool is_found = common < diverged->counter && !fork_search_of(replica, diverged->actor);
        out->verified = VERIFIED_DIVERGED;
        out->diverged_actor = diverged->actor;
        out->diverged_since = is_found ? common + 1 : diverged->counter;
        return;
    }
    bool is_behind = false;
    bool is_ahead = !version_vector_includes(&replica->held, &link->held);
    for (uint32_t i = 0; i < replica->held.count; i++) {
        const struct version_entry *entry = &replica->held.entries[i];
        uint64_t theirs = version_vector_get(&link->held, entry->actor);
        is_behind |= theirs < entry->counter;
        struct hash128 hash = strands_hash(&link->held, link->hashes, entry->actor);
        const struct hash128 unknown = {0};
        if (theirs == entry->counter && !hash128_equal(&hash, &unknown) &&
            !hash128_equal(&hash, &replica->hashes[i])) {
            out->verified = VERIFIED_DIVERGED;
            out->diverged_actor = entry->actor;
            out->diverged_since = theirs;
            return;
        }
    }
    out->verified = is_ahead ? VERIFIED_AHEAD : is_behind ? VERIFIED_BEHIND : VERIFIED_EQUAL;
}

static enum member_state state_of(const struct replica *replica, const struct member *member)
{
    if (member->is_retired) {
        return MEMBER_GONE;
    }
    return strand_limit_of(replica, member->actor, LIMIT_FENCED) ? MEMBER_RETIRING : MEMBER_ACTIVE;
}

// Only leftovers are hidden, because they are stored again. This node's own events and the branch
// of a fork stay readable, so that the operator can export them.
static bool is_tail_hidden(const struct replica *replica, const struct member *member)
{
    return member->is_sealed && member->actor != replica->actor &&
           !rescuing_keeps_strand(replica, member->actor) &&
           !strand_limit_of(replica, member->actor, LIMIT_FORKED);
}

// No event has the founder's address, and a node without an advertised address announces none.
static const char *known_address(const struct replica *replica, const struct member *member)
{
    if (member->address[0] != '\0' || member->is_series) {
        return member->address;
    }
    if (uuid_equal(&member->node, &replica->config.node) &&
        replica->config.advertise.text[0] != '\0') {
        return replica->config.advertise.text;
    }
    return peers_address_of(replica, &member->node);
}

void replica_member_at(const struct replica *replica, uint32_t index,
                       struct replica_member *member_out)
{
    assert(index < replica->members.count);
    const struct member *member = &replica->members.members[index];
    struct replica_member out = {
        .node = member->node,
        .actor = member->actor,
        .state = state_of(replica, member),
        .address = known_address(replica, member),
        .is_series = member->is_series,
        .is_self = member->actor == replica->actor,
        .held = version_vector_get(&replica->held, member->actor),
        .behind_since = INSTANT_NEVER,
        .promised = promises_counted(replica, member->actor),
        .seal = member->is_retired ? member->seal : 0,
        .seal_hash = member->seal_hash,
        .sealed_at = member->sealed_at,
        .sealed_by = member->sealed_by,
        .is_forced = member->is_forced,
        .is_sealed_here = member->sealed_as != 0 && member->sealed_as == replica->actor,
        .is_tail_hidden = is_tail_hidden(replica, member),
        .run = starting_run_of(replica, &member->node).number,
        .server_version = "",
    };
    out.claimed = out.held;
    const struct source *source = sources_of(replica, member->actor);
    if (source) {
        out.source = source->link;
        // Events after a seal are never fetched, such as the branch of a rescued node.
        bool is_cut = member->is_sealed && source->claimed > member->seal;
        uint64_t claimed = is_cut ? member->seal : source->claimed;
        out.claimed = claimed > out.held ? claimed : out.held;
        out.behind_since = source->behind_since;
    }
    const struct link *link = link_of_actor(replica, member->actor);
    if (out.is_self) {
        out.verified = VERIFIED_EQUAL;
        out.run = replica->config.run.number;
        out.server_version = "weir " WEIR_VERSION;
        out.holds = &replica->held;
    } else if (link) {
        out.is_connected = true;
        out.link = link->id;
        out.abilities = link->abilities;
        out.spares_events = (link->note_flags & NOTE_SPARES_EVENTS) != 0;
        out.holds = link->is_noted ? &link->held : NULL;
        out.run = link->run.number;
        out.server_version = link->server_version;
    } else {
        out.is_missing = links_is_missing(replica, &member->node);
    }
    if (!out.is_self && link && link->is_noted && !links_is_silent(replica, link)) {
        link_verify(replica, link, &out);
    } else if (!out.is_self) {
        links_verdict(replica, &member->node, &out);
    }
    *member_out = out;
}

uint32_t replica_links(const struct replica *replica, struct replica_link links_out[LINKS_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        bool counts = link_speaks_for(link, link->actor) && link->actor != 0;
        for (uint32_t k = 0; counts && k < count; k++) {
            counts = !uuid_equal(&links_out[k].node, &link->node);
        }
        if (counts) {
            links_out[count++] = (struct replica_link){
                .id = link->id,
                .node = link->node,
                .actor = link->actor,
                .is_extra = link->is_extra,
                .lags = (link->note_flags & (NOTE_LAGS | NOTE_CANNOT_STORE)) != 0,
                .is_full = (link->note_flags & NOTE_CANNOT_STORE) != 0,
                .sends_late = (link->note_flags & NOTE_SENDS_LATE) != 0,
                .held = link->is_noted ? &link->held : NULL,
            };
        }
    }
    return count;
}

uint64_t replica_takes_up_to(const struct replica *replica, uint16_t actor)
{
    return strand_limit(replica, actor, ~0U);
}

// --- Alarms ------------------------------------------------------------------------------------

const struct alarm_set *replica_alarms(const struct replica *replica)
{
    return &replica->alarms;
}
