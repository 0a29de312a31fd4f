// Each notice needs a cause: a removal that the reader has not accounted for, and that takes an
// event above its position. A node cannot know the attributes or the time of an event that is gone,
// so only the names of the reader's filter count.
//
// A notice without such a cause needs exceptions. The checker takes away each exception that the
// notice can do without, and counts the rest.

#include "tests/simulation/checks/check_notices.h"

#include <stdlib.h>

#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/checks/stream.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define LEARNT_NS ((int64_t)1000000)        // a loop learns of a commit within this time
#define PATIENCE_NS ((int64_t)5000000000)   // a read waits so long for the removals of holes
#define ON_ITS_WAY_NS ((int64_t)1000000000) // a notice reaches its reader within this time
#define COUNTED_NS ((int64_t)1000000000) // an undisturbed `rm` counts its events within this time

#define ALLOWANCE(name) ((uint64_t)1 << EXCEPTION_NOTICE_##name)
#define ALL_ALLOWANCES (2 * ALLOWANCE(POSTPONED) - ALLOWANCE(POLICY))

// One notice, as judged with some of the exceptions.
struct trial {
    const struct stream *stream;
    uint32_t names; // a bit for each name that the notice and the reader share
    bool is_maybe;
    bool may_be_holes;
    uint64_t allowed; // a bit for each `enum exception`
};

void reader_place_deinit(struct reader_place *place)
{
    version_vector_deinit(&place->passed);
    free(place->accounted);
    *place = (struct reader_place){0};
}

// --- Accounted removals --------------------------------------------------------------------------

static bool is_accounted(const struct trial *trial, uint32_t removal)
{
    const struct reader_place *place = &trial->stream->place;
    enum accounting state =
        removal < place->accounted_capacity ? place->accounted[removal] : ACCOUNTING_OPEN;
    return state == ACCOUNTING_DONE ||
           (state == ACCOUNTING_AFTER_WAIT && !(trial->allowed & ALLOWANCE(AFTER_WAIT))) ||
           (state == ACCOUNTING_POSTPONED && !(trial->allowed & ALLOWANCE(POSTPONED)));
}

static uint64_t last_counter(const struct known_removal *known, uint16_t actor)
{
    struct version_vector bound = {0};
    memory_must(removal_raise_bound(&known->removal, &bound));
    uint64_t last = version_vector_get(&bound, actor);
    version_vector_deinit(&bound);
    return last;
}

// Whether the node had postponed this removal, or an earlier one of its actor. A postponed removal
// takes effect once more, so a cursor that accounted for it would pass events silently.
static bool has_postponed(const struct stream *stream, struct event_id id, int64_t at_ns)
{
    const struct removal_book *book = &stream->world->removals;
    struct event_id above = book->spared[stream->machine].above;
    bool is_sparing = above.actor != 0 && book->spared[stream->machine].until_ns >= at_ns;
    for (uint32_t i = 0; is_sparing && i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        if (known->id.actor == id.actor && known->id.counter <= id.counter &&
            known->held_ns[stream->machine] > 0 &&
            last_counter(known, above.actor) > above.counter) {
            return true;
        }
    }
    return false;
}

// Accounts for the removals that the reader's node has got by this time.
static void account_until(struct stream *stream, int64_t until_ns, enum accounting state,
                          bool is_fresh)
{
    const struct removal_book *book = &stream->world->removals;
    struct reader_place *place = &stream->place;
    place->accounted = memory_grow(place->accounted, &place->accounted_capacity,
                                   book->removals_count, sizeof *place->accounted);
    for (uint32_t i = 0; i < book->removals_count; i++) {
        int64_t held_ns = book->removals[i].held_ns[stream->machine];
        if (held_ns <= 0 || held_ns > until_ns || place->accounted[i] >= state) {
            continue;
        }
        bool is_postponed = state == ACCOUNTING_DONE && !is_fresh &&
                            has_postponed(stream, book->removals[i].id, until_ns);
        place->accounted[i] = is_postponed ? ACCOUNTING_POSTPONED : state;
    }
}

void notices_start_fresh(struct stream *stream)
{
    account_until(stream, stream->asked_ns - LEARNT_NS, ACCOUNTING_DONE, true);
}

