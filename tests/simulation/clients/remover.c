// One request is under way at a time. The answers are not judged, except that the bytes must be
// gone after an erasure, and all events after the removal of a tree. removal_causes.c judges the
// removals that the requests cause.
#include "tests/simulation/clients/remover.h"

#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define HOUR_MS ((int64_t)3600000)

enum { RANDOM_SALT = 0x4e307e, REQUEST_ID = 2, PATIENCE_MS = 4000 };

static const char *const GLOBS[] = {"/metrics/**", "/orders/*/[12]", "/users/?",
                                    "/a/**",       "/orders/**",     "/users/*",
                                    "**",          "/log",           "/.links/*"};
enum { GLOBS_COUNT = sizeof GLOBS / sizeof *GLOBS };

static const char *const DOT_GLOBS[] = {"/orders/**", "/users/*", "/orders/*/[12]", "**"};

// Also a root that is a namespace, and one that ends inside a component.
static const char *const TREES[] = {"/orders",  "/orders/eu", "/orders/.us", "/users",
                                    "/metrics", "/a/b",       "/log",        "/orders/e"};

struct remover {
    struct plain_client client;
    struct random random;
    struct happening next;
    struct request request;
    struct buffer steps;   // of the request
    struct buffer done_by; // likewise
    uint32_t steps_first;  // their place in the removal book
    uint32_t steps_count;
    const char *glob; // of the last policy, or NULL
    int64_t sent_ns;
    struct version_vector held; // by the machine when the request was sent
};

static uint64_t below(struct remover *remover, uint64_t bound)
{
    return random_below(&remover->random, bound);
}

// Returns an event that the machine holds, often a parked one's original; or the none id.
static struct event_id choose_event(struct remover *remover, const struct machine *machine)
{
    const struct version_vector *held = &machine->store->published.vector;
    if (held->count == 0) {
        return (struct event_id){0};
    }
    struct history *history = &machine->world->history;
    struct version_entry entry = held->entries[below(remover, held->count)];
    const struct history_strand *strand = history_strand(history, entry.actor);
    uint32_t count = history_event_above(strand, entry.counter);
    if (count == 0) {
        return (struct event_id){0};
    }
    uint32_t index = count - 1 - (uint32_t)below(remover, below(remover, 2) ? count : 1);
    struct event_id id = {.counter = strand->events[index].counter, .actor = entry.actor};
    for (uint32_t i = 0; i < count; i++) {
        if (strand->events[i].kind == KIND_PARKED && strand->events[i].removed_ns == 0) {
            id = strand->events[i].was;
        }
    }
    const struct history_event *event = history_find(history, id);
    return event && event->name < NAMES_COUNT ? id : (struct event_id){0};
}

static struct request choose_remove(struct remover *remover, const struct machine *machine)
{
    const struct world *world = machine->world;
    struct request request = {.kind = REQUEST_REMOVE};
    struct event_id id = choose_event(remover, machine);
    uint64_t kind = below(remover, 10);
    unsigned name = (unsigned)below(remover, world->options.timers ? NAMES_COUNT : NAMES_UNTIMED);
    request.remove.is_now = below(remover, 3) == 0;
    if (kind < 4 && !event_id_is_none(id)) {
        request.remove.event = id;
        return request;
    }
    request.remove.name = bytes_of_text(HISTORY_NAMES[name]);
    if (kind == 4) {
        request.remove.before_id = id;
    } else if (kind == 5) {
        request.remove.before_time_ms =
            world->wall_ms + (uint64_t)(world->schedule.now.ns / 1000000) - below(remover, 3000);
    } else if (kind == 6) {
        request.remove.name = bytes_of_text(TREES[below(remover, sizeof TREES / sizeof *TREES)]);
        request.remove.is_tree = true;
    }
    return request;
}

// Returns one of the newest numbered events of the namespace, or zeros.
static struct event_number choose_number(struct remover *remover, unsigned name)
{
    const struct history *history = &remover->client.world->history;
    uint64_t back = below(remover, 12);
    for (uint32_t actor = history->strands_count; actor-- > 1;) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = strand ? strand->events_count : 0; i-- > 0;) {
            const struct history_event *event = &strand->events[i];
            if (event->name == name && event->number.number > 0 && back-- == 0) {
                return event->number;
            }
        }
    }
    return (struct event_number){0};
}

static struct request choose_steps(struct remover *remover)
{
    enum step_kind kind = below(remover, 2)   ? STEP_DELETE
                          : below(remover, 2) ? STEP_TRIM_LENGTH
                                              : STEP_TRIM_BEFORE;
    buffer_clear(&remover->steps);
    remover->steps_first = remover->client.world->removals.steps_count;
    remover->steps_count = 1 + (uint32_t)below(remover, kind == STEP_DELETE ? 8 : 2);
    for (uint32_t i = 0; i < remover->steps_count; i++) {
        unsigned name = NAMES_PLAIN + (unsigned)below(remover, NAMES_NUMBERED);
        struct event_number chosen = kind == STEP_TRIM_LENGTH
                                         ? (struct event_number){.number = below(remover, 30)}
                                         : choose_number(remover, name);
        const struct step step = {kind, bytes_of_text(HISTORY_NAMES[name]), .number = chosen.number,
                                  .time_ms = chosen.time_ms};
        memory_must(step_append(&remover->steps, &step));
        removal_book_note_step(&remover->client.world->removals, &step);
    }
    return (struct request){REQUEST_NUMBERED, .numbered = {.conditions.expect = EXPECT_ANY,
                                                           .steps = buffer_bytes(&remover->steps)}};
}

