// The part of a front end that outlives its connections, such as MQTT's delayed wills. A loop has
// at most one. It runs in the loop's turns, with sessions that have no connection.
#pragma once

#include "proto/base/err.h"

struct service;
struct session;

struct resident {
    void (*turn)(struct resident *resident); // some of its sessions are ready
    void (*free)(struct resident *resident); // closes its sessions; nothing is in the store
};

// The service frees it in the end.
void service_set_resident(struct service *service, struct resident *resident);
struct resident *service_resident(const struct service *service); // NULL: none

// From now on, service_take_resident_ready returns this owner, and the session has no place.
void session_set_resident(struct session *session, void *owner);

// Opens such a session with the node's own rights. ERR_MEMORY.
int session_open_resident(struct service *service, void *owner,
                          struct session **session_out) MUST_CHECK;

// As service_take_ready, for those sessions.
void *service_take_resident_ready(struct service *service);

// Gives the resident its turn if it has work, and asks for another if work is left.
void service_turn_resident(struct service *service);
