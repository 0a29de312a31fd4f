// The outcomes, retries and connection to weir that a connector's loops and adapters share.
//
// A connector works in attempts. Each connects to both sides and reads the stored position, so an
// outage, an unknown outcome and a restart all take the same path.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/options.h"
#include "client-cli/follow/first_end.h"
#include "client-cli/follow/link_end.h"

enum {
    RUN_BATCH_EVENTS_MAX = 16000,
    RUN_BATCH_BYTES = 4 * 1024 * 1024, // the event that reaches this size ends its batch
    RUN_SILENCE_MS = 30000,            // a connection that is dead for so long is an outage
    RUN_RECHECK_MS = 5000,             // how often an idle or standby process reads the position
    RUN_TIMEOUT_MS_MAX = 240000,
    RUN_FAILURE_SIZE = 1024,
};

// Every outcome but RUN_OK comes from run_fail.
enum run_outcome {
    RUN_OK,
    RUN_OUTAGE,    // may pass, or a signal has come; a write may or may not have happened
    RUN_CONFLICT,  // another process has moved the position
    RUN_MISFIT,    // an event was refused for its content
    RUN_STOP,      // the user must act: STATUS_FAILURE
    RUN_GONE,      // STATUS_GONE
    RUN_NO_MEMORY, // STATUS_NO_RESOURCES
};

struct connect_run {
    const struct cli *cli; // every wait watches its wake_fd, or checks its signal each 100 ms
    const struct connect_options *options;
    struct link_end node;       // open during an attempt; node.cluster.id is the cluster's uuid
    struct first_end first_end; // the loop begins and ends it, and the first attempt takes it
    enum dot_rule dots;         // of the reads and the bookmark; see run_set_dots
    bool has_rival;             // from RUN_CONFLICT until run_note_stored
    bool starts_over;           // --rebuild or --reset has yet to be stored; the loop clears it
    bool accepts_changes;       // likewise for --accept-changes
    bool is_rebuilding;         // the loop's batches are not yet durable
    bool is_confirmed;          // the user has agreed to what the rebuild removes
    bool has_met_full_disk;     // so this connection takes no further produce
    bool has_announced_marker;  // of a deferred position
    struct instant opened_at;   // of `node`
    char failure[RUN_FAILURE_SIZE];
    struct absent_parameters *absent_parameters; // of a projection; run_close frees it
    struct run_state *state; // private: bookmark, reporter, progress, backoff and counts
};

// --- For adapters and loops ---

// Sets the failure, made safe for a terminal, and returns `outcome`. Prints nothing. The arguments
// may include run->failure.
enum run_outcome run_fail(struct connect_run *run, enum run_outcome outcome, const char *format,
                          ...) PRINTF_LIKE(3, 4);

// Prints a line that is safe for a terminal, clearing the progress first.
void run_say(struct connect_run *run, const char *format, ...) PRINTF_LIKE(2, 3);

// RUN_OK after the time, or RUN_OUTAGE at a signal.
enum run_outcome run_pause(struct connect_run *run, uint32_t ms) MUST_CHECK;

// The time to wait for an answer. It doubles with each run_note_timeout, up to RUN_TIMEOUT_MS_MAX,
// so that a slow server is not given up at the same step for ever. After an hour without a timeout,
// it is `usual_ms` again.
uint32_t run_timeout_ms(const struct connect_run *run, uint32_t usual_ms);
void run_note_timeout(struct connect_run *run);

// Prints and reports a wait that keeps the connector from working. It ends as a failure does.
void run_note_stuck(struct connect_run *run, const char *cause);

// --- For loops ---

// Returns 0, or prints the cause and returns the exit status.
int run_open(struct connect_run *run, const struct cli *cli,
             const struct connect_options *options) MUST_CHECK;

// Pauses, connects `node`, and waits out its outages. Returns false when the run has ended.
bool run_begin_attempt(struct connect_run *run);

// Replaces the connection to weir within an attempt. Its subscription ends.
enum run_outcome run_reconnect(struct connect_run *run) MUST_CHECK;

// Prints and reports a failure. Another attempt follows after an outage, conflict or misfit. RUN_OK
// means that --once has caught up.
void run_end_attempt(struct connect_run *run, enum run_outcome outcome);

// Frees a run that has ended, and returns its exit status.
int run_close(struct connect_run *run);

// Turns the result of a link_end function on `node` into an outcome.
enum run_outcome run_check_node(struct connect_run *run, int result) MUST_CHECK;

// RUN_OUTAGE if the node seems to be cut off although it does not say so.
enum run_outcome run_check_barrier(struct connect_run *run);

// Sets the rule for all further reads and claims, also on later connections.
void run_set_dots(struct connect_run *run, enum dot_rule dots);

// Creates the bookmark at the cursor or moves it there, also backwards, and starts the reports.
// Replaces this owner's bookmark if its patterns differ. RUN_STOP: it has another owner. Call it in
// each attempt, before subscribing. The patterns are copied.
enum run_outcome run_claim_bookmark(struct connect_run *run, uint32_t owner,
                                    const struct patterns *patterns, const char *cursor) MUST_CHECK;

// A start that is refused must not change which events are held back. So save the bookmark before
// the claim, and restore it after a refusal. That deletes a new bookmark, and keeps the failure.
enum run_outcome run_save_bookmark(struct connect_run *run) MUST_CHECK;
void run_restore_bookmark(struct connect_run *run);

// Gives the saved bookmark's patterns, valid until the next save. A missing bookmark has none.
void run_saved_patterns(const struct connect_run *run, struct patterns *patterns_out);

// Returns the saved bookmark's rule. A missing bookmark has DOTS_SKIPPED.
enum dot_rule run_saved_dots(const struct connect_run *run);

// Saves and claims the bookmark, but leaves it as it is. If it does not exist, it is created at the
// beginning, with these patterns.
enum run_outcome run_hold_bookmark(struct connect_run *run, uint32_t owner,
                                   const struct patterns *patterns, bool *is_new_out) MUST_CHECK;

// Lets this process report under the bookmark's name although it has not claimed the bookmark.
void run_attach_reports(struct connect_run *run);

// Ends a rebuild that was rolled back, and takes back its counts.
void run_forget_rebuild(struct connect_run *run);

struct run_counts {
    uint64_t stored;
    uint64_t ignored; // other types, and echoes
    uint64_t misfits; // skipped
};

// Adds a batch to the progress. If it is durable, this ends the failure, backoff and standby. A
// skipped event is a batch of its own, and `failure` says why it was refused.
void run_note_stored(struct connect_run *run, struct run_counts counts);

// Call it after each batch and each idle wait. Ends the failure. The bookmark follows the cursor
// within RUN_RECHECK_MS if it has changed, and at the end of the run. NULL keeps the last cursor.
// During a rebuild it does nothing.
enum run_outcome run_advance(struct connect_run *run, const char *cursor) MUST_CHECK;
