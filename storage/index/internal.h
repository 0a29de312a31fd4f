// What the files of the index share. The writer's fields belong to the indexing thread; readers of
// any thread see a view: the state on the disk and the tail in memory, immutable, counted.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "storage/disk/disk.h"
#include "storage/index/attribute_state.h"
#include "storage/index/index.h"
#include "storage/index/key_table.h"
#include "storage/index/name_table.h"
#include "storage/index/posting.h"
#include "storage/index/rows.h"
#include "storage/store.h"

enum {
    GROUP_MEMBERS = POSTING_MEMBERS_MAX,
    GROUP_BITMAP_WORDS = GROUP_MEMBERS / 64,
};

// --- State (state.c) ---------------------------------------------------------------------

// What a full sheet of places spans, see places.c.
struct sheet_bounds {
    uint64_t window_first;
    uint64_t window_last;
    uint32_t part_last;
    uint32_t groups; // that there were
};

// What is on the disk: the value under INDEX_STATE_KEY.
struct index_state {
    uint64_t ordinal; // watermark: every chunk up to it is in
    uint32_t parts;   // so far, including those that a crash has cut, which have no places
    uint32_t names;   // namespaces so far; names with this number or a later one are leftovers
    uint64_t events;
    uint64_t chunks;
    uint32_t fold_group;   // whose summary is brought up to date next
    uint32_t places_count; // in the last sheet
    uint32_t sheets_count; // full ones
    uint32_t sheets_capacity;
    bool has_wide_places; // of more than one window, which need the newest format
    struct sheet_bounds *sheets;
    struct version_vector vector;
};

extern const struct bytes INDEX_STATE_KEY;
extern const struct bytes INDEX_INTENT_KEY;
extern const struct bytes INDEX_NOTE_KEY;

void index_state_deinit(struct index_state *state);
int index_state_copy(struct index_state *to, const struct index_state *from) MUST_CHECK;
int index_state_encode(const struct index_state *state, struct buffer *out) MUST_CHECK;
// ERR_CORRUPT, ERR_VERSION, ERR_MEMORY; *state is zeroed or a former state.
int index_state_decode(struct bytes bytes, struct index_state *state) MUST_CHECK;
// Whether an encoded state is of an index with single rows, which is relabelled before a write.
bool index_state_is_older(struct bytes bytes);
int index_state_add_sheet(struct index_state *state, const struct sheet_bounds *bounds) MUST_CHECK;

// The intent announces the number of a part before its first key is written.
int index_intent_encode(uint32_t part, struct buffer *out) MUST_CHECK;
int index_intent_decode(struct bytes bytes, uint32_t *part_out) MUST_CHECK;

// --- Accumulating (accumulator.c) --------------------------------------------------------

struct event_record {
    uint32_t number; // of its namespace
    uint32_t place;  // position in its chunk; sorted: chunk << 6 | position
    uint32_t bytes;
};

struct chunk_record {
    uint64_t first;
    uint64_t timestamp_ms;
    uint32_t events_at; // its records
    uint16_t actor;
    uint16_t count;
};

// Everything added since the last part, in order of arrival.
struct accumulator {
    struct event_record *events;
    struct chunk_record *chunks;
    size_t events_count;
    size_t events_capacity;
    size_t chunks_count;
    size_t chunks_capacity;
    size_t timer_records;
    uint64_t ordinal;
    struct version_vector vector;
    bool is_window_full; // the last chunk ends its window, or the counters have jumped out of one
};

void accumulator_deinit(struct accumulator *added);
void accumulator_clear(struct accumulator *added); // ordinal and vector stay
// Makes room for one chunk more.
int accumulator_reserve(struct accumulator *added, size_t events) MUST_CHECK;
uint64_t accumulator_bytes(const struct accumulator *added);

// In order of chunk keys.
void chunk_records_sort(struct chunk_record *chunks, size_t count);
// The events of `chunks` by number, and of one number by chunk and position; in one of the buffers
// a and b, which have room for them. `events` is the accumulator's.
struct event_record *event_records_sort(const struct event_record *events,
                                        const struct chunk_record *chunks, size_t chunks_count,
                                        struct event_record *a, struct event_record *b);

