// An entry's data names its produce, which leads to the event in the history. A read must have
// every entry of its range that was not removed, up to the newest one that it returns or knows of.
#include "tests/simulation/clients/redis_reads.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

struct answered_read {
    struct redis_read read;
    struct redis_entries entries;
    struct instant answered_at;
};

struct redis_reads {
    struct world *world;
    struct answered_read *items;
    uint32_t count;
    uint32_t capacity;
};

struct redis_reads *redis_reads_new(struct world *world)
{
    struct redis_reads *reads = memory_new(1, sizeof *reads);
    reads->world = world;
    return reads;
}

void redis_reads_free(struct redis_reads *reads)
{
    free(reads->items);
    free(reads);
}

static void complain(struct world *world, const struct redis_read *read, const char *what,
                     struct event_id id)
{
    world_violation(world, "redis", "a read of %s at m%u, sent at %.6f s, %s event %" PRIu64 ".%u",
                    HISTORY_NAMES[read->name], read->machine, (double)read->sent_at.ns / 1e9, what,
                    id.counter, id.actor);
}

struct event_number redis_id_parse(struct bytes word)
{
    char text[48];
    char *end;
    snprintf(text, sizeof text, "%.*s", (int)word.length, (const char *)word.data);
    uint64_t time_ms = strtoull(text, &end, 10);
    if (*end != '-') {
        return (struct event_number){0};
    }
    return (struct event_number){.number = strtoull(end + 1, NULL, 10), .time_ms = time_ms};
}

// --- The log -----------------------------------------------------------------------------------

static int compare_ids(const void *a, const void *b)
{
    return event_id_compare(*(const struct event_id *)a, *(const struct event_id *)b);
}

struct event_id *redis_entries_list(const struct machine *machine, uint8_t name,
                                    uint32_t *count_out)
{
    const struct version_vector *held = &machine->store->published.causal.shown;
    struct event_id *ids = NULL;
    uint32_t count = 0;
    uint32_t capacity = 0;
    for (uint32_t k = 0; k < held->count; k++) {
        uint16_t actor = held->entries[k].actor;
        const struct history_strand *strand = history_strand(&machine->world->history, actor);
        uint64_t last = held->entries[k].counter;
        last = strand->is_retired && strand->seal < last ? strand->seal : last;
        uint32_t end = strand->is_series ? history_event_above(strand, last) : 0;
        for (uint32_t i = 0; i < end; i++) {
            if (strand->events[i].name == name && strand->events[i].number.number > 0) {
                ids = memory_grow(ids, &capacity, count + 1, sizeof *ids);
                ids[count++] = (struct event_id){strand->events[i].counter, actor};
            }
        }
    }
    if (count > 0 && ids[0].actor != ids[count - 1].actor) {
        qsort(ids, count, sizeof *ids, compare_ids);
    }
    *count_out = count;
    return ids;
}

struct event_id redis_entry_held(const struct machine *machine, uint8_t name, unsigned back)
{
    uint32_t count = 0;
    struct event_id *ids = machine->is_up ? redis_entries_list(machine, name, &count) : NULL;
    struct event_id id = back < count ? ids[count - 1 - back] : (struct event_id){0};
    free(ids);
    return id;
}

// --- Answers -----------------------------------------------------------------------------------

static struct event_id event_of_data(const struct history *history, struct bytes data)
{
    if (data.length != OPERATION_DATA_LENGTH || load_be64(data.data) >= history->produces_count) {
        return (struct event_id){0};
    }
    struct event_id id = history->produces[load_be64(data.data)].first;
    id.counter += load_be32(data.data + 8);
    return id;
}

bool redis_entries_parse(struct world *world, const struct redis_read *read,
                         const struct redis_reply *reply, struct redis_entries *entries_out)
{
    assert(read->count <= REDIS_COUNT_MAX);
    entries_out->count = 0;
    for (uint32_t i = 1; i + 1 < reply->words_count && !world->violation.check; i++) {
        if (!bytes_equal(reply->words[i], bytes_of_text("data"))) {
            continue;
        }
        struct event_id id = event_of_data(&world->history, reply->words[i + 1]);
        const struct history_event *event = history_find(&world->history, id);
        if (!event || event->name_at_issue != read->name || event->number.number == 0 ||
            event_number_compare(event->number, redis_id_parse(reply->words[i - 1])) != 0) {
            complain(world, read, "has another id, key or data than the log for", id);
        } else if (entries_out->count == read->count) {
            complain(world, read, "exceeds its COUNT with", id);
        } else {
            entries_out->events[entries_out->count++] = id;
        }
    }
    return !world->violation.check;
}

void redis_entries_check_served(struct world *world, const struct redis_read *read,
                                const struct redis_entries *entries, unsigned server)
{
    const struct serving serving = {.machine = server,
                                    .host = read->machine,
                                    .asked_ns = read->sent_at.ns,
                                    .who = "a Redis client"};
    for (uint32_t i = 0; i < entries->count; i++) {
        removal_book_check_served(world, &serving, entries->events[i].actor,
                                  history_find(&world->history, entries->events[i]));
        causes_note_shown(world, server, entries->events[i], serving.asked_ns);
    }
}

