// What the functions of libweir return.
#pragma once

#if defined(__GNUC__)
#define WEIR_API __attribute__((visibility("default")))
#define WEIR_MUST_CHECK __attribute__((warn_unused_result))
#else
#define WEIR_API
#define WEIR_MUST_CHECK
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum weir_err {
    WEIR_ERR_MEMORY = -1,       // an allocation failed
    WEIR_ERR_IO = -2,           // the operating system or the node's disk reported an error
    WEIR_ERR_CORRUPT = -3,      // the bytes are damaged or contradict themselves
    WEIR_ERR_INVALID = -4,      // not a valid id, cursor, pattern, name or option
    WEIR_ERR_LIMIT = -5,        // beyond a limit (docs/protocol.md, "Limits")
    WEIR_ERR_FULL = -6,         // the node's disk is full; reading still works
    WEIR_ERR_VERSION = -8,      // no protocol version in common, or the node is too old
    WEIR_ERR_FOREIGN = -9,      // the node belongs to another cluster
    WEIR_ERR_NOT_FOUND = -10,   // what was asked for does not exist
    WEIR_ERR_TIMEOUT = -11,     // it took longer than allowed
    WEIR_ERR_CLOSED = -12,      // the node closed the connection, or is stopping
    WEIR_ERR_UNKNOWN = -13,     // outcome unknown: it may or may not have happened
    WEIR_ERR_BUSY = -14,        // no room at the moment: try again later
    WEIR_ERR_DENIED = -15,      // the client may not do this, or the node or the cluster cannot in
                                // its present state
    WEIR_ERR_CONNECT = -16,     // cannot connect
    WEIR_ERR_UNSUPPORTED = -17, // valid, but this node or this version of the library cannot do
                                // it
    // The leader refused a produce with conditions (weir/produce.h):
    WEIR_ERR_CONFLICT = -32,     // not the expected version, or a cancelled timer's key
    WEIR_ERR_STALE_EPOCH = -33,  // the producer has used a higher epoch
    WEIR_ERR_SEQUENCE_GAP = -34, // the sequence is not the producer's next

    WEIR_ERR_GONE = -35, // events that were asked for are removed or lost: see enum weir_on_gone
};

// Tells apart the cases of one error, so that programs need not search its text. Later
// versions may add values.
enum weir_detail {
    WEIR_DETAIL_NONE = 0,
    WEIR_DETAIL_NEEDS_TOKEN = 1,   // DENIED: the node needs a token, and the client has none
    WEIR_DETAIL_UNKNOWN_TOKEN = 2, // DENIED: the token or login is not valid, or no longer
    WEIR_DETAIL_MAYBE_GONE = 3,    // GONE: the node cannot tell whether the reader lost an event
    WEIR_DETAIL_CONCURRENCY_CHANGED = 4, // BUSY: the subscription is full; its limit was changed
    WEIR_DETAIL_FETCHING_KEYS = 5, // BUSY: the node is asking the issuer for the key of the JWT
    WEIR_DETAIL_CUT_OFF = -1, // the client has left its node for a node that reaches more members
};

// Positive outcomes.
enum {
    WEIR_NOTHING = 1, // there is nothing, or nothing more
    WEIR_LATE = 2,    // the time is up
    WEIR_WOKEN = 3,   // wake_fd is readable
};

// A short name ("corrupt"), and a sentence for people. Never NULL.
WEIR_API const char *weir_err_name(int err);
WEIR_API const char *weir_err_text(int err);

// Why something was refused, for people. A plain value, written only on failure.
struct weir_reason {
    char text[256];
};

// The version of the library, such as "2.0.0".
WEIR_API const char *weir_version(void);

#ifdef __cplusplus
}
#endif
