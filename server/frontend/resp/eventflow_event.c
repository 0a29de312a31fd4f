// Nothing tells whether a client means a string as base64 or as text, so every string is returned
// as it was given. A string that survives decoding and encoding is stored decoded. Any other is
// stored as text, and marked: metadata by the type of its attribute, and data by an attribute.

#include "server/frontend/resp/eventflow_event.h"

#include <assert.h>

#include "proto/text/calendar.h"
#include "proto/text/json_writer.h"
#include "server/frontend/resp/typed_event.h"

#define ATTRIBUTE_METADATA "metadata"
#define ATTRIBUTE_CAUSATION "causation_id"
#define ATTRIBUTE_CORRELATION "correlation_id"
#define ATTRIBUTE_FORM "eventflow-data"

enum { PREFIX_LENGTH = sizeof EVENTFLOW_PREFIX - 1 };

// --- Names -------------------------------------------------------------------------------------

struct bytes eventflow_name(const struct uuid *stream, char out[EVENTFLOW_NAME_LENGTH + 1])
{
    memcpy(out, EVENTFLOW_PREFIX, sizeof EVENTFLOW_PREFIX);
    uuid_format(stream, out + PREFIX_LENGTH);
    return bytes_of(out, EVENTFLOW_NAME_LENGTH);
}

bool eventflow_stream_of(struct bytes name, struct uuid *stream_out)
{
    char text[EVENTFLOW_NAME_LENGTH + 1] = {0};
    if (name.length != EVENTFLOW_NAME_LENGTH) {
        return false;
    }
    memcpy(text, name.data, name.length);
    return uuid_parse(text + PREFIX_LENGTH, stream_out) == 0 &&
           bytes_equal(name, eventflow_name(stream_out, text));
}

// --- Storing -----------------------------------------------------------------------------------

// Sets the attribute's value to the bytes that stand for the string. They may lie in `room`.
static int decode_string(struct bytes string, struct buffer *room, struct attribute *out)
{
    out->value = string;
    out->value_is_text = true;
    int err = base64_decode(BASE64_STANDARD, string, room);
    if (err || room->length == 0) {
        return err == ERR_MEMORY ? err : 0;
    }
    // Only the last group can have spare bits, which decoding ignores.
    uint8_t last[4];
    size_t rest = room->length % 3;
    base64_put(BASE64_STANDARD, bytes_of(room->data + room->length - rest, rest), last);
    if (rest == 0 || memcmp(last, string.data + string.length - sizeof last, sizeof last) == 0) {
        out->value = buffer_bytes(room);
        out->value_is_text = false;
    }
    return 0;
}

static struct attribute text_attribute(const char *key, const char *value)
{
    return (struct attribute){bytes_of_text(key), bytes_of_text(value), true};
}

struct encoding_room {
    struct buffer data;
    struct buffer metadata;
    struct buffer attributes;
};

static int encode_in(struct encoding_room *room, struct buffer *out, struct bytes name,
                     const struct eventflow_draft *draft)
{
    struct attribute data;
    struct attribute metadata = {.key = bytes_of_text(ATTRIBUTE_METADATA)};
    if (decode_string(draft->data, &room->data, &data) ||
        decode_string(draft->metadata, &room->metadata, &metadata)) {
        return ERR_MEMORY;
    }
    struct attribute attributes[5] = {{bytes_of_text(ATTRIBUTE_TYPE), draft->type, true}};
    size_t count = 1;
    if (data.value_is_text) {
        attributes[count++] = text_attribute(ATTRIBUTE_FORM, "text");
    }
    if (metadata.value.length > 0) {
        attributes[count++] = metadata;
    }
    char causation[ULID_TEXT_LENGTH + 1];
    if (!ulid_is_zero(draft->causation)) {
        ulid_format(draft->causation, causation);
        attributes[count++] = text_attribute(ATTRIBUTE_CAUSATION, causation);
    }
    char correlation[ULID_TEXT_LENGTH + 1];
    if (!ulid_is_zero(draft->correlation)) {
        ulid_format(draft->correlation, correlation);
        attributes[count++] = text_attribute(ATTRIBUTE_CORRELATION, correlation);
    }
    int err = attributes_append(&room->attributes, attributes, count, (struct event_id){0});
    return err ? err : event_append(out, name, data.value, buffer_bytes(&room->attributes));
}

int eventflow_event_encode(struct buffer *out, const struct uuid *stream,
                           const struct eventflow_draft *draft)
{
    char name[EVENTFLOW_NAME_LENGTH + 1];
    struct encoding_room room = {0};
    int err = encode_in(&room, out, eventflow_name(stream, name), draft);
    buffer_deinit(&room.data);
    buffer_deinit(&room.metadata);
    buffer_deinit(&room.attributes);
    return err;
}

// --- JSON --------------------------------------------------------------------------------------

static void write_string(struct json_writer *to, struct bytes value, bool is_text)
{
    if (is_text && utf8_is_valid(value)) {
        json_write_string(to, value);
    } else if (to->err == 0) {
        to->err = json_append_base64(to->out, value);
    }
}

// Writes the attribute's ULID, or else the fallback. Returns the ULID that it wrote.
static struct ulid write_reference(struct json_writer *to, const struct event *event,
                                   const char *key, struct ulid fallback)
{
    struct attribute attribute;
    struct ulid ulid;
    if (!event_find_attribute(event, key, &attribute) || !ulid_parse(attribute.value, &ulid)) {
        ulid = fallback;
    }
    char text[ULID_TEXT_LENGTH + 1];
    ulid_format(ulid, text);
    json_write_format(to, ",\"%s\":\"%s\"", key, text);
    return ulid;
}

int eventflow_event_format(struct buffer *out, const struct event *event, struct event_id id,
                           struct event_number number)
{
    assert(event->name.length == EVENTFLOW_NAME_LENGTH && number.number > 0);
    struct json_writer to = {.out = out};
    const struct ulid own = {.time_ms = number.time_ms, .id = id};
    char own_text[ULID_TEXT_LENGTH + 1];
    ulid_format(own, own_text);
    json_write_format(&to, "{\"id\":\"%s\",\"stream\":\"%.*s\",\"version\":%llu", own_text,
                      UUID_TEXT_LENGTH, (const char *)event->name.data + PREFIX_LENGTH,
                      (unsigned long long)number.number - 1);
    json_write_field(&to, ",\"type\":", typed_event_type(event));

    struct attribute found;
    json_write(&to, ",\"data\":");
    write_string(&to, event->data, event_find_attribute(event, ATTRIBUTE_FORM, &found));
    json_write(&to, ",\"metadata\":");
    if (event_find_attribute(event, ATTRIBUTE_METADATA, &found)) {
        write_string(&to, found.value, found.value_is_text);
    } else {
        json_write(&to, "null");
    }
    struct ulid causation = write_reference(&to, event, ATTRIBUTE_CAUSATION, own);
    write_reference(&to, event, ATTRIBUTE_CORRELATION, causation);

    char time[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(number.time_ms, time);
    json_write_format(&to, ",\"added_at\":\"%s\"}", time);
    return to.err;
}
