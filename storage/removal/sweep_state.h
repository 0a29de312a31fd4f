// The inside of the sweep, shared by the files sweep*.c. Unless a field says otherwise, it belongs
// to the thread that runs store_step_sweep.
#pragma once

#include "proto/base/planted.h"
#include "proto/model/events/thin_chunk.h"
#include "storage/index/rows.h"
#include "storage/removal/due_list.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/sweep.h"
#include "storage/removal/timer_lists.h"
#include "storage/store_state.h"

enum {
    SWEEP_STEP_CHUNKS = 128,
    SWEEP_TARGETS_MAX = 1024, // several may lie in one chunk
    SWEEP_REGIONS_MAX = 64,
    SWEEP_KEY_LENGTH = 10,      // of the longest key of a chunk, a strand record or an arrival
    SWEEP_KEYS_BYTES = 64,      // about the size of those three records in tables
    SWEEP_RETRY_MS = 60 * 1000, // after damage or a failed compaction
    SWEEP_ERASURE_DELAY_MS = 10 * 60 * 1000, // so that many removals share one compaction
};

// Positive outcomes of a task's step. 0 means that it did some work.
enum {
    SWEEP_IDLE = 1,
    SWEEP_AGAIN = 2, // nothing was written, and the next step repeats this one
};

// Keys of one family between which the files hold values that the sweep has replaced or deleted.
struct sweep_region {
    uint8_t family;
    uint8_t first[SWEEP_KEY_LENGTH];
    uint8_t last[SWEEP_KEY_LENGTH];
};

// The sweep's durable state. Each of its batches includes it.
struct sweep_ledger {
    struct totals swept;
    uint64_t garbage_bytes; // an estimate of the replaced values in the regions
    uint64_t tombstones;    // chunks deleted since the last compaction
    bool needs_erasure;
    uint32_t regions_count;
    struct sweep_region regions[SWEEP_REGIONS_MAX];
};

// A chunk that the sweep must look at.
struct sweep_target {
    struct event_id id; // any event of the chunk
    bool drops_event;   // that event is a superseded system event
    uint64_t met;       // if not 0, a scan has met no other chunk from this counter on
};

struct sweep_targets {
    size_t count;
    size_t chunks; // about how many they lie in
    struct sweep_target items[SWEEP_TARGETS_MAX];
};

static inline bool sweep_targets_are_full(const struct sweep_targets *targets)
{
    return targets->count == SWEEP_TARGETS_MAX || targets->chunks >= SWEEP_STEP_CHUNKS;
}

static inline void sweep_targets_add(struct sweep_targets *targets, struct event_id id,
                                     bool drops_event)
{
    assert(targets->count < SWEEP_TARGETS_MAX);
    const struct event_id *before =
        targets->count > 0 ? &targets->items[targets->count - 1].id : NULL;
    targets->chunks += !before || before->actor != id.actor ||
                       before->counter / CHUNK_EVENTS_MAX != id.counter / CHUNK_EVENTS_MAX;
    targets->items[targets->count++] = (struct sweep_target){.id = id, .drops_event = drops_event};
}

// A position with only this actor is a set of counters.
enum { SWEEP_ANY_ACTOR = 1 };

// The batch that settles some members of a round.
struct sweep_settling {
    struct disk_batch *batch;
    struct record_reader reader;
    const struct pending_removal *pending; // the member that is being settled
    struct sweep_targets targets;
    struct record_reader gaps;
    struct bytes trims_name;
    struct position trims; // of the settled trims of that name
    uint64_t gaps_from;    // the member has dropped the stored gaps that end below this counter
    const struct pending_removal *gap_put; // the last stored gap in the batch, or NULL
    struct done_range gaps_put;            // the last counters of all those with its name
};

// The bounds of the last empty ranges, newest first, to find them again with a seek forwards. A
// step that ends inside a produce leaves two ranges, and the next step needs both.
enum { RECENT_RANGES = 2 };
struct recent_ranges {
    struct done_range items[RECENT_RANGES]; // the actor of an unused item is 0
};

