// A read of the log: a head that all kinds share, and a union with one part for each kind.
//
// Only the part of the read's kind may be used, so code that gets a read from elsewhere asserts the
// kind first. To change the kind, call read_deinit and read_init. store.h submits reads.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/model/events/block.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/filter.h"
#include "storage/removal/gone_view.h"

struct expired;
struct latest;
struct row_lookup;
struct store_port;
struct timers_query;
struct waypoint;

// Each kind is described at the struct with its name.
enum read_kind {
    READ_CANONICAL,
    READ_ARRIVAL,
    READ_EVENT,
    READ_LAST,
    READ_NEIGHBOR,
    READ_START,
    READ_NAMESPACES,
    READ_STRAND,
    READ_CHUNK,
    READ_ERASED_COPIES,
    READ_TALLY,
    READ_COUNTS,
    READ_EXPIRED,
    READ_ROWS,
    READ_LATEST,
    READ_LOST_REMOVALS,
    READ_SHOWN,
};

enum { STORE_NOT_FOUND = 3 };

// --- Events ------------------------------------------------------------------------------------

// A read's search for safe points (read/safe_search.h). The submitter may set `lower` back.
struct safe_search {
    uint32_t events_min; // a step ends at the first safe point after so many events; 0: no search
    bool is_reached;     // result: the step has ended at a safe point

    // The store's.
    bool has_begun;
    uint64_t events;       // since the last safe point
    struct event_id reach; // no produce that the read has begun goes beyond this id
};

// The matching events above `lower` and inside `upper`, in canonical order. A step may pass many
// chunks without a match: it ends after a bounded amount of work, without a block and not done.
//
// For each actor that the step has passed, `vector` has the last counter that was delivered or did
// not match, so the submitter raises its cursor by it. These are always ids of their strands.
struct read_canonical {
    uint64_t events_max;    // the read is done after so many events; steps lower it; 0: no limit
    bool slices_only;       // the submitter takes no encoded chunks
    bool skips_index;       // the bounds are so narrow that a scan is cheaper
    bool has_skipped_plain; // result: a read by number has passed a plain event of its name
    struct safe_search safe;
};

// The matching events of a range of chunks, in order of arrival. `lower` must hold all chunks
// before the range, and `upper` none after it. `vector` is set as by a canonical read.
struct read_arrival {
    uint64_t ordinal;     // of the next chunk; steps advance it
    uint64_t ordinal_end; // of the last chunk
    bool slices_only;     // the submitter takes no encoded chunks
};

// Whole chunks in the order of delivery (struct causal_view), also those of the system, in one
// step. The block ends before a chunk that has holes or cannot be found. If that is the first
// chunk, the result is STORE_NOT_FOUND. Removed events are not left out, so no client may get them
// unchecked.
struct read_shown {
    uint64_t ordinal;     // of the first chunk
    uint64_t ordinal_end; // of the last chunk that is wanted

    // Results.
    struct buffer removed; // a uint64_t for each chunk: the positions that the view hides
    bool has_removed;
};

// A canonical read of only the events with the highest id of their namespace inside `upper`. It
// needs a filter, and brings slices.
struct read_latest {
    struct latest *table; // the submitter's; new or reset before the first step
};

// One event inside `upper`, or STORE_NOT_FOUND.
struct read_event {
    struct event_id id;
};

// The matching event next to an id, inside `upper`, or STORE_NOT_FOUND. A step ends after a bounded
// amount of work, so submit the read until it is done.
struct read_neighbor {
    struct event_id position; // need not be the id of an event; a backward step may move it
    int direction;            // -1: the previous event; +1: the next event
    struct event_id found;    // result of a backward read: the id of the event
};

// --- Where to start ----------------------------------------------------------------------------

// Where the last matching events inside `upper` begin. Submit the read until it is done.
struct read_last {
    uint64_t count;
    struct event_id first; // result; the none id if fewer than `count` events exist
};

enum read_start_kind {
    START_AFTER_ID, // everything up to and including `id`
    START_FROM_ID,  // everything before `id`
    START_TIME,     // everything before `time_ms`
    START_END_TIME, // each strand up to its last event before `time_ms`: an end, not a start
    START_STABLE,   // as START_AFTER_ID, but lowers `id` until no produce is cut in two
};