// --- Tail (tail.c) -----------------------------------------------------------------------

// A run of chunks that are added and not on the disk, sorted and immutable.
struct tail_segment {
    atomic_uint references;
    size_t events_count;
    size_t chunks_count;
    struct event_record *events;
    struct chunk_record *chunks;
};

enum { TAIL_SEGMENTS_MAX = 32 };

struct sheet;

// What readers see. In `state`, ordinal, names, events, chunks and vector include the tail.
struct index_view {
    uint32_t references; // under the index's lock
    uint32_t revision;   // changes when older events may have got other names or numbers
    uint32_t segments_count;
    struct index_state state;
    struct sheet *sheet;                              // the last one
    struct tail_segment *segments[TAIL_SEGMENTS_MAX]; // each more than twice the next
};

int tail_segment_new(const struct accumulator *added, size_t chunks_from,
                     struct tail_segment **segment_out) MUST_CHECK;
struct tail_segment *tail_segment_ref(struct tail_segment *segment);
void tail_segment_unref(struct tail_segment *segment);

// Merges what the tail holds of a namespace into *totals.
void index_tail_totals(const struct index_view *view, uint32_t number,
                       struct posting_totals *totals);
// Estimates how many chunks have this name, from a sample of its events.
uint64_t index_tail_estimate(const struct index_view *view, uint32_t number);

// Appends the namespace's hits (struct index_hit) in no order.
int index_tail_hits(const struct index_view *view, uint32_t number, struct buffer *hits) MUST_CHECK;

// --- The index ---------------------------------------------------------------------------------

// Buffers that writing a part needs, kept for the next.
struct part_scratch {
    struct event_record *events[2];
    size_t events_capacity;
    struct posting_touch *touches;
    size_t touches_capacity;
    struct posting_builder shared;
    struct posting_builder own;
    struct buffer value;
    struct sheet *sheet;      // the last one, as the part will leave it
    const struct bytes *note; // that is written with the part; or NULL
    struct disk_batch *batch;
    uint32_t batch_keys;
};

// census.c: where the names that are being counted stand.
struct name_census {
    bool is_counting;
    uint32_t generation;
    uint32_t names;     // that there must be
    uint32_t counted;   // so far
    struct buffer next; // to go on at
};

// census.c: the system's names that are in the view and not emptied.
struct system_names {
    uint64_t count;
    uint32_t numbers_end; // every system name has a lower number
    struct buffer bits;   // one for each number, set if its name is the system's
    bool has_stored;      // `bits` includes the names that the disk had at the beginning
    bool is_stale;
};

// Notes that this number is of a system name. ERR_MEMORY.
int system_names_add(struct system_names *system, uint32_t number) MUST_CHECK;

enum { EMPTIED_PAGE_BITS = 20, EMPTIED_PAGES = 1 << (32 - EMPTIED_PAGE_BITS) };

// emptied.c. Any thread may read the first two members.
struct emptied_names {
    _Atomic(_Atomic uint64_t *) pages[EMPTIED_PAGES];
    _Atomic uint64_t count;
    bool is_surveying;
    uint32_t next; // the round has yet to look at the numbers from here to `end`
    uint32_t end;
    unsigned rounds_due;
};

// row_writer.c
struct index_rows {
    struct event_id newest; // see index_newest_row
    atomic_bool has_any;    // false saves readers the disk
    bool has_new;
    bool is_inside_slot;
    bool is_newest_noted;
    struct row_tail *tail; // NULL: all rows are in the batch or on the disk
    struct key_table keys;
    struct numbered_names *names; // see index_report_names; may be NULL
    struct buffer *doubled;       // see index_report_doubled_keys; may be NULL
    struct row_watermark shown;   // under the index's lock
    struct row_tail *shown_tail;  // likewise; NULL or a reference to `tail`
};

