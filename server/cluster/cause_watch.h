// Gives up the missing causes that make no progress, so that readers go on without them.
#pragma once

#include "proto/base/list.h"
#include "server/session/timer.h"

struct append;
struct service;

struct cause_watch {
    struct service *service;
    struct list_node gaps; // at most one for each strand
    struct timer timer;
};

void cause_watch_init(struct cause_watch *watch, struct service *service);
void cause_watch_deinit(struct cause_watch *watch); // no append may be in the store

// Call it in each turn, until cause_watch_stop.
void cause_watch_turn(struct cause_watch *watch);
void cause_watch_stop(struct cause_watch *watch);

// A new link may supply the causes that were given up, so later ones are awaited again.
void cause_watch_note_link(struct cause_watch *watch);

// Bytes of a large message have come from the strand's source. That counts as progress, for a
// while.
void cause_watch_note_transit(struct cause_watch *watch, uint16_t actor);

void cause_watch_appended(struct append *append);
