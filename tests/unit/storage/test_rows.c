// The rows of numbered events against a model, which is a list of the requests that were stored.
#include <stdio.h>

#include "proto/base/limits.h"
#include "proto/model/reading/namespace_row.h"
#include "storage/index/internal.h"
#include "storage/indexer/indexer.h"
#include "storage/keys.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/rows_fixture.h"

static void expect_row(const struct row *row, const struct row *expected, enum row_kind kind)
{
    ck_assert_int_eq(event_id_compare(row->id, expected->id), 0);
    ck_assert_uint_eq(row->number, expected->number);
    ck_assert_uint_eq(row->time_ms, expected->time_ms);
    if (kind == ROW_PRODUCER) {
        ck_assert_uint_eq(row->epoch, expected->epoch);
        ck_assert_uint_eq(row->sequence, expected->sequence);
        ck_assert_uint_eq(row->count, expected->count);
    }
}

// `asked` is the request that the lookup was made from.
static void expect_answer(const struct world *world, size_t visible,
                          const struct row_lookup *lookup, const struct stored_request *asked)
{
    const struct stored_request *found = model_find(world, visible, lookup);
    ck_assert_int_eq(lookup->is_found, found != NULL);
    if (found == NULL) {
        return;
    }
    struct row row = found->row;
    if (lookup->kind == ROW_NUMBER) {
        row.id.counter -= row.number - lookup->number;
        row.number = lookup->number;
    }
    expect_row(&lookup->row, &row, lookup->kind);
    bool has_older = lookup->kind == ROW_PRODUCER && found > asked && row.epoch == lookup->epoch;
    ck_assert_int_eq(lookup->has_older, has_older);
    if (has_older) {
        expect_row(&lookup->older, &asked->row, ROW_PRODUCER);
    }
}

static bool is_key_new(struct world *world, const struct stored_request *request)
{
    struct key_probe probe = {.name = bytes_of_text(SPACE_NAMES[request->space]),
                              .key = request->hash};
    store_probe_keys(world->log.store, request->ordinal, &probe, 1);
    return probe.is_new;
}

static void expect_model(struct world *world, bool waits)
{
    enum { LOOKUPS = 60 };
    struct row_lookup lookups[LOOKUPS];
    const struct stored_request *asked[LOOKUPS];
    for (unsigned i = 0; i < LOOKUPS; i++) {
        size_t among = i % 2 == 0 && world->count > 10 ? 10 : world->count;
        asked[i] = &world->requests[world->count - 1 - draw(world, among)];
        ck_assert(asked[i]->kind != PRODUCER_KEY || !is_key_new(world, asked[i]));
        lookups[i] = version_lookup(SPACE_NAMES[asked[i]->space]);
        if (i % 3 == 1) {
            lookups[i].kind = ROW_NUMBER;
            lookups[i].number = 1 + draw(world, model_version(world, asked[i]->space) + 2);
        } else if (i % 3 == 2 && asked[i]->kind != PRODUCER_NONE) {
            lookups[i] = producer_lookup(asked[i]);
            lookups[i].name = i % 5 == 0 ? bytes_of_text("/a/") : lookups[i].name;
        }
    }
    int64_t covered = look_up(world, lookups, LOOKUPS, waits);
    ck_assert_int_ge(covered, 0);
    size_t visible = 0;
    while (visible < world->count && world->requests[visible].ordinal <= (uint64_t)covered) {
        visible++;
    }
    for (unsigned i = 0; i < LOOKUPS; i++) {
        expect_answer(world, visible, &lookups[i], asked[i]);
    }
}

// --- Tests ---------------------------------------------------------------------------------------

static void crash(struct world *world)
{
    fixture_abandon(&world->log);
    size_t unsynced = disk_medium_unsynced(world->log.index_medium);
    disk_medium_crash(world->log.index_medium, draw(world, (unsynced < 12 ? unsynced : 12) + 1));
    world_open(world);
}

