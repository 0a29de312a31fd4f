// The tail of a checkpoint: the attempts, delays and leases of events that are not done, for the
// next coordinator (docs/protocol.md, "Events of durable subscriptions"). It may be missing.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

enum {
    TAIL_HEAD_LENGTH = 14,
    TAIL_BYTES_MAX = 512 * 1024,
    TAIL_RUN_EVENTS_MAX = UINT16_MAX,
    TAIL_NAMES_MAX = 1024,
};

struct tail_head {
    bool is_active;      // the writer goes on coordinating, and will say when it stops
    uint64_t written_ms; // since 1970
};

// How the last attempt ended.
enum tail_ending {
    TAIL_REFUSED = 1 << 0,
    TAIL_SILENT = 1 << 1,
    TAIL_FAILED = 1 << 2,   // it counts among the failures
    TAIL_SUSPECT = 1 << 3,  // the event is delivered alone
    TAIL_HOPELESS = 1 << 5, // the event is parked, whatever attempts it has left
    TAIL_ENDINGS = TAIL_REFUSED | TAIL_SILENT | TAIL_FAILED | TAIL_SUSPECT | TAIL_HOPELESS,
};

enum tail_holder {
    TAIL_NOBODY,
    TAIL_LEASE,      // `holder` is the number in its leases
    TAIL_NEW_NAME,   // a named holder, which gets the next index, from 0
    TAIL_KNOWN_NAME, // `holder` is that index
};

// Events of one actor with consecutive counters and the same state.
struct recorded_run {
    struct event_id first;
    uint16_t count;
    uint8_t ending; // enum tail_ending
    bool is_retry;  // the events are retry copies, which no position finishes
    uint32_t attempts;
    uint32_t failures;
    uint32_t wait_ms; // from `written_ms` to the end of the lease or delay
    enum tail_holder holder_kind;
    uint64_t holder;
    struct bytes name; // TAIL_NEW_NAME
};

// A tail is its head, the runs, and a call of tail_end with the tail's offset. ERR_MEMORY.
int tail_begin(const struct tail_head *head, struct buffer *out) MUST_CHECK;
int tail_append(const struct recorded_run *run, struct buffer *out) MUST_CHECK;
void tail_end(struct buffer *out, size_t offset);

// Reads the bytes that follow a checkpoint's position. Returns false if they are not a tail.
bool tail_open(struct bytes tail, struct tail_head *head_out, struct bytes *runs_out);

// Returns the bytes after the runs, which may be a worker's note (follower.h). They are empty if it
// is not a tail.
struct bytes tail_rest(struct bytes tail);

// Returns false at the end, and at a run that is malformed. The name points into `runs`.
bool tail_next(struct bytes *runs, struct recorded_run *run_out);
