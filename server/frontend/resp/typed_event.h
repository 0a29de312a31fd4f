// MeiliES and EventflowDB give every event a type, which weir keeps in an attribute.
#pragma once

#include "proto/model/events/event.h"

#define ATTRIBUTE_TYPE "type"

// Finds the first attribute with this key in a well-formed event.
static inline bool event_find_attribute(const struct event *event, const char *key,
                                        struct attribute *attribute_out)
{
    struct bytes rest = event->attributes;
    size_t count = 0;
    if (rest.length == 0 || attributes_begin(&rest, &count)) {
        return false;
    }
    for (size_t i = 0; i < count && attributes_next(&rest, attribute_out) == 0; i++) {
        if (bytes_equal(attribute_out->key, bytes_of_text(key))) {
            return true;
        }
    }
    return false;
}

// Returns UTF-8 that is never empty. Events of other producers may lack a type, and get "event".
static inline struct bytes typed_event_type(const struct event *event)
{
    struct attribute type;
    bool has_type = event_find_attribute(event, ATTRIBUTE_TYPE, &type) && type.value_is_text &&
                    type.value.length > 0;
    return has_type ? type.value : bytes_of_text("event");
}