static void disturb(struct world *world)
{
    unsigned choice = draw(world, 40);
    if (choice < 8) {
        fixture_produce(&world->log, 1 + draw(world, 100));
    } else if (choice < 11) {
        crash(world);
    } else if (choice == 11) {
        fixture_close(&world->log);
        world_open(world);
    } else if (choice == 12) {
        store_lose_index(world->log.store, INDEX_KNOWS_LOST);
    } else if (choice == 13) { // the next series continues the numbers
        world->head = (struct chunk_header){.actor = (uint16_t)(world->head.actor + 1)};
    } else if (choice < 18) { // blocks end at other places than before a crash
        ck_assert_int_eq(index_rows_write(world->log.store->index), 0);
    }
}

static void run_against_model(uint64_t seed, enum disk_kind kind, unsigned slots)
{
    struct world world;
    world_init(&world, seed, kind);
    for (unsigned i = 0; i < slots; i++) {
        commit_random_slot(&world);
        disturb(&world);
        for (unsigned steps = draw(&world, 3); steps > 0; steps--) {
            store_step_index(world.log.store);
        }
        expect_model(&world, draw(&world, 3) == 0);
    }
    expect_model(&world, true);
    ck_assert_uint_gt(world.log.store->index->state.parts, 0);
    world_deinit(&world);
}

START_TEST(rows_follow_the_model_through_crashes_and_rebuilds)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < test_rounds(10); round++) {
        run_against_model(seed + round, DISK_KIND_MEMORY, 150);
    }
}
END_TEST

START_TEST(rows_follow_the_model_on_rocksdb)
{
    run_against_model(test_seed(), DISK_KIND_INDEX, 120);
}
END_TEST

START_TEST(a_lookup_tells_plain_namespaces_from_new_ones_without_a_flush)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    fixture_produce(&world.log, 1);
    struct row_lookup lookups[] = {version_lookup(world.log.events[0].name),
                                   version_lookup("/new")};
    ck_assert_int_eq(look_up(&world, lookups, 2, false), 0);
    ck_assert(!lookups[0].is_known);
    ck_assert_int_eq(look_up(&world, lookups, 2, true), 1);
    ck_assert(lookups[0].is_known && !lookups[0].is_found);
    ck_assert(!lookups[1].is_known && !lookups[1].is_found);
    commit_keyed(&world, 2);
    fixture_index(&world.log);
    ck_assert_int_eq(look_up(&world, NULL, 0, false), 3);
    ck_assert_uint_eq(index_ordinal(world.log.store->index), 0);
    world_deinit(&world);
}
END_TEST

START_TEST(half_a_request_is_never_seen)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    world.log.config.recent_bytes_max = 1;
    fixture_close(&world.log);
    world_open(&world);
    commit_keyed(&world, 1);
    ck_assert_uint_eq(version_of(&world, true), 1);
    commit_keyed(&world, 2000); // several steps from the disk, and a part in the middle
    fixture_produce(&world.log, 1);
    unsigned steps = 0;
    for (; store_step_index(world.log.store); steps++) {
        uint64_t version = version_of(&world, false);
        ck_assert(version <= 1 || version == 2001);
    }
    ck_assert_uint_gt(steps, 2);
    ck_assert_uint_eq(version_of(&world, false), 2001);
    world_deinit(&world);
}
END_TEST

START_TEST(the_search_for_an_old_sequence_is_bounded)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    for (unsigned i = 0; i < ROW_SEQUENCES_BACK_MAX + 2; i++) {
        add_request(&world, (struct stored_request){
                                .has_numbers = true, .kind = PRODUCER_NAMED, .row.count = 1});
    }
    commit_slot(&world, CHUNK_EVENTS_MAX);
    struct row_lookup lookups[] = {producer_lookup(&world.requests[0]),
                                   producer_lookup(&world.requests[1])};
    ck_assert_int_gt(look_up(&world, lookups, 2, true), 0);
    ck_assert(lookups[0].is_found && !lookups[0].has_older);
    ck_assert(lookups[1].has_older);
    ck_assert_uint_eq(lookups[1].older.number, 2);
    world_deinit(&world);
}
END_TEST

