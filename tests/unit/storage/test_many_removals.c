// The reads of a start, a notice and a new removal do not grow with the removals before them.

#include <stdio.h>

#include "proto/model/cluster/format.h"
#include "proto/model/cluster/tick.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/reading/namespace_row.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/indexer/indexer_state.h"
#include "storage/key_tally.h"
#include "storage/read/source.h"
#include "storage/read/swept_prefix.h"
#include "storage/read/trim_reader.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { FEW = 200, MANY = 2000 };

static struct log_fixture fixture;
static uint64_t newest_removal;
static const struct disk_ops *memory_ops;
static struct disk_ops counting_ops;
static uint64_t reads_count;
static uint64_t reads_max = UINT64_MAX;

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    reads_count++;
    return memory_ops->get(disk, family, key, value);
}

static struct bytes count_key(const struct disk_iterator *iterator)
{
    if (++reads_count > reads_max) {
        ck_abort_msg("the search does not end");
    }
    return memory_ops->iterator_key(iterator);
}

static void open_counting(void)
{
    ck_assert_int_eq(disk_memory_open(fixture.log_medium, LOG_FAMILIES, &fixture.log), 0);
    memory_ops = fixture.log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_key = count_key;
    fixture.log->ops = &counting_ops;
    fixture_open(&fixture);
}

static void sweep_all(void)
{
    while (store_step_sweep(fixture.store, 1)) {
    }
}

static void test_begin(void)
{
    newest_removal = 0;
    reads_count = 0;
    fixture_init(&fixture, 5);
    open_counting();
}

