// What was written about a subscription, and who holds it since when. What it amounts to is found
// again from all of it each time, by the rules of docs/internals/groups.md as they stand there.
#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/events/event.h"
#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/groups_state.h"
#include "tests/simulation/checks/check_dots.h"
#include "tests/simulation/checks/check_group_notices.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/checks/stream.h"
#include "tests/simulation/clients/lease_worker.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define UNREAD_NS INT64_MAX       // its copy was damaged when the node started
#define SWEPT_NS (INT64_MAX - 1)  // a hole came in its place
#define SEALED_NS (INT64_MAX - 2) // it lies after a seal that the node knows

static struct ledger *ledger_of(struct world *world, struct bytes space, const char *prefix)
{
    size_t length = strlen(prefix);
    if (space.length <= length || memcmp(space.data, prefix, length) != 0) {
        return NULL;
    }
    return ledger_named(world, bytes_of(space.data + length, space.length - length));
}

struct ledger *ledger_named(struct world *world, struct bytes name)
{
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        if (bytes_equal(name, bytes_of_text(world->ledgers[i]->name))) {
            return world->ledgers[i];
        }
    }
    return NULL;
}

static void read_position(struct ledger_record *record, const struct subscription_event *event)
{
    struct bytes rest = event->kind == SUBSCRIPTION_CHECKPOINT ? event->position : event->start;
    if (event->kind == SUBSCRIPTION_CHECKPOINT) {
        memory_must(position_decode(&rest, &record->position));
    } else if (event->kind != SUBSCRIPTION_DELETED) {
        memory_must(version_vector_decode(&rest, &record->position.vector));
    }
}

static bool is_owed(const struct ledger *ledger, const struct history_event *event)
{
    return ledger_matches(ledger, event) && event->removed_ns == 0;
}

// After a clock went back, a start at a time includes an older event only if the writer still has
// an earlier event of that strand which reaches the time.
static bool is_after_start(const struct ledger *ledger, uint16_t writer, uint16_t actor,
                           uint32_t index)
{
    const struct world *world = ledger->world;
    const struct history_event *events = world->history.strands[actor]->events;
    struct machine *machine = NULL;
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine = world->machines[i]->identity.actor == writer ? world->machines[i] : machine;
    }
    if (ledger->start.kind != START_AT_TIME || !machine) {
        return true;
    }
    for (uint32_t i = 0; i <= index; i++) {
        if (events[i].removed_ns == 0 && events[i].timestamp_ms >= ledger->start.time_ms &&
            start_sees_event(machine, machine->life, actor, i)) {
            return true;
        }
    }
    return false;
}

// A start is resolved once, by the node that was asked: it passes over nothing that is to come.
static void judge_start(struct ledger *ledger, const struct ledger_record *created)
{
    const struct history *history = &ledger->world->history;
    for (uint32_t actor = 1; actor < history->strands_count && ledger->start.kind != START_END;
         actor++) {
        const struct history_strand *strand = history->strands[actor];
        uint64_t passed = version_vector_get(&created->position.vector, (uint16_t)actor);
        uint32_t first =
            strand ? start_first(&ledger->start, NULL, strand, (uint16_t)actor) : UINT32_MAX;
        while (strand && first < strand->events_count && strand->events[first].counter <= passed) {
            if (is_owed(ledger, &strand->events[first]) &&
                is_after_start(ledger, created->id.actor, (uint16_t)actor, first)) {
                world_violation(ledger->world, "start",
                                "%s is created with a start behind event %" PRIu64
                                ".%u, which it should begin with",
                                ledger->name, strand->events[first].counter, actor);
                return;
            }
            first++;
        }
    }
}

static void take_tail(struct ledger *ledger, struct bytes tail)
{
    struct tail_head head;
    struct bytes runs;
    struct recorded_run run;
    if (!tail_open(tail, &head, &runs)) {
        return;
    }
    while (tail_next(&runs, &run)) {
        for (uint16_t i = 0; i < run.count && run.failures > 0; i++) {
            struct ledger_place place;
            if (ledger_find(ledger, (struct event_id){run.first.counter + i, run.first.actor},
                            &place)) {
                uint32_t *most = &ledger_item(ledger, place)->recorded_attempts;
                *most = run.attempts > *most ? run.attempts : *most;
            }
        }
    }
}

