// Crashes, faults and damage: what was acknowledged is there afterwards, no id is issued twice,
// and what is missing is said.
#include "proto/base/limits.h"
#include "proto/model/numbered/series_event.h"
#include "storage/indexer/indexer_state.h"
#include "storage/keys.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

START_TEST(crashes_lose_nothing_and_repeat_no_id)
{
    uint64_t seed = test_seed();
    struct log_fixture fixture;
    uint64_t highest = 0;
    fixture_init(&fixture, seed);
    fixture_open(&fixture);
    for (unsigned round = 0; round < 40; round++) {
        unsigned operations = 1 + (unsigned)random_below(&fixture.random, 6);
        for (unsigned i = 0; i < operations; i++) {
            uint64_t first =
                fixture_produce(&fixture, 1 + (unsigned)random_below(&fixture.random, 100));
            ck_assert_uint_gt(first, highest);
            highest = version_vector_get(store_port_vector(fixture.port), 1);
            fixture_replicate(&fixture, (unsigned)random_below(&fixture.random, FIXTURE_PEERS), 2);
        }
        if (random_below(&fixture.random, 4) == 0) {
            fixture_close(&fixture);
        } else {
            fixture_abandon(&fixture);
            size_t unsynced = disk_medium_unsynced(fixture.log_medium);
            disk_medium_crash(fixture.log_medium, random_below(&fixture.random, unsynced + 1));
            size_t index_unsynced = disk_medium_unsynced(fixture.index_medium);
            disk_medium_crash(fixture.index_medium,
                              random_below(&fixture.random, index_unsynced + 1));
        }
        fixture_open(&fixture);
        fixture_check_all(&fixture);
    }
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(an_unclean_start_goes_on_above_the_lease)
{
    struct log_fixture fixture;
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    fixture_produce(&fixture, 10);
    fixture_abandon(&fixture);
    fixture_open(&fixture);
    ck_assert(!fixture.recovery.was_clean);
    ck_assert_uint_gt(fixture_produce(&fixture, 1), COUNTER_LEASE_STEP);
    fixture_check_all(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Produces until the n-th write or sync fails, as a crash would then find the disk.
static void fail_at(enum disk_fault fault, uint64_t nth, bool survives, bool *reached_out)
{
    struct log_fixture fixture;
    struct reason reason = {0};
    struct append append;
    struct append_run run;
    struct buffer event = {0};
    unsigned acknowledged = 0;
    fixture_init(&fixture, 1);
    disk_medium_fail(fixture.log_medium, fault, nth, survives);
    ck_assert_int_eq(
        event_append(&event, bytes_of_text("/a"), bytes_of_text("x"), bytes_of(NULL, 0)), 0);
    run = (struct append_run){.length = (uint32_t)event.length, .count = 1};
    *reached_out = true;
    if (fixture_try_open(&fixture, &reason) == 0) {
        int result = 0;
        for (unsigned i = 0; i < 10 && result == 0; i++) {
            append = (struct append){.kind = APPEND_PRODUCE,
                                     .bytes = buffer_bytes(&event),
                                     .runs = &run,
                                     .runs_count = 1,
                                     .events = 1};
            store_append(fixture.port, &append);
            store_port_flush(fixture.port);
            ck_assert(store_step_commit(fixture.store, 1));
            store_port_refresh(fixture.port);
            ck_assert_ptr_eq(store_port_take_append(fixture.port), &append);
            result = append.result;
            acknowledged += result == 0;
        }
        *reached_out = result != 0;
        ck_assert(result == 0 || result == ERR_UNKNOWN);
        fixture_abandon(&fixture);
    }
    disk_medium_fail(fixture.log_medium, fault, 0, false);
    fixture_open(&fixture);
    struct store_status status;
    store_status(fixture.store, &status);
    ck_assert_uint_ge(status.events, acknowledged);
    ck_assert_uint_le(status.events, acknowledged + 1u);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
    buffer_deinit(&event);
}

START_TEST(a_failure_of_any_write_or_sync_loses_nothing_acknowledged)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        enum disk_fault fault = kind < 2 ? DISK_FAULT_WRITE : DISK_FAULT_SYNC;
        bool reached = true;
        uint64_t nth = 1;
        for (; reached; nth++) {
            ck_assert_uint_lt(nth, 100);
            fail_at(fault, nth, kind % 2 == 0, &reached);
        }
        ck_assert_uint_gt(nth, 10);
    }
}
END_TEST

START_TEST(a_failure_of_any_read_is_an_error_never_an_end)
{
    struct log_fixture fixture;
    bool reached = true;
    fixture_init(&fixture, 7);
    fixture_open(&fixture);
    fixture_produce_group(&fixture, 40);
    fixture_replicate(&fixture, 0, 10);
    fixture_sort(&fixture);
    for (uint64_t nth = 1; reached; nth++) {
        ck_assert_uint_lt(nth, 10000);
        disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, nth, false);
        reached = fixture_read_matching(&fixture, "**") != 0;
    }
    disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, 0, false);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