void notices_forget(struct stream *stream)
{
    free(stream->place.accounted);
    stream->place.accounted = NULL;
    stream->place.accounted_capacity = 0;
}

// --- Causes --------------------------------------------------------------------------------------

// Whether the removal's position has an id above the reader's position.
static bool reaches_reader(const struct stream *stream, const struct known_removal *known)
{
    struct version_vector bound = {0};
    memory_must(removal_raise_bound(&known->removal, &bound));
    bool reaches = !version_vector_includes(&stream->place.passed, &bound);
    version_vector_deinit(&bound);
    return reaches;
}

// Holes have no names until their removals arrive, so an `rm` must include them. Only a reader that
// has accounted for those removals can tell them from its own events.
static bool includes_unknown_holes(const struct trial *trial, const struct known_removal *known)
{
    const struct removal_book *book = &trial->stream->world->removals;
    for (uint32_t i = 0; known->had_unknown_holes && i < book->removals_count; i++) {
        if (version_vector_covers(&known->sources, book->removals[i].id) &&
            !is_accounted(trial, i)) {
            return true;
        }
    }
    return false;
}

// Returns the exceptions by which the removal may tell the reader again of an old loss. A removal
// with sources names the earlier removals of its events. That spares a reader who has accounted for
// all of them, but only if the writer knew them.
static uint64_t allowances_to_repeat(const struct trial *trial, uint32_t removal)
{
    const struct removal_book *book = &trial->stream->world->removals;
    const struct known_removal *known = &book->removals[removal];
    if (!known->has_sources) {
        bool is_cumulative = !known->removal.is_erasure && known->removal.due_ms == 0;
        return is_cumulative ? ALLOWANCE(POSITION_REPEATED) : ALLOWANCE(TWO_WRITERS);
    }
    uint64_t allowances = known->writer_knew_all ? 0 : ALLOWANCE(TWO_WRITERS);
    allowances |= includes_unknown_holes(trial, known) ? ALLOWANCE(RM_AT_HOLES) : 0;
    for (uint32_t i = 0; i < removal; i++) {
        if ((book->removals[i].names & known->names) && !is_accounted(trial, i)) {
            return allowances | ALLOWANCE(SOME_SOURCES);
        }
    }
    return allowances;
}

// Whether the event was removed before, by a removal that the reader has accounted for.
static bool is_old_loss(const struct trial *trial, uint32_t removal, uint16_t actor,
                        const struct history_event *event)
{
    const struct known_removal *removals = trial->stream->world->removals.removals;
    for (uint32_t i = 0; i < removal; i++) {
        if (is_accounted(trial, i) && removals[i].at_ns < removals[removal].at_ns - COUNTED_NS &&
            known_removal_takes(&removals[i], actor, event)) {
            return true;
        }
    }
    return false;
}

// Whether the removal takes an event of the notice's names above the reader's position.
static bool takes_from_reader(const struct trial *trial, uint32_t removal)
{
    const struct stream *stream = trial->stream;
    const struct history *history = &stream->world->history;
    const struct known_removal *known = &stream->world->removals.removals[removal];
    bool is_spared = !(trial->allowed & allowances_to_repeat(trial, removal));
    for (uint16_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        uint64_t passed = version_vector_get(&stream->place.passed, actor);
        for (uint32_t i = strand ? history_event_above(strand, passed) : 0;
             strand && i < strand->events_count; i++) {
            struct history_event event = strand->events[i];
            event.name = event.name_at_issue;
            if ((trial->names >> event.name & 1) && known_removal_takes(known, actor, &event) &&
                !(is_spared && is_old_loss(trial, removal, actor, &event))) {
                return true;
            }
        }
    }
    return false;
}

// Whether the span includes the end of a sealed series, and the position goes on in another one.
static bool crosses_seal(struct history *history, const struct position *position,
                         struct done_range span)
{
    const struct history_strand *strand = history_strand(history, span.actor);
    bool goes_on = false;
    for (uint32_t i = 0; i < position_spans_count(position); i++) {
        const struct done_range other = position_span(position, i);
        goes_on |= other.actor != span.actor && other.last > strand->seal;
    }
    return strand->is_retired && span.last >= strand->seal && goes_on;
}

