// A read of some namespaces costs no more after a long history of these or of other namespaces.

#include <stdio.h>

#include "storage/indexer/indexer_state.h"
#include "storage/read/readers.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { HISTORY = 3000, READS_MAX = HISTORY / 10, KEYS = 10 };

static struct log_fixture fixture;
static const struct disk_ops *memory_ops;
static struct disk_ops counting_ops;
static uint64_t reads_count;
static uint64_t seeks_count;

struct delivered {
    uint64_t count;
    uint64_t sum; // of the counters
};

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    reads_count++;
    return memory_ops->get(disk, family, key, value);
}

static struct bytes count_key(const struct disk_iterator *iterator)
{
    reads_count++;
    return memory_ops->iterator_key(iterator);
}

static void count_seek(struct disk_iterator *iterator, struct bytes key)
{
    seeks_count++;
    memory_ops->iterator_seek(iterator, key);
}

static void test_begin(void)
{
    fixture_init(&fixture, 5);
    ck_assert_int_eq(disk_memory_open(fixture.log_medium, LOG_FAMILIES, &fixture.log), 0);
    memory_ops = fixture.log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_key = count_key;
    counting_ops.iterator_seek = count_seek;
    fixture.log->ops = &counting_ops;
    fixture_open(&fixture);
}

