// The part of a front end that outlives its connections, such as MQTT's delayed wills. A loop has
// at most one. It runs in the loop's turns, with sessions that have no connection.
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"
#include "proto/model/events/version_vector.h"

struct node;
struct service;
struct session;

struct resident {
    void (*take_alert)(struct resident *resident);
    unsigned alerts_count; // that it has taken

    void (*turn)(struct resident *resident);      // some of its sessions are ready
    void (*wind_down)(struct resident *resident); // the node will shut down in a moment
    void (*free)(struct resident *resident);      // closes its sessions; nothing is in the store
    void (*inherit)(struct resident *resident);   // `inherited` has grown
    bool has_stopped;
    // The events of retired actors whose work this node must finish. `free` deinitialises it.
    struct version_vector inherited;
    bool has_inherited_more;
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

// Makes each loop call its resident's `wind_down`, while the node still takes produces. Any thread.
void node_stop_residents(struct node *node);

// Makes each loop of the node call its resident's `take_alert`, once for several alerts.
void service_alert_residents(struct service *service);

// Gives the resident its turn if it has work, and asks for another if work is left.
void service_turn_resident(struct service *service);
