// Finds the events that one policy removes. It keeps what it has read from pass to pass, so each
// pass reads little more than the new events. The keeper and dry runs both use it.
#pragma once

#include "proto/model/removal/policy.h"
#include "server/retention/event_writer.h"
#include "server/retention/histogram.h"
#include "server/retention/newest_events.h"
#include "server/retention/tally_scan.h"

struct subscription_definition;

enum { ENFORCEMENT_AGAIN = 3 }; // the writer must be submitted before the next step

// The limits `events` and `bytes` (size_limit.c).
struct size_limit {
    struct histogram *histogram;
    struct version_vector counted;
    enum { SIZE_FOLLOWING, SIZE_RECOUNTING, SIZE_TAKING } stage;
    struct version_vector recounted; // the progress of a scan in the last two stages
    struct version_vector searched;  // `taken` has all matching events up to here
    uint64_t recount_from;           // the next run of stale buckets begins here or later
    struct instant recount_began;
    bool has_recount_failed; // the wait for its next attempt does not count as work
    struct instant rest_until;
};

// The progress of the limit `age` along the strands.
struct age_walk {
    struct position expired;
    struct version_vector walked;
    struct version_vector joined; // the next range of `expired` begins after these counters
    uint64_t skipped_ms;          // the lowest timestamp of a chunk that was skipped, or 0
};

// The limit `age` (age_limit.c).
struct age_limit {
    struct age_walk kept;
    struct age_walk trial; // replaces `kept`, unless it has found too little to write
    uint64_t now_ms;       // when the trial began
    uint64_t oldest_ms;    // the lowest timestamp of the chunks that it has met and not skipped
    uint64_t next_ms;      // the next walk is due then
};

// The limit `done_by` (done_limit.c).
struct done_limit {
    struct position examined;     // its matching events are removed, or are in `taken`
    struct position due;          // the finished events that the running pass still has to examine
    struct version_vector passed; // the pass has ended with the events up to here
    struct version_vector walked; // the progress of the running scan
    struct version_vector joined; // the next range of `examined` begins after these counters
    struct version_vector upper;  // of the running scan
    uint64_t generations;         // a hash of those of the subscriptions, when the pass began
    uint64_t now_ms;              // likewise; 0 without `keep_ms`
    struct instant deadline;      // of the pass
    struct instant next;          // no pass begins earlier
    bool is_running;
    bool has_spans; // the last scan had events to examine
    bool has_found; // `taken` has events of this limit that the keeper has not submitted yet
};

// The limit `last` (last_limit.c).
struct last_limit {
    struct newest_events table;
    struct version_vector followed;
    enum { LAST_BEGINNING, LAST_FOLLOWING, LAST_REMOVING } stage;
    struct version_vector reloaded;
    struct instant pass_end; // the pass leaves the rest of the wave to the next one then
    struct newest_wave wave;
    uint64_t wave_bytes;       // keeper.round_bytes when it began; 0 if it omits namespaces
    struct instant rest_until; // the next wave begins then
    struct instant heard_at;   // of the last removal of a wave
    uint64_t heard_serial;     // of the log's newest removal at that time
};

struct enforcement {
    struct list_node link; // in retention.enforcements, unless it is a dry run
    struct retention *retention;
    struct policy policy;
    struct glob *glob;
    bool is_dry_run;
    bool is_built_in;            // for a folder of MQTT (mqtt_folders.h)
    struct event_id id;          // of the policy's event
    uint64_t round;              // the keeper's, in which the last pass ended
    bool is_behind;              // the running pass leaves work for later ones
    uint64_t judged_bytes;       // see pacer_note_judged
    struct instant next_warning; // no failed pass is logged before then
    enum { STAGE_SIZE, STAGE_DONE_BY, STAGE_AGE, STAGE_PER_NAMESPACE } stage;
    struct tally_scan scan;
    struct position taken;   // by the limits that need one removal for the whole glob
    bool is_removal_due;     // `taken` has grown enough
    struct position removed; // by the removals of this glob that were heard of, from any node
    struct size_limit size;
    struct done_limit done;
    struct age_limit age;
    struct last_limit last;
    struct removal_count count;    // the result of a dry run
    struct version_vector counted; // the events that `count` has considered
    uint8_t texts[];               // of `policy`
};

