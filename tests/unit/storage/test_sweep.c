// The sweep against the fixture's model. Readers hide unswept events, so the checks read the disk.
#include <dirent.h>
#include <glob.h>

#include "proto/base/limits.h"
#include "proto/model/cluster/cut_record.h"
#include "proto/model/cluster/spare_record.h"
#include "proto/model/events/thin_chunk.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/row_lookup.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/disk/disk_fixture.h"
#include "tests/unit/storage/log_fixture.h"

#define MINUTE_MS ((uint64_t)60 * 1000)
#define SECRET "7f3Kq9ZxW2mVb8LcT5yHn1RdJ6gUe4Pa"

static struct log_fixture fixture;
static uint64_t sweep_ms;

static void setup(uint64_t seed)
{
    fixture_init(&fixture, seed);
    fixture.config.index_bytes_max = 256 * KIB;
    disk_medium_keep_garbage(fixture.log_medium);
    fixture_open(&fixture);
    sweep_ms = 1;
}

static void teardown(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

static unsigned draw(uint64_t bound)
{
    return (unsigned)random_below(&fixture.random, bound);
}

static unsigned sweep_all(void)
{
    unsigned steps = 0;
    while (store_step_sweep(fixture.store, sweep_ms)) {
        ck_assert_uint_lt(++steps, 100000);
    }
    return steps;
}

static void crash_and_open(void)
{
    fixture_abandon(&fixture);
    disk_medium_crash(fixture.log_medium, draw(disk_medium_unsynced(fixture.log_medium) + 1));
    disk_medium_crash(fixture.index_medium, draw(disk_medium_unsynced(fixture.index_medium) + 1));
    fixture_open(&fixture);
    store_port_refresh(fixture.port);
}

static struct store_status status_now(void)
{
    struct store_status status;
    store_status(fixture.store, &status);
    return status;
}

static void append_event(enum append_kind kind, const char *name, struct bytes data)
{
    struct buffer bytes = {0};
    ck_assert_int_eq(event_append(&bytes, bytes_of_text(name), data, (struct bytes){0}), 0);
    const struct append_run run = {.length = (uint32_t)bytes.length, .count = 1};
    struct append append = {
        .kind = kind, .bytes = buffer_bytes(&bytes), .runs = &run, .runs_count = 1, .events = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    buffer_deinit(&bytes);
}

// --- The disk ------------------------------------------------------------------------------------

struct census {
    struct totals totals;
    uint64_t user_events;
    uint64_t stubs;
    uint64_t system_chunks;
    uint64_t unmerged; // empty ranges that could join the one before them
};

static uint64_t count_keys(unsigned family, const char *prefix)
{
    struct disk_iterator *keys;
    uint64_t count = 0;
    ck_assert_int_eq(disk_iterator_open(fixture.log, family, DISK_READ_SCAN, &keys), 0);
    for (disk_iterator_seek(keys, bytes_of_text(prefix));
         disk_iterator_is_valid(keys) &&
         strncmp((const char *)disk_iterator_key(keys).data, prefix, strlen(prefix)) == 0;
         disk_iterator_next(keys)) {
        count++;
    }
    disk_iterator_close(keys);
    return count;
}

static void count_strand(struct disk_iterator *strands, const struct strand_end *end,
                         struct census *census)
{
    struct empty_range before = {0};
    bool was_empty = false;
    struct chunk_place place;
    struct buffer chunk = {0};
    while (strand_find_from(strands, end->actor, before.last + 1, &place) == 0) {
        struct chunk_header header;
        struct reason reason;
        buffer_clear(&chunk);
        ck_assert(chunk_load(fixture.store, end->actor, place.first, &chunk, &header, &reason) ==
                  0);
        struct empty_range range = empty_range_of(&header, buffer_bytes(&chunk));
        ck_assert(range.prev == before.last && hash128_equal(&range.prev_hash, &before.hash));
        ck_assert(range.last == place.record.last && header.gone == place.record.gone);
        bool is_system = header.flags & CHUNK_HAS_SYSTEM;
        census->totals.chunks++;
        census->totals.events += chunk_events(&header);
        census->totals.bytes += header.plain_length;
        census->user_events += is_system ? 0 : chunk_events(&header);
        census->system_chunks += is_system;
        census->stubs += (unsigned)__builtin_popcountll(header.stubs);
        census->unmerged +=
            was_empty && chunk_is_empty(&header) && empty_range_may_join(&before, &range);
        was_empty = chunk_is_empty(&header);
        before = range;
    }
    ck_assert(before.last == end->last && hash128_equal(&before.hash, &end->hash));
    buffer_deinit(&chunk);
}

// Also checks the chains, that the families agree, and the status.
static struct census count_disk(void)
{
    struct census census = {0};
    struct disk_iterator *strands;
    uint32_t count;
    const struct strand_end *ends = store_port_ends(fixture.port, &count);
    ck_assert_int_eq(disk_iterator_open(fixture.log, LOG_STRANDS, DISK_READ_POINT, &strands), 0);
    for (uint32_t i = 0; i < count; i++) {
        count_strand(strands, &ends[i], &census);
    }
    disk_iterator_close(strands);
    ck_assert_uint_eq(count_keys(LOG_CHUNKS, ""), census.totals.chunks);
    ck_assert_uint_eq(count_keys(LOG_ARRIVALS, ""), census.totals.chunks);
    ck_assert_uint_eq(count_keys(LOG_META, META_SYSTEM) + count_keys(LOG_META, META_REMOVAL_CHUNKS),
                      census.system_chunks);
    ck_assert_uint_eq(status_now().events, census.totals.events);
    ck_assert_uint_eq(status_now().bytes, census.totals.bytes);
    ck_assert_uint_eq(status_now().chunks, census.totals.chunks);
    return census;
}

static void expect_model(void)
{
    fixture_sort(&fixture);
    ck_assert_int_eq(fixture_read_matching(&fixture, "**"), 0);
}

static void expect_swept(void)
{
    struct census census = count_disk();
    uint64_t kept = 0;
    for (size_t i = 0; i < fixture.events_count; i++) {
        kept += fixture.events[i].name[1] != '$';
    }
    ck_assert_uint_eq(census.user_events, kept);
    ck_assert_uint_eq(census.unmerged, 0);
    ck_assert_uint_eq(status_now().removals_waiting, 0);
    expect_model();
}

// --- Removals ------------------------------------------------------------------------------------

static void remove_randomly(void)
{
    char name[48];
    struct removal removal = {0};
    const struct version_vector *held = store_port_vector(fixture.port);
    unsigned kind = draw(4);
    snprintf(name, sizeof name,
             kind < 2    ? "/kind%u/name%u"
             : kind == 2 ? "/kind%u/*"
                         : "**",
             draw(3), draw(fixture.names_count));
    removal.names = (struct filter_entry){.text = bytes_of_text(name), .is_exact = kind < 2};
    for (uint32_t i = 0; i < held->count; i++) {
        uint64_t last = 1 + draw(held->entries[i].counter + 100); // some have not arrived yet
        uint64_t first = draw(2) ? 1 : 1 + draw(last);
        ck_assert_int_eq(position_add(&removal.position, held->entries[i].actor, first, last), 0);
    }
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
}

START_TEST(takes_exactly_the_removed_events_whenever_it_crashes)
{
    setup(test_seed() * 100 + (unsigned)_i);
    fixture.names_count = 2;
    fixture_produce(&fixture, 1);
    for (unsigned round = 0; round < test_rounds(150); round++) {
        unsigned action = draw(10);
        if (action < 2) {
            fixture_produce(&fixture, 1 + draw(200));
        } else if (action < 5) {
            fixture_replicate(&fixture, draw(FIXTURE_PEERS), 1 + draw(5));
        } else if (action < 7) {
            remove_randomly();
        } else if (action == 7) {
            fixture_index(&fixture);
        } else if (action == 8 && draw(3) == 0) {
            crash_and_open();
        }
        sweep_ms += draw(3000);
        for (unsigned steps = draw(6); steps > 0; steps--) {
            (void)store_step_sweep(fixture.store, sweep_ms);
        }
        if (round % 30 == 29) {
            expect_model();
            sweep_all();
            expect_swept();
        }
    }
    fixture_remove_held(&fixture, "**");
    sweep_all();
    expect_swept();
    teardown();
}
END_TEST

START_TEST(does_nothing_in_a_log_without_removals)
{
    setup(1);
    fixture_produce(&fixture, 100);
    store_set_keeper_time(fixture.store, 1);
    ck_assert_uint_eq(sweep_all(), 0);
    teardown();
}
END_TEST

// Two names go through the index, a hundred in two groups, and all of them in one scan.
START_TEST(sweeps_few_names_and_many)
{
    static const unsigned COUNTS[] = {2, 100, 200};
    setup(1);
    fixture.names_count = 80;
    for (unsigned i = 0; i < 1000; i++) {
        fixture_produce(&fixture, 3);
    }
    fixture_index(&fixture);
    fixture_produce(&fixture, 500);
    for (unsigned i = 0; i < COUNTS[_i]; i++) {
        char name[48];
        snprintf(name, sizeof name, "/kind%u/name%u", i % 3, i / 3);
        fixture_remove_held(&fixture, name);
    }
    ck_assert_uint_eq(status_now().removals_waiting, COUNTS[_i]);
    sweep_all();
    expect_swept();
    ck_assert_uint_eq(count_keys(LOG_META, "pending/"), 0);
    teardown();
}
END_TEST

START_TEST(a_later_removal_begins_after_the_settled_one_and_replaces_it)
{
    setup(1);
    for (unsigned i = 0; i < 2000; i++) {
        fixture_produce(&fixture, 4);
    }
    fixture_remove_held(&fixture, "/kind0/*");
    unsigned first_steps = sweep_all();
    for (unsigned i = 0; i < 3; i++) {
        fixture_produce(&fixture, 10);
        fixture_remove_held(&fixture, "/kind0/*");
    }
    ck_assert_uint_lt(sweep_all(), first_steps / 2);
    expect_swept();
    ck_assert_uint_eq(count_keys(LOG_META, "removal/"), 1);
    ck_assert_uint_eq(count_disk().system_chunks, 1);
    teardown();
}
END_TEST

START_TEST(a_damaged_chunk_keeps_the_removal_pending_but_not_the_other_chunks)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct reason reason;
    setup(1);
    fixture_produce(&fixture, 10);
    event_id_encode_key((struct event_id){.counter = fixture_produce(&fixture, 10), .actor = 1},
                        key);
    fixture_produce(&fixture, 500);
    fixture_remove_held(&fixture, "**");
    ck_assert_int_eq(
        disk_medium_flip(fixture.log_medium, LOG_CHUNKS, bytes_of(key, sizeof key), 700), 0);
    store_request_erasure(fixture.store, 1);
    sweep_all();
    ck_assert_uint_eq(status_now().events, 10 + 1);
    ck_assert_uint_eq(status_now().removals_waiting, 1);
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), ERR_CORRUPT);

    ck_assert_int_eq(
        disk_medium_flip(fixture.log_medium, LOG_CHUNKS, bytes_of(key, sizeof key), 700), 0);
    sweep_ms += MINUTE_MS;
    sweep_all();
    expect_swept();
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), 0);
    teardown();
}
END_TEST

