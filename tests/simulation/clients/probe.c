// A probe has one open request, and a second connection on which it waits for its event. It never
// gives up on a request, so an answer that does not come is a gap too.
#include "tests/simulation/clients/probe.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/core/events.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    REQUEST_ID = 2, // also of the subscription; acknowledgements have higher ids
    PAUSE_MS_MIN = 50,
    PAUSE_MS_MAX = 350,
    RETRY_MS = 50,
    TRACED_GAP_MS = 500,
    TIMER_DELAY_MS = 50,
    IMPORT_NS_PER_BYTE = 100,
    IMPORT_EVENT_BYTES = 16 * 1024,
    NAME_IMPORTED = 7,
    NAME_JOBS = 10,
    NAME_COUNTED = NAMES_PLAIN + 2,
    NAME_FIRED = NAMES_UNTIMED + 1,
};

// The keyed produce of a pair that went to the other machine, and the event that it must follow.
struct pair {
    struct event_id plain;
    uint32_t keyed; // its number in the history
};

struct probe {
    struct probe_config config;
    struct world *world;
    struct plain_client asker;
    struct plain_client listener;
    struct happening next;
    struct instant began_at; // of the unfinished piece of work, or INSTANT_NEVER
    int64_t gap_ns;
    uint32_t produce;       // the latest, in the history
    uint32_t operation;     // of the open request, or NO_OPERATION
    uint32_t timer_request; // in the book
    bool is_answered;
    bool has_lost_listener;
    bool is_heard;   // the listener has had the event of `produce`
    uint64_t ack_id; // of the latest acknowledgement
    uint64_t awaited_ack_id;
    uint32_t produces_done;
    struct event_id last; // that a plain produce has stored
    enum { PAIR_PLAIN, PAIR_KEYED, PAIR_ELSEWHERE } step;
    struct pair *pairs;
    uint32_t pairs_count;
    uint32_t pairs_capacity;
};

const char *probe_kind_name(enum probe_kind kind)
{
    static const char *const NAMES[PROBE_KINDS] = {
        "plain produce", "tail",  "numbered produce", "linearizable read",
        "version read",  "timer", "worker",           "pair",
        "import"};
    return NAMES[kind];
}

static void go_on_after(struct probe *probe, int64_t ns)
{
    schedule_set(&probe->world->schedule, &probe->next, world_after(probe->world, ns));
}

static bool has_listener(const struct probe *probe)
{
    return probe->config.other != PROBE_NO_MACHINE && probe_kind_listens(probe->config.kind);
}

// --- Requests ----------------------------------------------------------------------------------

// The data has the history's mark, and the probe's operation if it has one.
static void append_events(const struct probe *probe, size_t length, struct buffer *out)
{
    const struct history_produce *produce = &probe->world->history.produces[probe->produce];
    uint8_t *data = memory_new(MAX(length, OPERATION_DATA_LENGTH), 1);
    struct buffer attributes = {0};
    store_be64(data, probe->produce);
    store_be32(data + EVENT_MARK_LENGTH, probe->operation);
    for (uint32_t place = 0; place < produce->count; place++) {
        store_be32(data + 8, place);
        buffer_clear(&attributes);
        event_append_attribute(probe->produce, place, 0, &attributes);
        memory_must(event_append(out, bytes_of_text(HISTORY_NAMES[produce->name]),
                                 bytes_of(data, length), buffer_bytes(&attributes)));
    }
    buffer_deinit(&attributes);
    free(data);
}

static void begin_produce(struct probe *probe, uint8_t name, uint32_t count)
{
    struct world *world = probe->world;
    probe->produce =
        history_new_produce(&world->history, probe->asker.machine, probe->asker.life, name, count);
    world->history.produces[probe->produce].writer =
        (uint16_t)(world->producers_count + world->numbered_count + REDIS_CLIENTS +
                   probe->config.kind);
    world_trace(world, "produce", probe->asker.machine, probe->produce, count);
}

static void begin_operation(struct probe *probe, struct operation operation)
{
    operation.machine = probe->asker.machine;
    operation.sent_at = probe->world->schedule.now;
    operation.previous = NO_OPERATION;
    probe->operation = operations_add(&probe->world->operations, &operation);
}