static void take_record(struct ledger *ledger, const struct machine *writer, struct event_id id,
                        uint32_t chunk, struct bytes data)
{
    struct world *world = ledger->world;
    struct subscription_event event;
    if (subscription_event_decode(data, &event) != 0) {
        world_violation(world, "groups", "event %" PRIu64 ".%u about %s cannot be read", id.counter,
                        id.actor, ledger->name);
        return;
    }
    if (memmem(data.data, data.length, LEDGER_REASON, strlen(LEDGER_REASON))) {
        world_violation(world, "erased",
                        "event %" PRIu64
                        ".%u about %s has a nack's reason, which no erasure reaches",
                        id.counter, id.actor, ledger->name);
    }
    if (event.kind == SUBSCRIPTION_TUNED) {
        return; // it excuses nothing that a consumer sees
    }
    if (event.kind == SUBSCRIPTION_CREATED || event.kind == SUBSCRIPTION_RESET) {
        dots_check_definition(ledger, writer, &event.definition);
    }
    bool is_checkpoint = event.kind == SUBSCRIPTION_CHECKPOINT;
    struct ledger_records *records = is_checkpoint ? &ledger->checkpoints : &ledger->changes;
    records->items =
        memory_grow(records->items, &records->capacity, records->count + 1, sizeof *records->items);
    struct ledger_record *record = &records->items[records->count++];
    *record = (struct ledger_record){
        .id = id,
        .kind = event.kind,
        .generation = event.generation,
        .chunk = chunk,
        .at_ns = world->schedule.now.ns,
    };
    read_position(record, &event);
    world_trace(world, "about a group", ledger->index, event.kind, id.counter);
    if (is_checkpoint) {
        take_tail(ledger, event.tail);
        ledger_judge_checkpoint(ledger, record);
        group_notices_take_checkpoint(ledger, record);
    } else if (event.kind == SUBSCRIPTION_CREATED) {
        judge_start(ledger, record);
    }
}

// The last old id of a new parked copy is the original's id, or else the original's own old id. A
// copy that is stored again has one more after these, and was judged before.
static bool is_stored_again(struct ledger *ledger, struct event_id original, struct event_id last)
{
    struct ledger_place place;
    if (!ledger_find(ledger, original, &place) || ledger_item(ledger, place)->parked_ns == 0) {
        return false;
    }
    const struct history_strand *strand = history_strand(&ledger->world->history, place.actor);
    return event_id_compare(last, original) != 0 &&
           event_id_compare(last, strand->events[place.index].was) != 0;
}

static void take_parked(struct ledger *ledger, struct event_id id, const struct event *event)
{
    struct bytes attempts = {0};
    struct bytes rest = event->attributes;
    size_t left = 0;
    struct event_id last_old_id = {0};
    memory_must(attributes_begin(&rest, &left));
    for (; left > 0; left--) {
        struct attribute attribute;
        memory_must(attributes_next(&rest, &attribute));
        if (bytes_equal(attribute.key, bytes_of_text("attempts"))) {
            attempts = attribute.value;
        }
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_WAS)) &&
            attribute.value.length == EVENT_ID_KEY_LENGTH) {
            last_old_id = event_id_decode_key(attribute.value.data);
        }
    }
    if (!is_stored_again(ledger, event_was(event), last_old_id)) {
        ledger_judge_parked(ledger, id, event_was(event), attempts);
    }
}

void ledgers_take_event(const struct machine *writer, struct event_id id, uint32_t chunk,
                        const struct event *event)
{
    struct world *world = writer->world;
    struct ledger *about = ledger_of(world, event->name, SUBSCRIPTIONS_NAMESPACE);
    struct ledger *parked = ledger_of(world, event->name, PARKED_NAMESPACE);
    if (about) {
        take_record(about, writer, id, chunk, event->data);
    } else if (parked) {
        take_parked(parked, id, event);
    }
}

static bool note_held(struct ledger_records *records, unsigned machine, uint16_t actor,
                      uint32_t chunk, int64_t now_ns)
{
    bool is_any = false;
    for (uint32_t i = records->count; i > 0; i--) {
        struct ledger_record *record = &records->items[i - 1];
        if (record->id.actor == actor && record->chunk <= chunk) {
            if (record->chunk < chunk) {
                break; // strands grow in order
            }
            record->held_ns[machine] = now_ns;
            is_any = true;
        }
    }
    return is_any;
}

