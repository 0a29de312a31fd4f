// The decisions of one direction of a link, without I/O or a clock (docs/links.md).
//
// `step` says what the caller must do next. The caller reports the result through the function that
// the step names, or through copier_fail. Each of them sets the next step.
#pragma once

#include "client-cli/common/link_name.h"
#include "client-cli/link/link_batch.h"
#include "client-cli/link/link_pace.h"
#include "client-cli/link/link_position.h"

#define LINK_RIGHT_ADVICE "the token needs --link %s (weir access add)"

struct version_vector;

enum copier_step {
    COPIER_CONNECT,       // close both connections; at `until`, open them: copier_on_connected
    COPIER_READ_POSITION, // at `until`, read it linearizably at the target: copier_on_position
    COPIER_READ_BOOKMARK, // at the source: copier_on_bookmark
    COPIER_SUBSCRIBE,     // from `next.cursor`, or if that is NULL from the start that the user
                          // has chosen: copier_on_subscribed
    COPIER_COLLECT,       // ask copier_begin_probe. Wait for notices, but not beyond `until`:
                          // copier_on_event, _gone, _waiting, _caught_up and _probe, and then
                          // copier_on_collected
    COPIER_SEND,          // `parts` as a transaction, within `timeout_ms`: copier_on_answer
    COPIER_MOVE_BOOKMARK, // to `stored.cursor`: copier_on_bookmark_moved
    COPIER_STOP,          // with the exit status `status`
};

enum copier_tone { COPIER_REMARK, COPIER_WARNING };

// What to do with an event that the target has produced, and has lost in a restore or a wipe.
enum copier_on_lost { COPIER_LOST_WAIT, COPIER_LOST_RETURN, COPIER_LOST_SKIP };

struct copier_config {
    struct link_copy_rules rules;
    const char *const *patterns;
    size_t patterns_count;
    const char *start; // for messages: "the beginning"
    bool is_reset;     // write one position with the present options, and stop
    bool has_start;    // a reset replaces the cursor
    bool skips_misfits;
    bool fails_on_gone;
    enum copier_on_lost on_lost;
    bool is_target_remote;
    bool has_several_sources; // addresses, so a foreign cluster may be the fault of only one
    struct duration heartbeat;
    uint64_t seed;
    void (*say)(void *context, enum copier_tone tone, const char *text);
    void *context;
};

enum { COPIER_FORMER_MAX = 16, COPIER_SAID_MAX = 64 };

// The uuids of a cluster, and of those from whose backups it was restored.
struct copier_cluster {
    char id[WEIR_UUID_TEXT_SIZE];
    char former[COPIER_FORMER_MAX][WEIR_UUID_TEXT_SIZE];
    size_t former_count;
    bool may_lack_former;              // the node is catching up, and cannot tell yet
    uint64_t restore_counter;          // as in struct weir_connection
    const struct version_vector *held; // of a target, when its position was read; or NULL
};

struct copier_time {
    struct instant now;
    uint64_t utc_ms;
};

// Something at the source that the link cannot pass. The copies before it are stored first.
struct copier_obstacle {
    char text[LINK_STUCK_SIZE]; // empty if nothing blocks the link
    int status;                 // 0: try again later; otherwise stop with this exit status
};

// Why the source holds events back, although its subscription works.
struct copier_stall {
    bool was_refused;              // the last probe
    char cut_off[LINK_STUCK_SIZE]; // empty unless the last two probes were refused
    struct instant probe_at;
    struct instant probed_at;
    struct weir_id awaited;        // as in WEIR_MARK_WAITING; zeros: stable order does not wait
    struct instant overdue_at;     // from then on, another mark confirms that wait
    char overdue[LINK_STUCK_SIZE]; // empty until it is confirmed
    struct instant leave_at;       // when the next node is tried
    struct link_pace pace;         // only for the pauses between nodes
};

struct copier {
    enum copier_step step;
    struct instant until;
    struct buffer parts; // struct weir_part
    uint32_t timeout_ms;
    int status;

