// From which link each strand is pulled. A pull is a subscription: it brings what is there and what
// comes. Each actor has one source: the actor itself where there is a link to it, else the link
// whose note is furthest ahead. It changes when the link goes, when the direct one is there again,
// and when somebody is ahead although nothing has come for SOURCE_STALLED_MS.
//
// Whatever changes marks the actor; the tick thinks about the marked ones, as many as the list of
// actions takes, and looks every STALL_CHECK_MS at those that are behind. A stall is judged by the
// link as long as it brings chunks of other actors: the sender takes them in turn.
// A strand that makes a detour around its direct link is looked at every DETOUR_CHECK_MS. If it
// returned only when new events are announced, these would come over both links.
//
// A member fetches what it lacks from the fastest member that holds it. Otherwise it would hold
// back all events of a neighbour that gets a backlog sooner, for as long as that backlog lasts. So
// it tries a link that has held more for a while, unless that link is known to be no faster. It
// then stays with that neighbour while both wait for the next frame from afar. Each change of a
// slow source repeats the chunks in flight, so only the lowest actor among the neighbours tries far
// links.
//
// A new pull makes the sender begin again, and a large produce comes in one frame, which a slow
// disk needs long to read. So the patience doubles while one pull after the other brings nothing.

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "replication/array.h"
#include "replication/replica_state.h"

enum {
    STALL_CHECK_MS = 100,
    DETOUR_CHECK_MS = 1000,
    STALL_IN_TURN_MS = 5000,  // a link that brings others, but never this one
    STALL_ALONE_MS = 2000,    // the only link that has it: it is asked again
    GAP_MS = 50,              // between pulls that follow a gap
    RETRY_MS = 1000,          // after a failure of this node's own
    AVOIDED_MS = 10000,       // a link that brought nothing, if there is another
    AGE_MS = 200,             // a link is ahead once it has held more for one to two such times
    TRIAL_MS = 500,           // a late link gets this time before one that is no nearer is tried
    LATE_MEMORY_MS = 8000,    // a late source may give way to a near link that was slow before then
    RATE_MEMORY_MS = 60000,   // the same for other sources and links
    LEVEL_PATIENCE_MS = 4000, // with a near source that has nothing more, if the others are slow
    FELLOW_PATIENCE_MS = 16000, // the same if it says that it is fetching
    CIRCLE_MS = 1000,
    RATE_MIN = 256 * KIB, // lower rates cannot be told apart, because frames are so large
    BULK_BYTES = 64 * KIB,
    STALLS_QUICK = 2, // so many stalls in a row do not raise the patience
    PATIENCE_MS_MAX = 32000,
};

uint64_t sources_open_up_to(const struct replica *replica, uint16_t actor)
{
    if (joining_gives_way(replica)) {
        return 0;
    }
    bool is_own = actor == replica->actor;
    // An empty range would fit after any unconfirmed event, so the strands are compared first.
    bool is_closed =
        is_own && (!starting_pulls_own(replica) || !joining_owns_strand(replica) ||
                   unconfirmed_includes(replica, version_vector_get(&replica->held, actor)));
    return is_closed ? 0 : strand_limit(replica, actor, ~0U);
}

// --- The table ---------------------------------------------------------------------------------

static struct source *source_find(const struct sources_state *state, uint16_t actor)
{
    return actor_find(state->entries, sizeof *state->entries, state->count, actor);
}

const struct source *sources_of(const struct replica *replica, uint16_t actor)
{
    return source_find(&replica->sources, actor);
}

// NULL: no memory; the next note or whole note tries again.
static struct source *source_get(struct replica *replica, uint16_t actor)
{
    struct sources_state *state = &replica->sources;
    if (!source_find(state, actor)) {
        uint32_t i = actor_index(state->entries, sizeof *state->entries, state->count, actor);
        struct source *entries =
            array_insert(state->entries, sizeof *entries, &state->count, &state->capacity, i);
        if (!entries) {
            return NULL;
        }
        state->entries = entries;
        entries[i].actor = actor;
        entries[i].behind_since = INSTANT_NEVER;
        entries[i].detour_until = replica->now;
    }
    return source_find(state, actor);
}

static void source_mark(struct replica *replica, struct source *source)
{
    if (!source->is_pending) {
        source->is_pending = true;
        replica->sources.pending_count++;
    }
}

