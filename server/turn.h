// The turns of one loop: how its owner runs a service (server/session/service.h), with the cluster
// and the durable subscriptions of the first loop, and how it ends them.
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"
#include "proto/base/instant.h"

struct read;
struct service;
struct session;

// Call after env->wake asked for it, and at the end of every loop turn in which requests were
// submitted: takes completions, advances subscriptions, hands new appends to the commit.
void service_turn(struct service *service, struct instant now);

// Work for the store that a turn did not hand to the store's threads.
struct claim {
    struct service *service; // NULL: there is none
    struct read *read;       // a small read of rows; NULL: the commit of a single small append
};

// The same turn for a caller that can afford to wait for the disk. It must run the claim soon.
struct claim service_turn_or_claim(struct service *service, struct instant now, bool may_read);

// Does not change the service, so another thread may run that meanwhile.
void claim_run(const struct claim *claim);

// Whether requests were submitted since the last turn. A front end may submit while it sends.
bool service_has_new_requests(const struct service *service);

// Says that some connections could send more, but must wait for a later turn. A full socket does
// not count.
void service_note_unsent(struct service *service);

// Applies the node's current tokens and rights to all sessions. Every turn does this too, but a new
// session may receive requests before the next turn.
void service_adopt_access(struct service *service);

// Checks the session's derived token or login, if it has one, against the clock, now and from now
// on: when it expires, the session's subscriptions end. ERR_MEMORY.
int session_check_expiry(struct session *session) MUST_CHECK;

// When service_tick wants to be called next (heartbeats, `after` that times out).
struct instant service_deadline(const struct service *service);
void service_tick(struct service *service, struct instant now);

// The next session that has something to take, or whose saturation has ended, since it was last
// returned; its owner as given to session_open. NULL: none. Net asks at the end of a loop turn. One
// that has nothing but answers to acknowledgements waits for more, up to SESSION_PATIENCE_MS,
// unless the loop is idle: they go out with the next events then, in one system call.
void *service_take_ready(struct service *service, bool is_idle);

// Refuses new requests with SHUTTING_DOWN, finishes what was accepted, ends every subscription
// with END_SHUTDOWN. It is over when service_is_idle says so.
void service_shut_down(struct service *service);

void service_free(struct service *service); // after its sessions, with nothing in flight

// If token_limit_wants_place, denies the session for good, ends its tails as if its token was
// removed, and returns true. The front end then ends the connection.
bool session_yield_place(struct session *session);
