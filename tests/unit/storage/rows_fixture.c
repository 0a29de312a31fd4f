#include "tests/unit/storage/rows_fixture.h"

#include <stdlib.h>

#include "proto/base/limits.h"
#include "storage/index/internal.h"
#include "tests/unit/check_main.h"

// Some names are prefixes of others.
const char *const SPACE_NAMES[SPACES] = {"/a", "/a/b", "/ab", "/b", "/c"};
static const char *const PRODUCER_NAMES[PRODUCERS] = {"p", "pp", "sixteen bytes ok"};

static void count_rebuild(void *context, const char *text)
{
    ((struct world *)context)->rebuilds++;
}

void world_open(struct world *world)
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

void world_init(struct world *world, uint64_t seed, enum disk_kind kind)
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

void world_deinit(struct world *world)
{
    fixture_close(&world->log);
    fixture_deinit(&world->log);
    disk_fixture_deinit(&world->rocksdb);
    buffer_deinit(&world->events);
    free(world->requests);
}

unsigned draw(struct world *world, uint64_t bound)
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

const struct stored_request *model_find(const struct world *world, size_t count,
                                        const struct row_lookup *lookup)
{
    while (count-- > 0) {
        if (is_answer(&world->requests[count], lookup)) {
            return &world->requests[count];
        }
    }
    return NULL;
}

struct row_lookup version_lookup(const char *name)
{
    return (struct row_lookup){.kind = ROW_VERSION, .name = bytes_of_text(name)};
}

struct row_lookup producer_lookup(const struct stored_request *request)
{
    return (struct row_lookup){.kind = ROW_PRODUCER,
                               .name = bytes_of_text(SPACE_NAMES[request->space]),
                               .producer_kind = request->kind,
                               .producer = producer_of(request),
                               .epoch = request->row.epoch,
                               .sequence = request->row.sequence};
}

uint64_t model_version(const struct world *world, unsigned space)
{
    struct row_lookup lookup = version_lookup(SPACE_NAMES[space]);
    const struct stored_request *last = model_find(world, world->count, &lookup);
    return last != NULL ? last->row.number : 0;
}

// --- Writing -------------------------------------------------------------------------------------

struct stored_request *add_request(struct world *world, struct stored_request request)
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

void commit_slot(struct world *world, uint32_t chunk_events)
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

void commit_random_slot(struct world *world)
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

struct stored_request *commit_keyed(struct world *world, uint32_t count)
{
    struct stored_request *request = add_request(
        world,
        (struct stored_request){.has_numbers = true, .kind = PRODUCER_KEY, .row.count = count});
    commit_slot(world, 1);
    return request;
}

// --- Reading -------------------------------------------------------------------------------------

int64_t look_up(struct world *world, struct row_lookup *lookups, uint32_t count, bool waits)
{
    struct read read;
    read_init(&read, READ_ROWS);
    read.rows.lookups = lookups;
    read.rows.lookups_count = count;
    read.rows.ordinal_min = waits ? store_port_ordinal(world->log.port) : 0;
    fixture_read(&world->log, &read);
    ck_assert(read.result < 0 || read.rows.ordinal >= read.rows.ordinal_min);
    int64_t result = read.result < 0 ? read.result : (int64_t)read.rows.ordinal;
    read_deinit(&read);
    return result;
}

uint64_t version_of(struct world *world, bool waits)
{
    struct row_lookup lookup = version_lookup(SPACE_NAMES[0]);
    ck_assert_int_ge(look_up(world, &lookup, 1, waits), 0);
    return lookup.row.number;
}
