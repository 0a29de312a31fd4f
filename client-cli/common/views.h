// The values of libweir and those of proto are the same things.
#pragma once

#include "client/weir.h"
#include "proto/text/parked.h"

static inline struct bytes bytes_from(struct weir_bytes bytes)
{
    return bytes_of(bytes.data, bytes.length);
}

static inline struct weir_bytes bytes_to(struct bytes bytes)
{
    return (struct weir_bytes){.data = bytes.data, .length = bytes.length};
}

// Removes the prefix from the text. Returns false if the text does not begin with it.
static inline bool bytes_skip_prefix(struct bytes *text, const char *prefix)
{
    size_t length = strlen(prefix);
    if (text->length < length || memcmp(text->data, prefix, length) != 0) {
        return false;
    }
    *text = bytes_of(text->data + length, text->length - length);
    return true;
}

// Takes the bytes before the separator, and the separator, off the front of *rest.
static inline bool bytes_take_until(struct bytes *rest, char separator, struct bytes *part_out)
{
    const uint8_t *end = rest->length > 0 ? memchr(rest->data, separator, rest->length) : NULL;
    if (!end) {
        return false;
    }
    *part_out = bytes_of(rest->data, (size_t)(end - rest->data));
    *rest = bytes_of(end + 1, rest->length - part_out->length - 1);
    return true;
}

static inline bool texts_contain(const char *const *texts, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(texts[i], text) == 0) {
            return true;
        }
    }
    return false;
}

static inline bool id_is_none(struct weir_id id)
{
    return id.counter == 0 && id.actor == 0;
}

static inline struct event_id id_from(struct weir_id id)
{
    return (struct event_id){.counter = id.counter, .actor = id.actor};
}

static inline struct weir_id id_to(struct event_id id)
{
    return (struct weir_id){.counter = id.counter, .actor = id.actor};
}

static inline struct attribute attribute_from(const struct weir_attribute *attribute)
{
    return (struct attribute){.key = bytes_from(attribute->key),
                              .value = bytes_from(attribute->value),
                              .value_is_text = attribute->is_text};
}

static inline struct weir_attribute attribute_to(const struct attribute *attribute)
{
    return (struct weir_attribute){.key = bytes_to(attribute->key),
                                   .value = bytes_to(attribute->value),
                                   .is_text = attribute->value_is_text};
}

static inline bool attribute_has_key(const struct weir_attribute *attribute, const char *key)
{
    return bytes_equal(bytes_from(attribute->key), bytes_of_text(key));
}

// The attribute by which a subscription selects the children of an event. It points into `key`.
static inline struct weir_attribute attribute_of_parent(struct weir_id parent,
                                                        uint8_t key[EVENT_ID_KEY_LENGTH])
{
    event_id_encode_key(id_from(parent), key);
    return (struct weir_attribute){.key = weir_text(ATTRIBUTE_PARENT),
                                   .value = {.data = key, .length = EVENT_ID_KEY_LENGTH}};
}

// Which event this one was before it was parked, if the attribute says that.
static inline bool event_was(const struct weir_event *event, const struct weir_attribute *attribute,
                             struct weir_id *was_out)
{
    struct attribute from = attribute_from(attribute);
    struct event_id was;
    if (!parked_was(bytes_from(event->name), &from, &was)) {
        return false;
    }
    *was_out = id_to(was);
    return true;
}
