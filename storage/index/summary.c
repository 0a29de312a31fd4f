// What is in each namespace of a long log must not be counted from all its windows. So every group
// has a summary: the totals of its members over all parts below one. After each part the summaries
// of some groups are brought up to date, in rounds, so that every group's turn comes about once in
// 32 parts; totals are a summary, the places of the parts since, and the tail. A summary names the
// part up to which it counts, so an old one, or none, is right all the same.
//
// Key: as a block's, behind all windows of the group. Value: part (4, big-endian), then for each
// member the member (1) and varints: events, bytes, hits, first counter, first actor, last counter
// above it, last actor, first time, last time (signed, above it).

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "storage/index/varint.h"

enum {
    ROUND_PARTS = 32,
    SAMPLED_PLACES_MAX = 6,
    SUMMARY_ENTRY_LENGTH_MAX = 1 + 9 * VARINT_LENGTH_MAX,
};

static uint8_t *summary_entry_put(uint8_t *out, uint8_t member, const struct posting_totals *totals)
{
    *out++ = member;
    out = varint_put(out, totals->events);
    out = varint_put(out, totals->bytes);
    out = varint_put(out, totals->hits);
    out = varint_put(out, totals->first.counter);
    out = varint_put(out, totals->first.actor);
    out = varint_put(out, totals->last.counter - totals->first.counter);
    out = varint_put(out, totals->last.actor);
    out = varint_put(out, totals->first_timestamp_ms);
    int64_t later = (int64_t)(totals->last_timestamp_ms - totals->first_timestamp_ms);
    return varint_put(out, zigzag(later));
}

static bool summary_entry_take(const uint8_t **at, const uint8_t *end, uint8_t *member_out,
                               struct posting_totals *totals)
{
    uint64_t first_actor;
    uint64_t last_counter;
    uint64_t last_actor;
    uint64_t later;
    *member_out = *(*at)++;
    if (!varint_take(at, end, &totals->events) || !varint_take(at, end, &totals->bytes) ||
        !varint_take(at, end, &totals->hits) || !varint_take(at, end, &totals->first.counter) ||
        !varint_take(at, end, &first_actor) || !varint_take(at, end, &last_counter) ||
        !varint_take(at, end, &last_actor) || !varint_take(at, end, &totals->first_timestamp_ms) ||
        !varint_take(at, end, &later) || first_actor > ACTORS_MAX || last_actor > ACTORS_MAX) {
        return false;
    }
    totals->first.actor = (uint16_t)first_actor;
    totals->last.counter = totals->first.counter + last_counter;
    totals->last.actor = (uint16_t)last_actor;
    totals->last_timestamp_ms = totals->first_timestamp_ms + (uint64_t)zigzag_inverse(later);
    return totals->events > 0;
}

static void summary_key(uint32_t group, uint8_t out[POSTING_KEY_LENGTH])
{
    struct posting_key key = {.window = POSTING_WINDOW_SUMMARY, .group = group};
    posting_key_encode(&key, out);
}

static int summary_decode(struct bytes value, const uint64_t *wanted, uint32_t *part_out,
                          struct posting_totals totals[GROUP_MEMBERS])
{
    if (value.length < 4) {
        return ERR_CORRUPT;
    }
    *part_out = load_be32(value.data);
    const uint8_t *at = value.data + 4;
    const uint8_t *end = value.data + value.length;
    while (at < end) {
        uint8_t member;
        struct posting_totals entry;
        if (!summary_entry_take(&at, end, &member, &entry)) {
            return ERR_CORRUPT;
        }
        if (!wanted || bitmap_has(wanted, member)) {
            totals[member] = entry;
        }
    }
    return 0;
}

// Reads the group's summary, if there is one: part 0 and no totals if not.
static int summary_read(struct group_read *read, uint32_t *part_out,
                        struct posting_totals totals[GROUP_MEMBERS])
{
    uint8_t key[POSTING_KEY_LENGTH];
    summary_key(read->group, key);
    *part_out = 0;
    buffer_clear(&read->value);
    int result = disk_get(read->disk, INDEX_POSTINGS, bytes_of(key, sizeof key), &read->value);
    if (result) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    return summary_decode(buffer_bytes(&read->value), read->wanted, part_out, totals);
}

static int summary_write(struct index *index, uint32_t group,
                         const struct posting_totals totals[GROUP_MEMBERS])
{
    struct buffer *value = &index->scratch.value;
    uint8_t key[POSTING_KEY_LENGTH];
    summary_key(group, key);
    buffer_clear(value);
    int err = buffer_reserve(value, 4 + (size_t)GROUP_MEMBERS * SUMMARY_ENTRY_LENGTH_MAX);
    if (err) {
        return err;
    }
    store_be32(value->data, index->state.parts);
    uint8_t *out = value->data + 4;
    for (unsigned member = 0; member < GROUP_MEMBERS; member++) {
        if (totals[member].events > 0) {
            out = summary_entry_put(out, (uint8_t)member, &totals[member]);
        }
    }
    value->length = (size_t)(out - value->data);
    return index_batch_put(index, INDEX_POSTINGS, bytes_of(key, sizeof key), buffer_bytes(value));
}

static int totals_section(void *context, uint8_t member, const struct posting_block *block,
                          struct bytes bytes)
{
    struct posting_totals *totals = context;
    struct posting_totals of;
    int err = posting_section_totals(block, bytes, &of);
    if (!err) {
        posting_totals_merge(&totals[member], &of);
    }
    return err;
}

