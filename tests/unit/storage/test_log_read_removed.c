// Reads, the index, the scrub and recovery against the model, in logs from which events are
// removed.

#include "proto/base/limits.h"
#include "proto/model/events/namespace.h"
#include "proto/model/events/thin_chunk.h"
#include "proto/model/numbered/numbered.h"
#include "storage/indexer/indexer_state.h"
#include "storage/removal/gone.h"
#include "storage/row_lookup.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

// Reads use the index only for rare names. With NAMES_MANY, RARE and the single names are rare.
#define RARE "/kind2/name1?"
static const char *const PATTERNS[] = {"**",           "/kind1/*",     RARE,
                                       "/kind2/name7", "/kind0/name?", "/$weir/1"};
enum { NAMES_MANY = 900 };
enum { PATTERNS_COUNT = sizeof PATTERNS / sizeof *PATTERNS };

static unsigned pick_below(struct log_fixture *fixture, size_t limit)
{
    return (unsigned)random_below(&fixture->random, limit);
}

static void log_start(struct log_fixture *fixture, uint64_t seed)
{
    fixture_init(fixture, seed);
    fixture->names_count = NAMES_MANY;
    fixture_open(fixture);
}

static void log_stop(struct log_fixture *fixture)
{
    struct store_status status;
    store_status(fixture->store, &status);
    ck_assert_msg(status.corrupt_chunks == 0, "%s", status.last_corruption.text);
    ck_assert_uint_eq(fixture->store->indexer->losses, 0);
    fixture_close(fixture);
    fixture_deinit(fixture);
}

static void show_in_index(struct log_fixture *fixture)
{
    fixture_index(fixture);
    fixture->store->indexer->is_flush_due = true;
    fixture_index(fixture);
    ck_assert_uint_eq(index_ordinal(fixture->store->index), store_port_ordinal(fixture->port));
}

static void sweep_all(struct log_fixture *fixture)
{
    for (unsigned steps = 0; store_step_sweep(fixture->store, fixture->now_ms); steps++) {
        ck_assert_uint_lt(steps, 100000);
    }
}

static void remove_range(struct log_fixture *fixture, const char *names, struct done_range range)
{
    struct removal removal = {
        .names = {.text = bytes_of_text(names), .is_exact = !strchr(names, '*')}};
    ck_assert_int_eq(position_add(&removal.position, range.actor, range.first, range.last), 0);
    fixture_remove(fixture, &removal);
    removal_deinit(&removal);
}

// --- Random work ---------------------------------------------------------------------------------

// A range of a peer may reach beyond the log, so that chunks arrive after their removal.
static void remove_some(struct log_fixture *fixture)
{
    static const char *const names[] = {"**", "**", "/kind1/*", "/kind2/name7", "/*/name1*"};
    char name[48];
    if (pick_below(fixture, 3) == 0) {
        snprintf(name, sizeof name, "/kind%u/name%u", pick_below(fixture, 3),
                 pick_below(fixture, 20));
        fixture_remove_held(fixture, name);
        return;
    }
    struct done_range range = {.actor = (uint16_t)(1 + pick_below(fixture, 1 + FIXTURE_PEERS))};
    uint64_t held = version_vector_get(store_port_vector(fixture->port), range.actor);
    range.first = 1 + pick_below(fixture, held + 1);
    range.last = range.first + pick_below(fixture, 700);
    remove_range(fixture, names[pick_below(fixture, sizeof names / sizeof *names)], range);
}

static void add_some(struct log_fixture *fixture)
{
    switch (pick_below(fixture, 6)) {
    case 0:
        fixture_produce_system(fixture, 1 + pick_below(fixture, 5));
        break;
    case 1:
    case 2:
        fixture_produce(fixture, 1 + pick_below(fixture, 200));
        break;
    default:
        fixture_replicate(fixture, pick_below(fixture, FIXTURE_PEERS), 1 + pick_below(fixture, 4));
    }
}

// Does one of the things that can happen between two steps of a read.
static void disturb_read(struct log_fixture *fixture)
{
    switch (pick_below(fixture, 12)) {
    case 0:
        remove_some(fixture);
        break;
    case 1:
        sweep_all(fixture);
        break;
    case 2:
    case 3:
        (void)store_step_sweep(fixture->store, fixture->now_ms);
        break;
    case 4:
        (void)store_step_scrub(fixture->store);
        break;
    case 5:
        (void)store_step_index(fixture->store);
        break;
    default:
        break;
    }
}

