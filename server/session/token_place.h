// A client's connection counts for one token at a time, or for the clients without a valid token.
// The place belongs to the connection, because HTTP and Redis replace their sessions.
#pragma once

#include "proto/base/latency.h"
#include "server/session/token_usage.h"

struct access_token;
struct service;

// Zeroed, it counts nothing. Only the thread of the connection's loop uses it.
struct token_place {
    struct token_usage *usage;     // a reference
    struct token_traffic *traffic; // in `usage`; NULL if memory was short
};

// Moves the connection to the token, or to the clients without one (NULL). Returns false, and
// changes nothing, if the token has `connections_max` other connections (0: no limit).
bool token_place_move(struct token_place *place, const struct service *service,
                      const struct access_token *token, uint32_t connections_max);

void token_place_leave(struct token_place *place);

static inline void token_place_count(const struct token_place *place, size_t received, size_t sent)
{
    if (place->traffic) {
        counter_add(&place->traffic->received_bytes, received);
        counter_add(&place->traffic->sent_bytes, sent);
    }
}