struct index {
    struct disk *disk;
    uint64_t memory_bytes_max;
    uint64_t seed;
    uint32_t part_events_min;  // a part is written at the end of a window from here on
    uint32_t part_events_max;  // and anyway from here on
    uint32_t place_events_max; // of a place that has more than one window
    int failed;                // a failed write: nothing goes on
    struct index_state state;  // on the disk
    struct sheet *sheet;       // the last one, as on the disk
    struct accumulator added;
    struct part_scratch scratch;
    struct name_table known;   // names on the disk, as many as there is memory for
    struct name_table fresh;   // names that are not
    struct buffer fresh_names; // their texts in order of number: length (2), text
    uint32_t names_next;
    uint32_t numbering;     // how often `names_next` was set back to the state
    uint32_t late_count;    // chunks of index_add_late
    bool known_is_complete; // every name is in one of the tables
    bool has_later_names;   // perhaps: names on the disk whose numbers a former run gave out
    struct buffer number_value;
    pthread_rwlock_t disk_lock; // to read the disk; to write: to empty it
    uint32_t generation;        // how often it was emptied; under disk_lock
    pthread_mutex_t lock;       // view and the references of views
    struct index_view *view;
    struct name_census census;
    struct system_names system_names;
    struct emptied_names emptied;
    struct index_rows rows;
    struct attribute_index attributes;
    _Atomic uint64_t ordinal;
    _Atomic uint64_t namespaces;
    _Atomic uint64_t memory_bytes;
};

void index_account(struct index *index); // memory_bytes

// Around everything that reads the disk in another thread than the indexing one. ERR_CLOSED: it
// was emptied since that generation; nothing has begun.
int index_read_begin(struct index *index, uint32_t generation) MUST_CHECK;
uint32_t index_read_begin_new(struct index *index); // returns the generation
void index_read_end(struct index *index);

// batch.c: writes of at most so many keys, in order.
int index_batch_put(struct index *index, unsigned family, struct bytes key,
                    struct bytes value) MUST_CHECK;
int index_batch_write(struct index *index) MUST_CHECK;

// part.c: writes everything accumulated as the next part, and the state with it.
int index_part_write(struct index *index) MUST_CHECK;

// view.c
struct index_view *index_view_take(struct index *index);
void index_view_release(struct index *index, struct index_view *view); // NULL is fine
// The view of now: the state and the first `segments_count` segments of `old`, one reference.
int index_view_new(const struct index *index, const struct index_view *old, uint32_t segments_count,
                   struct index_view **view_out) MUST_CHECK;
void index_view_publish(struct index *index, struct index_view *view); // takes the reference

// emptied.c
bool emptied_has(const struct emptied_names *emptied, uint32_t number);
// Ends the marks of the names that have events which the view lacks. Call it before they are shown.
void index_revive_names(struct index *index);
void emptied_clear(struct emptied_names *emptied);
void emptied_deinit(struct emptied_names *emptied);

// --- Numbers (numbers.c) -----------------------------------------------------------------

// The number of a name, a new one if it is new. ERR_MEMORY, ERR_IO, ERR_CORRUPT, ERR_LIMIT.
int index_number(struct index *index, struct bytes name, const struct hash128 *hash,
                 uint32_t *number_out) MUST_CHECK;
// Puts the fresh names into the batch; and, once that is written, among the known.
int index_numbers_put(struct index *index) MUST_CHECK;
int index_numbers_settle(struct index *index) MUST_CHECK;
// Does both, and writes the batch between them.
int index_numbers_write(struct index *index) MUST_CHECK;
// The value under a name. ERR_CORRUPT.
int index_number_decode(struct bytes value, uint32_t *number_out) MUST_CHECK;

// --- Rows (row_writer.c) -----------------------------------------------------------------

// Reads the note of the newest row. ERR_MEMORY, ERR_IO, ERR_CORRUPT.
int index_rows_load(struct index *index) MUST_CHECK;
// Puts the rows of a chunk into the tail or the batch, if it has any.
int index_rows_add(struct index *index, const struct chunk_header *header, struct bytes body,
                   bool may_have_local_keys) MUST_CHECK;
// Writes the tail and the batch. Errors of index_flush.
int index_rows_write(struct index *index) MUST_CHECK;
// Sets the watermark of rows back to the state on the disk, and drops the tail. ERR_MEMORY.
int index_rows_begin(struct index *index) MUST_CHECK;
void index_rows_deinit(struct index_rows *rows);