START_TEST(a_failed_read_only_delays_it)
{
    for (uint64_t nth = 1; nth < 60; nth++) {
        setup(1);
        fixture_produce(&fixture, 200);
        fixture_remove_held(&fixture, "/kind0/*");
        fixture_remove_held(&fixture, "**");
        disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, nth, false);
        sweep_all();
        disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, 0, false);
        sweep_all();
        expect_swept();
        teardown();
    }
}
END_TEST

// --- Checkpoints ---------------------------------------------------------------------------------

static void append_checkpoint(const char *name, uint64_t generation)
{
    struct buffer position = {0};
    struct buffer data = {0};
    ck_assert_int_eq(position_encode(&(struct position){0}, &position), 0);
    struct subscription_event event = {.kind = SUBSCRIPTION_CHECKPOINT,
                                       .generation = {.counter = generation, .actor = 1},
                                       .position = buffer_bytes(&position)};
    ck_assert_int_eq(subscription_event_encode(&event, &data), 0);
    append_event(APPEND_SYSTEM, name, buffer_bytes(&data));
    buffer_deinit(&position);
    buffer_deinit(&data);
}

static int add_counter(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    *(uint64_t *)context += id.counter;
    return 0;
}

START_TEST(only_the_last_checkpoint_of_each_generation_stays)
{
    uint64_t sum = 0;
    setup(1);
    for (unsigned i = 0; i < 100; i++) {
        append_checkpoint(SUBSCRIPTIONS_NAMESPACE "a", 1);
        append_checkpoint(SUBSCRIPTIONS_NAMESPACE "a", 2);
        append_checkpoint(SUBSCRIPTIONS_NAMESPACE "b", 1);
    }
    uint64_t last = fixture_remove_held(&fixture, "/other") - 1;
    sweep_all();
    ck_assert_int_eq(store_system_events(fixture.store, SUBSCRIPTIONS_NAMESPACE, add_counter, &sum),
                     0);
    ck_assert_uint_eq(sum, last + last - 1 + last - 2);
    ck_assert_uint_eq(count_disk().totals.chunks, 1 + 3 + 1);
    // A rescue would cut the spared checkpoints off, so the last one before them stays too.
    uint8_t id[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){last + 1, fixture.config.actor}, id);
    const struct append_record spare = {bytes_of_text(SPARE_RECORD_KEY), bytes_of(id, sizeof id)};
    struct append append = {.kind = APPEND_RECORDS, .records = &spare, .records_count = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    for (unsigned i = 0; i < 100; i++) {
        append_checkpoint(SUBSCRIPTIONS_NAMESPACE "b", 1);
    }
    uint64_t missing = -sum - (fixture_remove_held(&fixture, "/another") - 1);
    sweep_all();
    ck_assert(!store_system_events(fixture.store, SUBSCRIPTIONS_NAMESPACE, add_counter, &missing));
    ck_assert_uint_eq(missing, 0);
    teardown();
}
END_TEST

