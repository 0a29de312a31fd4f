// The names of wire errors: the table that docs/protocol.md lists.

#include "proto/model/requests/reply.h"

const char *wire_error_name(enum wire_error error)
{
    static const char *const NAMES[] = {
        [WIRE_MALFORMED] = "malformed",
        [WIRE_UNKNOWN_MESSAGE] = "unknown_message",
        [WIRE_VERSION] = "version",
        [WIRE_NO_HELLO] = "no_hello",
        [WIRE_FRAME_TOO_LARGE] = "frame_too_large",
        [WIRE_DUPLICATE_ID] = "duplicate_id",
        [WIRE_NEEDS_TLS] = "needs_tls",
        [WIRE_INVALID_NAMESPACE] = "invalid_namespace",
        [WIRE_INVALID_GLOB] = "invalid_glob",
        [WIRE_INVALID_ID] = "invalid_id",
        [WIRE_INVALID_CURSOR] = "invalid_cursor",
        [WIRE_INVALID_EVENT] = "invalid_event",
        [WIRE_INVALID_ARGUMENT] = "invalid_argument",
        [WIRE_TOO_LARGE] = "too_large",
        [WIRE_NOT_FOUND] = "not_found",
        [WIRE_TIMEOUT] = "timeout",
        [WIRE_DISK_FULL] = "disk_full",
        [WIRE_UNKNOWN_OUTCOME] = "unknown_outcome",
        [WIRE_CORRUPT] = "corrupt",
        [WIRE_SHUTTING_DOWN] = "shutting_down",
        [WIRE_BUSY] = "busy",
        [WIRE_UNSUPPORTED] = "unsupported",
        [WIRE_INTERNAL] = "internal",
        [WIRE_NOT_MEMBER] = "not_member",
        [WIRE_REFUSED] = "refused",
        [WIRE_NOT_IN_FLIGHT] = "not_in_flight",
        [WIRE_EXISTS] = "exists",
        [WIRE_DENIED] = "denied",
        [WIRE_NO_LEADER] = "no_leader",
        [WIRE_NEEDS_UPGRADE] = "needs_upgrade",
        [WIRE_GONE] = "gone",
        [WIRE_OUT_OF_REACH] = "out_of_reach",
        [WIRE_UNSETTLED] = "unsettled",
    };
    bool is_known = (size_t)error < sizeof NAMES / sizeof *NAMES && NAMES[error];
    return is_known ? NAMES[error] : "unknown_error";
}

const char *error_detail_name(enum error_detail detail)
{
    switch (detail) {
    case DETAIL_NONE:
        break;
    case DETAIL_NEEDS_TOKEN:
        return "needs_token";
    case DETAIL_UNKNOWN_TOKEN:
        return "unknown_token";
    case DETAIL_MAYBE_GONE:
        return "maybe_gone";
    case DETAIL_CONCURRENCY_CHANGED:
        return "concurrency_changed";
    case DETAIL_FETCHING_KEYS:
        return "fetching_keys";
    }
    return NULL;
}