// --- Names (names.c) ---------------------------------------------------------------------

extern const struct bytes INDEX_NAMES_END; // behind all names, which are UTF-8

// Walks the names that match a filter, in byte order, passing over what no pattern can match.
// `filter` NULL: all.
struct name_walk {
    struct disk_iterator *iterator;
    const struct filter *filter;
    const struct emptied_names *emptied; // are passed over; may be NULL
    struct bytes last_name;              // the walk ends after it, unless it is empty
    uint32_t names;                      // numbers below it exist
    uint64_t examined;
    uint64_t examined_max;
    bool is_begun;
};

// Positive outcomes.
enum {
    NAME_WALK_END = 1,
    NAME_WALK_PAUSE = 2, // examined_max names were looked at; the walk stands at one of them
};

int name_walk_open(struct name_walk *walk, const struct index *index, const struct filter *filter,
                   uint32_t names, uint64_t examined_max) MUST_CHECK;
void name_walk_close(struct name_walk *walk);
// The next call looks for names behind `name` (empty: from the first).
void name_walk_seek(struct name_walk *walk, struct bytes name);
// 0, a positive outcome, or ERR_*. *name_out is a view until the next call; PAUSE sets it too.
int name_walk_next(struct name_walk *walk, struct bytes *name_out, uint32_t *number_out) MUST_CHECK;

// --- Selections (selection.c) ------------------------------------------------------------

struct selection_limits {
    uint64_t selected_max; // names that match
    uint64_t examined_max; // names that do not
    bool may_pause;
};

// Goes on with the search, or begins it again if the view has outdated it. The caller is between
// index_read_begin and index_read_end. 0: it is complete. INDEX_SCAN: it has exceeded a limit.
// INDEX_PAUSE, ERR_*.
int index_select(struct index *index, const struct index_view *view, const struct filter *filter,
                 struct selection_limits limits, struct index_selection *selection) MUST_CHECK;

// --- Places (places.c) -------------------------------------------------------------------

enum { SHEET_PLACES = 64 };

// The chunks of one part that begin in these windows. Places of different parts may overlap.
struct block_place {
    struct window_span windows;
    uint32_t part;
};

// The last sheet: counted, and immutable once readers see it.
struct sheet {
    atomic_uint references;
    uint32_t places_count;
    struct sheet_bounds bounds;
    struct block_place places[SHEET_PLACES];
    uint64_t blocks[]; // of each group; bit i: it has blocks in place i
};

// An empty one, or a copy of `before`, with room for so many groups. NULL: no memory.
struct sheet *sheet_new(const struct sheet *before, uint32_t groups);
struct sheet *sheet_ref(struct sheet *sheet);
void sheet_unref(struct sheet *sheet); // NULL is fine
void sheet_add(struct sheet *sheet, const struct block_place *place);
int index_sheet_put(struct index *index, uint32_t number, const struct sheet *sheet) MUST_CHECK;
// Reads the last sheet, as the state says.
int index_sheet_load(struct index *index) MUST_CHECK;

static inline uint32_t groups_of_names(uint32_t names)
{
    return names / GROUP_MEMBERS + (names % GROUP_MEMBERS != 0);
}

// Where some members of a group have events: those of parts below part_first in no other windows.
struct index_extent {
    uint64_t window_first;
    uint64_t window_last;
    uint32_t part_first;
};

enum index_direction { INDEX_FORWARD, INDEX_BACKWARD };

static inline bool index_is_before(enum index_direction direction, uint64_t a, uint64_t b)
{
    return direction == INDEX_FORWARD ? a < b : a > b;
}

// A read of one group's blocks.
struct group_read {
    struct disk *disk;
    const struct index_view *view;
    const uint64_t *wanted; // members; NULL: all
    uint32_t group;
    int (*section)(void *context, uint8_t member, const struct posting_block *block,
                   struct bytes bytes);
    void *context;
    struct buffer value; // scratch; the caller frees it
};

// The places (struct block_place) that overlap these windows and in which the group has blocks, in
// order of first windows and parts. All there are, or an error.
int index_places_find(struct group_read *read, const struct index_extent *extent,
                      uint64_t window_first, uint64_t window_last,
                      struct buffer *places_out) MUST_CHECK;
