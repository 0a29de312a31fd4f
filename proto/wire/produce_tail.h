// The optional elements that follow the events of PRODUCE and NUMBERED (docs/protocol.md).
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

// Writes a bin of LAST_ID_LENGTH bytes.
void pack_last_id(struct pack *pack, const struct last_id *last_id);

struct last_id unpack_last_id(struct unpack *unpack);

enum { LANE_ATTEMPT_LENGTH = 32 };
void lane_attempt_encode(const struct lane_attempt *attempt, uint8_t out[LANE_ATTEMPT_LENGTH]);
// Fails the cursor if the numbers are out of order.
struct lane_attempt lane_attempt_decode(struct unpack *unpack, const uint8_t *encoded);

// The elements after the events of a PRODUCE: how many there are, and how long they are.
uint32_t produce_tail_elements(const struct request_produce *produce);
size_t produce_tail_length(const struct request_produce *produce);
void pack_produce_tail(struct pack *pack, const struct request_produce *produce);

// `more` elements are left, at least one. Both return how many of them they have read.
uint32_t unpack_produce_tail(struct unpack *unpack, uint32_t more, struct request_produce *produce);
uint32_t unpack_numbered_tail(struct unpack *unpack, uint32_t more,
                              struct request_numbered *numbered);
