// Tells the cluster and systemd that a backup, archive or link is alive, and why it is stuck.
//
// Reports never fail the follower's work, and only reporter_close waits for them. All functions
// accept NULL for the reporter, and then do nothing.
#pragma once

#include "client-cli/common/connection_options.h"
#include "client-cli/common/skip_series.h"
#include "client-cli/common/unit_status.h"

enum {
    REPORTER_TIMEOUT_MS = 20000, // for one request
    // A line to a remote cluster may be metered. A cluster tolerates four intervals of silence.
    REPORTER_REMOTE_INTERVALS = 3,
};

// Everything that it points to must outlive the reporter.
struct reporter_config {
    const struct connection_options *connection;
    const char *bookmark;     // read only while attached; NULL: only the unit is told
    struct unit_status *unit; // NULL: only the cluster is told
    size_t unit_part;
    uint64_t pace_ms;   // of the follower; a short one also shortens the time between reports
    bool saves_at_pace; // events wait that long, so it is behind only after twice that time
    bool adds_skips;    // its skipped events are added to the count that the cluster has
    // Optional. Runs in the reporter's thread after each report that a node has answered.
    // `is_missing`: the bookmark does not exist. Returns whether it has written the bookmark.
    bool (*update_bookmark)(void *context, struct weir *weir, bool is_missing);
    void *context;
};

enum reporter_ending {
    REPORTER_STOPPED,  // the follower is expected back, so the cluster will call it silent
    REPORTER_FINISHED, // a single run has ended
    REPORTER_FAILED,   // with the last error of the calling thread (last_error.h)
};

struct reporter;

// Returns NULL, after a warning, if the system lacks the resources.
struct reporter *reporter_open(const struct reporter_config *config);

// Sends the last report, for at most 2 s, and frees the reporter.
void reporter_close(struct reporter *reporter, enum reporter_ending ending);

// Lets reports go to the cluster with this uuid, or with "" to any. Call it only if the bookmark is
// this follower's. `socket_path` replaces the configured addresses, unless it is "".
void reporter_attach(struct reporter *reporter, const char *cluster, const char *socket_path);
void reporter_detach(struct reporter *reporter);

// Sets the present failure, or "" if the follower works. Failures are reported when they have
// lasted for the time between two reports, or for 15 s if that is less.
void reporter_set_failure(struct reporter *reporter, const char *text);

// Sets the skipped events for the next reports. Until then, the cluster keeps its count.
void reporter_set_skips(struct reporter *reporter, uint64_t total,
                        const struct skip_series *series);

// Call it after each move of the bookmark, which discards the report that the cluster has stored.
void reporter_report_now(struct reporter *reporter);
