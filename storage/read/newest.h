// The newest event of a name, as an entry of the cache of streams. An entry is true for the chunks
// up to an ordinal and the removals up to a serial, and each use brings it up to date. Any thread.
#pragma once

#include "proto/model/events/block.h"
#include "storage/row_lookup.h"

struct store;

enum newest_kind {
    NEWEST_EVENT,  // the highest id that is not removed
    NEWEST_NUMBER, // the last numbered event, even if it is removed, and its rows
};

struct newest_key {
    struct bytes name;
    enum newest_kind kind;
};

// A state of the log, which includes held-back events.
struct log_moment {
    uint64_t ordinal;
    uint64_t gone_serial;
};

struct newest_facts {
    struct row last; // its id is the none id without such an event; NEWEST_EVENT has only the id
    struct row first;
    bool has_first;
    bool has_length;        // the rest is set, as by a lookup with `counts_removals`
    struct trimmed trimmed; // without its gaps
    struct event_id trim_id;
    uint64_t trim_serial;
};

struct newest {
    struct log_moment moment;
    struct newest_facts facts;
    struct bytes slice; // of that event; empty if it is large, removed, or not read yet
    struct bytes gaps;  // of `facts.trimmed`
    struct block *data; // a reference that holds these bytes, or NULL if the caller does
};

void newest_deinit(struct newest *newest);

// Finds the entry as it was stored. Returns false if there is none.
bool newest_get(struct store *store, struct newest_key key, struct newest *newest_out);

// Finds an entry for this serial and at least this ordinal, which must be published. Returns false
// if there is none, or if memory cannot tell what has changed. It never reads the disk.
bool newest_get_at(struct store *store, struct newest_key key, struct log_moment moment,
                   struct newest *newest_out);

// Replaces the entry by a copy. It may leave out the slice, or store nothing.
void newest_put(struct store *store, struct newest_key key, const struct newest *newest);
