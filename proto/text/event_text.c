// Keys come in a fixed order. What is printed is read back by event_json_read.

#include "proto/text/event_text.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/job_reply.h"
#include "proto/text/json.h"
#include "proto/text/key_places.h"
#include "proto/text/parked.h"

// The least that moves on: a character of UTF-8 has up to four bytes, a group of base64 three.
enum { PIECE_BYTES_MIN = 4, BASE64_GROUP = 3 };

enum {
    COUNTER_DIGITS = 20,  // of the text of an id, before those of the actor
    HEAD_BYTES_MAX = 288, // what is before the attributes, but for the name
};

// Most text is ASCII, and that is seen eight bytes at a time; the last eight may overlap.
static inline bool is_text(struct bytes text)
{
    if (text.length < 8) {
        return utf8_is_valid(text);
    }
    uint64_t seen = ascii_load(text.data + text.length - 8);
    for (size_t i = 0; i < text.length - 8 && (seen & ASCII_WORD(0x80)) == 0; i += 8) {
        seen |= ascii_load(text.data + i);
    }
    return (seen & ASCII_WORD(0x80)) == 0 || utf8_is_valid(text);
}

static int append_id(struct buffer *out, struct event_id id)
{
    char text[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id, text);
    return json_append_string(out, bytes_of(text, EVENT_ID_TEXT_LENGTH));
}

// --- Attributes --------------------------------------------------------------------------------

static int append_value(struct buffer *out, struct bytes name, const struct attribute *attribute)
{
    struct event_id was;
    if (parked_was(name, attribute, &was)) {
        return append_id(out, was);
    }
    if (is_text(attribute->value)) {
        return json_append_string(out, attribute->value);
    }
    int err = json_append(out, "{\"base64\":");
    err = err != 0 ? err : json_append_base64(out, attribute->value);
    return err != 0 ? err : json_append(out, "}");
}

// One key with all its values, at the place of the first: a JSON object has each key once. `next`
// has the place of each attribute's next value, or 0.
static int append_key(struct buffer *out, struct bytes name, const struct attribute *attributes,
                      const uint8_t *next, size_t i)
{
    bool is_list = next[i] != 0;
    int err = json_append_string(out, attributes[i].key);
    err = err != 0 ? err : is_list ? json_append(out, ":[") : json_append(out, ":");
    err = err != 0 ? err : append_value(out, name, &attributes[i]);
    for (i = next[i]; err == 0 && i != 0; i = next[i]) {
        err = json_append(out, ",");
        err = err != 0 ? err : append_value(out, name, &attributes[i]);
    }
    return err == 0 && is_list ? json_append(out, "]") : err;
}

// Takes all but the parent, which has a key of its own, and those of the system.
static int take_attributes(struct bytes encoded, struct attribute attributes[ATTRIBUTES_MAX],
                           size_t *count_out)
{
    size_t left;
    size_t count = 0;
    if (attributes_begin(&encoded, &left) != 0) {
        return ERR_CORRUPT;
    }
    for (; left > 0; left--) {
        struct attribute attribute;
        if (attributes_next(&encoded, &attribute) != 0 || !is_text(attribute.key)) {
            return ERR_CORRUPT;
        }
        if (attribute_key_is_system(attribute.key) ||
            bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_PARENT))) {
            continue;
        }
        if (count == ATTRIBUTES_MAX) {
            return ERR_CORRUPT;
        }
        attributes[count++] = attribute;
    }
    *count_out = count;
    return 0;
}

static int append_attributes(struct buffer *out, const struct event *event)
{
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t count;
    int err = take_attributes(event->attributes, attributes, &count);
    if (err != 0 || count == 0) {
        return err != 0 ? err : json_append(out, "null");
    }
    struct key_places places = {0};
    uint8_t next[ATTRIBUTES_MAX] = {0};
    bool is_repeat[ATTRIBUTES_MAX] = {0};
    for (size_t i = 0; count > 1 && i < count; i++) {
        size_t previous = key_places_add(&places, attributes, i);
        is_repeat[i] = previous != i;
        next[previous] = is_repeat[i] ? (uint8_t)i : 0;
    }
    err = json_append(out, "{");
    for (size_t i = 0; err == 0 && i < count; i++) {
        if (is_repeat[i]) {
            continue; // shown already
        }
        err = i > 0 ? json_append(out, ",") : 0;
        err = err != 0 ? err : append_key(out, event->name, attributes, next, i);
    }
    return err != 0 ? err : json_append(out, "}");
}

