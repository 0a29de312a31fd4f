// The events of EventflowDB: how weir stores them, and their JSON (docs/details.md).
#pragma once

#include "proto/model/cluster/uuid.h"
#include "proto/model/numbered/numbered.h"
#include "server/frontend/resp/ulid.h"

#define EVENTFLOW_PREFIX "/eventflow/"
#define EVENTFLOW_PATTERN EVENTFLOW_PREFIX "*"

enum { EVENTFLOW_NAME_LENGTH = sizeof EVENTFLOW_PREFIX - 1 + UUID_TEXT_LENGTH };

// Writes the namespace of a stream, and returns it.
struct bytes eventflow_name(const struct uuid *stream, char out[EVENTFLOW_NAME_LENGTH + 1]);

// Returns false if the namespace is not the name of a stream.
bool eventflow_stream_of(struct bytes name, struct uuid *stream_out);

// An event as ADD gives it. A zero ULID means that it was not given.
struct eventflow_draft {
    struct bytes type;
    struct bytes data;     // base64, or other UTF-8
    struct bytes metadata; // likewise, or empty
    struct ulid causation;
    struct ulid correlation;
};

// Appends the event for a produce. ERR_MEMORY.
int eventflow_event_encode(struct buffer *out, const struct uuid *stream,
                           const struct eventflow_draft *draft) MUST_CHECK;

// Appends the JSON of a well-formed event of a stream. ERR_MEMORY.
int eventflow_event_format(struct buffer *out, const struct event *event, struct event_id id,
                           struct event_number number) MUST_CHECK;
