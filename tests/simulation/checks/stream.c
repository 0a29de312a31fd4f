// Positions are indices into the strands as their owners made them: no node is asked.
#include "tests/simulation/checks/stream.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "proto/model/removal/gone_notice.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/clients/http_gateway.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"

static uint32_t *position_of(struct stream *stream, uint16_t actor)
{
    stream->positions = memory_grow(stream->positions, &stream->positions_capacity, actor + 1U,
                                    sizeof *stream->positions);
    return &stream->positions[actor];
}

uint32_t start_first(const struct request_start *start, const struct version_vector *cursor,
                     const struct history_strand *strand, uint16_t actor)
{
    struct event_id id = start->id;
    uint32_t first = 0;
    if (start->kind == START_AT_ID) {
        return history_event_above(strand, actor < id.actor ? id.counter : id.counter - 1);
    }
    if (start->kind == START_AT_AFTER_ID) {
        return history_event_above(strand, actor <= id.actor ? id.counter : id.counter - 1);
    }
    if (start->kind == START_AT_CURSOR) {
        return history_event_above(strand, version_vector_get(cursor, actor));
    }
    while (start->kind == START_AT_TIME && first < strand->events_count &&
           strand->events[first].timestamp_ms < start->time_ms) {
        first++;
    }
    return first;
}

bool start_sees_event(struct machine *machine, uint32_t life, uint16_t actor, uint32_t index)
{
    const struct history *history = &machine->world->history;
    const struct history_strand *strand = history->strands[actor];
    if (!history_chunk_of(strand, index)->is_lost &&
        !history_may_be_superseded(history, strand, index)) {
        return true;
    }
    if (!machine->is_up || machine->life != life) {
        return false;
    }
    struct chunk_place place;
    uint64_t counter = strand->events[index].counter;
    int result = strand_place_of(machine->store, actor, counter, &place);
    if (result == ERR_IO) { // a fault that was meant for the machine
        result = strand_place_of(machine->store, actor, counter, &place);
    }
    return result == 0 && !place.record.is_hollow && !place.record.is_empty;
}

void stream_deinit(struct stream *stream)
{
    free(stream->positions);
    stream->positions = NULL;
    stream->positions_capacity = 0;
    free(stream->dues);
    stream->dues = NULL;
    stream->dues_capacity = 0;
    reader_place_deinit(&stream->place);
    version_vector_deinit(&stream->held_when_asked);
    version_vector_deinit(&stream->since_safe);
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        version_vector_deinit(&stream->told[name]);
    }
}

void stream_start_over(struct stream *stream)
{
    stream_deinit(stream);
    stream->fresh_ns = 0;
    stream->checked_produce = 0;
    stream->may_begin_again = false;
    stream->has_bare_cursor = false;
    stream->last = stream->last_of_series = (struct event_id){0};
}

void stream_pass(struct stream *stream, const struct version_vector *vector)
{
    memory_must(version_vector_merge(&stream->place.passed, vector));
    for (uint32_t i = 0; i < vector->count; i++) {
        uint16_t actor = vector->entries[i].actor;
        uint32_t *position = position_of(stream, actor);
        uint32_t index = history_event_above(history_strand(&stream->world->history, actor),
                                             vector->entries[i].counter);
        *position = index > *position ? index : *position;
    }
}

void stream_take_notice(struct stream *stream, const struct gone_notice *notice)
{
    struct version_vector up_to = {0};
    struct bytes rest = notice->up_to;
    uint32_t names = names_of_notice(notice->names);
    memory_must(version_vector_decode(&rest, &up_to));
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        if ((names >> name & 1) || (notice->flags & GONE_SEVERAL)) {
            memory_must(version_vector_merge(&stream->told[name], &up_to));
        }
    }
    version_vector_deinit(&up_to);
}

static bool may_be_left_out(const struct stream *stream, uint16_t actor,
                            const struct history_event *event)
{
    if (!wanted_has(stream->wanted, event)) {
        return true;
    }
    return event->removed_ns > 0 &&
           (event->removed_ns <= stream->fresh_ns || stream->may_begin_again ||
            event->counter <= version_vector_get(&stream->told[event->name], actor));
}

// Passes the removed events that may be left out before the one that has come.
static void pass_removed(struct stream *stream, struct event_id id)
{
    const struct history_event *next;
    while ((next = stream_next(stream, id.actor)) && next->counter < id.counter &&
           may_be_left_out(stream, id.actor, next)) {
        if (next->removed_ns > stream->fresh_ns) {
            world_note(stream->world, RARE_GONE_PASSED);
        }
        (*position_of(stream, id.actor))++;
    }
}

const struct history_event *stream_next(struct stream *stream, uint16_t actor)
{
    const struct history_strand *strand = history_strand(&stream->world->history, actor);
    uint32_t *position = position_of(stream, actor);
    while (*position < strand->events_count &&
           !wanted_has(stream->wanted, &strand->events[*position])) {
        (*position)++;
    }
    return *position == strand->events_count ? NULL : &strand->events[*position];
}