// Stores three requests, and damages the chunk of the second before the index has it.
static struct stored_request *commit_damaged(struct world *world, struct buffer *copy_out)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH] = {0};
    struct bytes key = bytes_of(bytes, sizeof bytes);
    commit_keyed(world, 1);
    struct stored_request *request = commit_keyed(world, 1);
    commit_keyed(world, 1);
    fixture_close(&world->log);
    world_open(world);
    event_id_encode_key(request->row.id, bytes);
    ck_assert_int_eq(disk_get(world->log.log, LOG_CHUNKS, key, copy_out), 0);
    ck_assert_int_eq(
        disk_medium_flip(world->log.log_medium, LOG_CHUNKS, key, 8 * CHUNK_HEADER_LENGTH), 0);
    ck_assert_int_eq(look_up(world, NULL, 0, true), ERR_CORRUPT);
    return request;
}

START_TEST(lookups_continue_when_a_damaged_chunk_is_given_up)
{
    struct world world;
    struct buffer copy = {0};
    world_init(&world, 1, DISK_KIND_MEMORY);
    struct event_id id = commit_damaged(&world, &copy)->row.id;
    struct append hollow = {
        .kind = APPEND_HOLLOW, .actor = id.actor, .first = id.counter, .last = id.counter};
    ck_assert_int_eq(fixture_submit(&world.log, &hollow), 0);
    fixture_index(&world.log);
    struct row_lookup lookup = {.kind = ROW_NUMBER, .name = bytes_of_text("/a"), .number = 2};
    ck_assert_int_eq(look_up(&world, &lookup, 1, true), 3);
    expect_row(&lookup.row, &world.requests[2].row, ROW_NUMBER);
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

START_TEST(a_damaged_chunk_fails_lookups_until_it_is_repaired)
{
    struct world world;
    struct buffer copy = {0};
    world_init(&world, 1, DISK_KIND_MEMORY);
    struct stored_request *request = commit_damaged(&world, &copy);
    struct row_lookup lookup = producer_lookup(request);
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert(!is_key_new(&world, request));
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    fixture_index(&world.log);
    ck_assert(!is_key_new(&world, request) && is_key_new(&world, &(struct stored_request){0}));
    ck_assert_int_eq(look_up(&world, &lookup, 1, true), 3);
    expect_row(&lookup.row, &request->row, ROW_PRODUCER);
    ck_assert_uint_eq(version_of(&world, true), 3);
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

// Flips a bit in the first value of this kind of row.
static void damage_row(struct world *world, char kind)
{
    struct disk_iterator *rows;
    struct buffer key = {0};
    ck_assert_int_eq(disk_iterator_open(world->log.index, INDEX_ROWS, DISK_READ_POINT, &rows), 0);
    disk_iterator_seek(rows, bytes_of(&kind, 1));
    ck_assert_int_eq(buffer_append(&key, disk_iterator_key(rows)), 0);
    disk_iterator_close(rows);
    ck_assert_int_eq(key.data[0], kind);
    ck_assert_int_eq(disk_medium_flip(world->log.index_medium, INDEX_ROWS, buffer_bytes(&key), 1),
                     0);
    buffer_deinit(&key);
}

START_TEST(a_damaged_or_unreadable_row_is_rebuilt)
{
    static const char KINDS[] = "nhrnr";
    for (unsigned round = 0; KINDS[round] != '\0'; round++) {
        struct world world;
        world_init(&world, 1, DISK_KIND_MEMORY);
        struct stored_request *request = commit_keyed(&world, 1);
        ck_assert_uint_eq(version_of(&world, true), 1);
        ck_assert_int_eq(index_rows_write(world.log.store->index), 0);
        struct row_lookup lookup = producer_lookup(request);
        lookup.kind = KINDS[round] == 'n' ? ROW_VERSION : ROW_PRODUCER;
        if (round < 3) {
            damage_row(&world, KINDS[round]);
        } else {
            disk_medium_fail(world.log.index_medium, DISK_FAULT_READ, 1, false);
        }
        ck_assert_int_eq(look_up(&world, &lookup, 1, true), 1);
        expect_row(&lookup.row, &request->row, lookup.kind);
        ck_assert_uint_eq(world.rebuilds, 1);
        world_deinit(&world);
    }
}
END_TEST

START_TEST(an_index_that_cannot_be_made_fails_lookups)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    commit_keyed(&world, 1);
    disk_medium_fail(world.log.index_medium, DISK_FAULT_WRITE, 1, false);
    disk_medium_fail(world.log.index_medium, DISK_FAULT_EMPTY, 1, false);
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    ck_assert_int_eq(look_up(&world, &lookup, 1, true), ERR_IO);
    world_deinit(&world);
}
END_TEST

// The index's state covers nothing here, so only the note of the newest row can tell.
START_TEST(rows_of_chunks_that_the_log_no_longer_has_are_dropped)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    struct row_lookup lookup = producer_lookup(commit_keyed(&world, 1));
    ck_assert_uint_eq(version_of(&world, true), 1);
    ck_assert_int_eq(index_rows_write(world.log.store->index), 0);
    fixture_close(&world.log);
    world_open(&world);
    ck_assert_uint_eq(world.rebuilds, 0);
    fixture_close(&world.log);
    disk_medium_free(world.log.log_medium);
    world.log.log_medium = disk_medium_new();
    disk_medium_set_free(world.log.log_medium, UINT64_MAX);
    world_open(&world);
    world.head = (struct chunk_header){.actor = SERIES_ACTOR_MIN};
    world.clock = 0;
    commit_keyed(&world, 1); // another key under the same id
    ck_assert_int_eq(look_up(&world, &lookup, 1, true), 1);
    ck_assert(!lookup.is_found);
    world_deinit(&world);
}
END_TEST

