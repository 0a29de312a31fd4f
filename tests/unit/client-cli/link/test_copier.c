// Three processes run one link against a model of two clusters. They crash and lose connections,
// and their requests arrive late or never. The model checks each transaction as it stores it.

#include "client-cli/link/copier.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/version_vector.h"
#include "tests/unit/check_main.h"

enum {
    SCHEDULES = 2000,
    TURNS = 600,
    TURNS_TO_FINISH = 100000,
    PROCESSES = 3,
    ACTORS = 2,
    EVENTS_MAX = 40, // of each actor
    MISFIT_EVERY = 13,
    REQUESTS_MAX = 8,
    TEXT_SIZE = 512,
};

struct process {
    struct copier copier;
    uint64_t read[ACTORS]; // its subscription's cursor
    uint64_t awaited;      // the serial of its request; 0: none
};

struct request {
    uint64_t serial; // 0: the slot is free
    uint64_t version;
    char position[TEXT_SIZE];
    struct weir_id copies[ACTORS * EVENTS_MAX];
    size_t copies_count;
    uint32_t misfit_part; // 0: none
};

struct world {
    uint64_t seed;
    struct random random;
    struct instant now;
    struct process processes[PROCESSES];
    struct request requests[REQUESTS_MAX];
    uint64_t serial;
    uint64_t produced[ACTORS];
    uint64_t copied[ACTORS];
    uint64_t version;
    char position[TEXT_SIZE];
};

static void require(const struct world *world, bool condition, const char *what)
{
    if (!condition) {
        ck_abort_msg("seed %" PRIu64 ": %s", world->seed, what);
    }
}

static bool happens(struct world *world, uint64_t percent)
{
    return random_below(&world->random, 100) < percent;
}

static void say_nothing(void *context, enum copier_tone tone, const char *text)
{
}

static int always_agree(void *context)
{
    return 0;
}

static void start(struct world *world, struct process *process)
{
    static const char *const PATTERNS[] = {"/a"};
    const struct copier_config config = {
        .rules = {.name = "test", .into = "", .is_bare = true},
        .patterns = PATTERNS,
        .patterns_count = 1,
        .start = "the beginning",
        .skips_misfits = true,
        .heartbeat = duration_ms(300000),
        .seed = random_u64(&world->random),
        .say = say_nothing,
        .confirm = always_agree,
    };
    process->awaited = 0;
    require(world, copier_init(&process->copier, &config, world->now) == 0, "no memory");
}

static void format_cursor(const uint64_t counters[ACTORS], char out[TEXT_SIZE])
{
    int length = snprintf(out, TEXT_SIZE, "@");
    for (int i = 0; i < ACTORS; i++) {
        if (counters[i] > 0) {
            length += snprintf(out + length, TEXT_SIZE - (size_t)length, "%s%" PRIu64 ".%d",
                               length > 1 ? "," : "", counters[i], i + 1);
        }
    }
}

static void parse_cursor(const struct world *world, const char *text, uint64_t out[ACTORS])
{
    struct version_vector vector = {0};
    require(world, version_vector_parse(bytes_of_text(text), &vector, NULL) == 0, "a bad cursor");
    for (int i = 0; i < ACTORS; i++) {
        out[i] = version_vector_get(&vector, (uint16_t)(i + 1));
    }
    version_vector_deinit(&vector);
}

// The target refuses every MISFIT_EVERY-th event of an actor.
static uint64_t next_wanted(uint64_t counter)
{
    return (counter + 1) % MISFIT_EVERY == 0 ? counter + 2 : counter + 1;
}

static int collect(struct world *world, struct process *process)
{
    struct copier *copier = &process->copier;
    for (uint64_t i = random_below(&world->random, 12); i > 0 && copier_has_room(copier); i--) {
        uint64_t actor = random_below(&world->random, ACTORS);
        if (process->read[actor] < world->produced[actor]) {
            const struct weir_id id = {++process->read[actor], (uint16_t)(actor + 1)};
            const struct weir_event event = {.id = id,
                                             .name = weir_text("/a"),
                                             .data = {&id, sizeof id},
                                             .number = actor == 0 ? id.counter : 0};
            require(world, copier_on_event(copier, &event, NULL, 0) == 0, "no memory");
        }
    }
    char cursor[TEXT_SIZE];
    format_cursor(process->read, cursor);
    return copier_on_collected(copier, cursor, false, world->now);
}

