// The rows of numbered events against a model, which is a list of the requests that were stored.
#include <stdio.h>

#include "proto/base/limits.h"
#include "proto/model/namespace_row.h"
#include "storage/index/internal.h"
#include "storage/indexer/indexer.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/disk/disk_fixture.h"
#include "tests/unit/storage/log_fixture.h"

enum { SPACES = 5, PRODUCERS = 3, REQUESTS_MAX = 6000 };

// Some names are prefixes of others.
static const char *const SPACE_NAMES[SPACES] = {"/a", "/a/b", "/ab", "/b", "/c"};
static const char *const PRODUCER_NAMES[PRODUCERS] = {"p", "pp", "sixteen bytes ok"};

struct stored_request {
    unsigned space;
    bool has_numbers;
    enum producer_kind kind;
    unsigned producer;
    uint8_t hash[KEY_HASH_LENGTH];
    struct row row;   // of its last event
    uint64_t ordinal; // of the last chunk of its slot
};

struct world {
    struct log_fixture log;
    struct disk_fixture rocksdb; // holds the index if its kind is DISK_KIND_INDEX
    struct chunk_header head;    // actor, prev and prev_hash of the series' next chunk
    uint64_t clock;              // the last counter of any series
    struct stored_request *requests;
    size_t count;
    size_t committed;
    struct buffer events; // of the slot that is being built
    uint32_t events_count;
    uint64_t time_ms;
    unsigned rebuilds;
};

static void count_rebuild(void *context, const char *text)
{
    ((struct world *)context)->rebuilds++;
}

static void world_open(struct world *world)
{
    if (world->rocksdb.kind == DISK_KIND_INDEX) {
        struct reason reason;
        struct disk_rocksdb_config config =
            disk_fixture_config(DISK_KIND_INDEX, world->rocksdb.path);
        config.families = INDEX_FAMILY_NAMES;
        config.families_count = INDEX_FAMILIES;
        ck_assert_int_eq(disk_rocksdb_open(&config, &world->log.index, &reason), 0);
    }
    fixture_open(&world->log);
}

static void world_init(struct world *world, uint64_t seed, enum disk_kind kind)
{
    *world = (struct world){.head.actor = SERIES_ACTOR_MIN, .time_ms = 1};
    world->requests = calloc(REQUESTS_MAX, sizeof *world->requests);
    fixture_init(&world->log, seed);
    world->log.config.index_bytes_max = 256 * KIB; // parts of about a thousand events
    world->log.config.warn = count_rebuild;
    world->log.config.warn_context = world;
    disk_fixture_init(&world->rocksdb, kind);
    disk_fixture_close(&world->rocksdb);
    world_open(world);
}

static void world_deinit(struct world *world)
{
    fixture_close(&world->log);
    fixture_deinit(&world->log);
    disk_fixture_deinit(&world->rocksdb);
    buffer_deinit(&world->events);
    free(world->requests);
}

static unsigned draw(struct world *world, uint64_t bound)
{
    return (unsigned)random_below(&world->log.random, bound);
}

// --- The model -----------------------------------------------------------------------------------

static struct bytes producer_of(const struct stored_request *request)
{
    return request->kind == PRODUCER_KEY ? bytes_of(request->hash, KEY_HASH_LENGTH)
                                         : bytes_of_text(PRODUCER_NAMES[request->producer]);
}

static bool is_answer(const struct stored_request *request, const struct row_lookup *lookup)
{
    if (!bytes_equal(lookup->name, bytes_of_text(SPACE_NAMES[request->space]))) {
        return false;
    }
    if (lookup->kind == ROW_PRODUCER) {
        return request->kind == lookup->producer_kind &&
               bytes_equal(producer_of(request), lookup->producer);
    }
    return request->has_numbers &&
           (lookup->kind == ROW_VERSION ||
            request->row.number - lookup->number < (uint64_t)request->row.count);
}

// The newest of the first `count` requests that answers the lookup; NULL if none does.
static const struct stored_request *model_find(const struct world *world, size_t count,
                                               const struct row_lookup *lookup)
{
    while (count-- > 0) {
        if (is_answer(&world->requests[count], lookup)) {
            return &world->requests[count];
        }
    }
    return NULL;
}

