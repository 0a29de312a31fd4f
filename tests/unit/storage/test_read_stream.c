// Loads of numbered streams through the cache, compared with the same reads from the log.

#include "proto/base/limits.h"
#include "storage/index/internal.h"
#include "storage/index/row_format.h"
#include "storage/read/readers.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/rows_fixture.h"

enum { LOADED_SPACES = 2, OTHER_SPACE = 4, STREAM_EVENTS = 50 };

struct load {
    unsigned space;
    uint64_t number_min; // 0 means 1
    uint64_t number_max;
    uint64_t events_max;
    size_t bytes_max;      // 0: the default
    struct event_id start; // if set, the only entry of the lower bound
    struct event_id end;   // if set, it replaces its actor's upper bound
    uint64_t as_of_serial;
    int expected_result;
};

static const struct disk_ops *memory_ops;
static uint64_t chunk_reads;
static bool was_quick; // a step of the last checked load

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    chunk_reads += family == LOG_CHUNKS;
    return memory_ops->get(disk, family, key, value);
}

static struct bytes count_value(const struct disk_iterator *iterator)
{
    struct bytes value = memory_ops->iterator_value(iterator);
    struct chunk_header header;
    chunk_reads += chunk_header_parse(value, &header) == 0;
    return value;
}

// Stores numbered events between events of another namespace, and returns the last id.
static struct event_id append(struct world *world, unsigned space, uint32_t count)
{
    const struct stored_request request = {.space = space, .has_numbers = true, .row.count = count};
    struct event_id id = add_request(world, request)->row.id;
    add_request(world, (struct stored_request){.space = OTHER_SPACE, .row.count = 30});
    commit_slot(world, CHUNK_EVENTS_MAX);
    return id;
}

static void init_with_streams(struct world *world, uint64_t seed)
{
    static struct disk_ops counting_ops;
    world_init(world, seed, DISK_KIND_MEMORY);
    for (unsigned i = 0; i < LOADED_SPACES * STREAM_EVENTS; i++) {
        append(world, i % LOADED_SPACES, 1);
    }
    fixture_index(&world->log);
    memory_ops = world->log.log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_value = count_value;
    world->log.log->ops = &counting_ops;
    world->log.store->config.quick_load_bytes_max = 64 * KIB;
}

// Loads must then find new events in the log.
static void drop_recent(struct world *world)
{
    recent_drop_up_to(&world->log.store->recent, UINT64_MAX);
}

static void remove_event(struct world *world, const char *names, struct event_id id)
{
    struct removal removal = {.names = {bytes_of_text(names), .is_exact = !strchr(names, '*')}};
    ck_assert_int_eq(position_add(&removal.position, id.actor, id.counter, id.counter), 0);
    fixture_remove(&world->log, &removal);
    removal_deinit(&removal);
}

static void sweep_all(struct world *world)
{
    do {
        fixture_index(&world->log);
    } while (store_step_sweep(world->log.store, 1));
}

// A second name keeps the read away from the cache.
static void prepare_read(struct world *world, const struct load *load, bool uses_cache,
                         struct read *read)
{
    const struct filter_entry names[] = {
        {bytes_of_text(SPACE_NAMES[load->space]), .is_exact = true},
        {bytes_of_text("/unused"), .is_exact = true},
    };
    const struct filter_conditions numbers = {
        .number_min = load->number_min > 0 ? load->number_min : 1, .number_max = load->number_max};
    read_init(read, READ_CANONICAL);
    read->canonical.events_max = load->events_max;
    read->bytes_max = load->bytes_max > 0 ? load->bytes_max : read->bytes_max;
    gone_view_pin(&read->view, load->as_of_serial);
    ck_assert_int_eq(filter_new_with(names, 2 - uses_cache, &numbers, &read->filter, NULL), 0);
    ck_assert_int_eq(version_vector_copy(&read->upper, store_port_vector(world->log.port)), 0);
    if (load->start.actor != 0) {
        ck_assert_int_eq(version_vector_set(&read->lower, load->start.actor, load->start.counter),
                         0);
    }
    if (load->end.actor != 0) {
        ck_assert_int_eq(version_vector_set(&read->upper, load->end.actor, load->end.counter), 0);
    }
}

