// The alternatives come last, as a node decodes them.

#include "client/matches.h"

#include <assert.h>

static const struct weir_attribute *attribute_at(struct wanted_attributes wanted, size_t index)
{
    return index < wanted.all_count ? &wanted.all[index] : &wanted.any[index - wanted.all_count];
}

int matches_check_count(struct wanted_attributes wanted, struct reason *reason)
{
    if (wanted.all_count > ATTRIBUTE_MATCHES_MAX ||
        wanted.any_count > ATTRIBUTE_MATCHES_MAX - wanted.all_count) {
        return reason_set(reason, ERR_LIMIT, "more than %d attributes", ATTRIBUTE_MATCHES_MAX);
    }
    return 0;
}

size_t matches_length(struct wanted_attributes wanted)
{
    size_t length = 0;
    for (size_t i = 0; i < wanted.all_count + wanted.any_count; i++) {
        length += attribute_at(wanted, i)->key.length + attribute_at(wanted, i)->value.length;
    }
    return length;
}

static struct bytes keep_text(struct buffer *texts, struct weir_bytes text)
{
    size_t at = texts->length;
    assert(text.length <= texts->capacity - at);
    int err = buffer_append(texts, bytes_of(text.data, text.length));
    assert(err == 0);
    return bytes_of(texts->data + at, text.length);
}

uint32_t matches_keep(struct wanted_attributes wanted, struct buffer *texts,
                      struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX])
{
    uint32_t count = (uint32_t)(wanted.all_count + wanted.any_count);
    for (uint32_t i = 0; i < count; i++) {
        matches_out[i].name = keep_text(texts, attribute_at(wanted, i)->key);
        matches_out[i].value = keep_text(texts, attribute_at(wanted, i)->value);
        matches_out[i].is_any = i >= wanted.all_count;
    }
    return count;
}