static void test_end(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

// Commits one chunk, and returns its first counter. Bypasses the fixture's model.
static uint64_t append_events(const char *name, struct bytes data, uint16_t count)
{
    struct buffer bytes = {0};
    for (uint16_t i = 0; i < count; i++) {
        ck_assert_int_eq(event_append_plain(&bytes, bytes_of_text(name), data), 0);
    }
    const struct append_run run = {.length = (uint32_t)bytes.length, .count = count};
    struct append append = {
        .kind = namespace_is_system(bytes_of_text(name)) ? APPEND_SYSTEM : APPEND_PRODUCE,
        .bytes = buffer_bytes(&bytes),
        .runs = &run,
        .runs_count = 1,
        .events = count,
    };
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    buffer_deinit(&bytes);
    return append.first;
}

static uint64_t produce(const char *name, uint16_t count)
{
    return append_events(name, bytes_of_text("x"), count);
}

static void show_in_index(void)
{
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true;
    fixture_index(&fixture);
}

static void remove_and_sweep(struct removal removal, uint64_t first, uint64_t last)
{
    struct buffer data = {0};
    ck_assert_int_eq(position_add(&removal.position, 1, first, last), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    (void)append_events(REMOVALS_NAMESPACE, buffer_bytes(&data), 1);
    removal_deinit(&removal);
    buffer_deinit(&data);
    while (store_step_sweep(fixture.store, 1)) {
    }
    ck_assert_uint_eq(store_removals_pending(fixture.store), 0);
}

static struct removal removal_of(const char *names)
{
    return (struct removal){.names = {bytes_of_text(names), !strchr(names, '*')}};
}

static void note_event(void *context, struct event_id id, uint64_t timestamp_ms,
                       const struct event *event)
{
    struct delivered *delivered = context;
    delivered->count++;
    delivered->sum += id.counter;
}

static void begin_read(struct read *read, enum read_kind kind, const char *pattern)
{
    read_init(read, kind);
    read->filter = fixture_filter(pattern);
    ck_assert_int_eq(version_vector_copy(&read->upper, store_port_vector(fixture.port)), 0);
    reads_count = 0;
}

static struct delivered finish_read(struct read *read)
{
    struct delivered delivered = {0};
    while (!read->done) {
        fixture_read(&fixture, read);
        ck_assert_int_eq(read->result, 0);
        if (read->block) {
            block_visit(read->block, note_event, &delivered);
            block_unref(read->block);
            read->block = NULL;
        }
    }
    if (read->kind == READ_LATEST) {
        latest_free(read->latest.table);
    }
    read_deinit(read);
    return delivered;
}

static struct delivered read_all(const char *pattern)
{
    struct read read;
    begin_read(&read, READ_CANONICAL, pattern);
    return finish_read(&read);
}

// Returns the first counter of the last `count` events, or 0 if there are fewer.
static uint64_t find_last(const char *pattern, uint64_t count)
{
    struct read read;
    begin_read(&read, READ_LAST, pattern);
    read.last.count = count;
    (void)fixture_search(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    uint64_t found = read.last.first.counter;
    read_deinit(&read);
    return found;
}

// Returns the last counter of /hot. With full chunks in /keep the index is chosen, else the scan.
static uint64_t alternate(unsigned count, bool fills_chunks)
{
    uint64_t last = 0;
    for (unsigned i = 0; i < count; i++) {
        for (unsigned j = 0; j < (fills_chunks ? 3 : 1); j++) {
            (void)produce("/keep", fills_chunks ? CHUNK_EVENTS_MAX : 1);
        }
        last = produce("/hot", 1);
    }
    return last;
}

START_TEST(a_read_of_one_name_skips_its_swept_events)
{
    test_begin();
    if (_i & 4) {
        fixture_replicate(&fixture, 0, 1); // the removal's position lacks this actor
    }
    uint64_t last = alternate(HISTORY, _i & 1);
    for (unsigned i = 0; i < HISTORY / 2; i++) {
        (void)produce("/keep", 1);
    }
    show_in_index();
    remove_and_sweep(removal_of(_i & 2 ? "/h*" : "/hot"), 1, last - 1);
    struct delivered delivered = read_all("/hot");
    ck_assert(delivered.count == 1 && delivered.sum == last);
    ck_assert_uint_lt(reads_count, READS_MAX);
    ck_assert_uint_eq(find_last("/hot", 2), 0);
    ck_assert_uint_lt(reads_count, _i & 1 ? READS_MAX : HISTORY / 2);
    ck_assert_uint_eq(find_last("/hot", 1), last);
    test_end();
}
END_TEST

// The read meets no chunk of the idle peer, so its own lower bound does not pass them.
START_TEST(a_reopened_scan_skips_the_swept_events_again)
{
    struct read read;
    test_begin();
    fixture_replicate(&fixture, 0, HISTORY / 3);
    uint64_t last = alternate(HISTORY, false);
    (void)alternate(20, false);
    show_in_index();
    struct removal removal = removal_of("/hot");
    const struct version_vector *held = store_port_vector(fixture.port);
    const struct version_entry peer = held->entries[held->count - 1];
    ck_assert_int_eq(position_add(&removal.position, peer.actor, 1, peer.counter), 0);
    remove_and_sweep(removal, 1, last);
    begin_read(&read, READ_CANONICAL, "/hot");
    read.bytes_max = 1;
    fixture_read(&fixture, &read);
    ck_assert(read.block && read.block->events == 1);
    block_unref(read.block);
    read.block = NULL;
    remove_and_sweep(removal_of("/keep"), 1, 1);
    reads_count = 0;
    ck_assert_uint_eq(finish_read(&read).count, 19);
    ck_assert_uint_lt(reads_count, READS_MAX);
    test_end();
}
END_TEST

// Only the index still leads to the chunk. The read begins at a cursor, or skips swept events.
START_TEST(a_read_of_one_name_does_not_skip_a_chunk_whose_strand_record_is_missing)
{
    test_begin();
    uint64_t before = alternate(100, true);
    uint64_t first = produce("/hot", 1);
    if (_i & 2) {
        (void)alternate(100, true);
        fixture_replicate(&fixture, 0, 1);
    }
    (void)produce("/keep", 1);
    show_in_index();
    if (_i & 1) {
        remove_and_sweep(removal_of("/hot"), 1, before);
    }
    uint8_t key[STRAND_KEY_LENGTH];
    strand_key_encode(1, first, key);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_STRANDS, bytes_of(key, sizeof key)),
                     0);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    ck_assert_int_eq(version_vector_set(&read.lower, 1, _i & 1 ? 0 : before), 0);
    ck_assert_uint_eq(finish_read(&read).count, _i & 2 ? 101 : 1);
    test_end();
}
END_TEST

START_TEST(a_read_does_not_skip_the_survivors_inside_a_position)
{
    test_begin();
    uint64_t erased = alternate(100, _i);
    uint64_t survivor = produce("/hot", 1);
    uint64_t last = alternate(100, _i);
    show_in_index();
    struct removal expiry = removal_of("/hot");
    expiry.due_ms = 1;
    remove_and_sweep(expiry, 1, last);
    remove_and_sweep(removal_of("/hotter"), 1, last);
    remove_and_sweep(removal_of("/hot/*"), 1, last);
    remove_and_sweep(removal_of("/hot"), 1, erased);
    remove_and_sweep(removal_of("/hot"), survivor + 1, last);
    struct delivered delivered = read_all("/hot");
    ck_assert(delivered.count == 1 && delivered.sum == survivor);
    ck_assert_uint_eq(find_last("/hot", 1), survivor);
    test_end();
}
END_TEST

// A removal of a range gives no prefix, like a trim or an expiry.
START_TEST(only_the_first_read_passes_the_events_that_no_position_covers)
{
    test_begin();
    uint64_t first = produce("/hot", 1);
    uint64_t last = alternate(HISTORY, _i);
    show_in_index();
    remove_and_sweep(removal_of("/hot"), first + 1, last - 1);
    ck_assert_uint_eq(read_all("/hot").count, 2);
    ck_assert_uint_eq(read_all("/hot").count, 2);
    remove_and_sweep(removal_of("/hot"), first, first);
    ck_assert_uint_eq(read_all("/hot").sum, last);
    ck_assert_uint_gt(reads_count, HISTORY);
    ck_assert_uint_eq(read_all("/hot").sum, last);
    ck_assert_uint_lt(reads_count, READS_MAX);
    ck_assert_uint_eq(find_last("/hot", 1), last);
    test_end();
}
END_TEST

START_TEST(a_read_with_a_bound_or_a_condition_hides_nothing_from_later_reads)
{
    test_begin();
    uint64_t swept = alternate(100, _i & 1);
    uint64_t survivor = produce("/hot", 1);
    uint64_t last = alternate(100, _i & 1);
    show_in_index();
    remove_and_sweep(removal_of("/hot"), 2, swept);
    remove_and_sweep(removal_of("/hot"), survivor + 1, last - 1);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    if (_i & 2) {
        ck_assert_int_eq(version_vector_set(&read.lower, 1, survivor), 0);
    } else {
        const struct filter_conditions numbered = {.number_min = 1};
        const struct filter_entry name = {bytes_of_text("/hot"), .is_exact = true};
        filter_unref(read.filter);
        ck_assert_int_eq(filter_new_with(&name, 1, &numbered, &read.filter, &read.reason), 0);
    }
    (void)finish_read(&read);
    ck_assert_uint_eq(read_all("/hot").sum, survivor + last);
    ck_assert_uint_eq(read_all("/hot").sum, survivor + last);
    test_end();
}
END_TEST

START_TEST(a_read_beyond_the_log_does_not_hide_the_events_that_arrive_later)
{
    test_begin();
    uint64_t last = alternate(100, true);
    show_in_index();
    remove_and_sweep(removal_of("/hot"), 2, last - 1);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    ck_assert_int_eq(version_vector_set(&read.upper, 7, last), 0);
    ck_assert_uint_eq(finish_read(&read).count, 1);
    struct version_vector prefix = {0};
    ck_assert(!empty_prefixes_raise(fixture.store->readers->empty_prefixes, bytes_of_text("/hot"),
                                    &prefix));
    test_end();
}
END_TEST

START_TEST(the_last_event_of_a_large_quiet_namespace_is_found_by_the_index)
{
    test_begin();
    uint64_t last = alternate(HISTORY, false);
    for (unsigned i = 0; i < HISTORY; i++) {
        (void)produce("/keep", 1);
    }
    show_in_index();
    ck_assert_uint_eq(find_last(_i ? "/h*" : "/hot", 1), last);
    ck_assert_uint_lt(reads_count, HISTORY / 2);
    test_end();
}
END_TEST

START_TEST(a_backward_search_returns_to_the_scan_if_the_hits_are_stale)
{
    test_begin();
    uint64_t survivor = produce("/hot", 1);
    uint64_t last = alternate(HISTORY, false);
    uint64_t newest = produce("/hot", 1);
    show_in_index();
    remove_and_sweep(removal_of("/hot"), survivor + 1, last);
    ck_assert_uint_eq(find_last("/hot", 1), newest);
    ck_assert_uint_eq(find_last("/hot", 2), survivor);
    ck_assert_uint_eq(find_last("/hot", 3), 0);
    test_end();
}
END_TEST

// Returns the sum of the counters.
static uint64_t produce_to_keys(unsigned count)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, "/keys/%u", i);
        sum += produce(name, 1);
    }
    return sum;
}

