// Cursors in HTTP requests and answers. proto/model/reading/opaque_cursor.h describes their text.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/json_writer.h"
#include "server/frontend/http/http.h"

uint32_t http_cursor_mark(const struct http *http);

// Appends the text of a cursor as replies have it. ERR_MEMORY, ERR_INVALID.
int http_cursor_append(const struct http *http, struct bytes encoded,
                       struct buffer *out) MUST_CHECK;

// The same with accounted removals, which may be empty.
int http_cursor_append_accounted(const struct http *http, struct bytes encoded,
                                 struct bytes accounted, struct buffer *out) MUST_CHECK;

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
