// What comes is judged as one stream, whatever the connections that it came over.
#include "tests/simulation/clients/consumer.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/core/core.h"
#include "proto/model/removal/accounted.h"
#include "server/session/service.h"
#include "tests/simulation/checks/stream.h"
#include "tests/simulation/clients/http_gateway.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { NAP_MS_MIN = 1100, NAP_MS_MAX = 2500 }; // less than what is taken for silence
enum { NUMBERED_REPLY_MS = 1000 };             // the shortest time between two

struct consumer {
    struct endpoint endpoint;
    struct world *world;
    unsigned index;
    unsigned machine;
    struct core *core;         // NULL: not connected
    struct http_gateway *http; // NULL: it speaks natively
    uint64_t subscription;
    char who[24];
    struct wanted wanted;
    struct stream stream;
    bool wants_marks;
    bool from_end;
    bool continues_on_gone;
    bool has_started; // the first subscription has said where it starts
    uint32_t cluster; // the world's `clusters` then
    bool is_settled;
    uint64_t credit_bytes;
    struct version_vector cursor;
    struct buffer accounted; // belongs to the cursor
    uint64_t dropped_seals;  // the newest seal of a cursor that it has reduced to its vector
    uint64_t received;
    struct instant naps_until;        // it reads nothing
    struct instant numbered_reply_at; // the earliest time for the next
    struct happening next;            // connect, hop, nap
    struct happening tick;            // of the core
};

static struct consumer *consumer_of(struct endpoint *endpoint)
{
    return container_of(endpoint, struct consumer, endpoint);
}

// --- What comes --------------------------------------------------------------------------------

static void take_start(struct consumer *consumer, struct bytes encoded)
{
    struct version_vector start = {0};
    struct bytes rest = encoded;
    if (encoded.length > 0) {
        memory_must(version_vector_decode(&rest, &start));
    }
    if (!consumer->has_started) {
        wanted_set_dots(&consumer->wanted,
                        http_gateway_dots(consumer->http, consumer->wanted.dots));
        stream_pass(&consumer->stream, &start);
        consumer->stream.fresh_ns = consumer->world->schedule.now.ns;
        notices_start_fresh(&consumer->stream);
        consumer->stream.may_begin_again = !consumer->continues_on_gone && !consumer->from_end;
    }
    if (!consumer->has_started) {
        consumer->cluster = consumer->world->clusters;
    }
    consumer->has_started = true;
    stream_check_cursor(&consumer->stream, &start);
    version_vector_deinit(&start);
}

static void keep_cursor(struct consumer *consumer)
{
    const struct version_vector *cursor = consumer->core && consumer->has_started
                                              ? core_cursor(consumer->core, consumer->subscription)
                                              : NULL;
    if (cursor) {
        stream_check_cursor(&consumer->stream, cursor);
        memory_must(version_vector_copy(&consumer->cursor, cursor));
        buffer_clear(&consumer->accounted);
        memory_must(buffer_append(&consumer->accounted,
                                  core_accounted(consumer->core, consumer->subscription)));
    }
}

static void disconnect(struct consumer *consumer)
{
    keep_cursor(consumer);
    network_close(&consumer->endpoint);
    core_free(consumer->core);
    consumer->core = NULL;
    consumer->naps_until = consumer->world->schedule.now;
    schedule_clear(&consumer->world->schedule, &consumer->tick);
    schedule_hasten(&consumer->world->schedule, &consumer->next,
                    world_after(consumer->world, world_between(consumer->world, 1000, 200000000)));
}

// Everything once more, from the disk.
static void start_over(struct consumer *consumer)
{
    stream_start_over(&consumer->stream);
    version_vector_deinit(&consumer->cursor);
    buffer_clear(&consumer->accounted);
    consumer->dropped_seals = 0;
    consumer->has_started = false;
}

// A cursor in the error passes only removed events. Without a cursor the consumer must ask for
// notices.
static void take_gone_error(struct consumer *consumer, const struct reply *reply)
{
    struct bytes cursor = reply->cursor;
    keep_cursor(consumer);
    if (!consumer->has_started) {
        notices_start_fresh(&consumer->stream);
    }
    notices_check_error(&consumer->stream, reply);
    if (!consumer->has_started) {
        notices_forget(&consumer->stream);
    }
    consumer->continues_on_gone = cursor.length == 0;
    if (cursor.length == 0 || !consumer->has_started) {
        return;
    }
    const struct gone_notice notice = {.names = bytes_of_text("**"), .up_to = cursor};
    stream_take_notice(&consumer->stream, &notice);
    version_vector_deinit(&consumer->cursor);
    memory_must(version_vector_decode(&cursor, &consumer->cursor));
    stream_check_cursor(&consumer->stream, &consumer->cursor);
    consumer->subscription = 0; // its cursor is older
}

