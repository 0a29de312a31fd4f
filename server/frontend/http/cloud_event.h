// CloudEvents 1.0: the values of `ce-` headers (binary mode), and events in the JSON format
// (structured and batch mode). Both give the same attributes.
#pragma once

#include "proto/base/limits.h"
#include "proto/model/events/event.h"

#define CLOUD_EVENT_PREFIX "ce-"

// Appends the decoded value of a header, or the value as it is if it is not validly encoded. `out`
// must have room for the value.
void cloud_event_append_header(struct bytes value, struct buffer *out);

// Zero-initialised is valid. It can be reused for the next event.
struct cloud_event {
    struct buffer text; // holds the data and the attributes
    struct bytes data;
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t attributes_count;
};

void cloud_event_deinit(struct cloud_event *event);

// Reads a value that json_take_value has checked. The event's attributes follow the `common` ones,
// which must outlive it. ERR_INVALID with a reason; ERR_MEMORY.
int cloud_event_read(struct cloud_event *event, struct bytes json, const struct attribute *common,
                     size_t common_count, struct reason *reason) MUST_CHECK;