START_TEST(a_page_of_namespaces_tells_their_versions)
{
    struct world world;
    struct read read;
    world_init(&world, 1, DISK_KIND_MEMORY);
    fixture_produce(&world.log, 1);
    commit_keyed(&world, 7);
    read_init(&read, READ_NAMESPACES);
    read.namespaces.page_max = 10;
    read.namespaces.ordinal_min = store_port_ordinal(world.log.port);
    read.namespaces.tells_versions = true;
    fixture_read(&world.log, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_eq(read.namespaces.versions.length, 16);
    ck_assert_uint_eq(load_be64(read.namespaces.versions.data), 7);
    ck_assert_uint_eq(load_be64(read.namespaces.versions.data + 8), 0);
    read_deinit(&read);
    world_deinit(&world);
}
END_TEST

// The next series uses the numbers again that the hidden events have.
START_TEST(rows_after_a_seal_are_ignored)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    commit_keyed(&world, 2);
    uint64_t seal = world.clock;
    struct stored_request hidden = *commit_keyed(&world, 2);
    commit_keyed(&world, 5);
    ck_assert_int_eq(store_hide_tail(world.log.store, SERIES_ACTOR_MIN, seal), 0);
    struct row_lookup lookup = producer_lookup(&hidden);
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    ck_assert(!lookup.is_found);
    ck_assert_uint_eq(version_of(&world, true), 2);
    world.count = world.committed = 1;
    world.head = (struct chunk_header){.actor = SERIES_ACTOR_MIN + 1};
    struct event_id last = commit_keyed(&world, 4)->row.id;
    ck_assert_uint_eq(version_of(&world, true), 6);
    if (_i == 1) {
        ck_assert_int_eq(index_rows_write(world.log.store->index), 0);
        ck_assert_uint_eq(version_of(&world, true), 6);
    }
    lookup = version_lookup(SPACE_NAMES[0]);
    lookup.kind = ROW_NUMBER;
    lookup.number = 3;
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    ck_assert(lookup.is_found && lookup.row.number == 3);
    ck_assert_uint_eq(lookup.row.id.counter, last.counter - 3);
    lookup.number = 2;
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    ck_assert(lookup.is_found && lookup.row.id.counter == seal);
    world_deinit(&world);
}
END_TEST

