// The state of the router, shared by its files.
#pragma once

#include "server/numbered/router.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/service_state.h"

enum { GATE_SAMPLES_MAX = 32 };

// The causes of the requests up to a serial.
struct gate_sample {
    uint64_t serial;
    struct version_vector causes;
    bool is_renewed; // see find_unheld
};

struct router_gate {
    struct gate_sample samples[GATE_SAMPLES_MAX]; // a ring of those that have not passed
    uint32_t first;
    uint32_t count;
    uint64_t sampled_serial;
    uint64_t open_serial;         // a majority holds the causes of the requests up to here
    uint16_t unheld;              // the actor whose events the next request waits for, or 0
    uint64_t named_serial;        // `causes` has those of the requests up to here
    struct version_vector causes; // see router_causes
};

struct router {
    struct service *service;
    struct leader *leader;
    struct router_link *local;
    struct list_node links;
    struct timer timer;
    uint64_t requests_count; // in all four places

    uint64_t serial;           // of the last request
    uint64_t backdated_serial; // of the last one that may time out before the earlier ones
    struct router_gate gate;
    bool is_paused;

    struct list_node waiting;  // ordered by serial
    struct list_node put_back; // likewise; they join `waiting` before it is used
    struct instant verdict_at; // of the last verdict: waiting requests move up with each
    bool has_broken_pipeline;  // `waiting` may hold requests that must fail

    // The last term that has turned a request away. It gets no request for a moment.
    struct ballot refusing;
    struct instant refusing_until;
    struct reason refusal;

    struct list_node judged; // wait for their heads
    size_t judged_bytes;
    struct event_id held; // this node's head of the series that the first of them waits for
    struct instant held_at;
    struct instant answered_at; // a request last got its head

    struct list_node finished;
};

// --- router_gate.c -----------------------------------------------------------------------------

void router_gate_deinit(struct router_gate *gate);

// Gives the new requests their causes.
void router_gate_take_sample(struct router *router);

// Finds the requests whose causes a majority holds. With a leader, it adds those to router_causes.
// Without one, the node may be cut off, and cannot know what a majority holds.
void router_gate_open(struct router *router, const struct router_backlog *backlog, bool has_leader);

// Whether a backlog keeps the waiting request from the leader. With `may_refuse`, it fails the
// request if that has waited long enough. A node whose earlier requests fill the links must not.
bool router_gate_stops(struct router *router, struct numbered_request *request,
                       const struct router_backlog *backlog, bool may_refuse);

// --- router_request.c --------------------------------------------------------------------------

void router_finish_request(struct router *router, struct numbered_request *request);
void router_fail_request(struct router *router, struct numbered_request *request,
                         enum wire_error error, struct bytes text);

// Like router_fail_request; the text also says whether anything may have been stored.
void router_fail_because(struct router *router, struct numbered_request *request,
                         enum wire_error error, const char *cause);
void router_fail_waiting(struct router *router, enum wire_error error, const char *cause);

// Fails the request if an earlier one of its connection has failed, and returns whether it did.
bool router_fail_if_broken(struct router *router, struct numbered_request *request);

// Gives the finished requests back to their sessions.
void router_return_finished(struct router *router);

// Takes a handed request that was not stored, so that it waits for a leader again.
void router_put_back(struct router *router, struct numbered_request *request);

enum trims_wait {
    TRIMS_NO_WAIT,
    TRIMS_WAIT_FIRST, // the request stays the first of `judged`, and the others wait for it
    TRIMS_WAIT_LAST,  // it is a barrier, and has failed or become the last of `judged`
};

// Takes the first judged request, whose head this node holds. Raises the head if it is a barrier or
// a trim that must wait for later trims.
enum trims_wait router_await_trims(struct router *router, struct numbered_request *request,
                                   struct event_id held);

// Asks whether this node can store events. Returns as store_refusal.
int router_find_refusal(const struct router *router, struct reason *cause_out);

// A follower that cannot store would never hold the head, so it fails the waiting produces.
void router_refuse_if_full(struct router *router);

// The highest counter in this node's log, or of a skipped cause. It covers `after`, the parents and
// the connection's earlier plain produces, which the session's loop saw before it sent the request.
uint64_t router_highest_counter(const struct service *service);
