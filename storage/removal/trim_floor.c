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
    const struct store_port *port;
    const struct filter *filter;
    struct event_id newest;
};

// The store may be ahead of the port, so the id is lowered to the port's head.
static void note_if_held_back(struct held_back_search *search, struct event_id removal)
{
    uint64_t head = version_vector_get(&search->port->vector, removal.actor);
    removal.counter = removal.counter < head ? removal.counter : head;
    if (!version_vector_covers(&search->port->causal.shown, removal) &&
        event_id_compare(removal, search->newest) > 0) {
        search->newest = removal;
    }
}

static int note_trim(void *context, const struct pending_removal *found)
{
    struct held_back_search *search = context;
    const struct removal *removal = &found->removal;
    bool may_replace = removal->names.is_exact && !removal->is_erasure && removal->due_ms == 0;
    if (may_replace && names_may_overlap(search->filter, found)) {
        note_if_held_back(search, found->id);
    }
    return 0;
}

// A member's own strand may have any kind of removal, so without the records only a series counts.
struct event_id store_port_held_back_trim(struct store_port *port, const struct filter *filter)
{
    struct gone *gone = port->store->gone;
    struct held_back_search search = {.port = port, .filter = filter};
    struct bytes name;
    if (port->causal.held_first == 0 || port->gone_serial == 0) {
        return search.newest;
    }
    if (!filter || !filter_only_name(filter, &name)) {
        name = bytes_of(NULL, 0);
    }
    pthread_rwlock_rdlock(&gone->lock);
    const struct accounted visible = {.removals = port->causal.shown, .losses = gone->state.losses};
    bool is_complete = false;
    (void)!gone_each_new(gone, gone_accounted_serial(gone, &visible), name, note_trim, &search,
                         &is_complete);
    for (uint32_t i = 0; !is_complete && i < gone->state.ids.count; i++) {
        const struct version_entry newest = gone->state.ids.entries[i];
        if (newest.actor >= SERIES_ACTOR_MIN) {
            note_if_held_back(&search, (struct event_id){newest.counter, newest.actor});
        }
    }
    pthread_rwlock_unlock(&gone->lock);
    return search.newest;
}