static struct bytes chunk_key(const struct model_event *event, uint8_t key[EVENT_ID_KEY_LENGTH])
{
    event_id_encode_key(event->id, key);
    return bytes_of(key, EVENT_ID_KEY_LENGTH);
}

START_TEST(a_hole_below_the_head_is_refused_and_named_and_can_be_accepted)
{
    struct log_fixture fixture;
    struct reason reason = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 8);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 10);
    }
    fixture_abandon(&fixture);
    ck_assert_int_eq(
        disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk_key(&fixture.events[50], key)), 0);
    ck_assert_int_eq(fixture_try_open(&fixture, &reason), ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(reason.text, "above counter 50 up to 60"));
    ck_assert_ptr_nonnull(strstr(reason.text, "--accept-loss"));
    fixture.config.accept_loss = true;
    fixture_open(&fixture);
    ck_assert_uint_eq(version_vector_get(store_port_vector(fixture.port), 1), 50);
    fixture.events_count = 50;
    ck_assert_uint_gt(fixture_produce(&fixture, 10), 100); // never an id of what is gone
    fixture_check_all(&fixture);
    fixture_close(&fixture);
    fixture.config.accept_loss = false;
    fixture_open(&fixture);
    fixture_check_all(&fixture);
    struct store_status status;
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.events, 60);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(after_an_accepted_loss_of_the_newest_the_index_goes_on)
{
    struct log_fixture fixture;
    struct read read;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 10);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 10);
    }
    fixture_abandon(&fixture);
    ck_assert_int_eq(
        disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk_key(&fixture.events[70], key)), 0);
    fixture.config.accept_loss = true;
    fixture_open(&fixture);
    ck_assert_uint_eq(store_port_ordinal(fixture.port), 7);
    fixture_index(&fixture);
    read_init(&read, READ_NAMESPACES);
    read.namespaces.page_max = 1000;
    fixture_read(&fixture, &read);
    ck_assert_msg(read.result == 0, "%s", read.reason.text);
    ck_assert(read.done);
    read_deinit(&read);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// As when the part of the write-ahead log that is lost held a renewal of the lease.
static void write_lease(struct log_fixture *fixture, uint64_t lease)
{
    uint8_t value[8];
    struct disk *disk;
    ck_assert_int_eq(disk_memory_open(fixture->log_medium, LOG_FAMILIES, &disk), 0);
    struct disk_batch *batch = disk_batch_new(disk);
    ck_assert_ptr_nonnull(batch);
    store_be64(value, lease);
    disk_batch_put(batch, LOG_META, bytes_of_text("lease"), bytes_of(value, sizeof value));
    ck_assert_int_eq(disk_write(disk, batch), 0);
    ck_assert_int_eq(disk_sync(disk), 0);
    disk_batch_free(batch);
    disk_close(disk);
}

