// Thin chunks and empty ranges on their way from one log to another, and in repairs.
#include "proto/base/limits.h"
#include "proto/model/cluster/rescue_record.h"
#include "proto/model/cluster/spare_record.h"
#include "proto/model/events/thin_chunk.h"
#include "proto/model/removal/gone_notice.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_pair.h"

// Compares the chunks as a peer would get them: "first-last:events" for each.
static void expect_chunks(struct log_fixture *log, uint64_t upper, const char *expected)
{
    char text[200] = "";
    struct read read;
    struct hash128 hash = {{0}};
    strand_init(&read, 0, upper);
    fixture_read(log, &read);
    ck_assert_int_eq(read.result, 0);
    for (struct bytes rest = block_bytes(read.block); rest.length > 0;) {
        struct chunk_header header;
        struct bytes chunk;
        ck_assert_int_eq(chunk_next(&rest, &header, &chunk), 0);
        ck_assert(hash128_equal(&header.prev_hash, &hash));
        hash = chunk_hash(chunk.data);
        snprintf(text + strlen(text), sizeof text - strlen(text), "%u-%u:%u ",
                 (unsigned)header.first, (unsigned)chunk_last(&header), chunk_events(&header));
    }
    ck_assert_str_eq(text, expected);
    read_deinit(&read);
}

// --- Pulling -------------------------------------------------------------------------------------

START_TEST(removed_events_do_not_leave_the_log)
{
    struct pair pair;
    setup(&pair);
    produce_chunks(&pair.origin, 5);
    remove_counters(&pair.origin, 8, 42);
    pull(&pair.origin, 50, &pair.copy);
    expect_chunks(&pair.copy, 50, "1-10:7 11-40:0 41-50:8 ");
    teardown(&pair);
}
END_TEST

START_TEST(a_hole_is_unexplained_until_its_removal_arrives_also_when_it_is_relayed)
{
    struct pair pair;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 3, 3);
    pull(&pair.origin, 20, &pair.copy);
    const struct gone_state *state = &pair.copy.store->gone->state;
    ck_assert_uint_eq(version_vector_get(&state->unexplained, ORIGIN), 10);
    strand_init(&read, 0, 20);
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(version_vector_get(&read.strand.removals, ORIGIN), 21);
    read_deinit(&read);
    pull(&pair.origin, 21, &pair.copy);
    ck_assert_uint_eq(state->unexplained.count, 0);
    teardown(&pair);
}
END_TEST

START_TEST(a_removal_that_arrived_as_a_hole_explains_no_other_hole)
{
    struct pair pair;
    struct log_fixture late;
    setup(&pair);
    fixture_init(&late, 7);
    late.config.actor = 8;
    fixture_open(&late);
    remove_counters(&pair.origin, 3, 3);
    produce_chunks(&pair.origin, 1);
    pull(&pair.origin, 1, &pair.copy);
    pull(&pair.origin, 11, &pair.copy);
    remove_counters(&pair.origin, 3, 4); // supersedes the first removal
    while (store_step_sweep(pair.origin.store, 1)) {
    }
    pull(&pair.origin, 1, &late);
    expect_chunks(&late, 1, "1-1:0 ");
    pull(&pair.copy, 11, &late);
    const struct gone_state *state = &late.store->gone->state;
    ck_assert_uint_eq(version_vector_get(&state->unexplained, ORIGIN), 11);
    pull(&pair.origin, 12, &late);
    ck_assert_uint_eq(state->unexplained.count, 0);
    fixture_close(&late);
    fixture_deinit(&late);
    teardown(&pair);
}
END_TEST

static void set_spared(struct log_fixture *log, uint16_t actor, bool is_spared)
{
    uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = 0, .actor = actor}, value);
    const struct append_record record = {bytes_of_text(SPARE_RECORD_KEY),
                                         bytes_of(value, is_spared ? sizeof value : 0)};
    struct append append = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(log, &append), 0);
}

