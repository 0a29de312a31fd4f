// Chunks that rot: they are never taken for absent, the rest goes on, and when they are repaired
// everything is as it was.
#include "proto/base/limits.h"
#include "proto/model/reading/namespace_row.h"
#include "storage/index/internal.h"
#include "storage/indexer/indexer.h"
#include "storage/keys.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static struct bytes key_of(struct event_id id, uint8_t key[EVENT_ID_KEY_LENGTH])
{
    event_id_encode_key(id, key);
    return bytes_of(key, EVENT_ID_KEY_LENGTH);
}

// Copies the chunk, then damages it on the disk: a bit, or all of it is gone.
static void damage(struct log_fixture *fixture, struct event_id id, bool is_removed,
                   struct buffer *copy)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    ck_assert_int_eq(disk_get(fixture->log, LOG_CHUNKS, key_of(id, key), copy), 0);
    if (is_removed) {
        ck_assert_int_eq(disk_medium_remove(fixture->log_medium, LOG_CHUNKS, key_of(id, key)), 0);
    } else {
        ck_assert_int_eq(disk_medium_flip(fixture->log_medium, LOG_CHUNKS, key_of(id, key),
                                          random_below(&fixture->random, copy->length * 8)),
                         0);
    }
}

static int repair(struct log_fixture *fixture, struct bytes chunk)
{
    struct append append = {.kind = APPEND_REPAIR, .bytes = chunk};
    return fixture_submit(fixture, &append);
}

static struct event_id last_matching(struct log_fixture *fixture, const char *pattern, uint64_t n,
                                     int expected)
{
    struct read read;
    read_init(&read, READ_LAST);
    read.filter = fixture_filter(pattern);
    read.last.count = n;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture->port)), 0);
    fixture_search(fixture, &read);
    ck_assert_int_eq(read.result, expected);
    struct event_id found = read.last.first;
    read_deinit(&read);
    return found;
}

static uint64_t indexed_events(struct log_fixture *fixture)
{
    struct read read;
    uint64_t events = 0;
    read_init(&read, READ_NAMESPACES);
    read.filter = fixture_filter("/**");
    read.namespaces.page_max = 1000;
    while (!read.done) {
        fixture_read(fixture, &read);
        ck_assert_msg(read.result == 0, "%s", read.reason.text);
        struct bytes rest = buffer_bytes(&read.namespaces.rows);
        while (rest.length > 0) {
            struct namespace_row row;
            ck_assert_int_eq(namespace_row_next(&rest, &row), 0);
            events += row.events;
        }
    }
    read_deinit(&read);
    return events;
}

static void end(struct log_fixture *fixture, struct buffer *copy)
{
    buffer_deinit(copy);
    fixture_close(fixture);
    fixture_deinit(fixture);
}

static struct store_status status_of(struct log_fixture *fixture)
{
    struct store_status status;
    store_status(fixture->store, &status);
    return status;
}

// --- The index -----------------------------------------------------------------------------------

// Twenty chunks of six events in many namespaces, so that patterns go through the index; one of
// them damaged before the index has it. Returns the id where that begins.
static struct event_id setup_damaged(struct log_fixture *fixture, uint64_t seed,
                                     struct buffer *copy)
{
    fixture_init(fixture, seed);
    fixture->config.recent_bytes_max = 1;
    fixture->names_count = 300;
    fixture_open(fixture);
    for (unsigned i = 0; i < 20; i++) {
        fixture_produce(fixture, 6);
    }
    struct event_id id = fixture->events[6 * random_below(&fixture->random, 19)].id;
    damage(fixture, id, seed % 2 == 0, copy);
    return id;
}