START_TEST(an_accepted_loss_repeats_no_id_when_the_lease_is_lost_too)
{
    struct log_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 11);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 10);
    }
    fixture_abandon(&fixture);
    write_lease(&fixture, 20);
    ck_assert_int_eq(
        disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk_key(&fixture.events[50], key)), 0);
    fixture.config.accept_loss = true;
    fixture_open(&fixture);
    fixture.events_count = 50;
    ck_assert_uint_gt(fixture_produce(&fixture, 1), 100);
    fixture_check_all(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Families are written to tables at moments of their own: the heads may be the oldest of all.
START_TEST(without_the_newest_log_of_writes_nothing_stays_above_the_heads)
{
    struct log_fixture fixture;
    uint8_t key[HEAD_KEY_LENGTH];
    fixture_init(&fixture, 12);
    fixture_open(&fixture);
    fixture_produce(&fixture, 10);
    fixture_close(&fixture);
    fixture_open(&fixture);
    uint64_t ordinal = store_port_ordinal(fixture.port);
    fixture_replicate(&fixture, 0, 3);
    fixture_abandon(&fixture);
    head_key_encode(2, key);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_META, bytes_of(key, sizeof key)),
                     0);
    fixture.config.has_lost_log = true;
    fixture_open(&fixture);
    ck_assert(!fixture.recovery.was_clean);
    fixture.config.has_lost_log = false;
    fixture.events_count = 10;
    fixture_check_all(&fixture);
    ck_assert_uint_eq(store_port_ordinal(fixture.port), ordinal);
    memset(fixture.peers, 0, sizeof fixture.peers);
    fixture_replicate(&fixture, 0, 3);
    fixture_check_all(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_flipped_bit_is_found_by_the_walk_and_by_reads)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < 30; round++) {
        struct log_fixture fixture;
        struct reason reason = {0};
        struct read read;
        uint8_t key[EVENT_ID_KEY_LENGTH];
        fixture_init(&fixture, seed + round);
        fixture_open(&fixture);
        for (unsigned i = 0; i < 10; i++) {
            fixture_produce(&fixture, 3);
        }
        size_t chunk = random_below(&fixture.random, 10);
        ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS,
                                          chunk_key(&fixture.events[chunk * 3], key),
                                          random_below(&fixture.random, 8 * 100)),
                         0);
        read_init(&read, READ_CANONICAL);
        ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
        uint64_t before = 0;
        for (;;) { // what is before it comes first
            fixture_read(&fixture, &read);
            if (read.block == NULL) {
                break;
            }
            before += read.block->events;
            block_unref(read.block);
            read.block = NULL;
        }
        ck_assert_uint_eq(before, chunk * 3);
        ck_assert_int_eq(read.result, ERR_CORRUPT);
        char id[EVENT_ID_SHORT_LENGTH_MAX + 1];
        event_id_format_short(fixture.events[chunk * 3].id, id);
        ck_assert_msg(strstr(read.reason.text, id) != NULL, "%s: %s", id, read.reason.text);
        read_deinit(&read);
        fixture_abandon(&fixture);
        ck_assert_int_eq(fixture_try_open(&fixture, &reason), ERR_CORRUPT);
        fixture_deinit(&fixture);
    }
}
END_TEST

