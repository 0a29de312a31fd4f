// The inside of a core, for the files that make it up.
#pragma once

#include "client/core/client_subscription.h"
#include "client/core/core.h"
#include "client/core/incoming.h"
#include "client/core/pending.h"
#include "client/core/stash.h"

// The last request that was sent in pieces.
struct resumable {
    uint64_t id;
    struct buffer frame;      // until the node has said how much of it to send
    uint32_t held;            // by the node
    uint64_t confirmed_bytes; // of all such requests
};

struct core {
    struct incoming incoming;
    struct buffer out;
    size_t out_sent;
    uint64_t id_last;
    struct pending produces; // in order
    struct pending others;
    struct resumable resumable;
    struct client_subscription *subscriptions;
    bool has_jwt;
    bool is_ready;
    uint64_t data_bytes_max;
    struct buffer held;   // by the node when it said hello: a cursor
    struct reach reach;   // as its last answer to a ping of the core said
    uint64_t reach_count; // of these answers

    struct events events; // of the notice handed out last
    bool has_events;
    struct client_subscription *delivering; // whose they are
    size_t delivering_bytes;
    struct buffer scratch;
    struct buffer early; // the message, handed out last, that had waited for its turn
    struct stash stash;  // what core_next_urgent has passed

    struct duration silence; // half of it
    struct instant hello_until;
    struct instant heard;
    struct instant pinged; // INSTANT_NEVER: no ping is out

    int err;
    bool is_closing; // err counts once nothing incoming is left
    struct reason reason;
    enum error_detail detail; // if a node's error has ended the connection
};

// An open subscription, or one that ended with the last notice; NULL if there is none.
struct client_subscription *core_subscription(const struct core *core, uint64_t id);

// Queues a request that has no answer of its own. ERR_MEMORY, or the core's error.
int core_append(struct core *core, const struct request *request) MUST_CHECK;

// Takes a message of a kind that no reply has. PIECE_OTHER_KIND, ERR_INVALID, ERR_MEMORY.
int core_take_held(struct core *core, struct bytes message) MUST_CHECK;

// Queues the resumable request as one frame, because the node keeps no pieces. ERR_MEMORY.
int core_send_whole(struct core *core) MUST_CHECK;