// The copy gets a hole from a member whose removal has the id of one of its unconfirmed events.
static void send_hole_beside_branch(struct pair *pair)
{
    uint16_t own = pair->copy.config.actor;
    struct read read;
    set_spared(&pair->copy, own, true);
    produce_chunks(&pair->copy, 1);
    produce_chunks(&pair->origin, 1);
    remove_counters(&pair->origin, 3, 3);
    strand_init(&read, 0, 10);
    fixture_read(&pair->origin, &read);
    version_vector_clear(&read.strand.removals);
    ck_assert_int_eq(version_vector_set(&read.strand.removals, own, 5), 0);
    struct append append = {
        .kind = APPEND_CHUNKS, .bytes = block_bytes(read.block), .removals = &read.strand.removals};
    ck_assert_int_eq(fixture_submit(&pair->copy, &append), 0);
    read_deinit(&read);
    ck_assert_uint_eq(version_vector_get(&pair->copy.store->gone->state.unexplained, ORIGIN), 10);
}

START_TEST(unconfirmed_events_explain_a_hole_only_once_they_are_confirmed)
{
    struct pair pair;
    setup(&pair);
    send_hole_beside_branch(&pair);
    set_spared(&pair.copy, pair.copy.config.actor, false);
    ck_assert_uint_eq(pair.copy.store->gone->state.unexplained.count, 0);
    teardown(&pair);
}
END_TEST

static void remove_named(struct log_fixture *log, const char *names, uint16_t actor, uint64_t last)
{
    struct removal removal = {.names = {.text = bytes_of_text(names)}};
    ck_assert_int_eq(version_vector_set(&removal.position.vector, actor, last), 0);
    fixture_remove(log, &removal);
    removal_deinit(&removal);
}

// Returns up to which counter a new reader accounts for the origin's removals with its notice.
static uint64_t find_accounted(struct log_fixture *log)
{
    struct read read;
    read_init(&read, READ_CANONICAL);
    read.view.mode = VIEW_REPORTS;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(log->port)), 0);
    fixture_read(log, &read);
    ck_assert(read.result == 0 && read.gone.names.length > 0);
    uint64_t accounted = version_vector_get(&read.view.accounted.removals, ORIGIN);
    read_deinit(&read);
    return accounted;
}

// The loop's index is 1 if the removal 12 arrives as a hole, because the postponed 14 replaces it.
START_TEST(a_reader_accounts_for_the_removals_before_a_postponed_one)
{
    bool has_hole = _i == 1;
    struct pair pair;
    setup(&pair);
    uint16_t own = pair.copy.config.actor;
    set_spared(&pair.copy, own, true);
    produce_chunks(&pair.copy, 1);
    produce_chunks(&pair.origin, 1);
    remove_named(&pair.origin, "/**", ORIGIN, 3);
    pull(&pair.origin, 11, &pair.copy);
    remove_named(&pair.origin, "/kind0/**", has_hole ? own : ORIGIN, 4);
    remove_named(&pair.origin, "/kind1/**", ORIGIN, 5);
    remove_named(&pair.origin, "/kind0/**", own, 6);
    remove_named(&pair.origin, "/kind2/**", own, 7);
    for (int i = 0; i < 100; i++) {
        fixture_index(&pair.origin);
        store_step_sweep(pair.origin.store, pair.origin.now_ms);
    }
    pull(&pair.origin, 15, &pair.copy);
    ck_assert_uint_eq(find_accounted(&pair.copy), has_hole ? 11 : 13);
    fixture_close(&pair.copy);
    fixture_open(&pair.copy);
    ck_assert_uint_eq(find_accounted(&pair.copy), has_hole ? 11 : 13);
    set_spared(&pair.copy, own, false);
    ck_assert_uint_eq(find_accounted(&pair.copy), 15);
    teardown(&pair);
}
END_TEST

static void rescue(struct log_fixture *log, uint64_t common)
{
    uint16_t former = log->config.actor++;
    struct append append = {.kind = APPEND_ACTOR, .actor = log->config.actor, .first = 100};
    ck_assert_int_eq(fixture_submit(log, &append), 0);
    set_spared(log, former, false);
    ck_assert_uint_eq(version_vector_get(&log->store->gone->state.unexplained, ORIGIN), 10);
    uint8_t value[RESCUE_RECORD_BYTES];
    rescue_record_encode((struct rescue_record){{common, former}, true}, value);
    const struct append_record record = {bytes_of_text(RESCUE_RECORD_KEY),
                                         bytes_of(value, sizeof value)};
    append = (struct append){.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(log, &append), 0);
}

