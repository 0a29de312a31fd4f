// The network is pull and push between two front ends, as net does it; a dial is done when the
// fixture next settles, never inside of the call.

#include "tests/unit/server/cluster_fixture.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/events/event.h"
#include "proto/model/removal/removal.h"
#include "proto/wire/frame.h"
#include "server/cluster/access.h"
#include "server/session/service_state.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"

enum { PIECES = 16, SETTLE_ROUNDS_MAX = 2000000, EVENTS_MAX = 4096 };

// --- The world of a node -----------------------------------------------------------------------

static struct instant env_now(void *context)
{
    const struct cluster_node *node = context;
    return node->fixture->now;
}

static uint64_t env_wall_ms(void *context)
{
    const struct cluster_node *node = context;
    return node->fixture->wall_ms + (uint64_t)node->clock_ahead_ms;
}

static void env_wake(void *context)
{
    struct cluster_node *node = context;
    node->is_woken = true;
}

static void env_random(void *context, uint8_t *out, size_t length)
{
    struct cluster_node *node = context;
    random_bytes(&node->fixture->random, out, length);
}

static PRINTF_LIKE(4, 5) void env_log(void *context, enum log_level level, const char *part,
                                      const char *format, ...)
{
    struct cluster_node *node = context;
    va_list arguments;
    va_start(arguments, format);
    if (level <= LOG_WARNING) {
        vsnprintf(node->log_text, sizeof node->log_text, format, arguments);
    }
    va_end(arguments);
    if (getenv("WEIR_TEST_LOG")) {
        va_start(arguments, format);
        printf("# %9.3f node %u %s: ", (double)node->fixture->now.ns / 1e9, node->index, part);
        vprintf(format, arguments);
        printf("\n");
        va_end(arguments);
    }
}

static struct cluster_pipe *pipe_new(struct cluster_fixture *fixture)
{
    for (unsigned i = 0; i < CLUSTER_PIPES_MAX; i++) {
        if (!fixture->pipes[i].is_open) {
            fixture->pipes[i] = (struct cluster_pipe){.is_open = true};
            return &fixture->pipes[i];
        }
    }
    ck_abort_msg("too many connections at one time");
    return NULL;
}

static void end_open(struct cluster_end *end, const struct frontend_ops *ops, uint64_t dial)
{
    const struct frontend_config config = {
        .service = end->node->service,
        .peer_name = end->node->index == 0 ? "from0:1" : "other:1",
        .owner = end,
        .dial = dial,
        .is_local = end->node->fixture->is_local,
        .has_tls = end->node->has_tls,
    };
    end->has_ended = ops->open(&config, &end->frontend) != 0;
}

static void env_connect(void *context, uint64_t dial, const char *address)
{
    struct cluster_node *node = context;
    struct cluster_fixture *fixture = node->fixture;
    unsigned index = 0;
    ck_assert_int_eq(sscanf(address, "node%u:1", &index), 1);
    struct cluster_node *other = &fixture->nodes[index];
    if (!other->is_open || fixture->are_parted[node->index][index]) {
        peer_dial_failed(node->service, dial, "nobody listens there");
        return;
    }
    struct cluster_pipe *pipe = pipe_new(fixture);
    pipe->ends[0].node = node;
    pipe->ends[1].node = other;
    end_open(&pipe->ends[0], &FRONTEND_PEER, dial);
    if (pipe->ends[0].has_ended) {
        pipe->is_open = false;
        peer_dial_failed(node->service, dial, "it cannot be opened");
    }
}

static int save_identity(void *context, const struct identity *identity)
{
    struct cluster_node *node = context;
    node->identity = *identity;
    return 0;
}

static void own_directory(void *context)
{
    struct cluster_node *node = context;
    node->is_restored = false;
}

// --- Bytes -------------------------------------------------------------------------------------

