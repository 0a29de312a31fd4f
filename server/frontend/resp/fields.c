// XRANGE spends most of its time here, so the object is read in one pass, straight into the reply.
// A general JSON library would also drop repeated names.

#include "server/frontend/resp/fields.h"

#include <assert.h>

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

// The inside of a JSON string, as it is written.
struct json_string {
    struct bytes raw;
    bool has_escapes;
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

static inline bool word_has(uint64_t word, uint8_t byte)
{
    word ^= ASCII_WORD(byte);
    return ((word - ASCII_WORD(1)) & ~word & ASCII_WORD(0x80)) != 0;
}

static inline bool take_string(struct json_input *input, struct json_string *string_out)
{
    if (!take_byte(input, '"')) {
        return false;
    }
    const uint8_t *at = input->at;
    while (input->end - at >= 8 && !word_has(ascii_load(at), '"') &&
           !word_has(ascii_load(at), '\\')) {
        at += 8;
    }
    bool has_escapes = false;
    for (; at < input->end && *at != '"'; at++) {
        if (*at == '\\' && at + 1 < input->end) {
            has_escapes = true;
            at++;
        }
    }
    if (at == input->end) {
        return false;
    }
    *string_out = (struct json_string){bytes_of(input->at, (size_t)(at - input->at)), has_escapes};
    input->at = at + 1;
    return true;
}

// Takes the four digits after "\u".
static bool take_unit(struct json_input *input, uint32_t *unit_out)
{
    if (input->end - input->at < 4) {
        return false;
    }
    uint32_t unit = 0;
    for (int i = 0; i < 4; i++) {
        uint32_t digit = *input->at - (uint32_t)'0';
        uint32_t letter = (*input->at++ | 0x20u) - 'a';
        if (digit > 9 && letter > 5) {
            return false;
        }
        unit = unit << 4 | (digit <= 9 ? digit : letter + 10);
    }
    *unit_out = unit;
    return true;
}

// Takes a character after "\u", which is a pair of surrogates beyond U+FFFF.
static bool take_code(struct json_input *input, uint32_t *code_out)
{
    uint32_t high;
    if (!take_unit(input, &high)) {
        return false;
    }
    if (high < 0xd800 || high > 0xdfff) {
        *code_out = high;
        return true;
    }
    if (high > 0xdbff || input->end - input->at < 2 || memcmp(input->at, "\\u", 2) != 0) {
        return false;
    }
    input->at += 2;
    uint32_t low;
    if (!take_unit(input, &low) || low < 0xdc00 || low > 0xdfff) {
        return false;
    }
    *code_out = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
    return true;
}

static uint8_t *put_utf8(uint8_t *to, uint32_t code)
{
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    unsigned more = (unsigned)((code >= 0x80) + (code >= 0x800) + (code >= 0x10000));
    *to++ = (uint8_t)(leads[more] | code >> 6 * more);
    while (more-- > 0) {
        *to++ = (uint8_t)(0x80 | (code >> 6 * more & 0x3f));
    }
    return to;
}

// Writes at most raw.length bytes. Returns their end, or NULL if an escape is invalid.
static uint8_t *put_unescaped(uint8_t *to, struct bytes raw)
{
    static const uint8_t meant[256] = {
        ['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
        ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t',
    };
    struct json_input input = {raw.data, raw.data + raw.length};
    while (input.at < input.end) {
        uint8_t byte = *input.at++;
        if (byte != '\\') {
            *to++ = byte;
            continue;
        }
        byte = *input.at++; // take_string leaves no backslash at the end
        uint32_t code = meant[byte];
        if (code == 0 && (byte != 'u' || !take_code(&input, &code))) {
            return NULL;
        }
        to = put_utf8(to, code);
    }
    return to;
}

// The length of the value is not known in advance, so the value is decoded after the room for its
// header, and then moved. A failure of the reply counts as success: the reply reports it.
static bool write_decoded(struct resp_reply *reply, struct bytes raw, bool is_base64)
{
    enum { HEADER_BYTES_MAX = 24 };
    uint8_t *out = resp_reserve(reply, HEADER_BYTES_MAX + raw.length * (is_base64 ? 2 : 1) + 2);
    if (!out) {
        return true;
    }
    uint8_t *value = out + HEADER_BYTES_MAX;
    uint8_t *end = put_unescaped(value, raw);
    if (!end) {
        return false;
    }
    size_t length = (size_t)(end - value);
    if (is_base64) {
        if (base64_take(BASE64_STANDARD, bytes_of(value, length), end, &length)) {
            return false;
        }
        value = end;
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
    struct json_string string;
    if (!take_string(input, &string)) {
        return false;
    }
    if (string.has_escapes) {
        return write_decoded(reply, string.raw, false);
    }
    resp_write_bulk(reply, string.raw);
    return true;
}

static bool write_value(struct resp_reply *reply, struct json_input *input)
{
    if (!take_byte(input, '{')) {
        return write_string(reply, input);
    }
    struct json_string name;
    struct json_string value;
    return take_string(input, &name) && bytes_equal(name.raw, bytes_of_text("base64")) &&
           take_byte(input, ':') && take_string(input, &value) && take_byte(input, '}') &&
           write_decoded(reply, value.raw, true);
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
    if (count == 0) {
        reply->buffer.length = start;
        return false;
    }
    if (reply->failure) {
        return true;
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
