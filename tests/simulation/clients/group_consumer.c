// What it was given and has not said anything of it holds, also over the end of a connection, as a
// program does that handles an event while it loses its connection.
#include "tests/simulation/clients/group_consumer_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "proto/model/events/slice.h"
#include "tests/simulation/checks/check_group_notices.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    IN_FLIGHT_MANY = 100,
    SILENCE_MS = 4000, // of the node: then it is given up
    HEARTBEAT_MS = 1000,
    UNREACHED_TRIES = 3, // then the consumer starts at the beginning
};

static struct group_consumer *consumer_of(struct plain_client *client)
{
    return container_of(client, struct group_consumer, client);
}

// --- Ends --------------------------------------------------------------------------------------

// For certain it has but this, and nothing was said of it: as its coordinator must know.
static bool has_failed_alone(const struct group_consumer *consumer)
{
    const struct world *world = world_of(consumer);
    const struct held *held = consumer->held; // NULL without any
    int64_t wait_ns = (int64_t)consumer->ledger->definition.ack_wait_ms * 1000000;
    return consumer->is_attached && consumer->in_flight_max == 1 && consumer->held_count == 1 &&
           held->attachment == consumer->attachment && held->work_until_ns == 0 &&
           !consumer->has_hung && !consumer->is_stopping && !consumer->is_dismissed &&
           consumer->coordinator == consumer->client.machine &&
           held->at_ns > world->schedule.now.ns - wait_ns + 2 * LEDGER_GRACE_NS;
}

// How the end of the attachment may count.
static void account(struct group_consumer *consumer)
{
    struct ledger *ledger = consumer->ledger;
    bool counts_all = consumer->is_stopping && !consumer->has_named_read;
    if (has_failed_alone(consumer)) {
        ledger_failed_alone(ledger, consumer->held[0].place, consumer->coordinator);
    }
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        ledger_ceased(ledger, consumer->held[i].place);
        if (counts_all && consumer->held[i].attachment == consumer->attachment) {
            ledger_left(ledger, consumer->held[i].place);
        }
    }
    ledger->silences++;
}

static void forget(struct group_consumer *consumer)
{
    if (consumer->attach != 0) {
        account(consumer);
    }
    words_forget(consumer);
    if (consumer->is_attached) {
        ledger_detached(consumer->ledger, consumer->coordinator, consumer->client.machine,
                        consumer->attachment);
    }
    if (chance(consumer, 70)) {
        consumer->held_count = 0;
    }
    consumer->is_attached = consumer->is_stopping = consumer->has_named_read = false;
    consumer->has_hung = consumer->is_dying = consumer->is_dismissed = false;
    consumer->attach = 0;
    consumer->coordinator = COORDINATOR_UNKNOWN;
}

static void leave(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    plain_client_close(&consumer->client);
    forget(consumer);
    schedule_hasten(&world->schedule, &consumer->next,
                    world_after(world, between(consumer, 1000, 200000000)));
}

static void on_closed(struct plain_client *client)
{
    leave(consumer_of(client));
}

// --- What comes --------------------------------------------------------------------------------

static void hold(struct group_consumer *consumer, struct ledger_place place, uint32_t attempt)
{
    int64_t now_ns = world_of(consumer)->schedule.now.ns;
    int64_t wait_ms = consumer->ledger->definition.ack_wait_ms;
    bool is_long = knows_extend(consumer) && !consumer->is_settled && chance(consumer, 8);
    int64_t until_ns = is_long ? now_ns + between(consumer, 1000, 5 * wait_ms) * 1000000 : 0;
    if (words_holds(consumer, place)) {
        group_consumer_note_silence(consumer); // the time of its earlier delivery is dropped below
    }
    uint32_t left = 0;
    for (uint32_t i = 0; i < consumer->held_count; i++) { // it has come again
        const struct held *held = &consumer->held[i];
        if (held->place.actor != place.actor || held->place.index != place.index) {
            consumer->held[left++] = *held;
        } else if (held->work_until_ns > until_ns) {
            until_ns = held->work_until_ns;
        }
    }
    consumer->held_count = left;
    consumer->held = memory_grow(consumer->held, &consumer->held_capacity, consumer->held_count + 1,
                                 sizeof *consumer->held);
    consumer->held[consumer->held_count++] = (struct held){
        .place = place,
        .attachment = consumer->attachment,
        .at_ns = now_ns,
        .work_until_ns = until_ns,
        .attempt = attempt,
    };
    if (!consumer->is_settled && ledger_is_deadly(consumer->ledger, place, consumer->coordinator)) {
        consumer->is_dying = true;
        schedule_set(&world_of(consumer)->schedule, &consumer->next,
                     world_after(world_of(consumer), 100000));
    }
}

