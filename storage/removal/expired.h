// The removals that expired events need. READ_EXPIRED collects them over several steps.
#pragma once

#include "proto/model/removal/misdating.h"
#include "proto/model/removal/removal.h"
#include "storage/removal/due_list.h"

struct store;

enum {
    EXPIRED_FOLDERS_MAX = 256,
    EXPIRED_LISTS_BYTES_MAX = 4 * MIB, // of all folders together
    EXPIRED_SLOTS = 16384,
    // A walk ends a long list and begins another so many times. More would only be summarised.
    EXPIRED_SPLITS_MAX = 8,
};

// The removal names a top folder, such as `/logins/**`, or one namespace that no such pattern
// matches. That of a folder takes exactly the events that were found, and lists their namespaces.
// If the list gets too long, it takes all due events up to the newest one instead. Transient events
// have removals of their own, which need no list; those of many folders share one that names `**`.
struct expired_folder {
    struct removal removal; // its name points into `text`, and its details into `list`
    struct buffer text;
    struct glob *glob;
    struct buffer list;     // empty if the removal has no list
    struct removal summary; // replaces old removals of the folder; unused while `due_ms` is 0
    struct buffer summary_details;
};

// Zero-initialised, it is empty and the walk begins at the start of the list.
struct expired {
    uint16_t actor;       // if it is not 0, the walk makes summaries of this actor's removals
    size_t summary_bytes; // of a folder's new lists between two tries, on average; 0: always tries
    struct misdatings misdatings; // their events are due later than their entries say
    // Transient events are due by this time instead of the read's; 0: they are like other events.
    // Beyond the read's time, the walk ends once `transient_bytes` has reached `early_bytes`.
    uint64_t transient_ms;
    uint64_t early_bytes;
    uint64_t transient_bytes; // of those that were found
    uint64_t transient_count;
    uint64_t put_off_count; // of those that are due only by the read's time
    // The walk skips the entries before `from_ms`. It lowers that time to include the entries that
    // are new since the previous walk, and to 0 if nothing is left to skip. It sets `resume_ms` to
    // the `from_ms` with which later walks miss no event that is due up to `horizon_ms`, provided
    // that this walk's removals are stored.
    uint64_t from_ms;
    uint64_t horizon_ms;
    uint64_t resume_ms;
    uint64_t unswept_count; // chunks that the walk passed, although their due events are removed
    struct due_entry last;  // the walk has passed this entry
    bool has_damage;        // a chunk could not be read
    bool has_spared;        // an event that only its timestamp makes due
    bool has_long_list;     // the folders must be written before it gets too long
    uint32_t splits;        // how often that was so in this walk
    uint32_t count;
    uint32_t recent;    // the index of the folder that matched last
    size_t lists_bytes; // of all folders
    struct expired_folder folders[EXPIRED_FOLDERS_MAX + CHUNK_EVENTS_MAX];
    // A hash table of entries of the lists. A name that finds no slot gets several entries.
    struct expired_slot {
        uint32_t folder;
        uint32_t offset; // in the folder's list; 0 if the slot is free
    } slots[EXPIRED_SLOTS];
};

// Whether the folders must be cleared before the next step.
static inline bool expired_is_full(const struct expired *expired)
{
    return expired->count >= EXPIRED_FOLDERS_MAX || expired->has_long_list ||
           expired->lists_bytes >= EXPIRED_LISTS_BYTES_MAX;
}

// Releases the folders, and keeps the place of the walk.
void expired_clear(struct expired *expired);

// Returns the id of the chunk that was stored last among those that may hold transient events, or
// the none id if there was none since the store was opened. Any thread.
struct event_id store_last_transient(struct store *store);

// For READ_EXPIRED: fills the folder's summary if the actor's removals of that folder have grown
// too large. The read must have found every event inside `upper` that was due before `found_ms`.
// ERR_*.
int expired_summarise(struct store *store, struct expired_folder *folder, uint16_t actor,
                      const struct version_vector *upper, uint64_t found_ms) MUST_CHECK;