// Others have a copy of that chunk, and maybe none of what was stored behind it.
START_TEST(a_member_keeps_what_stands_behind_a_flipped_bit)
{
    struct log_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 3);
    }
    for (unsigned chunk = 0; chunk < 10; chunk += 3) { // the last one too
        ck_assert_int_eq(disk_medium_flip(fixture.log_medium, LOG_CHUNKS,
                                          chunk_key(&fixture.events[chunk * 3], key), 700),
                         0);
    }
    fixture_abandon(&fixture);
    fixture.config.has_peers = true;
    fixture_open(&fixture);
    struct event_id last = fixture.events[fixture.events_count - 1].id;
    ck_assert(version_vector_covers(store_port_vector(fixture.port), last));
    struct damaged_chunk damage = {0};
    for (unsigned chunk = 0; chunk < 10; chunk += 3) {
        ck_assert(store_next_damage(fixture.store, damage, &damage));
        ck_assert_uint_eq(damage.first, fixture.events[chunk * 3].id.counter);
    }
    ck_assert(!store_next_damage(fixture.store, damage, &damage));
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_member_keeps_what_stands_behind_a_missing_chunk)
{
    struct log_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 3);
    }
    fixture_abandon(&fixture);
    const struct model_event *missing = &fixture.events[12];
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk_key(missing, key)),
                     0);
    fixture.config.has_peers = true;
    fixture_open(&fixture);
    struct event_id last = fixture.events[fixture.events_count - 1].id;
    ck_assert(version_vector_covers(store_port_vector(fixture.port), last));
    struct damaged_chunk damage = {0};
    ck_assert(store_next_damage(fixture.store, damage, &damage));
    ck_assert_uint_eq(damage.first, missing->id.counter);
    ck_assert(!store_next_damage(fixture.store, damage, &damage));
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_newer_format_is_refused)
{
    struct log_fixture fixture;
    struct reason reason = {0};
    fixture_init(&fixture, 9);
    fixture_open(&fixture);
    fixture_close(&fixture);
    ck_assert_int_eq(
        disk_medium_flip(fixture.log_medium, LOG_META, bytes_of_text("format"), 7 * 8 + 1), 0);
    ck_assert_int_eq(fixture_try_open(&fixture, &reason), ERR_VERSION);
    ck_assert_ptr_nonnull(strstr(reason.text, "format 3"));
    fixture_deinit(&fixture);
}
END_TEST

// A disk on which one chunk lies in a damaged table.
static uint8_t damaged_key[EVENT_ID_KEY_LENGTH];
static const struct disk_ops *whole_ops;

static int damaged_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    bool is_damaged =
        family == LOG_CHUNKS && bytes_equal(key, bytes_of(damaged_key, sizeof damaged_key));
    return is_damaged ? ERR_CORRUPT : whole_ops->get(disk, family, key, value);
}

START_TEST(a_hole_above_a_damaged_table_costs_no_more_than_both)
{
    struct log_fixture fixture;
    struct reason reason = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 8);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        fixture_produce(&fixture, 10);
    }
    fixture_abandon(&fixture);
    struct bytes damaged = chunk_key(&fixture.events[40], damaged_key);
    struct bytes missing = chunk_key(&fixture.events[50], key);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, damaged), 0);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, missing), 0);
    ck_assert_int_eq(disk_memory_open(fixture.log_medium, LOG_FAMILIES, &fixture.log), 0);
    ck_assert_int_eq(disk_memory_open(fixture.index_medium, INDEX_FAMILIES, &fixture.index), 0);
    whole_ops = fixture.log->ops;
    struct disk_ops ops = *whole_ops;
    ops.get = damaged_get;
    fixture.log->ops = &ops;
    fixture.config.accept_loss = true;
    ck_assert_int_eq(store_open(&fixture.config, fixture.log, fixture.index, &fixture.store,
                                &fixture.recovery, &reason),
                     0);
    ck_assert_msg(strstr(fixture.recovery.loss.text, "above counter 40 ") != NULL, "%s",
                  fixture.recovery.loss.text);
    ck_assert_int_eq(store_close(fixture.store), 0);
    disk_close(fixture.log);
    fixture.log = NULL;
    disk_close(fixture.index);
    fixture.index = NULL;
    fixture_open(&fixture);
    fixture.events_count = 40;
    fixture_check_all(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Counters have gaps, so the chunk before a hollow range need not end right below it.
START_TEST(a_range_that_was_given_up_behind_a_gap_is_no_hole)
{
    for (unsigned damaged = 1; damaged <= 2; damaged++) {
        struct log_fixture fixture;
        uint8_t bytes[EVENT_ID_KEY_LENGTH];
        struct bytes key = bytes_of(bytes, sizeof bytes);
        fixture_init(&fixture, damaged);
        fixture_open(&fixture);
        fixture_produce(&fixture, 6);
        fixture_abandon(&fixture); // its ids go on above the lease
        fixture_open(&fixture);
        fixture_produce(&fixture, 6);
        fixture_produce(&fixture, 6);
        struct append lost = {.kind = APPEND_HOLLOW,
                              .actor = 1,
                              .first = damaged == 1 ? fixture.events[6].id.counter : 7,
                              .last = fixture.events[6 * damaged + 5].id.counter};
        for (unsigned i = 0; i < damaged; i++) {
            event_id_encode_key(fixture.events[6 + 6 * i].id, bytes);
            ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, key), 0);
        }
        struct damaged_chunk found = {0};
        while (store_step_scrub(fixture.store)) {
        }
        ck_assert(store_next_damage(fixture.store, found, &found));
        ck_assert_uint_eq(found.before, 6);
        ck_assert_int_eq(fixture_submit(&fixture, &lost), 0);
        fixture.events_count -= 6 * (size_t)damaged;
        memmove(&fixture.events[6], &fixture.events[6 + 6 * damaged],
                (fixture.events_count - 6) * sizeof *fixture.events);
        fixture_check_all(&fixture);
        fixture_abandon(&fixture);
        fixture_open(&fixture);
        fixture_check_all(&fixture);
        fixture_close(&fixture);
        fixture_deinit(&fixture);
    }
}
END_TEST

