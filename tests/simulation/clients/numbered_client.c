// All clients compete for a few namespaces and producers. Each repeats its own failed requests, at
// any node, and sometimes a recent request of another client, so that copies of a request race.
// Nothing is judged here but the time that an answer takes, and whether a scan is whole.
#include "tests/simulation/clients/numbered_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "proto/model/numbered/transaction.h"
#include "server/session/node.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0x6e0b3,
    OUTSTANDING_MAX = 4,
    REQUEST_ID_FIRST = 16,
    PRODUCER_NAMES = 2,
    RECENT_OPERATIONS = 12,
    ANSWER_MS = 3500,                   // a node promises 3 s at the default cluster_timeout
    SLOW_ANSWER_MS = ANSWER_MS + 15000, // if the votes depend on a slow disk
    PROBE_MS = 100,
};

// The client's belief about the producers of a namespace, from the answers that it got.
struct belief {
    uint64_t epoch[PRODUCER_NAMES];
    uint64_t sequence[PRODUCER_NAMES]; // the next one
};

struct numbered_client {
    struct plain_client client;
    struct random random;
    unsigned index;
    struct happening next;
    bool is_stopped;
    bool is_probing;
    unsigned probed; // machine
    char trouble[300];
    struct belief beliefs[NAMES_COUNT];
    uint64_t versions[NAMES_COUNT]; // as it believes; above 0 only if the namespace has numbers
    struct event_id recent;         // the first event of its last stored request
    uint32_t outstanding[OUTSTANDING_MAX]; // operations, the oldest first
    unsigned outstanding_count;
    struct instant waits_since; // for the oldest
    uint32_t previous;          // the last numbered produce on this connection
    uint32_t retries[OUTSTANDING_MAX];
    unsigned retries_count;
};

static unsigned below(struct numbered_client *client, unsigned bound)
{
    return (unsigned)random_below(&client->random, bound);
}

static bool chance(struct numbered_client *client, unsigned percent)
{
    return below(client, 100) < percent;
}

static struct operation *operation_at(struct numbered_client *client, uint32_t index)
{
    return &client->client.world->operations.items[index];
}

static struct bytes producer_text(const struct intent *intent, char text[16])
{
    snprintf(text, 16, "p%u", intent->producer); // keys and names share some texts
    return intent->producer_kind == PRODUCER_NONE ? bytes_of(NULL, 0) : bytes_of_text(text);
}

// --- Requests ----------------------------------------------------------------------------------

static uint32_t begin(struct numbered_client *client, struct operation operation)
{
    struct world *world = client->client.world;
    operation.machine = client->client.machine;
    operation.sent_at = world->schedule.now;
    operation.is_http = client->client.http;
    bool is_pipelined = operation.kind == OPERATION_PRODUCE && !operation.is_http;
    operation.previous = is_pipelined ? client->previous : NO_OPERATION;
    uint32_t index = operations_add(&world->operations, &operation);
    if (operation.kind == OPERATION_PRODUCE) {
        client->previous = index;
    }
    if (client->outstanding_count == 0) {
        client->waits_since = world->schedule.now;
    }
    client->outstanding[client->outstanding_count++] = index;
    return index;
}

static void append_events(const struct world *world, uint32_t index, struct buffer *out)
{
    const struct operation *operation = &world->operations.items[index];
    struct buffer attributes = {0};
    uint8_t data[OPERATION_DATA_LENGTH];
    store_be64(data, operation->produce);
    store_be32(data + EVENT_MARK_LENGTH, index);
    for (uint32_t place = 0; place < operation->count; place++) {
        uint8_t name = produce_name_at(&world->history.produces[operation->produce], place);
        store_be32(data + 8, place);
        buffer_clear(&attributes);
        event_append_attribute(operation->produce, place, 0, &attributes);
        memory_must(event_append(out, bytes_of_text(HISTORY_NAMES[name]),
                                 bytes_of(data, sizeof data), buffer_bytes(&attributes)));
    }
    buffer_deinit(&attributes);
}