static void test_end(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

// Bypasses the fixture's model, which is too slow for so many removals.
static uint64_t append_run(enum append_kind kind, struct bytes events, uint32_t count)
{
    const struct append_run run = {.length = (uint32_t)events.length, .count = count};
    struct append append = {
        .kind = kind, .bytes = events, .runs = &run, .runs_count = 1, .events = count};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    return append.first;
}

static uint64_t append_event(const char *name, struct bytes data)
{
    struct buffer bytes = {0};
    ck_assert_int_eq(event_append_plain(&bytes, bytes_of_text(name), data), 0);
    bool is_system = namespace_is_system(bytes_of_text(name));
    uint64_t id = append_run(is_system ? APPEND_SYSTEM : APPEND_PRODUCE, buffer_bytes(&bytes), 1);
    buffer_deinit(&bytes);
    return id;
}

static void erase_range(const char *names, uint64_t first, uint64_t last)
{
    struct buffer data = {0};
    struct removal removal = {.names = {bytes_of_text(names), !strchr(names, '*')},
                              .is_erasure = true};
    ck_assert_int_eq(position_add(&removal.position, 1, first, last), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    newest_removal = append_event(REMOVALS_NAMESPACE, buffer_bytes(&data));
    removal_deinit(&removal);
    buffer_deinit(&data);
    sweep_all();
}

// Each erases one new id, under this name or pattern, or a new name if it is NULL. Returns the last
// such id.
static uint64_t erase_ids(const char *names, unsigned count)
{
    uint64_t id = 0;
    for (unsigned i = 0; i < count; i++) {
        char name[40];
        snprintf(name, sizeof name, "/users/%u", (unsigned)newest_removal);
        (void)append_event("/kept", bytes_of_text("x"));
        id = append_event(names && !strchr(names, '*') ? names : name, bytes_of_text("x"));
        erase_range(names ? names : name, id, id);
    }
    return id;
}

static uint64_t user_events(void)
{
    struct store_status status;
    store_status(fixture.store, &status);
    return status.user_events;
}

static uint64_t count_restart(void)
{
    uint64_t events = user_events();
    fixture_index(&fixture);
    fixture_close(&fixture);
    uint64_t before = reads_count;
    open_counting();
    uint64_t reads = reads_count - before;
    store_port_refresh(fixture.port);
    ck_assert_uint_eq(user_events(), events);
    return reads;
}

// Returns the reads of a first step from this cursor, and checks whether it has a notice.
static uint64_t read_from(const char *pattern, uint64_t lower, uint64_t accounted, bool is_told)
{
    struct read read;
    uint64_t before = reads_count;
    read_init(&read, READ_CANONICAL);
    read.filter = fixture_filter(pattern);
    read.view.mode = VIEW_REPORTS;
    ck_assert_int_eq(version_vector_set(&read.lower, 1, lower), 0);
    ck_assert_int_eq(version_vector_set(&read.upper, 1, is_told ? newest_removal : lower + 1), 0);
    ck_assert_int_eq(version_vector_set(&read.view.accounted.removals, 1, accounted), 0);
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_int_eq(read.gone.names.length > 0, is_told);
    block_unref(read.block);
    read.block = NULL;
    read_deinit(&read);
    return reads_count - before;
}

START_TEST(a_start_does_not_read_the_chunks_of_removals)
{
    test_begin();
    (void)erase_ids(NULL, FEW);
    ck_assert_uint_ge(count_restart(), FEW); // the next pass is not due yet
    sweep_all();
    uint64_t few = count_restart();
    (void)erase_ids(NULL, MANY);
    (void)count_restart();
    sweep_all();
    ck_assert_uint_le(count_restart(), few + few / 4);
    ck_assert_uint_lt(few, FEW);
    test_end();
}
END_TEST

START_TEST(the_count_of_events_stays_right_when_moved_removals_are_dropped)
{
    test_begin();
    (void)erase_ids("/users/all", FEW);
    (void)count_restart();
    sweep_all();
    erase_range("/users/all", 1, newest_removal);
    (void)count_restart();
    ck_assert_uint_eq(user_events(), FEW);
    test_end();
}
END_TEST

static unsigned passes_count;

// A pass ends with the window that begins before all chunks.
static void count_pass(struct disk_iterator *iterator, struct bytes key)
{
    passes_count += key.length == SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH &&
                    memcmp(key.data, META_SYSTEM, SYSTEM_PREFIX_LENGTH) == 0 &&
                    load_be64(key.data + SYSTEM_PREFIX_LENGTH) == 0;
    memory_ops->iterator_seek(iterator, key);
}

static unsigned passes_for_superseding_removals(void)
{
    passes_count = 0;
    for (unsigned i = 0; i < MANY; i++) {
        erase_range("/queue", 1, append_event("/queue", bytes_of_text("x")));
    }
    return passes_count;
}

// In RocksDB, each pass skips a tombstone for each dropped removal.
START_TEST(passes_over_the_system_chunks_get_rarer_as_removals_are_dropped)
{
    test_begin();
    counting_ops.iterator_seek = count_pass;
    unsigned early = passes_for_superseding_removals();
    unsigned late = passes_for_superseding_removals();
    ck_assert_uint_gt(late, 0);
    ck_assert_uint_le(late, early * 2 / 3);
    test_end();
}
END_TEST

static unsigned backward_steps;

static void count_backward_step(struct disk_iterator *iterator)
{
    backward_steps++;
    memory_ops->iterator_previous(iterator);
}

// The list has a long gap, and before it more entries than one step takes.
START_TEST(a_pass_reads_the_whole_list_of_system_chunks_forwards)
{
    test_begin();
    (void)erase_ids(NULL, 2 * FEW);
    for (unsigned i = 0; i < MANY; i++) {
        (void)append_event("/other", bytes_of_text("x"));
    }
    (void)erase_ids(NULL, 1);
    (void)count_restart(); // a start begins a pass
    counting_ops.iterator_previous = count_backward_step;
    sweep_all();
    ck_assert_uint_eq(backward_steps, 0);
    struct disk_iterator *list;
    ck_assert_int_eq(disk_iterator_open(fixture.log, LOG_META, DISK_READ_POINT, &list), 0);
    disk_iterator_seek(list, bytes_of_text(META_SYSTEM));
    ck_assert_int_ne(memcmp(disk_iterator_key(list).data, META_SYSTEM, 2), 0);
    disk_iterator_close(list);
    test_end();
}
END_TEST

START_TEST(a_notice_reads_only_the_removals_near_the_cursor)
{
    const char *pattern = _i == 0 ? "/users/*" : "/users/all";
    const char *names = _i == 0 ? NULL : "/users/all";
    test_begin();
    (void)erase_ids(names, MANY);
    uint64_t cursor = newest_removal;
    uint64_t last = erase_ids(names, 20);
    for (int i = 0; i < 2; i++) {
        ck_assert_uint_lt(read_from(pattern, cursor, 0, true), MANY / 2);
        ck_assert_uint_lt(read_from(pattern, 0, cursor, true), MANY / 2);
        (void)read_from(pattern, last - 1, 0, true);
        (void)read_from(pattern, last, 0, false);
        (void)count_restart();
    }
    (void)read_from(pattern, 0, 0, true);
    test_end();
}
END_TEST

START_TEST(a_notice_passes_over_the_erasures_of_parked_copies)
{
    test_begin();
    (void)erase_ids(PARKED_NAMESPACE "*", FEW);
    ck_assert_uint_lt(read_from("/users/all", 0, 0, false), FEW / 2);
    (void)read_from(PARKED_NAMESPACE "*", 0, 0, true);
    test_end();
}
END_TEST

START_TEST(an_erasure_by_id_does_not_read_the_earlier_ones_of_its_name)
{
    test_begin();
    (void)erase_ids("/users/all", FEW);
    uint64_t few = reads_count;
    (void)erase_ids("/users/all", MANY - FEW);
    ck_assert_uint_le(reads_count, 13 * few);
    test_end();
}
END_TEST

static void append_removal(const char *name, uint64_t last)
{
    struct buffer data = {0};
    struct removal removal = {.names = {bytes_of_text(name), true}};
    ck_assert_int_eq(position_add(&removal.position, 1, 1, last), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    newest_removal = append_event(REMOVALS_NAMESPACE, buffer_bytes(&data));
    removal_deinit(&removal);
    buffer_deinit(&data);
}

static void pass_ticks(unsigned ticks)
{
    store_clock_raise(fixture.store,
                      tick_first_counter(tick_of(store_clock(fixture.store)) + ticks));
}

// Gives /busy a history, and returns the reads of a round with one more removal of that name and
// the first removal of another, so many ticks later.
static uint64_t sweep_beside_first_removal(unsigned history, unsigned ticks)
{
    char name[40];
    for (unsigned i = 0; i < history; i++) {
        (void)append_event("/kept", bytes_of_text("x"));
        (void)append_event("/busy", bytes_of_text("x"));
    }
    fixture_index(&fixture);
    pass_ticks(ticks);
    append_removal("/busy", append_event("/busy", bytes_of_text("x")));
    sweep_all();
    snprintf(name, sizeof name, "/users/%u", history);
    uint64_t events = user_events();
    pass_ticks(ticks);
    append_removal("/busy", append_event("/busy", bytes_of_text("x")));
    append_removal(name, append_event(name, bytes_of_text("x")));
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true;
    fixture_index(&fixture);
    uint64_t before = reads_count;
    sweep_all();
    ck_assert_uint_eq(user_events(), events);
    return reads_count - before;
}

START_TEST(the_first_removal_of_a_name_does_not_widen_the_search_for_other_names)
{
    test_begin();
    const unsigned ticks = _i == 0 ? 0 : 5;
    uint64_t young = sweep_beside_first_removal(FEW, ticks);
    ck_assert_uint_le(sweep_beside_first_removal(MANY, ticks), 2 * young);
    test_end();
}
END_TEST

enum { SHARING_NAMES = 1024 };

// Appends events to names in turn, so that each chunk has names of every group of the sweep.
// Returns the last counter.
static uint64_t append_to_sharing_names(unsigned count, unsigned per_chunk)
{
    struct buffer bytes = {0};
    uint64_t last = 0;
    for (unsigned i = 1; i <= count; i++) {
        char name[40];
        snprintf(name, sizeof name, "/keys/%04u", i * (PATTERNS_MAX + 1) % SHARING_NAMES);
        ck_assert_int_eq(event_append_plain(&bytes, bytes_of_text(name), bytes_of_text("x")), 0);
        if (i % per_chunk == 0) {
            last = append_run(APPEND_PRODUCE, buffer_bytes(&bytes), per_chunk) + per_chunk - 1;
            buffer_clear(&bytes);
        }
    }
    buffer_deinit(&bytes);
    return last;
}

// Returns the reads of a round that removes so many chunks, which many names share.
static uint64_t sweep_sharing_names(unsigned chunks, unsigned later_chunks)
{
    enum { PER_CHUNK = SHARING_NAMES / PATTERNS_MAX };
    test_begin();
    uint64_t last = append_to_sharing_names(chunks * PER_CHUNK, PER_CHUNK);
    for (unsigned i = 0; i < later_chunks; i++) {
        (void)append_event("/kept", bytes_of_text("x"));
    }
    for (unsigned i = 0; i < SHARING_NAMES; i++) {
        char name[40];
        snprintf(name, sizeof name, "/keys/%04u", i);
        append_removal(name, last);
    }
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true;
    fixture_index(&fixture);
    uint64_t before = reads_count;
    sweep_all(); // it waits for more removals of this wave
    while (store_step_sweep(fixture.store, 1000)) {
    }
    uint64_t reads = reads_count - before;
    ck_assert_uint_eq(user_events(), later_chunks);
    test_end();
    return reads;
}

START_TEST(later_chunks_do_not_make_the_removal_of_many_names_cost_more)
{
    uint64_t young = sweep_sharing_names(MANY, 0);
    ck_assert_uint_le(sweep_sharing_names(MANY, 10 * MANY), young + young / 10);
}
END_TEST

// With so many chunks for each name, the sweep begins with the index.
START_TEST(the_sweep_does_not_edit_shared_chunks_again_for_each_group_of_names)
{
    uint64_t few = sweep_sharing_names(MANY, 0);
    ck_assert_uint_le(sweep_sharing_names(5 * MANY, 20 * MANY), 15 * few);
}
END_TEST

START_TEST(a_page_does_not_read_the_removed_names_after_its_last_name)
{
    struct read read;
    test_begin();
    (void)erase_ids(NULL, FEW);
    (void)append_event("/zone", bytes_of_text("x"));
    fixture_index(&fixture);
    read_init(&read, READ_NAMESPACES);
    read.namespaces.page_max = 1;
    ck_assert_int_eq(buffer_append(&read.namespaces.last_name, bytes_of_text("/kept")), 0);
    fixture_read(&fixture, &read);
    ck_assert(read.result == 0 && read.namespaces.rows.length > 0);
    ck_assert(read.done);
    read_deinit(&read);
    test_end();
}
END_TEST

static void trim_new_name(unsigned number)
{
    const struct trimmed trimmed = {.version = 1, .floor = 1, .time_ms = 1};
    struct buffer numbers = {0};
    struct buffer data = {0};
    char name[40];
    snprintf(name, sizeof name, "/keys/%u", number);
    ck_assert_int_eq(trimmed_encode(&trimmed, &numbers), 0);
    struct removal removal = {.names = {bytes_of_text(name), .is_exact = true},
                              .trimmed = buffer_bytes(&numbers)};
    uint64_t counter = append_event(name, bytes_of_text("x"));
    ck_assert_int_eq(position_add(&removal.position, 1, 1, counter), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    (void)append_event(REMOVALS_NAMESPACE, buffer_bytes(&data));
    removal_deinit(&removal);
    buffer_deinit(&data);
    buffer_deinit(&numbers);
}

static size_t trims_left_at(uint64_t now_ms)
{
    while (store_step_sweep(fixture.store, now_ms)) {
    }
    return store_removals_pending(fixture.store);
}

START_TEST(a_hurried_sweep_does_not_wait_for_the_trims_of_many_names)
{
    test_begin();
    for (unsigned i = 0; i < FEW; i++) {
        trim_new_name(i);
    }
    ck_assert_uint_eq(trims_left_at(1), 0);
    trim_new_name(FEW);
    ck_assert_uint_eq(trims_left_at(1000), 1);
    store_hurry_compaction(fixture.store, MIB);
    ck_assert_uint_eq(trims_left_at(1001), 0);
    test_end();
}
END_TEST

enum { LONG_PRODUCE_EVENTS = 700 };
static unsigned long_seeks;

// In RocksDB, such a seek passes a tombstone for each chunk between the two keys.
static void count_long_seek(struct disk_iterator *iterator, struct bytes key)
{
    memory_ops->iterator_seek_for_prev(iterator, key);
    if (key.length == STRAND_KEY_LENGTH && disk_iterator_is_valid(iterator)) {
        uint64_t found = load_be64(disk_iterator_key(iterator).data + 2);
        long_seeks += load_be64(key.data + 2) > found + LONG_PRODUCE_EVENTS;
    }
}

START_TEST(a_step_that_ends_inside_a_produce_causes_no_seek_back_through_the_range)
{
    fixture_init(&fixture, test_seed());
    open_counting();
    for (unsigned i = 0; i < 80; i++) {
        fixture_produce(&fixture, LONG_PRODUCE_EVENTS);
    }
    fixture_remove_held(&fixture, "/kind*/*");
    counting_ops.iterator_seek_for_prev = count_long_seek;
    sweep_all();
    ck_assert_uint_eq(long_seeks, 0);
    test_end();
}
END_TEST

START_TEST(only_the_first_read_from_inside_a_swept_range_seeks_back_through_it)
{
    fixture_init(&fixture, test_seed());
    open_counting();
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, LONG_PRODUCE_EVENTS);
    }
    const struct version_entry head = fixture.store->published.vector.entries[0];
    fixture_remove_held(&fixture, "/kind*/*");
    sweep_all();
    counting_ops.iterator_seek_for_prev = count_long_seek;
    struct version_vector lower = {0};
    ck_assert_int_eq(version_vector_raise(&lower, head.actor, head.counter - 100), 0);
    for (unsigned i = 0; i < 3; i++) {
        struct chunk_source *source;
        ck_assert_int_eq(
            source_open(fixture.store, NULL, &lower, &fixture.store->published.vector, 0, &source),
            0);
        source_close(source);
    }
    ck_assert_uint_eq(long_seeks, 1);
    version_vector_deinit(&lower);
    test_end();
}
END_TEST

static unsigned back_seeks;

static void count_back_seek(struct disk_iterator *iterator, struct bytes key)
{
    back_seeks++;
    memory_ops->iterator_seek_for_prev(iterator, key);
}

// Each name has an event in every range, so the survey visits the ranges in turn.
START_TEST(the_survey_of_many_names_seeks_back_through_each_empty_range_once)
{
    enum { RANGES = 20 };
    uint64_t last = 0;
    test_begin();
    for (unsigned i = 0; i < RANGES; i++) {
        last = append_to_sharing_names(SHARING_NAMES, CHUNK_EVENTS_MAX);
        (void)append_event("/kept", bytes_of_text("x"));
    }
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true;
    fixture_index(&fixture);
    erase_range("/keys/*", 1, last);
    back_seeks = 0;
    counting_ops.iterator_seek_for_prev = count_back_seek;
    atomic_store(&fixture.store->indexer->survey.is_look_due, true);
    while (index_survey_step(fixture.store)) {
    }
    ck_assert_uint_eq(index_emptied_count(fixture.store->index), SHARING_NAMES);
    ck_assert_uint_lt(back_seeks, RANGES + 10); // live names need a few
    test_end();
}
END_TEST

START_TEST(a_finder_follows_ranges_that_grow_and_join_without_seeking_back)
{
    enum { RANGES = 5, STEPS = 8 };
    struct strand_finder finder = {0};
    uint64_t ids[RANGES][STEPS];
    test_begin();
    for (unsigned i = 0; i < RANGES * STEPS; i++) {
        char name[40];
        snprintf(name, sizeof name, "/step/%u", i % STEPS);
        ids[i / STEPS][i % STEPS] = append_event(name, bytes_of_text("x"));
    }
    counting_ops.iterator_seek_for_prev = count_back_seek;
    for (unsigned step = 0; step < STEPS; step++) {
        char name[40];
        snprintf(name, sizeof name, "/step/%u", step);
        erase_range(name, 1, ids[RANGES - 1][step]);
        back_seeks = 0;
        for (unsigned i = RANGES; i-- > 0;) {
            const struct event_id id = {.counter = ids[i][step], .actor = 1};
            const struct chunk_place *place = strand_finder_find(&finder, fixture.log, id);
            ck_assert(place && place->record.is_empty);
            ck_assert_uint_eq(place->first, ids[step == STEPS - 1 ? 0 : i][0]);
        }
        ck_assert_uint_eq(back_seeks, step == 0 ? RANGES : 0);
        strand_finder_close(&finder);
    }
    strand_finder_deinit(&finder);
    test_end();
}
END_TEST

START_TEST(a_count_lists_again_only_after_a_pattern_that_may_match_a_key)
{
    static const char *const PATTERNS[] = {"/logs/**", "/a/**", "/*", "/[ab]/**"};
    test_begin();
    fixture_produce(&fixture, 1);
    struct key_tally *keys = fixture.store->keys;
    key_tally_begin_round(keys);
    ck_assert_int_eq(key_tally_set(keys, bytes_of_text("/a/b"), 0, 1), 0);
    key_tally_end_round(keys, true);
    fixture_remove_held(&fixture, PATTERNS[_i]);
    bool is_following = atomic_load(&keys->is_following);
    ck_assert_int_eq(is_following, _i == 0);
    test_end();
}
END_TEST

// Returns the reads of all searches for the removals of one tenant.
static uint64_t search_beside_folders(unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        char pattern[40];
        snprintf(pattern, sizeof pattern, i % 2 ? "/t%u/**" : PARKED_NAMESPACE "t%u/*", i);
        (void)erase_ids(pattern, 1);
    }
    uint64_t before = reads_count;
    struct trimmed trimmed = {0};
    struct other_removals others = {0};
    struct trim_reader reader = {.store = fixture.store,
                                 .name = bytes_of_text("/t55/x"),
                                 .trimmed = &trimmed,
                                 .others = &others};
    ck_assert_int_eq(trim_reader_open(&reader), 0);
    ck_assert(others.leave_holes);
    trim_reader_close(&reader);
    struct filter *filter = fixture_filter("/t55/x");
    ck_assert(!swept_prefix_raise(fixture.store, filter, &others.prefix));
    filter_unref(filter);
    (void)read_from("/t55/x", 0, 0, true);
    (void)read_from("/t55/*", 0, 0, true);
    return reads_count - before;
}

START_TEST(a_search_passes_over_the_patterns_of_other_folders)
{
    test_begin();
    uint64_t few = search_beside_folders(0, FEW);
    ck_assert_uint_le(search_beside_folders(FEW, MANY), 2 * few);
    test_end();
}
END_TEST

// Deletes a new event of /queue, and settles the removal as a gap that a series has stored.
static void store_gap(void)
{
    uint64_t id = append_event("/queue", bytes_of_text("x"));
    uint8_t encoded[GAP_LENGTH];
    gap_encode(&(struct gap){id, id, id, id, 1}, encoded);
    struct buffer data = {0};
    struct removal removal = {.names = {bytes_of_text("/queue"), .is_exact = true},
                              .trimmed = bytes_of(encoded, sizeof encoded)};
    ck_assert_int_eq(position_add(&removal.position, 1, id, id), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    newest_removal = append_event(REMOVALS_NAMESPACE, buffer_bytes(&data));
    removal_deinit(&removal);
    buffer_deinit(&data);
    struct gone *gone = fixture.store->gone;
    struct pending_removal *gap = container_of(gone->pending.next, struct pending_removal, link);
    gap->id.actor = SERIES_ACTOR_MIN;
    struct disk_batch *batch = disk_batch_new(fixture.log);
    ck_assert_int_eq(gone_put_settled(batch, gap), 0);
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
    gone_drop(gone, &gap, 1);
}

START_TEST(a_notice_for_a_pattern_reads_only_the_stored_gaps_near_the_cursor)
{
    test_begin();
    for (unsigned i = 0; i < MANY; i++) {
        store_gap();
    }
    uint64_t cursor = newest_removal;
    store_gap();
    ck_assert_uint_lt(read_from("/q*", cursor, 0, true), FEW);
    ck_assert_uint_lt(read_from("**", cursor, 0, true), FEW);
    (void)read_from("/other/*", cursor, 0, false);
    test_end();
}
END_TEST

// Returns the reads of a page whose names are all in one folder.
static uint64_t list_beside_folders(unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        char pattern[40];
        snprintf(pattern, sizeof pattern, i % 2 ? "/t%u/**" : PARKED_NAMESPACE "t%u/*", i);
        (void)erase_ids(pattern, 1);
    }
    (void)append_event("/t55/a", bytes_of_text("x"));
    erase_range("/t55/a*", 1, append_event("/t55/ab", bytes_of_text("x")));
    (void)append_event("/t55/b", bytes_of_text("x"));
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true;
    fixture_index(&fixture);
    struct read read;
    struct namespace_row row;
    read_init(&read, READ_NAMESPACES);
    read.filter = fixture_filter("/t55/*");
    read.namespaces.page_max = 10;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    uint64_t before = reads_count;
    fixture_read(&fixture, &read);
    struct bytes rows = buffer_bytes(&read.namespaces.rows);
    ck_assert_int_eq(namespace_row_next(&rows, &row), 0);
    ck_assert(bytes_equal(row.name, bytes_of_text("/t55/b")) && rows.length == 0);
    read_deinit(&read);
    return reads_count - before;
}

START_TEST(a_page_of_names_passes_over_the_patterns_of_other_folders)
{
    test_begin();
    uint64_t few = list_beside_folders(0, FEW);
    ck_assert_uint_le(list_beside_folders(FEW, MANY), 2 * few);
    test_end();
}
END_TEST

// The damage is in the pattern, or in the byte between the pattern and the serial.
START_TEST(a_search_does_not_seek_backwards_from_a_damaged_key)
{
    static const char *const KEYS[] = {"removal/p\xff\x01-serial-", "removal/p/a~-serial-"};
    test_begin();
    struct disk_batch *batch = disk_batch_new(fixture.log);
    ck_assert_ptr_nonnull(batch);
    disk_batch_put(batch, LOG_META, bytes_of_text(KEYS[_i]), bytes_of_text("not a removal"));
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
    struct record_reader reader = {0};
    struct pending_removal *removal;
    const struct pattern_skip wanted = {.prefix = bytes_of_text("/ab")};
    ck_assert_int_eq(record_reader_seek_patterns(&reader, fixture.log, wanted), 0);
    reads_max = reads_count + 100;
    ck_assert_int_ne(record_reader_next(&reader, &removal), 0);
    reads_max = UINT64_MAX;
    record_reader_deinit(&reader);
    test_end();
}
END_TEST

static unsigned deletes_count;

static void count_delete(struct disk_batch *batch, unsigned family, struct bytes key)
{
    deletes_count += family != LOG_META;
    memory_ops->batch_delete(batch, family, key);
}

START_TEST(the_sweep_does_not_delete_the_keys_that_an_empty_range_overwrites)
{
    enum { RANGES = 20, RANGE_CHUNKS = 2, CHUNK_KEYS = 3 };
    uint64_t last = 0;
    test_begin();
    for (unsigned i = 0; i < RANGES * (RANGE_CHUNKS + 1); i++) {
        last = append_event(i % (RANGE_CHUNKS + 1) ? "/queue" : "/other", bytes_of_text("x"));
    }
    counting_ops.batch_delete = count_delete;
    erase_range("/queue", 1, last);
    ck_assert_uint_eq(deletes_count, RANGES * (RANGE_CHUNKS - 1) * CHUNK_KEYS);
    test_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("many_removals");
    suite_add(suite, a_start_does_not_read_the_chunks_of_removals);
    suite_add(suite, the_count_of_events_stays_right_when_moved_removals_are_dropped);
    suite_add(suite, passes_over_the_system_chunks_get_rarer_as_removals_are_dropped);
    suite_add(suite, a_pass_reads_the_whole_list_of_system_chunks_forwards);
    suite_add_loop(suite, a_notice_reads_only_the_removals_near_the_cursor, 0, 2);
    suite_add(suite, a_notice_passes_over_the_erasures_of_parked_copies);
    suite_add(suite, an_erasure_by_id_does_not_read_the_earlier_ones_of_its_name);
    suite_add_loop(suite, the_first_removal_of_a_name_does_not_widen_the_search_for_other_names, 0,
                   2);
    suite_add(suite, later_chunks_do_not_make_the_removal_of_many_names_cost_more);
    suite_add(suite, the_sweep_does_not_edit_shared_chunks_again_for_each_group_of_names);
    suite_add(suite, a_page_does_not_read_the_removed_names_after_its_last_name);
    suite_add(suite, a_hurried_sweep_does_not_wait_for_the_trims_of_many_names);
    suite_add(suite, a_step_that_ends_inside_a_produce_causes_no_seek_back_through_the_range);
    suite_add(suite, only_the_first_read_from_inside_a_swept_range_seeks_back_through_it);
    suite_add(suite, the_survey_of_many_names_seeks_back_through_each_empty_range_once);
    suite_add(suite, a_finder_follows_ranges_that_grow_and_join_without_seeking_back);
    suite_add_loop(suite, a_count_lists_again_only_after_a_pattern_that_may_match_a_key, 0, 4);
    suite_add(suite, a_search_passes_over_the_patterns_of_other_folders);
    suite_add(suite, a_notice_for_a_pattern_reads_only_the_stored_gaps_near_the_cursor);
    suite_add(suite, a_page_of_names_passes_over_the_patterns_of_other_folders);
    suite_add_loop(suite, a_search_does_not_seek_backwards_from_a_damaged_key, 0, 2);
    suite_add(suite, the_sweep_does_not_delete_the_keys_that_an_empty_range_overwrites);
    return check_main(suite);
}
