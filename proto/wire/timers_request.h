// The elements of TIMERS, for the codecs of requests. Errors stay in `pack` and `unpack`.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

// Writes the elements that follow `after`.
void pack_timers(struct pack *pack, const struct request_timers *timers);

void unpack_timers(struct unpack *unpack, struct request_timers *timers);