static uint32_t add_to_history(struct numbered_client *client, const struct operation *operation)
{
    struct world *world = client->client.world;
    uint32_t number =
        history_new_produce(&world->history, client->client.machine, client->client.life,
                            operation->intent.name, operation->count);
    struct history_produce *produce = &world->history.produces[number];
    produce->writer = (uint16_t)(world->producers_count + client->index);
    produce->is_judged = operation->kind == OPERATION_PRODUCE;
    produce->names = parts_list_names(operation->parts);
    return number;
}

// Sends a produce of either kind, or a transaction.
static void send_write(struct numbered_client *client, struct operation operation)
{
    struct world *world = client->client.world;
    const struct intent *intent = &operation.intent;
    operation.produce = operation.count > 0 ? add_to_history(client, &operation) : UINT32_MAX;
    uint32_t index = begin(client, operation);
    struct buffer events = {0};
    struct buffer steps = {0};
    char text[16];
    append_events(world, index, &events);
    parts_encode(operation.parts, &steps);
    struct request request = {.kind = REQUEST_PRODUCE, .id = REQUEST_ID_FIRST + index};
    if (operation.kind == OPERATION_PLAIN) {
        request.produce.events_count = operation.count;
        request.produce.events = buffer_bytes(&events);
    } else {
        request.kind = REQUEST_NUMBERED;
        request.numbered.events_count = operation.count;
        request.numbered.events = buffer_bytes(&events);
        request.numbered.steps = buffer_bytes(&steps);
        request.numbered.conditions = (struct produce_conditions){
            .expect = intent->expect,
            .version = intent->version,
            .producer_kind = intent->producer_kind,
            .producer = producer_text(intent, text),
            .epoch = intent->epoch,
            .sequence = intent->sequence,
        };
    }
    world_trace(world, operation.is_transaction ? "transaction" : "produce", client->client.machine,
                operation.produce, operation.count);
    plain_client_send(&client->client, &request);
    buffer_deinit(&events);
    buffer_deinit(&steps);
}

static void produce(struct numbered_client *client, enum operation_kind kind, struct intent intent,
                    uint32_t count)
{
    send_write(client, (struct operation){.kind = kind, .intent = intent, .count = count});
}

// Takes the parts. A transaction without events has no key.
static void transact(struct numbered_client *client, struct parts parts, bool has_key, uint32_t key)
{
    struct operation operation = {
        .kind = OPERATION_PRODUCE,
        .intent = {.name = parts_first_name(parts), .expect = EXPECT_ANY},
        .parts = parts,
        .count = parts_count_events(parts),
        .is_transaction = true,
    };
    if (has_key && operation.count > 0) {
        operation.intent.producer_kind = PRODUCER_KEY;
        operation.intent.producer = key;
    }
    send_write(client, operation);
}

static uint8_t choose_name(struct numbered_client *client)
{
    return (uint8_t)(NAMES_PLAIN + (chance(client, 50) ? 0 : below(client, NAMES_NUMBERED)));
}

static void choose_producer(struct numbered_client *client, struct intent *intent)
{
    struct belief *belief = &client->beliefs[intent->name];
    unsigned kind = below(client, 10);
    if (kind < 3 && intent->expect != EXPECT_NO_NUMBER) {
        return;
    }
    if (kind < 7) {
        intent->producer_kind = PRODUCER_KEY;
        intent->producer = client->client.world->operations.count;
        return;
    }
    unsigned name = chance(client, 80) ? client->index % PRODUCER_NAMES : below(client, 2);
    if (chance(client, 8)) {
        belief->epoch[name]++;
        belief->sequence[name] = chance(client, 85) ? 0 : 1;
    }
    intent->producer_kind = PRODUCER_NAMED;
    intent->producer = name;
    intent->epoch = belief->epoch[name];
    intent->sequence = belief->sequence[name]++;
}

