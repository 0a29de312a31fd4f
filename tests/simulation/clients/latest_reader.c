// Each read has a connection of its own, at a random node. It lists the values, and may follow them
// for a while. Most reads continue the view from the cursor of a complete listing.
#include "tests/simulation/clients/latest_reader.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "server/session/service_state.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/question.h"
#include "tests/simulation/clients/http_gateway.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0x1a7e57,
    REQUEST_ID = 16,
    PAUSE_MS_MAX = 1500,
    HEARTBEAT_MS = 400,
    LEARNT_MS = 1, // a node serves a commit after this time
};

struct latest_reader {
    struct plain_client client;
    struct random random;
    struct happening next;

    // the view
    struct wanted wanted;
    struct event_id values[NAMES_COUNT]; // the highest ids that have come
    struct buffer cursor;                // empty until a listing is complete
    bool was_told;                       // of removed events
    uint32_t cluster;

    // the current read
    bool is_asked;
    bool is_listed;
    struct instant looked_at;
    uint64_t tails_version; // of the node, at the request
    struct version_vector start;
    struct version_vector floor;        // the node must know these events
    struct event_id known[NAMES_COUNT]; // the values in `floor`
    struct event_id given[NAMES_COUNT];
    struct event_id last;
};

static uint64_t below(struct latest_reader *reader, uint64_t bound)
{
    return random_below(&reader->random, bound);
}

static void violate(const struct latest_reader *reader, const char *what, struct event_id id)
{
    char wanted[200];
    wanted_describe(&reader->wanted, wanted, sizeof wanted);
    world_violation(reader->client.world, "latest",
                    "a view at m%u %s event %" PRIu64 ".%u; it wants %s", reader->client.machine,
                    what, id.counter, id.actor, wanted);
}

// --- The values in the history -----------------------------------------------------------------

// Whether a node that holds the event must still serve it.
static bool is_kept(struct world *world, struct event_id id)
{
    const struct history_strand *strand = history_strand(&world->history, id.actor);
    const struct history_event *event = history_find(&world->history, id);
    return event && event->name != NAME_SYSTEM && event->removed_ns == 0 &&
           !(strand->is_sealed && id.counter > strand->seal);
}

// Finds the highest matching event of each name in the vector.
static void find_values(const struct latest_reader *reader, const struct version_vector *vector,
                        bool counts_removed, struct event_id values_out[NAMES_COUNT])
{
    struct world *world = reader->client.world;
    memset(values_out, 0, NAMES_COUNT * sizeof *values_out);
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct version_entry entry = vector->entries[i];
        const struct history_strand *strand = history_strand(&world->history, entry.actor);
        for (uint32_t k = history_event_above(strand, entry.counter); k > 0; k--) {
            const struct history_event *event = &strand->events[k - 1];
            const struct event_id id = {.counter = event->counter, .actor = entry.actor};
            if (wanted_has(&reader->wanted, event) &&
                event_id_compare(id, values_out[event->name]) > 0 &&
                (counts_removed || is_kept(world, id))) {
                values_out[event->name] = id;
            }
        }
    }
}

// --- Replies -----------------------------------------------------------------------------------

