// Counts the use that one token makes of this node. The counts outlive changes of the token, and
// any thread may call these functions.
#pragma once

#include <stdatomic.h>

#include "proto/model/access/client_row.h"

// The counts of one token in one loop. Only that loop writes them.
struct token_traffic {
    atomic_uint_fast64_t received_bytes;
    atomic_uint_fast64_t sent_bytes;
    atomic_uint_fast64_t idle;    // HTTP connections between requests
    atomic_uint_fast64_t devices; // connections of MQTT
    uint8_t padding[32];          // two loops never write to one cache line
};

struct token_usage;

struct token_usage *token_usage_new(void); // NULL: no memory
struct token_usage *token_usage_ref(struct token_usage *usage);
void token_usage_unref(struct token_usage *usage); // NULL is fine

// A token has `connections_max` places (0: no limit). When all are held, a new connection borrows
// the place of an idle HTTP connection, or a client's pool could lock its own requests out. The
// lender stays open, because closing it could cut off a request that is on its way.
enum token_admission { TOKEN_REFUSED, TOKEN_HOLDS, TOKEN_BORROWS };

// Counts a connection or a refusal.
enum token_admission token_usage_connect(struct token_usage *usage, uint32_t connections_max);
void token_usage_disconnect(struct token_usage *usage, enum token_admission admission);

// Whether an idle connection may begin a request. Counts a refusal if borrowers leave it no place.
bool token_usage_resume(struct token_usage *usage, uint32_t connections_max);

// Whether the connections that were admitted in this way must become fewer.
bool token_usage_exceeds(const struct token_usage *usage, enum token_admission admission,
                         uint32_t connections_max);

// Returns the counters of a loop, which live as long as the usage. NULL: no memory.
struct token_traffic *token_usage_traffic(struct token_usage *usage, uint32_t loop,
                                          uint32_t loops_count);

// Sets the counts of the row. Returns false if the token was never used.
bool token_usage_read(const struct token_usage *usage, uint32_t loops_count,
                      struct client_row *row);
