// Tells the leader when a removal may have taken numbered events from the middle of a namespace.
// The leader's counts include such holes, so it must then read them before it trims by length.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/bytes.h"
#include "proto/base/list.h"

enum { HOLE_MARKS_COUNT = 4096, HOLE_RECORDS_COUNT = 4096 };

// Counters of numbered events, both ends included. It is empty if `last` is 0.
struct hole_span {
    uint64_t first;
    uint64_t last;
};

// One change of a mark, and the span in which that removal takes events.
struct hole_record {
    const atomic_uint_fast64_t *mark;
    uint64_t serial;
    struct hole_span span;
};

// Serials of removals. The commit writes them, and any thread reads them.
struct hole_marks {
    uint64_t seed;
    atomic_uint_fast64_t of_all;                      // the removal does not list its names
    atomic_uint_fast64_t by_name[HOLE_MARKS_COUNT];   // names share a mark by their hash
    atomic_uint_fast64_t of_timers[HOLE_MARKS_COUNT]; // likewise, for the removals of their timers

    pthread_mutex_t lock;                           // for the members below
    struct hole_record records[HOLE_RECORDS_COUNT]; // a ring
    uint64_t records_added;
    uint64_t forgotten_serial; // the ring may lack records up to this serial
};

// `marks` must be zeroed.
void hole_marks_init(struct hole_marks *marks, uint64_t seed);
void hole_marks_deinit(struct hole_marks *marks);

// Takes a list of struct pending_removal, in the order of their serials.
void hole_marks_note(struct hole_marks *marks, struct list_node *removals);

// No removal after the returned serial has left a hole in the namespace. 0: no removal has at all.
uint64_t hole_marks_serial(struct hole_marks *marks, struct bytes name);

// No removal of this run after the returned serial has taken timers of the target.
uint64_t hole_marks_timer_serial(struct hole_marks *marks, struct bytes target);

// Returns a span that includes all holes that the removals after `serial` have left in the
// namespace. The serial must not be older than the start of the store.
struct hole_span hole_marks_span(struct hole_marks *marks, struct bytes name, uint64_t serial);
