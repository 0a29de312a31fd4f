// Cutting the end off a strand at the next start.
#include "proto/model/cluster/cut_record.h"
#include "proto/model/numbered/series_event.h"
#include "storage/keys.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

// Asks for the strand of actor 2 to end with that counter from the next start on.
static void cut(struct log_fixture *fixture, uint64_t counter)
{
    uint8_t key[CUT_RECORD_KEY_BYTES] = CUT_RECORD_KEY;
    uint8_t value[CUT_RECORD_VALUE_BYTES];
    store_be16(key + sizeof key - 2, 2);
    store_be64(value, counter);
    struct append_record record = {.key = bytes_of(key, sizeof key),
                                   .value = bytes_of(value, sizeof value)};
    struct append append = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(fixture, &append), 0);
}

static void forget_branch(struct log_fixture *fixture, uint64_t counter)
{
    size_t kept = 0;
    for (size_t i = 0; i < fixture->events_count; i++) {
        struct event_id id = fixture->events[i].id;
        if (id.actor != 2 || id.counter <= counter) {
            fixture->events[kept++] = fixture->events[i];
        }
    }
    fixture->events_count = kept;
}

START_TEST(a_branch_that_was_given_up_makes_room_for_the_other)
{
    for (int round = 0; round < 4; round++) {
        struct log_fixture fixture;
        fixture_init(&fixture, test_seed() + (uint64_t)round);
        fixture_open(&fixture);
        fixture_produce(&fixture, 10);
        if (round > 0) { // else nothing is common
            fixture_replicate(&fixture, 0, 3);
        }
        struct fixture_peer common = fixture.peers[0];
        fixture_replicate(&fixture, 0, 4);
        fixture_replicate(&fixture, 1, 2);
        fixture_replicate(&fixture, 0, 2);
        fixture_index(&fixture);
        cut(&fixture, common.last);
        fixture_check_all(&fixture); // until the next start all of it is there
        if (round % 2 == 0) {
            fixture_close(&fixture);
        } else {
            fixture_abandon(&fixture);
        }
        fixture_open(&fixture);
        ck_assert_uint_eq(version_vector_get(store_port_vector(fixture.port), 2), common.last);
        forget_branch(&fixture, common.last);
        fixture_check_all(&fixture);
        fixture.peers[0] = common;
        fixture_replicate(&fixture, 0, 5);
        fixture_produce(&fixture, 3);
        fixture_check_all(&fixture);
        fixture_close(&fixture);
        fixture_open(&fixture); // it was for one start
        fixture_check_all(&fixture);
        fixture_close(&fixture);
        fixture_deinit(&fixture);
    }
}
END_TEST

static int count_record(void *context, struct bytes key, struct bytes value)
{
    (void)value;
    *(unsigned *)context += bytes_equal(key, bytes_of_text(VOTE_RECORD_KEY));
    return 0;
}

// The start after the cut finds no loss any more, so the voter must end with the cut itself.
START_TEST(a_cut_after_a_hole_removes_the_record_of_the_voter)
{
    bool has_hole = _i == 0;
    struct log_fixture fixture;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 13);
    fixture_open(&fixture);
    struct append_record record = {bytes_of_text(VOTE_RECORD_KEY), bytes_of_text("x")};
    struct append append = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    for (unsigned i = 0; i < 3; i++) {
        fixture_produce(&fixture, 1);
    }
    fixture_abandon(&fixture);
    if (has_hole) {
        event_id_encode_key(fixture.events[1].id, key);
        struct bytes chunk = bytes_of(key, sizeof key);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk), 0);
    }
    fixture.config.accept_loss = true;
    fixture_open(&fixture);
    fixture_abandon(&fixture);
    fixture.config.accept_loss = false;
    fixture_open(&fixture);
    unsigned count = 0;
    ck_assert_int_eq(store_records(fixture.store, count_record, &count), 0);
    ck_assert_uint_eq(count, has_hole ? 0 : 1);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

static uint64_t events_in_status(struct log_fixture *fixture)
{
    struct store_status status;
    store_status(fixture->store, &status);
    return status.events;
}

// Returns whether the start was complete before its n-th write. The cut has a record, or a hole.
static bool cut_and_fail_at(uint64_t nth, bool has_hole)
{
    struct log_fixture fixture;
    struct reason reason;
    fixture_init(&fixture, 13);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        fixture_produce(&fixture, 1);
    }
    if (!has_hole) {
        fixture_replicate(&fixture, 0, 3);
        cut(&fixture, 0);
    }
    fixture_abandon(&fixture);
    if (has_hole) {
        uint8_t key[EVENT_ID_KEY_LENGTH];
        event_id_encode_key(fixture.events[1].id, key);
        struct bytes chunk = bytes_of(key, sizeof key);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, chunk), 0);
    }
    fixture.config.accept_loss = true;
    disk_medium_fail(fixture.log_medium, DISK_FAULT_WRITE, nth, false);
    bool is_complete = fixture_try_open(&fixture, &reason) == 0;
    disk_medium_fail(fixture.log_medium, DISK_FAULT_WRITE, 0, false);
    if (is_complete) {
        fixture_abandon(&fixture);
    }
    fixture_open(&fixture);
    ck_assert_uint_eq(events_in_status(&fixture), has_hole ? 1 : 3);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
    return is_complete;
}

START_TEST(totals_are_right_after_a_crash_of_the_start_that_cuts)
{
    uint64_t nth = 1;
    while (!cut_and_fail_at(nth, _i == 1)) {
        nth++;
    }
    ck_assert_uint_gt(nth, 2);
}
END_TEST

static uint64_t removal_named_to_peers(struct log_fixture *fixture)
{
    struct read read;
    read_init(&read, READ_STRAND);
    read.strand.position.actor = 1;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture->port)), 0);
    fixture_read(fixture, &read);
    ck_assert_int_eq(read.result, 0);
    uint64_t counter = version_vector_get(&read.strand.removals, 2);
    read_deinit(&read);
    return counter;
}

START_TEST(holes_do_not_wait_for_a_removal_that_was_cut_off_at_a_seal)
{
    struct log_fixture fixture;
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    fixture_produce(&fixture, 10);
    fixture_replicate(&fixture, 0, 1);
    uint64_t seal = fixture.peers[0].last;
    fixture_replicate(&fixture, 0, 1);
    uint64_t removal = fixture.peers[0].last;
    ck_assert_int_eq(version_vector_set(&fixture.store->gone->state.ids, 2, removal), 0);
    fixture_remove_held(&fixture, "/**");
    ck_assert_int_eq(store_note_seal(fixture.store, 2, seal), 0);
    ck_assert_uint_eq(removal_named_to_peers(&fixture), removal); // it may not be stored again yet
    cut(&fixture, seal);
    fixture_close(&fixture);
    fixture_open(&fixture);
    ck_assert_int_eq(store_note_seal(fixture.store, 2, seal), 0);
    ck_assert_uint_eq(removal_named_to_peers(&fixture), seal);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_cut");
    suite_add(suite, a_branch_that_was_given_up_makes_room_for_the_other);
    suite_add_loop(suite, a_cut_after_a_hole_removes_the_record_of_the_voter, 0, 2);
    suite_add_loop(suite, totals_are_right_after_a_crash_of_the_start_that_cuts, 0, 2);
    suite_add(suite, holes_do_not_wait_for_a_removal_that_was_cut_off_at_a_seal);
    return check_main(suite);
}