int event_text_append_correlation(struct event_id id, const struct event *job, struct buffer *out)
{
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t count = 0;
    if (job->attributes.length > 0 && take_attributes(job->attributes, attributes, &count) != 0) {
        return ERR_CORRUPT;
    }
    const struct attribute *found = job_reply_correlation(attributes, count);
    return found ? append_value(out, job->name, found) : append_id(out, id);
}

// --- The line ----------------------------------------------------------------------------------

static inline uint8_t *put(uint8_t *to, const char *text)
{
    size_t length = strlen(text);
    memcpy(to, text, length);
    return to + length;
}

// Ids mostly follow each other: the difference is added to the digits of the last one.
static void set_id(struct event_text *text, struct event_id id)
{
    if (!text->id_text[0] || text->id.actor != id.actor || text->id.counter > id.counter) {
        event_id_format(id, text->id_text);
    } else {
        uint64_t more = id.counter - text->id.counter;
        for (size_t i = COUNTER_DIGITS; more > 0; more /= 10) {
            more += (uint64_t)(text->id_text[--i] - '0');
            text->id_text[i] = (char)('0' + more % 10);
        }
    }
    text->id = id;
}

static void set_timestamp(struct event_text *text, uint64_t timestamp_ms)
{
    if (text->timestamp_ms != timestamp_ms || !text->timestamp_text[0]) {
        timestamp_format(timestamp_ms, text->timestamp_text);
        text->timestamp_ms = timestamp_ms;
    }
}