void ledgers_hold(struct world *world, unsigned machine, uint16_t actor, uint32_t chunk)
{
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        struct ledger *ledger = world->ledgers[i];
        int64_t now_ns = world->schedule.now.ns;
        note_held(&ledger->checkpoints, machine, actor, chunk, now_ns);
        if (note_held(&ledger->changes, machine, actor, chunk, now_ns)) {
            ledger->views[machine].changed_ns = now_ns;
            ledger->views[machine].epoch = ++ledger->epoch;
        }
    }
}

void ledgers_miss(struct world *world, unsigned machine, uint16_t actor, uint32_t chunk)
{
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        note_held(&world->ledgers[i]->checkpoints, machine, actor, chunk, SWEPT_NS);
        note_held(&world->ledgers[i]->changes, machine, actor, chunk, SWEPT_NS);
    }
}

// --- Seals -------------------------------------------------------------------------------------

bool ledger_knows_seal_before(const struct machine *machine, struct event_id id)
{
    const struct replica *replica = machine->service->cluster->replica;
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        if (member.actor == id.actor) {
            return member.state == MEMBER_GONE && member.seal < id.counter;
        }
    }
    return false;
}

static void look_for_seals(struct ledger *ledger, const struct machine *machine)
{
    struct world *world = machine->world;
    for (uint32_t k = 0; k < ledger->changes.count; k++) {
        struct ledger_record *record = &ledger->changes.items[k];
        int64_t *held_ns = &record->held_ns[machine->index];
        if (*held_ns > 0 && *held_ns != SEALED_NS &&
            world->history.strands[record->id.actor]->is_retired &&
            ledger_knows_seal_before(machine, record->id)) {
            if (record == ledger_generation(ledger, machine->index, INT64_MAX)) {
                ledger->views[machine->index].sealed_ns = world->schedule.now.ns;
            }
            *held_ns = SEALED_NS;
            ledger->views[machine->index].changed_ns = world->schedule.now.ns;
            ledger->views[machine->index].epoch = ++ledger->epoch;
        }
    }
}

// --- Turns -------------------------------------------------------------------------------------

static void look_for_lag(struct ledger_view *view, const struct machine *machine)
{
    int64_t now_ns = machine->world->schedule.now.ns;
    if (view->unread_ns > 0 && now_ns > view->unread_ns + LEDGER_KNOWN_NS) {
        view->lagged_ns = now_ns;
    }
    if (cluster_has_all_news(machine->service->cluster)) {
        view->unread_ns = 0;
    } else if (view->unread_ns == 0) {
        view->unread_ns = now_ns;
    }
}

static void look_for_closing(struct ledger *ledger, const struct machine *machine)
{
    struct ledger_view *view = &ledger->views[machine->index];
    if (view->closes_ns > 0 && machine->world->schedule.now.ns >= view->closes_ns) {
        const struct durable *durable =
            durable_find(machine->service->cluster->groups, bytes_of_text(ledger->name));
        view->has_closed |= durable && !durable->hosting;
    }
}

void ledgers_observe_turn(const struct machine *machine)
{
    for (unsigned i = 0; i < machine->world->ledgers_count && !machine->is_trial; i++) {
        struct ledger *ledger = machine->world->ledgers[i];
        look_for_seals(ledger, machine);
        look_for_lag(&ledger->views[machine->index], machine);
        look_for_closing(ledger, machine);
        group_notices_observe_turn(ledger, machine);
        for (unsigned k = 0; k < ledger->workers_count; k++) {
            lease_worker_observe_turn(ledger->workers[k], machine);
        }
    }
}

// --- Damage ------------------------------------------------------------------------------------

// Returns UNREAD_NS or SWEPT_NS if the machine cannot read the record from its disk, and else 0.
static int64_t find_absence(struct machine *machine, const struct ledger_record *record)
{
    const struct history_strand *strand =
        history_strand(&machine->world->history, record->id.actor);
    const struct event_id first = {strand->chunks[record->chunk].first, record->id.actor};
    struct buffer chunk = {0};
    struct chunk_header header;
    int64_t absence = UNREAD_NS;
    if (check_read_chunk(machine, first, &chunk) == 0) {
        chunk_header_load(chunk.data, &header);
        bool is_hole =
            chunk_is_empty(&header) || (header.gone >> (record->id.counter - first.counter) & 1);
        absence = is_hole ? SWEPT_NS : 0;
    }
    buffer_deinit(&chunk);
    return absence;
}