static uint64_t floor_of(struct world *world)
{
    struct trimmed trimmed = {0};
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    lookup.trimmed = &trimmed;
    lookup.counts_removals = true;
    ck_assert_int_ge(look_up(world, &lookup, 1, true), 0);
    uint64_t floor = trimmed.floor;
    trimmed_deinit(&trimmed);
    return floor;
}

// A removal takes a prefix of each series, which need not be a prefix of the numbers. The test
// tries every combination of prefixes.
START_TEST(the_floor_stays_below_the_first_event_that_a_removal_leaves)
{
    enum { SERIES = 3, EVENTS = 3, CHOICES = EVENTS + 1 };
    for (unsigned round = 0; round < CHOICES * CHOICES * CHOICES; round++) {
        struct world world;
        struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
        uint64_t expected = 0;
        world_init(&world, 1, DISK_KIND_MEMORY);
        for (unsigned series = 0, rest = round; series < SERIES; series++, rest /= CHOICES) {
            world.head = (struct chunk_header){.actor = (uint16_t)(SERIES_ACTOR_MIN + series)};
            struct event_id last = commit_keyed(&world, EVENTS)->row.id;
            unsigned taken = rest % CHOICES;
            uint64_t counter = taken > 0 ? last.counter - EVENTS + taken : 1;
            ck_assert_int_eq(position_add(&removal.position, last.actor, 1, counter), 0);
            expected += expected == (uint64_t)series * EVENTS ? taken : 0;
        }
        fixture_remove(&world.log, &removal);
        ck_assert_uint_eq(floor_of(&world), expected);
        removal_deinit(&removal);
        world_deinit(&world);
    }
}
END_TEST

// The removal is an event of the series, or of the node as if it were a copy.
static void commit_trim(struct world *world, const struct trimmed *trimmed, uint64_t first_counter,
                        uint64_t last_counter, bool is_in_series)
{
    struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
    struct buffer numbers = {0};
    struct buffer data = {0};
    ck_assert_int_eq(trimmed_encode(trimmed, &numbers), 0);
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert_int_eq(
        position_add(&removal.position, world->head.actor, first_counter, last_counter), 0);
    if (is_in_series) {
        ck_assert_int_eq(removal_encode(&removal, &data), 0);
        ck_assert_int_eq(event_append_plain(&world->events, bytes_of_text(REMOVALS_NAMESPACE),
                                            buffer_bytes(&data)),
                         0);
        world->events_count = 1;
        world->head.flags = CHUNK_HAS_SYSTEM;
        commit_slot(world, 1);
    } else {
        fixture_remove(&world->log, &removal);
    }
    buffer_deinit(&numbers);
    buffer_deinit(&data);
    removal_deinit(&removal);
}

static void trim_up_to(struct world *world, uint64_t number, uint64_t counter, bool is_in_series)
{
    const struct trimmed trimmed = {
        .version = model_version(world, 0), .floor = number, .time_ms = 1};
    commit_trim(world, &trimmed, 1, counter, is_in_series);
}

static const struct disk_ops *memory_ops;
static uint64_t reads_count;

static struct bytes count_key(const struct disk_iterator *iterator)
{
    reads_count++;
    return memory_ops->iterator_key(iterator);
}