// As when a large table is gone. The last one comes first, and is listed although the list is full.
START_TEST(more_damage_in_a_row_than_can_be_listed_is_repaired)
{
    enum { CHUNKS = DAMAGE_LISTED_MAX + 100 };
    static struct buffer copies[CHUNKS];
    struct log_fixture fixture;
    struct damaged_chunk found = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    unsigned repairs = 0;
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    for (unsigned i = 0; i < CHUNKS + 1; i++) {
        fixture_produce(&fixture, 1);
    }
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct bytes id = chunk_key(&fixture.events[i], key);
        ck_assert_int_eq(disk_get(fixture.log, LOG_CHUNKS, id, &copies[i]), 0);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, id), 0);
    }
    while (store_step_scrub(fixture.store)) {
    }
    ck_assert(store_next_damage(fixture.store, found, &found));
    for (uint64_t first = found.first; first != 0; repairs++) {
        struct append append = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copies[first - 1])};
        int result = fixture_submit(&fixture, &append);
        ck_assert_int_eq(result, repairs == 0 ? STORE_GAP : 0);
        first = repairs == 0 ? append.first : first - 1;
        ck_assert_uint_eq(first, CHUNKS - repairs);
        ck_assert(
            first == 0 ||
            (store_next_damage(fixture.store,
                               (struct damaged_chunk){.actor = 1, .first = first - 1}, &found) &&
             found.first == first));
    }
    ck_assert_uint_eq(repairs, CHUNKS + 1);
    fixture_check_all(&fixture);
    for (unsigned i = 0; i < CHUNKS; i++) {
        buffer_deinit(&copies[i]);
    }
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// It cannot go on before some of it is repaired: it must not try again and again meanwhile.
START_TEST(an_indexer_that_meets_more_damage_than_can_be_listed_rests)
{
    enum { CHUNKS = DAMAGE_LISTED_MAX + 2 };
    struct log_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    for (unsigned i = 0; i < CHUNKS; i++) {
        fixture_produce(&fixture, 1);
    }
    fixture_close(&fixture);
    fixture_open(&fixture);
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct bytes id = chunk_key(&fixture.events[i], key);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, id), 0);
    }
    struct store *store = fixture.store;
    store_lose_index(store, ERR_CORRUPT);
    while (store_step_index(store)) {
    }
    ck_assert_uint_lt(index_added_ordinal(store->index), CHUNKS);
    store->indexer->flush_due = (struct timespec){.tv_sec = 1}; // long ago
    ck_assert(!store_step_index(store));
    ck_assert_int_eq(store->indexer->flush_due.tv_sec, 0); // store_wait_index chooses a new one
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// What is given up begins behind `before`: that must not be all that the strand has.
START_TEST(damage_whose_record_is_gone_too_begins_where_it_does)
{
    struct log_fixture fixture;
    struct damaged_chunk found;
    uint8_t key[STRAND_KEY_LENGTH];
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 1);
    fixture.config.recent_bytes_max = 1;
    fixture_open(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        fixture_produce(&fixture, 6);
    }
    struct event_id id = fixture.events[6].id;
    strand_key_encode(id.actor, id.counter, key);
    ck_assert_int_eq(
        disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk_key(&fixture.events[6], bytes)),
        0);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_STRANDS, bytes_of(key, sizeof key)),
                     0);
    fixture_index(&fixture);
    ck_assert(store_next_damage(fixture.store, (struct damaged_chunk){0}, &found));
    ck_assert_uint_eq(found.first, 7);
    ck_assert_uint_eq(found.last, 12);
    ck_assert_uint_eq(found.before, 6);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// What is left of it cannot go to others; who reads the strand must not read it again and again.
