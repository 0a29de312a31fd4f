// The optional elements that follow the events of PRODUCE and NUMBERED (docs/protocol.md).
#pragma once

#include "proto/model/request.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

// Writes a bin of LAST_ID_LENGTH bytes.
void pack_last_id(struct pack *pack, const struct last_id *last_id);

// `more` elements are left, at least one. Both return how many of them they have read.
uint32_t unpack_produce_tail(struct unpack *unpack, uint32_t more, struct request_produce *produce);
uint32_t unpack_numbered_tail(struct unpack *unpack, uint32_t more,
                              struct request_numbered *numbered);
