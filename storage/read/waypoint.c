// A read's lower bound does not say how far the read has come: it rises only for actors whose
// chunks were loaded, and the index skips most chunks.

#include "storage/read/waypoint.h"

#include <assert.h>
#include <stdlib.h>

int waypoint_prepare(struct read *read)
{
    assert(read->filter != NULL);
    struct waypoint *old = read->waypoint;
    if (old && old->filter == read->filter && version_vector_equal(&old->upper, &read->upper)) {
        return 0;
    }
    struct waypoint *waypoint = calloc(1, sizeof *waypoint);
    if (!waypoint || version_vector_copy(&waypoint->upper, &read->upper)) {
        waypoint_free(waypoint);
        return ERR_MEMORY;
    }
    waypoint->filter = filter_ref(read->filter);
    waypoint_free(old);
    read->waypoint = waypoint;
    return 0;
}

void waypoint_free(struct waypoint *waypoint)
{
    if (!waypoint) {
        return;
    }
    filter_unref(waypoint->filter);
    version_vector_deinit(&waypoint->upper);
    version_vector_deinit(&waypoint->lower);
    index_selection_deinit(&waypoint->selection);
    free(waypoint);
}

int waypoint_move(struct waypoint *waypoint, const struct version_vector *lower, uint64_t reached)
{
    int err = version_vector_copy(&waypoint->lower, lower);
    waypoint->reached = err ? 0 : reached;
    return err;
}

uint64_t waypoint_reached(const struct waypoint *waypoint, const struct version_vector *lower)
{
    return version_vector_includes(lower, &waypoint->lower) ? waypoint->reached : 0;
}