static void clear_bulk(struct replica *replica, struct source *source)
{
    replica->sources.bulk_count -= source->is_bulk;
    source->is_bulk = false;
    source->behind_bytes = 0;
}

static void set_behind(struct replica *replica, struct source *source, bool is_behind)
{
    bool was_behind = source->behind_since.ns != INSTANT_NEVER.ns;
    if (is_behind && !was_behind) {
        source->behind_since = replica->now;
        if (replica->sources.behind_count++ == 0) {
            replica->sources.check_at = instant_add(replica->now, duration_ms(STALL_CHECK_MS));
        }
    } else if (!is_behind && was_behind) {
        source->behind_since = INSTANT_NEVER;
        source->stalls = 0;
        source->late = (struct late_period){0};
        source->left_rate = 0;
        clear_bulk(replica, source);
        replica->sources.behind_count--;
    }
}

static void set_bulk(struct replica *replica, struct source *source)
{
    if (!source->is_bulk && source->behind_since.ns != INSTANT_NEVER.ns) {
        source->is_bulk = true;
        replica->sources.bulk_count++;
    }
}

// --- Choosing ----------------------------------------------------------------------------------

// Whether this actor can be pulled over that link at all: it holds no less than we do.
static bool is_eligible(const struct replica *replica, const struct link *link, uint16_t actor,
                        uint64_t held)
{
    if (!link_speaks_for(link, actor) || !link->is_noted ||
        (link->actor == actor && !joining_may_pull_from(replica, actor))) {
        return false;
    }
    uint64_t theirs = version_vector_get(&link->held, actor);
    return theirs >= held && (theirs > 0 || link->actor == actor);
}

static bool is_better(const struct link *a, const struct link *b, uint16_t actor)
{
    uint64_t held_a = version_vector_get(&a->held, actor);
    uint64_t held_b = version_vector_get(&b->held, actor);
    return held_a != held_b ? held_a > held_b : !a->is_extra && b->is_extra;
}

static bool is_avoided(const struct replica *replica, const struct source *source, link_id link)
{
    return source->avoided == link && !instant_reached(source->avoided_until, replica->now);
}

static void source_avoid(const struct replica *replica, struct source *source, link_id link)
{
    source->avoided = link;
    source->avoided_until = instant_add(replica->now, duration_ms(AVOIDED_MS));
}

// The best source other than `except`. One that brought nothing lately is chosen only if there is
// no other. NULL: no link will do.
static struct link *source_choose(struct replica *replica, const struct source *source,
                                  uint64_t held, link_id except)
{
    uint16_t actor = source->actor;
    struct link *last = NULL;
    struct link *best = NULL;
    uint32_t first = (uint32_t)random_below(&replica->random, LINKS_MAX);
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[(i + first) % replica->links_count];
        if (link->id == except || !is_eligible(replica, link, actor, held)) {
            continue;
        }
        if (is_avoided(replica, source, link->id)) {
            last = link;
            continue;
        }
        if (link->actor == series_origin(replica, actor) && !link->is_extra) {
            return link;
        }
        if (!best || is_better(link, best, actor)) {
            best = link;
        }
    }
    return best ? best : last;
}

// Returns the strand's direct link if it has one that stays and is not its source, or else NULL.
static struct link *bypassed_link(struct replica *replica, const struct source *source)
{
    struct link *direct = link_of_actor(replica, series_origin(replica, source->actor));
    return direct && direct->id != source->link && !direct->is_extra ? direct : NULL;
}

static void watch_detour(struct replica *replica, const struct source *source)
{
    struct sources_state *state = &replica->sources;
    if (!state->has_detours && source->link != 0 && bypassed_link(replica, source)) {
        state->has_detours = true;
        state->detours_at = instant_add(replica->now, duration_ms(DETOUR_CHECK_MS));
    }
}

// --- Asking ------------------------------------------------------------------------------------

static void source_unpull(struct replica *replica, struct source *source)
{
    struct link *old = source->link ? link_find(replica, source->link) : NULL;
    if (old && !old->is_ended) {
        struct peer_message message = {.kind = PEER_UNPULL, .unpull = {.actor = source->actor}};
        push_send(replica, old, &message);
    }
    source->link = 0;
}

