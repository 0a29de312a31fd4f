#include "proto/model/removal/removal_details.h"

#include <assert.h>

enum { DETAILS_VERSION = 1, ACTOR_AT = 1, FIRST_AT = 3, LAST_AT = 11, NAME_LENGTH_AT = 19 };

int details_begin(struct buffer *out, uint8_t flags)
{
    assert(out->length == 0);
    const uint8_t head[DETAILS_HEAD_LENGTH] = {DETAILS_VERSION, flags};
    return buffer_append(out, bytes_of(head, sizeof head));
}

struct bytes details_incomplete(void)
{
    static const uint8_t HEAD[DETAILS_HEAD_LENGTH] = {DETAILS_VERSION, 0};
    return bytes_of(HEAD, sizeof HEAD);
}

int details_add(struct buffer *out, const struct detail *detail)
{
    assert(out->length >= DETAILS_HEAD_LENGTH && detail->name.length <= NAMESPACE_BYTES_MAX);
    assert(detail->range.first >= 1 && detail->range.first <= detail->range.last);
    uint8_t head[DETAIL_HEAD_LENGTH] = {(uint8_t)detail->kind};
    store_be16(head + ACTOR_AT, detail->range.actor);
    store_be64(head + FIRST_AT, detail->range.first);
    store_be64(head + LAST_AT, detail->range.last);
    store_be16(head + NAME_LENGTH_AT, (uint16_t)detail->name.length);
    if (buffer_reserve(out, sizeof head + detail->name.length) ||
        buffer_append(out, bytes_of(head, sizeof head))) {
        return ERR_MEMORY;
    }
    return buffer_append(out, detail->name);
}

int details_add_vector(struct buffer *out, enum detail_kind kind,
                       const struct version_vector *vector)
{
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct version_entry *entry = &vector->entries[i];
        const struct detail detail = {.kind = kind, .range = {entry->actor, 1, entry->counter}};
        if (details_add(out, &detail)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

bool details_widen(struct buffer *details, size_t offset, const struct detail *detail)
{
    assert(offset >= DETAILS_HEAD_LENGTH && offset < details->length);
    uint8_t *at = details->data + offset;
    struct bytes rest = bytes_of(at, details->length - offset);
    struct detail found;
    if (!details_next(&rest, &found) || found.range.actor != detail->range.actor ||
        !bytes_equal(found.name, detail->name)) {
        return false;
    }
    if (detail->range.first < found.range.first) {
        store_be64(at + FIRST_AT, detail->range.first);
    }
    if (detail->range.last > found.range.last) {
        store_be64(at + LAST_AT, detail->range.last);
    }
    return true;
}

static bool detail_is_valid(const struct detail *detail, bool is_named)
{
    const struct done_range *range = &detail->range;
    if (range->actor == 0 || range->first == 0 || range->first > range->last ||
        range->last > COUNTER_MAX) {
        return false;
    }
    if (is_named) {
        return detail->kind == DETAIL_TAKEN && detail->name.length > 0 &&
               detail->name.length <= NAMESPACE_BYTES_MAX;
    }
    return detail->kind >= DETAIL_TAKEN && detail->kind <= DETAIL_FINISHED_BY &&
           detail->name.length == 0;
}

bool details_are_valid(struct bytes details)
{
    if (details.length < DETAILS_HEAD_LENGTH || details.data[0] != DETAILS_VERSION ||
        (details.data[1] & ~(DETAILS_COMPLETE | DETAILS_NAMED))) {
        return false;
    }
    bool is_named = details_have_flag(details, DETAILS_NAMED);
    struct bytes entries = details_entries(details);
    struct detail detail;
    while (details_next(&entries, &detail)) {
        if (!detail_is_valid(&detail, is_named)) {
            return false;
        }
    }
    return entries.length == 0 && (!is_named || details_have_flag(details, DETAILS_COMPLETE));
}

bool details_have_sources(struct bytes details)
{
    struct bytes entries = details_entries(details);
    struct detail detail;
    while (details_next(&entries, &detail)) {
        if (detail.kind == DETAIL_SOURCE) {
            return true;
        }
    }
    return false;
}

bool details_are_finished_by(struct bytes details, struct event_id generation)
{
    struct bytes entries = details_entries(details);
    struct detail detail;
    while (!event_id_is_none(generation) && details_next(&entries, &detail)) {
        if (detail.kind == DETAIL_FINISHED_BY && detail.range.actor == generation.actor &&
            detail.range.last == generation.counter) {
            return true;
        }
    }
    return false;
}

struct bytes details_entries(struct bytes details)
{
    return details.length == 0
               ? details
               : bytes_of(details.data + DETAILS_HEAD_LENGTH, details.length - DETAILS_HEAD_LENGTH);
}

bool details_next(struct bytes *entries, struct detail *detail_out)
{
    if (entries->length < DETAIL_HEAD_LENGTH) {
        return false;
    }
    const uint8_t *at = entries->data;
    size_t name_length = load_be16(at + NAME_LENGTH_AT);
    size_t length = DETAIL_HEAD_LENGTH + name_length;
    if (entries->length < length) {
        return false;
    }
    *detail_out = (struct detail){
        .kind = at[0],
        .range = {load_be16(at + ACTOR_AT), load_be64(at + FIRST_AT), load_be64(at + LAST_AT)},
        .name = bytes_of(at + DETAIL_HEAD_LENGTH, name_length),
    };
    *entries = bytes_of(at + length, entries->length - length);
    return true;
}
