// A transaction may be larger than the line carries between two cuts. So a failure keeps the work
// that has crossed the line, for as long as the target has the position on which it is based.
//
// From a remote source, the copier keeps its copies, and subscribes after the last event. To a
// remote target, it sends the very same transaction again, and the node there has kept its pieces.
// Neither is stored or visible before it is whole, so a restart of either side costs only time.

#include <assert.h>

#include "client-cli/common/views.h"
#include "client-cli/link/copier_state.h"

enum {
    IDLE_TRIES_MAX = 20,   // the work itself may be the cause of the failures
    TTL_STALE_MS = 600000, // the copy of a time to live ends later by the time that it has waited
};

void copier_carry_forget(struct copier *copier)
{
    link_batch_clear(&copier->batch);
    copier->skipped = copier->missed = 0;
    copier->obstacle = (struct copier_obstacle){0};
    copier->carry.is_kept = false;
}

void copier_carry_over(struct copier *copier, struct instant at)
{
    if (!copier->carry.is_kept) {
        copier_carry_forget(copier);
    }
    copier->carry.has_advanced = false;
    copier->subscribed_at = INSTANT_NEVER;
    copier->step = COPIER_CONNECT;
    copier->until = at;
}

void copier_start_over(struct copier *copier, struct instant at)
{
    copier->carry.is_kept = false;
    copier_carry_over(copier, at);
}

const char *copier_read_cursor(const struct copier *copier)
{
    return copier->batch.count > 0 && copier->batch_end ? copier->batch_end : copier->next.cursor;
}

void copier_on_pieces_kept(struct copier *copier)
{
    assert(copier->step == COPIER_SEND && copier->key[0]);
    copier->carry.is_kept = copier->carry.has_advanced = true;
}

bool copier_carry_note_failure(struct copier *copier, struct instant now)
{
    struct copier_carry *carry = &copier->carry;
    if (carry->is_kept && carry->has_advanced) {
        carry->idle_tries = 0;
        carry->since = now;
        return true;
    }

    if (copier->step != COPIER_CONNECT && ++carry->idle_tries > IDLE_TRIES_MAX) {
        carry->is_kept = false;
    }
    return false;
}

static bool has_stale_copy(const struct copier *copier, struct instant now)
{
    const struct link_batch *batch = &copier->batch;
    bool is_stale =
        instant_reached(instant_add(copier->carry.since, duration_ms(TTL_STALE_MS)), now);
    for (size_t i = 0; is_stale && i < batch->count; i++) {
        if (batch->copies[batch->first + i].draft.ttl_ms > 0) {
            return true;
        }
    }
    return false;
}

// A copy of a data directory may have another position at the same version.
static bool is_stored_position(const struct copier *copier, const struct weir_event *event)
{
    struct link_position found = {0};
    struct reason ignored;
    bool is_same = link_position_parse(bytes_from(event->data), &found, &ignored) == 0 &&
                   copier->stored.cursor && strcmp(found.cursor, copier->stored.cursor) == 0;
    link_position_deinit(&found);
    return is_same;
}

bool copier_carry_fits(struct copier *copier, uint64_t version, const struct weir_event *newest,
                       struct instant now)
{
    if (copier->carry.is_kept && newest && version == copier->version &&
        is_stored_position(copier, newest) && !has_stale_copy(copier, now)) {
        return true;
    }
    copier_carry_forget(copier);
    return false;
}
