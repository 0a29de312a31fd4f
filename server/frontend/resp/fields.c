// XRANGE spends most of its time here, so the object is read in one pass, straight into the reply.
// A general JSON library would also drop repeated names.

#include "server/frontend/resp/fields.h"

#include <assert.h>

#include "proto/text/json_string.h"
#include "proto/text/json_writer.h"

enum { JSON_BYTES_USUAL = 1000 }; // so that the buffer seldom grows

// The encoded attributes of an event with fields: an array of two strings.
static const char ATTRIBUTES[] = "\x92\xac"
                                 "content-type"
                                 "\xd9\x20" FIELDS_CONTENT_TYPE;
static_assert(sizeof FIELDS_CONTENT_TYPE - 1 == 0x20, "ATTRIBUTES holds this length");

// --- Fields to JSON ----------------------------------------------------------------------------

bool fields_have_valid_names(const struct bytes *words, size_t words_count)
{
    for (size_t i = 0; i < words_count; i += 2) {
        if (!ascii_is_printable(words[i].data, words[i].length) && !utf8_is_valid(words[i])) {
            return false;
        }
    }
    return true;
}

// Many JSON readers refuse \u0000, so a NUL makes a value binary.
static bool is_text(struct bytes value)
{
    return ascii_is_printable(value.data, value.length) ||
           (utf8_is_valid(value) && !memchr(value.data, 0, value.length));
}

static void append_value(struct json_writer *to, struct bytes value)
{
    if (to->err) {
        return;
    }
    if (is_text(value)) {
        to->err = json_append_string(to->out, value);
        return;
    }
    json_write(to, "{\"base64\":");
    if (to->err == 0) {
        to->err = json_append_base64(to->out, value);
    }
    json_write(to, "}");
}

int fields_append_event(struct buffer *out, struct bytes key, const struct bytes *words,
                        size_t words_count, struct buffer *scratch)
{
    assert(words_count >= 2 && words_count % 2 == 0);
    if (words_count == 2 && bytes_equal(words[0], bytes_of_text("data"))) {
        return event_append(out, key, words[1], bytes_of(NULL, 0));
    }
    buffer_clear(scratch);
    if (buffer_reserve(scratch, JSON_BYTES_USUAL)) {
        return ERR_MEMORY;
    }
    struct json_writer to = {.out = scratch};
    json_write(&to, "{");
    for (size_t i = 0; i < words_count && to.err == 0; i += 2) {
        to.err = json_append_string(scratch, words[i]);
        json_write(&to, ":");
        append_value(&to, words[i + 1]);
        json_write(&to, ",");
    }
    if (to.err) {
        return to.err;
    }
    scratch->data[scratch->length - 1] = '}';
    return event_append(out, key, buffer_bytes(scratch),
                        bytes_of(ATTRIBUTES, sizeof ATTRIBUTES - 1));
}

// --- JSON to fields ----------------------------------------------------------------------------

bool fields_are_in(const struct event *event)
{
    // An entry from XADD has "$n", and then only the content type.
    enum { NUMBER_BYTES = 21, TYPE_BYTES = sizeof ATTRIBUTES - 2 };
    struct bytes rest = event->attributes;
    if (rest.length == 1 + NUMBER_BYTES + TYPE_BYTES &&
        memcmp(rest.data, "\x94\xa2$n\xc4\x10", 6) == 0 &&
        memcmp(rest.data + 1 + NUMBER_BYTES, &ATTRIBUTES[1], TYPE_BYTES) == 0) {
        return true;
    }
    size_t count;
    if (rest.length < sizeof FIELDS_CONTENT_TYPE || attributes_begin(&rest, &count)) {
        return false;
    }
    struct attribute attribute;
    for (; count > 0 && attributes_next(&rest, &attribute) == 0; count--) {
        if (bytes_equal(attribute.key, bytes_of_text("content-type"))) {
            const uint8_t *end = memchr(attribute.value.data, ';', attribute.value.length);
            size_t length = end ? (size_t)(end - attribute.value.data) : attribute.value.length;
            return bytes_equal(bytes_of(attribute.value.data, length),
                               bytes_of_text(FIELDS_CONTENT_TYPE));
        }
    }
    return false;
}

struct json_input {
    const uint8_t *at;
    const uint8_t *end;
};

static inline void skip_blanks(struct json_input *input)
{
    while (input->at < input->end && *input->at <= ' ' &&
           (*input->at == ' ' || *input->at == '\n' || *input->at == '\r' || *input->at == '\t')) {
        input->at++;
    }
}

