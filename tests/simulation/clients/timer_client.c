// Each request has a connection of its own, to a random node. Many timers share a due time, and
// cancels and erasures aim at the milliseconds in which the leader fires them.
#include "tests/simulation/clients/timer_client.h"

#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/checks/names.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/clients/remover.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0x71e45,
    REQUEST_ID = 2,
    CALLS_MAX = 6,
    AIMS_MAX = 8,
    PATIENCE_MS = 4000,
    THINK_MS = 150, // if the run has no numbered clients
    GRID_MS = 200,  // of the due times that timers share
    FAR_MS = 1800 * 1000,
    RECENT = 20,
};

static const char *const PATTERNS[] = {"**", "/orders/**", "/*/*t", "/users/t", "/orders/eu/t"};

struct call {
    struct plain_client client;
    struct timer_client *owner;
    struct instant sent_at;
    uint32_t request; // in the book
    // A list.
    bool is_list;
    struct request_timers list;
    struct version_vector held; // by the machine when it was asked
    struct buffer rows;
};

// A cancel or an erasure that waits for its moment.
struct aim {
    struct happening at;
    struct timer_client *owner;
    uint32_t timer;
};

struct timer_client {
    struct world *world;
    struct random random;
    struct happening next;
    bool is_running;
    bool wants_list;
    unsigned listed; // machine
    uint32_t retry;  // a request whose outcome is not known, or UINT32_MAX
    struct call calls[CALLS_MAX];
    struct aim aims[AIMS_MAX];
};

static uint32_t below(struct timer_client *client, uint32_t bound)
{
    return (uint32_t)random_below(&client->random, bound);
}

static bool chance(struct timer_client *client, unsigned percent)
{
    return below(client, 100) < percent;
}

// Returns NULL if all calls are busy, or the machine is down.
static struct call *connect_to(struct timer_client *client, unsigned machine)
{
    for (struct call *call = client->calls; call < client->calls + CALLS_MAX; call++) {
        if (!plain_client_is_connected(&call->client)) {
            call->sent_at = client->world->schedule.now;
            return plain_client_connect(&call->client, machine) ? call : NULL;
        }
    }
    return NULL;
}

// --- Setting and cancelling ----------------------------------------------------------------------

static void encode_part(const struct timer_book *book, const struct timer_part *part,
                        struct buffer *steps, struct buffer *events)
{
    const struct bytes name = bytes_of_text(HISTORY_NAMES[part->name]);
    struct step step = {.kind = part->kind, .count = part->count};
    if (part->kind == PART_CANCEL) {
        step = part_cancel_of(name, book->events[part->first].id);
    } else if (part->kind == PART_TIMER) {
        step.name = name;
        step.expect = part->name == NAME_TIMED_NUMBERED ? EXPECT_ANY : EXPECT_NO_NUMBER;
        step.time_ms = part->at_ms;
        step.number = part->delay_ms;
    }
    memory_must(step_append(steps, &step));
    for (uint32_t i = part->first; i < part->first + part->count; i++) {
        struct buffer attributes = {0};
        uint8_t data[EVENT_MARK_LENGTH] = {0};
        store_be64(data, book->events[i].produce);
        event_append_attribute(book->events[i].produce, 0, part->ttl_ms, &attributes);
        memory_must(
            event_append(events, name, bytes_of(data, sizeof data), buffer_bytes(&attributes)));
        buffer_deinit(&attributes);
    }
}

static void send_request(struct timer_client *client, struct timer_request wanted)
{
    struct world *world = client->world;
    struct call *call = connect_to(client, below(client, world->machines_count));
    if (!call) {
        return;
    }
    call->is_list = false;
    call->request = timer_book_add(&world->timers, &wanted, world->machines[call->client.machine]);
    const struct timer_request *added = &world->timers.requests[call->request];
    struct request request = {.kind = REQUEST_NUMBERED, .id = REQUEST_ID};
    struct buffer steps = {0};
    struct buffer events = {0};
    char key[16];
    for (uint32_t i = 0; i < added->parts_count; i++) {
        encode_part(&world->timers, &added->parts[i], &steps, &events);
        request.numbered.events_count += added->parts[i].count;
    }
    request.numbered.steps = buffer_bytes(&steps);
    request.numbered.events = buffer_bytes(&events);
    request.numbered.conditions.expect = EXPECT_ANY;
    if (added->key != NO_TIMER_KEY) {
        snprintf(key, sizeof key, "t%u", added->key);
        request.numbered.conditions.producer_kind = PRODUCER_KEY;
        request.numbered.conditions.producer = bytes_of_text(key);
    }
    world_trace(world, "timer request", call->client.machine, call->request, added->key);
    plain_client_send(&call->client, &request);
    buffer_deinit(&steps);
    buffer_deinit(&events);
}

