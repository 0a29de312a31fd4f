// A numbered produce or a barrier on its way from a session's loop to the router in the first loop,
// and back. Requests travel in lists, so that a turn takes the mailbox's lock once for all of them.
#pragma once

#include <stdatomic.h>
#include <stdlib.h>

#include "proto/base/instant.h"
#include "proto/base/slab.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/series_event.h"
#include "proto/model/numbered/step.h"
#include "server/session/produce/produce_queue.h"

struct node;
struct service;

// The router's state for the numbered produces of one connection. Only the first loop uses it, and
// only while it has such a request.
struct numbered_pipeline {
    uint32_t handed_count; // handed to a leader, and not yet returned to the session
    struct ballot ballot;  // all of those name this ballot
    uint64_t link;         // and went over this link
    bool is_broken;        // a request has failed, so no later one may be judged
    bool is_given_up;      // a verdict was answered as unknown, so the later verdicts are too
};

struct numbered_request {
    struct queued_produce queued; // a barrier is never queued, and uses only link, session and id
    atomic_uint references;       // the leader may still read a request that has timed out
    bool is_barrier;
    bool is_audited;                    // see request_numbered
    bool fails_alone;                   // see session_set_failing_alone
    struct numbered_pipeline *pipeline; // NULL: it is independent of other requests

    // The views point into `data`.
    struct bytes name;
    struct bytes events;
    uint32_t events_count;
    struct produce_conditions conditions;
    struct bytes steps;
    uint32_t steps_count;

    // Results.
    enum wire_error error; // 0: the verdict holds
    char *text;            // of the error, owned; NULL if memory was short
    struct produce_verdict verdict;
    uint8_t *results; // of the steps; it points into `data`

    // The router's.
    bool is_handed;
    enum { GATE_NOT_MET, GATE_WAITING, GATE_PASSED } gate; // see router_gate.c
    struct instant gated_at;
    uint64_t serial;
    struct instant waiting_since;
    struct ballot ballot;
    uint64_t clock;
    struct event_id head;
    uint64_t trims_lag; // by how much the head was last raised; 0 if it never was

    uint8_t data[];
};

static inline struct numbered_request *numbered_request_of(struct list_node *link)
{
    return container_of(link, struct numbered_request, queued.link);
}

static inline size_t numbered_results_length(const struct numbered_request *request)
{
    return (size_t)request->steps_count * STEP_RESULT_LENGTH;
}

static inline struct numbered_request *numbered_request_ref(struct numbered_request *request)
{
    atomic_fetch_add_explicit(&request->references, 1, memory_order_relaxed);
    return request;
}

// Any thread. NULL is fine.
static inline void numbered_request_unref(struct numbered_request *request)
{
    if (request && atomic_fetch_sub_explicit(&request->references, 1, memory_order_acq_rel) == 1) {
        free(request->text);
        slab_free(request);
    }
}

// Whether a produce that ended like this stops the later ones of its connection. WIRE_REFUSED and
// WIRE_EXISTS are verdicts, like a conflict.
static inline bool numbered_error_breaks(enum wire_error error)
{
    return error != 0 && error != WIRE_REFUSED && error != WIRE_EXISTS;
}

// Whether a failure of this request and of its neighbours stops the later ones of the connection.
static inline bool numbered_request_stops_others(const struct numbered_request *request)
{
    return request->pipeline && !request->fails_alone;
}

#define TEXT_PIPELINE_BROKEN                                                                       \
    "nothing was stored: an earlier produce on this connection has failed; connect again, and "    \
    "send the unanswered produces again, in order"

// --- mailbox.c ---------------------------------------------------------------------------------

// Moves the requests to the first loop. False: it takes no more, and the list is unchanged.
bool mailbox_send_numbered(struct node *node, struct list_node *requests) MUST_CHECK;

// The first loop: appends the requests that came before mailbox_latch to the list.
void mailbox_take_numbered(struct node *node, struct list_node *requests_out);

// The first loop: moves finished requests to the loops of their sessions.
void mailbox_return_numbered(struct node *node, struct list_node *requests);

// Appends the requests that were returned to this loop to the list.
void mailbox_take_returned(struct service *service, struct list_node *requests_out);
