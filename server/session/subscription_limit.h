// Bounds the subscriptions and attached consumers of a node's clients by its memory. Those of the
// node's own sessions neither count nor are refused.
#pragma once

#include <stdbool.h>

struct request;
struct session;

// If the node has no room for another subscription, refuses the open request and returns true.
// Loops that ask at the same moment may each exceed the limit by one.
bool subscription_limit_refuses(struct session *session, const struct request *request);

// Whether the node can afford to keep an idle subscription (subscription/kept.h).
bool subscription_limit_allows_keeping(const struct session *session);

void subscription_limit_add(const struct session *session);
void subscription_limit_remove(const struct session *session);
