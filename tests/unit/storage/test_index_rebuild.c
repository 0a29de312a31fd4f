// A second index replaces the first when half of it is stale, without any read noticing; until
// then, pages of namespaces leave out empty names and correct or mark counts that are too high.

#include "proto/base/limits.h"
#include "proto/model/reading/namespace_row.h"
#include "storage/index/internal.h"
#include "storage/indexer/indexer_state.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static struct log_fixture fixture;

static void open_with_events(void)
{
    fixture_init(&fixture, test_seed());
    fixture.config.index_stale_min = 100;
    fixture_open(&fixture);
    fixture.store->index->part_events_max = 600;
    for (unsigned i = 0; i < 40; i++) {
        fixture_produce(&fixture, 300);
        fixture_replicate(&fixture, i % FIXTURE_PEERS, 2);
    }
    fixture_index(&fixture);
}

static void sweep(void)
{
    while (store_step_sweep(fixture.store, fixture.now_ms)) {
    }
}

static uint64_t model_count(struct bytes name)
{
    uint64_t count = 0;
    for (size_t i = 0; i < fixture.events_count; i++) {
        count += bytes_equal(name, bytes_of_text(fixture.events[i].name));
    }
    return count;
}

// Compares the page of a pattern with the model. Returns how many of its counts are too high.
static unsigned check_page(const char *pattern)
{
    struct read read;
    read_init(&read, READ_NAMESPACES);
    read.filter = fixture_filter(pattern);
    read.namespaces.page_max = NAMESPACES_PAGE_MAX;
    read.namespaces.ordinal_min = store_port_ordinal(fixture.port);
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    fixture_read(&fixture, &read);
    ck_assert(read.result == 0 && read.done);
    struct bytes flags = buffer_bytes(&read.namespaces.flags);
    uint64_t listed = 0;
    unsigned too_high = 0;
    for (struct bytes rows = buffer_bytes(&read.namespaces.rows); rows.length > 0;) {
        struct namespace_row row;
        ck_assert_int_eq(namespace_row_next(&rows, &row), 0);
        uint64_t count = model_count(row.name);
        bool is_at_most = namespace_flags_next(&flags) & NAMESPACE_AT_MOST;
        ck_assert_uint_gt(count, 0);
        ck_assert(row.events == count || (is_at_most && row.events > count));
        too_high += row.events > count;
        listed += count;
    }
    for (size_t i = 0; i < fixture.events_count; i++) {
        listed -= filter_matches(read.filter, bytes_of_text(fixture.events[i].name));
    }
    ck_assert_uint_eq(listed, 0);
    read_deinit(&read);
    return too_high;
}

