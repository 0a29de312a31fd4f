// All memory for a request is reserved before its first event is added, so a request is never half
// in a slot. Chunks are built in the block that is proposed. Their headers are completed at the
// end, because `open` needs the number of all events, and each hash needs the header before it.

#include "server/numbered/slot.h"

#include "proto/model/events/chunk.h"
#include "proto/model/removal/ttl.h"

enum {
    SLOT_BYTES_CLOSE = 2 * MIB, // only a single request makes a slot larger
    NUMBER_BYTES_MAX = 26,      // "$n", and a longer head of the attributes
    GROWTH_BYTES_MAX = NUMBERED_ATTRIBUTES_BYTES_MAX,
    // The open chunk, and the room that event_append_numbered asks for.
    BODY_SPARE_BYTES = CHUNK_BODY_BYTES_CLOSE + 2 * GROWTH_BYTES_MAX,
    BODY_KEPT_BYTES = 4 * CHUNK_BODY_BYTES_CLOSE,
};

// An upper bound for the bytes of a request, if it begins a chunk. Two neighbouring chunks that are
// not full of events hold at least 3/4 of CHUNK_BODY_BYTES_CLOSE together.
#define PLAIN_BOUND(length, count) ((length) + (size_t)(count)*NUMBER_BYTES_MAX + GROWTH_BYTES_MAX)
#define CHUNKS_BOUND(length, count)                                                                \
    ((count) / CHUNK_EVENTS_MAX + PLAIN_BOUND(length, count) / (CHUNK_BODY_BYTES_CLOSE * 3 / 8) + 2)
#define BYTES_BOUND(length, count)                                                                 \
    (PLAIN_BOUND(length, count) + CHUNKS_BOUND(length, count) * CHUNK_HEADER_LENGTH)

static_assert(BYTES_BOUND(NUMBERED_BYTES_MAX, PRODUCE_EVENTS_MAX) <= PRODUCE_BYTES_MAX,
              "an empty slot holds any request");

void slot_begin(struct slot_builder *slot, const struct slot_place *place, void *compress_state)
{
    assert(!slot->block && slot->events == 0 && place->first > place->prev);
    slot->place = *place;
    slot->compress_state = compress_state;
}

static int grow_block(struct slot_builder *slot, size_t needed)
{
    struct block *old = slot->block;
    size_t guess = old ? 2 * old->capacity : slot->last_bytes + slot->last_bytes / 4;
    guess = guess < SLOT_BYTES_CLOSE ? guess : SLOT_BYTES_CLOSE;
    struct block *block = block_new(BLOCK_CHUNKS, needed > guess ? needed : guess);
    if (!block) {
        return ERR_MEMORY;
    }
    if (old) {
        memcpy(block->data, old->data, old->length);
        block->length = old->length;
        block_unref(old);
    }
    slot->block = block;
    return 0;
}

int slot_reserve(struct slot_builder *slot, size_t length, uint32_t count)
{
    assert(count >= 1 && count <= PRODUCE_EVENTS_MAX && length <= NUMBERED_BYTES_MAX);
    size_t needed = slot->bytes + BYTES_BOUND(length, count);
    uint32_t events = slot->events + slot->owed.events;
    if (events > 0 &&
        (needed + slot->owed.bytes > SLOT_BYTES_CLOSE || events + count > PRODUCE_EVENTS_MAX)) {
        return SLOT_FULL;
    }
    int err = buffer_reserve(&slot->body, length + BODY_SPARE_BYTES);
    if (err) {
        return err;
    }
    return slot->block && needed <= slot->block->capacity ? 0 : grow_block(slot, needed);
}

static void close_chunk(struct slot_builder *slot)
{
    struct block *block = slot->block;
    struct chunk_header header = {
        .flags = slot->is_system ? CHUNK_HAS_SYSTEM : 0,
        .actor = slot->place.actor,
        .count = slot->body_count,
        .first = slot->place.first + slot->events - slot->body_count,
        .timestamp_ms = slot->place.timestamp_ms,
    };
    assert(block->length <= block->capacity);
    assert(CHUNK_HEADER_LENGTH + slot->body.length <= block->capacity - block->length);
    struct buffer out = {.data = block->data, .length = block->length, .capacity = block->capacity};
    const struct bytes body = buffer_bytes(&slot->body);
    int err = chunk_append(&out, &header, body,
                           chunk_is_worth_compressing(body) ? slot->compress_state : NULL);
    assert(err == 0);
    block->length = out.length;
    buffer_clear(&slot->body);
    slot->body_count = 0;
}

