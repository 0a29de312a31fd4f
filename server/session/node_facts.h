// What a front end with sessions of its own needs to know of its node and its loop.
#pragma once

#include "proto/model/events/event_id.h"
#include "server/session/metrics.h"
#include "server/session/node_env.h"
#include "server/session/timer.h"

struct access_token;

uint16_t service_actor(const struct service *service);
uint32_t service_format(const struct service *service);
uint64_t service_seed(const struct service *service); // for keyed hashes
uint64_t service_data_bytes_max(const struct service *service);
size_t service_reader_bytes_max(const struct service *service); // this loop's share
bool service_is_full(const struct service *service);            // its disk takes no produces
bool service_is_read_only(const struct service *service);
uint64_t service_free_bytes(const struct service *service); // this loop's share of the disk's
bool service_has_mqtt(const struct service *service);       // see store_has_mqtt

// Whether the node may produce, and no longer waits for the members to answer after its start.
bool service_has_heard_members(const struct service *service);

// The events that clients can read now. It is valid until the next turn.
const struct version_vector *service_served(const struct service *service);

// The highest counter that this node has issued or stored. It follows time during a partition.
uint64_t service_clock(const struct service *service);

// This loop serves all events up to this counter, and no further one can come.
uint64_t service_frontier(const struct service *service);

// Whether the node knows which tokens are valid.
bool service_knows_tokens(const struct service *service);

// Changes whenever the rights of a session may have changed.
unsigned service_access_version(const struct service *service);

// Returns the valid token with this hash, or NULL. It lives until the service adopts another
// access.
const struct access_token *service_find_token(const struct service *service, const uint8_t *hash);

const struct node_env *service_env(const struct service *service);
struct timers *service_timers(struct service *service);
struct loop_metrics *service_metrics(struct service *service);

struct service *session_service(const struct session *session);

// Makes the session ready, although it may have no item.
void session_wake(struct session *session);