START_TEST(events_beyond_the_bound_do_not_make_a_read_of_the_latest_scan_the_log)
{
    struct read read;
    uint64_t sum = 0;
    test_begin();
    for (unsigned i = 0; i < HISTORY / KEYS; i++) {
        sum = produce_to_keys(KEYS);
    }
    show_in_index();
    begin_read(&read, READ_LATEST, "/keys/*");
    read.latest.table = latest_new(fixture.store);
    (void)produce_to_keys(_i ? KEYS + 1 : 1);
    show_in_index();
    reads_count = 0;
    struct delivered delivered = finish_read(&read);
    ck_assert(delivered.count == KEYS && delivered.sum == sum);
    ck_assert_uint_lt(reads_count, READS_MAX);
    test_end();
}
END_TEST

// The last event of one key is removed, or all of its events, or those of every key.
START_TEST(a_removed_last_event_does_not_make_a_read_of_the_latest_scan_the_log)
{
    struct read read;
    uint64_t sum = 0;
    test_begin();
    for (unsigned i = 0; i < HISTORY / KEYS; i++) {
        sum = produce_to_keys(KEYS);
    }
    uint64_t last = version_vector_get(store_port_vector(fixture.port), 1);
    show_in_index();
    remove_and_sweep(removal_of(_i == 2 ? "/keys/*" : "/keys/9"), _i == 0 ? last : 1, last);
    begin_read(&read, READ_LATEST, "/keys/*");
    read.latest.table = latest_new(fixture.store);
    struct delivered delivered = finish_read(&read);
    const uint64_t sums[] = {sum - KEYS, sum - last, 0};
    ck_assert_uint_eq(delivered.sum, sums[_i]);
    ck_assert_uint_lt(reads_count, READS_MAX);
    test_end();
}
END_TEST

