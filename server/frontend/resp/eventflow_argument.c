// Errors that EventflowDB has too keep its text, without a prefix, because its clients compare it.

#include "server/frontend/resp/eventflow_argument.h"

#include <assert.h>
#include <jansson.h>

#include "proto/model/numbered/numbered.h"
#include "proto/text/json_members.h"
#include "server/frontend/resp/argument.h"

// Returns the value, or NULL if it is missing or null.
static json_t *find_member(json_t *object, const char *key)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        if (resp_argument_is(bytes_of_text(name), key) && !json_is_null(value)) {
            return value;
        }
    }
    return NULL;
}

static int read_number(json_t *object, const char *key, uint64_t *number_out, struct reason *reason)
{
    json_t *value = find_member(object, key);
    uint64_t number = (uint64_t)json_integer_value(value);
    if (value && (!json_is_integer(value) || number >= SEQUENCE_MAX)) {
        return reason_set(reason, ERR_INVALID, "ERR \"%s\" must be a whole number from 0 to 2^53-2",
                          key);
    }
    *number_out = number;
    return 0;
}

// The text lives as long as the object, and a NUL follows it.
static int read_text(json_t *object, const char *key, struct bytes *text_out, struct reason *reason)
{
    json_t *value = find_member(object, key);
    *text_out = json_is_string(value)
                    ? bytes_of(json_string_value(value), json_string_length(value))
                    : bytes_of_text("");
    if (value && !json_is_string(value)) {
        return reason_set(reason, ERR_INVALID, "ERR \"%s\" must be a string", key);
    }
    return 0;
}

static int read_ulid(json_t *object, const char *key, struct ulid *ulid_out, struct reason *reason)
{
    struct bytes text;
    if (read_text(object, key, &text, reason) || (text.length > 0 && !ulid_parse(text, ulid_out))) {
        return reason_set(reason, ERR_INVALID,
                          "ERR \"%s\" must be a ULID, such as 01F6EWSCBM0000000000000000", key);
    }
    return 0;
}

static int read_stream(json_t *object, struct eventflow_argument *argument, struct reason *reason)
{
    struct bytes text;
    if (read_text(object, "stream", &text, reason) || text.length != UUID_TEXT_LENGTH ||
        uuid_parse((const char *)text.data, &argument->stream)) {
        return reason_set(reason, ERR_INVALID,
                          "ERR \"stream\" must be a UUID, such as "
                          "8f14e45f-ceea-467f-a0e6-1b3c5d7e9f02");
    }
    return read_number(object, "version", &argument->version, reason);
}

// Up to version 0.6, EventflowDB has the offset under the key "stream", and includes its event.
static int read_offset(json_t *object, struct eventflow_argument *argument, struct reason *reason)
{
    argument->is_offset_included = !find_member(object, "offset");
    return read_ulid(object, argument->is_offset_included ? "stream" : "offset", &argument->offset,
                     reason);
}

static int read_event(json_t *object, struct eventflow_draft *draft, struct reason *reason)
{
    if (!json_is_object(object)) {
        return reason_set(reason, ERR_INVALID, "ERR each of the \"events\" must be an object");
    }
    if (read_text(object, "type", &draft->type, reason) ||
        read_text(object, "data", &draft->data, reason) ||
        read_text(object, "metadata", &draft->metadata, reason) ||
        read_ulid(object, "causation_id", &draft->causation, reason) ||
        read_ulid(object, "correlation_id", &draft->correlation, reason)) {
        return ERR_INVALID;
    }
    if (draft->type.length == 0) {
        return reason_set(reason, ERR_INVALID, "Event type cannot be empty");
    }
    if (draft->data.length == 0) {
        return reason_set(reason, ERR_INVALID, "Event data cannot be empty");
    }
    return 0;
}

static int read_events(json_t *object, struct eventflow_argument *argument, struct reason *reason)
{
    json_t *events = find_member(object, "events");
    if (uuid_is_zero(&argument->stream)) {
        return reason_set(reason, ERR_INVALID, "Stream cannot be all zeroes");
    }
    if (events && !json_is_array(events)) {
        return reason_set(reason, ERR_INVALID, "ERR \"events\" must be an array");
    }
    if (json_array_size(events) == 0) {
        return reason_set(reason, ERR_INVALID, "List of events is empty");
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        struct eventflow_draft draft = {0};
        if (read_event(json_array_get(events, i), &draft, reason)) {
            return ERR_INVALID;
        }
        if (eventflow_event_encode(&argument->events, &argument->stream, &draft)) {
            return ERR_MEMORY;
        }
        argument->events_count++;
    }
    return 0;
}

static int read_object(json_t *object, unsigned keys, struct eventflow_argument *argument,
                       struct reason *reason)
{
    if ((keys & EVENTFLOW_STREAM) && read_stream(object, argument, reason)) {
        return ERR_INVALID;
    }
    if ((keys & EVENTFLOW_OFFSET) && read_offset(object, argument, reason)) {
        return ERR_INVALID;
    }
    if ((keys & EVENTFLOW_LIMIT) && (read_number(object, "skip", &argument->skip, reason) ||
                                     read_number(object, "limit", &argument->limit, reason))) {
        return ERR_INVALID;
    }
    return keys & EVENTFLOW_EVENTS ? read_events(object, argument, reason) : 0;
}

int eventflow_argument_read(struct eventflow_argument *argument, struct bytes text, unsigned keys,
                            struct reason *reason)
{
    assert(!(keys & EVENTFLOW_EVENTS) || (keys & EVENTFLOW_STREAM));
    if (json_has_more_values(text, EVENTFLOW_VALUES_MAX)) {
        return reason_set(reason, ERR_INVALID,
                          "ERR the argument has more than %d JSON values: add fewer events at once",
                          EVENTFLOW_VALUES_MAX);
    }
    json_error_t error;
    json_t *object = json_loadb(text.length > 0 ? (const char *)text.data : "", text.length,
                                JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    if (!object && json_error_code(&error) == json_error_out_of_memory) {
        return ERR_MEMORY;
    }
    int result = json_is_object(object)
                     ? read_object(object, keys, argument, reason)
                     : reason_set(reason, ERR_INVALID, "ERR the argument is not a JSON object%s%s",
                                  object ? "" : ": ", object ? "" : error.text);
    json_decref(object);
    return result;
}

void eventflow_argument_deinit(struct eventflow_argument *argument)
{
    buffer_deinit(&argument->events);
}
