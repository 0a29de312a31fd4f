// A disk that fails to read for a moment: whatever asks it says so, and takes nothing for damaged,
// or for the end.
#include "storage/keys.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { WAYS = 6 };

static int ignore_record(void *context, struct bytes key, struct bytes value)
{
    return 0;
}

static int ignore_event(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    (*(unsigned *)context)++;
    return 0;
}

// One of the ways that read the disk; *amount_out is what it found, the same each time.
static int go(struct log_fixture *fixture, unsigned way, struct bytes chunk, uint64_t *amount_out)
{
    struct read read;
    unsigned found = 0;
    int result = 0;
    *amount_out = 0;
    switch (way) {
    case 0:
        return store_records(fixture->store, ignore_record, NULL);
    case 1:
        result = store_system_events(fixture->store, "/$weir/0", ignore_event, &found);
        *amount_out = found;
        return result;
    case 2:
        result = fixture_submit(fixture, &(struct append){.kind = APPEND_REPAIR, .bytes = chunk});
        *amount_out = 1;
        return result == STORE_DUPLICATE ? 0 : result;
    default:
        break;
    }
    read_init(&read, way == 3 ? READ_STRAND : way == 4 ? READ_CHUNK : READ_START);
    if (read.kind == READ_STRAND) {
        read.strand.position = (struct event_id){.counter = 6, .actor = 1};
    } else if (read.kind == READ_CHUNK) {
        read.chunk.id = (struct event_id){.counter = 7, .actor = 1};
    } else {
        read.start = (struct read_start){.kind = START_STABLE, .id = {.counter = 50, .actor = 1}};
    }
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture->port)), 0);
    do {
        fixture_read(fixture, &read);
        result = read.result;
        *amount_out += read.block != NULL ? read.block->events : 0;
        block_unref(read.block);
        read.block = NULL;
    } while (way == 3 && result == 0 && !read.done);
    if (way == 5 && result == 0) {
        *amount_out = version_vector_get(&read.vector, 1);
    }
    read_deinit(&read);
    return result;
}

START_TEST(a_read_that_fails_is_no_damage_and_no_end)
{
    struct log_fixture fixture;
    struct buffer chunk = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct store_status status;
    fixture_init(&fixture, 14);
    fixture_open(&fixture);
    struct append_record record = {.key = bytes_of_text("k"), .value = bytes_of_text("v")};
    struct append records = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &records), 0);
    for (unsigned i = 0; i < 5; i++) {
        fixture_produce(&fixture, 6);
        fixture_produce_system(&fixture, 5);
        fixture_replicate(&fixture, 0, 2);
    }
    event_id_encode_key(fixture.events[0].id, key);
    ck_assert_int_eq(disk_get(fixture.log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk), 0);
    for (unsigned way = 0; way < WAYS; way++) {
        uint64_t expected;
        uint64_t amount;
        unsigned failures = 0;
        ck_assert_int_eq(go(&fixture, way, buffer_bytes(&chunk), &expected), 0);
        for (unsigned nth = 1;; nth++) {
            disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, nth, false);
            int result = go(&fixture, way, buffer_bytes(&chunk), &amount);
            disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, 0, false);
            if (result == 0) {
                ck_assert_uint_eq(amount, expected);
                break;
            }
            ck_assert_int_eq(result, ERR_IO);
            failures++;
        }
        ck_assert_uint_gt(failures, 0);
    }
    for (unsigned nth = 1; nth < 60; nth++) {
        disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, nth, false);
        while (store_step_scrub(fixture.store)) {
        }
        disk_medium_fail(fixture.log_medium, DISK_FAULT_READ, 0, false);
    }
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.corrupt_chunks, 0);
    buffer_deinit(&chunk);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Returns the chunks that a round has checked. The `nth` read of each of its first steps fails.
static uint64_t scrub_with_failures(struct log_fixture *fixture, unsigned nth, unsigned steps)
{
    struct store_status status;
    for (unsigned step = 0;; step++) {
        store_status(fixture->store, &status);
        disk_medium_fail(fixture->log_medium, DISK_FAULT_READ, step < steps ? nth : 0, false);
        if (!store_step_scrub(fixture->store)) {
            disk_medium_fail(fixture->log_medium, DISK_FAULT_READ, 0, false);
            return status.scrub_checked;
        }
    }
}

START_TEST(the_scrub_passes_only_an_unreadable_chunk_and_does_not_count_the_round)
{
    enum { CHUNKS = 10, ATTEMPTS = 3 };
    struct log_fixture fixture;
    struct store_status status;
    fixture_init(&fixture, 16);
    fixture_open(&fixture);
    for (unsigned i = 0; i < CHUNKS; i++) {
        fixture_produce(&fixture, 3);
    }
    uint64_t rounds = 0;
    for (unsigned nth = 1; nth < 3 * CHUNKS; nth++, rounds++) {
        ck_assert_uint_eq(scrub_with_failures(&fixture, nth, ATTEMPTS - 1), CHUNKS);
    }
    ck_assert_uint_eq(scrub_with_failures(&fixture, 1, ATTEMPTS), CHUNKS - 1);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.scrub_rounds, rounds);
    ck_assert_uint_eq(scrub_with_failures(&fixture, 1, 0), CHUNKS);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.scrub_rounds, rounds + 1);
    ck_assert_uint_eq(status.corrupt_chunks, 0);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_failing_reads");
    suite_add(suite, a_read_that_fails_is_no_damage_and_no_end);
    suite_add(suite, the_scrub_passes_only_an_unreadable_chunk_and_does_not_count_the_round);
    return check_main(suite);
}
