// Begins, parks and frees a read, whatever its kind.

#include "proto/base/limits.h"
#include "storage/indexer/indexer.h"
#include "storage/read/steps.h"
#include "storage/read/waypoint.h"
#include "storage/store_state.h"

void read_init(struct read *read, enum read_kind kind)
{
    *read = (struct read){.kind = kind, .bytes_max = BLOCK_BYTES_MAX};
}

void read_park(struct read *read)
{
    struct read_state *state = read->state;
    if (state != NULL) {
        read->state = NULL;
        state->free(state);
    }
    if (read->done) {
        waypoint_free(read->waypoint);
        read->waypoint = NULL;
    }
}

void read_deinit(struct read *read)
{
    read_park(read);
    waypoint_free(read->waypoint);
    filter_unref(read->filter);
    version_vector_deinit(&read->lower);
    version_vector_deinit(&read->upper);
    version_vector_deinit(&read->vector);
    version_vector_deinit(&read->removals);
    version_vector_deinit(&read->gone.up_to);
    version_vector_deinit(&read->gone.certain);
    version_vector_deinit(&read->gone.sources);
    version_vector_deinit(&read->gone.awaited);
    gone_view_deinit(&read->view);
    buffer_deinit(&read->gone.names);
    buffer_deinit(&read->after_name);
    buffer_deinit(&read->last_name);
    buffer_deinit(&read->names);
    buffer_deinit(&read->versions);
    buffer_deinit(&read->flags);
    block_unref(read->block);
    *read = (struct read){0};
}

int read_fail_without_index(const struct store *store, struct read *read)
{
    if (indexer_lacks_room(store)) {
        return reason_set(&read->reason, ERR_BUSY,
                          "the disk is full, so the index of namespaces cannot catch up: free some "
                          "space, or use another node");
    }
    return reason_set(&read->reason, ERR_IO,
                      "cannot write the index of namespaces (see the server's log). Once the "
                      "cause is gone, the index is rebuilt automatically");
}
