// The encoded fields of the large entries that replies are waiting to send. All connections of a
// node share them, so an entry that many clients read is in memory once. An entry leaves the table
// with its last reference.
#pragma once

#include <pthread.h>

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

enum {
    LARGE_ENTRY_BYTES_MIN = 16 * 1024, // of the event's data
    LARGE_ENTRIES_BUCKETS = 1024,
};

// Zero-initialised is empty.
struct large_entries {
    pthread_mutex_t lock;
    struct large_entry *buckets[LARGE_ENTRIES_BUCKETS];
};

struct large_entry {
    struct large_entries *table;
    struct event_id id;
    struct buffer fields;     // never changes
    size_t references;        // under the table's lock
    struct large_entry *next; // likewise
};

// Returns a new reference, or NULL if no reply has that event.
struct large_entry *large_entries_find(struct large_entries *table, struct event_id id);

// Takes the buffer, and returns the first reference to a new entry. NULL: no memory. Two loops may
// add the same event at once; then it is in the table twice.
struct large_entry *large_entries_add(struct large_entries *table, struct event_id id,
                                      struct buffer fields);

void large_entry_unref(struct large_entry *entry);