static void remove_one(struct world *world, uint64_t counter)
{
    struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
    ck_assert_int_eq(position_add(&removal.position, SERIES_ACTOR_MIN, counter, counter), 0);
    fixture_remove(&world->log, &removal);
    removal_deinit(&removal);
}

// The gap begins inside the first run, after the numbers 1 and 2.
START_TEST(the_search_for_a_remaining_event_skips_a_gap)
{
    static struct disk_ops counting_ops;
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    add_request(&world, (struct stored_request){.has_numbers = true, .row.count = 4});
    commit_slot(&world, 4);
    uint64_t first = world.clock - 3;
    commit_keyed(&world, 300);
    const struct gap gap = {3, 304, first + 2, world.clock, SERIES_ACTOR_MIN};
    struct trimmed trimmed = {.version = 304, .time_ms = 1};
    ck_assert_int_eq(buffer_append(&trimmed.gaps, bytes_of(&gap, sizeof gap)), 0);
    commit_trim(&world, &trimmed, gap.first_counter, gap.last_counter, true);
    trimmed_deinit(&trimmed);
    remove_one(&world, first + 1);
    ck_assert_uint_eq(floor_of(&world), 0);
    memory_ops = world.log.store->log->ops;
    counting_ops = *memory_ops;
    counting_ops.iterator_key = count_key;
    world.log.store->log->ops = &counting_ops;
    ck_assert_uint_eq(floor_of(&world), 0);
    ck_assert_uint_lt(reads_count, 50);
    remove_one(&world, first);
    ck_assert_uint_eq(floor_of(&world), 304);
    world_deinit(&world);
}
END_TEST

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    reads_count++;
    return memory_ops->get(disk, family, key, value);
}

static uint64_t count_events(struct world *world, uint64_t number_min)
{
    const struct filter_entry name = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true};
    const struct filter_conditions conditions = {.number_min = number_min};
    struct read read;
    uint64_t count = 0;
    read_init(&read, READ_CANONICAL);
    ck_assert_int_eq(filter_new_with(&name, 1, &conditions, &read.filter, &read.reason), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(world->log.port)), 0);
    reads_count = 0;
    while (!read.done) {
        fixture_read(&world->log, &read);
        ck_assert_int_eq(read.result, 0);
        count += read.block ? read.block->events : 0;
        block_unref(read.block);
        read.block = NULL;
    }
    read_deinit(&read);
    return count;
}

// The trim leaves a plain event of the series, and the other namespace keeps every chunk alive.
START_TEST(only_a_read_of_numbered_events_skips_the_position_of_a_trim)
{
    enum { HISTORY = 1000 };
    static struct disk_ops counting_ops;
    struct world world;
    uint64_t counter = 0;
    world_init(&world, 1, DISK_KIND_MEMORY);
    fixture_produce(&world.log, 1);
    for (unsigned i = 0; i < HISTORY + 2; i++) {
        const struct stored_request request = {.has_numbers = i != HISTORY / 2, .row.count = 1};
        counter = add_request(&world, request)->row.number == HISTORY ? world.clock + 2 : counter;
        add_request(&world, (struct stored_request){.space = 1, .row.count = _i ? 200 : 1});
        commit_slot(&world, CHUNK_EVENTS_MAX);
    }
    ck_assert_uint_eq(version_of(&world, true), HISTORY + 1);
    uint64_t events = count_events(&world, 0);
    trim_up_to(&world, HISTORY, counter, true);
    do {
        fixture_index(&world.log);
    } while (store_step_sweep(world.log.store, 1));
    ck_assert_uint_eq(store_removals_pending(world.log.store), 0);
    memory_ops = world.log.store->log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_key = count_key;
    world.log.store->log->ops = &counting_ops;
    ck_assert_uint_eq(count_events(&world, 1), 1);
    ck_assert_uint_lt(reads_count, HISTORY / 5);
    ck_assert_uint_eq(count_events(&world, 0), events - HISTORY);
    world_deinit(&world);
}
END_TEST

