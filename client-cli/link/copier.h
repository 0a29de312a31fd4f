// The decisions of one direction of a link, without I/O or a clock (docs/links.md).
//
// `step` says what the caller must do next. The caller reports the result through the function that
// the step names, or through copier_fail. Each of them sets the next step.
#pragma once

#include "client-cli/common/link_name.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/said.h"
#include "client-cli/common/skip_series.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/link/link_batch.h"
#include "client-cli/link/link_pace.h"
#include "client-cli/link/link_position.h"

#define LINK_RIGHT_ADVICE "the token needs --link %s (weir access add)"

enum copier_step {
    COPIER_CONNECT,       // close both connections; at `until`, open them: copier_on_connected
    COPIER_READ_POSITION, // at `until`, read it linearizably at the target: copier_on_position
    COPIER_READ_BOOKMARK, // at the source: copier_on_bookmark
    COPIER_REVIEW,        // a first run or a reset: copier_on_start_found, copier_accepts_finding,
                          // the counts in `review`, copier_on_twins, and copier_on_reviewed
    COPIER_SUBSCRIBE,     // ask copier_accepts_finding; from copier_read_cursor, with
                          // copier_safe_point_events: copier_on_subscribed
    COPIER_COLLECT,       // ask copier_begin_probe. Wait for notices, but not beyond `until`:
                          // copier_on_event, _gone, _safe_point, _waiting, _caught_up and _probe,
                          // and then copier_on_collected, or copier_on_source_lost
    COPIER_SEND,          // `parts` as a transaction, within `timeout_ms`, and resumable if it has
                          // a `key`: perhaps copier_on_pieces_kept, and copier_on_answer
    COPIER_CHECK_RIGHTS,  // for the one chosen copy, which was denied: copier_on_rights_checked
    COPIER_MOVE_BOOKMARK, // ask copier_accepts_bookmark; to `stored.cursor`, unless the node lags:
                          // copier_on_bookmark_moved
    COPIER_HALT_BOOKMARK, // ask the same; to the beginning: copier_on_bookmark_halted
    COPIER_STOP,          // with the exit status `status`: a reset, or --on-gone fail
};

enum copier_tone { COPIER_REMARK, COPIER_WARNING };

// What to do with an event that the target has produced, and has lost in a restore or a wipe.
enum copier_on_lost { COPIER_LOST_WAIT, COPIER_LOST_RETURN, COPIER_LOST_SKIP };

// Says whether a reset copies or skips the older events of new patterns.
enum copier_older { COPIER_OLDER_REFUSE, COPIER_OLDER_COPY, COPIER_OLDER_SKIP };

struct copier_config {
    struct link_copy_rules rules;
    const char *const *patterns;
    size_t patterns_count;
    const char *start;  // for messages: "the beginning"
    bool is_reset;      // write one position with the present options, and stop
    bool has_start;     // a reset replaces the cursor
    bool starts_at_end; // so its cursor is certainly one of the source
    bool only_reviews;  // a reset stops before it writes
    enum copier_older older;
    bool skips_misfits;
    bool fails_on_gone;
    enum copier_on_lost on_lost;
    bool is_target_remote;
    struct duration heartbeat;
    uint64_t seed;
    void (*say)(void *context, enum copier_tone tone, const char *text);
    int (*confirm)(void *context); // asks before a reset; returns 0 or the exit status
    void *context;
};

enum {
    COPIER_OWNER_SIZE = 64,
    COPIER_ROUTES_MAX = 4096,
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

// The safe points that the source sends.
struct copier_safety {
    bool are_dense; // wherever the node knows one; otherwise after many events, which is faster
    size_t dense_copies; // so many further copies need dense points
};

// The work that outlasts a connection, because the line has carried a part of it.
struct copier_carry {
    bool is_kept;          // the batch and `next` belong to `version`, and are not read again
    bool has_advanced;     // on the present connections
    uint32_t idle_tries;   // failures since it last advanced
    struct instant since;  // when it last advanced
    uint64_t transactions; // counts the keys
};

// A cursor that was found ahead of the source, which will pass it in time.
struct copier_halt {
    char *cursor;                   // NULL: none, or the bookmark records the halt
    bool is_recorded;               // so nothing is copied before the bookmark has been read
    bool is_of_start;               // the link has never run
    char text[LINK_STUCK_SIZE * 2]; // for people
    uint64_t lagged_ms;             // UTC: when a node first lacked the start of a first run; or 0
};

struct copier_bookmark {
    const char *cursor;
    const char *patterns; // as in a position
    struct bookmark_owner owner;
};

// The events that a first run or a reset would skip, or store twice.
struct copier_review {
    struct version_vector start;
    bool goes_back; // --older copy replaces the cursor
    bool counts_passed;
    uint64_t passed;             // events before the start that the link has not copied
    bool has_more;               // the count was cut short
    char first_passed[96];       // a namespace
    char twins[LINK_STUCK_SIZE]; // a message about an event that both clusters have; or empty
    bool would_double;           // that event lies after the start
    bool is_confirmed;           // the operator has agreed
    uint64_t doomed;             // events before a first run's start that a policy would remove
    bool may_doom_more;          // the source has cut that count short
};

struct copier {
    enum copier_step step;
    struct instant until;
    struct buffer parts; // struct weir_part
    uint32_t timeout_ms;
    char key[LINK_RUN_SIZE + 24]; // may be empty
    int status;

