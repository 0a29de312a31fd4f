// Ids, names, attributes, events.
#pragma once

#include "outcomes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// A view, valid as long as the bytes it points to. data may be NULL if length is 0.
struct weir_bytes {
    const void *data;
    size_t length;
};

// A view of a C string, without its terminating NUL.
WEIR_API struct weir_bytes weir_text(const char *text);

// Whether the bytes are UTF-8.
WEIR_API bool weir_is_text(struct weir_bytes bytes);

// The id of an event: unique for ever, and the same on every node. Zeros: no event.
struct weir_id {
    uint64_t counter; // 1 to 2^63-1
    uint16_t actor;   // 1 to 65535: the node that accepted it
};

// Compares in canonical order, which is the same on every node: <0, 0 or >0.
WEIR_API int weir_id_compare(struct weir_id a, struct weir_id b);

// Writes 25 digits and a NUL. Ids in this form sort like their events.
enum { WEIR_ID_TEXT_SIZE = 26 };
WEIR_API void weir_id_format(struct weir_id id, char out[WEIR_ID_TEXT_SIZE]);

// Reads 25 digits, "counter.actor" or "counter-actor". WEIR_ERR_INVALID with a reason (may be
// NULL).
WEIR_API int weir_id_parse(const char *text, struct weir_id *id_out,
                           struct weir_reason *reason) WEIR_MUST_CHECK;

// Checks that a text is a valid namespace, pattern or cursor. WEIR_ERR_INVALID or WEIR_ERR_LIMIT
// with a reason (may be NULL); WEIR_ERR_MEMORY.
WEIR_API int weir_name_check(const char *name, struct weir_reason *reason) WEIR_MUST_CHECK;
WEIR_API int weir_pattern_check(const char *pattern, struct weir_reason *reason) WEIR_MUST_CHECK;
WEIR_API int weir_cursor_check(const char *cursor, struct weir_reason *reason) WEIR_MUST_CHECK;

// Attributes are small key-value pairs stored beside the data, in order. Keys may repeat.
struct weir_attribute {
    struct weir_bytes key;   // 1 to 255 bytes of UTF-8; "p" and keys that begin with '$' are
                             // reserved
    struct weir_bytes value; // any bytes, or text
    bool is_text;
};

// A received event. Its views are valid as long as the notice it came in.
struct weir_event {
    struct weir_id id;
    struct weir_id parent;        // the event that caused it; zeros: none
    uint64_t timestamp_ms;        // UTC, by the clock of the node that accepted it
    struct weir_bytes name;       // its namespace
    struct weir_bytes data;       // without a terminating NUL
    struct weir_bytes attributes; // opaque, see below; include the parent, with key "p"
    uint32_t attempt;             // for attachments: 1 at the first delivery; otherwise 0
    uint64_t number;              // in its namespace, from 1; 0: it is a plain event
};

// Takes the next attribute. Set *position to 0 before the first call, and leave it alone after
// that. Skips the system's attributes. WEIR_NOTHING: no more; WEIR_ERR_CORRUPT.
WEIR_API int weir_event_attribute(const struct weir_event *event, size_t *position,
                                  struct weir_attribute *attribute_out) WEIR_MUST_CHECK;

// Finds the first attribute with this key. WEIR_NOTHING if there isn't one; WEIR_ERR_CORRUPT.
WEIR_API int weir_event_find(const struct weir_event *event, const char *key,
                             struct weir_attribute *attribute_out) WEIR_MUST_CHECK;

// Returns the event's time to live in milliseconds from its timestamp, or 0 if it has none.
WEIR_API uint64_t weir_event_ttl(const struct weir_event *event);

#ifdef __cplusplus
}
#endif
