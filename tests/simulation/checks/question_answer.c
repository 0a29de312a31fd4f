// An answer is right if it is what the history says for some state between two: what the node held
// when it was asked, and what it holds now.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "proto/model/reading/namespace_row.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/checks/question.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

static void check_not_removed(const struct question *question, struct event_id id)
{
    const struct serving serving = {.machine = question->machine->index,
                                    .host = question->machine->index,
                                    .asked_ns = question->asked_at.ns,
                                    .who = question->who};
    removal_book_check_served(question->world, &serving, id.actor,
                              history_find(&question->world->history, id));
    causes_note_shown(question->world, serving.machine, id, serving.asked_ns);
    question_check_seal(question, id);
}

// The events of the answer, none of which may be more than `events_max`.
static uint32_t read_events(const struct reply *reply, struct received_event *events,
                            uint32_t events_max)
{
    struct events walk;
    uint32_t count = 0;
    events_init(&walk, reply->events, false, NULL, NULL);
    while (count < events_max && events_next(&walk, &events[count]) == 0) {
        count++;
    }
    return count;
}

// --- GET ---------------------------------------------------------------------------------------

static void judge_get(struct question *question, const struct reply *reply)
{
    struct world *world = question->world;
    struct event_id id = question->request.get.event;
    const struct history_event *known = history_find(&world->history, id);
    struct received_event events[2];
    uint32_t count = reply->kind == REPLY_EVENTS ? read_events(reply, events, 2) : 0;
    if (count == 0 && known && known->name != NAME_SYSTEM && known->removed_ns == 0 &&
        version_vector_covers(&question->floor, id)) {
        world_violation(world, "reads", "%s at m%u finds nothing, and the node holds it",
                        question->who, question->machine->index);
    } else if (count > 0 && (count > 1 || event_id_compare(events[0].id, id) != 0 || !known ||
                             !event_is_known(known, events[0].timestamp_ms, &events[0].fields))) {
        world_violation(world, "reads", "%s at m%u gets %" PRIu64 ".%u, which is not that event",
                        question->who, question->machine->index, events[0].id.counter,
                        events[0].id.actor);
    } else if (count > 0) {
        check_not_removed(question, id);
    }
}

// --- NEIGHBOR ----------------------------------------------------------------------------------

static bool is_beyond(const struct question *question, struct event_id id)
{
    const struct request_neighbor *neighbor = &question->request.neighbor;
    int order = event_id_compare(id, neighbor->event);
    return neighbor->which == NEIGHBOR_FIRST || (neighbor->which == NEIGHBOR_NEXT && order > 0) ||
           (neighbor->which == NEIGHBOR_PREVIOUS && order < 0);
}

// The nearest event that is wanted, of those that the node held for certain. None: a counter of 0.
static struct event_id find_nearest(const struct question *question)
{
    const struct history *history = &question->world->history;
    bool is_back = question->request.neighbor.which == NEIGHBOR_PREVIOUS;
    struct event_id nearest = {0};
    for (uint32_t i = 0; i < question->floor.count; i++) {
        struct version_entry entry = question->floor.entries[i];
        const struct history_strand *strand = history->strands[entry.actor];
        for (uint32_t k = 0; k < strand->events_count; k++) {
            struct event_id id = {.counter = strand->events[k].counter, .actor = entry.actor};
            if (id.counter > entry.counter) {
                break;
            }
            if (wanted_has(&question->wanted, &strand->events[k]) &&
                strand->events[k].removed_ns == 0 && is_beyond(question, id) &&
                (nearest.counter == 0 || (event_id_compare(id, nearest) > 0) == is_back)) {
                nearest = id;
            }
        }
    }
    return nearest;
}

