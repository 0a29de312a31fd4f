// A client's connection counts for one token at a time, or for the clients without a valid token.
// The place belongs to the connection, because HTTP and Redis replace their sessions.
#pragma once

#include "proto/base/latency.h"
#include "server/session/access/token_usage.h"

struct access_token;
struct service;

// Zeroed, it counts nothing. Only the thread of the connection's loop uses it.
struct token_place {
    struct token_usage *usage;     // a reference
    struct token_traffic *traffic; // in `usage`; NULL if memory was short
    enum token_admission admission;
    uint32_t admitted_max; // the token's limit at the admission
    bool is_idle;
    bool is_device;
};

// Moves the connection to the token, or to the clients without one (NULL). Returns false, and
// changes nothing, if other connections use all `connections_max` places (0: no limit).
bool token_place_move(struct token_place *place, const struct service *service,
                      const struct access_token *token, uint32_t connections_max);

void token_place_leave(struct token_place *place);

// An idle connection lends its place, and must call token_place_move before its next request.
static inline void token_place_set_idle(struct token_place *place, bool is_idle)
{
    if (place->traffic && place->is_idle != is_idle) {
        counter_add(&place->traffic->idle, is_idle ? 1 : UINT64_MAX);
    }
    place->is_idle = is_idle;
}

// A device is a connection of MQTT. It stays one when it moves.
static inline void token_place_set_device(struct token_place *place, bool is_device)
{
    if (place->traffic && place->is_device != is_device) {
        counter_add(&place->traffic->devices, is_device ? 1 : UINT64_MAX);
    }
    place->is_device = is_device;
}

static inline void token_place_count(const struct token_place *place, size_t received, size_t sent)
{
    if (place->traffic) {
        counter_add(&place->traffic->received_bytes, received);
        counter_add(&place->traffic->sent_bytes, sent);
    }
}