    struct copier_config config;
    char name[sizeof LINK_FOLDER "/" + LINK_NAME_BYTES_MAX]; // of the position's namespace
    struct copier_cluster source;
    struct copier_cluster target;
    struct link_pace pace;
    struct copier_stall stall;
    struct instant subscribed_at;   // INSTANT_NEVER: there is no subscription
    bool has_failed;                // since the link last worked
    uint64_t said[COPIER_SAID_MAX]; // hashes of the newest messages since then, as a ring
    size_t said_count;
    uint32_t setbacks;  // failed reads and batches since the link last worked
    uint64_t remarked;  // hash of the last text that may recur while it works
    bool has_told_loss; // of the present target

    // The position that the target holds.
    uint64_t version;            // of the position's namespace
    struct link_position stored; // at that version; without a cursor if it is unknown
    struct instant write_at;     // when a position is due although nothing was copied

    // The next position, and the copies that are stored with it.
    struct link_position next; // its cursor is the place where the batch begins
    struct link_batch batch;
    char *batch_end; // the cursor after the batch; NULL if an obstacle follows it
    struct copier_obstacle obstacle;
    char *sent_cursor;
    struct buffer sent_json;
    struct weir_draft sent_draft;
    struct instant sent_at;

    // Rivals.
    uint32_t conflicts;         // since this process last knew that it had no rival
    struct instant still_since; // the version has not changed since; INSTANT_NEVER: no standby

    char *bookmark; // the cursor to which it was last moved; NULL: unknown
    struct instant bookmark_at;
    bool has_waited; // since the target confirmed `stored`, so a reset may have replaced that
};

// The texts of the config must outlive the copier. All functions that return int return 0 or
// ERR_MEMORY, after which the copier can only be deinitialised.
int copier_init(struct copier *copier, const struct copier_config *config,
                struct instant now) MUST_CHECK;
void copier_deinit(struct copier *copier);

// The step has failed. A link tries again, and a reset stops with this exit status.
void copier_fail(struct copier *copier, int status, const char *text, struct instant now);

void copier_on_connected(struct copier *copier, const struct copier_cluster *source,
                         const struct copier_cluster *target, struct instant now);

// `newest` is the newest event of the position's namespace, or NULL. It must be read after
// `version`.
int copier_on_position(struct copier *copier, uint64_t version, const struct weir_event *newest,
                       struct copier_time time) MUST_CHECK;

// `cursor` is NULL if there is no bookmark.
int copier_on_bookmark(struct copier *copier, const char *cursor, struct instant now) MUST_CHECK;

// `cursor` is the place where the subscription begins.
int copier_on_subscribed(struct copier *copier, const char *cursor, struct instant now) MUST_CHECK;

// Ends COPIER_COLLECT before its first notice. The target may come back with an older position, so
// the copier connects again although it has nothing to send.
void copier_on_target_lost(struct copier *copier, struct instant now);

// Whether COPIER_COLLECT takes another notice.
bool copier_has_room(const struct copier *copier);

// Whether the caller must get the event with this id from the target, before it reports `event`.
bool copier_needs_original(const struct copier *copier, const struct weir_event *event,
                           struct weir_id *id_out);

// `original` is NULL unless the copier has needed it, and the target has it.
int copier_on_event(struct copier *copier, const struct weir_event *event,
                    const struct weir_event *original, uint64_t utc_ms) MUST_CHECK;
int copier_on_gone(struct copier *copier, const struct weir_gone *gone) MUST_CHECK;

// The marks with these names, in their order among the events.
void copier_on_waiting(struct copier *copier, struct weir_id awaited, struct instant now);
void copier_on_caught_up(struct copier *copier, struct instant now);

// Whether the caller must send a barrier to the source now. It does not wait for the answer, which
// may come after many events. `refusal` is NULL unless the node says that it has no leader.
bool copier_begin_probe(struct copier *copier, struct instant now);
void copier_on_probe(struct copier *copier, const char *refusal, struct instant now);

// `cursor` covers exactly the notices so far. `has_caught_up`: one of them said so.
int copier_on_collected(struct copier *copier, const char *cursor, bool has_caught_up,
                        struct instant now) MUST_CHECK;

// If libweir has refused the parts, the answer has only `err` and `text`, and `is_local` is set.
int copier_on_answer(struct copier *copier, const struct weir_produced *answer, bool is_local,
                     struct instant now) MUST_CHECK;

// `failure` is NULL if the bookmark has moved.
int copier_on_bookmark_moved(struct copier *copier, const char *failure,
                             struct instant now) MUST_CHECK;
