// Requests of HTTP/1.1 in the bytes of a connection. The only file that sees the parser's library.
// A request stays where it was received until all of it has come: the first pass only finds out
// where it ends, and the second one, over a whole head or body, gives views into it.
#pragma once

#include "proto/base/bytes.h"
#include "server/frontend/http/framing.h"

enum {
    HTTP_HEAD_BYTES_MAX = 64 * 1024,
    HTTP_HEADERS_MAX = 100,
};

enum http_verb {
    HTTP_VERB_OTHER,
    HTTP_VERB_GET,
    HTTP_VERB_HEAD,
    HTTP_VERB_POST,
    HTTP_VERB_OPTIONS,
    HTTP_VERB_DELETE,
    HTTP_VERB_PUT,
    HTTP_VERB_PATCH,
};

struct http_header {
    struct bytes name; // as it came: compare with http_name_is
    struct bytes value;
};

// Views into the request; as long as it is not taken.
struct http_head {
    enum http_verb verb;
    struct bytes target; // "/events/food?limit=3"
    struct http_header headers[HTTP_HEADERS_MAX];
    unsigned headers_count;
    bool is_1_0;
    bool keeps_alive;
    bool is_chunked;
    uint64_t length; // of the body; 0: none, or is_chunked
};

// How far a request has come. Zero-initialised: nothing.
struct http_receiver {
    _Alignas(8) uint8_t state[128]; // the library's
    struct http_framing framing;
    size_t scanned;
    bool has_head;
    bool is_chunked; // then nobody knows how long it will be
    bool has_all;
};

// `message` begins with the request, and may have more behind it. 0: more is needed, at least
// *wanted_out bytes from its beginning; receiver->has_head says whether the head is here.
// HTTP_ALL_HERE: it is *wanted_out bytes long, and the receiver ready for the next one.
// ERR_INVALID: it is no HTTP, the reason says why. ERR_LIMIT: the head is too long.
enum { HTTP_ALL_HERE = 1 };
int http_receive(struct http_receiver *receiver, struct bytes message, size_t *wanted_out,
                 struct reason *reason) MUST_CHECK;

// Reads a request whose head is here, and as much of its body: a view into it, or, if it came in
// several chunks, into `joined`. ERR_LIMIT: too many headers. ERR_INVALID: a header whose name has
// a blank, or that goes on in the next line. ERR_MEMORY. After an error, the head has the headers
// before the fault. Values have no blanks around them, and trailers are dropped.
int http_message_read(struct bytes message, struct http_head *head_out, struct bytes *body_out,
                      struct buffer *joined) MUST_CHECK;

// Returns the text without the spaces and tabs around it.
struct bytes http_trim(struct bytes text);
// Names of headers have no case.
bool http_name_is(struct bytes name, const char *text);
// The value of the first header of that name; data NULL: not there.
struct bytes http_header_find(const struct http_head *head, const char *name);
unsigned http_header_count(const struct http_head *head, const char *name);