// What came lately and was neither acknowledged nor refused is in flight: also what it held from
// before may have been named by it while that came again.
static void judge_in_flight(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    int64_t since_ns =
        world->schedule.now.ns - (int64_t)consumer->ledger->definition.ack_wait_ms * 500000;
    uint32_t count = 0;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        const struct held *held = &consumer->held[i];
        const struct ledger_item *item = ledger_item(consumer->ledger, held->place);
        count += held->attachment == consumer->attachment && held->at_ns > since_ns &&
                 !ledger_may_be_settled(item, held->at_ns);
    }
    bool is_late = consumer->coordinator == COORDINATOR_UNKNOWN ||
                   ledger_was_held_up(world, (unsigned)consumer->coordinator,
                                      consumer->client.machine, since_ns);
    if (count > consumer->in_flight_max && !is_late) {
        world_violation(world, "groups", "consumer %u of %s has %u events in flight, asked for %u",
                        consumer->index, consumer->ledger->name, count, consumer->in_flight_max);
    }
}

static void take_slice(struct group_consumer *consumer, const struct slice *slice, uint32_t attempt)
{
    struct bytes rest = slice->events;
    for (uint16_t i = 0; i < slice->count; i++) {
        struct event event;
        struct ledger_place place;
        memory_must(event_next(&rest, &event));
        const struct ledger_delivery delivery = {
            .consumer = consumer->index,
            .machine = consumer->client.machine,
            .coordinator = consumer->coordinator,
            .attachment = consumer->attachment,
            .asked_ns = consumer->asked_at.ns,
            .attached_ns = consumer->attached_at.ns,
            .delay_ns = network_delay_ns(&consumer->client.endpoint),
            .life = consumer->coordinator_life,
            .attempt = attempt,
            .id = {.counter = slice->first + i, .actor = slice->actor},
            .name = event.name,
            .data = event.data,
        };
        if (!ledger_give(consumer->ledger, &delivery, &place)) {
            return;
        }
        hold(consumer, place, attempt);
        if (consumer->has_named_read) { // too late to be among what it has read
            ledger_unread(consumer->ledger, place);
        }
    }
}

// The next chunk, as a slice; `scratch` is for its body.
static struct slice next_chunk(struct bytes *rest, struct buffer *scratch)
{
    struct chunk_header header;
    struct bytes chunk;
    memory_must(chunk_next(rest, &header, &chunk));
    memory_must(chunk_verify(&header, chunk));
    struct slice slice = {.actor = header.actor, .count = header.count, .first = header.first};
    memory_must(chunk_body(&header, chunk, scratch, &slice.events));
    return slice;
}

// Something may have gone silent before it came.
static void note_held_up(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    int64_t since_ns = world->schedule.now.ns -
                       (int64_t)consumer->ledger->definition.ack_wait_ms * 1000000 -
                       LEDGER_GRACE_NS;
    for (unsigned i = 0; i < world->machines_count && !consumer->has_hung; i++) {
        if (ledger_was_held_up(world, i, consumer->client.machine, since_ns)) {
            consumer->has_hung = true;
            consumer->ledger->silences++;
        }
    }
}

static void take_assigned(struct group_consumer *consumer, const struct reply *reply)
{
    bool is_chunks = reply->kind == DELIVERY_ASSIGNED_CHUNKS;
    struct bytes rest = reply->assigned.slices;
    struct buffer scratch = {0};
    struct slice slice;
    world_trace(world_of(consumer), "given", consumer->ledger->index * 10 + consumer->index,
                reply->assigned.attempt, reply->assigned.slices.length);
    while (rest.length > 0 && !world_of(consumer)->violation.check) {
        if (is_chunks) {
            slice = next_chunk(&rest, &scratch);
        } else {
            memory_must(slice_next(&rest, &slice));
        }
        take_slice(consumer, &slice, reply->assigned.attempt);
    }
    buffer_deinit(&scratch);
    judge_in_flight(consumer);
    note_held_up(consumer);
    struct request credit = {.kind = REQUEST_CREDIT, .id = consumer->attach};
    credit.credit.bytes = reply->assigned.slices.length;
    plain_client_send(&consumer->client, &credit);
    words_act_in(consumer, consumer->is_settled ? 20 : 150);
}

