// llhttp where the system has it, else http-parser, its predecessor, which is more lenient.
// Both pause in a callback when they are told to, and say where. Both refuse a request that has
// both Content-Length and Transfer-Encoding, which two programs could take for two different ones.

#include "server/frontend/http/parser.h"

#include <assert.h>
#include <strings.h>

#ifdef HAVE_LLHTTP
#include <llhttp.h>
typedef llhttp_t parser_t;
typedef llhttp_settings_t settings_t;
enum { GO_ON = 0, PAUSE = HPE_PAUSED, IS_COUNTED = F_CONTENT_LENGTH };
#else
#include <http_parser.h>
typedef http_parser parser_t;
typedef http_parser_settings settings_t;
enum { GO_ON = 0, PAUSE = 0, IS_COUNTED = F_CONTENTLENGTH };
#endif

enum line_state { LINE_BEFORE, LINE_INSIDE, LINE_AFTER_CR, LINE_DONE };

struct request_parser {
    parser_t library;
    enum line_state request_line; // only for llhttp
};

static_assert(sizeof(struct request_parser) <= sizeof((struct http_receiver *)0)->state, "it fits");

static int pause_it(parser_t *parser)
{
#ifndef HAVE_LLHTTP
    http_parser_pause(parser, 1);
#endif
    return PAUSE;
}

static void parser_begin(struct request_parser *parser, const settings_t *settings, void *data)
{
#ifdef HAVE_LLHTTP
    llhttp_init(&parser->library, HTTP_REQUEST, settings);
    // http-parser accepts these too. framing.c refuses a bare LF after the head.
    llhttp_set_lenient_optional_cr_before_lf(&parser->library, 1);
    llhttp_set_lenient_spaces_after_chunk_size(&parser->library, 1);
    llhttp_set_lenient_version(&parser->library, 1);
#else
    http_parser_init(&parser->library, HTTP_REQUEST);
#endif
    parser->library.data = data;
    parser->request_line = LINE_BEFORE;
}

// Trailers are dropped, so a Content-Length among them does not conflict with the chunks.
static void allow_length_in_trailers(parser_t *parser)
{
#ifdef HAVE_LLHTTP
    llhttp_set_lenient_chunked_length(parser, (parser->flags & F_CHUNKED) != 0);
#endif
}

// Returns how much was read. *why_out: NULL unless it is no HTTP.
static size_t library_execute(parser_t *parser, const settings_t *settings, struct bytes bytes,
                              const char **why_out)
{
    const char *text = (const char *)bytes.data;
    *why_out = NULL;
#ifdef HAVE_LLHTTP
    enum llhttp_errno error = llhttp_execute(parser, text, bytes.length);
    if (error == HPE_OK) {
        return bytes.length;
    }
    size_t done = (size_t)(llhttp_get_error_pos(parser) - text);
    if (error == HPE_PAUSED) {
        llhttp_resume(parser);
    } else if (error == HPE_PAUSED_UPGRADE) {
        llhttp_resume_after_upgrade(parser);
    } else {
        *why_out = llhttp_get_error_reason(parser);
    }
#else
    if (bytes.length == 0) {
        return 0; // it would take that for the end of the connection
    }
    size_t done = http_parser_execute(parser, settings, text, bytes.length);
    if (HTTP_PARSER_ERRNO(parser) == HPE_PAUSED) {
        http_parser_pause(parser, 0);
    } else if (HTTP_PARSER_ERRNO(parser) != HPE_OK) {
        *why_out = http_errno_description(HTTP_PARSER_ERRNO(parser));
    }
#endif
    return done;
}

#ifdef HAVE_LLHTTP
// Gives llhttp a copy of the request line in ASCII and with CRLF, and returns how much was read.
// No option makes llhttp accept UTF-8 in a target. With the options for a bare LF, version 9.2
// takes "\n\n" here for a single line end, and would miss the end of the head.
static size_t feed_request_line(struct request_parser *parser, const settings_t *settings,
                                struct bytes bytes, const char **why_out)
{
    enum { PLACEHOLDER = '|' }; // valid in a path or query, but not in a method, host or version
    enum line_state state = parser->request_line;
    size_t done = 0;
    while (state != LINE_DONE && done < bytes.length && *why_out == NULL) {
        uint8_t copy[256];
        size_t length = 0;
        while (state != LINE_DONE && done < bytes.length && length + 2 <= sizeof copy) {
            uint8_t byte = bytes.data[done++];
            if (byte == '\n' && state == LINE_INSIDE) {
                copy[length++] = '\r';
            }
            copy[length++] = byte < 0x80 ? byte : PLACEHOLDER;
            if (byte != '\r' && byte != '\n') {
                state = LINE_INSIDE;
            } else if (state != LINE_BEFORE) {
                state = byte == '\r' ? LINE_AFTER_CR : LINE_DONE;
            }
        }
        (void)library_execute(&parser->library, settings, bytes_of(copy, length), why_out);
    }
    parser->request_line = state;
    return done;
}
#endif