static void send_plain(struct probe *probe, uint8_t name, uint32_t count, size_t length)
{
    struct request request = {.kind = REQUEST_PRODUCE, .id = REQUEST_ID};
    struct buffer events = {0};
    begin_produce(probe, name, count);
    append_events(probe, length, &events);
    request.produce.events_count = count;
    request.produce.events = buffer_bytes(&events);
    // The default second copy would pace an import, and leave no backlog.
    request.produce.replicas = probe->config.kind == PROBE_IMPORT && !probe->config.is_burst;
    second_copy_note_sent(probe->world, events.length);
    plain_client_send(&probe->asker, &request);
    buffer_deinit(&events);
}

// Each attempt has a key of its own.
static void send_keyed(struct probe *probe, uint8_t name, enum expect_kind expect)
{
    struct world *world = probe->world;
    const struct intent intent = {.name = name,
                                  .expect = expect,
                                  .producer_kind = PRODUCER_KEY,
                                  .producer = world->operations.count};
    struct request request = {.kind = REQUEST_NUMBERED, .id = REQUEST_ID};
    struct buffer events = {0};
    char key[16];
    snprintf(key, sizeof key, "p%u", intent.producer);
    begin_produce(probe, name, 1);
    world->history.produces[probe->produce].is_judged = true;
    begin_operation(probe, (struct operation){.kind = OPERATION_PRODUCE,
                                              .intent = intent,
                                              .produce = probe->produce,
                                              .count = 1});
    append_events(probe, OPERATION_DATA_LENGTH, &events);
    request.numbered = (struct request_numbered){
        .events_count = 1,
        .events = buffer_bytes(&events),
        .conditions = {.expect = expect,
                       .producer_kind = PRODUCER_KEY,
                       .producer = bytes_of_text(key)},
    };
    if (probe->config.kind == PROBE_PAIR) {
        request.numbered.last_id =
            (struct last_id){world->machines[probe->config.machine]->identity.cluster, probe->last};
    }
    plain_client_send(&probe->asker, &request);
    buffer_deinit(&events);
}

static void send_timer(struct probe *probe)
{
    struct world *world = probe->world;
    const struct timer_request wanted = {
        .parts = {{.kind = PART_TIMER, .name = NAME_FIRED, .count = 1, .delay_ms = TIMER_DELAY_MS}},
        .parts_count = 1};
    const struct step step = {.kind = PART_TIMER,
                              .name = bytes_of_text(HISTORY_NAMES[NAME_FIRED]),
                              .expect = EXPECT_NO_NUMBER,
                              .count = 1,
                              .number = TIMER_DELAY_MS};
    struct request request = {.kind = REQUEST_NUMBERED, .id = REQUEST_ID};
    struct buffer steps = {0};
    struct buffer events = {0};
    probe->timer_request =
        timer_book_add(&world->timers, &wanted, world->machines[probe->asker.machine]);
    world->timers.requests[probe->timer_request].is_of_probe = true;
    probe->produce = world->history.produces_count - 1;
    memory_must(step_append(&steps, &step));
    append_events(probe, EVENT_MARK_LENGTH, &events);
    request.numbered = (struct request_numbered){.events_count = 1,
                                                 .events = buffer_bytes(&events),
                                                 .conditions.expect = EXPECT_ANY,
                                                 .steps = buffer_bytes(&steps)};
    world_trace(world, "timer request", probe->asker.machine, probe->timer_request, NO_TIMER_KEY);
    plain_client_send(&probe->asker, &request);
    buffer_deinit(&steps);
    buffer_deinit(&events);
}

static void send_version(struct probe *probe)
{
    struct request request = {.kind = REQUEST_VERSION, .id = REQUEST_ID};
    request.version.name = bytes_of_text(HISTORY_NAMES[NAME_COUNTED]);
    plain_client_send(&probe->asker, &request);
}

