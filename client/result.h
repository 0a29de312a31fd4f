// What an answer says, in the words of the public API.
#pragma once

#include "client/requests.h"

// Fills asked->result from asked->reply.
void result_fill(struct asked *asked);

// Replaces `out` by an encoded cursor as text with a NUL. ERR_CORRUPT and ERR_MEMORY leave it
// empty.
int result_write_cursor(struct bytes encoded, struct buffer *out) MUST_CHECK;

// *gone_out points into the notice's bytes and into `text`. ERR_CORRUPT, ERR_MEMORY.
int result_view_gone(const struct gone_notice *notice, struct buffer *text,
                     struct weir_gone *gone_out) MUST_CHECK;
