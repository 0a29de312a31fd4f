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

// The lowest bit of the hash is always set for an exact name.
void original_names_add(struct original_names *names, uint64_t hash)
{
    names->bits[hash / 16 % sizeof names->bits] |= (uint8_t)(1 << (hash / 2 % 8));
}

static bool has_hash(const struct original_names *names, uint64_t hash)
{
    return names->bits[hash / 16 % sizeof names->bits] & (1 << (hash / 2 % 8));
}

bool store_port_may_have_erased(struct store_port *port, const struct original_names *names,
                                uint64_t serial)
{
    struct gone *gone = port->store->gone;
    bool is_possible = false;
    pthread_rwlock_rdlock(&gone->lock);
    for (uint64_t left = gone->erasures_count; left > 0 && !is_possible; left--) {
        const struct erased_name *name = &gone->erasures[(left - 1) % GONE_ERASURES_MAX];
        bool is_overwritten = gone->erasures_count - left >= GONE_ERASURES_MAX;
        if (!is_overwritten && name->serial <= serial) {
            break;
        }
        is_possible = is_overwritten || !names || has_hash(names, name->hash);
    }
    pthread_rwlock_unlock(&gone->lock);
    return is_possible;
}
