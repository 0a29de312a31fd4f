// Lets a client read its last write, although it has made that at another node.
#pragma once

#include "proto/model/requests/request.h"
#include "server/session/waiter.h"

// A session's state.
struct own_write {
    struct event_id awaited; // none: its reads need not wait
    struct event_id missed;  // the last event for which it has waited in vain
    struct waiter waiter;
};

// The session's next read comes after this event. A foreign or invented id does no harm.
void own_write_set(struct session *session, const struct last_id *last_id);

// Whether a read must still wait, which it does for a bounded time. Then the session is saturated.
bool own_write_is_awaited(struct session *session);
