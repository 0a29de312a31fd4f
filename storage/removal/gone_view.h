// All that a reader knows of removals. A step of a read first advances its view, which says what
// the reader must be told (gone_view_advance). It then hides events by that view (chunk_hidden).
#pragma once

#include "proto/model/removal/accounted.h"
#include "proto/model/subscriptions/position.h"

struct store_port;

// The modes that report need a CANONICAL, ARRIVAL or LATEST read.
enum gone_mode {
    VIEW_NEWEST,  // each step hides by all removals so far, and reports nothing
    VIEW_PINNED,  // see gone_view_pin
    VIEW_REPORTS, // a step brings either a report of events above `lower`, or events
    // A step may bring both. After a lone report (no `vector`, not `done`), the submitter sets
    // `lower` and `ordinal` again.
    VIEW_REPORTS_AND_READS,
    VIEW_REPORTS_ONLY, // the step reads no events, and is done
};

// How a view that reports treats holes whose removals have not arrived.
enum read_holes {
    HOLES_IGNORED, // a view has this value after it has reported them
    HOLES_AWAITED, // it fills `awaited`, or reports them if their removals will never arrive
    HOLES_REPORTED,
};

// A zeroed view is valid.
struct gone_view {
    enum gone_mode mode;
    bool skips_transient;  // the removals of transient events need no report
    uint8_t notice_waits;  // so often a step may still wait instead of making a report that
                           // `accounted` cannot take
    uint64_t hides_by;     // the last step hid the events of the removals up to this serial
    uint64_t began_serial; // the newest serial when the reader began

    // These need no report. Steps advance the first two.
    uint64_t told_serial;       // the removals and losses up to this serial
    struct accounted accounted; // the removals that the reader's cursor names
    struct position finished;   // the events that the reader has had
    struct event_id generation; // the removals that say that this subscription had finished them

    enum read_holes holes;
    enum read_holes holes_before; // the value of `holes` when a step last looked for them
    uint64_t holes_serial;        // the newest serial then
};

// Says that events which a read has not passed yet are removed or lost, or may be.
struct gone_report {
    struct buffer names; // a name or pattern; empty if there is nothing to report
    struct version_vector up_to;
    uint32_t flags;                // enum gone_flag
    bool covers_filter;            // every event up to `up_to` that the filter matches is gone
    struct version_vector certain; // the newest matching events that were certainly removed
    struct version_vector sources; // includes the ids of the reported removals
    // In place of a report: the step has read nothing. Submit it again once the log holds this.
    struct version_vector awaited;
    bool has_doubts; // it includes holes whose removals may be lost
};

// Starts a reader's view. A fresh reader needs no report of the removals so far; any other reader
// goes on from `accounted`. No reader needs one of transient events. ERR_MEMORY.
int gone_view_begin(struct gone_view *view, struct store_port *port, bool is_fresh) MUST_CHECK;
void gone_view_deinit(struct gone_view *view);

// Gives the view of a read the knowledge of its reader, before a step. ERR_MEMORY.
int gone_view_resume(struct gone_view *view, const struct gone_view *reader) MUST_CHECK;

// Lets a CANONICAL, LAST or NEIGHBOR read see the events of later removals until the sweep takes
// them, so that it can finish while trims replace its events. The serial 0 pins nothing.
void gone_view_pin(struct gone_view *view, uint64_t serial);

static inline bool gone_view_reports(const struct gone_view *view)
{
    return view->mode != VIEW_NEWEST && view->mode != VIEW_PINNED;
}