static uint8_t *put_parent(uint8_t *to, struct event_id parent)
{
    if (event_id_is_none(parent)) {
        return put(to, "null");
    }
    char text[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(parent, text);
    return put(put(put(to, "\""), text), "\"");
}

static uint8_t *put_attempt(uint8_t *to, uint32_t attempt)
{
    char text[32];
    snprintf(text, sizeof text, ",\"attempt\":%" PRIu32, attempt);
    return put(to, text);
}

static uint8_t *put_number(uint8_t *to, const char *key, uint64_t number)
{
    char digits[COUNTER_DIGITS + 1] = "";
    size_t first = COUNTER_DIGITS;
    for (; number > 0; number /= 10) {
        digits[--first] = (char)('0' + number % 10);
    }
    return put(put(to, key), digits + first);
}

// Everything before the attributes.
static int append_head(struct buffer *out, const struct event_text *text, uint32_t attempt,
                       const struct event *event)
{
    int err = buffer_reserve(out, HEAD_BYTES_MAX + JSON_TEXT_ROOM(event->name.length));
    if (err != 0) {
        return err;
    }
    uint8_t *to = put(out->data + out->length, "{\"id\":\"");
    memcpy(to, text->id_text, EVENT_ID_TEXT_LENGTH);
    to = put(to + EVENT_ID_TEXT_LENGTH, "\",\"namespace\":\"");
    to = put(json_put_text(to, event->name), "\",\"timestamp\":\"");
    memcpy(to, text->timestamp_text, TIMESTAMP_TEXT_LENGTH);
    to = put(to + TIMESTAMP_TEXT_LENGTH, "\"");
    uint64_t number = event_number_or_0(text->id, event);
    to = number > 0 ? put_number(to, ",\"number\":", number) : to;
    uint64_t ttl_ms = event->attributes.length > 0 ? event_ttl_ms(event) : 0;
    to = ttl_ms > 0 ? put_number(to, ",\"ttl_ms\":", ttl_ms) : to;
    to = attempt > 0 ? put_attempt(to, attempt) : to;
    to = put_parent(put(to, ",\"parent\":"), event_parent(event));
    to = put(to, ",\"attributes\":");
    out->length = (size_t)(to - out->data);
    return 0;
}

static inline bool is_readable(const struct event *event)
{
    struct bytes attributes = event->attributes;
    size_t count;
    return is_text(event->name) &&
           (attributes.length == 0 || attributes_begin(&attributes, &count) == 0);
}

// Appends the attributes and the key of the data. After an error, `out` has the length `before`.
static inline int begin_data(struct event_text *text, const struct event *event, size_t before,
                             struct buffer *out)
{
    text->offset = 0;
    text->is_base64 = !is_text(event->data);
    text->is_embedded =
        text->embeds_json && !text->is_base64 && json_embed_begin(&text->embed, event->data);
    int err =
        event->attributes.length == 0 ? json_append(out, "null") : append_attributes(out, event);
    if (err == 0) {
        err = text->is_embedded ? json_append(out, ",\"data\":")
              : text->is_base64 ? json_append(out, ",\"data_base64\":\"")
                                : json_append(out, ",\"data\":\"");
    }
    if (err != 0) {
        out->length = before;
        return err;
    }
    return EVENT_TEXT_MORE;
}

int event_text_begin(struct event_text *text, struct event_id id, uint64_t timestamp_ms,
                     uint32_t attempt, const struct event *event, struct buffer *out)
{
    size_t before = out->length;
    if (!is_readable(event)) {
        return ERR_CORRUPT;
    }
    set_id(text, id);
    set_timestamp(text, timestamp_ms);
    int err = append_head(out, text, attempt, event);
    return err != 0 ? err : begin_data(text, event, before, out);
}

// Text that was cut inside a character would be shown as base64.
static struct bytes without_cut_character(struct bytes data)
{
    for (size_t cut = 0; cut < PIECE_BYTES_MIN && cut < data.length; cut++) {
        if (is_text(bytes_of(data.data, data.length - cut))) {
            return bytes_of(data.data, data.length - cut);
        }
    }
    return data;
}

int event_text_begin_timer(struct event_text *text, struct timer_row *timer, struct buffer *out)
{
    struct event *event = &timer->event;
    size_t before = out->length;
    if (!is_readable(event)) {
        return ERR_CORRUPT;
    }
    int err = buffer_reserve(out, HEAD_BYTES_MAX + JSON_TEXT_ROOM(event->name.length));
    if (err != 0) {
        return err;
    }
    set_id(text, timer->place.id);
    set_timestamp(text, timer->place.due_ms);
    uint8_t *to = put(put(out->data + out->length, "{\"id\":\""), text->id_text);
    to = json_put_text(put(to, "\",\"namespace\":\""), event->name);
    to = put(put(to, "\",\"due\":\""), text->timestamp_text);
    to = put(to, timer->is_numbered ? "\",\"numbered\":true" : "\",\"numbered\":false");
    to = timer->ttl_ms > 0 ? put_number(to, ",\"ttl_ms\":", timer->ttl_ms) : to;
    if (timer->is_cut) {
        to = put(to, ",\"cut\":true");
        event->data = without_cut_character(event->data);
    }
    to = put_parent(put(to, ",\"parent\":"), event_parent(event));
    out->length = (size_t)(put(to, ",\"attributes\":") - out->data);
    return begin_data(text, event, before, out);
}

// How much of what is left goes into a piece that is not the last.
static size_t piece_length(const struct event_text *text, struct bytes left, size_t bytes_max)
{
    size_t length = bytes_max > PIECE_BYTES_MIN ? bytes_max : PIECE_BYTES_MIN;
    if (text->is_base64) {
        return length - length % BASE64_GROUP;
    }
    while (utf8_is_continuation(left.data[length])) {
        length--;
    }
    return length;
}

int event_text_continue(struct event_text *text, struct bytes data, size_t bytes_max,
                        struct buffer *out)
{
    size_t before = out->length;
    struct bytes left = bytes_of(data.data + text->offset, data.length - text->offset);
    bool is_last = left.length <= bytes_max || left.length <= PIECE_BYTES_MIN;
    if (!is_last) {
        left.length = piece_length(text, left, bytes_max);
    }
    struct json_embed embed = text->embed;
    int err = text->is_embedded ? json_embed_append(&embed, left, out)
              : text->is_base64 ? base64_append(out, left)
                                : json_append_text(out, left);
    if (err == 0 && is_last) {
        err = text->is_embedded ? json_append(out, "}\n") : json_append(out, "\"}\n");
    }
    if (err != 0) {
        out->length = before;
        return err;
    }
    text->embed = embed;
    text->offset += left.length;
    return is_last ? 0 : EVENT_TEXT_MORE;
}
