// The newest event of a name from the cache, compared with a model of the log.

#include "proto/base/limits.h"
#include "storage/read/readers.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/rows_fixture.h"

enum { STREAM = 0, OTHER_STREAM = 1 };

// Runs one step as a service does, and returns whether it needed no reader.
static bool run_step(struct log_fixture *log, struct read *read)
{
    const bool is_quick = store_try_read(log->port, read);
    if (is_quick) {
        store_port_refresh(log->port);
        ck_assert_ptr_eq(store_port_take_read(log->port), read);
    } else {
        fixture_read(log, read);
    }
    ck_assert_int_eq(read->result, 0);
    return is_quick;
}

// --- Events ------------------------------------------------------------------------------------

struct asked {
    const char *name;
    const struct version_vector *upper;
    unsigned slow_steps;
    struct event_id delivered;
};

static void prepare_read(struct log_fixture *log, const struct asked *asked, enum read_kind kind,
                         struct read *read)
{
    const struct filter_entry entry = {bytes_of_text(asked->name), .is_exact = true};
    read_init(read, kind);
    read->view.began_serial = store_port_gone_serial(log->port);
    ck_assert_int_eq(filter_new(&entry, 1, &read->filter, NULL), 0);
    ck_assert_int_eq(version_vector_copy(&read->upper, asked->upper), 0);
}

static void note_event(void *context, struct event_id id, uint64_t timestamp_ms,
                       const struct event *event)
{
    struct asked *asked = context;
    ck_assert(event_id_is_none(asked->delivered));
    ck_assert(bytes_equal(event->name, bytes_of_text(asked->name)));
    asked->delivered = id;
}

static void run_read(struct log_fixture *log, struct asked *asked, struct read *read)
{
    while (!read->done) {
        asked->slow_steps += !run_step(log, read);
        if (read->block) {
            block_visit(read->block, note_event, asked);
        }
        block_unref(read->block);
        read->block = NULL;
    }
}

static void read_last(struct log_fixture *log, struct asked *asked)
{
    struct read read;
    prepare_read(log, asked, READ_LAST, &read);
    read.last.count = 1;
    run_read(log, asked, &read);
    const struct event_id found = read.last.first;
    read_deinit(&read);
    prepare_read(log, asked, READ_CANONICAL, &read);
    if (!event_id_is_none(found)) {
        ck_assert_int_eq(version_vector_merge_before(&read.lower, asked->upper, found), 0);
    }
    run_read(log, asked, &read);
    read_deinit(&read);
    ck_assert_int_eq(event_id_compare(found, asked->delivered), 0);
}

static void read_latest(struct log_fixture *log, struct asked *asked)
{
    struct read read;
    struct latest *table = latest_new(log->store);
    prepare_read(log, asked, READ_LATEST, &read);
    read.latest.table = table;
    run_read(log, asked, &read);
    read_deinit(&read);
    if (!event_id_is_none(asked->delivered)) { // a tail must know the event
        ck_assert_int_eq(latest_raise(table, bytes_of_text(asked->name), asked->delivered),
                         LATEST_SUPERSEDED);
    }
    latest_free(table);
}

// Returns whether no step needed a reader.
static bool check_newest(struct log_fixture *log, const char *name,
                         const struct version_vector *upper, bool is_latest)
{
    struct event_id due = {0};
    for (size_t i = 0; i < log->events_count; i++) {
        const struct model_event *event = &log->events[i];
        if (strcmp(event->name, name) == 0 && version_vector_covers(upper, event->id) &&
            event_id_compare(event->id, due) > 0) {
            due = event->id;
        }
    }
    struct asked asked = {.name = name, .upper = upper};
    (is_latest ? read_latest : read_last)(log, &asked);
    ck_assert_uint_eq(asked.delivered.counter, due.counter);
    ck_assert_uint_eq(asked.delivered.actor, due.actor);
    return asked.slow_steps == 0;
}

static void open_log(struct log_fixture *log, uint64_t seed, char name_out[static 48])
{
    fixture_init(log, seed);
    log->config.quick_load_bytes_max = 64 * KIB;
    log->config.recent_bytes_max = 1 * MIB;
    fixture_open(log);
    fixture_produce(log, 20);
    memcpy(name_out, log->events[0].name, sizeof log->events[0].name);
}

START_TEST(the_port_follows_new_and_late_events)
{
    struct log_fixture log;
    char name[48];
    open_log(&log, 1, name);
    const struct version_vector *held = store_port_vector(log.port);
    ck_assert(!check_newest(&log, name, held, _i));
    ck_assert(!check_newest(&log, "/unused", held, _i));
    for (unsigned i = 0; i < 60; i++) {
        ck_assert(check_newest(&log, name, held, i % 2));
        ck_assert(check_newest(&log, "/unused", held, i % 2));
        fixture_produce(&log, 30);
        fixture_replicate(&log, i % FIXTURE_PEERS, 2);
    }
    fixture_close(&log);
    fixture_deinit(&log);
}
END_TEST

START_TEST(only_a_removal_that_may_concern_the_name_ends_its_entry)
{
    struct log_fixture log;
    char name[48];
    open_log(&log, 1, name);
    const struct version_vector *held = store_port_vector(log.port);
    check_newest(&log, name, held, false);
    fixture_remove_held(&log, "/unused");
    fixture_remove_held(&log, "/unused/*");
    ck_assert(check_newest(&log, name, held, false));
    fixture_remove_held(&log, _i ? name : "/**");
    ck_assert(!check_newest(&log, name, held, false));
    ck_assert(check_newest(&log, name, held, false));
    fixture_close(&log);
    fixture_deinit(&log);
}
END_TEST

