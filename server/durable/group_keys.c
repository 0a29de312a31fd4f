// The subscriptions in the order of their Redis keys, so that a command finds the groups of a key
// with a bisection. A group is named GROUP@KEY, and both halves are percent-encoded.

#include <string.h>

#include "server/durable/groups_state.h"

struct key_text {
    uint8_t bytes[SUBSCRIPTION_NAME_BYTES_MAX];
};

static uint8_t hex_value(uint8_t digit)
{
    return (uint8_t)(digit <= '9' ? digit - '0' : digit - 'A' + 10);
}

// The key is empty if the name has no '@'.
static struct bytes decode_key(struct bytes name, struct key_text *text)
{
    assert(name.length <= sizeof text->bytes);
    const uint8_t *at = memchr(name.data, '@', name.length);
    size_t length = 0;
    for (size_t i = at ? (size_t)(at - name.data) + 1 : name.length; i < name.length; i++) {
        uint8_t byte = name.data[i];
        if (byte == '%' && i + 2 < name.length) {
            byte = (uint8_t)(hex_value(name.data[i + 1]) << 4 | hex_value(name.data[i + 2]));
            i += 2;
        }
        text->bytes[length++] = byte;
    }
    return bytes_of(text->bytes, length);
}

// Returns the place of the first subscription after this key and name.
static uint32_t place_after(const struct groups *groups, struct bytes key, struct bytes name)
{
    uint32_t low = 0;
    uint32_t high = groups->durables_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct bytes other = durable_name(groups->by_key[middle]);
        struct key_text text;
        int order = bytes_compare(decode_key(other, &text), key);
        if (order < 0 || (order == 0 && bytes_compare(other, name) <= 0)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void groups_add_by_key(struct groups *groups, struct durable *durable)
{
    assert(groups->durables_count < groups->durables_capacity);
    struct key_text text;
    struct bytes name = durable_name(durable);
    uint32_t place = place_after(groups, decode_key(name, &text), name);
    struct durable **at = groups->by_key + place;
    memmove(at + 1, at, (groups->durables_count - place) * sizeof(struct durable *));
    *at = durable;
}

bool groups_next_by_key(const struct groups *groups, struct bytes first_key, struct bytes last_key,
                        struct bytes name, struct group_row *row_out)
{
    struct key_text text;
    struct bytes key = name.length > 0 ? decode_key(name, &text) : first_key;
    for (uint32_t place = place_after(groups, key, name); place < groups->durables_count; place++) {
        const struct durable *durable = groups->by_key[place];
        if (bytes_compare(decode_key(durable_name(durable), &text), last_key) > 0) {
            return false;
        }
        const struct event_id generation = subscription_fold_generation(durable->fold);
        if (!event_id_is_none(generation)) {
            *row_out = (struct group_row){.name = durable_name(durable), .generation = generation};
            subscription_fold_definition(durable->fold, &row_out->definition);
            return true;
        }
    }
    return false;
}

static bool is_group_of(const struct durable *durable, struct bytes key)
{
    struct subscription_definition definition;
    if (event_id_is_none(subscription_fold_generation(durable->fold))) {
        return false;
    }
    subscription_fold_definition(durable->fold, &definition);
    return definition.is_numbered && definition.entries_count == 1 &&
           bytes_equal(definition.entries[0].text, key);
}

void durable_pin_key(struct durable *durable)
{
    struct key_text text;
    struct bytes key = decode_key(durable_name(durable), &text);
    bool is_group = key.length > 0 && is_group_of(durable, key);
    if (is_group != durable->has_pinned_key) {
        durable->has_pinned_key = is_group;
        store_pin_key(durable->groups->service->node->store, key, is_group);
    }
}
