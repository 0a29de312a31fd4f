// Nearly every line is read here, ten times as fast as by jansson. Whatever is unusual, or wrong,
// is left to it: no reason is found here, and both must agree on what is taken.

#include "proto/text/event_json_plain.h"

#include "proto/base/base64.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/json_scan.h"
#include "proto/text/json_string.h"
#include "proto/text/key_places.h"

struct line {
    const uint8_t *at;
    const uint8_t *end;
    struct buffer *text; // has room for all that the line holds
};

static void pass_blanks(struct line *line)
{
    while (line->at < line->end && (*line->at == ' ' || *line->at == '\t')) {
        line->at++;
    }
}

// Takes that byte and the blanks around it.
static bool take_byte(struct line *line, uint8_t byte)
{
    pass_blanks(line);
    if (line->at == line->end || *line->at != byte) {
        return false;
    }
    line->at++;
    pass_blanks(line);
    return true;
}

static bool take_null(struct line *line)
{
    bool is_null = line->end - line->at >= 4 && memcmp(line->at, "null", 4) == 0;
    line->at += is_null ? 4 : 0;
    return is_null;
}

static bool take_string(struct line *line, struct bytes *out)
{
    if (line->at == line->end || *line->at != '"') {
        return false;
    }
    uint8_t *begin = line->text->data + line->text->length;
    uint8_t *to = begin;
    const uint8_t *at = json_string_decode(line->at + 1, line->end, &to);
    if (at == line->end || *at != '"') {
        return false;
    }
    line->at = at + 1;
    line->text->length += (size_t)(to - begin);
    *out = bytes_of(begin, (size_t)(to - begin));
    return true;
}

// Takes a string without NUL, which only an escape can bring.
static bool take_text(struct line *line, struct bytes *out)
{
    const uint8_t *begin = line->at;
    return take_string(line, out) &&
           (out->length + 2 == (size_t)(line->at - begin) || !memchr(out->data, 0, out->length));
}

static bool take_data(struct line *line, struct bytes *out)
{
    if (line->at == line->end || *line->at == '"') {
        return take_string(line, out);
    }
    struct bytes rest = bytes_of(line->at, (size_t)(line->end - line->at));
    struct bytes value;
    struct json_traits traits;
    size_t before = line->text->length;
    // After a blank that pass_blanks does not know, the value could still be a string or null.
    if (*line->at <= ' ' || !json_take_value_with_traits(&rest, &value, &traits) ||
        (traits.has_blanks ? json_append_compact(line->text, value)
                           : buffer_append(line->text, value)) != 0) {
        return false;
    }
    line->at = rest.data;
    *out = bytes_of(line->text->data + before, line->text->length - before);
    return true;
}

static bool take_base64(struct line *line, struct bytes *out)
{
    if (line->at == line->end || *line->at != '"') {
        return false;
    }
    const uint8_t *begin = line->at + 1;
    const uint8_t *quote = memchr(begin, '"', (size_t)(line->end - begin));
    uint8_t *to = line->text->data + line->text->length;
    size_t length;
    if (!quote ||
        base64_take(BASE64_STANDARD, bytes_of(begin, (size_t)(quote - begin)), to, &length) != 0) {
        return false;
    }
    line->at = quote + 1;
    line->text->length += length;
    *out = bytes_of(to, length);
    return true;
}

// Takes a string, a number, true or false as an attribute with this key.
static bool take_attribute(struct line *line, struct event_json *event, struct bytes key)
{
    if (line->at == line->end || *line->at == '[' || *line->at == '{' || *line->at == 'n' ||
        event->attributes_count == ATTRIBUTES_MAX) {
        return false;
    }
    struct attribute *attribute = &event->own[event->attributes_count++];
    *attribute = (struct attribute){.key = key, .value_is_text = true};
    return take_data(line, &attribute->value);
}

// Takes one value, or a list of at least one.
static bool take_values(struct line *line, struct event_json *event, struct bytes key)
{
    if (!take_byte(line, '[')) {
        return take_attribute(line, event, key);
    }
    do {
        if (!take_attribute(line, event, key)) {
            return false;
        }
    } while (take_byte(line, ','));
    return take_byte(line, ']');
}

