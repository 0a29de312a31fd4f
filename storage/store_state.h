// The parts that all files of the log share. The commit, the readers, the indexer and removal keep
// their own state in their folders, and `published` has what everybody may see.
//
// A thread takes locks in this order: chunks_lock, repair_lock, the key tally's step_lock, the
// index's disk_lock, publishing. The other locks come last, and none of these is taken under them.
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "proto/model/events/chunk.h"
#include "storage/causal/delivery_map.h"
#include "storage/damage.h"
#include "storage/disk/disk.h"
#include "storage/heads.h"
#include "storage/hole_marks.h"
#include "storage/index/index.h"
#include "storage/recent.h"
#include "storage/sealed_tails.h"
#include "storage/store.h"
#include "storage/strand_ends.h"
#include "storage/waiting.h"

enum { LOG_FORMAT = 1 };

#define META_FORMAT "format"
#define META_LEASE "lease"
#define META_CLEAN "clean"
#define META_TOTALS "totals"
#define META_SWEPT "swept" // the part of the totals that the sweep has taken
#define META_SCRUB "scrub"
#define META_TAGS "tags"
#define META_BORN "born" // when the log was made, in ms since 1970; older versions wrote none
#define META_GIVEN_UP "given up" // the index may know events that were given up since
#define META_DROPPED "dropped"   // a range in which deleted chunks may have come back (mend.c)
#define META_ORDINAL "ordinal"   // the newest ordinal at the time when a range was last given up
#define META_RECORD "record/"
enum { RECORD_PREFIX_LENGTH = 7, RECORD_KEY_BYTES_MAX = 200 };
#define META_SYSTEM "system/"         // and the key of a chunk with CHUNK_HAS_SYSTEM
#define META_REMOVAL_CHUNKS "remove/" // the same for some that hold only removals or timers
// The value of META_SYSTEM if the chunk's changes have copies. Old logs have "1".
#define SYSTEM_CHUNK_COPIED "2"
enum { SYSTEM_PREFIX_LENGTH = 7 };

struct totals {
    uint64_t events;
    uint64_t bytes;
    uint64_t chunks;
    uint64_t system_events; // a part of `events`; not stored, but counted at each start
    uint64_t timer_events;  // of all chunks of timers that the commit has listed (removal_chunks.c)
};
enum { TOTALS_LENGTH = 24 };

static inline uint64_t chunk_system_events(const struct chunk_header *header)
{
    return (header->flags & CHUNK_HAS_SYSTEM) ? chunk_events(header) : 0;
}

static inline void totals_encode(const struct totals *totals, uint8_t out[TOTALS_LENGTH])
{
    store_be64(out, totals->events);
    store_be64(out + 8, totals->bytes);
    store_be64(out + 16, totals->chunks);
}

// A first-in first-out list of appends or reads, linked through their `next`.
struct append_list {
    struct append *first;
    struct append **end;
};
struct read_list {
    struct read *first;
    struct read **end;
};

static inline void append_list_init(struct append_list *list)
{
    list->first = NULL;
    list->end = &list->first;
}

static inline void append_list_add(struct append_list *list, struct append *append)
{
    append->next = NULL;
    *list->end = append;
    list->end = &append->next;
}

static inline struct append *append_list_take(struct append_list *list)
{
    struct append *append = list->first;
    if (append != NULL) {
        list->first = append->next;
        if (list->first == NULL) {
            list->end = &list->first;
        }
    }
    return append;
}

// Moves everything of `from` behind what `to` holds.
static inline void append_list_move(struct append_list *to, struct append_list *from)
{
    if (from->first != NULL) {
        *to->end = from->first;
        to->end = from->end;
        append_list_init(from);
    }
}

static inline void read_list_init(struct read_list *list)
{
    list->first = NULL;
    list->end = &list->first;
}

static inline void read_list_add(struct read_list *list, struct read *read)
{
    read->next = NULL;
    *list->end = read;
    list->end = &read->next;
}

static inline struct read *read_list_take(struct read_list *list)
{
    struct read *read = list->first;
    if (read != NULL) {
        list->first = read->next;
        if (list->first == NULL) {
            list->end = &list->first;
        }
    }
    return read;
}