// Sets `vector` to the events of `upper` that a reader with this start has passed.
struct read_start {
    enum read_start_kind kind;
    struct event_id id;
    uint64_t time_ms;
    bool stays_in_lower; // START_STABLE: first lowers `id` to before all events above `lower`
};

// --- The index ---------------------------------------------------------------------------------

// A page of the matching namespaces, with what is in them.
struct read_namespaces {
    struct buffer after_name; // the page begins after this name; steps advance it
    struct buffer last_name;  // the list ends with this name; empty: no end
    uint32_t page_max;
    bool lists_keys;     // sets NAMESPACE_HAS_ENTRY; needs the view's `began_serial`
    bool counts_keys;    // see request_namespaces; needs `tells_versions`
    bool tells_versions; // fills `versions`
    bool lists_removed;  // also the names without events, as long as the index has them

    // Results.
    struct buffer rows;     // namespace_row entries (namespace_row.h), back to back
    struct buffer versions; // 8 bytes for each row, big-endian
    struct buffer flags;    // one byte for each row (enum namespace_flag), or empty

    // The store's.
    uint64_t ordinal_min; // the index must cover the chunks up to this ordinal
    uint64_t first_round; // with `counts_keys`: the first round of key_tally.h that may answer
};

// Answers lookups (row_lookup.h), once the rows cover `ordinal_min`. The answers are exactly those
// of the chunks up to `ordinal`. That ordinal falls back while the index is rebuilt, so
// `ordinal_min` must include every chunk that the submitter relies on. If a chunk of a series is
// damaged or the index cannot be written, the read fails: it never answers "no row" instead. After
// a success, the view's `hides_by` includes the removals of every slot that the answers know.
struct read_rows {
    struct row_lookup *lookups;  // the submitter's array, which also takes the answers
    uint32_t lookups_count;      // may be 0
    struct timers_query *timers; // the submitter's (timers_query.h); may be NULL
    bool is_local;               // the lookups are of local keys, whose rows come from plain chunks
    bool may_be_cached;          // no decision depends on the answers: see read/read_newest.h
    uint64_t ordinal_min;
    uint64_t ordinal; // result
};

// --- Whole chunks, for peers and backups -------------------------------------------------------

// The chunks of one actor after a counter, inside `upper`. A block ends with a complete produce,
// and removed events are left out. A block also ends before a hollow range, and the next block
// begins after it: a node that pulls finds a gap there until it has made the range hollow too. An
// empty range around the position comes whole.
struct read_strand {
    // Steps advance it. The counter must be 0, the last of a chunk, or inside an empty range.
    // Otherwise the result is STORE_NOT_FOUND.
    struct event_id position;
    bool takes_halves; // also reads a produce whose rest is hollow, and the chunks after it
    bool tells_hollow; // a step that meets a hollow range first brings only `hollow`
    // With `tells_hollow`: the hash of the chunk that ends at `upper`, so that an empty range can
    // be cut there; or zero. Without `tells_hollow` such a range comes whole.
    struct hash128 upper_hash;

    // Results.
    struct hash128 hash;  // of the chunk that ended at the position before the step, or zero
    uint64_t swept_first; // the start of the empty range around the position, or 0; then no `hash`
    struct {
        uint64_t last;       // the range goes from after the position up to here; 0: none was met
        struct hash128 hash; // that the next chunk names
    } hollow;
    struct version_vector removals; // see struct append; empty without thin chunks
};

// The chunk inside `upper` that begins at an id, or the empty range around that id, or
// STORE_NOT_FOUND. Removed events are left out.
struct read_chunk {
    struct event_id id;
    struct version_vector removals; // result: see struct append; empty unless the chunk is thin
};

// Counts the users' events in `upper`. Submit the read until it is done. STORE_NOT_FOUND if a
// removal is pending or missing, or if the view's `began_serial` is not the newest.
struct read_counts {
    struct version_vector events; // result: 1 + the count, for each strand without a lost range
    struct event_id position;     // the store's: how far it has counted
};

// --- Retention ---------------------------------------------------------------------------------