// The sweep may have dropped a record for a later one, which the damage has taken since.
static void pass_over_damage(struct ledger_records *records, struct machine *machine)
{
    for (uint32_t i = 0; i < records->count; i++) {
        int64_t *held_ns = &records->items[i].held_ns[machine->index];
        int64_t absence = *held_ns > 0 ? find_absence(machine, &records->items[i]) : 0;
        if (absence != 0) {
            *held_ns = absence;
        }
    }
}

void ledgers_begin_life(struct machine *machine)
{
    for (unsigned i = 0; i < machine->world->ledgers_count && machine->is_rotten; i++) {
        pass_over_damage(&machine->world->ledgers[i]->changes, machine);
        pass_over_damage(&machine->world->ledgers[i]->checkpoints, machine);
    }
}

static void look_for_mended(const struct ledger_records *records, struct machine *machine)
{
    for (uint32_t i = 0; i < records->count; i++) {
        const struct ledger_record *record = &records->items[i];
        if (record->held_ns[machine->index] == UNREAD_NS && find_absence(machine, record) == 0) {
            ledgers_hold(machine->world, machine->index, record->id.actor, record->chunk);
        }
    }
}

void ledgers_look_for_mended(struct machine *machine)
{
    for (unsigned i = 0; i < machine->world->ledgers_count && machine->is_rotten; i++) {
        look_for_mended(&machine->world->ledgers[i]->changes, machine);
        look_for_mended(&machine->world->ledgers[i]->checkpoints, machine);
    }
}

// --- What it amounts to ------------------------------------------------------------------------

bool ledger_is_held(const struct ledger *ledger, const struct ledger_record *record,
                    unsigned machine, int64_t before_ns)
{
    struct world *world = ledger->world;
    if (machine == UINT32_MAX) {
        return !history_strand(&world->history, record->id.actor)->is_lossy ||
               record->id.counter <= machines_hold(world, record->id.actor);
    }
    const struct machine *holder = world->machines[machine];
    const struct history_strand *strand = history_strand(&world->history, record->id.actor);
    bool is_after_seal = strand->is_sealed && strand->seal < record->id.counter;
    if (record->held_ns[machine] == SEALED_NS ||
        (record->kind == SUBSCRIPTION_CHECKPOINT && is_after_seal)) {
        return false;
    }
    return record->id.actor < holder->held_capacity &&
           holder->held[record->id.actor] > record->chunk && record->held_ns[machine] < before_ns;
}

const struct ledger_record *ledger_generation(const struct ledger *ledger, unsigned machine,
                                              int64_t before_ns)
{
    const struct ledger_record *barrier = NULL;
    const struct ledger_record *lowest = NULL;
    const struct ledger_record *records = ledger->changes.items;
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        bool is_barrier = records[i].kind != SUBSCRIPTION_CREATED;
        if (is_barrier && ledger_is_held(ledger, &records[i], machine, before_ns) &&
            (!barrier || event_id_compare(records[i].id, barrier->id) > 0)) {
            barrier = &records[i];
        }
    }
    if (barrier && barrier->kind == SUBSCRIPTION_RESET) {
        return barrier;
    }
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        bool counts = records[i].kind == SUBSCRIPTION_CREATED &&
                      ledger_is_held(ledger, &records[i], machine, before_ns) &&
                      (!barrier || event_id_compare(records[i].id, barrier->id) > 0);
        if (counts && (!lowest || event_id_compare(records[i].id, lowest->id) < 0)) {
            lowest = &records[i];
        }
    }
    return lowest;
}

bool ledger_is_covered(const struct ledger *ledger, unsigned machine, struct event_id generation,
                       struct event_id id, int64_t before_ns)
{
    for (uint32_t i = ledger->checkpoints.count; i > 0; i--) {
        const struct ledger_record *record = &ledger->checkpoints.items[i - 1];
        if (event_id_compare(record->generation, generation) == 0 &&
            position_is_done(&record->position, id) &&
            ledger_is_held(ledger, record, machine, before_ns)) {
            return true;
        }
    }
    return false;
}