START_TEST(the_index_passes_over_a_damaged_chunk_and_has_it_when_it_is_repaired)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < 20; round++) {
        struct log_fixture fixture;
        struct buffer copy = {0};
        struct event_id id = setup_damaged(&fixture, seed + round, &copy);
        const char *name = fixture.events[id.counter - 1].name;
        const char *other = "/kind1/name2999";
        ck_assert_uint_eq(indexed_events(&fixture), 114);
        ck_assert_int_eq(fixture_read_matching(&fixture, name), ERR_CORRUPT);
        ck_assert_int_eq(fixture_read_matching(&fixture, other), ERR_CORRUPT); // it may be in there
        last_matching(&fixture, other, 1, ERR_CORRUPT);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 1);
        struct damaged_chunk listed;
        ck_assert(store_next_damage(fixture.store, (struct damaged_chunk){0}, &listed));
        ck_assert_uint_eq(listed.first, id.counter);
        ck_assert_uint_eq(listed.last, id.counter + 5);
        ck_assert(!store_next_damage(fixture.store, listed, &listed));
        if (round % 3 == 0) { // what was passed over is remembered
            fixture_close(&fixture);
            fixture_open(&fixture);
            ck_assert_uint_eq(indexed_events(&fixture), 114);
            ck_assert_int_eq(fixture_read_matching(&fixture, name), ERR_CORRUPT);
        }
        ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
        if (round % 2 == 0) { // whether the index has looked already or not
            fixture_index(&fixture);
        }
        ck_assert_int_eq(fixture_read_matching(&fixture, name), 0);
        ck_assert_int_eq(fixture_read_matching(&fixture, other), 0);
        ck_assert_uint_eq(last_matching(&fixture, "/kind*/*", 120, 0).counter, 1);
        fixture_index(&fixture);
        ck_assert_uint_eq(indexed_events(&fixture), 120);
        ck_assert_int_eq(fixture_read_matching(&fixture, name), 0);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
        ck_assert_uint_eq(last_matching(&fixture, "/kind*/*", 120, 0).counter, 1);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        end(&fixture, &copy);
    }
}
END_TEST

// The repaired chunk is added, and all others written with it, while somebody waits for those.
START_TEST(who_waits_for_the_index_is_not_forgotten_over_a_repair)
{
    struct log_fixture fixture;
    struct buffer copy = {0};
    setup_damaged(&fixture, test_seed(), &copy);
    fixture_index(&fixture);
    fixture_produce(&fixture, 6);
    ck_assert(store_step_index(fixture.store)); // has it, and has not written it
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
    ck_assert_uint_eq(indexed_events(&fixture), 126);
    end(&fixture, &copy);
}
END_TEST

START_TEST(a_namespace_that_the_index_has_lost_comes_back)
{
    struct log_fixture fixture;
    fixture_init(&fixture, 17);
    fixture.names_count = 3000; // more than are counted in one step
    fixture_open(&fixture);
    for (unsigned i = 0; i < 400; i++) {
        fixture_produce(&fixture, 60);
    }
    uint64_t events = indexed_events(&fixture);
    for (unsigned i = 0; i < 10; i++) {
        store_step_census(fixture.store);
        ck_assert(!store_step_index(fixture.store));
    }
    struct bytes lost =
        bytes_of_text(fixture.events[random_below(&fixture.random, fixture.events_count)].name);
    ck_assert_int_eq(disk_medium_remove(fixture.index_medium, INDEX_NAMESPACES, lost), 0);
    ck_assert_uint_lt(indexed_events(&fixture), events);
    for (unsigned i = 0; i < 10; i++) {
        store_step_census(fixture.store);
    }
    ck_assert_uint_eq(indexed_events(&fixture), events);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// The note of what was passed over is on the disk before the part that covers it. After a start
// that begins before both, the chunk is passed over again, then added.
START_TEST(a_note_that_outlives_its_part_hides_nothing)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < 20; round++) {
        struct log_fixture fixture;
        struct buffer copy = {0};
        setup_damaged(&fixture, seed + round, &copy);
        fixture_index(&fixture);
        ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
        fixture_abandon(&fixture);
        fixture_open(&fixture);
        for (unsigned steps = 0; steps < 3; steps++) {
            (void)store_step_index(fixture.store);
            for (unsigned i = 0; i < 20; i++) {
                ck_assert_int_eq(fixture_read_matching(&fixture, fixture.events[6 * i].name), 0);
            }
        }
        fixture_index(&fixture);
        ck_assert_uint_eq(indexed_events(&fixture), 120);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
        end(&fixture, &copy);
    }
}
END_TEST

