// A state machine over the bytes outside the data (RFC 9112, 2.2 and 7.1). A line of the head may
// end with a bare LF. Every line after the head must end with CRLF.

#include "server/frontend/http/framing.h"

#include <assert.h>

#include "server/frontend/http/target.h"

static const char *end_line(struct http_framing *framing, bool is_chunked)
{
    if (framing->state > FRAMING_PLAIN_BODY && !framing->is_after_cr) {
        return "a line of a chunked body does not end with CRLF";
    }
    switch (framing->state) {
    case FRAMING_HEAD_LINE:
        framing->state = FRAMING_HEAD_LINE_START;
        break;
    case FRAMING_HEAD_LINE_START:
        framing->state = is_chunked ? FRAMING_SIZE_START : FRAMING_PLAIN_BODY;
        break;
    case FRAMING_SIZE_START:
        return "a chunk has no size";
    case FRAMING_SIZE:
    case FRAMING_AFTER_SIZE:
    case FRAMING_EXTENSION:
        framing->state = framing->chunk_left > 0 ? FRAMING_DATA : FRAMING_TRAILERS;
        break;
    case FRAMING_AFTER_DATA:
        framing->state = FRAMING_SIZE_START;
        break;
    case FRAMING_START:
    case FRAMING_PLAIN_BODY:
    case FRAMING_DATA:
    case FRAMING_TRAILERS:
        break;
    }
    return NULL;
}

// The parser has refused sizes that overflow.
static const char *take_size_byte(struct http_framing *framing, uint8_t byte)
{
    int digit = http_hex_digit(byte);
    if (digit >= 0 && framing->state != FRAMING_AFTER_SIZE) {
        framing->chunk_left = framing->chunk_left * 16 + (unsigned)digit;
        framing->state = FRAMING_SIZE;
        return NULL;
    }
    if (framing->state == FRAMING_SIZE_START || (byte != ';' && byte != ' ' && byte != '\t')) {
        return "the size of a chunk is not a hexadecimal number";
    }
    framing->state = byte == ';' ? FRAMING_EXTENSION : FRAMING_AFTER_SIZE;
    return NULL;
}

static const char *take_line_byte(struct http_framing *framing, uint8_t byte)
{
    switch (framing->state) {
    case FRAMING_START:
    case FRAMING_HEAD_LINE_START:
        if (byte == ' ' || byte == '\t') {
            return "a header goes on in the next line";
        }
        framing->state = FRAMING_HEAD_LINE;
        break;
    case FRAMING_SIZE_START:
    case FRAMING_SIZE:
    case FRAMING_AFTER_SIZE:
        return take_size_byte(framing, byte);
    case FRAMING_EXTENSION:
        if ((byte < ' ' && byte != '\t') || byte == 0x7f) {
            return "the extension of a chunk has a control character";
        }
        break;
    case FRAMING_AFTER_DATA:
        return "a chunk is longer than its size says";
    case FRAMING_HEAD_LINE:
    case FRAMING_PLAIN_BODY:
    case FRAMING_DATA:
    case FRAMING_TRAILERS:
        break;
    }
    return NULL;
}

static const char *take_byte(struct http_framing *framing, uint8_t byte, bool is_chunked)
{
    const char *fault = NULL;
    if (byte == '\n') {
        fault = end_line(framing, is_chunked);
    } else if (framing->is_after_cr) {
        fault = "a CR is not followed by LF";
    } else if (byte != '\r') {
        fault = take_line_byte(framing, byte);
    }
    framing->is_after_cr = byte == '\r';
    return fault;
}

const char *http_framing_check(struct http_framing *framing, struct bytes bytes, bool is_chunked)
{
    size_t at = 0;
    while (at < bytes.length && framing->state != FRAMING_PLAIN_BODY) {
        if (framing->state == FRAMING_DATA) {
            assert(framing->chunk_left > 0);
            size_t left = bytes.length - at;
            size_t skipped = framing->chunk_left < left ? (size_t)framing->chunk_left : left;
            at += skipped;
            framing->chunk_left -= skipped;
            framing->state = framing->chunk_left > 0 ? FRAMING_DATA : FRAMING_AFTER_DATA;
            continue;
        }
        const char *fault = take_byte(framing, bytes.data[at++], is_chunked);
        if (fault != NULL) {
            return fault;
        }
    }
    return NULL;
}
