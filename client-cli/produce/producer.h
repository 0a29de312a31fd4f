// Produces events and prints the ids of what was acknowledged, in order.
#pragma once

#include <poll.h>

#include "client-cli/common/command.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/output.h"
#include "client-cli/common/print_event.h"
#include "client-cli/common/progress.h"
#include "client-cli/produce/copies.h"
#include "client-cli/produce/doubled_lines.h"
#include "client-cli/produce/flight.h"
#include "client-cli/produce/sequences.h"

enum { PRODUCER_EVENTS_MAX = 1000000 }; // that can be in flight

#define TEXT_TIMER_CANCELLED "was cancelled, and will not fire. A new timer needs a new key"
#define TEXT_MIXED_STORED                                                                          \
    "plain events were stored in a numbered namespace: they get no numbers, so aggregates and "    \
    "reads by number skip them"

struct producer_options {
    enum format format;
    bool is_quiet;
    const char *after; // as those of libweir
    uint32_t after_timeout_ms;
    uint32_t replicas; // for plain events
    uint32_t replicas_timeout_ms;
    uint32_t batch_events_max; // per request; 0: as libweir likes
    bool is_import;            // ids are not printed, and it ends when the connection is lost
    bool renumbers;            // an event that had a number gets the next, whichever that is
    bool is_stream;            // what a lost connection leaves without an answer is sent again
    uint64_t start_timeout_ms; // to wait for a node that is not up yet; 0: not at all
    uint64_t lost_timeout_ms;  // to wait for one later; 0: see below; UINT64_MAX: for ever
    bool awaits_repeats; // a single produce waits for libweir's repeats, whatever lost_timeout_ms

    // Conditions, as in libweir. In a stream, `version` is for the first events of each namespace.
    enum weir_expect expect;
    uint64_t version;
    const char *key;
    bool is_local; // the key is, so it is not a condition
    const char *producer;
    uint64_t due_ms; // at most one of these two is not 0; the events then become timers
    uint64_t delay_ms;
    uint32_t timeout_ms; // 0: no limit
};

static inline bool producer_sets_timers(const struct producer_options *options)
{
    return options->due_ms != 0 || options->delay_ms != 0;
}

static inline bool producer_has_conditions(const struct producer_options *options)
{
    return options->expect != WEIR_EXPECT_NO_NUMBER || (options->key && !options->is_local) ||
           options->producer || producer_sets_timers(options);
}

// Events that fewer nodes hold than were asked for.
struct late_events {
    uint64_t count;
    uint32_t nodes; // the fewest that held them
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
    struct late_events late;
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
    bool has_repeated;         // events were sent again that may have been stored
    bool only_repeats;         // it connects again for nothing else
    struct line_range lines;   // of the next events; the caller sets it
    struct doubled_lines doubled;
    bool has_said_one_copy;
    struct instant one_copy_due; // from then on, two copies end the outage that was reported
    struct weir_id last;         // of the last event that was acknowledged
    bool has_moved;              // the acknowledged events have several actors
    struct copies *copies;       // that hear of results; NULL: none
    bool is_mixed;               // plain events went to a numbered namespace
    bool has_remarked;           // that something is not ordered after its parent
    bool has_warned;             // that timers will be late
    int status;                  // of the first thing that went wrong, or 0
    struct reason said;          // of what was refused last
    uint64_t plain_bytes;        // of an import, since the last event that went alone
    bool is_alone; // a numbered event of an import is in flight, and nothing may follow
    struct sequences sequences;
    struct flight flight;        // only with replicas
    uint64_t acknowledged_later; // those of `acknowledged` that came after a refused event
    uint64_t version;            // the number of the last event that was acknowledged; 0: none
    uint64_t due_ms;             // of the last timer that was acknowledged; 0: none
    bool is_repeat;              // the last result was that of an earlier request
    struct weir_id first;        // of the last result
    uint64_t version_ticket;     // identifies the request of producer_ask_version; 0: none is open
    uint64_t version_found;
};

// Connects, and does so again when the connection is lost; with a lost_timeout_ms of 0 only if
// there are several addresses, or to repeat. `options` must outlive the producer.
// 0 or the exit status, after saying why.
int producer_open(struct producer *producer, const struct cli *cli,
                  const struct producer_options *options);
void producer_close(struct producer *producer);

// Whether a stream may add another event after `collected_bytes` that it has not added yet.
bool producer_has_room(const struct producer *producer, uint64_t collected_bytes);

// Adds events, all or none. `number` is the number that the first must get; 0: as the options say.
// The errors of weir_produce, with a reason; ERR_IO: the producer has no epoch, and
// producer->status is set.
int producer_add(struct producer *producer, const struct weir_draft *drafts, size_t count,
                 uint64_t number, struct reason *reason) MUST_CHECK;

// Asks for the version of a namespace, together with the next events. Once those are answered,
// producer_take_version returns it; 0 if the node does not tell it at once, for any reason.
void producer_ask_version(struct producer *producer, const char *name);
uint64_t producer_take_version(struct producer *producer);

// Prints what was acknowledged so far, then sends and receives; with `waits`, not before more was
// acknowledged, or `other` (NULL: none) is ready. 0 or the exit status: the connection or
// the output is lost, or a signal came. What a node refuses is said and kept in producer->status;
// what else is in flight still gets its answers.
int producer_turn(struct producer *producer, const struct pollfd *other, bool waits);

// Waits for all answers. The exit status of the whole, without a last word.
int producer_finish(struct producer *producer);

// Says so if events are on fewer nodes than `asked` for, and returns the exit status.
int late_events_report(struct late_events late, uint32_t asked);