struct store_port {
    struct store *store;
    struct store_port *next;
    store_wake *wake;
    void *context;

    // the owner's thread
    struct append_list submitted; // since the last flush
    uint64_t submitted_bytes;
    struct instant deferred_until; // INSTANT_NEVER unless some of its appends may be deferred
    struct append_list taken;      // completed, adopted at the last refresh
    struct read_list reads_taken;
    struct version_vector vector;
    struct strand_ends ends;
    uint64_t ordinal;
    uint64_t gone_serial;
    struct causal_view causal;
    struct causal_view next_causal; // scratch
    struct sealed_tails tails;
    uint64_t tails_version;
    uint64_t seals_version; // the published one that `tails` is up to date with
    int fatal;

    // under published.lock
    struct append_list appends_done;
    struct read_list reads_done;
};

struct store {
    struct store_config config;
    struct disk *log;
    struct disk *index_disk;
    struct index *index;
    struct recent recent;
    struct recent news; // see store_news
    struct delivery_map delivery_map;
    struct damage damage;

    struct commit *commit;   // commit/commit.h
    struct readers *readers; // read/readers.h
    struct indexer *indexer; // indexer/indexer_state.h
    struct key_tally *keys;  // key_tally.h
    struct hole_marks hole_marks;
    struct numbered_names *numbered_names;
    struct gone *gone;    // removal/gone.h
    struct ttl_list *ttl; // removal/ttl_list.h
    struct sweep *sweep;  // removal/sweep_state.h

    // Steps that read old chunks share it. The sweep holds it alone while it changes them.
    pthread_rwlock_t chunks_lock;
    uint64_t sweep_writes; // since the start; under chunks_lock

    // A commit that puts holes or a lost range among published events holds it alone, until it has
    // published the state that explains them. The steps of reads that report such events share it.
    pthread_rwlock_t repair_lock;

    // A commit holds it from hiding by its removals until it has published their slots.
    pthread_mutex_t publishing;

    struct {
        pthread_mutex_t lock;
        struct store_port *ports;
        struct version_vector vector;
        struct causal_view causal;
        struct strand_ends ends;
        uint32_t scrub_actor; // where the scrub goes on after a start
        uint64_t scrub_last;
        uint64_t ordinal;
        struct totals totals;
        uint64_t commits;
        uint64_t gone_serial;
        struct version_vector after_seals; // the first counter of each actor that is hidden
        _Atomic uint64_t seals_version;    // rises when that vector changes
        int fatal;
    } published;

    struct {
        uint32_t actor; // of the strand that is being checked; beyond the last: the round ends
        uint64_t last;  // up to here it was
        bool has_hash;
        struct hash128 hash; // of the chunk that ends there
        struct buffer chunk;
        unsigned steps_unsaved;
        unsigned failures;       // of consecutive attempts to read on from `last`
        bool has_passed_chunks;  // that could not be read, in this round
        atomic_bool is_save_due; // the next commit writes down where it is, under published.lock
        atomic_uint_fast64_t checked; // chunks, in this round
        atomic_uint_fast64_t rounds;
    } scrub;

    uint64_t mend_bytes; // of the damaged file that was looked at last; the mending thread's

    atomic_uint_fast64_t clock;          // highest counter issued or stored, as of the last commit
    atomic_uint_fast64_t lease;          // counters up to it may be issued
    atomic_uint_fast64_t clock_seen;     // counters seen elsewhere
    uint64_t born_ms;                    // 0: not known
    atomic_uint_fast64_t appended_bytes; // queued and in commit
    atomic_uint_fast64_t index_behind;   // events published, not yet found by readers of the index
    struct latency_recorder syncs;       // written by the thread that has the turn to commit
    atomic_uint_fast64_t space_changes;  // see store_space_changes
    atomic_bool has_ample_space;         // as the newest store_refusal found
};

// Makes the sweep's changes durable, as far as reads have seen them. Call it before the index
// writes a part: the sweep finds chunks through the index, so it would miss the events that the
// index lacks and a power failure brings back. Any thread. ERR_IO: the store has failed.
int store_sync_sweep(struct store *store) MUST_CHECK;

