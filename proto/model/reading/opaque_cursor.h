// The text of the cursors that HTTP and the command give out: opaque, short enough for a URL, and
// of one cluster.
//
// "c" and base64url of: 3 bytes that say which cluster, 2 bytes that check the rest, and then
// numbers of 7 bits a byte, the lowest first: the highest counter, how many actors there are, and
// for each of them how far it is from the actor before and from the highest counter. If the reader
// has accounted for removals (accounted.h), the length of those bytes and the bytes follow. Zeros
// end it, so that no digit is left over. 500 actors whose counters are alike need about 2,700
// characters, and any 500 less than 8,000.
//
// The reader's rule for leading dots (enum cursor_dots) is not among those bytes. It is the number
// of leading zero groups in the count of actors: none for SKIPPED, one for OPEN, two for MATCHED.
// So 1.3.0 accepts all these cursors, and its own have the rule by which it read.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/removal/accounted.h"

// Which cluster, in the text: 24 bits.
uint32_t cursor_mark_of(struct bytes cluster_uuid);

// Appends the text. `accounted` may be empty. ERR_MEMORY leaves `out` as it was.
int cursor_format(uint32_t mark, const struct version_vector *vector, struct bytes accounted,
                  struct buffer *out) MUST_CHECK;

// Reads it, or the text of libweir (resume_cursor.h). ERR_FOREIGN: it is of another
// cluster; ERR_INVALID: it is cut or changed, or no cursor at all; both with a reason. ERR_MEMORY.
// The accounted removals replace the contents of `accounted`, unless that is NULL.
int cursor_parse(uint32_t mark, struct bytes text, struct version_vector *out,
                 struct buffer *accounted, struct reason *reason) MUST_CHECK;

// The same for a cursor of any cluster, so it never returns ERR_FOREIGN.
int cursor_parse_any(const char *text, struct version_vector *out, struct buffer *accounted,
                     struct reason *reason) MUST_CHECK;

// Returns the rule of a cursor in either form. It is open if the text is not a cursor.
enum cursor_dots cursor_dots_of(const char *text);

// Whether the text looks like such a cursor. It may still be cut or changed.
bool cursor_is_opaque(const char *text);

// Whether `name` is this uuid, or an opaque cursor of the cluster with this uuid.
bool cursor_names_cluster(const char *name, const char *uuid_text);

// These two convert a cursor in either form. They replace the contents of `out`, which must not
// hold `text`, and add a NUL that does not count. ERR_INVALID, ERR_MEMORY.

// Makes the opaque text for the cluster with this uuid. If that is empty or zero, as at a node that
// has not joined a cluster, it makes the text of libweir.
int cursor_to_opaque(const char *text, const char *uuid_text, struct buffer *out) MUST_CHECK;

// Makes the text of libweir, which names no cluster. A failure has a reason.
int cursor_to_bare(const char *text, struct buffer *out, struct reason *reason) MUST_CHECK;
