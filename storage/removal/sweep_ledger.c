// The sweep's records in the family `meta`, big-endian:
//   "swept"   -> the totals that it has taken out of the log
//   "garbage" -> bytes (8), tombstones (8), whether an erasure is due (1), the regions
// The list of regions is bounded. When it is full, the nearest region grows, which only makes a
// compaction rewrite more tables.

#include "storage/removal/sweep_state.h"

#define META_GARBAGE "garbage"

enum {
    HEAD_LENGTH = 17,
    NEAR = 4096, // counters or ordinals that are so close probably share a table
    REGIONS_SHARED = SWEEP_REGIONS_MAX - LOG_META, // the rest is for a family's first region
};
static_assert(sizeof(struct sweep_region) == 1 + 2 * SWEEP_KEY_LENGTH, "it is stored as it is");

static int garbage_decode(struct bytes value, struct sweep_ledger *ledger)
{
    if (value.length < HEAD_LENGTH || value.length - HEAD_LENGTH > sizeof ledger->regions) {
        return ERR_CORRUPT;
    }
    ledger->garbage_bytes = load_be64(value.data);
    ledger->tombstones = load_be64(value.data + 8);
    ledger->needs_erasure = value.data[16] != 0;
    ledger->regions_count = (uint32_t)((value.length - HEAD_LENGTH) / sizeof ledger->regions[0]);
    memcpy(ledger->regions, value.data + HEAD_LENGTH, value.length - HEAD_LENGTH);
    for (uint32_t i = 0; i < ledger->regions_count; i++) {
        if (ledger->regions[i].family >= LOG_META) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

int sweep_ledger_load(struct disk *log, struct sweep_ledger *ledger)
{
    struct buffer value = {0};
    int result = disk_get(log, LOG_META, bytes_of_text(META_SWEPT), &value);
    if (result == 0 && value.length == TOTALS_LENGTH) {
        ledger->swept = (struct totals){.events = load_be64(value.data),
                                        .bytes = load_be64(value.data + 8),
                                        .chunks = load_be64(value.data + 16)};
    }
    buffer_clear(&value);
    if (result >= 0) {
        result = disk_get(log, LOG_META, bytes_of_text(META_GARBAGE), &value);
    }
    if (result == 0) {
        result = garbage_decode(buffer_bytes(&value), ledger);
    }
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}

void sweep_ledger_put(struct disk_batch *batch, const struct sweep_ledger *ledger)
{
    uint8_t value[HEAD_LENGTH + sizeof ledger->regions];
    size_t regions_length = ledger->regions_count * sizeof ledger->regions[0];
    totals_encode(&ledger->swept, value);
    disk_batch_put(batch, LOG_META, bytes_of_text(META_SWEPT), bytes_of(value, TOTALS_LENGTH));
    store_be64(value, ledger->garbage_bytes);
    store_be64(value + 8, ledger->tombstones);
    value[16] = ledger->needs_erasure;
    memcpy(value + HEAD_LENGTH, ledger->regions, regions_length);
    disk_batch_put(batch, LOG_META, bytes_of_text(META_GARBAGE),
                   bytes_of(value, HEAD_LENGTH + regions_length));
}

// --- Regions -------------------------------------------------------------------------------------

struct bytes sweep_region_key(const struct sweep_region *region, const uint8_t *key)
{
    return bytes_of(key, region->family == LOG_ARRIVALS ? ARRIVAL_KEY_LENGTH : SWEEP_KEY_LENGTH);
}

static uint64_t key_distance(unsigned family, const uint8_t *low, const uint8_t *high)
{
    if (family != LOG_STRANDS) {
        return load_be64(high) - load_be64(low);
    }
    return load_be16(low) == load_be16(high) ? load_be64(high + 2) - load_be64(low + 2)
                                             : UINT64_MAX;
}

static uint64_t region_distance(const struct sweep_region *region, const uint8_t *key)
{
    if (memcmp(key, region->first, SWEEP_KEY_LENGTH) < 0) {
        return key_distance(region->family, key, region->first);
    }
    if (memcmp(key, region->last, SWEEP_KEY_LENGTH) > 0) {
        return key_distance(region->family, region->last, key);
    }
    return 0;
}

static void mark_key(struct sweep_ledger *ledger, unsigned family, const uint8_t *key)
{
    struct sweep_region *nearest = NULL;
    uint64_t distance = UINT64_MAX;
    for (uint32_t i = 0; i < ledger->regions_count; i++) {
        struct sweep_region *region = &ledger->regions[i];
        if (region->family == family && region_distance(region, key) <= distance) {
            nearest = region;
            distance = region_distance(region, key);
        }
    }
    if (!nearest || (distance > NEAR && ledger->regions_count < REGIONS_SHARED)) {
        assert(ledger->regions_count < SWEEP_REGIONS_MAX);
        nearest = &ledger->regions[ledger->regions_count++];
        nearest->family = (uint8_t)family;
        memcpy(nearest->first, key, SWEEP_KEY_LENGTH);
        memcpy(nearest->last, key, SWEEP_KEY_LENGTH);
    } else if (memcmp(key, nearest->first, SWEEP_KEY_LENGTH) < 0) {
        memcpy(nearest->first, key, SWEEP_KEY_LENGTH);
    } else if (memcmp(key, nearest->last, SWEEP_KEY_LENGTH) > 0) {
        memcpy(nearest->last, key, SWEEP_KEY_LENGTH);
    }
}

void sweep_ledger_mark(struct sweep_ledger *ledger, const struct chunk_place *place)
{
    uint8_t key[SWEEP_KEY_LENGTH] = {0};
    store_be64(key, place->record.ordinal);
    mark_key(ledger, LOG_ARRIVALS, key);
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor}, key);
    mark_key(ledger, LOG_CHUNKS, key);
    strand_key_encode(place->actor, place->first, key);
    mark_key(ledger, LOG_STRANDS, key);
}

