// Readers do not pass holes silently if their removals are lost, or have not arrived.
#include "proto/model/removal/gone_notice.h"
#include "storage/removal/gone.h"
#include "tests/unit/storage/log_pair.h"

// Returns the counter up to which a new read of the first 20 events is told "may be", or 0.
static uint64_t find_doubted(struct log_fixture *log, struct accounted *accounted)
{
    struct read read;
    read_init(&read, READ_CANONICAL);
    read.view.mode = VIEW_REPORTS;
    read.view.holes = HOLES_AWAITED;
    read.view.told_serial = store_port_accounted_serial(log->port, accounted);
    read.view.began_serial = store_port_gone_serial(log->port);
    ck_assert_int_eq(accounted_copy(&read.view.accounted, accounted), 0);
    ck_assert_int_eq(version_vector_set(&read.upper, ORIGIN, 20), 0);
    fixture_read(log, &read);
    ck_assert(read.result == 0 && read.gone.awaited.count == 0);
    uint64_t doubted = version_vector_get(&read.gone.up_to, ORIGIN);
    ck_assert_int_eq(accounted_copy(accounted, &read.view.accounted), 0);
    read_deinit(&read);
    return doubted;
}

static void expect_one_notice(struct log_fixture *log, uint64_t up_to)
{
    struct accounted accounted = {0};
    ck_assert_uint_eq(find_doubted(log, &accounted), up_to);
    ck_assert_uint_eq(find_doubted(log, &accounted), 0);
    accounted_deinit(&accounted);
}

// Sends the origin's next ten events, as if the removal 15.2 had made their holes.
static void send_with_other_removal(struct pair *pair)
{
    struct read read;
    strand_init(&read, head_of(&pair->copy), head_of(&pair->copy) + 10);
    fixture_read(&pair->origin, &read);
    version_vector_clear(&read.strand.removals);
    ck_assert_int_eq(version_vector_set(&read.strand.removals, 2, 15), 0);
    struct append append = {
        .kind = APPEND_CHUNKS, .bytes = block_bytes(read.block), .removals = &read.strand.removals};
    ck_assert_int_eq(fixture_submit(&pair->copy, &append), 0);
    read_deinit(&read);
}

// The loop's index is 1 if the lost range arrives before the holes.
START_TEST(holes_whose_removal_is_lost_are_told_once_also_after_a_restart)
{
    const struct done_range lost = {2, 1, 16};
    struct pair pair;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 3, 3);
    if (_i == 1) {
        skip_lost(&pair.copy, lost);
    }
    send_with_other_removal(&pair);
    send_with_other_removal(&pair);
    skip_lost(&pair.copy, lost);
    expect_one_notice(&pair.copy, 10);
    fixture_close(&pair.copy);
    fixture_open(&pair.copy);
    expect_one_notice(&pair.copy, 10);
    strand_init(&read, 0, 20);
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(version_vector_get(&read.strand.removals, 2),
                      15); // the next node must doubt too
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(a_running_reader_is_told_of_further_holes_whose_removal_is_lost)
{
    struct pair pair;
    struct accounted accounted = {0};
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 10, 11);
    skip_lost(&pair.copy, (struct done_range){2, 1, 16});
    send_with_other_removal(&pair);
    uint64_t began;
    ck_assert_int_eq(store_port_account_all(pair.copy.port, &accounted, &began), 0);
    send_with_other_removal(&pair);
    struct read read;
    read_init(&read, READ_CANONICAL);
    read.view.mode = VIEW_REPORTS;
    read.view.told_serial = read.view.began_serial = began;
    read.view.accounted = accounted;
    ck_assert_int_eq(version_vector_set(&read.upper, ORIGIN, 20), 0);
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(read.gone.flags, GONE_PARTLY | GONE_MAYBE);
    ck_assert_uint_eq(version_vector_get(&read.gone.up_to, ORIGIN), 16);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(holes_are_doubted_if_a_lost_removal_may_have_replaced_theirs)
{
    struct pair pair;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 3, 3);
    skip_lost(&pair.copy, (struct done_range){2, 1, 30});
    // As if only 20.2 to 30.2 were lost, and 15.2 had arrived as a hole before.
    struct gone_state *state = &pair.copy.store->gone->state;
    ck_assert_int_eq(version_vector_set(&state->skipped_firsts, 2, 20), 0);
    ck_assert_int_eq(version_vector_set(&state->doubted, 2, 15), 0);
    ck_assert_int_eq(version_vector_set(&state->ids, 2, 25), 0);
    send_with_other_removal(&pair);
    ck_assert_uint_eq(version_vector_get(&state->doubted, ORIGIN), 10);
    teardown(&pair);
}
END_TEST