// Events without numbers go only where they cannot come before the first numbered one.
static struct intent choose_intent(struct numbered_client *client)
{
    struct intent intent = {.name = choose_name(client), .expect = EXPECT_VERSION};
    uint64_t version = client->versions[intent.name];
    unsigned kind = below(client, 20);
    if (kind < 7) {
        intent.expect = EXPECT_ANY;
    } else if (kind < 9) {
        intent.expect = EXPECT_EXISTS;
    } else if (kind < 12) {
        intent.expect = EXPECT_NO_NUMBER;
        intent.name = version > 0 && chance(client, 50) ? intent.name : NAME_KEYED;
    } else if (kind > 12) { // otherwise "none"
        intent.version = version + (kind == 13 ? below(client, 4) : 0);
    }
    choose_producer(client, &intent);
    return intent;
}

static void produce_anew(struct numbered_client *client)
{
    struct intent intent = choose_intent(client);
    uint32_t count = chance(client, 60) ? 1 : 2 + below(client, 3);
    if (chance(client, 1)) {
        count = 65 + below(client, 100); // several chunks
    }
    if (intent.expect == EXPECT_VERSION && client->versions[intent.name] > 0) {
        client->versions[intent.name] += count; // the next one builds on it
    }
    produce(client, OPERATION_PRODUCE, intent, count);
}

static struct parts choose_parts(struct numbered_client *client)
{
    return parts_choose(&client->random, client->versions, client->client.world->options.forgets);
}

static void transact_anew(struct numbered_client *client)
{
    bool has_key = chance(client, 70);
    transact(client, choose_parts(client), has_key, client->client.world->operations.count);
}

// Returns false if this operation is none that may be repeated. Sometimes only the key is the same:
// it then counts if the first event has the same namespace, whatever kind of request had it.
static bool repeat(struct numbered_client *client, uint32_t index)
{
    const struct operation *operation = operation_at(client, index);
    struct intent intent = operation->intent;
    if (operation->kind != OPERATION_PRODUCE || intent.producer_kind == PRODUCER_NONE) {
        return false;
    }
    if (intent.producer_kind == PRODUCER_KEY && chance(client, 10)) {
        transact(client, choose_parts(client), true, intent.producer);
    } else if (!operation->is_transaction) {
        produce(client, OPERATION_PRODUCE, intent, operation->count);
    } else if (chance(client, 90)) {
        transact(client, parts_copy(operation->parts), true, intent.producer);
    } else {
        intent.expect = intent.name < NAMES_PLAIN ? EXPECT_NO_NUMBER : EXPECT_ANY;
        produce(client, OPERATION_PRODUCE, intent, 2);
    }
    return true;
}

static bool repeat_any(struct numbered_client *client)
{
    uint32_t count = client->client.world->operations.count;
    uint32_t range = chance(client, 40) ? 1 : chance(client, 60) ? RECENT_OPERATIONS : count;
    return count > 0 && repeat(client, count - 1 - below(client, range < count ? range : count));
}

static void send_barrier(struct numbered_client *client, uint32_t index)
{
    const struct request request = {.kind = REQUEST_BARRIER, .id = REQUEST_ID_FIRST + index};
    plain_client_send(&client->client, &request);
}

static void send_scan(struct numbered_client *client, uint32_t index)
{
    struct request request = {.id = REQUEST_ID_FIRST + index};
    scan_fill_request(operation_at(client, index)->scan, &request);
    plain_client_send(&client->client, &request);
}

static void scan_anew(struct numbered_client *client, bool is_linearizable)
{
    struct scan *scan = scan_new(&client->random, client->recent, client->client.http);
    scan->is_linearizable = is_linearizable;
    uint32_t index = begin(client, (struct operation){.kind = OPERATION_SCAN, .scan = scan});
    if (is_linearizable) {
        send_barrier(client, index);
    } else {
        send_scan(client, index);
    }
}

static void read_version(struct numbered_client *client, uint8_t name)
{
    struct intent intent = {.name = name};
    if (chance(client, 50) && !client->client.http) {
        intent.producer_kind = PRODUCER_NAMED;
        intent.producer = below(client, PRODUCER_NAMES);
    }
    send_barrier(client,
                 begin(client, (struct operation){.kind = OPERATION_READ, .intent = intent}));
}