// Whether it is a trim that reaches the reader only at the end of a sealed series.
static bool trims_across_seal(const struct stream *stream, const struct known_removal *known)
{
    const struct position *position = &known->removal.position;
    for (uint32_t i = 0; i < position_spans_count(position); i++) {
        const struct done_range span = position_span(position, i);
        if (span.last > version_vector_get(&stream->place.passed, span.actor) &&
            !crosses_seal(&stream->world->history, position, span)) {
            return false;
        }
    }
    return known->removal.trimmed.length > 0 && reaches_reader(stream, known);
}

static bool includes_loss(const struct known_removal *known, const struct known_removal *loss)
{
    if (!loss->is_loss) {
        return false;
    }
    const struct done_range lost = position_span(&loss->removal.position, 0);
    return last_counter(known, lost.actor) >= lost.first;
}

// The writer of an `rm` knows only where its sources end. If its own bound comes first, it cannot
// tell whether a source has taken an event below that bound.
static bool ends_before_source(const struct stream *stream, const struct known_removal *known,
                               const struct known_removal *source)
{
    const struct version_vector *vector = &known->removal.position.vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        struct version_entry end = vector->entries[i];
        if (end.counter > version_vector_get(&stream->place.passed, end.actor) &&
            end.counter < last_counter(source, end.actor)) {
            return version_vector_covers(&known->sources, source->id);
        }
    }
    return false;
}

// Whether the `rm` takes events after a seal that the reader has not reached. No reader gets those,
// and the record does not say where its sources end before them.
static bool ends_after_seal(const struct stream *stream, const struct known_removal *known)
{
    const struct version_vector *vector = &known->removal.position.vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        struct version_entry end = vector->entries[i];
        const struct history_strand *strand = history_strand(&stream->world->history, end.actor);
        if (strand->is_retired && end.counter > strand->seal &&
            version_vector_get(&stream->place.passed, end.actor) < strand->seal) {
            return true;
        }
    }
    return false;
}

// Returns the exceptions by which the removal itself may be vague for this reader.
static uint64_t allowances_of_removal(const struct stream *stream,
                                      const struct known_removal *known)
{
    if (!known->may_be_vague) {
        return trims_across_seal(stream, known) ? ALLOWANCE(TRIM_END) : 0;
    }
    if (known->removal.is_erasure) {
        return ALLOWANCE(RM_UNCOUNTED);
    }
    if (known->removal.due_ms != 0) {
        return ALLOWANCE(TTL_SUMMARY);
    }
    return known->removal.trimmed.length > 0 ? ALLOWANCE(TRIM_END) : ALLOWANCE(POLICY);
}

// An `rm` includes the positions of its sources, so it is as vague as they are, unless the reader
// has accounted for them all. A range that was given up is vague, because it has no names.
static uint64_t allowances_of_sources(const struct trial *trial, uint32_t removal)
{
    const struct stream *stream = trial->stream;
    const struct known_removal *removals = stream->world->removals.removals;
    const struct known_removal *known = &removals[removal];
    uint64_t allowances = ends_after_seal(stream, known) ? ALLOWANCE(RM_BOUND) : 0;
    bool has_new = false;
    for (uint32_t i = 0; known->has_sources && i < removal; i++) {
        if (!(removals[i].names & known->names)) {
            continue;
        }
        bool reaches = reaches_reader(stream, &removals[i]);
        allowances |= reaches ? allowances_of_removal(stream, &removals[i]) : 0;
        if ((reaches && includes_loss(known, &removals[i])) ||
            ends_before_source(stream, known, &removals[i])) {
            allowances |= ALLOWANCE(RM_BOUND);
        }
        has_new |= !is_accounted(trial, i);
    }
    return has_new ? allowances : 0;
}

static bool is_cause(const struct trial *trial, uint32_t removal)
{
    const struct stream *stream = trial->stream;
    const struct known_removal *known = &stream->world->removals.removals[removal];
    if (is_accounted(trial, removal) || known->is_loss || known->removal.is_behind_seals ||
        !((known->names & trial->names) || known_removal_is_of_root(known)) ||
        !reaches_reader(stream, known)) {
        return false;
    }
    if (!trial->is_maybe) {
        return takes_from_reader(trial, removal);
    }
    return (trial->allowed & allowances_of_removal(stream, known)) ||
           ((trial->allowed & ALLOWANCE(RANGE_SKIPPED)) && known->had_doubts) ||
           ((trial->allowed & ALLOWANCE(RM_AT_HOLES)) && includes_unknown_holes(trial, known)) ||
           (trial->allowed & allowances_of_sources(trial, removal));
}

