// A transaction ends at a safe point of the source, so the target shows all copies of a produce or
// none. Each point ends a step of the source's read, so the copier usually asks for few.
//
// Several produces may then lie between two points. That is too coarse if the copier must stop or
// cut between them: at an obstacle, a refused copy or the limits of a transaction, or on a line
// that keeps failing. It then reads these events again with all points, and returns to few later.

#include <assert.h>
#include <inttypes.h>

#include "client-cli/link/copier_state.h"

enum {
    SPARSE_EVENTS = 1024,
    DENSE_COPIES = 2 * LINK_BATCH_COPIES_MAX, // more than the batch that is read again
};

// A batch that counts as dense must stay so, or the copier would split a produce that fits.
uint64_t copier_safe_point_events(const struct copier *copier)
{
    bool has_dense_batch = copier->safety.are_dense && copier->batch.count > 0;
    return copier->safety.dense_copies > 0 || has_dense_batch ? 1 : SPARSE_EVENTS;
}

void copier_safety_note_subscribed(struct copier *copier)
{
    if (copier->batch.count == 0) { // kept copies have the points with which they were read
        copier->safety.are_dense = copier->safety.dense_copies > 0;
    }
}

bool copier_awaits_safe_point(const struct copier *copier)
{
    return copier->batch.open > 0;
}

void copier_on_safe_point(struct copier *copier)
{
    assert(copier->step == COPIER_COLLECT);
    link_batch_note_safe_point(&copier->batch);
}

bool copier_safety_want_dense(struct copier *copier)
{
    copier->safety.dense_copies = DENSE_COPIES;
    return !copier->safety.are_dense;
}

void copier_safety_note_stored(struct copier *copier)
{
    const struct link_batch *batch = &copier->batch;
    size_t *left = &copier->safety.dense_copies;
    *left -= batch->chosen < *left ? batch->chosen : *left;
    if (batch->cut != LINK_CUT_LIMIT) {
        return;
    }
    struct weir_id last = batch->copies[batch->first + batch->chosen - 1].original;
    copier_say(copier, COPIER_WARNING,
               "split a produce or transaction after event %" PRIu64 ".%u, because its copies "
               "exceed one transaction of the target. Readers there can see a part of it before "
               "the rest. To avoid that, produce fewer events at a time",
               last.counter, last.actor);
}

bool copier_safety_is_too_dense(const struct copier *copier)
{
    return copier->safety.are_dense && copier->safety.dense_copies == 0 && copier->batch.count == 0;
}
