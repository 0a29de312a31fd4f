// A rescue cannot compare two copies of the given-up strand inside an empty range, so it compares
// again before the range. A common chunk there says nothing about later events, but those up to it
// need not be stored again.

#include "replication/replica_state.h"

void rescuing_compared(struct replica *replica, struct link *link, enum likeness likeness,
                       uint64_t swept_first)
{
    const struct note_entry at = link->own_noted;
    bool is_open = replica->forking.rescue.phase == RESCUE_ADMITTING && !link->is_ended;
    uint64_t common = is_open ? strand_limit(replica, at.actor, LIMIT_GIVEN_UP) : COUNTER_MAX;
    link->given_up = likeness;
    if (likeness == LIKENESS_SAME && at.counter < link->given_up_end) {
        link->given_up = LIKENESS_UNKNOWN;
        if (at.counter > common) { // the limit exists, so this needs no memory
            (void)!strand_limit_set(replica, at.actor, LIMIT_GIVEN_UP, at.counter);
        }
    } else if (likeness == LIKENESS_UNKNOWN && swept_first > common + 1 &&
               swept_first <= at.counter && at.counter <= link->given_up_end) {
        link->given_up = LIKENESS_UNCOMPARED;
        link->own_noted = (struct note_entry){.actor = at.actor, .counter = swept_first - 1};
        link->own_looked_up = forking_look_up(replica, at.actor, swept_first - 1);
    }
}
