// Only the operations' events in a series are judged, because they have one order on all nodes.
// A removed event proves nothing: any node may have lacked it since its removal was written.
#include "tests/simulation/checks/scan.h"

#include <stdlib.h>

#include "client/core/events.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/clients/http_gateway.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world.h"

enum { LAST_MAX = 20 };

static const char *const SELECTIONS[][3] = {
    {"/**/n"},
    {"/**/n", "/accounts/*"},
    {"/orders/**", "/log"},
    {"**"},
};

static uint32_t fill_entries(const struct scan *scan, struct filter_entry *entries)
{
    uint32_t count = 0;
    for (; scan->patterns[count]; count++) {
        entries[count] =
            (struct filter_entry){.text = bytes_of_text(scan->patterns[count]), .dots = scan->dots};
    }
    return count;
}

static void set_dots(struct scan *scan, enum dot_rule dots)
{
    struct filter_entry entries[sizeof *SELECTIONS / sizeof **SELECTIONS];
    scan->dots = dots;
    scan->names = 0;
    for (uint32_t i = fill_entries(scan, entries); i-- > 0;) {
        scan->names |= names_matching(&entries[i]);
    }
}

struct scan *scan_new(struct random *random, struct event_id recent, bool is_http)
{
    struct scan *scan = memory_new(1, sizeof *scan);
    scan->kind = (enum scan_kind)random_below(random, is_http ? SCAN_LAST : SCAN_LAST + 1);
    scan->patterns = SELECTIONS[random_below(random, sizeof SELECTIONS / sizeof *SELECTIONS)];
    set_dots(scan, random_below(random, 2) ? DOTS_MATCHED : DOTS_SKIPPED);
    if (scan->kind == SCAN_RANGE) {
        scan->from = recent;
    } else if (scan->kind == SCAN_LAST) {
        scan->events_max = 1 + (uint32_t)random_below(random, LAST_MAX);
    }
    return scan;
}

void scan_free(struct scan *scan)
{
    if (scan) {
        free(scan->ids);
        free(scan);
    }
}

void scan_fill_request(const struct scan *scan, struct request *request)
{
    if (scan->kind == SCAN_LAST) {
        request->kind = REQUEST_LAST;
        request->last.entries_count = fill_entries(scan, request->last.entries);
        request->last.events_max = scan->events_max;
        return;
    }
    struct request_subscribe *subscribe = &request->subscribe;
    request->kind = REQUEST_SUBSCRIBE;
    subscribe->entries_count = fill_entries(scan, subscribe->entries);
    subscribe->start = event_id_is_none(scan->from) ? START_BEGINNING : START_AT_ID;
    subscribe->start_id = scan->from;
    subscribe->end = END_NOW;
    subscribe->credit_bytes = SUBSCRIPTION_CREDIT_BYTES_MAX;
    subscribe->is_latest = scan->kind == SCAN_LATEST;
}

// --- The answer --------------------------------------------------------------------------------

static void take_event(struct scan *scan, struct world *world, const struct received_event *event)
{
    uint8_t name = history_event_read(&event->fields, event->id.counter).name;
    if (name == NAME_SYSTEM || !(scan->names >> name & 1)) {
        world_violation(world, "reads", "a scan gets an event of %.*s, which it did not ask for",
                        (int)event->fields.name.length, (const char *)event->fields.name.data);
        return;
    }
    scan->highest[name] = event->id;
    if (history_strand(&world->history, event->id.actor)->is_series && !name_is_timed(name)) {
        scan->ids =
            memory_grow(scan->ids, &scan->ids_capacity, scan->ids_count + 1, sizeof *scan->ids);
        scan->ids[scan->ids_count++] = event->id;
    }
}

static void take_events(struct scan *scan, struct world *world, struct bytes slices)
{
    struct events events;
    struct received_event event;
    struct event_id first = {0};
    events_init(&events, slices, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        first = event_id_is_none(first) ? event.id : first;
        take_event(scan, world, &event);
    }
    if (scan->kind == SCAN_LAST && events.taken == scan->events_max) {
        scan->from = first;
    }
}

bool scan_take(struct scan *scan, const struct plain_client *client, const struct reply *reply)
{
    if (reply->kind == REPLY_SUBSCRIBED) {
        set_dots(scan, http_gateway_dots(client->http, scan->dots));
    }
    if (reply->kind == DELIVERY_SLICES || reply->kind == REPLY_EVENTS) {
        take_events(scan, client->world, reply->events);
    }
    scan->was_told |= reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE;
    return reply->kind == REPLY_EVENTS || reply->kind == DELIVERY_END;
}

void scan_note_shown(const struct scan *scan, struct world *world, unsigned machine,
                     struct instant asked_at)
{
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        causes_note_shown(world, machine, scan->highest[name], asked_at.ns);
    }
}

// --- Judging -----------------------------------------------------------------------------------

static int compare_ids(const void *a, const void *b)
{
    return event_id_compare(*(const struct event_id *)a, *(const struct event_id *)b);
}

bool scan_lacks(const struct scan *scan, struct instant ended_at, uint16_t actor,
                const struct history_event *event)
{
    const struct event_id id = {.counter = event->counter, .actor = actor};
    if (!(scan->names >> event->name & 1) || event_id_compare(id, scan->from) < 0 ||
        history_event_is_removed_by(event, ended_at)) {
        return false;
    }
    if (scan->kind == SCAN_LATEST) {
        // After a notice, a view may lack a value that a removed event has superseded.
        return !scan->was_told && event_id_compare(id, scan->highest[event->name]) > 0;
    }
    return scan->ids_count == 0 ||
           !bsearch(&id, scan->ids, scan->ids_count, sizeof id, compare_ids);
}

struct event_id scan_find_cut(const struct scan *scan, const struct world *world)
{
    const struct history *history = &world->history;
    uint32_t checked = UINT32_MAX; // produce
    for (uint32_t i = 0; i < scan->ids_count && !world->series.is_forked; i++) {
        struct event_id id = scan->ids[i];
        const struct history_event *shown = history_find(history, id);
        if (!shown || shown->produce == checked) {
            continue;
        }
        checked = shown->produce;
        id.counter -= shown->place;
        for (uint32_t k = 0; k < history->produces[checked].count; k++, id.counter++) {
            const struct history_event *event = history_find(history, id);
            if (!event || scan_lacks(scan, world->schedule.now, id.actor, event)) {
                return id;
            }
        }
    }
    return (struct event_id){0};
}
