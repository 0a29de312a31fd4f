// Counts the use that one token makes of this node. The counts outlive changes of the token, and
// any thread may call these functions.
#pragma once

#include <stdatomic.h>

#include "proto/model/client_row.h"

// The bytes of one token in one loop. Only that loop writes them.
struct token_traffic {
    atomic_uint_fast64_t received_bytes;
    atomic_uint_fast64_t sent_bytes;
    uint8_t padding[48]; // two loops never write to one cache line
};

struct token_usage;

struct token_usage *token_usage_new(void); // NULL: no memory
struct token_usage *token_usage_ref(struct token_usage *usage);
void token_usage_unref(struct token_usage *usage); // NULL is fine

// Counts a connection, or a refusal if there are `connections_max` already (0: no limit). Returns
// whether the connection was counted.
bool token_usage_connect(struct token_usage *usage, uint32_t connections_max);
void token_usage_disconnect(struct token_usage *usage);

// Returns the counters of a loop, which live as long as the usage. NULL: no memory.
struct token_traffic *token_usage_traffic(struct token_usage *usage, uint32_t loop,
                                          uint32_t loops_count);

// Sets the counts of the row. Returns false if the token was never used.
bool token_usage_read(const struct token_usage *usage, uint32_t loops_count,
                      struct client_row *row);
