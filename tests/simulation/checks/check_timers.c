// A fired event is an ordinary event of the history, so the other checkers see to it that readers
// get it once and in order, and that they get nothing else. This one decides which firings there
// must be, and which there must not.
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/numbered/timer.h"
#include "proto/model/numbered/transaction.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    POLL_MS = 100,
    FIRING_MS = TIMER_DELAY_MS_MAX + NUMBERED_AVAILABLE_MS + 10000, // a clock is read every 10 s
    MINUTE_MS = 60000,
    ROUNDING_MS = 2,
};

static bool is_timer(const struct timer_book *book, uint32_t index)
{
    return timer_book_part(book, index)->kind == PART_TIMER &&
           !event_id_is_none(book->events[index].id);
}

static bool is_erased_by(const struct timer_book *book, uint32_t timer, struct instant at)
{
    return history_event_is_removed_by(history_find(&book->world->history, book->events[timer].id),
                                       at);
}

// --- Answers -------------------------------------------------------------------------------------

static void check_ids(const struct timer_book *book, const struct timer_part *part,
                      const struct part_result *result)
{
    struct event_id id = result->first;
    for (uint32_t i = part->first; i < part->first + part->count; i++, id.counter++) {
        if (event_id_compare(book->events[i].id, id) != 0 ||
            book->events[i].due_ms != result->due_ms) {
            timer_book_complain(book, i, "is answered as %" PRIu64 ".%u, due at %" PRIu64,
                                id.counter, id.actor, result->due_ms);
        }
    }
}

// The observer knows the leader's present only if there is one clock, and that has not changed.
static void check_warnings(const struct timer_book *book, const struct timer_request *request,
                           const struct timer_part *part)
{
    const struct world *world = book->world;
    const bool is_raised = part->remarks & TIMER_REMARK_RAISED;
    int64_t errors_ms = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        errors_ms += world->machines[i]->sweeping.ahead_ms + world->machines[i]->sweeping.behind_ms;
    }
    if (is_raised && errors_ms == 0) {
        timer_book_complain(book, part->first, "is said to be raised, although no clock was wrong");
    }
    const struct machine *machine = world->machines[0];
    if (world->machines_count > 1 || machine->sweeping.set_ns >= request->sent_at.ns) {
        return;
    }
    if ((part->remarks & TIMER_REMARK_DOUBTED) && errors_ms <= TRUSTED_GAP_MS) {
        timer_book_complain(book, part->first, "is said to wait for a doubted clock");
    }
    const uint64_t start_ms = (uint64_t)machine->wall_offset_ms + part->delay_ms;
    const uint64_t low_ms = MAX(part->at_ms, world_true_ms(world, request->sent_at) + start_ms);
    const uint64_t high_ms =
        MAX(part->at_ms, world_true_ms(world, request->answered_at) + start_ms);
    const uint64_t due_ms = book->events[part->first].due_ms;
    if (is_raised ? due_ms + ROUNDING_MS <= low_ms + MINUTE_MS
                  : due_ms > high_ms + MINUTE_MS + ROUNDING_MS) {
        timer_book_complain(book, part->first, "is %s",
                            is_raised ? "said to be raised, but is not" : "raised without a word");
    }
}

void timers_check_answer(struct timer_book *book, uint32_t index, const struct reply *reply)
{
    struct timer_request *request = &book->requests[index];
    request->answered_at = book->world->schedule.now;
    request->position_ms = book->position_ms;
    if (reply->kind == REPLY_ERROR) {
        request->answer = reply->error.code == WIRE_UNKNOWN_OUTCOME ? TIMER_UNKNOWN
                          : reply->error.code == WIRE_EXISTS        ? TIMER_KEY_TAKEN
                                                                    : TIMER_REFUSED;
        return;
    }
    const struct produce_verdict *verdict = &reply->numbered.verdict;
    const struct bytes results = reply->numbered.results;
    request->told = verdict->first;
    request->answer = verdict->outcome == OUTCOME_STORED     ? TIMER_STORED
                      : verdict->outcome == OUTCOME_REPEATED ? TIMER_REPEATED
                                                             : TIMER_REFUSED;
    for (uint32_t i = 0; request->answer != TIMER_REFUSED && i < request->parts_count; i++) {
        request->parts[i].remarks = step_result_at(results, i).number;
    }
    if (request->answer != TIMER_STORED) { // check_key judges a repeat
        return;
    }
    struct part_result result = {.first = verdict->first};
    for (uint32_t i = 0; i < request->parts_count; i++) {
        struct timer_part *part = &request->parts[i];
        const struct step_result done = step_result_at(results, i);
        part->has_result = part->kind == PART_CANCEL;
        part->is_cancelled = done.number != 0;
        result.due_ms = part->kind == PART_TIMER ? done.time_ms : 0;
        check_ids(book, part, &result);
        if (part->kind == PART_TIMER) {
            check_warnings(book, request, part);
        }
        result.first.counter += part->count;
    }
}