static void judge_neighbor(struct question *question, const struct reply *reply)
{
    struct world *world = question->world;
    struct event_id nearest = find_nearest(question);
    bool is_back = question->request.neighbor.which == NEIGHBOR_PREVIOUS;
    struct received_event events[2];
    uint32_t count = reply->kind == REPLY_EVENTS ? read_events(reply, events, 2) : 0;
    struct event_id id = count > 0 ? events[0].id : (struct event_id){0};
    const struct history_event *known = count == 1 ? history_find(&world->history, id) : NULL;
    bool is_one = known && wanted_has(&question->wanted, known) && is_beyond(question, id) &&
                  event_is_known(known, events[0].timestamp_ms, &events[0].fields);
    int order = event_id_compare(id, nearest);
    bool is_nearest = nearest.counter == 0 || order == 0 || (order > 0) == is_back;
    if ((count > 0 && !is_one) || !is_nearest) {
        world_violation(world, "reads",
                        "%s at m%u gets %" PRIu64 ".%u, and the node holds %" PRIu64
                        ".%u (0.0: none that it wants)",
                        question->who, question->machine->index, id.counter, id.actor,
                        nearest.counter, nearest.actor);
    } else if (count > 0) {
        check_not_removed(question, id);
    }
}

// --- LAST --------------------------------------------------------------------------------------

// All before this id is not asked for.
static void pass_before(struct question *question, struct event_id id)
{
    struct version_vector before = {0};
    for (uint32_t actor = 1; actor < question->world->history.strands_count; actor++) {
        uint64_t counter = actor < id.actor ? id.counter : id.counter - 1;
        memory_must(version_vector_set(&before, (uint16_t)actor, counter));
    }
    stream_pass(&question->stream, &before);
    version_vector_deinit(&before);
}

static void judge_last(struct question *question, const struct reply *reply)
{
    struct world *world = question->world;
    uint32_t events_max = question->request.last.events_max;
    struct received_event *events = memory_new(events_max + 1, sizeof *events);
    uint32_t count = read_events(reply, events, events_max + 1);
    struct event_id missing;
    question->stream = (struct stream){
        .world = world,
        .wanted = &question->wanted,
        .who = question->who,
        .machine = question->machine->index,
        .asked_ns = question->asked_at.ns,
        .fresh_ns = INT64_MAX,
    };
    if (count == events_max) {
        pass_before(question, events[0].id);
    }
    for (uint32_t i = 0; i < count && !world->violation.check; i++) {
        stream_take(&question->stream, &events[i]);
        question_check_seal(question, events[i].id);
        if (i > 0 && event_id_compare(events[i - 1].id, events[i].id) >= 0) {
            world_violation(world, "reads", "%s at m%u gets %" PRIu64 ".%u out of order",
                            question->who, question->machine->index, events[i].id.counter,
                            events[i].id.actor);
        }
    }
    if (count > events_max || !stream_has_all(&question->stream, &question->floor, &missing)) {
        world_violation(
            world, "reads", "%s at m%u gets %u events without %" PRIu64 ".%u, which the node holds",
            question->who, question->machine->index, count, missing.counter, missing.actor);
    }
    stream_check_end(&question->stream);
    free(events);
}

// --- NAMESPACES --------------------------------------------------------------------------------

struct known_name {
    uint64_t events;
    struct event_id first;
    struct event_id last;
};

// What each name has, of what is in the vector.
static void count_names(const struct world *world, const struct version_vector *vector,
                        bool counts_removed, struct known_name names[NAMES_COUNT + 1])
{
    memset(names, 0, (NAMES_COUNT + 1) * sizeof *names);
    for (uint32_t i = 0; i < vector->count; i++) {
        struct version_entry entry = vector->entries[i];
        const struct history_strand *strand = world->history.strands[entry.actor];
        for (uint32_t k = 0; k < strand->events_count; k++) {
            struct known_name *name = &names[strand->events[k].name];
            struct event_id id = {.counter = strand->events[k].counter, .actor = entry.actor};
            if (id.counter > entry.counter) {
                break;
            }
            if (strand->events[k].removed_ns > 0 && !counts_removed) {
                continue;
            }
            name->first =
                name->events == 0 || event_id_compare(id, name->first) < 0 ? id : name->first;
            name->last = event_id_compare(id, name->last) > 0 ? id : name->last;
            name->events++;
        }
    }
}

