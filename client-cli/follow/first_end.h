// The end of a source at the start of the program, for a link or connector that begins there. Only
// its target knows whether it is new, and the target may answer much later.
#pragma once

#include "client-cli/follow/link_end.h"

// Zero-initialised, it changes no start.
struct first_end {
    enum {
        FIRST_END_UNWANTED,
        FIRST_END_DUE,   // the source has not been tried yet
        FIRST_END_KNOWN, // by `cursor`, or else by the time
    } state;
    struct instant began;
    char *cursor;
    char cluster[WEIR_UUID_TEXT_SIZE]; // of the cursor
};

void first_end_init(struct first_end *first);
void first_end_deinit(struct first_end *first); // also once a position is stored

// Asks the source, if this is the first attempt. Has the outcomes of link_scan_find_start.
int first_end_take(struct first_end *first, struct link_end *source, const char *const *patterns,
                   size_t patterns_count) MUST_CHECK;

// The source could not be reached, so its end at the start can only be found by the time.
void first_end_miss(struct first_end *first);

// Sets the start of a subscription at this source, if the end is known. It points into `first`.
void first_end_apply(const struct first_end *first, const struct link_end *source,
                     struct weir_subscribe_options *options);