void ledger_position(const struct ledger *ledger, const struct ledger_record *generation,
                     struct position *position)
{
    const struct ledger_record *last[UINT8_MAX + 1] = {0};
    memory_must(position_cover(position, &generation->position.vector));
    for (uint32_t i = 0; i < ledger->checkpoints.count; i++) {
        const struct ledger_record *record = &ledger->checkpoints.items[i];
        if (event_id_compare(record->generation, generation->id) == 0 &&
            record->id.actor <= UINT8_MAX && ledger_is_held(ledger, record, UINT32_MAX, 0)) {
            const struct ledger_record **of_writer = &last[record->id.actor];
            bool is_later = !*of_writer || event_id_compare(record->id, (*of_writer)->id) > 0;
            *of_writer = is_later ? record : *of_writer;
        }
    }
    for (unsigned actor = 0; actor <= UINT8_MAX; actor++) {
        if (last[actor]) {
            memory_must(position_merge(position, &last[actor]->position));
        }
    }
}

// --- What is not done --------------------------------------------------------------------------

enum doneness {
    UNDONE,
    PERHAPS, // an acknowledgement is under way
    DONE,
};

static enum doneness doneness(struct ledger *ledger, const struct ledger_record *generation,
                              struct ledger_place place)
{
    struct history_strand *strand = history_strand(&ledger->world->history, place.actor);
    const struct history_event *event = &strand->events[place.index];
    if (!is_owed(ledger, event) ||
        event->counter <= version_vector_get(&generation->position.vector, place.actor)) {
        return DONE;
    }
    const struct ledger_item *item = ledger_item(ledger, place);
    bool is_done =
        item->counts_until_ns >= generation->at_ns || item->parked_ns >= generation->at_ns;
    return is_done ? DONE : item->unknown > 0 ? PERHAPS : UNDONE;
}

// Forgets what was done in another generation.
static void begin_clean(struct ledger *ledger, const struct ledger_record *generation)
{
    uint32_t strands = ledger->world->history.strands_count;
    ledger->clean =
        memory_grow(ledger->clean, &ledger->clean_capacity, strands, sizeof *ledger->clean);
    if (event_id_compare(ledger->clean_generation, generation->id) != 0) {
        memset(ledger->clean, 0, ledger->clean_capacity * sizeof *ledger->clean);
        ledger->clean_generation = generation->id;
    }
}

bool ledger_first_undone(struct ledger *ledger, const struct ledger_record *generation,
                         const struct position *position, struct event_id *id_out)
{
    struct history *history = &ledger->world->history;
    begin_clean(ledger, generation);
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        if (!strand) {
            continue;
        }
        uint32_t *clean = &ledger->clean[actor];
        bool is_clean = true;
        for (uint32_t i = *clean; i < strand->events_count; i++) {
            struct ledger_place place = {.actor = (uint16_t)actor, .index = i};
            enum doneness done = doneness(ledger, generation, place);
            is_clean &= done == DONE;
            *clean += is_clean;
            *id_out = ledger_id(ledger, place);
            if (done == UNDONE && (!position || position_is_done(position, *id_out)) &&
                !machines_have_lost(ledger->world, place.actor, i)) {
                return true;
            }
        }
    }
    return false;
}

bool ledger_has_finished(struct ledger *ledger, unsigned machine, int64_t before_ns,
                         struct ledger_place place)
{
    struct history *history = &ledger->world->history;
    const struct ledger_record *known = ledger_generation(ledger, machine, before_ns);
    // A seal may have taken the reset back.
    bool has_reset = known && known->kind == SUBSCRIPTION_RESET &&
                     !history_strand(history, known->id.actor)->is_sealed;
    if (ledger->definition.is_transient ||
        !ledger_matches(ledger, &history_strand(history, place.actor)->events[place.index])) {
        return false;
    }
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        const struct ledger_record *generation = &ledger->changes.items[i];
        if (generation->kind != SUBSCRIPTION_DELETED &&
            !(has_reset && event_id_compare(generation->id, known->id) < 0) &&
            doneness(ledger, generation, place) != UNDONE) {
            return true;
        }
    }
    return false;
}

bool ledger_is_all_in(const struct ledger *ledger, const struct position *position,
                      struct event_id *id_out)
{
    const struct history *history = &ledger->world->history;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            *id_out = (struct event_id){strand->events[i].counter, (uint16_t)actor};
            if (is_owed(ledger, &strand->events[i]) && !position_is_done(position, *id_out) &&
                !machines_have_lost(ledger->world, (uint16_t)actor, i)) {
                return false;
            }
        }
    }
    return true;
}
