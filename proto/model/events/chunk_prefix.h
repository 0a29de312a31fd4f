// The first events of a chunk, without the cost of the later ones.
#pragma once

#include "proto/base/limits.h"
#include "proto/model/events/chunk.h"

// Replaces `body` by a prefix of the plain body that holds at least `count` events. Event i lies
// between offsets[i] and offsets[i + 1]. The chunk's header was parsed. ERR_CORRUPT, ERR_MEMORY.
int chunk_body_prefix(const struct chunk_header *header, struct bytes chunk, unsigned count,
                      struct buffer *body, uint32_t offsets[CHUNK_EVENTS_MAX + 1]) MUST_CHECK;
