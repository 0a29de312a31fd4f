// Tokens that a node is told to know, as if the events of access said so.
#pragma once

#include "proto/model/access/rights.h"
#include "server/session/access/access.h"
#include "tests/unit/check_main.h"

struct given_token {
    uint8_t hash[HMAC_LENGTH]; // SHA-256 of the token's bytes
    struct rights rights;
};

static inline void give_access(struct node *node, bool is_on, bool is_closed,
                               const struct given_token *tokens, size_t count)
{
    struct access_fold fold = {0};
    uint64_t until_ms = UINT64_MAX;
    for (size_t i = 0; i < count; i++) {
        struct buffer rights = {0};
        ck_assert_int_eq(rights_encode(&tokens[i].rights, &rights), 0);
        struct access_event event = {
            .kind = ACCESS_GRANTED,
            .id = {.counter = 1, .actor = 1},
            .about = {{(uint8_t)(i + 1)}},
            .name = bytes_of_text("given"),
            .rights = buffer_bytes(&rights),
        };
        memcpy(event.hash, tokens[i].hash, sizeof event.hash);
        ck_assert_int_eq(access_fold_add(&fold, &event), 0);
        buffer_deinit(&rights);
    }
    ck_assert_int_eq(node_set_access(node, &fold, is_on, is_closed, 0, &until_ms), 0);
    access_fold_deinit(&fold);
}