// Writers at this node answer at once, so that effects race with their causes to the other nodes.
static void provoke_replies(struct consumer *consumer)
{
    struct world *world = consumer->world;
    for (unsigned i = 0; i < world->producers_count; i++) {
        producer_reply(world->producers[i], consumer->machine);
    }
    if (world->numbered_count > 0 && !world->is_calm &&
        instant_reached(consumer->numbered_reply_at, world->schedule.now)) {
        consumer->numbered_reply_at = world_after_ms(world, NUMBERED_REPLY_MS);
        numbered_client_visit(world->numbered[consumer->index % world->numbered_count],
                              consumer->machine);
    }
}

static void take_notice(struct consumer *consumer, const struct notice *notice)
{
    struct world *world = consumer->world;
    struct received_event event;
    switch (notice->kind) {
    case NOTICE_SUBSCRIBED:
        take_start(consumer, notice->reply.cursor);
        break;
    case NOTICE_EVENTS:
        while (!world->violation.check && events_next(notice->events, &event) == 0) {
            consumer->received++;
            stream_take(&consumer->stream, &event);
        }
        if (world->options.replies) {
            provoke_replies(consumer);
        }
        break;
    case NOTICE_REFUSED:
        world_trace(world, "not served", consumer->index, consumer->machine,
                    notice->reply.error.code);
        if (world->is_traced) {
            printf("    %.*s\n", (int)notice->reply.error.text.length,
                   notice->reply.error.text.data);
        }
        if (notice->reply.error.code == WIRE_INVALID_CURSOR &&
            consumer->cluster != world->clusters) {
            start_over(consumer); // it is of the cluster that was lost
        } else if (notice->reply.error.code == WIRE_INVALID_CURSOR) {
            world_violation(world, "subscription", "the cursor of consumer %u is refused: %.*s",
                            consumer->index, (int)notice->reply.error.text.length,
                            notice->reply.error.text.data);
        } else if (notice->reply.error.code == WIRE_GONE) {
            take_gone_error(consumer, &notice->reply);
        } else if (notices_is_wait_error(&notice->reply)) {
            notices_check_wait_error(&consumer->stream);
        }
        break;
    case NOTICE_MARK:
        if (notice->reply.mark.kind == MARK_GONE) {
            notices_check_mark(&consumer->stream, &notice->reply.mark.gone);
            stream_take_notice(&consumer->stream, &notice->reply.mark.gone);
        } else if (notice->reply.mark.kind == MARK_SAFE) {
            stream_check_safe(&consumer->stream);
        }
        keep_cursor(consumer);
        break;
    case NOTICE_READY:
    case NOTICE_ATTACHED:
    case NOTICE_ANSWER:
    case NOTICE_PRODUCED:
    case NOTICE_END:
        break;
    }
}

static void send_out(struct consumer *consumer)
{
    struct bytes out;
    if (consumer->core && consumer->http) {
        out = core_output(consumer->core);
        http_gateway_send(consumer->http, out);
        core_sent(consumer->core, out.length);
        return;
    }
    while (consumer->core && (out = core_output(consumer->core)).length > 0) {
        size_t room = network_room(&consumer->endpoint);
        size_t length = out.length < room ? out.length : room;
        if (length == 0) {
            return;
        }
        network_write(&consumer->endpoint, bytes_of(out.data, length));
        core_sent(consumer->core, length);
    }
}

static void take_notices(struct consumer *consumer)
{
    struct notice notice;
    bool is_over = false;
    int outcome = 0;
    while (!is_over && !consumer->world->violation.check &&
           (outcome = core_next(consumer->core, &notice)) == 0) {
        take_notice(consumer, &notice);
        is_over = notice.kind == NOTICE_END || notice.kind == NOTICE_REFUSED;
    }
    if (outcome < 0 && outcome != ERR_CLOSED && outcome != ERR_TIMEOUT) {
        world_violation(consumer->world, "subscription", "the connection of consumer %u ended: %s",
                        consumer->index, core_reason(consumer->core));
    }
    if (is_over || outcome < 0) {
        disconnect(consumer);
        return;
    }
    send_out(consumer);
    schedule_set(&consumer->world->schedule, &consumer->tick, core_deadline(consumer->core));
}

