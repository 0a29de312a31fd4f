// Every produced or replicated event with attributes is asked for its TTL. Most have no '$' among
// their attributes, so one memchr answers for them.

#include "proto/model/removal/ttl.h"

#include "proto/model/numbered/numbered.h"

struct attribute ttl_encode(uint64_t ttl_ms, uint8_t room[TTL_LENGTH])
{
    store_be64(room, ttl_ms);
    return (struct attribute){.key = bytes_of_text(ATTRIBUTE_TTL),
                              .value = bytes_of(room, TTL_LENGTH)};
}

int attributes_append_ttl(struct buffer *out, const struct attribute *attributes, size_t count,
                          struct event_id parent, uint64_t ttl_ms)
{
    assert(count <= ATTRIBUTES_MAX);
    if (ttl_ms == 0) {
        return attributes_append(out, attributes, count, parent);
    }
    struct attribute all[ATTRIBUTES_MAX + 1];
    uint8_t room[TTL_LENGTH];
    for (size_t i = 0; i < count; i++) {
        all[i] = attributes[i];
    }
    all[count] = ttl_encode(ttl_ms, room);
    return attributes_append(out, all, count + 1, parent);
}

uint64_t event_ttl_ms(const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t count;
    if (rest.length == 0 || !memchr(rest.data, '$', rest.length) ||
        attributes_begin(&rest, &count)) {
        return 0;
    }
    for (size_t i = 0; i < count && attributes_next(&rest, &attribute) == 0; i++) {
        if (attribute_is_ttl(&attribute)) {
            return ttl_decode(&attribute);
        }
    }
    return 0;
}

bool event_is_transient(const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    struct event_number number;
    size_t count;
    uint64_t ttl_ms = 0;
    bool is_marked = false;
    if (rest.length == 0 || attributes_begin(&rest, &count)) {
        return false;
    }
    for (size_t i = 0; i < count && attributes_next(&rest, &attribute) == 0; i++) {
        ttl_ms = attribute_is_ttl(&attribute) ? ttl_decode(&attribute) : ttl_ms;
        is_marked |= bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_TRANSIENT));
    }
    return is_marked && ttl_ms != 0 && ttl_ms <= TRANSIENT_TTL_MS_MAX &&
           !event_number_of(event, &number);
}

uint64_t event_due_ms(const struct event *event, uint64_t timestamp_ms)
{
    uint64_t ttl_ms = event_ttl_ms(event);
    if (ttl_ms == 0) {
        return 0;
    }
    return ttl_ms > UINT64_MAX - timestamp_ms ? UINT64_MAX : timestamp_ms + ttl_ms;
}

uint64_t ttl_left_ms(uint64_t ttl_ms, uint64_t timestamp_ms, uint64_t now_ms)
{
    if (ttl_ms == 0 || now_ms <= timestamp_ms) {
        return ttl_ms;
    }
    uint64_t age_ms = now_ms - timestamp_ms;
    return age_ms < ttl_ms ? ttl_ms - age_ms : 1;
}
