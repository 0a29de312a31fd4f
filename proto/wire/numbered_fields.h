// The conditions and the verdict of a numbered produce on the wire (docs/protocol.md). Messages of
// clients and of peers share these layouts.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

// The number of elements that each takes in its message.
enum { CONDITIONS_ELEMENTS = 2, VERDICT_ELEMENTS = 7 };

void pack_conditions(struct pack *pack, const struct produce_conditions *conditions);
void pack_verdict(struct pack *pack, const struct produce_verdict *verdict);

// These write every field. A kind or an outcome of a later version is ERR_UNSUPPORTED. The limits
// of the conditions are left to produce_conditions_check.
void unpack_conditions(struct unpack *unpack, struct produce_conditions *conditions);
void unpack_verdict(struct unpack *unpack, struct produce_verdict *verdict);
