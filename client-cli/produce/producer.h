// Produces events and prints the ids of what was acknowledged, in order.
#pragma once

#include <poll.h>

#include "client-cli/common/command.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/output.h"
#include "client-cli/common/print_event.h"
#include "client-cli/common/progress.h"
#include "client-cli/produce/copies.h"

enum { PRODUCER_EVENTS_MAX = 1000000 }; // that can be in flight

struct producer_options {
    enum format format;
    bool is_quiet;
    const char *after; // as those of libweir
    uint32_t after_timeout_ms;
    uint32_t replicas;
    uint32_t replicas_timeout_ms;
    uint32_t batch_events_max; // per request; 0: as libweir likes
    bool is_import;            // ids are not printed, and it ends when the connection is lost
    bool is_stream;            // what a lost connection leaves without an answer is sent again
    uint64_t start_timeout_ms; // to wait for a node that is not up yet; 0: not at all
    uint64_t lost_timeout_ms;  // to wait for one later; 0: see below; UINT64_MAX: for ever
};

struct producer {
    const struct cli *cli;
    struct weir *weir;
    const struct producer_options *options;
    struct output output;
    struct progress progress;
    bool prints_ids;
    uint64_t acknowledged; // events
    uint64_t unknown;      // events whose answer was lost
    uint64_t late;         // events that fewer nodes hold than were asked for
    uint32_t late_nodes;   // the fewest that held them
    bool reconnects;
    bool is_lost;              // the connection
    bool is_stalled;           // it was lost, and nothing was acknowledged since
    bool is_refused;           // a node was reached since, in vain
    bool is_silent;            // the same was said before
    struct reason lost_reason; // that was said
    struct reason unreported;  // the latest reason, if it was not said
    struct instant report_due; // before the first event is stored: no new reason is said earlier
    struct losses losses;      // since then
    struct instant lost_until; // then it is given up
    uint64_t repeated;         // events that were sent again and may be there twice
    bool has_repeated;         // some, at any time
    struct copies *copies;     // that hear of results; NULL: none
    bool has_remarked;         // that something is not ordered after its parent
    int status;                // of the first thing that went wrong, or 0
    struct reason said;        // of what was refused last
};

// Connects, and does so again when the connection is lost; with a lost_timeout_ms of 0 only if
// there are several addresses, and then nothing is sent twice. `options` must outlive the producer.
// 0 or the exit status, after saying why.
int producer_open(struct producer *producer, const struct cli *cli,
                  const struct producer_options *options);
void producer_close(struct producer *producer);

// Adds events, all or none. The outcomes of weir_produce, whose reason is weir_reason_text.
int producer_add(struct producer *producer, const struct weir_draft *drafts,
                 size_t count) MUST_CHECK;

// Prints what was acknowledged so far, then sends and receives; with `waits`, not before more was
// acknowledged, or `other` (NULL: none) is ready. 0 or the exit status: the connection or
// the output is lost, or a signal came. What a node refuses is said and kept in producer->status;
// what else is in flight still gets its answers.
int producer_turn(struct producer *producer, const struct pollfd *other, bool waits);

// Waits for all answers. The exit status of the whole, without a last word.
int producer_finish(struct producer *producer);