static struct timer_part choose_timers(struct timer_client *client)
{
    const struct world *world = client->world;
    uint64_t now_ms = world_true_ms(world, world->schedule.now);
    struct timer_part part = {
        .kind = PART_TIMER,
        .name = (uint8_t)(NAMES_UNTIMED + below(client, NAMES_TIMED)),
        .count = chance(client, 1) ? 65 + below(client, 40) : 1 + below(client, 5) / 3,
        .ttl_ms = world->options.ttls && chance(client, 30) ? 1 + below(client, 3000) : 0,
    };
    unsigned kind = below(client, 20);
    if (kind < 8) {
        part.delay_ms = 1 + below(client, kind < 2 ? 5 : TIMER_DELAY_MS_MAX);
    } else if (kind < 16) {
        part.at_ms = (now_ms + below(client, TIMER_DELAY_MS_MAX)) / GRID_MS * GRID_MS;
    } else if (kind < 19) {
        part.at_ms = kind == 16 ? 1 : now_ms - below(client, 1000);
    } else {
        part.at_ms = now_ms + FAR_MS;
    }
    return part;
}

// Sometimes the cancel names another target, and must be refused while the timer waits.
static struct timer_part cancel_of(struct timer_client *client, uint32_t timer)
{
    uint8_t name = timer_book_part(&client->world->timers, timer)->name;
    name = chance(client, 5) ? (uint8_t)(NAMES_UNTIMED + below(client, NAMES_TIMED)) : name;
    return (struct timer_part){.kind = PART_CANCEL, .name = name, .first = timer};
}

// Returns a timer whose id the client was told, or UINT32_MAX.
static uint32_t choose_timer(struct timer_client *client)
{
    const struct timer_book *book = &client->world->timers;
    uint32_t count = book->events_count;
    if (count == 0) {
        return UINT32_MAX;
    }
    uint32_t index =
        count - 1 - below(client, count > RECENT && chance(client, 80) ? RECENT : count);
    const struct timer_request *request = &book->requests[book->events[index].request];
    bool is_known = request->answer == TIMER_STORED && !request->is_of_probe &&
                    timer_book_part(book, index)->kind == PART_TIMER;
    return is_known ? index : UINT32_MAX;
}

static void send_anew(struct timer_client *client)
{
    struct timer_request request = {
        .parts_count = chance(client, 65) ? 1 : 2 + below(client, TIMER_PARTS_MAX - 1)};
    bool has_events = false;
    for (uint32_t i = 0; i < request.parts_count; i++) {
        uint32_t timer = chance(client, 30) ? choose_timer(client) : UINT32_MAX;
        if (timer != UINT32_MAX) {
            request.parts[i] = cancel_of(client, timer);
        } else if (request.parts_count > 1 && chance(client, 35)) {
            request.parts[i] =
                (struct timer_part){.kind = PART_PLAIN, .name = NAMES_UNTIMED, .count = 1};
        } else {
            request.parts[i] = choose_timers(client);
        }
        has_events |= timer == UINT32_MAX;
    }
    if (has_events && chance(client, 60)) {
        request.key = client->world->timers.requests_count + 1;
    }
    send_request(client, request);
}

// At the leader, an erasure can come between the read of the due timers and their slot.
static void erase(struct timer_client *client, uint8_t name)
{
    struct world *world = client->world;
    struct machine *leader = timer_book_leader(world);
    struct request request = {.kind = REQUEST_REMOVE};
    request.remove.name = bytes_of_text(HISTORY_NAMES[name]);
    request.remove.is_now = chance(client, 30);
    bool asks_leader = leader && chance(client, 70);
    remover_send(world->remover, asks_leader ? leader->index : below(client, world->machines_count),
                 &request);
}

static void on_aim(struct happening *happening)
{
    struct aim *aim = container_of(happening, struct aim, at);
    struct timer_client *client = aim->owner;
    struct world *world = client->world;
    const struct timer_part part = cancel_of(client, aim->timer);
    if (world->options.forgets && !world->is_calm && chance(client, 30)) {
        erase(client, part.name);
    } else {
        send_request(client, (struct timer_request){.parts = {part}, .parts_count = 1});
    }
}

