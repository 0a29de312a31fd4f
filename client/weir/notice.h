// Notices: what has happened, one at a time.
#pragma once

#include "attach.h"
#include "client.h"
#include "outcomes.h"
#include "produce.h"
#include "request.h"
#include "subscribe.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum weir_notice_kind {
    WEIR_NOTICE_EVENT = 1,
    WEIR_NOTICE_PRODUCED = 2,     // the result of a produce without a callback
    WEIR_NOTICE_SUBSCRIBED = 3,   // a node serves the subscription: the first one, and the next
                                  // after each switch
    WEIR_NOTICE_MARK = 4,         // how far a subscription has got
    WEIR_NOTICE_END = 5,          // the last notice of a subscription
    WEIR_NOTICE_CONNECTED = 6,    // to a node: the first, another one, or the same one again
    WEIR_NOTICE_DISCONNECTED = 7, // from a node, or an attempt to connect failed: the next
                                  // address is tried
    WEIR_NOTICE_RESULT = 8,       // the result of a request that is not waited for
    WEIR_NOTICE_ATTACHED = 9,     // a node serves the attachment: the first one, and the next after
                                  // each switch
    WEIR_NOTICE_ACKED = 10,       // the result of acknowledgements
};

enum weir_mark_kind {
    WEIR_MARK_CAUGHT_UP = 1, // everything that the node had when it began to serve it has been
                             // handed out
    WEIR_MARK_HEARTBEAT = 2,
    WEIR_MARK_PROGRESS = 3, // many events in a row did not match
    WEIR_MARK_FRONTIER = 4, // everything up to `at` has been handed out, and nothing can be added
                            // before it
    WEIR_MARK_WAITING = 5,  // stable order waits for the member at.actor, known up to at.counter
    WEIR_MARK_MOVED = 6,    // another node coordinates the durable subscription now: events in
                            // flight may be delivered again
    WEIR_MARK_GONE = 7,     // events may be missing: see `gone`; only with WEIR_ON_GONE_CONTINUE
    WEIR_MARK_SAFE = 8,     // of each produce or transaction, all matching events have been handed
                            // out, or none; only with `safe_point_events`
};

struct weir_mark {
    enum weir_mark_kind kind;
    uint64_t passed;              // events that this node has looked at for the subscription
    struct weir_id at;            // FRONTIER, WAITING
    const struct weir_gone *gone; // GONE; otherwise NULL
};

enum weir_end_reason {
    WEIR_END_REACHED = 1, // the stop or the limit was reached
    WEIR_END_STOPPED = 2, // by weir_unsubscribe or weir_detach
    WEIR_END_ERROR = 3,   // see err and text
    WEIR_END_DELETED = 4, // the durable subscription was deleted
};

struct weir_end {
    enum weir_end_reason reason;
    int err;            // ERROR: INVALID, TIMEOUT, CORRUPT, UNSUPPORTED, BUSY, ...
    const char *text;   // ERROR: why, for people; otherwise NULL
    uint64_t delivered; // events handed out, from all nodes that served it
    // WEIR_ERR_GONE: the cursor from which a new subscription continues after the removed events.
    // NULL if that would skip other events: then use WEIR_ON_GONE_CONTINUE.
    const char *resume_cursor;
    bool has_skipped_plain;  // a read with `number_min` has passed plain events of its namespace
    enum weir_detail detail; // ERROR
};

struct weir_connection {
    const char *address; // as in the options
    const char *cluster; // uuid; "" when disconnected
    const char *node;    // uuid; "" when disconnected
    uint16_t actor;      // of the node; 0: none yet
    bool is_switch;      // CONNECTED: to a different node than before
    int err;             // DISCONNECTED: CONNECT, CLOSED, IO, TIMEOUT, VERSION, FOREIGN, ...
    const char *text;    // DISCONNECTED: why, for people
    uint64_t repeated;   // DISCONNECTED: events that are sent again and may already be stored
    // CONNECTED: if the cluster was restored from a backup, the uuid of the backup's cluster.
    // Otherwise "".
    const char *former_cluster;
    // That uuid, and those of earlier restores, newest first; at most 16.
    const char *const *former_clusters;
    size_t former_clusters_count;
    bool may_lack_former; // the node is a new member that is catching up, and cannot tell yet
    // With `former_cluster`: the strands that came from its backup end below this counter, and no
    // other strand does. 0 if the node does not know it.
    uint64_t restore_counter;
    // For each of `former_clusters`, the cursor that covers its restored events. NULL for a
    // client without access, and with `may_lack_seals`.
    const char *const *former_seals;
    bool may_lack_seals;     // the node cannot tell yet, but will tell a later connection
    enum weir_detail detail; // DISCONNECTED
};

// Only the members for its kind are set. Everything in it is valid until the next call of
// weir_next, weir_wait_next or weir_free, whatever else is called in between.
struct weir_notice {
    enum weir_notice_kind kind;
    uint64_t subscription; // EVENT, SUBSCRIBED, MARK, END. ATTACHED, ACKED: the attachment, whose
                           // events, marks and end are reported like those of a subscription
    void *context;         // of the subscription or attachment
    const struct weir_event *event;
    const struct weir_produced *produced;
    const struct weir_mark *mark;
    const struct weir_end *end;
    const struct weir_connection *connection;
    const struct weir_result *result; // RESULT
    const struct weir_attached *attached;
    const struct weir_acked *acked;
    const char *reads;    // SUBSCRIBED, if the options have no pattern or name: what the token may
                          // read, one of these per line; NULL: all events
    bool has_safe_points; // SUBSCRIBED: WEIR_MARK_SAFE will come
};

// Takes the next notice. WEIR_NOTHING: go on with the connection. Negative: the client has ended
// and cannot be used any more; weir_reason_text says why: WEIR_ERR_MEMORY; WEIR_ERR_VERSION or
// WEIR_ERR_FOREIGN if none of the addresses can be used; or, for a client that does not reconnect,
// why the connection ended.
WEIR_API int weir_next(struct weir *weir, const struct weir_notice **notice_out) WEIR_MUST_CHECK;

// Leaves the node and goes on with the next address. For programs that know better than the
// library, for example after WEIR_ERR_FULL or WEIR_ERR_DENIED.
WEIR_API void weir_leave(struct weir *weir, int64_t now_ns);

#ifdef __cplusplus
}
#endif
