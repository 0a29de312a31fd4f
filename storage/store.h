// The log: appends are collected, committed in groups and published; everything a node holds is
// read back by position and filter. One implementation, over two disks (disk.h), as step
// functions: threads call them in production (store_threads.h), a scheduler in the simulator.
//
// Each loop owns a port. It submits through its port and takes completions from it after its wake
// function was called (from any thread; calls coalesce). Nothing completes inside the call that
// submits it. Nothing is acknowledged, readable or published before it is durable.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/base/latency.h"
#include "proto/model/events/block.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/filter.h"
#include "proto/model/requests/produce_tag.h"
#include "storage/causal/view.h"
#include "storage/read.h"

struct data_dir;
struct disk;
struct key_probe;
struct store;
struct store_port;

// The families of the two disks, in this order.
enum { LOG_CHUNKS, LOG_STRANDS, LOG_ARRIVALS, LOG_META, LOG_FAMILIES };
enum { INDEX_META, INDEX_NAMESPACES, INDEX_POSTINGS, INDEX_SHEETS, INDEX_ROWS, INDEX_FAMILIES };
extern const char *const LOG_FAMILY_NAMES[LOG_FAMILIES];
extern const char *const INDEX_FAMILY_NAMES[INDEX_FAMILIES];

struct store_config {
    uint16_t actor;            // this node's; 0: none yet, see APPEND_ACTOR
    bool compress;             // LZ4 bodies
    bool is_read_only;         // nothing is written to the log, nothing is accepted
    bool accept_loss;          // open although the walk of the strands found a hole
    bool has_peers;            // the same: what is lost is pulled from them again
    bool has_lost_log;         // the newest part of the log of writes is missing, which is accepted
    uint64_t counters_dropped; // that may have been issued above the lease: see --drop-torn-log
    uint64_t recent_bytes_max; // the cache of recent blocks
    uint64_t index_bytes_max;  // memory of the indexer
    uint64_t latest_bytes_max; // of all `struct latest` and the cached streams; 0: 16 MiB
    size_t quick_load_bytes_max; // of the cached events that store_try_read answers; 0: none
    uint64_t index_stale_min;    // fewer swept events cause no rebuild of the index; 0: the default
    uint64_t list_bytes_max;     // of the lists of expired namespaces in one folder; 0: the default
    size_t held_back_bytes_max;  // beyond it, events become visible in larger steps; 0: 1 MiB
    uint32_t chunk_batch_max; // a read looks up so many chunks at once; 0: as many as a disk takes
    uint64_t reserve_bytes;   // free disk space below which produce is refused; read-only: twice
                              // what the index leaves free where it is
    struct data_dir *dir;     // produce is refused once it was removed; NULL if there is none
    uint64_t walk_bytes;      // how much of each strand is walked after an unclean stop
    uint64_t seed;            // for keyed hashes
    uint64_t run;             // of the node's identity; it shows whether the last run kept tags
    bool is_copy;             // the directory was put here since the last run
    uint32_t lanes_max;       // of each kind in the table of tags; 0: the default
    // Keys of attributes that the index leaves out; a `*` at the end stands for any rest. The list
    // ends with NULL, may be NULL, and is read only by store_open.
    const char *const *unindexed_attributes;
    // Told when the index is built again, and why; NULL: nobody. Called by the indexing thread.
    void (*warn)(void *context, const char *text);
    void *warn_context;
    uint64_t now_ms; // since 1970; 0: not known
};

// What opening found, for the log file and for status.
struct store_recovery {
    bool was_clean;
    uint64_t chunks_walked;
    uint64_t counter_next; // where this node's ids go on
    struct reason loss;    // text not empty: all that is missing, accepted or to be pulled again
};

// Recovers (head check, walk of the strands, lease), syncs what was recovered, and reads the
// index's watermark. The index is derived: one that is damaged, of another version or of another
// log is emptied and built again, at any time; until then, and if that is not possible, reads look
// through the log.
// Both disks stay the caller's. ERR_CORRUPT (a hole in a strand: the reason says exactly what is
// missing and names --accept-loss), ERR_VERSION, ERR_IO, ERR_MEMORY.
int store_open(const struct store_config *config, struct disk *log, struct disk *index,
               struct store **store_out, struct store_recovery *recovery_out,
               struct reason *reason) MUST_CHECK;

// Marks the log clean, sets the lease back to the clock, flushes the index. Everything submitted
// must have been taken, ports closed and threads stopped before. An error means "not clean".
int store_close(struct store *store) MUST_CHECK;

