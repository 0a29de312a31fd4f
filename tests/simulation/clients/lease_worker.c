// An answer to a TAKE does not name its coordinator, so the worker looks for its holder in the
// memory of the nodes. The ledger then judges the events as it judges those of attached consumers.
#include "tests/simulation/clients/lease_worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/holders.h"
#include "tests/simulation/checks/check_group_notices.h"
#include "tests/simulation/clients/group_operator.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

// A node waits longer than this before it makes a request again, so a quicker answer is the only
// one.
#define SINGLE_TRY_NS ((int64_t)19000000)

enum { REQUEST_ID = 2, LEASED_MAX = 50, PATIENCE_MS = 8000, SETTLED_WAIT_MS = 2000 };

struct leased {
    struct lease lease;
    struct ledger_place place;
    uint32_t attempt;
    bool is_chosen; // for the open SETTLE
};

// A holder in the memory of a node.
struct sighting {
    unsigned coordinator; // COORDINATOR_UNKNOWN: no node has the holder, or several have it
    uint32_t life;
    consumer_id id;
    bool has_answered; // false: the answer may be from another holder, which is gone already
};

struct lease_worker {
    struct plain_client client;
    struct ledger *ledger;
    unsigned index;
    struct random random;
    struct happening next; // makes a request, or gives up the open one
    bool is_stopped;
    bool is_settled;        // it only takes and acknowledges, without delays or failures
    enum request_kind open; // 0: no request is open
    enum settle_kind settling;
    struct instant asked_at;
    struct ledger_route asked_route;
    uint64_t takes;           // names the holder
    uint64_t holder;          // its number
    struct sighting answerer; // the last holder that has answered the open TAKE
    unsigned answerers_count;
    uint32_t events_max;
    bool should_repeat;
    bool is_repeating;        // the open TAKE may get events that an earlier one was given long ago
    struct sighting sighting; // when the leased events came
    uint64_t attachment;
    struct leased leased[LEASED_MAX];
    uint32_t leased_count;
};

static bool chance(struct lease_worker *worker, unsigned percent)
{
    return random_below(&worker->random, 100) < percent;
}

static bool misbehaves(struct lease_worker *worker, unsigned percent)
{
    return !worker->is_settled && chance(worker, percent);
}

static int64_t between(struct lease_worker *worker, int64_t low, int64_t high)
{
    return low + (int64_t)random_below(&worker->random, (uint64_t)(high - low));
}

static bool was_single_try(const struct lease_worker *worker)
{
    return worker->client.world->schedule.now.ns < worker->asked_at.ns + SINGLE_TRY_NS;
}

static void complain_of(const struct lease_worker *worker, const char *what, struct bytes detail)
{
    world_violation(worker->client.world, "leases", "worker %u of %s at m%u %s%.*s", worker->index,
                    worker->ledger->name, worker->client.machine, what, (int)detail.length,
                    detail.length > 0 ? (const char *)detail.data : "");
}

// --- The end of a request ----------------------------------------------------------------------

enum { LONG_HISTORY_EVENTS = 20000 };

// Without attached consumers, the workers are quick enough to get many events during the faults.
static int64_t choose_pause_ms(struct lease_worker *worker)
{
    bool has_work = worker->leased_count > 0;
    bool is_busy = has_work || worker->open == REQUEST_SETTLE;
    bool is_quick = worker->ledger->consumers_count == 0;
    if (has_work && misbehaves(worker, is_quick ? 1 : 10)) {
        return between(worker, 1, 3 * (int64_t)worker->ledger->definition.ack_wait_ms);
    }
    const struct world *world = worker->client.world;
    if (world->is_calm && world->history.events > LONG_HISTORY_EVENTS && is_busy) {
        return 1; // or the worker's own pauses would outlast the time for coming to rest
    }
    return between(worker, 1, is_quick && is_busy ? 20 : 200);
}

static void end_request(struct lease_worker *worker)
{
    struct world *world = worker->client.world;
    int64_t pause_ms = choose_pause_ms(worker);
    plain_client_close(&worker->client);
    worker->open = 0;
    if (!worker->is_stopped) {
        schedule_set(&world->schedule, &worker->next, world_after_ms(world, pause_ms));
    }
}