static struct request choose_retention(struct remover *remover)
{
    struct request request = {.kind = REQUEST_RETENTION};
    struct policy *policy = &request.retention.policy;
    uint64_t kind = below(remover, 8);
    // A pattern that is deleted and set again may change its rule for dots. Most of all an upgrade
    // does that, so such a run stays with one pattern to which the rule matters.
    const struct options *options = &remover->client.world->options;
    if (options->upgrades) {
        remover->glob = DOT_GLOBS[options->seed % (sizeof DOT_GLOBS / sizeof *DOT_GLOBS)];
    } else if (!remover->glob || below(remover, 2)) {
        remover->glob = GLOBS[below(remover, GLOBS_COUNT)];
    }
    policy->glob = bytes_of_text(remover->glob);
    policy->age_ms = kind <= 2 ? 300 + below(remover, 4000) : 0;
    policy->events = kind == 2 || kind == 3 ? 1 + below(remover, 100) : 0;
    policy->bytes = kind == 4 ? 1 + below(remover, 5000) : 0;
    policy->last = kind == 5 ? 1 + below(remover, 10) : 0;
    request.retention.which = policy_has_limit(policy) ? RETENTION_SET : RETENTION_DELETE;
    request.retention.is_dry_run = policy_has_limit(policy) && below(remover, 10) == 0;
    return request;
}

// Mostly returns a pattern for which the subscription's position counts, if there is one.
static const char *choose_glob_of(struct remover *remover, const struct ledger *ledger)
{
    for (unsigned i = 0; i < GLOBS_COUNT; i++) {
        for (uint32_t k = 0; k < ledger->definition.entries_count; k++) {
            if (bytes_equal(ledger->definition.entries[k].text, bytes_of_text(GLOBS[i])) &&
                below(remover, 8) > 0) {
                return GLOBS[i];
            }
        }
    }
    return GLOBS[below(remover, GLOBS_COUNT)];
}

static struct request choose_done_by(struct remover *remover)
{
    const struct world *world = remover->client.world;
    const struct ledger *first = world->ledgers[below(remover, world->ledgers_count)];
    struct request request = {.kind = REQUEST_RETENTION, .retention.which = RETENTION_SET};
    struct reason reason;
    buffer_clear(&remover->done_by);
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        if (world->ledgers[i] == first || below(remover, 4) == 0) {
            memory_must(policy_append_name(&remover->done_by,
                                           bytes_of_text(world->ledgers[i]->name), &reason));
        }
    }
    remover->glob = choose_glob_of(remover, first);
    request.retention.policy = (struct policy){
        .glob = bytes_of_text(remover->glob),
        .done_by = buffer_bytes(&remover->done_by),
        .keep_ms = below(remover, 3) == 0 ? 300 + below(remover, 4000) : 0,
        .age_ms = below(remover, 8) == 0 ? 2000 + below(remover, 4000) : 0,
    };
    request.retention.is_dry_run = below(remover, 10) == 0;
    return request;
}

static struct request choose_request(struct remover *remover, const struct machine *machine)
{
    const struct world *world = machine->world;
    if (world->numbered_count > 0 && below(remover, 3) == 0) {
        return choose_steps(remover);
    }
    if (world->options.policies && world->ledgers_count > 0 && below(remover, 4) == 0) {
        return choose_done_by(remover);
    }
    return world->options.policies && below(remover, 4) < (world->options.upgrades ? 3U : 1U)
               ? choose_retention(remover)
               : choose_remove(remover, machine);
}

void remover_send(struct remover *remover, unsigned machine, const struct request *request)
{
    struct world *world = remover->client.world;
    plain_client_close(&remover->client);
    if (!plain_client_connect(&remover->client, machine)) {
        return;
    }
    remover->request = *request;
    remover->request.id = REQUEST_ID;
    remover->sent_ns = world->schedule.now.ns;
    memory_must(
        version_vector_copy(&remover->held, &world->machines[machine]->store->published.vector));
    if (request->kind == REQUEST_REMOVE) {
        removal_book_note_request(&world->removals, &request->remove);
    }
    const char *verb = request->kind == REQUEST_NUMBERED ? "trim" : "retention";
    world_trace(world, request->kind == REQUEST_REMOVE ? "rm" : verb, machine, 0, 0);
    plain_client_send(&remover->client, &remover->request);
}

