// The highest id of each namespace, for one subscription. store.h declares the public functions.
#pragma once

#include "storage/store.h"

enum latest_phase {
    LATEST_NEW,
    LATEST_WAITING, // for memory; it has none
    LATEST_NAMES,   // takes the last ids from the index
    LATEST_VERIFY,  // checks that none of these events is removed
    LATEST_SCAN,    // reads the matching events that the index has not answered for
    LATEST_FOUND,
};

struct latest_slot;

// A table's share of the store's budget is the larger of the two amounts.
struct latest_memory {
    uint64_t used;
    uint64_t reserved;
    bool is_lasting; // its read has ended, so other reads do not wait for this memory
};

struct latest {
    struct store *store;
    struct latest_memory memory;
    uint64_t wanted_bytes; // the share that the budget refused last
    uint32_t waits_count;
    struct latest_slot *slots;
    size_t slots_count; // 0 or a power of two
    size_t names_count;
    struct event_id *ids; // the table's ids in canonical order, after latest_sort
    size_t ids_count;

    // The progress of the search (read_latest.c).
    enum latest_phase phase;
    uint64_t index_ordinal;        // NAMES: the index's watermark when the search began
    struct buffer after_name;      // NAMES
    uint64_t searches_count;       // of names, and of removed ids and hits
    size_t verified;               // VERIFY: entries of `ids`
    size_t removed_count;          // VERIFY moves so many removed ids to the front of `ids`
    bool is_second_pass;           // NAMES and VERIFY run again, because some ids were removed
    struct version_vector scanned; // the table accounts for its events inside the read's bound
};

// Empties the table and forgets the progress of the search, but keeps the reservation.
void latest_restart(struct latest *latest);

// After ERR_BUSY: gives back all memory, and enters LATEST_WAITING. Returns STORE_LATEST_WAITS;
// ERR_BUSY if tails have the memory, or the read has waited too often; ERR_LIMIT if the whole
// budget is too small.
int latest_wait(struct latest *latest) MUST_CHECK;

// Leaves LATEST_WAITING with the memory that was refused, or returns ERR_BUSY.
int latest_reserve(struct latest *latest) MUST_CHECK;

// Empties the table, but keeps `ids` and the progress of the search.
void latest_clear_names(struct latest *latest);

// Whether the id is among the first `removed_count` entries of `ids`.
bool latest_is_removed(const struct latest *latest, struct event_id id);

// Replaces `ids`. ERR_MEMORY, ERR_BUSY as latest_raise.
int latest_sort(struct latest *latest) MUST_CHECK;
