// Answers questions about the newest trims, without reading the disk.

#include "proto/model/numbered.h"
#include "storage/removal/gone.h"
#include "storage/removal/gone_names.h"
#include "storage/store_state.h"

struct floor_search {
    struct bytes name;
    struct version_vector *floor;
};

static int add_trim(void *context, const struct pending_removal *found)
{
    const struct floor_search *search = context;
    const struct removal *removal = &found->removal;
    if (removal->trimmed.length == 0 || removal->due_ms != 0 || removal->is_behind_seals ||
        !bytes_equal(removal->names.text, search->name)) {
        return 0;
    }
    return version_vector_merge(search->floor, &removal->position.vector);
}

void store_port_find_trims(struct store_port *port, const struct filter *filter, uint64_t serial,
                           struct version_vector *floor)
{
    struct floor_search search = {.floor = floor};
    if (filter_only_name(filter, &search.name)) {
        (void)!gone_each_after(port->store->gone, serial, search.name, add_trim, &search);
    }
}

struct held_back_search {
    const struct filter *filter;
    uint16_t series;
    uint64_t newest; // the counter of the newest matching trim
};

static int note_trim(void *context, const struct pending_removal *found)
{
    struct held_back_search *search = context;
    if (found->id.actor == search->series && found->id.counter > search->newest &&
        names_may_overlap(search->filter, found)) {
        search->newest = found->id.counter;
    }
    return 0;
}

// Returns the counter of the series' newest matching trim if that is above `shown`.
static uint64_t find_newest_trim(struct store_port *port, const struct filter *filter,
                                 struct event_id shown)
{
    struct gone *gone = port->store->gone;
    struct held_back_search search = {.filter = filter, .series = shown.actor};
    struct bytes name;
    if (!filter || !filter_only_name(filter, &name)) {
        name = bytes_of(NULL, 0);
    }
    uint64_t serial = store_port_gone_before(port, shown.counter + 1);
    bool is_complete = false;
    pthread_rwlock_rdlock(&gone->lock);
    uint64_t newest = version_vector_get(&gone->state.ids, shown.actor);
    if (newest > shown.counter) {
        (void)!gone_each_new(gone, serial, name, note_trim, &search, &is_complete);
    }
    pthread_rwlock_unlock(&gone->lock);
    return is_complete ? search.newest : newest;
}

struct event_id store_port_held_back_trim(struct store_port *port, const struct filter *filter)
{
    const struct version_vector *held = &port->vector;
    if (port->causal.held_first == 0 || port->gone_serial == 0) {
        return (struct event_id){0};
    }
    for (uint32_t i = held->count; i-- > 0 && held->entries[i].actor >= SERIES_ACTOR_MIN;) {
        const struct version_entry head = held->entries[i];
        const struct event_id shown = {version_vector_get(&port->causal.shown, head.actor),
                                       head.actor};
        uint64_t trim = shown.counter < head.counter ? find_newest_trim(port, filter, shown) : 0;
        if (trim > shown.counter) {
            return (struct event_id){trim < head.counter ? trim : head.counter, head.actor};
        }
    }
    return (struct event_id){0};
}
