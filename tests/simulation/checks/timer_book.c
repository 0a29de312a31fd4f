// Due times are compared with the true time, so a wrong clock explains nothing unless the manual
// says that it does.
#include "tests/simulation/checks/timer_book.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/numbered/timer.h"
#include "proto/model/removal/ttl.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { ROUNDING_MS = 2, MAJORITY_LAG_MS = 60000, READING_LAG_MS = 10000 };

void timer_book_deinit(struct timer_book *book)
{
    free(book->requests);
    free(book->events);
    free(book->endings);
}

static void add_event(struct timer_book *book, struct timed_event event, uint8_t name,
                      const struct machine *machine)
{
    struct history *history = &book->world->history;
    event.produce = history_new_produce(history, machine->index, machine->life, name, 1);
    history->produces[event.produce].is_judged = true;
    history->produces[event.produce].timed = book->events_count;
    book->events =
        memory_grow(book->events, &book->events_capacity, book->events_count + 1, sizeof event);
    book->events[book->events_count++] = event;
}

uint32_t timer_book_add(struct timer_book *book, const struct timer_request *request,
                        const struct machine *machine)
{
    book->requests = memory_grow(book->requests, &book->requests_capacity, book->requests_count + 1,
                                 sizeof *request);
    struct timer_request *added = &book->requests[book->requests_count];
    *added = (struct timer_request){.parts_count = request->parts_count,
                                    .key = request->key,
                                    .reuses_key = request->reuses_key,
                                    .sent_at = book->world->schedule.now};
    for (uint32_t i = 0; i < request->parts_count; i++) {
        struct timer_part *part = &added->parts[i];
        *part = request->parts[i];
        part->has_result = false;
        part->first = part->kind == PART_CANCEL ? part->first : book->events_count;
        for (uint32_t k = 0; k < part->count; k++) {
            add_event(book, (struct timed_event){.request = book->requests_count, .part = i},
                      part->name, machine);
        }
    }
    return book->requests_count++;
}

uint32_t timer_book_find(const struct timer_book *book, struct event_id id)
{
    const struct history_event *set = history_find(&book->world->history, id);
    return set && set->kind == KIND_TIMER ? set->timer : UINT32_MAX;
}

const struct timer_ending *timer_book_find_ending(const struct timer_book *book, uint32_t timer,
                                                  const struct machine *machine)
{
    for (uint32_t i = 0; i < book->endings_count; i++) {
        if (book->endings[i].timer == timer &&
            (!machine || series_book_has_stayed(machine, book->endings[i].id))) {
            return &book->endings[i];
        }
    }
    return NULL;
}

bool timer_book_may_sweep(const struct timer_book *book, const struct history_event *record)
{
    if (record->kind == KIND_TIMER) {
        return timer_book_find_ending(book, record->timer, NULL);
    }
    if (record->kind == KIND_CANCEL) {
        return book->events[record->timer].due_ms + CANCEL_KEPT_MS <= book->position_ms;
    }
    return record->counter < book->last_fired.counter;
}

void timer_book_complain(const struct timer_book *book, uint32_t timer, const char *format, ...)
{
    const struct timed_event *event = &book->events[timer];
    char text[400];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    world_violation(book->world, "timers",
                    "timer %" PRIu64 ".%u (request %u, %s, due at %.3f s) %s", event->id.counter,
                    event->id.actor, event->request,
                    HISTORY_NAMES[timer_book_part(book, timer)->name],
                    ((double)event->due_ms - (double)book->world->wall_ms) / 1000, text);
}

// --- Clocks --------------------------------------------------------------------------------------

// The most that any clock has been ahead and behind so far.
struct clock_errors {
    uint64_t ahead_ms;
    uint64_t behind_ms;
};

static struct clock_errors clock_errors(const struct world *world)
{
    struct clock_errors errors = {0};
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct sweeping *sweeping = &world->machines[i]->sweeping;
        errors.ahead_ms = MAX(errors.ahead_ms, (uint64_t)sweeping->ahead_ms);
        errors.behind_ms = MAX(errors.behind_ms, (uint64_t)sweeping->behind_ms);
    }
    return errors;
}

struct machine *timer_book_leader(const struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor == series_book_newest(&world->series)->leader) {
            return world->machines[i];
        }
    }
    return NULL;
}

