// The part of `weir rm` that erases the timers of a namespace. It is a second removal, of their
// SETs, and follows the removal of the events in the same append.
//
// Until the leader has that removal, it may fire such a timer, whose event then lies above the
// position of the first one. If a timer was due in that time, the request is therefore repeated.
#pragma once

#include "proto/model/removal/removal.h"
#include "server/retention/event_writer.h"
#include "server/retention/retention_read.h"
#include "storage/timers_query.h"

#define TEXT_NO_EVENT_TO_REMOVE                                                                    \
    "this node has no event with that id: check the id; the event may be removed already; its "    \
    "parked copies have ids of their own, and go with its namespace"

enum firing_check {
    CHECK_READS,
    CHECK_WAITS, // for the leader to pass the timers that it may have been firing
    CHECK_PASSED,
    CHECK_REPEATS,
};

// Zero-initialised, it erases nothing.
struct timers_removal {
    struct buffer name;
    struct removal removal;
    struct removal behind_seals;
    struct timers_query query;
    uint64_t count; // of the waiting timers
    bool has_set;   // the log has the SET of the one timer that is sought
    enum firing_check check;
    uint64_t spread_ms;       // when the linked members had the removal; 0 before the first check
    uint64_t checked_ordinal; // of the log, at the last check
};

void timers_removal_deinit(struct timers_removal *timers);

static inline bool timers_removal_is_wanted(const struct timers_removal *timers)
{
    return timers->name.length > 0;
}

// Takes the removals of all events of a namespace, before their positions are narrowed. It stays
// unwanted if these positions can have no timer. ERR_MEMORY.
//
// At the root of a tree it is always wanted, and has the whole position. That takes nothing more,
// but makes an erasure wait for the events of all namespaces of the tree, also at other nodes.
int timers_removal_prepare(struct timers_removal *timers, const struct retention *retention,
                           const struct removal *events, const struct removal *behind_seals,
                           bool is_root) MUST_CHECK;

// Makes `read` one that lists the waiting timers. ERR_MEMORY.
int timers_removal_begin_count(struct timers_removal *timers, const struct retention *retention,
                               struct read *read) MUST_CHECK;

// Counts the timers of that read's last step, and returns whether more follow.
bool timers_removal_count(struct timers_removal *timers, const struct read *read);

// Adds the removals to the writer, if they are wanted. ERR_MEMORY.
int timers_removal_write(const struct timers_removal *timers,
                         struct event_writer *writer) MUST_CHECK;

// Call it in each turn once the removal has spread. CHECK_READS: the caller must submit `read`, and
// pass it to timers_removal_take_check.
enum firing_check timers_removal_check(struct timers_removal *timers,
                                       const struct retention *retention, bool may_wait,
                                       struct read *read);

// Returns true if a wait begins, which the caller must limit.
bool timers_removal_take_check(struct timers_removal *timers, const struct read *read);

// Takes the finished read of the id that `weir rm` names. If that may be a timer's, it makes `read`
// one that looks the timer up, and returns true.
bool timers_removal_seeks_one(struct timers_removal *timers, const struct retention *retention,
                              struct read *read);

// After that read, fills `removal` and its `name` if the timer is cancelled. Refuses any other id.
enum wire_error timers_removal_of_one(const struct timers_removal *timers, struct buffer *name,
                                      struct removal *removal, struct reason *why_not);