// Returns the earliest time at which the node can have got a cause, or INT64_MAX if there is none.
static int64_t find_first_cause(const struct trial *trial)
{
    const struct stream *stream = trial->stream;
    const struct removal_book *book = &stream->world->removals;
    int64_t first_ns = INT64_MAX;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        int64_t held_ns = book->removals[i].held_ns[stream->machine];
        held_ns = held_ns > 0 ? held_ns : book->removals[i].at_ns;
        if (held_ns < first_ns && is_cause(trial, i)) {
            first_ns = held_ns;
        }
    }
    return first_ns;
}

// --- Holes ---------------------------------------------------------------------------------------

// Whether the node got holes without the removal, and has lacked it for the whole wait of a read.
static bool was_awaited_in_vain(const struct stream *stream, const struct known_removal *known)
{
    int64_t from_ns = known->at_ns > stream->asked_ns ? known->at_ns : stream->asked_ns;
    int64_t until_ns = known->came_ns[stream->machine];
    until_ns = until_ns > 0 ? until_ns : stream->world->schedule.now.ns;
    return !known->is_loss && known->is_after_hole[stream->machine] &&
           until_ns - from_ns >= PATIENCE_NS - LEARNT_NS;
}

static bool has_waited_in_vain(const struct stream *stream)
{
    const struct removal_book *book = &stream->world->removals;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        if (was_awaited_in_vain(stream, &book->removals[i])) {
            return true;
        }
    }
    return false;
}

// Whether the node may have given this notice while it had holes whose removals it had awaited in
// vain. A hole may be a removal that a missing one has replaced, so the cursor cannot account for
// the removals of that strand. A notice that waits for a paused reader may be older than it seems.
static bool cannot_be_accounted_for(const struct stream *stream)
{
    const struct removal_book *book = &stream->world->removals;
    int64_t given_ns =
        stream->is_held_up ? stream->asked_ns : stream->world->schedule.now.ns - ON_ITS_WAY_NS;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        int64_t came_ns = known->came_ns[stream->machine];
        if ((came_ns == 0 || came_ns > given_ns) && was_awaited_in_vain(stream, known)) {
            return true;
        }
    }
    return false;
}

bool notices_lacks_sealed_removal(struct world *world, unsigned machine)
{
    const struct removal_book *book = &world->removals;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        const struct history_strand *strand = history_strand(&world->history, known->id.actor);
        if (strand->is_retired && known->id.counter > strand->seal &&
            known->came_ns[machine] == 0) {
            return true;
        }
    }
    return false;
}

// Whether a new `rm` of these names has a retired actor's removals as sources. A reader cannot
// account for those while one of them is missing.
static bool repeats_sealed_removal(const struct trial *trial)
{
    const struct stream *stream = trial->stream;
    const struct removal_book *book = &stream->world->removals;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        if (is_accounted(trial, i) || !(known->names & trial->names) ||
            !reaches_reader(stream, known)) {
            continue;
        }
        for (uint32_t k = 0; k < known->sources.count; k++) {
            if (history_strand(&stream->world->history, known->sources.entries[k].actor)
                    ->is_retired) {
                return true;
            }
        }
    }
    return false;
}

// --- Notices -------------------------------------------------------------------------------------

static bool has_words(struct bytes text, const char *words)
{
    return memmem(text.data, text.length, words, strlen(words));
}

static bool is_due_to_holes(const struct trial *trial)
{
    const struct stream *stream = trial->stream;
    return trial->may_be_holes &&
           (((trial->allowed & ALLOWANCE(HOLES_AWAITED)) && has_waited_in_vain(stream)) ||
            ((trial->allowed & ALLOWANCE(RANGE_SKIPPED)) &&
             removal_book_may_have_skipped(&stream->world->removals, stream->machine)));
}