static void pipe_close(struct cluster_pipe *pipe)
{
    for (unsigned i = 0; i < 2; i++) {
        struct cluster_end *end = &pipe->ends[i];
        if (end->frontend) {
            end->frontend->ops->close(end->frontend);
        }
        buffer_deinit(&end->unfed);
    }
    *pipe = (struct cluster_pipe){0};
}

static bool end_feed(struct cluster_end *end)
{
    const struct cluster_fixture *fixture = end->node->fixture;
    size_t taken = 0;
    size_t wanted = 0;
    if (end->has_ended || end->node->is_frozen) {
        return false;
    }
    if (!end->frontend) {
        const struct frontend_ops *ops = frontend_choose(buffer_bytes(&end->unfed));
        if (!ops) {
            return false;
        }
        ck_assert_ptr_eq(ops, &FRONTEND_PEER);
        end_open(end, ops, 0);
        if (end->has_ended) {
            return true;
        }
    }
    struct bytes bytes = buffer_bytes(&end->unfed);
    if (bytes.length == 0) {
        return false;
    }
    int result = end->frontend->ops->feed(end->frontend, bytes, fixture->now, &taken, &wanted);
    if (result < 0) {
        end->has_ended = true;
        return true;
    }
    buffer_consume(&end->unfed, taken);
    end->fed_bytes += taken;
    return taken > 0;
}

// Of the elements before the abilities each takes one byte, and the head of the array three.
// The abilities exceed 65,535, so they have a type byte and four bytes.
static void hide_abilities(uint8_t *hello)
{
    enum { AT = FRAME_HEADER_LENGTH + 3 + 4 + 1, TYPE_UINT32 = 0xce };
    ck_assert_uint_eq(hello[AT - 1], TYPE_UINT32);
    ck_assert_uint_eq(load_be32(hello + AT) & PEER_ABILITIES, PEER_ABILITIES);
    store_be32(hello + AT, PEER_ABILITIES | PEER_READS_NEXT_FORMAT);
}

// Moves what one side sends to the other. Returns whether anything moved.
static bool end_move(struct cluster_pipe *pipe, unsigned from)
{
    struct cluster_end *end = &pipe->ends[from];
    struct cluster_fixture *fixture = end->node->fixture;
    struct cluster_end *other = &pipe->ends[1 - from];
    struct iovec pieces[PIECES];
    if (!end->frontend || end->node->is_frozen || other->unfed.length > 2 * MIB ||
        fixture->are_parted[end->node->index][other->node->index]) {
        return false;
    }
    size_t count = end->frontend->ops->peek(end->frontend, pieces, PIECES);
    size_t total = 0;
    for (size_t i = 0; i < count; i++) {
        size_t length = pieces[i].iov_len;
        if (fixture->feed_max > 0 && total + length > fixture->feed_max) {
            length = fixture->feed_max - total;
        }
        ck_assert_int_eq(buffer_append(&other->unfed, bytes_of(pieces[i].iov_base, length)), 0);
        total += length;
        if (length < pieces[i].iov_len) {
            break;
        }
    }
    if (fixture->hides_abilities && other->fed_bytes == 0 && other->unfed.length == total) {
        hide_abilities(other->unfed.data);
    }
    end->frontend->ops->sent(end->frontend, total);
    fixture->bytes_moved += total;
    return total > 0;
}

static bool end_wants_tls(const struct cluster_end *end)
{
    return !end->has_ended && end->frontend && end->frontend->ops->wants_tls(end->frontend);
}

// As net does it once both hellos are there.
static bool pipe_upgrade(struct cluster_pipe *pipe)
{
    struct cluster_fixture *fixture = pipe->ends[0].node->fixture;
    uint8_t binding[32];
    if (!end_wants_tls(&pipe->ends[0]) || !end_wants_tls(&pipe->ends[1])) {
        return false;
    }
    random_bytes(&fixture->random, binding, sizeof binding);
    for (unsigned i = 0; i < 2; i++) {
        struct frontend *frontend = pipe->ends[i].frontend;
        binding[0] ^= fixture->decrypts;
        frontend->ops->upgraded(frontend, bytes_of(binding, sizeof binding), NULL);
    }
    fixture->upgrades++;
    return true;
}