// Like library_execute, but both libraries accept UTF-8 and a bare LF in the request line.
static size_t parser_execute(struct request_parser *parser, const settings_t *settings,
                             struct bytes bytes, const char **why_out)
{
    size_t done = 0;
    *why_out = NULL;
#ifdef HAVE_LLHTTP
    done = feed_request_line(parser, settings, bytes, why_out);
    if (*why_out != NULL || done == bytes.length) {
        return done;
    }
    bytes = bytes_of(bytes.data + done, bytes.length - done);
#endif
    return done + library_execute(&parser->library, settings, bytes, why_out);
}

// --- Where it ends -----------------------------------------------------------------------------

static int on_head(parser_t *parser)
{
    struct http_receiver *receiver = parser->data;
    allow_length_in_trailers(parser);
    receiver->has_head = true;
    receiver->is_chunked = (parser->flags & F_CHUNKED) != 0;
    return GO_ON;
}

static int on_all(parser_t *parser)
{
    ((struct http_receiver *)parser->data)->has_all = true;
    return pause_it(parser);
}

static const settings_t receiving = {.on_headers_complete = on_head, .on_message_complete = on_all};

// How many bytes more there must be at least.
static size_t missing_bytes(const parser_t *parser)
{
    enum { CHUNK_END = 7 }; // of its line, and the last chunk
    uint64_t length = parser->content_length;
    if (length == 0 || length == UINT64_MAX) {
        return 1; // it is not known yet
    }
    length = length < UINT32_MAX ? length : UINT32_MAX;
    return parser->flags & F_CHUNKED ? length + CHUNK_END : length;
}

// Scans the new bytes of the message. Returns a description of the fault, or NULL.
static const char *scan_message(struct http_receiver *receiver, struct request_parser *parser,
                                struct bytes message)
{
    assert(receiver->scanned <= message.length);
    const char *why;
    struct bytes fresh =
        bytes_of(message.data + receiver->scanned, message.length - receiver->scanned);
    fresh.length = parser_execute(parser, &receiving, fresh, &why);
    receiver->scanned += fresh.length;
    return why != NULL ? why : http_framing_check(&receiver->framing, fresh, receiver->is_chunked);
}

int http_receive(struct http_receiver *receiver, struct bytes message, size_t *wanted_out,
                 struct reason *reason)
{
    struct request_parser parser;
    const char *why = NULL;
    if (receiver->scanned == 0) {
        parser_begin(&parser, &receiving, receiver);
    } else {
        memcpy(&parser, receiver->state, sizeof parser);
    }
    // The head is scanned up to its limit only, because llhttp has no limit of its own.
    if (!receiver->has_head) {
        size_t length = message.length < HTTP_HEAD_BYTES_MAX ? message.length : HTTP_HEAD_BYTES_MAX;
        why = scan_message(receiver, &parser, bytes_of(message.data, length));
    }
    if (why == NULL && receiver->has_head && !receiver->has_all) {
        why = scan_message(receiver, &parser, message);
    }
    if (why != NULL) {
        return reason_set(reason, ERR_INVALID, "not HTTP/1.1: %s", why);
    }
    if (!receiver->has_head && message.length > HTTP_HEAD_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "the head is longer than %d bytes",
                          HTTP_HEAD_BYTES_MAX);
    }
    if (receiver->has_all) {
        *wanted_out = receiver->scanned;
        *receiver = (struct http_receiver){0};
        return HTTP_ALL_HERE;
    }
    // The library also takes a length from a Content-Length among the trailers.
    bool is_in_body = receiver->has_head && receiver->framing.state != FRAMING_TRAILERS;
    *wanted_out = receiver->scanned + (is_in_body ? missing_bytes(&parser.library) : 1);
    memcpy(receiver->state, &parser, sizeof parser);
    return 0;
}

// --- What is in it -----------------------------------------------------------------------------

struct collected {
    struct http_head *head;
    struct bytes *body;
    struct buffer *joined;
    bool has_value;     // the last header has
    bool is_after_head; // further fields are trailers
    int err;
};

static int stop_at(struct collected *collected, int err)
{
    collected->err = err;
    return -1;
}

// The target begins after the method and its spaces.
static const uint8_t *target_start(struct bytes message)
{
    size_t at = 0;
    while (at < message.length && message.data[at] != ' ') {
        at++;
    }
    while (at < message.length && message.data[at] == ' ') {
        at++;
    }
    return message.data + at;
}

// `at` may point into a copy of the request line.
static int on_target(parser_t *parser, const char *at, size_t length)
{
    struct collected *collected = parser->data;
    collected->head->target.length += length;
    return GO_ON;
}

