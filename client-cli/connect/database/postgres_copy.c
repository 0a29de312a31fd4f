// Values are separated by tabs. A blob is written as bytea's hexadecimal text.
#include "client-cli/connect/database/postgres_copy.h"

#include <assert.h>

// Writes at most three bytes, and two more for each byte of the value.
static uint8_t *format_value(uint8_t *out, struct database_value value)
{
    static const uint8_t escapes[256] = {['\\'] = '\\', ['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r'};
    static const uint8_t digits[] = "0123456789abcdef";
    if (value.kind == DATABASE_NULL) {
        return mempcpy(out, "\\N", 2);
    }
    if (value.kind == DATABASE_BLOB) {
        out = mempcpy(out, "\\\\x", 3);
    }
    for (size_t i = 0; i < value.bytes.length; i++) {
        uint8_t byte = value.bytes.data[i];
        if (value.kind == DATABASE_BLOB) {
            *out++ = digits[byte >> 4];
            *out++ = digits[byte & 15];
        } else if (escapes[byte]) {
            *out++ = '\\';
            *out++ = escapes[byte];
        } else {
            *out++ = byte;
        }
    }
    return out;
}

int postgres_copy_append(struct buffer *out, struct database_row row)
{
    assert(row.count > 0);
    size_t bytes = 0;
    for (size_t i = 0; i < row.count; i++) {
        bytes += row.values[i].kind == DATABASE_NULL ? 0 : row.values[i].bytes.length;
    }
    if (buffer_reserve(out, 2 * bytes + 4 * row.count)) {
        return ERR_MEMORY;
    }
    uint8_t *end = out->data + out->length;
    for (size_t i = 0; i < row.count; i++) {
        end = format_value(end, row.values[i]);
        *end++ = i + 1 < row.count ? '\t' : '\n';
    }
    out->length = (size_t)(end - out->data);
    return 0;
}
