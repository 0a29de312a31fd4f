// Frames are made by hand, so that every field of the protocol can be used. A producer without tags
// sends each produce once, and leaves unknown what its answer did not say. One with tags repeats
// its unanswered produces in order on the next connection, and loses connections on purpose.
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/http_gateway.h"
#include "tests/simulation/clients/producer_state.h"
#include "tests/simulation/clients/stragglers.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RECONNECT_MS_MAX = 400,
    LOSS_NS_MAX = 1500000, // about the time of an answer
    KEY_MS = 400,          // a new local key comes into use so often
    KEYS_IN_USE = 16,
};

static struct producer *producer_of(struct endpoint *endpoint)
{
    return container_of(endpoint, struct producer, endpoint);
}

// --- Attempts ----------------------------------------------------------------------------------

void producer_finish(struct producer *producer, struct outstanding *outstanding,
                     enum produce_state state)
{
    producer->world->history.produces[outstanding->number].state = (uint8_t)state;
    buffer_deinit(&outstanding->events);
    buffer_deinit(&outstanding->cursor);
    const struct outstanding *end = &producer->outstanding[--producer->outstanding_count];
    memmove(outstanding, outstanding + 1, (size_t)(end - outstanding) * sizeof *outstanding);
}

void producer_doubt(const struct producer *producer, struct outstanding *outstanding)
{
    struct produce_tag *tag = &outstanding->request.tag;
    const struct request_produce *request = &outstanding->request;
    struct history_produce *produce = &producer->world->history.produces[outstanding->number];
    outstanding->is_in_doubt = true;
    // The refusals that concern only this produce do not stop the pipeline.
    produce->may_be_overtaken |= producer->token || outstanding->cursor.length > 0 ||
                                 request->replicas > 1 ||
                                 (produce->local_key != 0 && producer->world->options.upgrades);
    if (produce_tag_names(tag, &producer->node)) {
        return;
    }
    outstanding->has_many_nodes |=
        producer->is_behind_balancer || tag->nodes_count == REPEAT_NODES_MAX;
    if (outstanding->has_many_nodes) {
        tag->nodes_count = 0;
    } else {
        tag->nodes[tag->nodes_count++] = producer->node;
    }
}

static void send_out(struct producer *producer)
{
    if (producer->http) {
        http_gateway_send(producer->http, buffer_bytes(&producer->out));
        buffer_clear(&producer->out);
        return;
    }
    size_t room = network_room(&producer->endpoint);
    size_t length = producer->out.length < room ? producer->out.length : room;
    if (length > 0) {
        network_write(&producer->endpoint, bytes_of(producer->out.data, length));
        buffer_consume(&producer->out, length);
    }
}

static void submit(struct producer *producer, const struct request *request)
{
    memory_must(request_encode(request, &producer->out));
    send_out(producer);
}

static bool is_any_sent(const struct producer *producer)
{
    bool is_sent = false;
    for (unsigned i = 0; i < producer->outstanding_count; i++) {
        is_sent |= producer->outstanding[i].is_sent;
    }
    return is_sent;
}

static void number_attempt(struct producer *producer, struct outstanding *outstanding)
{
    struct world *world = producer->world;
    struct produce_tag *tag = &outstanding->request.tag;
    producer->last_attempt += is_any_sent(producer) ? 1 : 2; // a gap begins a new run
    tag->attempt.number = producer->last_attempt;
    if (outstanding->is_in_doubt) {
        tag->age_ms = (uint32_t)((world->schedule.now.ns - outstanding->first_at.ns) / 1000000);
        return;
    }
    tag->attempt.first = tag->attempt.number;
    if (producer->has_idle_lane && world_chance(world, 70)) {
        tag->attempt.lane = producer->idle_lane;
    } else {
        random_bytes(&world->random, tag->attempt.lane.bytes, sizeof tag->attempt.lane.bytes);
    }
    producer->has_idle_lane = false;
}