static void restart_somehow(struct log_fixture *fixture)
{
    struct store_status status;
    store_status(fixture->store, &status);
    ck_assert_msg(status.corrupt_chunks == 0, "%s", status.last_corruption.text);
    if (pick_below(fixture, 2) == 0) {
        fixture_close(fixture);
    } else {
        fixture_abandon(fixture);
        disk_medium_crash(fixture->log_medium,
                          pick_below(fixture, disk_medium_unsynced(fixture->log_medium) + 1));
    }
    fixture_open(fixture);
}

// --- Checks --------------------------------------------------------------------------------------

// The events that a read must deliver, in order, unless they are removed before their step.
struct expected {
    struct log_fixture *fixture;
    struct model_event *events;
    size_t count;
    size_t at;
    size_t seen;
};

static struct expected expected_of(struct log_fixture *fixture, struct read *read)
{
    struct log_fixture wanted = {.events =
                                     calloc(fixture->events_count + 1, sizeof *wanted.events)};
    ck_assert_ptr_nonnull(wanted.events);
    for (size_t i = 0; i < fixture->events_count; i++) {
        const struct model_event *event = &fixture->events[i];
        if (!version_vector_covers(&read->lower, event->id) &&
            version_vector_covers(&read->upper, event->id) &&
            filter_matches(read->filter, bytes_of_text(event->name))) {
            wanted.events[wanted.events_count++] = *event;
        }
    }
    if (read->kind != READ_ARRIVAL) {
        fixture_sort(&wanted);
    }
    return (struct expected){
        .fixture = fixture, .events = wanted.events, .count = wanted.events_count};
}

static void pass_removed(struct expected *expected)
{
    while (expected->at < expected->count &&
           fixture_is_removed(expected->fixture, &expected->events[expected->at])) {
        expected->at++;
    }
}

static void expect_next(void *context, struct event_id id, uint64_t timestamp_ms,
                        const struct event *event)
{
    struct expected *expected = context;
    pass_removed(expected);
    ck_assert_uint_lt(expected->at, expected->count);
    const struct model_event *next = &expected->events[expected->at++];
    ck_assert_msg(event_id_compare(id, next->id) == 0, "got %llu.%u, expected %llu.%u",
                  (unsigned long long)id.counter, id.actor, (unsigned long long)next->id.counter,
                  next->id.actor);
    ck_assert(bytes_equal(event->name, bytes_of_text(next->name)));
    expected->seen++;
}

static void read_begin(struct log_fixture *fixture, struct read *read, enum read_kind kind,
                       const char *pattern)
{
    read_init(read, kind);
    read->filter = fixture_filter(pattern);
    ck_assert_int_eq(version_vector_copy(&read->upper, store_port_vector(fixture->port)), 0);
}

static void take_block(struct read *read, struct expected *expected)
{
    ck_assert_msg(read->result == 0, "%s", read->reason.text);
    if (read->block) {
        size_t before = expected->seen;
        block_visit(read->block, expect_next, expected);
        ck_assert_uint_eq(expected->seen - before, read->block->events);
        block_unref(read->block);
        read->block = NULL;
    }
}

// Runs and releases a CANONICAL or ARRIVAL read. `between` may be NULL.
static void check_stream(struct log_fixture *fixture, struct read *read,
                         void (*between)(struct log_fixture *fixture))
{
    struct expected expected = expected_of(fixture, read);
    for (unsigned steps = 0; !read->done; steps++) {
        ck_assert_uint_lt(steps, 5000);
        if (between) {
            between(fixture);
        }
        fixture_read(fixture, read);
        take_block(read, &expected);
    }
    pass_removed(&expected);
    ck_assert_uint_eq(expected.at, expected.count);
    free(expected.events);
    read_deinit(read);
}

// The state of the log after some commit.
struct moment {
    uint64_t ordinal;
    struct version_vector vector;
};

static void moment_take(struct log_fixture *fixture, struct moment *moment)
{
    moment->ordinal = store_port_ordinal(fixture->port);
    ck_assert_int_eq(version_vector_copy(&moment->vector, store_port_vector(fixture->port)), 0);
}