static bool is_asked_for(const struct question *question, uint32_t names, unsigned name)
{
    struct bytes text = bytes_of_text(HISTORY_NAMES[name]);
    return (names >> name & 1) && bytes_compare(text, question->request.namespaces.after_name) > 0;
}

static void complain_of_name(const struct question *question, const char *name, const char *what)
{
    world_violation(question->world, "reads", "%s at m%u: of %s %s", question->who,
                    question->machine->index, name, what);
}

static void judge_row(const struct question *question, const char *name,
                      const struct namespace_row *row, const struct known_name *low,
                      const struct known_name *high)
{
    bool is_exact = low->events == high->events;
    if (question->machine->is_rotten) {
        return; // what the index could not read is not counted
    }
    if (row->events < low->events || row->events > high->events) {
        char what[120];
        snprintf(what, sizeof what,
                 "it is told %" PRIu64 " events, and the node holds %" PRIu64 " to %" PRIu64,
                 row->events, low->events, high->events);
        complain_of_name(question, name, what);
    } else if (is_exact && row->events > 0 &&
               (event_id_compare(row->first, low->first) != 0 ||
                event_id_compare(row->last, low->last) != 0)) {
        complain_of_name(question, name, "the first or last event is another one");
    }
}

// Rows come in the order of names; behind the last of a page is nothing, unless it says so.
static void judge_rows(const struct question *question, const struct reply *reply, uint32_t names,
                       const struct known_name *low, const struct known_name *high)
{
    struct bytes rest = reply->namespaces.rows;
    struct bytes last = {0};
    bool is_told[NAMES_COUNT] = {false};
    while (rest.length > 0) {
        struct namespace_row row;
        unsigned name = 0;
        memory_must(namespace_row_next(&rest, &row));
        while (name < NAMES_COUNT && !bytes_equal(row.name, bytes_of_text(HISTORY_NAMES[name]))) {
            name++;
        }
        if (name == NAMES_COUNT || !is_asked_for(question, names, name) ||
            bytes_compare(row.name, last) <= 0) {
            complain_of_name(question, name == NAMES_COUNT ? "a name" : HISTORY_NAMES[name],
                             "it did not ask, or not again");
            return;
        }
        last = row.name;
        is_told[name] = true;
        judge_row(question, HISTORY_NAMES[name], &row, &low[name], &high[name]);
    }
    for (unsigned name = 0; name < NAMES_COUNT; name++) {
        bool is_due = low[name].events > 0 && is_asked_for(question, names, name) &&
                      (!reply->namespaces.more ||
                       bytes_compare(bytes_of_text(HISTORY_NAMES[name]), last) < 0);
        if (is_due && !is_told[name] && !question->machine->is_rotten) {
            complain_of_name(question, HISTORY_NAMES[name], "it is told nothing");
        }
    }
}

static void judge_namespaces(struct question *question, const struct reply *reply)
{
    struct known_name low[NAMES_COUNT + 1];
    struct known_name high[NAMES_COUNT + 1];
    struct version_vector now = {0};
    const struct request_namespaces *asked = &question->request.namespaces;
    const struct filter_entry pattern = {.text = asked->pattern, .dots = asked->dots};
    question_most_held(question, &now);
    count_names(question->world, &question->floor, false, low);
    count_names(question->world, &now, true, high);
    judge_rows(question, reply, names_matching(&pattern), low, high);
    version_vector_deinit(&now);
}

void question_judge_answer(struct question *question, const struct reply *reply)
{
    enum request_kind kind = question->request.kind;
    if (kind == REQUEST_GET) {
        judge_get(question, reply);
    } else if (kind == REQUEST_NEIGHBOR) {
        judge_neighbor(question, reply);
    } else if (kind == REQUEST_LAST) {
        judge_last(question, reply);
    } else {
        judge_namespaces(question, reply);
    }
}