static bool is_in_range(const struct redis_read *read, struct event_number number)
{
    return event_number_compare(read->first, number) <= 0 &&
           event_number_compare(number, read->last) <= 0;
}

static void check_order(struct world *world, const struct redis_read *read,
                        const struct redis_entries *entries)
{
    struct event_number previous = {0};
    for (uint32_t i = 0; i < entries->count; i++) {
        struct event_number number = history_find(&world->history, entries->events[i])->number;
        if (!is_in_range(read, number)) {
            complain(world, read, "leaves its range with", entries->events[i]);
        } else if (event_number_compare(number, previous) <= 0) {
            complain(world, read, "has an id that does not increase at", entries->events[i]);
        } else if (i > 0 && number.number > previous.number + 1) {
            world_note(world, RARE_REDIS_GAP_READ);
        }
        previous = number;
    }
}

// A read that stops below its COUNT has reached the end of its range or of its node's log.
static void check_end(struct world *world, const struct redis_read *read,
                      const struct redis_entries *entries)
{
    if (entries->count == 0 || entries->count == read->count) {
        return;
    }
    struct event_id id = entries->events[entries->count - 1];
    const struct history_event *last = history_find(&world->history, id);
    uint32_t count = world->history.produces[last->produce].count - last->place;
    for (const struct history_event *next = last + 1; next < last + count; next++) {
        if (next->name == read->name && next->number.number > 0 && next->removed_ns == 0 &&
            is_in_range(read, next->number)) {
            complain(world, read, "ends inside a transaction, before",
                     (struct event_id){.counter = next->counter, .actor = id.actor});
        }
    }
}

void redis_reads_add(struct redis_reads *reads, const struct redis_read *read,
                     const struct redis_entries *entries)
{
    struct world *world = reads->world;
    if (!read->is_of_group) {
        check_order(world, read, entries);
        check_end(world, read, entries);
        redis_entries_check_served(world, read, entries, read->machine);
    }
    reads->items =
        memory_grow(reads->items, &reads->capacity, reads->count + 1, sizeof *reads->items);
    reads->items[reads->count++] = (struct answered_read){*read, *entries, world->schedule.now};
}

// --- At the end --------------------------------------------------------------------------------

static bool has_event(const struct redis_entries *entries, struct event_id id)
{
    for (uint32_t i = 0; i < entries->count; i++) {
        if (event_id_compare(entries->events[i], id) == 0) {
            return true;
        }
    }
    return false;
}

static void check_complete(struct world *world, const struct answered_read *answered,
                           const struct event_id *log, uint32_t log_count)
{
    const struct redis_read *read = &answered->read;
    if (read->is_of_group) {
        return;
    }
    bool is_cut = answered->entries.count == read->count;
    bool is_due = false;
    for (uint32_t i = log_count; i-- > 0;) {
        bool is_returned = has_event(&answered->entries, log[i]);
        is_due |= is_returned || (!is_cut && event_id_compare(log[i], read->known.added) == 0);
        if (!is_due || is_returned) {
            continue;
        }
        const struct history_event *event = history_find(&world->history, log[i]);
        if (event_number_compare(event->number, read->first) < 0) {
            return;
        }
        if (is_in_range(read, event->number) &&
            !history_event_is_removed_by(event, answered->answered_at)) {
            complain(world, read, "skips", log[i]);
        }
    }
}

static void check_removed(struct world *world, const struct answered_read *answered)
{
    const struct redis_known *known = &answered->read.known;
    for (uint32_t i = 0; i < answered->entries.count; i++) {
        struct event_id id = answered->entries.events[i];
        struct event_number number = history_find(&world->history, id)->number;
        bool is_deleted = event_number_compare(number, known->deleted) == 0;
        bool is_removed = is_deleted || event_number_compare(number, known->first_min) < 0;
        // The removal may have been in a slot that was lost between its command and this answer.
        const struct operation operation = {
            .kind = OPERATION_PRODUCE,
            .sent_at = is_deleted ? known->deleted_at : known->trimmed_at,
            .answered_at = answered->answered_at,
        };
        if (is_removed && series_book_loss_during(&world->series, &operation)) {
            exception_note(world, EXCEPTION_MAJORITY_LOST);
        } else if (is_removed) {
            complain(world, &answered->read, "follows the answer to XDEL or XTRIM, and returns",
                     id);
        }
    }
}

void redis_reads_check(const struct redis_reads *reads)
{
    struct world *world = reads->world;
    for (unsigned name = NAMES_PLAIN; name < NAMES_UNTIMED && !world->violation.check; name++) {
        uint32_t count;
        struct event_id *log = redis_entries_list(world->machines[0], (uint8_t)name, &count);
        for (uint32_t i = 0; i < reads->count; i++) {
            if (reads->items[i].read.name == name) {
                check_complete(world, &reads->items[i], log, count);
                check_removed(world, &reads->items[i]);
            }
        }
        free(log);
    }
}