static int on_name(parser_t *parser, const char *at, size_t length)
{
    struct collected *collected = parser->data;
    struct http_head *head = collected->head;
    if (collected->is_after_head) {
        return GO_ON;
    }
    if (head->headers_count == HTTP_HEADERS_MAX) {
        return stop_at(collected, ERR_LIMIT);
    }
    if (memchr(at, ' ', length) != NULL) {
        return stop_at(collected, ERR_INVALID); // "Host : a", which others may pass over
    }
    head->headers[head->headers_count++] = (struct http_header){.name = bytes_of(at, length)};
    collected->has_value = false;
    return GO_ON;
}

static int on_value(parser_t *parser, const char *at, size_t length)
{
    struct collected *collected = parser->data;
    if (collected->is_after_head) {
        return GO_ON;
    }
    if (collected->has_value) {
        return stop_at(collected, ERR_INVALID); // it goes on in the next line
    }
    struct http_head *head = collected->head;
    head->headers[head->headers_count - 1].value = http_trim(bytes_of(at, length));
    collected->has_value = true;
    return GO_ON;
}

static enum http_verb verb_of(const parser_t *parser)
{
    return parser->method == HTTP_GET       ? HTTP_VERB_GET
           : parser->method == HTTP_HEAD    ? HTTP_VERB_HEAD
           : parser->method == HTTP_POST    ? HTTP_VERB_POST
           : parser->method == HTTP_DELETE  ? HTTP_VERB_DELETE
           : parser->method == HTTP_PUT     ? HTTP_VERB_PUT
           : parser->method == HTTP_PATCH   ? HTTP_VERB_PATCH
           : parser->method == HTTP_OPTIONS ? HTTP_VERB_OPTIONS
                                            : HTTP_VERB_OTHER;
}

static int on_head_end(parser_t *parser)
{
    struct collected *collected = parser->data;
    struct http_head *head = collected->head;
    allow_length_in_trailers(parser);
    collected->is_after_head = true;
    head->verb = verb_of(parser);
    head->is_1_0 = parser->http_major < 1 || (parser->http_major == 1 && parser->http_minor == 0);
#ifdef HAVE_LLHTTP
    head->keeps_alive = llhttp_should_keep_alive(parser) != 0;
#else
    head->keeps_alive = http_should_keep_alive(parser) != 0;
#endif
    head->keeps_alive &= parser->method != HTTP_CONNECT; // what follows is no request
    head->is_chunked = (parser->flags & F_CHUNKED) != 0;
    bool is_counted = !head->is_chunked && (parser->flags & IS_COUNTED) != 0;
    head->length = is_counted ? parser->content_length : 0;
    return GO_ON;
}

static int on_body(parser_t *parser, const char *at, size_t length)
{
    struct collected *collected = parser->data;
    struct buffer *joined = collected->joined;
    struct bytes piece = bytes_of(at, length);
    if (collected->body->length == 0) {
        *collected->body = piece;
        return GO_ON;
    }
    int err = joined->length == 0 ? buffer_append(joined, *collected->body) : 0;
    err = err != 0 ? err : buffer_append(joined, piece);
    *collected->body = buffer_bytes(joined);
    return err == 0 ? GO_ON : stop_at(collected, err);
}

int http_message_read(struct bytes message, struct http_head *head_out, struct bytes *body_out,
                      struct buffer *joined)
{
    static const settings_t settings = {
        .on_url = on_target,
        .on_header_field = on_name,
        .on_header_value = on_value,
        .on_headers_complete = on_head_end,
        .on_body = on_body,
        .on_message_complete = pause_it,
    };
    struct collected collected = {.head = head_out, .body = body_out, .joined = joined};
    struct request_parser parser;
    const char *why;
    head_out->target = bytes_of(target_start(message), 0);
    head_out->headers_count = 0;
    *body_out = (struct bytes){0};
    buffer_clear(joined);
    parser_begin(&parser, &settings, &collected);
    (void)parser_execute(&parser, &settings, message, &why);
    return why != NULL && collected.err == 0 ? ERR_INVALID : collected.err;
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t';
}

struct bytes http_trim(struct bytes text)
{
    while (text.length > 0 && is_blank(text.data[text.length - 1])) {
        text.length--;
    }
    while (text.length > 0 && is_blank(text.data[0])) {
        text = bytes_of(text.data + 1, text.length - 1);
    }
    return text;
}

bool http_name_is(struct bytes name, const char *text)
{
    return name.length == strlen(text) &&
           strncasecmp((const char *)name.data, text, name.length) == 0;
}

struct bytes http_header_find(const struct http_head *head, const char *name)
{
    for (unsigned i = 0; i < head->headers_count; i++) {
        if (http_name_is(head->headers[i].name, name)) {
            return head->headers[i].value;
        }
    }
    return (struct bytes){0};
}

unsigned http_header_count(const struct http_head *head, const char *name)
{
    unsigned count = 0;
    for (unsigned i = 0; i < head->headers_count; i++) {
        count += http_name_is(head->headers[i].name, name);
    }
    return count;
}