// --- Lists and erasures --------------------------------------------------------------------------

// Whether a log that holds `held` has this record, and no seal can hide it.
static bool is_surely_in(const struct timer_book *book, const struct version_vector *held,
                         struct event_id id)
{
    struct history *history = &book->world->history;
    const struct history_strand *strand = history_strand(history, id.actor);
    return version_vector_covers(held, id) && !history_is_lost(history, id) &&
           id.counter <= history_seal_in(history, id.actor, held) &&
           (!strand->is_retired || id.counter <= strand->seal);
}

static bool surely_waits(const struct timer_book *book, const struct version_vector *held,
                         uint32_t names, uint32_t timer)
{
    return is_timer(book, timer) && (names >> timer_book_part(book, timer)->name & 1) &&
           is_surely_in(book, held, book->events[timer].id) &&
           !is_erased_by(book, timer, book->world->schedule.now) &&
           !timer_book_find_ending(book, timer, NULL);
}

static void check_row(const struct timer_book *book, const struct version_vector *held,
                      uint32_t index, const struct timer_row *row)
{
    const struct timed_event *timer = &book->events[index];
    const struct timer_part *part = timer_book_part(book, index);
    if (row->place.due_ms != timer->due_ms || row->ttl_ms != part->ttl_ms ||
        row->is_numbered != (part->name == NAME_TIMED_NUMBERED) ||
        !bytes_equal(row->event.name, bytes_of_text(HISTORY_NAMES[part->name])) ||
        row->event.data.length != EVENT_MARK_LENGTH ||
        load_be64(row->event.data.data) != timer->produce) {
        timer_book_complain(book, index, "is listed with other contents");
    }
    for (uint32_t i = 0; i < book->endings_count; i++) {
        if (book->endings[i].timer == index && is_surely_in(book, held, book->endings[i].id)) {
            timer_book_complain(book, index, "is listed by a node that knows that it has ended");
        }
    }
}

void timers_check_list(const struct timer_book *book, const struct version_vector *held,
                       uint32_t names, struct bytes rows)
{
    bool *is_listed = memory_new(book->events_count + 1, sizeof *is_listed);
    struct timer_place last = {0};
    while (rows.length > 0) {
        struct timer_row row;
        memory_must(timer_row_next(&rows, &row));
        uint32_t index = timer_book_find(book, row.place.id);
        if (index == UINT32_MAX || !(names >> timer_book_part(book, index)->name & 1) ||
            timer_place_compare(row.place, last) <= 0) {
            world_violation(book->world, "timers",
                            "a list has %" PRIu64 ".%u out of order, or without being asked for it",
                            row.place.id.counter, row.place.id.actor);
            break;
        }
        check_row(book, held, index, &row);
        is_listed[index] = true;
        last = row.place;
    }
    for (uint32_t i = 0; i < book->events_count; i++) {
        if (!is_listed[i] && surely_waits(book, held, names, i)) {
            timer_book_complain(book, i, "waits, and a node that holds it does not list it");
        }
    }
    free(is_listed);
}

void timers_check_erased(const struct timer_book *book, const struct version_vector *held,
                         uint32_t names)
{
    for (uint32_t i = 0; i < book->events_count; i++) {
        if (surely_waits(book, held, names, i)) {
            timer_book_complain(book, i, "still waits after an `rm` of its target");
        }
    }
}

// --- Losses --------------------------------------------------------------------------------------

static const struct machine *witness_of(const struct world *world)
{
    return world->machines[world->options.seed % world->machines_count];
}

static bool has_stayed(const struct timer_book *book, struct event_id id)
{
    return series_book_has_stayed(witness_of(book->world), id);
}

static bool is_lost_by_majority(const struct timer_book *book, struct event_id id)
{
    struct world *world = book->world;
    bool is_lost = series_book_admits_loss(&world->series, witness_of(world), id);
    if (is_lost) {
        exception_note(world, EXCEPTION_MAJORITY_LOST);
    }
    return is_lost;
}