static void lose_answer(struct lease_worker *worker)
{
    bool is_ack = worker->open == REQUEST_SETTLE && worker->settling == SETTLE_ACK;
    for (uint32_t i = 0; is_ack && i < worker->leased_count; i++) {
        if (worker->leased[i].is_chosen) {
            ledger_ack_lost(worker->ledger, worker->leased[i].place);
        }
    }
    worker->should_repeat = worker->open == REQUEST_TAKE && chance(worker, 70);
    end_request(worker);
}

static void on_closed(struct plain_client *client)
{
    lose_answer(container_of(client, struct lease_worker, client));
}

// --- Events that come --------------------------------------------------------------------------

// A node whose link to the coordinator is renewed coordinates meanwhile. It may answer a TAKE, and
// drop its holder before the answer arrives.
static bool was_routed_to(const struct lease_worker *worker, const struct machine *coordinator)
{
    return worker->asked_route.actor == coordinator->identity.actor &&
           ledger_keeps_route(worker->ledger, worker->client.machine, worker->asked_route);
}

static const struct holder *holder_at(const struct lease_worker *worker,
                                      const struct machine *machine)
{
    const struct durable *durable =
        machine->is_up
            ? durable_find(machine->service->cluster->groups, bytes_of_text(worker->ledger->name))
            : NULL;
    return durable && durable->hosting ? holder_find(durable->hosting, worker->holder) : NULL;
}

static bool is_same_holder(struct sighting a, struct sighting b)
{
    return a.has_answered && b.has_answered && a.coordinator == b.coordinator && a.life == b.life &&
           a.id == b.id;
}

// An inherited holder has no `events_max` until it gets a TAKE. A repetition counts as a further
// answerer, because the first answer has handed the events out.
void lease_worker_observe_turn(struct lease_worker *worker, const struct machine *machine)
{
    const struct holder *holder = worker->open == REQUEST_TAKE ? holder_at(worker, machine) : NULL;
    if (!holder || holder->state != HOLDER_WORKING || holder->events_max == 0) {
        return;
    }
    const struct sighting seen = {machine->index, machine->life, holder->recipient.id, true};
    worker->answerers_count +=
        !is_same_holder(worker->answerer, seen) + holder->recipient.was_repeated;
    worker->answerer = seen;
}

static struct sighting find_holder(const struct lease_worker *worker,
                                   const struct reply_taken *taken)
{
    const struct world *world = worker->client.world;
    if (world->options.cloned_disks) {
        return (struct sighting){.coordinator = COORDINATOR_UNKNOWN};
    }
    struct sighting found = {.coordinator = COORDINATOR_UNKNOWN};
    unsigned count = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct holder *holder = holder_at(worker, machine);
        if (!holder || event_id_compare(holder->hosting->generation, taken->generation) != 0) {
            continue;
        }
        found = (struct sighting){i, machine->life, holder->recipient.id, true};
        if (!worker->is_repeating && worker->answerers_count == 1 &&
            is_same_holder(worker->answerer, found)) {
            CODE_PROBE(!was_routed_to(worker, machine),
                       "leases are judged although the route to their coordinator has changed");
            return found;
        }
        found.has_answered = was_routed_to(worker, machine);
        count++;
    }
    return count == 1 ? found : (struct sighting){.coordinator = COORDINATOR_UNKNOWN};
}

// A repetition counts no attempt, but the lease inherits the attempts of a failure elsewhere.
static bool has_leased(const struct lease_worker *worker, const struct ledger_delivery *delivery)
{
    for (uint32_t i = 0; i < worker->leased_count; i++) {
        const struct leased *leased = &worker->leased[i];
        if (event_id_compare(leased->lease.event, delivery->id) == 0) {
            return delivery->attempt == leased->attempt ||
                   (delivery->attempt > leased->attempt &&
                    delivery->attempt <=
                        ledger_item(worker->ledger, leased->place)->recorded_attempts);
        }
    }
    return false;
}

// The coordinator reads the events of a repeated TAKE from its log again. A node that has only
// inherited the holder is not judged for the answer of another node.
static void check_not_removed(const struct lease_worker *worker, struct event_id id)
{
    struct world *world = worker->client.world;
    const struct history_event *event = history_find(&world->history, id);
    const struct serving serving = {.machine = worker->sighting.coordinator,
                                    .host = worker->client.machine,
                                    .asked_ns = worker->asked_at.ns,
                                    .who = worker->ledger->name};
    if (event && worker->sighting.has_answered) {
        removal_book_check_served(world, &serving, id.actor, event);
    }
}

