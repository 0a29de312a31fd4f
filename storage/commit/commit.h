// What the committing thread keeps beside the store's other state, and the parts of building a
// commit: how appends of each kind go into the batch that is about to be written.
#pragma once

#include "proto/model/events/chunk.h"
#include "storage/causal/holdback.h"
#include "storage/causal/relayed_events.h"
#include "storage/commit/lane_table.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

// Times are in ms on a clock that counts only while the node runs, and continues after a start.
struct commit_tags {
    struct lane_table *lanes; // NULL: not loaded
    uint64_t era;             // pages of other eras are ignored
    uint64_t dropped_ms;      // as on the disk; see lane_table_dropped_ms
    uint64_t started_ms;      // the time at this start; 0: not known yet
};

// How to undo a commit that failed before it was written.
struct commit_undo {
    uint64_t clock;
    uint64_t ordinal;
    uint16_t actor;
    struct totals totals;
    struct own_branches branches;
    struct commit_tags tags; // without its table
    struct head *heads;      // as they were before this commit touched them
    size_t heads_count;
    size_t heads_capacity;
};

// It belongs to the thread that has the turn to commit, except for `queue` and the atomics.
struct commit {
    struct heads heads;
    uint64_t clock;   // highest counter issued or stored
    uint64_t lease;   // counters up to it may be issued: it is on the disk
    uint64_t ordinal; // of the newest chunk written
    struct totals totals;
    struct disk_batch *batch;
    struct disk_batch *lease_batch;
    bool must_write;              // the batch holds something
    bool has_given_up;            // events that the index may know
    bool is_refused;              // what needs space, as of the last look
    uint64_t looked_ms;           // when that was
    uint64_t unlooked_bytes;      // taken since then
    struct version_vector vector; // what will be published
    struct causal_view causal;    // likewise
    struct holdback holdback;
    struct relayed_events relayed;
    struct commit_undo *undo;
    struct buffer body; // scratch: the body of the chunk being built
    void *compress_state;
    struct append_list appends; // of the commit being built
    size_t appends_count;
    struct block **blocks; // of the commit being built
    size_t blocks_count;
    size_t blocks_capacity;
    bool has_thin_chunk;
    bool is_reading;   // the commit being built holds chunks_lock
    bool is_repairing; // it also holds repair_lock
    bool has_changed_gone;
    struct gone_state gone;    // valid if has_changed_gone
    struct list_node removals; // struct pending_removal, of the commit being built
    struct own_branches branches;
    struct commit_tags tags;

    atomic_int_fast64_t commit_since_us; // monotonic; 0: no commit is running
    struct duration last_sync; // of the running commit, or 0; belongs to the thread with the turn
    atomic_int_fast64_t slow_syncs_us;  // the sum of the latest syncs, as far as all were slow
    atomic_int_fast64_t slow_synced_us; // monotonic: when the last of them ended
    const struct instant *virtual_now;  // replaces the monotonic clock for these times, or NULL

    struct { // appends on their way to the next commit
        pthread_mutex_t lock;
        pthread_cond_t changed;
        struct append_list appends;
        struct append_list deferred; // patient ones; empty unless `appends` is
        uint64_t deferred_bytes;
        struct instant refilled_at; // the budget of patient commits is full from then on
        bool is_turn_taken;         // a thread runs a commit, or is about to
        bool may_be_claimed;        // the next turn, by the owner of a port
        bool interrupted;
    } queue;
};

// Moves the deferred appends, and then those that the port has queued, to the next commit. The
// caller holds queue.lock.
void commit_take_port_locked(struct store_port *port);

// A commit being built.
struct builder {
    struct store *store;
    uint64_t now_ms;
    struct block *block; // the last of the commit's blocks
    size_t bytes_left;   // estimate of what is still to be built, for the size of blocks
    struct bytes body;   // of the open chunk; count 0: none is open
    uint64_t first;
    uint16_t count;
    uint16_t flags; // of chunks of this node
    bool has_ttl;   // an append so far may have events with a time to live
};

// Whether the commit being built moves what is published.
static inline bool commit_has_moved(const struct store *store)
{
    return store->commit->ordinal != store->commit->undo->ordinal;
}

// Keeps the sweep from changing chunks until the commit being built has ended. May be repeated.
static inline void commit_begin_reading(struct store *store)
{
    if (!store->commit->is_reading) {
        store_begin_reading(store);
        store->commit->is_reading = true;
    }
}

// --- commit_turn.c: the times that store_commit_ms and store_is_disk_slow report ----------------

void commit_note_begin(struct store *store);

// `sync` is 0 if the commit did not sync.
void commit_note_end(struct store *store, struct duration sync);

// --- commit_build.c: events and chunks. 0, or ERR_*, which fails the whole commit --------------

