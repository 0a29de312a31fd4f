// The names of the newest removals, for a loop that looks for the readers of those names.

#include "storage/removal/gone.h"
#include "storage/store_state.h"

uint64_t store_port_hash_name(const struct store_port *port, struct bytes name)
{
    return gone_hash_name(port->store->gone, name);
}

bool store_port_visit_removed_names(struct store_port *port, uint64_t after,
                                    removed_name_visit *visit, void *context)
{
    struct gone *gone = port->store->gone;
    uint64_t next = store_port_gone_serial(port);
    pthread_rwlock_rdlock(&gone->lock);
    for (; next > after && gone->names[next % GONE_NAMES_MAX].serial == next; next--) {
        const struct removed_name *name = &gone->names[next % GONE_NAMES_MAX];
        visit(context, name->hash, bytes_of(name->prefix, name->prefix_length));
    }
    pthread_rwlock_unlock(&gone->lock);
    return next <= after;
}
