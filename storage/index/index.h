// The namespace index: which chunks hold events of which namespaces. Derived from the log, written
// behind it in large blocks by one thread, dropped and rebuilt when missing, damaged or of another
// version. Internal to storage; store.h is what others use.
//
// One thread adds and flushes; cursors and pages are read by any thread at any time. Readers see
// what was added before the last flush; how far that is, is the watermark. On the disk it is
// written in parts of about a window of events: what is less than that stays in memory, is seen by
// readers all the same, and is added again after a restart.
#pragma once

#include "proto/model/events/chunk.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/filter.h"
#include "proto/model/reading/namespace_row.h"

struct disk;
struct index;
struct index_cursor;

// Opens the index over its disk; empties it when its state cannot be read or its format is another
// one: then the reason has a text. If that fails, too, index_has_failed, and it is to be reset
// before it is used. ERR_MEMORY.
int index_open(struct disk *disk, uint64_t memory_bytes_max, uint64_t seed,
               struct index **index_out, struct reason *emptied_out) MUST_CHECK;
bool index_has_failed(const struct index *index); // the indexing thread only
// Empties it: it will be built again from the first chunk on. Whatever reads it meanwhile ends with
// ERR_CLOSED. The indexing thread only. ERR_IO, ERR_LOCKED, ERR_MEMORY: it has failed.
int index_reset(struct index *index, struct reason *reason) MUST_CHECK;

// Takes over the index that was built and flushed on a spare disk (disk_open_spare) and is closed.
// Otherwise it is like index_reset.
int index_replace(struct index *index, struct disk *spare, struct reason *reason) MUST_CHECK;

void index_close(struct index *index); // NULL is fine; what is in memory will be added again

// Adds the next chunk in order of arrival, or one more under the last ordinal; `body` is plain.
// Events that a thin chunk lacks are left out, but its stubs give rows.
// Accumulates in memory; names that are not in the cache are looked up on the disk. ERR_MEMORY,
// ERR_IO, ERR_CORRUPT, ERR_LIMIT.
int index_add(struct index *index, uint64_t ordinal, const struct chunk_header *header,
              struct bytes body) MUST_CHECK;

// Copies the name numbers of the last `count` events that were added. The indexing thread only.
void index_last_numbers(const struct index *index, unsigned count, uint32_t *numbers_out);

// Passes over the chunks up to this ordinal: one that cannot be read (its actor and last counter),
// or none (actor 0). Readers find out otherwise that the index does not have it. ERR_MEMORY.
int index_pass(struct index *index, uint64_t ordinal, uint16_t actor, uint64_t last) MUST_CHECK;

// Chunks that former runs may have added are passed over, or were swept: what those runs left on
// the disk does not fit from here on. Deletes it. ERR_CORRUPT: the index must begin again. ERR_*.
int index_change_order(struct index *index) MUST_CHECK;

// Whether what this actor issued up to `last` was added or passed over. False after a start that
// began before it: then its turn comes again. The indexing thread only.
bool index_has_reached(const struct index *index, uint16_t actor, uint64_t last);
uint64_t index_reached(const struct index *index, uint16_t actor); // up to where that is so

// Adds a chunk that was passed over (index_has_reached) and writes it to the disk, with everything
// accumulated and, in the same step, the note that no longer lists it: a crash leaves both or
// neither. Errors of index_add and index_flush.
int index_add_late(struct index *index, const struct chunk_header *header, struct bytes body,
                   struct bytes note) MUST_CHECK;

// Bytes kept beside the index, and emptied with it: what was passed over. Written in order with
// everything else. ERR_*; DISK_NOT_FOUND.
int index_put_note(struct index *index, struct bytes note) MUST_CHECK;
int index_get_note(struct index *index, struct buffer *note_out) MUST_CHECK;

// After ERR_MEMORY: begins again at what is on the disk, as a start would. Readers go on.
int index_resume(struct index *index) MUST_CHECK;

// Whether so much has accumulated that it should be flushed now (a window of events, or memory).
bool index_wants_flush(const struct index *index);

// Makes everything added visible to readers, and moves the watermark. When index_wants_flush, it
// is written to the disk as a part, the state last: a crash between leaves keys that are ignored.
// `durable`: also disk_flush.
// ERR_IO, ERR_CORRUPT: the index is to be abandoned; the next start empties it if need be.
int index_flush(struct index *index, bool durable) MUST_CHECK;

// Writes a part, however little has accumulated. The same errors.
int index_write_tail(struct index *index) MUST_CHECK;

// The watermark readers see: every chunk up to this arrival ordinal, 0: none. After opening, what
// is on the disk. Any thread.
uint64_t index_ordinal(const struct index *index);
// What was added, visible or not. The indexing thread only.
uint64_t index_added_ordinal(const struct index *index);

// Events that readers see. The indexing thread only.
uint64_t index_events(const struct index *index);

uint64_t index_namespaces_count(const struct index *index);
uint64_t index_memory_bytes(const struct index *index);
uint64_t index_disk_memory_bytes(struct index *index); // 0 while it is emptied

// --- Reading: any thread -----------------------------------------------------------------------
// ERR_IO, ERR_CORRUPT: the index is damaged. ERR_CLOSED: it was emptied or replaced meanwhile.

// One chunk that holds matching events: its key and which positions match (bit i: first + i).
struct index_hit {
    uint64_t first;
    uint16_t actor;
    uint64_t positions;
};