static void check_between(struct log_fixture *fixture, enum read_kind kind,
                          const struct moment *from, const struct moment *to)
{
    struct read read;
    read_begin(fixture, &read, kind, PATTERNS[pick_below(fixture, PATTERNS_COUNT)]);
    read.bytes_max =
        100 + pick_below(fixture, 2 + 40000 * (size_t)filter_is_everything(read.filter));
    read.bytes_max += kind == READ_ARRIVAL ? 1000 : 0;
    bool slices_only = pick_below(fixture, 4) == 0;
    if (kind == READ_ARRIVAL) {
        read.arrival = (struct read_arrival){from->ordinal + 1, to->ordinal, slices_only};
    } else {
        read.canonical.slices_only = slices_only;
    }
    ck_assert_int_eq(version_vector_copy(&read.lower, &from->vector), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, &to->vector), 0);
    check_stream(fixture, &read, disturb_read);
}

static void check_everything(struct log_fixture *fixture)
{
    for (unsigned i = 0; i < 2 * PATTERNS_COUNT; i++) {
        struct read read;
        read_begin(fixture, &read, i % 2 ? READ_ARRIVAL : READ_CANONICAL, PATTERNS[i / 2]);
        if (read.kind == READ_ARRIVAL) {
            read.arrival = (struct read_arrival){1, store_port_ordinal(fixture->port)};
        }
        check_stream(fixture, &read, NULL);
    }
}

static void check_last(struct log_fixture *fixture, const char *pattern, size_t count)
{
    struct read read;
    read_begin(fixture, &read, READ_LAST, pattern);
    read.last.count = count;
    struct expected expected = expected_of(fixture, &read);
    fixture_search(fixture, &read);
    ck_assert_msg(read.result == 0, "%s", read.reason.text);
    struct event_id id =
        count <= expected.count ? expected.events[expected.count - count].id : (struct event_id){0};
    ck_assert_int_eq(event_id_compare(read.last.first, id), 0);
    free(expected.events);
    read_deinit(&read);
}

// The direction 0 asks for the event itself. `id` need not be that of an event.
static void check_single(struct log_fixture *fixture, const char *pattern, struct event_id id,
                         int direction)
{
    struct read read;
    read_begin(fixture, &read, direction ? READ_NEIGHBOR : READ_EVENT, pattern);
    struct expected expected = expected_of(fixture, &read);
    while (expected.at < expected.count &&
           event_id_compare(expected.events[expected.at].id, id) < 0) {
        expected.at++;
    }
    bool is_there =
        expected.at < expected.count && event_id_compare(expected.events[expected.at].id, id) == 0;
    if (direction == 0) {
        expected.at = is_there ? expected.at : expected.count;
        read.event.id = id;
        fixture_read(fixture, &read);
    } else {
        expected.at = direction < 0 ? expected.at - 1 : expected.at + is_there;
        read.neighbor = (struct read_neighbor){.position = id, .direction = direction};
        fixture_search(fixture, &read);
    }
    if (expected.at >= expected.count) {
        ck_assert_int_eq(read.result, STORE_NOT_FOUND);
    } else {
        take_block(&read, &expected);
        ck_assert_uint_eq(expected.seen, 1);
    }
    free(expected.events);
    read_deinit(&read);
}

static void check_searches(struct log_fixture *fixture)
{
    const char *pattern = PATTERNS[pick_below(fixture, PATTERNS_COUNT)];
    struct event_id id = {.actor = (uint16_t)(2 + pick_below(fixture, FIXTURE_PEERS))};
    id.counter =
        1 + pick_below(fixture, 1 + version_vector_get(store_port_vector(fixture->port), id.actor));
    check_last(fixture, pattern, 1 + pick_below(fixture, pick_below(fixture, 2) ? 10 : 2000));
    check_single(fixture, pattern, id, -1);
    check_single(fixture, pattern, id, 1);
    check_single(fixture, "**", id, 0);
}

static void work_at_random(struct log_fixture *fixture, unsigned operations)
{
    for (unsigned i = 0; i < operations; i++) {
        add_some(fixture);
        disturb_read(fixture);
    }
}