// One batch of changes, from sweep_edit_begin to sweep_edit_end.
struct sweep_edit {
    struct disk *log;
    int64_t removal_events; // the change for removal_chunks_add_count
    struct disk_batch *batch;
    bool is_empty; // the batch; sweep_edit_write then writes nothing
    bool has_changed_chunks;
    struct sweep_ledger ledger; // as it will be after the write
    struct version_vector held; // the published events
    unsigned repairs;           // sweep.repairs at the beginning
    struct disk_iterator *strands;
    struct version_vector damaged; // the first damaged chunk that was met in each strand
    uint64_t revisit_ms;           // the earliest time that the batch adds to DUE_REVISIT
    uint64_t dropped_record;       // a hash of the last name whose stub record the batch deletes
    struct recent_ranges found;    // on the disk
    struct recent_ranges written;  // in the batch
    struct row_reader rows;
    bool has_rows; // the reader is open
    struct buffer chunk;
    struct buffer thin;
    struct buffer plain;
    struct thin_scratch scratch;
};

// Finds the chunks that may hold events of some names between two vectors.
struct sweep_search {
    struct filter *filter;       // NULL once the index has given all its hits, or is not used
    struct version_vector lower; // exclusive; the scan raises it
    struct version_vector upper;
    bool wants_all;                // a member is wide, so round.wanted does not apply
    struct version_vector indexed; // the hits cover the events up to here
    struct event_id hit;           // the last hit that was taken
    uint64_t due_ms;         // if not 0, the search only walks the list DUE_TTL up to this time
    struct due_entry listed; // the last entry that was taken
};

// One pass over the removals that were pending at its beginning, in groups that share a search.
struct sweep_round {
    struct pending_removal **members; // NULL between rounds
    size_t count;
    size_t prepared; // members whose `swept` includes the settled removals of their names
    size_t wide_end; // the exact names with a wide member come first, up to here
    size_t finished;
    size_t group_end; // equals `finished` between groups
    bool is_searching;
    uint64_t gaps_from; // as in struct sweep_settling, for the first member that is not finished
    struct position wanted; // includes the counters of all events that narrow members take
    struct sweep_search search;
    uint64_t index_budget; // hits that cause edits use it up; then one scan takes the other names
    struct version_vector held;    // at the beginning
    struct version_vector damaged; // as in the edit, for the whole group
    uint64_t serial;               // of the newest removal at the beginning
    uint64_t blocked_first;        // the lowest serial of a removal that met damage, or 0
    uint64_t blocked_last;
    bool is_retry_wanted;
    bool had_trims;     // among the members of this round, or of the last one
    size_t names_count; // of the members that are prepared
    uint64_t began_ms;
    uint64_t wave_serial;   // the newest removal when the wave last grew
    uint64_t wave_grown_ms; // the time of that

    bool is_held;
    uint64_t held_since_ms;
    uint64_t wave_began_ms;
    bool is_gathering;        // a wave
    uint64_t retried_ms;      // when the last round began that included those removals
    unsigned retried_repairs; // sweep.repairs at that time
    uint64_t swept_serial;    // no removal up to it takes an event that the log still has
};

enum sweep_purpose {
    SWEEP_FOR_SPACE,
    SWEEP_FOR_ERASURE,
    SWEEP_FOR_SEEKS, // drops the tombstones of strands and arrivals only
};

// One compaction of the regions.
struct sweep_job {
    bool is_running;
    enum sweep_purpose purpose;
    bool is_small_erasure; // the space that it frees would not pay for a job
    bool has_failed;
    struct sweep_region failed; // the job skips the regions up to this one
    uint64_t serial;            // swept_serial at the beginning; 0 if the job erases nothing
    uint64_t ticket;            // the last request that an erasure fulfils
    struct disk_compaction compaction;
    bool is_leaving; // the job is done, but old files may still be open
    bool is_resting; // after a failure
    uint64_t ended_ms;
    uint64_t busy_until_ms; // until then, another job needs more garbage
};