static void source_pull(struct replica *replica, struct source *source, struct link *link,
                        uint64_t held)
{
    if (version_vector_set(&link->asked, source->actor, 1)) {
        source->retry_at = instant_add(replica->now, duration_ms(STALL_CHECK_MS));
        return;
    }
    if (source->link != link->id) {
        replica->counts.source_changes += source->link != 0;
        source_unpull(replica, source);
    }
    source->link = link->id;
    source->late = (struct late_period){0};
    source->asked = replica->now;
    source->arrived = replica->now;
    struct peer_message message = {
        .kind = PEER_PULL,
        .pull = {.actor = source->actor, .from = held, .hash = head_hash(replica, source->actor)},
    };
    push_send(replica, link, &message);
}

// A bug of the simulator's: everything from everybody.
static void pull_flood(struct replica *replica, struct source *source, uint64_t held)
{
    for (uint32_t i = 0; i < replica->links_count && has_room(replica); i++) {
        struct link *link = &replica->links[i];
        if (is_eligible(replica, link, source->actor, held) &&
            version_vector_get(&link->asked, source->actor) == 0) {
            source->link = 0;
            source_pull(replica, source, link, held);
        }
    }
}

// The highest that a link says, now; what was said by links that went, or was taken back, is not.
static uint64_t claimed_now(const struct replica *replica, uint16_t actor)
{
    uint64_t claimed = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        uint64_t theirs = version_vector_get(&link->held, actor);
        claimed = theirs > claimed && link_speaks_for(link, actor) ? theirs : claimed;
    }
    return claimed;
}

static struct instant latest_of(struct instant a, struct instant b)
{
    return a.ns > b.ns ? a : b;
}

// How long a pull may bring nothing at least. Two links get the same time before it doubles.
static int64_t patience_ms(const struct source *source)
{
    return source->stalls <= STALLS_QUICK
               ? 0
               : (int64_t)SOURCE_STALLED_MS << ((source->stalls - STALLS_QUICK + 1) / 2);
}

static void note_stall(struct source *source)
{
    source->stalls += patience_ms(source) < PATIENCE_MS_MAX;
}

static bool is_stalled(const struct replica *replica, const struct source *source,
                       const struct link *link, int64_t idle_ms)
{
    if (source->behind_since.ns == INSTANT_NEVER.ns || IS_PLANTED(PLANTED_SOURCE_NEVER_CHANGES)) {
        return false;
    }
    struct instant moved =
        latest_of(latest_of(source->asked, source->arrived), source->behind_since);
    // a link that holds no more than we do has nothing to send, so it is not taking turns
    bool is_in_turn = version_vector_get(&link->held, source->actor) >
                      version_vector_get(&replica->held, source->actor);
    if (is_in_turn &&
        !instant_reached(instant_add(moved, duration_ms(patience_ms(source))), replica->now)) {
        return false;
    }
    struct instant link_moved = is_in_turn ? latest_of(moved, link->chunks_heard) : moved;
    return instant_reached(instant_add(link_moved, duration_ms(idle_ms)), replica->now) ||
           instant_reached(
               instant_add(latest_of(moved, source->moved_at), duration_ms(STALL_IN_TURN_MS)),
               replica->now);
}

// --- The fastest link --------------------------------------------------------------------------

static uint64_t rate_of(const struct replica *replica, const struct link *link, int64_t memory_ms)
{
    return link_pace_rate(&link->pace, replica->now, duration_ms(memory_ms));
}

static bool is_clearly_faster(uint64_t rate, uint64_t other)
{
    return rate / 2 > MAX(other, RATE_MIN);
}

// Returns the highest counter of the strand that any member has held for a while.
static uint64_t highest_due(const struct replica *replica, uint16_t actor)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        highest = MAX(highest, version_vector_get(&replica->links[i].pace.due, actor));
    }
    return highest;
}

// A writer's notes wait behind its frames, but it holds all that any other member reports.
static bool is_link_late(const struct replica *replica, const struct link *link, uint16_t actor,
                         uint64_t held)
{
    return link->actor == actor ? highest_due(replica, actor) > held
                                : link_pace_is_ahead(&link->pace, actor, held);
}

// Whether the member is fetching the strand's backlog too, so it is not near the writer. Without
// its own word, it may only seem so because its notes come late.
static bool is_fellow(const struct replica *replica, const struct link *link, uint16_t actor)
{
    return (link->note_flags & NOTE_FETCHES_SLOWLY) && link->actor != actor &&
           highest_due(replica, actor) > version_vector_get(&link->held, actor);
}

