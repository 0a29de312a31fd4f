// The list of chunks with a time to live, and the read and the sweep that walk it. The tests play
// the keeper, and give it the time.

#include "proto/base/limits.h"
#include "proto/model/removal/gone_notice.h"
#include "storage/removal/due_list.h"
#include "storage/removal/expired.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static struct log_fixture fixture;
static struct expired expired;
static uint64_t start_ms;
static uint64_t sweep_ms;

static void setup(uint64_t seed)
{
    fixture_init(&fixture, seed);
    fixture_open(&fixture);
    start_ms = fixture.now_ms;
    sweep_ms = 1;
}

static void teardown(void)
{
    expired_clear(&expired);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

static void sweep_all(void)
{
    for (unsigned steps = 0; store_step_sweep(fixture.store, sweep_ms); steps++) {
        ck_assert_uint_lt(steps, 100000);
    }
}

static struct store_status status_now(void)
{
    struct store_status status;
    store_status(fixture.store, &status);
    return status;
}

static struct event_id submit(enum append_kind kind, struct buffer *events, unsigned count)
{
    const struct append_run run = {.length = (uint32_t)events->length, .count = (uint16_t)count};
    struct append append = {.kind = kind,
                            .bytes = buffer_bytes(events),
                            .runs = &run,
                            .runs_count = 1,
                            .events = count,
                            .has_ttl = kind == APPEND_PRODUCE};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    buffer_deinit(events);
    return (struct event_id){.counter = append.first, .actor = append.actor};
}

static void add_event(struct buffer *events, const char *name, uint64_t ttl_ms)
{
    struct buffer attributes = {0};
    ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, ttl_ms), 0);
    ck_assert_int_eq(
        event_append(events, bytes_of_text(name), bytes_of_text("x"), buffer_bytes(&attributes)),
        0);
    buffer_deinit(&attributes);
}

static struct event_id produce(const char *name, uint64_t ttl_ms)
{
    struct buffer events = {0};
    add_event(&events, name, ttl_ms);
    return submit(APPEND_PRODUCE, &events, 1);
}

static void find_expired(uint64_t after_ms)
{
    struct read read;
    expired_clear(&expired);
    expired.last = (struct due_entry){0};
    read_init(&read, READ_EXPIRED);
    read.expired.results = &expired;
    read.expired.time_ms = start_ms + after_ms;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    while (!read.done) {
        fixture_read(&fixture, &read);
        ck_assert_int_eq(read.result, 0);
    }
    read_deinit(&read);
}

static void write_removal(const struct removal *removal)
{
    struct buffer data = {0};
    struct buffer events = {0};
    ck_assert_int_eq(removal_encode(removal, &data), 0);
    ck_assert_int_eq(
        event_append_plain(&events, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data)), 0);
    submit(APPEND_SYSTEM, &events, 1);
    buffer_deinit(&data);
}

static void expire(uint64_t after_ms)
{
    find_expired(after_ms);
    for (uint32_t i = 0; i < expired.count; i++) {
        write_removal(&expired.folders[i].removal);
        if (expired.folders[i].summary.due_ms != 0) {
            write_removal(&expired.folders[i].summary);
        }
    }
}

static size_t entries_count(void)
{
    static struct due_entry entries[1000];
    size_t count;
    ck_assert_int_eq(
        due_list_read(fixture.log, DUE_TTL, (struct due_entry){0}, 1000, entries, &count), 0);
    return count;
}

START_TEST(exactly_the_due_events_go)
{
    enum { CHUNKS = 400, EVENTS = 3, TIMES = 8 };
    unsigned counts[TIMES] = {0}; // by TTL; 0: none
    unsigned left = CHUNKS * EVENTS;
    setup(test_seed());
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct buffer events = {0};
        for (unsigned j = 0; j < EVENTS; j++) {
            uint64_t ttl_ms = random_below(&fixture.random, TIMES);
            add_event(&events, random_below(&fixture.random, 2) ? "/a/1" : "/b/c/2", ttl_ms);
            counts[ttl_ms]++;
        }
        submit(APPEND_PRODUCE, &events, EVENTS);
    }
    for (unsigned time = 1; time < TIMES; time++) {
        expire(time);
        ck_assert_uint_eq(expired.count, 2);
        for (unsigned i = 0; i < time && time % 2 == 0; i++) {
            store_step_sweep(fixture.store, sweep_ms);
        }
        fixture_abandon(&fixture);
        fixture_open(&fixture);
        store_port_refresh(fixture.port);
        sweep_all();
        left -= counts[time];
        ck_assert_uint_eq(status_now().user_events, left);
    }
    ck_assert_uint_eq(entries_count(), 0);
    teardown();
}
END_TEST

