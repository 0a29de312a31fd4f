// Reads by attributes give exactly the log's events, whatever the index covers, and load few
// chunks.

#include <sys/param.h>

#include "storage/index/internal.h"
#include "storage/indexer/indexer_state.h"
#include "storage/read/source.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { USERS = 499, SEGMENT_POSTINGS = 3000 };

static struct log_fixture fixture;

static struct attribute_index *attributes(void)
{
    return &fixture.store->index->attributes;
}

static void open_store(void)
{
    fixture_open(&fixture);
    fixture.store->index->part_events_max = 2500;
    attributes()->segment_postings = SEGMENT_POSTINGS;
}

static void begin(void)
{
    fixture_init(&fixture, test_seed());
    fixture.has_attributes = true;
    fixture.users_count = USERS;
    open_store();
}

static void end(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

static void fill(unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        for (unsigned j = 0; j < 40; j++) {
            fixture_produce(&fixture, 1 + (unsigned)random_below(&fixture.random, 8));
        }
        fixture_produce(&fixture, 100);
        fixture_replicate(&fixture, i % FIXTURE_PEERS, 2);
        fixture_index(&fixture);
    }
}

// --- Questions -----------------------------------------------------------------------------------

struct question {
    const char *pattern;
    struct attribute_match matches[4];
    uint8_t values[4][EVENT_ID_KEY_LENGTH];
    uint32_t count;
};

static void want(struct question *question, const char *key, size_t length, bool is_any)
{
    question->matches[question->count] = (struct attribute_match){
        bytes_of_text(key), bytes_of(question->values[question->count], length), is_any};
    question->count++;
}

static void want_user(struct question *question, uint32_t user, bool is_any)
{
    store_be32(question->values[question->count], user);
    want(question, "user", 4, is_any);
}

static void want_type(struct question *question, char type, bool is_any)
{
    question->values[question->count][0] = (uint8_t)type;
    want(question, "type", 1, is_any);
}

static void want_parent(struct question *question, uint64_t counter)
{
    event_id_encode_key((struct event_id){counter, 1}, question->values[question->count]);
    want(question, ATTRIBUTE_PARENT, EVENT_ID_KEY_LENGTH, false);
}

static struct filter *filter_of(const struct question *question)
{
    const struct filter_entry entry = {.text = bytes_of_text(question->pattern)};
    const struct filter_conditions conditions = {.attributes = question->matches,
                                                 .attributes_count = question->count};
    struct filter *filter;
    struct reason reason;
    ck_assert_int_eq(filter_new_with(&entry, 1, &conditions, &filter, &reason), 0);
    return filter;
}

// Appends the ids of the model's matching events.
static void list_expected(const struct filter *filter, struct buffer *ids)
{
    struct buffer encoded = {0};
    fixture_sort(&fixture);
    for (size_t i = 0; i < fixture.events_count; i++) {
        const struct model_event *known = &fixture.events[i];
        buffer_clear(&encoded);
        fixture_encode_attributes(&fixture, &encoded, known);
        const struct event event = {.attributes = buffer_bytes(&encoded)};
        if (filter_matches(filter, bytes_of_text(known->name)) && filter_accepts(filter, &event)) {
            ck_assert_int_eq(buffer_append(ids, bytes_of(&known->id, sizeof known->id)), 0);
        }
    }
    buffer_deinit(&encoded);
}

struct expected {
    const struct event_id *ids;
    size_t count;
    size_t seen;
};

static void expect_next(void *context, struct event_id id, uint64_t timestamp_ms,
                        const struct event *event)
{
    struct expected *expected = context;
    ck_assert_uint_lt(expected->seen, expected->count);
    ck_assert_int_eq(event_id_compare(id, expected->ids[expected->seen++]), 0);
}

static void init_read(struct read *read, enum read_kind kind, struct filter *filter)
{
    read_init(read, kind);
    read->filter = filter_ref(filter);
    ck_assert_int_eq(version_vector_copy(&read->upper, store_port_vector(fixture.port)), 0);
}

static int read_forward(struct filter *filter, struct expected *expected)
{
    struct read read;
    init_read(&read, READ_CANONICAL, filter);
    while (read.result == 0 && !read.done) {
        fixture_read(&fixture, &read);
        if (random_below(&fixture.random, 2)) {
            read_park(&read);
        }
        if (read.result == 0 && read.block) {
            block_visit(read.block, expect_next, expected);
            block_unref(read.block);
            read.block = NULL;
        }
    }
    const int result = read.result;
    read_deinit(&read);
    return result;
}