// No attempt overtakes an earlier one of its connection, so the way changes only between pipelines.
// A node may store a duplicate if it has dropped the lane, as a tiny table does at once.
static void choose_delivery(struct producer *producer, bool is_repeat)
{
    struct world *world = producer->world;
    if (!is_any_sent(producer) && producer->delivery != DELIVERY_LATE) {
        bool is_straggling = world_chance(world, is_repeat ? 25 : 4) &&
                             stragglers_begin(producer->stragglers, producer->machine);
        bool is_twice = world->options.lanes_max == 0 && world_chance(world, 30);
        producer->delivery = !is_straggling ? DELIVERY_DIRECT
                             : is_twice     ? DELIVERY_TWICE
                                            : DELIVERY_LATE;
    }
    if (producer->delivery == DELIVERY_LATE || world_chance(world, is_repeat ? 10 : 5)) {
        schedule_hasten(&world->schedule, &producer->loss,
                        world_after(world, world_between(world, 0, LOSS_NS_MAX)));
    }
}

static void send_attempt(struct producer *producer, struct outstanding *outstanding)
{
    struct world *world = producer->world;
    const uint32_t local_key = world->history.produces[outstanding->number].local_key;
    char key[16];
    snprintf(key, sizeof key, "p%u", local_key - 1); // as those of the numbered clients
    if (producer->stragglers) {
        number_attempt(producer, outstanding);
        choose_delivery(producer, outstanding->is_in_doubt);
    }
    if (producer->stragglers || local_key != 0) {
        once_note_attempt(world, outstanding->number, producer->machine, &outstanding->request.tag);
    }
    struct request request = {.kind = REQUEST_PRODUCE,
                              .id = PRODUCE_REQUEST_ID_FIRST + outstanding->number,
                              .produce = outstanding->request};
    request.produce.events = buffer_bytes(&outstanding->events);
    request.produce.after.cursor = buffer_bytes(&outstanding->cursor);
    request.produce.local_key = local_key != 0 ? bytes_of_text(key) : (struct bytes){0};
    if (producer->pipeline != 0 && !event_id_is_none(producer->last_id.id)) {
        request.produce.last_id = producer->last_id;
    }
    world_trace(world, outstanding->is_in_doubt ? "repeat" : "produce", producer->machine,
                outstanding->number, request.produce.events_count);
    outstanding->is_sent = true;
    outstanding->sent_at = world->schedule.now;
    outstanding->is_duplicated = false;
    if (producer->delivery != DELIVERY_DIRECT) {
        struct buffer frame = {0};
        memory_must(request_encode(&request, &frame));
        outstanding->is_duplicated = stragglers_add(producer->stragglers, buffer_bytes(&frame));
        buffer_deinit(&frame);
    }
    if (outstanding->is_duplicated) {
        producer_doubt(producer, outstanding);
    }
    if (producer->delivery != DELIVERY_LATE) {
        submit(producer, &request);
    }
}

// --- The connection ----------------------------------------------------------------------------

static void give_up_old_repeats(struct producer *producer)
{
    for (unsigned i = producer->outstanding_count; i > 0; i--) {
        struct outstanding *outstanding = &producer->outstanding[i - 1];
        struct instant end = instant_add(outstanding->first_at, duration_ms(REPEAT_PATIENCE_MS));
        if (instant_reached(end, producer->world->schedule.now)) {
            once_check_given_up(producer->world, outstanding->number, producer->machine);
            producer_finish(producer, outstanding, PRODUCE_UNKNOWN);
        }
    }
}

static void plan_repeats(struct producer *producer)
{
    struct world *world = producer->world;
    int64_t ns = duration_ms(RECONNECT_MS_MAX).ns >> world_between(world, 0, 10);
    schedule_set(&world->schedule, &producer->reconnect, world_after(world, ns));
}

void producer_disconnect(struct producer *producer)
{
    for (unsigned i = producer->outstanding_count; i > 0; i--) {
        struct outstanding *outstanding = &producer->outstanding[i - 1];
        if (!producer->stragglers || producer->is_stopped) {
            producer_finish(producer, outstanding, PRODUCE_UNKNOWN);
        } else if (outstanding->is_sent) {
            outstanding->is_sent = false;
            producer_doubt(producer, outstanding);
        }
    }
    if (producer->outstanding_count > 0) {
        plan_repeats(producer);
    }
    schedule_clear(&producer->world->schedule, &producer->loss);
    producer->delivery = DELIVERY_DIRECT;
    producer->is_ready = false;
    buffer_clear(&producer->in);
    buffer_clear(&producer->out);
    network_close(&producer->endpoint);
}