// The highest id for each hash.
struct newest_ids {
    struct newest_id *slots;
    size_t slots_count; // 0, or a power of two
    size_t count;
};

// One pass over the system chunks, from the newest to the oldest.
struct sweep_checkpoints {
    struct event_id before;     // the chunk that was read last; the none id between passes
    struct newest_ids seen;     // the checkpoints that stay
    struct newest_ids barriers; // resets and deletions that all members hold; of earlier passes too
    bool knows_members;         // a pass has begun with `held_by_all`
    uint64_t chunks_kept;       // chunks without a superseded checkpoint
    uint64_t next_at;           // the next pass begins when sweep.system_chunks reaches it
    uint64_t chunks_moved;      // since the start
    uint64_t removals_dropped;  // as superseded, since the start
};

// Whether the running or the last pass has met damage that may hide a fired SET.
enum timers_damage { TIMERS_SOUND, TIMERS_DAMAGE_MET, TIMERS_DAMAGE_REPORTED };

// The passes over the lists of timer_lists.h.
struct sweep_timers {
    atomic_bool has_any;
    atomic_bool is_at_rest;    // a pass would find nothing
    struct timer_times batch;  // the commit's: the lowest new entries of its batch
    struct timer_times added;  // under sweep.lock: those of the batches since the last pass began
    struct timer_times floors; // no other entry is lower, except in the list that is being walked
    uint64_t next_pass_ms;

    bool is_passing;
    enum timer_list list;
    struct due_entry taken;    // the last entry
    struct timer_times bounds; // the pass takes the entries up to these
    struct timer_place position;
    uint64_t ordinal; // of the rows that gave the bounds

    // An erasure is complete only after a pass that began after it was swept, and met no damage.
    uint64_t erasures;
    uint64_t passing_erasures; // that count at the beginning of the running pass
    uint64_t passed_erasures;
    struct version_vector erased; // includes their events; a pass needs the rows up to here
    enum timers_damage damage;
    unsigned repairs;            // sweep.repairs at the beginning of the pass
    uint64_t compacted_erasures; // passing_erasures at the last job that ran despite damage
};

// The walk of sweep_mqtt.c.
struct sweep_mqtt {
    atomic_bool has_any;
    uint64_t serial; // it has passed the removals up to this one
    uint64_t next_pass_ms;
};

// No event of a namespace below this number needs a stub for its number, or ends such a stub.
struct sweep_version {
    uint64_t hash; // of the name and the series
    uint64_t number;
};

enum { SWEEP_VERSIONS_COUNT = IS_CHECKED ? 2 : 32768 };

struct sweep {
    struct sweep_edit edit;
    struct sweep_round round;
    struct sweep_job job;
    struct sweep_checkpoints checkpoints;
    struct sweep_timers timers;
    struct sweep_mqtt mqtt;
    bool is_revisiting;
    struct due_entry revisited; // the last entry that the running walk of DUE_REVISIT has taken
    uint64_t revisit_ms;        // no other entry is due earlier
    struct recent_ranges ranges;
    uint64_t now_ms;
    uint64_t changed_ms; // when a chunk was last changed
    uint64_t erase_ms;   // when the ledger's erasure is due
    uint64_t write_ms;   // how long the last write of chunks held up the commit, in real time
    unsigned lock_wait_ms;
    unsigned turn;
    bool has_round_failed; // in its last step

