// A set of event identities, each with the id of its event. Each of its three arrays moves to an
// unlinked file in $TMPDIR or /var/tmp beyond 32 MiB. They take up to 130 bytes per event.
#pragma once

#include "client-cli/common/event_identity.h"
#include "proto/base/err.h"

struct identity_entry {
    uint64_t key;     // hash of the content and the first id
    uint64_t time_ms; // 0: not known
    uint64_t counter; // of the event's id: in the target if it is stored, otherwise in the source
    uint16_t actor;   // 0: the slot is empty
    bool is_stored : 1;
    bool is_sent : 1;    // by this process
    uint64_t order : 46; // in a list: the counter of the first id, less the list's base
};

// Entries that were added in the order of their first ids.
struct identity_list {
    struct identity_entry *entries;
    size_t capacity;
    size_t count;
    uint64_t base;
};

// Zero-initialised is empty.
struct identity_table {
    struct identity_list lists[2]; // of the events that have their first id, and of the others
    struct identity_entry *slots;
    size_t capacity; // a power of two
    size_t count;
};

void identity_table_deinit(struct identity_table *table);

// The entry of the same event, or NULL; valid until the next addition. A time that is not known
// matches every time.
struct identity_entry *identity_table_find(const struct identity_table *table,
                                           const struct event_identity *identity);

// Adds an event that is stored, or else one that was sent. ERR_MEMORY and ERR_IO with a reason.
int identity_table_add(struct identity_table *table, const struct event_identity *identity,
                       struct weir_id id, bool is_stored, struct reason *reason) MUST_CHECK;