// Sends the origin's next chunk with its own removals, and with the removal 5.2.
static void send_with_sealed_removal(struct pair *pair)
{
    struct read read;
    strand_init(&read, head_of(&pair->copy), head_of(&pair->copy) + 10);
    fixture_read(&pair->origin, &read);
    ck_assert_int_eq(version_vector_set(&read.strand.removals, 2, 5), 0);
    struct append append = {
        .kind = APPEND_CHUNKS, .bytes = block_bytes(read.block), .removals = &read.strand.removals};
    ck_assert_int_eq(fixture_submit(&pair->copy, &append), 0);
    read_deinit(&read);
}

static void expect_unexplained(const struct log_fixture *log, uint64_t up_to, uint32_t needed_count)
{
    const struct gone_state *state = &log->store->gone->state;
    ck_assert_uint_eq(version_vector_get(&state->unexplained, ORIGIN), up_to);
    ck_assert_uint_eq(state->needed.count, needed_count);
}

static const struct {
    uint64_t first_hole;
    uint64_t seal; // of actor 2
    bool is_seal_late;
    uint64_t unexplained;
    uint32_t needed_count;
} SEAL_CASES[] = {
    {.first_hole = 4, .seal = 4, .unexplained = 10, .needed_count = 1},
    {.first_hole = 4, .seal = 4, .is_seal_late = true, .unexplained = 5, .needed_count = 1},
    {.first_hole = 4, .seal = 5, .unexplained = 20, .needed_count = 2}, // the removal will come
    {.first_hole = 12, .seal = 4, .unexplained = 0},
};

START_TEST(a_removal_after_a_seal_leaves_only_older_holes_unexplained)
{
    struct pair pair;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, SEAL_CASES[_i].first_hole, 13);
    if (!SEAL_CASES[_i].is_seal_late) {
        ck_assert_int_eq(store_note_seal(pair.copy.store, 2, SEAL_CASES[_i].seal), 0);
    }
    send_with_sealed_removal(&pair);
    ck_assert_int_eq(store_note_seal(pair.copy.store, 2, SEAL_CASES[_i].seal), 0);
    send_with_sealed_removal(&pair);
    fixture_close(&pair.copy);
    fixture_open(&pair.copy);
    ck_assert_int_eq(store_note_seal(pair.copy.store, 2, SEAL_CASES[_i].seal), 0);
    fixture_produce(&pair.copy, 1);
    expect_unexplained(&pair.copy, 20, 2); // the origin's removal is still missing
    pull(&pair.origin, 21, &pair.copy);
    expect_unexplained(&pair.copy, SEAL_CASES[_i].unexplained, SEAL_CASES[_i].needed_count);
    teardown(&pair);
}
END_TEST

START_TEST(a_read_awaits_or_reports_the_holes_of_a_later_repair_too)
{
    bool awaits = _i == 0;
    struct pair pair;
    struct read thin;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 2, 3);
    pull(&pair.origin, 20, &pair.copy);
    read_init(&read, READ_CANONICAL);
    read.view.mode = VIEW_REPORTS;
    read.view.holes = awaits ? HOLES_AWAITED : HOLES_REPORTED;
    ck_assert_int_eq(version_vector_set(&read.upper, ORIGIN, 20), 0);
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(version_vector_get(&read.gone.awaited, ORIGIN), awaits ? 21 : 0);
    pull(&pair.origin, 21, &pair.copy);
    read.view.holes = HOLES_IGNORED;

    remove_counters(&pair.origin, 15, 15);
    read_chunk(&pair.origin, 11, &thin);
    lose_chunk(&pair.copy, 11);
    ck_assert_int_eq(repair(&pair.copy, 11, &thin), 0);
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(version_vector_get(&read.gone.awaited, ORIGIN), awaits ? 22 : 0);
    ck_assert_uint_eq(version_vector_get(&read.gone.up_to, ORIGIN), awaits ? 0 : 20);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

// Runs a read as a reader thread would that arrives just after the write of a commit.
static struct {
    struct disk_ops ops;
    const struct disk_ops *plain_ops;
    struct log_fixture *log;
    struct read *read;
    bool has_run;
} race;

