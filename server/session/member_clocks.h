// The clocks of the other members, as every loop may read them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct service;

// Translates a timestamp of this actor to this node's clock. Returns false, and the timestamp as it
// is, if the node has not learnt that actor's clock.
bool member_clocks_translate(const struct service *service, uint16_t actor, uint64_t timestamp_ms,
                             uint64_t *own_ms_out);