// The machine of that uuid: the one it is connected to, if that is it.
static unsigned coordinator_of(const struct group_consumer *consumer, struct bytes uuid)
{
    const struct world *world = world_of(consumer);
    unsigned found = COORDINATOR_UNKNOWN;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct uuid *node = &world->machines[i]->identity.node;
        if (bytes_equal(uuid, bytes_of(node->bytes, sizeof node->bytes))) {
            found = i == consumer->client.machine || found == COORDINATOR_UNKNOWN ? i : found;
        }
    }
    return world->options.cloned_disks && found != consumer->client.machine ? COORDINATOR_UNKNOWN
                                                                            : found;
}

// The consumer's own node answers in the life in which it was asked, also when that is over.
// Another node that has started since may have answered in either life.
static bool is_life_known(const struct group_consumer *consumer, unsigned coordinator)
{
    return coordinator != COORDINATOR_UNKNOWN &&
           (coordinator == consumer->client.machine ||
            world_of(consumer)->machines[coordinator]->life == consumer->asked_lives[coordinator]);
}

static void take_attached(struct group_consumer *consumer, const struct reply *reply)
{
    unsigned coordinator = coordinator_of(consumer, reply->attached.coordinator);
    consumer->is_attached = true;
    consumer->coordinator =
        is_life_known(consumer, coordinator) ? coordinator : COORDINATOR_UNKNOWN;
    consumer->route = ledger_route(consumer->ledger, consumer->client.machine);
    consumer->attachment = ledger_attached(consumer->ledger, consumer->coordinator);
    consumer->attached_at = world_of(consumer)->schedule.now;
    if (consumer->coordinator != COORDINATOR_UNKNOWN) {
        consumer->coordinator_life = consumer->asked_lives[consumer->coordinator];
    }
    world_trace(world_of(consumer), "attached", consumer->ledger->index * 10 + consumer->index,
                consumer->client.machine, reply->attached.is_created);
    words_act_in(consumer, 100);
}

// Another coordinator, or the same with a group that begins anew: it is not said which.
static void take_moved(struct group_consumer *consumer)
{
    group_consumer_note_silence(consumer);
    consumer->has_hung = false;
    consumer->ledger->moved_ns = world_of(consumer)->schedule.now.ns;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        ledger_ceased(consumer->ledger, consumer->held[i].place);
    }
    ledger_detached(consumer->ledger, consumer->coordinator, consumer->client.machine,
                    consumer->attachment);
    consumer->coordinator = COORDINATOR_UNKNOWN;
    consumer->attachment = ledger_attached(consumer->ledger, COORDINATOR_UNKNOWN);
    world_trace(world_of(consumer), "moved", consumer->ledger->index * 10 + consumer->index,
                consumer->client.machine, 0);
}

// "actor N at ..." names the node to go to.
static void take_hint(struct group_consumer *consumer, struct bytes text)
{
    const struct world *world = world_of(consumer);
    char copy[16] = "";
    unsigned actor = 0;
    memcpy(copy, text.data, text.length < sizeof copy - 1 ? text.length : sizeof copy - 1);
    if (sscanf(copy, "actor %u", &actor) == 1) {
        for (unsigned i = 0; i < world->machines_count; i++) {
            if (world->machines[i]->identity.actor == actor && chance(consumer, 80)) {
                consumer->hint = i;
            }
        }
    }
}

// The ledger invents its id. The refusal is wrong if the node holds an event of that actor, at or
// above the id, that was stored before the consumer asked.
static bool is_refused_as_unreached(const struct group_consumer *consumer,
                                    const struct reply *reply)
{
    struct world *world = world_of(consumer);
    const struct request_start *start = &consumer->ledger->start;
    const struct bytes text = reply->error.text;
    if (reply->error.code != WIRE_INVALID_ARGUMENT || consumer->starts_early ||
        (start->kind != START_AT_ID && start->kind != START_AT_AFTER_ID) ||
        !memmem(text.data, text.length, "another cluster", 15)) {
        return false;
    }
    const struct machine *machine = world->machines[consumer->client.machine];
    const struct history_strand *strand = history_strand(&world->history, start->id.actor);
    uint32_t place = strand ? history_event_above(strand, start->id.counter - 1) : 0;
    if (!machine->is_up || !strand || place == strand->events_count) {
        return true;
    }
    const struct event_id next = {strand->events[place].counter, start->id.actor};
    return version_vector_get(&machine->store->published.vector, next.actor) < next.counter ||
           history_stored_at(&world->history, next).ns >= consumer->asked_at.ns;
}