// All chunks have the same timestamp, so many of them are due before they arrive, as a peer's can
// be.
START_TEST(a_resumed_walk_leaves_nothing_for_a_whole_one)
{
    enum { TIMES = 40 };
    uint64_t resume_ms = 0;
    setup(test_seed());
    for (uint64_t time = 1; time < TIMES; time++) {
        for (uint64_t i = random_below(&fixture.random, 3); i > 0; i--) {
            struct buffer events = {0};
            add_event(&events, "/a/1", 1 + random_below(&fixture.random, time));
            add_event(&events, "/a/2", random_below(&fixture.random, time + 5));
            submit(APPEND_PRODUCE, &events, 2);
        }
        expired.from_ms = resume_ms;
        expired.horizon_ms = start_ms + TIMES;
        expire(time);
        resume_ms = expired.resume_ms;
        expired.from_ms = 0;
        find_expired(time);
        ck_assert_uint_eq(expired.count, 0);
        if (random_below(&fixture.random, 4) == 0) {
            store_step_sweep(fixture.store, sweep_ms);
        }
    }
    teardown();
}
END_TEST

START_TEST(a_removal_ends_at_its_newest_event_and_leaves_other_folders_listed)
{
    struct buffer events = {0};
    setup(1);
    add_event(&events, "/a/1", 10);
    add_event(&events, "/b/1", 10);
    struct event_id first = submit(APPEND_PRODUCE, &events, 2);
    produce("/a/1", 20);
    find_expired(9);
    ck_assert_uint_eq(expired.count, 0);
    find_expired(10);
    const struct removal *removal = &expired.folders[0].removal;
    ck_assert(bytes_equal(removal->names.text, bytes_of_text("/a/**")));
    ck_assert_uint_eq(version_vector_get(&removal->position.vector, first.actor), first.counter);
    write_removal(removal);
    sweep_all();
    find_expired(10);
    ck_assert_uint_eq(expired.count, 1);
    ck_assert(bytes_equal(expired.folders[0].removal.names.text, bytes_of_text("/b/**")));
    teardown();
}
END_TEST

START_TEST(another_removal_takes_the_entry_with_the_event)
{
    setup(1);
    ck_assert_uint_eq(store_next_due_ms(fixture.store), UINT64_MAX);
    produce("/a/1", 1000);
    ck_assert_uint_eq(store_next_due_ms(fixture.store), start_ms + 1000);
    fixture_remove_held(&fixture, "/a/1");
    sweep_all();
    find_expired(1000);
    ck_assert_uint_eq(store_next_due_ms(fixture.store), UINT64_MAX);
    teardown();
}
END_TEST

START_TEST(the_events_of_a_damaged_chunk_expire_after_its_repair)
{
    uint8_t key[EVENT_ID_KEY_LENGTH] = {0};
    struct bytes damaged = bytes_of(key, sizeof key);
    setup(1);
    event_id_encode_key(produce("/a/1", 10), key);
    produce("/a/2", 10);
    ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS, damaged, 700), 0);
    expire(10);
    ck_assert(expired.has_damage);
    sweep_all();
    ck_assert_uint_eq(status_now().user_events, 1);
    ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS, damaged, 700), 0);
    sweep_ms += 60000;
    expire(11);
    sweep_all();
    ck_assert_uint_eq(status_now().user_events, 0);
    ck_assert_uint_eq(entries_count(), 0);
    teardown();
}
END_TEST