// Whether the member is on this side of a slow line, so that trying it costs nothing. Without a
// link to the writer, nobody is seen ahead of the quickest fellow, so its own word must do.
static bool seems_near(const struct replica *replica, const struct link *link,
                       const struct link *current, uint16_t actor)
{
    const bool reaches_writer = link_of_actor(replica, series_origin(replica, actor)) != NULL;
    const uint32_t ignored = reaches_writer ? current->note_flags : 0;
    return is_fellow(replica, link, actor) || (link->note_flags & ~ignored & NOTE_FETCHES_SLOWLY);
}

// Returns a link that is ahead, and may be faster. Among equals it is the one that is least ahead,
// which most likely fetches the same backlog.
static struct link *find_faster(struct replica *replica, const struct source *source,
                                const struct link *current, uint64_t held)
{
    const uint16_t actor = source->actor;
    const bool is_late = is_link_late(replica, current, actor, held);
    const bool has_brought_any = source->arrived.ns > source->asked.ns; // frames can be large
    const struct instant trial_end =
        instant_add(source->late.since, duration_ms(TRIAL_MS + patience_ms(source)));
    const bool stays_near = is_late ? !has_brought_any || !instant_reached(trial_end, replica->now)
                                    : is_fellow(replica, current, actor);
    struct link *best = NULL;
    uint64_t best_rate = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        bool is_near = seems_near(replica, link, current, actor);
        uint64_t rate =
            rate_of(replica, link, is_late && is_near ? LATE_MEMORY_MS : RATE_MEMORY_MS);
        if (link == current || link->is_extra || !link_pace_is_ahead(&link->pace, actor, held) ||
            !is_clearly_faster(rate, is_late ? current->pace.rate : source->left_rate) ||
            !is_eligible(replica, link, actor, held + 1) || (stays_near && !is_near)) {
            continue;
        }
        if (!best || rate > best_rate || (rate == best_rate && is_better(best, link, actor))) {
            best = link;
            best_rate = rate;
        }
    }
    return best;
}

// Members that fetch the same backlog follow the lowest actor among them, so that it crosses a
// shared line only once. A member that does not reach the source might be following this node.
static struct link *find_fellow(struct replica *replica, const struct source *source,
                                const struct link *current, uint64_t held)
{
    const uint16_t actor = source->actor;
    struct link *best = NULL;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->actor < replica->actor && version_vector_get(&link->pulls, actor) > 0) {
            return NULL; // it follows this node, and the fellow might follow it
        }
        if (link != current && !link->is_extra && link->actor < replica->actor &&
            is_fellow(replica, link, actor) && (!best || link->actor < best->actor) &&
            !is_avoided(replica, source, link->id) && !(link->note_flags & NOTE_CANNOT_STORE) &&
            version_vector_get(&link->reaches, current->actor) > 0 &&
            is_clearly_faster(rate_of(replica, link, RATE_MEMORY_MS), current->pace.rate) &&
            is_eligible(replica, link, actor, held)) {
            best = link;
        }
    }
    return best;
}

// Measures the source, and leaves it if another link promises more. Returns whether it did.
static bool move_to_faster(struct replica *replica, struct source *source, struct link *current,
                           uint64_t held)
{
    bool is_late = is_link_late(replica, current, source->actor, held);
    if (!is_late) {
        source->late = (struct late_period){0};
    } else if (!link_pace_measure(&current->pace, &source->late, replica->now)) {
        return false;
    } else if (source->behind_bytes >= BULK_BYTES) {
        set_bulk(replica, source);
    }
    struct link *faster = find_faster(replica, source, current, held);
    if (is_late && !(faster && seems_near(replica, faster, current, source->actor))) {
        struct link *fellow = find_fellow(replica, source, current, held);
        faster = fellow ? fellow : faster;
    }
    if (!faster || IS_PLANTED(PLANTED_SOURCE_NEVER_CHANGES)) {
        return false;
    }
    source->left_rate = is_late ? current->pace.rate : source->left_rate;
    source->detour_until = instant_add(replica->now, duration_ms(AVOIDED_MS));
    source_pull(replica, source, faster, held);
    return true;
}

