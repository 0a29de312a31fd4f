// Places of several windows: cursors find what a scan finds, however the places overlap, and gaps
// in the counters cost no reads.

#include "storage/index/index.h"

#include "tests/unit/check_main.h"
#include "tests/unit/storage/index/index_fixture.h"

enum { TICK_BITS = 22, NARROW_FORMAT = 3, WIDE_FORMAT = 4, WIDE_PAGE = 128 };

static const uint8_t FIRST_PAGE[8];

static struct index_fixture fixture;

static void begin(uint32_t part_events)
{
    index_fixture_init(&fixture, test_seed());
    fixture.part_events = part_events;
    index_fixture_open(&fixture);
}

static void make_event(uint16_t actor, uint64_t window, uint16_t name)
{
    index_fixture_make_chunk(&fixture, actor, window << POSTING_WINDOW_BITS, &name, 1);
}

static void write_part(void)
{
    index_fixture_catch_up(&fixture);
    ck_assert_int_eq(index_write_tail(fixture.index), 0);
}

static struct filter *filter_of_name(unsigned name)
{
    return index_fixture_filter((const char *[]){index_fixture_name(name)}, 1);
}

static uint32_t places_count(void)
{
    return fixture.index->state.sheets_count * SHEET_PLACES + fixture.index->state.places_count;
}

static uint32_t stored_format(void)
{
    struct buffer state = {0};
    ck_assert_int_eq(disk_get(fixture.disk, INDEX_META, INDEX_STATE_KEY, &state), 0);
    uint32_t format = load_be32(state.data);
    buffer_deinit(&state);
    return format;
}

static struct buffer first_page(void)
{
    struct buffer page = {0};
    ck_assert_int_eq(disk_get(fixture.disk, INDEX_SHEETS, bytes_of(FIRST_PAGE, 8), &page), 0);
    return page;
}

// Counts the hits from one end. Returns INDEX_END or an error.
static int count_hits(struct filter *filter, bool is_forward, size_t *count_out)
{
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct index_hit hit;
    *count_out = 0;
    int result = index_cursor_open_merging(fixture.index, filter, &cursor, &watermark);
    while (result == 0) {
        result = is_forward ? index_cursor_next(cursor, &hit) : index_cursor_previous(cursor, &hit);
        *count_out += result == 0;
    }
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    return result;
}

// Each actor goes at its own pace, and arrives in bursts. A name is in use only for a while, so
// that summaries narrow the search.
static void make_burst(void)
{
    struct random *random = &fixture.random;
    const uint16_t actor = (uint16_t)(1 + random_below(random, INDEX_ACTORS));
    const uint64_t windows_max = (uint64_t)1 << random_below(random, 8);
    for (uint64_t left = 1 + random_below(random, 30); left > 0; left--) {
        uint64_t window = (fixture.counters[actor - 1] >> POSTING_WINDOW_BITS) + 1;
        window += random_below(random, windows_max);
        uint64_t counter = (window << POSTING_WINDOW_BITS) - random_below(random, 3);
        const uint16_t names[] = {(uint16_t)random_below(random, 6),
                                  (uint16_t)(window / 16 % fixture.names_count)};
        index_fixture_make_chunk(&fixture, actor, random_below(random, 4) ? counter : 0, names, 2);
    }
}

static void check_somewhere(void)
{
    struct random *random = &fixture.random;
    const struct index_chunk *chunk = &fixture.chunks[random_below(random, fixture.chunks_count)];
    struct filter *filters[] = {filter_of_name(chunk->names[1]),
                                index_fixture_random_filter(&fixture)};
    for (size_t i = 0; i < 2; i++) {
        index_fixture_check_hits(&fixture, filters[i], 0);
        index_fixture_check_hits(&fixture, filters[i], UINT64_MAX);
        index_fixture_check_hits(&fixture, filters[i],
                                 random_below(random, fixture.counters[0] + 1));
        if (!filter_is_every_name(filters[i])) { // that is always scanned
            index_fixture_check_pauses(&fixture, filters[i]);
        }
        filter_unref(filters[i]);
    }
    index_fixture_check(&fixture);
}

START_TEST(cursors_agree_with_a_scan_over_narrow_and_overlapping_wide_places)
{
    static const uint32_t PLACE_EVENTS[] = {0, 0, 6, 20, 1000};
    begin(120);
    for (unsigned round = 0; round < 25 + test_rounds(25); round++) {
        fixture.index->place_events_max = PLACE_EVENTS[random_below(&fixture.random, 5)];
        for (int i = 0; i < 8; i++) {
            make_burst();
        }
        index_fixture_catch_up(&fixture);
        check_somewhere();
        if (random_below(&fixture.random, 8) == 0) {
            size_t unsynced = disk_medium_unsynced(fixture.medium);
            index_fixture_crash(&fixture, random_below(&fixture.random, unsynced + 1));
            ck_assert(!fixture.was_reset);
        }
    }
    ck_assert_uint_gt(fixture.index->state.sheets_count, 2);
    ck_assert_uint_gt(fixture.pauses_count, 0);
    ck_assert_uint_eq(stored_format(), WIDE_FORMAT);
    index_fixture_deinit(&fixture);
}
END_TEST