START_TEST(selecting_one_name_takes_one_seek)
{
    struct buffer rows = {0};
    struct buffer next_name = {0};
    bool has_more;
    test_begin();
    (void)produce_to_keys(KEYS);
    show_in_index();
    struct filter *filter = fixture_filter("/keys/5");
    fixture.index->ops = &counting_ops;
    seeks_count = 0;
    ck_assert_int_eq(index_names_page(fixture.store->index, filter, bytes_of("", 0), 1, &rows,
                                      &has_more, &next_name),
                     0);
    ck_assert_uint_gt(rows.length, 0);
    ck_assert_uint_eq(seeks_count, 1);
    filter_unref(filter);
    buffer_deinit(&rows);
    buffer_deinit(&next_name);
    test_end();
}
END_TEST

static uint64_t batches_count;
static uint64_t batched_count;

static int count_get_many(struct disk *disk, unsigned family, const struct bytes *keys,
                          size_t count, size_t length_max, struct buffer *room, size_t *lengths_out)
{
    batches_count++;
    batched_count += count;
    for (size_t i = 0; i < count; i++) {
        const size_t before = room->length;
        ck_assert_int_eq(memory_ops->get(disk, family, keys[i], room), 0);
        lengths_out[i] = room->length - before;
    }
    return 0;
}

START_TEST(scattered_chunks_are_loaded_in_batches_up_to_the_limit)
{
    enum { HITS = 200, LIMIT = 100 };
    test_begin();
    (void)alternate(HITS, true);
    show_in_index();
    counting_ops.get_many = count_get_many;
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    read.canonical.events_max = LIMIT;
    ck_assert_uint_eq(finish_read(&read).count, LIMIT);
    ck_assert_uint_le(batches_count + reads_count, LIMIT / 5);
    ck_assert_uint_le(batched_count, LIMIT);
    test_end();
}
END_TEST

START_TEST(a_batch_has_at_most_the_configured_number_of_chunks)
{
    enum { HITS = 200, BATCH_MAX = 3 };
    test_begin();
    fixture.store->config.chunk_batch_max = BATCH_MAX;
    (void)alternate(HITS, true);
    show_in_index();
    counting_ops.get_many = count_get_many;
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    ck_assert_uint_eq(finish_read(&read).count, HITS);
    ck_assert(batches_count > 0 && batched_count <= batches_count * BATCH_MAX);
    test_end();
}
END_TEST

