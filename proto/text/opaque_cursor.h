// The text of cursors for HTTP clients: opaque, short enough for a URL, and of one cluster.
//
// "c" and base64url of: 3 bytes that say which cluster, 2 bytes that check the rest, and then
// numbers of 7 bits a byte, the lowest first: the highest counter, how many actors there are, and
// for each of them how far it is from the actor before and from the highest counter. If the reader
// has accounted for removals (accounted.h), the length of those bytes and the bytes follow. Zeros
// end it, so that no digit is left over. 500 actors whose counters are alike need about 2,700
// characters, and any 500 less than 8,000.
#pragma once

#include "proto/model/events/version_vector.h"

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

// Whether the text looks like such a cursor. It may still be cut or changed.
bool cursor_is_opaque(const char *text);

// The mark in a text that looks like such a cursor.
uint32_t cursor_mark_in(struct bytes text);

// Whether such a text has the mark of the cluster with this uuid.
bool cursor_is_of_cluster(const char *text, const char *uuid_text);
