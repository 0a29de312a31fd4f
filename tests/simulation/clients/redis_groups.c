// Pending lists live in a coordinator's memory. So ">" may repeat an entry only if the coordinators
// have changed, or there are two. The same holds for an acknowledged entry, until every node has
// the checkpoint that covers it. After that it returns only if disks lose the checkpoint.
#include "tests/simulation/clients/redis_groups.h"

#include <inttypes.h>
#include <stdlib.h>

#include "server/cluster/cluster_state.h"
#include "server/durable/attachments_state.h"
#include "server/durable/core/group_state.h"
#include "server/durable/groups_state.h"
#include "server/frontend/resp/group_name.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

// The times are 0 until the thing happens.
struct delivered_entry {
    struct event_id id;
    int64_t taken_ns; // when the last ">" that returned it was sent
    int64_t acked_ns; // when the only coordinator confirmed its XACK
    int64_t saved_ns; // since when all nodes have a checkpoint of that
    bool is_finished;
};

// A group as one machine had it after its last turn.
struct group_view {
    const struct hosting *hosting; // NULL: it does not coordinate
    struct event_id generation;
    uint32_t life;
};

struct redis_group {
    struct group_name subscription;
    struct group_view views[HOSTS_WITH_PATHS_MAX];
    int64_t created_ns; // when a machine last learnt of another creation
    int64_t changed_ns; // when the coordinators last changed
    unsigned coordinators_count;
    unsigned coordinator; // one of them
    bool has_unsaved;
    struct delivered_entry *entries;
    uint32_t entries_count;
    uint32_t entries_capacity;
};

struct redis_groups {
    struct world *world;
    struct redis_group by_key[NAMES_NUMBERED];
};

static struct redis_group *group_of(struct redis_groups *groups, uint8_t name)
{
    assert(name >= NAMES_PLAIN && name < NAMES_UNTIMED);
    return &groups->by_key[name - NAMES_PLAIN];
}

struct redis_groups *redis_groups_new(struct world *world)
{
    struct redis_groups *groups = memory_new(1, sizeof *groups);
    groups->world = world;
    for (unsigned i = 0; i < NAMES_NUMBERED; i++) {
        bool fits = group_name_encode(bytes_of_text(HISTORY_NAMES[NAMES_PLAIN + i]),
                                      bytes_of_text(REDIS_GROUP), &groups->by_key[i].subscription);
        assert(fits);
    }
    return groups;
}

void redis_groups_free(struct redis_groups *groups)
{
    for (unsigned i = 0; i < NAMES_NUMBERED; i++) {
        free(groups->by_key[i].entries);
    }
    free(groups);
}

const char *redis_groups_start(const struct redis_groups *groups, uint8_t name)
{
    return (groups->world->options.seed + name) % NAMES_NUMBERED == 0 ? "$" : "0";
}

// Adds the entry if it is new.
static struct delivered_entry *entry_of(struct redis_group *group, struct event_id id)
{
    for (uint32_t i = group->entries_count; i-- > 0;) {
        if (event_id_compare(group->entries[i].id, id) == 0) {
            return &group->entries[i];
        }
    }
    group->entries = memory_grow(group->entries, &group->entries_capacity, group->entries_count + 1,
                                 sizeof *group->entries);
    group->entries[group->entries_count].id = id;
    return &group->entries[group->entries_count++];
}

// --- Coordinators ------------------------------------------------------------------------------

static bool has_one_coordinator_since(const struct redis_group *group, int64_t since_ns)
{
    return group->coordinators_count == 1 && group->changed_ns < since_ns;
}

static bool is_strand_everywhere(const struct machine *owner)
{
    uint16_t actor = owner->identity.actor;
    uint64_t last = version_vector_get(&owner->store->published.vector, actor);
    for (unsigned i = 0; i < owner->world->machines_count; i++) {
        const struct machine *machine = owner->world->machines[i];
        if (!machine->is_up ||
            version_vector_get(&machine->store->published.vector, actor) < last) {
            return false;
        }
    }
    return true;
}

static void note_saved(struct redis_group *group, const struct machine *machine)
{
    const struct hosting *hosting = group->views[machine->index].hosting;
    if (!group->has_unsaved || !hosting || !hosting->group || hosting->group->uncovered > 0 ||
        hosting->group->is_covering || !is_strand_everywhere(machine)) {
        return;
    }
    for (uint32_t i = 0; i < group->entries_count; i++) {
        struct delivered_entry *entry = &group->entries[i];
        if (entry->saved_ns == 0 && has_one_coordinator_since(group, entry->acked_ns)) {
            entry->saved_ns = machine->world->schedule.now.ns;
            world_note(machine->world, RARE_REDIS_ACK_SAVED);
        }
    }
    group->has_unsaved = false;
}

