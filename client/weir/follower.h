// Followers: the workers, links, archives, backups and processors that follow the log.
//
// Each has a durable subscription, except a link into this cluster. To list them, call
// weir_followers_show for each name from weir_followers_list, and skip WEIR_ERR_NOT_FOUND. All
// requests here are repeated after a lost connection, and return as those of weir/request.h do.
// Their result has the kind WEIR_RESULT_SUBSCRIPTIONS.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "request.h"
#include "values.h"

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define WEIR_FOLLOWER_UNKNOWN UINT64_MAX

// Later versions may add kinds and states.
struct weir_follower {
    struct weir_bytes name;
    struct weir_bytes kind;  // worker, link, incoming, archive, backup or processor
    struct weir_bytes state; // stuck, silent, failing, behind, partial, unknown, away, paused or ok
    struct weir_bytes reason; // empty unless it is stuck, failing or partial
    uint64_t lag_events;      // these four may be WEIR_FOLLOWER_UNKNOWN
    uint64_t lag_ms;
    uint64_t heard_ago_ms;
    uint64_t parked; // jobs that wait to be retried, replayed or discarded
    uint32_t consumers;
    uint32_t report_every_ms; // how often the owner of a bookmark should report
    bool is_stalled;          // stuck, silent, failing or behind
    bool is_lag_partial;      // the count is a lower bound
    bool is_parked_partial;   // likewise
    uint64_t skipped;         // events that it has left out, as with --on-misfit skip
};

// Asks for a page of the names after `after_name`, in byte order; see the result's `has_more`. A
// token that may monitor sees all followers, and any other those whose events it may consume.
WEIR_API int weir_followers_list(struct weir *weir, struct weir_bytes after_name,
                                 const struct weir_request_options *options,
                                 uint64_t *ticket_out) WEIR_MUST_CHECK;

// Takes the next name of that result, as weir_result_event takes an event.
WEIR_API int weir_result_follower_name(const struct weir_result *result,
                                       const char **name_out) WEIR_MUST_CHECK;

// Asks about one follower. The result is WEIR_ERR_DENIED unless the token sees it.
WEIR_API int weir_followers_show(struct weir *weir, const char *name,
                                 const struct weir_request_options *options,
                                 uint64_t *ticket_out) WEIR_MUST_CHECK;

// Tells the cluster that the owner of a bookmark is alive, or has ended as planned. `reason` says
// why it is stuck, and is cut to 480 bytes; NULL: it is not stuck. The result's row has no lag. It
// is WEIR_ERR_NOT_FOUND without the bookmark, WEIR_ERR_INVALID for a worker's subscription
// unless `has_ended` says that the worker has left until its next scheduled run,
// WEIR_ERR_DENIED for a token that may not consume all its events or is for URLs, and WEIR_ERR_BUSY
// if it should be sent again. `behind_ms` is the lag above which the follower counts as behind;
// values below 15 minutes, such as 0, mean 15 minutes.
WEIR_API int weir_followers_report(struct weir *weir, const char *name, const char *reason,
                                   bool has_ended, uint32_t behind_ms,
                                   const struct weir_request_options *options,
                                   uint64_t *ticket_out) WEIR_MUST_CHECK;

struct weir_report {
    size_t size;        // sizeof(struct weir_report)
    const char *reason; // this and the next two: as for weir_followers_report
    bool has_ended;
    uint32_t behind_ms;
    bool has_skips;          // false: the cluster keeps its count of skipped events
    uint64_t skipped;        // events that the owner has left out, in all
    uint64_t skipped_in_row; // since it last stored an event; several make it failing in time
    uint64_t skipping_ms;    // how long ago the first of these was
    const char *skip_reason; // of the last one; may be NULL
};

// As weir_followers_report, and also tells of skipped events.
WEIR_API int weir_followers_report_with(struct weir *weir, const char *name,
                                        const struct weir_report *report,
                                        const struct weir_request_options *options,
                                        uint64_t *ticket_out) WEIR_MUST_CHECK;

// Takes the one row of these results, as weir_result_event takes an event.
WEIR_API int weir_result_follower(const struct weir_result *result,
                                  const struct weir_follower **row_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
