// The encoding is big-endian: the six or eight numbers of struct trimmed, and then the recent gaps.
//
// A lost range of the log may take stored gaps with it, so the totals need not agree with the gaps
// that a node finds. They are exact again once the floor has passed all stored gaps.

#include "proto/model/numbered/trimmed.h"

#include <assert.h>

void trimmed_deinit(struct trimmed *trimmed)
{
    buffer_deinit(&trimmed->gaps);
    *trimmed = (struct trimmed){0};
}

static uint64_t subtract_or_0(uint64_t from, uint64_t count)
{
    return from > count ? from - count : 0;
}

uint64_t trimmed_length(const struct trimmed *trimmed, uint64_t version)
{
    return subtract_or_0(subtract_or_0(version, trimmed->floor), trimmed->gap_numbers);
}

// --- Changes -----------------------------------------------------------------------------------

static uint64_t count_recent_numbers(const struct trimmed *trimmed)
{
    return UINT64_MAX - gaps_count_kept(&trimmed->gaps, 0, UINT64_MAX);
}

void trimmed_raise_floor(struct trimmed *trimmed, uint64_t number, uint64_t counter, uint64_t count)
{
    assert(number > trimmed->floor);
    const struct gap *next = gaps_find(&trimmed->gaps, number + 1);
    if (next) {
        number = next->last;
        counter = next->last_counter;
    }
    gaps_drop_first(&trimmed->gaps, gaps_index_from(&trimmed->gaps, number + 1));
    uint64_t passed = subtract_or_0(number - trimmed->floor, count);
    trimmed->gap_numbers = number >= trimmed->stored_last
                               ? count_recent_numbers(trimmed)
                               : subtract_or_0(trimmed->gap_numbers, passed);
    trimmed->floor = number;
    trimmed->is_floor_vague &= counter <= trimmed->floor_counter; // the position must not shrink
    trimmed->floor_counter = counter > trimmed->floor_counter ? counter : trimmed->floor_counter;
}

void trimmed_delete(struct trimmed *trimmed, uint64_t number, uint64_t time_ms, struct gap gap)
{
    assert(number > trimmed->floor && gap.first <= number && number <= gap.last);
    if (gap.first <= trimmed->floor + 1) {
        trimmed_raise_floor(trimmed, gap.last, gap.last_counter, 1);
    } else {
        gaps_add(&trimmed->gaps, gap);
        trimmed->gap_numbers++;
    }
    if (number > trimmed->deleted_number) {
        trimmed->deleted_number = number;
        trimmed->deleted_time_ms = time_ms;
    }
}

void trimmed_note_stored(struct trimmed *trimmed, size_t count)
{
    assert(count <= gaps_count(&trimmed->gaps));
    uint64_t last = count > 0 ? gaps_items(&trimmed->gaps)[count - 1].last : 0;
    trimmed->stored_last = last > trimmed->stored_last ? last : trimmed->stored_last;
    gaps_drop_first(&trimmed->gaps, count);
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

int trimmed_gap_position(const struct gap *gap, const struct series_spans *spans,
                         struct position *position)
{
    return gap->actor != 0
               ? position_add(position, gap->actor, gap->first_counter, gap->last_counter)
               : add_to_all(position, spans, gap->first_counter, gap->last_counter);
}

int trimmed_position(const struct trimmed *trimmed, const struct series_spans *spans,
                     struct position *position)
{
    int err = add_to_all(position, spans, 1, trimmed->floor_counter + trimmed->is_floor_vague);
    for (size_t i = 0; err == 0 && i < gaps_count(&trimmed->gaps); i++) {
        err = trimmed_gap_position(&gaps_items(&trimmed->gaps)[i], spans, position);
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
    size_t count = gaps_count(&trimmed->gaps);
    size_t head_length = trimmed->stored_last > 0 ? TRIMMED_LONG_HEAD_LENGTH : TRIMMED_HEAD_LENGTH;
    assert(count <= TRIMMED_GAPS_MAX);
    int err = buffer_reserve(out, head_length + count * GAP_LENGTH);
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
    if (trimmed->stored_last > 0) {
        store_be64(at + 48, trimmed->gap_numbers);
        store_be64(at + 56, trimmed->stored_last);
    }
    for (size_t i = 0; i < count; i++) {
        gap_encode(&gaps_items(&trimmed->gaps)[i], at + head_length + i * GAP_LENGTH);
    }
    out->length += head_length + count * GAP_LENGTH;
    return 0;
}

static int decode_gaps(struct bytes data, size_t offset, struct trimmed *trimmed)
{
    uint64_t previous = trimmed->floor;
    buffer_clear(&trimmed->gaps);
    for (; offset < data.length; offset += GAP_LENGTH) {
        struct gap gap;
        if (gap_decode(data.data + offset, &gap) || gap.first - 1 <= previous ||
            gap.last > trimmed->version) {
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
    bool is_long = trimmed_has_stored_gaps(data);
    size_t head_length = is_long ? TRIMMED_LONG_HEAD_LENGTH : TRIMMED_HEAD_LENGTH;
    if (data.length < head_length || (data.length - head_length) % GAP_LENGTH != 0 ||
        (data.length - head_length) / GAP_LENGTH > TRIMMED_GAPS_MAX) {
        return ERR_INVALID;
    }
    trimmed->version = load_be64(data.data);
    trimmed->time_ms = load_be64(data.data + 8);
    trimmed->floor = load_be64(data.data + 16);
    trimmed->floor_counter = load_be64(data.data + 24);
    trimmed->deleted_number = load_be64(data.data + 32);
    trimmed->deleted_time_ms = load_be64(data.data + 40);
    trimmed->is_floor_vague = false;
    trimmed->stored_last = is_long ? load_be64(data.data + 56) : 0;
    if (trimmed->floor > trimmed->version || trimmed->floor_counter > COUNTER_MAX ||
        trimmed->stored_last > trimmed->version) {
        return ERR_INVALID;
    }
    int err = decode_gaps(data, head_length, trimmed);
    trimmed->gap_numbers = is_long ? load_be64(data.data + 48) : count_recent_numbers(trimmed);
    return err;
}
