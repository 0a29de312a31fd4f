// A client's connection in the Redis protocol: commands out, replies in.
#pragma once

#include "proto/base/err.h"
#include "tests/simulation/harness/world.h"

// A reply without its nesting. The views are valid until `take` returns.
struct redis_reply {
    char type;           // its first byte: '-' is an error
    struct bytes text;   // of an error, a status or a single string
    int64_t integer;     // of the type ':'
    struct bytes *words; // all of its bulk strings, in order
    uint32_t words_count;
    struct bytes whole; // as it came
};

struct redis_connection {
    struct endpoint endpoint;
    struct world *world;
    // May send, and close the connection.
    void (*take)(struct redis_connection *connection, const struct redis_reply *reply);
    // The node has closed the connection.
    void (*closed)(struct redis_connection *connection);
    struct buffer in;
    struct bytes *words;
    uint32_t words_capacity;
    unsigned machine;
    uint32_t life; // of the machine, when the connection began
};

// The owner sets `world`, `take` and `closed` in a zeroed struct. Returns false if nobody listens.
bool redis_connection_open(struct redis_connection *connection, unsigned machine);
void redis_connection_close(struct redis_connection *connection); // `closed` is not called
void redis_connection_deinit(struct redis_connection *connection);

static inline bool redis_connection_is_open(const struct redis_connection *connection)
{
    return connection->endpoint.connection;
}

// Sends the words of `line`, which single spaces separate, and then `last` unless it is empty.
void redis_connection_send(struct redis_connection *connection, const char *line,
                           struct bytes last);

// Whether the reply is an error that begins with this word.
bool redis_reply_is_error(const struct redis_reply *reply, const char *prefix);
