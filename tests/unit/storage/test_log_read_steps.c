// Steps are short, small reads overtake long ones, and a parked read repeats little work.

#include <limits.h>
#include <stdio.h>

#include "proto/model/cluster/tick.h"
#include "storage/index/internal.h"
#include "storage/indexer/indexer_state.h"
#include "storage/read/steps.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { WINDOW = 1 << POSTING_WINDOW_BITS, GROUP = POSTING_MEMBERS_MAX, STEPS_MAX = 1000 };

static struct log_fixture fixture;
static const struct disk_ops *memory_ops;
static struct disk_ops log_ops;
static struct disk_ops index_ops;

static struct {
    uint64_t log_moves;
    uint64_t name_moves;
    uint64_t postings;
} counts;

static void count_log_next(struct disk_iterator *iterator)
{
    counts.log_moves++;
    memory_ops->iterator_next(iterator);
}

static void count_log_previous(struct disk_iterator *iterator)
{
    counts.log_moves++;
    memory_ops->iterator_previous(iterator);
}

static void count_name_next(struct disk_iterator *iterator)
{
    counts.name_moves++;
    memory_ops->iterator_next(iterator);
}

static int count_index_get(struct disk *disk, unsigned family, struct bytes key,
                           struct buffer *value)
{
    counts.postings += family == INDEX_POSTINGS;
    return memory_ops->get(disk, family, key, value);
}

static void test_begin(void)
{
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    memory_ops = fixture.log->ops;
    log_ops = *memory_ops;
    log_ops.iterator_next = count_log_next;
    log_ops.iterator_previous = count_log_previous;
    fixture.log->ops = &log_ops;
    index_ops = *memory_ops;
    index_ops.iterator_next = count_name_next;
    index_ops.get = count_index_get;
    fixture.index->ops = &index_ops;
}