static void send_request(struct world *world, struct process *process)
{
    struct request *request = &world->requests[random_below(&world->random, REQUESTS_MAX)];
    if (process->awaited != 0 || request->serial != 0) {
        return;
    }
    const struct weir_part *parts = (const void *)process->copier.parts.data;
    *request = (struct request){.serial = ++world->serial, .version = parts[0].version};
    require(world, parts[0].expect == WEIR_EXPECT_VERSION, "no expectation");
    snprintf(request->position, TEXT_SIZE, "%.*s", (int)parts[0].drafts->data.length,
             (const char *)parts[0].drafts->data.data);
    for (uint32_t i = 1; i < process->copier.parts.length / sizeof *parts; i++) {
        for (size_t j = 0; j < parts[i].drafts_count; j++) {
            struct weir_id *id = &request->copies[request->copies_count++];
            memcpy(id, parts[i].drafts[j].data.data, sizeof *id);
            request->misfit_part = id->counter % MISFIT_EVERY == 0 ? i : request->misfit_part;
        }
    }
    process->awaited = request->serial;
}

// The position counts each misfit that its cursor has passed, once.
static void check_skipped(struct world *world)
{
    struct link_position position = {0};
    uint64_t cursor[ACTORS];
    require(world, link_position_parse(bytes_of_text(world->position), &position, NULL) == 0,
            "a bad position");
    parse_cursor(world, position.cursor, cursor);
    require(world, position.report.skipped == cursor[0] / MISFIT_EVERY + cursor[1] / MISFIT_EVERY,
            "a misfit is not counted once");
    link_position_deinit(&position);
}

static void deliver(struct world *world, struct request *request)
{
    struct weir_produced answer = {.text = "refused", .version = world->version};
    if (request->misfit_part > 0 || request->version != world->version) {
        answer.err = request->misfit_part > 0 ? WEIR_ERR_DENIED : WEIR_ERR_CONFLICT;
        answer.has_failed_part = true;
        answer.failed_part = request->misfit_part;
    } else {
        world->version++;
        memcpy(world->position, request->position, TEXT_SIZE);
        check_skipped(world);
        for (size_t i = 0; i < request->copies_count; i++) {
            uint64_t *copied = &world->copied[request->copies[i].actor - 1];
            *copied = next_wanted(*copied);
            require(world, request->copies[i].counter == *copied, "an event is lost or doubled");
        }
    }
    for (struct process *at = world->processes; at < world->processes + PROCESSES; at++) {
        if (at->awaited == request->serial) {
            at->awaited = 0;
            require(world, copier_on_answer(&at->copier, &answer, false, world->now) == 0,
                    "memory");
        }
    }
    request->serial = 0;
}

static int move_bookmark(struct world *world, struct copier *copier)
{
    uint64_t bookmark[ACTORS];
    parse_cursor(world, copier->stored.cursor, bookmark);
    for (int i = 0; i < ACTORS; i++) {
        require(world, bookmark[i] < next_wanted(world->copied[i]), "the bookmark is ahead");
    }
    return copier_on_bookmark_moved(copier, NULL, world->now);
}

static int do_step(struct world *world, struct process *process)
{
    struct copier *copier = &process->copier;
    const struct weir_event position = {.data = weir_text(world->position),
                                        .number = world->version};
    char cursor[TEXT_SIZE];
    bool is_due = instant_reached(copier->until, world->now);
    switch (copier->step) {
    case COPIER_CONNECT:
        if (is_due) {
            copier_on_connected(copier, &(struct link_cluster){.id = "site"},
                                &(struct link_cluster){.id = "hub"}, world->now);
        }
        return 0;
    case COPIER_READ_POSITION:
        return is_due
                   ? copier_on_position(copier, world->version, world->version ? &position : NULL,
                                        (struct copier_time){.now = world->now})
                   : 0;
    case COPIER_READ_BOOKMARK:
        return copier_on_bookmark(copier, NULL, world->now);
    case COPIER_REVIEW:
        require(world, copier_on_start_found(copier, copier->next.cursor ? NULL : "@") == 0,
                "memory");
        copier_on_reviewed(copier);
        return 0;
    case COPIER_SUBSCRIBE:
        parse_cursor(world, copier->next.cursor, process->read);
        format_cursor(process->read, cursor);
        return copier_on_subscribed(copier, cursor, world->now);
    case COPIER_COLLECT:
        return collect(world, process);
    case COPIER_SEND:
        send_request(world, process);
        return 0;
    case COPIER_CHECK_RIGHTS:
        return copier_on_rights_checked(copier, NULL, world->now);
    case COPIER_MOVE_BOOKMARK:
        return move_bookmark(world, copier);
    case COPIER_HALT_BOOKMARK:
    case COPIER_STOP:
        break;
    }
    return ERR_INVALID;
}