// Whether a node may have swept the timer for a firing or cancel that has not stayed.
static bool is_swept_in_vain(const struct timer_book *book, uint32_t timer)
{
    struct world *world = book->world;
    for (uint32_t i = 0; world->options.forgets && i < book->endings_count; i++) {
        const struct timer_ending *ending = &book->endings[i];
        if (ending->timer == timer && !has_stayed(book, ending->id) &&
            (book->events[timer].came_as_hole ||
             history_strand(&world->history, ending->id.actor)->is_sealed)) {
            exception_note(world, EXCEPTION_TIMER_ENDED_IN_LOSS);
            return true;
        }
    }
    return false;
}

// --- Waiting for the firings ---------------------------------------------------------------------

// Returns 0 if the only node may wait an hour before it trusts its clock.
static uint64_t lowest_clock_ms(const struct world *world)
{
    const struct sweeping *first = &world->machines[0]->sweeping;
    if (world->machines_count == 1 && first->ahead_ms + first->behind_ms > TRUSTED_GAP_MS) {
        return 0;
    }
    int64_t offset_ms = INT64_MAX;
    for (unsigned i = 0; i < world->machines_count; i++) {
        offset_ms = MIN(offset_ms, world->machines[i]->wall_offset_ms);
    }
    return world_true_ms(world, world->schedule.now) + (uint64_t)offset_ms;
}

static uint64_t soon_ms(const struct world *world)
{
    uint64_t now_ms = lowest_clock_ms(world);
    return now_ms > 0 ? now_ms + TIMER_DELAY_MS_MAX : 0;
}

// Returns a timer that is due by `until_ms` and still waits, or UINT32_MAX.
static uint32_t find_waiting(const struct world *world, uint64_t until_ms)
{
    const struct timer_book *book = &world->timers;
    for (uint32_t i = 0; i < book->events_count; i++) {
        if (is_timer(book, i) && book->events[i].due_ms <= until_ms &&
            !timer_book_find_ending(book, i, witness_of(world)) &&
            has_stayed(book, book->events[i].id) && !is_erased_by(book, i, world->schedule.now) &&
            !is_swept_in_vain(book, i)) {
            return i;
        }
    }
    return UINT32_MAX;
}

static bool have_all_fired(struct world *world)
{
    return timer_client_is_idle(world->timer_client) &&
           find_waiting(world, soon_ms(world)) == UINT32_MAX;
}

// Returns a timer that has been due soon for FIRING_MS and still waits, or UINT32_MAX.
static uint32_t find_late(const struct world *world)
{
    return soon_ms(world) > FIRING_MS ? find_waiting(world, soon_ms(world) - FIRING_MS)
                                      : UINT32_MAX;
}

// If one clock is minutes behind the others, more timers fall due during the wait. Each of them
// gets the same time to fire.
bool timers_await_firings(struct world *world)
{
    if (world_pass_until(world, have_all_fired, FIRING_MS, POLL_MS) >= 0) {
        return !world->violation.check;
    }
    while (!world->violation.check && find_waiting(world, soon_ms(world)) != UINT32_MAX) {
        if (find_late(world) != UINT32_MAX) {
            timer_book_complain(&world->timers, find_late(world),
                                "has not fired %d ms after all was healed", FIRING_MS);
        } else {
            world_pass(world, POLL_MS);
        }
    }
    return !world->violation.check;
}

// --- Firings and cancels at rest -----------------------------------------------------------------

static bool is_requested(const struct timer_book *book, uint32_t timer)
{
    for (uint32_t i = 0; i < book->requests_count; i++) {
        const struct timer_request *request = &book->requests[i];
        for (uint32_t k = 0; k < request->parts_count; k++) {
            const struct timer_part *part = &request->parts[k];
            if (part->kind == PART_CANCEL && part->first == timer &&
                part->name == timer_book_part(book, timer)->name &&
                (request->answer == TIMER_UNKNOWN ||
                 (request->answer == TIMER_STORED && part->is_cancelled))) {
                return true;
            }
        }
    }
    return false;
}

// Whether a single log had the firing, a disk has been lost since, and a seal has cut the slot off.
static bool is_cut_off(const struct timer_book *book, const struct timer_ending *firing)
{
    const struct world *world = book->world;
    const struct history_strand *strand = world->history.strands[firing->id.actor];
    uint32_t index = history_event_above(strand, firing->id.counter - 1);
    bool has_lost_disk = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        has_lost_disk |= world->machines[i]->replaced_ns >= firing->at.ns;
    }
    return has_lost_disk && history_chunk_of(strand, index)->machines == 1 && strand->is_retired &&
           firing->id.counter > strand->seal;
}