struct loaded {
    struct buffer events; // each after its id
    uint64_t count;
    struct version_vector cursor; // before the current step
    const struct read *read;
    unsigned quick_steps; // that needed no reader
};

static void note_event(void *context, struct event_id id, uint64_t timestamp_ms,
                       const struct event *event)
{
    struct loaded *loaded = context;
    const uint64_t head[] = {id.counter, id.actor, timestamp_ms};
    ck_assert(!version_vector_covers(&loaded->cursor, id) &&
              version_vector_covers(&loaded->read->vector, id) &&
              buffer_append(&loaded->events, bytes_of(head, sizeof head)) == 0 &&
              buffer_append(&loaded->events, event->encoded) == 0);
    loaded->count++;
}

// Runs one step as a service does, and returns whether it needed no reader.
static bool run_step(struct world *world, struct read *read)
{
    const uint64_t reads_before = chunk_reads;
    const bool is_quick = store_try_read(world->log.port, read);
    ck_assert_uint_eq(chunk_reads, reads_before);
    if (is_quick) {
        store_port_refresh(world->log.port);
        ck_assert_ptr_eq(store_port_take_read(world->log.port), read);
    } else {
        fixture_read(&world->log, read);
    }
    return is_quick;
}

static struct loaded run_load(struct world *world, const struct load *load, bool uses_cache)
{
    struct read read;
    struct loaded loaded = {.read = &read};
    prepare_read(world, load, uses_cache, &read);
    chunk_reads = 0;
    while (!read.done && read.result == 0) {
        loaded.quick_steps += run_step(world, &read);
        if (read.block) {
            block_visit(read.block, note_event, &loaded);
        }
        block_unref(read.block);
        read.block = NULL;
        ck_assert_int_eq(version_vector_merge(&loaded.cursor, &read.vector), 0);
    }
    ck_assert_int_eq(read.result, load->expected_result);
    read_deinit(&read);
    version_vector_deinit(&loaded.cursor);
    loaded.read = NULL;
    return loaded;
}

// Returns the number of events. Afterwards, chunk_reads counts the load through the cache.
static uint64_t check_load(struct world *world, struct load load)
{
    struct loaded expected = run_load(world, &load, false);
    struct loaded loaded = run_load(world, &load, true);
    ck_assert_uint_eq(loaded.count, expected.count);
    ck_assert(bytes_equal(buffer_bytes(&loaded.events), buffer_bytes(&expected.events)));
    was_quick = loaded.quick_steps > 0;
    buffer_deinit(&expected.events);
    buffer_deinit(&loaded.events);
    return loaded.count;
}

START_TEST(a_repeated_load_reads_only_the_new_events)
{
    struct world world;
    init_with_streams(&world, 1);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS);
    ck_assert_uint_ge(chunk_reads, STREAM_EVENTS);
    for (unsigned added = 1; added <= 20; added++) {
        for (unsigned i = 0; i < 20; i++) {
            append(&world, i != 10, 1);
        }
        ck_assert_uint_eq(version_of(&world, true), STREAM_EVENTS + added); // waits for the rows
        drop_recent(&world);
        ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + added);
        ck_assert_uint_le(chunk_reads, 4);
    }
    check_load(&world, (struct load){0});
    ck_assert_uint_eq(chunk_reads, 0);
    world_deinit(&world);
}
END_TEST

// Caches the first stream. The notes need several loads to catch up with the log.
static void init_following(struct world *world)
{
    init_with_streams(world, 1);
    check_load(world, (struct load){0});
    ck_assert(!was_quick);
    for (unsigned i = 0; i < 4; i++) {
        append(world, 1, 1);
        check_load(world, (struct load){0});
    }
    ck_assert(was_quick);
}

START_TEST(the_port_answers_a_load_with_the_events_of_the_recent_blocks)
{
    struct world world;
    init_following(&world);
    for (unsigned added = 3; added <= 60; added += 3) {
        append(&world, 0, 1);
        append(&world, 1, 70);
        append(&world, 0, 2);
        ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + added);
        ck_assert(was_quick && chunk_reads == 0);
    }
    world_deinit(&world);
}
END_TEST

