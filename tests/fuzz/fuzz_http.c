// What clients may send to a node over HTTP, and what the node makes of it: a real service over a
// store in memory, new for each input.
// The input is a letter that says in which pieces the rest comes (a blank: all at once, '!': single
// bytes, and so on), and the requests.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/event.h"
#include "server/frontend/frontend.h"
#include "server/frontend/http/http.h"
#include "server/session/node_env.h"
#include "server/session/service.h"
#include "server/turn.h"
#include "storage/identity.h"
#include "storage/store.h"
#include "tests/disk/disk_memory.h"
#include "tests/fuzz/fuzz_target.h"

enum {
    PIECES = 32,
    ROUNDS_MAX = 10000,
    SENT_AT_ONCE = 1000,
    MINUTES = 3,                           // after which nobody who is silent is still connected
    UNSENT_BYTES_MAX = 4 * HTTP_OUT_BYTES, // events here are small
};

static const char GREETING[] = "HTTP/1.1 ";

struct world {
    struct disk_medium *media[2];
    struct disk *disks[2];
    struct store *store;
    struct node *node;
    struct service *service;
    struct node_env env;
    struct instant now;
};

static struct instant tell_time(void *context)
{
    const struct world *world = context;
    return world->now;
}

static uint64_t tell_date(void *context)
{
    return 1700000000000;
}

static void ignore_wake(void *context)
{
}

static void ignore_log(void *context, enum log_level level, const char *part, const char *format,
                       ...)
{
}

static void open_store(struct world *world)
{
    static const unsigned families[] = {LOG_FAMILIES, INDEX_FAMILIES};
    const struct store_config config = {.actor = 1,
                                        .recent_bytes_max = 64 * KIB,
                                        .index_bytes_max = 4 * MIB,
                                        .walk_bytes = 1 * MIB};
    struct store_recovery recovery;
    struct reason reason;
    int err = 0;
    for (unsigned i = 0; i < 2; i++) {
        world->media[i] = disk_medium_new();
        assert(world->media[i] != NULL);
        disk_medium_set_free(world->media[i], UINT64_MAX);
        err = err ? err : disk_memory_open(world->media[i], families[i], &world->disks[i]);
    }
    err = err ? err
              : store_open(&config, world->disks[0], world->disks[1], &world->store, &recovery,
                           &reason);
    assert(err == 0);
}

static void open_world(struct world *world)
{
    const struct identity identity = {.cluster_name = "fuzz", .actor = 1};
    *world = (struct world){
        .now = {.ns = 1000000000},
        .env = {.context = world,
                .now = tell_time,
                .wall_ms = tell_date,
                .wake = ignore_wake,
                .log = ignore_log},
    };
    open_store(world);
    const struct node_config config = {
        .identity = &identity,
        .store = world->store,
        .data_bytes_max = 64 * KIB,
        .after_timeout_ms = 1000,
        .started = world->now,
        .services_max = 1,
    };
    int err = node_new(&config, &world->node);
    err = err ? err : service_new(world->node, &world->env, &world->service);
    assert(err == 0);
}

// Whatever the store and the service can do now.
static void settle(struct world *world)
{
    bool moves = true;
    for (unsigned i = 0; moves; i++) {
        service_turn(world->service, world->now);
        moves = store_step_commit(world->store, tell_date(world));
        moves |= store_step_read(world->store);
        moves |= store_step_index(world->store);
        assert(i < ROUNDS_MAX);
    }
    service_turn(world->service, world->now);
}

static void close_world(struct world *world)
{
    settle(world);
    assert(service_is_idle(world->service));
    service_free(world->service);
    node_free(world->node);
    store_abandon(world->store);
    for (unsigned i = 0; i < 2; i++) {
        disk_close(world->disks[i]);
        disk_medium_free(world->media[i]);
    }
}

struct client {
    struct world *world;
    struct frontend *frontend;
    struct buffer unfed;
    size_t wanted; // of unfed, to go on
    uint64_t received;
    bool has_ended;
};

// Receives some of what there is to send; false: nothing.
static bool receive(struct client *client)
{
    struct iovec piece;
    if (FRONTEND_HTTP.peek(client->frontend, &piece, 1) == 0) {
        return false;
    }
    assert(piece.iov_len > 0 && piece.iov_len <= UNSENT_BYTES_MAX);
    size_t length = piece.iov_len < SENT_AT_ONCE ? piece.iov_len : SENT_AT_ONCE;
    if (client->received == 0 && length >= strlen(GREETING)) {
        assert(memcmp(piece.iov_base, GREETING, strlen(GREETING)) == 0);
    }
    client->received += length;
    FRONTEND_HTTP.sent(client->frontend, length);
    return true;
}

// Feeds what has come, as net does it: each time an allocation of exactly that size.
static bool feed(struct client *client)
{
    size_t length = client->unfed.length;
    size_t taken = 0;
    if (length == 0 || length < client->wanted || client->has_ended) {
        return false;
    }
    uint8_t *copy = malloc(length);
    assert(copy != NULL);
    memcpy(copy, client->unfed.data, length);
    client->wanted = 0;
    int err = FRONTEND_HTTP.feed(client->frontend, bytes_of(copy, length), client->world->now,
                                 &taken, &client->wanted);
    free(copy);
    assert(taken <= length && client->wanted <= FRAME_BYTES_MAX + 4);
    client->has_ended = err < 0;
    buffer_consume(&client->unfed, taken);
    return taken > 0;
}

static void run(struct client *client)
{
    bool moves = true;
    for (unsigned i = 0; moves; i++) {
        moves = feed(client);
        settle(client->world);
        while (receive(client)) {
            moves = true;
        }
        assert(i < ROUNDS_MAX);
    }
}

static void pass_time(struct client *client)
{
    struct world *world = client->world;
    world->now = instant_add(world->now, duration_ms(60 * 1000));
    if (instant_reached(service_deadline(world->service), world->now)) {
        service_tick(world->service, world->now);
    }
    if (instant_reached(FRONTEND_HTTP.deadline(client->frontend), world->now)) {
        client->has_ended |= FRONTEND_HTTP.tick(client->frontend, world->now) < 0;
    }
    run(client);
}

static void converse(struct client *client, struct bytes requests, size_t piece)
{
    while (requests.length > 0 && !client->has_ended) {
        size_t length = piece > 0 && piece < requests.length ? piece : requests.length;
        int err = buffer_append(&client->unfed, bytes_of(requests.data, length));
        assert(err == 0);
        requests = bytes_of(requests.data + length, requests.length - length);
        run(client);
    }
    for (unsigned i = 0; i < MINUTES && !client->has_ended; i++) {
        pass_time(client);
    }
    // Nobody who is silent stays connected, but tails; requests that wait may come to their end
    // late.
    struct instant end = instant_add(client->world->now, duration_ms(MINUTES * 60 * 1000));
    assert(client->has_ended || !FRONTEND_HTTP.is_idle(client->frontend) ||
           instant_reached(FRONTEND_HTTP.deadline(client->frontend), end));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct world world;
    struct client client = {.world = &world};
    if (length == 0) {
        return 0;
    }
    open_world(&world);
    const struct frontend_config config = {
        .service = world.service, .peer_name = "fuzz", .owner = &client, .is_local = true};
    int err = FRONTEND_HTTP.open(&config, &client.frontend);
    assert(err == 0);
    converse(&client, bytes_of(data + 1, length - 1), data[0] % PIECES);
    FRONTEND_HTTP.close(client.frontend);
    buffer_deinit(&client.unfed);
    close_world(&world);
    return 0;
}
