// Bounds the subscriptions and attached consumers of a node's clients by its memory. Those of the
// node's own sessions neither count nor are refused.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct session;

// If the node has no room for another subscription, answers the open request with BUSY and returns
// true. Loops that ask at the same moment may each exceed the limit by one.
bool subscription_limit_refuses(struct session *session, uint64_t id);

void subscription_limit_add(const struct session *session);
void subscription_limit_remove(const struct session *session);
