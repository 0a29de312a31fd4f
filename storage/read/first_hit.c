// The bounds alone give a safe answer. It is far too low if an actor was idle for a long time after
// its bound, so only then is that actor's next chunk looked up. The disk may have lost a strand's
// record, and the read would then silently skip a hit. So the chunk must confirm the gap.

#include "storage/read/first_hit.h"

#include "proto/base/planted.h"

enum { NEAR_COUNTERS = IS_CHECKED ? 8 : 1024 }; // passing their hits costs less than a lookup

static uint64_t earliest_first(uint64_t counter)
{
    return counter > CHUNK_EVENTS_MAX ? counter - (CHUNK_EVENTS_MAX - 1) : 1;
}

// Returns a counter at or before the beginning of the actor's first chunk that reaches `from`.
static uint64_t look_up_first(struct store *store, struct disk_iterator *strands, uint16_t actor,
                              uint64_t from)
{
    struct chunk_place next;
    if (strand_find_from(strands, actor, from, &next) != 0 || next.record.is_hollow ||
        next.first - from < NEAR_COUNTERS) {
        return earliest_first(from);
    }
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct buffer chunk = {0};
    struct chunk_header header;
    event_id_encode_key((struct event_id){.counter = next.first, .actor = actor}, key);
    bool is_gap = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk) == 0 &&
                  chunk_is_sound(actor, next.first, buffer_bytes(&chunk), &header) &&
                  header.prev < from;
    buffer_deinit(&chunk);
    return is_gap ? next.first : earliest_first(from);
}

uint64_t first_hit_counter(struct store *store, struct disk_iterator *strands,
                           const struct version_vector *lower, const struct version_vector *upper)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < lower->count; i++) {
        highest = lower->entries[i].counter > highest ? lower->entries[i].counter : highest;
    }
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < upper->count; i++) {
        const struct version_entry *end = &upper->entries[i];
        uint64_t from = version_vector_get(lower, end->actor) + 1;
        if (from > end->counter) {
            continue;
        }
        uint64_t first = from + NEAR_COUNTERS > highest
                             ? earliest_first(from)
                             : look_up_first(store, strands, end->actor, from);
        lowest = first < lowest ? first : lowest;
    }
    return lowest;
}