START_TEST(every_read_agrees_with_the_model_while_events_are_removed)
{
    enum { ROUNDS = 4, MOMENTS = 16 };
    uint64_t seed = test_seed();
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct log_fixture fixture;
        struct moment moments[MOMENTS] = {0};
        log_start(&fixture, seed + round);
        fixture.has_thin_peers = round % 2 == 0;
        fixture.names_count = round == 0 ? 20 : NAMES_MANY;
        for (unsigned i = 1; i < MOMENTS; i++) {
            work_at_random(&fixture, 6);
            moment_take(&fixture, &moments[i]);
            if (pick_below(&fixture, 3) == 0) {
                show_in_index(&fixture);
            }
            if (pick_below(&fixture, 5) == 0) {
                restart_somehow(&fixture);
            }
            for (unsigned j = 0; j < 4; j++) {
                unsigned to = 1 + pick_below(&fixture, i);
                check_between(&fixture, j % 2 ? READ_ARRIVAL : READ_CANONICAL,
                              &moments[pick_below(&fixture, to)], &moments[to]);
                check_searches(&fixture);
            }
        }
        sweep_all(&fixture);
        check_everything(&fixture);
        store_lose_index(fixture.store, INDEX_KNOWS_LOST);
        show_in_index(&fixture);
        ck_assert_uint_eq(atomic_load(&fixture.store->index_behind), 0);
        check_everything(&fixture);
        check_searches(&fixture);
        while (store_step_scrub(fixture.store)) {
        }
        for (unsigned i = 0; i < MOMENTS; i++) {
            version_vector_deinit(&moments[i].vector);
        }
        log_stop(&fixture);
    }
}
END_TEST

// --- Long searches -------------------------------------------------------------------------------

static void sweep_others(struct log_fixture *fixture)
{
    uint64_t first =
        version_vector_get(store_port_vector(fixture->port), 1) - pick_below(fixture, 16000);
    remove_range(fixture, "/kind1/*",
                 (struct done_range){.actor = 1, .first = first, .last = first + 999});
    sweep_all(fixture);
}

static void check_long_reads(struct log_fixture *fixture)
{
    enum { WANTED = 5000 };
    struct read read;
    read_begin(fixture, &read, READ_LAST, "/kind0/name0");
    read.last.count = WANTED;
    struct expected expected = expected_of(fixture, &read);
    for (unsigned steps = 0; !read.done; steps++) {
        ck_assert_uint_lt(steps, 30);
        sweep_others(fixture);
        fixture_read(fixture, &read);
        ck_assert_msg(read.result == 0, "%s", read.reason.text);
    }
    ck_assert_int_eq(event_id_compare(read.last.first, expected.events[expected.count - WANTED].id),
                     0);
    free(expected.events);
    read_deinit(&read);
    read_begin(fixture, &read, READ_CANONICAL, "/kind0/name0");
    read.bytes_max = 50000;
    check_stream(fixture, &read, sweep_others);
}

// The peer's strand has no hit, so its lower bound never rises.
START_TEST(long_reads_finish_although_every_step_follows_a_sweep)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    fixture_replicate(&fixture, 0, 1);
    for (unsigned i = 0; i < 400; i++) { // so many other events make the index worth its use
        fixture_produce_system(&fixture, 2000);
        fixture.events_count -= 2000;
    }
    show_in_index(&fixture);
    fixture.names_count = 1;
    for (unsigned i = 0; i < 16000; i++) {
        fixture_produce(&fixture, 1);
    }
    check_long_reads(&fixture); // above the index's watermark
    show_in_index(&fixture);
    check_long_reads(&fixture);
    store_lose_index(fixture.store, INDEX_KNOWS_LOST);
    check_long_reads(&fixture);
    log_stop(&fixture);
}
END_TEST

START_TEST(overlapping_hits_are_read_again_after_a_removal)
{
    struct log_fixture fixture;
    struct read read;
    log_start(&fixture, 1);
    for (unsigned i = 0; i < 100 * FIXTURE_PEERS; i++) {
        fixture_replicate(&fixture, i % FIXTURE_PEERS, 2);
    }
    show_in_index(&fixture);
    read_begin(&fixture, &read, READ_CANONICAL, RARE);
    read.bytes_max = 1;
    check_stream(&fixture, &read, remove_some);
    log_stop(&fixture);
}
END_TEST