// Frees without marking anything: what a crash leaves behind.
void store_abandon(struct store *store);

// --- Ports -------------------------------------------------------------------------------------

typedef void store_wake(void *context); // called from other threads; must not block or call back

int store_port_open(struct store *store, store_wake *wake, void *context,
                    struct store_port **port_out) MUST_CHECK;
void store_port_close(struct store_port *port); // nothing may be outstanding

// Call after each wake, before taking completions: adopts the newest published state. Port state
// (vector, ordinal, fatal error) changes only here.
void store_port_refresh(struct store_port *port);

// Everything that was stored at the last refresh: as a set, and as the arrival ordinal of its
// newest chunk (0: none). Every chunk of an ordinal up to it is in the vector and no other.
const struct version_vector *store_port_vector(const struct store_port *port);
uint64_t store_port_ordinal(const struct store_port *port);

// The part of those events that is visible, because its causes are. This node's own events are
// visible at once, unless earlier ones are held back, which it must have fetched from a peer.
const struct causal_view *store_port_causal(const struct store_port *port);

static inline const struct version_vector *store_port_shown(const struct store_port *port)
{
    return &store_port_causal(port)->shown;
}

// A trim, or a removal of the policy `last`, hides events at once, although the events that replace
// them may be held back. Returns the newest such removal of a matching namespace that is not
// visible yet, and takes a counter from `reach_min` on; or the none id. Does not read the disk, so
// it may return an id needlessly.
struct event_id store_port_held_back_trim(struct store_port *port, const struct filter *filter,
                                          uint64_t reach_min);

// The serial number of the newest removal or loss, as of the last refresh; 0 if there was none.
// When it changes, blocks that were taken from the store earlier may contain removed events.
uint64_t store_port_gone_serial(const struct store_port *port);

// Returns a digest of the ranges that were given up, or 0 if no range was given up.
uint32_t store_port_losses(struct store_port *port);

// Returns false if no removal or loss with a serial above *serial takes an event that matches the
// filter (NULL means everything), lies above `lower` and inside `upper`. Raises *serial to the
// newest. Does not read the disk, so it may return true needlessly.
bool store_port_may_be_gone(struct store_port *port, const struct filter *filter,
                            const struct version_vector *lower, const struct version_vector *upper,
                            uint64_t *serial);

// The same, but leaves out the trims: a step that was read before a trim may still be sent.
bool store_port_may_be_withdrawn(struct store_port *port, const struct filter *filter,
                                 const struct version_vector *lower,
                                 const struct version_vector *upper, uint64_t *serial);

// Adds the events to `removed` that the removals above `serial` may take, if they match the filter
// and reach inside `upper`. Returns false if that needs the disk, or more memory.
bool store_port_list_removed(struct store_port *port, const struct filter *filter,
                             const struct version_vector *upper, uint64_t serial,
                             struct position *removed);

// Raises `floor` by the trims above `serial` of the filter's only namespace. Every numbered event
// of that namespace inside the result is removed. Leaves out the trims that need the disk, or more
// memory.
void store_port_find_trims(struct store_port *port, const struct filter *filter, uint64_t serial,
                           struct version_vector *floor);

// Raises `missing` to cover the removals that may have made holes of this log, and that have not
// arrived or lie in a lost range. ERR_MEMORY.
int store_missing_removals(struct store *store, struct version_vector *missing) MUST_CHECK;

// Whether one of a member's removals has an id at which the log may have an event of a branch.
bool store_port_reaches_branch(struct store_port *port, const struct version_vector *removals);

// Whether one of these removals may have arrived as a hole, and the later removal that replaced it
// is still missing.
bool store_port_may_lack_successors(struct store_port *port, const struct version_vector *removals);

// Whether the log lacks only retired actors' removals of these, and one of them may never arrive.
bool store_port_misses_only_sealed(struct store_port *port, const struct version_vector *removals);

// Lowers the vector so that it includes no event after a seal, whether this log has it or not.
void store_port_cut_at_seals(struct store_port *port, struct version_vector *vector);

// Whether the cursor includes every event that is gone.
bool store_port_is_past_gone(struct store_port *port, const struct version_vector *cursor);

// Returns a serial up to which the event of every removal has a lower counter; it may be 0.
uint64_t store_port_gone_before(struct store_port *port, uint64_t counter);

