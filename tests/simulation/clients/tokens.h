// Administrators, who add, change and remove tokens and turn access on and off, on any node; and
// guests, who read with a token or without one. In runs without access there are none of them.
#pragma once

#include "proto/base/hmac.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/harness/world.h"

struct token {
    char name[8];
    bool is_known; // its bytes were told
    uint8_t bytes[TOKEN_LENGTH];
    uint8_t hash[HMAC_LENGTH];
};

struct tokens;
struct tokens *tokens_new(struct world *world);
void tokens_free(struct tokens *tokens);
void tokens_start(struct tokens *tokens);

// For somebody who connects. NULL: he comes through the node's own socket, as an administrator.
const struct token *tokens_lend(struct tokens *tokens);

// When no fault is left every token is tried on every machine, and none. Whether all were served
// that should be, and nobody else.
bool check_tokens_are_tried(struct world *world);
void check_tokens_failed(struct world *world, int64_t waited_ms);
