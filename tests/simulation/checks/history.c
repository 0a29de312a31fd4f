// Strands grow at their ends, in the order in which their owners commit.
#include "tests/simulation/checks/history.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/cluster/member_event.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world.h"

const char *const HISTORY_NAMES[NAMES_COUNT] = {
    "/orders/eu/1", "/orders/eu/2", "/orders/us/1", "/orders/.us/2", "/users/1",    "/users/2",
    "/users/.",     "/metrics/cpu", "/.links/m",    "/log",          "plain-name",  "/a/b/c/d/e",
    "/orders/eu/n", "/users/n",     "/accounts/.7", "/orders/eu/t",  "/metrics/.t", "/users/t",
};

void history_init(struct history *history, struct world *world)
{
    *history = (struct history){.world = world};
}

void history_deinit(struct history *history)
{
    for (uint32_t i = 0; i < history->strands_count; i++) {
        if (history->strands[i]) {
            free(history->strands[i]->chunks);
            free(history->strands[i]->events);
            free(history->strands[i]);
        }
    }
    for (uint32_t i = 0; i < history->produces_count; i++) {
        for (uint32_t k = 0; k < history->produces[i].attempts_count; k++) {
            version_vector_deinit(&history->produces[i].attempts[k].causes);
        }
        free(history->produces[i].attempts);
        free(history->produces[i].names);
        version_vector_deinit(&history->produces[i].causes);
    }
    free(history->strands);
    free(history->produces);
    buffer_deinit(&history->scratch);
}

struct history_strand *history_strand(struct history *history, uint16_t actor)
{
    history->strands = memory_grow(history->strands, &history->strands_count, actor + 1U,
                                   sizeof *history->strands);
    if (!history->strands[actor]) {
        history->strands[actor] = memory_new(1, sizeof **history->strands);
    }
    return history->strands[actor];
}

const struct history_chunk *history_chunk_of(const struct history_strand *strand, uint32_t event)
{
    assert(event < strand->events_count);
    uint32_t chunk = strand->chunks_count - 1;
    while (strand->chunks[chunk].event_first > event) {
        chunk--;
    }
    return &strand->chunks[chunk];
}

static bool is_barrier_for(const struct history_event *later, const struct history_event *event)
{
    if (later->kind == KIND_DELETION) {
        return true;
    }
    return event->kind == KIND_TUNING ? later->tuned == event->tuned : later->kind == KIND_RESET;
}

static bool has_barrier(const struct history *history, const struct history_event *event)
{
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            const struct history_event *other = &strand->events[i];
            if (is_barrier_for(other, event) && other->subscription == event->subscription &&
                event_id_compare(other->generation, event->generation) > 0 &&
                (!strand->is_sealed || other->counter <= strand->seal)) {
                return true;
            }
        }
    }
    return false;
}

bool history_may_be_superseded(const struct history *history, const struct history_strand *strand,
                               uint32_t index)
{
    uint8_t kind = strand->events[index].kind;
    if (kind == KIND_CREATION || kind == KIND_RESET || kind == KIND_DELETION ||
        kind == KIND_TUNING) {
        return has_barrier(history, &strand->events[index]);
    }
    if (kind == KIND_TIMER || kind == KIND_CANCEL || kind == KIND_FIRED) {
        return timer_book_may_sweep(&history->world->timers, &strand->events[index]);
    }
    if (kind != KIND_CHECKPOINT && kind != KIND_REMOVAL) {
        return false;
    }
    for (uint32_t i = index + 1; i < strand->events_count; i++) {
        if (strand->events[i].kind == kind) {
            return true;
        }
    }
    return kind == KIND_CHECKPOINT && has_barrier(history, &strand->events[index]);
}

uint32_t history_chunk_at(const struct history_strand *strand, uint64_t last)
{
    uint32_t low = 0;
    uint32_t high = strand->chunks_count;
    if (high > 0 && strand->chunks[high - 1].last == last) {
        return high - 1;
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strand->chunks[middle].last < last) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    bool is_found = low < strand->chunks_count && strand->chunks[low].last == last;
    return is_found ? low : UINT32_MAX;
}

