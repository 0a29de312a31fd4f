// The valid tokens as of one moment. A table never changes, so any thread may read it. It shares
// most of its memory with the table that it was made from.
#pragma once

#include "proto/model/access/access_fold.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/rights.h"
#include "server/session/access/expired_tokens.h"

struct token_usage;

// A decoded token. It lives as long as any table that has it.
struct access_token {
    _Atomic unsigned references;
    struct uuid id;
    bool is_rule;              // it has no secret, and its rights may have placeholders
    uint8_t hash[HMAC_LENGTH]; // SHA-256 of the token's bytes
    uint64_t expires_ms;       // UINT64_MAX: never
    struct bytes data;         // of its event, which follows the struct
    struct bytes name;
    const uint8_t *key;        // for derived tokens, in `data`; NULL: it may not delegate
    uint32_t connections_max;  // at each node; 0: no limit
    struct token_usage *usage; // a reference, shared with earlier versions of the token
    struct rights rights;
};

enum token_index { TOKENS_BY_ID, TOKENS_BY_HASH, TOKENS_BY_KEY, TOKEN_INDEXES_COUNT };

struct token_table {
    struct token_node *roots[TOKEN_INDEXES_COUNT];
    const struct access_fold *fold; // only compared, never read
    uint64_t now_ms;
    struct expired_tokens expired; // those that were not removed
};

// Makes the table of the fold's tokens that are valid at that time, and calls
// access_fold_forget_changes. `before` is NULL, or the result of the last successful call with this
// fold or any other. If it is of this fold, only the changed and expired tokens cost time.
// ERR_MEMORY changes nothing, and leaves nothing to release.
int token_table_init(struct token_table *table, const struct token_table *before,
                     struct access_fold *fold, uint64_t now_ms) MUST_CHECK;
void token_table_deinit(struct token_table *table); // any thread

// Returns the token that has this hash, or NULL.
const struct access_token *token_table_find(const struct token_table *table,
                                            const uint8_t hash[HMAC_LENGTH]);
// Returns the token or rule with this id, or NULL.
const struct access_token *token_table_find_id(const struct token_table *table,
                                               const struct uuid *id);
// Returns the token whose key begins with `maker`, or NULL.
const struct access_token *token_table_find_maker(const struct token_table *table,
                                                  const uint8_t maker[DERIVED_TOKEN_MAKER_LENGTH]);

// Returns when the first token expires, or UINT64_MAX.
uint64_t token_table_expiry_ms(const struct token_table *table);

// Calls `visit` for each token, in no particular order.
void token_table_each(const struct token_table *table,
                      void (*visit)(void *context, const struct access_token *token),
                      void *context);
