#include "server/frontend/resp/reply.h"

#include <assert.h>

enum { DIGITS_MAX = 20, HEADER_BYTES_MAX = DIGITS_MAX + 4 };

uint8_t *resp_reserve(struct resp_reply *reply, size_t length)
{
    if (reply->failure == 0) {
        reply->failure = reply->buffer.length + length > RESP_REPLY_BYTES_MAX
                             ? ERR_LIMIT
                             : buffer_reserve(&reply->buffer, length);
    }
    return reply->failure == 0 ? reply->buffer.data + reply->buffer.length : NULL;
}

uint8_t *resp_put_decimal(uint8_t *out, uint64_t value)
{
    if (value < 10) {
        *out = (uint8_t)('0' + value);
        return out + 1;
    }
    size_t length = 2;
    for (uint64_t limit = 100; length < DIGITS_MAX && value >= limit; limit *= 10) {
        length++;
    }
    uint8_t *at = out + length;
    for (; value >= 10; value /= 100) {
        unsigned pair = (unsigned)(value % 100);
        *--at = (uint8_t)('0' + pair % 10);
        *--at = (uint8_t)('0' + pair / 10);
    }
    if (at > out) {
        *out = (uint8_t)('0' + value);
    }
    return out + length;
}

static uint8_t *put_line_end(uint8_t *out)
{
    out[0] = '\r';
    out[1] = '\n';
    return out + 2;
}

static uint8_t *put_header(uint8_t *out, uint8_t type, uint64_t value)
{
    *out = type;
    return put_line_end(resp_put_decimal(out + 1, value));
}

static void set_end(struct resp_reply *reply, const uint8_t *end)
{
    reply->buffer.length = (size_t)(end - reply->buffer.data);
}

static void write_header(struct resp_reply *reply, uint8_t type, uint64_t value)
{
    uint8_t *out = resp_reserve(reply, HEADER_BYTES_MAX);
    if (out != NULL) {
        set_end(reply, put_header(out, type, value));
    }
}

static void write_line(struct resp_reply *reply, uint8_t type, struct bytes text)
{
    uint8_t *out = resp_reserve(reply, text.length + 3);
    if (out == NULL) {
        return;
    }
    *out++ = type;
    for (size_t i = 0; i < text.length; i++) {
        *out++ = text.data[i] == '\r' || text.data[i] == '\n' ? ' ' : text.data[i];
    }
    set_end(reply, put_line_end(out));
}

void resp_write_raw(struct resp_reply *reply, struct bytes encoded)
{
    uint8_t *out = encoded.length > 0 ? resp_reserve(reply, encoded.length) : NULL;
    if (out != NULL) {
        set_end(reply, mempcpy(out, encoded.data, encoded.length));
    }
}

void resp_write_ok(struct resp_reply *reply)
{
    resp_write_raw(reply, bytes_of_text("+OK\r\n"));
}

void resp_write_simple(struct resp_reply *reply, struct bytes text)
{
    write_line(reply, '+', text);
}

void resp_write_error(struct resp_reply *reply, struct bytes text)
{
    write_line(reply, '-', text);
}

void resp_write_integer(struct resp_reply *reply, int64_t value)
{
    if (value >= 0) {
        write_header(reply, ':', (uint64_t)value);
        return;
    }
    resp_write_raw(reply, bytes_of_text(":"));
    write_header(reply, '-', 0 - (uint64_t)value);
}

void resp_write_bulk(struct resp_reply *reply, struct bytes data)
{
    uint8_t *out = resp_reserve(reply, HEADER_BYTES_MAX + data.length + 2);
    if (out == NULL) {
        return;
    }
    out = put_header(out, '$', data.length);
    if (data.length > 0) {
        out = mempcpy(out, data.data, data.length);
    }
    set_end(reply, put_line_end(out));
}

void resp_write_text(struct resp_reply *reply, const char *text)
{
    resp_write_bulk(reply, bytes_of_text(text));
}

void resp_write_null(struct resp_reply *reply)
{
    resp_write_raw(reply, bytes_of_text(reply->protocol == 3 ? "_\r\n" : "$-1\r\n"));
}

void resp_write_null_array(struct resp_reply *reply)
{
    resp_write_raw(reply, bytes_of_text(reply->protocol == 3 ? "_\r\n" : "*-1\r\n"));
}

void resp_write_array(struct resp_reply *reply, uint64_t count)
{
    write_header(reply, '*', count);
}

void resp_write_map(struct resp_reply *reply, uint64_t pairs)
{
    if (reply->protocol == 3) {
        write_header(reply, '%', pairs);
    } else {
        write_header(reply, '*', 2 * pairs);
    }
}

static void insert_header(struct resp_reply *reply, size_t offset, uint8_t type, uint64_t count)
{
    uint8_t header[HEADER_BYTES_MAX];
    size_t length = (size_t)(put_header(header, type, count) - header);
    if (resp_reserve(reply, length) == NULL) {
        return;
    }
    assert(offset <= reply->buffer.length);
    uint8_t *at = reply->buffer.data + offset;
    memmove(at + length, at, reply->buffer.length - offset);
    memcpy(at, header, length);
    reply->buffer.length += length;
}

void resp_insert_array(struct resp_reply *reply, size_t offset, uint64_t count)
{
    insert_header(reply, offset, '*', count);
}

void resp_enclose_bulk(struct resp_reply *reply, size_t offset)
{
    insert_header(reply, offset, '$', reply->buffer.length - offset);
    resp_write_raw(reply, bytes_of_text("\r\n"));
}