// Readers may have seen a firing that has not stayed.
static void check_lost_firing(const struct timer_book *book, const struct timer_ending *firing)
{
    if (is_lost_by_majority(book, firing->id) || is_cut_off(book, firing) ||
        series_book_has_forced_voter(&book->world->series, firing->id)) {
        exception_note(book->world, EXCEPTION_TIMER_ENDED_IN_LOSS);
    } else {
        timer_book_complain(book, firing->timer, "has fired as %" PRIu64 ".%u, which is lost",
                            firing->id.counter, firing->id.actor);
    }
}

static void check_firing(const struct timer_book *book, const struct timer_ending *firing,
                         struct timer_place *last, uint64_t *number)
{
    const struct timed_event *timer = &book->events[firing->timer];
    const struct timer_place place = {timer->due_ms, timer->id};
    bool is_numbered = timer_book_part(book, firing->timer)->name == NAME_TIMED_NUMBERED;
    if (timer_place_compare(place, *last) <= 0) {
        timer_book_complain(book, firing->timer, "fires after the later timer %" PRIu64 ".%u",
                            last->id.counter, last->id.actor);
    }
    *last = place;
    // A target that has lost its number 1 may have only plain events, which were stored again.
    if (is_numbered && firing->number == 0 && *number == 0 &&
        book->world->series.losses_count > 0) {
        exception_note(book->world, EXCEPTION_TIMER_ENDED_IN_LOSS);
    } else if (firing->number != (is_numbered ? ++*number : 0)) {
        timer_book_complain(book, firing->timer, "fires with the wrong number %" PRIu64,
                            firing->number);
    }
}

static void check_endings(const struct timer_book *book)
{
    struct timer_place last = {0};
    uint64_t number = 0;
    for (uint32_t i = 0; i < book->endings_count; i++) {
        const struct timer_ending *ending = &book->endings[i];
        if (!has_stayed(book, ending->id)) {
            if (ending->is_firing) {
                check_lost_firing(book, ending);
            }
            continue;
        }
        const struct timer_ending *first =
            timer_book_find_ending(book, ending->timer, witness_of(book->world));
        if (first != ending) {
            timer_book_complain(book, ending->timer,
                                "%s as %" PRIu64 ".%u, although it %s as %" PRIu64 ".%u",
                                ending->is_firing ? "fires" : "is cancelled", ending->id.counter,
                                ending->id.actor, first->is_firing ? "has fired" : "was cancelled",
                                first->id.counter, first->id.actor);
        } else if (ending->is_firing) {
            check_firing(book, ending, &last, &number);
            world_note(book->world, RARE_TIMER_FIRED);
        } else if (!is_requested(book, ending->timer)) {
            timer_book_complain(book, ending->timer, "is cancelled, although no answer says so");
        }
    }
}

// --- Requests at rest ----------------------------------------------------------------------------

// Whether the timer had this kind of ending when the request was answered.
static bool had_ended(const struct timer_book *book, const struct timer_request *request,
                      uint32_t timer, bool is_firing)
{
    for (uint32_t i = 0; i < book->endings_count; i++) {
        const struct timer_ending *ending = &book->endings[i];
        if (ending->timer == timer && ending->is_firing == is_firing &&
            ending->at.ns <= request->answered_at.ns &&
            (has_stayed(book, ending->id) || is_lost_by_majority(book, ending->id))) {
            return true;
        }
    }
    return false;
}

static void check_cancel(const struct timer_book *book, const struct timer_request *request,
                         const struct timer_part *part)
{
    const struct timed_event *timer = &book->events[part->first];
    bool has_target = part->name == timer_book_part(book, part->first)->name;
    bool was_cancelled = has_target && had_ended(book, request, part->first, false);
    if (part->is_cancelled && !was_cancelled) {
        timer_book_complain(book, part->first, "is not cancelled, although an answer says so");
    } else if (part->is_cancelled) {
        world_note(book->world, RARE_TIMER_CANCELLED);
    } else if (had_ended(book, request, part->first, true)) {
        world_note(book->world, RARE_CANCEL_TOO_LATE);
    } else if (has_stayed(book, timer->id) &&
               (has_target || !had_ended(book, request, part->first, false)) &&
               !is_erased_by(book, part->first, request->answered_at) &&
               !(was_cancelled && timer->due_ms + CANCEL_KEPT_MS <= request->position_ms) &&
               !is_swept_in_vain(book, part->first)) {
        timer_book_complain(book, part->first, "%s at %.6f s, when a cancel was told otherwise",
                            was_cancelled ? "was cancelled" : "waited",
                            (double)request->answered_at.ns / 1e9);
    }
}