static struct row_lookup version_lookup(const char *name)
{
    return (struct row_lookup){.kind = ROW_VERSION, .name = bytes_of_text(name)};
}

static struct row_lookup producer_lookup(const struct stored_request *request)
{
    return (struct row_lookup){.kind = ROW_PRODUCER,
                               .name = bytes_of_text(SPACE_NAMES[request->space]),
                               .producer_kind = request->kind,
                               .producer = producer_of(request),
                               .epoch = request->row.epoch,
                               .sequence = request->row.sequence};
}

static uint64_t model_version(const struct world *world, unsigned space)
{
    struct row_lookup lookup = version_lookup(SPACE_NAMES[space]);
    const struct stored_request *last = model_find(world, world->count, &lookup);
    return last != NULL ? last->row.number : 0;
}

// --- Writing -------------------------------------------------------------------------------------

// Adds a request to the slot. Its numbers, id, key and sequence follow from the earlier requests.
static struct stored_request *add_request(struct world *world, struct stored_request request)
{
    ck_assert_uint_lt(world->count, REQUESTS_MAX);
    struct row *row = &request.row;
    struct event_number number = {model_version(world, request.space), world->time_ms};
    key_hash(bytes_of(&world->count, sizeof world->count), request.hash);
    struct row_lookup lookup = producer_lookup(&request);
    const struct stored_request *before = model_find(world, world->count, &lookup);
    if (request.kind == PRODUCER_NAMED && before != NULL) {
        row->sequence = row->epoch > 0 ? 0 : before->row.sequence + 1;
        row->epoch += before->row.epoch;
    }
    struct event_origin origin = {request.kind, producer_of(&request), row->epoch, row->sequence,
                                  row->count};
    struct event event = {.name = lookup.name, .data = bytes_of_text("data")};
    for (uint32_t i = 1; i <= row->count; i++) {
        bool has_origin = request.kind != PRODUCER_NONE && i == row->count;
        number.number++;
        ck_assert_int_eq(event_append_numbered(&world->events, &event,
                                               request.has_numbers ? &number : NULL,
                                               has_origin ? &origin : NULL),
                         0);
    }
    world->events_count += row->count;
    row->id = (struct event_id){.counter = world->clock + 1 + world->events_count,
                                .actor = world->head.actor};
    row->number = request.has_numbers ? number.number : 0;
    row->time_ms = request.has_numbers ? number.time_ms : 0;
    world->requests[world->count] = request;
    return &world->requests[world->count++];
}

// Cuts the slot into chunks of `chunk_events` and appends them. One counter is skipped before it.
static void commit_slot(struct world *world, uint32_t chunk_events)
{
    struct buffer chunks = {0};
    struct bytes rest = buffer_bytes(&world->events);
    uint64_t first = world->clock + 2;
    for (uint32_t left = world->events_count; left > 0;) {
        struct chunk_header header = world->head;
        header.first = first;
        header.count = (uint16_t)(left < chunk_events ? left : chunk_events);
        left -= header.count;
        header.open = left;
        const uint8_t *body = rest.data;
        for (unsigned i = 0; i < header.count; i++) {
            event_next_trusted(&rest, &(struct event){0});
        }
        size_t at = chunks.length;
        ck_assert_int_eq(
            chunk_append(&chunks, &header, bytes_of(body, (size_t)(rest.data - body)), NULL), 0);
        first += header.count;
        world->clock = first - 1;
        world->head.prev = first - 1;
        world->head.prev_hash = chunk_hash(chunks.data + at);
    }
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunks)};
    ck_assert_int_eq(fixture_submit(&world->log, &append), 0);
    while (world->committed < world->count) {
        world->requests[world->committed++].ordinal = store_port_ordinal(world->log.port);
    }
    buffer_deinit(&chunks);
    buffer_clear(&world->events);
    world->events_count = 0;
}

static void commit_random_slot(struct world *world)
{
    for (unsigned left = 1 + draw(world, 8); left > 0; left--) {
        struct stored_request request = {.space = draw(world, SPACES),
                                         .kind = (enum producer_kind)draw(world, 3),
                                         .producer = draw(world, PRODUCERS)};
        request.has_numbers = request.kind == PRODUCER_NONE || draw(world, 4) > 0;
        request.row.count = 1 + draw(world, draw(world, 6) == 0 ? 150 : 3);
        request.row.epoch = request.kind == PRODUCER_NAMED && draw(world, 6) == 0;
        world->time_ms += draw(world, 2);
        add_request(world, request);
    }
    commit_slot(world, 1 + draw(world, CHUNK_EVENTS_MAX));
}

