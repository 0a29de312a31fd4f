// Counts the keys: the namespaces that have numbered events left, or that are pinned. A count lists
// them once (read/read_keys.c). From then on the commit and the indexer note the names that change,
// and the next count checks only those. Any thread may call these functions.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/list.h"
#include "proto/model/events/chunk.h"
#include "proto/model/reading/filter.h"

struct gone_state;
struct key_entry;

struct key_totals {
    uint64_t keys;
    uint64_t subset_keys; // of the subset, without those that are only pinned
    uint64_t subset_events;
};

// The work of bringing the totals up to date.
struct key_round {
    bool is_listing;     // of all names; `names` is then the name at which the last page ended
    struct buffer names; // to be checked, each with a NUL after it
    size_t checked_bytes;
    uint64_t ordinal; // the checks must cover the log up to here
    uint64_t serial;  // and the removals
};

// A Bloom filter, with one hash, of the top folders of names: "/a" for "/a/b", and for "/a".
enum { KEY_FOLDER_BITS = 4096 };
struct key_folders {
    uint64_t words[KEY_FOLDER_BITS / 64];
};

struct key_tally {
    pthread_mutex_t step_lock; // for a whole step of a count, and these members; taken first
    struct filter *subset;     // NULL: none was asked for
    uint64_t subset_round;     // the first with that subset
    struct key_round round;
    uint64_t rounds_begun;
    uint64_t rounds_ended;
    bool has_result; // of the last round that has ended
    struct key_totals result;
    uint64_t seals;           // changes when a seal does
    uint32_t numbering;       // the index's, when the last listing began
    uint64_t names_too_many;  // the index had so many names when the table was full; 0: never
    bool is_subset_too_large; // the table was full while it held a subset

    pthread_mutex_t lock; // for the rest
    atomic_bool is_following;
    bool has_lost_pin;
    bool is_listing;
    unsigned parity;       // of the round that collects the changes
    struct key_round next; // that round
    uint64_t noted_events; // since the last round began
    uint64_t noted_names;
    uint64_t holes; // changes when events vanish without a removal
    // Since the last listing began:
    struct key_folders folders;         // of the keys and the noted names
    struct key_folders removed_folders; // of the removals by pattern
    uint8_t *bits; // by the index's name number: the name is a key, and the table lacks its length
    size_t bits_bytes;
    struct key_entry *entries;
    size_t capacity;
    size_t count;
    size_t bytes_max;
    uint64_t seed;
    struct key_totals totals;
};

struct key_tally *key_tally_new(size_t bytes_max, uint64_t seed); // NULL: no memory
void key_tally_free(struct key_tally *tally);                     // NULL is fine
uint64_t key_tally_memory_bytes(struct key_tally *tally);

// Call it before the removals take effect.
void key_tally_note_removals(struct key_tally *tally, struct list_node *removals,
                             const struct gone_state *state);
// Call it before the chunk's rows are shown. `numbers` has the index's name number for each event
// that is not gone.
void key_tally_note_chunk(struct key_tally *tally, uint64_t ordinal,
                          const struct chunk_header *header, struct bytes body,
                          const uint32_t *numbers);
// Makes the next round list all names again.
void key_tally_forget(struct key_tally *tally);

// --- With step_lock ------------------------------------------------------------------------------

// Fills `round` with the changes since the last one, or makes it a listing.
void key_tally_begin_round(struct key_tally *tally);

// Records how many numbered events a name has. Outside the subset, any number above 0 will do.
// `name_number` is the index's, or UINT32_MAX if the index lacks the name.
// ERR_LIMIT: the table is full; ERR_MEMORY.
int key_tally_set(struct key_tally *tally, struct bytes name, uint32_t name_number,
                  uint64_t length) MUST_CHECK;

// Sets `result`. A round that is not complete has none, and frees the table.
void key_tally_end_round(struct key_tally *tally, bool is_complete);