static void check_last(struct filter *filter, const struct expected *expected)
{
    struct read read;
    init_read(&read, READ_LAST, filter);
    const size_t count = 1 + random_below(&fixture.random, MIN(expected->count + 1, 500));
    read.last.count = count;
    fixture_search(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    const struct event_id first =
        count <= expected->count ? expected->ids[expected->count - count] : (struct event_id){0};
    ck_assert_int_eq(event_id_compare(read.last.first, first), 0);
    read_deinit(&read);
}

// Compares a whole read and a search for the last events with the model. Returns the read's result.
static int ask(const struct question *question)
{
    struct filter *filter = filter_of(question);
    struct buffer ids = {0};
    list_expected(filter, &ids);
    struct expected expected = {(const void *)ids.data, ids.length / sizeof *expected.ids, 0};
    const int result = read_forward(filter, &expected);
    if (result == 0) {
        ck_assert_uint_eq(expected.seen, expected.count);
        check_last(filter, &expected);
    }
    buffer_deinit(&ids);
    filter_unref(filter);
    return result;
}

static void ask_at_random(unsigned count)
{
    static const char *const PATTERNS[] = {"**", "**", "/kind1/*", "/kind0/name3"};
    struct random *random = &fixture.random;
    for (unsigned i = 0; i < count; i++) {
        struct question question = {.pattern = PATTERNS[random_below(random, 4)]};
        const uint64_t kind = random_below(random, 6);
        if (kind == 0) {
            want_parent(&question, 1 + random_below(random, fixture.number + 1));
        }
        for (unsigned j = 0; kind >= 1 && kind <= 3 && j < kind; j++) {
            want_user(&question, (uint32_t)random_below(random, USERS), kind > 1);
        }
        if (kind >= 3) {
            want_type(&question, (char)('a' + random_below(random, 5)), kind == 5);
        }
        if (kind == 5) {
            want_type(&question, 'd', true);
        }
        ck_assert_int_eq(ask(&question), 0);
    }
}

static size_t chunks_loaded(const struct question *question)
{
    const struct version_vector none = {0};
    struct filter *filter = filter_of(question);
    struct chunk_source *source;
    ck_assert_int_eq(
        source_open(fixture.store, filter, &none, store_port_vector(fixture.port), 0, &source), 0);
    size_t count = 0;
    struct source_chunk chunk;
    struct reason reason;
    for (int result; (result = source_current(source, &chunk, &reason)) != SOURCE_END; count++) {
        ck_assert_int_eq(result, 0);
        source_next(source);
    }
    source_close(source);
    filter_unref(filter);
    return count;
}

// Returns the chunks that a read of the only child of some parent loads.
static size_t chunks_for_parent(void)
{
    struct question question = {.pattern = "**"};
    want_parent(&question, fixture.number / 2);
    return chunks_loaded(&question);
}

static size_t chunks_for_user(void)
{
    struct question question = {.pattern = "**"};
    want_user(&question, 7, false);
    return chunks_loaded(&question);
}

static void check_indexed(void)
{
    ask_at_random(12);
    ck_assert_uint_le(chunks_for_parent(), 2); // one false hit is rare enough
    ck_assert(store_has_index(fixture.store));
}

// --- Tests ---------------------------------------------------------------------------------------

START_TEST(reads_equal_the_log_after_each_round_and_after_crashes)
{
    begin();
    fixture.has_thin_peers = _i == 1;
    for (unsigned round = 0; round < 8; round++) {
        fill(5);
        fixture_produce(&fixture, 30);
        ask_at_random(6);
        fixture_abandon(&fixture);
        const size_t unsynced = disk_medium_unsynced(fixture.index_medium);
        disk_medium_crash(fixture.index_medium,
                          random_below(&fixture.random, MIN(unsynced, 9) + 1));
        open_store();
        ask_at_random(3);
        (void)store_step_index(fixture.store);
        ask_at_random(3);
    }
    fixture_index(&fixture);
    check_indexed();
    end();
}
END_TEST

START_TEST(a_read_takes_the_most_selective_of_its_names_and_conditions)
{
    begin();
    fixture.names_count = 1500;
    fill(60);
    ck_assert_int_eq(index_flush(fixture.store->index, false), 0);
    const size_t of_user = fixture.events_count / USERS + 3;
    ck_assert_uint_le(chunks_for_user(), of_user);
    struct question question = {.pattern = "/kind?/*"};
    want_type(&question, 'a', false);
    want_user(&question, 3, true);
    want_user(&question, 4, true);
    ck_assert_uint_le(chunks_loaded(&question), 2 * of_user);
    want_parent(&question, 4);
    ck_assert_uint_le(chunks_loaded(&question), 2);

    question = (struct question){.pattern = fixture.events[0].name};
    const size_t of_name = chunks_loaded(&question);
    ck_assert_uint_lt(of_name, of_user);
    want_user(&question, 3, true);
    want_user(&question, 4, true);
    ck_assert_uint_eq(chunks_loaded(&question), of_name);
    end();
}
END_TEST

START_TEST(the_totals_of_the_index_count_no_attributes)
{
    struct store_status status;
    begin();
    fill(20);
    ck_assert_int_eq(index_flush(fixture.store->index, false), 0);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(index_events(fixture.store->index), fixture.events_count);
    ck_assert_uint_eq(status.namespaces, (uint64_t)3 * fixture.names_count);
    end();
}
END_TEST

START_TEST(a_start_keeps_the_segments)
{
    begin();
    fill(30);
    const size_t all = store_ordinal(fixture.store);
    fixture_close(&fixture);
    open_store();
    ck_assert_uint_lt(chunks_for_parent(), all * 2 / 3);
    end();
}
END_TEST

// A release that knows no attributes leaves their keys alone.
static void run_without_attributes(unsigned rounds)
{
    attributes()->phase = ATTRIBUTES_CLOSED;
    attributes()->is_head_stale = false;
    attributes()->tail_events = 0;
    attributes()->tail_postings = 0;
    fill(rounds);
    fixture_close(&fixture);
    open_store();
}

START_TEST(the_events_of_an_older_release_are_scanned_until_they_are_added)
{
    begin();
    fill(_i == 0 ? 0 : 20);
    run_without_attributes(30);
    const uint64_t named = index_events(fixture.store->index);
    ck_assert_uint_gt(named, fixture.events_count / 2);
    ck_assert_uint_gt(chunks_for_parent(), 1000);
    ask_at_random(6);

    // New events get their names first.
    fixture_produce(&fixture, 5);
    while (index_added_ordinal(fixture.store->index) < store_ordinal(fixture.store)) {
        ck_assert(store_step_index(fixture.store));
    }
    ck_assert_uint_gt(chunks_for_parent(), 1000);
    for (unsigned steps = 0; store_step_index(fixture.store); steps++) {
        ask_at_random(steps % 4 == 0);
    }
    check_indexed();
    ck_assert_uint_eq(fixture.store->index->generation, 0);
    end();
}
END_TEST

static size_t count_keys(void)
{
    struct disk_iterator *keys;
    size_t count = 0;
    ck_assert_int_eq(disk_iterator_open(fixture.index, INDEX_POSTINGS, DISK_READ_POINT, &keys), 0);
    for (disk_iterator_seek(keys, ATTRIBUTE_HEAD_KEY); disk_iterator_is_valid(keys);
         disk_iterator_next(keys)) {
        count++;
    }
    disk_iterator_close(keys);
    return count;
}

static void restart_without(const char *key)
{
    const char *const keys[] = {key, NULL};
    fixture_close(&fixture);
    fixture.config.unindexed_attributes = keys;
    open_store();
    fixture.config.unindexed_attributes = NULL;
    ask_at_random(6);
    fill(10);
    ask_at_random(6);
}

START_TEST(a_changed_setting_holds_for_old_events_too)
{
    begin();
    fill(20);
    restart_without("us*");
    ck_assert_uint_eq(chunks_for_user(), store_ordinal(fixture.store));
    check_indexed();
    restart_without("use");
    ck_assert_uint_lt(chunks_for_user(), 40);
    restart_without("*");
    ck_assert_uint_eq(chunks_for_parent(), store_ordinal(fixture.store));
    ck_assert_uint_eq(count_keys(), 0);
    restart_without(NULL);
    check_indexed();
    end();
}
END_TEST

START_TEST(the_keys_of_the_system_of_mqtt_and_of_links_are_left_out)
{
    struct attribute_keys keys;
    ck_assert_int_eq(attribute_keys_init(&keys, NULL), 0);
    ck_assert(attribute_keys_have(&keys, bytes_of_text("$ttl")));
    ck_assert(attribute_keys_have(&keys, bytes_of_text("mqtt-qos")));
    ck_assert(attribute_keys_have(&keys, bytes_of_text("copied-via")));
    ck_assert(!attribute_keys_have(&keys, bytes_of_text("mqtt")));
    ck_assert(!attribute_keys_have(&keys, bytes_of_text("original-idea")));
    attribute_keys_deinit(&keys);
}
END_TEST

START_TEST(a_damaged_chunk_is_never_taken_for_absent_and_is_added_after_its_repair)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH] = {0};
    const struct bytes key = bytes_of(bytes, sizeof bytes);
    struct buffer copy = {0};
    fixture_init(&fixture, test_seed());
    fixture.has_attributes = true;
    fixture.users_count = USERS;
    fixture.config.recent_bytes_max = 1;
    open_store();
    fill(10);
    const struct event_id id = {fixture_produce(&fixture, 5), 1};
    struct question question = {.pattern = "**"};
    want_parent(&question, fixture.events[fixture.events_count - 1].number + 1);
    fixture_produce(&fixture, 5);
    event_id_encode_key(id, bytes);
    ck_assert_int_eq(disk_get(fixture.log, LOG_CHUNKS, key, &copy), 0);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, key), 0);
    fill(10);
    ck_assert_int_eq(ask(&question), ERR_CORRUPT);
    ck_assert_uint_eq(index_attributes_reached(fixture.store->index, 2), fixture.peers[0].last);

    struct append append = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    if (_i == 1) {
        run_without_attributes(10);
    }
    ck_assert_int_eq(ask(&question), 0);
    fixture_index(&fixture);
    ck_assert_int_eq(ask(&question), 0);
    ck_assert_uint_le(chunks_loaded(&question), 2);
    buffer_deinit(&copy);
    end();
}
END_TEST