static void send_pair(struct probe *probe)
{
    if (probe->step == PAIR_PLAIN) {
        send_plain(probe, NAME_JOBS, 1, EVENT_MARK_LENGTH);
        return;
    }
    send_keyed(probe, NAME_KEYED, EXPECT_NO_NUMBER);
    if (probe->step == PAIR_ELSEWHERE) {
        probe->pairs = memory_grow(probe->pairs, &probe->pairs_capacity, probe->pairs_count + 1,
                                   sizeof *probe->pairs);
        probe->pairs[probe->pairs_count++] = (struct pair){probe->last, probe->produce};
    }
}

static void send_import(struct probe *probe)
{
    uint32_t count = probe->config.is_burst ? probe->config.produces : 1;
    for (uint32_t i = 0; i < count; i++) {
        send_plain(probe, NAME_IMPORTED, probe->config.produce_bytes / IMPORT_EVENT_BYTES,
                   IMPORT_EVENT_BYTES);
    }
    probe->produce -= count - 1;
}

static void send_request(struct probe *probe)
{
    switch (probe->config.kind) {
    case PROBE_PLAIN:
    case PROBE_TAIL:
    case PROBE_WORKER:
        send_plain(probe, NAME_JOBS, 1, EVENT_MARK_LENGTH);
        break;
    case PROBE_NUMBERED:
        send_keyed(probe, NAME_COUNTED, EXPECT_ANY);
        break;
    case PROBE_BARRIER:
        begin_operation(probe,
                        (struct operation){.kind = OPERATION_READ, .intent.name = NAME_COUNTED});
        plain_client_send(&probe->asker,
                          &(struct request){.kind = REQUEST_BARRIER, .id = REQUEST_ID});
        break;
    case PROBE_VERSION:
        send_version(probe);
        break;
    case PROBE_TIMER:
        send_timer(probe);
        break;
    case PROBE_PAIR:
        send_pair(probe);
        break;
    case PROBE_IMPORT:
        send_import(probe);
        break;
    }
}

static void listen(struct probe *probe);

static void on_next(struct happening *happening)
{
    struct probe *probe = container_of(happening, struct probe, next);
    unsigned machine = probe->step == PAIR_ELSEWHERE ? probe->config.other : probe->config.machine;
    if (probe->config.kind == PROBE_IMPORT && probe->produces_done == probe->config.produces) {
        return; // its machine has closed the connection after the import
    }
    probe->began_at = instant_earlier(probe->began_at, probe->world->schedule.now);
    probe->operation = NO_OPERATION;
    probe->is_answered = probe->is_heard = false;
    probe->awaited_ack_id = 0;
    if (has_listener(probe) && !plain_client_is_connected(&probe->listener)) {
        listen(probe);
        return;
    }
    if (probe->asker.machine != machine) {
        plain_client_close(&probe->asker);
    }
    if (plain_client_is_connected(&probe->asker) || plain_client_connect(&probe->asker, machine)) {
        send_request(probe);
    } else {
        go_on_after(probe, duration_ms(RETRY_MS).ns);
    }
}

// --- Answers -----------------------------------------------------------------------------------

static int64_t unfinished_ns(const struct probe *probe)
{
    int64_t delay_ns = probe->config.kind == PROBE_TIMER ? duration_ms(TIMER_DELAY_MS).ns : 0;
    int64_t now_ns = probe->world->schedule.now.ns;
    return now_ns - MIN(probe->began_at.ns, now_ns) - delay_ns;
}

static void finish_if_done(struct probe *probe)
{
    if (!probe->is_answered || (has_listener(probe) && !probe->is_heard)) {
        return;
    }
    if (probe->world->is_traced && unfinished_ns(probe) > duration_ms(TRACED_GAP_MS).ns) {
        printf("%12.6f  a probe at m%u has a gap of %" PRId64 " ms: %s, produce %u\n",
               (double)probe->world->schedule.now.ns / 1e9, probe->config.machine,
               unfinished_ns(probe) / 1000000, probe_kind_name(probe->config.kind), probe->produce);
    }
    probe->gap_ns = MAX(probe->gap_ns, unfinished_ns(probe));
    probe->began_at = INSTANT_NEVER;
    probe->is_answered = false;
    if (probe->config.kind == PROBE_PAIR && probe->step == PAIR_PLAIN) {
        probe->step = probe->config.is_direct ? PAIR_ELSEWHERE : PAIR_KEYED;
        go_on_after(probe, 0);
    } else if (probe->config.kind != PROBE_IMPORT) {
        probe->step = PAIR_PLAIN;
        go_on_after(probe, duration_ms(world_between(probe->world, PAUSE_MS_MIN, PAUSE_MS_MAX)).ns);
    } else if (probe->config.is_burst) {
        probe->produces_done++;
        probe->produce++;
    } else if (++probe->produces_done < probe->config.produces) {
        go_on_after(probe, (int64_t)probe->config.produce_bytes * IMPORT_NS_PER_BYTE);
    }
}