// Whether the leader, at some time since the timer was sent, could not know that it was ahead.
// A clone has the same actor, so either of the two may be the leader.
static bool may_trust_fast_clock(const struct timer_book *book, const struct timed_event *timer)
{
    const struct world *world = book->world;
    const struct machine *leader = timer_book_leader(world);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct sweeping *sweeping = &machine->sweeping;
        if ((leader ? machine->identity.actor == leader->identity.actor : machine->disk_life > 0) &&
            sweeping->unconfirmed_ns >= book->requests[timer->request].sent_at.ns &&
            timer->due_ms <= world_true_ms(world, world->schedule.now) +
                                 (uint64_t)sweeping->ahead_ms + ROUNDING_MS) {
            return true;
        }
    }
    return false;
}

// Whether only one clock was ever behind, and the leader has long had the clocks of all members.
static bool knows_majority_time(const struct world *world, struct instant since)
{
    const struct machine *leader = timer_book_leader(world);
    unsigned behind = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        behind += world->machines[i]->sweeping.behind_ms > 0;
    }
    return world->machines_count >= 3 && behind == 1 && leader &&
           leader->sweeping.unlinked_ns + READING_LAG_MS * 1000000LL < since.ns;
}

// --- Records -------------------------------------------------------------------------------------

// Returns the index of the event by the mark in its data, or UINT32_MAX after a violation.
static uint32_t find_marked(const struct timer_book *book, struct event_id id, struct bytes data)
{
    const struct history *history = &book->world->history;
    uint64_t produce = data.length == EVENT_MARK_LENGTH ? load_be64(data.data) : UINT64_MAX;
    if (produce >= history->produces_count || !name_is_timed(history->produces[produce].name)) {
        world_violation(book->world, "timers", "event %" PRIu64 ".%u has data that nobody sent",
                        id.counter, id.actor);
        return UINT32_MAX;
    }
    return history->produces[produce].timed;
}

// A due time is the requested one, or the present if that has passed. A leader whose clock is ahead
// counts a delay from its members' clocks, which it reads with a lag.
static void check_due_time(const struct timer_book *book, uint32_t index)
{
    const struct world *world = book->world;
    const struct timed_event *timer = &book->events[index];
    const struct timer_part *part = timer_book_part(book, index);
    const struct clock_errors errors = clock_errors(world);
    uint64_t sent_ms = world_true_ms(world, book->requests[timer->request].sent_at);
    uint64_t now_ms = world_true_ms(world, world->schedule.now);
    uint64_t lag_ms = errors.behind_ms + (errors.ahead_ms > 0 ? MAJORITY_LAG_MS : 0);
    if (knows_majority_time(world, book->requests[timer->request].sent_at)) {
        lag_ms = MIN(lag_ms, READING_LAG_MS);
    }
    uint64_t low_ms = part->at_ms > 0 ? part->at_ms : sent_ms + part->delay_ms - lag_ms;
    uint64_t high_ms = MAX(part->at_ms, now_ms + part->delay_ms + errors.ahead_ms + ROUNDING_MS);
    if (timer->due_ms < low_ms) {
        timer_book_complain(book, index, "is due %" PRIu64 " ms earlier than its client asked",
                            low_ms - timer->due_ms);
    } else if (timer->due_ms > high_ms) {
        timer_book_complain(book, index, "is due %" PRIu64 " ms later than its client asked",
                            timer->due_ms - high_ms);
    }
}

static void take_set(struct timer_book *book, struct event_id id, struct history_event *added,
                     const struct event *event)
{
    struct timer_row row;
    memory_must(timer_set_decode(event, id, &row) ? 0 : ERR_INVALID);
    uint32_t index = find_marked(book, id, row.event.data);
    if (index == UINT32_MAX) {
        return;
    }
    struct timed_event *timer = &book->events[index];
    const struct timer_part *part = timer_book_part(book, index);
    if (!event_id_is_none(timer->id) || part->kind != PART_TIMER || part->name != added->target) {
        timer_book_complain(book, index, "is stored as %" PRIu64 ".%u, which nobody asked for",
                            id.counter, id.actor);
    }
    added->timer = index;
    timer->id = id;
    timer->due_ms = row.place.due_ms;
    check_due_time(book, index);
}