static void take_refusal(struct group_consumer *consumer, const struct reply *reply)
{
    struct world *world = world_of(consumer);
    uint32_t code = reply->error.code;
    world_trace(world, "not attached", consumer->ledger->index * 10 + consumer->index,
                consumer->client.machine, code);
    if (world->is_traced) {
        printf("    %.*s\n", (int)reply->error.text.length, reply->error.text.data);
    }
    if (code == WIRE_REFUSED) {
        take_hint(consumer, reply->error.text);
    }
    consumer->creates |= code == WIRE_NOT_FOUND;
    consumer->is_dismissed = code == WIRE_GONE;
    if (code == WIRE_GONE) {
        // The error has no flags, so it counts as the vaguest kind of notice.
        const struct gone_notice notice = {.names = reply->error.text, .flags = GONE_MAYBE};
        group_notices_check(consumer->ledger, consumer->coordinator, consumer->asked_at.ns,
                            &notice);
    }
    // The node refuses a start that would let a policy remove jobs, and advises an earlier one.
    bool skips_jobs = code == WIRE_INVALID_ARGUMENT && world->options.policies &&
                      !consumer->starts_early && consumer->ledger->start.kind != START_BEGINNING &&
                      memmem(reply->error.text.data, reply->error.text.length, "earlier start", 13);
    bool is_unreached = is_refused_as_unreached(consumer, reply);
    consumer->unreached_count += is_unreached;
    consumer->starts_early |= skips_jobs || consumer->unreached_count >= UNREACHED_TRIES;
    if ((code == WIRE_INVALID_ARGUMENT && !skips_jobs && !is_unreached) ||
        code == WIRE_INVALID_GLOB || code == WIRE_UNSUPPORTED ||
        (code == WIRE_INTERNAL && !world->options.disk_faults) || code == WIRE_NOT_IN_FLIGHT) {
        world_violation(world, "groups", "consumer %u of %s is refused: %.*s", consumer->index,
                        consumer->ledger->name, (int)reply->error.text.length,
                        reply->error.text.data);
    }
    leave(consumer);
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct group_consumer *consumer = consumer_of(client);
    bool is_attachment = reply->id == consumer->attach;
    consumer->heard_at = client->world->schedule.now;
    if (reply->kind == REPLY_HELLO) {
        return;
    }
    if (reply->kind == REPLY_ACKED || (reply->kind == REPLY_ERROR && !is_attachment)) {
        words_take_answer(consumer, reply);
    } else if (!is_attachment) {
        world_violation(client->world, "simulator", "a reply of kind %u to nothing", reply->kind);
    } else if (reply->kind == REPLY_ATTACHED) {
        take_attached(consumer, reply);
    } else if (reply->kind == DELIVERY_ASSIGNED || reply->kind == DELIVERY_ASSIGNED_CHUNKS) {
        take_assigned(consumer, reply);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_MOVED) {
        take_moved(consumer);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE) {
        group_notices_check(consumer->ledger, consumer->coordinator, consumer->asked_at.ns,
                            &reply->mark.gone);
    } else if (reply->kind == REPLY_ERROR) {
        take_refusal(consumer, reply);
    } else if (reply->kind == DELIVERY_END) {
        leave(consumer);
    }
}

static const struct plain_client_ops GROUP_CONSUMER_OPS = {.take = on_reply, .closed = on_closed};

// --- Where it is -------------------------------------------------------------------------------

static void say_attach(struct group_consumer *consumer)
{
    struct request request = {.kind = REQUEST_ATTACH, .id = ++consumer->request_last};
    struct request_attach *attach = &request.attach;
    bool is_fast = consumer->is_settled || chance(consumer, 50);
    consumer->in_flight_max = is_fast                ? IN_FLIGHT_MANY
                              : chance(consumer, 30) ? 1
                                                     : (uint32_t)between(consumer, 1, 20);
    attach->name = bytes_of_text(consumer->ledger->name);
    attach->in_flight = consumer->in_flight_max;
    attach->credit_bytes = consumer->is_settled ? 0 : consumer->credit_bytes;
    attach->heartbeat_ms = HEARTBEAT_MS;
    attach->create = consumer->creates;
    attach->start = consumer->starts_early ? (struct request_start){.kind = START_BEGINNING}
                                           : consumer->ledger->start;
    attach->definition = consumer->ledger->definition;
    consumer->attach = request.id;
    consumer->asked_at = world_of(consumer)->schedule.now;
    for (unsigned i = 0; i < world_of(consumer)->machines_count; i++) {
        consumer->asked_lives[i] = world_of(consumer)->machines[i]->life;
    }
    plain_client_send(&consumer->client, &request);
}

