// A follower is a durable subscription, seen as the program that moves it: a worker, or the owner
// of a bookmark (docs/internals/groups.md, "Followers").
#pragma once

#include "proto/model/subscriptions/subscription_definition.h"

#define FOLLOWER_UNKNOWN UINT64_MAX
#define FOLLOWER_TEXT_STUCK "it has reported a failure: see its log"

enum {
    FOLLOWER_REASON_BYTES_MAX = 480,
    FOLLOWER_TIMEOUT_MS_DEFAULT = 60000,
    FOLLOWER_BEHIND_MS = 15 * 60000,
    FOLLOWER_NOTE_BYTES_MAX = 64 + sizeof FOLLOWER_TEXT_STUCK,
    FOLLOWER_FAILURES_MIN = 2, // a single failure says more about its event than about the follower
};

enum follower_kind {
    FOLLOWER_NONE, // the progress of a replay
    FOLLOWER_WORKER,
    FOLLOWER_LINK,
    FOLLOWER_ARCHIVE,
    FOLLOWER_BACKUP,
    FOLLOWER_PROCESSOR,
};

enum follower_kind follower_kind_of(struct bytes name,
                                    const struct subscription_definition *definition);
const char *follower_kind_name(enum follower_kind kind);

static inline bool follower_has_bookmark(enum follower_kind kind)
{
    return kind > FOLLOWER_WORKER;
}

// Backups and processors keep their positions elsewhere, so their bookmarks have no jobs to lose.
static inline bool follower_only_shows_progress(enum follower_kind kind)
{
    return kind == FOLLOWER_BACKUP || kind == FOLLOWER_PROCESSOR;
}

bool name_has_prefix(struct bytes name, const char *prefix);
// A stored bookmark of a link may lack its mark, so the name decides.
bool name_is_link_bookmark(struct bytes name);

// --- Notes -------------------------------------------------------------------------------------

// Notes store these numbers.
enum follower_phase {
    FOLLOWER_UNHEARD = 0, // in no note
    FOLLOWER_RUNNING = 1,
    FOLLOWER_ENDED = 2,
    FOLLOWER_SILENT = 3,
};

// The jobs that have failed, or the events that were skipped, since the last success.
struct follower_failures {
    uint64_t count;
    uint64_t first_ms;   // since 1970
    uint64_t last_ms;    // likewise; only a worker has it
    struct bytes reason; // of the last one; may be empty
};

// Whether there are several, and the first is at least `timeout_ms` old.
bool follower_is_failing(const struct follower_failures *failures, uint64_t now_ms,
                         uint64_t timeout_ms);

// The last news of a follower. That of a bookmark's owner is stored as the tail of a checkpoint,
// and that of a worker after the runs of the tail.
struct follower_note {
    enum follower_phase phase;
    uint64_t heard_ms;       // since 1970; 0: unknown
    struct bytes reason;     // why it is stuck; empty if it is not
    uint32_t behind_ms;      // a longer lag makes it behind; 0: FOLLOWER_BEHIND_MS
    bool may_be_heard_later; // `heard_ms` is from an earlier note, which reports may have followed
    uint64_t skipped;        // events that the owner has left out
    struct follower_failures failures;
};

// Copies the text as one line of valid UTF-8, cut between two characters. Returns the copy.
struct bytes follower_clean_reason(struct bytes text, uint8_t out[FOLLOWER_REASON_BYTES_MAX]);

// Appends a note without its reasons, because they may quote an event, and no erasure reaches a
// checkpoint. FOLLOWER_TEXT_STUCK replaces the reason for being stuck. ERR_MEMORY.
int follower_note_encode(const struct follower_note *note, struct buffer *out) MUST_CHECK;
// Returns false if the tail is not a note. Stored reasons are dropped or replaced in the same way.
bool follower_note_decode(struct bytes tail, struct follower_note *note_out);

// --- Rows --------------------------------------------------------------------------------------

// Kind and state travel as words, so that a client can show those of later versions.
struct follower_row {
    struct bytes name;
    struct bytes kind;
    struct bytes state;
    struct bytes reason; // may be empty, unless it is stuck or failing
    uint64_t lag_events; // these four may be FOLLOWER_UNKNOWN
    uint64_t lag_ms;
    uint64_t heard_ago_ms;
    uint64_t parked;
    uint64_t skipped;
    uint32_t consumers;
    uint32_t report_every_ms;
    bool is_stalled;
    bool is_failing;     // does not travel: the state says it
    bool is_paused;      // likewise
    bool is_lag_partial; // the count is a lower bound
    bool is_parked_partial;
};

// Sets the state from the arguments and the row's reason, which says why the follower is stuck.
// `failure` is empty unless the follower is failing, and may become the row's reason.
void follower_row_judge(struct follower_row *row, enum follower_phase phase, struct bytes failure,
                        bool is_behind);

// Appends the row (docs/protocol.md). ERR_MEMORY.
int follower_row_encode(const struct follower_row *row, struct buffer *out) MUST_CHECK;
// The views point into `encoded`. Bytes after the row are ignored. ERR_INVALID.
int follower_row_decode(struct bytes encoded, struct follower_row *row_out) MUST_CHECK;