// A numbered request that follows a failed one on its connection fails too.
static void retry(struct probe *probe)
{
    plain_client_close(&probe->asker);
    probe->is_answered = false;
    probe->step = probe->step == PAIR_KEYED ? PAIR_ELSEWHERE : PAIR_PLAIN;
    go_on_after(probe, duration_ms(RETRY_MS).ns);
}

static void note_stored(struct probe *probe, struct event_id first)
{
    struct world *world = probe->world;
    struct history_produce *produce = &world->history.produces[probe->produce];
    produce->state = PRODUCE_ACKED;
    produce->told = first;
    produce->nodes_durable = 1;
    world->history.acked++;
    causes_note_acknowledged(world, produce);
    if (probe->config.kind == PROBE_PLAIN) { // a repeated key is answered with an older id
        ticks_note_acknowledged(world, produce);
    }
    world_trace(world, "acked", probe->asker.machine, probe->produce, first.counter);
}

static void note_error(struct probe *probe, const struct reply *reply)
{
    struct world *world = probe->world;
    enum probe_kind kind = probe->config.kind;
    if (kind != PROBE_BARRIER && kind != PROBE_VERSION && kind != PROBE_TIMER) {
        bool is_unknown =
            reply->error.code == WIRE_UNKNOWN_OUTCOME || reply->error.code == WIRE_INTERNAL;
        world->history.produces[probe->produce].state =
            is_unknown ? PRODUCE_UNKNOWN : PRODUCE_REFUSED;
    }
    if (world->is_traced) {
        printf("%12.6f  m%u fails a probe (%s), %s: %.*s\n", (double)world->schedule.now.ns / 1e9,
               probe->asker.machine, probe_kind_name(kind), wire_error_name(reply->error.code),
               (int)reply->error.text.length, reply->error.text.data);
    }
}

static void answer_operation(struct probe *probe, const struct reply *reply)
{
    struct world *world = probe->world;
    struct operation *operation = &world->operations.items[probe->operation];
    operations_answer(&world->operations, probe->operation, world->schedule.now);
    if (reply->kind == REPLY_ERROR) {
        operation->error = reply->error.code;
    } else if (reply->kind == REPLY_VERSION) {
        operation->verdict.version = reply->version.version;
    } else if (reply->numbered.verdict.outcome == OUTCOME_STORED) {
        operation->verdict = reply->numbered.verdict;
        note_stored(probe, operation->verdict.first);
    } else { // a numbered client has repeated the request, and was faster
        operation->verdict = reply->numbered.verdict;
        world->history.produces[probe->produce].state = PRODUCE_REFUSED;
    }
}

static void on_answer(struct plain_client *client, const struct reply *reply)
{
    struct probe *probe = container_of(client, struct probe, asker);
    if (reply->id != REQUEST_ID) {
        return;
    }
    if (reply->kind == REPLY_BARRIER) {
        send_version(probe);
        return;
    }
    if (probe->operation != NO_OPERATION) {
        answer_operation(probe, reply);
    } else if (probe->config.kind == PROBE_TIMER) {
        timers_check_answer(&probe->world->timers, probe->timer_request, reply);
    } else if (reply->kind == REPLY_PRODUCED) {
        note_stored(probe, reply->produced.first);
        probe->last = reply->produced.first;
        probe->last.counter += reply->produced.count - 1;
    }
    if (probe->config.is_burst &&
        (reply->kind != REPLY_PRODUCED || reply->produced.nodes_durable < 2)) {
        world_violation(probe->world, "copies",
                        "produce %u, number %u of a burst of %u with %u bytes each, gets no second "
                        "copy, although the lines are near and steady",
                        probe->produce, probe->produces_done + 1, probe->config.produces,
                        probe->config.produce_bytes);
    }
    if (reply->kind == REPLY_ERROR) {
        note_error(probe, reply);
        retry(probe);
        return;
    }
    probe->is_answered = true;
    finish_if_done(probe);
}

