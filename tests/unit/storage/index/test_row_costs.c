// The rows of many numbered events with keys: all are found, and their cost does not grow. Event i
// has the key i, and is in the namespace i % SPACES.
#include <stdio.h>

#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "storage/index/row_format.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/index/index_fixture.h"

enum { SPACES = 16, CHUNK_EVENTS = CHUNK_EVENTS_MAX, NAME_BYTES = 16 };

struct keyed_event {
    char text[NAME_BYTES];
    struct bytes name;
    uint8_t hash[KEY_HASH_LENGTH];
};

static void describe(uint64_t key, struct keyed_event *event)
{
    snprintf(event->text, sizeof event->text, "/s/%u", (unsigned)(key % SPACES));
    event->name = bytes_of_text(event->text);
    key_hash(bytes_of(&key, sizeof key), event->hash);
}

static void begin(struct index_fixture *fixture, uint64_t memory_bytes)
{
    index_fixture_init(fixture, test_seed());
    fixture->memory_bytes_max = memory_bytes;
    fixture->part_events = 1 << 18;
    index_fixture_open(fixture);
}

// Adds the chunks that the index lacks. Keys are used again after `keys_count` events.
static void add_events(struct index *index, uint64_t events, uint64_t keys_count)
{
    struct buffer body = {0};
    for (uint64_t chunk = index_added_ordinal(index); chunk < events / CHUNK_EVENTS; chunk++) {
        const struct chunk_header header = {
            .actor = SERIES_ACTOR_MIN, .first = chunk * CHUNK_EVENTS + 1, .count = CHUNK_EVENTS};
        int err = 0;
        buffer_clear(&body);
        for (uint64_t i = header.first - 1; i < chunk_last(&header); i++) {
            struct keyed_event keyed;
            describe(i % keys_count, &keyed);
            const struct event_origin origin = {.kind = PRODUCER_KEY,
                                                .producer = bytes_of(keyed.hash, KEY_HASH_LENGTH),
                                                .count = 1};
            err |=
                event_append_numbered(&body, &(struct event){.name = keyed.name},
                                      &(struct event_number){i / SPACES + 1, chunk + 1}, &origin);
        }
        ck_assert_int_eq(err, 0);
        ck_assert_int_eq(index_add(index, chunk + 1, &header, buffer_bytes(&body)), 0);
        if (index_wants_flush(index)) {
            ck_assert_int_eq(index_flush(index, false), 0);
        }
        ck_assert_int_eq(index_show_rows(index), 0);
    }
    buffer_deinit(&body);
}

// Returns the counter of the key's event, or 0.
static uint64_t find_key(struct row_reader *reader, uint64_t key)
{
    struct keyed_event keyed;
    describe(key, &keyed);
    struct row_lookup lookup = {.kind = ROW_PRODUCER,
                                .name = keyed.name,
                                .producer_kind = PRODUCER_KEY,
                                .producer = bytes_of(keyed.hash, KEY_HASH_LENGTH)};
    ck_assert_int_eq(row_reader_find(reader, &lookup), 0);
    return lookup.row.id.counter;
}

static void expect_keys(struct row_reader *reader, uint64_t events, uint64_t keys_count)
{
    for (uint64_t i = events > keys_count ? events - keys_count : 0; i < events; i += 13) {
        ck_assert_uint_eq(find_key(reader, i % keys_count), i + 1);
    }
}

static bool is_next_lower(void *context, const struct row *run)
{
    uint64_t *expected = context;
    ck_assert_uint_eq(run->number, (*expected)--);
    ck_assert_uint_eq(run->id.counter, (run->number - 1) * SPACES + 1);
    return false;
}

// Walks through the first namespace in both directions.
static void expect_numbers(struct row_reader *reader, uint64_t events)
{
    const struct bytes name = bytes_of_text("/s/0");
    struct number_runs runs = {0};
    uint64_t count = 0;
    do {
        buffer_clear(&runs.rows);
        ck_assert_int_eq(row_reader_runs(reader, name, &runs), 0);
        count += runs.rows.length / sizeof(struct row);
    } while (runs.rows.length > 0);
    buffer_deinit(&runs.rows);
    ck_assert_uint_eq(count, events / SPACES);
    bool is_found;
    ck_assert_int_eq(
        row_reader_find_run(reader, name, 0, UINT64_MAX, is_next_lower, &count, &is_found), 0);
    ck_assert_uint_eq(count, 0);
}