static bool is_napping(const struct consumer *consumer)
{
    return consumer->naps_until.ns > consumer->world->schedule.now.ns;
}

static void on_readable(struct endpoint *endpoint)
{
    struct consumer *consumer = consumer_of(endpoint);
    struct world *world = consumer->world;
    if (is_napping(consumer)) {
        return;
    }
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        struct bytes frames = http_gateway_receive(consumer->http, bytes);
        memory_must(core_feed(consumer->core, frames, world->schedule.now));
        network_consume(endpoint, bytes.length);
    }
    if (network_has_ended(endpoint)) {
        core_fail(consumer->core, ERR_CLOSED, "closed");
    }
    take_notices(consumer);
}

static void on_writable(struct endpoint *endpoint)
{
    send_out(consumer_of(endpoint));
}

static const struct endpoint_ops CONSUMER_OPS = {.readable = on_readable, .writable = on_writable};

static void on_tick(struct happening *happening)
{
    struct consumer *consumer = container_of(happening, struct consumer, tick);
    if (is_napping(consumer)) {
        schedule_set(&consumer->world->schedule, happening, consumer->naps_until);
        return;
    }
    if (network_readable(&consumer->endpoint).length > 0 ||
        network_has_ended(&consumer->endpoint)) {
        on_readable(&consumer->endpoint); // what has come while it napped
    }
    if (consumer->core) {
        core_tick(consumer->core, consumer->world->schedule.now);
        take_notices(consumer);
    }
}

// The node keeps what it has read for it, and drops it after a while.
static void nap(struct consumer *consumer)
{
    struct world *world = consumer->world;
    consumer->naps_until = world_after_ms(world, world_between(world, NAP_MS_MIN, NAP_MS_MAX));
    consumer->stream.is_held_up = true;
    world_trace(world, "naps", consumer->index, consumer->machine, 0);
    schedule_set(&world->schedule, &consumer->tick, consumer->naps_until);
}

// --- Where it is connected ---------------------------------------------------------------------

// One time in five it resumes with a bare vector, as a script or an older client does.
static struct bytes choose_accounted(struct consumer *consumer)
{
    uint64_t seals = accounted_remarks_of(buffer_bytes(&consumer->accounted), 0).seals.newest;
    if (consumer->world->options.forgets && world_chance(consumer->world, 20)) {
        buffer_clear(&consumer->accounted);
        notices_forget(&consumer->stream);
        consumer->dropped_seals = seals > consumer->dropped_seals ? seals : consumer->dropped_seals;
        seals = 0;
    }
    consumer->stream.has_bare_cursor = seals < consumer->dropped_seals;
    return buffer_bytes(&consumer->accounted);
}

static void subscribe(struct consumer *consumer)
{
    struct request request = {.kind = REQUEST_SUBSCRIBE};
    struct buffer cursor = {0};
    if (consumer->http && !consumer->has_started) {
        // The node will choose, and an error before the start may be about either rule.
        wanted_set_dots(&consumer->wanted, DOTS_MATCHED);
    }
    wanted_fill(&consumer->wanted, &request.subscribe);
    request.subscribe.is_stable_order = consumer->stream.is_stable;
    request.subscribe.wants_marks = consumer->wants_marks;
    request.subscribe.credit_bytes = consumer->credit_bytes;
    request.subscribe.heartbeat_ms = 1000;
    request.subscribe.safe_point_events = consumer->index % 2 ? 0 : 1 + 20 * consumer->index;
    version_vector_clear(&consumer->stream.since_safe);
    stream_end_fresh_start(&consumer->stream);
    if (consumer->has_started) {
        memory_must(version_vector_encode(&consumer->cursor, &cursor));
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = buffer_bytes(&cursor);
        request.subscribe.accounted = choose_accounted(consumer);
    } else if (consumer->from_end) {
        request.subscribe.start = START_END;
    }
    memory_must(core_subscribe(consumer->core, &request, 1));
    consumer->subscription = request.id;
    consumer->stream.asked_ns = consumer->world->schedule.now.ns;
    version_vector_clear(&consumer->stream.held_when_asked);
    machine_raise_to_held(consumer->world->machines[consumer->machine],
                          &consumer->stream.held_when_asked);
    consumer->stream.is_held_up = false;
    buffer_deinit(&cursor);
}

