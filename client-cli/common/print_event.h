// Events as they are printed: for people, as JSON, or their data alone.
#pragma once

#include "client-cli/common/output.h"
#include "client/weir.h"

enum format {
    FORMAT_HUMAN,
    FORMAT_JSON,
    FORMAT_RAW,           // the data and a newline
    FORMAT_DATA,          // the data, byte for byte
    FORMAT_JSON_EMBEDDED, // JSON in which data that is JSON is a value, not a string
};

static inline bool format_is_json(enum format format)
{
    return format == FORMAT_JSON || format == FORMAT_JSON_EMBEDDED;
}

// Appends the event to the output. ERR_MEMORY; ERR_CORRUPT when its attributes cannot be read.
int print_event(struct output *output, enum format format,
                const struct weir_event *event) MUST_CHECK;

// The same for a timer, for people or as JSON.
int print_timer(struct output *output, enum format format,
                const struct weir_timer *timer) MUST_CHECK;
