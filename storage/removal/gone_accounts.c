// Compares cursors, and the removals that they account for, with the summary of all removals.

#include "proto/model/removal/removal_details.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

int store_port_account_all(struct store_port *port, struct accounted *accounted,
                           uint64_t *serial_out)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    *serial_out = gone->state.serial;
    accounted->losses = gone->state.losses;
    bool has_failed = version_vector_merge(&accounted->removals, &gone->state.ids) ||
                      version_vector_merge(&accounted->removals, &gone->state.needed);
    pthread_rwlock_unlock(&gone->lock);
    return has_failed ? ERR_MEMORY : 0;
}

int store_missing_removals(struct store *store, struct version_vector *missing)
{
    const struct gone_state *state = &store->gone->state;
    pthread_rwlock_rdlock(&store->gone->lock);
    int err = version_vector_merge(missing, &state->needed);
    for (uint32_t i = 0; !err && state->doubted.count > 0 && i < state->skipped_lasts.count; i++) {
        const struct version_entry *last = &state->skipped_lasts.entries[i];
        uint64_t removal = version_vector_get(&state->ids, last->actor);
        if (removal >= version_vector_get(&state->skipped_firsts, last->actor)) {
            err = version_vector_raise(missing, last->actor,
                                       removal < last->counter ? removal : last->counter);
        }
    }
    pthread_rwlock_unlock(&store->gone->lock);
    return err;
}

uint64_t store_port_accounted_serial(struct store_port *port, const struct accounted *accounted)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    uint64_t serial = gone_accounted_serial(gone, accounted);
    if (serial >= gone->state.unexplained_serial &&
        !version_vector_includes(&accounted->removals, &gone->state.needed)) {
        serial = gone->state.unexplained_serial - 1;
    }
    pthread_rwlock_unlock(&gone->lock);
    return serial;
}

uint32_t store_port_losses(struct store_port *port)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    uint32_t losses = gone->state.losses;
    pthread_rwlock_unlock(&gone->lock);
    return losses;
}

bool store_port_is_past_gone(struct store_port *port, const struct version_vector *cursor)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    bool is_past = version_vector_includes(cursor, &gone->state.bound);
    pthread_rwlock_unlock(&gone->lock);
    return is_past;
}

bool store_port_reaches_branch(struct store_port *port, const struct version_vector *removals)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    bool reaches = own_branches_reach(&gone->branches, removals);
    pthread_rwlock_unlock(&gone->lock);
    return reaches;
}

bool gone_may_lack_successors(const struct gone_state *state, const struct version_vector *held,
                              const struct version_vector *removals)
{
    for (uint32_t i = 0; i < removals->count; i++) {
        uint16_t actor = removals->entries[i].actor;
        if (version_vector_get(&state->unexplained, actor) > 0 &&
            version_vector_get(held, actor) < version_vector_get(&state->needed, actor)) {
            return true;
        }
    }
    return false;
}

bool store_port_may_lack_successors(struct store_port *port, const struct version_vector *removals)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    bool may_lack = gone_may_lack_successors(&gone->state, store_port_vector(port), removals);
    pthread_rwlock_unlock(&gone->lock);
    return may_lack;
}

uint64_t store_port_gone_before(struct store_port *port, uint64_t counter)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    struct accounted earlier = {.losses = gone->state.losses};
    int err = version_vector_merge_up_to(&earlier.removals, &gone->state.ids, counter - 1);
    uint64_t serial = err ? 0 : gone_accounted_serial(gone, &earlier);
    pthread_rwlock_unlock(&gone->lock);
    accounted_deinit(&earlier);
    return serial;
}

// Whether a needed removal lies after a seal, and is not in this log's own tail of that actor.
static bool is_behind_a_seal(const struct gone *gone, const struct sealed_tails *tails,
                             const struct version_vector *needed)
{
    for (uint32_t i = 0; i < needed->count; i++) {
        const struct version_entry *entry = &needed->entries[i];
        uint64_t after_seal = version_vector_get(&gone->seals, entry->actor);
        bool is_held = version_vector_get(&tails->firsts, entry->actor) != 0 &&
                       version_vector_get(&gone->state.ids, entry->actor) >= entry->counter;
        if (after_seal != 0 && entry->counter >= after_seal && !is_held) {
            return true;
        }
    }
    return false;
}

bool gone_misses_only_sealed(const struct gone *gone, const struct sealed_tails *tails,
                             const struct version_vector *needed)
{
    for (uint32_t i = 0; i < needed->count; i++) {
        const struct version_entry *entry = &needed->entries[i];
        if (version_vector_get(&gone->state.ids, entry->actor) < entry->counter &&
            version_vector_get(&gone->seals, entry->actor) == 0) {
            return false;
        }
    }
    return is_behind_a_seal(gone, tails, needed);
}

bool store_port_misses_only_sealed(struct store_port *port, const struct version_vector *removals)
{
    struct gone *gone = port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    bool is_only_sealed = gone_misses_only_sealed(gone, &port->tails, removals);
    pthread_rwlock_unlock(&gone->lock);
    return is_only_sealed;
}

bool gone_is_swept(struct gone *gone, uint64_t serial)
{
    pthread_rwlock_rdlock(&gone->lock);
    bool is_swept = list_is_empty(&gone->pending) && gone->state.needed.count == 0 &&
                    gone->state.serial == serial;
    pthread_rwlock_unlock(&gone->lock);
    return is_swept;
}

bool gone_are_sources_accounted(const struct accounted *accounted, struct bytes details)
{
    struct bytes entries = details_entries(details);
    struct detail detail;
    while (details_next(&entries, &detail)) {
        const struct event_id source = {.counter = detail.range.last, .actor = detail.range.actor};
        if (detail.kind == DETAIL_SOURCE && !version_vector_covers(&accounted->removals, source)) {
            return false;
        }
    }
    return true;
}

bool gone_is_original_accounted(const struct accounted *accounted, struct bytes details)
{
    struct detail detail;
    for (struct bytes entries = details_entries(details); details_next(&entries, &detail);) {
        if (detail.kind == DETAIL_ORIGINAL &&
            version_vector_get(&accounted->removals, detail.range.actor) >= detail.range.last) {
            return true;
        }
    }
    return false;
}
