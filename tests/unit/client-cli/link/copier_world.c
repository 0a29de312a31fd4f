// The model checks each transaction as it stores it.

#include "tests/unit/client-cli/link/copier_world.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/model/events/version_vector.h"

void world_require(const struct world *world, bool condition, const char *what)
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

void world_start(struct world *world, struct process *process)
{
    static const char *const PATTERNS[] = {"/a"};
    const struct copier_config config = {
        .rules = {.name = "test", .into = "", .is_bare = true},
        .patterns = PATTERNS,
        .patterns_count = 1,
        .start = "the beginning",
        .skips_misfits = !world->waits_at_misfits,
        .is_target_remote = world->is_target_remote,
        .heartbeat = duration_ms(300000),
        .seed = random_u64(&world->random),
        .say = say_nothing,
        .confirm = always_agree,
    };
    process->awaited = 0;
    world_require(world, copier_init(&process->copier, &config, world->now) == 0, "no memory");
}

void world_format_cursor(const uint64_t counters[ACTORS], char out[TEXT_SIZE])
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
    world_require(world, version_vector_parse(bytes_of_text(text), &vector, NULL) == 0,
                  "a bad cursor");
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

// A source delivers one produce after the other.
static uint64_t choose_actor(struct world *world, const struct process *process)
{
    for (uint64_t actor = 0; world->has_long_produces && actor < ACTORS; actor++) {
        if (process->read[actor] % PRODUCE_EVENTS != 0) {
            return actor;
        }
    }
    return random_below(&world->random, ACTORS);
}

static bool sends_safe_point(struct world *world, const struct process *process)
{
    const uint64_t *read = process->read;
    bool has_caught_up = read[0] == world->produced[0] && read[1] == world->produced[1];
    if (!world->has_long_produces) {
        return true;
    }
    return read[0] % PRODUCE_EVENTS == 0 && read[1] % PRODUCE_EVENTS == 0 &&
           (process->is_dense || has_caught_up || happens(world, 30));
}

static int collect(struct world *world, struct process *process)
{
    struct copier *copier = &process->copier;
    for (uint64_t i = random_below(&world->random, 12); i > 0 && copier_has_room(copier); i--) {
        uint64_t actor = choose_actor(world, process);
        if (process->read[actor] < world->produced[actor]) {
            const struct weir_id id = {++process->read[actor], (uint16_t)(actor + 1)};
            const struct weir_event event = {.id = id,
                                             .name = weir_text("/a"),
                                             .data = {&id, sizeof id},
                                             .number = actor == 0 ? id.counter : 0};
            world_require(world, copier_on_event(copier, &event, NULL, 0) == 0, "no memory");
            if (sends_safe_point(world, process)) {
                copier_on_safe_point(copier);
            }
        }
    }
    char cursor[TEXT_SIZE];
    world_format_cursor(process->read, cursor);
    if (world->cuts_reads && copier_has_room(copier) && happens(world, 20)) {
        int err = copier_on_source_lost(copier, cursor);
        copier_fail(copier, 1, "the line is cut", world->now);
        return err;
    }
    return copier_on_collected(copier, cursor, false, world->now);
}

void world_send_request(struct world *world, struct process *process)
{
    struct request *request = &world->requests[random_below(&world->random, REQUESTS_MAX)];
    if (process->awaited != 0 || request->serial != 0) {
        return;
    }
    const struct weir_part *parts = (const void *)process->copier.parts.data;
    *request = (struct request){.serial = ++world->serial, .version = parts[0].version};
    world_require(world, parts[0].expect == WEIR_EXPECT_VERSION, "no expectation");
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
    world_require(world, link_position_parse(bytes_of_text(world->position), &position, NULL) == 0,
                  "a bad position");
    parse_cursor(world, position.cursor, cursor);
    world_require(world,
                  position.report.skipped == cursor[0] / MISFIT_EVERY + cursor[1] / MISFIT_EVERY,
                  "a misfit is not counted once");
    link_position_deinit(&position);
}

// Only a produce with a skipped misfit may be stored in pieces.
static void check_whole(const struct world *world)
{
    for (int i = 0; world->has_long_produces && i < ACTORS; i++) {
        uint64_t before = world->copied[i] - world->copied[i] % PRODUCE_EVENTS;
        bool has_misfit = before / MISFIT_EVERY != (before + PRODUCE_EVENTS) / MISFIT_EVERY;
        world_require(world, before == world->copied[i] || (has_misfit && !world->waits_at_misfits),
                      "the target has a part of a produce");
    }
}

