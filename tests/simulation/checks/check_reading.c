// What clients wrote is judged by what a client reads, over the protocol, from every node or from
// one: each produce that was acknowledged is there once and whole, in the order of its writer. What
// nodes hold, or say that they hold, is not looked at.
#include <inttypes.h>
#include <stdlib.h>

#include "client/core/core.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/probe.h"
#include "tests/simulation/clients/producer.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum { READING_MS = 20000, READING_POLL_MS = 20, ANSWERED_MS = 12000, ARRIVED_MS = 200 };

struct reader {
    struct endpoint endpoint;
    struct world *world;
    struct core *core;
    unsigned machine;
    int64_t asked_ns;
    bool is_done;
    uint16_t *read;        // by produce: how many of its events
    uint16_t *next;        // by produce: the place after the last event that was read
    uint32_t *writers;     // by writer and machine: its last produce that was read, from 1
    struct happening tick; // of the core
    struct passed_causes causes;
};

// Returns the first place from this one on whose event is not removed.
static uint32_t next_kept(const struct history_produce *produce, uint32_t place)
{
    while (place < produce->count && produce_is_removed_at(produce, place)) {
        place++;
    }
    return place;
}

static void check_served(const struct reader *reader, uint16_t actor,
                         const struct history_event *known)
{
    const struct serving serving = {.machine = reader->machine,
                                    .host = reader->machine,
                                    .asked_ns = reader->asked_ns,
                                    .who = "the final reader"};
    removal_book_check_served(reader->world, &serving, actor, known);
}

static void take_event(struct reader *reader, const struct received_event *event)
{
    struct world *world = reader->world;
    const struct history_event *known = history_find(&world->history, event->id);
    if (known && known->kind == KIND_MESSAGE) {
        reader->read[known->device_produce] = reader->next[known->device_produce] = 1;
        check_served(reader, event->id.actor, known);
        return;
    }
    struct bytes data = event->fields.data;
    uint64_t number = data.length >= EVENT_MARK_LENGTH ? load_be64(data.data) : UINT64_MAX;
    if (number >= world->history.produces_count) {
        world_violation(world, "reading",
                        "a reader at m%u gets event %" PRIu64 ".%u, which nobody wrote",
                        reader->machine, event->id.counter, event->id.actor);
        return;
    }
    const struct history_produce *produce = &world->history.produces[number];
    if (name_is_timed(produce->name)) { // check_timers decides how often it may come
        reader->read[number] = reader->next[number] = 0;
    }
    uint32_t *last = &reader->writers[produce->writer * world->machines_count + produce->machine];
    uint32_t place = load_be32(data.data + 8);
    if (place < reader->next[number] || place > next_kept(produce, reader->next[number])) {
        world_violation(world, "reading",
                        "a reader at m%u gets event %u of produce %" PRIu64 " as %" PRIu64
                        ".%u, where event %u of it comes next",
                        reader->machine, place, number, event->id.counter, event->id.actor,
                        reader->next[number]);
    } else if (produce->state == PRODUCE_ACKED && reader->read[number] == 0 && *last > number &&
               !produce->may_be_overtaken) {
        world_violation(world, "reading",
                        "a reader at m%u gets produce %" PRIu64
                        " behind produce %u, which its writer sent later to the same machine",
                        reader->machine, number, *last - 1);
    }
    *last = produce->state == PRODUCE_ACKED ? (uint32_t)number + 1 : *last;
    reader->read[number]++;
    reader->next[number] = (uint16_t)(place + 1);
    if (known) {
        check_served(reader, event->id.actor, known);
        const struct passed_cause *passed = passed_causes_take(&reader->causes, world, event->id);
        if (passed) {
            causes_judge_reversal(world, reader->machine, "the final reader", passed->effect,
                                  event->id);
        }
    }
}

static bool is_lost_by_voters(const struct reader *reader, const struct history_produce *produce)
{
    const struct world *world = reader->world;
    return produce->is_judged && produce->state == PRODUCE_ACKED && produce->told.actor != 0 &&
           series_book_admits_loss(&world->series, world->machines[reader->machine], produce->told);
}

static void judge(const struct reader *reader)
{
    struct world *world = reader->world;
    for (uint32_t i = 0; i < world->history.produces_count; i++) {
        const struct history_produce *produce = &world->history.produces[i];
        uint32_t read = reader->read[i];
        bool may_be_lost =
            (world->machines[produce->machine]->has_lost_events && produce->nodes_durable < 2) ||
            (read == 0 && is_lost_by_voters(reader, produce));
        bool has_all = next_kept(produce, reader->next[i]) == produce->count;
        bool is_whole = produce->state == PRODUCE_ACKED     ? has_all
                        : produce->state == PRODUCE_REFUSED ? read == 0
                                                            : read == 0 || has_all;
        if (!is_whole && !(may_be_lost && read == 0)) {
            world_violation(world, "reading",
                            "a reader at m%u gets %u of the %u events of produce %u, which "
                            "m%u %s",
                            reader->machine, read, produce->count, i, produce->machine,
                            produce->state == PRODUCE_ACKED     ? "acknowledged"
                            : produce->state == PRODUCE_REFUSED ? "refused"
                                                                : "did not answer");
            return;
        }
    }
}

// --- The connection ----------------------------------------------------------------------------

