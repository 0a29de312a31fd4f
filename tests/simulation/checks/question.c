// Ids, times and cursors are taken from what was issued lately, so that answers are short and what
// is asked for is often just coming.
#include "tests/simulation/checks/question.h"

#include <inttypes.h>
#include <stdio.h>

#include "server/session/node.h"
#include "server/session/query/read_age.h"
#include "server/session/service_state.h"
#include "server/session/waiter.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RECENT_EVENTS = 60,
    LIMIT_MAX = 40,
    PATIENCE_MS = 5000,
    AFTER_MS_MAX = 1500,
    CREDIT_SMALL_MAX = 4000,
    CREDIT_SLOW_MAX = 300,
    INDEX_PART_EVENTS_MIN = 2000, // a machine's index keeps at least so many in memory
};

static bool is_catching_up(const struct machine *machine)
{
    return machine->is_up &&
           (machine->service->is_catching_up || atomic_load(&machine->node->view.is_catching_up));
}

void machine_holding(const struct machine *machine, struct version_vector *out)
{
    version_vector_clear(out);
    machine_raise_to_held(machine, out);
}

void question_most_held(const struct question *question, struct version_vector *out)
{
    machine_holding(question->machine, out);
    if (!question->machine->is_up || question->machine->life != question->life) {
        memory_must(version_vector_merge(out, &question->machine->held_earlier));
    }
}

static uint64_t below(struct random *random, uint64_t bound)
{
    return random_below(random, bound);
}

// An id that was issued lately, or is near one.
static struct event_id choose_id(const struct history *history, struct random *random)
{
    struct event_id id = {.counter = 1 + below(random, 1000), .actor = 1};
    uint32_t actor =
        history->strands_count > 0 ? (uint32_t)below(random, history->strands_count) : 0;
    while (history->world->numbered_count > 0 && actor > 0 && !history->strands[actor]) {
        actor--; // most actors below that of a series are unused
    }
    const struct history_strand *strand = actor > 0 ? history->strands[actor] : NULL;
    if (strand && strand->events_count > 0) {
        uint64_t back = below(random, RECENT_EVENTS);
        uint32_t last = strand->events_count - 1;
        id.counter = strand->events[back < last ? last - (uint32_t)back : 0].counter;
        id.counter += below(random, 4) == 0 ? below(random, 3) : 0;
        id.actor = (uint16_t)actor;
    }
    return id;
}

// What some machine holds.
static void choose_vector(struct world *world, struct random *random, struct version_vector *out,
                          struct buffer *encoded)
{
    const struct machine *machine = world->machines[below(random, world->machines_count)];
    if (machine->branch || machine->is_given_up || machine->is_poisoned || machine->may_fork) {
        version_vector_clear(out);
    } else {
        machine_holding(machine, out);
    }
    memory_must(version_vector_encode(out, encoded));
}

static void choose_start(struct question *question, struct random *random)
{
    struct request_subscribe *subscribe = &question->request.subscribe;
    struct world *world = question->world;
    static const enum start_kind STARTS[] = {
        START_BEGINNING,   START_END,       START_END,     START_AT_AFTER_ID,
        START_AT_AFTER_ID, START_AT_ID,     START_AT_ID,   START_LAST,
        START_LAST,        START_AT_CURSOR, START_AT_TIME, START_AT_TIME,
    };
    subscribe->start = STARTS[below(random, sizeof STARTS / sizeof STARTS[0])];
    if (subscribe->start == START_AT_CURSOR) {
        choose_vector(world, random, &question->start, &question->start_encoded);
        subscribe->start_cursor = buffer_bytes(&question->start_encoded);
    }
    subscribe->start_id = choose_id(&world->history, random);
    subscribe->start_last = 1 + below(random, LIMIT_MAX);
    subscribe->start_time_ms =
        world->wall_ms + (uint64_t)(world->schedule.now.ns / 1000000) - below(random, 2000);
}