static bool take_attributes(struct line *line, struct event_json *event)
{
    struct key_places places = {0};
    event->attributes = event->own;
    event->attributes_count = 0;
    if (!take_byte(line, '{')) {
        return false;
    }
    if (take_byte(line, '}')) {
        return true;
    }
    do {
        size_t place = event->attributes_count;
        struct bytes key;
        if (!take_text(line, &key) || !take_byte(line, ':') || !take_values(line, event, key) ||
            bytes_equal(key, bytes_of_text(ATTRIBUTE_PARENT)) ||
            key_places_add(&places, event->own, place) != place) {
            return false;
        }
    } while (take_byte(line, ','));
    return take_byte(line, '}');
}

// Longer numbers may be out of range, and are left to the general parser.
static bool take_number(struct line *line, uint64_t *number_out)
{
    enum { DIGITS_MAX = 15 };
    const uint8_t *begin = line->at;
    uint64_t number = 0;
    while (line->at < line->end && line->at - begin < DIGITS_MAX && *line->at >= '0' &&
           *line->at <= '9') {
        number = 10 * number + (uint64_t)(*line->at++ - '0');
    }
    *number_out = number;
    return number > 0 && *begin != '0';
}

enum { NAMESPACE, DATA, PARENT, ATTRIBUTES, ID, TIMESTAMP, NUMBER, BASE64, TTL, KEYS_COUNT };

static int key_of(struct bytes text)
{
    static const char *const keys[KEYS_COUNT] = {"namespace",  "data",        "parent",
                                                 "attributes", "id",          "timestamp",
                                                 "number",     "data_base64", "ttl_ms"};
    int key = 0;
    while (key < KEYS_COUNT && !bytes_equal(text, bytes_of_text(keys[key]))) {
        key++;
    }
    return key;
}

// What the texts mean; those that are not there have no data.
static bool read_texts(struct event_json *event, const struct bytes texts[KEYS_COUNT])
{
    struct reason reason;
    event->name = texts[NAMESPACE];
    event->data = texts[BASE64].data ? texts[BASE64] : texts[DATA];
    event->has_id = texts[ID].data != NULL;
    event->has_timestamp = texts[TIMESTAMP].data != NULL;
    event->timestamp = texts[TIMESTAMP];
    event->id = (struct event_id){0};
    return (texts[DATA].data == NULL || texts[BASE64].data == NULL) &&
           (event->ttl_ms == 0 || ttl_is_valid(event->ttl_ms)) &&
           (texts[PARENT].data == NULL ||
            event_id_parse(texts[PARENT], &event->parent, &reason) == 0) &&
           (texts[ID].data == NULL || event_id_parse(texts[ID], &event->id, &reason) == 0);
}

static bool read_object(struct event_json *event, struct bytes text)
{
    struct line line = {.at = text.data, .end = text.data + text.length, .text = &event->text};
    struct bytes texts[KEYS_COUNT] = {0};
    unsigned seen = 0;
    bool is_right = take_byte(&line, '{');
    bool is_more = is_right;
    while (is_right && is_more) {
        struct bytes name;
        int key = take_text(&line, &name) && take_byte(&line, ':') ? key_of(name) : KEYS_COUNT;
        is_right = key < KEYS_COUNT && (seen & 1u << key) == 0;
        if (is_right && (key == NAMESPACE || !take_null(&line))) {
            is_right = key == ATTRIBUTES ? take_attributes(&line, event)
                       : key == NUMBER   ? take_number(&line, &event->number)
                       : key == TTL      ? take_number(&line, &event->ttl_ms)
                       : key == BASE64   ? take_base64(&line, &texts[key])
                       : key == DATA     ? take_data(&line, &texts[key])
                                         : take_text(&line, &texts[key]);
        }
        if (is_right && key == NAMESPACE) {
            event->text.data[event->text.length++] = '\0';
        }
        seen |= 1u << (key & 31);
        is_more = is_right && take_byte(&line, ',');
    }
    return is_right && take_byte(&line, '}') && line.at == line.end && seen != 1u << NUMBER &&
           utf8_is_valid(text) && read_texts(event, texts);
}

bool event_json_read_plain(struct event_json *event, struct bytes line)
{
    struct event_id parent = event->parent;
    const struct attribute *attributes = event->attributes;
    size_t count = event->attributes_count;
    if (read_object(event, line)) {
        return true;
    }
    buffer_clear(&event->text);
    event->name = (struct bytes){0};
    event->number = 0;
    event->ttl_ms = 0;
    event->parent = parent;
    event->attributes = attributes;
    event->attributes_count = count;
    return false;
}
