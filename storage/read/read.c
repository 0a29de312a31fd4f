// Begins and frees a read, whatever its kind.

#include "storage/read.h"

#include <string.h>

#include "proto/base/limits.h"
#include "storage/indexer/indexer.h"
#include "storage/read/steps.h"
#include "storage/read/waypoint.h"
#include "storage/store_state.h"

void read_init(struct read *read, enum read_kind kind)
{
    memset(read, 0, sizeof *read); // an initialiser need only zero the union's first member
    read->kind = kind;
    read->bytes_max = BLOCK_BYTES_MAX;
}

static void deinit_part(struct read *read)
{
    switch (read->kind) {
    case READ_NAMESPACES:
        buffer_deinit(&read->namespaces.after_name);
        buffer_deinit(&read->namespaces.last_name);
        buffer_deinit(&read->namespaces.rows);
        buffer_deinit(&read->namespaces.versions);
        buffer_deinit(&read->namespaces.flags);
        break;
    case READ_STRAND:
        version_vector_deinit(&read->strand.removals);
        break;
    case READ_CHUNK:
        version_vector_deinit(&read->chunk.removals);
        break;
    case READ_COUNTS:
        version_vector_deinit(&read->counts.events);
        break;
    case READ_TALLY:
        buffer_deinit(&read->tally.tallies);
        break;
    case READ_ERASED_COPIES:
        buffer_deinit(&read->erased_copies.ids);
        break;
    case READ_LOST_REMOVALS:
        buffer_deinit(&read->lost_removals.data);
        break;
    case READ_SHOWN:
        buffer_deinit(&read->shown.removed);
        break;
    case READ_CANONICAL:
    case READ_ARRIVAL:
    case READ_LATEST:
    case READ_EVENT:
    case READ_NEIGHBOR:
    case READ_LAST:
    case READ_START:
    case READ_ROWS:
    case READ_EXPIRED:
        break;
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
    version_vector_deinit(&read->gone.up_to);
    version_vector_deinit(&read->gone.certain);
    version_vector_deinit(&read->gone.sources);
    version_vector_deinit(&read->gone.awaited);
    gone_view_deinit(&read->view);
    buffer_deinit(&read->gone.names);
    block_unref(read->block);
    deinit_part(read);
    memset(read, 0, sizeof *read);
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