    atomic_uint_fast64_t keeper_ms;
    atomic_uint_fast64_t first_recent; // an ordinal; 0: only timestamps count
    atomic_uint stub_holds;
    atomic_uint round_holds;
    struct version_vector held_by_all;  // under `lock`
    atomic_uint repairs;                // commits that repaired chunks or gave them up
    atomic_uint_fast64_t system_chunks; // stored since the start
    atomic_bool has_new_revisits;
    atomic_uint_fast64_t passed_serial; // round.serial of the last round that has ended
    atomic_uint_fast64_t chunk_writes;  // rises before and after each write of chunks
    atomic_uint_fast64_t synced_writes; // chunk_writes at the last store_sync_sweep
    atomic_uint_fast64_t hurry_bytes;   // see store_hurry_compaction
    atomic_uint_fast64_t compactions;
    atomic_bool is_failing;
    atomic_size_t removals_idle; // pending, but only because chunks have not arrived

    // The sweep's thread changes the ledger under the lock, and may read it without.
    pthread_mutex_t lock;
    pthread_cond_t woken;
    bool is_woken;
    struct sweep_ledger ledger;
    uint64_t wanted_serial; // of store_request_erasure
    uint64_t last_ticket;   // that it has returned
    bool has_new_request;
    uint64_t erased_ticket;
    int erasure_error;
    struct reason erasure_reason;

    struct sweep_version
        versions[SWEEP_VERSIONS_COUNT]; // the sweep's; each at its hash's remainder
};

// --- sweep.c ---

// Publish the outcome of an erasure, and wake the ports.
void sweep_report_erased(struct store *store);
void sweep_report_failure(struct store *store, int error, const struct reason *reason);
void sweep_report_damage(struct store *store);

// Ends the store's commits after a write or flush with an unknown outcome.
void sweep_fail_store(struct store *store, int error);

// --- sweep_edit.c ---

// sweep_edit_end must follow, also after a failure. ERR_*.
int sweep_edit_begin(struct store *store) MUST_CHECK;
void sweep_edit_end(struct store *store);
void sweep_edit_deinit(struct sweep_edit *edit);

// Finds the chunk or hollow range that holds this id. 0, STRAND_NONE, ERR_*.
int sweep_edit_find(struct sweep_edit *edit, struct event_id id,
                    struct chunk_place *place_out) MUST_CHECK;

// The same for an id that is probably the first of its chunk. It may leave edit.strands unmoved.
int sweep_edit_look_up(struct store *store, struct event_id id,
                       struct chunk_place *place_out) MUST_CHECK;

// Applies all pending removals and the rules for stubs to these chunks, and merges empty ranges.
// Sorts the targets. Damaged chunks are only noted. Call it once in an edit. ERR_*.
int sweep_edit_chunks(struct store *store, struct sweep_targets *targets) MUST_CHECK;

// Lowers the actor's entry in a vector of damaged chunks to `id`. ERR_MEMORY.
int sweep_note_damage(struct version_vector *damaged, struct event_id id) MUST_CHECK;

// Writes the batch and the ledger. 0, SWEEP_AGAIN, ERR_*.
int sweep_edit_write(struct store *store) MUST_CHECK;

// --- sweep_stubs.c ---

// Chooses the events in `gone` that stay as stubs, and lists the chunk for its next visit. ERR_*.
int sweep_choose_stubs(struct store *store, const struct chunk_header *header, struct bytes chunk,
                       uint64_t ordinal, uint64_t gone, uint64_t *stubs_out) MUST_CHECK;
// Returns 0 while no stub may go.
uint64_t sweep_time_for_stubs(struct sweep *sweep);
void sweep_revisit_at(struct sweep_edit *edit, uint64_t time_ms, struct event_id chunk);

// --- sweep_revisits.c ---

int sweep_step_revisits(struct store *store) MUST_CHECK;

// --- sweep_search.c ---

void sweep_search_deinit(struct sweep_search *search);

// Returns by how many chunks a scan between the search's bounds costs more than looking up so many
// names in the index. 0: the scan is cheaper.
uint64_t sweep_search_index_budget(struct store *store, const struct sweep_search *search,
                                   size_t names);