static void connect_somewhere(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    unsigned machine = (unsigned)random_below(&consumer->random, world->machines_count);
    if (consumer->hint != UINT32_MAX) {
        machine = consumer->hint;
        consumer->hint = UINT32_MAX;
    }
    if (world->machines[machine]->is_given_up || world->machines[machine]->may_fork ||
        !plain_client_connect(&consumer->client, machine)) {
        return;
    }
    consumer->heard_at = world->schedule.now;
    say_attach(consumer);
}

static void misbehave(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    uint64_t kind = random_below(&consumer->random, 100);
    if (kind < 7) {
        world_trace(world, "dies", consumer->ledger->index * 10 + consumer->index, 0, 0);
        leave(consumer);
    } else if (kind < 13 && !consumer->is_stopping) {
        words_stop(consumer);
    } else if (kind < 18) {
        consumer->silent_until = world_after_ms(world, between(consumer, 500, 14000));
    }
}

static void on_next(struct happening *happening)
{
    struct group_consumer *consumer = container_of(happening, struct group_consumer, next);
    struct world *world = world_of(consumer);
    if (!plain_client_is_connected(&consumer->client)) {
        connect_somewhere(consumer);
    } else if (consumer->is_dying) {
        leave(consumer);
    } else if (instant_reached(instant_add(consumer->heard_at, duration_ms(SILENCE_MS)),
                               world->schedule.now)) {
        leave(consumer);
    } else if (consumer->is_attached && !consumer->is_settled &&
               instant_reached(consumer->silent_until, world->schedule.now)) {
        misbehave(consumer);
    }
    schedule_hasten(&world->schedule, happening,
                    world_after_ms(world, between(consumer, 50, 1500)));
}

// --- Life --------------------------------------------------------------------------------------

struct group_consumer *group_consumer_new(struct ledger *ledger, unsigned index)
{
    struct group_consumer *consumer = memory_new(1, sizeof *consumer);
    consumer->ledger = ledger;
    consumer->index = (uint8_t)index;
    plain_client_init(&consumer->client, ledger->world, &GROUP_CONSUMER_OPS, "group");
    consumer->client.features =
        (index % 3 < 2 ? FEATURE_CHUNKS | FEATURE_LZ4 : 0) | (index % 4 != 1 ? FEATURE_EXTEND : 0);
    if (ledger->world->options.forgets && index != 2) {
        consumer->client.features |= FEATURE_GONE;
    }
    random_init(&consumer->random, random_u64(&ledger->random));
    consumer->next.happen = on_next;
    words_init(consumer);
    consumer->request_last = 1; // hello's
    consumer->coordinator = COORDINATOR_UNKNOWN;
    consumer->hint = UINT32_MAX;
    consumer->creates = chance(consumer, 70);
    consumer->credit_bytes = chance(consumer, 30) ? (uint64_t)between(consumer, 1, 5000) : 0;
    return consumer;
}

void group_consumer_free(struct group_consumer *consumer)
{
    plain_client_close(&consumer->client);
    forget(consumer);
    plain_client_deinit(&consumer->client);
    schedule_clear(&world_of(consumer)->schedule, &consumer->next);
    words_deinit(consumer);
    free(consumer->held);
    free(consumer);
}

void group_consumer_start(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    schedule_set(&world->schedule, &consumer->next,
                 world_after_ms(world, between(consumer, 0, 6000)));
    words_start(consumer);
}

void group_consumer_leave(struct group_consumer *consumer, unsigned machine)
{
    if (plain_client_is_connected(&consumer->client) && consumer->client.machine == machine) {
        leave(consumer);
    }
}

void group_consumer_settle(struct group_consumer *consumer)
{
    struct world *world = world_of(consumer);
    consumer->is_settled = true;
    consumer->creates = true;
    consumer->silent_until = world->schedule.now;
    for (uint32_t i = 0; i < consumer->held_count; i++) {
        consumer->held[i].work_until_ns = 0;
    }
    bool is_asked = consumer->is_attached || consumer->attach != 0;
    if (is_asked && (consumer->in_flight_max < IN_FLIGHT_MANY || consumer->credit_bytes > 0)) {
        leave(consumer); // to come back with room for everything
    } else if (consumer->is_attached) {
        words_act_in(consumer, 100);
    }
}

bool group_consumer_is_direct(const struct group_consumer *consumer)
{
    return consumer->is_attached && consumer->coordinator == consumer->client.machine &&
           !network_is_under_way(&consumer->client.endpoint);
}

uint64_t group_consumer_attachment(const struct group_consumer *consumer)
{
    return consumer->is_attached ? consumer->attachment : 0;
}
