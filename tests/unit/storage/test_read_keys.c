// Counts of keys in a store whose keys would not fit into the tally's table.

#include <stdio.h>

#include "proto/base/limits.h"
#include "proto/model/reading/namespace_row.h"
#include "storage/index/index.h"
#include "storage/indexer/indexer.h"
#include "storage/key_tally.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/rows_fixture.h"

enum { KEYS = 12000 }; // the table has fewer than 8,192 slots

static struct world world;
static unsigned steps; // of the last count

// Appends an event with this number to the keys /k/FIRST and following.
static void append(unsigned first, unsigned count, uint64_t number)
{
    for (unsigned i = first; i < first + count; i++) {
        char name[16];
        snprintf(name, sizeof name, "/k/%u", i);
        const struct event event = {.name = bytes_of_text(name), .data = bytes_of_text("x")};
        const struct event_number numbered = {.number = number, .time_ms = 1};
        ck_assert_int_eq(event_append_numbered(&world.events, &event, &numbered, NULL), 0);
        if (++world.events_count == 1000 || i + 1 == first + count) {
            commit_slot(&world, CHUNK_EVENTS_MAX);
        }
    }
}

static void begin_count(struct read *read, const char *pattern)
{
    read_init(read, READ_NAMESPACES);
    read->filter = fixture_filter(pattern);
    read->namespaces.counts_keys = read->namespaces.tells_versions = true;
    read->namespaces.ordinal_min = store_port_ordinal(world.log.port);
}

// Returns the number of keys, or the read's error.
static int64_t end_count(struct read *read)
{
    steps = fixture_search(&world.log, read);
    int64_t result = read->result;
    if (result == 0) {
        struct bytes rows = buffer_bytes(&read->namespaces.rows);
        struct namespace_row row;
        ck_assert_int_eq(namespace_row_next(&rows, &row), 0);
        result = (int64_t)row.events;
    }
    read_deinit(read);
    return result;
}

static int64_t count(const char *pattern)
{
    struct read read;
    begin_count(&read, pattern);
    return end_count(&read);
}

static void expect_without_listing(int64_t keys)
{
    int64_t counted = count(NULL);
    ck_assert_int_eq(counted, keys);
    ck_assert_uint_eq(steps, 1);
}

static void pin(const char *name, bool is_pinned)
{
    store_pin_key(world.log.store, bytes_of_text(name), is_pinned);
}

static void open_with_keys(void)
{
    world_init(&world, test_seed(), DISK_KIND_MEMORY);
    append(0, KEYS, 1);
}

START_TEST(a_repeated_count_of_many_keys_takes_one_step)
{
    open_with_keys();
    ck_assert_int_eq(count(NULL), KEYS);
    ck_assert_uint_le(key_tally_memory_bytes(world.log.store->keys), KEYS / 4);
    expect_without_listing(KEYS);
    append(0, KEYS, 2);
    append(KEYS, 3, 1);
    expect_without_listing(KEYS + 3);
    fixture_remove_held(&world.log, "/k/7");
    fixture_remove_held(&world.log, "/k/none");
    expect_without_listing(KEYS + 2);
    append(7, 1, 3);
    expect_without_listing(KEYS + 3);
    world_deinit(&world);
}
END_TEST

START_TEST(a_pinned_key_counts_once)
{
    open_with_keys();
    pin("/k/1", true);
    pin("/early", true);
    ck_assert_int_eq(count(NULL), KEYS + 1);
    pin("/k/2", true);
    pin("/k/12000", true);
    expect_without_listing(KEYS + 2);
    fixture_remove_held(&world.log, "/k/1");
    fixture_remove_held(&world.log, "/k/2");
    append(12000, 1, 1);
    expect_without_listing(KEYS + 2);
    pin("/k/1", false);
    pin("/k/12000", false);
    expect_without_listing(KEYS + 1);
    pin("/k/1", true);
    expect_without_listing(KEYS + 2);
    world_deinit(&world);
}
END_TEST

// The new index lacks the swept names, so every other name gets a lower number. That happens
// between two counts, during a listing, or during a check of changed names.
START_TEST(a_count_is_right_when_the_names_get_new_numbers)
{
    open_with_keys();
    fixture_remove_held(&world.log, "/k/1*");
    const int64_t kept = KEYS - 3111;
    fixture_index(&world.log);
    while (store_step_sweep(world.log.store, world.log.now_ms)) {
    }
    if (_i != 1) {
        ck_assert_int_eq(count(NULL), kept);
    }
    append(KEYS, 600, 1);
    struct read read;
    begin_count(&read, NULL);
    for (int i = 0; i < (_i == 1 ? 30 : _i / 2); i++) {
        fixture_read(&world.log, &read);
        ck_assert(read.result == 0 && !read.done);
    }
    store_lose_index(world.log.store, ERR_CORRUPT);
    fixture_index(&world.log);
    ck_assert_uint_lt(index_namespaces_count(world.log.store->index), KEYS);
    ck_assert_int_eq(end_count(&read), kept + 600);
    fixture_remove_held(&world.log, "/k/9999");
    append(1, 1, 2);
    append(2, 1, 2);
    expect_without_listing(kept + 600);
    world_deinit(&world);
}
END_TEST

START_TEST(a_subset_that_does_not_fit_leaves_the_count_of_all_keys_fast)
{
    open_with_keys();
    ck_assert_int_eq(count("/k/2*"), 1111);
    expect_without_listing(KEYS);
    ck_assert_int_eq(count("/k/*"), ERR_LIMIT);
    ck_assert_int_eq(count(NULL), KEYS);
    ck_assert_int_eq(count("/k/*"), ERR_LIMIT);
    ck_assert_uint_eq(steps, 1);
    expect_without_listing(KEYS);
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("read_keys");
    suite_add(suite, a_repeated_count_of_many_keys_takes_one_step);
    suite_add(suite, a_pinned_key_counts_once);
    suite_add_loop(suite, a_count_is_right_when_the_names_get_new_numbers, 0, 3);
    suite_add(suite, a_subset_that_does_not_fit_leaves_the_count_of_all_keys_fast);
    return check_main(suite);
}
