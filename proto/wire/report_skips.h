// The optional element of a REPORT that tells of skipped events.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

// Packs nothing unless they are given.
void pack_skips(struct pack *pack, const struct request_skips *skips);

// The reason points into the message. A failure stays in `unpack`.
void unpack_skips(struct unpack *unpack, struct request_skips *skips);