static void turn(struct world *world, bool has_faults)
{
    struct process *process = &world->processes[random_below(&world->random, PROCESSES)];
    struct request *request = &world->requests[random_below(&world->random, REQUESTS_MAX)];
    uint64_t *produced = &world->produced[random_below(&world->random, ACTORS)];
    world->now.ns += duration_ms((int64_t)random_below(&world->random, 2000)).ns;
    *produced += has_faults && *produced < EVENTS_MAX && happens(world, 15);
    if (has_faults && happens(world, 1)) {
        copier_deinit(&process->copier);
        start(world, process);
    } else if (has_faults && happens(world, 4)) {
        process->awaited = 0; // its request may still arrive
        copier_fail(&process->copier, 1, "the line is cut", world->now);
    } else {
        require(world, do_step(world, process) == 0, "the link has stopped");
    }
    if (request->serial != 0) {
        deliver(world, request);
    }
}

static bool is_finished(const struct world *world)
{
    return next_wanted(world->copied[0]) > world->produced[0] &&
           next_wanted(world->copied[1]) > world->produced[1];
}

START_TEST(each_event_is_copied_once_despite_rivals_and_late_requests)
{
    for (uint64_t seed = 1; seed <= SCHEDULES; seed++) {
        struct world world = {.seed = seed};
        random_init(&world.random, seed);
        for (int i = 0; i < PROCESSES; i++) {
            start(&world, &world.processes[i]);
        }
        for (int i = 0; i < TURNS || !is_finished(&world); i++) {
            require(&world, i < TURNS_TO_FINISH, "the link does not finish");
            turn(&world, i < TURNS);
        }
        require(&world, world.copied[0] > 0, "nothing was copied");
        for (int i = 0; i < PROCESSES; i++) {
            copier_deinit(&world.processes[i].copier);
        }
    }
}
END_TEST

// Returns the limit of a batch after a transaction with copies has failed with this error.
static size_t bytes_max_after(int err)
{
    struct world world = {.produced = {1, 1}};
    struct process *process = &world.processes[0];
    struct copier *copier = &process->copier;
    random_init(&world.random, 1);
    start(&world, process);
    while (copier->step != COPIER_SEND || copier->batch.chosen == 0) {
        const struct weir_produced stored = {0};
        ck_assert_int_eq(copier->step == COPIER_SEND
                             ? copier_on_answer(copier, &stored, false, world.now)
                             : do_step(&world, process),
                         0);
    }
    const struct weir_produced answer = {.err = err, .text = "refused"};
    ck_assert_int_eq(copier_on_answer(copier, &answer, false, world.now), 0);
    size_t bytes_max = copier->pace.bytes_max;
    copier_deinit(copier);
    return bytes_max;
}

START_TEST(only_a_failure_that_its_size_may_have_caused_shrinks_the_batch)
{
    const int unrelated[] = {WEIR_ERR_CONFLICT, WEIR_ERR_DENIED, WEIR_ERR_INVALID, WEIR_ERR_BUSY,
                             WEIR_ERR_FULL};
    const int related[] = {WEIR_ERR_UNKNOWN, WEIR_ERR_TIMEOUT, WEIR_ERR_CLOSED, WEIR_ERR_LIMIT};
    struct link_pace first;
    link_pace_init(&first, 1);
    for (size_t i = 0; i < sizeof unrelated / sizeof *unrelated; i++) {
        ck_assert_uint_eq(bytes_max_after(unrelated[i]), first.bytes_max);
    }
    for (size_t i = 0; i < sizeof related / sizeof *related; i++) {
        ck_assert_uint_eq(bytes_max_after(related[i]), first.bytes_max / 2);
    }
}
END_TEST