// Returns false after a violation.
static bool take_event(struct lease_worker *worker, const struct reply_taken *taken,
                       const struct ledger_delivery *delivery, bool is_repeated)
{
    if (worker->is_repeating) {
        check_not_removed(worker, delivery->id);
    }
    if (is_repeated && !has_leased(worker, delivery)) {
        ledger_complain(worker->ledger, delivery, "leases",
                        "which the first answer to this TAKE did not have");
        return false;
    }
    if (is_repeated) {
        return true;
    }
    if (worker->leased_count == worker->events_max) {
        complain_of(worker, "gets more events than it asked for", bytes_of(NULL, 0));
        return false;
    }
    struct leased *leased = &worker->leased[worker->leased_count++];
    *leased = (struct leased){.lease = {taken->generation, taken->holder, delivery->id},
                              .attempt = delivery->attempt};
    return ledger_give(worker->ledger, delivery, &leased->place);
}

static void take_slices(struct lease_worker *worker, const struct reply_taken *taken,
                        bool is_repeated)
{
    bool is_known = worker->sighting.has_answered && !worker->is_repeating;
    struct ledger_delivery delivery = {
        .consumer = LEDGER_WORKER,
        .machine = worker->client.machine,
        .coordinator = is_known ? worker->sighting.coordinator : COORDINATOR_UNKNOWN,
        .attachment = worker->attachment,
        .asked_ns = worker->asked_at.ns,
        .attached_ns = worker->asked_at.ns,
        .delay_ns = network_delay_ns(&worker->client.endpoint),
        .life = worker->sighting.life,
    };
    struct bytes rest = taken->slices;
    for (size_t at = 0; rest.length > 0; at += 4) {
        struct slice slice;
        memory_must(slice_next(&rest, &slice));
        if (at + 4 > taken->attempts.length) {
            complain_of(worker, "gets a slice without an attempt", bytes_of(NULL, 0));
            return;
        }
        delivery.attempt = load_be32(taken->attempts.data + at);
        for (uint16_t i = 0; i < slice.count; i++) {
            struct event event;
            memory_must(event_next(&slice.events, &event));
            delivery.id = (struct event_id){.counter = slice.first + i, .actor = slice.actor};
            delivery.name = event.name;
            delivery.data = event.data;
            if (!take_event(worker, taken, &delivery, is_repeated)) {
                return;
            }
        }
    }
}

static void take_taken(struct lease_worker *worker, const struct reply_taken *taken)
{
    struct ledger *ledger = worker->ledger;
    struct sighting sighting = find_holder(worker, taken);
    bool is_repeated = worker->leased_count > 0 && is_same_holder(worker->sighting, sighting);
    if (taken->gone.names.length > 0) { // the group may have kept the notice for any time
        bool is_sure = sighting.has_answered && taken->slices.length > 0; // only leases are sighted
        group_notices_check(ledger, is_sure ? sighting.coordinator : COORDINATOR_UNKNOWN, 0,
                            &taken->gone);
    }
    if (taken->slices.length == 0) {
        ledger->silences -= ledger->silences > 0 && was_single_try(worker);
        worker->leased_count = 0;
        return;
    }
    if (taken->holder != worker->holder) {
        complain_of(worker, "gets the leases of another holder", bytes_of(NULL, 0));
        return;
    }
    worker->sighting = sighting;
    worker->leased_count = is_repeated ? worker->leased_count : 0;
    uint64_t attachment = ledger_attached(ledger, sighting.coordinator);
    worker->attachment = is_repeated ? worker->attachment : attachment;
    take_slices(worker, taken, is_repeated);
    ledger_detached(ledger, sighting.coordinator, worker->client.machine, attachment);
    worker->should_repeat = misbehaves(worker, 15);
}

// --- Outcomes ----------------------------------------------------------------------------------

// An acknowledgement that has failed for certain must not appear in a checkpoint.
static void take_outcome(struct lease_worker *worker, const struct leased *leased, uint8_t outcome)
{
    if (worker->settling != SETTLE_ACK) {
        return;
    }
    if (outcome != LEASE_SETTLED && was_single_try(worker)) {
        ledger_not_acked(worker->ledger, leased->place);
    } else {
        ledger_acked(worker->ledger, leased->place, COORDINATOR_UNKNOWN, 0);
    }
}