START_TEST(an_event_above_the_limit_is_read_from_the_log)
{
    struct log_fixture log;
    char name[48];
    open_log(&log, 1, name);
    log.store->config.quick_load_bytes_max = 8;
    for (unsigned i = 0; i < 4; i++) {
        ck_assert(!check_newest(&log, name, store_port_vector(log.port), i % 2));
    }
    fixture_close(&log);
    fixture_deinit(&log);
}
END_TEST

static void change_log(struct log_fixture *log, const char *name)
{
    const uint64_t choice = random_below(&log->random, 40);
    if (choice < 12) {
        fixture_produce(log, 1 + (unsigned)random_below(&log->random, 20));
    } else if (choice < 24) {
        fixture_replicate(log, (unsigned)choice % FIXTURE_PEERS, 1);
    } else if (choice < 26) {
        fixture_remove_held(log, name);
    } else if (choice < 27) {
        recent_drop_up_to(&log->store->recent, UINT64_MAX);
        recent_drop_up_to(&log->store->news, UINT64_MAX);
    } else if (choice < 30) {
        fixture_index(log);
        store_step_sweep(log->store, 1);
    }
}

// An older bound stands for a read that must not see held-back events.
START_TEST(every_read_returns_the_newest_event_inside_its_bound)
{
    enum { NAMES = 3, ROUNDS = 400 };
    struct log_fixture log;
    struct version_vector older = {0};
    char names[NAMES][48];
    unsigned quick_count = 0;
    open_log(&log, test_seed(), names[0]);
    log.has_thin_peers = _i;
    for (unsigned i = 1; i < NAMES; i++) {
        memcpy(names[i], log.events[i].name, sizeof names[i]);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        const struct version_vector *held = store_port_vector(log.port);
        if (random_below(&log.random, 4) == 0) {
            ck_assert_int_eq(version_vector_copy(&older, held), 0);
        }
        change_log(&log, names[random_below(&log.random, NAMES)]);
        quick_count += check_newest(&log, names[random_below(&log.random, NAMES)],
                                    random_below(&log.random, 4) == 0 ? &older : held,
                                    random_below(&log.random, 2));
    }
    ck_assert_uint_ge(quick_count, ROUNDS / 20);
    version_vector_deinit(&older);
    fixture_close(&log);
    fixture_deinit(&log);
}
END_TEST

// --- Version and length ------------------------------------------------------------------------

static struct event_id append(struct world *world, unsigned space, uint32_t count)
{
    const struct stored_request request = {.space = space, .has_numbers = true, .row.count = count};
    struct event_id id = add_request(world, request)->row.id;
    commit_slot(world, CHUNK_EVENTS_MAX);
    return id;
}

// Returns whether the port has answered.
static bool check_length(struct world *world, uint64_t length, bool may_be_cached)
{
    struct trimmed trimmed = {0};
    struct row_lookup lookup = version_lookup(SPACE_NAMES[STREAM]);
    lookup.trimmed = &trimmed;
    lookup.counts_removals = true;
    struct read read;
    read_init(&read, READ_ROWS);
    read.view.began_serial = store_port_gone_serial(world->log.port);
    read.rows = (struct read_rows){.lookups = &lookup,
                                   .lookups_count = 1,
                                   .may_be_cached = may_be_cached,
                                   .ordinal_min = store_port_ordinal(world->log.port)};
    const bool is_quick = run_step(&world->log, &read);
    ck_assert_uint_eq(lookup.row.number, model_version(world, STREAM));
    ck_assert_uint_eq(trimmed_length(&trimmed, trimmed.version), length);
    trimmed_deinit(&trimmed);
    read_deinit(&read);
    return is_quick;
}

START_TEST(the_port_knows_version_and_length)
{
    struct world world;
    world_init(&world, 1, DISK_KIND_MEMORY);
    world.log.store->config.quick_load_bytes_max = 64 * KIB;
    ck_assert(!check_length(&world, 0, true));
    ck_assert(check_length(&world, 0, true));
    append(&world, STREAM, 2);
    ck_assert(!check_length(&world, 2, true));
    for (unsigned length = 5; length < 30; length += 3) {
        append(&world, STREAM, 3);
        append(&world, OTHER_STREAM, 70);
        ck_assert(check_length(&world, length, true));
    }
    ck_assert(!check_length(&world, 29, false));

    fixture_remove_held(&world.log, SPACE_NAMES[STREAM]);
    ck_assert(!check_length(&world, 0, true));
    ck_assert(check_length(&world, 0, true));
    append(&world, STREAM, 1);
    check_length(&world, 1, true);
    ck_assert(check_length(&world, 1, true));
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/read_newest");
    suite_add_loop(suite, the_port_follows_new_and_late_events, 0, 2);
    suite_add_loop(suite, only_a_removal_that_may_concern_the_name_ends_its_entry, 0, 2);
    suite_add(suite, an_event_above_the_limit_is_read_from_the_log);
    suite_add_loop(suite, every_read_returns_the_newest_event_inside_its_bound, 0, 2);
    suite_add(suite, the_port_knows_version_and_length);
    return check_main(suite);
}
