// The names of the newest removals, for a loop that looks for the readers of those names.

#include "storage/removal/gone.h"
#include "storage/store_state.h"

bool store_port_visit_removed_names(struct store_port *port, uint64_t after,
                                    removed_name_visit *visit, void *context)
{
    struct gone *gone = port->store->gone;
    uint64_t next = store_port_gone_serial(port);
    pthread_rwlock_rdlock(&gone->lock);
    for (struct list_node *link = gone->pending.previous; link != &gone->pending && next > after;
         link = link->previous) {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (pending->serial > next) {
            continue;
        }
        if (pending->serial < next || !pending->removal.names.is_exact) {
            break;
        }
        visit(context, pending->removal.names.text);
        next--;
    }
    pthread_rwlock_unlock(&gone->lock);
    return next <= after;
}