static uint64_t unreadable_counter;

static int fail_one_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    bool fails = family == LOG_CHUNKS && load_be64(key.data) == unreadable_counter;
    return fails ? ERR_IO : memory_ops->get(disk, family, key, value);
}

START_TEST(an_unreadable_chunk_does_not_fail_a_step_that_ends_before_it)
{
    enum { BEFORE = 40 };
    test_begin();
    unreadable_counter = alternate(BEFORE + 1, true);
    (void)alternate(BEFORE, true);
    show_in_index();
    counting_ops.get = fail_one_get;
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    read.bytes_max = 1;
    uint32_t events = 0;
    for (fixture_read(&fixture, &read); read.result == 0 && !read.done;
         fixture_read(&fixture, &read)) {
        events += read.block ? read.block->events : 0;
        block_unref(read.block);
        read.block = NULL;
    }
    ck_assert_int_eq(read.result, ERR_IO);
    ck_assert_uint_ge(events, BEFORE - 1);
    read_deinit(&read);
    test_end();
}
END_TEST

START_TEST(a_damaged_chunk_in_a_batch_is_reported_after_the_events_before_it)
{
    enum { BEFORE = 40 };
    uint8_t key[EVENT_ID_KEY_LENGTH];
    test_begin();
    event_id_encode_key((struct event_id){alternate(BEFORE + 1, true), 1}, key);
    (void)alternate(BEFORE, true);
    show_in_index();
    const struct bytes damaged = bytes_of(key, sizeof key);
    ck_assert_int_eq(_i ? disk_medium_remove(fixture.log_medium, LOG_CHUNKS, damaged)
                        : disk_medium_flip(fixture.log_medium, LOG_CHUNKS, damaged,
                                           (size_t)8 * CHUNK_HEADER_LENGTH),
                     0);
    struct read read;
    begin_read(&read, READ_CANONICAL, "/hot");
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_ge(read.block->events, BEFORE - 1);
    uint32_t events = 0;
    while (read.result == 0 && !read.done) {
        events += read.block ? read.block->events : 0;
        block_unref(read.block);
        read.block = NULL;
        fixture_read(&fixture, &read);
    }
    ck_assert_int_eq(read.result, ERR_CORRUPT);
    ck_assert_uint_le(events, BEFORE);
    read_deinit(&read);
    test_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_read_costs");
    suite_add_loop(suite, a_read_of_one_name_skips_its_swept_events, 0, 8);
    suite_add(suite, a_reopened_scan_skips_the_swept_events_again);
    suite_add_loop(suite, a_read_of_one_name_does_not_skip_a_chunk_whose_strand_record_is_missing,
                   0, 4);
    suite_add_loop(suite, a_read_does_not_skip_the_survivors_inside_a_position, 0, 2);
    suite_add_loop(suite, only_the_first_read_passes_the_events_that_no_position_covers, 0, 2);
    suite_add_loop(suite, a_read_with_a_bound_or_a_condition_hides_nothing_from_later_reads, 0, 4);
    suite_add(suite, a_read_beyond_the_log_does_not_hide_the_events_that_arrive_later);
    suite_add_loop(suite, the_last_event_of_a_large_quiet_namespace_is_found_by_the_index, 0, 2);
    suite_add(suite, a_backward_search_returns_to_the_scan_if_the_hits_are_stale);
    suite_add_loop(suite, events_beyond_the_bound_do_not_make_a_read_of_the_latest_scan_the_log, 0,
                   2);
    suite_add_loop(suite, a_removed_last_event_does_not_make_a_read_of_the_latest_scan_the_log, 0,
                   3);
    suite_add(suite, selecting_one_name_takes_one_seek);
    suite_add(suite, scattered_chunks_are_loaded_in_batches_up_to_the_limit);
    suite_add(suite, a_batch_has_at_most_the_configured_number_of_chunks);
    suite_add(suite, an_unreadable_chunk_does_not_fail_a_step_that_ends_before_it);
    suite_add_loop(suite, a_damaged_chunk_in_a_batch_is_reported_after_the_events_before_it, 0, 2);
    return check_main(suite);
}