// The policy must have a limit. ERR_MEMORY.
int enforcement_new(struct retention *retention, const struct policy *policy, bool is_dry_run,
                    struct enforcement **enforcement_out) MUST_CHECK;
// Also while its read is in the store. NULL is fine.
void enforcement_free(struct enforcement *enforcement);

// Forgets what it has read, because its removals were not stored. No read may be in the store.
void enforcement_reset(struct enforcement *enforcement);

// Goes on with a pass, or begins one. A dry run has no writer. Returns 0 at the end of the pass,
// SCAN_WAITS or ENFORCEMENT_AGAIN. After an error the next call tries again.
int enforcement_step(struct enforcement *enforcement, struct event_writer *writer) MUST_CHECK;

// Tells it of a new removal. `glob` is as for removal_matches. `known` has events that earlier
// removals of the same pattern took; it may be NULL.
void enforcement_note_removal(struct enforcement *enforcement, const struct removal *removal,
                              const struct glob *glob, const struct position *known);

// --- For the files of the limits, whose steps have the outcomes of enforcement_step --------------

// Begins a scan of the policy's glob, up to the events that the first loop has heard of.
int enforcement_begin_scan(struct enforcement *enforcement, bool tells_events,
                           struct version_vector *lower) MUST_CHECK;

// Returns the time from which the age of the chunk counts, as misdatings_correct does.
uint64_t enforcement_stored_ms(const struct enforcement *enforcement, const struct tally *tally);

int size_limit_step(struct enforcement *enforcement) MUST_CHECK;
void size_limit_note_removal(struct size_limit *size, const struct position *position,
                             const struct position *known);
void size_limit_deinit(struct size_limit *size);

int age_limit_step(struct enforcement *enforcement) MUST_CHECK;
void age_limit_deinit(struct age_limit *age);

int done_limit_step(struct enforcement *enforcement) MUST_CHECK;
// Call it before the removals are submitted. Returns false if they must be dropped, because a
// subscription was reset or deleted, or the time was set back, since the pass began.
bool done_limit_confirm(struct enforcement *enforcement);
// Names the policy's subscriptions that have finished all of `taken`, in the details of its
// removal. A coordinator may get the removal before their checkpoints. ERR_MEMORY.
int done_limit_add_details(const struct enforcement *enforcement,
                           struct buffer *details) MUST_CHECK;
// Returns whether something keeps the policy's `done_by` from removing any event, and says what.
bool done_limit_has_obstacle(const struct retention *retention, const struct policy *policy,
                             struct reason *obstacle);
// Returns whether the position of such a subscription can let the policy remove events.
bool done_limit_fits(const struct policy *policy, const struct subscription_definition *definition);
// Finds out whether a subscription of the policy has its pattern, but skips leading dots that the
// policy matches. The subscriptions must be folded. ERR_MEMORY.
int done_limit_needs_skipped_dots(const struct retention *retention, const struct policy *policy,
                                  bool *is_needed_out) MUST_CHECK;
void done_limit_deinit(struct done_limit *done);

// Takes all events that are finished now, and leaves those that were finished `keep_after_done_ms`
// ago (done_history.c). Unless it is a dry run, it notes the others for later. ERR_MEMORY.
int done_history_delay(const struct enforcement *enforcement, struct position *finished) MUST_CHECK;

void last_limit_init(struct enforcement *enforcement);
int last_limit_step(struct enforcement *enforcement, struct event_writer *writer) MUST_CHECK;
// Counts the events that all limits of a dry run take together.
int last_limit_count(struct enforcement *enforcement) MUST_CHECK;
void last_limit_note_removal(struct enforcement *enforcement, const struct removal *removal,
                             const struct glob *glob);
void last_limit_deinit(struct last_limit *last);

// Begins a wave if it is time for one (last_wave.c). ERR_MEMORY.
int last_wave_plan(struct enforcement *enforcement) MUST_CHECK;
// Ends the work on the wave's first namespace.
void last_wave_advance(struct enforcement *enforcement);