static void choose_subscription(struct question *question, struct random *random)
{
    struct request_subscribe *subscribe = &question->request.subscribe;
    struct world *world = question->world;
    uint64_t end = below(random, 10);
    wanted_fill(&question->wanted, subscribe);
    choose_start(question, random);
    subscribe->end = end < 4 ? END_NEVER : end < 7 ? END_NOW : END_CURSOR;
    if (subscribe->end == END_CURSOR) {
        choose_vector(world, random, &question->end, &question->end_encoded);
        subscribe->end_cursor = buffer_bytes(&question->end_encoded);
    }
    if (below(random, 3) == 0 || subscribe->start == START_BEGINNING) {
        subscribe->limit = 1 + below(random, LIMIT_MAX);
    }
    if (below(random, 5) == 0) {
        subscribe->credit_bytes = 1 + below(random, CREDIT_SMALL_MAX);
    }
    question->is_slow = world->options.forgets && !world->is_calm && below(random, 2) == 0;
    if (question->is_slow) {
        subscribe->credit_bytes = 1 + below(random, CREDIT_SLOW_MAX);
    }
    question->stream = (struct stream){
        .world = world,
        .wanted = &question->wanted,
        .who = question->who,
        .machine = question->machine->index,
        .asked_ns = world->schedule.now.ns,
        .end = subscribe->end == END_CURSOR ? &question->end : NULL,
    };
}

static void choose_after(struct question *question, struct random *random,
                         struct request_after *after)
{
    if (below(random, 4) == 0) {
        choose_vector(question->world, random, &question->after, &question->after_encoded);
        after->cursor = buffer_bytes(&question->after_encoded);
        after->timeout_ms = question->after_ms = 1 + (uint32_t)below(random, AFTER_MS_MAX);
    }
}

static void fill_entries(const struct wanted *wanted, struct filter_entry *entries,
                         uint32_t *count_out)
{
    memcpy(entries, wanted->entries, sizeof wanted->entries);
    *count_out = wanted->entries_count;
}

// The cache of streams answers most of these.
static void choose_newest(struct question *question, struct random *random)
{
    struct request *request = &question->request;
    wanted_choose_hot(&question->wanted, random);
    if (below(random, 2) == 0) {
        request->kind = REQUEST_LAST;
        request->last.events_max = 1;
        fill_entries(&question->wanted, request->last.entries, &request->last.entries_count);
        return;
    }
    request->kind = REQUEST_SUBSCRIBE;
    choose_subscription(question, random);
    if (request->subscribe.start != START_AT_CURSOR) {
        request->subscribe.start = START_LAST;
        request->subscribe.start_last = 1;
    }
}

static void choose_namespaces(struct question *question, struct random *random)
{
    struct request_namespaces *namespaces = &question->request.namespaces;
    question->after_name = below(random, 3) == 0 ? HISTORY_NAMES[below(random, NAMES_PLAIN)] : "";
    namespaces->pattern =
        question->wanted.entries_count == 1 && !question->wanted.entries[0].is_exact
            ? question->wanted.entries[0].text
            : bytes_of_text("**");
    namespaces->dots = question->wanted.dots;
    namespaces->after_name = bytes_of_text(question->after_name);
    namespaces->page_max = (uint32_t)below(random, NAMES_PLAIN + 1);
}

static const char *const START_NAMES[] = {
    [START_BEGINNING] = "the beginning", [START_END] = "the end",
    [START_AT_AFTER_ID] = "behind id",   [START_AT_ID] = "id",
    [START_AT_CURSOR] = "a cursor",      [START_AT_TIME] = "a time",
    [START_LAST] = "the last events",
};
static const char *const END_NAMES[] = {
    [END_NEVER] = "no end", [END_NOW] = "what the node holds", [END_CURSOR] = "a cursor"};