// Ids are ordered by the last id, which another cluster ignores, as any node does a wild one.
static void take_hello(struct producer *producer, const struct reply_hello *hello)
{
    struct uuid cluster;
    memcpy(cluster.bytes, hello->cluster.data, sizeof cluster.bytes);
    memcpy(producer->node.bytes, hello->node.data, sizeof producer->node.bytes);
    if (producer->stragglers && !producer->http && !producer->world->options.poison &&
        (producer->pipeline == 0 || !uuid_equal(&cluster, &producer->last_id.cluster))) {
        producer->pipeline++;
        producer->last_id = (struct last_id){.cluster = cluster};
        for (unsigned i = 0; i < producer->outstanding_count; i++) {
            producer->world->history.produces[producer->outstanding[i].number].pipeline = 0;
        }
    }
    producer->is_ready = true;
    give_up_old_repeats(producer);
    for (unsigned i = 0; i < producer->outstanding_count; i++) {
        send_attempt(producer, &producer->outstanding[i]);
    }
}

static void take_reply(struct producer *producer, const struct reply *reply)
{
    if (reply->kind == REPLY_HELLO) {
        take_hello(producer, &reply->hello);
    } else if (producer->token && reply->id == 0) { // it is denied, and the connection ends
        producer->is_ready = false;
    } else {
        producer_take_answer(producer, reply);
    }
}

static void on_readable(struct endpoint *endpoint)
{
    struct producer *producer = producer_of(endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(buffer_append(&producer->in, http_gateway_receive(producer->http, bytes)));
        network_consume(endpoint, bytes.length);
    }
    struct bytes rest = buffer_bytes(&producer->in);
    struct bytes message;
    size_t needed;
    while (frame_next(&rest, FRAME_BYTES_MAX, &message, &needed) == 0) {
        struct reply reply;
        struct reason reason = {0};
        int err = reply_decode(message, &reply, &reason);
        if (err != 0) {
            world_violation(producer->world, "simulator", "a reply that cannot be read: %s",
                            reason.text);
            return;
        }
        take_reply(producer, &reply);
        if (!endpoint->connection) {
            return;
        }
    }
    buffer_consume(&producer->in, producer->in.length - rest.length);
    if (network_has_ended(endpoint)) {
        producer_disconnect(producer);
    }
}

static void on_writable(struct endpoint *endpoint)
{
    send_out(producer_of(endpoint));
}

static const struct endpoint_ops PRODUCER_OPS = {.readable = on_readable, .writable = on_writable};

static void connect_somewhere(struct producer *producer)
{
    struct world *world = producer->world;
    unsigned home = producer->index % world->machines_count;
    producer->machine = world_chance(world, producer->outstanding_count > 0 ? 25 : 70)
                            ? home
                            : (unsigned)random_below(&world->random, world->machines_count);
    struct machine *machine = world->machines[producer->machine];
    const struct token *token = tokens_lend(world->tokens);
    producer->token = token;
    producer->endpoint.is_guest = token != NULL;
    if (machine_accept(machine, &producer->endpoint)) {
        struct request hello = {.kind = REQUEST_HELLO, .id = 1};
        hello.hello = (struct request_hello){
            .version_min = 1, .version_max = 1, .client_name = bytes_of_text("producer")};
        hello.hello.token = token ? bytes_of(token->bytes, sizeof token->bytes) : bytes_of(NULL, 0);
        producer->life = machine->life;
        submit(producer, &hello);
    }
}

static void on_loss(struct happening *happening)
{
    producer_disconnect(container_of(happening, struct producer, loss));
}

