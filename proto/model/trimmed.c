// The encoding is big-endian: the six numbers of struct trimmed, then for each gap its four
// numbers and its actor. Counters rise with the numbers, also from one series to the next.

#include "proto/model/trimmed.h"

#include <assert.h>

static struct gap *gaps_of(const struct trimmed *trimmed)
{
    return (struct gap *)(void *)trimmed->gaps.data;
}

void trimmed_deinit(struct trimmed *trimmed)
{
    buffer_deinit(&trimmed->gaps);
    *trimmed = (struct trimmed){0};
}

// Returns the index of the first gap that does not end before `number`.
static size_t find_gap(const struct trimmed *trimmed, uint64_t number)
{
    size_t low = 0;
    size_t high = trimmed_gaps_count(trimmed);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (gaps_of(trimmed)[middle].last < number) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool trimmed_has(const struct trimmed *trimmed, uint64_t number)
{
    size_t at = find_gap(trimmed, number);
    return number <= trimmed->floor ||
           (at < trimmed_gaps_count(trimmed) && gaps_of(trimmed)[at].first <= number);
}

uint64_t trimmed_count_kept(const struct trimmed *trimmed, uint64_t after, uint64_t last)
{
    if (last <= after) {
        return 0;
    }
    const struct gap *gaps = gaps_of(trimmed);
    uint64_t count = last - after;
    for (size_t i = find_gap(trimmed, after + 1);
         i < trimmed_gaps_count(trimmed) && gaps[i].first <= last; i++) {
        uint64_t from = gaps[i].first > after ? gaps[i].first - 1 : after;
        count -= (gaps[i].last < last ? gaps[i].last : last) - from;
    }
    return count;
}

uint64_t trimmed_skip_kept(const struct trimmed *trimmed, uint64_t after, uint64_t count)
{
    const struct gap *gaps = gaps_of(trimmed);
    uint64_t number = after + count;
    for (size_t i = find_gap(trimmed, after + 1);
         i < trimmed_gaps_count(trimmed) && gaps[i].first <= number; i++) {
        number += gaps[i].last - (gaps[i].first > after ? gaps[i].first - 1 : after);
    }
    return number;
}

// --- Changes -----------------------------------------------------------------------------------

static void drop_gaps(struct trimmed *trimmed, size_t at, size_t count)
{
    if (count == 0) {
        return;
    }
    struct gap *gaps = gaps_of(trimmed);
    memmove(gaps + at, gaps + at + count,
            (trimmed_gaps_count(trimmed) - at - count) * sizeof *gaps);
    trimmed->gaps.length -= count * sizeof *gaps;
}

void trimmed_raise_floor(struct trimmed *trimmed, uint64_t number, uint64_t counter)
{
    assert(!trimmed_has(trimmed, number));
    const struct gap *gaps = gaps_of(trimmed);
    size_t at = find_gap(trimmed, number);
    trimmed->floor = number;
    trimmed->is_floor_vague = false;
    trimmed->floor_counter = counter > trimmed->floor_counter ? counter : trimmed->floor_counter;
    if (at < trimmed_gaps_count(trimmed) && gaps[at].first == number + 1) {
        trimmed->floor = gaps[at].last;
        trimmed->floor_counter = gaps[at].last_counter;
        at++;
    }
    drop_gaps(trimmed, 0, at);
}

static void join_gaps(struct gap *gap, const struct gap *next)
{
    gap->last = next->last;
    gap->last_counter = next->last_counter;
    gap->actor = gap->actor == next->actor ? gap->actor : 0;
}

static bool add_gap(struct trimmed *trimmed, struct gap gap)
{
    struct gap *gaps = gaps_of(trimmed);
    size_t count = trimmed_gaps_count(trimmed);
    size_t at = find_gap(trimmed, gap.first);
    size_t end = at;
    if (end < count && gaps[end].first == gap.last + 1) {
        join_gaps(&gap, &gaps[end++]);
    }
    if (at > 0 && gaps[at - 1].last + 1 == gap.first) {
        join_gaps(&gaps[at - 1], &gap);
        drop_gaps(trimmed, at, end - at);
        return true;
    }
    if (end == at) {
        if (count == TRIMMED_GAPS_MAX) {
            return false;
        }
        assert(trimmed->gaps.length + sizeof gap <= trimmed->gaps.capacity);
        memmove(gaps + at + 1, gaps + at, (count - at) * sizeof gap);
        trimmed->gaps.length += sizeof gap;
    }
    gaps[at] = gap;
    return true;
}

bool trimmed_delete(struct trimmed *trimmed, uint64_t number, uint64_t time_ms, struct event_id id)
{
    assert(!trimmed_has(trimmed, number));
    if (number == trimmed->floor + 1) {
        trimmed_raise_floor(trimmed, number, id.counter);
    } else if (!add_gap(trimmed, (struct gap){number, number, id.counter, id.counter, id.actor})) {
        return false;
    }
    if (number > trimmed->deleted_number) {
        trimmed->deleted_number = number;
        trimmed->deleted_time_ms = time_ms;
    }
    return true;
}

// --- Positions and bytes -----------------------------------------------------------------------

// Adds the counters from `first` to `last` of every series that may have one of them. A series that
// begins later must stay out, or a reader who has not got there yet would be told of a loss.
static int add_to_all(struct position *position, const struct series_spans *spans, uint64_t first,
                      uint64_t last)
{
    for (uint32_t i = 0; i < spans->heads.count; i++) {
        const struct version_entry *head = &spans->heads.entries[i];
        uint64_t end = head->counter < last ? head->counter : last;
        bool has_begun = end > version_vector_get(&spans->starts, head->actor);
        if (first <= end && has_begun && position_add(position, head->actor, first, end)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int trimmed_position(const struct trimmed *trimmed, const struct series_spans *spans,
                     struct position *position)
{
    int err = add_to_all(position, spans, 1, trimmed->floor_counter + trimmed->is_floor_vague);
    for (size_t i = 0; err == 0 && i < trimmed_gaps_count(trimmed); i++) {
        const struct gap *gap = &gaps_of(trimmed)[i];
        err = gap->actor != 0
                  ? position_add(position, gap->actor, gap->first_counter, gap->last_counter)
                  : add_to_all(position, spans, gap->first_counter, gap->last_counter);
    }
    return err;
}

bool trimmed_is_floor_vague(struct bytes data, const struct position *position)
{
    for (uint32_t i = 0; data.length >= TRIMMED_HEAD_LENGTH && i < position->vector.count; i++) {
        if (position->vector.entries[i].counter > load_be64(data.data + 24)) {
            return true;
        }
    }
    return false;
}

int trimmed_encode(const struct trimmed *trimmed, struct buffer *out)
{
    size_t length = TRIMMED_HEAD_LENGTH + trimmed_gaps_count(trimmed) * GAP_LENGTH;
    int err = buffer_reserve(out, length);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    store_be64(at, trimmed->version);
    store_be64(at + 8, trimmed->time_ms);
    store_be64(at + 16, trimmed->floor);
    store_be64(at + 24, trimmed->floor_counter);
    store_be64(at + 32, trimmed->deleted_number);
    store_be64(at + 40, trimmed->deleted_time_ms);
    at += TRIMMED_HEAD_LENGTH;
    for (size_t i = 0; i < trimmed_gaps_count(trimmed); i++, at += GAP_LENGTH) {
        const struct gap *gap = &gaps_of(trimmed)[i];
        store_be64(at, gap->first);
        store_be64(at + 8, gap->last);
        store_be64(at + 16, gap->first_counter);
        store_be64(at + 24, gap->last_counter);
        store_be16(at + 32, gap->actor);
    }
    out->length += length;
    return 0;
}

static int decode_gaps(struct bytes data, struct trimmed *trimmed)
{
    uint64_t previous = trimmed->floor;
    for (size_t offset = TRIMMED_HEAD_LENGTH; offset < data.length; offset += GAP_LENGTH) {
        const uint8_t *at = data.data + offset;
        const struct gap gap = {load_be64(at), load_be64(at + 8), load_be64(at + 16),
                                load_be64(at + 24), load_be16(at + 32)};
        if (gap.first <= previous || gap.first == previous + 1 || gap.last < gap.first ||
            gap.last > trimmed->version || gap.first_counter == 0 ||
            gap.last_counter < gap.first_counter || gap.last_counter > COUNTER_MAX) {
            return ERR_INVALID;
        }
        if (buffer_append(&trimmed->gaps, bytes_of(&gap, sizeof gap))) {
            return ERR_MEMORY;
        }
        previous = gap.last;
    }
    return 0;
}

int trimmed_decode(struct bytes data, struct trimmed *trimmed)
{
    if (data.length < TRIMMED_HEAD_LENGTH ||
        (data.length - TRIMMED_HEAD_LENGTH) % GAP_LENGTH != 0 ||
        (data.length - TRIMMED_HEAD_LENGTH) / GAP_LENGTH > TRIMMED_GAPS_MAX) {
        return ERR_INVALID;
    }
    trimmed->version = load_be64(data.data);
    trimmed->time_ms = load_be64(data.data + 8);
    trimmed->floor = load_be64(data.data + 16);
    trimmed->floor_counter = load_be64(data.data + 24);
    trimmed->deleted_number = load_be64(data.data + 32);
    trimmed->deleted_time_ms = load_be64(data.data + 40);
    trimmed->is_floor_vague = false;
    buffer_clear(&trimmed->gaps);
    if (trimmed->floor > trimmed->version || trimmed->floor_counter > COUNTER_MAX) {
        return ERR_INVALID;
    }
    return decode_gaps(data, trimmed);
}