static void describe(struct question *question)
{
    const struct request *request = &question->request;
    char *text = question->who;
    size_t length = sizeof question->who;
    struct event_id id = request->kind == REQUEST_GET        ? request->get.event
                         : request->kind == REQUEST_NEIGHBOR ? request->neighbor.event
                                                             : request->subscribe.start_id;
    int at = snprintf(text, length, "reader's question %" PRIu64 " (", question->id);
    text += at;
    length -= (size_t)at;
    if (request->kind == REQUEST_GET) {
        snprintf(text, length, "GET %" PRIu64 ".%u)", id.counter, id.actor);
    } else if (request->kind == REQUEST_LAST) {
        snprintf(text, length, "LAST %u)", request->last.events_max);
    } else if (request->kind == REQUEST_NEIGHBOR) {
        snprintf(text, length, "the event %s %" PRIu64 ".%u)",
                 request->neighbor.which == NEIGHBOR_PREVIOUS ? "before" : "behind", id.counter,
                 id.actor);
    } else if (request->kind == REQUEST_NAMESPACES) {
        snprintf(text, length, "NAMESPACES)");
    } else {
        bool has_id = request->subscribe.start == START_AT_ID ||
                      request->subscribe.start == START_AT_AFTER_ID;
        at = snprintf(text, length, "SUBSCRIBE from %s", START_NAMES[request->subscribe.start]);
        if (has_id) {
            at += snprintf(text + at, length - (size_t)at, " %" PRIu64 ".%u", id.counter, id.actor);
        }
        snprintf(text + at, length - (size_t)at, " to %s, limit %" PRIu64 ")",
                 END_NAMES[request->subscribe.end], request->subscribe.limit);
    }
}

void question_choose(struct question *question, struct world *world, struct machine *machine,
                     uint64_t id, const struct version_vector *floor, struct random *random)
{
    uint64_t kind = below(random, 10);
    *question = (struct question){
        .world = world,
        .machine = machine,
        .life = machine->life,
        .id = id,
        .asked_at = world->schedule.now,
        .was_catching_up = is_catching_up(machine),
        .actor = machine->is_up ? node_actor(machine->node) : machine->identity.actor,
    };
    struct request *request = &question->request;
    request->id = id;
    memory_must(version_vector_copy(&question->floor, floor));
    memory_must(version_vector_copy(&question->settled, floor));
    wanted_choose(&question->wanted, random, kind >= 4,
                  world->wall_ms + (uint64_t)(world->schedule.now.ns / 1000000));
    if (world->options.loads && below(random, 2) == 0) {
        choose_newest(question, random);
    } else if (kind == 0) {
        request->kind = REQUEST_GET;
        request->get.event = choose_id(&world->history, random);
        choose_after(question, random, &request->get.after);
    } else if (kind == 1) {
        request->kind = REQUEST_LAST;
        request->last.events_max = 1 + (uint32_t)below(random, LIMIT_MAX);
        fill_entries(&question->wanted, request->last.entries, &request->last.entries_count);
        choose_after(question, random, &request->last.after);
    } else if (kind == 2) {
        request->kind = REQUEST_NEIGHBOR;
        request->neighbor.which = (enum neighbor_kind)below(random, 3);
        request->neighbor.event = choose_id(&world->history, random);
        fill_entries(&question->wanted, request->neighbor.entries,
                     &request->neighbor.entries_count);
        choose_after(question, random, &request->neighbor.after);
    } else if (kind == 3) {
        request->kind = REQUEST_NAMESPACES;
        choose_namespaces(question, random);
        choose_after(question, random, &request->namespaces.after);
    } else {
        request->kind = REQUEST_SUBSCRIBE;
        choose_subscription(question, random);
        choose_after(question, random, &request->subscribe.after);
    }
    describe(question);
}

void question_end(struct question *question)
{
    version_vector_deinit(&question->floor);
    version_vector_deinit(&question->settled);
    version_vector_deinit(&question->after);
    version_vector_deinit(&question->start);
    version_vector_deinit(&question->end);
    buffer_deinit(&question->after_encoded);
    buffer_deinit(&question->start_encoded);
    buffer_deinit(&question->end_encoded);
    stream_deinit(&question->stream);
    question->id = 0;
}

