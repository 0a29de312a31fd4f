// An event's time to live (TTL) is its attribute "$ttl": a bin of 8 bytes, big-endian, in
// milliseconds from its timestamp. The event is *due* when that time has passed.
#pragma once

#include "proto/model/events/event.h"

#define ATTRIBUTE_TTL "$ttl"
#define TTL_MS_MAX ((uint64_t)36500 * 24 * 3600 * 1000)
#define TTL_RANGE_TEXT "from 1ms to 36500d"

// An unnumbered event is *transient* if it has this attribute, with any value, and a TTL of at most
// a day. No reader is told of its expiry, which may come early on a full disk. The attribute is an
// ordinary one, so that every program that copies events keeps it.
#define ATTRIBUTE_TRANSIENT "mqtt-transient"
#define TRANSIENT_TTL_MS_MAX ((uint64_t)24 * 3600 * 1000)

enum { TTL_LENGTH = 8, TTL_ATTRIBUTE_BYTES = 15 }; // the value, and the encoded attribute

static inline bool ttl_is_valid(uint64_t ttl_ms)
{
    return ttl_ms >= 1 && ttl_ms <= TTL_MS_MAX;
}

static inline bool attribute_is_ttl(const struct attribute *attribute)
{
    return bytes_equal(attribute->key, bytes_of_text(ATTRIBUTE_TTL));
}

// Returns the value of such an attribute, or 0 if it is malformed or out of range.
static inline uint64_t ttl_decode(const struct attribute *attribute)
{
    if (attribute->value_is_text || attribute->value.length != TTL_LENGTH) {
        return 0;
    }
    uint64_t ttl_ms = load_be64(attribute->value.data);
    return ttl_is_valid(ttl_ms) ? ttl_ms : 0;
}

// Returns the attribute. Its value points into `room`.
struct attribute ttl_encode(uint64_t ttl_ms, uint8_t room[TTL_LENGTH]);

// As attributes_append for at most ATTRIBUTES_MAX attributes, and adds the TTL unless it is 0.
int attributes_append_ttl(struct buffer *out, const struct attribute *attributes, size_t count,
                          struct event_id parent, uint64_t ttl_ms) MUST_CHECK;

// Returns the event's TTL, or 0 if it has none.
uint64_t event_ttl_ms(const struct event *event);

bool event_is_transient(const struct event *event);

// Returns the time at which the event is due, or 0 if it has no TTL.
uint64_t event_due_ms(const struct event *event, uint64_t timestamp_ms);

// Returns the TTL with which a copy that is stored at `now_ms` is due together with its original.
// The result is at least 1 and at most `ttl_ms`, or 0 if `ttl_ms` is 0.
uint64_t ttl_left_ms(uint64_t ttl_ms, uint64_t timestamp_ms, uint64_t now_ms);
