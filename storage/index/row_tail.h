// The newest runs and keys, which are gathered in memory and then written together. One thread
// adds, and any thread reads without a lock. All runs of a tail have one actor.
#pragma once

#include "storage/index/key_table.h"
#include "storage/index/row_format.h"

struct row_tail;

// The tail cannot take the row: it is full, or the row does not follow the others.
enum { ROW_TAIL_REFUSED = 1 };

// An empty tail takes any key, and any run of its actor. NULL: no memory.
struct row_tail *row_tail_new(size_t bytes_max, uint16_t actor, uint64_t seed);
struct row_tail *row_tail_ref(struct row_tail *tail); // NULL is fine
void row_tail_unref(struct row_tail *tail);           // NULL is fine

// --- The indexing thread -----------------------------------------------------------------------

// Both return 0 or ROW_TAIL_REFUSED.
int row_tail_add_run(struct row_tail *tail, struct bytes name, const struct row *run) MUST_CHECK;
int row_tail_add_key(struct row_tail *tail, const struct key_row *key) MUST_CHECK;

// Passes all runs to `visit`, in blocks and in the order of the blocks' keys. Returns its first
// error, or ERR_MEMORY.
typedef int row_block_visit(void *context, struct bytes name, const struct run_block *block);
int row_tail_each_block(const struct row_tail *tail, row_block_visit *visit,
                        void *context) MUST_CHECK;

// Yields the keys in the order in which they were added, as views of the tail. *position begins
// at 0. False after the last key.
bool row_tail_next_key(const struct row_tail *tail, uint32_t *position, struct key_row *key_out);

size_t row_tail_bytes(const struct row_tail *tail); // in use; 0 for NULL

// --- Any thread --------------------------------------------------------------------------------

uint16_t row_tail_actor(const struct row_tail *tail);

// The runs of a namespace on both sides of a number. A count of 0 says that there is none.
struct run_pair {
    struct row below; // the last run that ends below the number
    struct row from;  // the run after it
};

// Ignores the runs that end above `counter_max`.
struct run_pair row_tail_find_runs(const struct row_tail *tail, struct bytes name, uint64_t number,
                                   uint64_t counter_max);

void row_tail_prefetch_key(const struct row_tail *tail, uint64_t hash);

// Whether a search may find this row of the key. Without a reader, it finds any row.
bool key_row_accepts(const struct key_row *key, const struct row_reader *reader,
                     const struct row *row);

// Sets key->row to the newest row of the key that key_row_accepts, if there is one.
bool row_tail_find_key(const struct row_tail *tail, struct key_row *key,
                       const struct row_reader *reader);
