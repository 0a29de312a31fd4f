// The copies that a link has read from its source and not yet stored at its target. A transaction
// takes the first of them. After a refusal, the batch finds the guilty copy by bisection.
#pragma once

#include "client-cli/link/link_copy.h"
#include "proto/base/bytes.h"

enum { LINK_BATCH_COPIES_MAX = 16000 }; // each may need a part of its own

// Zero-initialised is empty.
struct link_batch {
    struct link_copy *copies;
    size_t capacity;
    size_t first;    // the copies before it are done
    size_t count;    // from `first` on
    size_t bytes;    // of these
    size_t suspects; // the target has refused this many of them together; 0: none
    size_t chosen;   // for the current transaction
    size_t chosen_bytes;
    struct weir_draft *drafts; // of the chosen copies
};

void link_batch_deinit(struct link_batch *batch);
void link_batch_clear(struct link_batch *batch);

// Takes the copy over, also if it fails. Copies are added only until the first one is chosen.
// ERR_MEMORY.
int link_batch_take(struct link_batch *batch, struct link_copy *copy) MUST_CHECK;

// Chooses the copies of the next transaction: at least one if there is any, and no further one
// after `bytes_max` is reached. Appends their parts (struct weir_part), which are valid until the
// batch changes. With `keeps_numbers`, a part expects the version at which its copies get the
// numbers of their originals. ERR_MEMORY.
int link_batch_choose(struct link_batch *batch, size_t bytes_max, bool keeps_numbers,
                      struct buffer *parts) MUST_CHECK;

// Returns how many events were skipped before and between the chosen copies.
uint64_t link_batch_count_skipped(const struct link_batch *batch);

// Returns the cursor, raised to cover the originals of the chosen copies, or NULL without memory.
// The caller frees it.
char *link_batch_raise_cursor(const struct link_batch *batch, const char *cursor);

// Forgets the chosen copies, because they are stored.
void link_batch_drop_chosen(struct link_batch *batch);

// Notes that the target has refused one of the chosen copies. Returns that copy if it is the only
// one, and otherwise NULL.
const struct link_copy *link_batch_blame_chosen(struct link_batch *batch);

// Forgets that copy. Misfits often come in runs, so the next copy is tried alone.
void link_batch_skip_misfit(struct link_batch *batch);

// Turns the numbered copies for this namespace into plain ones.
void link_batch_make_plain(struct link_batch *batch, const char *name);
