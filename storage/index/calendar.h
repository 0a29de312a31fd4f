// The calendar: the rows that the index derives from the records of timers
// (proto/model/numbered/timer.h).
//
// It still has the rows of erased timers, so the caller must ask the log whether a SET remains.
#pragma once

#include "proto/model/numbered/timer.h"
#include "storage/index/run_search.h"

// The index gives the SETs of many targets one name, so that a million targets are not a million
// names. Only the sweep looks for SETs by name, and the hits of other targets cost it only time.
struct shared_name {
    char text[sizeof TIMER_PREFIX + 3];
};

// Returns the name under which the index has the events of a namespace: the same, or one in `room`.
struct bytes calendar_indexed_name(struct bytes name, struct shared_name *room);

// --- The indexing thread -----------------------------------------------------------------------

// Put the rows of a record into the index's batch. `first` is the first counter of the SET's chunk.
// Errors of index_flush.
int calendar_put_set(struct index *index, const struct timer_row *timer, uint64_t first,
                     uint32_t length) MUST_CHECK;
int calendar_put_note(struct index *index, const struct timer_note *note,
                      struct event_id id) MUST_CHECK;

// --- Any thread --------------------------------------------------------------------------------

struct calendar_entry {
    struct timer_place place;
    bool is_cancelled; // the members below are then not set
    struct bytes target;
    uint64_t first;  // the first counter of the SET's chunk
    uint32_t length; // of the encoded SET
};

// Visits timers in the order of their places. It uses the reader's iterator, so the reader must
// answer nothing else meanwhile.
struct calendar_walk {
    struct row_reader *reader;
    struct row_key key;
    struct bytes target;
    struct timer_place passed;
};

// Begins above `after`. A target limits the walk to its timers, and must outlive the walk. Errors
// of row_reader_find, here and below.
int calendar_walk_begin(struct calendar_walk *walk, struct row_reader *reader, struct bytes target,
                        struct timer_place after) MUST_CHECK;

// Finds the first timer above `walk->passed`, which the caller raises to move on. The target is a
// view until the next call. ROW_NONE at the end.
int calendar_walk_peek(struct calendar_walk *walk, struct calendar_entry *entry_out) MUST_CHECK;

// Finds the CANCEL of a timer, or returns ROW_NONE. The target is a view until the reader's next
// use.
int calendar_find_cancel(struct row_reader *reader, struct event_id timer,
                         struct timer_note *cancel_out) MUST_CHECK;