// 0, or the error (ERR_IO, ERR_CORRUPT) after which this store commits nothing any more: the
// outcome of what was in flight is unknown, the process must end.
int store_port_fatal(const struct store_port *port);

// --- Append ------------------------------------------------------------------------------------

// A run: events back to back that fit one chunk (at most CHUNK_EVENTS_MAX events and
// CHUNK_BODY_BYTES_CLOSE bytes, or one event). The submitter cuts its produce into runs while it
// validates, so that the commit never looks at single events.
//
// A run that no other will share a chunk with may come compressed (chunk_compress_body), so that
// the commit, which is one thread, need not: then it takes compressed_length bytes of the append.
struct append_run {
    uint32_t length;            // plain
    uint32_t compressed_length; // 0: it is plain
    uint16_t count;
};

enum append_kind {
    APPEND_PRODUCE, // events of this node, ids are assigned in the commit; atomic
    APPEND_CHUNKS, // whole chunks of one other actor, validated; the last produce may lack its rest
    APPEND_SYSTEM, // as APPEND_PRODUCE; chunks of their own, with CHUNK_HAS_SYSTEM
    APPEND_RECORDS, // `records`: kept beside the log, synced (store_records)
    APPEND_PROMISE, // -> `first`: never again will a counter up to it be issued; `head`: where the
                    // strand up to it ends. Below the lease on the disk, after all before it.
    APPEND_ACTOR,   // this node has `actor` from now on, and ids above `first`; the lease is synced
    APPEND_YIELD,   // this node has no actor any more, if nothing was issued under the one it has
    APPEND_REPAIR,  // `bytes`: one chunk, to take the place of a damaged or missing one. Or an
                    // empty range around the damaged chunk at `actor`, `first`. Or no bytes: that
                    // chunk is rebuilt if it is an empty range, else STORE_NOT_FOUND
    APPEND_HOLLOW,  // `actor`, `first`, `last`: lost everywhere; the strand goes on behind it.
                    // `bytes`: 16, the hash that the next chunk names; or none, for a range that
                    // is held
    APPEND_VOTE, // `bytes` as in CHUNKS, or none, and `records`: both or neither. Chunks that are
                 // held already are no error
    APPEND_SKIP_CAUSE, // no event waits for those of `actor` from `first` to `last`, until that
                       // strand grows; STORE_DUPLICATE if it has reached `first`
    APPEND_SHOW, // makes `shown` visible, and gives up `causes`. STORE_GAP: they do not fit the log
    APPEND_FIND_TAG, // looks `tag` up, and changes nothing
    APPEND_SHUT_OUT, // the same; unless it is found, no attempt up to this one is ever stored
    APPEND_FOUND,    // a produce that is stored as `first`, `actor`, `events`: only `tag` is new
};

// The tag of a produce. The results are 0, or:
// - STORE_REPEATED: `first`, `actor` and `events` are those of the attempt that was stored;
// - STORE_OBSOLETE: the lane has seen this attempt or a later one, or other events under this tag;
// - STORE_FORGOTTEN: it is a repeat, and an earlier attempt may have left the table.
struct append_tag {
    struct lane_attempt attempt;
    uint64_t digest; // of the events
    int64_t sent_ms; // of the first attempt, on the clock of `uptime_ms`
};

// Kept for the cluster, durable once the append is completed. An empty value removes the key. One
// is for the log itself: proto/model/cluster/cut_record.h.
struct append_record {
    struct bytes key; // 1 to 200 bytes
    struct bytes value;
};