static void take_event(struct latest_reader *reader, const struct received_event *event)
{
    struct world *world = reader->client.world;
    struct event_id id = event->id;
    const struct history_event *known = history_find(&world->history, id);
    if (known && known->name != known->name_at_issue) {
        return; // it was on its way when it was given up
    }
    if (!known || !wanted_has(&reader->wanted, known) ||
        !event_is_known(known, event->timestamp_ms, &event->fields)) {
        violate(reader, "gets the unwanted or unknown", id);
        return;
    }
    struct event_id value = reader->known[known->name];
    struct event_id given = reader->given[known->name];
    int order = event_id_compare(id, given);
    if (version_vector_covers(&reader->start, id)) {
        violate(reader, "has a cursor that covers its", id);
    } else if (order == 0 || (order < 0 && is_kept(world, given))) {
        violate(reader, "has a later value when it gets", id);
    } else if (!reader->is_listed && event_id_compare(id, reader->last) <= 0) {
        violate(reader, "gets its listing out of order at", id);
    } else if (event_id_compare(id, value) < 0 && is_kept(world, value)) {
        violate(reader, "gets the outdated", id);
    }
    const struct serving serving = {.machine = reader->client.machine,
                                    .host = reader->client.machine,
                                    .asked_ns = reader->looked_at.ns,
                                    .who = "a view"};
    removal_book_check_served(world, &serving, id.actor, known);
    causes_note_shown(world, serving.machine, id, serving.asked_ns);
    if (reader->start.count > 0 && !event_id_is_none(reader->values[known->name])) {
        world_note(world, RARE_LATEST_CHANGED);
    }
    reader->given[known->name] = reader->last = id;
    if (order < 0 || event_id_compare(id, reader->values[known->name]) > 0) {
        reader->values[known->name] = id;
    }
}

// A node lists the values again when a seal changes the events that it hides. As in the first
// listing, the cursor then passes events whose successors are still to come.
static bool is_successor_due(const struct latest_reader *reader,
                             const struct version_vector *cursor, unsigned name,
                             struct event_id lacking)
{
    struct world *world = reader->client.world;
    const struct machine *machine = world->machines[reader->client.machine];
    const struct version_vector *served = store_port_served(machine->service->port);
    if (machine->service->tails_version == reader->tails_version) {
        return false;
    }
    struct event_id values[NAMES_COUNT];
    find_values(reader, served, true, values);
    return event_id_compare(values[name], lacking) > 0 &&
           !version_vector_covers(cursor, values[name]);
}

// The view must have the value of each name. After a notice it may lack a value that a removed
// event has superseded.
static void check_view(struct latest_reader *reader, struct bytes encoded)
{
    struct version_vector cursor = {0};
    struct event_id due[NAMES_COUNT];
    struct bytes rest = encoded;
    bool is_complete = true;
    memory_must(version_vector_decode(&rest, &cursor));
    memory_must(version_vector_merge(&cursor, &reader->floor));
    find_values(reader, &cursor, reader->was_told, due);
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        if (event_id_compare(reader->values[name], due[name]) >= 0 ||
            !is_kept(reader->client.world, due[name])) {
            continue;
        }
        is_complete = false;
        if (!is_successor_due(reader, &cursor, name, due[name])) {
            violate(reader, "lacks", due[name]);
        }
    }
    if (is_complete) {
        buffer_clear(&reader->cursor);
        memory_must(buffer_append(&reader->cursor, encoded));
    }
    version_vector_deinit(&cursor);
}

// A strand that forked, or is to be given up, has events that count on one node alone.
static bool is_judged(const struct latest_reader *reader)
{
    const struct machine *machine = reader->client.world->machines[reader->client.machine];
    return machine->is_up && machine->life == reader->client.life && !machine->is_given_up &&
           !machine->may_fork && !machine->branch && !machine->is_poisoned;
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct latest_reader *reader = container_of(client, struct latest_reader, client);
    bool is_mark = reply->kind == DELIVERY_MARK;
    if (!is_judged(reader)) {
        plain_client_close(client);
    } else if (reply->kind == REPLY_SUBSCRIBED && client->http) {
        wanted_set_dots(&reader->wanted, http_gateway_dots(client->http, reader->wanted.dots));
        find_values(reader, &reader->floor, false, reader->known);
    } else if (reply->kind == DELIVERY_SLICES) {
        struct events events;
        struct received_event event;
        events_init(&events, reply->events, false, NULL, NULL);
        while (events_next(&events, &event) == 0) {
            take_event(reader, &event);
        }
    } else if (is_mark && reply->mark.kind == MARK_GONE) {
        reader->was_told = true;
    } else if ((is_mark && (reader->is_listed || reply->mark.kind == MARK_CAUGHT_UP)) ||
               (reply->kind == DELIVERY_END && reply->end.reason == END_REACHED)) {
        reader->is_listed = true;
        check_view(reader, reply->cursor);
    }
}

