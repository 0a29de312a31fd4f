// A parked copy puts four attributes before those of the original, so it may have no room for all
// of them. A retry copy wraps the whole original instead, and so delivers it unchanged.

#include "proto/model/subscriptions/parked_event.h"

#include "proto/base/hash.h"
#include "proto/model/removal/ttl.h"

enum { ADDED_ATTRIBUTES = 4, HASH_DIGITS = 16 };

static bool has_key(const struct attribute *attribute, const char *key)
{
    return bytes_equal(attribute->key, bytes_of_text(key));
}

static bool is_was(const struct attribute *attribute)
{
    return has_key(attribute, PARKED_WAS) && attribute->value.length == EVENT_ID_KEY_LENGTH;
}

int original_event_take_attributes(struct original_event *original, const struct event *event)
{
    struct bytes rest = event->attributes;
    size_t left = 0;
    if (rest.length > 0 && (attributes_begin(&rest, &left) || left > ATTRIBUTES_MAX)) {
        return ERR_INVALID;
    }
    original->attributes_count = 0;
    for (; left > 0; left--) {
        struct attribute attribute;
        if (attributes_next(&rest, &attribute)) {
            return ERR_INVALID;
        }
        if (!attribute_key_is_system(attribute.key) && !has_key(&attribute, ATTRIBUTE_PARENT)) {
            original->attributes[original->attributes_count++] = attribute;
        }
    }
    return 0;
}

int parked_event_decode(const struct event *parked, struct original_event *original_out)
{
    struct attribute *attributes = original_out->attributes;
    if (original_event_take_attributes(original_out, parked) ||
        original_out->attributes_count < ADDED_ATTRIBUTES || !is_was(&attributes[0]) ||
        !has_key(&attributes[1], PARKED_FROM) || attributes[1].value.length == 0) {
        return ERR_INVALID;
    }
    size_t count = original_out->attributes_count - ADDED_ATTRIBUTES;
    original_out->id = event_id_decode_key(attributes[0].value.data);
    original_out->name = attributes[1].value;
    original_out->data = parked->data;
    original_out->parent = event_parent(parked);
    memmove(attributes, attributes + ADDED_ATTRIBUTES, count * sizeof *attributes);
    original_out->attributes_count = count;
    original_out->may_lack_attributes =
        count > 0 && has_key(&attributes[count - 1], PARKED_LEFT_OUT);
    return 0;
}

int retry_copy_encode(const struct original_event *original, uint64_t ttl_ms, struct buffer *data,
                      struct buffer *attributes)
{
    assert(data->length == 0 && attributes->length == 0);
    bool has_attributes =
        original->attributes_count > 0 || ttl_ms != 0 || !event_id_is_none(original->parent);
    if ((has_attributes &&
         attributes_append_ttl(attributes, original->attributes, original->attributes_count,
                               original->parent, ttl_ms)) ||
        event_append(data, original->name, original->data, buffer_bytes(attributes))) {
        return ERR_MEMORY;
    }
    if (data->length > EVENT_DATA_BYTES_CEILING) {
        return ERR_LIMIT;
    }
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(original->id, key);
    const struct attribute own[] = {
        {.key = bytes_of_text(PARKED_WAS), .value = bytes_of(key, sizeof key)},
        {.key = bytes_of_text(PARKED_FROM), .value = original->name, .value_is_text = true},
    };
    buffer_clear(attributes);
    return attributes_append_ttl(attributes, own, sizeof own / sizeof *own, (struct event_id){0},
                                 ttl_ms);
}

int retry_copy_decode(const struct event *copy, struct event *original_out, struct event_id *id_out)
{
    struct bytes data = copy->data;
    struct bytes rest = copy->attributes;
    struct attribute was;
    struct event original;
    struct reason ignored;
    size_t count = 0;
    if (!namespace_is_retry(copy->name) || rest.length == 0 || attributes_begin(&rest, &count) ||
        count == 0 || attributes_next(&rest, &was) || !is_was(&was) ||
        event_next(&data, &original) || data.length > 0 ||
        event_validate(&original, EVENT_DATA_BYTES_CEILING, true, &ignored)) {
        return ERR_INVALID;
    }
    *original_out = original;
    *id_out = event_id_decode_key(was.value.data);
    return 0;
}

struct filter_entry copies_namespace(const char *prefix, struct bytes name,
                                     struct copies_namespace *room)
{
    size_t length = strlen(prefix);
    assert(length + name.length <= sizeof room->bytes);
    memcpy(room->bytes, prefix, length);
    memcpy(room->bytes + length, name.data, name.length);
    return (struct filter_entry){.text = bytes_of(room->bytes, length + name.length),
                                 .is_exact = true};
}

struct bytes replay_name(struct bytes name, struct replay_name *room)
{
    const size_t fitting = sizeof room->text - sizeof REPLAY_SUFFIX;
    size_t length = name.length;
    if (name.length > fitting) {
        length = fitting - 1 - HASH_DIGITS;
        while (length > 0 && (name.data[length] & 0xc0) == 0x80) { // inside a character
            length--;
        }
    }
    memcpy(room->text, name.data, length);
    if (name.length > fitting) {
        uint64_t hash = hash64(name);
        room->text[length++] = '~';
        for (int i = HASH_DIGITS - 1; i >= 0; i--) {
            room->text[length++] = "0123456789abcdef"[hash >> (4 * i) & 0xf];
        }
    }
    memcpy(room->text + length, REPLAY_SUFFIX, sizeof REPLAY_SUFFIX);
    return bytes_of_text(room->text);
}

bool subscription_takes_retries(struct bytes name, const struct subscription_definition *definition,
                                const struct filter *names)
{
    struct copies_namespace room;
    return !definition->is_numbered &&
           !filter_matches(names, copies_namespace(RETRY_NAMESPACE, name, &room).text);
}

const struct attribute *original_event_find(const struct original_event *original, const char *key)
{
    for (size_t i = 0; i < original->attributes_count; i++) {
        if (has_key(&original->attributes[i], key)) {
            return &original->attributes[i];
        }
    }
    return NULL;
}

void original_event_mark(struct original_event *original, const char *key, bool has_ttl,
                         char id[EVENT_ID_TEXT_LENGTH + 1])
{
    if (original_event_find(original, key)) {
        return;
    }
    size_t bytes = 0;
    for (size_t i = 0; i < original->attributes_count; i++) {
        bytes += original->attributes[i].key.length + original->attributes[i].value.length;
    }
    if (replay_mark_fits(original->attributes_count + !event_id_is_none(original->parent) + has_ttl,
                         bytes)) {
        event_id_format(original->id, id);
        original->attributes[original->attributes_count++] = (struct attribute){
            .key = bytes_of_text(key), .value = bytes_of_text(id), .value_is_text = true};
    }
}