const struct history_event *stream_due(struct stream *stream, uint16_t actor)
{
    const struct history_strand *strand = history_strand(&stream->world->history, actor);
    (void)stream_next(stream, actor);
    stream->dues =
        memory_grow(stream->dues, &stream->dues_capacity, actor + 1U, sizeof *stream->dues);
    uint32_t *due = &stream->dues[actor];
    *due = *due > stream->positions[actor] ? *due : stream->positions[actor];
    while (*due < strand->events_count && may_be_left_out(stream, actor, &strand->events[*due])) {
        (*due)++;
    }
    if (*due >= strand->events_count || machines_have_lost(stream->world, actor, *due)) {
        return NULL;
    }
    return &strand->events[*due];
}

// Whether the event lies after a forced seal that the reader's node lacked when it was asked.
static bool is_after_unknown_seal(const struct stream *stream, struct event_id id)
{
    struct history *history = &stream->world->history;
    const struct history_strand *strand = history_strand(history, id.actor);
    return strand->is_forced && id.counter > strand->seal &&
           history_seal_in(history, id.actor, &stream->held_when_asked) == COUNTER_MAX;
}

static void check_stable(struct stream *stream, struct event_id id)
{
    struct world *world = stream->world;
    struct history *history = &world->history;
    if (event_id_compare(id, stream->last) < 0 && stream->has_bare_cursor &&
        is_after_unknown_seal(stream, id)) {
        exception_note(world, EXCEPTION_SEAL_UNKNOWN);
        return;
    }
    if (event_id_compare(id, stream->last) <= 0) {
        world_violation(world, "order",
                        "%s at m%u, in stable order, gets event %" PRIu64 ".%u after %" PRIu64
                        ".%u",
                        stream->who, stream->machine, id.counter, id.actor, stream->last.counter,
                        stream->last.actor);
    }
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_event *next =
            history->strands[actor] ? stream_due(stream, (uint16_t)actor) : NULL;
        struct event_id other = {.counter = next ? next->counter : 0, .actor = (uint16_t)actor};
        if (next && event_id_compare(other, id) < 0) {
            world_violation(world, "order",
                            "%s at m%u, in stable order, gets event %" PRIu64 ".%u before %" PRIu64
                            ".%u, which it wants too",
                            stream->who, stream->machine, id.counter, id.actor, other.counter,
                            other.actor);
        }
    }
    stream->last = id;
    struct event_id highest = {.counter = history->stable_counter, .actor = history->stable_actor};
    if (event_id_compare(id, highest) > 0) {
        history->stable_counter = id.counter;
        history->stable_actor = id.actor;
    }
}

// Returns the first event of the strand up to `last` that the reader is still to get, or NULL. The
// notice of a removed event may come after its effects.
static const struct history_event *find_awaited(struct stream *stream, struct version_entry last)
{
    const struct history_strand *strand = stream->world->history.strands[last.actor];
    const struct history_event *event = stream_due(stream, last.actor);
    for (; event && event < strand->events + strand->events_count && event->counter <= last.counter;
         event++) {
        if (event->removed_ns == 0 && wanted_has(stream->wanted, event)) {
            uint32_t index = (uint32_t)(event - strand->events);
            return machines_have_lost(stream->world, last.actor, index) ? NULL : event;
        }
    }
    return NULL;
}

static void check_causes(struct stream *stream, struct event_id id,
                         const struct history_event *event)
{
    causes_note_shown(stream->world, stream->machine, id, stream->asked_ns);
    if (stream->checked_produce == event->produce + 1) {
        return;
    }
    stream->checked_produce = event->produce + 1;
    const struct version_vector *causes = causes_of(stream->world, event);
    for (uint32_t i = 0; i < causes->count; i++) {
        const struct history_event *awaited = find_awaited(stream, causes->entries[i]);
        if (!awaited) {
            continue;
        }
        const struct event_id cause = {.counter = awaited->counter,
                                       .actor = causes->entries[i].actor};
        if (!stream->end || version_vector_covers(stream->end, cause)) {
            causes_judge_reversal(stream->world, stream->machine, stream->who, id, cause);
        }
    }
}

void stream_end_fresh_start(struct stream *stream)
{
    if (stream->may_begin_again) {
        stream->fresh_ns = stream->world->schedule.now.ns;
        stream->may_begin_again = false;
    }
}