START_TEST(a_rescued_branch_explains_no_hole)
{
    struct pair pair;
    setup(&pair);
    send_hole_beside_branch(&pair);
    rescue(&pair.copy, 0);
    fixture_close(&pair.copy);
    fixture_open(&pair.copy);
    pull(&pair.origin, 11, &pair.copy);
    ck_assert_uint_eq(version_vector_get(&pair.copy.store->gone->state.unexplained, ORIGIN), 10);
    teardown(&pair);
}
END_TEST

START_TEST(a_rescue_that_finds_no_branch_lets_the_events_explain_a_hole)
{
    struct pair pair;
    setup(&pair);
    send_hole_beside_branch(&pair);
    rescue(&pair.copy, COUNTER_MAX);
    ck_assert_uint_eq(pair.copy.store->gone->state.unexplained.count, 0);
    teardown(&pair);
}
END_TEST

// The read begins at the chunk before the range, or at the range itself.
START_TEST(a_read_in_arrival_order_passes_a_lost_range_at_the_head)
{
    struct pair pair;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 1);
    pull(&pair.origin, 10, &pair.copy);
    skip_lost(&pair.copy, (struct done_range){ORIGIN, 11, 20});
    read_init(&read, READ_ARRIVAL);
    read.arrival.ordinal = 1 + (uint64_t)_i;
    read.arrival.ordinal_end = store_port_ordinal(pair.copy.port);
    ck_assert_int_eq(version_vector_set(&read.lower, ORIGIN, 10 * (uint64_t)_i), 0);
    ck_assert_int_eq(version_vector_set(&read.upper, ORIGIN, 20), 0);
    fixture_read(&pair.copy, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert(read.done);
    ck_assert_uint_eq(version_vector_get(&read.vector, ORIGIN), 20);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(the_ordinal_of_a_lost_range_at_the_head_survives_a_restart)
{
    struct pair pair;
    const struct hash128 hash = {{1}};
    struct append lost = {.kind = APPEND_HOLLOW,
                          .actor = ORIGIN,
                          .first = 11,
                          .last = 20,
                          .bytes = bytes_of(hash.bytes, sizeof hash.bytes)};
    setup(&pair);
    produce_chunks(&pair.origin, 1);
    pull(&pair.origin, 10, &pair.copy);
    ck_assert_int_eq(fixture_submit(&pair.copy, &lost), 0);
    ck_assert_uint_eq(store_port_ordinal(pair.copy.port), 2);
    fixture_close(&pair.copy);
    fixture_open(&pair.copy);
    ck_assert_uint_eq(store_port_ordinal(pair.copy.port), 2);
    teardown(&pair);
}
END_TEST

START_TEST(a_head_inside_an_empty_range_gets_the_rest_of_it)
{
    struct pair pair;
    struct log_fixture late;
    struct read read;
    setup(&pair);
    fixture_init(&late, 7);
    late.config.actor = 8;
    fixture_open(&late);
    produce_chunks(&pair.origin, 5);
    pull(&pair.origin, 20, &late);
    remove_counters(&pair.origin, 1, 40);
    pull(&pair.origin, 50, &pair.copy);
    strand_init(&read, 20, 50);
    ck_assert_int_eq(send_step(&pair.copy, &read, &late), 0);
    ck_assert_uint_eq(read.strand.swept_first, 1);
    read_deinit(&read);
    expect_chunks(&late, 50, "1-10:10 11-20:10 21-40:0 41-50:10 ");
    fixture_close(&late);
    fixture_deinit(&late);
    teardown(&pair);
}
END_TEST

START_TEST(duplicates_with_other_holes_are_not_forks)
{
    struct pair pair;
    struct log_fixture other;
    setup(&pair);
    fixture_init(&other, 8);
    other.config.actor = 8;
    fixture_open(&other);
    produce_chunks(&pair.origin, 5);
    pull(&pair.origin, 50, &other);
    remove_counters(&pair.origin, 1, 40);
    pull(&pair.origin, 50, &pair.copy);
    ck_assert_int_eq(send_range(&other, 10, 20, &pair.copy), STORE_DUPLICATE);
    ck_assert_int_eq(send_range(&other, 30, 40, &pair.copy), STORE_DUPLICATE);
    ck_assert_int_eq(send_range(&pair.copy, 0, 40, &other), STORE_DUPLICATE);
    fixture_close(&other);
    fixture_deinit(&other);

    fixture_init(&other, 9); // another history of the origin
    fixture_open(&other);
    produce_chunks(&other, 5);
    ck_assert_int_eq(send_range(&other, 30, 40, &pair.copy), STORE_FORK);
    ck_assert_int_eq(send_range(&pair.copy, 0, 40, &other), STORE_FORK);
    fixture_close(&other);
    fixture_deinit(&other);
    teardown(&pair);
}
END_TEST

START_TEST(an_empty_range_is_cut_at_a_seal)
{
    struct pair pair;
    struct log_fixture late;
    struct read read;
    setup(&pair);
    fixture_init(&late, 7);
    late.config.actor = 8;
    fixture_open(&late);
    produce_chunks(&pair.origin, 2);
    const struct hash128 seal_hash = store_port_end(pair.origin.port, ORIGIN)->hash;
    produce_chunks(&pair.origin, 2);
    remove_counters(&pair.origin, 1, 40);
    pull(&pair.origin, 40, &pair.copy);
    strand_init(&read, 0, 20);
    fixture_read(&pair.copy, &read);
    ck_assert_ptr_null(read.block);
    read.strand.upper_hash = seal_hash;
    ck_assert_int_eq(send_step(&pair.copy, &read, &late), 0);
    read_deinit(&read);
    ck_assert_uint_eq(head_of(&late), 20);
    ck_assert(hash128_equal(&store_port_end(late.port, ORIGIN)->hash, &seal_hash));
    fixture_close(&late);
    fixture_deinit(&late);
    teardown(&pair);
}
END_TEST

// Only the middle chunk of each produce keeps an event.
START_TEST(empty_ranges_do_not_hide_the_ends_of_produces)
{
    enum { EVENTS = 3 * CHUNK_EVENTS_MAX, PRODUCES = 4 };
    struct pair pair;
    struct read read;
    setup(&pair);
    uint64_t removed = 0;
    for (unsigned i = 0; i < PRODUCES; i++) {
        fixture_produce(&pair.origin, EVENTS);
    }
    for (uint64_t kept = EVENTS / 2; kept < EVENTS * PRODUCES; kept += EVENTS) {
        remove_counters(&pair.origin, removed + 1, kept - 1);
        removed = kept;
    }
    pull(&pair.origin, EVENTS * PRODUCES, &pair.copy);
    strand_init(&read, CHUNK_EVENTS_MAX, EVENTS * PRODUCES);
    read.bytes_max = 1;
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(read.strand.position.counter, EVENTS);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

START_TEST(a_removal_after_a_seal_makes_only_reads_beyond_the_seal_stale)
{
    for (uint64_t upper = 20; upper <= 30; upper += 10) {
        struct pair pair;
        struct read read;
        struct removal removal = {.names = {.text = bytes_of_text("/**")}, .is_behind_seals = true};
        setup(&pair);
        produce_chunks(&pair.origin, 3);
        ck_assert_int_eq(version_vector_set(&pair.origin.store->gone->seals, ORIGIN, 21), 0);
        strand_init(&read, 10, upper);
        fixture_read(&pair.origin, &read);
        ck_assert_int_eq(position_add(&removal.position, ORIGIN, 21, 30), 0);
        fixture_remove(&pair.origin, &removal);
        ck_assert_int_eq(store_read_is_stale(pair.origin.port, &read, 10), upper > 20);
        removal_deinit(&removal);
        read_deinit(&read);
        teardown(&pair);
    }
}
END_TEST

START_TEST(a_read_is_stale_only_after_a_removal_that_reaches_it)
{
    struct pair pair;
    struct read read;
    setup(&pair);
    produce_chunks(&pair.origin, 3);
    strand_init(&read, 10, 30);
    fixture_read(&pair.origin, &read);
    remove_counters(&pair.origin, 10, 10);
    ck_assert(!store_read_is_stale(pair.origin.port, &read, 10));
    remove_counters(&pair.origin, 11, 11);
    ck_assert(store_read_is_stale(pair.origin.port, &read, 10));
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

// Returns the count of the origin's strand, or -1 if the log cannot count now.
static int count_events(struct log_fixture *log)
{
    struct read read;
    read_init(&read, READ_COUNTS);
    read.view.began_serial = store_port_gone_serial(log->port);
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(log->port)), 0);
    while (read.result == 0 && !read.done) {
        fixture_read(log, &read);
    }
    int count = read.result == 0 ? (int)version_vector_get(&read.counts.events, ORIGIN) - 1 : -1;
    read_deinit(&read);
    return count;
}

START_TEST(only_the_events_of_users_are_counted_and_only_after_the_sweep)
{
    struct pair pair;
    setup(&pair);
    produce_chunks(&pair.origin, 5);
    fixture_produce_system(&pair.origin, 3);
    produce_chunks(&pair.origin, 1);
    ck_assert_int_eq(count_events(&pair.origin), 60);
    remove_counters(&pair.origin, 8, 42);
    ck_assert_int_eq(count_events(&pair.origin), -1);
    pull(&pair.origin, 50, &pair.copy);
    ck_assert_int_eq(count_events(&pair.copy), -1);
    fixture_index(&pair.origin);
    while (store_step_sweep(pair.origin.store, 1)) {
    }
    ck_assert_int_eq(count_events(&pair.origin), 25);
    teardown(&pair);
}
END_TEST

// --- Repairs -------------------------------------------------------------------------------------

START_TEST(a_repair_keeps_the_holes_of_both_sides)
{
    struct pair pair;
    struct read whole;
    struct read thin;
    setup(&pair);
    produce_chunks(&pair.origin, 2);
    read_chunk(&pair.origin, 1, &whole);
    remove_counters(&pair.origin, 2, 3);
    pull(&pair.origin, 20, &pair.copy);
    lose_chunk(&pair.copy, 1);
    ck_assert_int_eq(repair(&pair.copy, 1, NULL), STORE_NOT_FOUND);
    ck_assert_int_eq(repair(&pair.copy, 1, &whole), 0);
    expect_chunks(&pair.copy, 20, "1-10:8 11-20:10 ");

    remove_counters(&pair.origin, 5, 5);
    read_chunk(&pair.origin, 1, &thin);
    lose_chunk(&pair.copy, 1);
    ck_assert_int_eq(repair(&pair.copy, 1, &thin), 0);
    expect_chunks(&pair.copy, 20, "1-10:7 11-20:10 ");
    struct chunk_place place;
    ck_assert_int_eq(strand_place_of(pair.copy.store, ORIGIN, 1, &place), 0);
    ck_assert_uint_eq(place.record.gone, 0x16);
    ck_assert_uint_eq(version_vector_get(&pair.copy.store->gone->state.needed, ORIGIN), 22);
    teardown(&pair);
}
END_TEST

START_TEST(damaged_chunks_inside_the_range_of_a_peer_become_one_range)
{
    struct pair pair;
    struct read range;
    struct damaged_chunk damage;
    struct reason reason;
    setup(&pair);
    produce_chunks(&pair.origin, 7);
    remove_counters(&pair.origin, 11, 60);
    pull(&pair.origin, 70, &pair.copy);
    for (uint64_t first = 21; first <= 41; first += 10) {
        lose_chunk(&pair.origin, first);
        store_corrupt(pair.origin.store, ORIGIN, first, &reason);
    }
    read_chunk(&pair.copy, 31, &range);
    ck_assert_int_eq(repair(&pair.origin, 31, &range), 0);
    ck_assert(!store_next_damage(pair.origin.store, (struct damaged_chunk){0}, &damage));
    struct chunk_place place;
    ck_assert_int_eq(strand_place_of(pair.origin.store, ORIGIN, 31, &place), 0);
    ck_assert(place.record.is_empty && place.first == 21 && place.record.last == 50);
    expect_chunks(&pair.origin, 70, "1-10:10 11-60:0 61-70:10 ");
    read_chunk(&pair.origin, 21, &range);
    struct chunk_header header;
    struct hash128 hash;
    chunk_header_load(range.block->data, &header);
    ck_assert_int_eq(strand_chunk_hash(pair.origin.store, ORIGIN, 11, &place, &hash), 0);
    ck_assert(hash128_equal(&header.prev_hash, &hash));
    ck_assert_int_eq(repair(&pair.origin, 31, &range), STORE_DUPLICATE);
    fixture_sort(&pair.origin);
    ck_assert_int_eq(fixture_read_matching(&pair.origin, "**"), 0);
    teardown(&pair);
}
END_TEST

START_TEST(a_damaged_range_is_rebuilt_after_the_damaged_chunk_before_it)
{
    struct pair pair;
    struct read before;
    setup(&pair);
    produce_chunks(&pair.origin, 5);
    remove_counters(&pair.origin, 21, 40);
    pull(&pair.origin, 50, &pair.copy);
    lose_chunk(&pair.copy, 11);
    lose_chunk(&pair.copy, 21);
    ck_assert_int_eq(repair(&pair.copy, 21, NULL), STORE_GAP);
    read_chunk(&pair.origin, 11, &before);
    ck_assert_int_eq(repair(&pair.copy, 11, &before), 0);
    ck_assert_int_eq(repair(&pair.copy, 21, NULL), 0);
    expect_chunks(&pair.copy, 50, "1-10:10 11-20:10 21-40:0 41-50:10 ");
    teardown(&pair);
}
END_TEST

// The produce has three chunks, and the second or the third one is rebuilt.
START_TEST(a_rebuilt_range_ends_a_produce_only_if_the_lost_one_did)
{
    enum { EVENTS = 3 * CHUNK_EVENTS_MAX };
    const uint64_t first = (uint64_t)_i * CHUNK_EVENTS_MAX + 1;
    struct pair pair;
    struct read read;
    setup(&pair);
    fixture_produce(&pair.origin, EVENTS);
    produce_chunks(&pair.origin, 1);
    remove_counters(&pair.origin, first, first + CHUNK_EVENTS_MAX - 1);
    pull(&pair.origin, EVENTS + 10, &pair.copy);
    lose_chunk(&pair.copy, first);
    ck_assert_int_eq(repair(&pair.copy, first, NULL), 0);
    strand_init(&read, 0, EVENTS + 10);
    read.bytes_max = 1;
    fixture_read(&pair.copy, &read);
    ck_assert_uint_eq(read.strand.position.counter, EVENTS);
    read_deinit(&read);
    teardown(&pair);
}
END_TEST

// --- Lost removals -------------------------------------------------------------------------------

// Returns the number of removals that the log would store again, each of which must take event 3.
static unsigned count_lost_removals(struct log_fixture *log)
{
    struct read read;
    unsigned count = 0;
    read_init(&read, READ_LOST_REMOVALS);
    while (!read.done) {
        fixture_read(log, &read);
        ck_assert_int_eq(read.result, 0);
        if (read.lost_removals.data.length > 0) {
            struct removal removal;
            ck_assert_int_eq(removal_decode(buffer_bytes(&read.lost_removals.data), &removal), 0);
            ck_assert(position_is_done(&removal.position, (struct event_id){3, ORIGIN}));
            removal_deinit(&removal);
            ck_assert_uint_eq(read.lost_removals.id.counter, 12);
            count++;
        }
    }
    read_deinit(&read);
    return count;
}

START_TEST(an_earlier_equal_removal_does_not_replace_a_lost_one)
{
    struct pair pair;
    struct append lost = {.kind = APPEND_HOLLOW, .actor = ORIGIN, .first = 12, .last = 12};
    setup(&pair);
    produce_chunks(&pair.origin, 1);
    remove_counters(&pair.origin, 3, 3);
    remove_counters(&pair.origin, 3, 3);
    remove_counters(&pair.origin, 5, 5);
    lose_chunk(&pair.origin, 12);
    ck_assert_int_eq(fixture_submit(&pair.origin, &lost), 0);
    ck_assert_uint_eq(count_lost_removals(&pair.origin), 1);
    teardown(&pair);
}
END_TEST

START_TEST(a_removal_in_a_lost_range_is_found_until_it_is_repeated)
{
    for (unsigned is_settled = 0; is_settled < 2; is_settled++) {
        struct pair pair;
        struct append lost = {.kind = APPEND_HOLLOW, .actor = ORIGIN, .first = 12, .last = 12};
        setup(&pair);
        produce_chunks(&pair.origin, 1);
        remove_counters(&pair.origin, 1, 1);
        remove_counters(&pair.origin, 3, 3);
        remove_counters(&pair.origin, 5, 5);
        while (is_settled && store_step_sweep(pair.origin.store, 1)) {
        }
        ck_assert_uint_eq(count_lost_removals(&pair.origin), 0);
        lose_chunk(&pair.origin, 12);
        ck_assert_int_eq(fixture_submit(&pair.origin, &lost), 0);
        ck_assert_uint_ne(store_port_losses(pair.origin.port), 0);
        ck_assert_uint_eq(count_lost_removals(&pair.origin), 1);
        remove_counters(&pair.origin, 3, 3);
        ck_assert_uint_eq(count_lost_removals(&pair.origin), 0);
        while (store_step_sweep(pair.origin.store, 1)) {
        }
        ck_assert_uint_eq(count_lost_removals(&pair.origin), 0);
        teardown(&pair);
    }
}
END_TEST

static Suite *suite(void)
{
    Suite *suite = suite_create("log_holes");
    suite_add(suite, removed_events_do_not_leave_the_log);
    suite_add(suite, a_hole_is_unexplained_until_its_removal_arrives_also_when_it_is_relayed);
    suite_add(suite, a_removal_that_arrived_as_a_hole_explains_no_other_hole);
    suite_add(suite, unconfirmed_events_explain_a_hole_only_once_they_are_confirmed);
    suite_add_loop(suite, a_reader_accounts_for_the_removals_before_a_postponed_one, 0, 2);
    suite_add(suite, a_rescued_branch_explains_no_hole);
    suite_add(suite, a_rescue_that_finds_no_branch_lets_the_events_explain_a_hole);
    suite_add_loop(suite, a_read_in_arrival_order_passes_a_lost_range_at_the_head, 0, 2);
    suite_add(suite, the_ordinal_of_a_lost_range_at_the_head_survives_a_restart);
    suite_add(suite, a_head_inside_an_empty_range_gets_the_rest_of_it);
    suite_add(suite, duplicates_with_other_holes_are_not_forks);
    suite_add(suite, an_empty_range_is_cut_at_a_seal);
    suite_add(suite, empty_ranges_do_not_hide_the_ends_of_produces);
    suite_add(suite, a_removal_after_a_seal_makes_only_reads_beyond_the_seal_stale);
    suite_add(suite, a_read_is_stale_only_after_a_removal_that_reaches_it);
    suite_add(suite, only_the_events_of_users_are_counted_and_only_after_the_sweep);
    suite_add(suite, a_repair_keeps_the_holes_of_both_sides);
    suite_add(suite, damaged_chunks_inside_the_range_of_a_peer_become_one_range);
    suite_add(suite, a_damaged_range_is_rebuilt_after_the_damaged_chunk_before_it);
    suite_add_loop(suite, a_rebuilt_range_ends_a_produce_only_if_the_lost_one_did, 1, 3);
    suite_add(suite, an_earlier_equal_removal_does_not_replace_a_lost_one);
    suite_add(suite, a_removal_in_a_lost_range_is_found_until_it_is_repeated);
    return suite;
}

int main(void)
{
    return check_main(suite());
}