static void send_out(struct reader *reader)
{
    struct bytes out;
    while ((out = core_output(reader->core)).length > 0) {
        size_t room = network_room(&reader->endpoint);
        size_t length = out.length < room ? out.length : room;
        if (length == 0) {
            return;
        }
        network_write(&reader->endpoint, bytes_of(out.data, length));
        core_sent(reader->core, length);
    }
}

static void take_notices(struct reader *reader)
{
    struct notice notice;
    struct received_event event;
    int outcome = 0;
    while (!reader->is_done && !reader->world->violation.check &&
           (outcome = core_next(reader->core, &notice)) == 0) {
        while (notice.kind == NOTICE_EVENTS && !reader->world->violation.check &&
               events_next(notice.events, &event) == 0) {
            take_event(reader, &event);
        }
        reader->is_done = notice.kind == NOTICE_END;
        if (notice.kind == NOTICE_REFUSED) {
            outcome = ERR_CLOSED;
            break;
        }
    }
    if (outcome < 0) {
        world_violation(reader->world, "reading", "m%u does not let a reader finish: %s",
                        reader->machine, core_reason(reader->core));
        return;
    }
    send_out(reader);
    schedule_set(&reader->world->schedule, &reader->tick, core_deadline(reader->core));
}

static void on_readable(struct endpoint *endpoint)
{
    struct reader *reader = container_of(endpoint, struct reader, endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(core_feed(reader->core, bytes, reader->world->schedule.now));
        network_consume(endpoint, bytes.length);
    }
    if (network_has_ended(endpoint)) {
        core_fail(reader->core, ERR_CLOSED, "closed");
    }
    take_notices(reader);
}

static void on_writable(struct endpoint *endpoint)
{
    send_out(container_of(endpoint, struct reader, endpoint));
}

static const struct endpoint_ops READER_OPS = {.readable = on_readable, .writable = on_writable};

static void on_tick(struct happening *happening)
{
    struct reader *reader = container_of(happening, struct reader, tick);
    core_tick(reader->core, reader->world->schedule.now);
    take_notices(reader);
}

static void reader_open(struct reader *reader, struct world *world, unsigned machine)
{
    const struct core_config config = {.name = "reader",
                                       .hello_timeout_ms = 2000,
                                       .silence_ms = 3000,
                                       .continues_on_gone = world->options.forgets};
    struct request request = {.kind = REQUEST_SUBSCRIBE};
    size_t writers =
        (size_t)(world->producers_count + world->numbered_count + REDIS_CLIENTS + PROBE_KINDS) *
        world->machines_count;
    *reader =
        (struct reader){.world = world, .machine = machine, .asked_ns = world->schedule.now.ns};
    reader->endpoint.ops = &READER_OPS;
    reader->tick.happen = on_tick;
    reader->read = memory_new(world->history.produces_count + 1, sizeof *reader->read);
    reader->next = memory_new(world->history.produces_count + 1, sizeof *reader->next);
    reader->writers = memory_new(writers, sizeof *reader->writers);
    memory_must(core_new(&config, world->schedule.now, &reader->core));
    memory_must(machine_accept(world->machines[machine], &reader->endpoint) ? 0 : ERR_CLOSED);
    request.subscribe.end = END_NOW;
    request.subscribe.heartbeat_ms = 1000;
    memory_must(core_subscribe(reader->core, &request, 1));
    send_out(reader);
}

static void reader_close(struct reader *reader)
{
    network_close(&reader->endpoint);
    schedule_clear(&reader->world->schedule, &reader->tick);
    core_free(reader->core);
    free(reader->read);
    free(reader->next);
    free(reader->writers);
    passed_causes_deinit(&reader->causes);
}

// --- The check ---------------------------------------------------------------------------------

static void read_from(struct world *world, unsigned machine)
{
    struct reader reader;
    reader_open(&reader, world, machine);
    for (int64_t ms = 0; !reader.is_done && ms < READING_MS; ms += READING_POLL_MS) {
        if (!world_pass(world, READING_POLL_MS)) {
            break;
        }
    }
    if (reader.is_done) {
        judge(&reader);
    } else {
        world_violation(world, "reading", "a reader at m%u is not done after %d ms", machine,
                        READING_MS);
    }
    reader_close(&reader);
}

// With the disk of a machine goes what only it held; not when it had left its cluster before.
static bool has_lost_disks(const struct world *world)
{
    bool has_lost = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        has_lost |= world->machines[i]->disk_life > 0;
    }
    return has_lost && world->options.scenario != SCENARIO_PAUSES;
}

void check_reading(struct world *world)
{
    bool is_everywhere = world->options.scenario == SCENARIO_PAUSES;
    unsigned first = (unsigned)random_below(&world->random, world->machines_count);
    unsigned count = is_everywhere ? world->machines_count : 1;
    // Over HTTP, a produce can be queued after others that wait for replicas.
    if (world_pass_until(world, producers_are_answered, ANSWERED_MS, READING_POLL_MS) != 0) {
        (void)world_pass_until(world, check_is_converged, READING_MS, READING_POLL_MS);
    }
    world_pass(world, ARRIVED_MS); // what was sent last
    for (unsigned i = 0; i < count && !has_lost_disks(world) && !world->violation.check; i++) {
        read_from(world, (first + i) % world->machines_count);
    }
}
