// The details of a removal say which events it takes, so that a node tells only the consumers who
// lose one. They follow the removal's position. They never change which events are removed, and
// may be missing.
//
// Their bytes, big-endian: u8 version (1), u8 flags, and then entries: u8 kind, u16 actor, u64
// first counter, u64 last counter, u16 length of a name, the name.
#pragma once

#include "proto/model/events/event_id.h"
#include "proto/model/subscriptions/position.h"

// Frozen numbers; bits.
enum details_flag {
    // Each event that the removal takes lies in a TAKEN entry, or was taken by one of its sources.
    DETAILS_COMPLETE = 1 << 0,
    DETAILS_NAMED = 1 << 1, // all entries are TAKEN, and have a name
};

// Frozen numbers.
enum detail_kind {
    DETAIL_TAKEN = 1,    // the removal takes the event `last`, and perhaps others from `first` on
    DETAIL_REPEATED = 2, // the same for events that one of its sources has taken already
    DETAIL_SOURCE = 3,   // the removals of this actor up to the counter `last` are its sources
    DETAIL_ORIGINAL = 4, // it is a copy of this actor's removal `last`, which lies after a seal
    // The stored position of a durable subscription includes the removal's whole position. The
    // actor and `last` are the id of its generation.
    DETAIL_FINISHED_BY = 5,
};

struct detail {
    enum detail_kind kind;
    struct done_range range;
    struct bytes name; // of the events; if it is empty, they match the removal's name or pattern
};

enum { DETAILS_HEAD_LENGTH = 2, DETAIL_HEAD_LENGTH = 21 };

// Begins details in an empty buffer. `flags` has bits of enum details_flag. ERR_MEMORY.
int details_begin(struct buffer *out, uint8_t flags) MUST_CHECK;

// Returns static details that only say that the removal's events are not known.
struct bytes details_incomplete(void);

// Appends an entry. ERR_MEMORY.
int details_add(struct buffer *out, const struct detail *detail) MUST_CHECK;

// Appends an entry without a name for each entry of the vector, from counter 1 on. ERR_MEMORY.
int details_add_vector(struct buffer *out, enum detail_kind kind,
                       const struct version_vector *vector) MUST_CHECK;

// Widens the entry that begins at this offset, if it has the same name and actor as `detail`.
bool details_widen(struct buffer *details, size_t offset, const struct detail *detail);

// Whether the bytes are details that this version understands. The functions below need valid
// details, or empty bytes.
bool details_are_valid(struct bytes details);

static inline bool details_have_flag(struct bytes details, enum details_flag flag)
{
    return details.length > 0 && (details.data[1] & flag) != 0;
}

bool details_have_sources(struct bytes details);
bool details_are_finished_by(struct bytes details, struct event_id generation);

// Returns the entries, for details_next.
struct bytes details_entries(struct bytes details);

// Decodes the next entry and advances `entries`. Returns false at the end.
bool details_next(struct bytes *entries, struct detail *detail_out);