// The matching events of one chunk. Tallies come in the order of their chunks' first ids, and are
// not aligned. With `tells_events` each event has its own tally, and its name follows it.
struct tally {
    uint64_t first;     // the counter of position 0
    uint64_t positions; // never 0
    uint64_t timestamp_ms;
    uint32_t bytes; // plain; 0 for a chunk that begins at or below `lower`, so none counts twice
    uint16_t actor;
    uint16_t name_length;
    bool has_ttl; // with `tells_events`
};

// Describes the matching events above `lower` and inside `upper`, without copying them. The
// submitter makes `vector` the `lower` of the next step.
struct read_tally {
    uint32_t chunks_max;   // of one step
    bool tells_events;     // see struct tally
    struct buffer tallies; // result: a struct tally for each chunk with matching events
};

// Collects the removals for the events inside `upper` that are due. Only one such read may run at
// a time.
struct read_expired {
    uint64_t time_ms;
    struct expired *results; // the submitter's (removal/expired.h)
};

// The namespaces of the originals of parked and retry copies, as a Bloom filter. Zeros are empty.
struct original_names {
    uint8_t bits[32 * KIB];
};

// A canonical read of parked and retry copies, as slices. It finds those whose original was erased.
struct read_erased_copies {
    struct original_names *originals; // the submitter's; steps add to it
    struct buffer ids;                // result: of these copies in the block; see done_range_next
};

// Finds the removals after the view's `told_serial` that were given up and not repeated, at most
// one in a step. Submit the read until it is done.
struct read_lost_removals {
    struct buffer data; // result: the encoded removal; empty if the step has found none
    struct event_id id; // result: the id of its event
};

// --- The read ----------------------------------------------------------------------------------

// One read, or a sequence of steps that each go on where the last one ended. The submitter owns
// the memory and leaves it alone from store_read until store_port_take_read returns it. Results
// are the submitter's to release; read_deinit releases everything.
struct read {
    // The store's.
    struct read *next;
    struct store_port *port;
    void *state;               // open iterators; see read_park
    struct waypoint *waypoint; // the progress that outlasts read_park
    uint64_t sweep_writes;     // their number when the last step ran
    uint64_t upper_ordinal;    // `upper` has exactly the chunks up to this ordinal; 0: not known
    uint32_t steps_count;      // since read_init or the last step that was done

    enum read_kind kind;
    uint32_t owner; // the submitter's: who gets the completion

    // Which events the read sees.
    struct filter *filter;       // a reference that the read owns; NULL: everything
    struct version_vector lower; // the events to skip; steps that bring events advance it
    struct version_vector upper; // no other events are read
    struct gone_view view;
    size_t bytes_max; // about how much a step brings, for kinds that bring many events or tallies

    // The results of a step.
    int result;                   // 0, ERR_*, or an outcome that the kind names
    bool done;                    // no step need follow; EVENT, START and CHUNK have only one step
    struct reason reason;         // of an error; names the chunk for ERR_CORRUPT
    struct block *block;          // the events or chunks, or NULL
    struct version_vector vector; // the events that the read has passed, if the kind says so
    struct gone_report gone;      // if the view reports

    union {
        struct read_canonical canonical;
        struct read_arrival arrival;
        struct read_shown shown;
        struct read_latest latest;
        struct read_event event;
        struct read_neighbor neighbor;
        struct read_last last;
        struct read_start start;
        struct read_namespaces namespaces;
        struct read_rows rows;
        struct read_strand strand;
        struct read_chunk chunk;
        struct read_counts counts;
        struct read_tally tally;
        struct read_expired expired;
        struct read_erased_copies erased_copies;
        struct read_lost_removals lost_removals;
    };
};

// Zeroes the read and its part, and sets the kind and a default `bytes_max`.
void read_init(struct read *read, enum read_kind kind);

// Whether a step with this filter may look at many events or names that it does not return.
bool read_may_search(const struct filter *filter);

// Gives back the iterators between the steps of a read that waits, for example for credit. The
// next step reopens them where they were.
void read_park(struct read *read);

// Releases and zeroes the read, which must not be in the store. A zeroed read may be passed.
void read_deinit(struct read *read);