// Between these two calls the sweep changes no chunk, so iterators and gets agree with each other.
// A thread must not nest them.
static inline void store_begin_reading(struct store *store)
{
    pthread_rwlock_rdlock(&store->chunks_lock);
}

static inline void store_end_reading(struct store *store)
{
    pthread_rwlock_unlock(&store->chunks_lock);
}

// --- strand.c: finding chunks ------------------------------------------------------------------

struct chunk_place {
    uint16_t actor;
    uint64_t first;
    struct strand_record record;
};

enum { STRAND_NONE = 1 };

// Puts the chunk, its strand record and its arrival into the batch, and lists a system chunk.
void strand_put_chunk(struct disk_batch *batch, const struct chunk_header *header,
                      struct bytes chunk, uint64_t timestamp_ms_max, uint64_t ordinal);
// The same without the listing.
void strand_put_unlisted_chunk(struct disk_batch *batch, const struct chunk_header *header,
                               struct bytes chunk, uint64_t timestamp_ms_max, uint64_t ordinal);
// Lists a system chunk whose changes have their copies (change_copies.h).
void strand_list_system_chunk(struct disk_batch *batch, struct event_id first);
// Takes the chunk off the list of system chunks, if it is there. Unless the caller is the sweep,
// removal_chunks_forget must follow.
void strand_unlist_system_chunk(struct disk_batch *batch, const struct chunk_place *place);
// Deletes the chunk and its strand record.
void strand_delete_place(struct disk_batch *batch, const struct chunk_place *place);
void strand_delete_arrival(struct disk_batch *batch, uint64_t ordinal);
// Deletes the chunk, its strand record and its arrival.
void strand_delete_chunk(struct disk_batch *batch, const struct chunk_place *place);

// The chunk at the iterator, if it is of `actor`. 0, STRAND_NONE, ERR_*.
int strand_at(const struct disk_iterator *strands, uint16_t actor,
              struct chunk_place *place_out) MUST_CHECK;
// Looks up the record that begins exactly at this id. 0, STRAND_NONE, ERR_*.
int strand_get(struct disk *log, struct event_id first, struct chunk_place *place_out) MUST_CHECK;
// The chunk of `actor` that holds `counter`, or the last before it. 0, STRAND_NONE, ERR_*.
int strand_find(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                struct chunk_place *place_out) MUST_CHECK;
// The chunk or hollow range of `actor` that holds `counter`, or the first after it. The same
// results.
int strand_find_next(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                     struct chunk_place *place_out) MUST_CHECK;
// The first chunk of `actor` with first >= counter. 0, STRAND_NONE, ERR_*.
int strand_find_from(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                     struct chunk_place *place_out) MUST_CHECK;

// Finds the records of many ids. It remembers where empty ranges begin, because a seek into a range
// passes the tombstones of its chunks. Zero-initialised is ready.
struct strand_finder {
    struct disk_iterator *strands;
    struct chunk_place place; // the last one that a seek has found
    struct buffer ranges;     // struct known_range, sorted by actor and first counter
    uint64_t closes_count;
};

// Returns the record that includes the id, until the next call. NULL: there is none, or an error.
const struct chunk_place *strand_finder_find(struct strand_finder *finder, struct disk *log,
                                             struct event_id id);
// Call it before the sweep may go on. The finder stays usable, and keeps its empty ranges.
void strand_finder_close(struct strand_finder *finder);
void strand_finder_deinit(struct strand_finder *finder);

// The record of `actor` that includes `counter`. 0, STRAND_NONE, ERR_*.
int strand_place_of(struct store *store, uint16_t actor, uint64_t counter,
                    struct chunk_place *place_out) MUST_CHECK;

// The chain hash of the chunk of `actor` that begins at `first`, and its place. 0, STRAND_NONE
// (none begins there), ERR_CORRUPT (missing or damaged; the place is set; not counted), ERR_*.
int strand_chunk_hash(struct store *store, uint16_t actor, uint64_t first,
                      struct chunk_place *place_out, struct hash128 *hash_out) MUST_CHECK;

// Appends the chunk to `out` and verifies it. A chunk that should be there and is not, or that is
// damaged, is ERR_CORRUPT, with a reason that names it, and counted.
int chunk_load(struct store *store, uint16_t actor, uint64_t first, struct buffer *out,
               struct chunk_header *header_out, struct reason *reason) MUST_CHECK;
