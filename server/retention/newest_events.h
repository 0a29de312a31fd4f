// The newest events of each namespace, for a policy with `--last`. When the table is too large it
// forgets the namespaces that have been idle longest, and their events must be read again.
#pragma once

#include "proto/base/hash_table.h"
#include "proto/base/list.h"
#include "proto/model/removal/removal.h"
#include "proto/model/requests/reply.h"
#include "storage/store.h"

struct newest_event {
    uint64_t counter;
    uint32_t bytes;
    uint16_t actor;
    bool has_ttl;
};

struct newest_entry {
    struct list_node link; // in `due` or `idle`
    struct hash_node node;
    struct newest_event *events; // in canonical order, from `start` on; none of them is removed
    uint32_t start;
    uint32_t count;
    uint32_t capacity;
    uint32_t excess; // older events that are not in the array
    // The newest events of each actor that have left the array, as excess or by the limit.
    struct version_vector left;
    bool has_unknown_excess; // `left` may lack an actor
    bool is_partial;         // the log may have events of this name that the entry has not counted
    bool is_due;
    uint16_t name_length;
    uint8_t name[];
};

struct newest_events {
    uint32_t depth;      // the length of a full array
    uint32_t due_excess; // a full entry with this excess is due
    uint64_t seed;
    struct hash_table by_name;
    size_t memory_bytes;
    struct list_node due; // entries that need a removal or a read, the longest waiting first
    uint32_t due_count;
    struct list_node idle;
    uint64_t forgotten_counter;   // the highest of any forgotten event, or 0
    struct removal_count dropped; // all events that have left full arrays
};

// Some due entries, as a heap by name. Zero-initialised, it is empty.
struct newest_wave {
    struct newest_entry **entries; // the first has the lowest name
    uint32_t count;
};

void newest_events_init(struct newest_events *table, uint32_t depth, uint32_t due_excess,
                        uint64_t seed);
void newest_events_deinit(struct newest_events *table);

// Adds the event of a tally, which must be new to the table. ERR_MEMORY.
int newest_events_add(struct newest_events *table, const struct tally *tally,
                      struct bytes name) MUST_CHECK;

// Drops the events that the removal takes. `glob` is as for removal_matches.
void newest_events_note_removal(struct newest_events *table, const struct removal *removal,
                                const struct glob *glob);

// Forgets idle namespaces until the table fits. Returns false if the due ones alone are too large.
bool newest_events_shrink(struct newest_events *table, size_t bytes_max);

// Moves the entry to the end of the idle list.
void newest_entry_set_idle(struct newest_events *table, struct newest_entry *entry);

// Empties the entry, before all events of its name are added again.
void newest_entry_clear(struct newest_entry *entry);

// Whether the array is full, and enough events are in excess.
bool newest_entry_is_over(const struct newest_events *table, const struct newest_entry *entry);

// Return the id of the oldest or newest event in the array, which must not be empty.
struct event_id newest_entry_oldest(const struct newest_entry *entry);
struct event_id newest_entry_newest(const struct newest_entry *entry);

// Fills an empty wave with the entries that have been due longest. ERR_MEMORY.
int newest_wave_begin(struct newest_wave *wave, const struct newest_events *table,
                      uint32_t count) MUST_CHECK;

// Takes the first entry out of the wave, and makes it idle.
void newest_wave_advance(struct newest_wave *wave, struct newest_events *table);

void newest_wave_deinit(struct newest_wave *wave);