START_TEST(a_strand_ends_before_a_produce_whose_rest_was_given_up)
{
    struct log_fixture fixture;
    struct chunk_place place;
    struct disk_iterator *strands;
    struct read read;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    fixture_replicate(&fixture, 0, 3);
    uint64_t last = fixture.peers[0].last;
    ck_assert_int_eq(disk_iterator_open(fixture.log, LOG_STRANDS, DISK_READ_POINT, &strands), 0);
    ck_assert_int_eq(strand_find(strands, 2, last, &place), 0);
    disk_iterator_close(strands);
    event_id_encode_key((struct event_id){.counter = place.first, .actor = 2}, key);
    ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, bytes_of(key, sizeof key)),
                     0);
    struct append lost = {.kind = APPEND_HOLLOW, .actor = 2, .first = place.first, .last = last};
    ck_assert_int_eq(fixture_submit(&fixture, &lost), 0);
    read_init(&read, READ_STRAND);
    read.strand.position.actor = 2;
    read.bytes_max = 1;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert(read.done && read.block == NULL);
    ck_assert_uint_eq(read.strand.position.counter, 0);
    read.strand.takes_halves = true; // a backup needs it, and what follows
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_gt(read.block->chunks, 0);
    ck_assert_uint_lt(read.strand.position.counter, place.first);
    block_unref(read.block);
    read.block = NULL;
    fixture_read(&fixture, &read);
    ck_assert(read.done && read.block == NULL);
    ck_assert_uint_eq(read.strand.position.counter, last);
    read_deinit(&read);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_recovery");
    suite_add(suite, crashes_lose_nothing_and_repeat_no_id);
    suite_add(suite, an_unclean_start_goes_on_above_the_lease);
    suite_add(suite, a_failure_of_any_write_or_sync_loses_nothing_acknowledged);
    suite_add(suite, a_failure_of_any_read_is_an_error_never_an_end);
    suite_add(suite, a_hole_below_the_head_is_refused_and_named_and_can_be_accepted);
    suite_add(suite, after_an_accepted_loss_of_the_newest_the_index_goes_on);
    suite_add(suite, an_accepted_loss_repeats_no_id_when_the_lease_is_lost_too);
    suite_add(suite, without_the_newest_log_of_writes_nothing_stays_above_the_heads);
    suite_add(suite, a_flipped_bit_is_found_by_the_walk_and_by_reads);
    suite_add(suite, a_member_keeps_what_stands_behind_a_flipped_bit);
    suite_add(suite, a_member_keeps_what_stands_behind_a_missing_chunk);
    suite_add(suite, a_newer_format_is_refused);
    suite_add(suite, a_hole_above_a_damaged_table_costs_no_more_than_both);
    suite_add(suite, a_range_that_was_given_up_behind_a_gap_is_no_hole);
    suite_add(suite, more_damage_in_a_row_than_can_be_listed_is_repaired);
    suite_add(suite, an_indexer_that_meets_more_damage_than_can_be_listed_rests);
    suite_add(suite, damage_whose_record_is_gone_too_begins_where_it_does);
    suite_add(suite, a_strand_ends_before_a_produce_whose_rest_was_given_up);
    return check_main(suite);
}
