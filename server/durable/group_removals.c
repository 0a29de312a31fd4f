// Finds the groups that new removals concern, so that a trim of one Redis key costs nothing for the
// groups of other keys. Groups are kept in the order of the hash of their only namespace. A group
// with patterns or several names has the hash 0, and every removal concerns it. The removal of a
// pattern, as policies and expiry write every second, costs one comparison for each group.
//
// The other groups get no turn. When they have one later, they skip those removals, which the sweep
// may have settled by then.

#include "proto/model/events/namespace.h"
#include "server/durable/groups_state.h"

enum { REMOVALS_PER_TURN = 16 }; // looking up so many costs about as much as a group's turn

void host_watch_removals(struct hosting *hosting)
{
    struct groups *groups = hosting->groups;
    struct bytes name;
    assert(hosting->by_name.low == 0);
    hosting->by_name.high = filter_only_name(hosting->filter, &name)
                                ? store_port_hash_name(groups->service->port, name)
                                : 0;
    hosting->by_name.low = ++groups->watches;
    hosting->concerned_serial = store_port_gone_serial(groups->service->port);
    tree_insert(&groups->by_name, &hosting->by_name);
    groups->by_name_count++;
}

void host_unwatch_removals(struct hosting *hosting)
{
    if (hosting->by_name.low != 0) {
        tree_remove(&hosting->groups->by_name, &hosting->by_name);
        hosting->by_name = (struct tree_node){0};
        hosting->groups->by_name_count--;
    }
}

static void skip_from(const struct hosting *hosting, uint64_t *serial)
{
    if (hosting->concerned_serial <= *serial && *serial < hosting->groups->gone_serial) {
        *serial = hosting->groups->gone_serial;
    }
}

void host_skip_removals(struct hosting *hosting)
{
    skip_from(hosting, &hosting->gone_serial);
    skip_from(hosting, &hosting->leases_serial);
}

// A removal may end leases or delays in a group that has nothing else to do.
static void note_concerned(struct tree_node *node)
{
    struct hosting *hosting = container_of(node, struct hosting, by_name);
    host_skip_removals(hosting);
    hosting->concerned_serial = store_port_gone_serial(hosting->groups->service->port);
    struct group_counts counts = group_counts(hosting->group);
    if (hosting->holders.first || counts.waiting + counts.again > 0) {
        host_mark(hosting);
    }
}

static void note_hash(struct groups *groups, uint64_t hash)
{
    for (struct tree_node *node = tree_at_or_below(&groups->by_name, hash, UINT64_MAX);
         node && node->high == hash; node = node->previous) {
        note_concerned(node);
    }
}

// Every group also reads its retry copies, which are in a namespace of the system.
static void note_prefix(struct groups *groups, struct bytes prefix)
{
    bool is_system = namespace_is_system(prefix);
    for (struct tree_node *node = groups->by_name.first; node; node = node->next) {
        const struct hosting *hosting = container_of(node, struct hosting, by_name);
        struct bytes name;
        if (is_system ||
            (filter_only_name(hosting->filter, &name) && name.length >= prefix.length &&
             bytes_equal(bytes_of(name.data, prefix.length), prefix))) {
            note_concerned(node);
        }
    }
}

static void note_name(void *context, uint64_t hash, struct bytes prefix)
{
    if (hash != 0) {
        note_hash(context, hash);
    } else {
        note_prefix(context, prefix);
    }
}

void groups_take_removals(struct groups *groups)
{
    struct store_port *port = groups->service->port;
    uint64_t serial = store_port_gone_serial(port);
    if (serial == groups->gone_serial) {
        return;
    }
    if (serial - groups->gone_serial <= REMOVALS_PER_TURN * groups->by_name_count &&
        store_port_visit_removed_names(port, groups->gone_serial, note_name, groups)) {
        note_hash(groups, 0);
    } else {
        for (struct tree_node *node = groups->by_name.first; node; node = node->next) {
            note_concerned(node);
        }
    }
    groups->gone_serial = serial;
}