static int sync_and_read(struct disk *disk)
{
    struct store *store = race.log->store;
    disk->ops = race.plain_ops;
    if (pthread_rwlock_tryrdlock(&store->repair_lock) == 0) { // otherwise the thread waits
        pthread_rwlock_unlock(&store->repair_lock);
        store_read(race.log->port, race.read);
        race.has_run = store_step_read(store);
    }
    return disk_sync(disk);
}

static void race_begin(struct log_fixture *log, struct read *read)
{
    race.log = log;
    race.read = read;
    race.has_run = false;
    race.plain_ops = log->log->ops;
    race.ops = *race.plain_ops;
    race.ops.write_synced = NULL;
    race.ops.sync = sync_and_read;
    log->log->ops = &race.ops;
}

static void race_end(void)
{
    ck_assert_ptr_eq(race.log->log->ops, race.plain_ops);
    if (race.has_run) {
        ck_assert_ptr_eq(store_port_take_read(race.log->port), race.read);
    } else {
        fixture_read(race.log, race.read);
    }
    ck_assert_int_eq(race.read->result, 0);
}

enum { BY_THIN_CHUNK, BY_EMPTY_RANGE, BY_GIVING_UP, REPLACEMENTS_COUNT };

START_TEST(a_read_during_the_commit_of_a_repair_does_not_pass_its_holes)
{
    struct pair pair;
    struct read copy;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    pull(&pair.origin, 20, &pair.copy);
    remove_counters(&pair.origin, 11, _i == BY_EMPTY_RANGE ? 20 : 15);
    lose_chunk(&pair.copy, 11);
    read_init(&read, READ_CANONICAL);
    read.view.mode = VIEW_REPORTS;
    read.view.holes = HOLES_REPORTED;
    ck_assert_int_eq(version_vector_set(&read.upper, ORIGIN, 20), 0);
    race_begin(&pair.copy, &read);
    if (_i == BY_GIVING_UP) {
        struct append lost = {.kind = APPEND_HOLLOW, .actor = ORIGIN, .first = 11, .last = 20};
        ck_assert_int_eq(fixture_submit(&pair.copy, &lost), 0);
    } else {
        read_chunk(&pair.origin, 11, &copy);
        ck_assert_int_eq(repair(&pair.copy, 11, &copy), 0);
    }
    race_end();
    ck_assert_uint_eq(version_vector_get(&read.gone.up_to, ORIGIN), 20);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(holes_that_are_sent_during_the_commit_of_a_repair_name_their_removals)
{
    struct pair pair;
    struct read copy;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    pull(&pair.origin, 20, &pair.copy);
    remove_counters(&pair.origin, 15, 15);
    read_chunk(&pair.origin, 11, &copy);
    lose_chunk(&pair.copy, 11);
    strand_init(&read, 0, 20);
    race_begin(&pair.copy, &read);
    ck_assert_int_eq(repair(&pair.copy, 11, &copy), 0);
    race_end();
    ck_assert_uint_eq(version_vector_get(&read.strand.removals, ORIGIN), 21);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(a_lost_range_that_cannot_have_the_removal_of_a_hole_causes_no_doubt)
{
    struct pair pair;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 13, 13);
    skip_lost(&pair.copy, (struct done_range){2, 1, 9});  // ends before the hole
    skip_lost(&pair.copy, (struct done_range){3, 1, 30}); // its actor has written no removal
    send_with_other_removal(&pair);
    send_with_other_removal(&pair);
    ck_assert_uint_eq(pair.copy.store->gone->state.doubted.count, 0);
    teardown(&pair);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("missing_removals");
    suite_add_loop(suite, holes_whose_removal_is_lost_are_told_once_also_after_a_restart, 0, 2);
    suite_add(suite, a_running_reader_is_told_of_further_holes_whose_removal_is_lost);
    suite_add(suite, holes_are_doubted_if_a_lost_removal_may_have_replaced_theirs);
    suite_add_loop(suite, a_removal_after_a_seal_leaves_only_older_holes_unexplained, 0,
                   sizeof SEAL_CASES / sizeof *SEAL_CASES);
    suite_add_loop(suite, a_read_awaits_or_reports_the_holes_of_a_later_repair_too, 0, 2);
    suite_add_loop(suite, a_read_during_the_commit_of_a_repair_does_not_pass_its_holes, 0,
                   REPLACEMENTS_COUNT);
    suite_add(suite, holes_that_are_sent_during_the_commit_of_a_repair_name_their_removals);
    suite_add(suite, a_lost_range_that_cannot_have_the_removal_of_a_hole_causes_no_doubt);
    return check_main(suite);
}
