// Lets a client of the native protocol speak HTTP instead. The gateway turns its requests into HTTP
// requests, one at a time, and the answers into native replies, so the same checkers judge both.
//
// It knows PRODUCE, NUMBERED (also with parts), BARRIER, VERSION, SUBSCRIBE, TAKE and SETTLE.
#pragma once

#include "proto/model/reading/glob.h"
#include "tests/simulation/harness/world.h"

struct http_gateway;

// Returns NULL if this client speaks natively. In a run with HTTP, every second `index` gets a
// gateway. The endpoint must outlive it.
struct http_gateway *http_gateway_new(struct world *world, struct endpoint *endpoint,
                                      unsigned index);
void http_gateway_free(struct http_gateway *gateway); // accepts NULL

// Takes whole frames, or none, and writes as much as the connection has room for. A HELLO begins a
// new connection.
void http_gateway_send(struct http_gateway *gateway, struct bytes frames);

// Takes bytes from the node, and returns whole frames that are valid until the next call. Without a
// gateway it returns `bytes`.
struct bytes http_gateway_receive(struct http_gateway *gateway, struct bytes bytes);

// Returns the rule for dots of the last read that has started. A read from a cursor keeps the rule
// of its request, and for any other the node chooses. Without a gateway it returns `asked`.
enum dot_rule http_gateway_dots(const struct http_gateway *gateway, enum dot_rule asked);

// Returns how long an event of the last http_gateway_receive has waited in the gateway for the end
// of its JSON document. Returns 0 for any other event, and without a gateway.
int64_t http_gateway_waited_ns(const struct http_gateway *gateway, struct event_id id);