// Adds what parts from `part` on hold.
static int totals_add_since(struct group_read *read, uint32_t part)
{
    struct index_extent extent = {.window_first = UINT64_MAX, .part_first = part};
    struct buffer places = {0};
    int err = index_places_find(read, &extent, 0, POSTING_WINDOW_MAX, &places);
    err = err ? err : group_read_places(read, &places);
    buffer_deinit(&places);
    return err;
}

int index_group_totals(struct disk *disk, const struct index_view *view, uint32_t group,
                       const uint64_t wanted[GROUP_BITMAP_WORDS],
                       struct posting_totals totals_out[GROUP_MEMBERS])
{
    struct group_read read = {
        .disk = disk,
        .view = view,
        .wanted = wanted,
        .group = group,
        .section = totals_section,
        .context = totals_out,
    };
    uint32_t part;
    memset(totals_out, 0, GROUP_MEMBERS * sizeof *totals_out);
    int result = summary_read(&read, &part, totals_out);
    if (result == 0) {
        result = part > view->state.parts ? INDEX_OUTDATED : totals_add_since(&read, part);
    }
    for (unsigned member = 0; result == 0 && member < GROUP_MEMBERS; member++) {
        if (bitmap_has(wanted, member)) {
            index_tail_totals(view, group * GROUP_MEMBERS + member, &totals_out[member]);
        }
    }
    buffer_deinit(&read.value);
    return result;
}

struct index_extent index_extent_of(const struct posting_totals *summed, uint32_t part)
{
    struct index_extent extent = {.window_first = UINT64_MAX, .part_first = part};
    if (summed->events > 0) {
        uint64_t before = CHUNK_EVENTS_MAX - 1; // its chunk begins so far before it, at most
        uint64_t first = summed->first.counter > before ? summed->first.counter - before : 0;
        extent.window_first = first >> POSTING_WINDOW_BITS;
        extent.window_last = summed->last.counter >> POSTING_WINDOW_BITS;
    }
    return extent;
}

static uint64_t hits_sum(const struct posting_totals totals[GROUP_MEMBERS])
{
    uint64_t hits = 0;
    for (unsigned member = 0; member < GROUP_MEMBERS; member++) {
        hits += totals[member].hits;
    }
    return hits;
}

// Estimates the hits in all parts from a few places. The read's totals must be empty.
static int hits_sample(struct group_read *read, uint64_t *hits_out)
{
    struct index_extent extent = {0};
    struct buffer places = {0};
    int err = index_places_find(read, &extent, 0, POSTING_WINDOW_MAX, &places);
    size_t count = places.length / sizeof(struct block_place);
    size_t sampled = count < SAMPLED_PLACES_MAX ? count : SAMPLED_PLACES_MAX;
    for (size_t i = 0; !err && i < sampled; i++) {
        struct block_place place;
        memcpy(&place, places.data + i * count / sampled * sizeof place, sizeof place);
        err = group_read_place(read, &place);
    }
    *hits_out = sampled > 0 ? hits_sum(read->context) * count / sampled : 0;
    buffer_deinit(&places);
    return err;
}

int index_group_estimate(struct disk *disk, const struct index_view *view, const uint32_t *numbers,
                         uint32_t count, uint64_t *hits, struct index_extent *extents_out)
{
    assert(count > 0);
    uint64_t wanted[GROUP_BITMAP_WORDS] = {0};
    struct posting_totals totals[GROUP_MEMBERS] = {0};
    struct group_read read = {
        .disk = disk,
        .view = view,
        .wanted = wanted,
        .group = numbers[0] / GROUP_MEMBERS,
        .section = totals_section,
        .context = totals,
    };
    for (uint32_t i = 0; i < count; i++) {
        assert(numbers[i] / GROUP_MEMBERS == read.group);
        bitmap_set(wanted, numbers[i] % GROUP_MEMBERS);
    }
    uint32_t part;
    int err = summary_read(&read, &part, totals);
    for (uint32_t i = 0; i < count; i++) {
        extents_out[i] = index_extent_of(&totals[numbers[i] % GROUP_MEMBERS], part);
    }
    if (err == 0 && hits) {
        uint64_t stored = part > 0 ? hits_sum(totals) * view->state.parts / part : 0;
        err = part > 0 ? 0 : hits_sample(&read, &stored);
        *hits += stored;
        for (uint32_t i = 0; i < count; i++) {
            *hits += index_tail_estimate(view, numbers[i]);
        }
    }
    buffer_deinit(&read.value);
    return err;
}

static int fold_group(struct index *index, uint32_t group)
{
    struct posting_totals totals[GROUP_MEMBERS] = {0};
    struct group_read read = {
        .disk = index->disk,
        .view = index->view,
        .group = group,
        .section = totals_section,
        .context = totals,
    };
    uint32_t part;
    int err = summary_read(&read, &part, totals);
    err = err ? err : totals_add_since(&read, part);
    buffer_deinit(&read.value);
    return err ? err : summary_write(index, group, totals);
}

// How many groups have their turn after this part.
static uint32_t groups_due(const struct index_state *state, uint32_t groups)
{
    uint64_t parts = state->parts;
    return (uint32_t)(parts * groups / ROUND_PARTS - (parts - 1) * groups / ROUND_PARTS);
}

int index_fold(struct index *index)
{
    struct index_state *state = &index->state;
    uint32_t groups = groups_of_names(state->names);
    uint32_t due = groups_due(state, groups);
    int err = 0;
    for (uint32_t i = 0; !err && i < due; i++) {
        state->fold_group = state->fold_group < groups ? state->fold_group : 0;
        err = fold_group(index, state->fold_group++);
    }
    return err ? err : index_batch_write(index);
}
