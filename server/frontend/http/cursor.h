// The text of cursors for HTTP clients: opaque, short enough for a URL, and of one cluster.
//
// "c" and base64url of: 3 bytes that say which cluster, 2 bytes that check the rest, and then
// numbers of 7 bits a byte, the lowest first: the highest counter, how many actors there are, and
// for each of them how far it is from the actor before and from the highest counter. If the reader
// has accounted for removals (accounted.h), the length of those bytes and the bytes follow. Zeros
// end it, so that no digit is left over. 500 actors whose counters are alike need about 2,700
// characters, and any 500 less than 8,000.
#pragma once

#include "proto/model/version_vector.h"
#include "proto/text/json_writer.h"
#include "server/frontend/http/http.h"

// Which cluster, in the text: 24 bits.
uint32_t cursor_mark_of(struct bytes cluster_uuid);

// Appends the text. `accounted` may be empty. ERR_MEMORY leaves `out` as it was.
int cursor_format(uint32_t mark, const struct version_vector *vector, struct bytes accounted,
                  struct buffer *out) MUST_CHECK;

// Reads it, or "@1042.1,998.2" as the command line shows cursors. ERR_FOREIGN: it is of another
// cluster; ERR_INVALID: it is cut or changed, or no cursor at all; both with a reason. ERR_MEMORY.
// The accounted removals replace the contents of `accounted`, unless that is NULL.
int cursor_parse(uint32_t mark, struct bytes text, struct version_vector *out,
                 struct buffer *accounted, struct reason *reason) MUST_CHECK;

// --- For routes --------------------------------------------------------------------------------

uint32_t http_cursor_mark(const struct http *http);

// Appends the text of a cursor as replies have it. ERR_MEMORY, ERR_INVALID.
int http_cursor_append(const struct http *http, struct bytes encoded,
                       struct buffer *out) MUST_CHECK;

// The same with accounted removals, which may be empty.
int http_cursor_append_accounted(const struct http *http, struct bytes encoded,
                                 struct bytes accounted, struct buffer *out) MUST_CHECK;

// Whether all members of the cluster read cursors with accounted removals.
bool http_cursor_may_account(const struct http *http);

// Writes the keys of a notice about removed events, without braces.
void http_notice_write(uint32_t mark, const struct gone_notice *notice, struct json_writer *to);

// Which cursors of a former cluster a restored cluster accepts. It cuts them to the seals.
enum http_former_cursors {
    HTTP_FORMER_NONE,
    HTTP_FORMER_COVERED,
    HTTP_FORMER_ALL,
};

// Appends what a request needs of the parameter's value, encoded. HTTP_ANSWERED: it is no cursor of
// this cluster, and the client was told so. ERR_MEMORY. `accounted` is as for cursor_parse.
int http_cursor_read(struct http *http, const char *parameter, struct bytes text,
                     enum http_former_cursors accepted, struct buffer *encoded,
                     struct buffer *accounted) MUST_CHECK;