// Returns the flags of the notice that a reader of this name gets after the counter, or 0.
static uint32_t notice_for(const char *name, uint64_t lower, struct accounted *accounted)
{
    struct read read;
    read_init(&read, READ_CANONICAL);
    read.filter = fixture_filter(name);
    read.view.mode = VIEW_REPORTS_ONLY;
    ck_assert_int_eq(version_vector_set(&read.lower, 1, lower), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    if (accounted) {
        ck_assert_int_eq(accounted_copy(&read.view.accounted, accounted), 0);
    }
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    if (accounted) {
        ck_assert_int_eq(accounted_copy(accounted, &read.view.accounted), 0);
    }
    uint32_t flags = read.gone.flags;
    read_deinit(&read);
    return flags;
}

static void check_only_losers_are_told(struct event_id lost)
{
    ck_assert_uint_eq(notice_for("/s/a", 0, NULL), 0);
    ck_assert_uint_eq(notice_for("/s/b", lost.counter - 1, NULL), GONE_PARTLY);
    ck_assert_uint_eq(notice_for("/s/[a-b]", 0, NULL), GONE_PARTLY);
    ck_assert_uint_eq(notice_for("/s/b", lost.counter, NULL), 0);
}

START_TEST(only_the_readers_of_an_expired_event_are_told)
{
    setup(1);
    produce("/s/a", 0);
    struct event_id lost = produce("/s/b", 1);
    produce("/s/b", 0);
    expire(1);
    check_only_losers_are_told(lost);
    sweep_all();
    check_only_losers_are_told(lost);
    for (unsigned i = 2; i < 40; i++) { // so many that the search goes by name
        produce("/s/c", 1);
        expire(i);
        sweep_all();
    }
    check_only_losers_are_told(lost);
    fixture_close(&fixture);
    fixture_open(&fixture);
    check_only_losers_are_told(lost);
    teardown();
}
END_TEST

START_TEST(a_summary_replaces_old_lists_and_spares_a_reader_that_has_seen_them)
{
    struct accounted accounted = {0};
    struct event_id last = {0};
    fixture_init(&fixture, 1);
    fixture.config.list_bytes_max = 4000;
    fixture_open(&fixture);
    start_ms = fixture.now_ms;
    sweep_ms = 1;
    expired.actor = 1;
    for (unsigned i = 1; i <= 200; i++) {
        last = produce("/s/b", 1);
        expire(i);
        sweep_all();
        ck_assert_uint_eq(notice_for("/s/a", 0, &accounted), 0);
        ck_assert_uint_le(status_now().events, 16);
    }
    ck_assert_uint_eq(notice_for("/s/a", 0, NULL), GONE_PARTLY | GONE_MAYBE);
    ck_assert_uint_eq(notice_for("/s/a", last.counter - 6, NULL), 0);
    ck_assert_uint_eq(notice_for("/s/b", last.counter - 1, NULL), GONE_PARTLY);
    accounted_deinit(&accounted);
    expired.actor = 0;
    teardown();
}
END_TEST

START_TEST(a_list_that_is_too_long_gives_way_to_a_position)
{
    char name[NAMESPACE_BYTES_MAX];
    setup(1);
    for (unsigned i = 0; i < 600; i++) {
        (void)snprintf(name, sizeof name, "/s/%0200u/%0200u/%0200u/%0200u/%0200u", i, i, i, i, i);
        produce(name, 1);
    }
    expired.splits = EXPIRED_SPLITS_MAX;
    expire(1);
    expired.splits = 0;
    ck_assert(!removal_has_list(&expired.folders[0].removal));
    sweep_all();
    ck_assert_uint_eq(status_now().user_events, 0);
    ck_assert_uint_eq(notice_for("/s/a", 0, NULL), GONE_PARTLY | GONE_MAYBE);
    teardown();
}
END_TEST

START_TEST(a_start_after_a_lost_write_ahead_log_lists_the_chunks_again)
{
    setup(1);
    struct due_entry entry = {.time_ms = start_ms + 10, .chunk = produce("/a/1", 10)};
    struct disk_batch *batch = disk_batch_new(fixture.log);
    due_list_delete(batch, DUE_TTL, entry);
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
    ck_assert_uint_eq(entries_count(), 0);
    fixture_abandon(&fixture);
    fixture.config.has_lost_log = true;
    fixture_open(&fixture);
    ck_assert_uint_eq(store_next_due_ms(fixture.store), entry.time_ms);
    teardown();
}
END_TEST

static const struct disk_ops *memory_ops;
static unsigned list_tables_compacted;

static int count_list_tables(struct disk *disk, struct disk_compaction *compaction, unsigned family,
                             struct bytes first, struct bytes last, struct buffer *end_out,
                             struct reason *reason)
{
    const size_t length = strlen(META_DUE);
    list_tables_compacted +=
        family == LOG_META && first.length > length && memcmp(first.data, META_DUE, length) == 0;
    return memory_ops->compact(disk, compaction, family, first, last, end_out, reason);
}

START_TEST(a_small_erasure_does_not_rewrite_the_list)
{
    setup(1);
    for (unsigned i = 0; i < 1000; i++) {
        struct buffer events = {0};
        add_event(&events, i == 0 ? "/secret" : "/sessions", 1000);
        (void)submit(APPEND_PRODUCE, &events, 1);
    }
    memory_ops = fixture.log->ops;
    struct disk_ops counting_ops = *memory_ops;
    counting_ops.compact = count_list_tables;
    fixture.log->ops = &counting_ops;
    fixture_remove_held(&fixture, "/secret");
    sweep_all();
    sweep_ms += 60000; // the sweep is at rest
    uint64_t ticket = store_request_erasure(fixture.store, 1);
    sweep_all();
    struct reason reason;
    ck_assert_int_eq(store_erasure_result(fixture.store, ticket, &reason), 0);
    ck_assert_uint_eq(list_tables_compacted, 0);
    teardown();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ttl_list");
    suite_add(suite, exactly_the_due_events_go);
    suite_add(suite, a_resumed_walk_leaves_nothing_for_a_whole_one);
    suite_add(suite, a_removal_ends_at_its_newest_event_and_leaves_other_folders_listed);
    suite_add(suite, another_removal_takes_the_entry_with_the_event);
    suite_add(suite, the_events_of_a_damaged_chunk_expire_after_its_repair);
    suite_add(suite, only_the_readers_of_an_expired_event_are_told);
    suite_add(suite, a_summary_replaces_old_lists_and_spares_a_reader_that_has_seen_them);
    suite_add(suite, a_list_that_is_too_long_gives_way_to_a_position);
    suite_add(suite, a_start_after_a_lost_write_ahead_log_lists_the_chunks_again);
    suite_add(suite, a_small_erasure_does_not_rewrite_the_list);
    return check_main(suite);
}
