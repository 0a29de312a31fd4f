// Whether a cluster has reached the position from which a link, an archive or a backup continues.
//
// A position can come from a clone of the cluster, or from before a wipe. If an actor has yet to
// issue the ids that the position covers, its next events would be skipped.
#pragma once

#include "client/weir.h"
#include "proto/base/err.h"
#include "proto/model/events/version_vector.h"

enum position_verdict {
    POSITION_REACHED,   // go on. Also if the actor is retired, or its ids have jumped past it
    POSITION_NODE_LAGS, // this node cannot tell: ask again later, or ask another node
    POSITION_AHEAD,     // of the actor's own node: stop until a reset, and advance no bookmark
};

struct position_finding {
    enum position_verdict verdict;
    uint16_t actor;      // whose entry is not reached; 0 with POSITION_REACHED
    bool is_linked;      // the node lags although the actor's own node is connected to it
    struct reason cause; // a clause for people, without a remedy. For a lag it does not vary
};

// Asks the connected node about a cursor, which may have accounted removals. Call it after each
// connection, before the bookmark moves. It needs no right, and takes no notice from the client.
// Unless the position is reached, it waits a second for the events. While the actor is linked, it
// waits up to 25 s, and the position is then ahead. If the node refuses the question, the position
// counts as reached. Returns 0, WEIR_WOKEN, or an error of libweir with a reason; ERR_INVALID: not
// a cursor.
int position_check(struct weir *weir, const char *cursor, struct position_finding *finding_out,
                   struct reason *reason) MUST_CHECK;

// The same, but it waits only a second, and leaves a linked lag to the caller.
int position_check_briefly(struct weir *weir, const char *cursor,
                           struct position_finding *finding_out, struct reason *reason) MUST_CHECK;

// The answer of a node to position_check.
struct position_witness {
    const struct version_vector *held;
    const struct weir_member *members;
    size_t members_count;
    bool may_produce; // so the node knows how far its own ids have gone
};

// The decision of position_check, without I/O.
struct position_finding position_judge(const struct version_vector *position,
                                       const struct position_witness *witness);

// Parses the cursor of a result: the events that the node held. The caller deinitialises `held`.
int position_read_held(const struct weir_result *result, struct version_vector *held) MUST_CHECK;

// Sends a request whose answer waits until the node has reached the position.
int position_send_wait(struct weir *weir, const struct version_vector *position,
                       uint32_t timeout_ms, bool never_moves, uint64_t *ticket_out) MUST_CHECK;
