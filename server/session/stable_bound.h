// How far stable order may deliver: the events inside the frontier, without cutting a produce in
// two. A loop asks the store once for each change of the frontier, for all of its subscriptions.
// The bound never gets ahead of the loop's feed, so the feed has matched every event inside it.
#pragma once

#include "proto/model/removal/accounted.h"
#include "storage/store.h"

struct service;

// The loop's view of the frontier when it asked the store.
struct frontier_snapshot {
    uint64_t version; // counts the changes, from 1
    uint64_t counter; // the frontier; in a bound, all events up to it are inside `upper`
    struct known_seals seals;
    uint64_t feed_ordinal; // of the feed's head
    uint64_t tails_version;
};

// Zero-initialised has no bound yet.
struct stable_bound {
    uint32_t readers_count;
    uint64_t version; // of the newest frontier

    struct frontier_snapshot found; // its version is 0 before the first answer
    struct version_vector upper;
    bool is_lowered; // to the feed, so its counter is below the frontier
    int result;
    struct reason reason;

    struct frontier_snapshot asked; // a read is in the store while it is newer than `found`
    struct read read;
};

void stable_bound_deinit(struct stable_bound *bound);

// Returns the counter of the frontier, as of the beginning of this turn.
uint64_t frontier_counter(const struct service *service);

// Counts a subscription in stable order, and makes sure that a bound follows.
void stable_bound_add_reader(struct service *service);
void stable_bound_remove_reader(struct service *service);

// Call it once a turn, after the new chunks are adopted. Wakes the subscriptions that wait for the
// frontier if it has moved.
void frontier_adopt(struct service *service, bool has_chunks, bool has_new_tails);

// Call it once a turn, after the feed has advanced. Asks the store if a new bound is due.
void stable_bound_follow_feed(struct service *service);

static inline bool stable_bound_is_coming(const struct stable_bound *bound)
{
    return bound->asked.version != bound->found.version;
}

void stable_bound_read_completed(struct service *service);
