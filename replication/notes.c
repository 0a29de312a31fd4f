// What is said about what is held. A link is told everything when it comes up and every
// NOTE_WHOLE_MS, and what has changed since, collected for TICK_MS for all links together. What a
// peer says of itself is believed, also when it is less than before; what it holds at the same
// counter under another hash is divergence, and so is more of this node's own strand than this node
// has: that is looked at twice, for a peer may know of a commit before the replica is told.

#include <inttypes.h>
#include <stdlib.h>

#include "replication/replica_state.h"

enum { AHEAD_MS = 1000 }; // how long a peer must hold more of our own strand than we do

// --- Ours --------------------------------------------------------------------------------------

// In a full mesh everybody hears the reader itself; hearsay would never die out there.
static uint32_t flags_for(const struct replica *replica, const struct link *link)
{
    bool is_wanted = replica->wants.stable;
    bool is_mesh = membership_active_count(&replica->members) <= LINKS_FULL_MESH;
    for (uint32_t i = 0; !is_mesh && i < replica->links_count; i++) {
        const struct link *other = &replica->links[i];
        is_wanted |= other != link && !other->is_ended && other->stable_wanted;
    }
    return (is_wanted ? NOTE_STABLE_WANTED : 0U) | replica->fitness.note_flags;
}

// What the link was not told, as much as one message takes. Returns its length; `is_cut_out`: there
// is more.
static uint32_t note_fill(const struct replica *replica, const struct link *link,
                          struct note_entry *entries, uint32_t entries_max, bool *is_cut_out)
{
    uint32_t count = 0;
    uint32_t k = 0;
    for (uint32_t i = 0; i < replica->held.count && !*is_cut_out; i++) {
        const struct version_entry *entry = &replica->held.entries[i];
        while (k < link->told.count && link->told.entries[k].actor < entry->actor) {
            k++;
        }
        bool is_told = k < link->told.count && link->told.entries[k].actor == entry->actor &&
                       link->told.entries[k].counter == entry->counter;
        *is_cut_out = !is_told && count == entries_max;
        if (!is_told && !*is_cut_out) {
            entries[count++] = (struct note_entry){
                .actor = entry->actor, .counter = entry->counter, .hash = replica->hashes[i]};
        }
    }
    return count;
}

// False: no memory now.
static bool note_send(struct replica *replica, struct link *link, uint32_t flags)
{
    if (flags & NOTE_WHOLE) {
        version_vector_clear(&link->told);
    }
    uint32_t held = replica->held.count;
    uint32_t entries_max = held < PEER_ENTRIES_MAX ? held : PEER_ENTRIES_MAX;
    struct note_entry *entries = step_alloc(replica, (entries_max + 1) * sizeof *entries);
    if (!entries) {
        return false;
    }
    bool is_cut = false;
    uint32_t count = note_fill(replica, link, entries, entries_max, &is_cut);
    if (count == 0 && flags == link->told_flags) {
        return true;
    }
    struct peer_message message = {
        .kind = PEER_NOTE,
        .note = {.flags = flags, .entries = entries, .count = count},
    };
    push_send(replica, link, &message);
    if (is_cut) {
        replica->notes.is_cut = true;
        replica->notes.due = replica->now;
    }
    bool is_remembered = true;
    for (uint32_t i = 0; i < count && is_remembered; i++) {
        // What is not remembered as told is told again: no harm.
        is_remembered = version_vector_set(&link->told, entries[i].actor, entries[i].counter) == 0;
    }
    link->told_flags = flags & ~(uint32_t)NOTE_WHOLE;
    return true;
}

void notes_send_whole(struct replica *replica, struct link *link)
{
    if (link->is_ended) {
        return;
    }
    link->noted = replica->now;
    if (!note_send(replica, link, NOTE_WHOLE | flags_for(replica, link))) {
        link->noted = (struct instant){0}; // at the next tick
    }
}

// Members choose this node as a coordinator once it has caught up. Its sources learn that from the
// credits, so the others must not wait for the next tick.
void notes_committed(struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct version_vector *first_held = &replica->links[i].first_held;
        if (first_held->count > 0 && version_vector_includes(&replica->held, first_held)) {
            version_vector_clear(first_held);
            replica->notes.due = replica->now;
        }
    }
    if (replica->notes.due.ns == INSTANT_NEVER.ns) {
        replica->notes.due = instant_add(replica->now, duration_ms(TICK_MS));
    }
}