// --- Stubs ---------------------------------------------------------------------------------------

static struct chunk_header series;

// Appends a request of one numbered event of /n, in a chunk of its own.
static void append_numbered(uint64_t number, enum producer_kind kind)
{
    struct buffer body = {0};
    struct buffer chunk = {0};
    const struct event event = {.name = bytes_of_text("/n"), .data = bytes_of_text(SECRET)};
    const struct event_origin origin = {.kind = kind,
                                        .producer = bytes_of_text("sixteen bytes ok"),
                                        .sequence = kind == PRODUCER_NAMED ? number : 0,
                                        .count = 1};
    series = number == 1 ? (struct chunk_header){.actor = SERIES_ACTOR_MIN, .count = 1} : series;
    series.first = series.prev + 1;
    series.timestamp_ms = fixture.now_ms;
    ck_assert_int_eq(event_append_numbered(&body, &event, &(struct event_number){number, 1},
                                           kind == PRODUCER_NONE ? NULL : &origin),
                     0);
    ck_assert_int_eq(chunk_append(&chunk, &series, buffer_bytes(&body), NULL), 0);
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    series.prev = series.first;
    series.prev_hash = chunk_hash(chunk.data);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
}

static uint64_t stubs_after(uint64_t passed_ms)
{
    struct row_lookup lookup = {.kind = ROW_VERSION, .name = bytes_of_text("/n")};
    struct read read;
    read_init(&read, READ_ROWS);
    read.rows.lookups = &lookup;
    read.rows.lookups_count = 1;
    read.rows.ordinal_min = store_port_ordinal(fixture.port);
    fixture_read(&fixture, &read);
    read_deinit(&read);
    ck_assert_uint_eq(lookup.row.number, series.prev);
    store_set_keeper_time(fixture.store, passed_ms > 0 ? fixture.now_ms + passed_ms : 0);
    sweep_all();
    ck_assert_uint_eq(count_disk().user_events, 0);
    return count_disk().stubs;
}

