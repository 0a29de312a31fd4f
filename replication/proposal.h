// A slot of a series, with the places in the strand where it begins and ends. A value that owns a
// reference to its block; zeroed, it is empty.
#pragma once

#include "proto/base/hash.h"
#include "proto/model/events/block.h"
#include "proto/model/numbered/series_event.h"

struct proposal {
    struct block *block;
    uint64_t prev; // the head that it follows
    struct hash128 prev_hash;
    uint64_t first;
    uint64_t last;
    struct hash128 hash; // of its last chunk
    bool is_term;
};

// These replace the contents of `proposal`; after an error it is empty.

// Takes a reference. ERR_INVALID: the block is not a chain of chunks that ends a produce.
int proposal_of_block(struct proposal *proposal, struct block *block) MUST_CHECK;
// Copies the chunks; without any, the proposal is empty. ERR_INVALID, ERR_MEMORY.
int proposal_of_bytes(struct proposal *proposal, struct bytes chunks) MUST_CHECK;
// One chunk with the event, whose id is `term->id`, after that head. ERR_MEMORY.
int proposal_of_term(struct proposal *proposal, const struct term_event *term, uint64_t head,
                     struct hash128 hash, uint64_t timestamp_ms) MUST_CHECK;

// Puts `earlier` in front of `proposal`; either may be empty. ERR_INVALID: they do not form a
// chain. ERR_MEMORY. After an error `proposal` is empty.
int proposal_prepend(struct proposal *proposal, const struct proposal *earlier) MUST_CHECK;

void proposal_copy(struct proposal *to, const struct proposal *from);
void proposal_move(struct proposal *to, struct proposal *from);
void proposal_clear(struct proposal *proposal);

static inline struct bytes proposal_bytes(const struct proposal *proposal)
{
    return proposal->block ? block_bytes(proposal->block) : bytes_of(NULL, 0);
}
