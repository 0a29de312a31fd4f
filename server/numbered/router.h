// The router takes this node's numbered produces and barriers to the leader, here or over a link,
// and returns each to its session once this node's log holds the head that the leader has named.
// It also passes the requests of other members to this node's leader service. First loop only.
#pragma once

#include "proto/model/cluster/peer_message.h"
#include "proto/model/events/version_vector.h"
#include "replication/series_status.h"

struct backlog_watch;
struct leader;
struct router;
struct service;

// The router's state for one link to another node.
struct router_link;

// A request fails after this time without progress. While its leader is still known to lead, it
// gets ROUTER_MS_PER_MIB more for the events that are under way, and ROUTER_SLOW_VOTERS_MS more if
// the votes depend on a slow disk: an answer takes up to six syncs in a row under load.
enum { ROUTER_TIMEOUT_MS = 2500, ROUTER_MS_PER_MIB = 1000, ROUTER_SLOW_VOTERS_MS = 15000 };
// A leader that gets a request late has at least this time to answer.
enum { ROUTER_GRACE_MS = 300 };
// After a term has turned a request away, it gets no other for this time. A new term gets it at
// once.
enum { ROUTER_PAUSE_MS = 100 };

// This node's backlogs. A zero-initialised struct lets every request pass.
struct router_backlog {
    const struct backlog_watch *watch;
    bool lacks_relayed;    // it has skipped a relayed event that is still on its way
    bool is_fetching;      // it may lack too many events to answer in time
    bool is_fetching_long; // so waiting is useless
};

// The series as of this turn.
struct router_view {
    const struct series_status *series;
    struct router_link *link;     // FOLLOWING: the link to the leader; NULL if it has ended
    const struct reason *why_not; // the reason if there is no leader
    struct router_backlog backlog;
};

// ERR_MEMORY.
int router_new(struct service *service, struct leader *leader,
               struct router **router_out) MUST_CHECK;
// Every link must be closed, and no request may be under way. NULL is fine.
void router_free(struct router *router);

// Takes the new requests of all loops. Returns whether any request waits for a leader.
bool router_collect(struct router *router);

// Whether this node has no request under way, and no result to take from its own leader service.
bool router_is_idle(const struct router *router);

// This node is about to stop: from now on, no request is handed to a leader.
void router_pause(struct router *router);

// Whether a request of this node, or one that another node has sent here, waits for its outcome.
bool router_has_open_requests(const struct router *router);

// Before leader_turn: hands the waiting requests to the leader.
void router_hand_over(struct router *router, const struct router_view *view);

// Instead of that, while no series is open. A series begins with an event of the member that admits
// it, so a member with a backlog refuses its requests, and leaves the admission to the others.
bool router_wants_series(struct router *router, const struct router_backlog *backlog);

// Returns the causes of the requests that have passed the gate, except those in a series.
const struct version_vector *router_causes(const struct router *router);

// After leader_turn: takes results, applies the timeouts, and returns finished requests.
void router_finish(struct router *router, const struct router_view *view);

// After leader_shut_down, and in every later turn: returns all requests at once.
void router_shut_down(struct router *router);

// --- Links -------------------------------------------------------------------------------------

struct router_link *router_link_new(struct router *router, uint64_t id); // NULL: no memory

// The link has ended. Its requests fail in the next turn, or wait for a leader again. NULL is fine.
void router_link_close(struct router_link *link);

// Takes a NUMBERED or a JUDGED. After an error the link must end: ERR_INVALID with a reason, or
// ERR_MEMORY. `refusal` is NULL, or a static text that says why a request is not taken.
int router_link_receive(struct router_link *link, const struct peer_message *message,
                        const char *refusal, struct reason *reason) MUST_CHECK;

bool router_link_has_message(const struct router_link *link);

// Takes the next message; its views are valid until the next call. Returns false if none waits.
bool router_link_take_message(struct router_link *link, struct peer_message *message_out);