START_TEST(recent_events_stay_inside_the_bounds_of_a_load)
{
    struct world world;
    init_following(&world);
    struct load loads[] = {
        {.events_max = STREAM_EVENTS + 2}, {.number_max = STREAM_EVENTS + 2}, {0}};
    check_load(&world, loads[_i]);
    loads[2].end = append(&world, 0, 3);
    loads[2].end.counter--;
    append(&world, 0, 1);
    ck_assert_uint_eq(check_load(&world, loads[_i]), STREAM_EVENTS + 2);
    ck_assert(was_quick);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + 4);
    world_deinit(&world);
}
END_TEST

static void resize_news(struct world *world, uint64_t bytes_max)
{
    struct readers *readers = world->log.store->readers;
    stream_news_free(readers->news);
    readers->news = stream_news_new(NEWS_OF_SERIES, bytes_max, 1);
    ck_assert_ptr_nonnull(readers->news);
}

enum obstacle { GAP, DROPPED_BLOCK, FORGOTTEN_NOTE, MANY_PLACES, MUCH_WORK, OBSTACLES_COUNT };

// Returns the number of new events of the first stream.
static unsigned append_with_obstacle(struct world *world, enum obstacle obstacle)
{
    const unsigned appends = obstacle == MANY_PLACES ? NEWS_PLACES_MAX + 1 : 1;
    for (unsigned i = 0; i < appends; i++) {
        append(world, 0, 1);
    }
    if (obstacle == DROPPED_BLOCK) {
        check_load(world, (struct load){.space = 1}); // takes note of the block
        ck_assert(was_quick);
    }
    if (obstacle == GAP || obstacle == DROPPED_BLOCK) {
        drop_recent(world);
    }
    for (unsigned i = 0; i < (obstacle == MUCH_WORK ? 70 : 8); i++) {
        append(world, 1, 1);
    }
    return appends;
}

START_TEST(a_load_goes_to_the_log_if_the_recent_blocks_may_lack_an_event)
{
    struct world world;
    init_following(&world);
    world.log.store->recent.bytes_max = MIB;
    if (_i == FORGOTTEN_NOTE) {
        resize_news(&world, 0);
    }
    check_load(&world, (struct load){.space = 1});
    const unsigned added = append_with_obstacle(&world, (enum obstacle)_i);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + added);
    ck_assert(!was_quick && chunk_reads > 0);
    append(&world, 0, 1);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + added + 1);
    ck_assert(was_quick);
    world_deinit(&world);
}
END_TEST

START_TEST(the_port_leaves_large_streams_and_new_removals_to_the_readers)
{
    struct world world;
    init_following(&world);
    remove_event(&world, SPACE_NAMES[1], append(&world, 1, 1));
    for (unsigned i = 0; i < 2; i++) {
        check_load(&world, (struct load){0});
        ck_assert_int_eq(was_quick, i);
    }
    world.log.store->config.quick_load_bytes_max = STREAM_EVENTS;
    check_load(&world, (struct load){0});
    ck_assert(!was_quick && chunk_reads == 0);
    world_deinit(&world);
}
END_TEST

// Runs the first step of a new reader's load, and returns whether it has got a report.
static bool is_new_reader_told(struct world *world, enum gone_mode mode)
{
    struct read read;
    prepare_read(world, &(struct load){0}, true, &read);
    read.view.mode = mode;
    was_quick = run_step(world, &read);
    const bool is_told = read.gone.names.length > 0;
    ck_assert(read.result == 0 && read.view.accounted.removals.count == 1);
    read_deinit(&read);
    return is_told;
}

START_TEST(a_load_spares_later_loads_only_a_search_of_removals_that_found_nothing)
{
    struct world world;
    init_following(&world);
    for (unsigned is_own = 0; is_own <= 1; is_own++) {
        remove_event(&world, SPACE_NAMES[!is_own], append(&world, !is_own, 1));
        sweep_all(&world);
        for (unsigned i = 0; i < 3; i++) {
            ck_assert_int_eq(
                is_new_reader_told(&world, _i ? VIEW_REPORTS_ONLY : VIEW_REPORTS_AND_READS),
                is_own);
            ck_assert_int_eq(was_quick, i > 0 && !is_own);
            check_load(&world, (struct load){0});
        }
    }
    world_deinit(&world);
}
END_TEST

