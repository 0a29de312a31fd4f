// The seals of retired actors, and the answers about removals that depend on them.

#include <assert.h>

#include "storage/removal/gone.h"
#include "storage/store_state.h"

int store_note_seal(struct store *store, uint16_t actor, uint64_t seal)
{
    assert(seal <= COUNTER_MAX);
    struct gone *gone = store->gone;
    pthread_rwlock_wrlock(&gone->lock);
    int err = version_vector_set(&gone->seals, actor, seal + (seal < COUNTER_MAX));
    pthread_rwlock_unlock(&gone->lock);
    return err;
}

void store_set_seals_spreading(struct store *store, bool are_spreading)
{
    atomic_store(&store->gone->are_seals_spreading, are_spreading);
}

void store_port_cut_at_seals(struct store_port *port, struct version_vector *vector)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    for (uint32_t i = 0; i < gone->seals.count; i++) {
        const struct version_entry *after_seal = &gone->seals.entries[i];
        if (version_vector_get(vector, after_seal->actor) >= after_seal->counter) {
            int err = version_vector_set(vector, after_seal->actor, after_seal->counter - 1);
            assert(err == 0); // the entry exists
        }
    }
    pthread_rwlock_unlock(&gone->lock);
}

uint32_t gone_seals_count(struct gone *gone)
{
    pthread_rwlock_rdlock(&gone->lock);
    uint32_t count = gone->seals.count;
    pthread_rwlock_unlock(&gone->lock);
    return count;
}

int gone_copy_seals(struct gone *gone, struct version_vector *seals, bool *lacks_removals_out)
{
    pthread_rwlock_rdlock(&gone->lock);
    int err = version_vector_copy(seals, &gone->seals);
    *lacks_removals_out = gone->state.needed.count > 0 || gone->state.postponed.count > 0;
    pthread_rwlock_unlock(&gone->lock);
    return err;
}

bool gone_is_after_seal(struct gone *gone, struct version_entry removal)
{
    pthread_rwlock_rdlock(&gone->lock);
    uint64_t after_seal = version_vector_get(&gone->seals, removal.actor);
    pthread_rwlock_unlock(&gone->lock);
    return after_seal != 0 && removal.counter >= after_seal;
}

// A log cuts off the removals after a seal once it has stored them again under new ids. A receiver
// would wait for the old ids forever.
static int drop_cut_removals(const struct gone *gone, const struct version_vector *held,
                             struct version_vector *removals)
{
    for (uint32_t i = 0; i < gone->seals.count; i++) {
        uint16_t actor = gone->seals.entries[i].actor;
        uint64_t seal = gone->seals.entries[i].counter - 1;
        if (version_vector_get(removals, actor) > seal && version_vector_get(held, actor) <= seal &&
            version_vector_set(removals, actor, seal)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int gone_list_causes(struct gone *gone, const struct version_vector *held,
                     struct version_vector *removals)
{
    pthread_rwlock_rdlock(&gone->lock);
    bool has_failed = version_vector_copy(removals, &gone->state.ids) ||
                      drop_cut_removals(gone, held, removals) ||
                      version_vector_merge(removals, &gone->state.needed);
    pthread_rwlock_unlock(&gone->lock);
    return has_failed ? ERR_MEMORY : 0;
}

bool store_read_is_stale(const struct store_port *port, const struct read *read, uint64_t above)
{
    assert(read->kind == READ_STRAND || read->kind == READ_CHUNK);
    struct gone *gone = port->store->gone;
    if (port->gone_serial <= read->view.hides_by) {
        return false;
    }
    pthread_rwlock_rdlock(&gone->lock);
    uint16_t actor = read->kind == READ_STRAND ? read->strand.position.actor : read->chunk.id.actor;
    uint64_t after_seal = version_vector_get(&gone->seals, actor);
    // The bound leaves out the removals of events after a seal.
    bool passes_seal = after_seal != 0 && version_vector_get(&read->upper, actor) >= after_seal;
    bool is_reached = version_vector_get(&gone->state.bound, actor) > above ||
                      (passes_seal && gone->behind_seals_serial > read->view.hides_by);
    pthread_rwlock_unlock(&gone->lock);
    return is_reached;
}
