// Whether a node can serve clients now: what /readyz reports, and what a new node refuses.
#pragma once

#include <stdbool.h>

#include "proto/model/requests/reply.h"

struct denial;
struct reason;
struct request;
struct service;
struct session;

#define TEXT_NODE_RETIRED "this node is retired, and gets no new events: use another node"

// Whether the node has caught up with its cluster, and this loop has noticed. For any thread.
bool readiness_has_caught_up(const struct service *service);

// Why this node cannot answer the request, because it has not caught up with its cluster or is
// retired; NULL: it can.
const struct denial *readiness_refuses(const struct session *session,
                                       const struct request *request);

// Whether the node serves reads, and whether it also accepts events (or was started read-only). If
// not, `why_out` has the reason, without addresses or paths: anybody may see it.
bool readiness_to_read(const struct service *service, struct reason *why_out);
bool readiness_to_produce(const struct service *service, struct reason *why_out);
// As readiness_to_produce, but a full node only has to serve reads. All disks of a cluster fill
// together, and its workers must still reach it to free space.
bool readiness_allowing_full(const struct service *service, struct reason *why_out);

// Whether the node is cut off. Readers with several addresses compare the nodes by this.
struct reach readiness_reach(const struct service *service);

// A node stops in two steps. From the signal on it is stopping: it is not ready, but still serves.
// Then it shuts down, and refuses new requests.
bool readiness_is_stopping(const struct service *service);
bool readiness_is_shutting_down(const struct service *service);

// Counts the requests under way (`change` is 1 or -1), for which the first step waits.
void readiness_count_request(struct service *service, int change);