static void add_event(struct slot_builder *slot, const struct event *event,
                      const struct event_number *number, const struct event_origin *origin)
{
    size_t length_max = event->encoded.length + (origin ? GROWTH_BYTES_MAX : NUMBER_BYTES_MAX);
    if (slot->body_count == CHUNK_EVENTS_MAX ||
        (slot->body_count > 0 && slot->body.length + length_max > CHUNK_BODY_BYTES_CLOSE)) {
        close_chunk(slot);
    }
    size_t before = slot->body.length;
    int err = number || origin ? event_append_numbered(&slot->body, event, number, origin)
                               : buffer_append(&slot->body, event->encoded);
    assert(err == 0 && slot->body.length - before <= length_max);
    slot->bytes += slot->body.length - before + (slot->body_count == 0 ? CHUNK_HEADER_LENGTH : 0);
    slot->has_ttl |= event->attributes.length > 0 && event_ttl_ms(event) != 0;
    slot->body_count++;
    slot->events++;
}

static void add_events(struct slot_builder *slot, bool is_system, struct bytes events,
                       uint32_t count, const struct event_number *number,
                       const struct event_origin *origin)
{
    if (slot->is_system != is_system && slot->body_count > 0) {
        close_chunk(slot);
    }
    slot->is_system = is_system;
    struct event_number next = number ? *number : (struct event_number){0};
    for (uint32_t i = 1; i <= count; i++) {
        struct event event;
        event_next_trusted(&events, &event);
        add_event(slot, &event, number ? &next : NULL, i == count ? origin : NULL);
        next.number++;
    }
    assert(events.length == 0);
}

void slot_add(struct slot_builder *slot, struct bytes events, uint32_t count,
              const struct event_number *number, const struct event_origin *origin)
{
    add_events(slot, false, events, count, number, origin);
}

void slot_add_records(struct slot_builder *slot, struct bytes events, uint32_t count,
                      const struct event_origin *origin)
{
    add_events(slot, true, events, count, NULL, origin);
}

int slot_add_system(struct slot_builder *slot, struct bytes event)
{
    size_t needed = slot->bytes + CHUNK_HEADER_LENGTH + event.length;
    if ((!slot->block || needed > slot->block->capacity) && grow_block(slot, needed)) {
        return ERR_MEMORY;
    }
    if (buffer_reserve(&slot->body, event.length)) {
        return ERR_MEMORY;
    }
    if (slot->body_count > 0 && (!slot->is_system || slot->body_count == CHUNK_EVENTS_MAX ||
                                 slot->body.length + event.length > CHUNK_BODY_BYTES_CLOSE)) {
        close_chunk(slot);
    }
    int err = buffer_append(&slot->body, event);
    assert(err == 0);
    slot->is_system = true;
    slot->bytes += event.length + (slot->body_count == 0 ? CHUNK_HEADER_LENGTH : 0);
    slot->body_count++;
    slot->events++;
    return 0;
}

static void chain_chunks(const struct slot_builder *slot, struct block *block)
{
    uint64_t prev = slot->place.prev;
    struct hash128 prev_hash = slot->place.prev_hash;
    for (size_t at = 0; at < block->length;) {
        struct chunk_header header;
        chunk_header_load(block->data + at, &header);
        block->events += header.count;
        block->chunks++;
        header.open = slot->events - block->events;
        header.prev = prev;
        header.prev_hash = prev_hash;
        chunk_header_encode(&header, block->data + at);
        prev = chunk_last(&header);
        prev_hash = chunk_hash(block->data + at);
        at += CHUNK_HEADER_LENGTH + header.encoded_length;
    }
}

struct block *slot_steal(struct slot_builder *slot)
{
    struct block *block = slot->block;
    if (slot->events > 0) {
        close_chunk(slot);
        chain_chunks(slot, block);
        block->lacks_ttl = !slot->has_ttl;
        slot->last_bytes = slot->bytes;
    } else {
        block_unref(block);
        block = NULL;
    }
    if (slot->body.capacity > BODY_KEPT_BYTES) {
        buffer_deinit(&slot->body);
    }
    slot->block = NULL;
    slot->is_system = false;
    slot->has_ttl = false;
    slot->events = 0;
    slot->owed = (struct slot_room){0};
    slot->bytes = 0;
    return block;
}

void slot_deinit(struct slot_builder *slot)
{
    assert(!slot->block);
    buffer_deinit(&slot->body);
}