START_TEST(a_neighbor_that_is_removed_during_the_search_gives_way_to_the_next)
{
    struct log_fixture fixture;
    struct read read;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 2000);
    show_in_index(&fixture);
    uint64_t first = fixture_produce(&fixture, 2000);
    fixture.names_count = 1;
    for (unsigned i = 0; i < 2500; i++) {
        fixture_produce(&fixture, 1);
    }
    read_begin(&fixture, &read, READ_NEIGHBOR, RARE);
    read.neighbor.position = (struct event_id){.counter = COUNTER_MAX, .actor = 1};
    read.neighbor.direction = -1;
    fixture_read(&fixture, &read);
    ck_assert(!read.done);
    remove_range(&fixture, "**",
                 (struct done_range){.actor = 1, .first = first, .last = first + 1999});
    struct expected expected = expected_of(&fixture, &read);
    expected.at = expected.count - 1;
    fixture_search(&fixture, &read);
    take_block(&read, &expected);
    ck_assert_uint_eq(expected.seen, 1);
    free(expected.events);
    read_deinit(&read);
    log_stop(&fixture);
}
END_TEST

// --- Starts --------------------------------------------------------------------------------------

static void sweep_range(struct log_fixture *fixture, uint64_t first, uint64_t last)
{
    remove_range(fixture, "**", (struct done_range){.actor = 1, .first = first, .last = last});
    sweep_all(fixture);
    ck_assert_uint_eq(atomic_load(&fixture->store->gone->pending_count), 0);
}

static uint64_t stable_start(struct log_fixture *fixture, uint64_t counter)
{
    struct read read;
    read_begin(fixture, &read, READ_START, NULL);
    read.start = (struct read_start){.kind = START_STABLE, .id = {.counter = counter, .actor = 1}};
    fixture_read(fixture, &read);
    ck_assert_int_eq(read.result, 0);
    counter = version_vector_get(&read.vector, 1);
    read_deinit(&read);
    return counter;
}

START_TEST(a_stable_start_falls_back_only_to_survivors_of_its_produce)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_uint_eq(fixture_produce(&fixture, 192), 1 + 192 * i); // in three chunks
    }
    sweep_range(&fixture, 257, 320);
    sweep_range(&fixture, 449, 832);
    ck_assert_uint_eq(stable_start(&fixture, 300), 192);
    ck_assert_uint_eq(stable_start(&fixture, 330), 192);
    ck_assert_uint_eq(stable_start(&fixture, 500), 384);
    ck_assert_uint_eq(stable_start(&fixture, 700), 700);
    ck_assert_uint_eq(stable_start(&fixture, 900), 832);
    log_stop(&fixture);
}
END_TEST

static int count_event(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    ++*(unsigned *)context;
    return 0;
}

START_TEST(a_swept_log_keeps_its_first_timestamp_and_its_last_removal)
{
    struct log_fixture fixture;
    unsigned removals = 0;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 10);
    uint64_t first_ms = fixture.now_ms;
    for (unsigned i = 0; i < 3; i++) {
        fixture.now_ms += 1000;
        fixture_produce(&fixture, 10);
        fixture_remove_held(&fixture, "**");
        sweep_all(&fixture);
    }
    fixture_close(&fixture);
    fixture_open(&fixture);
    ck_assert_uint_eq(store_counters_origin(fixture.store), first_ms);
    ck_assert_int_eq(store_system_events(fixture.store, REMOVALS_NAMESPACE, count_event, &removals),
                     0);
    ck_assert_uint_eq(removals, 1);
    log_stop(&fixture);
}
END_TEST

// --- The index -----------------------------------------------------------------------------------

// The names are on the index's disk, but their events are added again after a restart.
START_TEST(names_are_not_confused_when_the_sweep_changes_their_order)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 6000);
    show_in_index(&fixture);
    sweep_range(&fixture, 1, 3000);
    fixture_close(&fixture);
    fixture_open(&fixture);
    show_in_index(&fixture);
    check_everything(&fixture);
    log_stop(&fixture);
}
END_TEST