void world_deliver(struct world *world, struct request *request)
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
            world_require(world, request->copies[i].counter == *copied,
                          "an event is lost or doubled");
        }
        check_whole(world);
    }
    for (struct process *at = world->processes; at < world->processes + PROCESSES; at++) {
        if (at->awaited == request->serial) {
            at->awaited = 0;
            world_require(world, copier_on_answer(&at->copier, &answer, false, world->now) == 0,
                          "memory");
        }
    }
    request->serial = 0;
}

int world_move_bookmark(struct world *world, struct copier *copier)
{
    uint64_t bookmark[ACTORS];
    parse_cursor(world, copier->stored.cursor, bookmark);
    for (int i = 0; i < ACTORS; i++) {
        world_require(world, bookmark[i] < next_wanted(world->copied[i]), "the bookmark is ahead");
    }
    return copier_on_bookmark_moved(copier, NULL, world->now);
}

int world_step(struct world *world, struct process *process)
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
        world_require(world, copier_on_start_found(copier, copier->next.cursor ? NULL : "@") == 0,
                      "memory");
        copier_on_reviewed(copier, world->now);
        return 0;
    case COPIER_SUBSCRIBE:
        parse_cursor(world, copier_read_cursor(copier), process->read);
        world_format_cursor(process->read, cursor);
        process->is_dense = copier_safe_point_events(copier) == 1;
        return copier_on_subscribed(copier, cursor, world->now);
    case COPIER_COLLECT:
        return collect(world, process);
    case COPIER_SEND:
        world_send_request(world, process);
        return 0;
    case COPIER_CHECK_RIGHTS:
        return copier_on_rights_checked(copier, NULL, world->now);
    case COPIER_MOVE_BOOKMARK:
        return world_move_bookmark(world, copier);
    case COPIER_HALT_BOOKMARK:
    case COPIER_STOP:
        break;
    }
    return ERR_INVALID;
}

static void cut_line(struct world *world, struct process *process)
{
    struct copier *copier = &process->copier;
    const struct weir_produced answer = {.err = WEIR_ERR_UNKNOWN, .text = "the line is cut"};
    process->awaited = 0; // its request may still arrive
    if (copier->step != COPIER_SEND) {
        copier_fail(copier, 1, answer.text, world->now);
        return;
    }
    if (copier->key[0]) {
        copier_on_pieces_kept(copier);
    }
    world_require(world, copier_on_answer(copier, &answer, false, world->now) == 0, "memory");
}

static void turn(struct world *world, bool has_faults)
{
    world->cuts_reads = has_faults;
    struct process *process = &world->processes[random_below(&world->random, PROCESSES)];
    struct request *request = &world->requests[random_below(&world->random, REQUESTS_MAX)];
    uint64_t *produced = &world->produced[random_below(&world->random, ACTORS)];
    world->now.ns += duration_ms((int64_t)random_below(&world->random, 2000)).ns;
    if (has_faults && *produced < EVENTS_MAX && happens(world, 15)) {
        *produced += world->has_long_produces ? PRODUCE_EVENTS : 1;
    }
    if (has_faults && happens(world, 1)) {
        copier_deinit(&process->copier);
        world_start(world, process);
    } else if (has_faults && happens(world, 4)) {
        cut_line(world, process);
    } else {
        world_require(world, world_step(world, process) == 0, "the link has stopped");
    }
    if (request->serial != 0) {
        world_deliver(world, request);
    }
}

static bool is_finished(const struct world *world)
{
    if (world->waits_at_misfits) {
        return strstr(world->position, "cannot copy event 13.") != NULL;
    }
    return next_wanted(world->copied[0]) > world->produced[0] &&
           next_wanted(world->copied[1]) > world->produced[1];
}

void world_run_schedules(bool has_long_produces, bool waits_at_misfits)
{
    for (uint64_t seed = 1; seed <= SCHEDULES; seed++) {
        struct world world = {.seed = seed,
                              .is_target_remote = seed % 2 == 0,
                              .has_long_produces = has_long_produces,
                              .waits_at_misfits = waits_at_misfits};
        random_init(&world.random, seed);
        for (int i = 0; i < PROCESSES; i++) {
            world_start(&world, &world.processes[i]);
        }
        for (int i = 0; i < TURNS || !is_finished(&world); i++) {
            world_require(&world, i < TURNS_TO_FINISH, "the link does not finish");
            turn(&world, i < TURNS);
        }
        world_require(&world, world.copied[0] > 0 || (waits_at_misfits && world.copied[1] > 0),
                      "nothing was copied");
        for (int i = 0; i < PROCESSES; i++) {
            copier_deinit(&world.processes[i].copier);
        }
    }
}