START_TEST(keys_and_numbers_are_found_after_crashes)
{
    enum { STEP = 100 * CHUNK_EVENTS, KEYS = 4 * STEP };
    struct index_fixture fixture;
    begin(&fixture, 64 * KIB);
    for (uint64_t events = STEP; events <= 6 * STEP; events += STEP) {
        struct row_reader reader;
        add_events(fixture.index, events, KEYS);
        index_fixture_crash(&fixture, random_below(&fixture.random, 12));
        add_events(fixture.index, events, KEYS);
        ck_assert_int_eq(index_show_rows(fixture.index), 0);
        ck_assert_int_eq(row_reader_open(&reader, fixture.index), 0);
        expect_keys(&reader, events, KEYS);
        expect_numbers(&reader, events);
        ck_assert_uint_eq(find_key(&reader, KEYS), 0);
        row_reader_close(&reader);
    }
    index_fixture_deinit(&fixture);
}
END_TEST

START_TEST(an_open_reader_keeps_its_rows_while_they_move)
{
    enum { EVENTS = 33 * CHUNK_EVENTS };
    struct index_fixture fixture;
    struct row_reader reader;
    begin(&fixture, 128 * KIB);
    add_events(fixture.index, EVENTS, UINT64_MAX);
    ck_assert_int_eq(row_reader_open(&reader, fixture.index), 0);
    expect_numbers(&reader, EVENTS);
    add_events(fixture.index, 5 * EVENTS, UINT64_MAX);
    expect_keys(&reader, EVENTS, UINT64_MAX);
    expect_numbers(&reader, EVENTS);
    ck_assert_uint_eq(find_key(&reader, EVENTS), 0);
    row_reader_close(&reader);
    index_fixture_deinit(&fixture);
}
END_TEST

static uint64_t count_values(struct disk *disk)
{
    struct disk_iterator *rows;
    uint64_t count = 0;
    ck_assert_int_eq(disk_iterator_open(disk, INDEX_ROWS, DISK_READ_SCAN, &rows), 0);
    for (disk_iterator_seek(rows, bytes_of("", 0)); disk_iterator_is_valid(rows); count++) {
        disk_iterator_next(rows);
    }
    disk_iterator_close(rows);
    return count;
}

// The disk fails if 1,000 appends need 20 reads for their versions and their new keys.
static void expect_few_reads(struct index_fixture *fixture, uint64_t events)
{
    struct row_reader reader;
    ck_assert_int_eq(row_reader_open(&reader, fixture->index), 0);
    disk_medium_fail(fixture->medium, DISK_FAULT_READ, 20, false);
    for (uint64_t key = events; key < events + 1000; key++) {
        uint64_t version;
        ck_assert_int_eq(row_reader_version(&reader, bytes_of_text("/s/1"), &version), 0);
        ck_assert_uint_eq(version, events / SPACES);
        ck_assert_uint_eq(find_key(&reader, key), 0);
    }
    disk_medium_fail(fixture->medium, DISK_FAULT_READ, 0, false);
    row_reader_close(&reader);
}

START_TEST(an_append_needs_no_value_and_no_read_of_its_own)
{
    enum { EVENTS = 200 * CHUNK_EVENTS };
    struct index_fixture fixture;
    begin(&fixture, 8 * MIB);
    add_events(fixture.index, EVENTS, UINT64_MAX);
    expect_few_reads(&fixture, EVENTS);
    add_events(fixture.index, 10 * EVENTS, UINT64_MAX);
    expect_few_reads(&fixture, 10 * EVENTS);
    ck_assert_uint_lt(count_values(fixture.disk), 10 * EVENTS / 20);
    index_fixture_crash(&fixture, 0);
    add_events(fixture.index, 11 * EVENTS, UINT64_MAX);
    expect_few_reads(&fixture, 11 * EVENTS);
    index_fixture_deinit(&fixture);
}
END_TEST

enum { LISTED_NAMES = 50 * CHUNK_EVENTS };

// Gives each name one event, whose number is one more than the number in the name.
static void add_listed_names(struct index *index)
{
    struct buffer body = {0};
    for (uint64_t chunk = 0; chunk < LISTED_NAMES / CHUNK_EVENTS; chunk++) {
        const struct chunk_header header = {
            .actor = SERIES_ACTOR_MIN, .first = chunk * CHUNK_EVENTS + 1, .count = CHUNK_EVENTS};
        buffer_clear(&body);
        for (uint64_t i = header.first - 1; i < chunk_last(&header); i++) {
            char text[NAME_BYTES];
            snprintf(text, sizeof text, "/s/%u", (unsigned)i);
            const struct event event = {.name = bytes_of_text(text)};
            const struct event_number number = {i + 1, chunk + 1};
            ck_assert_int_eq(event_append_numbered(&body, &event, &number, NULL), 0);
        }
        ck_assert_int_eq(index_add(index, chunk + 1, &header, buffer_bytes(&body)), 0);
        ck_assert_int_eq(index_flush(index, false), 0);
        ck_assert_int_eq(index_show_rows(index), 0);
    }
    buffer_deinit(&body);
}

static const struct disk_ops *real_ops;
static unsigned seeks;

static void count_seek(struct disk_iterator *iterator, struct bytes key)
{
    seeks++;
    real_ops->iterator_seek(iterator, key);
}

