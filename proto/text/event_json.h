// An event as one JSON object, as `weir consume --output json` prints it and `weir produce --json`
// takes it: namespace, data or data_base64, parent, attributes, ttl_ms. id, timestamp and number
// are those of the event that it was made of, if there was one. Data and values of attributes that
// are not strings are read as their compact JSON.
#pragma once

#include "proto/base/limits.h"
#include "proto/model/events/event.h"

struct event_json_values;

// What was read; owned, and reused from line to line. Zero-initialised is valid.
struct event_json {
    struct buffer text; // what the views point into
    struct bytes name;  // a NUL follows it; data is NULL: not said
    struct bytes data;
    struct event_id parent;
    struct event_id id;                 // zeros: not said
    struct bytes timestamp;             // as it was written; empty: not said
    bool has_id;                        // also if it cannot be read
    bool has_timestamp;                 // also if it is not a string
    uint64_t number;                    // 0: not said
    uint64_t ttl_ms;                    // 0: not said
    const struct attribute *attributes; // `own`, or the defaults
    size_t attributes_count;
    bool has_escaped_keys; // internal: the keys of this line were rewritten for the parser
    const struct event_json_values *values; // internal: taken out of this line for the parser
    struct attribute own[ATTRIBUTES_MAX];
};

void event_json_deinit(struct event_json *event);

// Positive outcome of event_json_read: the line is blank, or a mark between events: an object with
// `mark`, and besides only `at`, `cluster`, `cursor`, `type` and `detail`.
enum { EVENT_JSON_NONE = 1 };

// Reads a line. Keys may be in any case. What it does not say is taken from the defaults: parent
// (none: {0}) and attributes, which must stay. Whether a node would take it is not looked at.
// ERR_INVALID, ERR_MEMORY; the reason is plain text. The line may be from anybody: reading it takes
// at most four times its length of memory (six with NUL in a key), and 2 MiB.
int event_json_read(struct event_json *event, struct bytes line, struct event_id parent_default,
                    const struct attribute *attributes_default, size_t attributes_count,
                    struct reason *reason) MUST_CHECK;
