// A node's knowledge of the programs that follow the log (docs/internals/groups.md, "Followers").
// followers.c hears and judges them, follower_notes.c stores changes, and follower_calls.c answers.
// follower_workers.c has the part for workers.
#pragma once

#include "proto/model/subscriptions/follower.h"
#include "server/durable/absences.h"
#include "server/session/timer.h"

struct durable;
struct groups;
struct hosting;
struct request_subscriptions;

// The line of a link may be metered, so it reports less often, and may be silent for longer.
enum { FOLLOWER_LINK_TIMEOUTS = 3 };

#define TEXT_SKIPS_EVERY_EVENT "it skips every event: see its log"
#define TEXT_JOBS_FAIL "its jobs fail: see its log, or the reasons of its parked jobs"
#define TEXT_MAY_BE_CUT_OFF "it may be running at a member that this node does not reach"

// The result of a bounded count in the log.
struct follower_count {
    uint64_t events;
    uint64_t oldest_ms; // as in struct lag_bounds
    uint64_t ready_ms;  // likewise
    bool is_exact;
    struct instant valid_until; // a count that was expensive is used again until then
};

// A part of each struct durable, because it must outlast hostings and resets.
struct follower {
    enum follower_kind kind; // FOLLOWER_NONE also while the subscription does not exist
    bool is_halted;          // see LINK_OWNER_HALTED
    bool is_foreign;         // another node ranks highest
    bool is_writing;         // a note
    bool has_news;           // a report has come during that write
    struct instant taken_at; // when this node became the coordinator

    enum follower_phase phase; // as heard by this node, so never FOLLOWER_SILENT
    struct instant heard_at;
    struct instant sure_at; // see struct quiet_follower
    struct buffer reason;
    uint32_t behind_ms; // this and the next two: as in the note
    uint64_t skipped;
    struct follower_failures failures; // the reason is in `failure`; a worker's last stored ones
    struct buffer failure;
    struct instant told_at;       // when `reason` and `failure` were given
    struct instant gone_at;       // when its group last found open events removed
    struct instant reason_due_at; // a note with the same phase is not stored earlier

    struct follower_count lag;
    struct follower_count parked;
};

// A part of struct groups.
struct followers {
    uint64_t ranking; // the groups', when `is_foreign` was set; 0 before the first turn
    uint32_t bookmarks_count;
    struct timer round; // until the next look at all bookmarks
    struct absences absences;
    uint64_t absences_ranking; // the groups', at the last look at the members
    struct instant absences_due;
    struct instant erased_at; // when the last erasure arrived
};

// --- followers.c -------------------------------------------------------------------------------

uint32_t followers_timeout_ms(const struct groups *groups);
uint32_t followers_interval_ms(const struct groups *groups); // between two reports

// Notes which subscriptions this node has taken over or lost since the last call.
void followers_follow_ranking(struct groups *groups);

// Call it after the generation has changed.
void follower_note_generation(struct durable *durable);

// Call it after the fold has taken a checkpoint.
void follower_note_checkpoint(struct durable *durable);
void follower_deinit(struct follower *follower);

// Whether `phase` and `heard_at` are this node's own news, and have not gone stale.
bool follower_was_heard(const struct durable *durable);
// Whether this node has been the coordinator for a whole timeout.
bool follower_had_time(const struct durable *durable);
// Whether the follower, which is quiet, may be talking to a member that this node does not reach.
// It was heard at `sure_ms` since 1970, unless that is 0.
bool follower_may_be_cut_off(const struct durable *durable, uint64_t sure_ms);
// The reverse of followers_wall_ms. A time in the future is now.
struct instant followers_instant(const struct groups *groups, uint64_t wall_ms);
// Returns the time since 1970 of an instant in the past.
uint64_t followers_wall_ms(const struct groups *groups, struct instant then);

// Whether a reason that was given at this time may be shown. A later removal may have taken the
// event that it quotes.
bool follower_may_quote(const struct durable *durable, struct instant told_at);

// Takes the REPORT for a bookmark, and copies its texts. ERR_MEMORY changes nothing.
int follower_hear_report(struct durable *durable,
                         const struct request_subscriptions *report) MUST_CHECK;

// These return the newest note in the log, and the note that should be there. The phase is
// FOLLOWER_UNHEARD without a note. The reason is valid until the next event or report.
struct follower_note follower_stored_note(const struct durable *durable);
struct follower_note follower_current_note(const struct durable *durable);

// Fills all of the row but `lag_events`, `lag_ms` and `parked`, which must be set. `is_stand_in`:
// this node answers because the coordinator does not. `ready_ms` is from the count of the lag.
// Views are valid as above, or point to `room`.
void follower_describe(const struct durable *durable, bool is_stand_in, uint64_t ready_ms,
                       struct follower_row *row, uint8_t room[FOLLOWER_REASON_BYTES_MAX]);

// --- follower_workers.c ------------------------------------------------------------------------

// `is_sure`: a request has just come. The end of a connection or of a wait proves less.
void follower_hear_worker(struct durable *durable, bool is_sure);
// Returns the follower's `sure_at`, given that a worker's connection has lasted until now.
struct instant worker_connected_at(const struct durable *durable);
// The worker has left until its next scheduled run. Returns whether a checkpoint must say so.
bool worker_hear_end(struct durable *durable, uint32_t behind_ms) MUST_CHECK;

// Keeps the note of a tail that the group inherits, in the place of the previous one. ERR_MEMORY.
int worker_inherit(struct hosting *hosting, struct bytes tail) MUST_CHECK;

// Returns the note for the next checkpoint. It is empty for a bookmark. The reason may be in
// `room`.
struct follower_note worker_current_note(const struct durable *durable,
                                         uint8_t room[FOLLOWER_REASON_BYTES_MAX]);

// Call it with the failures of each stored note. Keeps their reason for when the group has closed.
void worker_keep_reason(struct hosting *hosting, const struct follower_failures *failures);

// Sets the row's reason and `heard_ago_ms`. `wait_ms` is for how long a job has been ready.
// `is_hidden` is the result of follower_may_be_cut_off.
enum follower_phase worker_describe(const struct durable *durable, const struct follower_note *note,
                                    uint64_t wait_ms, bool is_hidden, struct follower_row *row);

// Whether the subscription has a rate limit, and its workers take most of the jobs that it allows.
bool worker_keeps_up_with_rate(const struct durable *durable);

// Whether a job may have failed that is still unfinished or parked. The row's counts must be set.
bool worker_has_failed_jobs(const struct durable *durable, const struct follower_note *note,
                            const struct follower_row *row);

// --- follower_notes.c --------------------------------------------------------------------------

// Stores the current note of a bookmark if that is due. A later round retries after a failure.
void follower_save(struct durable *durable);

void followers_turn(struct groups *groups);