void stream_take(struct stream *stream, const struct received_event *event)
{
    struct world *world = stream->world;
    stream_end_fresh_start(stream);
    memory_must(version_vector_raise(&stream->place.passed, event->id.actor, event->id.counter));
    memory_must(version_vector_raise(&stream->since_safe, event->id.actor, event->id.counter));
    pass_removed(stream, event->id);
    const struct history_event *next = stream_next(stream, event->id.actor);
    char wanted[200];
    if (!next || event->id.counter < next->counter) {
        wanted_describe(stream->wanted, wanted, sizeof wanted);
        world_violation(world, "subscription",
                        "%s at m%u gets event %" PRIu64 ".%u (%.*s), which it has had, did not ask "
                        "for, or nobody issued; it wants %s",
                        stream->who, stream->machine, event->id.counter, event->id.actor,
                        (int)event->fields.name.length, (const char *)event->fields.name.data,
                        wanted);
    } else if (event->id.counter > next->counter) {
        wanted_describe(stream->wanted, wanted, sizeof wanted);
        world_violation(world, "subscription",
                        "%s at m%u misses event %" PRIu64 ".%u (%s%s): it gets %" PRIu64
                        ".%u, a later one of the same actor; it wants %s",
                        stream->who, stream->machine, next->counter, event->id.actor,
                        HISTORY_NAMES[next->name],
                        next->removed_ns > 0 ? ", removed without a notice" : "", event->id.counter,
                        event->id.actor, wanted);
    } else if (!event_is_known(next, event->timestamp_ms, &event->fields)) {
        world_violation(world, "identity",
                        "%s at m%u gets another event as %" PRIu64 ".%u than was issued",
                        stream->who, stream->machine, event->id.counter, event->id.actor);
    } else {
        const struct serving serving = {.machine = stream->machine,
                                        .host = stream->machine,
                                        .asked_ns = stream->asked_ns,
                                        .waited_ns =
                                            http_gateway_waited_ns(stream->http, event->id),
                                        .is_held_up = stream->is_held_up,
                                        .who = stream->who};
        removal_book_check_served(world, &serving, event->id.actor, next);
        (*position_of(stream, event->id.actor))++;
        if (history_strand(&world->history, event->id.actor)->is_series) {
            stream->last_of_series = event->id;
        }
        if (world_is_told(world)) {
            narrate_events(world, event->id, event->id.counter, "comes to %s at m%u", stream->who,
                           stream->machine);
        }
        if (stream->is_stable) {
            check_stable(stream, event->id);
        }
        check_causes(stream, event->id, next);
    }
}

void stream_check_end(struct stream *stream)
{
    struct event_id id = stream->last_of_series;
    const struct history_event *last = history_find(&stream->world->history, id);
    const struct history_event *due = last ? stream_due(stream, id.actor) : NULL;
    if (due && due->produce == last->produce) {
        world_violation(stream->world, "atomic",
                        "%s at m%u ends with event %" PRIu64 ".%u, without event %" PRIu64
                        ".%u of the same produce or transaction",
                        stream->who, stream->machine, id.counter, id.actor, due->counter, id.actor);
    }
}

// Whether a chunk between two events of one produce, or the chunk of the later one, was given up. A
// node's log may end right before such a chunk.
static bool is_cut_between(struct world *world, uint16_t actor, const struct history_event *earlier,
                           const struct history_event *later)
{
    const struct history_strand *strand = history_strand(&world->history, actor);
    for (const struct history_event *event = earlier + 1; event <= later; event++) {
        if (history_chunk_of(strand, (uint32_t)(event - strand->events))->is_lost) {
            exception_note(world, EXCEPTION_PRODUCE_CUT);
            return true;
        }
    }
    return false;
}

void stream_check_safe(struct stream *stream)
{
    for (uint32_t i = 0; i < stream->since_safe.count; i++) {
        const struct version_entry *entry = &stream->since_safe.entries[i];
        const struct event_id id = {.counter = entry->counter, .actor = entry->actor};
        const struct history_event *last = history_find(&stream->world->history, id);
        const struct history_event *due = last ? stream_due(stream, id.actor) : NULL;
        // A produce that was sent again may be stored twice, with different first counters.
        if (due && due->produce == last->produce &&
            due->counter - due->place == last->counter - last->place &&
            !is_cut_between(stream->world, id.actor, last, due)) {
            world_violation(stream->world, "atomic",
                            "%s at m%u gets a safe point between the events %" PRIu64
                            ".%u and %" PRIu64 ".%u of one produce or transaction",
                            stream->who, stream->machine, id.counter, id.actor, due->counter,
                            id.actor);
        }
    }
    version_vector_clear(&stream->since_safe);
}

void stream_check_cursor(struct stream *stream, const struct version_vector *cursor)
{
    memory_must(version_vector_merge(&stream->place.passed, cursor));
    for (uint32_t i = 0; i < cursor->count; i++) {
        struct version_entry entry = cursor->entries[i];
        const struct history_event *next = stream_due(stream, entry.actor);
        if (next && next->counter <= entry.counter) {
            world_violation(stream->world, "subscription",
                            "the cursor of %s at m%u covers event %" PRIu64
                            ".%u, which did not come%s",
                            stream->who, stream->machine, next->counter, entry.actor,
                            next->removed_ns > 0 ? ", and was removed without a notice" : "");
        }
    }
}

bool stream_has_all(struct stream *stream, const struct version_vector *vector,
                    struct event_id *what_out)
{
    struct history *history = &stream->world->history;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_event *next =
            history->strands[actor] ? stream_due(stream, (uint16_t)actor) : NULL;
        if (next && (!vector || next->counter <= version_vector_get(vector, (uint16_t)actor))) {
            *what_out = (struct event_id){.counter = next->counter, .actor = (uint16_t)actor};
            return false;
        }
    }
    return true;
}