static void send_one(struct numbered_client *client)
{
    unsigned kind = below(client, 100);
    if (client->retries_count > 0) {
        uint32_t index = client->retries[0];
        memmove(client->retries, client->retries + 1, --client->retries_count * sizeof index);
        if (repeat(client, index)) {
            return;
        }
    }
    struct intent plain = {.name = choose_name(client)};
    if (kind < 10) {
        read_version(client, plain.name);
    } else if (kind < 18) {
        scan_anew(client, kind < 15);
    } else if (kind < 21 && client->versions[plain.name] > 0) {
        produce(client, OPERATION_PLAIN, plain, 1);
    } else if (kind < 43) {
        transact_anew(client);
    } else if (kind < 80 || !repeat_any(client)) {
        produce_anew(client);
    }
}

// --- Answers -----------------------------------------------------------------------------------

static void plan_retry(struct numbered_client *client, uint32_t index)
{
    if (client->retries_count < OUTSTANDING_MAX) {
        client->retries[client->retries_count++] = index;
    }
}

static void note_outcome(struct numbered_client *client, const struct operation *operation,
                         enum produce_state state)
{
    struct world *world = client->client.world;
    if (operation->count > 0) {
        world->history.produces[operation->produce].state = state;
    }
}

static void disconnect(struct numbered_client *client)
{
    for (unsigned i = 0; i < client->outstanding_count; i++) {
        note_outcome(client, operation_at(client, client->outstanding[i]), PRODUCE_UNKNOWN);
        plan_retry(client, client->outstanding[i]);
    }
    client->outstanding_count = 0;
    client->previous = NO_OPERATION;
    plain_client_close(&client->client);
}

static void on_closed(struct plain_client *plain)
{
    disconnect(container_of(plain, struct numbered_client, client));
}

static void learn_from_transaction(struct numbered_client *client,
                                   const struct operation *operation)
{
    const struct parts parts = operation->parts;
    if (operation->verdict.outcome == OUTCOME_CONFLICT) {
        uint8_t name = parts.items[operation->failed_part].name;
        uint64_t version = operation->verdict.version;
        for (const struct part *part = parts.items; part < parts.items + operation->failed_part;
             part++) {
            uint64_t own = part->kind == PART_APPEND && part->name == name ? part->count : 0;
            version -= own < version ? own : version;
        }
        client->versions[name] = version;
    }
    for (uint32_t i = 0; operation->verdict.outcome == OUTCOME_STORED && i < parts.count; i++) {
        if (part_has_version(&parts.items[i])) {
            client->versions[parts.items[i].name] = parts.items[i].told.version;
        }
    }
}

static void learn(struct numbered_client *client, const struct operation *operation)
{
    uint64_t *version = &client->versions[operation->intent.name];
    const struct produce_verdict *verdict = &operation->verdict;
    struct belief *belief = &client->beliefs[operation->intent.name];
    if (operation->kind == OPERATION_READ || verdict->outcome == OUTCOME_CONFLICT) {
        *version = verdict->version;
    } else if (verdict->number > 0 && verdict->number + verdict->count > *version) {
        *version = verdict->number + verdict->count - 1;
    }
    bool is_surprise = operation->kind == OPERATION_READ || verdict->outcome > OUTCOME_REPEATED;
    if (operation->intent.producer_kind == PRODUCER_NAMED && is_surprise) {
        belief->epoch[operation->intent.producer] = verdict->has_sequence ? verdict->epoch : 0;
        belief->sequence[operation->intent.producer] =
            verdict->has_sequence ? verdict->sequence + 1 : 0;
    }
}

static void note_stored(struct numbered_client *client, const struct operation *operation,
                        struct event_id first)
{
    struct world *world = client->client.world;
    struct history_produce *produce = &world->history.produces[operation->produce];
    produce->state = PRODUCE_ACKED;
    produce->told = first;
    produce->nodes_durable = 1;
    client->recent = first;
    world->history.acked++;
    causes_note_acknowledged(world, produce);
    world_trace(world, "acked", operation->machine, operation->produce, first.counter);
}