// One append. The submitter owns the memory (it may be embedded) and must leave it alone from
// store_append until store_port_take_append returns it.
struct append {
    struct append *next;     // the store's
    struct store_port *port; // the store's
    enum append_kind kind;
    struct bytes bytes;            // the events or chunks, encoded
    const struct append_run *runs; // APPEND_PRODUCE
    struct bytes system_event;     // PRODUCE, SYSTEM: an encoded event that follows atomically
    bool is_separate;              // PRODUCE: not atomic; each chunk ends a produce
    uint32_t runs_count;
    uint32_t events;                     // how many events in all
    uint16_t actor;                      // ACTOR, HOLLOW; PRODUCE, SYSTEM: a result
    uint64_t last;                       // HOLLOW
    bool needs_space;                    // VOTE: refused below the disk reserve
    const struct append_record *records; // RECORDS, VOTE
    uint32_t records_count;
    // Shared by appends that must not overtake each other; may be NULL. When one of them fails, the
    // store sets it to the error that the later ones get: the same, or ERR_FULL after a refused
    // tag. The submitter clears it when all have returned.
    int *pipeline_error;
    // CHUNKS, REPAIR: includes the removals that explain the holes in thin chunks; may be NULL
    const struct version_vector *removals;
    // CHUNKS, VOTE: includes the causes of the chunks and of the recorded slot; may be NULL
    const struct version_vector *causes;
    const struct version_vector *shown; // SHOW: events that include their other causes
    struct append_tag tag;              // FIND_TAG, SHUT_OUT; optional: PRODUCE, SYSTEM, FOUND
    uint64_t uptime_ms;                 // of this run, at the submission
    bool is_patient;                    // it may wait for another commit, see store_port_defer
    bool has_ttl; // PRODUCE, CHUNKS, VOTE: some events may have a time to live
    // PRODUCE: some events may be in the folders of MQTT. No run is compressed, because the commit
    // cuts the runs, and gives these events chunks with CHUNK_HAS_SYSTEM.
    bool has_mqtt;
    uint32_t owner; // the submitter's: whose it is
    // results
    int result;     // 0, STORE_DUPLICATE, STORE_GAP, STORE_FORK, STORE_ISSUED; ERR_FULL,
                    // ERR_UNKNOWN, ERR_CLOSED, ERR_LIMIT (counters from nowhere, or used up),
                    // ERR_INVALID; PRODUCE, SYSTEM: ERR_INVALID without an actor alone
    uint64_t first; // PRODUCE: counter of the first event, the others follow by 1; PROMISE;
                    // REPAIR, STORE_GAP: where the chunk begins that comes first, 0: unknown
    uint64_t head;  // PROMISE
};

// REPAIR: it is whole already; what is behind it, and names its hash, is damaged too and comes
// first; it is not the chunk that was there (not of that place at all: ERR_INVALID). HOLLOW: it is
// held whole; it begins behind the head; its bounds or its hash are not the strand's. CHUNKS: all
// of them are held; something before them is not held; they contradict what is held (a chunk that
// overlaps, or whose `prev_hash` is not the hash of the chunk that it follows). YIELD: something
// was issued, here or in front of it.
enum { STORE_DUPLICATE = 1, STORE_GAP = 2, STORE_FORK = 4, STORE_ISSUED = 8 };
enum { STORE_REPEATED = 9, STORE_OBSOLETE = 10, STORE_FORGOTTEN = 11 }; // see struct append_tag

// Queues it; it is handed to the commit with the next store_port_flush at the latest.
void store_append(struct store_port *port, struct append *append);

// Hands over everything queued or deferred: one lock, one wake-up. Once per loop turn.
void store_port_flush(struct store_port *port);

// Before a flush or a claim: lets the queued appends wait, if all of them are patient. They then
// join the next commit of any port. They start their own commit when 4 KiB are waiting, or from a
// budget of 100 commits that refills at five a second. Returns true if they wait: the owner then
// neither flushes nor claims, and calls this again at store_port_deadline, which is at most 200 ms
// away.
bool store_port_defer(struct store_port *port, struct instant now);
struct instant store_port_deadline(const struct store_port *port); // or INSTANT_NEVER

// Instead of a flush, for an owner that can afford to wait for the disk. True: there was one small
// append, and the caller has the turn to commit it: it must call store_run_commit soon. False:
// nothing has changed.
bool store_port_claim_commit(struct store_port *port);

// The next completed append, in the order of submission of this port; NULL: none.
struct append *store_port_take_append(struct store_port *port);

// Raises the clock to a counter seen elsewhere (Lamport). One that is more than COUNTER_JUMP_MAX
// ahead of it, or above COUNTER_MAX, is passed over. Any thread.
void store_clock_raise(struct store *store, uint64_t counter);

// No event is due before this time. Returns UINT64_MAX if no event has a time to live. The time may
// be too early, until READ_EXPIRED has corrected it. Any thread.
uint64_t store_next_due_ms(struct store *store);

// Whether produce should wait because the indexer is too far behind. Any thread.
bool store_is_congested(const struct store *store);

// Returns the table of numbered_names.h, which the store owns. Any thread.
struct numbered_names *store_numbered_names(struct store *store);

// Whether the index is missing, or far behind because it is being rebuilt. Any thread.
bool store_lacks_index(const struct store *store);