// A read of a bad sector can take seconds, and appends wait for the indexing thread.
START_TEST(an_unreadable_old_chunk_is_not_read_again_at_each_step)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH] = {0};
    const struct bytes key = bytes_of(bytes, sizeof bytes);
    struct buffer copy = {0};
    begin();
    const struct event_id id = {fixture_produce(&fixture, 5), 1};
    run_without_attributes(10);
    event_id_encode_key(id, bytes);
    ck_assert_int_eq(disk_get(fixture.log, LOG_CHUNKS, key, &copy), 0);
    ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS, key, 8 * copy.length - 1), 0);
    fixture_index(&fixture);
    ck_assert_uint_eq(fixture.store->damage.open, 1);
    damage_clear(&fixture.store->damage);
    fill(5);
    ck_assert_uint_eq(fixture.store->damage.open, 0);
    ck_assert_uint_eq(index_attributes_reached(fixture.store->index, 2), fixture.peers[0].last);

    if (_i == 0) {
        struct append append = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
        ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    } else { // the fault passes by itself
        ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS, key, 8 * copy.length - 1),
                         0);
        for (unsigned i = 0; i < 5000; i++) {
            (void)store_step_index(fixture.store);
        }
    }
    fixture_index(&fixture);
    check_indexed();
    buffer_deinit(&copy);
    end();
}
END_TEST

