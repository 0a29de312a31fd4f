// What the index shows is what a look at every event shows: after any sequence of chunks, late
// ones, flushes, restarts and crashes.

#include "storage/index/index.h"

#include "storage/disk/disk_rocksdb.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/index/index_fixture.h"

static struct index_fixture fixture;
static struct reason reason;

static void begin(void)
{
    index_fixture_init(&fixture, test_seed());
}

START_TEST(empty_index_has_nothing)
{
    begin();
    index_fixture_open(&fixture);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_eq(index_ordinal(fixture.index), 0);
    ck_assert_uint_eq(index_namespaces_count(fixture.index), 0);
    index_fixture_check(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(shows_only_what_was_flushed)
{
    begin();
    fixture.part_events = 100000;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 40);
    ck_assert_int_eq(index_fixture_add(&fixture, 20), 0);
    ck_assert_uint_eq(index_ordinal(fixture.index), 0);
    ck_assert_uint_eq(index_added_ordinal(fixture.index), 20);
    index_fixture_check(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, false), 0);
    ck_assert_uint_eq(index_ordinal(fixture.index), 20);
    ck_assert_int_eq(index_fixture_add(&fixture, 20), 0);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(trickle_is_seen_without_a_part_each)
{
    begin();
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 300);
    for (int i = 0; i < 300; i++) {
        ck_assert_int_eq(index_fixture_add(&fixture, 1), 0);
        ck_assert_int_eq(index_flush(fixture.index, false), 0);
        ck_assert_uint_le(fixture.index->view->segments_count, 12);
        if (i % 30 == 0) {
            index_fixture_check(&fixture);
        }
    }
    ck_assert_uint_le(fixture.index->state.parts, 30);
    index_fixture_deinit(&fixture);
}
END_TEST

static void run_random(unsigned steps)
{
    index_fixture_open(&fixture);
    for (unsigned i = 0; i < test_rounds(steps); i++) {
        index_fixture_make(&fixture, random_below(&fixture.random, 60));
        ck_assert_int_eq(index_fixture_add(&fixture, random_below(&fixture.random, 90)), 0);
        if (random_below(&fixture.random, 3) == 0) {
            ck_assert_int_eq(index_flush(fixture.index, random_below(&fixture.random, 2) == 0), 0);
        }
        if (random_below(&fixture.random, 6) == 0) {
            size_t unsynced = disk_medium_unsynced(fixture.medium);
            size_t dropped = random_below(&fixture.random, unsynced + 1);
            index_fixture_crash(&fixture, dropped);
            ck_assert(!fixture.was_reset);
        }
        index_fixture_check(&fixture);
    }
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}

START_TEST(agrees_with_the_model_through_crashes)
{
    begin();
    run_random(30);
}
END_TEST

START_TEST(agrees_with_the_model_with_many_names)
{
    begin();
    fixture.names_count = INDEX_NAMES_MAX;
    fixture.part_events = 5000;
    run_random(20);
}
END_TEST

START_TEST(agrees_with_the_model_over_many_windows)
{
    begin();
    fixture.jump_max = 1 << 20;
    fixture.part_events = 300;
    fixture.events_per_chunk_max = 5;
    run_random(50);
}
END_TEST

START_TEST(agrees_with_the_model_in_little_memory)
{
    begin();
    fixture.names_count = INDEX_NAMES_MAX;
    fixture.memory_bytes_max = 128 << 10;
    fixture.part_events = 100000;
    run_random(20);
}
END_TEST