// Whether the source has nothing more because it is itself waiting for a slow line. If members pull
// from each other in a circle, one of them pulls from a higher actor, and goes back to that line.
static bool awaits_slow_line(const struct replica *replica, const struct source *source,
                             const struct link *current, uint64_t held)
{
    bool is_higher = current->actor > replica->actor;
    bool is_busy = current->note_flags & NOTE_FETCHES_SLOWLY;
    if (version_vector_get(&current->held, source->actor) > held) { // the pull may be on its way
        struct instant due = instant_add(source->asked, duration_ms(LEVEL_PATIENCE_MS));
        due = instant_earlier(due, instant_add(current->heard, duration_ms(SOURCE_STALLED_MS)));
        return replica_sees_slow_line(replica) && !instant_reached(due, replica->now);
    }
    if (is_busy && !is_higher) {
        struct instant moved = latest_of(source->asked, source->arrived);
        return !instant_reached(instant_add(moved, duration_ms(FELLOW_PATIENCE_MS)), replica->now);
    }
    return (source->is_bulk || is_busy) && !(current->note_flags & NOTE_CANNOT_STORE) &&
           !(is_higher && version_vector_get(&current->pulls, source->actor) > 0) &&
           !is_stalled(replica, source, current, is_higher ? CIRCLE_MS : LEVEL_PATIENCE_MS);
}

static bool should_return_to(const struct replica *replica, const struct source *source,
                             const struct link *direct, uint64_t held)
{
    bool has_backlog =
        (source->is_bulk || rate_of(replica, direct, RATE_MEMORY_MS) != PACE_UNKNOWN) &&
        version_vector_get(&direct->held, source->actor) > held;
    return !has_backlog && patience_ms(source) == 0 && !is_avoided(replica, source, direct->id) &&
           instant_reached(source->detour_until, replica->now) &&
           is_eligible(replica, direct, source->actor, held);
}

// One frame can take seconds.
void sources_in_transit(struct replica *replica, link_id link)
{
    for (uint32_t i = 0; replica->sources.behind_count > 0 && i < replica->sources.count; i++) {
        struct source *source = &replica->sources.entries[i];
        if (source->link == link && source->late.since.ns != 0) {
            source->moved_at = replica->now;
            set_bulk(replica, source);
        }
    }
}

// --- Deciding ----------------------------------------------------------------------------------

static void handle_stall(struct replica *replica, struct source *source, struct link *current,
                         uint64_t held)
{
    // Only a link that is ahead can help, even if it is the avoided one.
    struct link *other = source_choose(replica, source, held + 1, current->id);
    if (other) {
        note_stall(source);
        source_avoid(replica, source, current->id);
        source_pull(replica, source, other, held);
    } else if (is_stalled(replica, source, current, STALL_ALONE_MS)) {
        note_stall(source);
        source_pull(replica, source, current, held);
    }
}

static void source_consider(struct replica *replica, struct source *source)
{
    uint64_t held = version_vector_get(&replica->held, source->actor);
    source->claimed = claimed_now(replica, source->actor);
    bool is_open = held < sources_open_up_to(replica, source->actor);
    set_behind(replica, source, source->claimed > held && is_open);
    if (instant_reached(instant_add(source->moved_at, duration_ms(FELLOW_PATIENCE_MS)),
                        replica->now)) {
        clear_bulk(replica, source); // the strand stands still
    }
    bool is_pushed = source->actor == replica->series.open && replica->series.is_pushed;
    if ((!is_open && !IS_PLANTED(PLANTED_PULLS_ON)) || is_pushed) {
        source_unpull(replica, source);
        return;
    }
    if (IS_PLANTED(PLANTED_FLOOD)) {
        pull_flood(replica, source, held);
        return;
    }
    if (!instant_reached(source->retry_at, replica->now)) {
        set_behind(replica, source, true);
        return;
    }
    struct link *current = source->link ? link_find(replica, source->link) : NULL;
    if (current && current->actor == source->actor &&
        !joining_may_pull_from(replica, source->actor)) {
        source_unpull(replica, source);
    }
    if (!current || current->is_ended || source->link == 0) {
        source->link = 0;
        current = NULL;
    }
    if (!current) {
        struct link *link = source_choose(replica, source, held, 0);
        if (link) {
            source_pull(replica, source, link, held);
        }
        return;
    }
    if (move_to_faster(replica, source, current, held)) {
        return;
    }
    if (is_stalled(replica, source, current, SOURCE_STALLED_MS)) {
        if (!awaits_slow_line(replica, source, current, held)) {
            handle_stall(replica, source, current, held);
        }
        return;
    }
    struct link *direct = bypassed_link(replica, source);
    if (direct && should_return_to(replica, source, direct, held)) {
        source_pull(replica, source, direct, held);
    }
}

