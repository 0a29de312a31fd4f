// The published state lists every seal, also those after which the log has nothing, because a chunk
// may still be on its way to the commit. Without a tail, a port has no second vector.

#include "storage/sealed_tails.h"

#include <assert.h>

#include "storage/store_state.h"

int store_hide_tail(struct store *store, uint16_t actor, uint64_t seal)
{
    assert(seal <= COUNTER_MAX);
    uint64_t first = seal < COUNTER_MAX ? seal + 1 : 0;
    int err = 0;
    pthread_mutex_lock(&store->published.lock);
    if (version_vector_get(&store->published.after_seals, actor) != first) {
        err = version_vector_set(&store->published.after_seals, actor, first);
        store->published.seals_version++;
        store_wake_ports(store);
    }
    pthread_mutex_unlock(&store->published.lock);
    return err;
}

void sealed_tails_deinit(struct sealed_tails *tails)
{
    version_vector_deinit(&tails->firsts);
    version_vector_deinit(&tails->served);
}

void sealed_tails_cut(const struct sealed_tails *tails, struct version_vector *vector)
{
    for (uint32_t i = 0; i < tails->firsts.count; i++) {
        const struct version_entry *first = &tails->firsts.entries[i];
        if (version_vector_get(vector, first->actor) >= first->counter) {
            int err = version_vector_set(vector, first->actor, first->counter - 1);
            assert(err == 0); // the entry exists, so nothing is allocated
        }
    }
}

int sealed_tails_find_locked(const struct store *store, struct sealed_tails *tails)
{
    assert(tails->firsts.count == 0);
    const struct version_vector *held = &store->published.vector;
    const struct version_vector *shown = &store->published.causal.shown;
    for (uint32_t i = 0; i < store->published.after_seals.count; i++) {
        const struct version_entry *first = &store->published.after_seals.entries[i];
        uint64_t last = version_vector_get(held, first->actor);
        if (last < first->counter) {
            continue;
        }
        tails->counters += last + version_vector_get(shown, first->actor);
        if (version_vector_set(&tails->firsts, first->actor, first->counter)) {
            return ERR_MEMORY;
        }
    }
    if (tails->firsts.count > 0 && version_vector_copy(&tails->served, shown)) {
        return ERR_MEMORY;
    }
    sealed_tails_cut(tails, &tails->served);
    return 0;
}

int sealed_tails_find(struct store *store, struct sealed_tails *tails)
{
    if (atomic_load(&store->published.seals_version) == 0) {
        return 0;
    }
    pthread_mutex_lock(&store->published.lock);
    int err = sealed_tails_find_locked(store, tails);
    pthread_mutex_unlock(&store->published.lock);
    return err;
}

const struct version_vector *store_port_served(const struct store_port *port)
{
    return port->tails.firsts.count > 0 ? &port->tails.served : &port->causal.shown;
}

uint64_t store_port_tails_version(const struct store_port *port)
{
    return port->tails_version;
}

void store_port_cut_tails(const struct store_port *port, struct version_vector *vector)
{
    sealed_tails_cut(&port->tails, vector);
}