// What strands end with, as of the port's last refresh; sorted by actor. Valid until the next one.
struct strand_end {
    uint16_t actor;
    uint64_t last;
    struct hash128 hash;
};
const struct strand_end *store_port_ends(const struct store_port *port, uint32_t *count_out);
// The end of this actor's strand; NULL if the log has none of it.
const struct strand_end *store_port_end(const struct store_port *port, uint16_t actor);

// Every record (APPEND_RECORDS). Blocking; at a start. The callback's error ends it.
typedef int store_record_found(void *context, struct bytes key, struct bytes value);
int store_records(struct store *store, store_record_found *found, void *context) MUST_CHECK;

// Every event of that system namespace that can be read, in the order of their chunks' ids; of all
// namespaces that begin with it, if it ends in a slash. Blocking; at a start.
typedef int store_event_found(void *context, struct bytes space, struct event_id id,
                              struct bytes data);
int store_system_events(struct store *store, const char *name, store_event_found *found,
                        void *context) MUST_CHECK;
// Visits the copies of the changes of access, policies and subscriptions whose events were given
// up. Blocking; any thread. Returns the first error of the callback or the disk.
int store_lost_changes(struct store *store, store_event_found *found, void *context) MUST_CHECK;
// Finds the end of the newest lost range that had system events without such copies, or the none
// id. Only damage before such copies existed leaves these. Blocking; any thread. ERR_*.
int store_find_uncopied_loss(struct store *store, struct event_id *last_out) MUST_CHECK;
// Returns the time, in ms since 1970, from which a counter that grows by COUNTERS_PER_MS_MAX stays
// above the ids of this log. It is not later than the log's creation or its oldest event. 0:
// neither is known; 1, long ago, where it cannot be read. At a start, too.
uint64_t store_counters_origin(struct store *store);
// Returns the highest timestamp in the actor's strand, or 0 if it has no events. At a start, too.
uint64_t store_last_timestamp(const struct store *store, uint16_t actor);
// Returns the timestamp of the strand's last chunk, or 0 if that is swept or cannot be read.
// Blocking; at a start.
uint64_t store_head_timestamp(struct store *store, uint16_t actor);

// The arrival ordinal of the newest published chunk, which a port may not know yet. Any thread.
uint64_t store_ordinal(struct store *store);

// How often the index has met a local key that two nodes have stored, since the start. Any thread.
uint64_t store_keys_doubled(const struct store *store);

// The highest counter issued or stored; after an unclean stop, what was leased. Any thread.
uint64_t store_clock(const struct store *store);

// Damage that reads, the index or the scrub have found and that is not repaired yet: the next one
// after `after` in (actor, first) order. false: none. Any thread.
struct damaged_chunk {
    uint16_t actor;
    uint64_t first;
    uint64_t last;   // of the strand's record; 0: not known
    uint64_t before; // where the strand ends in front of it, as counters have gaps; or first - 1
};
bool store_next_damage(struct store *store, struct damaged_chunk after,
                       struct damaged_chunk *damage_out);

// --- Read --------------------------------------------------------------------------------------

// The published block that holds the chunk with this arrival ordinal, from the cache of recent
// blocks, with a reference for the caller; NULL: not cached (older, or not yet published).
// Never blocks on a disk.
struct block *store_recent(struct store_port *port, uint64_t ordinal);
// The same for a caller that shows the block to no client: the newest blocks are found even if
// removals have taken some of their events.
struct block *store_news(struct store_port *port, uint64_t ordinal);

// Chunks of one published block that follow each other in the order of delivery.
struct shown_chunks {
    struct block *block;
    size_t offset;
    size_t end;
    uint64_t arrival; // the ordinal of the first chunk, as for store_recent
    bool is_stale;    // only store_news has the block
};

// Finds the chunks from this delivery ordinal on, and gives the caller a reference to their block.
// Returns false if they are not cached, or not visible yet.
bool store_find_shown(struct store_port *port, uint64_t ordinal, struct shown_chunks *chunks_out);

// Submits a step; goes to a reader thread.
void store_read(struct store_port *port, struct read *read);

// Runs a step in the port's own thread if the cache of streams can answer it from memory. It then
// completes like any other. Returns false if it needs store_read.
bool store_try_read(struct store_port *port, struct read *read);

// The same for a step about the newest event of a name, with a view that does not report. The step
// is complete on return, and store_port_take_read does not return it.
bool store_read_at_once(struct store_port *port, struct read *read);