// Sets the filter if the index can answer for these names, which must be valid. ERR_MEMORY.
int sweep_search_use_index(struct store *store, struct sweep_search *search,
                           const struct filter_entry *names, size_t count) MUST_CHECK;

// Finds some targets, sweeps them and writes the edit. 0, SWEEP_AGAIN, SWEEP_IDLE at the end,
// ERR_*. Only 0 moves the search.
int sweep_search_step(struct store *store, struct sweep_search *search,
                      struct version_vector *damaged) MUST_CHECK;

// --- sweep_ttl.c ---

// Edits the next chunks after *last that are listed up to `due_ms`, and moves *last. Returns 0,
// SWEEP_IDLE at the end, or ERR_*.
int sweep_edit_due(struct store *store, uint64_t due_ms, struct due_entry *last) MUST_CHECK;

// --- sweep_trims.c ---

// Sets `counters` to those of the events that the trims among these members of one name take, and
// that no settled trim has taken. ERR_*.
int sweep_trims_find_new(struct store *store, struct pending_removal *const *members, size_t count,
                         struct position *counters) MUST_CHECK;

// Drops the stored gaps that the member covers. 0, SWEEP_AGAIN if it needs another batch, ERR_*.
int sweep_trims_drop_gaps(struct store *store, struct sweep_settling *settling) MUST_CHECK;

// Settles the member, which stores this gap. ERR_*.
int sweep_trims_settle_gap(struct store *store, struct sweep_settling *settling,
                           const struct gap *gap) MUST_CHECK;

// --- sweep_round.c ---

void sweep_round_deinit(struct sweep_round *round);
int sweep_step_round(struct store *store) MUST_CHECK;

// --- sweep_checkpoints.c ---

void sweep_checkpoints_deinit(struct sweep_checkpoints *pass);
int sweep_step_checkpoints(struct store *store) MUST_CHECK;

// --- sweep_timers.c ---

int sweep_timers_open(struct store *store) MUST_CHECK; // ERR_*
int sweep_step_timers(struct store *store) MUST_CHECK;

// The SET of a fired timer has the data of its event. So after an erasure of events inside `held`,
// the compaction is delayed until the steps have finished a pass. ERR_MEMORY.
int sweep_timers_note_erasure(struct sweep_timers *timers,
                              const struct version_vector *held) MUST_CHECK;
bool sweep_timers_delay_erasure(struct store *store);
// 0, SWEEP_AGAIN, SWEEP_IDLE while the index lags or a damaged chunk awaits its repair, ERR_*.
int sweep_timers_step_for_erasure(struct store *store) MUST_CHECK;

// --- sweep_mqtt.c ---

int sweep_mqtt_open(struct store *store) MUST_CHECK; // ERR_*
int sweep_step_mqtt(struct store *store) MUST_CHECK;

// --- sweep_ledger.c ---

int sweep_ledger_load(struct disk *log, struct sweep_ledger *ledger) MUST_CHECK; // ERR_*
void sweep_ledger_put(struct disk_batch *batch, const struct sweep_ledger *ledger);

// Adds the chunk's keys in all three families to the regions.
void sweep_ledger_mark(struct sweep_ledger *ledger, const struct chunk_place *place);

// Adds the chunks of a strand from counter `from` on to the ledger on the disk, so that a later
// erasure also takes their bytes. Recovery calls this before it cuts them off. ERR_*.
int sweep_ledger_mark_cut(struct disk *log, struct disk_iterator *strands, uint16_t actor,
                          uint64_t from) MUST_CHECK;

// Returns `first` or `last` of the region, with the length of its family's keys.
struct bytes sweep_region_key(const struct sweep_region *region, const uint8_t *key);

// Takes the keys from the first of `compacted` up to `end` out of the regions that begin there.
void sweep_ledger_unmark(struct sweep_ledger *ledger, struct sweep_region compacted,
                         struct bytes end);

// --- sweep_compaction.c ---

int sweep_step_compaction(struct store *store) MUST_CHECK;