static struct instant whole_at(const struct link *link)
{
    return instant_add(link->noted, duration_ms(NOTE_WHOLE_MS));
}

static void look_ahead(struct replica *replica)
{
    struct notes_state *state = &replica->notes;
    state->ahead_since = INSTANT_NEVER;
    uint64_t own = version_vector_get(&replica->held, replica->actor);
    for (uint32_t i = 0; i < replica->links_count && replica->actor != 0; i++) {
        struct link *link = &replica->links[i];
        uint64_t theirs = version_vector_get(&link->held, replica->actor);
        // A node that would fetch its strand back must first compare its unconfirmed events.
        bool must_ask = starting_pulls_own(replica) && unconfirmed_awaits(replica, link);
        if (link->is_ended || link->is_newcomer || (starting_pulls_own(replica) && !must_ask)) {
            continue;
        }
        if (must_ask) {
            state->ahead_since = replica->now;
        }
        if (theirs <= own || must_ask) {
            struct note_entry noted = {
                .actor = replica->actor,
                .counter = theirs,
                .hash = strands_hash(&link->held, link->hashes, replica->actor),
            };
            forking_noted_own(replica, link, &noted);
            continue;
        }
        if (own == 0 && !joining_owns_strand(replica)) {
            state->ahead_since = replica->now; // the actor may be another node's: see lose_actor
            return;
        }
        forking_suspect(replica, link, replica->actor, theirs);
        return;
    }
}

void notes_tick(struct replica *replica)
{
    struct notes_state *state = &replica->notes;
    bool is_due = instant_reached(state->due, replica->now);
    bool is_done = true;
    state->is_cut = false;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->is_ended) {
            continue;
        }
        if (!has_room(replica)) {
            is_done = false;
            break;
        }
        if (instant_reached(whole_at(link), replica->now)) {
            notes_send_whole(replica, link);
        } else if (is_due) {
            is_done &= note_send(replica, link, flags_for(replica, link));
        }
    }
    if (is_due) {
        state->due = is_done && !state->is_cut ? INSTANT_NEVER : replica->now;
    }
    if (instant_reached(instant_add(state->ahead_since, duration_ms(AHEAD_MS)), replica->now)) {
        look_ahead(replica);
    }
}

struct instant notes_deadline(const struct replica *replica)
{
    const struct notes_state *state = &replica->notes;
    struct instant due =
        instant_earlier(state->due, instant_add(state->ahead_since, duration_ms(AHEAD_MS)));
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (!replica->links[i].is_ended) {
            due = instant_earlier(due, whole_at(&replica->links[i]));
        }
    }
    return due;
}

// --- Theirs ------------------------------------------------------------------------------------

static void note_compare(struct replica *replica, struct link *link, const struct note_entry *entry)
{
    uint64_t ours = version_vector_get(&replica->held, entry->actor);
    if (entry->actor == replica->actor && entry->counter > ours &&
        replica->notes.ahead_since.ns == INSTANT_NEVER.ns) {
        replica->notes.ahead_since = replica->now;
    }
    // The disk has lost synced events, so it may have lost votes. The new incarnation is durable
    // before the events are fetched back; after that nothing would show the loss.
    if (entry->actor == replica->actor && entry->counter > ours &&
        replica->starting.phase != STARTING_DONE && joining_owns_strand(replica)) {
        voting_forget(replica);
    }
    if (entry->actor == replica->actor && replica->actor != 0) {
        forking_noted_own(replica, link, entry);
    }
    bool is_backup = replica->actor == 0 && !uuid_is_zero(&replica->config.home);
    if (entry->counter != ours || ours == 0 || is_backup) { // that one has its own way: home_fits
        return;
    }
    const struct hash128 unknown = {0};
    struct hash128 hash = head_hash(replica, entry->actor);
    if (hash128_equal(&entry->hash, &unknown) || hash128_equal(&entry->hash, &hash)) {
        return;
    }
    const struct member *member = membership_of_actor(&replica->members, entry->actor);
    bool is_theirs = member && member->is_sealed && uuid_equal(&member->node, &link->node);
    if (is_theirs || forking_gave_up(replica, entry->actor)) {
        return; // a branch that its owner keeps, and has issued again under another actor
    }
    char node[UUID_TEXT_LENGTH + 1];
    uuid_format(&link->node, node);
    alarm_raise(&replica->alarms, ALARM_DIVERGED, entry->actor,
                "node %s has actor %u up to %" PRIu64
                ", as this node does, but with different events. Nothing is overwritten; see `weir "
                "cluster verify`",
                node, entry->actor, entry->counter);
    if (has_room(replica)) { // else at its next whole note
        forking_suspect(replica, link, entry->actor, entry->counter);
    }
}