static void take_aim(struct timer_client *client, uint32_t timer)
{
    struct world *world = client->world;
    struct aim *aim = &client->aims[below(client, AIMS_MAX)];
    int64_t due_ms = (int64_t)(world->timers.events[timer].due_ms - world->wall_ms);
    int64_t spread_us = chance(client, 70) ? 2000 : 40000;
    if (happening_is_set(&aim->at) ||
        due_ms > world->schedule.now.ns / 1000000 + TIMER_DELAY_MS_MAX || due_ms < 0) {
        return;
    }
    aim->timer = timer;
    int64_t at_us = due_ms * 1000 + below(client, (uint32_t)spread_us) - spread_us / 2;
    schedule_set(&world->schedule, &aim->at, (struct instant){.ns = at_us * 1000});
}

static void take_answer(struct call *call, const struct reply *reply)
{
    struct timer_client *client = call->owner;
    struct timer_book *book = &client->world->timers;
    const struct timer_request *request = &book->requests[call->request];
    timers_check_answer(book, call->request, reply);
    world_trace(client->world, "timer answer", call->request, request->answer,
                request->told.counter);
    if (reply->kind == REPLY_ERROR && request->answer != TIMER_KEY_TAKEN) {
        client->retry = call->request;
    }
    for (uint32_t i = 0; request->answer == TIMER_STORED && i < request->parts_count; i++) {
        const struct timer_part *part = &request->parts[i];
        if (part->kind == PART_TIMER && client->is_running && chance(client, 50)) {
            take_aim(client, part->first + below(client, part->count));
        }
    }
}

// --- Lists ---------------------------------------------------------------------------------------

static void ask_page(struct call *call, struct bytes from)
{
    struct request request = {.kind = REQUEST_TIMERS, .id = REQUEST_ID, .timers = call->list};
    request.timers.from = from;
    plain_client_send(&call->client, &request);
}

static void begin_list(struct timer_client *client, unsigned machine, const char *pattern)
{
    struct call *call = connect_to(client, machine);
    if (!call) {
        return;
    }
    call->is_list = true;
    call->list = (struct request_timers){
        .entries = {{.text = bytes_of_text(pattern), .is_exact = !strchr(pattern, '*')}},
        .entries_count = 1,
        .rows_max = chance(client, 50) ? 1 + below(client, 8) : 0,
    };
    if (!call->list.entries[0].is_exact && chance(client, 50)) {
        call->list.entries[0].dots = DOTS_MATCHED;
    }
    buffer_clear(&call->rows);
    version_vector_clear(&call->held);
    machine_raise_to_held(client->world->machines[machine], &call->held);
    ask_page(call, bytes_of(NULL, 0));
}

// Returns whether another page is to come.
static bool take_page(struct call *call, const struct reply *reply)
{
    struct timer_client *client = call->owner;
    memory_must(buffer_append(&call->rows, reply->timers.rows));
    if (reply->timers.next.length > 0) {
        ask_page(call, reply->timers.next);
        return true;
    }
    timers_check_list(&client->world->timers, &call->held, names_matching(&call->list.entries[0]),
                      buffer_bytes(&call->rows));
    client->wants_list = false;
    return false;
}

// --- Life ----------------------------------------------------------------------------------------

static void on_reply(struct plain_client *plain, const struct reply *reply)
{
    struct call *call = container_of(plain, struct call, client);
    if (reply->id != REQUEST_ID) {
        return;
    }
    if (reply->kind == REPLY_ERROR && plain->world->is_traced) {
        printf("    %.*s\n", (int)reply->error.text.length, reply->error.text.data);
    }
    if (!call->is_list) {
        take_answer(call, reply);
    } else if (reply->kind == REPLY_TIMERS && take_page(call, reply)) {
        return;
    }
    plain_client_close(plain);
}