static void check_answered_removal(struct remover *remover, struct event_id removal)
{
    struct world *world = remover->client.world;
    struct machine *machine = world->machines[remover->client.machine];
    if (machine->life != remover->client.life || !machine->is_up) {
        return;
    }
    const struct request_remove *request = &remover->request.remove;
    if (request->is_tree) {
        check_tree_removed(machine, request, &remover->held);
    }
    for (uint32_t i = world->removals.removals_count; request->is_now && i > 0; i--) {
        const struct known_removal *known = &world->removals.removals[i - 1];
        if (known->at_ns >= remover->sent_ns && event_id_compare(known->id, removal) == 0) {
            assert(known->removal.is_erasure);
            check_erased(machine, known, &remover->held);
            world_note(world, RARE_ERASED_NOW);
            return;
        }
    }
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct remover *remover = container_of(client, struct remover, client);
    if (reply->id != REQUEST_ID) {
        return;
    }
    uint32_t code = reply->kind == REPLY_ERROR ? reply->error.code : 0;
    world_trace(client->world, "remover's answer", client->machine, code, 0);
    if (code != 0 && client->world->is_traced) {
        printf("    %.*s\n", (int)reply->error.text.length, reply->error.text.data);
    }
    if (remover->request.kind == REQUEST_NUMBERED && code != WIRE_UNKNOWN_OUTCOME) {
        removal_book_end_steps(&client->world->removals, remover->steps_first,
                               remover->steps_count);
    }
    if (reply->kind == REPLY_REMOVED) {
        removal_book_note_answer(&client->world->removals, &reply->removed);
    }
    if (reply->kind == REPLY_REMOVED && remove_is_unbounded(&remover->request.remove)) {
        timers_check_erased(&client->world->timers, &remover->held,
                            remove_names(&remover->request.remove));
    }
    if (code == WIRE_DISK_FULL && remover->request.kind != REQUEST_NUMBERED) {
        world_violation(client->world, "freed", "m%u refuses to remove events from its full disk",
                        client->machine);
    } else if (reply->kind == REPLY_REMOVED) {
        check_answered_removal(remover, reply->removed.id);
    }
    plain_client_close(client);
}

static void on_closed(struct plain_client *client)
{
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

static void disturb(struct remover *remover, struct machine *machine)
{
    static const int64_t AHEAD_MS[] = {87600 * HOUR_MS, HOUR_MS, 20000};
    struct world *world = machine->world;
    if (below(remover, 6) == 0) {
        uint64_t ms = below(remover, 6000);
        world_trace(world, "slow sweep", machine->index, ms, 0);
        machine->sweeping.rests_until = world_after_ms(world, (int64_t)ms);
    }
    // A branch is issued again from the log, so its removed events must still be there.
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->may_fork && world->options.seed % 2 > 0) {
            world->machines[i]->sweeping.rests_until = world_after_ms(world, 2000);
        }
    }
    // A founder that is still alone would take its counters from a wrong clock.
    if (world->options.wrong_clock && below(remover, 5) == 0 &&
        world->machines[0]->identity.actor != 0) {
        uint64_t kind = below(remover, 6);
        int64_t ms = kind < 4 ? AHEAD_MS[world->options.seed / 2 % 3] : kind == 4 ? -HOUR_MS : 0;
        world_trace(world, "wrong clock", world->machines_count - 1,
                    ms > 0 ? (uint64_t)(ms / HOUR_MS) : 0, ms < 0);
        machine_set_clock(world->machines[world->machines_count - 1], ms);
    }
}

static void on_next(struct happening *happening)
{
    struct remover *remover = container_of(happening, struct remover, next);
    struct world *world = remover->client.world;
    struct machine *machine = world->machines[below(remover, world->machines_count)];
    bool is_waiting = plain_client_is_connected(&remover->client) &&
                      world->schedule.now.ns < remover->sent_ns + (int64_t)PATIENCE_MS * 1000000;
    disturb(remover, machine);
    if (!is_waiting && machine->is_up && !world->options.devices) {
        struct request request = choose_request(remover, machine);
        remover_send(remover, machine->index, &request);
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, (int64_t)below(remover, 800)));
}

struct remover *remover_new(struct world *world)
{
    struct remover *remover = memory_new(1, sizeof *remover);
    remover->next.happen = on_next;
    random_init(&remover->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&remover->client, world, &OPS, "remover");
    return remover;
}

void remover_free(struct remover *remover)
{
    schedule_clear(&remover->client.world->schedule, &remover->next);
    plain_client_deinit(&remover->client);
    version_vector_deinit(&remover->held);
    buffer_deinit(&remover->steps);
    buffer_deinit(&remover->done_by);
    free(remover);
}

void remover_start(struct remover *remover)
{
    struct world *world = remover->client.world;
    if (world->options.forgets) {
        schedule_set(&world->schedule, &remover->next, world_after_ms(world, 500));
    }
}

void remover_end(struct remover *remover)
{
    struct world *world = remover->client.world;
    schedule_clear(&world->schedule, &remover->next);
    for (unsigned i = 0; i < world->machines_count; i++) {
        world->machines[i]->sweeping.rests_until = world->schedule.now;
    }
}
