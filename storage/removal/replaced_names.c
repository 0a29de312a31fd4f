// A removal is entered under its name and under each of its folders, such as "", "/" and "/kv/". A
// pattern is looked up by the last folder before its first wildcard.

#include "storage/removal/replaced_names.h"

#include "proto/base/hash.h"
#include "proto/model/numbered/numbered.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

static size_t index_of(struct bytes name, size_t length)
{
    return length == 0 ? 0 : hash64_keyed(bytes_of(name.data, length), 0) % REPLACED_NAMES_MAX;
}

static bool is_folder(struct bytes name, size_t length)
{
    return length == 0 || name.data[length - 1] == '/';
}

static void raise_entry(struct replaced_name *entry, struct event_id id, uint64_t reach)
{
    struct replacing_removal *newest = id.actor >= SERIES_ACTOR_MIN ? &entry->trim : &entry->other;
    newest->id = event_id_compare(id, newest->id) > 0 ? id : newest->id;
    newest->reach = reach > newest->reach ? reach : newest->reach;
}

void replaced_names_add(struct replaced_names *names, const struct pending_removal *pending)
{
    const struct removal *removal = &pending->removal;
    const struct position *position = &removal->position;
    const struct bytes name = removal->names.text;
    if (!removal->names.is_exact || removal->is_erasure || removal->due_ms != 0 ||
        namespace_is_system(name)) {
        return;
    }
    uint64_t reach = 0;
    for (uint32_t i = 0; i < position->vector.count; i++) {
        uint64_t last = position->vector.entries[i].counter;
        reach = last > reach ? last : reach;
    }
    for (uint32_t i = 0; i < position->ranges_count; i++) {
        reach = position->ranges[i].last > reach ? position->ranges[i].last : reach;
    }
    for (size_t length = 0; length <= name.length; length++) {
        if (length == name.length || is_folder(name, length)) {
            raise_entry(&names->entries[index_of(name, length)], pending->id, reach);
        }
    }
}

void replaced_names_restore(struct replaced_names *names, const struct version_vector *removals)
{
    for (uint32_t i = 0; i < removals->count; i++) {
        const struct event_id id = {removals->entries[i].counter, removals->entries[i].actor};
        for (size_t k = 0; id.actor >= SERIES_ACTOR_MIN && k < REPLACED_NAMES_MAX; k++) {
            raise_entry(&names->entries[k], id, id.counter);
        }
    }
}

static size_t index_of_glob(const struct glob *glob)
{
    bool is_exact;
    const struct bytes prefix = glob_prefix(glob, &is_exact);
    size_t length = prefix.length;
    while (!is_exact && !is_folder(prefix, length)) {
        length--;
    }
    return index_of(prefix, length);
}

// The store may be ahead of the port, so the id is lowered to the port's head.
static void raise_if_held_back(const struct store_port *port, struct replacing_removal removal,
                               uint64_t reach_min, struct event_id *newest)
{
    uint64_t head = version_vector_get(&port->vector, removal.id.actor);
    removal.id.counter = removal.id.counter < head ? removal.id.counter : head;
    if (removal.reach >= reach_min && !version_vector_covers(&port->causal.shown, removal.id) &&
        event_id_compare(removal.id, *newest) > 0) {
        *newest = removal.id;
    }
}

struct event_id store_port_held_back_trim(struct store_port *port, const struct filter *filter,
                                          uint64_t reach_min)
{
    struct gone *gone = port->store->gone;
    struct event_id newest = {0};
    if (port->causal.held_first == 0 || port->gone_serial == 0) {
        return newest;
    }
    size_t count = filter ? filter_globs_count(filter) : 0;
    pthread_rwlock_rdlock(&gone->lock);
    for (size_t i = 0; i == 0 || i < count; i++) {
        const struct replaced_name *entry =
            &gone->replaced.entries[count > 0 ? index_of_glob(filter_glob(filter, i)) : 0];
        raise_if_held_back(port, entry->trim, reach_min, &newest);
        raise_if_held_back(port, entry->other, reach_min, &newest);
    }
    pthread_rwlock_unlock(&gone->lock);
    return newest;
}