// A slot of one request with numbers and a key in the first namespace.
static struct stored_request *commit_keyed(struct world *world, uint32_t count)
{
    struct stored_request *request = add_request(
        world,
        (struct stored_request){.has_numbers = true, .kind = PRODUCER_KEY, .row.count = count});
    commit_slot(world, 1);
    return request;
}

// --- Reading -------------------------------------------------------------------------------------

// Returns the result of the read, or the ordinal that its answers cover.
static int64_t look_up(struct world *world, struct row_lookup *lookups, uint32_t count, bool waits)
{
    struct read read;
    read_init(&read, READ_ROWS);
    read.lookups = lookups;
    read.lookups_count = count;
    read.ordinal_end = waits ? store_port_ordinal(world->log.port) : 0;
    fixture_read(&world->log, &read);
    ck_assert(read.result < 0 || read.ordinal >= read.ordinal_end);
    int64_t result = read.result < 0 ? read.result : (int64_t)read.ordinal;
    read_deinit(&read);
    return result;
}

static uint64_t version_of(struct world *world, bool waits)
{
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    ck_assert_int_ge(look_up(world, &lookup, 1, waits), 0);
    return lookup.row.number;
}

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

static void expect_model(struct world *world, bool waits)
{
    enum { LOOKUPS = 60 };
    struct row_lookup lookups[LOOKUPS];
    const struct stored_request *asked[LOOKUPS];
    for (unsigned i = 0; i < LOOKUPS; i++) {
        size_t among = i % 2 == 0 && world->count > 10 ? 10 : world->count;
        asked[i] = &world->requests[world->count - 1 - draw(world, among)];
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
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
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
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    fixture_index(&world.log);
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
    read.page_max = 10;
    read.ordinal_end = store_port_ordinal(world.log.port);
    read.tells_versions = true;
    fixture_read(&world.log, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_eq(read.versions.length, 16);
    ck_assert_uint_eq(load_be64(read.versions.data), 7);
    ck_assert_uint_eq(load_be64(read.versions.data + 8), 0);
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
static void trim_up_to(struct world *world, uint64_t number, uint64_t counter, bool is_in_series)
{
    const struct trimmed trimmed = {
        .version = model_version(world, 0), .floor = number, .time_ms = 1};
    struct removal removal = {.names = {bytes_of_text(SPACE_NAMES[0]), .is_exact = true}};
    struct buffer numbers = {0};
    struct buffer data = {0};
    ck_assert_int_eq(trimmed_encode(&trimmed, &numbers), 0);
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert_int_eq(position_add(&removal.position, world->head.actor, 1, counter), 0);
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
    read.counts_keys = read.tells_versions = true;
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
    struct bytes answer = buffer_bytes(&read.names);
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
    read.page_max = 10;
    read.lists_keys = true;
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
    ck_assert(read.result == 0 && read.names.length > 0);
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
    suite_add(suite, the_search_for_an_old_sequence_is_bounded);
    suite_add(suite, lookups_continue_when_a_damaged_chunk_is_given_up);
    suite_add(suite, a_damaged_chunk_fails_lookups_until_it_is_repaired);
    suite_add(suite, a_damaged_or_unreadable_row_is_rebuilt);
    suite_add(suite, an_index_that_cannot_be_made_fails_lookups);
    suite_add(suite, rows_of_chunks_that_the_log_no_longer_has_are_dropped);
    suite_add(suite, a_page_of_namespaces_tells_their_versions);
    suite_add_loop(suite, rows_after_a_seal_are_ignored, 0, 2);
    suite_add(suite, the_floor_stays_below_the_first_event_that_a_removal_leaves);
    suite_add_loop(suite, a_trim_after_a_seal_leaves_the_numbers_of_the_next_series, 0, 2);
    suite_add_loop(suite, a_count_keeps_a_key_whose_entry_is_replaced_while_a_step_waits, 0, 2);
    suite_add(suite, a_page_keeps_a_key_whose_entry_is_replaced_and_swept_while_it_waits);
    return check_main(suite);
}