START_TEST(agrees_with_the_model_when_summaries_have_gone_round)
{
    begin();
    fixture.part_events = 100;
    fixture.names_count = 1500;
    index_fixture_open(&fixture);
    for (int i = 0; i < 12; i++) {
        index_fixture_make(&fixture, 60);
        index_fixture_catch_up(&fixture);
        index_fixture_check(&fixture);
    }
    ck_assert_uint_gt(fixture.index->state.parts, 100);
    index_fixture_crash(&fixture, 0);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(agrees_with_the_model_on_a_real_disk)
{
    char path[] = "/tmp/weir-test-index-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(path));
    begin();
    fixture.path = path;
    fixture.part_events = 5000;
    fixture.names_count = 2500;
    index_fixture_open(&fixture);
    for (int i = 0; i < 6; i++) {
        index_fixture_make(&fixture, 300);
        index_fixture_catch_up(&fixture);
        index_fixture_check(&fixture);
        ck_assert_int_eq(index_flush(fixture.index, true), 0);
        index_fixture_close(&fixture);
        index_fixture_open(&fixture);
        ck_assert(!fixture.was_reset);
        index_fixture_check(&fixture);
    }
    index_fixture_deinit(&fixture);
    ck_assert_int_eq(disk_rocksdb_destroy(path, &reason), 0);
}
END_TEST

START_TEST(scattered_windows_are_found)
{
    begin();
    fixture.part_events = 3000;
    fixture.place_events = 1;
    fixture.names_count = 20;
    index_fixture_open(&fixture);
    uint16_t name = 3;
    for (uint64_t i = 1; i <= 6000; i++) {
        index_fixture_make_chunk(&fixture, 1, i << 19, &name, 1);
    }
    index_fixture_catch_up(&fixture);
    ck_assert_uint_ge(fixture.index->state.sheets_count, 6000 / SHEET_PLACES - 1);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(cursor_sees_one_state_while_the_index_goes_on)
{
    begin();
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 100);
    index_fixture_catch_up(&fixture);
    struct filter *filter = index_fixture_filter((const char *[]){"/a/**"}, 1);
    struct index_cursor *cursor;
    struct version_vector watermark = {0};
    struct index_hit hit;
    ck_assert_int_eq(index_cursor_open_merging(fixture.index, filter, &cursor, &watermark), 0);
    index_fixture_make(&fixture, 300);
    index_fixture_catch_up(&fixture);
    int result;
    size_t count = 0;
    while ((result = index_cursor_next(cursor, &hit)) == 0) {
        struct event_id key = {hit.first, hit.actor};
        ck_assert(version_vector_covers(&watermark, key));
        count++;
    }
    ck_assert_int_eq(result, INDEX_END);
    ck_assert_uint_gt(count, 0);
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(scans_when_most_matches_and_merges_when_little_does)
{
    begin();
    fixture.part_events = 20000;
    fixture.names_count = 2000;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 3000);
    index_fixture_catch_up(&fixture);
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct filter *everything = index_fixture_filter((const char *[]){"**"}, 1);
    struct filter *most = index_fixture_filter((const char *[]){"/a/**"}, 1);
    struct filter *rare = index_fixture_filter((const char *[]){"/b/n1994"}, 1);
    struct filter *none = index_fixture_filter((const char *[]){"/none/**"}, 1);
    ck_assert_int_eq(
        index_cursor_open(fixture.index, everything, (struct index_scan){0}, &cursor, &watermark),
        INDEX_SCAN);
    ck_assert_int_eq(
        index_cursor_open(fixture.index, most, (struct index_scan){0}, &cursor, &watermark),
        INDEX_SCAN);
    ck_assert_int_eq(
        index_cursor_open(fixture.index, rare, (struct index_scan){0}, &cursor, &watermark), 0);
    index_cursor_close(cursor);
    ck_assert_int_eq(
        index_cursor_open(fixture.index, none, (struct index_scan){0}, &cursor, &watermark), 0);
    index_cursor_close(cursor);
    filter_unref(everything);
    filter_unref(most);
    filter_unref(rare);
    filter_unref(none);
    version_vector_deinit(&watermark);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(many_names_are_too_costly_for_a_short_read_or_for_many_openings)
{
    begin();
    fixture.part_events = 20000;
    fixture.names_count = 2000;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 3000);
    index_fixture_catch_up(&fixture);
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct filter *many = index_fixture_filter((const char *[]){"/b/**"}, 1);
    struct index_scan scan = {.chunk_ns = 1000000};
    ck_assert_int_eq(index_cursor_open(fixture.index, many, scan, &cursor, &watermark), 0);
    index_cursor_close(cursor);
    scan.step_hits = 1;
    ck_assert_int_eq(index_cursor_open(fixture.index, many, scan, &cursor, &watermark), INDEX_SCAN);
    scan = (struct index_scan){.chunk_ns = scan.chunk_ns, .counters = 1};
    ck_assert_int_eq(index_cursor_open(fixture.index, many, scan, &cursor, &watermark), INDEX_SCAN);
    filter_unref(many);
    version_vector_deinit(&watermark);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(page_of_names_ends_early_when_few_match)
{
    begin();
    fixture.part_events = 30000;
    index_fixture_open(&fixture);
    struct buffer body = {0};
    uint64_t counter = 1;
    for (uint32_t i = 0; i < 40000; i += 40) {
        buffer_clear(&body);
        for (uint32_t j = 0; j < 40; j++) {
            char name[32];
            snprintf(name, sizeof name, "/x%05u/%s", i + j, i + j == 39000 ? "rare" : "usual");
            ck_assert_int_eq(
                event_append(&body, bytes_of_text(name), bytes_of("", 0), bytes_of(NULL, 0)), 0);
        }
        struct chunk_header header = {.actor = 1, .count = 40, .first = counter};
        counter += 40;
        ck_assert_int_eq(index_add(fixture.index, i / 40 + 1, &header, buffer_bytes(&body)), 0);
    }
    ck_assert_int_eq(index_flush(fixture.index, false), 0);
    ck_assert_uint_eq(index_namespaces_count(fixture.index), 40000);
    struct filter *filter = index_fixture_filter((const char *[]){"**/rare"}, 1);
    struct buffer rows = {0};
    struct buffer after = {0};
    int pages = 0;
    for (bool more = true; more; pages++) {
        struct buffer next = {0};
        ck_assert_int_eq(
            index_names_page(fixture.index, filter, buffer_bytes(&after), 10, &rows, &more, &next),
            0);
        buffer_deinit(&after);
        after = next;
    }
    ck_assert_int_gt(pages, 1);
    struct bytes rest = buffer_bytes(&rows);
    struct namespace_row row;
    ck_assert_int_eq(namespace_row_next(&rest, &row), 0);
    ck_assert(bytes_equal(row.name, bytes_of_text("/x39000/rare")));
    ck_assert_uint_eq(row.events, 1);
    ck_assert_uint_eq(rest.length, 0);
    buffer_deinit(&rows);
    buffer_deinit(&after);
    buffer_deinit(&body);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(stays_within_its_memory)
{
    begin();
    fixture.names_count = INDEX_NAMES_MAX;
    fixture.memory_bytes_max = 2 << 20;
    fixture.part_events = 1000000;
    index_fixture_open(&fixture);
    for (int i = 0; i < 40; i++) {
        index_fixture_make(&fixture, 100);
        ck_assert_int_eq(index_fixture_add(&fixture, SIZE_MAX), 0);
        ck_assert_int_eq(index_flush(fixture.index, false), 0);
        ck_assert_uint_le(index_memory_bytes(fixture.index), fixture.memory_bytes_max);
    }
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index");
    suite_add(suite, empty_index_has_nothing);
    suite_add(suite, shows_only_what_was_flushed);
    suite_add(suite, trickle_is_seen_without_a_part_each);
    suite_add(suite, agrees_with_the_model_through_crashes);
    suite_add(suite, agrees_with_the_model_with_many_names);
    suite_add(suite, agrees_with_the_model_over_many_windows);
    suite_add(suite, agrees_with_the_model_in_little_memory);
    suite_add(suite, agrees_with_the_model_when_summaries_have_gone_round);
    suite_add(suite, agrees_with_the_model_on_a_real_disk);
    suite_add(suite, scattered_windows_are_found);
    suite_add(suite, cursor_sees_one_state_while_the_index_goes_on);
    suite_add(suite, scans_when_most_matches_and_merges_when_little_does);
    suite_add(suite, many_names_are_too_costly_for_a_short_read_or_for_many_openings);
    suite_add(suite, page_of_names_ends_early_when_few_match);
    suite_add(suite, stays_within_its_memory);
    return check_main(suite);
}
