// The state that group_retries.c and group_retry_copies.c share.
#pragma once

#include "server/durable/groups_state.h"

enum {
    RETRIES_OPEN_MAX = 1024,
    REMOVAL_PAUSE_MS = 20,   // copies that are finished meanwhile share a removal
    HELD_BACK_PAUSE_MS = 10, // between reads while copies may wait for their causes
    CHECK_PAUSE_MS = 1000,   // between looks for open copies that somebody else has removed
};

struct retries {
    struct hosting *hosting;
    bool is_dropped; // its group is gone, and it is freed when its read is back
    struct read read;
    struct version_vector read_up_to; // the group has had the copies up to here
    uint64_t arrivals;                // of its slot, when the last read began
    struct version_vector stored;     // includes those arrivals, which may still be held back
    bool is_reading;
    bool has_more;   // the last read did not reach the end
    bool has_failed; // the last read
    struct instant read_at;
    struct retry_removal *removal; // that is being written, or NULL
    struct instant remove_at;
    uint64_t gone_serial; // the open copies are checked against the removals up to it
    struct instant check_at;
    uint32_t count;
    struct retry {
        struct event_id id;
        bool is_in_removal;
    } taken[RETRIES_OPEN_MAX]; // open, or finished and still in the log
};

struct retry_removal {
    struct hosting *hosting;
    struct append append;
    struct append_run run;
    struct buffer event;
};

uint32_t retry_slot_of(struct bytes name); // in groups.retry_arrivals

// Whether the group has unread copies, and consumers and room for them.
bool retries_can_be_read(const struct hosting *hosting);

// Whether it has finished copies that are still in the log.
bool retries_have_finished(const struct retries *retries);

// Begins to write their removal, if the node can write now.
void retries_remove_finished(struct retries *retries);

void retries_free(struct retries *retries);