// Positive outcomes.
enum {
    INDEX_END = 1,  // no further hit
    INDEX_SCAN = 2, // scanning the log and filtering is cheaper than merging what matches
    // The work for one step is done, and the call must be repeated. Only a caller that gives a
    // selection gets this outcome.
    INDEX_PAUSE = 3,
};

enum selection_state { SELECTION_NEW, SELECTION_WALKING, SELECTION_COMPLETE, SELECTION_TOO_COSTLY };

// The names that one filter matches, or the progress of the search for them. It holds nothing of
// the index open, so it can be kept from one cursor to the next. Zero-initialise it; the members
// are the index's.
struct index_selection {
    enum selection_state state;
    uint32_t generation;
    uint32_t revision;
    uint32_t names_count;            // in the index when the search began
    struct version_vector watermark; // likewise; its cursors see no other events
    uint64_t examined;
    struct buffer after_name;
    struct buffer numbers; // uint32_t, ascending once it is complete
};

void index_selection_deinit(struct index_selection *selection);

// The scan that the caller would do without a cursor.
struct index_scan {
    uint64_t counters;  // between its bounds; 0: the whole log
    uint64_t chunk_ns;  // what each of its chunks costs beyond reading small events
    uint32_t step_hits; // the caller opens its cursor again after so many; 0: never
    bool is_ruled_out;  // the caller has chosen the index before, so costs are not compared
    struct index_selection *selection; // of a caller that works in short steps, or NULL
    // A caller that gives `upper` may get a cursor over the hits of an attribute between these
    // bounds. A caller that reads backward gives no `lower`.
    const struct version_vector *lower;
    const struct version_vector *upper;
};

// Whether the filter, which may be NULL, selects names or has conditions on attributes.
bool index_may_serve(const struct filter *filter);

// Opens a cursor over the hits of a filter, in order of chunk keys (first, actor).
// *watermark_out: exactly the events that this cursor can see. 0, INDEX_SCAN (many namespaces
// match, or most events do, or the scan is short, or the filter is "everything"), INDEX_PAUSE,
// ERR_*.
int index_cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                      struct index_cursor **cursor_out,
                      struct version_vector *watermark_out) MUST_CHECK;
void index_cursor_close(struct index_cursor *cursor); // NULL is fine

// Whether the names of all its hits match. If not, the caller must match each event.
bool index_cursor_matches_names(const struct index_cursor *cursor);

// Moves to the first hit with key >= (first, 0), or to the last with key <= (first, 65535).
int index_cursor_seek(struct index_cursor *cursor, uint64_t first) MUST_CHECK; // then next
int index_cursor_seek_backward(struct index_cursor *cursor,
                               uint64_t first) MUST_CHECK; // then previous

// The hit at the cursor, which moves on; hits of one chunk by several namespaces come as one.
// 0, INDEX_END, ERR_*. INDEX_PAUSE is repeated until index_cursor_continue; it sets `first` to the
// counter that the cursor has reached, which no further hit precedes in its direction.
int index_cursor_next(struct index_cursor *cursor, struct index_hit *hit_out) MUST_CHECK;
int index_cursor_previous(struct index_cursor *cursor, struct index_hit *hit_out) MUST_CHECK;
void index_cursor_continue(struct index_cursor *cursor);

// Copies the watermark, as a set of events and as an ordinal. ERR_MEMORY.
int index_watermark(struct index *index, struct version_vector *vector_out,
                    uint64_t *ordinal_out) MUST_CHECK;

enum { INDEX_PAGE_ROWS_MAX = 16384 };

// Appends up to `rows_max` rows of matching namespaces behind `after_name` in byte order, as of
// the watermark. *more_out: there are further ones. The work of a call is bounded: a page may end
// early with more true; *next_name_out is then the name to go on behind.
int index_names_page(struct index *index, const struct filter *filter, struct bytes after_name,
                     uint32_t rows_max, struct buffer *rows_out, bool *more_out,
                     struct buffer *next_name_out) MUST_CHECK;

struct name_range {
    struct bytes after;
    struct bytes last; // empty: the range has no end
    bool includes_emptied;
};

// As index_names_page, but it stops at the end of the range.
int index_names_in_range(struct index *index, const struct filter *filter, struct name_range range,
                         uint32_t rows_max, struct buffer *rows_out, bool *more_out,
                         struct buffer *next_name_out) MUST_CHECK;

// Counts the system's namespaces among those that index_namespaces_count counts, without emptied
// ones. It reads the disk only if they may have changed. The indexing thread only.
int index_count_system_names(struct index *index, uint64_t *count_out) MUST_CHECK;

// Counts some of the names, and begins again behind the last: ERR_CORRUPT: one is missing. One
// thread at a time.
int index_count_names(struct index *index) MUST_CHECK;

// --- Emptied names -----------------------------------------------------------------------------
// A survey marks the names whose events are all swept. Pages and cursors leave them out.

struct index_survey {
    // Whether the log lacks all these events. `first` may also be the counter of one event.
    bool (*is_swept)(void *context, const struct index_hit *hit);
    void *context;
    uint64_t work; // steps add a measure of their looks that have marked nothing
};

// Begins a round if one is due, and returns whether one is running. `has_swept`: since the last
// call. The indexing thread only, as for the next function.
bool index_begin_survey(struct index *index, bool has_swept);
// Looks at some names. 0, INDEX_END (no round is running), ERR_*.
int index_step_survey(struct index *index, struct index_survey *survey) MUST_CHECK;

// How many of index_namespaces_count are marked. Any thread.
uint64_t index_emptied_count(const struct index *index);