// The summary says that the name has events only in the middle of a wide place. The newest sheet
// lies inside that place too, and ends the first search for places before it comes to the name.
static void check_name_inside_a_wide_place(uint64_t others_from)
{
    begin(100000);
    make_event(1, 1, 1);
    make_event(1, 500, 0);
    make_event(1, 1000, 1);
    for (uint64_t i = 0; i < 2 * SHEET_PLACES + 2; i++) {
        write_part();
        make_event(2, others_from + i, 1);
    }
    struct filter *filter = filter_of_name(0);
    index_fixture_check_hits(&fixture, filter, 0);
    index_fixture_check_hits(&fixture, filter, UINT64_MAX);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}

START_TEST(a_place_is_read_although_its_ends_are_far_from_the_name)
{
    check_name_inside_a_wide_place(100);
    check_name_inside_a_wide_place(700);
}
END_TEST

START_TEST(the_format_rises_with_the_first_wide_place)
{
    // Two places, each with its window and part, then the bits of one group.
    static const uint8_t NARROW[] = {2, 5, 0, 9, 1, 0, 0, 0, 0, 0, 0, 0, 3};
    static const uint8_t WIDE[] = {
        WIDE_PAGE + 3, 5, 0, 0, 9, 1, 0, 10, 2, 20, 0, 0, 0, 0, 0, 0, 0, 7};
    begin(1000);
    make_event(1, 5, 0);
    write_part();
    make_event(1, 9, 0);
    write_part();
    index_fixture_crash(&fixture, 0);
    ck_assert_uint_eq(index_ordinal(fixture.index), 2);
    ck_assert_uint_eq(stored_format(), NARROW_FORMAT);
    struct buffer page = first_page();
    ck_assert(bytes_equal(buffer_bytes(&page), bytes_of(NARROW, sizeof NARROW)));
    buffer_deinit(&page);
    make_event(1, 10, 0);
    make_event(1, 30, 0);
    write_part();
    page = first_page();
    ck_assert(bytes_equal(buffer_bytes(&page), bytes_of(WIDE, sizeof WIDE)));
    buffer_deinit(&page);
    index_fixture_crash(&fixture, 0);
    ck_assert_uint_eq(index_ordinal(fixture.index), 4);
    make_event(1, 31, 0);
    write_part();
    ck_assert_uint_eq(stored_format(), WIDE_FORMAT);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

// Otherwise every part would have a place from the backlog to the newest events, and a read of the
// time between them would have to read them all at once.
START_TEST(a_backlog_and_a_late_chunk_share_no_place_with_the_newest_events)
{
    begin(1000);
    make_event(1, 1, 0);
    ck_assert_int_eq(index_pass(fixture.index, 1, 1, fixture.counters[0]), 0);
    for (uint64_t i = 0; i < 20; i++) {
        make_event(1, 1000 + i, 0);
        make_event(2, 10 + i, 0);
        index_fixture_catch_up(&fixture);
        if (i == 9) {
            write_part();
        }
    }
    const struct index_chunk *late = &fixture.chunks[0];
    ck_assert_int_eq(
        index_add_late(fixture.index, &late->header, buffer_bytes(&late->body), bytes_of("", 0)),
        0);
    static const struct window_span EXPECTED[] = {
        {10, 19}, {1000, 1009}, {1, 1}, {20, 29}, {1010, 1019}};
    ck_assert_uint_eq(places_count(), 5);
    for (size_t i = 0; i < 5; i++) {
        ck_assert_uint_eq(fixture.index->sheet->places[i].windows.first, EXPECTED[i].first);
        ck_assert_uint_eq(fixture.index->sheet->places[i].windows.last, EXPECTED[i].last);
    }
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_full_window_keeps_a_place_of_its_own)
{
    begin(1000);
    fixture.index->place_events_max = 10;
    make_event(1, 1, 0);
    for (int i = 0; i < 11; i++) {
        make_event(1, 2, 0);
    }
    make_event(1, 3, 0);
    write_part();
    ck_assert_uint_eq(places_count(), 3);
    ck_assert_uint_eq(stored_format(), NARROW_FORMAT);
    index_fixture_deinit(&fixture);
}
END_TEST

// Each flipped bit in the places of a full sheet is an error, or changes no answer.
START_TEST(damaged_pages_are_errors_or_harmless)
{
    enum { EVENTS = 2 * SHEET_PLACES + 20 };
    unsigned errors = 0;
    begin(1000);
    fixture.index->place_events_max = 2;
    for (uint64_t i = 1; i <= EVENTS; i++) {
        make_event(1, 3 * i, 0);
    }
    write_part();
    ck_assert_uint_eq(fixture.index->state.sheets_count, 1);
    struct filter *filter = filter_of_name(0);
    struct buffer page = first_page();
    for (size_t bit = 0; bit < 8 * (page.length - 8); bit++) {
        ck_assert_int_eq(
            disk_medium_flip(fixture.medium, INDEX_SHEETS, bytes_of(FIRST_PAGE, 8), bit), 0);
        for (int is_forward = 0; is_forward < 2; is_forward++) {
            size_t count;
            int result = count_hits(filter, is_forward, &count);
            ck_assert_msg(result == ERR_CORRUPT || (result == INDEX_END && count == EVENTS),
                          "bit %zu: %d after %zu hits", bit, result, count);
            errors += result == ERR_CORRUPT;
        }
        ck_assert_int_eq(
            disk_medium_flip(fixture.medium, INDEX_SHEETS, bytes_of(FIRST_PAGE, 8), bit), 0);
    }
    ck_assert_uint_gt(errors, 8 * page.length);
    buffer_deinit(&page);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}
END_TEST

struct costs {
    uint64_t reads[2]; // of the disk, for all hits of one name: backward, forward
    uint32_t parts;
};

// Three actors write 4,000 seconds of 30 events, over 100 names. Parts and places are a 64th of
// their real size, and so are the windows of the dense log: it uses every 64th counter.
static struct costs measure(bool is_sparse)
{
    enum { SECONDS = 4000, EVENTS = 10, NAMES = 100, SCALE = 64 };
    struct costs costs = {0};
    begin((1 << 19) / SCALE);
    fixture.index->part_events_min = (1 << 17) / SCALE;
    fixture.index->place_events_max /= SCALE;
    for (uint64_t i = 0; i < 3 * (uint64_t)SECONDS; i++) {
        uint16_t names[EVENTS];
        for (unsigned j = 0; j < EVENTS; j++) {
            names[j] = (uint16_t)((i * EVENTS + j) % NAMES);
        }
        uint64_t counter = is_sparse ? i / 3 << TICK_BITS : i * EVENTS * SCALE;
        index_fixture_make_chunk(&fixture, (uint16_t)(1 + i % 3), counter, names, EVENTS);
    }
    write_part();
    costs.parts = fixture.index->state.parts;
    struct filter *filter = filter_of_name(7);
    for (int is_forward = 0; is_forward < 2; is_forward++) {
        size_t count;
        int result;
        do { // until the read that is to fail no longer happens
            ck_assert_uint_lt(costs.reads[is_forward], 1000);
            disk_medium_fail(fixture.medium, DISK_FAULT_READ, ++costs.reads[is_forward], false);
            result = count_hits(filter, is_forward, &count);
        } while (result == ERR_IO);
        ck_assert_int_eq(result, INDEX_END);
        ck_assert_uint_eq(count, 3 * SECONDS * EVENTS / NAMES);
    }
    disk_medium_fail(fixture.medium, DISK_FAULT_READ, 0, false);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
    return costs;
}

// A place for each second would take 4,000 reads. A wide place holds a quarter of a full window.
START_TEST(one_name_in_a_sparse_log_costs_about_as_much_as_in_a_dense_one)
{
    const struct costs dense = measure(false);
    const struct costs sparse = measure(true);
    printf("# reads: %" PRIu64 " dense, %" PRIu64 " sparse; parts: %u, %u\n", dense.reads[1],
           sparse.reads[1], dense.parts, sparse.parts);
    for (int i = 0; i < 2; i++) {
        ck_assert_uint_le(sparse.reads[i], 4 * dense.reads[i]);
    }
    ck_assert_uint_ge(sparse.parts, 120000 / 4096); // so a start has no more to add again
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index_places");
    suite_add(suite, cursors_agree_with_a_scan_over_narrow_and_overlapping_wide_places);
    suite_add(suite, a_place_is_read_although_its_ends_are_far_from_the_name);
    suite_add(suite, the_format_rises_with_the_first_wide_place);
    suite_add(suite, a_backlog_and_a_late_chunk_share_no_place_with_the_newest_events);
    suite_add(suite, a_full_window_keeps_a_place_of_its_own);
    suite_add(suite, damaged_pages_are_errors_or_harmless);
    suite_add(suite, one_name_in_a_sparse_log_costs_about_as_much_as_in_a_dense_one);
    return check_main(suite);
}
