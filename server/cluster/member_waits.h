// Requests that wait until this node and its linked members hold the same events, or a short time
// has passed: see session_await_members. First loop only.
#pragma once

#include "proto/base/list.h"
#include "proto/model/events/version_vector.h"
#include "server/session/timer.h"

struct call;
struct cluster;
struct replica;
struct service;

struct member_waits {
    struct service *service;
    const struct replica *replica;
    struct list_node waits; // the oldest first
    uint32_t count;
    struct timer timer;

    // The events of the last waits that have timed out.
    struct event_id overdue_there;
    struct version_vector overdue_here;
};

void member_waits_init(struct member_waits *waits, struct service *service,
                       const struct replica *replica);

// Answers all requests, and frees their memory.
void member_waits_shut_down(struct member_waits *waits);

// Takes over the call. member_waits_turn must follow in the same turn.
void member_waits_take_call(struct member_waits *waits, struct call *call);

// Answers the requests that are due. `seen` covers the events that the groups have taken. A wait
// for events that this node cannot store fails at once with WIRE_DISK_FULL. The answer to a
// pause names the members that may lack it.
void member_waits_turn(struct member_waits *waits, const struct cluster *cluster,
                       const struct version_vector *seen);
