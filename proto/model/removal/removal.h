// A removal is an event of `/$weir/removals`. It has a name or a pattern, and a position. The
// matching events inside that position are gone, on every node that holds the removal.
//
// Its data, big-endian: u8 version (1), u8 flags, u16 length of the name, u64 due time, the name,
// the position (position_encode). A trim continues with its trimmed numbers
// (trimmed_encode), or with one stored gap (gap_encode). Other removals may continue with details
// (removal_details.h), and ignore any other bytes after the position.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/reading/filter.h"
#include "proto/model/removal/removal_details.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/position.h"

#define REMOVALS_NAMESPACE "/$weir/removals"

struct removal {
    struct filter_entry names; // a view; its rule is not DOTS_MATCHED
    struct position position;  // owned
    uint64_t due_ms;           // if not 0, only events whose time to live had ended by then
    // The position lies behind the seals of retired actors. Only a node that kept such events must
    // remove them; the others never get them, so they neither wait for them nor tell consumers.
    // Its `due_ms` takes every event with a lower timestamp.
    bool is_behind_seals;
    bool is_transient; // with `due_ms`: it takes only transient events (ttl.h), and has no details
    bool is_erasure;   // from `weir rm`: the bytes must leave the files soon
    // A view. If it is not empty, the removal is a trim by the leader: it has an exact name, and
    // takes only numbered events.
    struct bytes trimmed;
    struct bytes details; // a view; valid or empty, and empty in a trim
};

void removal_deinit(struct removal *removal);

// Checks the name or pattern. Of the system's names, only those of parked events can be removed.
// ERR_INVALID or ERR_LIMIT, with a reason; ERR_MEMORY.
int removal_names_check(const struct filter_entry *names, struct reason *reason) MUST_CHECK;

// Appends the data of the event. The names must be valid. ERR_LIMIT if the position has too many
// ranges for one event; that and ERR_MEMORY leave `out` as it was.
int removal_encode(const struct removal *removal, struct buffer *out) MUST_CHECK;

// The name, `trimmed` and `details` point into `data`. ERR_INVALID, ERR_VERSION and ERR_MEMORY
// leave nothing to release.
int removal_decode(struct bytes data, struct removal *removal_out) MUST_CHECK;

// Reads `is_erasure` from the data, without decoding or checking the rest.
bool removal_is_erasure(struct bytes data);

// Returns the exact name of an erasure in the same way. Empty for any other removal.
struct bytes removal_erased_name(struct bytes data);

// Whether it is a removal for a time to live that lists the namespaces of its events.
static inline bool removal_has_list(const struct removal *removal)
{
    return details_have_flag(removal->details, DETAILS_NAMED);
}

// Returns the bits of those of `count` events from `first` on that lie inside the position.
uint64_t removal_positions(const struct removal *removal, struct event_id first, unsigned count);

// Whether the removal's name or pattern matches. `glob` is from filter_entry_compile, and is NULL
// if it has an exact name.
bool removal_matches_name(const struct removal *removal, const struct glob *glob,
                          struct bytes name);

// Whether the removal takes an event that lies inside its position.
bool removal_matches(const struct removal *removal, const struct glob *glob,
                     const struct event *event, uint64_t timestamp_ms);

// Whether `later` takes every event that `earlier` takes. Both must have the same name or pattern.
// It is false if their patterns have different rules.
bool removal_covers(const struct removal *later, const struct removal *earlier);

// Lowers the position until it has no event of that actor above `last`. Returns whether it had one.
bool removal_cut(struct removal *removal, struct event_id last);

// Raises `bound` until it includes every event of the removal's position. ERR_MEMORY.
int removal_raise_bound(const struct removal *removal, struct version_vector *bound) MUST_CHECK;