// Lets a minute pass without faults, and then reports a wait of stable order.
static void wait_for_actor(struct world *world, uint16_t actor)
{
    struct process *process = &world->processes[0];
    struct copier *copier = &process->copier;
    world->now = instant_add(world->now, duration_ms(60000));
    for (int i = 0; i < 40; i++) {
        if (i >= 20 && copier->step == COPIER_COLLECT) {
            copier_on_waiting(copier, (struct weir_id){1, actor}, world->now);
        }
        ck_assert_int_eq(do_step(world, process), 0);
        for (struct request *at = world->requests; at < world->requests + REQUESTS_MAX; at++) {
            if (at->serial != 0) {
                deliver(world, at);
            }
        }
    }
}

START_TEST(a_position_names_the_member_for_which_stable_order_has_long_waited)
{
    struct world world = {0};
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    wait_for_actor(&world, 3);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    wait_for_actor(&world, 3);
    ck_assert_ptr_nonnull(strstr(world.position, "waits for actor 3"));
    wait_for_actor(&world, 2);
    ck_assert_ptr_nonnull(strstr(world.position, "waits for actor 2"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

// Runs the first process until it sends a transaction.
static void run_until_send(struct world *world)
{
    struct process *process = &world->processes[0];
    for (int i = 0; process->copier.step != COPIER_SEND; i++) {
        ck_assert_int_lt(i, TURNS);
        world->now = instant_add(world->now, duration_ms(1000));
        ck_assert_int_eq(do_step(world, process), 0);
    }
}

static void store_transaction(struct world *world)
{
    while (world->processes[0].awaited == 0) {
        send_request(world, &world->processes[0]);
    }
    for (struct request *at = world->requests; at < world->requests + REQUESTS_MAX; at++) {
        if (at->serial != 0) {
            deliver(world, at);
        }
    }
}

// Stores the positions that come without copies, and fails the next transaction that has some.
static void fail_copies(struct world *world)
{
    struct copier *copier = &world->processes[0].copier;
    for (run_until_send(world); copier->batch.chosen == 0; run_until_send(world)) {
        store_transaction(world);
    }
    const struct weir_produced answer = {.err = WEIR_ERR_UNKNOWN, .text = "the line is cut"};
    ck_assert_int_eq(copier_on_answer(copier, &answer, false, world->now), 0);
}

START_TEST(a_position_tells_that_copies_keep_failing)
{
    struct world world = {.produced = {1, 0}};
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_nonnull(strstr(world.position, "the line is cut. Check the network"));
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_uint_eq(world.copied[0], 1);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    world.produced[0]++;
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

START_TEST(a_run_of_misfits_is_skipped_without_sending_the_batch_again_for_each)
{
    enum { MISFITS = 500 };
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(move_bookmark(&world, copier), 0);
    for (uint64_t i = 1; i <= MISFITS; i++) {
        const struct weir_event event = {.id = {i, 1}, .name = weir_text("/a")};
        ck_assert_int_eq(copier_on_event(copier, &event, NULL, 0), 0);
    }
    ck_assert_int_eq(copier_on_collected(copier, "@500.1", false, world.now), 0);
    const struct weir_produced refusal = {
        .err = WEIR_ERR_DENIED, .text = "refused", .has_failed_part = true, .failed_part = 1};
    size_t sent = 0;
    while (copier->batch.count > 0) {
        sent += copier->step == COPIER_SEND ? copier->batch.chosen : 0;
        ck_assert_int_eq(copier->step == COPIER_SEND
                             ? copier_on_answer(copier, &refusal, false, world.now)
                             : copier_on_rights_checked(copier, NULL, world.now),
                         0);
    }
    ck_assert_uint_eq(copier->next.report.skipped, MISFITS);
    ck_assert_str_eq(copier->next.cursor, "@500.1");
    ck_assert_uint_lt(sent, 4 * (size_t)MISFITS);
    copier_deinit(copier);
}
END_TEST

// Lets the first process catch up and probe its source, and stores the positions that follow.
static void answer_probe(struct world *world, const char *refusal)
{
    struct process *process = &world->processes[0];
    struct copier *copier = &process->copier;
    bool is_answered = false;
    world->now = instant_add(world->now, duration_ms(60000));
    for (int i = 0; i < 40; i++) {
        if (i >= 20 && !is_answered && copier->step == COPIER_COLLECT) {
            copier_on_caught_up(copier, world->now);
            ck_assert(copier_begin_probe(copier, world->now));
            copier_on_probe(copier, refusal, world->now);
            is_answered = true;
        }
        if (copier->step == COPIER_SEND) {
            store_transaction(world);
        } else {
            ck_assert_int_eq(do_step(world, process), 0);
        }
    }
    ck_assert(is_answered);
}

START_TEST(only_a_second_refused_probe_in_a_row_makes_a_link_partial)
{
    struct world world = {0};
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    for (int i = 0; i < 2; i++) {
        answer_probe(&world, NULL);
        answer_probe(&world, "no leader");
        ck_assert_ptr_null(strstr(world.position, "no leader"));
    }
    answer_probe(&world, "no leader");
    ck_assert_ptr_nonnull(strstr(world.position, "\"partial\":"));
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    answer_probe(&world, NULL);
    ck_assert_ptr_null(strstr(world.position, "partial"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

static void count_message(void *context, enum copier_tone tone, const char *text)
{
    ++*(int *)context;
}

START_TEST(tries_that_fail_in_the_same_ways_say_each_message_once)
{
    static const char *const FAILURES[] = {"node 1 refuses", "node 2 refuses", "node 3 refuses"};
    struct world world = {0};
    struct process *process = &world.processes[0];
    int messages = 0;
    random_init(&world.random, 1);
    start(&world, process);
    process->copier.config.say = count_message;
    process->copier.config.context = &messages;
    for (int i = 0; i < 30; i++) {
        world.now = instant_add(world.now, duration_ms(60000));
        while (process->copier.step != COPIER_SUBSCRIBE) {
            ck_assert_int_eq(do_step(&world, process), 0);
        }
        copier_fail(&process->copier, 1, FAILURES[i % 3], world.now);
    }
    ck_assert_int_eq(messages, 4); // the start, and the failures
    world.produced[0] = 1;
    while (world.copied[0] == 0) {
        run_until_send(&world);
        store_transaction(&world);
    }
    messages = 0;
    copier_fail(&process->copier, 1, FAILURES[0], world.now);
    ck_assert_int_eq(messages, 1);
    copier_deinit(&process->copier);
}
END_TEST

START_TEST(a_slow_reset_writes_only_one_position)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    copier->config.is_reset = copier->config.has_start = true;
    run_until_send(&world);
    store_transaction(&world);
    world.now = instant_add(world.now, copier->config.heartbeat);
    ck_assert_int_eq(move_bookmark(&world, copier), 0);
    ck_assert_int_eq(copier->step, COPIER_STOP);
    ck_assert_int_eq(copier->status, 0);
    copier_deinit(copier);
}
END_TEST

START_TEST(a_checked_route_expires_after_a_heartbeat)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(move_bookmark(&world, copier), 0);
    const struct weir_event event = {.id = {1, 1}, .name = weir_text("/a")};
    struct link_lineage lineage;
    ck_assert(copier_needs_twin_check(copier, &event, &lineage));
    copier_on_twin_checked(copier, &event, &lineage, false, world.now);
    ck_assert_int_eq(copier_on_collected(copier, "@", false, world.now), 0);
    ck_assert(!copier_needs_twin_check(copier, &event, &lineage));
    world.now = instant_add(world.now, copier->config.heartbeat);
    ck_assert_int_eq(copier_on_collected(copier, "@", false, world.now), 0);
    ck_assert(copier_needs_twin_check(copier, &event, &lineage));
    copier_deinit(copier);
}
END_TEST

enum fate { LEFT_OUT, COPIED, WAITS };

// What a link with both directions and --on-lost return does with a copy at its source.
static enum fate fate_of(const char *via, const char *from, const struct link_cluster *target,
                         const struct weir_event *original)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    start(&world, &world.processes[0]);
    copier->config.rules.has_both_directions = true;
    copier->config.on_lost = COPIER_LOST_RETURN;
    copier->config.skips_misfits = false;
    copier_on_connected(copier, &(struct link_cluster){.id = "site"}, target, world.now);
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(move_bookmark(&world, copier), 0);
    char encoded[TEXT_SIZE];
    int length =
        snprintf(encoded, sizeof encoded, "\x94\xaa%s\xd9%c%s\xab%s\xd9%c%s", ATTRIBUTE_COPIED_VIA,
                 (int)strlen(via), via, ATTRIBUTE_COPIED_FROM, (int)strlen(from), from);
    const struct weir_event event = {
        .id = {1, 1}, .name = weir_text("/a"), .attributes = {encoded, (size_t)length}};
    struct weir_id id;
    bool is_needed = copier_needs_original(copier, &event, &id);
    ck_assert(!original || (is_needed && id.counter == 7 && id.actor == 1));
    ck_assert_int_eq(copier_on_event(copier, &event, original, 0), 0);
    enum fate fate = copier->obstacle.text[0] ? WAITS : copier->batch.count > 0 ? COPIED : LEFT_OUT;
    copier_deinit(copier);
    return fate;
}

START_TEST(an_original_that_the_backup_had_reached_is_not_lost)
{
    struct version_vector held = {0};
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@7.1,900.2"), &held, NULL), 0);
    const struct link_cluster restored = {.id = "bbbbbbbb",
                                          .former = {"aaaaaaaa"},
                                          .former_count = 1,
                                          .restore_counter = 900,
                                          .held = &held};
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:7.1:1000", &restored, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:8.1:1000", &restored, NULL), COPIED);
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:7.2:1000", &restored, NULL), COPIED); // actor reused
    ck_assert_int_eq(fate_of("test", "cccccccc:7.1:1000", &restored, NULL), COPIED);
    version_vector_deinit(&held);
}
END_TEST

START_TEST(a_copy_goes_back_only_if_the_target_lacks_its_original)
{
    const struct link_cluster same = {.id = "aaaaaaaa"};
    const struct link_cluster wiped = {.id = "bbbbbbbb"};
    const struct link_cluster restored = {.id = "bbbbbbbb", .former_count = 1};
    const struct link_cluster behind = {.id = "bbbbbbbb", .may_lack_former = true};
    const struct weir_event original = {.timestamp_ms = 1000};
    const struct weir_event with_same_id = {.timestamp_ms = 2000};
    const char *from = "aaaaaaaa:7.1:1000";
    ck_assert_int_eq(fate_of("test", from, &same, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", from, &wiped, NULL), COPIED);
    ck_assert_int_eq(fate_of("test", from, &restored, &original), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", from, &restored, &with_same_id), COPIED);
    ck_assert_int_eq(fate_of("test", from, &behind, NULL), WAITS);
    ck_assert_int_eq(fate_of("other,test", from, &wiped, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("other", from, &same, &original), WAITS);
    ck_assert_int_eq(fate_of("other", from, &same, &with_same_id), COPIED); // a cloned disk
    const char *const malformed[] = {"aaaaaaaa",      "aaaaaaaa:",      "aaaaaaaa:7.1",
                                     "aaaaaaaa:7.1:", "aaaaaaaa:0.0:1", "aaaaaaaa:7.1:1x"};
    for (size_t i = 0; i < sizeof malformed / sizeof *malformed; i++) {
        ck_assert_int_eq(fate_of("test", malformed[i], &wiped, NULL), LEFT_OUT);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/copier");
    suite_add(suite, each_event_is_copied_once_despite_rivals_and_late_requests);
    suite_add(suite, only_a_failure_that_its_size_may_have_caused_shrinks_the_batch);
    suite_add(suite, a_position_names_the_member_for_which_stable_order_has_long_waited);
    suite_add(suite, a_position_tells_that_copies_keep_failing);
    suite_add(suite, a_run_of_misfits_is_skipped_without_sending_the_batch_again_for_each);
    suite_add(suite, only_a_second_refused_probe_in_a_row_makes_a_link_partial);
    suite_add(suite, tries_that_fail_in_the_same_ways_say_each_message_once);
    suite_add(suite, a_slow_reset_writes_only_one_position);
    suite_add(suite, a_copy_goes_back_only_if_the_target_lacks_its_original);
    suite_add(suite, an_original_that_the_backup_had_reached_is_not_lost);
    suite_add(suite, a_checked_route_expires_after_a_heartbeat);
    return check_main(suite);
}