static bool is_remembered(enum producer_kind kind)
{
    struct row_lookup lookup = {ROW_PRODUCER, bytes_of_text("/n"), .producer_kind = kind,
                                .producer = bytes_of_text("sixteen bytes ok")};
    struct read read;
    read_init(&read, READ_ROWS);
    read.rows.lookups = &lookup;
    read.rows.lookups_count = 1;
    fixture_read(&fixture, &read);
    read_deinit(&read);
    return lookup.is_found;
}

START_TEST(stubs_stay_as_long_as_their_rules_say)
{
    const uint64_t week_ms = MINUTE_MS * 60 * 24 * 7;
    setup(1);
    append_numbered(1, PRODUCER_NONE);
    append_numbered(2, PRODUCER_KEY);
    append_numbered(3, PRODUCER_NAMED);
    append_numbered(4, PRODUCER_NAMED);
    append_numbered(5, PRODUCER_NONE);
    fixture_remove_held(&fixture, "/n");
    ck_assert_uint_eq(stubs_after(0), 5);
    ck_assert_uint_eq(stubs_after(10 * MINUTE_MS - 1), 4);
    store_hold_stubs(fixture.store);
    ck_assert_uint_eq(stubs_after(10 * MINUTE_MS), 4);
    ck_assert(is_remembered(PRODUCER_KEY));
    store_release_stubs(fixture.store);
    ck_assert_uint_eq(stubs_after(10 * MINUTE_MS), 2);
    ck_assert_uint_eq(stubs_after(week_ms - 1), 2);
    ck_assert(!is_remembered(PRODUCER_KEY) && is_remembered(PRODUCER_NAMED));
    ck_assert_uint_eq(stubs_after(week_ms), 1);
    ck_assert(!is_remembered(PRODUCER_NAMED));

    append_numbered(6, PRODUCER_NONE);
    fixture_remove_held(&fixture, "/n");
    ck_assert_uint_eq(stubs_after(week_ms), 1);
    ck_assert_uint_eq(count_disk().unmerged, 0);
    ck_assert_uint_eq(count_keys(LOG_META, "due/"), 0);
    fixture_close(&fixture);
    disk_medium_free(fixture.index_medium);
    fixture.index_medium = disk_medium_new();
    fixture_open(&fixture);
    store_port_refresh(fixture.port);
    ck_assert_uint_eq(stubs_after(week_ms), 1);
    teardown();
}
END_TEST

