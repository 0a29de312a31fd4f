// Reads a cluster's removals for an export, and turns those of `weir rm` into `erased` marks.
#pragma once

#include "client-cli/common/option_values.h"
#include "client/weir.h"

// Zero-initialised may be freed.
struct erasure_reader {
    struct glob *globs[PATTERNS_MAX]; // of the export; none: it has all that the token may read
    size_t globs_count;
    bool skips_links;
    char *cursor;          // after the removals that were read; NULL: before all
    uint64_t subscription; // 0: none is running
    bool is_denied;        // the node has refused the last one
    bool has_warned;
};

enum erasure_reading {
    ERASURES_SKIP,     // for a new export, which has none of the events that are gone already
    ERASURES_CATCH_UP, // from the cursor to the node's end
    ERASURES_FOLLOW,
};

// An error of glob_compile.
int erasure_reader_init(struct erasure_reader *reader, const struct patterns *patterns,
                        bool skips_links, struct reason *reason) MUST_CHECK;
void erasure_reader_deinit(struct erasure_reader *reader);

// Copies the cursor. An empty one stands before all removals. ERR_MEMORY.
int erasure_reader_seek(struct erasure_reader *reader, const char *cursor) MUST_CHECK;

// No subscription may be running. Errors of weir_subscribe.
int erasure_reader_subscribe(struct erasure_reader *reader, struct weir *weir,
                             enum erasure_reading reading) MUST_CHECK;

// Takes a notice of the subscription, appends its marks, and moves the cursor. At the end, or at a
// refusal, `subscription` becomes 0. Other errors come with a reason.
int erasure_reader_take(struct erasure_reader *reader, struct weir *weir,
                        const struct weir_notice *notice, struct buffer *out,
                        struct reason *reason) MUST_CHECK;

// Says once that the removals were refused. Call it when the node has accepted the token otherwise.
void erasure_reader_warn_if_denied(struct erasure_reader *reader);
