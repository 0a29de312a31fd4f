// That this node has had other members is remembered apart from the events that say so: with these
// lost, by damage or by a recovery that cut them off, it would take itself for the founder of a
// cluster of its own, compare with nobody, and take its own promises for everybody's. The record
// lists the members and seals that the node has known. It waits until it has pulled those again.
// Older versions wrote and read only their counts.

#include <stdio.h>

#include "replication/replica_state.h"

#define KNOWN_KEY "known"

enum {
    RECORD_VERSION = 1,
    RECORD_BYTES = 26, // before the entries
    ENTRY_BYTES = 3,   // actor 2, whether it is sealed 1
};

static struct known_members count_members(const struct replica *replica)
{
    struct known_members known = {.cluster = replica->cluster, .members = replica->members.count};
    for (uint32_t i = 0; i < replica->members.count; i++) {
        known.seals += replica->members.members[i].is_sealed;
    }
    return known;
}

void known_record(struct replica *replica, struct bytes key, struct bytes value)
{
    struct known_members *known = &replica->joining.known;
    bool is_known = bytes_equal(key, bytes_of_text(KNOWN_KEY)) && value.length >= RECORD_BYTES &&
                    value.data[0] == RECORD_VERSION;
    if (is_known) {
        known->members = load_be32(value.data + 2);
        known->seals = load_be32(value.data + 6);
        memcpy(known->cluster.bytes, value.data + 10, sizeof known->cluster.bytes);
        // Without memory, only the counts are compared.
        (void)!buffer_append(&replica->joining.known_entries,
                             bytes_of(value.data + RECORD_BYTES, value.length - RECORD_BYTES));
    }
}

// The counts alone would not do: the log may have a new member that the record lacks.
static uint32_t count_lost_members(const struct replica *replica)
{
    struct bytes entries = buffer_bytes(&replica->joining.known_entries);
    uint32_t count = 0;
    for (size_t at = 0; at + ENTRY_BYTES <= entries.length; at += ENTRY_BYTES) {
        const struct member *member =
            membership_of_actor(&replica->members, load_be16(entries.data + at));
        count += !member || (entries.data[at + 2] && !member->is_sealed);
    }
    return count;
}

static bool is_covered(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    struct known_members now = count_members(replica);
    return state->has_loss || !uuid_equal(&state->known.cluster, &now.cluster) ||
           (now.members >= state->known.members && now.seals >= state->known.seals &&
            count_lost_members(replica) == 0);
}

void known_start(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    state->is_known_again = replica->actor == 0 || is_covered(replica);
    if (!state->is_known_again) {
        uint32_t lost = count_lost_members(replica);
        uint32_t left = lost > 0 ? state->known.members - lost : replica->members.count;
        alarm_raise(&replica->alarms, ALARM_MEMBERS_LOST, 0,
                    "this disk has lost events about members: %u of %u members are known. This "
                    "node fetches them again before it accepts new events: start a member it can "
                    "reach. If no copy is left: weir cluster lost ACTOR FIRST..LAST",
                    (unsigned)left, (unsigned)state->known.members);
    }
}

void known_member_event(struct replica *replica, const struct member_event *event)
{
    struct joining_state *state = &replica->joining;
    // what was given up for lost may have been such an event: it does not come again
    state->has_loss |= event->kind == MEMBER_LOST;
    if (replica->has_started && !state->is_known_again && is_covered(replica)) {
        state->is_known_again = true;
        alarm_clear(&replica->alarms, ALARM_MEMBERS_LOST, 0);
    }
    if (replica->has_started) {
        state->due = replica->now;
    }
}

void known_tick(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    struct known_members now = count_members(replica);
    bool is_other = !uuid_equal(&state->known.cluster, &now.cluster);
    bool is_more = is_other || now.members > state->known.members || now.seals > state->known.seals;
    if (!state->is_known_again || replica->actor == 0 || now.members <= 1 || !is_more ||
        state->is_forgotten) {
        return;
    }
    size_t length = RECORD_BYTES + (size_t)now.members * ENTRY_BYTES;
    uint8_t *value = step_alloc(replica, length);
    if (!value) {
        return;
    }
    value[0] = RECORD_VERSION;
    value[1] = 0;
    store_be32(value + 2, now.members);
    store_be32(value + 6, now.seals);
    memcpy(value + 10, now.cluster.bytes, sizeof now.cluster.bytes);
    for (size_t i = 0; i < now.members; i++) {
        uint8_t *entry = value + RECORD_BYTES + i * ENTRY_BYTES;
        store_be16(entry, replica->members.members[i].actor);
        entry[2] = replica->members.members[i].is_sealed;
    }
    if (push_record(replica, KNOWN_KEY, 0, value, length)) { // else with the next tick
        state->known = now;
    }
}

// What is known of members that the next start will not find any more; it is counted anew then.
void joining_forget_known(struct replica *replica)
{
    replica->joining.is_forgotten = true;
    (void)push_record(replica, KNOWN_KEY, 0, NULL, 0);
}

// A consent counts as company: the node that has it continues from this node's clock. A series
// does not count.
bool joining_was_always_alone(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    uint32_t series = 0;
    uint32_t series_held = 0;
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        series += member->is_series;
        series_held += member->is_series && version_vector_get(&replica->held, member->actor) > 0;
    }
    return state->phase == JOINING_NOT && replica->members.count <= 1 + series &&
           replica->held.count <= 1 + series_held && state->known.members <= 1 + series &&
           state->consents_count == 0;
}

bool joining_knows_members(const struct replica *replica)
{
    return replica->joining.is_known_again;
}
