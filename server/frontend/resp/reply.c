#include "server/frontend/resp/reply.h"

#include <assert.h>

#include "server/frontend/resp/large_entries.h"

enum { DIGITS_MAX = 20, HEADER_BYTES_MAX = DIGITS_MAX + 4 };

// --- The content -------------------------------------------------------------------------------

// The entry's fields follow the first `offset` bytes of the buffer. Offsets ascend.
struct splice {
    size_t offset;
    struct large_entry *entry; // a reference
};

static size_t splices_count(const struct resp_reply *reply)
{
    return reply->splices.length / sizeof(struct splice);
}

static struct splice *splice_at(const struct resp_reply *reply, size_t index)
{
    return (struct splice *)(void *)reply->splices.data + index;
}

// Accounts for `length` bytes that were inserted at `offset` of the buffer.
static void shift_splices(struct resp_reply *reply, size_t offset, size_t length)
{
    for (size_t i = splices_count(reply); i > 0 && splice_at(reply, i - 1)->offset > offset; i--) {
        splice_at(reply, i - 1)->offset += length;
    }
}

void resp_reply_clear(struct resp_reply *reply)
{
    for (size_t i = 0; i < splices_count(reply); i++) {
        large_entry_unref(splice_at(reply, i)->entry);
    }
    buffer_deinit(&reply->splices);
    reply->spliced_bytes = 0;
    buffer_clear(&reply->buffer);
}

void resp_reply_deinit(struct resp_reply *reply)
{
    resp_reply_clear(reply);
    buffer_deinit(&reply->buffer);
}

static void set_content(struct resp_reply *reply, const struct resp_reply *from)
{
    reply->buffer = from->buffer;
    reply->splices = from->splices;
    reply->spliced_bytes = from->spliced_bytes;
}

void resp_reply_swap(struct resp_reply *a, struct resp_reply *b)
{
    const struct resp_reply old_a = *a;
    set_content(a, b);
    set_content(b, &old_a);
}

int resp_reply_move(struct resp_reply *reply, struct resp_reply *from)
{
    size_t start = reply->buffer.length;
    size_t first = splices_count(reply);
    if (buffer_append(&reply->buffer, buffer_bytes(&from->buffer)) ||
        buffer_append(&reply->splices, buffer_bytes(&from->splices))) {
        reply->buffer.length = start;
        return ERR_MEMORY;
    }
    for (size_t i = first; i < splices_count(reply); i++) {
        splice_at(reply, i)->offset += start;
    }
    reply->spliced_bytes += from->spliced_bytes;
    buffer_clear(&from->splices); // the references have moved
    resp_reply_clear(from);
    return 0;
}

// The content alternates between parts of the buffer and spliced fields.
static struct bytes piece_at(const struct resp_reply *reply, size_t index)
{
    size_t splice = index / 2;
    if (index % 2 == 1) {
        return buffer_bytes(&splice_at(reply, splice)->entry->fields);
    }
    size_t start = splice > 0 ? splice_at(reply, splice - 1)->offset : 0;
    size_t end =
        splice < splices_count(reply) ? splice_at(reply, splice)->offset : reply->buffer.length;
    return start < end ? bytes_of(reply->buffer.data + start, end - start) : (struct bytes){0};
}

size_t resp_reply_peek(const struct resp_reply *reply, size_t offset, struct iovec *out, size_t max)
{
    size_t count = 0;
    for (size_t i = 0; i <= 2 * splices_count(reply) && count < max; i++) {
        struct bytes piece = piece_at(reply, i);
        if (offset >= piece.length) {
            offset -= piece.length;
            continue;
        }
        out[count++] = (struct iovec){.iov_base = (void *)(uintptr_t)(piece.data + offset),
                                      .iov_len = piece.length - offset};
        offset = 0;
    }
    return count;
}

// --- Writing -----------------------------------------------------------------------------------

uint8_t *resp_reserve(struct resp_reply *reply, size_t length)
{
    if (reply->failure == 0) {
        reply->failure = resp_reply_length(reply) + length > RESP_REPLY_BYTES_MAX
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

void resp_write_large_entry(struct resp_reply *reply, struct large_entry *entry)
{
    const struct splice splice = {.offset = reply->buffer.length, .entry = entry};
    if (reply->failure == 0) {
        reply->failure = resp_reply_length(reply) + entry->fields.length > RESP_REPLY_BYTES_MAX
                             ? ERR_LIMIT
                             : buffer_append(&reply->splices, bytes_of(&splice, sizeof splice));
    }
    if (reply->failure != 0) {
        large_entry_unref(entry);
        return;
    }
    reply->spliced_bytes += entry->fields.length;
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
    shift_splices(reply, offset, length);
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