START_TEST(the_index_and_the_scrub_go_on_from_inside_an_empty_range)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    fixture_close(&fixture);
    fixture.config.index_bytes_max = 256 * KIB; // parts of about a thousand events
    fixture_open(&fixture);
    fixture_produce(&fixture, 5000);
    show_in_index(&fixture);
    ck_assert(store_step_scrub(fixture.store));
    fixture_produce(&fixture, 1000);
    sweep_range(&fixture, 1, 6000);
    ck_assert_int_eq(disk_sync(fixture.log), 0);
    while (store_step_scrub(fixture.store)) {
    }
    restart_somehow(&fixture);
    ck_assert_uint_gt(index_ordinal(fixture.store->index), 0);
    show_in_index(&fixture);
    check_everything(&fixture);
    log_stop(&fixture);
}
END_TEST

START_TEST(events_that_are_swept_before_they_are_indexed_do_not_hold_up_producers)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 1000);
    sweep_range(&fixture, 1, 900);
    show_in_index(&fixture);
    ck_assert_uint_eq(atomic_load(&fixture.store->index_behind), 0);
    log_stop(&fixture);
}
END_TEST

START_TEST(a_stub_gives_a_version_and_no_namespace)
{
    struct log_fixture fixture;
    struct thin_scratch scratch = {0};
    struct buffer body = {0};
    struct buffer whole = {0};
    struct buffer thin = {0};
    struct chunk_header header = {
        .actor = SERIES_ACTOR_MIN, .count = 2, .first = 1, .timestamp_ms = 1};
    const struct event event = {.name = bytes_of_text("/a")};
    log_start(&fixture, 1);
    for (uint64_t i = 1; i <= header.count; i++) {
        const struct event_number number = {.number = i, .time_ms = 1};
        ck_assert_int_eq(event_append_numbered(&body, &event, &number, NULL), 0);
    }
    ck_assert_int_eq(chunk_append(&whole, &header, buffer_bytes(&body), NULL), 0);
    ck_assert_int_eq(thin_chunk_append(&thin, &header, buffer_bytes(&whole), 3, 2, &scratch), 0);
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&thin)};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    show_in_index(&fixture);

    struct read read;
    struct row_lookup lookup = {.kind = ROW_VERSION, .name = event.name};
    read_init(&read, READ_ROWS);
    read.rows.lookups = &lookup;
    read.rows.lookups_count = 1;
    fixture_read(&fixture, &read);
    ck_assert_int_eq(read.result, 0);
    ck_assert_uint_eq(lookup.row.number, 2);
    ck_assert_uint_eq(index_namespaces_count(fixture.store->index), 0);
    check_everything(&fixture);
    read_deinit(&read);
    thin_scratch_deinit(&scratch);
    buffer_deinit(&body);
    buffer_deinit(&whole);
    buffer_deinit(&thin);
    log_stop(&fixture);
}
END_TEST

// --- Damage and loss -----------------------------------------------------------------------------

static void lose_chunk(struct log_fixture *fixture, struct event_id first)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, key);
    ck_assert_int_eq(disk_medium_remove(fixture->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key)),
                     0);
}