// Returns the index of the request's first event, or UINT32_MAX if it only cancels.
static uint32_t first_event_of(const struct timer_request *request)
{
    for (uint32_t i = 0; i < request->parts_count; i++) {
        if (request->parts[i].count > 0) {
            return request->parts[i].first;
        }
    }
    return UINT32_MAX;
}

// A repeat names the first event of a stored attempt, or that event's firing.
static bool is_named_by(const struct timer_book *book, uint32_t event, struct event_id told)
{
    bool is_named = event_id_compare(book->events[event].id, told) == 0;
    for (uint32_t i = 0; !is_named && i < book->endings_count; i++) {
        const struct timer_ending *ending = &book->endings[i];
        is_named =
            ending->timer == event && ending->is_firing && event_id_compare(ending->id, told) == 0;
    }
    return is_named;
}

// Whether the timer has neither ended nor been erased by the time of the answer, in any log.
static bool surely_waited(const struct timer_book *book, const struct timer_request *request,
                          uint32_t timer)
{
    const struct timer_ending *ending = timer_book_find_ending(book, timer, NULL);
    return (!ending || ending->at.ns > request->answered_at.ns) &&
           has_stayed(book, book->events[timer].id) &&
           !is_erased_by(book, timer, request->answered_at);
}

// Whether every leader must still have known the cancel of the timer when the request came.
static bool was_surely_cancelled(const struct timer_book *book, const struct timer_request *request,
                                 uint32_t timer)
{
    for (const struct timer_request *other = book->requests; other < request; other++) {
        for (uint32_t k = 0; k < other->parts_count; k++) {
            const struct timer_part *part = &other->parts[k];
            if (part->has_result && part->is_cancelled && part->first == timer &&
                other->answered_at.ns < request->sent_at.ns) {
                return book->world->series.losses_count == 0 &&
                       book->events[timer].due_ms + CANCEL_KEPT_MS > request->position_ms;
            }
        }
    }
    return false;
}

// `stored` is the attempt that the request repeats.
static void check_repeated_timers(const struct timer_book *book,
                                  const struct timer_request *request,
                                  const struct timer_request *stored)
{
    const uint32_t first = first_event_of(stored);
    const bool has_key = !is_timer(book, first) || surely_waited(book, request, first) ||
                         was_surely_cancelled(book, request, first);
    struct event_id id = request->told;
    for (uint32_t i = 0; i < request->parts_count; id.counter += request->parts[i++].count) {
        if (request->parts[i].kind != PART_TIMER) {
            continue;
        }
        const uint32_t timer = stored->parts[i].first;
        const bool is_found = request->parts[i].remarks & TIMER_REMARK_FOUND;
        const bool is_cancelled = request->parts[i].remarks & TIMER_REMARK_CANCELLED;
        if (is_found && event_id_compare(id, book->events[timer].id) != 0) {
            timer_book_complain(book, timer, "is repeated as %" PRIu64 ".%u", id.counter, id.actor);
        } else if (is_cancelled && !had_ended(book, request, timer, false)) {
            timer_book_complain(book, timer, "is not cancelled, although a repeat says so");
        } else if (has_key && !is_found && surely_waited(book, request, timer)) {
            timer_book_complain(book, timer, "waits, and a repeat does not tell its id");
        } else if (has_key && !is_cancelled && was_surely_cancelled(book, request, timer)) {
            timer_book_complain(book, timer, "is cancelled, and a repeat does not say so");
        }
    }
}

static bool has_only_one_timer(const struct timer_request *request)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < request->parts_count; i++) {
        if (request->parts[i].kind == PART_PLAIN) {
            return false;
        }
        count += request->parts[i].kind == PART_TIMER ? request->parts[i].count : 0;
    }
    return count == 1;
}

// `holder` is the event that has the key of the request.
static void check_repeat_is_no_conflict(const struct timer_book *book,
                                        const struct timer_request *request, uint32_t holder)
{
    if (!is_timer(book, holder)) {
        return;
    }
    if (has_only_one_timer(request) && was_surely_cancelled(book, request, holder)) {
        timer_book_complain(book, holder, "is cancelled, and a timer under its key is a repeat");
    } else if (request->reuses_key && request->parts[0].first == holder &&
               surely_waited(book, request, holder)) {
        timer_book_complain(book, holder, "waits, and a cancel under its key is a repeat");
    }
}

