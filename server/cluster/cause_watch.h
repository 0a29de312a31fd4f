// Gives up the missing causes that make no progress, so that readers go on without them.
#pragma once

#include "proto/base/list.h"
#include "proto/model/events/version_vector.h"
#include "server/session/timer.h"

struct append;
struct cluster;

struct cause_watch {
    struct cluster *cluster;
    struct list_node gaps; // at most one for each strand
    struct timer timer;
    bool has_slow_message;         // since the last tick
    uint64_t space_changes;        // the store's count, as last seen
    struct version_vector waiting; // each strand's first held-back counter at the last tick
    struct version_vector overdue; // the causes that once stood still for cluster_timeout
};

void cause_watch_init(struct cause_watch *watch, struct cluster *cluster);
void cause_watch_deinit(struct cause_watch *watch); // no append may be in the store

// Call it in each turn, until cause_watch_stop.
void cause_watch_turn(struct cause_watch *watch);
void cause_watch_stop(struct cause_watch *watch);

// A new link may supply the causes that were given up, so later ones are awaited again.
void cause_watch_note_link(struct cause_watch *watch);

// Bytes of a large message have come, and causes may follow. That counts as progress, for a while.
void cause_watch_note_transit(struct cause_watch *watch);

// Whether this node still lacks a cause in the strand that it has given up, or has waited long
// enough for.
bool cause_watch_is_overdue(const struct cause_watch *watch, uint16_t actor);

// Counts and logs that the missing events up to this one were given up.
void cause_watch_report(const struct cause_watch *watch, struct event_id last);

void cause_watch_appended(struct append *append);
