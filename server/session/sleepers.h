// Live subscriptions that have had no event for a while. They sleep in a table by their names, so
// that a commit costs nothing for the subscriptions that it does not concern.
#pragma once

#include "proto/base/list.h"
#include "proto/base/tree.h"
#include "proto/model/version_vector.h"

struct service;
struct subscription;

enum { SLEEP_PREFIX_LENGTHS = 256 }; // longer prefixes of patterns are cut

// The part of a subscription.
struct sleeper {
    bool is_asleep;
    uint32_t waits;         // times that it has waited for chunks since its last event
    struct sleep_key *keys; // one for each entry of its filter; NULL before the first sleep
    struct tree_node by_progress;
    bool is_idle;    // it has slept or caught up since its last event, and no name has woken it
    bool has_a_read; // its read is one of the sleepers' `reads_count`
    struct list_node behind_link;
};

// The part of a service.
struct sleepers {
    struct list_node *buckets; // of keys, by their hashes
    size_t buckets_count;
    size_t keys_count;
    uint32_t prefix_counts[SLEEP_PREFIX_LENGTHS];       // of the keys of patterns, by their lengths
    uint64_t prefix_lengths[SLEEP_PREFIX_LENGTHS / 64]; // a bit for each count that is not 0
    struct tree by_progress; // all sleepers, by the `counted` at which they are due for a mark
    uint64_t sleeps;         // so far; it orders sleepers that are due together

    struct list_node behind; // idle subscriptions that wait for their turn to read
    uint32_t reads_count;    // of idle subscriptions, in the store

    // The position that all sleepers have reached.
    uint64_t ordinal_next;
    struct version_vector passed;
    uint64_t counted; // the sum of all rises of `passed`
};

void sleepers_deinit(struct sleepers *sleepers); // nobody may sleep

// Call it when a live subscription has passed all chunks and waits for the next one. It may then
// leave the service's list `live`, and its cursor and ordinal fall behind until it is woken.
void subscription_try_sleep(struct subscription *subscription);

// Brings the position of a sleeping subscription up to date, and puts it back into the list `live`.
// Does nothing if it is awake.
void subscription_wake(struct subscription *subscription);

void sleepers_wake_all(struct service *service);

// Passes the service's new live blocks, and wakes the subscriptions that they may concern.
void sleepers_pass_blocks(struct service *service);

// Whether a live subscription may now read the chunks that are not at hand. If not, it advances
// when its turn has come.
bool subscription_may_catch_up(struct subscription *subscription);

// Call the first after such a read has begun, and the second when any read has come back.
void subscription_note_catch_up(struct subscription *subscription);
void subscription_note_read_done(struct subscription *subscription);

// Returns the next subscription whose turn to read has come, for subscription_advance; or NULL.
struct subscription *sleepers_take_next_reader(struct sleepers *sleepers);