static inline bool take_byte(struct json_input *input, uint8_t byte)
{
    skip_blanks(input);
    if (input->at == input->end || *input->at != byte) {
        return false;
    }
    input->at++;
    return true;
}

// Takes the rest of a string, whose text it writes to `to`. That needs room for the rest of the
// input. Returns the end of the text, or NULL if the string is invalid.
static uint8_t *take_text(struct json_input *input, uint8_t *to)
{
    const uint8_t *at = json_string_decode(input->at, input->end, &to);
    while (at < input->end && *at < ' ') { // other producers may not escape control characters
        *to++ = *at++;
        at = json_string_decode(at, input->end, &to);
    }
    if (at == input->end || *at != '"') {
        return NULL;
    }
    input->at = at + 1;
    return to;
}

// The length of the value is not known in advance, so the value is decoded after the room for its
// header, and then moved. A failure of the reply is left to the reply to report.
static bool write_decoded(struct resp_reply *reply, struct json_input *input, bool is_base64)
{
    enum { HEADER_BYTES_MAX = 24 };
    size_t rest = (size_t)(input->end - input->at);
    uint8_t *out = resp_reserve(reply, HEADER_BYTES_MAX + rest + 2);
    uint8_t *value = out ? out + HEADER_BYTES_MAX : NULL;
    uint8_t *end = out ? take_text(input, value) : NULL;
    if (!end) {
        return false;
    }
    size_t length = (size_t)(end - value);
    if (is_base64 && base64_take(BASE64_STANDARD, bytes_of(value, length), value, &length)) {
        return false;
    }
    *out++ = '$';
    out = resp_put_decimal(out, length);
    *out++ = '\r';
    *out++ = '\n';
    memmove(out, value, length);
    out += length;
    *out++ = '\r';
    *out++ = '\n';
    reply->buffer.length = (size_t)(out - reply->buffer.data);
    return true;
}

static inline bool write_string(struct resp_reply *reply, struct json_input *input)
{
    if (!take_byte(input, '"')) {
        return false;
    }
    const uint8_t *end = json_string_skip_plain(input->at, input->end);
    if (end == input->end || *end != '"') {
        return write_decoded(reply, input, false);
    }
    resp_write_bulk(reply, bytes_of(input->at, (size_t)(end - input->at)));
    input->at = end + 1;
    return true;
}

static bool write_value(struct resp_reply *reply, struct json_input *input)
{
    const struct bytes name = bytes_of_text("\"base64\"");
    if (!take_byte(input, '{')) {
        return write_string(reply, input);
    }
    skip_blanks(input);
    if ((size_t)(input->end - input->at) < name.length ||
        memcmp(input->at, name.data, name.length) != 0) {
        return false;
    }
    input->at += name.length;
    return take_byte(input, ':') && take_byte(input, '"') && write_decoded(reply, input, true) &&
           take_byte(input, '}');
}

// Returns the number of fields, or 0 if the text is not an object of fields.
static uint64_t write_members(struct resp_reply *reply, struct json_input *input)
{
    if (!take_byte(input, '{')) {
        return 0;
    }
    uint64_t count = 0;
    do {
        if (!write_string(reply, input) || !take_byte(input, ':') || !write_value(reply, input)) {
            return 0;
        }
        count++;
    } while (take_byte(input, ','));
    if (!take_byte(input, '}')) {
        return 0;
    }
    skip_blanks(input);
    return input->at == input->end ? count : 0;
}

bool fields_write(struct resp_reply *reply, struct bytes json)
{
    if (json.length == 0) {
        return false;
    }
    // Most entries have up to four fields, and then only the digit of this header changes.
    static const char HEADER[] = "*0\r\n";
    size_t start = reply->buffer.length;
    resp_write_raw(reply, bytes_of_text(HEADER));
    struct json_input input = {json.data, json.data + json.length};
    uint64_t count = write_members(reply, &input);
    if (reply->failure) {
        return true;
    }
    if (count == 0) {
        reply->buffer.length = start;
        return false;
    }
    uint8_t *header = reply->buffer.data + start;
    if (2 * count < 10) {
        header[1] = (uint8_t)('0' + 2 * count);
        return true;
    }
    reply->buffer.length -= strlen(HEADER);
    memmove(header, header + strlen(HEADER), reply->buffer.length - start);
    resp_insert_array(reply, start, 2 * count);
    return true;
}
