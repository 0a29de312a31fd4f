// A count of the lag that uses the segments of earlier counts equals one that reads all events.

#include "server/durable/groups_state.h"
#include "tests/unit/server/durable/workers_fixture.h"

struct counted {
    int err;
    uint64_t events;
    struct lag_bounds bounds;
    uint64_t read_steps;
};

static struct durable *durable_at(unsigned node)
{
    return durable_find(attachments_at(node)->groups, bytes_of_text(GROUP_NAME));
}

static void note_count(void *context, int err, uint64_t events)
{
    struct counted *counted = context;
    counted->err = err;
    counted->events = events;
}

// With `steps_max` 0, it counts as `weir subscriptions show` does.
static struct counted count_at(unsigned node, uint32_t steps_max)
{
    struct counted counted = {.err = 1,
                              .bounds = {.steps_max = steps_max, .oldest_ms = UINT64_MAX}};
    cluster_settle(&fixture);
    uint64_t before = fixture.nodes[node].read_steps;
    durable_count_lag(durable_at(node), steps_max ? &counted.bounds : NULL, note_count, &counted);
    fixture.nodes[node].is_woken = true;
    cluster_settle(&fixture);
    ck_assert_int_le(counted.err, 0);
    counted.read_steps = fixture.nodes[node].read_steps - before;
    return counted;
}

static void compare_with_fresh_count(unsigned node, uint32_t steps_max)
{
    const struct counted quick = count_at(node, steps_max);
    struct lag_segments *segments = &durable_at(node)->lag_segments;
    const struct lag_segments kept = *segments;
    *segments = (struct lag_segments){0};
    const struct counted fresh = count_at(node, steps_max);
    lag_segments_deinit(segments);
    *segments = kept;
    ck_assert(quick.err == 0 && fresh.err == 0);
    ck_assert_uint_eq(quick.events, fresh.events);
    ck_assert_uint_eq(quick.bounds.oldest_ms, fresh.bounds.oldest_ms);
    ck_assert_uint_eq(quick.bounds.ready_ms, fresh.bounds.ready_ms);
}

// About six of the large events fill a step. Every `period`th event has the wanted attribute.
static void produce_at(unsigned node, uint32_t count, bool are_large, uint32_t period)
{
    static uint8_t data[40000];
    const struct attribute wanted = {bytes_of_text("kind"), bytes_of_text("wanted"), true};
    struct buffer attributes = {0};
    struct buffer events = {0};
    ck_assert_int_eq(attributes_append(&attributes, &wanted, 1, (struct event_id){0}), 0);
    for (uint32_t i = 0; i < count; i++) {
        ck_assert_int_eq(
            event_append(&events, bytes_of_text(EVENTS_SPACE),
                         bytes_of(data, are_large ? sizeof data : 1),
                         bytes_of(attributes.data, i % period ? 0 : attributes.length)),
            0);
    }
    struct cluster_node *at = &fixture.nodes[node];
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++at->request_id,
        .produce = {.events = buffer_bytes(&events), .events_count = count, .replicas = 1},
    };
    ck_assert_int_eq(session_submit(at->session, &request, fixture.now), 0);
    at->is_woken = true;
    cluster_settle(&fixture);
    buffer_deinit(&attributes);
    buffer_deinit(&events);
}

static void want_attribute(void)
{
    definition.attributes[0] =
        (struct attribute_match){bytes_of_text("kind"), bytes_of_text("wanted")};
    definition.attributes_count = 1;
}

static void settle_some(struct random *random)
{
    (void)take(&first, "worker", 1 + (uint32_t)random_below(random, 12));
    for (uint32_t i = 0; i < first.count; i++) {
        if (random_below(random, 4) > 0) {
            (void)settle(&first, random_below(random, 8) ? SETTLE_ACK : SETTLE_NACK,
                         &first.leases[i], 1);
        }
    }
    first.count = 0;
}

static void remove_some(struct random *random)
{
    const struct version_vector *held = store_port_served(fixture.nodes[0].service->port);
    const struct version_entry entry = held->entries[random_below(random, held->count)];
    uint64_t from = 1 + random_below(random, entry.counter);
    uint64_t last = from + random_below(random, 20);
    cluster_remove(&fixture, (unsigned)random_below(random, NODES), entry.actor, from,
                   last < entry.counter ? last : entry.counter);
}