static void on_closed(struct plain_client *client)
{
    (void)client;
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

// --- Requests ----------------------------------------------------------------------------------

static void begin_view(struct latest_reader *reader)
{
    const struct world *world = reader->client.world;
    wanted_choose(&reader->wanted, &reader->random, true,
                  world->wall_ms + (uint64_t)(world->schedule.now.ns / 1000000));
    if (world->options.loads && below(reader, 2) == 0) {
        wanted_choose_hot(&reader->wanted, &reader->random);
    }
    memset(reader->values, 0, sizeof reader->values);
    buffer_clear(&reader->cursor);
    reader->was_told = false;
    reader->cluster = world->clusters;
}

static void ask(struct latest_reader *reader)
{
    const struct world *world = reader->client.world;
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = REQUEST_ID};
    if (reader->cursor.length == 0 || reader->cluster != world->clusters || below(reader, 3) == 0) {
        begin_view(reader);
    }
    if (world->machines[reader->client.machine]->frozen_until.ns >= reader->looked_at.ns) {
        version_vector_clear(&reader->floor);
    }
    version_vector_clear(&reader->start);
    if (reader->cursor.length > 0) {
        struct bytes encoded = buffer_bytes(&reader->cursor);
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = encoded;
        memory_must(version_vector_decode(&encoded, &reader->start));
        memory_must(version_vector_merge(&reader->floor, &reader->start));
    }
    find_values(reader, &reader->floor, false, reader->known);
    memset(reader->given, 0, sizeof reader->given);
    reader->last = (struct event_id){0};
    reader->is_listed = false;
    reader->tails_version = world->machines[reader->client.machine]->service->tails_version;
    wanted_fill(&reader->wanted, &request.subscribe);
    request.subscribe.is_latest = true;
    request.subscribe.end = below(reader, 2) ? END_NOW : END_NEVER;
    request.subscribe.heartbeat_ms = HEARTBEAT_MS;
    world_trace(reader->client.world, "reads the latest", reader->client.machine,
                request.subscribe.start, request.subscribe.end);
    plain_client_send(&reader->client, &request);
}

static void on_next(struct happening *happening)
{
    struct latest_reader *reader = container_of(happening, struct latest_reader, next);
    struct world *world = reader->client.world;
    int64_t pause_ms = 1 + (int64_t)below(reader, PAUSE_MS_MAX);
    if (!reader->is_asked && plain_client_is_connected(&reader->client) && is_judged(reader)) {
        reader->is_asked = true;
        ask(reader);
    } else {
        plain_client_close(&reader->client);
        reader->is_asked = false;
        if (plain_client_connect(&reader->client, (unsigned)below(reader, world->machines_count)) &&
            is_judged(reader)) {
            causes_visible(world->machines[reader->client.machine], &reader->floor);
            reader->looked_at = world->schedule.now;
            pause_ms = LEARNT_MS;
        } else {
            plain_client_close(&reader->client);
        }
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, pause_ms));
}

// --- Life --------------------------------------------------------------------------------------

struct latest_reader *latest_reader_new(struct world *world)
{
    struct latest_reader *reader = memory_new(1, sizeof *reader);
    reader->next.happen = on_next;
    random_init(&reader->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&reader->client, world, &OPS, "view");
    plain_client_allow_http(&reader->client, 0);
    reader->client.features = FEATURE_NUMBERS | FEATURE_GONE;
    return reader;
}

void latest_reader_free(struct latest_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_deinit(&reader->client);
    buffer_deinit(&reader->cursor);
    version_vector_deinit(&reader->start);
    version_vector_deinit(&reader->floor);
    free(reader);
}

void latest_reader_start(struct latest_reader *reader)
{
    struct world *world = reader->client.world;
    if (world->options.latest) {
        schedule_set(&world->schedule, &reader->next, world_after_ms(world, PAUSE_MS_MAX));
    }
}

void latest_reader_stop(struct latest_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_close(&reader->client);
}