static void on_reconnect(struct happening *happening)
{
    struct producer *producer = container_of(happening, struct producer, reconnect);
    if (!producer->endpoint.connection && producer->outstanding_count > 0) {
        connect_somewhere(producer);
    }
}

// --- Produces ----------------------------------------------------------------------------------

static void append_event(struct producer *producer, uint32_t number, uint32_t place,
                         uint64_t ttl_ms, struct buffer *events)
{
    struct world *world = producer->world;
    uint8_t name = produce_name_at(&world->history.produces[number], place);
    uint8_t data[EVENT_MARK_LENGTH + 4096];
    size_t padding = (size_t)random_below(&world->random, world->options.event_bytes_max + 1);
    padding = padding < sizeof data - EVENT_MARK_LENGTH ? padding : sizeof data - EVENT_MARK_LENGTH;
    store_be64(data, number);
    store_be32(data + 8, place);
    memset(data + EVENT_MARK_LENGTH, 'x', padding);
    struct buffer attributes = {0};
    event_append_attribute(number, place, ttl_ms, &attributes);
    memory_must(event_append(events, bytes_of_text(HISTORY_NAMES[name]),
                             bytes_of(data, EVENT_MARK_LENGTH + padding),
                             buffer_bytes(&attributes)));
    buffer_deinit(&attributes);
}

// What some machine holds, which the one that is asked may not hold yet.
static uint64_t choose_after(struct world *world, struct request_after *after,
                             struct buffer *cursor)
{
    const struct machine *machine =
        world->machines[random_below(&world->random, world->machines_count)];
    uint64_t above = 0;
    if (machine->is_up && !machine->branch && !machine->is_poisoned) {
        const struct version_vector *held = &machine->store->published.vector;
        memory_must(version_vector_encode(held, cursor));
        *after = (struct request_after){.cursor = buffer_bytes(cursor), .timeout_ms = 500};
        for (uint32_t i = 0; i < held->count; i++) {
            above = held->entries[i].counter > above ? held->entries[i].counter : above;
        }
    }
    return above;
}

static void add_produce(struct producer *producer, uint8_t name, uint32_t local_key)
{
    struct world *world = producer->world;
    uint32_t count = 1 + (uint32_t)random_below(&world->random, world->options.batch_max);
    if (world_chance(world, 2)) {
        // Several chunks.
        count = CHUNK_EVENTS_MAX + 1 +
                (uint32_t)random_below(&world->random, PRODUCER_EVENTS_MAX - CHUNK_EVENTS_MAX);
    }
    uint32_t number =
        history_new_produce(&world->history, producer->machine, producer->life, name, count);
    struct history_produce *produce = &world->history.produces[number];
    produce->is_mixed = world_chance(world, 25) && local_key == 0;
    produce->writer = (uint16_t)producer->index;
    produce->local_key = local_key;
    produce->pipeline = producer->pipeline;
    struct outstanding *outstanding = &producer->outstanding[producer->outstanding_count++];
    *outstanding = (struct outstanding){
        .number = number, .request.events_count = count, .first_at = world->schedule.now};
    // A token has no right to trim.
    bool has_ttl = world->options.ttls && !producer->token && world_chance(world, 30);
    uint64_t ttl_ms = has_ttl ? (uint64_t)world_between(world, 1, 3000) : 0;
    for (uint32_t i = 0; i < count; i++) {
        append_event(producer, number, i, ttl_ms * ((number + i) % 3), &outstanding->events);
    }
    struct request_produce *request = &outstanding->request;
    bool is_paused = world->options.scenario == SCENARIO_PAUSES;
    if (world_chance(world, is_paused ? 60 : 20)) {
        uint32_t replicas = 1 + (uint32_t)random_below(&world->random, world->machines_count);
        request->replicas = is_paused ? 2 : replicas > 16 ? 16 : replicas;
        request->replicas_timeout_ms = 200 + (uint32_t)random_below(&world->random, 2000);
    }
    if (world_chance(world, 8)) {
        outstanding->above = choose_after(world, &request->after, &outstanding->cursor);
    }
    second_copy_note_sent(world, outstanding->events.length);
    send_attempt(producer, outstanding);
}

