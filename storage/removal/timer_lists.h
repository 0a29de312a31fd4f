// The lists (due_list.h) by which the sweep finds the records of timers that are not needed any
// more:
//   DUE_CANCELLED   each cancelled timer, under the counter of its CANCEL
//   DUE_TIMER       each chunk with SETs, under their lowest due time
//   DUE_TIMER_NOTE  each chunk with notes, under the lowest timer_note_kept_until_ms
#pragma once

#include "proto/model/events/chunk.h"
#include "proto/model/numbered/timer.h"
#include "storage/removal/due_list.h"

enum timer_list { TIMER_LIST_CANCELLED, TIMER_LIST_SETS, TIMER_LIST_NOTES, TIMER_LISTS_COUNT };

static inline enum due_list timer_list_name(enum timer_list list)
{
    return list == TIMER_LIST_SETS    ? DUE_TIMER
           : list == TIMER_LIST_NOTES ? DUE_TIMER_NOTE
                                      : DUE_CANCELLED;
}

// A time for each list. UINT64_MAX means none.
struct timer_times {
    uint64_t of[TIMER_LISTS_COUNT];
};
#define TIMER_TIMES_NONE ((struct timer_times){{UINT64_MAX, UINT64_MAX, UINT64_MAX}})

static inline void timer_times_lower(struct timer_times *times, enum timer_list list, uint64_t time)
{
    times->of[list] = time < times->of[list] ? time : times->of[list];
}

// The note may go when every member holds a position with this due time.
uint64_t timer_note_kept_until_ms(const struct timer_note *note);

// Whether the body is that of a system chunk with records of timers, their stubs, or events of
// MQTT's folders. A start needs nothing from such a chunk, because its other events are removals.
bool chunk_is_unlisted(const struct chunk_header *header, struct bytes body);

// Puts the entries of a verified chunk into the batch, and lowers `added` to their times. Sets
// *is_unlisted_out, unless that is NULL. ERR_CORRUPT, ERR_MEMORY.
int timer_lists_add(struct disk_batch *batch, const struct chunk_header *header, struct bytes chunk,
                    struct timer_times *added, bool *is_unlisted_out) MUST_CHECK;

// Finds whether the log has timers or notes. ERR_*.
int timer_lists_have_entries(struct disk *log, bool *have_out) MUST_CHECK;
