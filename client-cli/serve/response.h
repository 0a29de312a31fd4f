// The HTTP response that a reply event stands for.
#pragma once

#include "client/weir.h"
#include "proto/base/bytes.h"

#define HEADER_PREFIX "header."               // of the attributes of requests and replies
#define RESPONSE_CGI_TYPE "application/x-cgi" // the data begins with header lines

enum { RESPONSE_HEADERS_MAX = 100, RESPONSE_HEAD_BYTES_MAX = 16 * 1024 };

struct header {
    const char *name;
    const char *value;
};

struct response {
    unsigned status;
    struct header headers[RESPONSE_HEADERS_MAX];
    size_t headers_count;
    char text[RESPONSE_HEAD_BYTES_MAX]; // the headers point into it
    size_t text_length;
    struct bytes body; // a view of the reply
};

// A response that weir gives in place of a worker's.
struct refusal {
    unsigned status;
    const char *text;
};

// Whether the bytes are a token of RFC 9110, as methods and the names of headers are.
bool header_is_token(struct bytes name);

// Fills `response`. ERR_INVALID with a reason, if the reply reports an error or is not valid HTTP.
int response_parse(struct response *response, const struct weir_event *reply,
                   struct reason *reason) MUST_CHECK;