// --- Erasure and space ---------------------------------------------------------------------------

static bool has_secret(void *context, unsigned family, struct bytes value)
{
    return memmem(value.data, value.length, SECRET, strlen(SECRET)) != NULL;
}

static bool medium_has_secret(void)
{
    return disk_medium_search(fixture.log_medium, has_secret, NULL);
}

static void erase_secrets(void)
{
    struct removal removal = {.names = {.text = bytes_of_text("/secret"), .is_exact = true},
                              .is_erasure = true};
    ck_assert_int_eq(position_cover(&removal.position, store_port_vector(fixture.port)), 0);
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
}

static void produce_with_secrets(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        fixture_produce(&fixture, 1000);
        append_event(APPEND_PRODUCE, "/secret", bytes_of_text(SECRET));
    }
}

START_TEST(erases_within_the_hour_after_a_crash_at_any_step)
{
    for (unsigned steps = 0, done = 0; done == steps; steps++) {
        setup(steps);
        produce_with_secrets(5);
        erase_secrets();
        for (done = 0; done <= steps && store_step_sweep(fixture.store, sweep_ms); done++) {
            sweep_ms += 5 * MINUTE_MS;
        }
        crash_and_open();
        sweep_all();
        sweep_ms += 59 * MINUTE_MS;
        sweep_all();
        ck_assert(!medium_has_secret());
        ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
        expect_swept();
        teardown();
    }
}
END_TEST

START_TEST(later_removals_do_not_restart_an_erasure_that_waits_for_an_iterator)
{
    struct disk_iterator *reader;
    struct reason reason;
    setup(1);
    produce_with_secrets(1);
    erase_secrets();
    ck_assert_int_eq(disk_iterator_open(fixture.log, LOG_CHUNKS, DISK_READ_SCAN, &reader), 0);
    store_request_erasure(fixture.store, 1);
    for (unsigned i = 0; i < 5; i++, sweep_ms += MINUTE_MS / 4) {
        for (unsigned j = 0; j < 200; j++) { // enough for a compaction that frees space
            append_event(APPEND_PRODUCE, "/secret", bytes_of_text(SECRET));
        }
        erase_secrets();
        sweep_all();
    }
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), ERR_IO);
    disk_iterator_close(reader);
    sweep_all();
    uint64_t later = store_request_erasure(fixture.store, 1); // only this request needs a new job
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), 0);
    ck_assert_int_eq(store_erasure_result(fixture.store, later, &reason), STORE_ERASING);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(fixture.store, later, &reason), 0);
    teardown();
}
END_TEST

// Such events live on under new ids, or at a peer, so a later erasure means them too.
START_TEST(erases_the_chunks_that_a_start_has_cut_off)
{
    uint8_t key[CUT_RECORD_KEY_BYTES] = CUT_RECORD_KEY;
    uint8_t counter[CUT_RECORD_VALUE_BYTES];
    struct append_record record = {bytes_of(key, sizeof key), bytes_of(counter, sizeof counter)};
    struct append append = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    setup(1);
    uint16_t actor = fixture.store->config.actor;
    fixture_produce(&fixture, 10);
    store_be16(key + sizeof key - 2, actor);
    store_be64(counter, version_vector_get(store_port_vector(fixture.port), actor));
    append_event(APPEND_PRODUCE, "/secret", bytes_of_text(SECRET));
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    crash_and_open();
    ck_assert(medium_has_secret());

    erase_secrets();
    sweep_all();
    sweep_ms += 59 * MINUTE_MS;
    sweep_all();
    ck_assert(!medium_has_secret());
    teardown();
}
END_TEST

