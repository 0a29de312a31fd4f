// Walks through a page's events and gaps, in the direction of reading. The slices must have been
// made in this process, and must hold only numbered events.
#pragma once

#include "proto/model/events/slice.h"
#include "proto/model/numbered/number_page.h"

struct page_event {
    struct slice slice; // of this event alone
    struct event event;
    struct event_number number;
};

// Zero-initialised, it is at its end.
struct page_walk {
    struct number_page page; // `covered` shrinks during the walk
    struct bytes rest;       // the slices after the current slice
    struct slice slice;      // the rest of the current slice
    struct buffer stack;     // backwards: a struct page_event for each event that is left
    struct page_event next;
    bool has_next;
};

// The slices must stay until the walk ends. A walk may be begun again. ERR_MEMORY.
int page_walk_begin(struct page_walk *walk, const struct number_page *page,
                    struct bytes slices) MUST_CHECK;
void page_walk_deinit(struct page_walk *walk);

// Returns the numbers that are gone before the next event, or before the end of the page.
struct number_range page_walk_gap(const struct page_walk *walk);

// Passes that gap, and takes the next event. Returns false at the end of the page.
bool page_walk_next(struct page_walk *walk, struct page_event *event_out);

// Passes only the gap.
void page_walk_pass_gap(struct page_walk *walk);

// These two need at least one slice.
uint64_t slices_first_number(struct bytes slices);
uint64_t slices_last_number(struct bytes slices);
