// Tells the leader when a removal may have taken numbered events from the middle of a namespace.
// The leader's counts include such holes, so it must then read them before it trims by length.
#pragma once

#include <stdatomic.h>

#include "proto/base/bytes.h"
#include "proto/base/list.h"

enum { HOLE_MARKS_COUNT = 4096 };

// Serials of removals. The commit writes them, and any thread reads them.
struct hole_marks {
    uint64_t seed;
    atomic_uint_fast64_t of_all;                    // the removal does not list its names
    atomic_uint_fast64_t by_name[HOLE_MARKS_COUNT]; // names share a mark by their hash
};

// Takes a list of struct pending_removal, in the order of their serials.
void hole_marks_note(struct hole_marks *marks, struct list_node *removals);

// No removal after the returned serial has left a hole in the namespace. 0: no removal has at all.
uint64_t hole_marks_serial(struct hole_marks *marks, struct bytes name);