// The index is lost after the repair and before it has the chunk: it passes over it once more. A
// crash at any step of building it anew hides nothing.
START_TEST(an_index_that_is_rebuilt_keeps_its_note)
{
    uint64_t seed = test_seed();
    for (unsigned steps = 0; steps < 8; steps++) {
        struct log_fixture fixture;
        struct buffer copy = {0};
        setup_damaged(&fixture, seed + steps, &copy);
        fixture_index(&fixture);
        ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
        store_lose_index(fixture.store, ERR_CORRUPT);
        fixture.store->index->part_events_max = 1;
        for (unsigned i = 0; i < steps; i++) {
            (void)store_step_index(fixture.store);
        }
        fixture_abandon(&fixture);
        fixture_open(&fixture);
        fixture_index(&fixture);
        ck_assert_uint_eq(indexed_events(&fixture), 120);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/kind*/*"), 0);
        end(&fixture, &copy);
    }
}
END_TEST

// --- Repair --------------------------------------------------------------------------------------

START_TEST(only_the_chunk_that_was_there_takes_its_place)
{
    struct log_fixture fixture;
    struct buffer copies[3] = {0};
    fixture_init(&fixture, 5);
    fixture_open(&fixture);
    fixture_produce(&fixture, 6);
    fixture_produce(&fixture, 6);
    fixture_produce(&fixture, 6);
    ck_assert_int_eq(repair(&fixture, bytes_of("?", 1)), ERR_CORRUPT);
    for (unsigned i = 0; i < 3; i++) {
        damage(&fixture, fixture.events[6 * i].id, true, &copies[i]);
    }
    // Another chunk of the same place: a byte of an event differs, everything else is right.
    struct chunk_header header;
    struct buffer body = {0};
    struct buffer forged = {0};
    struct buffer scratch = {0};
    struct bytes plain;
    ck_assert_int_eq(chunk_header_parse(buffer_bytes(&copies[2]), &header), 0);
    ck_assert_int_eq(chunk_body(&header, buffer_bytes(&copies[2]), &scratch, &plain), 0);
    ck_assert_int_eq(buffer_append(&body, plain), 0);
    body.data[body.length - 1] ^= 1;
    ck_assert_int_eq(chunk_append(&forged, &header, buffer_bytes(&body), NULL), 0);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&forged)), STORE_FORK);
    // What is behind it must be there first, because that names its hash.
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copies[0])), STORE_GAP);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copies[2])), 0);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copies[2])), STORE_DUPLICATE);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copies[1])), 0);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copies[0])), 0);
    header.first += 100;
    buffer_clear(&forged);
    ck_assert_int_eq(chunk_append(&forged, &header, plain, NULL), 0);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&forged)), ERR_INVALID);
    fixture_abandon(&fixture);
    disk_medium_crash(fixture.log_medium, disk_medium_unsynced(fixture.log_medium));
    fixture_open(&fixture);
    ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
    for (unsigned i = 0; i < 3; i++) {
        buffer_deinit(&copies[i]);
    }
    buffer_deinit(&body);
    buffer_deinit(&forged);
    buffer_deinit(&scratch);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_strand_ends_before_damage_and_then_names_it)
{
    struct log_fixture fixture;
    struct buffer copy = {0};
    struct read read;
    fixture_init(&fixture, 6);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 5; i++) {
        fixture_produce(&fixture, 6);
    }
    damage(&fixture, fixture.events[12].id, false, &copy);
    read_init(&read, READ_STRAND);
    read.strand.position.actor = 1;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_eq(read.block->events, 12);
    ck_assert(!read.done);
    block_unref(read.block);
    read.block = NULL;
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(read.reason.text, "13.1"));
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_eq(read.block->events, 18);
    ck_assert(read.done);
    read_deinit(&read);
    end(&fixture, &copy);
}
END_TEST

// --- Scrub ---------------------------------------------------------------------------------------

static void scrub_round(struct log_fixture *fixture)
{
    uint64_t rounds = status_of(fixture).scrub_rounds;
    while (store_step_scrub(fixture->store)) {
    }
    ck_assert_uint_eq(status_of(fixture).scrub_rounds, rounds + 1);
}

START_TEST(the_scrub_finds_what_nobody_reads)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < 20; round++) {
        struct log_fixture fixture;
        struct buffer copy = {0};
        fixture_init(&fixture, seed + round);
        fixture_open(&fixture);
        for (unsigned i = 0; i < 30; i++) {
            fixture_produce(&fixture, 6);
            fixture_replicate(&fixture, 0, 3);
            fixture_replicate(&fixture, 2, 2);
        }
        scrub_round(&fixture);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        struct event_id id;
        uint8_t key[EVENT_ID_KEY_LENGTH];
        struct buffer found = {0};
        do {
            buffer_clear(&found);
            id = fixture.events[random_below(&fixture.random, fixture.events_count)].id;
        } while (disk_get(fixture.log, LOG_CHUNKS, key_of(id, key), &found) != 0);
        buffer_deinit(&found);
        damage(&fixture, id, round % 2 == 0, &copy);
        scrub_round(&fixture);
        scrub_round(&fixture);
        struct damaged_chunk listed;
        ck_assert(store_next_damage(fixture.store, (struct damaged_chunk){0}, &listed));
        ck_assert_uint_eq(listed.first, id.counter);
        ck_assert_uint_eq(listed.actor, id.actor);
        ck_assert_uint_eq(status_of(&fixture).corrupt_chunks, 1);
        ck_assert_int_eq(repair(&fixture, buffer_bytes(&copy)), 0);
        ck_assert_uint_eq(status_of(&fixture).repaired_chunks, 1);
        scrub_round(&fixture);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        end(&fixture, &copy);
    }
}
END_TEST

START_TEST(the_scrub_goes_on_where_it_was_after_a_restart)
{
    enum { CHUNKS = 200 * 64 };
    struct log_fixture fixture;
    fixture_init(&fixture, 15);
    fixture_open(&fixture);
    for (unsigned i = 0; i < CHUNKS; i++) {
        fixture_produce(&fixture, 1);
    }
    for (unsigned i = 0; i < 130; i++) {
        ck_assert(store_step_scrub(fixture.store));
    }
    fixture_produce(&fixture, 1);
    fixture_close(&fixture);
    fixture_open(&fixture);
    while (store_step_scrub(fixture.store)) {
        ck_assert_uint_lt(status_of(&fixture).scrub_checked, 100 * 64);
    }
    ck_assert_uint_eq(status_of(&fixture).corrupt_chunks, 0);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// --- Losses --------------------------------------------------------------------------------------

// The owner of that strand may be gone, and this node may have the only copy of the later chunks.
START_TEST(a_missing_chunk_of_another_actor_does_not_end_its_strand)
{
    struct log_fixture fixture;
    struct buffer copy = {0};
    fixture_init(&fixture, 8);
    fixture.config.has_peers = true;
    fixture_open(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        fixture_replicate(&fixture, 0, 1);
    }
    struct event_id last = fixture.events[fixture.events_count - 1].id;
    damage(&fixture, fixture.events[0].id, true, &copy);
    fixture_abandon(&fixture);
    fixture_open(&fixture);
    ck_assert(version_vector_covers(store_port_vector(fixture.port), last));
    ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 1);
    buffer_deinit(&copy);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(with_peers_a_hole_ends_the_strand_and_the_node_starts)
{
    struct log_fixture fixture;
    struct buffer copies[2] = {0};
    fixture_init(&fixture, 8);
    fixture.config.has_peers = true;
    fixture_open(&fixture);
    for (unsigned i = 0; i < 5; i++) {
        fixture_produce(&fixture, 6);
    }
    fixture_replicate(&fixture, 0, 1);
    uint64_t theirs = fixture.events[30].id.counter;
    damage(&fixture, fixture.events[12].id, true, &copies[0]);
    damage(&fixture, fixture.events[30].id, true, &copies[1]);
    fixture_abandon(&fixture);
    for (uint64_t ordinal = 3; ordinal <= 6; ordinal += 3) { // a lost write has these too
        uint8_t key[ARRIVAL_KEY_LENGTH];
        store_be64(key, ordinal);
        ck_assert_int_eq(
            disk_medium_remove(fixture.log_medium, LOG_ARRIVALS, bytes_of(key, sizeof key)), 0);
    }
    fixture_open(&fixture);
    ck_assert_uint_eq(version_vector_get(store_port_vector(fixture.port), 1), 12);
    ck_assert_uint_eq(version_vector_get(store_port_vector(fixture.port), 2), 0);
    ck_assert_ptr_nonnull(strstr(fixture.recovery.loss.text, "actor 1 above counter 12"));
    ck_assert_ptr_nonnull(strstr(fixture.recovery.loss.text, "actor 2 above counter 0"));
    ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
    // It comes again from somebody else, and then everything is as it was.
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&copies[1])};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    ck_assert_uint_ge(version_vector_get(store_port_vector(fixture.port), 2), theirs);
    append.bytes = buffer_bytes(&copies[0]);
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    ck_assert_uint_eq(version_vector_get(store_port_vector(fixture.port), 1), 18);
    buffer_deinit(&copies[0]);
    buffer_deinit(&copies[1]);
    ck_assert_uint_gt(fixture_produce(&fixture, 1), COUNTER_LEASE_STEP / 2);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_index_forgets_a_given_up_chunk_that_is_still_in_memory)
{
    struct log_fixture fixture;
    struct buffer copy = {0};
    fixture_init(&fixture, 9);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        fixture_produce(&fixture, 6);
    }
    fixture_index(&fixture);
    const struct event_id first = fixture.events[6].id;
    damage(&fixture, first, true, &copy);
    struct append hollow = {.kind = APPEND_HOLLOW,
                            .actor = first.actor,
                            .first = first.counter,
                            .last = fixture.events[11].id.counter};
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), 0);
    fixture_index(&fixture);
    ck_assert_uint_eq(indexed_events(&fixture), 12);
    buffer_deinit(&copy);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_strand_goes_on_behind_a_hollow_range)
{
    struct log_fixture fixture;
    struct buffer chunk = {0};
    struct buffer body = {0};
    struct hash128 lost = {{7}};
    fixture_init(&fixture, 9);
    fixture_open(&fixture);
    fixture_replicate(&fixture, 0, 2);
    uint64_t last = fixture.peers[0].last;
    struct append hollow = {.kind = APPEND_HOLLOW,
                            .actor = 2,
                            .first = last + 2,
                            .last = last + 10,
                            .bytes = bytes_of(lost.bytes, sizeof lost.bytes)};
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), STORE_GAP);
    hollow.first = last + 1;
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), 0);
    hollow.first = last + 1;
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), 0); // again
    fixture_index(&fixture);
    struct chunk_header header = {.actor = 2,
                                  .count = 1,
                                  .first = last + 12,
                                  .prev = last + 10,
                                  .prev_hash = lost,
                                  .timestamp_ms = 1};
    ck_assert_int_eq(
        event_append(&body, bytes_of_text("/b"), bytes_of_text("9"), bytes_of(NULL, 0)), 0);
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(&body), NULL), 0);
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    for (unsigned round = 0; round < 2; round++) {
        struct read read;
        uint64_t events = 0;
        read_init(&read, READ_STRAND);
        read.strand.position.actor = 2;
        ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
        while (!read.done) {
            fixture_read(&fixture, &read);
            ck_assert_msg(read.result == 0, "%s", read.reason.text);
            events += read.block != NULL ? read.block->events : 0;
            block_unref(read.block);
            read.block = NULL;
        }
        ck_assert_uint_eq(events, fixture.events_count + 1);
        ck_assert_uint_eq(read.strand.position.counter, last + 12);
        read_deinit(&read);
        read_init(&read, READ_EVENT);
        read.event.id = (struct event_id){.counter = last + 3, .actor = 2};
        ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture.port)), 0);
        fixture_read(&fixture, &read);
        ck_assert_int_eq(read.result, STORE_NOT_FOUND);
        read_deinit(&read);
        scrub_round(&fixture);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        ck_assert_uint_eq(indexed_events(&fixture), fixture.events_count + 1);
        fixture_abandon(&fixture);
        fixture_open(&fixture);
    }
    buffer_deinit(&chunk);
    buffer_deinit(&body);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

static void give_up_damage(bool is_indexed, bool is_cached)
{
    struct log_fixture fixture;
    struct buffer copy = {0};
    struct chunk_header next;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    fixture_init(&fixture, 10);
    fixture.config.recent_bytes_max = is_cached ? MIB : 1;
    fixture_open(&fixture);
    for (unsigned i = 0; i < 5; i++) {
        fixture_produce(&fixture, 6);
    }
    ck_assert_int_eq(disk_get(fixture.log, LOG_CHUNKS, key_of(fixture.events[18].id, key), &copy),
                     0);
    ck_assert_int_eq(chunk_header_parse(buffer_bytes(&copy), &next), 0);
    struct append append = {.kind = APPEND_HOLLOW,
                            .actor = 1,
                            .first = 7,
                            .last = 18,
                            .bytes = bytes_of(next.prev_hash.bytes, sizeof next.prev_hash.bytes)};
    buffer_clear(&copy);
    ck_assert(!is_indexed || indexed_events(&fixture) == 30);
    damage(&fixture, fixture.events[6].id, false, &copy);
    ck_assert_int_eq(fixture_submit(&fixture, &append), STORE_DUPLICATE); // 13 to 18 is whole
    damage(&fixture, fixture.events[12].id, true, &copy);
    ck_assert_uint_eq(indexed_events(&fixture), is_indexed ? 30 : 18);
    ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), ERR_CORRUPT);
    next.prev_hash.bytes[0] ^= 1;
    ck_assert_int_eq(fixture_submit(&fixture, &append), STORE_FORK);
    next.prev_hash.bytes[0] ^= 1;
    append.last = 17;
    ck_assert_int_lt(0, fixture_submit(&fixture, &append));
    append.last = 18;
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    memmove(&fixture.events[6], &fixture.events[18], 12 * sizeof *fixture.events);
    fixture.events_count -= 12;
    for (unsigned round = 0; round < 2; round++) {
        fixture_index(&fixture);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/kind1/*"), 0);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        ck_assert_uint_eq(indexed_events(&fixture), 18);
        scrub_round(&fixture);
        ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 0);
        fixture_abandon(&fixture);
        fixture_open(&fixture);
    }
    end(&fixture, &copy);
}

START_TEST(damage_of_which_no_copy_is_left_becomes_hollow)
{
    give_up_damage(false, false);
    give_up_damage(true, false);
    give_up_damage(true, true);
}
END_TEST

START_TEST(damage_in_front_of_a_hollow_range_becomes_hollow)
{
    struct log_fixture fixture;
    struct buffer ignored = {0};
    fixture_init(&fixture, 12);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 4; i++) {
        fixture_produce(&fixture, 6);
    }
    damage(&fixture, fixture.events[6].id, false, &ignored);
    buffer_clear(&ignored);
    damage(&fixture, fixture.events[12].id, false, &ignored);
    struct append append = {.kind = APPEND_HOLLOW, .actor = 1, .first = 13, .last = 18};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    append = (struct append){.kind = APPEND_HOLLOW, .actor = 1, .first = 7, .last = 12};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    memmove(&fixture.events[6], &fixture.events[18], 6 * sizeof *fixture.events);
    fixture.events_count -= 12;
    fixture_index(&fixture);
    ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
    end(&fixture, &ignored);
}
END_TEST

START_TEST(damage_that_keeps_its_neighbour_from_being_repaired_is_listed)
{
    struct log_fixture fixture;
    struct buffer first = {0};
    struct buffer second = {0};
    struct damaged_chunk found = {0};
    fixture_init(&fixture, 11);
    fixture_open(&fixture);
    for (unsigned i = 0; i < 4; i++) {
        fixture_produce(&fixture, 6);
    }
    damage(&fixture, fixture.events[6].id, true, &first);
    damage(&fixture, fixture.events[12].id, true, &second);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&first)), STORE_GAP);
    ck_assert(store_next_damage(fixture.store, found, &found));
    ck_assert_uint_eq(found.first, fixture.events[12].id.counter);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&second)), 0);
    ck_assert_int_eq(repair(&fixture, buffer_bytes(&first)), 0);
    ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
    buffer_deinit(&first);
    buffer_deinit(&second);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// --- What the disk leaves out --------------------------------------------------------------------

// The chunk that holds an event of the model.
static struct chunk_header chunk_of(struct log_fixture *fixture, const struct model_event *event)
{
    struct chunk_header header;
    struct buffer chunk = {0};
    struct event_id id = event->id;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    while (disk_get(fixture->log, LOG_CHUNKS, key_of(id, key), &chunk) != 0) {
        id.counter--;
    }
    ck_assert_int_eq(chunk_header_parse(buffer_bytes(&chunk), &header), 0);
    buffer_deinit(&chunk);
    return header;
}

// Reads all that is held, without a look at it; the result is that of the last step.
static int read_all(struct log_fixture *fixture, enum read_kind kind, uint16_t actor)
{
    struct read read;
    int result = 0;
    read_init(&read, kind);
    if (kind == READ_STRAND) {
        read.strand.position.actor = actor;
    } else if (kind == READ_ARRIVAL) {
        read.arrival.ordinal = 1;
        read.arrival.ordinal_end = store_port_ordinal(fixture->port);
    }
    read.bytes_max = 2000;
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture->port)), 0);
    while (result == 0 && !read.done) {
        fixture_read(fixture, &read);
        result = read.result;
        block_unref(read.block);
        read.block = NULL;
    }
    read_deinit(&read);
    return result;
}

static void setup_strands(struct log_fixture *fixture, uint64_t seed)
{
    fixture_init(fixture, seed);
    fixture_open(fixture);
    for (unsigned i = 0; i < 30; i++) {
        fixture_produce(fixture, 1 + (unsigned)random_below(&fixture->random, 100));
        fixture_replicate(fixture, i % FIXTURE_PEERS, 1 + i % 3);
    }
    fixture_sort(fixture);
}

// A disk that leaves out a row says nothing: every scan must notice by itself, and before anything
// behind the row goes out. The last chunk of a strand counts, too.
START_TEST(a_chunk_that_the_disk_leaves_out_is_missed_by_every_scan)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < test_rounds(100); round++) {
        struct log_fixture fixture;
        setup_strands(&fixture, seed + round);
        size_t last = round % 4 == 0 ? 1 : 1 + random_below(&fixture.random, fixture.events_count);
        struct chunk_header header =
            chunk_of(&fixture, &fixture.events[fixture.events_count - last]);
        struct event_id id = {.counter = header.first, .actor = header.actor};
        uint8_t key[EVENT_ID_KEY_LENGTH];
        uint8_t strand_key[STRAND_KEY_LENGTH];
        strand_key_encode(id.actor, id.counter, strand_key);
        ck_assert_int_eq(fixture_read_matching(&fixture, "/**"), 0);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_CHUNKS, key_of(id, key)), 0);
        if (round % 3 != 0) { // nothing behind it goes out
            ck_assert_int_eq(fixture_read_matching(&fixture, "**"), ERR_CORRUPT);
            last_matching(&fixture, "**", fixture.events_count, ERR_CORRUPT);
            ck_assert_uint_eq(status_of(&fixture).damaged_chunks, 1);
        } else { // what leads to it is gone, too
            struct bytes record = bytes_of(strand_key, sizeof strand_key);
            ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_STRANDS, record), 0);
        }
        ck_assert_int_eq(read_all(&fixture, READ_CANONICAL, 0), ERR_CORRUPT);
        ck_assert_int_eq(read_all(&fixture, READ_ARRIVAL, 0), ERR_CORRUPT);
        ck_assert_int_eq(read_all(&fixture, READ_STRAND, id.actor), ERR_CORRUPT);
        fixture_abandon(&fixture);
        fixture_deinit(&fixture);
    }
}
END_TEST

START_TEST(an_arrival_that_the_disk_leaves_out_is_missed)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < test_rounds(50); round++) {
        struct log_fixture fixture;
        uint8_t key[ARRIVAL_KEY_LENGTH];
        setup_strands(&fixture, seed + round);
        uint64_t end = store_port_ordinal(fixture.port);
        store_be64(key, round % 4 == 0 ? end : 1 + random_below(&fixture.random, end));
        ck_assert_int_eq(read_all(&fixture, READ_ARRIVAL, 0), 0);
        struct bytes arrival = bytes_of(key, sizeof key);
        ck_assert_int_eq(disk_medium_remove(fixture.log_medium, LOG_ARRIVALS, arrival), 0);
        ck_assert_int_eq(read_all(&fixture, READ_ARRIVAL, 0), ERR_CORRUPT);
        fixture_abandon(&fixture);
        fixture_deinit(&fixture);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_damage");
    suite_add(suite, the_index_passes_over_a_damaged_chunk_and_has_it_when_it_is_repaired);
    suite_add(suite, who_waits_for_the_index_is_not_forgotten_over_a_repair);
    suite_add(suite, a_namespace_that_the_index_has_lost_comes_back);
    suite_add(suite, a_note_that_outlives_its_part_hides_nothing);
    suite_add(suite, an_index_that_is_rebuilt_keeps_its_note);
    suite_add(suite, only_the_chunk_that_was_there_takes_its_place);
    suite_add(suite, a_strand_ends_before_damage_and_then_names_it);
    suite_add(suite, the_scrub_finds_what_nobody_reads);
    suite_add(suite, the_scrub_goes_on_where_it_was_after_a_restart);
    suite_add(suite, a_missing_chunk_of_another_actor_does_not_end_its_strand);
    suite_add(suite, with_peers_a_hole_ends_the_strand_and_the_node_starts);
    suite_add(suite, the_index_forgets_a_given_up_chunk_that_is_still_in_memory);
    suite_add(suite, a_strand_goes_on_behind_a_hollow_range);
    suite_add(suite, damage_of_which_no_copy_is_left_becomes_hollow);
    suite_add(suite, damage_in_front_of_a_hollow_range_becomes_hollow);
    suite_add(suite, damage_that_keeps_its_neighbour_from_being_repaired_is_listed);
    suite_add(suite, a_chunk_that_the_disk_leaves_out_is_missed_by_every_scan);
    suite_add(suite, an_arrival_that_the_disk_leaves_out_is_missed);
    return check_main(suite);
}