static void take_error(struct numbered_client *client, uint32_t index, const struct reply *reply)
{
    struct world *world = client->client.world;
    struct operation *operation = operation_at(client, index);
    operation->error = reply->error.code;
    bool is_unknown = operation->error == WIRE_UNKNOWN_OUTCOME ||
                      (operation->kind == OPERATION_PLAIN && operation->error == WIRE_INTERNAL);
    note_outcome(client, operation, is_unknown ? PRODUCE_UNKNOWN : PRODUCE_REFUSED);
    plan_retry(client, index);
    snprintf(client->trouble, sizeof client->trouble, "%s: %.*s", wire_error_name(operation->error),
             (int)reply->error.text.length, (const char *)reply->error.text.data);
    if (world->is_traced) {
        printf("    %s\n", client->trouble);
    }
}

static uint64_t last_number(const struct reply *page)
{
    struct events events;
    struct received_event event;
    struct event_number number = {0};
    events_init(&events, page->events, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        (void)event_number_of(&event.fields, &number);
    }
    return number.number;
}

static void complain(struct numbered_client *client, uint32_t index, const char *check,
                     const char *what)
{
    struct world *world = client->client.world;
    struct reason text;
    operation_describe(&world->operations, index, &text);
    world_violation(world, check, "%s %s", text.text, what);
}

static void end_scan(struct numbered_client *client, uint32_t index, const struct reply *reply)
{
    struct operation *operation = operation_at(client, index);
    if (reply->kind == DELIVERY_END && reply->end.reason != END_REACHED) {
        operation->error = WIRE_SHUTTING_DOWN;
        return;
    }
    scan_note_shown(operation->scan, client->client.world, operation->machine, operation->sent_at);
    struct event_id missing = scan_find_cut(operation->scan, client->client.world);
    if (!event_id_is_none(missing)) {
        char what[100];
        snprintf(what, sizeof what, "shows a transaction without its event %" PRIu64 ".%u",
                 missing.counter, missing.actor);
        complain(client, index, "atomic", what);
    }
}

// Returns false if the reply has no results for the parts of the transaction.
static bool take_results(struct operation *operation, const struct reply_numbered *reply)
{
    if (reply->verdict.outcome == OUTCOME_CONFLICT) {
        operation->failed_part = transaction_failed_part(reply->results);
        return operation->failed_part < operation->parts.count;
    }
    return reply->verdict.outcome != OUTCOME_STORED || parts_take_results(operation->parts, reply);
}

static void take_verdict(struct numbered_client *client, uint32_t index,
                         const struct reply_numbered *reply)
{
    struct operation *operation = operation_at(client, index);
    operation->verdict = reply->verdict;
    note_outcome(client, operation, PRODUCE_REFUSED);
    if (operation->verdict.outcome == OUTCOME_STORED && operation->count > 0) {
        note_stored(client, operation, operation->verdict.first);
    }
    if (!operation->is_transaction) {
        learn(client, operation);
    } else if (take_results(operation, reply)) {
        learn_from_transaction(client, operation);
    } else {
        complain(client, index, "numbered", "gets results that do not fit its parts");
    }
}

static void take_answer(struct numbered_client *client, uint32_t index, const struct reply *reply)
{
    struct operation *operation = operation_at(client, index);
    if (reply->kind == REPLY_ERROR) {
        take_error(client, index, reply);
        return;
    }
    if (reply->kind == REPLY_PRODUCED) {
        note_stored(client, operation, reply->produced.first);
        return;
    }
    if (reply->kind == REPLY_NUMBERED) {
        take_verdict(client, index, &reply->numbered);
        return;
    }
    if (operation->kind == OPERATION_SCAN) {
        end_scan(client, index, reply);
        return;
    }
    if (reply->kind == REPLY_EVENTS) {
        operation->verdict.version = last_number(reply);
    } else {
        operation->verdict = (struct produce_verdict){
            .version = reply->version.version,
            .has_sequence = reply->version.has_producer,
            .epoch = reply->version.epoch,
            .sequence = reply->version.sequence,
        };
    }
    learn(client, operation);
}