uint32_t history_event_above(const struct history_strand *strand, uint64_t counter)
{
    uint32_t low = 0;
    uint32_t high = strand->events_count;
    if (high == 0 || strand->events[high - 1].counter <= counter) {
        return high;
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strand->events[middle].counter <= counter) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

uint8_t history_name_of(struct bytes name)
{
    for (uint8_t i = 0; i < NAMES_COUNT; i++) {
        if (bytes_equal(name, bytes_of_text(HISTORY_NAMES[i]))) {
            return i;
        }
    }
    return NAME_SYSTEM;
}

// What a produce of a client says must be what its client sent, once, in order.
static void check_produce(struct history *history, const struct machine *writer,
                          const struct history_strand *strand, uint16_t actor,
                          const struct history_event *event)
{
    struct world *world = history->world;
    if (event->produce >= history->produces_count) {
        world_violation(world, "identity", "event %llu.%u carries produce %u, which nobody sent",
                        (unsigned long long)event->counter, actor, event->produce);
        return;
    }
    struct history_produce *produce = &history->produces[event->produce];
    if (event->place == 0 && produce->stored == 0) {
        produce->first = (struct event_id){.counter = event->counter, .actor = actor};
        produce->is_on_branch = strand->is_branch;
        produce->stored_ns = world->schedule.now.ns;
        if (produce->attempts_count > 0) {
            once_note_stored(world, event->produce, writer);
        }
    } else if (event->place == 0 && produce->attempts_count > 0) {
        once_judge_double(world, event->produce, writer);
    }
    bool fits = produce->is_judged == strand->is_series && produce->first.actor == actor &&
                produce->first.counter + event->place == event->counter &&
                produce->stored == event->place && event->place < produce->count &&
                produce_name_at(produce, event->place) == event->name;
    produce->stored++;
    if (!fits) {
        world_violation(world, "identity",
                        "event %u of produce %u (stored from %llu.%u on) is stored as %llu.%u",
                        event->place, event->produce, (unsigned long long)produce->first.counter,
                        produce->first.actor, (unsigned long long)event->counter, actor);
    } else if (produce->state == PRODUCE_REFUSED) {
        world_violation(world, "durability", "produce %u was refused, and stored as %llu.%u",
                        event->produce, (unsigned long long)event->counter, actor);
    }
}

struct event_id event_was(const struct event *event)
{
    struct event_id was = {0};
    struct attribute attribute;
    struct bytes rest = event->attributes;
    size_t left = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    // Parking puts the id before the event's own attributes, and a reissue puts it after them.
    bool is_parked = namespace_is_parked(event->name);
    for (; err == 0 && left > 0 && (!is_parked || was.actor == 0); left--) {
        err = attributes_next(&rest, &attribute);
        if (err == 0 && bytes_equal(attribute.key, bytes_of_text("was")) &&
            attribute.value.length == EVENT_ID_KEY_LENGTH) {
            was = event_id_decode_key(attribute.value.data);
        }
    }
    return was;
}

struct history_event history_event_read(const struct event *event, uint64_t counter)
{
    struct history_event read = {.counter = counter,
                                 .produce = UINT32_MAX,
                                 .operation = UINT32_MAX,
                                 .name = history_name_of(event->name),
                                 .was = event_was(event)};
    if (read.name != NAME_SYSTEM && event->data.length >= EVENT_MARK_LENGTH) {
        read.produce = (uint32_t)load_be64(event->data.data);
        read.place = (uint16_t)load_be32(event->data.data + 8);
    }
    if (read.name != NAME_SYSTEM && event->data.length == OPERATION_DATA_LENGTH) {
        read.operation = load_be32(event->data.data + EVENT_MARK_LENGTH);
        (void)event_number_of(event, &read.number);
    }
    return read;
}

// Nobody takes anything of its strand behind that end; the highest of several counts. Only with a
// backup may a node have more, or as a newcomer that has what the voters lost.
static void take_retired(struct history *history, struct event_id id, const struct event *event)
{
    struct member_event member;
    if (bytes_equal(event->name, bytes_of_text(MEMBERS_NAMESPACE)) &&
        member_event_decode(event->data, &member) == 0 && member.kind == MEMBER_RETIRED) {
        struct history_strand *strand = history_strand(history, member.actor);
        enum scenario_kind scenario = history->world->options.scenario;
        strand->is_retired = true;
        strand->is_forced |= member.is_forced;
        strand->seal = member.seal > strand->seal ? member.seal : strand->seal;
        strand->is_sealed = scenario == SCENARIO_REPLACE || scenario == SCENARIO_ANEW ||
                            scenario == SCENARIO_FORCED || scenario == SCENARIO_AHEAD ||
                            series_book_is_torn_off(&history->world->series, member.actor);
        assert(strand->seals_count < HISTORY_SEALS_MAX);
        strand->seals[strand->seals_count++] = (struct history_seal){id, member.seal};
        world_trace(history->world, "retired", member.actor, member.seal, 0);
    }
}

bool history_is_lost(const struct history *history, struct event_id id)
{
    const struct history_event *event = history_find(history, id);
    const struct history_strand *strand = event ? history->strands[id.actor] : NULL;
    return event && history_chunk_of(strand, (uint32_t)(event - strand->events))->is_lost;
}

uint64_t history_seal_in(const struct history *history, uint16_t actor,
                         const struct version_vector *held)
{
    const struct history_strand *strand =
        actor < history->strands_count ? history->strands[actor] : NULL;
    uint64_t seal = COUNTER_MAX;
    for (uint32_t i = 0; strand && i < strand->seals_count; i++) {
        const struct history_seal *known = &strand->seals[i];
        if (version_vector_covers(held, known->id) && !history_is_lost(history, known->id) &&
            (seal == COUNTER_MAX || known->seal > seal)) {
            seal = known->seal;
        }
    }
    return seal;
}

struct history_event *history_find(const struct history *history, struct event_id id)
{
    struct history_strand *strand =
        id.actor < history->strands_count ? history->strands[id.actor] : NULL;
    uint32_t index = strand && id.counter > 0 ? history_event_above(strand, id.counter - 1) : 0;
    bool is_found =
        strand && index < strand->events_count && strand->events[index].counter == id.counter;
    return is_found ? &strand->events[index] : NULL;
}

struct instant history_stored_at(const struct history *history, struct event_id id)
{
    const struct history_strand *strand = history->strands[id.actor];
    return history_chunk_of(strand, history_event_above(strand, id.counter - 1))->first_at;
}

// An event of a branch has an id that another one has in the history: check_rescue.c.
static void take_again(struct history *history, const struct history_event *again, uint16_t actor)
{
    struct history_event *old = history_find(history, again->was);
    if (!old || old->produce != again->produce || old->place != again->place) {
        return;
    }
    if (old->now.actor != 0 && check_rescue_were_apart(history->world, old->now.actor, actor)) {
        exception_note(history->world, EXCEPTION_STORED_APART);
        return;
    }
    if (old->now.actor != 0) {
        world_violation(history->world, "identity",
                        "event %llu.%u is issued again as %llu.%u and as %llu.%u",
                        (unsigned long long)old->counter, again->was.actor,
                        (unsigned long long)old->now.counter, old->now.actor,
                        (unsigned long long)again->counter, actor);
    }
    old->now = (struct event_id){.counter = again->counter, .actor = actor};
}

bool history_lives_on(const struct history_strand *strand, uint64_t above, uint64_t last)
{
    bool lives_on = strand->is_sealed && above >= strand->seal;
    for (uint32_t i = history_event_above(strand, above);
         lives_on && i < strand->events_count && strand->events[i].counter <= last; i++) {
        lives_on = strand->events[i].name == NAME_SYSTEM || strand->events[i].now.actor != 0 ||
                   strand->events[i].removed_ns > 0;
    }
    return lives_on;
}

struct event_id history_id_now(const struct history *history, struct event_id id)
{
    const struct history_event *event = history_find(history, id);
    while (event && event->now.actor != 0) {
        id = event->now;
        event = history_find(history, id);
    }
    return id;
}

// Nodes show their logs only up to the end of a slot (observer.c), so that must end a transaction.
static void check_slot_end(struct history *history, const struct history_strand *strand,
                           uint16_t actor)
{
    uint32_t count = strand->events_count;
    while (count > 0 && strand->events[count - 1].name == NAME_SYSTEM) {
        count--;
    }
    const struct history_event *last = count > 0 ? &strand->events[count - 1] : NULL;
    if (last && last->produce < history->produces_count &&
        last->place + 1U != history->produces[last->produce].count) {
        world_violation(history->world, "atomic",
                        "a slot ends with event %llu.%u, which is only event %u of the %u of "
                        "produce %u",
                        (unsigned long long)last->counter, actor, last->place + 1U,
                        history->produces[last->produce].count, last->produce);
    }
}

void history_add_chunk(struct history *history, const struct machine *writer,
                       struct history_strand *strand, const struct chunk_header *header,
                       struct bytes chunk)
{
    struct bytes body;
    if (chunk_body(header, chunk, &history->scratch, &body) != 0) {
        world_violation(history->world, "identity", "a commit made a chunk that cannot be read");
        return;
    }
    strand->chunks = memory_grow(strand->chunks, &strand->chunks_capacity, strand->chunks_count + 1,
                                 sizeof *strand->chunks);
    strand->chunks[strand->chunks_count++] = (struct history_chunk){
        .first = header->first,
        .last = chunk_last(header),
        .hash = chunk_hash(chunk.data),
        .event_first = strand->events_count,
        .is_complete = header->open == 0,
        .first_at = history->world->schedule.now,
    };
    strand->events = memory_grow(strand->events, &strand->events_capacity,
                                 strand->events_count + header->count, sizeof *strand->events);
    for (uint16_t i = 0; i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        struct history_event *added = &strand->events[strand->events_count++];
        *added = history_event_read(&event, header->first + i);
        added->timestamp_ms = header->timestamp_ms;
        removal_book_take(&history->world->removals, writer, strand, header->actor, &event);
        struct event_id id = {.counter = added->counter, .actor = header->actor};
        if (added->was.actor == 0) {
            timer_book_take(&history->world->timers, id, added, &event);
        }
        if (added->name != NAME_SYSTEM && added->was.actor == 0) {
            check_produce(history, writer, strand, header->actor, added);
        } else if (added->name == NAME_SYSTEM && !strand->is_branch) {
            ledgers_take_event(writer, id, strand->chunks_count - 1, &event);
            access_book_take(history->world->access, id, strand->chunks_count - 1, &event);
            take_retired(history, id, &event);
            series_book_take(&history->world->series, id, &event);
        } else if (!strand->is_branch) {
            take_again(history, added, header->actor);
        }
    }
    history->events += header->count;
    if (strand->is_series && header->open == 0) {
        check_slot_end(history, strand, header->actor);
    }
}

void history_lose_chunk(struct history_strand *strand, uint32_t chunk)
{
    uint32_t end = chunk + 1 < strand->chunks_count ? strand->chunks[chunk + 1].event_first
                                                    : strand->events_count;
    strand->chunks[chunk].is_lost = true;
    for (uint32_t i = strand->chunks[chunk].event_first; i < end; i++) {
        strand->events[i].name = NAME_SYSTEM;
    }
}

void history_lose_rest(struct history *history, uint16_t actor, uint32_t chunks)
{
    struct history_strand *strand = history_strand(history, actor);
    for (uint32_t i = chunks; i < strand->chunks_count; i++) {
        uint64_t last = strand->chunks[i].last;
        history_lose_chunk(strand, i);
        history->lost_counter = last > history->lost_counter ? last : history->lost_counter;
    }
}

uint32_t history_new_produce(struct history *history, unsigned machine, uint32_t life, uint8_t name,
                             uint32_t count)
{
    history->produces = memory_grow(history->produces, &history->produces_capacity,
                                    history->produces_count + 1, sizeof *history->produces);
    history->produces[history->produces_count] = (struct history_produce){
        .count = count,
        .machine = (uint16_t)machine,
        .life = life,
        .name = name,
        .disk_life = history->world->machines[machine]->disk_life,
        .lost_disks = machines_lost_disks(history->world),
    };
    causes_note_sent(history->world, &history->produces[history->produces_count]);
    return history->produces_count++;
}
