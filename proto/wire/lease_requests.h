// Decodes the elements of TAKE, SETTLE and PENDING, for request_decode.c. Errors stay in `unpack`.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/unpack.h"

void unpack_take(struct unpack *unpack, struct request_take *take);
void unpack_settle(struct unpack *unpack, struct request_settle *settle);
void unpack_pending(struct unpack *unpack, struct request_pending *pending);
