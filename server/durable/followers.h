// A node's knowledge of the programs that follow the log (docs/internals/groups.md, "Followers").
// followers.c hears and judges them, follower_notes.c stores changes, and follower_calls.c answers.
#pragma once

#include "proto/model/follower.h"
#include "server/session/timer.h"

struct durable;
struct groups;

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
    struct buffer reason;
    uint32_t behind_ms;           // as in the note
    struct instant reason_due_at; // a note with the same phase is not stored earlier

    struct follower_count lag;
    struct follower_count parked;
};

// A part of struct groups.
struct followers {
    uint64_t ranking; // the groups', when `is_foreign` was set; 0 before the first turn
    uint32_t bookmarks_count;
    struct timer round; // until the next look at all bookmarks
};

// --- followers.c -------------------------------------------------------------------------------

uint32_t followers_timeout_ms(const struct groups *groups);
uint32_t followers_interval_ms(const struct groups *groups); // between two reports

// Notes which subscriptions this node has taken over or lost since the last call.
void followers_follow_ranking(struct groups *groups);

// Call it after the generation has changed.
void follower_note_generation(struct durable *durable);

void follower_hear_worker(struct durable *durable);
// Copies the reason. ERR_MEMORY changes nothing.
int follower_hear_report(struct durable *durable, struct bytes reason, bool has_ended,
                         uint32_t behind_ms) MUST_CHECK;

// These return the newest note in the log, and the note that should be there. The phase is
// FOLLOWER_UNHEARD without a note. The reason is valid until the next event or report.
struct follower_note follower_stored_note(const struct durable *durable);
struct follower_note follower_current_note(const struct durable *durable);

// Fills all of the row but its counts and `lag_ms`, which must be set. `is_stand_in`: this node
// answers because the coordinator does not. `ready_ms` is from the count of the lag. Views are
// valid as above.
void follower_describe(const struct durable *durable, bool is_stand_in, uint64_t ready_ms,
                       struct follower_row *row);

// --- follower_notes.c --------------------------------------------------------------------------

// Stores the current note of a bookmark if that is due. A later round retries after a failure.
void follower_save(struct durable *durable);

void followers_turn(struct groups *groups);