static void take_settled(struct lease_worker *worker, struct bytes outcomes)
{
    uint32_t kept = 0;
    size_t at = 0;
    bool keeps_chosen = worker->settling == SETTLE_EXTEND || misbehaves(worker, 10);
    for (uint32_t i = 0; i < worker->leased_count; i++) {
        const struct leased leased = worker->leased[i];
        if (leased.is_chosen && at == outcomes.length) {
            complain_of(worker, "gets too few outcomes", bytes_of(NULL, 0));
            return;
        }
        if (leased.is_chosen) {
            take_outcome(worker, &leased, outcomes.data[at++]);
        }
        if (!leased.is_chosen || keeps_chosen) {
            worker->leased[kept++] = leased;
        }
    }
    worker->leased_count = kept;
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct lease_worker *worker = container_of(client, struct lease_worker, client);
    if (reply->kind == REPLY_HELLO) {
        return;
    }
    world_trace(client->world, "answer to a worker", worker->ledger->index * 10 + worker->index,
                reply->kind, reply->kind == REPLY_ERROR ? reply->error.code : 0);
    if (reply->kind == REPLY_TAKEN) {
        take_taken(worker, &reply->taken);
    } else if (reply->kind == REPLY_SETTLED) {
        take_settled(worker, reply->settled.outcomes);
    } else if (reply->error.code == WIRE_INVALID_ARGUMENT ||
               reply->error.code == WIRE_UNSUPPORTED || reply->error.code == WIRE_INTERNAL) {
        complain_of(worker, "is refused: ", reply->error.text);
    } else {
        if (reply->error.code == WIRE_NOT_FOUND && worker->ledger->consumers_count == 0) {
            group_operator_create(worker->ledger, client->machine);
        }
        lose_answer(worker);
        return;
    }
    end_request(worker);
}

static const struct plain_client_ops LEASE_WORKER_OPS = {.take = on_reply, .closed = on_closed};

// --- Requests ----------------------------------------------------------------------------------

static void send_request(struct lease_worker *worker, const struct request *request)
{
    worker->open = request->kind;
    worker->asked_at = worker->client.world->schedule.now;
    worker->asked_route = ledger_route(worker->ledger, worker->client.machine);
    plain_client_send(&worker->client, request);
}

static void send_take(struct lease_worker *worker)
{
    char holder[48];
    if (!worker->should_repeat) {
        worker->takes++;
        worker->leased_count = 0;
        worker->events_max =
            misbehaves(worker, 30) ? 1 : (uint32_t)between(worker, 1, LEASED_MAX + 1);
    }
    worker->is_repeating = worker->should_repeat;
    worker->should_repeat = false;
    snprintf(holder, sizeof holder, "%u-%" PRIu64, worker->index, worker->takes);
    worker->holder = hash64(bytes_of_text(holder));
    worker->answerer = (struct sighting){.coordinator = COORDINATOR_UNKNOWN};
    worker->answerers_count = 0;
    struct request request = {.kind = REQUEST_TAKE, .id = REQUEST_ID};
    request.take = (struct request_take){
        .name = bytes_of_text(worker->ledger->name),
        .holder = bytes_of_text(holder),
        .events_max = worker->events_max,
        .per_key_max = worker->takes % 2 == 0 ? worker->events_max : 0,
        .wait_ms = worker->is_settled   ? SETTLED_WAIT_MS
                   : chance(worker, 40) ? 0
                                        : (uint32_t)between(worker, 1, 2000),
    };
    worker->ledger->silences++; // counted ahead, because the worker may never learn of its events
    world_trace(worker->client.world, "take", worker->ledger->index * 10 + worker->index,
                worker->client.machine, worker->takes);
    send_request(worker, &request);
}

static void note_settling(struct lease_worker *worker, const struct leased *leased)
{
    if (worker->settling == SETTLE_ACK) {
        ledger_ack(worker->ledger, leased->place, worker->attachment);
    } else if (worker->settling == SETTLE_NACK) {
        ledger_nack(worker->ledger, leased->place, worker->attachment);
    } else {
        ledger_claimed(worker->ledger, leased->place, worker->attachment);
    }
}