static bool end_tick(struct cluster_end *end)
{
    const struct cluster_fixture *fixture = end->node->fixture;
    if (end->has_ended || !end->frontend || end->node->is_frozen ||
        !instant_reached(end->frontend->ops->deadline(end->frontend), fixture->now)) {
        return false;
    }
    end->has_ended = end->frontend->ops->tick(end->frontend, fixture->now) < 0;
    return end->has_ended;
}

static bool pipe_step(struct cluster_pipe *pipe)
{
    struct cluster_fixture *fixture = pipe->ends[0].node->fixture;
    bool has_moved = false;
    for (unsigned i = 0; i < 2; i++) {
        has_moved |= end_move(pipe, i);
        if (fixture->cut_after > 0 && fixture->bytes_moved >= fixture->cut_after) {
            fixture->cut_after = 0;
            pipe_close(pipe);
            return true;
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        has_moved |= end_feed(&pipe->ends[i]);
        has_moved |= end_tick(&pipe->ends[i]);
    }
    has_moved |= pipe_upgrade(pipe);
    bool is_over = pipe->ends[0].has_ended || pipe->ends[1].has_ended;
    if (is_over && !has_moved) {
        pipe_close(pipe);
        return true;
    }
    return has_moved;
}

static bool node_step(struct cluster_node *node)
{
    if (!node->is_open || node->is_frozen) {
        return false;
    }
    bool has_moved = !node->is_store_frozen && store_step_commit(node->store, env_wall_ms(node));
    if (instant_reached(node->next_read, node->fixture->now) && store_step_read(node->store)) {
        node->next_read = instant_add(node->fixture->now, duration_ms(node->read_ms));
        node->read_steps++;
        has_moved = true;
    }
    has_moved |= !node->is_index_frozen && store_step_index(node->store);
    if (node->fixture->sweeps && !node->is_store_frozen) {
        has_moved |= store_step_sweep(node->store, (uint64_t)node->fixture->now.ns / 1000000);
    }
    if (instant_reached(service_deadline(node->service), node->fixture->now)) {
        service_tick(node->service, node->fixture->now);
        node->is_woken = true;
    }
    if (node->is_woken || !list_is_empty(&node->service->calls_outbox)) {
        node->is_woken = false;
        service_turn(node->service, node->fixture->now);
        cluster_check(node->service);
        has_moved = true;
    }
    while (service_take_ready(node->service, true)) {
    }
    struct session_item item;
    while (node->session && session_take(node->session, &item)) {
        node->produced += item.head.kind == REPLY_PRODUCED;
        node->refused += item.head.kind == REPLY_ERROR;
        block_unref(item.block);
    }
    return has_moved;
}

void cluster_settle(struct cluster_fixture *fixture)
{
    bool has_moved = true;
    for (unsigned round = 0; has_moved; round++) {
        ck_assert_msg(round < SETTLE_ROUNDS_MAX, "the cluster does not come to rest");
        has_moved = false;
        for (unsigned i = 0; i < fixture->nodes_count; i++) {
            has_moved |= node_step(&fixture->nodes[i]);
        }
        for (unsigned i = 0; i < CLUSTER_PIPES_MAX; i++) {
            if (fixture->pipes[i].is_open) {
                has_moved |= pipe_step(&fixture->pipes[i]);
            }
        }
    }
}

void cluster_pass_ms(struct cluster_fixture *fixture, unsigned ms)
{
    struct instant until = instant_add(fixture->now, duration_ms(ms));
    cluster_settle(fixture);
    while (!instant_reached(until, fixture->now)) {
        struct instant next = until;
        for (unsigned i = 0; i < fixture->nodes_count; i++) {
            const struct cluster_node *node = &fixture->nodes[i];
            if (node->is_open && !node->is_frozen) {
                next = instant_earlier(next, service_deadline(node->service));
            }
        }
        struct instant least = instant_add(fixture->now, duration_ms(1));
        fixture->now = next.ns > least.ns ? next : least;
        fixture->wall_ms = 1000000 + (uint64_t)(fixture->now.ns / 1000000);
        cluster_settle(fixture);
    }
}

// --- Nodes -------------------------------------------------------------------------------------

void cluster_fixture_init(struct cluster_fixture *fixture, unsigned nodes, uint64_t seed)
{
    *fixture = (struct cluster_fixture){
        .now = {.ns = 1000000000},
        .wall_ms = 1000000,
        .nodes_count = nodes,
        .is_local = true,
    };
    random_init(&fixture->random, seed);
    for (unsigned i = 0; i < nodes; i++) {
        struct cluster_node *node = &fixture->nodes[i];
        node->fixture = fixture;
        node->index = i;
        node->log_medium = disk_medium_new();
        node->index_medium = disk_medium_new();
        ck_assert(node->log_medium && node->index_medium);
        disk_medium_set_free(node->log_medium, UINT64_MAX);
        snprintf(node->identity.cluster_name, sizeof node->identity.cluster_name, "test");
        random_bytes(&fixture->random, node->identity.node.bytes, 16);
    }
}

static void store_begin(struct cluster_node *node)
{
    const struct store_config config = {
        .actor = node->identity.actor,
        .compress = true,
        .has_peers = true,
        .reserve_bytes = node->reserve_bytes,
        .list_bytes_max = node->list_bytes_max,
        .recent_bytes_max = 256 * KIB,
        .index_bytes_max = 4 * MIB,
        .walk_bytes = 1 * MIB,
        .seed = 7,
    };
    struct store_recovery recovery;
    struct reason reason = {0};
    ck_assert_int_eq(disk_memory_open(node->log_medium, LOG_FAMILIES, &node->log), 0);
    ck_assert_int_eq(disk_memory_open(node->index_medium, INDEX_FAMILIES, &node->index_disk), 0);
    int result = store_open(&config, node->log, node->index_disk, &node->store, &recovery, &reason);
    ck_assert_msg(result == 0, "%s", reason.text);
}

static void service_begin(struct cluster_node *node)
{
    node->env = (struct node_env){
        .context = node,
        .now = env_now,
        .wall_ms = env_wall_ms,
        .wake = env_wake,
        .connect = env_connect,
        .random = env_random,
        .log = env_log,
    };
    const struct node_config config = {
        .identity = &node->identity,
        .store = node->store,
        .data_bytes_max = 32 * MIB,
        .compress = true,
        .after_timeout_ms = 1000,
        .seed = node->index + 1,
        .started = node->fixture->now,
        .services_max = 2, // a test may add a second loop
    };
    ck_assert_int_eq(node_new(&config, &node->node), 0);
    ck_assert_int_eq(service_new(node->node, &node->env, &node->service), 0);
}

void cluster_node_open(struct cluster_fixture *fixture, unsigned index, uint16_t actor,
                       const char *secret)
{
    struct cluster_node *node = &fixture->nodes[index];
    struct replica_address peers[CLUSTER_NODES_MAX];
    uint32_t count = 0;
    for (unsigned i = 0; i < fixture->nodes_count; i++) {
        if (i != index) {
            snprintf(peers[count++].text, sizeof peers->text, "node%u:1", i);
        }
    }
    if (actor != 0) {
        node->identity.actor = actor;
        node->identity.format = node->tests_upgrade ? FORMAT_RELEASED : FORMAT_NEWEST;
        memset(node->identity.cluster.bytes, 0xc1, sizeof node->identity.cluster.bytes);
    }
    struct identity *identity = &node->identity;
    memmove(identity->run_randoms + 1, identity->run_randoms,
            (RUNS_REMEMBERED_MAX - 1) * sizeof *identity->run_randoms);
    identity->run_randoms[0] = random_u64(&fixture->random);
    identity->run++;
    identity->run_randoms_count += identity->run_randoms_count < RUNS_REMEMBERED_MAX;
    node->secret = secret;
    store_begin(node);
    service_begin(node);
    struct cluster_config config = {
        .identity = node->identity,
        .was_clean = true,
        .start_wait_ms = 5000,
        .peers = peers,
        .peers_count = count,
        .secret = secret ? bytes_of_text(secret) : bytes_of(NULL, 0),
        .must_encrypt = node->must_encrypt,
        .tests_upgrade = node->tests_upgrade,
        .format_max = node->format_max,
        .is_restored = node->is_restored,
        .save_identity = save_identity,
        .own_directory = own_directory,
        .save_context = node,
        .fetcher = node->fetcher,
    };
    struct reason reason = {0};
    snprintf(config.advertise.text, sizeof config.advertise.text, "node%u:1", index);
    int result = node->only_reads ? access_read_stored(node->service, (struct uuid){{0}}, false,
                                                       NULL, node->fetcher)
                                  : cluster_new(node->service, &config, &reason);
    node->has_failed = result != 0;
    ck_assert_msg(result == 0 || node->may_fail, "%s", reason.text);
    ck_assert_int_eq(session_open(node->service, node, &node->session), 0);
    node->is_open = true;
}

void cluster_node_close(struct cluster_fixture *fixture, unsigned index)
{
    struct cluster_node *node = &fixture->nodes[index];
    node->is_frozen = false;
    node->is_store_frozen = false;
    service_shut_down(node->service);
    cluster_settle(fixture);
    cluster_cut(fixture, index, UINT32_MAX);
    session_close(node->session);
    node->session = NULL;
    cluster_settle(fixture);
    ck_assert(service_is_idle(node->service));
    service_free(node->service);
    node_free(node->node);
    ck_assert_int_eq(store_close(node->store), 0);
    disk_close(node->log);
    disk_close(node->index_disk);
    node->is_open = false;
}

void cluster_fixture_deinit(struct cluster_fixture *fixture)
{
    for (unsigned i = 0; i < fixture->nodes_count; i++) {
        if (fixture->nodes[i].is_open) {
            cluster_node_close(fixture, i);
        }
        disk_medium_free(fixture->nodes[i].log_medium);
        disk_medium_free(fixture->nodes[i].index_medium);
    }
}

// --- What tests do -----------------------------------------------------------------------------

void cluster_produce(struct cluster_fixture *fixture, unsigned index, unsigned count, size_t length)
{
    struct cluster_node *node = &fixture->nodes[index];
    struct buffer events = {0};
    uint8_t *data = malloc(length);
    ck_assert_ptr_nonnull(data);
    for (unsigned i = 0; i < count; i++) {
        random_bytes(&fixture->random, data, length);
        ck_assert_int_eq(event_append(&events, bytes_of_text("/some/name"), bytes_of(data, length),
                                      bytes_of(NULL, 0)),
                         0);
    }
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++node->request_id,
        .produce = {.events = buffer_bytes(&events), .events_count = count, .replicas = 1},
    };
    ck_assert_int_eq(session_submit(node->session, &request, fixture->now), 0);
    node->is_woken = true;
    buffer_deinit(&events);
    free(data);
}

