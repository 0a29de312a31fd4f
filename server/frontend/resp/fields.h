// The fields of a stream entry as the data of an event: a JSON object with the fields in their
// order, in which names may repeat. A value is a string, or {"base64":"..."} if it is binary.
#pragma once

#include "proto/model/events/event.h"
#include "server/frontend/resp/reply.h"

#define FIELDS_CONTENT_TYPE "application/vnd.weir.fields+json"

// Whether all names are UTF-8. `words` are names and values in turn.
bool fields_have_valid_names(const struct bytes *words, size_t words_count);

// Appends the event for an entry with valid names to `out`. The value of a lone field `data`
// becomes the event's data as it is. `scratch` is overwritten. ERR_MEMORY leaves `out` as it was.
int fields_append_event(struct buffer *out, struct bytes key, const struct bytes *words,
                        size_t words_count, struct buffer *scratch) MUST_CHECK;

// Whether the event's content type says that its data holds fields.
bool fields_are_in(const struct event *event);

// Writes the flat array of names and values. Returns false, and leaves the reply as it was, if the
// data is not such an object or has no field.
bool fields_write(struct resp_reply *reply, struct bytes json);