// How far to look for places from `window` on, in that direction, so that little is read at once.
// False if there are none.
bool index_places_reach(const struct index_view *view, const struct index_extent *extent,
                        enum index_direction direction, uint64_t window, uint64_t *reach_out);

// --- Groups (group.c) --------------------------------------------------------------------

// Gives the sections of the wanted members in a place that the group has to `section`, in no order.
int group_read_place(struct group_read *read, const struct block_place *place) MUST_CHECK;
int group_read_places(struct group_read *read, const struct buffer *places) MUST_CHECK;

// --- Summaries (summary.c) ---------------------------------------------------------------

// After a part: brings the summaries of a share of the groups up to date.
int index_fold(struct index *index) MUST_CHECK;

// The totals of the members in `wanted` of a group, as of the view. 0, INDEX_OUTDATED (the disk has
// gone on: take a new view), ERR_*.
enum { INDEX_OUTDATED = 1 };
int index_group_totals(struct disk *disk, const struct index_view *view, uint32_t group,
                       const uint64_t wanted[GROUP_BITMAP_WORDS],
                       struct posting_totals totals_out[GROUP_MEMBERS]) MUST_CHECK;

// Where the totals' events are, and all places from that part on.
struct index_extent index_extent_of(const struct posting_totals *summed, uint32_t part);

// Sets an extent for each of these namespaces, which belong to one group. Unless `hits` is NULL,
// adds about how many hits they have. It reads only a few values.
int index_group_estimate(struct disk *disk, const struct index_view *view, const uint32_t *numbers,
                         uint32_t count, uint64_t *hits,
                         struct index_extent *extents_out) MUST_CHECK;

// --- Sources (source.c) ------------------------------------------------------------------

// The windows in which some members of one group may have hits. Zero-initialise, then set group,
// members and extent.
struct index_source {
    uint32_t group;
    uint64_t window_sought; // by the last seek
    uint64_t window_next;   // where to look for further places
    struct index_extent extent;
    uint64_t members[GROUP_BITMAP_WORDS];
    struct buffer places; // struct block_place, the next to read, in the direction of the read
    size_t places_from;   // those before it were read
};

// A read of sources.
struct source_read {
    struct disk *disk;
    const struct index_view *view;
    struct buffer value;   // scratch
    struct buffer hits;    // struct index_hit
    uint64_t places_count; // that were read
    enum index_direction direction;
};

// Puts the source at its first window from this one on, in the direction of the read.
int index_source_seek(struct index_source *source, struct source_read *read,
                      uint64_t window) MUST_CHECK;
// The window at which the source stands: no unread hit precedes it. False if it has none left.
bool index_source_window(const struct index_source *source, enum index_direction direction,
                         uint64_t *window_out);
// If the source stands at `window`, appends the hits of its places there to the read's, in no
// order, and moves on. They may lie in later windows too, and after a seek in earlier ones.
int index_source_read(struct index_source *source, struct source_read *read,
                      uint64_t window) MUST_CHECK;
void index_source_deinit(struct index_source *source);

// Orders hits by chunk key.
static inline int index_hit_compare(const struct index_hit *a, const struct index_hit *b)
{
    return event_id_compare((struct event_id){.counter = a->first, .actor = a->actor},
                            (struct event_id){.counter = b->first, .actor = b->actor});
}

// Sorts `hits` (struct index_hit) by chunk key, and leaves one hit for each chunk.
void index_hits_sort(struct buffer *hits);

static inline bool bitmap_has(const uint64_t *bitmap, unsigned bit)
{
    return bitmap[bit / 64] >> bit % 64 & 1;
}

static inline void bitmap_set(uint64_t *bitmap, unsigned bit)
{
    bitmap[bit / 64] |= (uint64_t)1 << bit % 64;
}

// As index_cursor_open, but never INDEX_SCAN because of costs: for tests.
int index_cursor_open_merging(struct index *index, const struct filter *filter,
                              struct index_cursor **cursor_out,
                              struct version_vector *watermark_out) MUST_CHECK;