START_TEST(a_missing_chunk_after_an_empty_range_is_damage)
{
    struct log_fixture fixture;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 640);
    show_in_index(&fixture);
    sweep_range(&fixture, 65, 320);
    for (size_t i = 0; i < fixture.events_count; i++) {
        if (fixture.events[i].id.counter == 321) {
            lose_chunk(&fixture, fixture.events[i].id);
            ck_assert_int_eq(fixture_read_matching(&fixture, fixture.events[i].name), ERR_CORRUPT);
        }
    }
    ck_assert_int_eq(fixture_read_matching(&fixture, "**"), ERR_CORRUPT);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_index_passes_a_damaged_empty_range_and_lists_all_of_it)
{
    struct log_fixture fixture;
    struct damaged_chunk damage;
    log_start(&fixture, 1);
    fixture_produce(&fixture, 640);
    sweep_range(&fixture, 65, 320);
    lose_chunk(&fixture, (struct event_id){.counter = 65, .actor = 1});
    show_in_index(&fixture);
    ck_assert(store_next_damage(fixture.store, (struct damaged_chunk){0}, &damage));
    ck_assert_uint_eq(damage.last, 320);
    ck_assert_int_eq(fixture_read_matching(&fixture, RARE), 0);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(events_that_come_back_after_a_loss_stay_removed)
{
    struct log_fixture fixture;
    struct store_status status;
    log_start(&fixture, 1);
    fixture_replicate(&fixture, 0, 4);
    struct event_id first = fixture.events[0].id;
    fixture_produce(&fixture, 10);
    fixture_remove_held(&fixture, "**");
    sweep_all(&fixture);
    fixture_abandon(&fixture);
    lose_chunk(&fixture, first);
    fixture.config.has_peers = true;
    fixture.config.has_lost_log = true; // otherwise the chunk is fetched, and the strand stays
    fixture_open(&fixture);
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.events, 1);

    size_t removed = fixture.removed_count;
    memset(fixture.peers, 0, sizeof fixture.peers);
    fixture_replicate(&fixture, 0, 8);
    ck_assert_uint_gt(fixture.removed_count, removed);
    check_everything(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

// Adds a put or a deletion for every key of the families whose bits are set.
static void batch_families(struct disk *log, struct disk_batch *batch, unsigned families,
                           bool is_put)
{
    for (unsigned family = 0; family < LOG_FAMILIES; family++) {
        struct disk_iterator *keys;
        ck_assert_int_eq(disk_iterator_open(log, family, DISK_READ_SCAN, &keys), 0);
        disk_iterator_seek(keys, bytes_of(NULL, 0));
        for (; (families >> family & 1) && disk_iterator_is_valid(keys); disk_iterator_next(keys)) {
            if (is_put) {
                disk_batch_put(batch, family, disk_iterator_key(keys), disk_iterator_value(keys));
            } else {
                disk_batch_delete(batch, family, disk_iterator_key(keys));
            }
        }
        disk_iterator_close(keys);
    }
}

START_TEST(a_sweep_that_reached_only_some_families_loses_no_event)
{
    uint64_t seed = test_seed();
    for (unsigned older = 1; older < 1U << LOG_FAMILIES; older++) {
        struct log_fixture fixture;
        struct store_status status;
        log_start(&fixture, seed + older);
        work_at_random(&fixture, 30);
        remove_range(&fixture, "**", (struct done_range){.actor = 1, .first = 100, .last = 900});
        remove_range(&fixture, "**", (struct done_range){.actor = 2, .first = 1, .last = 900});
        fixture_remove_held(&fixture, "/kind0/*");
        struct disk_batch *before = disk_batch_new(fixture.log);
        struct disk_batch *after = disk_batch_new(fixture.log);
        batch_families(fixture.log, before, older, true);
        sweep_all(&fixture);
        batch_families(fixture.log, after, older, false);
        ck_assert_int_eq(disk_write(fixture.log, after), 0);
        ck_assert_int_eq(disk_write(fixture.log, before), 0);
        disk_batch_free(before);
        disk_batch_free(after);
        fixture_abandon(&fixture);

        fixture.config.has_lost_log = true;
        fixture_open(&fixture);
        check_everything(&fixture);
        sweep_all(&fixture);
        show_in_index(&fixture);
        check_everything(&fixture);
        while (store_step_scrub(fixture.store)) {
        }
        store_status(fixture.store, &status);
        ck_assert_uint_le(status.events, fixture.events_count); // old removals may be swept
        log_stop(&fixture);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_read_removed");
    suite_add(suite, every_read_agrees_with_the_model_while_events_are_removed);
    suite_add(suite, long_reads_finish_although_every_step_follows_a_sweep);
    suite_add(suite, overlapping_hits_are_read_again_after_a_removal);
    suite_add(suite, a_neighbor_that_is_removed_during_the_search_gives_way_to_the_next);
    suite_add(suite, a_stable_start_falls_back_only_to_survivors_of_its_produce);
    suite_add(suite, a_swept_log_keeps_its_first_timestamp_and_its_last_removal);
    suite_add(suite, names_are_not_confused_when_the_sweep_changes_their_order);
    suite_add(suite, the_index_and_the_scrub_go_on_from_inside_an_empty_range);
    suite_add(suite, events_that_are_swept_before_they_are_indexed_do_not_hold_up_producers);
    suite_add(suite, a_stub_gives_a_version_and_no_namespace);
    suite_add(suite, a_missing_chunk_after_an_empty_range_is_damage);
    suite_add(suite, the_index_passes_a_damaged_empty_range_and_lists_all_of_it);
    suite_add(suite, events_that_come_back_after_a_loss_stay_removed);
    suite_add(suite, a_sweep_that_reached_only_some_families_loses_no_event);
    return check_main(suite);
}
