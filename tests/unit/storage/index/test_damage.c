// The index after crashes, on a disk that fails, and with damaged or missing keys: it gives an
// error or is made again, never a wrong answer.

#include "storage/index/index.h"

#include "tests/unit/check_main.h"
#include "tests/unit/storage/index/index_fixture.h"

static struct index_fixture fixture;
static struct reason reason;

static void begin(void)
{
    index_fixture_init(&fixture, test_seed());
}

// After a crash anywhere between the batches of a part, the index shows the state before it, and
// is right again once it has caught up.
START_TEST(survives_a_crash_after_every_batch)
{
    begin();
    fixture.names_count = 3000;
    fixture.part_events = 4000;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 300);
    index_fixture_catch_up(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    for (size_t written = 0;; written++) {
        index_fixture_make(&fixture, 150);
        index_fixture_catch_up(&fixture);
        size_t unsynced = disk_medium_unsynced(fixture.medium);
        if (written > unsynced || written > 60) {
            break;
        }
        index_fixture_crash(&fixture, unsynced - written);
        ck_assert(!fixture.was_reset);
        index_fixture_check(&fixture);
        index_fixture_catch_up(&fixture);
        index_fixture_check(&fixture);
        ck_assert_int_eq(index_flush(fixture.index, true), 0);
    }
    index_fixture_deinit(&fixture);
}
END_TEST

// Adds everything, but passes over one chunk.
static void catch_up_without(size_t passed)
{
    const struct chunk_header *header = &fixture.chunks[passed - 1].header;
    uint64_t reached = index_added_ordinal(fixture.index);
    if (reached < passed) {
        ck_assert_int_eq(index_fixture_add(&fixture, passed - 1 - reached), 0);
        ck_assert_int_eq(index_pass(fixture.index, passed, header->actor, chunk_last(header)), 0);
    }
    index_fixture_catch_up(&fixture);
}

// Adds the chunk that was passed over, if the note says that it is missing.
static void add_what_was_passed(size_t passed)
{
    const struct index_chunk *chunk = &fixture.chunks[passed - 1];
    struct buffer note = {0};
    ck_assert_int_eq(index_get_note(fixture.index, &note), 0);
    if (note.length > 0) {
        ck_assert_int_eq(index_add_late(fixture.index, &chunk->header, buffer_bytes(&chunk->body),
                                        bytes_of("", 0)),
                         0);
    }
    buffer_deinit(&note);
}

static uint64_t events_made(void)
{
    uint64_t events = 0;
    for (size_t i = 0; i < fixture.chunks_count; i++) {
        events += fixture.chunks[i].header.count;
    }
    return events;
}

START_TEST(late_chunk_counts_once_after_any_cut)
{
    begin();
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 100);
    index_fixture_catch_up(&fixture);
    bool is_whole = false;
    for (size_t written = 0; !is_whole; written++) {
        index_fixture_make(&fixture, 5);
        size_t passed = fixture.chunks_count - 3;
        ck_assert_int_eq(index_put_note(fixture.index, bytes_of_text("passed")), 0);
        catch_up_without(passed);
        ck_assert_int_eq(index_flush(fixture.index, true), 0);
        add_what_was_passed(passed);
        size_t unsynced = disk_medium_unsynced(fixture.medium);
        is_whole = written >= unsynced;
        index_fixture_crash(&fixture, is_whole ? 0 : unsynced - written);
        ck_assert(!fixture.was_reset);
        catch_up_without(passed);
        add_what_was_passed(passed);
        ck_assert_uint_eq(index_events(fixture.index), events_made());
        index_fixture_check(&fixture);
    }
    index_fixture_deinit(&fixture);
}
END_TEST

