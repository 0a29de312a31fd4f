// Reads, the index, the scrub and recovery against the model, in logs from which events are
// removed.

#include "proto/base/limits.h"
#include "proto/model/namespace.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static const char *const PATTERNS[] = {"**",           "/kind1/*", "/kind2/name7",
                                       "/kind0/name1", "/*/name3", "/$weir/1"};
enum { PATTERNS_COUNT = sizeof PATTERNS / sizeof *PATTERNS };

static unsigned pick_below(struct log_fixture *fixture, size_t limit)
{
    return (unsigned)random_below(&fixture->random, limit);
}

static void log_start(struct log_fixture *fixture, uint64_t seed)
{
    fixture_init(fixture, seed);
    fixture_open(fixture);
}

static void log_stop(struct log_fixture *fixture)
{
    struct store_status status;
    store_status(fixture->store, &status);
    ck_assert_msg(status.corrupt_chunks == 0, "%s", status.last_corruption.text);
    ck_assert_uint_eq(fixture->store->indexer.losses, 0);
    fixture_close(fixture);
    fixture_deinit(fixture);
}

static void show_in_index(struct log_fixture *fixture)
{
    fixture_index(fixture);
    fixture->store->indexer.is_flush_due = true;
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
    read.slices_only = pick_below(fixture, 4) == 0;
    read.ordinal = from->ordinal + 1;
    read.ordinal_end = to->ordinal;
    ck_assert_int_eq(version_vector_copy(&read.lower, &from->vector), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, &to->vector), 0);
    check_stream(fixture, &read, disturb_read);
}

static void check_everything(struct log_fixture *fixture)
{
    for (unsigned i = 0; i < 2 * PATTERNS_COUNT; i++) {
        struct read read;
        read_begin(fixture, &read, i % 2 ? READ_ARRIVAL : READ_CANONICAL, PATTERNS[i / 2]);
        read.ordinal = 1;
        read.ordinal_end = store_port_ordinal(fixture->port);
        check_stream(fixture, &read, NULL);
    }
}

static void check_last(struct log_fixture *fixture, const char *pattern, size_t count)
{
    struct read read;
    read_begin(fixture, &read, READ_LAST, pattern);
    read.events_max = count;
    struct expected expected = expected_of(fixture, &read);
    fixture_search(fixture, &read);
    ck_assert_msg(read.result == 0, "%s", read.reason.text);
    struct event_id id =
        count <= expected.count ? expected.events[expected.count - count].id : (struct event_id){0};
    ck_assert_int_eq(event_id_compare(read.found, id), 0);
    free(expected.events);
    read_deinit(&read);
}

// The direction 0 asks for the event itself. `id` need not be that of an event.
static void check_single(struct log_fixture *fixture, const char *pattern, struct event_id id,
                         int direction)
{
    struct read read;
    read_begin(fixture, &read, direction ? READ_NEIGHBOR : READ_EVENT, pattern);
    read.position = id;
    read.direction = direction;
    struct expected expected = expected_of(fixture, &read);
    while (expected.at < expected.count &&
           event_id_compare(expected.events[expected.at].id, id) < 0) {
        expected.at++;
    }
    bool is_there =
        expected.at < expected.count && event_id_compare(expected.events[expected.at].id, id) == 0;
    if (direction == 0) {
        expected.at = is_there ? expected.at : expected.count;
        fixture_read(fixture, &read);
    } else {
        expected.at = direction < 0 ? expected.at - 1 : expected.at + is_there;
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

static void remove_nothing(struct log_fixture *fixture)
{
    remove_range(fixture, "/none", (struct done_range){.actor = 1, .first = 1, .last = 1});
}

// The peer's strand has no hit, so its lower bound never rises.
START_TEST(long_reads_finish_although_every_step_follows_a_removal)
{
    struct log_fixture fixture;
    struct read read;
    log_start(&fixture, 1);
    fixture.names_count = 1000;
    fixture_replicate(&fixture, 0, 1);
    fixture.names_count = 1;
    for (unsigned i = 0; i < 16000; i++) {
        fixture_produce(&fixture, 1);
    }
    for (unsigned is_indexed = 0; is_indexed < 2; is_indexed++) {
        for (unsigned i = 0; i < 2; i++) {
            read_begin(&fixture, &read, READ_LAST, i == 0 ? "**" : "/kind0/name0");
            read.events_max = 5000;
            struct expected expected = expected_of(&fixture, &read);
            for (unsigned steps = 0; !read.done; steps++) {
                ck_assert_uint_lt(steps, 30);
                remove_nothing(&fixture);
                fixture_read(&fixture, &read);
                ck_assert_int_eq(read.result, 0);
            }
            ck_assert_int_eq(
                event_id_compare(read.found, expected.events[expected.count - 5000].id), 0);
            free(expected.events);
            read_deinit(&read);
        }
        read_begin(&fixture, &read, READ_CANONICAL, "/kind0/name0");
        read.bytes_max = 20000;
        check_stream(&fixture, &read, remove_nothing);
        show_in_index(&fixture);
    }
    log_stop(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_read_removed");
    suite_add(suite, every_read_agrees_with_the_model_while_events_are_removed);
    suite_add(suite, long_reads_finish_although_every_step_follows_a_removal);
    return check_main(suite);
}