static bool is_justified(struct trial trial, uint64_t allowed)
{
    trial.allowed = allowed;
    bool has_cause = is_due_to_holes(&trial);
    for (uint32_t i = 0; !has_cause && i < trial.stream->world->removals.removals_count; i++) {
        has_cause = is_cause(&trial, i);
    }
    return has_cause;
}

// Counts a set of exceptions that justifies the notice, and none of which can be left out.
static void count_allowances(const struct trial *trial)
{
    if (is_justified(*trial, 0)) {
        return;
    }
    uint64_t needed = ALL_ALLOWANCES;
    for (unsigned i = EXCEPTION_NOTICE_POSTPONED; i >= EXCEPTION_NOTICE_POLICY; i--) {
        uint64_t fewer = needed & ~((uint64_t)1 << i);
        if (is_justified(*trial, fewer)) {
            needed = fewer;
        } else {
            exception_note(trial->stream->world, i);
        }
    }
}

// Returns the time up to which the notice has covered the node's removals, at least.
static int64_t check_notice(const struct stream *stream, uint32_t named, uint32_t flags,
                            struct bytes text)
{
    struct world *world = stream->world;
    bool is_maybe = flags & GONE_MAYBE;
    if ((flags & GONE_LOST) &&
        !version_vector_includes(&stream->place.passed, &world->removals.given_up)) {
        return 0; // a range that was given up has no names
    }
    const struct trial trial = {
        .stream = stream,
        .names = wanted_names(stream->wanted) & (is_maybe ? UINT32_MAX : named),
        .is_maybe = is_maybe,
        .may_be_holes = is_maybe && has_words(text, "**") && !has_words(text, "/**"),
        .allowed = ALL_ALLOWANCES,
    };
    if (is_due_to_holes(&trial)) {
        count_allowances(&trial);
        return 0;
    }
    int64_t first_ns = find_first_cause(&trial);
    if (first_ns != INT64_MAX) {
        count_allowances(&trial);
    }
    if (is_maybe && (trial.may_be_holes || first_ns == INT64_MAX) &&
        notices_lacks_sealed_removal(world, stream->machine) &&
        (trial.may_be_holes || repeats_sealed_removal(&trial))) {
        if (first_ns == INT64_MAX) {
            exception_note(world, EXCEPTION_REMOVAL_SEALED_OFF);
        }
        return 0;
    }
    if (first_ns == INT64_MAX) {
        char wanted[200];
        wanted_describe(stream->wanted, wanted, sizeof wanted);
        world_violation(world, "notice", "%s at m%u is told of \"%.*s\" %s; it wants %s",
                        stream->who, stream->machine, (int)text.length, (const char *)text.data,
                        is_maybe ? "with \"may be\", but no new removal leaves that open"
                                 : "for certain, but no new removal takes an event from it",
                        wanted);
        return 0;
    }
    world_note(world, is_maybe ? RARE_TOLD_MAYBE : RARE_TOLD_CERTAINLY);
    return first_ns > stream->asked_ns - LEARNT_NS ? first_ns : stream->asked_ns - LEARNT_NS;
}

void notices_check_mark(struct stream *stream, const struct gone_notice *notice)
{
    uint32_t named = names_of_notice(notice->names);
    int64_t until_ns = check_notice(stream, named, notice->flags, notice->names);
    account_until(stream, until_ns,
                  cannot_be_accounted_for(stream) ? ACCOUNTING_AFTER_WAIT : ACCOUNTING_DONE, false);
}

// The error has its flags only in words.
void notices_check_error(struct stream *stream, const struct reply *reply)
{
    struct bytes text = reply->error.text;
    uint32_t flags = (has_words(text, " may be ") ? GONE_MAYBE : 0) |
                     (has_words(text, " lost:") ? GONE_LOST : 0);
    (void)check_notice(stream, UINT32_MAX, flags, text);
}

bool notices_is_wait_error(const struct reply *reply)
{
    return reply->error.code == WIRE_BUSY && has_words(reply->error.text, "cannot tell yet");
}

void notices_check_wait_error(const struct stream *stream)
{
    if (!has_waited_in_vain(stream)) {
        world_violation(stream->world, "notice",
                        "%s at m%u is refused, but the node has not waited 5 s for a removal",
                        stream->who, stream->machine);
    }
}
