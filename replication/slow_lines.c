// Whether a backlog is coming over a slow line, here or at another member. Waits for events are
// longer then.

#include "replication/replica_state.h"

bool replica_fetches_slowly(const struct replica *replica)
{
    return replica->sources.bulk_count > 0;
}

// A member without a link to this node cannot say so itself.
bool replica_sees_slow_line(const struct replica *replica)
{
    const uint32_t flags =
        NOTE_FETCHES_SLOWLY | (replica->fitness.indirect.count > 0 ? NOTE_FEEDS_SLOW_LINE : 0);
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (replica->links[i].note_flags & flags) {
            return true;
        }
    }
    return replica_fetches_slowly(replica);
}