static void test_end(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

// Commits one event for each order, in full chunks. Bypasses the fixture's model.
static void produce_orders(unsigned shops, unsigned first, unsigned count)
{
    for (unsigned order = first; order < first + count;) {
        struct buffer bytes = {0};
        uint16_t events = 0;
        int err = 0;
        for (; events < CHUNK_EVENTS_MAX && order < first + count; events++, order++) {
            char name[48];
            snprintf(name, sizeof name, "/shop/%u/order/%u", order % shops, order);
            err |= event_append_plain(&bytes, bytes_of_text(name), bytes_of_text("x"));
        }
        const struct append_run run = {.length = (uint32_t)bytes.length, .count = events};
        struct append append = {.kind = APPEND_PRODUCE,
                                .bytes = buffer_bytes(&bytes),
                                .runs = &run,
                                .runs_count = 1,
                                .events = events};
        ck_assert(err == 0 && fixture_submit(&fixture, &append) == 0);
        buffer_deinit(&bytes);
    }
}

static void write_index(void)
{
    fixture_index(&fixture);
    ck_assert_int_eq(index_write_tail(fixture.store->index), 0);
}

static void begin_read(struct read *read, enum read_kind kind, const char *pattern)
{
    read_init(read, kind);
    read->filter = fixture_filter(pattern);
    ck_assert_int_eq(version_vector_copy(&read->upper, store_port_vector(fixture.port)), 0);
    memset(&counts, 0, sizeof counts);
}

// Returns the number of events.
static uint32_t step_and_park(struct read *read)
{
    fixture_read(&fixture, read);
    ck_assert_int_eq(read->result, 0);
    uint32_t events = read->block ? read->block->events : 0;
    block_unref(read->block);
    read->block = NULL;
    read_park(read);
    return events;
}

static uint32_t finish_read(struct read *read)
{
    uint32_t events = 0;
    for (unsigned steps = 0; !read->done; steps++) {
        ck_assert_uint_lt(steps, STEPS_MAX);
        events += step_and_park(read);
    }
    read_deinit(read);
    return events;
}

// Returns how many steps of other reads ran before this one was complete, and runs the others too.
static unsigned steps_before(struct read *read)
{
    unsigned before = UINT_MAX;
    store_read(fixture.port, read);
    for (unsigned steps = 0; store_step_read(fixture.store); steps++) {
        store_port_refresh(fixture.port);
        before = store_port_take_read(fixture.port) == read ? steps : before;
    }
    return before;
}

START_TEST(a_small_read_overtakes_the_scans)
{
    enum { SCANS = 20 };
    static struct read scans[SCANS];
    const bool are_scans_old = _i == 1;
    test_begin();
    produce_orders(10, 0, 1000);
    for (unsigned i = 0; i < SCANS; i++) {
        begin_read(&scans[i], READ_CANONICAL, "/shop/**");
        scans[i].bytes_max = 1;
        for (unsigned steps = 0; are_scans_old && steps < 5; steps++) {
            (void)step_and_park(&scans[i]);
        }
    }
    for (unsigned i = 0; i < SCANS; i++) {
        store_read(fixture.port, &scans[i]);
    }
    struct read small;
    begin_read(&small, READ_CANONICAL, are_scans_old ? "/shop/7/order/?" : "/shop/7/order/7");
    ck_assert_uint_le(steps_before(&small), 1);
    read_deinit(&small);
    for (unsigned i = 0; i < SCANS; i++) {
        read_deinit(&scans[i]);
    }
    test_end();
}
END_TEST

// Many tails resume at once: some look up their start, and others scan already.
START_TEST(lookups_do_not_alternate_with_scans)
{
    enum { TAILS = 100 };
    static struct read tails[TAILS];
    test_begin();
    produce_orders(10, 0, 100);
    for (unsigned i = 0; i < TAILS; i++) {
        begin_read(&tails[i], i % 2 ? READ_START : READ_CANONICAL, "/shop/**");
        store_read(fixture.port, &tails[i]);
    }
    struct read start;
    begin_read(&start, READ_START, "/shop/7/order/7");
    ck_assert_uint_le(steps_before(&start), TAILS / 2 + 1);
    read_deinit(&start);
    for (unsigned i = 0; i < TAILS; i++) {
        read_deinit(&tails[i]);
    }
    test_end();
}
END_TEST

START_TEST(small_reads_do_not_starve_a_scan)
{
    enum { SMALL = 100 };
    static struct read small[SMALL];
    test_begin();
    produce_orders(10, 0, 100);
    for (unsigned i = 0; i < SMALL; i++) {
        begin_read(&small[i], READ_CANONICAL, "/shop/7/order/7");
        store_read(fixture.port, &small[i]);
    }
    struct read scan;
    begin_read(&scan, READ_CANONICAL, "/shop/**");
    ck_assert_uint_le(steps_before(&scan), SMALL / 4);
    read_deinit(&scan);
    for (unsigned i = 0; i < SMALL; i++) {
        read_deinit(&small[i]);
    }
    test_end();
}
END_TEST

START_TEST(a_step_scans_few_chunks)
{
    static const enum read_kind kinds[] = {READ_CANONICAL, READ_LAST, READ_ARRIVAL};
    test_begin();
    produce_orders(10, 0, 1000 * CHUNK_EVENTS_MAX);
    fixture.store->index_behind = UINT32_MAX; // READ_LAST would try the index
    struct read read;
    begin_read(&read, kinds[_i], "/**/none");
    if (read.kind == READ_LAST) {
        read.last.count = 1;
    } else if (read.kind == READ_ARRIVAL) {
        read.arrival.ordinal = 1;
        read.arrival.ordinal_end = store_port_ordinal(fixture.port);
    } else if (read.kind == READ_CANONICAL) {
        read.canonical.events_max = 1;
    }
    fixture_read(&fixture, &read);
    ck_assert(read.result == 0 && !read.done);
    unsigned moves_per_chunk = kinds[_i] == READ_ARRIVAL ? 2 : 1; // in the arrivals and the chunks
    ck_assert_uint_lt(counts.log_moves / moves_per_chunk, 500);
    read_deinit(&read);
    test_end();
}
END_TEST

START_TEST(a_pattern_skips_the_names_of_each_subtree)
{
    enum { SHOPS = 10, ORDERS = 20000 };
    test_begin();
    produce_orders(SHOPS, 0, ORDERS);
    write_index();
    struct read read;
    begin_read(&read, READ_CANONICAL, "/shop/*/order/15777");
    ck_assert_uint_eq(finish_read(&read), 1);
    ck_assert_uint_lt(counts.name_moves, SHOPS * 30);
    ck_assert_uint_lt(counts.log_moves, 10);
    test_end();
}
END_TEST

// Names are added during the walk, and in the second run the index then numbers its names again.
START_TEST(a_long_walk_through_the_names_takes_steps_and_is_not_repeated)
{
    enum { NAMES = 70000, ROUNDS = 6 };
    test_begin();
    for (unsigned i = 0; i < ROUNDS; i++) {
        produce_orders(10, 0, NAMES);
    }
    write_index();
    produce_orders(3, 777, 1); // an earlier name, which the index does not know yet
    struct read read;
    begin_read(&read, READ_CANONICAL, "/**/777");
    read.bytes_max = 1;
    ck_assert_uint_eq(step_and_park(&read), 0);
    ck_assert_uint_le(counts.name_moves, NAMES / 4);
    write_index();
    if (_i == 1) {
        ck_assert_int_eq(index_resume(fixture.store->index), 0);
    }
    memset(&counts, 0, sizeof counts);
    ck_assert_uint_eq(finish_read(&read), ROUNDS + 1);
    ck_assert_uint_lt(counts.name_moves, _i == 1 ? NAMES + 100 : NAMES);
    ck_assert_uint_lt(counts.log_moves, 10);
    test_end();
}
END_TEST

// Shop 7 has a name in each group. Each group has postings in each window, but the shop has events
// only in the first window and in the last.
static void produce_windows(unsigned groups, unsigned windows)
{
    fixture.store->index->place_events_max = 0; // each window gets a place, as a full one does
    for (unsigned window = 0; window < windows; window++) {
        store_clock_raise(fixture.store, (uint64_t)window * WINDOW);
        if (window == 0 || window == windows - 1) {
            produce_orders(GROUP, 0, groups * GROUP);
            continue;
        }
        for (unsigned group = 0; group < groups; group++) {
            produce_orders(GROUP, group * GROUP, 7);
        }
    }
    write_index();
}

START_TEST(a_read_of_few_new_events_walks_through_few_names_also_across_a_tick)
{
    enum { ORDERS = 20000, NEW_ORDERS = 10 };
    struct version_vector before = {0};
    test_begin();
    produce_orders(1, 0, ORDERS);
    ck_assert_int_eq(version_vector_copy(&before, store_port_vector(fixture.port)), 0);
    store_clock_raise(fixture.store, tick_first_counter((uint64_t)_i));
    produce_orders(1, ORDERS, NEW_ORDERS);
    write_index();
    struct read read;
    begin_read(&read, READ_CANONICAL, "/shop/**");
    ck_assert_int_eq(version_vector_copy(&read.lower, &before), 0);
    ck_assert_uint_eq(finish_read(&read), NEW_ORDERS);
    ck_assert_uint_lt(counts.name_moves, ORDERS / 20);
    version_vector_deinit(&before);
    test_end();
}
END_TEST

START_TEST(the_last_events_of_many_names_need_only_the_newest_window)
{
    enum { GROUPS = 70, WINDOWS = 20 };
    test_begin();
    produce_windows(GROUPS, WINDOWS);
    struct read read;
    begin_read(&read, READ_LAST, "/shop/7/**");
    read.last.count = 10;
    (void)fixture_search(&fixture, &read);
    ck_assert_uint_eq(read.last.first.counter / WINDOW, WINDOWS - 1);
    ck_assert_uint_eq(counts.log_moves, 0);
    ck_assert_uint_lt(counts.postings, GROUPS * WINDOWS / 2);
    read_deinit(&read);
    test_end();
}
END_TEST

START_TEST(a_parked_read_crosses_windows_without_hits_in_short_steps)
{
    enum { GROUPS = 70, WINDOWS = 40 };
    test_begin();
    produce_windows(GROUPS, WINDOWS);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/shop/7/**");
    ck_assert_uint_eq(step_and_park(&read), GROUPS);
    ck_assert_uint_eq(counts.log_moves, 0);
    ck_assert_uint_lt(counts.postings, GROUPS * WINDOWS / 3);
    ck_assert_uint_eq(step_and_park(&read), 0);
    if (_i == 1) {
        version_vector_clear(&read.lower); // the owner has dropped the events
    }
    ck_assert_uint_eq(finish_read(&read), _i == 1 ? 2 * GROUPS : GROUPS);
    test_end();
}
END_TEST

START_TEST(steps_stay_short_while_removals_come)
{
    enum { GROUPS = 70, WINDOWS = 40 };
    test_begin();
    produce_windows(GROUPS, WINDOWS);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/shop/7/**");
    fixture_read(&fixture, &read);
    ck_assert_uint_eq(read.block->events, GROUPS);
    block_unref(read.block);
    read.block = NULL;
    (void)fixture_remove_held(&fixture, "/other");
    ck_assert_uint_eq(step_and_park(&read), 0);
    ck_assert_uint_eq(finish_read(&read), GROUPS);
    test_end();
}
END_TEST

// A read that is parked, or outdated by a removal, would decode it again in each step.
START_TEST(a_step_delivers_an_event_that_exceeds_its_work)
{
    static const uint8_t data[STEP_WORK_MAX];
    struct buffer bytes = {0};
    test_begin();
    ck_assert_int_eq(event_append_plain(&bytes, bytes_of_text("/a/b"), bytes_of(data, sizeof data)),
                     0);
    const struct append_run run = {.length = (uint32_t)bytes.length, .count = 1};
    struct append append = {.kind = APPEND_PRODUCE,
                            .bytes = buffer_bytes(&bytes),
                            .runs = &run,
                            .runs_count = 1,
                            .events = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/a/*");
    ck_assert_uint_eq(step_and_park(&read), 1);
    read_deinit(&read);
    buffer_deinit(&bytes);
    test_end();
}
END_TEST

// Chunks cross the ends of windows, and peers bring old chunks that the index lacks.
START_TEST(parked_reads_over_many_windows_agree_with_the_model)
{
    enum { WINDOWS = 900 };
    test_begin();
    fixture.names_count = 300;
    fixture.parks_reads = true;
    for (uint64_t window = 1; window <= WINDOWS; window++) {
        store_clock_raise(fixture.store, window * WINDOW - random_below(&fixture.random, 40));
        (void)fixture_produce(&fixture, 40);
        if (random_below(&fixture.random, 8) == 0) {
            fixture_replicate(&fixture, 0, 2);
        }
    }
    write_index();
    fixture_replicate(&fixture, 1, 5);
    fixture_sort(&fixture);
    for (unsigned i = 0; i < 30; i++) {
        char pattern[32];
        snprintf(pattern, sizeof pattern, "/*/name%u", i);
        ck_assert_int_eq(fixture_read_matching(&fixture, pattern), 0);
    }
    test_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_read_steps");
    suite_add_loop(suite, a_small_read_overtakes_the_scans, 0, 2);
    suite_add(suite, lookups_do_not_alternate_with_scans);
    suite_add(suite, small_reads_do_not_starve_a_scan);
    suite_add_loop(suite, a_step_scans_few_chunks, 0, 3);
    suite_add(suite, a_pattern_skips_the_names_of_each_subtree);
    suite_add_loop(suite, a_long_walk_through_the_names_takes_steps_and_is_not_repeated, 0, 2);
    suite_add_loop(suite, a_read_of_few_new_events_walks_through_few_names_also_across_a_tick, 0,
                   2);
    suite_add(suite, the_last_events_of_many_names_need_only_the_newest_window);
    suite_add_loop(suite, a_parked_read_crosses_windows_without_hits_in_short_steps, 0, 2);
    suite_add(suite, parked_reads_over_many_windows_agree_with_the_model);
    suite_add(suite, steps_stay_short_while_removals_come);
    suite_add(suite, a_step_delivers_an_event_that_exceeds_its_work);
    return check_main(suite);
}