static void on_asker_closed(struct plain_client *client)
{
    retry(container_of(client, struct probe, asker));
}

// --- The tail or worker ------------------------------------------------------------------------

// After the coordinator has moved, "up to" would acknowledge only that one event.
static void acknowledge(struct probe *probe, const struct version_vector *jobs)
{
    enum { RANGE_BYTES = 18 };
    uint8_t *ranges = memory_new(MAX(jobs->count, 1), RANGE_BYTES);
    for (uint32_t i = 0; i < jobs->count; i++) {
        uint8_t *range = ranges + (size_t)i * RANGE_BYTES;
        store_be16(range, jobs->entries[i].actor);
        store_be64(range + 2, 1);
        store_be64(range + 10, jobs->entries[i].counter);
    }
    const struct request request = {
        .kind = REQUEST_ACK,
        .id = ++probe->ack_id,
        .ack = {.attachment = REQUEST_ID,
                .ranges = bytes_of(ranges, (size_t)jobs->count * RANGE_BYTES)},
    };
    plain_client_send(&probe->listener, &request);
    free(ranges);
}

static void take_slices(struct probe *probe, struct bytes slices)
{
    struct request credit = {.kind = REQUEST_CREDIT, .id = REQUEST_ID};
    struct version_vector jobs = {0};
    struct events events;
    struct received_event event;
    bool has_own = false;
    events_init(&events, slices, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        causes_note_shown(probe->world, probe->config.other, event.id, 0);
        has_own |= history_event_read(&event.fields, event.id.counter).produce == probe->produce;
        int err = version_vector_raise(&jobs, event.id.actor, event.id.counter);
        assert(err == 0);
    }
    credit.credit.bytes = slices.length;
    plain_client_send(&probe->listener, &credit);
    if (probe->config.kind == PROBE_WORKER) {
        acknowledge(probe, &jobs);
        probe->awaited_ack_id = has_own ? probe->ack_id : probe->awaited_ack_id;
    } else {
        probe->is_heard |= has_own;
    }
    version_vector_deinit(&jobs);
}

// The piece of work begins again, and its time goes on.
static void lose_listener(struct probe *probe)
{
    probe->has_lost_listener = true;
    plain_client_close(&probe->listener);
    retry(probe);
}

static void on_delivery(struct plain_client *client, const struct reply *reply)
{
    struct probe *probe = container_of(client, struct probe, listener);
    if (reply->kind == REPLY_SUBSCRIBED || reply->kind == REPLY_ATTACHED) {
        go_on_after(probe, 0);
    } else if (reply->kind == DELIVERY_SLICES) {
        take_slices(probe, reply->events);
    } else if (reply->kind == DELIVERY_ASSIGNED) {
        take_slices(probe, reply->assigned.slices);
    } else if (reply->id > REQUEST_ID) {
        probe->is_heard |= reply->id == probe->awaited_ack_id;
    } else if (reply->kind == REPLY_ERROR && probe->config.may_lose_other) {
        lose_listener(probe);
    } else if (reply->kind == REPLY_ERROR) {
        world_violation(probe->world, "gaps", "the healthy m%u ends a subscription: %.*s",
                        client->machine, (int)reply->error.text.length, reply->error.text.data);
    }
    finish_if_done(probe);
}

static void on_listener_closed(struct plain_client *client)
{
    struct probe *probe = container_of(client, struct probe, listener);
    if (probe->config.may_lose_other) {
        lose_listener(probe);
        return;
    }
    world_violation(client->world, "gaps", "the healthy m%u closes a connection", client->machine);
}