START_TEST(segments_change_no_count)
{
    struct random random;
    random_init(&random, test_seed() + (unsigned)_i);
    if (_i == 1) {
        want_attribute();
    }
    begin(false);
    fixture.sweeps = true;
    for (unsigned round = 0; round < test_rounds(300); round++) {
        unsigned node = (unsigned)random_below(&random, NODES);
        uint64_t choice = random_below(&random, 40);
        if (choice < 14) {
            produce_at(node, 1 + (uint32_t)random_below(&random, choice < 3 ? 16 : 1200),
                       choice < 3, 1 + (uint32_t)random_below(&random, 600));
        } else if (choice < 26) {
            settle_some(&random);
        } else if (choice < 30) {
            remove_some(&random);
        } else if (choice < 32) {
            cluster_part(&fixture, 0, 1, choice == 30 && !fixture.are_parted[0][1]);
        } else if (choice < 35) {
            (void)count_at(node, 1 + (uint32_t)random_below(&random, 20));
        } else {
            cluster_pass_ms(&fixture, (unsigned)random_below(&random, 3000));
        }
        if (random_below(&random, 3) == 0) {
            compare_with_fresh_count(node, random_below(&random, 2) ? UINT32_MAX : 0);
        }
    }
}
END_TEST

enum { BATCHES = 20, BATCH = 3000 };

static void begin_with_backlog(void)
{
    begin(false);
    for (unsigned i = 0; i < BATCHES; i++) {
        produce_at(0, BATCH, false, 1);
    }
}

START_TEST(a_repeated_count_reads_only_what_has_changed)
{
    if (_i == 1) {
        want_attribute();
    }
    begin_with_backlog();
    uint64_t lag = (uint64_t)BATCHES * BATCH;
    uint16_t actor = fixture.nodes[0].identity.actor;
    struct counted counted = count_at(coordinator, 0);
    ck_assert(counted.events == lag && counted.read_steps > 5);
    counted = count_at(coordinator, 0);
    ck_assert(counted.events == lag && counted.read_steps == 0);
    produce_at(1, 7, false, 1);
    counted = count_at(coordinator, 0);
    ck_assert(counted.events == lag + 7 && counted.read_steps == 1);
    cluster_remove(&fixture, 0, actor, 101, 200);
    counted = count_at(coordinator, 0);
    ck_assert_uint_eq(counted.events, lag + 7 - 100);
    ck_assert_uint_le(counted.read_steps, 4);
    (void)take(&first, "worker", 1);
    EXPECT(settle_all(&first, SETTLE_ACK), "0");
    counted = count_at(coordinator, 0);
    ck_assert_uint_eq(counted.events, lag + 7 - 101);
    ck_assert_uint_le(counted.read_steps, 3);
}
END_TEST

START_TEST(counts_that_are_cut_short_add_up)
{
    begin_with_backlog();
    unsigned calls = 1;
    for (; count_at(0, 1).err == ERR_LIMIT; calls++) {
        ck_assert_uint_lt(calls, 100);
    }
    ck_assert_uint_gt(calls, 5);
    ck_assert_uint_eq(count_at(0, 1).events, (uint64_t)BATCHES * BATCH);
}
END_TEST

START_TEST(a_full_list_stays_fine_at_its_front)
{
    enum { SIZE = 5000, COUNT = 1000, COUNT_MAX = 32 };
    struct lag_segments segments = {0};
    struct version_vector end = {0};
    begin(false);
    for (uint64_t i = 1; i <= COUNT; i++) {
        ck_assert_int_eq(version_vector_set(&end, 1, i * SIZE), 0);
        ck_assert_int_eq(lag_segments_append(&segments, &end, 3, i, COUNT_MAX), 0);
    }
    ck_assert_uint_eq(segments.count, COUNT_MAX);
    ck_assert_uint_eq(segments.items[0].counters, SIZE);
    for (uint32_t i = 0; i < segments.count; i++) {
        uint64_t before = version_vector_get(lag_segments_bound(&segments, i), 1) / SIZE;
        uint64_t last = version_vector_get(&segments.items[i].end, 1) / SIZE;
        ck_assert_uint_eq(segments.items[i].events, 3 * (last - before));
        ck_assert_uint_eq(segments.items[i].oldest_ms, before + 1);
    }
    version_vector_deinit(&end);
    lag_segments_deinit(&segments);
}
END_TEST

int main(void)
{
    const TTest *twice[] = {segments_change_no_count, a_repeated_count_reads_only_what_has_changed};
    const TTest *once[] = {counts_that_are_cut_short_add_up, a_full_list_stays_fine_at_its_front};
    return run_worker_tests("server/durable/lag_segments", prepare, twice,
                            sizeof twice / sizeof *twice, once, sizeof once / sizeof *once);
}