static void ignore_wake(void *context)
{
}

void cluster_append_system(struct cluster_fixture *fixture, unsigned index, const char *name,
                           struct bytes data)
{
    struct buffer event = {0};
    struct store_port *port;
    ck_assert_int_eq(event_append_plain(&event, bytes_of_text(name), data), 0);
    struct append append = {
        .kind = APPEND_SYSTEM,
        .bytes = buffer_bytes(&event),
        .runs = &(struct append_run){.length = (uint32_t)event.length, .count = 1},
        .runs_count = 1,
        .events = 1,
    };
    ck_assert_int_eq(store_port_open(fixture->nodes[index].store, ignore_wake, NULL, &port), 0);
    store_append(port, &append);
    store_port_flush(port);
    cluster_settle(fixture);
    store_port_refresh(port);
    ck_assert_ptr_eq(store_port_take_append(port), &append);
    ck_assert_int_eq(append.result, 0);
    store_port_close(port);
    buffer_deinit(&event);
}

void cluster_remove(struct cluster_fixture *fixture, unsigned index, uint16_t actor, uint64_t first,
                    uint64_t last)
{
    struct removal removal = {.names = {.text = bytes_of_text("/**")}};
    struct buffer data = {0};
    ck_assert_int_eq(position_add(&removal.position, actor, first, last), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    cluster_append_system(fixture, index, REMOVALS_NAMESPACE, buffer_bytes(&data));
    buffer_deinit(&data);
    removal_deinit(&removal);
}

void cluster_cut(struct cluster_fixture *fixture, unsigned a, unsigned b)
{
    for (unsigned i = 0; i < CLUSTER_PIPES_MAX; i++) {
        struct cluster_pipe *pipe = &fixture->pipes[i];
        if (!pipe->is_open) {
            continue;
        }
        unsigned from = pipe->ends[0].node->index;
        unsigned to = pipe->ends[1].node->index;
        bool is_any = b == UINT32_MAX && (from == a || to == a);
        if (is_any || (from == a && to == b) || (from == b && to == a)) {
            pipe_close(pipe);
        }
    }
}

void cluster_part(struct cluster_fixture *fixture, unsigned a, unsigned b, bool is_parted)
{
    fixture->are_parted[a][b] = is_parted;
    fixture->are_parted[b][a] = is_parted;
}

unsigned cluster_pipes(const struct cluster_fixture *fixture)
{
    unsigned count = 0;
    for (unsigned i = 0; i < CLUSTER_PIPES_MAX; i++) {
        count += fixture->pipes[i].is_open;
    }
    return count;
}

static struct store_port *port_open(struct cluster_node *node)
{
    struct store_port *port;
    ck_assert_int_eq(store_port_open(node->store, env_wake, node, &port), 0);
    store_port_refresh(port);
    return port;
}

bool cluster_is_equal(struct cluster_fixture *fixture)
{
    struct store_port *first = NULL;
    const struct strand_end *ends = NULL;
    uint32_t count = 0;
    bool is_equal = true;
    for (unsigned i = 0; i < fixture->nodes_count; i++) {
        if (!fixture->nodes[i].is_open) {
            continue;
        }
        struct store_port *port = port_open(&fixture->nodes[i]);
        uint32_t others_count;
        const struct strand_end *others = store_port_ends(port, &others_count);
        if (!first) {
            first = port;
            ends = others;
            count = others_count;
            continue;
        }
        is_equal = is_equal && count == others_count;
        for (uint32_t k = 0; k < count && is_equal; k++) {
            is_equal = ends[k].actor == others[k].actor && ends[k].last == others[k].last &&
                       hash128_equal(&ends[k].hash, &others[k].hash);
        }
        store_port_close(port);
    }
    store_port_close(first);
    return is_equal;
}

uint64_t cluster_held(struct cluster_fixture *fixture, unsigned index, uint16_t actor)
{
    struct store_port *port = port_open(&fixture->nodes[index]);
    uint64_t held = version_vector_get(store_port_vector(port), actor);
    store_port_close(port);
    return held;
}

void cluster_lose_chunk(struct cluster_fixture *fixture, unsigned index, struct event_id first)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct cluster_node *node = &fixture->nodes[index];
    event_id_encode_key(first, key);
    ck_assert_int_eq(disk_medium_remove(node->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key)),
                     0);
    while (store_step_scrub(node->store)) {
    }
}

uint64_t cluster_fed_bytes(const struct cluster_fixture *fixture, unsigned index)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < CLUSTER_PIPES_MAX; i++) {
        for (unsigned side = 0; side < 2 && fixture->pipes[i].is_open; side++) {
            const struct cluster_end *end = &fixture->pipes[i].ends[side];
            bytes += end->node->index == index ? end->fed_bytes : 0;
        }
    }
    return bytes;
}
