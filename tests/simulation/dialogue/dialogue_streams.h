// The model of Redis streams and their groups, which dialogue_streams.c and dialogue_groups.c
// share.
#pragma once

#include <inttypes.h>

#include "tests/simulation/dialogue/dialogue.h"

enum { MODEL_KEYS = 2, MODEL_GROUPS = 2, MODEL_WORKERS = 3, MODEL_ENTRIES_MAX = 600 };

#define ENTRY_ID_FORMAT "%" PRIu64 "-%" PRIu64

// An entry as one group has it.
struct model_delivery {
    enum { ENTRY_NEW, ENTRY_PENDING, ENTRY_DONE } state;
    unsigned worker;
    unsigned count;
    uint64_t since_ms; // the earliest time of the delivery
    uint64_t until_ms; // the latest; 0 until its step is over
};

struct model_group {
    bool exists;
    bool has_worker[MODEL_WORKERS];
    struct model_delivery deliveries[MODEL_ENTRIES_MAX];
};

struct model_entry {
    struct event_number id;
    bool is_removed;
};

struct model_key {
    const char *name;
    struct model_entry entries[MODEL_ENTRIES_MAX]; // by number, from 1 at index 0
    unsigned count;
    unsigned deleted_max; // the highest number that XDEL has removed
    struct model_group groups[MODEL_GROUPS];
};

struct model_streams {
    struct dialogue *dialogue;
    struct model_key keys[MODEL_KEYS];
    uint64_t sent_ms; // of the last writes
};

// Inclusive.
struct model_range {
    struct event_number first;
    struct event_number last;
};

unsigned model_key_length(const struct model_key *key);
bool model_key_exists(const struct model_key *key);
bool model_range_has(const struct model_range *range, const struct model_entry *entry);

// Returns the id of an entry, which may be removed; or zeros if there never was one.
struct event_number streams_choose_id(struct model_streams *model, const struct model_key *key);
// Adds both ends of a range to the request, in any of their forms.
struct model_range streams_add_range(struct model_streams *model, const struct model_key *key,
                                     bool is_reverse);
// Sometimes adds COUNT to the request. Returns the limit.
unsigned streams_add_count(struct model_streams *model);
void streams_expect_entry(struct model_streams *model, const struct model_entry *entry);
// Adds an entry while the command on the second line blocks, or lets that time out and returns
// NULL.
const struct model_entry *streams_wake(struct model_streams *model, struct model_key *key);

// Sends a random command about a group, and checks its reply.
void groups_step(struct model_streams *model, struct model_key *key);
// Reads from each group and lists its pending entries, after nodes have restarted.
void groups_check_after_change(void *context);