// Whether the event, if it has the request's key, is a reason for a conflict.
static bool explains_conflict(const struct timer_book *book, const struct timer_request *request,
                              uint32_t holder)
{
    if (request->reuses_key && request->parts[0].first == holder) {
        return true;
    }
    return is_timer(book, holder) && has_only_one_timer(request) &&
           had_ended(book, request, holder, false);
}

static void check_key(const struct timer_book *book, const struct timer_request *request)
{
    uint32_t own = first_event_of(request);
    bool is_explained = request->answer != TIMER_REPEATED;
    bool is_false_conflict = request->answer == TIMER_KEY_TAKEN;
    for (uint32_t i = 0; i < book->requests_count; i++) {
        uint32_t other = first_event_of(&book->requests[i]);
        if (book->requests[i].key != request->key || other == own ||
            event_id_is_none(book->events[other].id)) {
            continue;
        }
        if (has_stayed(book, book->events[other].id) && has_stayed(book, book->events[own].id)) {
            timer_book_complain(book, own, "is stored, although request %u has the same key", i);
        }
        if (request->answer == TIMER_REPEATED && is_named_by(book, other, request->told)) {
            check_repeat_is_no_conflict(book, request, other);
            if (!request->reuses_key && !book->requests[i].reuses_key) {
                check_repeated_timers(book, request, &book->requests[i]);
            }
        }
        is_false_conflict = is_false_conflict && !explains_conflict(book, request, other);
        is_explained = is_explained || (is_named_by(book, other, request->told) &&
                                        (has_stayed(book, book->events[other].id) ||
                                         is_lost_by_majority(book, book->events[other].id)));
    }
    if (!is_explained) {
        timer_book_complain(book, own, "is said to repeat %" PRIu64 ".%u, which lacks its key",
                            request->told.counter, request->told.actor);
    } else if (is_false_conflict) {
        timer_book_complain(book, own, "gets a conflict, although it is new or a true repeat");
    } else if (request->answer == TIMER_KEY_TAKEN) {
        world_note(book->world, RARE_TIMER_KEY_TAKEN);
    } else if (request->answer == TIMER_REPEATED) {
        world_note(book->world, RARE_TIMER_REPEATED);
    }
}

static void check_event(const struct timer_book *book, uint32_t index)
{
    const struct timer_request *request = &book->requests[book->events[index].request];
    const struct event_id id = book->events[index].id;
    bool is_stored = !event_id_is_none(id);
    if (is_stored == event_id_is_none(book->events[first_event_of(request)].id)) {
        timer_book_complain(book, index, "belongs to a transaction that is stored in part");
    } else if (is_stored && request->answer > TIMER_STORED) {
        timer_book_complain(book, index, "is stored, although its answer says that it is not");
    } else if (request->answer == TIMER_STORED && !has_stayed(book, id) &&
               !is_lost_by_majority(book, id)) {
        timer_book_complain(book, index, "was acknowledged, and is lost");
    } else if (is_timer(book, index) && is_erased_by(book, index, book->world->schedule.now) &&
               !timer_book_find_ending(book, index, NULL)) {
        world_note(book->world, RARE_TIMER_ERASED);
    }
}

void check_timers(struct world *world)
{
    const struct timer_book *book = &world->timers;
    int64_t poll_ms = 5;
    if (book->requests_count == 0 || !timers_await_firings(world)) {
        return;
    }
    timer_client_list(world->timer_client, witness_of(world)->index);
    if (world_pass_until(world, timer_client_has_listed, FIRING_MS, poll_ms) < 0 ||
        world_pass_until(world, check_is_converged, FIRING_MS, poll_ms) < 0) {
        world_violation(world, "timers", "m%u does not list its timers, or the logs differ",
                        witness_of(world)->index);
        return;
    }
    series_book_settle(&world->series, witness_of(world));
    check_endings(book);
    for (uint32_t i = 0; i < book->events_count; i++) {
        check_event(book, i);
    }
    for (uint32_t i = 0; i < book->requests_count; i++) {
        const struct timer_request *request = &book->requests[i];
        if (request->key != NO_TIMER_KEY) {
            check_key(book, request);
        }
        for (uint32_t k = 0; k < request->parts_count; k++) {
            if (request->parts[k].has_result) {
                check_cancel(book, request, &request->parts[k]);
            }
        }
    }
}
