// Parks a read: closes its iterators, and keeps only what lets its next step go on.

#include "storage/read.h"
#include "storage/read/steps.h"
#include "storage/read/waypoint.h"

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
