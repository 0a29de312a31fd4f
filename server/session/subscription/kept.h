// Keeps a subscription to one stream between two requests of a client that polls, as Redis's XREAD
// does. The next request then needs no new subscription, and knows that the stream has not grown.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "proto/model/requests/request.h"

struct session;

enum { SUBSCRIPTION_KEPT_MS = 5000 };

// Whether the subscription is open, and has delivered all matching events that this loop has.
bool session_subscription_is_quiet(struct session *session, uint64_t id);

// Takes the place of a STOP. A quiet subscription is kept with the caller's note `newest` if the
// node has room, and any other is stopped. A kept subscription delivers no events, and the status
// does not count it. It ends at its first match, or after SUBSCRIPTION_KEPT_MS. Its last message
// may still come.
void session_keep_subscription(struct session *session, uint64_t id, struct event_number newest);

// Takes the place of a SUBSCRIBE to the new events of one name, if a subscription to that name is
// kept. Their requests may differ only in id and start. The subscription gets the request's id, and
// sends no SUBSCRIBED. Returns false if the caller must submit the request.
bool session_resume_subscription(struct session *session, const struct request *request,
                                 struct event_number *newest_out);

// Frees all kept subscriptions, without last messages.
void session_drop_kept_subscriptions(struct session *session);