// What it adds before is not durable, but for the names.
START_TEST(names_keep_apart_when_a_chunk_is_missing_the_second_time)
{
    begin();
    fixture.part_events = 100000;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 40);
    index_fixture_catch_up(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    index_fixture_crash(&fixture, 0);
    ck_assert_uint_eq(index_added_ordinal(fixture.index), 0);
    ck_assert_int_eq(index_put_note(fixture.index, bytes_of_text("passed")), 0);
    ck_assert_int_eq(index_change_order(fixture.index), 0);
    catch_up_without(1);
    fixture.index->part_events_max = 1;
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    index_fixture_crash(&fixture, 0);
    ck_assert_uint_eq(index_added_ordinal(fixture.index), 40);
    add_what_was_passed(1);
    ck_assert_uint_eq(index_events(fixture.index), events_made());
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(names_keep_apart_when_a_chunk_was_missing_the_first_time)
{
    begin();
    fixture.part_events = 1;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 1);
    index_fixture_catch_up(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    const struct bytes names[] = {bytes_of_text("/repaired"), bytes_of_text("/after")};
    const struct hash128 hashes[] = {{{1}}, {{2}}};
    uint32_t numbers[2];
    ck_assert_int_eq(index_number(fixture.index, names[1], &hashes[1], &numbers[1]), 0);
    ck_assert_int_eq(index_numbers_write(fixture.index), 0);
    index_fixture_crash(&fixture, 0);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(index_number(fixture.index, names[i], &hashes[i], &numbers[i]), 0);
    }
    ck_assert_uint_ne(numbers[0], numbers[1]);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(cut_part_is_made_again_although_flushed_earlier)
{
    begin();
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 25);
    while (fixture.index->state.parts == 0) {
        index_fixture_make(&fixture, 1);
        ck_assert_int_eq(index_fixture_add(&fixture, 1), 0);
    }
    index_fixture_close(&fixture);
    ck_assert_int_eq(disk_medium_remove(fixture.medium, INDEX_META, INDEX_STATE_KEY), 0);
    index_fixture_open(&fixture);
    ck_assert(fixture.was_reset); // no state, but keys
    index_fixture_catch_up(&fixture);
    size_t unsynced = disk_medium_unsynced(fixture.medium);
    index_fixture_crash(&fixture, unsynced > 2 ? 1 : 0);
    for (int i = 0; i < 10; i++) {
        ck_assert_int_eq(index_fixture_add(&fixture, 3), 0);
        ck_assert_int_eq(index_flush(fixture.index, false), 0);
        index_fixture_check(&fixture);
    }
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

static void crash_inside_the_first_part(void)
{
    begin();
    fixture.part_events = 12000;
    fixture.names_count = 3000;
    index_fixture_open(&fixture);
    do {
        index_fixture_make(&fixture, 1);
        ck_assert_int_eq(index_add(fixture.index, fixture.chunks_count,
                                   &fixture.chunks[fixture.chunks_count - 1].header,
                                   buffer_bytes(&fixture.chunks[fixture.chunks_count - 1].body)),
                         0);
    } while (!index_wants_flush(fixture.index));
    ck_assert_int_eq(index_flush(fixture.index, false), 0);
    size_t unsynced = disk_medium_unsynced(fixture.medium);
    ck_assert_uint_ge(unsynced, 3); // the new state, and the part in two batches or more
    index_fixture_crash(&fixture, unsynced - 2);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_eq(index_added_ordinal(fixture.index), 0);
}

START_TEST(a_cut_part_leaves_nothing_in_the_index_of_another_log)
{
    crash_inside_the_first_part();
    fixture.chunks[0].header.actor = 9; // a log that lost its end and got another
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

// Without the first chunk, the names get other numbers than they had in the cut part.
START_TEST(a_cut_part_needs_no_rebuild_although_the_order_changes)
{
    crash_inside_the_first_part();
    ck_assert_int_eq(index_put_note(fixture.index, bytes_of_text("passed")), 0);
    ck_assert_int_eq(index_change_order(fixture.index), 0);
    catch_up_without(1);
    add_what_was_passed(1);
    index_fixture_crash(&fixture, 0);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_eq(index_events(fixture.index), events_made());
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_second_cut_part_in_a_row_needs_no_rebuild)
{
    crash_inside_the_first_part();
    index_fixture_catch_up(&fixture);
    uint64_t ordinal = index_added_ordinal(fixture.index);
    index_fixture_crash(&fixture, 1);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_lt(index_added_ordinal(fixture.index), ordinal);
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

static void fill_and_close(void)
{
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 200);
    index_fixture_catch_up(&fixture);
    ck_assert_int_eq(index_flush(fixture.index, true), 0);
    index_fixture_close(&fixture);
}

static void check_was_reset(void)
{
    index_fixture_open(&fixture);
    ck_assert(fixture.was_reset);
    ck_assert_uint_eq(index_ordinal(fixture.index), 0);
    ck_assert_uint_eq(index_namespaces_count(fixture.index), 0);
    index_fixture_check(&fixture);
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}

START_TEST(damaged_state_empties_the_index)
{
    begin();
    fill_and_close();
    size_t bit = 32 + random_below(&fixture.random, 300);
    ck_assert_int_eq(disk_medium_flip(fixture.medium, INDEX_META, INDEX_STATE_KEY, bit), 0);
    check_was_reset();
}
END_TEST

START_TEST(other_format_empties_the_index)
{
    begin();
    fill_and_close();
    ck_assert_int_eq(disk_medium_flip(fixture.medium, INDEX_META, INDEX_STATE_KEY, 31), 0);
    check_was_reset();
}
END_TEST

START_TEST(damaged_intent_empties_the_index)
{
    begin();
    fill_and_close();
    ck_assert_int_eq(disk_medium_flip(fixture.medium, INDEX_META, INDEX_INTENT_KEY, 50), 0);
    check_was_reset();
}
END_TEST

START_TEST(reset_begins_from_nothing)
{
    begin();
    fill_and_close();
    index_fixture_open(&fixture);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_gt(index_ordinal(fixture.index), 0);
    ck_assert_int_eq(index_reset(fixture.index, &reason), 0);
    ck_assert_uint_eq(index_ordinal(fixture.index), 0);
    index_fixture_check(&fixture);
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(every_failing_write_is_an_error_and_recovered_from)
{
    begin();
    fixture.names_count = 1500;
    index_fixture_open(&fixture);
    for (uint64_t nth = 1; nth < 25; nth++) {
        index_fixture_make(&fixture, 50);
        bool survives = random_below(&fixture.random, 2) == 0;
        disk_medium_fail(fixture.medium, DISK_FAULT_WRITE, nth, survives);
        int err = index_fixture_add(&fixture, SIZE_MAX);
        err = err ? err : index_flush(fixture.index, true);
        disk_medium_fail(fixture.medium, DISK_FAULT_WRITE, 0, false);
        ck_assert(err == 0 || err == ERR_IO);
        if (err) {
            ck_assert_int_eq(index_flush(fixture.index, false), ERR_IO);
        }
        index_fixture_crash(&fixture, 0);
        ck_assert(!fixture.was_reset);
        index_fixture_check(&fixture);
    }
    index_fixture_catch_up(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

// One read of everything; nothing it takes may leak when it fails.
static int read_all(struct filter *filter)
{
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct index_hit hit;
    struct buffer rows = {0};
    struct buffer next = {0};
    bool more;
    int result =
        index_cursor_open(fixture.index, filter, (struct index_scan){0}, &cursor, &watermark);
    result = result == INDEX_SCAN
                 ? index_cursor_open_merging(fixture.index, filter, &cursor, &watermark)
                 : result;
    while (result == 0) {
        result = index_cursor_next(cursor, &hit);
    }
    if (result == INDEX_END) {
        result = index_cursor_seek_backward(cursor, UINT64_MAX);
    }
    while (result == 0) {
        result = index_cursor_previous(cursor, &hit);
    }
    if (result == INDEX_END) {
        result =
            index_names_page(fixture.index, filter, bytes_of("", 0), 1000, &rows, &more, &next);
    }
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    buffer_deinit(&rows);
    buffer_deinit(&next);
    return result;
}

START_TEST(every_failing_read_is_an_error)
{
    begin();
    fixture.part_events = 300;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 120);
    index_fixture_catch_up(&fixture);
    struct filter *filter = index_fixture_filter((const char *[]){"/a/n6*", "/b/**"}, 2);
    ck_assert_int_eq(read_all(filter), 0);
    int result = ERR_IO;
    for (uint64_t nth = 1; result != 0; nth++) {
        ck_assert_uint_lt(nth, 100000);
        disk_medium_fail(fixture.medium, DISK_FAULT_READ, nth, false);
        result = read_all(filter);
        ck_assert(result == 0 || result == ERR_IO);
    }
    disk_medium_fail(fixture.medium, DISK_FAULT_READ, 0, false);
    index_fixture_check(&fixture);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(every_failing_read_while_adding_is_an_error)
{
    begin();
    fixture.names_count = 2000;
    fixture.memory_bytes_max = 128 << 10; // names are looked up on the disk
    index_fixture_open(&fixture);
    for (uint64_t nth = 1; nth < 40; nth++) {
        index_fixture_make(&fixture, 20);
        disk_medium_fail(fixture.medium, DISK_FAULT_READ, nth, false);
        int err = index_fixture_add(&fixture, SIZE_MAX);
        disk_medium_fail(fixture.medium, DISK_FAULT_READ, 0, false);
        ck_assert(err == 0 || err == ERR_IO);
        index_fixture_crash(&fixture, 0);
        ck_assert(!fixture.was_reset);
        index_fixture_check(&fixture);
    }
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(failing_reads_while_opening_empty_the_index)
{
    begin();
    bool was_reset = true;
    for (uint64_t nth = 1; was_reset; nth++) {
        fill_and_close();
        ck_assert_int_eq(disk_memory_open(fixture.medium, INDEX_FAMILIES, &fixture.disk), 0);
        disk_medium_fail(fixture.medium, DISK_FAULT_READ, nth, false);
        ck_assert_int_eq(
            index_open(fixture.disk, fixture.memory_bytes_max, 7, &fixture.index, &reason), 0);
        disk_medium_fail(fixture.medium, DISK_FAULT_READ, 0, false);
        ck_assert(!index_has_failed(fixture.index));
        was_reset = reason.text[0] != '\0';
        ck_assert(was_reset || nth > 2);
        ck_assert_int_eq(index_ordinal(fixture.index) == 0, was_reset);
        index_fixture_close(&fixture);
    }
    index_fixture_open(&fixture);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

// Flips a bit of some block or summary; the same random numbers flip it back.
static void flip_somewhere(struct random random)
{
    struct disk_iterator *iterator;
    uint8_t key[POSTING_KEY_LENGTH];
    size_t bits = 0;
    uint64_t nth = random_below(&random, 200);
    ck_assert_int_eq(disk_iterator_open(fixture.disk, INDEX_POSTINGS, DISK_READ_POINT, &iterator),
                     0);
    disk_iterator_seek(iterator, bytes_of("", 0));
    for (; disk_iterator_is_valid(iterator) && nth > 0; nth--) {
        disk_iterator_next(iterator);
    }
    if (!disk_iterator_is_valid(iterator)) {
        disk_iterator_seek_to_last(iterator);
    }
    memcpy(key, disk_iterator_key(iterator).data, sizeof key);
    bits = 8 * disk_iterator_value(iterator).length;
    disk_iterator_close(iterator);
    ck_assert_int_eq(disk_medium_flip(fixture.medium, INDEX_POSTINGS, bytes_of(key, sizeof key),
                                      random_below(&random, bits)),
                     0);
}

START_TEST(damaged_blocks_are_errors_or_harmless)
{
    begin();
    fixture.part_events = 500;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 60);
    index_fixture_catch_up(&fixture);
    struct filter *filter = index_fixture_filter((const char *[]){"/a/**", "c/*"}, 2);
    for (int i = 0; i < 200; i++) {
        struct random random = fixture.random;
        flip_somewhere(random);
        int result = read_all(filter);
        ck_assert(result == 0 || result == ERR_CORRUPT);
        flip_somewhere(random);
        random_u64(&fixture.random);
    }
    index_fixture_check(&fixture);
    filter_unref(filter);
    index_fixture_deinit(&fixture);
}
END_TEST

// Takes a key out of a family, and puts it back.
struct taken {
    unsigned family;
    struct buffer key;
    struct buffer value;
};

static struct taken take_somewhere(void)
{
    struct taken taken = {.family =
                              random_below(&fixture.random, 3) ? INDEX_POSTINGS : INDEX_SHEETS};
    struct disk_iterator *iterator;
    ck_assert_int_eq(disk_iterator_open(fixture.disk, taken.family, DISK_READ_POINT, &iterator), 0);
    disk_iterator_seek(iterator, bytes_of("", 0));
    for (uint64_t nth = random_below(&fixture.random, 300); nth > 0; nth--) {
        disk_iterator_next(iterator);
        if (!disk_iterator_is_valid(iterator)) {
            disk_iterator_seek(iterator, bytes_of("", 0));
        }
    }
    ck_assert_int_eq(buffer_append(&taken.key, disk_iterator_key(iterator)), 0);
    ck_assert_int_eq(buffer_append(&taken.value, disk_iterator_value(iterator)), 0);
    disk_iterator_close(iterator);
    ck_assert_int_eq(disk_medium_remove(fixture.medium, taken.family, buffer_bytes(&taken.key)), 0);
    return taken;
}

static void put_back(struct taken *taken)
{
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    disk_batch_put(batch, taken->family, buffer_bytes(&taken->key), buffer_bytes(&taken->value));
    ck_assert_int_eq(disk_write(fixture.disk, batch), 0);
    disk_batch_free(batch);
    buffer_deinit(&taken->key);
    buffer_deinit(&taken->value);
}

// The hits from `first` on, in that direction, until they end. Returns how; appends them to `hits`.
static int read_hits(struct filter *filter, uint64_t first, bool forward, struct buffer *hits)
{
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct index_hit hit = {0};
    buffer_clear(hits);
    int result = index_cursor_open_merging(fixture.index, filter, &cursor, &watermark);
    if (result == 0) {
        result =
            forward ? index_cursor_seek(cursor, first) : index_cursor_seek_backward(cursor, first);
    }
    while (result == 0) {
        result = forward ? index_cursor_next(cursor, &hit) : index_cursor_previous(cursor, &hit);
        // Without the padding, which may hold anything.
        uint64_t fields[] = {hit.first, hit.actor, hit.positions};
        ck_assert(result != 0 || buffer_append(hits, bytes_of(fields, sizeof fields)) == 0);
    }
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    return result;
}

// Whatever is missing, and wherever a read begins: it gives what it gave when all was there, and
// then an error, if the key was one that it needs.
START_TEST(no_read_passes_over_what_is_missing)
{
    struct buffer whole = {0};
    struct buffer hits = {0};
    unsigned errors = 0;
    begin();
    fixture.part_events = 300;
    fixture.place_events = 100;
    fixture.jump_max = 1 << 17;
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 600);
    index_fixture_catch_up(&fixture);
    ck_assert_uint_ge(fixture.index->state.sheets_count, 1);
    for (int i = 0; i < 600; i++) {
        struct filter *filter = index_fixture_random_filter(&fixture);
        uint64_t first = random_below(&fixture.random, fixture.counters[0] + 1);
        bool forward = random_below(&fixture.random, 2) == 0;
        ck_assert_int_eq(read_hits(filter, first, forward, &whole), INDEX_END);
        struct taken taken = take_somewhere();
        int result = read_hits(filter, first, forward, &hits);
        ck_assert(result == ERR_CORRUPT || (result == INDEX_END && hits.length == whole.length));
        ck_assert_uint_le(hits.length, whole.length);
        ck_assert(hits.length == 0 || memcmp(hits.data, whole.data, hits.length) == 0);
        errors += result == ERR_CORRUPT;
        put_back(&taken);
        filter_unref(filter);
    }
    ck_assert_uint_gt(errors, 20);
    buffer_deinit(&whole);
    buffer_deinit(&hits);
    index_fixture_check(&fixture);
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_walk_over_names_that_is_cut_short_is_an_error)
{
    struct buffer rows = {0};
    struct buffer next = {0};
    bool more;
    begin();
    index_fixture_open(&fixture);
    index_fixture_make(&fixture, 100);
    index_fixture_catch_up(&fixture);
    struct filter *all = index_fixture_filter((const char *[]){"**"}, 1);
    struct filter *some = index_fixture_filter((const char *[]){"/a/**"}, 1);
    ck_assert_int_eq(disk_medium_remove(fixture.medium, INDEX_NAMESPACES, INDEX_NAMES_END), 0);
    ck_assert_int_eq(
        index_names_page(fixture.index, all, bytes_of("", 0), 1000, &rows, &more, &next),
        ERR_CORRUPT);
    ck_assert_int_eq(
        index_names_page(fixture.index, some, bytes_of("", 0), 1000, &rows, &more, &next), 0);
    buffer_deinit(&rows);
    buffer_deinit(&next);
    filter_unref(all);
    filter_unref(some);
    index_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index_damage");
    suite_add(suite, survives_a_crash_after_every_batch);
    suite_add(suite, late_chunk_counts_once_after_any_cut);
    suite_add(suite, names_keep_apart_when_a_chunk_is_missing_the_second_time);
    suite_add(suite, names_keep_apart_when_a_chunk_was_missing_the_first_time);
    suite_add(suite, cut_part_is_made_again_although_flushed_earlier);
    suite_add(suite, a_cut_part_leaves_nothing_in_the_index_of_another_log);
    suite_add(suite, a_cut_part_needs_no_rebuild_although_the_order_changes);
    suite_add(suite, a_second_cut_part_in_a_row_needs_no_rebuild);
    suite_add(suite, damaged_state_empties_the_index);
    suite_add(suite, other_format_empties_the_index);
    suite_add(suite, damaged_intent_empties_the_index);
    suite_add(suite, reset_begins_from_nothing);
    suite_add(suite, every_failing_write_is_an_error_and_recovered_from);
    suite_add(suite, every_failing_read_is_an_error);
    suite_add(suite, every_failing_read_while_adding_is_an_error);
    suite_add(suite, failing_reads_while_opening_empty_the_index);
    suite_add(suite, damaged_blocks_are_errors_or_harmless);
    suite_add(suite, no_read_passes_over_what_is_missing);
    suite_add(suite, a_walk_over_names_that_is_cut_short_is_an_error);
    return check_main(suite);
}