START_TEST(pages_omit_empty_names_and_correct_stale_counts)
{
    open_with_events();
    fixture_remove_held(&fixture, "/kind1/*");
    fixture_remove_held(&fixture, "/kind2/name3");
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    fixture_produce(&fixture, 20);
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    ck_assert_uint_gt(index_events(fixture.store->index), fixture.events_count);
    sweep();
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    ck_assert_uint_gt(index_events(fixture.store->index), fixture.events_count);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(an_index_that_is_mostly_fresh_stays)
{
    open_with_events();
    fixture_remove_held(&fixture, "/kind1/*");
    sweep();
    uint32_t generation = fixture.store->index->generation;
    store_step_census(fixture.store);
    fixture_index(&fixture);
    ck_assert_uint_eq(fixture.store->index->generation, generation);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Runs until the second index has replaced the first, or for `steps` steps, with reads between.
static void rebuild(unsigned steps)
{
    store_step_census(fixture.store);
    ck_assert(store_step_index(fixture.store));
    ck_assert_ptr_nonnull(fixture.store->indexer->rebuild.index);
    fixture.store->indexer->rebuild.index->part_events_max = 200;
    for (unsigned i = 0; i < steps && fixture.store->indexer->rebuild.index; i++) {
        fixture_produce(&fixture, 10);
        (void)store_step_index(fixture.store);
        fixture_sort(&fixture);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/kind0/name7"), 0);
    }
}

START_TEST(the_second_index_has_only_the_events_that_are_left)
{
    open_with_events();
    fixture_remove_held(&fixture, "/kind[12]/*");
    fixture_remove_held(&fixture, "/kind0/name1*");
    sweep();
    if (_i == 1) {
        rebuild(2);
        ck_assert_ptr_nonnull(fixture.store->indexer->rebuild.index);
        fixture_abandon(&fixture);
        fixture_open(&fixture);
        ck_assert_uint_eq(check_page("/kind*/*"), 0);
        ck_assert_uint_gt(index_events(fixture.store->index), fixture.events_count);
    }
    rebuild(1000);
    ck_assert_ptr_null(fixture.store->indexer->rebuild.index);
    ck_assert_uint_gt(index_ordinal(fixture.store->index), 0); // it did not begin from nothing
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    ck_assert_uint_eq(index_events(fixture.store->index), fixture.events_count);
    fixture_close(&fixture);
    fixture_open(&fixture);
    ck_assert_uint_gt(index_ordinal(fixture.store->index), 0);
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    ck_assert_int_eq(fixture_read_matching(&fixture, "/kind0/name7"), 0);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// A large value stands in for the postings of many attributes.
START_TEST(a_large_index_does_not_wait_for_as_many_stale_events)
{
    static uint8_t ballast[8 * MIB];
    open_with_events();
    fixture.store->config.index_stale_min = 100000;
    fixture_remove_held(&fixture, "/kind[12]/*");
    sweep();
    store_step_census(fixture.store);
    fixture_index(&fixture);
    ck_assert_uint_gt(index_events(fixture.store->index), fixture.events_count);

    struct disk_batch *batch = disk_batch_new(fixture.index);
    disk_batch_put(batch, INDEX_POSTINGS, bytes_of_text("ballast"),
                   bytes_of(ballast, sizeof ballast));
    ck_assert_int_eq(disk_write(fixture.index, batch), 0);
    disk_batch_free(batch);
    rebuild(1000);
    ck_assert_uint_eq(check_page("/kind*/*"), 0);
    ck_assert_uint_eq(index_events(fixture.store->index), fixture.events_count);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_cursor_of_the_first_index_does_not_cost_the_second)
{
    struct index_cursor *cursor;
    struct version_vector watermark = {0};
    open_with_events();
    fixture_remove_held(&fixture, "/kind[12]/*");
    sweep();
    struct filter *filter = fixture_filter("/no/such/name");
    ck_assert_int_eq(index_cursor_open(fixture.store->index, filter, (struct index_scan){0},
                                       &cursor, &watermark),
                     0);
    rebuild(1000);
    int err = index_cursor_seek(cursor, 0);
    ck_assert_int_lt(err, 0);
    store_lose_index(fixture.store, err);
    ck_assert(store_has_index(fixture.store));
    index_cursor_close(cursor);
    filter_unref(filter);
    version_vector_deinit(&watermark);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// The sweep finds its chunks through the index, so it would never take these events again.
START_TEST(the_index_lacks_no_events_that_a_power_failure_brings_back)
{
    struct store_status status;
    open_with_events();
    fixture_remove_held(&fixture, "/kind[12]/*");
    sweep();
    uint32_t generation = fixture.store->index->generation;
    if (_i == 0) {
        store_step_census(fixture.store);
    } else {
        store_lose_index(fixture.store, INDEX_KNOWS_LOST);
    }
    while (store_step_index(fixture.store)) {
    }
    ck_assert_uint_gt(fixture.store->index->generation, generation);
    fixture_abandon(&fixture);
    disk_medium_crash(fixture.log_medium, disk_medium_unsynced(fixture.log_medium));
    fixture_open(&fixture);
    sweep();
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.events, fixture.events_count);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// --- Emptied names -------------------------------------------------------------------------------

static void open_with_many_names(uint64_t stale_min)
{
    fixture_init(&fixture, test_seed());
    fixture.config.index_stale_min = stale_min;
    fixture.names_count = 400;
    fixture_open(&fixture);
    fixture.store->index->part_events_max = 600;
    for (unsigned i = 0; i < 12; i++) {
        fixture_produce(&fixture, 300);
        fixture_replicate(&fixture, i % FIXTURE_PEERS, 2);
        fixture_index(&fixture);
    }
}

static void run_survey(void)
{
    (void)check_page("/no/such/name"); // the view has everything
    store_step_census(fixture.store);
    while (store_step_index(fixture.store)) {
    }
}

// The status and the index's own page, which asks no removals, have exactly the model's names.
static void check_live_names(void)
{
    struct buffer rows = {0};
    struct buffer next = {0};
    struct store_status status;
    struct filter *filter = fixture_filter("**");
    uint64_t names = 0;
    bool more;
    (void)check_page("/kind0/*");
    ck_assert_int_eq(index_names_page(fixture.store->index, filter, bytes_of("", 0),
                                      INDEX_PAGE_ROWS_MAX, &rows, &more, &next),
                     0);
    uint64_t events = 0;
    for (struct bytes rest = buffer_bytes(&rows); rest.length > 0; names++) {
        struct namespace_row row;
        ck_assert_int_eq(namespace_row_next(&rest, &row), 0);
        uint64_t count = model_count(row.name);
        ck_assert_uint_gt(count, 0);
        events += count;
    }
    ck_assert_uint_eq(events + model_count(bytes_of_text(REMOVALS_NAMESPACE)),
                      fixture.events_count);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.user_namespaces, names);
    filter_unref(filter);
    buffer_deinit(&rows);
    buffer_deinit(&next);
}

START_TEST(emptied_names_leave_pages_and_the_count_until_they_get_an_event)
{
    open_with_many_names(UINT64_MAX);
    fixture_remove_held(&fixture, "/kind1/*");
    sweep();
    run_survey();
    ck_assert_uint_gt(index_emptied_count(fixture.store->index), 300);
    check_live_names();
    for (unsigned i = 0; i < 6; i++) {
        fixture_produce(&fixture, 150);
        fixture_index(&fixture);
        check_live_names();
    }
    fixture_remove_held(&fixture, "/kind0/name2*");
    sweep();
    fixture_produce(&fixture, 200);
    store_step_census(fixture.store); // the survey runs before these events are in the view
    fixture_index(&fixture);
    check_live_names();
    fixture_close(&fixture);
    fixture_open(&fixture);
    run_survey();
    ck_assert_uint_gt(index_emptied_count(fixture.store->index), 0);
    check_live_names();
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_name_with_an_event_between_its_removed_ends_stays)
{
    open_with_many_names(UINT64_MAX);
    struct removal removal = {.names.text = bytes_of_text("/kind*/*")};
    for (size_t i = 0; i < fixture.events_count; i++) {
        struct event_id id = fixture.events[i].id;
        if (i % 7 != 0) {
            ck_assert_int_eq(position_add(&removal.position, id.actor, id.counter, id.counter), 0);
        }
    }
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
    (void)check_page("/kind2/*");
    sweep();
    run_survey();
    ck_assert_uint_gt(index_emptied_count(fixture.store->index), 100);
    check_live_names();
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// The first and the last events of many names may lie on both sides of a remaining chunk.
START_TEST(ids_that_alternate_between_two_empty_ranges_need_no_further_seeks)
{
    struct strand_finder finder = {0};
    struct event_id ids[2];
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    for (size_t i = 0; i < 2; i++) {
        fixture_produce(&fixture, 200);
        ids[i] = fixture.events[fixture.events_count - 1].id;
        (void)fixture_produce_system(&fixture, 1);
    }
    fixture_remove_held(&fixture, "/kind*/*");
    sweep();
    for (size_t i = 0; i < 6; i++) {
        const struct chunk_place *place =
            strand_finder_find(&finder, fixture.store->log, ids[i % 2]);
        ck_assert(place && place->record.is_empty);
        ck_assert_int_eq(finder.strands != NULL, i < 2);
        strand_finder_close(&finder);
    }
    strand_finder_deinit(&finder);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(emptied_names_cause_one_rebuild_although_most_events_remain)
{
    open_with_many_names(100);
    fixture_remove_held(&fixture, "/kind*/*");
    fixture.names_count = 3;
    for (unsigned i = 0; i < 30; i++) {
        fixture_produce(&fixture, 300);
    }
    sweep();
    uint32_t generation = fixture.store->index->generation;
    for (unsigned i = 0; i < 3; i++) {
        run_survey();
        ck_assert_uint_eq(fixture.store->index->generation, generation + 1);
    }
    check_live_names();
    ck_assert_uint_eq(index_namespaces_count(fixture.store->index), 9 + 1);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_second_index_is_not_behind_by_events_that_the_first_had_not_flushed)
{
    struct store_status status;
    open_with_events();
    fixture_remove_held(&fixture, "/kind[12]/*");
    sweep();
    (void)check_page("/no/such/name");
    fixture_produce(&fixture, 3);
    (void)store_step_index(fixture.store);
    uint32_t generation = fixture.store->index->generation;
    store_step_census(fixture.store);
    while (store_step_index(fixture.store)) {
    }
    ck_assert_uint_eq(fixture.store->index->generation, generation + 1);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.index_behind, 0);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index_rebuild");
    suite_add(suite, pages_omit_empty_names_and_correct_stale_counts);
    suite_add(suite, an_index_that_is_mostly_fresh_stays);
    suite_add_loop(suite, the_second_index_has_only_the_events_that_are_left, 0, 2);
    suite_add(suite, a_large_index_does_not_wait_for_as_many_stale_events);
    suite_add(suite, a_cursor_of_the_first_index_does_not_cost_the_second);
    suite_add_loop(suite, the_index_lacks_no_events_that_a_power_failure_brings_back, 0, 2);
    suite_add(suite, emptied_names_leave_pages_and_the_count_until_they_get_an_event);
    suite_add(suite, a_name_with_an_event_between_its_removed_ends_stays);
    suite_add(suite, ids_that_alternate_between_two_empty_ranges_need_no_further_seeks);
    suite_add(suite, emptied_names_cause_one_rebuild_although_most_events_remain);
    suite_add(suite, the_second_index_is_not_behind_by_events_that_the_first_had_not_flushed);
    return check_main(suite);
}