// --- What may concern it -----------------------------------------------------------------------

void sources_claimed(struct replica *replica, uint16_t actor, uint64_t counter)
{
    struct source *source = source_get(replica, actor);
    if (!source) {
        return;
    }
    uint64_t held = version_vector_get(&replica->held, actor);
    if (counter > source->claimed) {
        source->claimed = counter;
    }
    if (counter > held && held < sources_open_up_to(replica, actor)) {
        set_behind(replica, source, true);
    }
    if (source->link == 0 || bypassed_link(replica, source)) {
        source_mark(replica, source);
    }
}

void sources_noted(struct replica *replica, struct link *link)
{
    if (link->is_newcomer || link->is_ended) {
        return;
    }
    for (uint32_t i = 0; i < link->held.count; i++) {
        const struct version_entry *entry = &link->held.entries[i];
        sources_claimed(replica, entry->actor, entry->counter);
    }
    if (link->actor != 0 && version_vector_get(&link->held, link->actor) == 0) {
        sources_claimed(replica, link->actor, 0);
    }
}

void sources_link_down(struct replica *replica, link_id link)
{
    struct sources_state *state = &replica->sources;
    const struct link *ended = link_find(replica, link);
    for (uint32_t i = 0; i < state->count; i++) {
        if (ended && ended->actor == series_origin(replica, state->entries[i].actor)) {
            state->entries[i].detour_until = replica->now; // the next direct link may be fast
        }
        if (state->entries[i].link == link) {
            state->entries[i].link = 0;
            source_mark(replica, &state->entries[i]);
        }
    }
}

void sources_applied(struct replica *replica, const struct replica_applied *applied)
{
    struct source *source = source_find(&replica->sources, applied->actor);
    if (!source) {
        return;
    }
    bool is_source = source->link == applied->link;
    struct link *link = link_find(replica, applied->link);
    if (link) {
        link->pace.bytes += applied->bytes;
    }
    switch (applied->outcome) {
    case APPLIED:
    case APPLIED_DUPLICATE:
        if (is_source) {
            source->arrived = replica->now;
        }
        source->stalls = 0;
        source->moved_at = replica->now;
        source->behind_bytes += source->behind_since.ns != INSTANT_NEVER.ns ? applied->bytes : 0;
        return;
    case APPLIED_GAP:
        if (is_source) { // pulled again from where we are
            source_unpull(replica, source);
            source->retry_at = instant_add(source->asked, duration_ms(GAP_MS));
            set_behind(replica, source, true); // until it has been thought about
            source_mark(replica, source);
        }
        return;
    case APPLIED_FAILED:
        source_unpull(replica, source);
        source->retry_at = instant_add(replica->now, duration_ms(RETRY_MS));
        set_behind(replica, source, true);
        source_mark(replica, source);
        return;
    case APPLIED_FORK:
    case APPLIED_INVALID: // the driver ends that link
        source_mark(replica, source);
        return;
    }
}

void sources_committed(struct replica *replica, const struct replica_committed *committed)
{
    struct sources_state *state = &replica->sources;
    for (uint32_t i = 0; state->behind_count > 0 && i < committed->count; i++) {
        struct source *source = source_find(state, committed->heads[i].actor);
        if (source && committed->heads[i].last >= source->claimed) {
            set_behind(replica, source, false);
        }
    }
}

bool sources_uses(const struct replica *replica, link_id link)
{
    const struct sources_state *state = &replica->sources;
    for (uint32_t i = 0; i < state->count; i++) {
        if (state->entries[i].link == link) {
            return true;
        }
    }
    return false;
}

// --- What is lost ------------------------------------------------------------------------------

// A member that may still have what is said to be lost: it holds more, and has not said so, too.
static struct link *find_doubter(struct replica *replica, const struct peer_lost *lost)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (!link->is_ended && is_eligible(replica, link, lost->actor, lost->first) &&
            version_vector_get(&link->lost, lost->actor) != lost->first) {
            return link;
        }
    }
    return NULL;
}