// Each worker has a subscription of its own, so that the coordinators differ. A tail that resumes
// must not start at the end, because that start waits for the events of all members.
static void listen(struct probe *probe)
{
    const char *name = HISTORY_NAMES[probe->config.kind == PROBE_TIMER ? NAME_FIRED : NAME_JOBS];
    const struct filter_entry entry = {.text = bytes_of_text(name), .is_exact = true};
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = REQUEST_ID};
    char subscription[24];
    snprintf(subscription, sizeof subscription, "probe-%u", probe->config.other);
    if (probe->config.kind == PROBE_WORKER) {
        request.kind = REQUEST_ATTACH;
        request.attach = (struct request_attach){
            .name = bytes_of_text(subscription), .create = true, .start.kind = START_END};
        subscription_definition_init(&request.attach.definition);
        request.attach.definition.entries[0] = entry;
        request.attach.definition.entries_count = 1;
    } else {
        request.subscribe = (struct request_subscribe){
            .entries = {entry},
            .entries_count = 1,
            .start = probe->has_lost_listener ? START_BEGINNING : START_END};
    }
    if (plain_client_connect(&probe->listener, probe->config.other)) {
        plain_client_send(&probe->listener, &request);
    } else {
        on_listener_closed(&probe->listener);
    }
}

// --- Life --------------------------------------------------------------------------------------

struct probe *probe_new(struct world *world, struct probe_config config)
{
    static const struct plain_client_ops ASKER = {.take = on_answer, .closed = on_asker_closed};
    static const struct plain_client_ops LISTENER = {.take = on_delivery,
                                                     .closed = on_listener_closed};
    assert(config.kind != PROBE_IMPORT || config.produce_bytes >= IMPORT_EVENT_BYTES);
    struct probe *probe = memory_new(1, sizeof *probe);
    *probe = (struct probe){.config = config,
                            .world = world,
                            .next.happen = on_next,
                            .began_at = world->schedule.now,
                            .produce = UINT32_MAX,
                            .ack_id = REQUEST_ID};
    plain_client_init(&probe->asker, world, &ASKER, "probe");
    plain_client_init(&probe->listener, world, &LISTENER, "probe");
    if (has_listener(probe)) {
        listen(probe);
    } else {
        go_on_after(probe, 0);
    }
    return probe;
}

void probe_free(struct probe *probe)
{
    if (probe) {
        schedule_clear(&probe->world->schedule, &probe->next);
        plain_client_deinit(&probe->asker);
        plain_client_deinit(&probe->listener);
        free(probe->pairs);
        free(probe);
    }
}

void probe_note_power_loss(struct probe *probe, unsigned machine)
{
    if (has_listener(probe) && probe->config.other == machine) {
        lose_listener(probe);
    } else if (probe->config.machine == machine) {
        retry(probe);
    }
}

int64_t probe_gap_ms(const struct probe *probe)
{
    return MAX(probe->gap_ns, unfinished_ns(probe)) / 1000000;
}

int64_t probe_take_gap_ms(struct probe *probe)
{
    int64_t gap_ms = probe_gap_ms(probe);
    probe->gap_ns = 0;
    return gap_ms;
}

void probe_reset_gap(struct probe *probe)
{
    probe->gap_ns = 0;
    probe->began_at.ns = MAX(probe->began_at.ns, probe->world->schedule.now.ns);
}

struct event_id probe_import_end(const struct probe *probe)
{
    return probe->produces_done == probe->config.produces ? probe->last : (struct event_id){0};
}

bool probe_is_overtaken(const struct probe *probe, struct reason *what_out)
{
    const struct world *world = probe->world;
    for (const struct pair *pair = probe->pairs; pair < probe->pairs + probe->pairs_count; pair++) {
        const struct history_produce *keyed = &world->history.produces[pair->keyed];
        for (unsigned i = 0; keyed->stored > 0 && i < world->machines_count; i++) {
            const struct version_vector *shown = &world->machines[i]->store->published.causal.shown;
            if (version_vector_covers(shown, keyed->first) &&
                !version_vector_covers(shown, pair->plain)) {
                (void)reason_set(what_out, 0,
                                 "m%u shows event %" PRIu64 ".%u without its last id %" PRIu64
                                 ".%u",
                                 i, keyed->first.counter, keyed->first.actor, pair->plain.counter,
                                 pair->plain.actor);
                return true;
            }
        }
    }
    return false;
}