static void on_closed(struct plain_client *plain)
{
    struct call *call = container_of(plain, struct call, client);
    call->owner->retry = call->is_list ? call->owner->retry : call->request;
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

// Moves the request's first timer under its own key, if it has set one. Otherwise repeats it.
static struct timer_request reuse_key(const struct timer_request *request)
{
    const struct timer_part *set = &request->parts[0];
    if (request->answer != TIMER_STORED || set->kind != PART_TIMER) {
        return *request;
    }
    return (struct timer_request){
        .parts = {{.kind = PART_CANCEL, .name = set->name, .first = set->first}, *set},
        .parts_count = 2,
        .key = request->key,
        .reuses_key = true,
    };
}

static void send_one(struct timer_client *client)
{
    const struct timer_book *book = &client->world->timers;
    uint32_t count = book->requests_count;
    uint32_t repeated = client->retry;
    client->retry = UINT32_MAX;
    if (count > 0 && chance(client, 20)) {
        repeated = count - 1 - below(client, count > RECENT && chance(client, 60) ? RECENT : count);
    }
    if (repeated != UINT32_MAX && book->requests[repeated].key != NO_TIMER_KEY) {
        const struct timer_request *request = &book->requests[repeated];
        send_request(client, repeated % 4 == 0 ? reuse_key(request) : *request);
    } else if (chance(client, 12)) {
        const char *pattern = PATTERNS[below(client, sizeof PATTERNS / sizeof *PATTERNS)];
        begin_list(client, below(client, client->world->machines_count), pattern);
    } else {
        send_anew(client);
    }
}

static bool has_calls(const struct timer_client *client)
{
    bool is_calling = false;
    for (unsigned i = 0; i < CALLS_MAX; i++) {
        is_calling |= plain_client_is_connected(&client->calls[i].client);
    }
    return is_calling;
}

static void on_next(struct happening *happening)
{
    struct timer_client *client = container_of(happening, struct timer_client, next);
    struct world *world = client->world;
    for (struct call *call = client->calls; call < client->calls + CALLS_MAX; call++) {
        if (plain_client_is_connected(&call->client) &&
            instant_reached(instant_add(call->sent_at, duration_ms(PATIENCE_MS)),
                            world->schedule.now)) {
            plain_client_close(&call->client);
            on_closed(&call->client);
        }
    }
    if (client->is_running) {
        send_one(client);
    } else if (client->wants_list && !has_calls(client)) {
        begin_list(client, client->listed, PATTERNS[0]);
    }
    unsigned think_ms = world->numbered_count > 0 ? world->options.numbered_think_ms / 2 : THINK_MS;
    if (!timer_client_is_idle(client)) {
        schedule_set(&world->schedule, happening,
                     world_after(world, 1000LL * below(client, 2000 * think_ms)));
    }
}

struct timer_client *timer_client_new(struct world *world)
{
    struct timer_client *client = memory_new(1, sizeof *client);
    *client = (struct timer_client){.world = world, .next.happen = on_next, .retry = UINT32_MAX};
    random_init(&client->random, world->options.seed ^ RANDOM_SALT);
    for (unsigned i = 0; i < CALLS_MAX; i++) {
        plain_client_init(&client->calls[i].client, world, &OPS, "timers");
        client->calls[i].owner = client;
    }
    for (unsigned i = 0; i < AIMS_MAX; i++) {
        client->aims[i] = (struct aim){.at.happen = on_aim, .owner = client};
    }
    return client;
}

void timer_client_free(struct timer_client *client)
{
    timer_client_stop(client);
    schedule_clear(&client->world->schedule, &client->next);
    for (struct call *call = client->calls; call < client->calls + CALLS_MAX; call++) {
        plain_client_deinit(&call->client);
        version_vector_deinit(&call->held);
        buffer_deinit(&call->rows);
    }
    free(client);
}

void timer_client_start(struct timer_client *client)
{
    struct world *world = client->world;
    if (world->options.timers) {
        client->is_running = true;
        schedule_set(&world->schedule, &client->next, world_after_ms(world, below(client, 500)));
    }
}

void timer_client_stop(struct timer_client *client)
{
    client->is_running = false;
    for (unsigned i = 0; i < AIMS_MAX; i++) {
        schedule_clear(&client->world->schedule, &client->aims[i].at);
    }
}

bool timer_client_is_idle(const struct timer_client *client)
{
    return !client->is_running && !client->wants_list && !has_calls(client);
}

void timer_client_list(struct timer_client *client, unsigned machine)
{
    client->wants_list = true;
    client->listed = machine;
    schedule_set(&client->world->schedule, &client->next, client->world->schedule.now);
}

bool timer_client_has_listed(struct world *world)
{
    return !world->timer_client->wants_list;
}