    struct copier_config config;
    char name[sizeof LINK_FOLDER "/" + LINK_NAME_BYTES_MAX]; // of the position's namespace
    struct link_cluster source;
    struct link_cluster target;
    struct link_pace pace;
    struct copier_stall stall;
    struct copier_safety safety;
    struct copier_carry carry;
    struct copier_halt halt;
    struct instant subscribed_at;  // INSTANT_NEVER: there is no subscription
    bool has_failed;               // since the link last worked
    char failure[LINK_STUCK_SIZE]; // the last of those failures
    bool is_refused;               // its cause is the state of a cluster, and not a bad line
    struct instant failed_at;      // when that was
    struct instant fails_since;    // the first of them without progress before it
    struct said said;              // since then
    uint32_t setbacks;             // failed reads and batches since the link last worked
    uint64_t remarked;             // hash of the last text that may recur while it works
    bool has_told_loss;            // of the present target
    struct copier_review review;
    uint32_t samples_cut;      // how often in a row a review has failed to compare its samples
    char lag[LINK_STUCK_SIZE]; // empty unless the source's node has not reached the position
    struct instant lags_since; // INSTANT_NEVER: a node with a majority has reached it since
    bool checked_routes[COPIER_ROUTES_MAX]; // by a hash: the target had no twin of a sample
    struct instant routes_expire_at;

    // The position that the target holds.
    uint64_t version;            // of the position's namespace
    struct link_position stored; // at that version; without a cursor if it is unknown
    struct instant write_at;     // when a position is due although nothing was copied

    // The next position, and the copies that are stored with it.
    struct link_position next; // its cursor is the place where the batch begins
    struct link_batch batch;
    char *batch_end;  // the cursor after the batch; NULL if an obstacle follows it
    uint64_t skipped; // events after the last copy of the batch, which `next` does not count yet
    uint64_t missed;  // the same for the notices in the whole batch
    struct skip_series skipping; // its `since` is INSTANT_NEVER until the next step is chosen
    struct weir_id last_skipped; // it comes again after a failure, but counts once in `skipping`
    struct copier_obstacle obstacle;
    struct reason denial; // the last refusal of copies
    char *sent_cursor;
    struct buffer sent_json;
    struct weir_draft sent_draft;
    struct instant sent_at;

    // Rivals.
    uint32_t conflicts;         // since this process last knew that it had no rival
    struct instant still_since; // the version has not changed since; INSTANT_NEVER: no standby

    char *bookmark; // the cursor to which it was last moved; NULL: unknown
    struct instant bookmark_at;
    bool owns_bookmark;                     // it has moved it, and has found no other owner since
    char other_owner[COPIER_OWNER_SIZE];    // for people: from whom a reset takes it; or empty
    char other_source[WEIR_UUID_TEXT_SIZE]; // whose position a reset replaces; or empty
    bool has_waited; // since the target confirmed `stored`, so a reset may have replaced that
};

// The texts of the config must outlive the copier. All functions that return int return 0 or
// ERR_MEMORY, after which the copier can only be deinitialised.
int copier_init(struct copier *copier, const struct copier_config *config,
                struct instant now) MUST_CHECK;
void copier_deinit(struct copier *copier);

// The step has failed. A link tries again, and a reset stops with this exit status.
void copier_fail(struct copier *copier, int status, const char *text, struct instant now);

void copier_on_connected(struct copier *copier, const struct link_cluster *source,
                         const struct link_cluster *target, struct instant now);

// `newest` is the newest event of the position's namespace, or NULL. It must be read after
// `version`.
int copier_on_position(struct copier *copier, uint64_t version, const struct weir_event *newest,
                       struct copier_time time) MUST_CHECK;

// `bookmark` is NULL if the source has none, also in copier_accepts_bookmark.
int copier_on_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                       struct instant now) MUST_CHECK;

