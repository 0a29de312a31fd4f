// A gap is encoded as its four numbers and its actor, big-endian. Counters rise with the numbers,
// also from one series to the next.

#include "proto/model/numbered/gaps.h"

#include <assert.h>

#include "proto/base/limits.h"

void gap_encode(const struct gap *gap, uint8_t out[GAP_LENGTH])
{
    store_be64(out, gap->first);
    store_be64(out + 8, gap->last);
    store_be64(out + 16, gap->first_counter);
    store_be64(out + 24, gap->last_counter);
    store_be16(out + 32, gap->actor);
}

int gap_decode(const uint8_t data[GAP_LENGTH], struct gap *gap_out)
{
    const struct gap gap = {load_be64(data), load_be64(data + 8), load_be64(data + 16),
                            load_be64(data + 24), load_be16(data + 32)};
    if (gap.first == 0 || gap.last < gap.first || gap.last == UINT64_MAX ||
        gap.first_counter == 0 || gap.last_counter < gap.first_counter ||
        gap.last_counter > COUNTER_MAX) {
        return ERR_INVALID;
    }
    *gap_out = gap;
    return 0;
}

void gap_join(struct gap *gap, const struct gap *other)
{
    assert(other->first <= gap->last + 1 && gap->first <= other->last + 1);
    gap->first = other->first < gap->first ? other->first : gap->first;
    gap->last = other->last > gap->last ? other->last : gap->last;
    if (other->first_counter < gap->first_counter) {
        gap->first_counter = other->first_counter;
    }
    if (other->last_counter > gap->last_counter) {
        gap->last_counter = other->last_counter;
    }
    gap->actor = gap->actor == other->actor ? gap->actor : 0;
}

size_t gaps_index_from(const struct buffer *gaps, uint64_t number)
{
    size_t low = 0;
    size_t high = gaps_count(gaps);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (gaps_items(gaps)[middle].last < number) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct gap *gaps_find(const struct buffer *gaps, uint64_t number)
{
    size_t at = gaps_index_from(gaps, number);
    return at < gaps_count(gaps) && gaps_items(gaps)[at].first <= number ? &gaps_items(gaps)[at]
                                                                         : NULL;
}

uint64_t gaps_count_kept(const struct buffer *gaps, uint64_t after, uint64_t last)
{
    if (last <= after) {
        return 0;
    }
    const struct gap *items = gaps_items(gaps);
    uint64_t count = last - after;
    for (size_t i = gaps_index_from(gaps, after + 1);
         i < gaps_count(gaps) && items[i].first <= last; i++) {
        uint64_t from = items[i].first > after ? items[i].first - 1 : after;
        count -= (items[i].last < last ? items[i].last : last) - from;
    }
    return count;
}

uint64_t gaps_skip_kept(const struct buffer *gaps, uint64_t after, uint64_t count)
{
    const struct gap *items = gaps_items(gaps);
    uint64_t number = after + count;
    for (size_t i = gaps_index_from(gaps, after + 1);
         i < gaps_count(gaps) && items[i].first <= number; i++) {
        number += items[i].last - (items[i].first > after ? items[i].first - 1 : after);
    }
    return number;
}

void gaps_add(struct buffer *gaps, struct gap gap)
{
    assert(gap.first > 0 && gaps->length + sizeof gap <= gaps->capacity);
    struct gap *items = gaps_items(gaps);
    size_t count = gaps_count(gaps);
    size_t at = gaps_index_from(gaps, gap.first - 1);
    size_t end = at;
    while (end < count && items[end].first <= gap.last + 1) {
        gap_join(&gap, &items[end++]);
    }
    memmove(items + at + 1, items + end, (count - end) * sizeof gap);
    items[at] = gap;
    gaps->length = (at + 1 + count - end) * sizeof gap;
}

void gaps_drop_first(struct buffer *gaps, size_t count)
{
    assert(count <= gaps_count(gaps));
    if (count > 0) {
        gaps->length -= count * sizeof(struct gap);
        memmove(gaps->data, gaps_items(gaps) + count, gaps->length);
    }
}
