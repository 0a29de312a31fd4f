// Tracing libraries add the header without the sender's knowledge, so it must never make a produce
// fail. The attribute is added after the body has passed its checks, and only within the strictest
// limits, which are those of timers.

#include "server/frontend/http/traceparent.h"

#include "proto/model/numbered/timer.h"
#include "server/frontend/http/settings.h"

#define TRACEPARENT "traceparent"

// Leaves room below NUMBERED_BYTES_MAX for the bytes that the leader adds to timers.
#define REQUEST_BYTES_MAX (8 * MIB)

enum { VALUE_LENGTH = 55, LATER_VERSION_LENGTH_MAX = 255 };

// Whether the field has only lower-case hex digits, and is not the invalid value of all `invalid`.
static bool is_field(const uint8_t *field, size_t length, char invalid)
{
    bool is_valid = false;
    for (size_t i = 0; i < length; i++) {
        if (!(field[i] >= '0' && field[i] <= '9') && !(field[i] >= 'a' && field[i] <= 'f')) {
            return false;
        }
        is_valid |= field[i] != invalid;
    }
    return is_valid;
}

// VERSION-TRACE-PARENT-FLAGS. Versions after 00 may append fields.
static bool is_traceparent(struct bytes value)
{
    const uint8_t *at = value.data;
    if (value.length < VALUE_LENGTH || value.length > LATER_VERSION_LENGTH_MAX ||
        !ascii_is_printable(at, value.length)) {
        return false;
    }
    if (value.length > VALUE_LENGTH && (memcmp(at, "00", 2) == 0 || at[VALUE_LENGTH] != '-')) {
        return false;
    }
    return is_field(at, 2, 'f') && at[2] == '-' && is_field(at + 3, 32, '0') && at[35] == '-' &&
           is_field(at + 36, 16, '0') && at[52] == '-' && is_field(at + 53, 2, '\0');
}

// Encodes the event's attributes with the header. Leaves `out` empty if the event goes without it.
static int extend_attributes(const struct event *event, struct bytes value, struct buffer *out)
{
    struct attribute attributes[TIMER_ATTRIBUTES_MAX];
    struct bytes rest = event->attributes;
    size_t count = 0;
    buffer_clear(out);
    if ((rest.length > 0 && attributes_begin(&rest, &count) != 0) ||
        count >= TIMER_ATTRIBUTES_MAX) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        if (attributes_next(&rest, &attributes[i]) != 0 ||
            bytes_are(attributes[i].key, TRACEPARENT)) {
            return 0;
        }
    }
    attributes[count++] = (struct attribute){
        .key = bytes_of_text(TRACEPARENT), .value = value, .value_is_text = true};
    // The parent and the time to live are already in the list.
    int err = attributes_append(out, attributes, count, (struct event_id){0});
    struct reason reason;
    if (err == 0 && timer_check(&(struct event){.attributes = buffer_bytes(out)}, &reason) != 0) {
        buffer_clear(out);
    }
    return err;
}

static int copy_events(struct bytes events, struct bytes value, size_t bytes_max,
                       struct buffer *out)
{
    struct buffer attributes = {0};
    int err = 0;
    while (err == 0 && events.length > 0) {
        struct event event;
        event_next_trusted(&events, &event);
        err = extend_attributes(&event, value, &attributes);
        if (err == 0) {
            err = attributes.length == 0
                      ? buffer_append(out, event.encoded)
                      : event_append(out, event.name, event.data, buffer_bytes(&attributes));
        }
        if (err == 0 && out->length + events.length > bytes_max) {
            err = ERR_LIMIT;
        }
    }
    buffer_deinit(&attributes);
    return err;
}

void http_traceparent_add(const struct http *http, const struct http_head *head,
                          struct buffer *events, size_t other_bytes)
{
    if (!http->settings->keeps_traceparent || events->length + other_bytes > REQUEST_BYTES_MAX) {
        return;
    }
    struct bytes value = http_header_find(head, TRACEPARENT);
    if (!is_traceparent(value) || http_header_count(head, TRACEPARENT) > 1) {
        return;
    }
    struct buffer traced = {0};
    if (copy_events(buffer_bytes(events), value, REQUEST_BYTES_MAX - other_bytes, &traced) != 0) {
        buffer_deinit(&traced);
        return;
    }
    buffer_deinit(events);
    *events = traced;
}