START_TEST(a_lost_or_damaged_key_of_the_index_shortens_no_read)
{
    begin();
    fill(20);
    fixture_close(&fixture);
    open_store();
    fixture_index(&fixture);
    struct disk_iterator *keys;
    ck_assert_int_eq(disk_iterator_open(fixture.index, INDEX_POSTINGS, DISK_READ_POINT, &keys), 0);
    static const size_t LENGTHS[] = {2, 8, 10, 12}; // of the head, descriptions, buckets and lists
    size_t damaged = 0;
    for (disk_iterator_seek(keys, ATTRIBUTE_HEAD_KEY); disk_iterator_is_valid(keys);
         disk_iterator_next(keys)) {
        const struct bytes key = disk_iterator_key(keys);
        if (key.length != LENGTHS[_i / 2]) {
            continue;
        }
        damaged++;
        ck_assert_int_eq(_i % 2 ? disk_medium_remove(fixture.index_medium, INDEX_POSTINGS, key)
                                : disk_medium_flip(fixture.index_medium, INDEX_POSTINGS, key, 1),
                         0);
    }
    disk_iterator_close(keys);
    ck_assert_uint_gt(damaged, 0);
    ask_at_random(10);
    fixture_index(&fixture);
    fixture_abandon(&fixture);
    open_store();
    ask_at_random(5);
    fixture_index(&fixture);
    ask_at_random(10);
    end();
}
END_TEST

