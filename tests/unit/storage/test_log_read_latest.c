// The read of the latest event of each namespace, against the model.

#include "storage/indexer/indexer_state.h"
#include "storage/read/readers.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static const char *const PATTERNS[] = {"**", "/kind1/*", "/kind2/name1?", "/kind2/name7",
                                       "/$weir/*"};

struct expected {
    struct log_fixture *fixture;
    struct model_event *events; // the newest first
    size_t count;
};

static unsigned pick_below(struct log_fixture *fixture, size_t limit)
{
    return (unsigned)random_below(&fixture->random, limit);
}

static bool has_name(const struct expected *expected, const char *name)
{
    for (size_t i = 0; i < expected->count; i++) {
        if (strcmp(expected->events[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

// Includes the events inside `lower`, which the read leaves out.
static struct expected expected_of(struct log_fixture *fixture, const struct read *read)
{
    struct expected expected = {.fixture = fixture};
    expected.events = calloc(fixture->events_count + 1, sizeof *expected.events);
    ck_assert_ptr_nonnull(expected.events);
    fixture_sort(fixture);
    for (size_t i = fixture->events_count; i > 0; i--) {
        const struct model_event *event = &fixture->events[i - 1];
        if (version_vector_covers(&read->upper, event->id) &&
            filter_matches(read->filter, bytes_of_text(event->name)) &&
            !has_name(&expected, event->name)) {
            expected.events[expected.count++] = *event;
        }
    }
    size_t count = 0;
    for (size_t i = 0; i < expected.count; i++) {
        if (!version_vector_covers(&read->lower, expected.events[i].id)) {
            expected.events[count++] = expected.events[i];
        }
    }
    expected.count = count;
    return expected;
}

static void pass_removed(struct expected *expected)
{
    while (expected->count > 0 &&
           fixture_is_removed(expected->fixture, &expected->events[expected->count - 1])) {
        expected->count--;
    }
}

static void expect_next(void *context, struct event_id id, uint64_t timestamp_ms,
                        const struct event *event)
{
    struct expected *expected = context;
    pass_removed(expected);
    ck_assert_uint_gt(expected->count, 0);
    const struct model_event *next = &expected->events[--expected->count];
    ck_assert_int_eq(event_id_compare(id, next->id), 0);
    ck_assert(bytes_equal(event->name, bytes_of_text(next->name)));
}

static void remove_some(struct log_fixture *fixture)
{
    struct removal removal = {.names.text = bytes_of_text("/*/name1*")};
    uint16_t actor = (uint16_t)(1 + pick_below(fixture, 1 + FIXTURE_PEERS));
    uint64_t last = 1 + version_vector_get(store_port_vector(fixture->port), actor);
    ck_assert_int_eq(position_add(&removal.position, actor, 1 + pick_below(fixture, last), last),
                     0);
    fixture_remove(fixture, &removal);
    removal_deinit(&removal);
}

static void add_some(struct log_fixture *fixture)
{
    if (pick_below(fixture, 3) == 0) {
        fixture_produce(fixture, 1 + pick_below(fixture, 200));
    } else {
        fixture_replicate(fixture, pick_below(fixture, FIXTURE_PEERS), 1 + pick_below(fixture, 4));
    }
}

static void show_in_index(struct log_fixture *fixture)
{
    fixture_index(fixture);
    fixture->store->indexer->is_flush_due = true;
    fixture_index(fixture);
}

// Removals begin after the search, because an earlier removal would change its result.
static void check_latest(struct log_fixture *fixture, const char *pattern,
                         const struct version_vector *lower, const struct version_vector *upper,
                         bool may_remove)
{
    struct read read;
    read_init(&read, READ_LATEST);
    read.filter = fixture_filter(pattern);
    read.latest.table = latest_new(fixture->store);
    read.bytes_max = 100 + pick_below(fixture, 3000);
    ck_assert_int_eq(version_vector_copy(&read.lower, lower), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, upper), 0);
    struct expected expected = expected_of(fixture, &read);
    for (unsigned steps = 0; !read.done; steps++) {
        ck_assert_uint_lt(steps, 5000);
        (void)store_step_sweep(fixture->store, fixture->now_ms);
        fixture_read(fixture, &read);
        ck_assert_msg(read.result == 0, "%s", read.reason.text);
        if (read.block) {
            block_visit(read.block, expect_next, &expected);
            block_unref(read.block);
            read.block = NULL;
            if (may_remove && pick_below(fixture, 20) == 0) {
                remove_some(fixture);
            }
        }
        ck_assert(expected.count == 0 ||
                  !version_vector_covers(&read.vector, expected.events[0].id) ||
                  fixture_is_removed(fixture, &expected.events[0]));
    }
    pass_removed(&expected);
    ck_assert_uint_eq(expected.count, 0);
    ck_assert(version_vector_includes(&read.vector, &read.upper));
    free(expected.events);
    latest_free(read.latest.table);
    ck_assert_uint_eq(fixture->store->readers->latest_bytes, 0);
    read_deinit(&read);
}

START_TEST(latest_events_agree_with_the_model)
{
    enum { ROUNDS = 4, MOMENTS = 12 };
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct log_fixture fixture;
        struct version_vector moments[MOMENTS] = {0};
        bool may_remove = round % 2 == 1;
        fixture_init(&fixture, seed + round);
        fixture.names_count = round < 2 ? 20 : 400;
        fixture_open(&fixture);
        for (unsigned i = 1; i < MOMENTS; i++) {
            fixture_produce_system(&fixture, 2);
            add_some(&fixture);
            if (may_remove && pick_below(&fixture, 3) == 0) {
                remove_some(&fixture);
            }
            if (pick_below(&fixture, 2) == 0) {
                show_in_index(&fixture);
            }
            add_some(&fixture);
            ck_assert_int_eq(version_vector_copy(&moments[i], store_port_vector(fixture.port)), 0);
            for (size_t j = 0; j < sizeof PATTERNS / sizeof *PATTERNS - may_remove; j++) {
                unsigned to = 1 + pick_below(&fixture, i);
                check_latest(&fixture, PATTERNS[j], &moments[0], &moments[i], may_remove);
                check_latest(&fixture, PATTERNS[j], &moments[pick_below(&fixture, to + 1)],
                             &moments[to], may_remove);
            }
        }
        for (unsigned i = 0; i < MOMENTS; i++) {
            version_vector_deinit(&moments[i]);
        }
        fixture_close(&fixture);
        fixture_deinit(&fixture);
    }
}
END_TEST

START_TEST(searches_and_reads_of_many_chunks_continue_in_the_next_step)
{
    struct log_fixture fixture;
    const struct version_vector none = {0};
    fixture_init(&fixture, test_seed());
    fixture.names_count = 400;
    fixture_open(&fixture);
    for (unsigned i = 0; i < 4500; i++) {
        fixture_produce(&fixture, 1);
        if (i % 100 == 0) {
            fixture_replicate(&fixture, pick_below(&fixture, FIXTURE_PEERS), 1);
        }
    }
    check_latest(&fixture, "**", &none, store_port_vector(fixture.port), false);
    show_in_index(&fixture);
    check_latest(&fixture, "**", &none, store_port_vector(fixture.port), false);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

enum { CROWD = 8, CROWD_NAMES = 600, CROWD_BYTES_MAX = 48 << 10 }; // room for one read

static void crowd_begin(struct log_fixture *fixture, struct read reads[CROWD])
{
    fixture_init(fixture, test_seed());
    fixture->names_count = CROWD_NAMES / 3;
    fixture->config.latest_bytes_max = CROWD_BYTES_MAX;
    fixture_open(fixture);
    fixture_produce(fixture, 20 * CROWD_NAMES);
    show_in_index(fixture);
    for (unsigned i = 0; i < CROWD; i++) {
        read_init(&reads[i], READ_LATEST);
        reads[i].filter = fixture_filter("/kind*/*");
        reads[i].latest.table = latest_new(fixture->store);
        reads[i].bytes_max = 4000;
        ck_assert_int_eq(version_vector_copy(&reads[i].upper, store_port_vector(fixture->port)), 0);
    }
}

static void crowd_end(struct log_fixture *fixture, struct read reads[CROWD])
{
    for (unsigned i = 0; i < CROWD; i++) {
        latest_free(reads[i].latest.table);
        read_deinit(&reads[i]);
    }
    ck_assert_uint_eq(fixture->store->readers->latest_bytes, 0);
    ck_assert_uint_eq(fixture->store->readers->lasting_bytes, 0);
    fixture_close(fixture);
    fixture_deinit(fixture);
}

// Returns the number of events.
static uint32_t crowd_step(struct log_fixture *fixture, struct read *read)
{
    fixture_read(fixture, read);
    ck_assert_uint_le(fixture->store->readers->latest_bytes, CROWD_BYTES_MAX);
    uint32_t events = read->block ? read->block->events : 0;
    block_unref(read->block);
    read->block = NULL;
    return events;
}

START_TEST(reads_that_do_not_fit_together_wait_for_each_other)
{
    struct log_fixture fixture;
    struct read reads[CROWD];
    uint32_t events[CROWD] = {0};
    unsigned waits = 0;
    crowd_begin(&fixture, reads);
    for (unsigned finished = 0; finished < CROWD;) {
        unsigned i = pick_below(&fixture, CROWD);
        if (reads[i].done) {
            continue;
        }
        events[i] += crowd_step(&fixture, &reads[i]);
        ck_assert_msg(reads[i].result >= 0, "%s", reads[i].reason.text);
        waits += reads[i].result == STORE_LATEST_WAITS;
        if (reads[i].done) {
            ck_assert_uint_eq(events[i], CROWD_NAMES);
            latest_reset(reads[i].latest.table);
            finished++;
        }
    }
    ck_assert_uint_gt(waits, 0);
    crowd_end(&fixture, reads);
}
END_TEST

// The memory is too small, or a tail holds it, or a read that does not go on.
START_TEST(a_read_fails_if_its_memory_does_not_become_free)
{
    enum { TOO_SMALL, TAIL, STALLED };
    struct log_fixture fixture;
    struct read reads[CROWD];
    crowd_begin(&fixture, reads);
    if (_i == TOO_SMALL) {
        fixture.store->config.latest_bytes_max = CROWD_BYTES_MAX / 2;
    }
    while (_i != TOO_SMALL && !reads[0].done) {
        (void)crowd_step(&fixture, &reads[0]);
        ck_assert_int_eq(reads[0].result, 0);
    }
    if (_i == TAIL) {
        latest_end_reading(reads[0].latest.table);
    }
    unsigned waits = 0;
    while (reads[1].result >= 0) {
        ck_assert_uint_eq(crowd_step(&fixture, &reads[1]), 0);
        waits += reads[1].result == STORE_LATEST_WAITS;
    }
    ck_assert_uint_eq(waits, _i == STALLED ? LATEST_WAITS_MAX : 0);
    ck_assert_int_eq(reads[1].result, _i == TOO_SMALL ? ERR_LIMIT : ERR_BUSY);
    ck_assert_str_eq(reads[1].reason.text,
                     _i == TOO_SMALL ? TEXT_LATEST_TOO_MANY : TEXT_LATEST_FULL);
    crowd_end(&fixture, reads);
}
END_TEST

START_TEST(thousands_of_tails_of_one_name_fit_the_smallest_budget)
{
    enum { TAILS = 16384 };
    static struct latest *tables[TAILS];
    struct log_fixture fixture;
    struct read reads[CROWD];
    crowd_begin(&fixture, reads);
    fixture.store->config.latest_bytes_max = MEMORY_BYTES_MIN / 8;
    for (unsigned i = 0; i < TAILS; i++) {
        tables[i] = latest_new(fixture.store);
        ck_assert_int_eq(latest_raise(tables[i], bytes_of_text("/a"), (struct event_id){1, 1}), 0);
    }
    for (unsigned i = 0; i < TAILS; i++) {
        latest_free(tables[i]);
    }
    crowd_end(&fixture, reads);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_read_latest");
    suite_add(suite, latest_events_agree_with_the_model);
    suite_add(suite, searches_and_reads_of_many_chunks_continue_in_the_next_step);
    suite_add(suite, reads_that_do_not_fit_together_wait_for_each_other);
    suite_add(suite, thousands_of_tails_of_one_name_fit_the_smallest_budget);
    suite_add_loop(suite, a_read_fails_if_its_memory_does_not_become_free, 0, 3);
    return check_main(suite);
}