// As store_read for a READ_ROWS, but runs the step in the calling thread, which may be any thread.
// The read completes like any other: later, if it must wait for the indexer.
void store_run_read(struct store_port *port, struct read *read);

// Sets `is_new` for keys that no chunk up to this ordinal has. It neither reads the disk nor waits
// for the indexer, so it may leave any probe as it is. Any thread.
void store_probe_keys(struct store *store, uint64_t ordinal, struct key_probe *probes,
                      uint32_t count);
void store_probe_local_key(struct store *store, uint64_t ordinal, struct key_probe *probe);

// The next completed read; NULL: none.
struct read *store_port_take_read(struct store_port *port);

// Whether a removal has arrived since the last step of a STRAND or CHUNK read that may take events
// above this counter of its actor. The block of that step may then have removed events.
bool store_read_is_stale(const struct store_port *port, const struct read *read, uint64_t above);

// Returns false if no erasure with a serial above `serial` takes an event of these namespaces
// (NULL means all). Does not read the disk, so it may return true needlessly.
bool store_port_may_have_erased(struct store_port *port, const struct original_names *names,
                                uint64_t serial);

// --- The latest event of each namespace --------------------------------------------------------
// A table of the highest id of each namespace. READ_LATEST fills it, and its owner must not use it
// while a step is in the store. Free it before the store is closed.

#define TEXT_LATEST_FULL                                                                           \
    "other reads of the latest events use up this node's memory for them: try again later, use "   \
    "another node or a narrower pattern, or raise max_memory_mb"
#define TEXT_LATEST_TOO_MANY                                                                       \
    "this node cannot track the latest event of so many namespaces, even without other reads: "    \
    "use a narrower pattern, or raise max_memory_mb"

// A step of READ_LATEST may end with the result STORE_LATEST_WAITS: other such reads have the
// memory that it needs. It has read nothing and holds nothing. Submit it again after
// LATEST_WAIT_MS, and let the others go on meanwhile. It fails with ERR_BUSY after
// LATEST_WAITS_MAX such steps, or at once if it does not fit beside the tables that have had
// latest_end_reading. ERR_LIMIT: it exceeds latest_bytes_max alone, so another try is useless.
enum { STORE_LATEST_WAITS = 6, LATEST_WAIT_MS = 50, LATEST_WAITS_MAX = 60000 / LATEST_WAIT_MS };

struct latest *latest_new(struct store *store); // returns NULL if there is no memory
void latest_free(struct latest *latest);

// Empties the table for another read.
void latest_reset(struct latest *latest);

// Frees the memory that only the read needs, and keeps the table for a tail. No further step may
// follow. If no tail follows either, use latest_reset.
void latest_end_reading(struct latest *latest);

// Records the id. LATEST_SUPERSEDED: the namespace has this id or a higher id already. ERR_BUSY:
// the store's tables have reached latest_bytes_max. ERR_MEMORY.
enum { LATEST_SUPERSEDED = 1 };
int latest_raise(struct latest *latest, struct bytes name, struct event_id id) MUST_CHECK;

// --- Forgetting --------------------------------------------------------------------------------
// Any thread may call these functions.

// Asks the sweep to erase now: the bytes of the events that this log holds, and that the removals
// up to `serial` (store_port_gone_serial) take, are to leave every file. Without a request, this
// happens within an hour of a removal with `is_erasure`. A request clears the last failure.
// Returns a ticket, counted from 1. Only a compaction that begins later fulfils the request,
// because a voter's record may have had the events until now.
uint64_t store_request_erasure(struct store *store, uint64_t serial);

// Returns 0 if the ticket's erasure is complete, STORE_ERASING if it is not, or the error of
// the last attempt, with a reason. The sweep keeps trying. Ports are woken when the result changes.
enum { STORE_ERASING = 5 };
int store_erasure_result(struct store *store, uint64_t ticket, struct reason *reason) MUST_CHECK;

// Returns the number of trims that the sweep has not settled yet. Any thread.
size_t store_removals_pending(struct store *store);

// As hole_marks_serial. Any thread.
uint64_t store_holes_serial(struct store *store, struct bytes name);

// Returns a serial that no removal of this target's timers exceeds. Any thread.
uint64_t store_timer_removals_serial(struct store *store, struct bytes target);

// Whether the log holds records of timers, or has held any since the start. Any thread.
bool store_has_timers(struct store *store);