// `cursor` is the start that the user has chosen, or NULL if `next.cursor` is set already.
int copier_on_start_found(struct copier *copier, const char *cursor) MUST_CHECK;

// Both clusters have the event of which one has this copy. `id` is its id at the source.
void copier_on_twins(struct copier *copier, const struct link_lineage *copy, struct weir_id id);
void copier_on_reviewed(struct copier *copier, struct instant now);

// Whether the step goes on at the source's node, of which the finding tells how far it has reached
// `next`. If not, it sets another step.
bool copier_accepts_finding(struct copier *copier, const struct position_finding *finding,
                            struct instant now);

// The cursor up to which the source has been read. With `carry.is_kept`, it may lie inside a
// produce, so the source's node must have reached it.
const char *copier_read_cursor(const struct copier *copier);

// The subscription's option `safe_point_events`.
uint64_t copier_safe_point_events(const struct copier *copier);

// `cursor` is the place where the subscription begins.
int copier_on_subscribed(struct copier *copier, const char *cursor, struct instant now) MUST_CHECK;

// Ends COPIER_COLLECT before its first notice. The target may come back with an older position, so
// the copier connects again although it has nothing to send.
void copier_on_target_lost(struct copier *copier, struct instant now);

// Whether COPIER_COLLECT takes another notice.
bool copier_has_room(const struct copier *copier);

// Whether the last copies cannot be sent before a further notice, so the caller should wait for it.
bool copier_awaits_safe_point(const struct copier *copier);

// Whether the caller must get the event with this id from the target, before it reports `event`.
bool copier_needs_original(const struct copier *copier, const struct weir_event *event,
                           struct weir_id *id_out);

// Whether the event is a copy that another link has made from the target.
bool copier_is_echo(const struct copier *copier, const struct weir_event *event);

// Whether the caller must look for a twin at the target, and report the result to
// copier_on_twin_checked. If a twin exists, it does not report `event`.
bool copier_needs_twin_check(const struct copier *copier, const struct weir_event *event,
                             struct link_lineage *copy_out);
void copier_on_twin_checked(struct copier *copier, const struct weir_event *event,
                            const struct link_lineage *copy, bool has_twin, struct instant now);

// `original` is NULL unless the copier has needed it, and the target has it.
int copier_on_event(struct copier *copier, const struct weir_event *event,
                    const struct weir_event *original, uint64_t utc_ms) MUST_CHECK;
int copier_on_gone(struct copier *copier, const struct weir_gone *gone) MUST_CHECK;

// The marks with these names, in their order among the events.
void copier_on_safe_point(struct copier *copier);
void copier_on_waiting(struct copier *copier, struct weir_id awaited, struct instant now);
void copier_on_caught_up(struct copier *copier, struct instant now);

// Whether the caller must send a barrier to the source now. It does not wait for the answer, which
// may come after many events. `refusal` is NULL unless the node says that it has no leader.
bool copier_begin_probe(struct copier *copier, struct instant now);
void copier_on_probe(struct copier *copier, const char *refusal, struct instant now);

// `cursor` covers exactly the notices so far. `has_caught_up`: one of them said so.
int copier_on_collected(struct copier *copier, const char *cursor, bool has_caught_up,
                        struct instant now) MUST_CHECK;

// The subscription has failed after the notices up to this cursor. Call copier_fail next.
int copier_on_source_lost(struct copier *copier, const char *cursor) MUST_CHECK;

// The target's node has confirmed further pieces of the transaction.
void copier_on_pieces_kept(struct copier *copier);

// If libweir has refused the parts, the answer has only `err` and `text`, and `is_local` is set.
int copier_on_answer(struct copier *copier, const struct weir_produced *answer, bool is_local,
                     struct instant now) MUST_CHECK;

// `pattern` is one for which the token has no right at all, or NULL.
int copier_on_rights_checked(struct copier *copier, const char *pattern,
                             struct instant now) MUST_CHECK;

// Whether the link may change this bookmark. If not, COPIER_MOVE_BOOKMARK becomes another step.
bool copier_accepts_bookmark(struct copier *copier, const struct copier_bookmark *bookmark,
                             struct instant now);

// The owner that the bookmark gets in this step.
struct bookmark_owner copier_bookmark_owner(const struct copier *copier);

// `failure` is NULL if the bookmark was changed, or belongs to another target.
void copier_on_bookmark_halted(struct copier *copier, const char *failure, struct instant now);

// `failure` is NULL if the bookmark has moved.
int copier_on_bookmark_moved(struct copier *copier, const char *failure,
                             struct instant now) MUST_CHECK;