START_TEST(a_trim_after_a_seal_leaves_the_numbers_of_the_next_series)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    commit_keyed(&world, 2);
    uint64_t seal = world.clock;
    commit_keyed(&world, 5);
    trim_up_to(&world, 7, world.clock, _i);
    ck_assert_uint_eq(floor_of(&world), 7);
    ck_assert_int_eq(store_note_seal(world.log.store, SERIES_ACTOR_MIN, seal), 0);
    ck_assert_int_eq(store_hide_tail(world.log.store, SERIES_ACTOR_MIN, seal), 0);
    world.count = world.committed = 1;
    world.head = (struct chunk_header){.actor = SERIES_ACTOR_MIN + 1};
    commit_keyed(&world, 8);
    ck_assert_uint_eq(floor_of(&world), 2);
    world_deinit(&world);
}
END_TEST

// Asks as a reader does that has seen nothing of the log, so only a trim can make it wait.
static uint64_t version_beside_trim(struct world *world, uint64_t floor)
{
    struct trimmed trimmed = {0};
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    lookup.trimmed = &trimmed;
    lookup.counts_removals = true;
    ck_assert_int_ge(look_up(world, &lookup, 1, false), 0);
    ck_assert_uint_eq(trimmed.floor, floor);
    trimmed_deinit(&trimmed);
    return lookup.row.number;
}

START_TEST(a_lookup_waits_for_all_commits_up_to_a_trim)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    commit_keyed(&world, 2);
    ck_assert_uint_eq(version_of(&world, true), 2);
    commit_keyed(&world, 1);
    commit_keyed(&world, 1);
    trim_up_to(&world, 3, world.clock - 1, true);
    ck_assert_uint_eq(version_beside_trim(&world, 3), 4);
    world_deinit(&world);
}
END_TEST

// The start cuts the series off at a missing write, and keeps the later removals. The trim's slot
// only comes back from a peer, and there may be none.
START_TEST(a_lookup_does_not_wait_for_a_trim_whose_slot_was_cut_off)
{
    struct world world;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    uint8_t arrival[ARRIVAL_KEY_LENGTH];
    world_init(&world, 1, DISK_KIND_MEMORY);
    commit_keyed(&world, 2);
    struct event_id missing = commit_keyed(&world, 1)->row.id;
    event_id_encode_key(missing, key);
    store_be64(arrival, store_port_ordinal(world.log.port));
    trim_up_to(&world, 1, missing.counter - 3, true);
    fixture_abandon(&world.log);
    struct disk_medium *medium = world.log.log_medium;
    ck_assert_int_eq(disk_medium_remove(medium, LOG_CHUNKS, bytes_of(key, sizeof key)), 0);
    ck_assert_int_eq(disk_medium_remove(medium, LOG_ARRIVALS, bytes_of(arrival, sizeof arrival)),
                     0);
    world.log.config.has_peers = true;
    world_open(&world);
    ck_assert(!version_vector_covers(store_port_vector(world.log.port), missing));
    ck_assert_uint_eq(version_of(&world, true), 2);
    ck_assert_uint_eq(version_beside_trim(&world, 1), 2);
    world_deinit(&world);
}
END_TEST