START_TEST(a_requested_erasure_reports_failures_and_waits_for_iterators)
{
    struct disk_iterator *reader;
    struct reason reason;
    setup(1);
    produce_with_secrets(5);
    erase_secrets();
    ck_assert_int_eq(disk_iterator_open(fixture.log, LOG_CHUNKS, DISK_READ_SCAN, &reader), 0);
    sweep_all();
    ck_assert(medium_has_secret() && status_now().uncompacted_bytes > 0);
    disk_medium_fail(fixture.log_medium, DISK_FAULT_COMPACT, 1, false);
    store_request_erasure(fixture.store, 1);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), ERR_IO);
    store_request_erasure(fixture.store, 1);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), STORE_ERASING);
    disk_iterator_close(reader);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), 0);
    ck_assert(!medium_has_secret());
    teardown();
}
END_TEST

static void open_rocksdb(const char *path)
{
    struct reason reason;
    struct disk_rocksdb_config config = disk_fixture_config(DISK_KIND_LOG, path);
    config.table_bytes = 64 * KIB;
    config.level_bytes = 256 * KIB;
    config.write_buffer_bytes = 256 * KIB;
    ck_assert_int_eq(disk_rocksdb_open(&config, &fixture.log, &reason), 0);
    fixture_open(&fixture);
}

static void setup_rocksdb(struct disk_fixture *disk)
{
    disk_fixture_init(disk, DISK_KIND_LOG);
    disk_fixture_close(disk);
    fixture_init(&fixture, 1);
    open_rocksdb(disk->path);
    sweep_ms = 1;
}

static bool files_have_secret(const char *path)
{
    static uint8_t content[8 * MIB];
    DIR *directory = opendir(path);
    bool is_found = false;
    ck_assert_ptr_nonnull(directory);
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        char name[PATH_MAX];
        snprintf(name, sizeof name, "%s/%s", path, entry->d_name);
        FILE *file = fopen(name, "re");
        if (file) {
            size_t length = fread(content, 1, sizeof content, file);
            ck_assert_uint_lt(length, sizeof content);
            is_found |= has_secret(NULL, 0, bytes_of(content, length));
            fclose(file);
        }
    }
    closedir(directory);
    return is_found;
}

// RocksDB deletes files in a thread of its own.
static void erase_now(void)
{
    struct reason reason = {0};
    uint64_t serial = store_port_gone_serial(fixture.port);
    int result;
    uint64_t ticket = store_request_erasure(fixture.store, serial);
    sweep_all();
    while ((result = store_erasure_result(fixture.store, ticket, &reason)) == STORE_ERASING) {
        store_wait_sweep(fixture.store, 10);
        sweep_all();
    }
    ck_assert_msg(result == 0, "%s", reason.text);
}

START_TEST(no_file_of_rocksdb_has_the_bytes_after_an_erasure)
{
    struct disk_fixture disk;
    setup_rocksdb(&disk);
    for (unsigned count = 1; count <= 64; count *= 8) {
        produce_with_secrets(count);
        erase_secrets();
        sweep_all();
        ck_assert(files_have_secret(disk.path));
        erase_now();
        ck_assert(!files_have_secret(disk.path));
    }
    expect_swept();
    teardown();
    disk_fixture_deinit(&disk);
}
END_TEST

START_TEST(rocksdb_returns_the_space_only_when_that_pays)
{
    struct disk_fixture disk;
    setup_rocksdb(&disk);
    produce_with_secrets(100);
    ck_assert_int_eq(disk_flush(fixture.log), 0);
    const char *const names[] = {"/secret", "/kind0/*", "**"};
    uint64_t before = disk_table_bytes(fixture.log);
    for (unsigned i = 0; i < 3; i++) {
        fixture_remove_held(&fixture, names[i]);
        sweep_all();
        sweep_ms += MINUTE_MS;
        sweep_all();
        ck_assert((status_now().uncompacted_bytes > 0) == (i == 0));
        ck_assert(i == 0 || disk_table_bytes(fixture.log) < before);
    }
    ck_assert_uint_lt(disk_table_bytes(fixture.log), before / 50);
    expect_swept();
    teardown();
    disk_fixture_deinit(&disk);
}
END_TEST