// Sets the time, in ms since 1970, by which the sweep judges the age of stubs. 0 means that the
// time is not known, as after a start. The sweep then drops no stub.
void store_set_keeper_time(struct store *store, uint64_t now_ms);

enum { REQUEST_KEPT_MS = 10 * 60 * 1000 }; // a request's key or sequence is remembered this long

// Says that the chunks from this ordinal on may have arrived within REQUEST_KEPT_MS. The sweep
// keeps the stubs of their requests, whatever their timestamps. Call it before setting a time.
void store_set_first_recent(struct store *store, uint64_t ordinal);

// Visits the removals above `after`, up to the port's serial: the hash of an exact name, or 0 for
// a pattern, and bytes with which all its names begin. Returns false if that leaves out a loss or
// an old removal. `visit` must not use the store.
typedef void removed_name_visit(void *context, uint64_t hash, struct bytes prefix);
uint64_t store_port_hash_name(const struct store_port *port, struct bytes name); // never 0
bool store_port_visit_removed_names(struct store_port *port, uint64_t after,
                                    removed_name_visit *visit, void *context);

// Returns false if the names of the removals above `after` show that none of them concerns the
// filter. Unlike store_port_may_be_gone, it also knows the recent removals that were swept.
bool store_port_may_have_removed(struct store_port *port, const struct filter *filter,
                                 uint64_t after);

// Says whether a member may lack a seal, and so still serve the events after it. Meanwhile no
// reader accounts for a removal of such events without a notice.
void store_set_seals_spreading(struct store *store, bool are_spreading);

// Notes that the actor is retired, so that no read waits for a removal after its seal. ERR_MEMORY.
int store_note_seal(struct store *store, uint16_t actor, uint64_t seal) MUST_CHECK;

// Whether the log has ever held a removal. Until then nothing is swept. Any thread.
bool store_has_removals(struct store *store);

// Says that every member holds these events, so that no seal or fork can take them back. The sweep
// then drops the events that the resets and deletions among them supersede. ERR_MEMORY.
int store_set_held_by_all(struct store *store, const struct version_vector *held) MUST_CHECK;

// While there are more holds than releases, the sweep keeps a stub of every numbered or keyed
// event, and every creation, reset and deletion of a subscription.
void store_hold_stubs(struct store *store);
void store_release_stubs(struct store *store);

// While there are more holds than releases, the sweep puts new removals off for some seconds, so
// READ_SHOWN and store_port_may_be_gone can still tell exactly which events they take.
void store_hold_sweep(struct store *store);
void store_release_sweep(struct store *store);

// --- Sealed tails ------------------------------------------------------------------------------
// A log may have events of a retired actor after its seal. It keeps them until they are stored
// again and the next start cuts them off. They are not part of the cluster's log, so clients must
// not see them. Rows and namespaces leave them out; all other reads rely on their upper bound.

// Hides the actor's events after `seal` from clients. COUNTER_MAX hides none. A port follows at its
// next refresh. Any thread. ERR_MEMORY.
int store_hide_tail(struct store *store, uint16_t actor, uint64_t seal) MUST_CHECK;

// Returns store_port_shown without the hidden events: the upper bound of every read for a client.
const struct version_vector *store_port_served(const struct store_port *port);

// Returns a number that changes whenever the set of hidden events does. It is 0 until an event is
// hidden. A reader that follows the order of delivery must then go on from its cursor instead.
uint64_t store_port_tails_version(const struct store_port *port);

// Lowers the vector so that it includes no hidden event.
void store_port_cut_tails(const struct store_port *port, struct version_vector *vector);

struct sweep_progress {
    uint64_t written_bytes; // all chunks that the log has ever stored, uncompressed and with keys
    uint64_t stored_bytes;  // the part of them that is not swept
    uint64_t swept_serial;  // the sweep has done all that it can for the removals up to this one
    uint64_t garbage_bytes; // swept, but still in the files
    uint64_t compactions;   // of all garbage, since the start
    uint64_t reserve_bytes; // as in the configuration
    bool is_failing;        // damage or an error holds up the sweep or its compaction
};
void store_sweep_progress(struct store *store, struct sweep_progress *progress_out);

uint64_t store_table_bytes(struct store *store); // of the log, without the write-ahead log

// Lets the sweep compact as soon as it has this much garbage, and gather trims only briefly.
// 0 leaves both choices to the sweep.
void store_hurry_compaction(struct store *store, uint64_t garbage_bytes);

// --- State -------------------------------------------------------------------------------------