static void send_settle(struct lease_worker *worker)
{
    uint8_t leases[LEASED_MAX * LEASE_LENGTH];
    size_t length = 0;
    worker->settling = !misbehaves(worker, 30) ? SETTLE_ACK
                       : chance(worker, 50)    ? SETTLE_NACK
                                               : SETTLE_EXTEND;
    unsigned percent = worker->settling != SETTLE_NACK && !misbehaves(worker, 40) ? 100 : 30;
    for (uint32_t i = 0; i < worker->leased_count; i++) {
        struct leased *leased = &worker->leased[i];
        leased->is_chosen = chance(worker, percent);
        if (leased->is_chosen) {
            lease_encode(&leased->lease, leases + length);
            length += LEASE_LENGTH;
            note_settling(worker, leased);
        }
    }
    struct request request = {.kind = REQUEST_SETTLE, .id = REQUEST_ID};
    request.settle = (struct request_settle){
        .name = bytes_of_text(worker->ledger->name),
        .which = worker->settling,
        .leases = bytes_of(leases, length),
        .delay_ms = chance(worker, 50) ? 0 : (uint32_t)between(worker, 1, 2000),
    };
    worker->ledger->silences += worker->settling == SETTLE_EXTEND; // it may make a holder again
    world_trace(worker->client.world, "settle", worker->ledger->index * 10 + worker->index,
                worker->client.machine, worker->settling);
    send_request(worker, &request);
}

static bool is_usable(const struct machine *machine)
{
    return !machine->is_given_up && !machine->may_fork;
}

// A large cluster may keep several coordinators, which wait for each other's leases. So the workers
// that must finish in time share one node, as the manual advises.
static unsigned choose_machine(struct lease_worker *worker)
{
    const struct world *world = worker->client.world;
    const unsigned any = (unsigned)random_below(&worker->random, world->machines_count);
    if (!worker->is_settled || world->machines_count <= LINKS_FULL_MESH) {
        return any;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->is_up && is_usable(world->machines[i])) {
            return i;
        }
    }
    return any;
}

static void on_next(struct happening *happening)
{
    struct lease_worker *worker = container_of(happening, struct lease_worker, next);
    struct world *world = worker->client.world;
    unsigned machine = choose_machine(worker);
    if (worker->open) {
        lose_answer(worker);
        return;
    }
    if (!is_usable(world->machines[machine]) || !plain_client_connect(&worker->client, machine)) {
        end_request(worker);
        return;
    }
    bool dies = misbehaves(worker, 4);
    if (worker->leased_count == 0 || worker->should_repeat || dies) {
        send_take(worker);
    } else {
        send_settle(worker);
    }
    int64_t patience_ns =
        misbehaves(worker, 12) ? between(worker, 10000, 5000000) : (int64_t)PATIENCE_MS * 1000000;
    schedule_set(&world->schedule, happening, world_after(world, patience_ns));
}

// --- Life --------------------------------------------------------------------------------------

struct lease_worker *lease_worker_new(struct ledger *ledger, unsigned index)
{
    struct lease_worker *worker = memory_new(1, sizeof *worker);
    worker->ledger = ledger;
    worker->index = index;
    worker->next.happen = on_next;
    random_init(&worker->random, random_u64(&ledger->random));
    plain_client_init(&worker->client, ledger->world, &LEASE_WORKER_OPS, "worker");
    plain_client_allow_http(&worker->client, ledger->index + index);
    return worker;
}

void lease_worker_free(struct lease_worker *worker)
{
    schedule_clear(&worker->client.world->schedule, &worker->next);
    plain_client_deinit(&worker->client);
    free(worker);
}

void lease_worker_start(struct lease_worker *worker)
{
    struct world *world = worker->client.world;
    schedule_set(&world->schedule, &worker->next, world_after_ms(world, between(worker, 0, 6000)));
}

void lease_worker_leave(struct lease_worker *worker, unsigned machine)
{
    if (worker->open && worker->client.machine == machine) {
        lose_answer(worker);
    }
}

void lease_worker_settle(struct lease_worker *worker)
{
    if (worker->ledger->consumers_count == 0) {
        worker->is_settled = true;
        return;
    }
    worker->is_stopped = true;
    schedule_clear(&worker->client.world->schedule, &worker->next);
    lose_answer(worker);
}