START_TEST(the_versions_of_neighbours_need_few_seeks)
{
    enum { ASKED = LISTED_NAMES + 5 };
    static char texts[ASKED][NAME_BYTES];
    static struct name_version names[ASKED];
    struct index_fixture fixture;
    struct row_reader reader;
    begin(&fixture, 64 * KIB);
    add_listed_names(fixture.index);
    for (unsigned i = 0; i < ASKED; i++) {
        unsigned place = ASKED - 1 - i;
        snprintf(texts[i], NAME_BYTES, "/s/%u", place);
        names[i] = (struct name_version){.name = bytes_of_text(texts[i]), .place = place};
    }
    real_ops = fixture.disk->ops;
    struct disk_ops counting = *real_ops;
    counting.iterator_seek = count_seek;
    fixture.disk->ops = &counting;
    ck_assert_int_eq(row_reader_open(&reader, fixture.index), 0);
    ck_assert_int_eq(row_reader_versions(&reader, names, ASKED), 0);
    row_reader_close(&reader);
    fixture.disk->ops = real_ops;
    ck_assert(seeks > 0 && seeks < 10);
    for (unsigned i = 0; i < ASKED; i++) {
        ck_assert_uint_eq(names[i].version, names[i].place < LISTED_NAMES ? names[i].place + 1 : 0);
    }
    index_fixture_deinit(&fixture);
}
END_TEST

static void put_single_row(struct index *index, struct bytes key, const struct row *row)
{
    uint8_t value[ROW_VALUE_BYTES_MAX];
    ck_assert_int_eq(index_batch_put(index, INDEX_ROWS, key, row_encode(key, row, value)), 0);
}

// Adds the first chunk as 0.3.0 did: with two rows for each event, and a state of format 2.
static void write_older_index(struct index *index)
{
    struct buffer state = {0};
    struct row row;
    for (uint64_t i = 0; i < CHUNK_EVENTS; i++) {
        struct keyed_event keyed;
        struct row_key key;
        row = (struct row){{i + 1, SERIES_ACTOR_MIN}, i / SPACES + 1, .time_ms = 1, .count = 1};
        describe(i, &keyed);
        row_key_of_single_key(&key, keyed.name, bytes_of(keyed.hash, KEY_HASH_LENGTH));
        put_single_row(index, row_key_bytes(&key), &row);
        row_key_of_block(&key, keyed.name, row.number, 0);
        put_single_row(index, bytes_of(key.bytes, key.length - BLOCK_ACTOR_LENGTH), &row);
    }
    uint8_t value[ROW_VALUE_BYTES_MAX];
    const struct bytes note = bytes_of_text("newest row");
    ck_assert_int_eq(index_batch_put(index, INDEX_META, note, row_encode(note, &row, value)), 0);
    index->state.ordinal = 1;
    ck_assert_int_eq(version_vector_raise(&index->state.vector, SERIES_ACTOR_MIN, CHUNK_EVENTS), 0);
    ck_assert_int_eq(index_state_encode(&index->state, &state), 0);
    store_be32(state.data, 2);
    store_be64(state.data + state.length - 8, hash64(bytes_of(state.data, state.length - 8)));
    ck_assert_int_eq(index_batch_put(index, INDEX_META, INDEX_STATE_KEY, buffer_bytes(&state)), 0);
    ck_assert_int_eq(index_batch_write(index), 0);
    buffer_deinit(&state);
}

START_TEST(an_older_index_is_continued)
{
    enum { EVENTS = 20 * CHUNK_EVENTS };
    struct index_fixture fixture;
    struct row_reader reader;
    struct buffer state = {0};
    begin(&fixture, 128 * KIB);
    write_older_index(fixture.index);
    index_fixture_crash(&fixture, 0);
    ck_assert(!fixture.was_reset);
    ck_assert_uint_eq(index_ordinal(fixture.index), 1);
    ck_assert_int_eq(disk_get(fixture.disk, INDEX_META, INDEX_STATE_KEY, &state), 0);
    ck_assert(!index_state_is_older(buffer_bytes(&state)));
    add_events(fixture.index, EVENTS, UINT64_MAX);
    ck_assert_int_eq(row_reader_open(&reader, fixture.index), 0);
    expect_keys(&reader, EVENTS, UINT64_MAX);
    expect_numbers(&reader, EVENTS);
    row_reader_close(&reader);
    buffer_deinit(&state);
    index_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/index/row_costs");
    suite_add(suite, keys_and_numbers_are_found_after_crashes);
    suite_add(suite, an_open_reader_keeps_its_rows_while_they_move);
    suite_add(suite, an_append_needs_no_value_and_no_read_of_its_own);
    suite_add(suite, the_versions_of_neighbours_need_few_seeks);
    suite_add(suite, an_older_index_is_continued);
    return check_main(suite);
}