static void connect_somewhere(struct consumer *consumer)
{
    struct world *world = consumer->world;
    const struct core_config config = {.name = "consumer",
                                       .hello_timeout_ms = 2000,
                                       .silence_ms = 3000,
                                       .continues_on_gone = consumer->continues_on_gone};
    // Nobody should wait long for chance when all is to come to rest.
    consumer->machine = consumer->is_settled
                            ? (consumer->machine + 1) % world->machines_count
                            : (unsigned)random_below(&world->random, world->machines_count);
    struct machine *machine = world->machines[consumer->machine];
    consumer->stream.machine = consumer->machine;
    if (machine->is_given_up || machine->may_fork ||
        !machine_accept(machine, &consumer->endpoint)) {
        return;
    }
    if ((world->options.damage || world->options.forgets) && consumer->has_started &&
        !consumer->from_end && !consumer->is_settled && world_chance(world, 30)) {
        start_over(consumer);
    }
    memory_must(core_new(&config, world->schedule.now, &consumer->core));
    world_trace(world, "consume", consumer->index, consumer->machine, consumer->received);
    subscribe(consumer);
    take_notices(consumer);
}

static void on_next(struct happening *happening)
{
    struct consumer *consumer = container_of(happening, struct consumer, next);
    struct world *world = consumer->world;
    if (!consumer->core) {
        connect_somewhere(consumer);
    } else if (!consumer->is_settled && world_chance(world, 30)) {
        disconnect(consumer);
    } else if (!consumer->is_settled && world->options.is_heavy && world_chance(world, 50)) {
        nap(consumer); // only much data fills what lies between them
    }
    schedule_hasten(&world->schedule, happening,
                    world_after_ms(world, world_between(world, 50, 2000)));
}

// --- Life --------------------------------------------------------------------------------------

struct consumer *consumer_new(struct world *world, unsigned index)
{
    struct consumer *consumer = memory_new(1, sizeof *consumer);
    consumer->world = world;
    consumer->index = index;
    consumer->endpoint.ops = &CONSUMER_OPS;
    consumer->http = http_gateway_new(world, &consumer->endpoint, index);
    consumer->next.happen = on_next;
    consumer->tick.happen = on_tick;
    snprintf(consumer->who, sizeof consumer->who, "consumer %u", index);
    consumer->stream = (struct stream){
        .world = world,
        .wanted = &consumer->wanted,
        .http = consumer->http,
        .who = consumer->who,
        .is_stable = world_chance(world, world->options.stable_percent),
    };
    consumer->continues_on_gone = world->options.forgets && index != 1;
    consumer->wants_marks = !consumer->stream.is_stable && world_chance(world, 20);
    consumer->from_end = world_chance(world, 20);
    consumer->credit_bytes = world_chance(world, 30) ? 1 + random_below(&world->random, 5000) : 0;
    wanted_choose(&consumer->wanted, &world->random, true, world->wall_ms + WANTED_FROM_MS);
    return consumer;
}

void consumer_free(struct consumer *consumer)
{
    if (consumer->core) {
        network_close(&consumer->endpoint);
        core_free(consumer->core);
    }
    schedule_clear(&consumer->world->schedule, &consumer->next);
    schedule_clear(&consumer->world->schedule, &consumer->tick);
    http_gateway_free(consumer->http);
    version_vector_deinit(&consumer->cursor);
    buffer_deinit(&consumer->accounted);
    stream_deinit(&consumer->stream);
    free(consumer);
}

void consumer_start(struct consumer *consumer)
{
    schedule_set(&consumer->world->schedule, &consumer->next,
                 world_after_ms(consumer->world, world_between(consumer->world, 0, 1000)));
}

void consumer_leave(struct consumer *consumer, unsigned machine)
{
    if (consumer->core && consumer->machine == machine) {
        disconnect(consumer);
    }
}

void consumer_settle(struct consumer *consumer)
{
    consumer->is_settled = true;
}

bool consumer_has_everything(struct consumer *consumer, struct event_id *what_out)
{
    return stream_has_all(&consumer->stream, NULL, what_out) && consumer->has_started;
}