// Plain names fill the first page of the listing, so a later step meets the key.
START_TEST(a_count_keeps_a_key_whose_entry_is_replaced_while_a_step_waits)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    for (world.events_count = 0; world.events_count < 300; world.events_count++) {
        char name[16];
        snprintf(name, sizeof name, "/%u", world.events_count);
        ck_assert(event_append_plain(&world.events, bytes_of_text(name), bytes_of("", 0)) == 0);
    }
    commit_slot(&world, CHUNK_EVENTS_MAX);
    struct event_id old = commit_keyed(&world, 1)->row.id;
    struct read read;
    read_init(&read, READ_NAMESPACES);
    read.namespaces.counts_keys = read.namespaces.tells_versions = true;
    ck_assert_int_eq(filter_new(NULL, 0, &read.filter, &read.reason), 0);
    fixture_read(&world.log, &read);
    ck_assert(read.result == 0 && !read.done);

    store_read(world.log.port, &read);
    commit_keyed(&world, 1);
    trim_up_to(&world, 1, old.counter, true);
    while (_i == 1 && store_step_sweep(world.log.store, 1)) {
    }
    store_step_census(world.log.store); // after a sweep, the survey takes the key for emptied
    fixture_index(&world.log);
    ck_assert(store_step_read(world.log.store));
    store_port_refresh(world.log.port);
    ck_assert_ptr_eq(store_port_take_read(world.log.port), &read);
    ck_assert(read.result == 0 && read.done);
    struct bytes answer = buffer_bytes(&read.namespaces.rows);
    struct namespace_row count;
    ck_assert(namespace_row_next(&answer, &count) == 0 && count.events == 1);
    read_deinit(&read);
    world_deinit(&world);
}
END_TEST

START_TEST(a_page_keeps_a_key_whose_entry_is_replaced_and_swept_while_it_waits)
{
    struct world world;
    struct read read;
    world_init(&world, 1, DISK_KIND_MEMORY);
    struct event_id old = commit_keyed(&world, 1)->row.id;
    read_init(&read, READ_NAMESPACES);
    read.namespaces.page_max = 10;
    read.namespaces.lists_keys = true;
    ck_assert_int_eq(version_vector_set(&read.upper, old.actor, old.counter), 0);
    fixture_read(&world.log, &read); // flushes the index
    store_read(world.log.port, &read);
    commit_keyed(&world, 1);
    trim_up_to(&world, 1, old.counter, true);
    while (store_step_sweep(world.log.store, 1)) {
    }
    ck_assert(store_step_read(world.log.store));
    store_port_refresh(world.log.port);
    ck_assert_ptr_eq(store_port_take_read(world.log.port), &read);
    ck_assert(read.result == 0 && read.namespaces.rows.length > 0);
    read_deinit(&read);
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/rows");
    suite_add(suite, rows_follow_the_model_through_crashes_and_rebuilds);
    suite_add(suite, rows_follow_the_model_on_rocksdb);
    suite_add(suite, a_lookup_tells_plain_namespaces_from_new_ones_without_a_flush);
    suite_add(suite, half_a_request_is_never_seen);
    suite_add(suite, a_lookup_waits_for_all_commits_up_to_a_trim);
    suite_add(suite, a_lookup_does_not_wait_for_a_trim_whose_slot_was_cut_off);
    suite_add(suite, the_search_for_an_old_sequence_is_bounded);
    suite_add(suite, lookups_continue_when_a_damaged_chunk_is_given_up);
    suite_add(suite, a_damaged_chunk_fails_lookups_until_it_is_repaired);
    suite_add(suite, a_damaged_or_unreadable_row_is_rebuilt);
    suite_add(suite, an_index_that_cannot_be_made_fails_lookups);
    suite_add(suite, rows_of_chunks_that_the_log_no_longer_has_are_dropped);
    suite_add(suite, a_page_of_namespaces_tells_their_versions);
    suite_add_loop(suite, rows_after_a_seal_are_ignored, 0, 2);
    suite_add(suite, the_floor_stays_below_the_first_event_that_a_removal_leaves);
    suite_add(suite, the_search_for_a_remaining_event_skips_a_gap);
    suite_add_loop(suite, only_a_read_of_numbered_events_skips_the_position_of_a_trim, 0, 2);
    suite_add_loop(suite, a_trim_after_a_seal_leaves_the_numbers_of_the_next_series, 0, 2);
    suite_add_loop(suite, a_count_keeps_a_key_whose_entry_is_replaced_while_a_step_waits, 0, 2);
    suite_add(suite, a_page_keeps_a_key_whose_entry_is_replaced_and_swept_while_it_waits);
    return check_main(suite);
}