// --- Answers -----------------------------------------------------------------------------------

static void judge_timeout(const struct question *question)
{
    const struct world *world = question->world;
    uint32_t timeout_ms = question->after_ms;
    struct instant due = instant_add(question->asked_at, duration_ms(timeout_ms));
    if (version_vector_includes(&question->floor, &question->after)) {
        world_violation(question->world, "after",
                        "%s at m%u is refused: the node waits for what it holds", question->who,
                        question->machine->index);
    } else if (!instant_reached(due, world->schedule.now)) {
        world_violation(question->world, "after", "%s at m%u is refused before its %u ms are over",
                        question->who, question->machine->index, timeout_ms);
    }
}

// A retired node must end a subscription that needs events which it may never get.
static bool is_stranded(const struct question *question)
{
    const struct request *request = &question->request;
    const struct machine *machine = question->machine;
    uint16_t actor = machine->life == question->life ? machine->identity.actor : question->actor;
    // A node that is rescued has its new actor on the disk before it serves under that.
    struct history *history = &question->world->history;
    bool is_retired =
        (actor != 0 && history_strand(history, actor)->is_retired) ||
        (question->actor != 0 && history_strand(history, question->actor)->is_retired);
    if (request->kind != REQUEST_SUBSCRIBE || !is_retired) {
        return false;
    }
    return request->subscribe.end == END_NEVER ||
           (request->subscribe.end == END_CURSOR &&
            !version_vector_includes(&question->floor, &question->end));
}

// What a node may say to any question when something is wrong with it.
static bool is_excused(const struct question *question, uint32_t code)
{
    const struct options *options = &question->world->options;
    if (code == WIRE_BUSY) {
        return is_stranded(question) ||
               (question->after.count == 0 &&
                (question->was_catching_up || is_catching_up(question->machine)));
    }
    return code == WIRE_SHUTTING_DOWN || ((code == WIRE_CORRUPT || code == WIRE_INTERNAL) &&
                                          (options->damage || options->disk_faults));
}

// The index needs disk space only for a whole part, and notices new space at its next attempt.
static bool may_index_lack_room(const struct question *question)
{
    const struct machine *machine = question->machine;
    const struct history *history = &question->world->history;
    uint64_t events = 0;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        events += history->strands[actor] ? history->strands[actor]->events_count : 0;
    }
    int64_t since_ns = question->asked_at.ns - duration_ms(INDEX_RETRY_MS).ns;
    return events >= INDEX_PART_EVENTS_MIN &&
           (machine->full_until.ns >= since_ns || machine->frozen_until.ns >= since_ns ||
            machine->index_rests_until.ns >= since_ns);
}

// A full node ends the subscriptions that wait for the events of other nodes, and lists no
// namespaces if its index is far behind.
static bool is_ended_by_full_disk(const struct question *question, const struct reply *reply)
{
    static const char CAUSE[] = "disk is full";
    struct bytes text = reply->error.text;
    if (!question->machine->was_full || text.length == 0 ||
        !memmem(text.data, text.length, CAUSE, sizeof CAUSE - 1)) {
        return false;
    }
    if (question->request.kind == REQUEST_NAMESPACES) {
        return reply->error.code == WIRE_BUSY && may_index_lack_room(question);
    }
    return question->request.kind == REQUEST_SUBSCRIBE && reply->error.code == WIRE_BUSY;
}

// A pause of the process counts towards a read's wait for held-back events, but not towards giving
// their cause up. So the read can fail first.
static bool has_waited_over_pause(const struct question *question, const struct reply *reply)
{
    return reply->error.code == WIRE_BUSY &&
           bytes_equal(reply->error.text, bytes_of_text(TEXT_HELD_BACK)) &&
           question->machine->frozen_until.ns > question->asked_at.ns &&
           instant_reached(instant_add(question->asked_at, duration_ms(HELD_BACK_WAIT_MS)),
                           question->world->schedule.now);
}