static unsigned backward_seeks;

static void count_backward_seek(struct disk_iterator *iterator, struct bytes key)
{
    backward_seeks++;
    memory_ops->iterator_seek_for_prev(iterator, key);
}

START_TEST(a_load_after_an_append_does_not_seek_backwards)
{
    struct world world;
    init_with_streams(&world, 1);
    struct disk_ops ops = *world.log.log->ops;
    ops.iterator_seek_for_prev = count_backward_seek;
    world.log.log->ops = &ops;
    check_load(&world, (struct load){0});
    append(&world, 0, 1);
    ck_assert_uint_eq(version_of(&world, true), STREAM_EVENTS + 1);
    backward_seeks = 0;
    drop_recent(&world);
    struct loaded loaded = run_load(&world, &(struct load){0}, true);
    ck_assert_uint_eq(loaded.count, STREAM_EVENTS + 1);
    ck_assert_uint_eq(backward_seeks, 0);
    buffer_deinit(&loaded.events);
    world_deinit(&world);
}
END_TEST

// A plain event takes more of the cache than a compressed one, so only a compression shrinks it.
START_TEST(only_some_appends_make_a_load_compress_the_stream_again)
{
    enum { LONGER = 500, APPENDS = 30 };
    struct world world;
    init_with_streams(&world, 1);
    for (unsigned i = 0; i < LONGER; i++) {
        append(&world, 0, 1);
    }
    unsigned compressions = 0;
    for (unsigned i = 0; i < APPENDS; i++) {
        const uint64_t before = stream_cache_bytes(world.log.store->readers->streams);
        append(&world, 0, 1);
        check_load(&world, (struct load){0});
        compressions += stream_cache_bytes(world.log.store->readers->streams) < before;
    }
    ck_assert(compressions > 0 && compressions < APPENDS / 4);
    world_deinit(&world);
}
END_TEST

START_TEST(only_one_read_scans_the_newest_events_of_other_namespaces)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    for (unsigned i = 0; i < 1000 || index_ordinal(world.log.store->index) + 10 > i; i++) {
        append(&world, i > 0, 1);
        fixture_index(&world.log);
    }
    ck_assert_uint_eq(check_load(&world, (struct load){0}), 1);
    fixture_index(&world.log);
    ck_assert_uint_eq(index_ordinal(world.log.store->index), store_port_ordinal(world.log.port));
    world_deinit(&world);
}
END_TEST

START_TEST(only_a_removal_of_its_events_ends_an_entry)
{
    struct world world;
    init_with_streams(&world, 1);
    struct event_id own = append(&world, 0, 1);
    struct event_id other = append(&world, 1, 1);
    check_load(&world, (struct load){0});
    for (unsigned is_own = 0; is_own <= 1; is_own++) {
        remove_event(&world, SPACE_NAMES[!is_own], is_own ? own : other);
        if (_i) {
            sweep_all(&world);
        }
        ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + !is_own);
        ck_assert_int_eq(chunk_reads > 0, is_own);
    }
    world_deinit(&world);
}
END_TEST

static void damage_chunk(struct world *world, struct event_id first)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, key);
    ck_assert_int_eq(disk_medium_flip(world->log.log_medium, LOG_CHUNKS, bytes_of(key, sizeof key),
                                      (size_t)8 * CHUNK_HEADER_LENGTH),
                     0);
}

START_TEST(lost_events_and_removed_events_after_a_seal_leave_the_cache)
{
    struct world world;
    init_with_streams(&world, 1);
    struct event_id id = append(&world, 0, 1);
    struct append loss = {
        .kind = APPEND_HOLLOW, .actor = id.actor, .first = id.counter, .last = world.clock};
    append(&world, 1, 1);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + 1);
    if (_i) {
        damage_chunk(&world, id);
        ck_assert_int_eq(fixture_submit(&world.log, &loss), 0);
    } else {
        struct removal removal = {.names = {bytes_of_text("/a"), true}, .is_behind_seals = true};
        ck_assert_int_eq(position_add(&removal.position, id.actor, id.counter, id.counter), 0);
        fixture_remove(&world.log, &removal);
        removal_deinit(&removal);
    }
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS);
    world_deinit(&world);
}
END_TEST

