// A TERM is big-endian: version 1, number of voters 1, leader 2, lease 8, previous series 2, its
// seal 8, then for each voter its actor 2 and its incarnation 8. A byte of flags follows if any is
// set. The last release ignores it, and writes none.

#include "proto/model/numbered/series_event.h"

#include <assert.h>

#include "proto/base/limits.h"

enum { LAYOUT_VERSION = 1, FIXED_LENGTH = 22, VOTER_LENGTH = 10, FLAG_UNUSED = 1 };

const struct voter *voters_find(const struct voters *voters, uint16_t actor)
{
    for (uint32_t i = 0; i < voters->count; i++) {
        if (voters->items[i].actor == actor) {
            return &voters->items[i];
        }
    }
    return NULL;
}

bool voters_put(struct voters *voters, struct voter voter)
{
    assert(voter.actor != 0 && voter.incarnation != 0);
    uint32_t at = 0;
    while (at < voters->count && voters->items[at].actor < voter.actor) {
        at++;
    }
    if (at == voters->count || voters->items[at].actor != voter.actor) {
        if (voters->count == VOTERS_MAX) {
            return false;
        }
        memmove(&voters->items[at + 1], &voters->items[at], (voters->count - at) * sizeof voter);
        voters->count++;
    }
    voters->items[at] = voter;
    return true;
}

bool voters_equal(const struct voters *a, const struct voters *b)
{
    bool is_equal = a->count == b->count;
    for (uint32_t i = 0; is_equal && i < a->count; i++) {
        is_equal = a->items[i].actor == b->items[i].actor &&
                   a->items[i].incarnation == b->items[i].incarnation;
    }
    return is_equal;
}

int term_event_encode(const struct term_event *event, struct buffer *out)
{
    assert(event->voters.count >= 1 && event->voters.count <= VOTERS_MAX);
    uint8_t bytes[FIXED_LENGTH + VOTERS_MAX * VOTER_LENGTH + 1] = {LAYOUT_VERSION,
                                                                   (uint8_t)event->voters.count};
    store_be16(bytes + 2, event->leader);
    store_be64(bytes + 4, event->lease);
    store_be16(bytes + 12, event->previous);
    store_be64(bytes + 14, event->previous_seal);
    size_t length = FIXED_LENGTH;
    for (uint32_t i = 0; i < event->voters.count; i++, length += VOTER_LENGTH) {
        store_be16(bytes + length, event->voters.items[i].actor);
        store_be64(bytes + length + 2, event->voters.items[i].incarnation);
    }
    if (event->is_unused) {
        bytes[length++] = FLAG_UNUSED;
    }
    return buffer_append(out, bytes_of(bytes, length));
}

int term_event_decode(struct bytes data, struct term_event *event_out)
{
    if (data.length < FIXED_LENGTH) {
        return ERR_INVALID;
    }
    if (data.data[0] != LAYOUT_VERSION) {
        return ERR_VERSION;
    }
    size_t count = data.data[1];
    struct term_event event = {
        .leader = load_be16(data.data + 2),
        .lease = load_be64(data.data + 4),
        .previous = load_be16(data.data + 12),
        .previous_seal = load_be64(data.data + 14),
    };
    if (count == 0 || data.length < FIXED_LENGTH + count * VOTER_LENGTH ||
        event.lease > COUNTER_MAX) {
        return ERR_INVALID;
    }
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = data.data + FIXED_LENGTH + i * VOTER_LENGTH;
        struct voter voter = {.actor = load_be16(at), .incarnation = load_be64(at + 2)};
        if (voter.actor == 0 || voter.incarnation == 0 || voters_find(&event.voters, voter.actor) ||
            !voters_put(&event.voters, voter)) {
            return ERR_INVALID;
        }
    }
    size_t flags_at = FIXED_LENGTH + count * VOTER_LENGTH;
    event.is_unused = data.length > flags_at && (data.data[flags_at] & FLAG_UNUSED) != 0;
    *event_out = event;
    return 0;
}
