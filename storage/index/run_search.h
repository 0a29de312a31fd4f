// Finds the runs of one namespace for a row reader, in the tail and on the disk.
#pragma once

#include "storage/index/row_format.h"
#include "storage/index/rows.h"

// The positive outcome of the searches for rows.
enum { ROW_NONE = 1 };

struct run_search {
    struct row_reader *reader;
    struct bytes name;
    struct run_block block; // the last one that was read; the next run is often in it too
};

void run_search_init(struct run_search *search, struct row_reader *reader, struct bytes name);

// Both see only the runs that the reader may see. They return 0, ROW_NONE or an error of
// row_reader_find.
// The first run that ends at `number` or later.
int run_search_from(struct run_search *search, uint64_t number, struct row *run_out) MUST_CHECK;
// The last run that ends at `number` or earlier. The number is UINT64_MAX, or the one before a run.
int run_search_until(struct run_search *search, uint64_t number, struct row *run_out) MUST_CHECK;

// The last counter of an actor whose rows the reader may see.
uint64_t row_reader_counter_max(const struct row_reader *reader, uint16_t actor);

static inline bool row_reader_sees(const struct row_reader *reader, const struct row *row)
{
    return row->id.counter <= row_reader_counter_max(reader, row->id.actor);
}

// Opens the reader's iterator, unless it is open. ERR_MEMORY, ERR_IO.
int row_reader_prepare(struct row_reader *reader) MUST_CHECK;
// Whether the reader's iterator stands at a key with the prefix of `key`. 0, ROW_NONE, ERR_*.
int row_reader_check_prefix(const struct row_reader *reader, const struct row_key *key) MUST_CHECK;