void sources_lost(struct replica *replica, struct link *link, const struct peer_lost *lost)
{
    struct source *source = source_find(&replica->sources, lost->actor);
    uint64_t held = version_vector_get(&replica->held, lost->actor);
    if (!source || source->link != link->id || !link_speaks_for(link, lost->actor) ||
        lost->last <= held || lost->last > sources_open_up_to(replica, lost->actor) ||
        !counters_believe(replica, link, lost->actor, lost->last, false) ||
        version_vector_set(&link->lost, lost->actor, lost->first)) {
        return; // what follows does not fit, and is pulled again
    }
    struct link *doubter = find_doubter(replica, lost);
    if (doubter) {
        source_avoid(replica, source, link->id);
        source_pull(replica, source, doubter, held);
        watch_detour(replica, source);
        return;
    }
    source->arrived = replica->now;
    push(replica, REPLICA_SKIP)->lost = *lost;
}

// --- Time --------------------------------------------------------------------------------------

static void age_reports(struct replica *replica)
{
    struct sources_state *state = &replica->sources;
    if (instant_reached(instant_add(state->aged_at, duration_ms(AGE_MS)), replica->now)) {
        state->aged_at = replica->now;
        for (uint32_t i = 0; i < replica->links_count; i++) {
            link_pace_age(&replica->links[i].pace, &replica->links[i].held);
        }
    }
}

void sources_tick(struct replica *replica)
{
    struct sources_state *state = &replica->sources;
    bool is_check = state->behind_count > 0 && instant_reached(state->check_at, replica->now);
    bool are_detours_due = state->has_detours && instant_reached(state->detours_at, replica->now);
    state->has_detours &= !are_detours_due;
    for (uint32_t i = 0; i < state->count; i++) {
        bool is_behind = state->entries[i].behind_since.ns != INSTANT_NEVER.ns;
        if (replica->limits_changed || (is_check && is_behind) ||
            (are_detours_due && bypassed_link(replica, &state->entries[i]))) {
            source_mark(replica, &state->entries[i]);
        }
    }
    if (is_check) {
        age_reports(replica);
        state->check_at = instant_add(replica->now, duration_ms(STALL_CHECK_MS));
    }
    replica->limits_changed = false;
    for (uint32_t i = 0; i < state->count && state->pending_count > 0; i++) {
        struct source *source = &state->entries[i];
        if (!source->is_pending) {
            continue;
        }
        if (!has_room(replica)) {
            return; // still pending: due at once
        }
        source->is_pending = false;
        state->pending_count--;
        source_consider(replica, source);
        watch_detour(replica, source);
    }
}

struct instant sources_deadline(const struct replica *replica)
{
    const struct sources_state *state = &replica->sources;
    if (state->pending_count > 0 || replica->limits_changed) {
        return replica->now;
    }
    return instant_earlier(state->behind_count > 0 ? state->check_at : INSTANT_NEVER,
                           state->has_detours ? state->detours_at : INSTANT_NEVER);
}

// --- What is always true -----------------------------------------------------------------------

void strand_limits_check(const struct replica *replica)
{
    const struct strand_limits *limits = &replica->limits;
    for (uint32_t i = 0; i < limits->count; i++) {
        const struct strand_limit *limit = &limits->entries[i];
        assert(i == 0 || limit[-1].actor <= limit->actor);
        assert(strand_limit_of(replica, limit->actor, limit->reason) ==
               limit); // it is the only one
    }
    // A strand is looked into, or given up, only behind a limit.
    for (uint32_t i = 0; i < SEARCHES_MAX; i++) {
        uint16_t actor = replica->forking.searches[i].actor;
        assert(actor == 0 || strand_limit_of(replica, actor, LIMIT_FORKED));
    }
    uint16_t given_up = replica->forking.rescue.actor;
    assert(given_up == 0 || strand_limit_of(replica, given_up, LIMIT_GIVEN_UP));
    // Nothing is pulled any more that is closed, once sources.c has looked at it.
    for (uint32_t i = 0; !replica->limits_changed && i < replica->sources.count; i++) {
        const struct source *source = &replica->sources.entries[i];
        uint64_t held = version_vector_get(&replica->held, source->actor);
        assert(source->link == 0 || source->is_pending ||
               held <= sources_open_up_to(replica, source->actor));
    }
}