START_TEST(a_compaction_soon_after_another_waits_for_more_garbage)
{
    static uint8_t data[100 * KIB];
    const char *const names[] = {"/first", "/second", "/kept", "/kept"};
    struct disk_fixture disk;
    setup_rocksdb(&disk);
    for (unsigned i = 0; i < 4 * 50; i++) {
        for (size_t at = 0; at < sizeof data; at++) {
            data[at] = (uint8_t)draw(256);
        }
        append_event(APPEND_PRODUCE, names[i % 4], bytes_of(data, sizeof data));
    }
    fixture_remove_held(&fixture, "/first");
    sweep_all();
    ck_assert_uint_lt(status_now().uncompacted_bytes, MIB);
    fixture_remove_held(&fixture, "/second");
    sweep_all();
    ck_assert_uint_gt(status_now().uncompacted_bytes, 4 * MIB);
    sweep_ms += 5000;
    sweep_all();
    ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
    teardown();
    disk_fixture_deinit(&disk);
}
END_TEST

// Damages every large table. RocksDB's compaction then fails without saying so.
static void damage_tables(const char *path)
{
    char pattern[PATH_MAX];
    glob_t tables;
    snprintf(pattern, sizeof pattern, "%s/*.sst", path);
    ck_assert_int_eq(glob(pattern, 0, NULL, &tables), 0);
    for (size_t i = 0; i < tables.gl_pathc; i++) {
        FILE *file = fopen(tables.gl_pathv[i], "r+e");
        ck_assert_ptr_nonnull(file);
        if (fseek(file, 10000, SEEK_SET) == 0 && fgetc(file) != EOF) {
            ck_assert(fseek(file, 100, SEEK_SET) == 0 && fputs("damage", file) >= 0);
        }
        fclose(file);
    }
    globfree(&tables);
}

START_TEST(an_erasure_fails_if_rocksdb_keeps_a_damaged_table)
{
    struct disk_fixture disk;
    struct reason reason;
    setup_rocksdb(&disk);
    produce_with_secrets(3);
    ck_assert_int_eq(disk_flush(fixture.log), 0);
    erase_secrets();
    sweep_all();
    fixture_close(&fixture); // so that the cache has no sound copy
    open_rocksdb(disk.path);
    damage_tables(disk.path);
    store_request_erasure(fixture.store, 1);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(fixture.store, 1, &reason), ERR_IO);
    ck_assert_ptr_nonnull(strstr(reason.text, ".sst"));
    fixture_produce(&fixture, 1);
    teardown();
    disk_fixture_deinit(&disk);
}
END_TEST

static Suite *suite(void)
{
    Suite *suite = suite_create("sweep");
    suite_add_loop(suite, takes_exactly_the_removed_events_whenever_it_crashes, 0, 6);
    suite_add(suite, does_nothing_in_a_log_without_removals);
    suite_add_loop(suite, sweeps_few_names_and_many, 0, 3);
    suite_add(suite, a_later_removal_begins_after_the_settled_one_and_replaces_it);
    suite_add(suite, a_damaged_chunk_keeps_the_removal_pending_but_not_the_other_chunks);
    suite_add(suite, a_failed_read_only_delays_it);
    suite_add(suite, only_the_last_checkpoint_of_each_generation_stays);
    suite_add(suite, stubs_stay_as_long_as_their_rules_say);
    suite_add(suite, erases_within_the_hour_after_a_crash_at_any_step);
    suite_add(suite, later_removals_do_not_restart_an_erasure_that_waits_for_an_iterator);
    suite_add(suite, erases_the_chunks_that_a_start_has_cut_off);
    suite_add(suite, a_requested_erasure_reports_failures_and_waits_for_iterators);
    suite_add(suite, no_file_of_rocksdb_has_the_bytes_after_an_erasure);
    suite_add(suite, rocksdb_returns_the_space_only_when_that_pays);
    suite_add(suite, a_compaction_soon_after_another_waits_for_more_garbage);
    suite_add(suite, an_erasure_fails_if_rocksdb_keeps_a_damaged_table);
    return suite;
}

int main(void)
{
    return check_main(suite());
}