// The gateway sends its next request also after an error, so repeats over HTTP are not pipelined.
static bool has_room(const struct producer *producer)
{
    unsigned max = producer->http && producer->stragglers ? 1 : OUTSTANDING_MAX;
    return producer->is_ready && producer->outstanding_count < max;
}

// Local keys are shared by all producers, and often equal to a key of a numbered client.
static uint32_t choose_local_key(struct world *world)
{
    uint32_t newest = (uint32_t)(world->schedule.now.ns / duration_ms(KEY_MS).ns);
    uint32_t age = (uint32_t)world_between(world, 0, KEYS_IN_USE) >> world_between(world, 0, 3);
    if (world->operations.count > 0 && world_chance(world, 30)) {
        return 1 + world->operations.count - (uint32_t)world_between(world, 0, 2);
    }
    return 1 + (newest > age ? newest - age : 0);
}

static void produce(struct producer *producer)
{
    struct world *world = producer->world;
    uint8_t name = (uint8_t)random_below(&world->random, NAMES_PLAIN);
    uint32_t local_key = 0;
    if (world->options.local_keys && world_chance(world, 40)) {
        name = world_chance(world, 50) ? NAME_KEYED : name % 2;
        local_key = choose_local_key(world);
    }
    add_produce(producer, name, local_key);
    // A second produce of the key races with the first. Repeats need pipelines.
    while ((local_key != 0 || producer->stragglers) && has_room(producer) &&
           world_chance(world, 20)) {
        add_produce(producer, name, local_key);
    }
}

static void on_next(struct happening *happening)
{
    struct producer *producer = container_of(happening, struct producer, next);
    struct world *world = producer->world;
    if (producer->is_stopped) {
        return;
    }
    if (!producer->endpoint.connection) {
        connect_somewhere(producer);
    } else if (world_chance(world, producer->token ? 5 : 1)) {
        producer_disconnect(producer);
    } else if (producer->has_replied) {
        producer->has_replied = false;
    } else if (has_room(producer)) {
        produce(producer);
    }
    schedule_set(&world->schedule, happening,
                 world_after(world, world_between(world, 0, 2000000LL * world->options.think_ms)));
}

struct producer *producer_new(struct world *world, unsigned index)
{
    struct producer *producer = memory_new(1, sizeof *producer);
    producer->world = world;
    producer->index = index;
    producer->endpoint.ops = &PRODUCER_OPS;
    producer->http = http_gateway_new(world, &producer->endpoint, index);
    producer->next.happen = on_next;
    producer->loss.happen = on_loss;
    producer->reconnect.happen = on_reconnect;
    if (world->options.tags && world_chance(world, 80)) {
        producer->stragglers = stragglers_new(world, index);
        producer->is_behind_balancer = world_chance(world, 35);
    }
    return producer;
}

void producer_free(struct producer *producer)
{
    producer->is_stopped = true;
    producer_disconnect(producer);
    stragglers_free(producer->stragglers);
    schedule_clear(&producer->world->schedule, &producer->reconnect);
    schedule_clear(&producer->world->schedule, &producer->next);
    http_gateway_free(producer->http);
    buffer_deinit(&producer->in);
    buffer_deinit(&producer->out);
    free(producer);
}

void producer_start(struct producer *producer)
{
    producer->is_stopped = false;
    schedule_set(&producer->world->schedule, &producer->next, producer->world->schedule.now);
}

void producer_stop(struct producer *producer)
{
    producer->is_stopped = true;
    stragglers_drop(producer->stragglers);
    if (producer->stragglers && !producer->is_ready) {
        producer_disconnect(producer);
    }
}

void producer_reply(struct producer *producer, unsigned machine)
{
    if (producer->machine == machine && !producer->is_stopped && !producer->has_replied &&
        has_room(producer)) {
        producer->has_replied = true;
        produce(producer);
    }
}

bool producers_are_answered(struct world *world)
{
    for (unsigned i = 0; i < world->producers_count; i++) {
        if (world->producers[i]->outstanding_count > 0) {
            return false;
        }
    }
    return true;
}