static void ask_version(struct numbered_client *client, uint32_t index)
{
    const struct intent *intent = &operation_at(client, index)->intent;
    char text[16];
    struct request request = {.kind = REQUEST_VERSION, .id = REQUEST_ID_FIRST + index};
    request.version.name = bytes_of_text(HISTORY_NAMES[intent->name]);
    request.version.producer = producer_text(intent, text);
    // The last event tells the version only if it cannot be removed.
    if (intent->producer_kind == PRODUCER_NONE && chance(client, 50) &&
        !client->client.world->options.forgets && !client->client.http) {
        request.kind = REQUEST_PAGE;
        request.page = (struct request_page){.name = request.version.name, .events_max = 1};
    }
    plain_client_send(&client->client, &request);
}

static bool take_outstanding(struct numbered_client *client, uint32_t index)
{
    for (unsigned i = 0; i < client->outstanding_count; i++) {
        if (client->outstanding[i] == index) {
            memmove(client->outstanding + i, client->outstanding + i + 1,
                    (--client->outstanding_count - i) * sizeof index);
            return true;
        }
    }
    return false;
}

static void on_reply(struct plain_client *plain, const struct reply *reply)
{
    struct numbered_client *client = container_of(plain, struct numbered_client, client);
    struct world *world = plain->world;
    uint32_t index = (uint32_t)(reply->id - REQUEST_ID_FIRST);
    if (reply->id < REQUEST_ID_FIRST) {
        return; // the answer to hello, or the end of the connection
    }
    struct scan *scan = operation_at(client, index)->scan;
    if (scan && reply->kind != REPLY_BARRIER && reply->kind != REPLY_ERROR &&
        !scan_take(scan, plain, reply)) {
        return;
    }
    client->waits_since = world->schedule.now;
    if (reply->kind == REPLY_BARRIER) {
        (scan ? send_scan : ask_version)(client, index);
        return;
    }
    if (!take_outstanding(client, index)) {
        world_violation(world, "numbered", "m%u answers operation %u twice", plain->machine, index);
        return;
    }
    operations_answer(&world->operations, index, world->schedule.now);
    take_answer(client, index, reply);
    const struct operation *operation = operation_at(client, index);
    if (world->is_traced) {
        struct reason text;
        operation_describe(&world->operations, index, &text);
        printf("%12.6f  %s\n", (double)world->schedule.now.ns / 1e9, text.text);
    }
    client->is_probing &= operation->error != 0 && operation->error != WIRE_REFUSED;
    if (operation->kind == OPERATION_PRODUCE && operation->count > 0 && operation->error == 0) {
        voting_watch_answer(&world->voting, operation);
    }
    // Sometimes the client goes on after a failure, which the node must not accept.
    if (operation->error != 0 && (client->is_probing || chance(client, 70))) {
        disconnect(client);
    }
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

// --- Life --------------------------------------------------------------------------------------

// The nodes promise no time for plain produces and scans. Over HTTP, a scan holds up the others.
static bool awaits_promised_answer(struct numbered_client *client)
{
    for (unsigned i = 0; i < (client->client.http ? client->outstanding_count : 1); i++) {
        if (operation_at(client, client->outstanding[i])->kind == OPERATION_SCAN) {
            return false;
        }
    }
    return operation_at(client, client->outstanding[0])->kind != OPERATION_PLAIN;
}

static void check_patience(struct numbered_client *client)
{
    struct world *world = client->client.world;
    const struct machine *machine = world->machines[client->client.machine];
    const struct path *path = network_path(&world->network, machine->index, machine->index);
    struct instant since = client->waits_since;
    int ms = world->has_slow_syncs ? SLOW_ANSWER_MS : ANSWER_MS;
    ms = machine->is_up ? (int)node_timeout_ms(machine->node, ms) : ms;
    if (client->outstanding_count == 0 ||
        !instant_reached(instant_add(since, duration_ms(ms)), world->schedule.now) ||
        voting_watch_has_moved_up(machine, since, ms)) {
        return;
    }
    bool is_undisturbed = machine->is_up && machine->life == client->client.life &&
                          machine->frozen_until.ns < since.ns &&
                          path->latency_ns == world->network.sound.latency_ns &&
                          path->slow_until.ns < since.ns &&
                          path->blocked_until.ns < since.ns - (int64_t)ANSWER_MS * 1000000;
    if (is_undisturbed && awaits_promised_answer(client)) {
        struct reason text;
        operation_describe(&world->operations, client->outstanding[0], &text);
        world_violation(world, "liveness", "no answer in %d ms: %s", ms, text.text);
    }
    disconnect(client);
}

static void probe(struct numbered_client *client)
{
    if (plain_client_is_connected(&client->client) ||
        plain_client_connect(&client->client, client->probed)) {
        const struct intent intent = {.name = NAMES_PLAIN, .expect = EXPECT_ANY};
        produce(client, OPERATION_PRODUCE, intent, 1);
    }
}

static void send_some(struct numbered_client *client)
{
    unsigned count = chance(client, 70) ? 1 : 2 + below(client, OUTSTANDING_MAX - 1);
    for (; count > 0 && client->outstanding_count < OUTSTANDING_MAX; count--) {
        send_one(client);
    }
}

static void go_on(struct numbered_client *client)
{
    const struct world *world = client->client.world;
    if (chance(client, client->outstanding_count > 0 ? 6 : 3)) {
        disconnect(client);
    }
    if (plain_client_is_connected(&client->client) ||
        plain_client_connect(&client->client, below(client, world->machines_count))) {
        send_some(client);
    }
}

static void on_next(struct happening *happening)
{
    struct numbered_client *client = container_of(happening, struct numbered_client, next);
    struct world *world = client->client.world;
    check_patience(client);
    if (client->is_probing && client->outstanding_count == 0) {
        probe(client);
    } else if (!client->is_stopped) {
        go_on(client);
    }
    unsigned think_us = 2000 * (client->is_probing ? PROBE_MS : world->options.numbered_think_ms);
    if (!client->is_stopped || client->is_probing || client->outstanding_count > 0) {
        schedule_set(&world->schedule, happening,
                     world_after(world, 1000LL * below(client, think_us)));
    }
}

struct numbered_client *numbered_client_new(struct world *world, unsigned index)
{
    struct numbered_client *client = memory_new(1, sizeof *client);
    client->index = index;
    client->next.happen = on_next;
    client->previous = NO_OPERATION;
    random_init(&client->random, (world->options.seed << 8 | index) ^ RANDOM_SALT);
    plain_client_init(&client->client, world, &OPS, "numbered");
    plain_client_allow_http(&client->client, index);
    client->client.features = FEATURE_NUMBERS | FEATURE_GONE;
    return client;
}

void numbered_client_free(struct numbered_client *client)
{
    schedule_clear(&client->client.world->schedule, &client->next);
    plain_client_deinit(&client->client);
    free(client);
}

void numbered_client_start(struct numbered_client *client)
{
    struct world *world = client->client.world;
    client->is_stopped = false;
    schedule_set(&world->schedule, &client->next, world_after_ms(world, below(client, 500)));
}

void numbered_client_stop(struct numbered_client *client)
{
    client->is_stopped = true;
}

// Returns false if the client is stopped, or the machine is down.
static bool move_to(struct numbered_client *client, unsigned machine)
{
    if (client->is_stopped) {
        return false;
    }
    if (client->client.machine != machine || client->outstanding_count > 0) {
        disconnect(client);
    }
    return plain_client_is_connected(&client->client) ||
           plain_client_connect(&client->client, machine);
}

void numbered_client_visit(struct numbered_client *client, unsigned machine)
{
    if (move_to(client, machine)) {
        send_some(client);
    }
}

bool numbered_client_read(struct numbered_client *client, unsigned machine, uint8_t name)
{
    if (!move_to(client, machine)) {
        return false;
    }
    if (chance(client, 30)) {
        scan_anew(client, false);
    }
    if (chance(client, 30)) {
        scan_anew(client, true);
    } else {
        read_version(client, name);
    }
    return true;
}

void numbered_client_probe(struct numbered_client *client, unsigned machine)
{
    struct world *world = client->client.world;
    disconnect(client);
    client->is_probing = true;
    client->probed = machine;
    snprintf(client->trouble, sizeof client->trouble, "no answer");
    schedule_set(&world->schedule, &client->next, world->schedule.now);
}

const char *numbered_client_probe_trouble(const struct numbered_client *client)
{
    return client->is_probing ? client->trouble : NULL;
}