static void add_ending(struct timer_book *book, struct timer_ending ending)
{
    ending.at = book->world->schedule.now;
    book->endings =
        memory_grow(book->endings, &book->endings_capacity, book->endings_count + 1, sizeof ending);
    book->endings[book->endings_count++] = ending;
    world_trace(book->world, ending.is_firing ? "fired" : "cancelled",
                book->events[ending.timer].id.counter, ending.id.counter, ending.id.actor);
}

static void take_note(struct timer_book *book, struct event_id id, struct history_event *added,
                      const struct event *event)
{
    struct timer_note note;
    memory_must(timer_note_decode(event, &note) ? 0 : ERR_INVALID);
    if (note.kind == TIMER_FIRED) {
        added->kind = KIND_FIRED;
        book->last_fired = id;
        book->position_ms = MAX(book->position_ms, note.place.due_ms);
        return;
    }
    added->timer = timer_book_find(book, note.place.id);
    if (added->timer == UINT32_MAX) {
        world_violation(book->world, "timers", "event %" PRIu64 ".%u cancels an unknown timer",
                        id.counter, id.actor);
        return;
    }
    added->kind = KIND_CANCEL;
    add_ending(book, (struct timer_ending){.timer = added->timer, .id = id});
}

static bool names_timer(const struct event *event, struct event_id timer)
{
    struct bytes rest = event->attributes;
    size_t left = 0;
    memory_must(rest.length > 0 ? attributes_begin(&rest, &left) : 0);
    for (; left > 0; left--) {
        struct attribute attribute;
        struct event_id id;
        struct reason reason;
        memory_must(attributes_next(&rest, &attribute));
        if (bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_TIMER))) {
            return event_id_parse(attribute.value, &id, &reason) == 0 &&
                   event_id_compare(id, timer) == 0;
        }
    }
    return false;
}

// A firing that is under way survives an erasure. It began no earlier than its slot's timestamp.
static void check_not_erased(const struct timer_book *book, uint32_t index, uint64_t slot_ms)
{
    const struct world *world = book->world;
    const struct event_id id = book->events[index].id;
    const struct machine *leader = timer_book_leader(world);
    int64_t before_ms = (int64_t)(slot_ms - world->wall_ms - clock_errors(world).ahead_ms);
    const struct known_removal *erasure =
        leader ? removal_book_find_held(leader, id.actor, history_find(&world->history, id),
                                        before_ms * 1000000)
               : NULL;
    if (erasure) {
        timer_book_complain(book, index, "fires, although m%u held its erasure %" PRIu64 ".%u",
                            leader->index, erasure->id.counter, erasure->id.actor);
    }
}

static void take_firing(struct timer_book *book, struct event_id id, uint32_t index,
                        const struct history_event *added, const struct event *event)
{
    struct world *world = book->world;
    const struct timed_event *timer = &book->events[index];
    uint64_t now_ms = world_true_ms(world, world->schedule.now);
    if (event_id_is_none(timer->id) || !names_timer(event, timer->id) ||
        event_ttl_ms(event) != timer_book_part(book, index)->ttl_ms) {
        timer_book_complain(book, index, "fires as %" PRIu64 ".%u without its id or time to live",
                            id.counter, id.actor);
        return;
    }
    if (now_ms < timer->due_ms && may_trust_fast_clock(book, timer)) {
        exception_note(world, EXCEPTION_CLOCK_AHEAD);
    } else if (now_ms < timer->due_ms) {
        timer_book_complain(book, index, "fires %" PRIu64 " ms early", timer->due_ms - now_ms);
    }
    check_not_erased(book, index, added->timestamp_ms);
    add_ending(book, (struct timer_ending){.timer = index,
                                           .is_firing = true,
                                           .id = id,
                                           .number = event_number_or_0(id, event)});
    // check_timers decides whether a timer may fire again.
    world->history.produces[timer->produce].stored = 0;
}

void timer_book_take(struct timer_book *book, struct event_id id, struct history_event *added,
                     const struct event *event)
{
    if (added->kind == KIND_TIMER) {
        take_set(book, id, added, event);
    } else if (namespace_is_calendar(event->name)) {
        take_note(book, id, added, event);
    } else if (name_is_timed(added->name)) {
        uint32_t index = find_marked(book, id, event->data);
        if (index != UINT32_MAX && timer_book_part(book, index)->kind == PART_TIMER) {
            take_firing(book, id, index, added, event);
        } else if (index != UINT32_MAX) {
            book->events[index].id = id;
        }
    }
}