struct store_status {
    uint64_t events; // without those that are swept; the same holds for `bytes` and `chunks`
    uint64_t bytes;  // plain bytes of events' bodies
    uint64_t chunks;
    uint64_t namespaces;
    uint64_t user_events; // the part of `events` outside the system's namespaces
    uint64_t user_namespaces;
    uint64_t disk_free_bytes;
    uint64_t removals_waiting;  // for the sweep; not those that wait for chunks from a peer
    uint64_t uncompacted_bytes; // swept, but still in the files
    uint64_t index_behind;      // events
    uint64_t reserve_bytes;     // as in the configuration
    uint64_t swept_events;      // since the log was made
    uint64_t swept_bytes;
    struct latency_totals syncs; // the writes of commits, each with its sync
    uint64_t commits;
    uint64_t counter_next;
    uint32_t corrupt_chunks; // found by reads since the start
    uint32_t damaged_chunks; // of those, not repaired yet
    uint32_t repaired_chunks;
    uint64_t scrub_checked; // chunks, in the round that runs
    uint64_t scrub_total;   // about, in a round
    uint64_t scrub_rounds;  // since the start, without those that could not read every chunk
    struct reason last_corruption;
    struct reason damaged_file; // of the log, one that anything has met since the start; or empty
};
void store_status(struct store *store, struct store_status *status_out); // any thread

struct store_usage {
    uint64_t log_bytes;
    uint64_t index_bytes;
    uint64_t memory_bytes; // caches, buffers, in flight
};
// Any thread. It looks at each file, so no periodic task should use it.
struct store_usage store_measure_usage(struct store *store);

// Why events are refused now: 0 (they are not), ERR_FULL (the disk reserve is reached),
// ERR_NOT_FOUND (the data directory was removed), ERR_DENIED (it is only read). The reason may be
// NULL. Any thread.
int store_refusal(struct store *store, struct reason *reason);

uint64_t store_free_bytes(struct store *store); // on the log's disk; any thread

// Counts how often store_refusal has found that the disk became full, or had room again. So it is
// odd while the disk is full. Any thread.
uint64_t store_space_changes(const struct store *store);

// Whether a caller on the hot path may skip store_refusal, which makes three system calls: it has
// asked within the last 10 ms, and the newest check of any thread found the disk far from full.
// `*due` is the caller's state, and zero at first.
bool store_may_skip_refusal(const struct store *store, struct instant now, struct instant *due);

// --- Steps -------------------------------------------------------------------------------------
// Each does at most one unit of work and returns whether it did any. `now_ms` is the wall clock,
// UTC, for timestamps. Commit and index steps each belong to one thread at a time; read steps may
// run in several at once.

bool store_step_commit(struct store *store,
                       uint64_t now_ms); // collect, build, write, sync, publish
bool store_step_read(struct store *store);
bool store_step_index(struct store *store);
// Checks some chunks of some strand, body and chain; false: the round is over. One thread at a
// time.
bool store_step_scrub(struct store *store);
// Writes anew what a damaged file of chunks holds, once all of it can be read, and drops the file.
// One thread at a time.
bool store_step_mend(struct store *store);
// Sweeps removed events, returns their space, or erases their bytes. `now_ms` may come from any
// clock that does not go back. It must not run at the same time as store_step_mend.
bool store_step_sweep(struct store *store, uint64_t now_ms);

// Looks whether the index still has every namespace, some at a time; if not, it is built again.
// Also deletes a replaced index, and lets the indexer look whether much of the current one is
// stale. One thread at a time.
void store_step_census(struct store *store);

// store_step_commit with the system's clock, for the thread that has the turn; it ends the turn.
bool store_run_commit(struct store *store);

// How long the current store_run_commit has taken so far; 0: none is running. Any thread.
uint64_t store_commit_ms(struct store *store);

// Whether the latest syncs of store_run_commit, including a running one, took half a second each
// and two seconds together. Any thread.
bool store_is_disk_slow(struct store *store);

// Blocks until there may be work for that step, or store_interrupt was called. After
// store_wait_commit, the caller has the turn to commit.
void store_wait_commit(struct store *store);
void store_wait_read(struct store *store);
void store_wait_index(struct store *store);
void store_wait_sweep(struct store *store, uint64_t timeout_ms);
void store_interrupt(struct store *store);

// Makes a name count as a key without events, or takes one such pin back. Any thread.
void store_pin_key(struct store *store, struct bytes name, bool is_pinned);