// As chunk_load, for one of many chunks whose keys mostly ascend in small steps. It moves `chunks`,
// an iterator over LOG_CHUNKS, which costs much less than a lookup for each chunk.
int chunk_load_near(struct store *store, struct disk_iterator *chunks, struct event_id first,
                    struct buffer *out, struct chunk_header *header_out,
                    struct reason *reason) MUST_CHECK;
// As chunk_load, for a chunk that the index or a list names. If the sweep has made that chunk part
// of an empty range, the range is loaded instead.
int chunk_load_hit(struct store *store, uint16_t actor, uint64_t first, struct buffer *out,
                   struct chunk_header *header_out, struct reason *reason) MUST_CHECK;
// Header and body check of bytes found under that key, the same way.
int chunk_check(struct store *store, uint16_t actor, uint64_t first, struct bytes bytes,
                struct chunk_header *header_out, struct reason *reason) MUST_CHECK;
// The same for whoever does not count it.
bool chunk_is_sound(uint16_t actor, uint64_t first, struct bytes bytes,
                    struct chunk_header *header_out);
// The same for a chunk whose header has been parsed.
bool chunk_fits_header(uint16_t actor, uint64_t first, struct bytes bytes,
                       const struct chunk_header *header);
int store_corrupt(struct store *store, uint16_t actor, uint64_t first, struct reason *reason);
// Lists a damaged chunk without which others cannot be repaired.
void store_repair_first(struct store *store, uint16_t actor, uint64_t first);

// --- removal_chunks.c: system chunks that a start does not read ----------------------------------

// For the sweep: moves a chunk with so many events to that list, or takes it off if they are 0.
// Returns the change of the count. removal_chunks_add_count must add the sum of a batch's changes.
int64_t removal_chunks_set(struct disk *log, struct disk_batch *batch, struct event_id first,
                           uint8_t events);
void removal_chunks_add_count(struct disk *log, struct disk_batch *batch, int64_t change);
// For the sweep: sets the events of a chunk of timers, like removal_chunks_set.
int64_t removal_chunks_set_timers(struct disk *log, struct disk_batch *batch, struct event_id first,
                                  uint8_t events);
// For the commit: lists a new chunk of timers, and raises `totals->timer_events`.
void removal_chunks_add_timers(struct disk_batch *batch, const struct chunk_header *header,
                               struct totals *totals);
// For anybody else: takes a chunk off the list, and lets the next start count again.
void removal_chunks_forget(struct disk_batch *batch, struct event_id first);

// Sets the events of one chunk, or 0 if it is not listed. ERR_*.
int removal_chunks_find(struct disk *log, struct event_id first, uint64_t *events_out) MUST_CHECK;
// At a start: sets the events of all listed chunks, and loads `totals->timer_events`. ERR_*.
int removal_chunks_count(struct store *store, struct totals *totals,
                         uint64_t *events_out) MUST_CHECK;

// --- commit/commit_queue.c -----------------------------------------------------------------------

bool store_is_interrupted(struct store *store);

// --- mend.c ------------------------------------------------------------------------------------

// Deletes again what came back with a file that was dropped, if the last run did not get to it.
// ERR_CORRUPT: another file keeps it from that; ERR_*.
int store_sweep_dropped(struct store *store) MUST_CHECK;

// --- scrub.c -----------------------------------------------------------------------------------

void scrub_deinit(struct store *store);
// Where the scrub goes on after a start: read at one, and written in passing by commits.
int scrub_load(struct store *store) MUST_CHECK;
void scrub_save(struct store *store, struct disk_batch *batch);
void scrub_status(struct store *store, struct store_status *status);

// --- port.c ------------------------------------------------------------------------------------

// Completes a read towards its port and wakes it.
void store_complete_read(struct store *store, struct read *read);
// The same without waiting for a commit, for a read that hides by no removal unknown to its port.
void store_return_read(struct store *store, struct read *read);
void store_wake_ports(struct store *store);

// Calls `found` for each key of `meta` with this prefix, and passes the key without the prefix.
int store_visit_meta(struct store *store, struct bytes prefix, store_record_found *found,
                     void *context) MUST_CHECK;