// Returns whether it is over by that.
static bool take_error(struct question *question, const struct reply *reply)
{
    uint32_t code = reply->error.code;
    if (code == WIRE_NOT_FOUND &&
        (question->request.kind == REQUEST_GET || question->request.kind == REQUEST_NEIGHBOR)) {
        return false;
    }
    bool fails_on_gone = question->request.kind == REQUEST_SUBSCRIBE && !question->takes_notices;
    if (code == WIRE_TIMEOUT && question->after.count > 0) {
        judge_timeout(question);
    } else if (fails_on_gone && code == WIRE_GONE) {
        question_judge_gone(question, reply);
    } else if (fails_on_gone && notices_is_wait_error(reply)) {
        notices_check_wait_error(&question->stream);
    } else if (!is_excused(question, code) && !is_ended_by_full_disk(question, reply) &&
               !has_waited_over_pause(question, reply)) {
        world_violation(question->world, "reads", "%s at m%u is refused with %s: %.*s",
                        question->who, question->machine->index,
                        wire_error_name((enum wire_error)code), (int)reply->error.text.length,
                        (const char *)reply->error.text.data);
    }
    return true;
}

// The node need not serve the events after a seal that it has by now.
static void cut_floor_at_seals(struct question *question)
{
    struct version_vector now = {0};
    question_most_held(question, &now);
    for (uint32_t i = question->floor.count; i > 0; i--) {
        struct version_entry entry = question->floor.entries[i - 1];
        uint64_t seal = history_seal_in(&question->world->history, entry.actor, &now);
        if (seal < entry.counter) {
            memory_must(version_vector_set(&question->floor, entry.actor, seal));
        }
    }
    version_vector_deinit(&now);
}

void question_check_seal(const struct question *question, struct event_id id)
{
    const struct machine *machine = question->machine;
    struct world *world = question->world;
    if (!history_strand(&world->history, id.actor)->is_sealed || machine->branch ||
        machine->identity.actor == id.actor ||
        id.counter <= history_seal_in(&world->history, id.actor, &question->settled) ||
        id.counter <= history_strand(&world->history, id.actor)->seal) {
        return;
    }
    world_violation(world, "reads",
                    "%s at m%u gets event %" PRIu64
                    ".%u, which lies after a seal that the node has",
                    question->who, machine->index, id.counter, id.actor);
}

bool question_take(struct question *question, const struct reply *reply)
{
    if (reply->kind == REPLY_ERROR && take_error(question, reply)) {
        return true;
    }
    if (!question->has_begun) { // it was served: so the node holds what `after` says
        memory_must(version_vector_merge(&question->floor, &question->after));
    }
    cut_floor_at_seals(question);
    if (question->request.kind == REQUEST_SUBSCRIBE) {
        return question_judge_stream(question, reply);
    }
    question_judge_answer(question, reply);
    return true;
}

void question_check_patience(const struct question *question)
{
    const struct world *world = question->world;
    const struct request_subscribe *subscribe = &question->request.subscribe;
    struct instant due = instant_add(question->asked_at, duration_ms(PATIENCE_MS));
    bool is_subscription = question->request.kind == REQUEST_SUBSCRIBE;
    bool has_end = !is_subscription || !question->has_begun || question->is_stopped ||
                   subscribe->end == END_NOW ||
                   (subscribe->limit > 0 && question->received == subscribe->limit);
    if (question->id != 0 && has_end && !question->is_slow &&
        instant_reached(due, world->schedule.now) &&
        question->machine->frozen_until.ns < question->asked_at.ns) {
        world_violation(question->world, "liveness", "%s at m%u is not answered after %d ms",
                        question->who, question->machine->index, PATIENCE_MS);
    }
}
