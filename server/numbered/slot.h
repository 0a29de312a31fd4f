// Builds the next slot of the series: the events of several requests with the leader's attributes,
// cut into chunks that are chained like one produce.
#pragma once

#include "proto/base/hash.h"
#include "proto/model/events/block.h"
#include "proto/model/events/chunk.h"
#include "proto/model/numbered/numbered.h"

// The place of a slot in the series.
struct slot_place {
    uint16_t actor;
    uint64_t first; // the counter of its first event
    uint64_t prev;
    struct hash128 prev_hash;
    uint64_t timestamp_ms;
};

// Room for events that end a slot.
struct slot_room {
    size_t bytes;
    uint32_t events;
};

// Zero-initialised is ready for slot_begin.
struct slot_builder {
    struct slot_place place;
    void *compress_state;
    struct block *block; // the closed chunks; NULL: no room was reserved yet
    struct buffer body;  // of the open chunk
    uint16_t body_count;
    bool is_system; // the open chunk
    bool has_ttl;   // some event has a time to live
    uint32_t events;
    struct slot_room owed; // the caller adds the room that it needs for slot_add_system
    size_t bytes;          // an upper bound for the block, with the open chunk
    size_t last_bytes;     // of the previous slot
};

// Chunks stay plain if `compress_state` is NULL.
void slot_begin(struct slot_builder *slot, const struct slot_place *place, void *compress_state);

enum { SLOT_FULL = 1 };

// Makes room for events within NUMBERED_BYTES_MAX and PRODUCE_EVENTS_MAX. SLOT_FULL: the
// request must wait for the next slot; an empty slot is never full. ERR_MEMORY.
int slot_reserve(struct slot_builder *slot, size_t length, uint32_t count) MUST_CHECK;

// Adds the request that room was just made for. `number` is that of its first event; it and
// `origin` may be NULL.
void slot_add(struct slot_builder *slot, struct bytes events, uint32_t count,
              const struct event_number *number, const struct event_origin *origin);

// The same for events of the system, which have chunks of their own. So the reserved length must
// include SLOT_SWITCH_BYTES for each change between the two kinds inside a request.
enum { SLOT_SWITCH_BYTES = 2 * CHUNK_HEADER_LENGTH };
void slot_add_records(struct slot_builder *slot, struct bytes events, uint32_t count,
                      const struct event_origin *origin);

// Adds an encoded event of the system, for which no room was reserved. ERR_MEMORY.
int slot_add_system(struct slot_builder *slot, struct bytes event) MUST_CHECK;

// The id that the next event gets.
static inline struct event_id slot_next_id(const struct slot_builder *slot)
{
    return (struct event_id){.counter = slot->place.first + slot->events,
                             .actor = slot->place.actor};
}

// Ends the slot and returns its chunks; NULL: it has no events.
struct block *slot_steal(struct slot_builder *slot);

void slot_deinit(struct slot_builder *slot);
