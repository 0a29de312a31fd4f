// Judges whether a nearby member keeps up with this node's events. Only then do produces wait for
// the default second copy. It is pure: the driver shows it the state once in each turn.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/instant.h"

enum {
    STEP_SILENCE_MS = 250, // without a confirmation
    STEP_QUIET_MS = 1000,  // a member that was slow gets a new chance after it has lacked nothing
    STEP_BYTES_PER_MS = 1024, // the largest unconfirmed produce prolongs the waits at this rate
    STEP_WINDOW_BYTES_MIN = 512 * 1024,
    STEP_MARKS_MAX = 16,
};

struct step_look {
    struct instant now;
    bool has_near_member;
    uint64_t head;  // of this node's strand
    uint64_t held;  // by two nodes
    uint64_t clock; // not below the last id of the produce that `largest_bytes` measures
    bool has_waiters;
    uint64_t largest_bytes;   // of the produces since the last look
    uint64_t confirmed_bytes; // of all produces that have got their second copy
    uint64_t unpaced_bytes;   // of all produces that have waited for no other node
};

// Unconfirmed events up to a counter.
struct step_mark {
    uint64_t counter;
    struct instant first_at;
    struct instant last_at;
    uint64_t unpaced_bytes; // before the first of them
};

struct large_produce {
    uint64_t bytes;
    uint64_t counter; // it is confirmed once this is
};

struct step_watch {
    struct duration timeout; // of any wait, without the time for large produces
    bool is_in_step;
    bool was_slow; // since there last was no near member
    uint64_t held;
    uint64_t unpaced_bytes;
    struct instant moved_at; // the last confirmation, or the first event that needs one
    struct step_mark marks[STEP_MARKS_MAX]; // the oldest first
    uint32_t marks_count;
    struct large_produce large[2]; // the largest, and the largest since then
    uint64_t confirmed_bytes[2];   // at the start of this period, and of the one before
    struct instant period_at;
    uint64_t window_bytes; // of produces that may wait for their second copy at once
};

void step_watch_init(struct step_watch *watch, struct duration timeout);
void step_watch_look(struct step_watch *watch, const struct step_look *look);
struct instant step_watch_deadline(const struct step_watch *watch); // of the next look