int sweep_ledger_mark_cut(struct disk *log, struct disk_iterator *strands, uint16_t actor,
                          uint64_t from)
{
    struct sweep_ledger ledger = {0};
    struct chunk_place place;
    int err = sweep_ledger_load(log, &ledger);
    if (err) {
        return err;
    }
    int result = strand_find_from(strands, actor, from, &place);
    while (result == 0) {
        sweep_ledger_mark(&ledger, &place);
        disk_iterator_next(strands);
        result = strand_at(strands, actor, &place);
    }
    if (result != STRAND_NONE) {
        return result;
    }
    struct disk_batch *batch = disk_batch_new(log);
    if (!batch) {
        return ERR_MEMORY;
    }
    sweep_ledger_put(batch, &ledger);
    err = disk_write(log, batch);
    disk_batch_free(batch);
    return err;
}

// Sets the region's first key to the one after `end`.
static void region_trim(struct sweep_region *region, struct bytes end)
{
    size_t length = sweep_region_key(region, region->first).length;
    memset(region->first, 0, SWEEP_KEY_LENGTH);
    memcpy(region->first, end.data, end.length < length ? end.length : length);
    while (end.length >= length && length > 0 && ++region->first[length - 1] == 0) {
        length--;
    }
}

void sweep_ledger_unmark(struct sweep_ledger *ledger, struct sweep_region compacted,
                         struct bytes end)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < ledger->regions_count; i++) {
        struct sweep_region region = ledger->regions[i];
        bool begins_inside = region.family == compacted.family &&
                             memcmp(region.first, compacted.first, SWEEP_KEY_LENGTH) >= 0 &&
                             bytes_compare(sweep_region_key(&region, region.first), end) <= 0;
        if (begins_inside && bytes_compare(sweep_region_key(&region, region.last), end) <= 0) {
            continue;
        }
        if (begins_inside) {
            region_trim(&region, end);
        }
        ledger->regions[count++] = region;
    }
    ledger->regions_count = count;
}