static bool note_take(struct replica *replica, struct link *link, const struct note_entry *entry)
{
    if (entry->actor == 0 || entry->counter > COUNTER_MAX) {
        push_drop(replica, link->id, REFUSAL_MALFORMED, "a note with an invalid counter");
        return false;
    }
    if (!link->is_newcomer &&
        !counters_believe(replica, link, entry->actor, entry->counter, true)) {
        return false;
    }
    if (strands_set(&link->held, &link->hashes, &link->hashes_capacity, entry->actor,
                    entry->counter, &entry->hash)) {
        push_drop(replica, link->id, 0, "out of memory");
        return false;
    }
    if (!link->is_newcomer && !joining_gives_way(replica)) {
        note_compare(replica, link, entry);
        sources_claimed(replica, entry->actor, entry->counter);
    }
    return true;
}

// Forgets the strands that a whole note does not name: the other side does not hold them. A full
// note may have been cut, and says nothing about actors above its last one. Both lists are sorted.
static void forget_unnamed(struct replica *replica, struct link *link, const struct peer_note *note)
{
    uint32_t kept = 0;
    uint32_t k = 0;
    bool is_full = note->count == PEER_ENTRIES_MAX;
    uint16_t end = is_full ? note->entries[note->count - 1].actor : UINT16_MAX;
    for (uint32_t i = 0; i < link->held.count; i++) {
        uint16_t actor = link->held.entries[i].actor;
        while (k < note->count && note->entries[k].actor < actor) {
            k++;
        }
        if ((k < note->count && note->entries[k].actor == actor) || actor > end) {
            link->held.entries[kept] = link->held.entries[i];
            link->hashes[kept++] = link->hashes[i];
        }
    }
    link->held.count = kept;
}

void notes_received(struct replica *replica, struct link *link, const struct peer_note *note)
{
    if (note->flags & NOTE_WHOLE) {
        forget_unnamed(replica, link, note);
    }
    for (uint32_t i = 0; i < note->count; i++) {
        if (!note_take(replica, link, &note->entries[i])) {
            return;
        }
    }
    if (!link->is_noted && !version_vector_includes(&replica->held, &link->held)) {
        (void)!version_vector_copy(&link->first_held, &link->held); // or the note comes later
    }
    if ((link->note_flags ^ note->flags) & NOTE_SENDS_LATE) {
        gossip_changed(replica, &link->node);
    }
    link->note_flags = note->flags;
    link->is_noted |= (note->flags & NOTE_WHOLE) != 0;
    bool is_wanted = (note->flags & NOTE_STABLE_WANTED) != 0;
    if (link->stable_wanted != is_wanted) {
        link->stable_wanted = is_wanted;
        notes_committed(replica); // what is behind us must hear it
        promises_clock_raised(replica);
    }
    if (link->is_newcomer) {
        return;
    }
    if (note->flags & NOTE_WHOLE) {
        sources_noted(replica, link);
    }
}

void notes_credit(struct replica *replica, struct link *link, const struct peer_credit *credit)
{
    if (credit->actor == 0 || credit->counter > COUNTER_MAX) {
        return;
    }
    link->credited = replica->now;
    if (credit->actor == replica->actor) {
        unconfirmed_confirm(replica, link, credit->counter); // we sent it what it holds
    }
    if (credit->counter <= version_vector_get(&link->held, credit->actor)) {
        return;
    }
    struct note_entry entry = {.actor = credit->actor, .counter = credit->counter};
    (void)note_take(replica, link, &entry);
}
