// Lists of chunks that need attention at a certain time, in the family `meta`:
//   "due/", the list, the time, the chunk's key -> "1"
// An entry may outlive its chunk, and a chunk may have several entries.
#pragma once

#include "proto/model/events/event_id.h"
#include "storage/disk/disk.h"

#define META_DUE "due/"
#define META_DUE_END "due0" // after all keys of the lists

enum due_list {
    DUE_REVISIT = 'r',    // the sweep may be able to drop stubs of the chunk, or to merge it
    DUE_TTL = 't',        // the time to live of one of its events ends (ttl_list.h)
    DUE_CANCELLED = 'v',  // this and the next two: see timer_lists.h
    DUE_TIMER = 'w',      // one of its timers may have fired
    DUE_TIMER_NOTE = 'x', // one of its CANCEL or FIRED records may be superseded
};

struct due_entry {
    uint64_t time_ms;
    struct event_id chunk; // its first event
};

void due_list_put(struct disk_batch *batch, enum due_list list, struct due_entry entry);
void due_list_delete(struct disk_batch *batch, enum due_list list, struct due_entry entry);

// Reads up to `count_max` entries that come after `after`, in order of time. ERR_*.
int due_list_read(struct disk *log, enum due_list list, struct due_entry after, size_t count_max,
                  struct due_entry *entries_out, size_t *count_out) MUST_CHECK;
