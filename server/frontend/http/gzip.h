// Unpacks request bodies that come with Content-Encoding: gzip.
#pragma once

#include "proto/base/bytes.h"

// Returns the unpacked length that the end of the data announces. The real length is larger if the
// data has several members, and the sender may lie.
size_t gzip_announced_length(struct bytes packed);

// Unpacks all members into `out`, which must be empty, and never grows it far beyond `length_max`.
// ERR_LIMIT if the result would be longer, or the data has too many blocks, and ERR_INVALID, both
// with a reason; ERR_MEMORY.
int gzip_unpack(struct bytes packed, size_t length_max, struct buffer *out,
                struct reason *reason) MUST_CHECK;