START_TEST(cached_events_come_before_the_report_of_later_damage)
{
    struct world world;
    init_with_streams(&world, 1);
    check_load(&world, (struct load){0});
    damage_chunk(&world, append(&world, 0, 1));
    drop_recent(&world);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(check_load(&world, (struct load){.expected_result = ERR_CORRUPT}),
                          STREAM_EVENTS);
    }
    world_deinit(&world);
}
END_TEST

START_TEST(a_missing_block_of_rows_hides_no_event)
{
    struct world world;
    init_with_streams(&world, 1);
    check_load(&world, (struct load){0});
    for (unsigned i = 1; i <= 2; i++) {
        append(&world, 0, 1);
        ck_assert_uint_eq(version_of(&world, true), STREAM_EVENTS + i);
        ck_assert_int_eq(index_rows_write(world.log.store->index), 0);
    }
    struct row_key key;
    struct disk_batch *batch = disk_batch_new(world.log.index);
    row_key_of_block(&key, bytes_of_text("/a"), STREAM_EVENTS + 1, SERIES_ACTOR_MIN);
    disk_batch_delete(batch, INDEX_ROWS, row_key_bytes(&key));
    ck_assert_int_eq(disk_write(world.log.index, batch), 0);
    disk_batch_free(batch);
    drop_recent(&world);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + 2);
    world_deinit(&world);
}
END_TEST

START_TEST(a_load_returns_the_numbers_that_a_later_series_uses_again)
{
    struct world world;
    init_with_streams(&world, 1);
    check_load(&world, (struct load){0});
    world.head = (struct chunk_header){.actor = SERIES_ACTOR_MIN + 1};
    append(&world, 1, 1);
    check_load(&world, (struct load){0});
    world.count = world.committed = world.count / 2; // the model forgets the newest numbers
    append(&world, 0, 1);
    fixture_index(&world.log);
    ck_assert_uint_eq(check_load(&world, (struct load){0}), STREAM_EVENTS + 1);
    world_deinit(&world);
}
END_TEST

START_TEST(the_least_recently_used_stream_gives_way)
{
    struct world world;
    init_with_streams(&world, 1);
    struct store *store = world.log.store;
    check_load(&world, (struct load){0});
    store->config.latest_bytes_max = stream_cache_bytes(store->readers->streams) * 5 / 2;
    for (uint64_t first = 1; first <= 3; first++) {
        check_load(&world, (struct load){.space = 1, .number_min = first});
        check_load(&world, (struct load){0});
        ck_assert_uint_eq(chunk_reads, 0);
    }
    check_load(&world, (struct load){.space = 1});
    ck_assert_uint_gt(chunk_reads, 0);

    struct latest *latest = latest_new(store);
    ck_assert_int_eq(latest_raise(latest, bytes_of_text("/a"), world.requests[0].row.id), 0);
    ck_assert_uint_le(stream_cache_bytes(store->readers->streams) + store->readers->latest_bytes,
                      store->config.latest_bytes_max);
    latest_free(latest);
    world_deinit(&world);
}
END_TEST

// The choices are few, so that loads often meet the entries of earlier loads.
static struct load draw_load(struct world *world)
{
    struct load load = {.space = draw(world, LOADED_SPACES)};
    uint64_t version = model_version(world, load.space);
    uint64_t serial = store_port_gone_serial(world->log.port);
    switch (draw(world, 8)) {
    case 0:
        load.number_min = 20;
        break;
    case 1:
        load.events_max = STREAM_EVENTS + 10;
        break;
    case 2:
        load.bytes_max = KIB;
        break;
    case 3:
        load.start = world->requests[30].row.id;
        break;
    default:
        break;
    }
    load.number_max = draw(world, 4) == 0 ? version - draw(world, 4) : 0;
    load.as_of_serial = serial > 1 && draw(world, 4) == 0 ? serial - 1 : 0;
    if (draw(world, 4) == 0) {
        load.end = world->requests[world->count - 1 - draw(world, 40)].row.id;
        load.end.counter += draw(world, 8) == 0 ? 100 : 0; // perhaps beyond the log
    }
    return load;
}