static void look_at_group(struct redis_group *group, const struct machine *machine)
{
    const struct world *world = machine->world;
    struct groups *known = machine->service->cluster->groups;
    struct bytes name = group_name_bytes(&group->subscription);
    const struct durable *durable = known ? durable_find(known, name) : NULL;
    struct group_view *view = &group->views[machine->index];
    const struct hosting *hosting = durable ? durable->hosting : NULL;
    struct event_id generation =
        durable ? subscription_fold_generation(durable->fold) : view->generation;
    if (event_id_compare(generation, view->generation) != 0) {
        group->created_ns = group->changed_ns = world->schedule.now.ns;
    }
    // A node keeps a group for a while after it has given it up.
    bool has_given_up =
        hosting && attachments_coordinator(machine->service->cluster->attachments, name);
    if (hosting != view->hosting || (hosting && view->life != machine->life) || has_given_up) {
        group->changed_ns = world->schedule.now.ns;
    }
    *view = (struct group_view){hosting, generation, machine->life};
    unsigned count = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (group->views[i].hosting && world->machines[i]->is_up) {
            group->coordinator = i;
            count++;
        }
    }
    if (count != group->coordinators_count) {
        group->coordinators_count = count;
        group->changed_ns = world->schedule.now.ns;
    }
    note_saved(group, machine);
}

void redis_groups_look(struct redis_groups *groups, const struct machine *machine)
{
    for (unsigned i = 0; i < NAMES_NUMBERED; i++) {
        look_at_group(&groups->by_key[i], machine);
    }
}

// --- Workers -----------------------------------------------------------------------------------

static bool has_lost_disk_data(const struct world *world)
{
    bool has_lost = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        has_lost |= world->machines[i]->disk_life > 0 || world->machines[i]->is_rotten;
    }
    return has_lost;
}

// Returns why the entry must not be delivered, or NULL.
static const char *find_objection(const struct world *world, const struct redis_group *group,
                                  const struct delivered_entry *entry, int64_t sent_ns, bool is_new)
{
    if (entry->acked_ns < sent_ns && has_one_coordinator_since(group, entry->acked_ns)) {
        return "its coordinator has confirmed its XACK";
    }
    if (is_new && has_one_coordinator_since(group, entry->taken_ns) &&
        has_one_coordinator_since(group, sent_ns)) {
        return "its coordinator has delivered it as a new one before";
    }
    if (entry->saved_ns > group->created_ns && entry->saved_ns < sent_ns &&
        !has_lost_disk_data(world)) {
        return "all nodes have the checkpoint after its XACK";
    }
    return NULL;
}

void redis_groups_deliver(struct redis_groups *groups, const struct redis_read *read,
                          const struct redis_entries *entries, bool is_new)
{
    struct world *world = groups->world;
    struct redis_group *group = group_of(groups, read->name);
    if (has_one_coordinator_since(group, read->sent_at.ns)) {
        redis_entries_check_served(world, read, entries, group->coordinator);
    }
    for (uint32_t i = 0; i < entries->count; i++) {
        struct delivered_entry *entry = entry_of(group, entries->events[i]);
        const char *objection = find_objection(world, group, entry, read->sent_at.ns, is_new);
        if (objection) {
            world_violation(world, "redis",
                            "a worker of %s at m%u gets event %" PRIu64 ".%u, although %s",
                            HISTORY_NAMES[read->name], read->machine, entry->id.counter,
                            entry->id.actor, objection);
        }
        if (is_new && entry->taken_ns > 0) {
            world_note(world, RARE_REDIS_DELIVERED_AGAIN);
        }
        entry->taken_ns = is_new ? read->sent_at.ns : entry->taken_ns;
    }
}

void redis_groups_finish(struct redis_groups *groups, uint8_t name,
                         const struct redis_entries *entries)
{
    for (uint32_t i = 0; i < entries->count; i++) {
        entry_of(group_of(groups, name), entries->events[i])->is_finished = true;
    }
}

void redis_groups_confirm(struct redis_groups *groups, uint8_t name,
                          const struct redis_entries *entries, struct instant sent_at)
{
    struct redis_group *group = group_of(groups, name);
    for (uint32_t i = 0; i < entries->count && has_one_coordinator_since(group, sent_at.ns); i++) {
        entry_of(group, entries->events[i])->acked_ns = groups->world->schedule.now.ns;
        group->has_unsaved = true;
    }
}

// A group that starts at "$" needs only the entries that were written after its creation.
struct event_id redis_groups_find_unfinished(struct redis_groups *groups, uint8_t name)
{
    struct world *world = groups->world;
    struct redis_group *group = group_of(groups, name);
    int64_t start_ns = redis_groups_start(groups, name)[0] == '$' ? group->created_ns : 0;
    uint32_t count;
    struct event_id *log = redis_entries_list(world->machines[0], name, &count);
    struct event_id found = {0};
    for (uint32_t i = 0; i < count && event_id_is_none(found); i++) {
        const struct history_strand *strand = world->history.strands[log[i].actor];
        const struct history_event *event = history_find(&world->history, log[i]);
        const struct history_chunk *chunk = strand->chunks;
        while (chunk->last < event->counter) {
            chunk++;
        }
        if (event->removed_ns == 0 && !chunk->is_lost && chunk->first_at.ns > start_ns &&
            !entry_of(group, log[i])->is_finished) {
            found = log[i];
        }
    }
    free(log);
    return found;
}
