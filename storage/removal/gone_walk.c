// Walks the new removals in memory. One commit may trim many names that each have a reader, so a
// reader of one name follows only its own chain. That is complete only if every new serial is
// pending, because the chains lack settled removals and losses. Otherwise the whole list is walked
// only for a reader at most GONE_LINGERING_MAX serials behind, because the lingering trims may
// supply its settled serials.

#include <assert.h>

#include "storage/removal/gone.h"

// Merges the name's chain and that of the patterns by serial.
static int each_new_of_name(struct gone *gone, uint64_t after, struct bytes name,
                            removal_found *found, void *context)
{
    const struct pending_removal *exact = gone_chain(gone, name);
    const struct pending_removal *pattern = gone->patterns;
    int result = 0;
    while (result == 0 && (exact || pattern)) {
        const struct pending_removal **newest =
            !pattern || (exact && exact->serial > pattern->serial) ? &exact : &pattern;
        if ((*newest)->serial <= after) {
            break;
        }
        result = found(context, *newest);
        *newest = (*newest)->next;
    }
    return result;
}

int gone_each_new(struct gone *gone, uint64_t after, struct bytes name, removal_found *found,
                  void *context, bool *is_complete_out)
{
    assert(after <= gone->state.serial);
    uint64_t behind = gone->state.serial - after;
    bool are_all_pending = after >= gone->all_pending_after;
    if (name.length > 0 && (are_all_pending || behind > GONE_LINGERING_MAX)) {
        *is_complete_out = are_all_pending;
        return each_new_of_name(gone, after, name, found, context);
    }
    uint64_t count = 0;
    int result = 0;
    for (struct list_node *link = gone->pending.previous; result == 0 && link != &gone->pending;
         link = link->previous) {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (pending->serial <= after) {
            break;
        }
        count++;
        result = found(context, pending);
    }
    for (uint64_t serial = gone->state.serial;
         result == 0 && count < behind && behind <= GONE_LINGERING_MAX && serial > after;
         serial--) {
        const struct pending_removal *settled = gone->lingering[serial % GONE_LINGERING_MAX];
        if (settled && settled->serial == serial) {
            count++;
            result = found(context, settled);
        }
    }
    *is_complete_out = count == behind;
    return result;
}
