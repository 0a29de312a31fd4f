#include "tests/fuzz/fuzz_node.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/cluster/format.h"
#include "server/cluster/cluster.h"
#include "server/turn.h"
#include "storage/identity.h"
#include "storage/store.h"

enum { ROUNDS_MAX = 10000, SENT_AT_ONCE = 1000 };

static struct instant tell_time(void *context)
{
    const struct fuzz_node *node = context;
    return node->now;
}

static uint64_t tell_date(void *context)
{
    return 1700000000000;
}

static void note_wake(void *context)
{
    struct fuzz_node *node = context;
    node->is_woken = true;
}

static void draw_bytes(void *context, uint8_t *out, size_t length)
{
    struct fuzz_node *node = context;
    random_bytes(&node->random, out, length);
}

static int ignore_identity(void *context, const struct identity *identity)
{
    return 0;
}

static void ignore_log(void *context, enum log_level level, const char *part, const char *format,
                       ...)
{
}

static void open_store(struct fuzz_node *node)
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
        node->media[i] = disk_medium_new();
        assert(node->media[i] != NULL);
        disk_medium_set_free(node->media[i], UINT64_MAX);
        err = err ? err : disk_memory_open(node->media[i], families[i], &node->disks[i]);
    }
    err =
        err ? err
            : store_open(&config, node->disks[0], node->disks[1], &node->store, &recovery, &reason);
    assert(err == 0);
}

static void open_service(struct fuzz_node *node, const struct identity *identity)
{
    *node = (struct fuzz_node){
        .now = {.ns = 1000000000},
        .unsent_bytes_max = SIZE_MAX,
        .env = {.context = node,
                .now = tell_time,
                .wall_ms = tell_date,
                .wake = note_wake,
                .random = draw_bytes,
                .log = ignore_log},
    };
    random_init(&node->random, 1);
    open_store(node);
    const struct node_config config = {
        .identity = identity,
        .store = node->store,
        .data_bytes_max = 64 * KIB,
        .after_timeout_ms = 1000,
        .started = node->now,
        .services_max = 1,
    };
    int err = node_new(&config, &node->node);
    err = err ? err : service_new(node->node, &node->env, &node->service);
    assert(err == 0);
}

// Whatever the store and the service can do now.
static void settle(struct fuzz_node *node)
{
    bool moves = true;
    for (unsigned i = 0; moves; i++) {
        node->is_woken = false;
        service_turn(node->service, node->now);
        moves = store_step_commit(node->store, tell_date(node));
        moves |= store_step_read(node->store);
        moves |= store_step_index(node->store);
        moves |= node->is_woken;
        assert(i < ROUNDS_MAX);
    }
    service_turn(node->service, node->now);
}

static void open_connection(struct fuzz_node *node, const struct frontend_ops *ops)
{
    const struct frontend_config config = {
        .service = node->service, .peer_name = "fuzz", .owner = node, .is_local = true};
    int err = ops->open(&config, &node->frontend);
    assert(err == 0);
}

void fuzz_node_open(struct fuzz_node *node, const struct frontend_ops *ops, bool has_cluster)
{
    const struct identity identity = {.cluster_name = "fuzz",
                                      .cluster = {{1}},
                                      .node = {{2}},
                                      .actor = 1,
                                      .format = FORMAT_NEWEST,
                                      .run = 1,
                                      .run_randoms = {1},
                                      .run_randoms_count = 1};
    open_service(node, &identity);
    const struct cluster_config cluster = {
        .identity = identity, .was_clean = true, .save_identity = ignore_identity};
    struct reason reason;
    int err = has_cluster ? cluster_new(node->service, &cluster, &reason) : 0;
    assert(err == 0);
    settle(node);
    open_connection(node, ops);
}

void fuzz_node_reconnect(struct fuzz_node *node)
{
    const struct frontend_ops *ops = node->frontend->ops;
    ops->close(node->frontend);
    buffer_clear(&node->unfed);
    buffer_clear(&node->received);
    node->wanted = 0;
    node->has_ended = false;
    open_connection(node, ops);
}

void fuzz_node_close(struct fuzz_node *node)
{
    node->frontend->ops->close(node->frontend);
    buffer_deinit(&node->unfed);
    buffer_deinit(&node->received);
    service_shut_down(node->service);
    settle(node);
    assert(service_is_idle(node->service));
    service_free(node->service);
    node_free(node->node);
    store_abandon(node->store);
    for (unsigned i = 0; i < 2; i++) {
        disk_close(node->disks[i]);
        disk_medium_free(node->media[i]);
    }
}

// Receives some of what there is to send; false: nothing.
static bool receive(struct fuzz_node *node)
{
    struct iovec piece;
    if (node->frontend->ops->peek(node->frontend, &piece, 1) == 0) {
        return false;
    }
    assert(piece.iov_len > 0 && piece.iov_len <= node->unsent_bytes_max);
    size_t length = piece.iov_len < SENT_AT_ONCE ? piece.iov_len : SENT_AT_ONCE;
    int err = buffer_append(&node->received, bytes_of(piece.iov_base, length));
    assert(err == 0);
    node->frontend->ops->sent(node->frontend, length);
    return true;
}

// Feeds what has come, as net does it: each time an allocation of exactly that size.
static bool feed(struct fuzz_node *node)
{
    size_t length = node->unfed.length;
    size_t taken = 0;
    if (length == 0 || length < node->wanted || node->has_ended) {
        return false;
    }
    uint8_t *copy = malloc(length);
    assert(copy != NULL);
    memcpy(copy, node->unfed.data, length);
    node->wanted = 0;
    int err = node->frontend->ops->feed(node->frontend, bytes_of(copy, length), node->now, &taken,
                                        &node->wanted);
    free(copy);
    assert(taken <= length && node->wanted <= FRAME_BYTES_MAX + 4);
    node->has_ended = err < 0;
    buffer_consume(&node->unfed, taken);
    return taken > 0;
}

static void run(struct fuzz_node *node)
{
    bool moves = true;
    for (unsigned i = 0; moves; i++) {
        moves = feed(node);
        settle(node);
        while (service_take_ready(node->service, true) != NULL) {
            moves = true;
        }
        while (receive(node)) {
            moves = true;
        }
        assert(i < ROUNDS_MAX);
    }
}

void fuzz_node_pass_ms(struct fuzz_node *node, int64_t ms)
{
    node->now = instant_add(node->now, duration_ms(ms));
    if (instant_reached(service_deadline(node->service), node->now)) {
        service_tick(node->service, node->now);
    }
    if (instant_reached(node->frontend->ops->deadline(node->frontend), node->now)) {
        node->has_ended |= node->frontend->ops->tick(node->frontend, node->now) < 0;
    }
    run(node);
}

void fuzz_node_send(struct fuzz_node *node, struct bytes bytes, size_t piece)
{
    while (bytes.length > 0 && !node->has_ended) {
        size_t length = piece > 0 && piece < bytes.length ? piece : bytes.length;
        int err = buffer_append(&node->unfed, bytes_of(bytes.data, length));
        assert(err == 0);
        bytes = bytes_of(bytes.data + length, bytes.length - length);
        run(node);
    }
}