// The actor's head, remembered before its first change in this commit; NULL: no memory.
struct head *head_touch(struct store *store, uint16_t actor);

// Closes the open chunk; `open` events of the same produce follow in later ones.
int builder_close_chunk(struct builder *builder, uint32_t open) MUST_CHECK;
int builder_add_produce(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_chunks(struct builder *builder, struct append *append) MUST_CHECK;

// --- commit_causal.c: which events become visible. The only error is ERR_MEMORY -----------------

int builder_skip_cause(struct builder *builder, struct append *append) MUST_CHECK;
int builder_show(struct builder *builder, struct append *append) MUST_CHECK;
// Sets the commit's `causal`, and writes its record. Call it after all appends are added.
int commit_put_holdback(struct store *store) MUST_CHECK;
void commit_apply_holdback(struct store *store);        // before `causal` is published
int commit_put_relayed(struct store *store) MUST_CHECK; // adds `relayed` to the commit's batch

// --- commit_cluster.c: everything else ---------------------------------------------------------

int builder_add_records(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_vote(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_promise(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_actor(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_yield(struct builder *builder, struct append *append) MUST_CHECK;
// Changes which actor this node is; the committing thread's.
void actor_set(struct store *store, uint16_t actor);

// --- commit_tags.c: the tags of produces. An error is ERR_MEMORY, and fails the whole commit
// ------

// Sets the result of an append with a tag as struct append_tag says, and changes no lane.
int commit_find_tag(struct store *store, struct append *append) MUST_CHECK;
// Notes an attempt that was not found: a produce that is in the commit now, or APPEND_SHUT_OUT.
void commit_note_tag(struct store *store, const struct append *append);
// The table may lack attempts that this node has stored.
int commit_forget_tags(struct store *store, const struct append *cause) MUST_CHECK;
void commit_put_tags(struct store *store);
void commit_undo_tags(struct store *store);
// At a start: adds the table's state to the commit's batch. ERR_IO.
int commit_recover_tags(struct store *store, bool has_lost) MUST_CHECK;

// --- commit_gone.c: removals. An error is ERR_MEMORY, and fails the whole commit -----------------

// Returns the state that this commit will publish, or NULL if there is no memory.
struct gone_state *commit_change_gone(struct store *store);
// Records a removal from the data of its event, unless that is malformed.
int commit_add_removal(struct store *store, struct event_id id, struct bytes data) MUST_CHECK;
// Records the removals among the events of a system chunk.
int commit_add_removals(struct store *store, const struct chunk_header *header,
                        struct bytes chunk) MUST_CHECK;
// Notes that the append brought a chunk that lacks events.
int commit_add_hole(struct store *store, const struct append *append,
                    struct done_range chunk) MUST_CHECK;
// Notes a lost range that this log has never held, and so does not know the removals of.
int commit_skip_lost(struct store *store, struct done_range range) MUST_CHECK;
// Records a range that was given up as lost, unless it has a record already.
int commit_add_lost(struct store *store, struct done_range range) MUST_CHECK;
// Writes the state, if it has changed. The commit's vector must be set.
int commit_put_gone(struct store *store) MUST_CHECK;
void commit_undo_gone(struct store *store);
// Whether the commit's removals should wake the sweep. Call it before commit_publish_gone.
bool commit_has_urgent_removals(struct store *store);
void commit_publish_gone(struct store *store);
// False if the block has a chunk that is thin, or that a pending removal may touch.
bool commit_may_cache(struct store *store, const struct block *block);

// --- commit_spare.c: events that the removals of other actors must not take yet ------------------

// Obeys the records among the commit's appends. Call it before any append is added. ERR_*.
int commit_update_spared(struct store *store) MUST_CHECK;
enum { COMMIT_ALL_SPARED = 1 };
// Cuts the spared events out of a new removal, and keeps its data for later. Returns 0, ERR_MEMORY,
// or COMMIT_ALL_SPARED if that has left the removal without events.
int commit_spare_events(struct store *store, struct pending_removal *pending,
                        struct bytes data) MUST_CHECK;

// --- commit_repair.c ---------------------------------------------------------------------------

int builder_add_repair(struct builder *builder, struct append *append) MUST_CHECK;
int builder_add_hollow(struct builder *builder, struct append *append) MUST_CHECK;
// The commit is durable: takes what it repaired off the list. True: the index is to look at that.
bool commit_note_repairs(struct store *store);

// --- recovery_families.c -------------------------------------------------------------------------

// Makes chunks, strand records and arrivals agree again, if the write-ahead log was lost after only
// some of their tables had got a write of the sweep. The writes are not synced. ERR_*.
int recover_torn_sweeps(struct store *store) MUST_CHECK;
// Deletes, in the commit's batch, all that the families have above the heads. ERR_*.
int recover_families(struct store *store) MUST_CHECK;
