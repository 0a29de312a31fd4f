// Removing events, and policies that remove them.
//
// These requests need an administrator, as weir_access does, and a cluster of format 2: otherwise
// the result is WEIR_ERR_DENIED or WEIR_ERR_UNSUPPORTED. Lists and dry runs only read. The other
// requests are never repeated: their result is WEIR_ERR_CLOSED if the connection was lost before
// they were sent, and WEIR_ERR_UNKNOWN if it was lost before the answer.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "request.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// Set either `id` or `name`.
struct weir_removal {
    size_t size;
    struct weir_id id;        // one event
    const char *name;         // the events of exactly this namespace
    struct weir_id before_id; // with `name`: only events with a lower id; zeros: no bound
    uint64_t before_time_ms;  // with `name`: only events before this time; UTC; 0: no bound
    bool is_now;              // the result waits until the bytes have left the node's files
    bool is_dry_run;          // count the events, and remove nothing
    // If you derive `before_time_ms` from your clock, the reading of that clock. The node then
    // refuses the removal if that is ahead of the members' time.
    uint64_t clock_ms;
    // With `name`, and without a bound: also every namespace that begins with `name` and a slash.
    // A node of 1.3.0 answers with WEIR_ERR_UNSUPPORTED.
    bool is_tree;
};

// Removes events from all nodes, for good. The result has `removed`; it is WEIR_ERR_NOT_FOUND if no
// event has the id. Outcomes as for all requests (weir/request.h).
WEIR_API int weir_remove(struct weir *weir, const struct weir_removal *removal,
                         const struct weir_request_options *options,
                         uint64_t *ticket_out) WEIR_MUST_CHECK;

// Waits until the bytes that an earlier removal takes have left the files of the connected node,
// and removes nothing more. `removal` is the id in that removal's result. The result is REMOVED,
// without counts. It is WEIR_ERR_TIMEOUT if the removal has not reached the node after `timeout_ms`
// (0: 10 s), and WEIR_ERR_NOT_FOUND if the id is not that of a removal. The request never moves to
// another node. Outcomes as for all requests.
WEIR_API int weir_await_erasure(struct weir *weir, struct weir_id removal, uint32_t timeout_ms,
                                const struct weir_request_options *options,
                                uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_retention_kind {
    WEIR_RETENTION_LIST = 0,   // all policies: weir_result_policy
    WEIR_RETENTION_SET = 1,    // replaces the policy that has the same pattern
    WEIR_RETENTION_DELETE = 2, // the events that the policy has removed stay removed
};

// SET needs at least one limit. A limit of 0 is not set. An event goes if any limit says so.
struct weir_retention_action {
    size_t size;
    enum weir_retention_kind kind;
    const char *pattern; // SET, DELETE
    uint64_t age_ms;
    uint64_t events; // of all matching namespaces together
    uint64_t bytes;  // of all matching namespaces together, uncompressed
    uint64_t last;   // events of each matching namespace; at most 65,536
    bool is_dry_run; // SET: count the events that would go, and change nothing
    // The events go that all these durable subscriptions have finished; at most 16 names. It needs
    // a cluster of format 3: otherwise the result is WEIR_ERR_UNSUPPORTED.
    const char *const *done_by;
    size_t done_by_count;
    uint64_t keep_ms; // with `done_by`: finished events stay until they are this old
    // With `done_by`: events stay at least this long after they were finished.
    uint64_t keep_after_done_ms;
};

// Lists, sets or deletes retention policies, which hold on all nodes. The result has `removed`.
// Outcomes as for all requests.
WEIR_API int weir_retention(struct weir *weir, const struct weir_retention_action *action,
                            const struct weir_request_options *options,
                            uint64_t *ticket_out) WEIR_MUST_CHECK;

// The events that a removal or a new policy takes, counted on the connected node.
struct weir_removed {
    uint64_t events;
    uint64_t bytes;         // uncompressed
    bool is_at_least;       // the node stopped counting early
    struct weir_bytes text; // a remark for people; may be empty
    struct weir_id id;      // for weir_await_erasure; zeros for a dry run or a policy
    uint64_t timers;        // waiting timers of the namespace, which go with it
};

// REMOVED: takes the actor of the next member that the node did not reach. That member serves the
// events until it is back, and events that only it holds are not removed. WEIR_NOTHING: no more.
// RETENTION: the same for members that may still follow the policy that was replaced or deleted.
// ACCESS, from DELETE_SESSION: the same for members that may still have the session.
WEIR_API int weir_result_unreached(const struct weir_result *result,
                                   uint16_t *actor_out) WEIR_MUST_CHECK;

// The limits are those of struct weir_retention_action.
struct weir_policy {
    struct weir_bytes pattern;
    uint64_t age_ms;
    uint64_t events;
    uint64_t bytes;
    uint64_t last;
    const struct weir_bytes *done_by;
    size_t done_by_count;
    uint64_t keep_ms;
    struct weir_bytes obstacle; // for people: why `done_by` removes nothing now; may be empty
    uint64_t keep_after_done_ms;
    // Its wildcards match leading dots, and it takes nothing below /.links unless its pattern
    // begins so. Policies from before cluster format 5 keep the earlier rule.
    bool spares_links;
    bool skips_leading_dots; // it has the earlier rule, and misses names for that reason
};

// RETENTION, from LIST: takes the next policy, like weir_result_event. From SET: the new policy,
// unless the node is too old to tell.
WEIR_API int weir_result_policy(const struct weir_result *result,
                                const struct weir_policy **policy_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