START_TEST(removed_events_stay_hidden_and_a_second_index_has_the_attributes)
{
    fixture_init(&fixture, test_seed());
    fixture.has_attributes = true;
    fixture.users_count = USERS;
    fixture.config.index_stale_min = 100;
    open_store();
    fill(30);
    fixture_remove_held(&fixture, "/kind[02]/*");
    ask_at_random(10);
    while (store_step_sweep(fixture.store, fixture.now_ms)) {
    }
    ask_at_random(10);
    store_step_census(fixture.store);
    while (fixture.store->index->generation == 0) {
        ck_assert(store_step_index(fixture.store));
    }
    check_indexed();
    end();
}
END_TEST

START_TEST(a_full_disk_bounds_the_tail_and_shortens_no_read)
{
    begin();
    fixture.store->index->part_events_max = UINT32_MAX;
    fixture.store->config.reserve_bytes = 1000;
    for (unsigned i = 0; i < 30; i++) {
        fixture_produce(&fixture, 200);
    }
    disk_medium_set_free(fixture.log_medium, 0);
    fixture_index(&fixture);
    ck_assert(attributes()->is_full);
    ck_assert_uint_eq(count_keys(), 0);
    ask_at_random(10);
    disk_medium_set_free(fixture.log_medium, UINT64_MAX);
    fixture_index(&fixture);
    check_indexed();
    end();
}
END_TEST

// The cursor keeps a few thousand hits, so it must come back for the others.
START_TEST(a_cursor_gives_all_hits_of_a_common_value_in_both_directions)
{
    begin();
    attributes()->segment_postings = _i == 0 ? 90000 : 40000;
    fixture.users_count = 1;
    for (unsigned i = 0; i < 20000; i++) {
        fixture_produce(&fixture, 1);
    }
    fixture_index(&fixture);
    struct question question = {.pattern = "**"};
    want_user(&question, 0, false);
    struct filter *filter = filter_of(&question);
    const struct index_scan scan = {.is_ruled_out = true, .upper = store_port_vector(fixture.port)};
    struct version_vector watermark = {0};
    struct index_cursor *cursor;
    struct index_hit hit;
    ck_assert_int_eq(index_cursor_open(fixture.store->index, filter, scan, &cursor, &watermark), 0);
    for (size_t i = 0; i < fixture.events_count; i++) {
        ck_assert(index_cursor_next(cursor, &hit) == 0 &&
                  hit.first == fixture.events[i].id.counter);
    }
    ck_assert_int_eq(index_cursor_next(cursor, &hit), INDEX_END);
    ck_assert_int_eq(index_cursor_seek_backward(cursor, UINT64_MAX), 0);
    for (size_t i = fixture.events_count; i-- > 0;) {
        ck_assert(index_cursor_previous(cursor, &hit) == 0 &&
                  hit.first == fixture.events[i].id.counter);
    }
    ck_assert_int_eq(index_cursor_previous(cursor, &hit), INDEX_END);
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    filter_unref(filter);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("attribute_index");
    suite_add_loop(suite, reads_equal_the_log_after_each_round_and_after_crashes, 0, 2);
    suite_add(suite, a_read_takes_the_most_selective_of_its_names_and_conditions);
    suite_add(suite, the_totals_of_the_index_count_no_attributes);
    suite_add(suite, a_start_keeps_the_segments);
    suite_add_loop(suite, the_events_of_an_older_release_are_scanned_until_they_are_added, 0, 2);
    suite_add(suite, a_changed_setting_holds_for_old_events_too);
    suite_add(suite, the_keys_of_the_system_of_mqtt_and_of_links_are_left_out);
    suite_add_loop(suite, a_damaged_chunk_is_never_taken_for_absent_and_is_added_after_its_repair,
                   0, 2);
    suite_add_loop(suite, an_unreadable_old_chunk_is_not_read_again_at_each_step, 0, 2);
    suite_add_loop(suite, a_lost_or_damaged_key_of_the_index_shortens_no_read, 0, 8);
    suite_add(suite, removed_events_stay_hidden_and_a_second_index_has_the_attributes);
    suite_add(suite, a_full_disk_bounds_the_tail_and_shortens_no_read);
    suite_add_loop(suite, a_cursor_gives_all_hits_of_a_common_value_in_both_directions, 0, 2);
    return check_main(suite);
}