static void change_log(struct world *world)
{
    const struct stored_request *recent = &world->requests[world->count - 1 - draw(world, 8)];
    unsigned choice = draw(world, 40);
    if (choice < 12) {
        append(world, draw(world, LOADED_SPACES), 1 + draw(world, 3));
    } else if (choice < 16) {
        remove_event(world, choice == 12 ? "/**" : SPACE_NAMES[recent->space], recent->row.id);
    } else if (choice < 18) {
        sweep_all(world);
    } else if (choice == 18) {
        world->head = (struct chunk_header){.actor = (uint16_t)(world->head.actor + 1)};
    } else if (choice < 28) {
        fixture_index(&world->log);
    } else if (choice == 28) {
        drop_recent(world);
    }
}

START_TEST(every_load_returns_the_events_of_the_log)
{
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < test_rounds(8); round++) {
        struct world world;
        unsigned hits = 0;
        unsigned quick_hits = 0;
        init_with_streams(&world, seed + round);
        if (round % 2) {
            resize_news(&world, 0);
        }
        for (unsigned i = 0; i < 300; i++) {
            change_log(&world);
            check_load(&world, draw_load(&world));
            hits += chunk_reads < STREAM_EVENTS / 2;
            quick_hits += was_quick;
        }
        ck_assert(hits > 20 && quick_hits > 5);
        world_deinit(&world);
    }
}
END_TEST

static unsigned record_deletes;

static void count_record_delete(struct disk_batch *batch, unsigned family, struct bytes key)
{
    record_deletes += family == LOG_META && key.length > 5 && memcmp(key.data, "stub/", 5) == 0;
    memory_ops->batch_delete(batch, family, key);
}

START_TEST(the_sweep_does_not_delete_a_stub_record_for_each_chunk)
{
    struct world world;
    init_with_streams(&world, 1);
    struct disk_ops ops = *world.log.log->ops;
    ops.batch_delete = count_record_delete;
    world.log.log->ops = &ops;
    store_set_keeper_time(world.log.store, world.time_ms);
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < 20; i++) {
            append(&world, 0, 1);
        }
        ck_assert_uint_gt(version_of(&world, true), 0); // waits for the rows
        fixture_remove_held(&world.log, SPACE_NAMES[0]);
        sweep_all(&world);
    }
    ck_assert_uint_eq(record_deletes, 2); // for the first chunk, and for the one with the new stub
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/read_stream");
    suite_add(suite, a_repeated_load_reads_only_the_new_events);
    suite_add(suite, the_port_answers_a_load_with_the_events_of_the_recent_blocks);
    suite_add_loop(suite, recent_events_stay_inside_the_bounds_of_a_load, 0, 3);
    suite_add_loop(suite, a_load_goes_to_the_log_if_the_recent_blocks_may_lack_an_event, 0,
                   OBSTACLES_COUNT);
    suite_add(suite, the_port_leaves_large_streams_and_new_removals_to_the_readers);
    suite_add_loop(suite, a_load_spares_later_loads_only_a_search_of_removals_that_found_nothing, 0,
                   2);
    suite_add(suite, a_load_after_an_append_does_not_seek_backwards);
    suite_add(suite, only_some_appends_make_a_load_compress_the_stream_again);
    suite_add(suite, only_one_read_scans_the_newest_events_of_other_namespaces);
    suite_add_loop(suite, only_a_removal_of_its_events_ends_an_entry, 0, 2);
    suite_add_loop(suite, lost_events_and_removed_events_after_a_seal_leave_the_cache, 0, 2);
    suite_add(suite, cached_events_come_before_the_report_of_later_damage);
    suite_add(suite, a_missing_block_of_rows_hides_no_event);
    suite_add(suite, a_load_returns_the_numbers_that_a_later_series_uses_again);
    suite_add(suite, the_least_recently_used_stream_gives_way);
    suite_add(suite, every_load_returns_the_events_of_the_log);
    suite_add(suite, the_sweep_does_not_delete_a_stub_record_for_each_chunk);
    return check_main(suite);
}
