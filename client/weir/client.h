// Creating and freeing a client, and its options.
#pragma once

#include "outcomes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// A client of one cluster. It is connected to one node at a time, and reconnects as often as
// needed, to any node that answers. Subscriptions and produces outlive connections.
struct weir;

// When the client reconnects. If it does not, it has ended, with the error of the last attempt or
// of the connection: weir_next first hands out everything that was received, and then returns that
// error.
enum weir_reconnect {
    WEIR_RECONNECT_ALWAYS = 0,
    WEIR_RECONNECT_LATER = 1, // not if each address was tried once and none could be connected
    WEIR_RECONNECT_NEVER = 2, // also not when the connection is lost
};

// Selects how a subscription or attachment reacts when undelivered events are removed or lost.
enum weir_on_gone {
    WEIR_ON_GONE_FAIL = 0,     // it ends with WEIR_ERR_GONE
    WEIR_ON_GONE_CONTINUE = 1, // it hands out WEIR_MARK_GONE, and then the events that are left
};

struct weir_options {
    size_t size;

    // Nodes of one cluster: "host:port", "host", "[::1]:3000", "/path/of/a/unix/socket", "./path".
    const char *const *addresses; // NULL: localhost
    size_t addresses_count;       // at most 64
    // They are tried in turn, starting with a random one to spread clients over the nodes, or with
    // the first.
    bool begins_with_first;

    const char *name;    // of the program, for the nodes' logs; at most 128 bytes
    const char *cluster; // uuid of the cluster to use; NULL: that of the first node that answers.
                         // Nodes of other clusters are not used, because cursors mean nothing
                         // there

    uint32_t connect_timeout_ms; // for connecting, and then again for the answer to hello; 0: 5 s
                                 // each
    uint32_t silence_ms; // a node that is silent for this long while an answer is due is given up
                         // (it is asked once in between); 0: 20 s

    // A batch of events is sent once it has this many events or bytes, or is this old: see
    // weir/produce.h.
    uint32_t batch_events_max; // 0: 4096; at most 65,536
    uint32_t batch_bytes_max;  // 0: 256 KiB; at most 16 MiB
    uint32_t linger_us;        // 0: sent with the next output

    // Limits for events without a result. Beyond them, weir_produce returns WEIR_ERR_BUSY.
    uint32_t pending_events_max; // 0: 262,144; at most 4,194,304
    uint64_t pending_bytes_max;  // 0: 64 MiB

    uint64_t seed; // for random back-off times and the first address; 0: weir_open takes a random
                   // one, weir_new derives one from the time

    int wake_fd; // blocking layer: waits end when it becomes readable; 0: none

    enum weir_reconnect reconnect;

    bool repeats; // send a produce as a new one where it would end as unknown: if it had been
                  // stored, it is then stored twice. See weir/produce.h
    bool retries; // send produces again that a node did not store because it cannot accept events
                  // now, or is busy: to another one, or later. `repeats` includes this

    // For weir_open: speak TLS, and only to nodes whose certificate has the name or IP address by
    // which they are in `addresses`. Unix sockets have no need of it.
    bool tls;
    const char *tls_ca_file; // PEM of the authorities to trust instead of the system's; implies tls

    const char *token; // who the client is: "weir_..." or a JWT; NULL: nobody. Without TLS, a
                       // client of weir_open only gives it to nodes on its own machine
    bool insecure;     // for weir_open: also to others, where everyone on the way can read it

    uint64_t on_gone; // an enum weir_on_gone; this wide, so that it lies past the earlier padding

    // The client neither produces nor reads events. If its token has --admin or --monitor, a node
    // that has its maximum of connections still accepts it.
    uint64_t only_administers; // 0 or 1

    // For weir_open: log in with this certificate, unless there is a token. Implies tls. Files that
    // have changed are read again, whenever a token source would be called, and to the same effect.
    const char *tls_certificate_file; // PEM: the client's certificate, and then its chain
    const char *tls_key_file;         // PEM without a password; NULL: it is in the same file
};

// Makes a client that does no I/O. Nothing happens before the first weir_tick. `now_ns`: see
// weir/connection.h. WEIR_ERR_INVALID with a reason (may be NULL), WEIR_ERR_UNSUPPORTED (an option
// of a later version of the library), WEIR_ERR_MEMORY.
WEIR_API int weir_new(const struct weir_options *options, int64_t now_ns, struct weir **weir_out,
                      struct weir_reason *reason) WEIR_MUST_CHECK;

// The same function under a name that libraries before 2.0.0 lack. Their structs and their buffer
// for a token are shorter than this header says, so the loader must end a program that meets one.
WEIR_API int weir_new_v2(const struct weir_options *options, int64_t now_ns, struct weir **weir_out,
                         struct weir_reason *reason) WEIR_MUST_CHECK;
#define weir_new weir_new_v2

enum { WEIR_TOKEN_TEXT_SIZE = 16384 }; // a JWT may have 15,000 characters

// Writes the program's current token ("weir_..." or a JWT) as a C string, for example from a file.
// Returns false if it cannot. It must not call the library.
typedef bool weir_token_source(void *context, char token_out[WEIR_TOKEN_TEXT_SIZE]);

// Lets a client that was made with a token survive its rotation. The client calls `source` for each
// new connection, and when a node denies a request. If the token has changed, the client reconnects
// to the same node, even with WEIR_RECONNECT_NEVER. Subscriptions and attachments continue, and the
// denied produces and reads are sent again. If the token is unchanged, or `source` fails or gives
// an invalid text, the client keeps its token and the denial is final. NULL: no source.
//
// A node ends the connection when its JWT expires, and the client goes on in the same way. `source`
// may get a new JWT at each call: if that is denied at once too, the denial is final.
WEIR_API void weir_set_token_source(struct weir *weir, weir_token_source *source, void *context);

// Whether wildcards match a dot at the beginning of a name's part, as in "/users/.bob".
enum weir_dots {
    // They do from cluster format 5 on. A reader that continues from weir_resume_cursor, or from a
    // cursor of HTTP or the command, keeps the rule that it began with.
    WEIR_DOTS_AUTO = 0,
    WEIR_DOTS_SKIP = 1,
    WEIR_DOTS_MATCH = 2, // durable subscriptions need format 5
};

// Sets the rule for the patterns of all later calls. Only a program that stores the rule with its
// own position needs this. A durable subscription that exists keeps its rule.
WEIR_API void weir_set_dots(struct weir *weir, enum weir_dots dots);

// Returns the rule that was set, or else that of a new reader at the last connected node.
// WEIR_DOTS_AUTO: none was set, and no node has answered yet.
WEIR_API enum weir_dots weir_get_dots(const struct weir *weir);

// Frees the client and, if it is a blocking one, closes its socket. Pending results are dropped,
// and their callbacks are not called. NULL is allowed. Do not call this from a callback.
WEIR_API void weir_free(struct weir *weir);

#ifdef __cplusplus
}
#endif
