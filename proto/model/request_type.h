// The table of request kinds: what the codec, the server and the client need to know about a kind
// without looking at a request's fields. A column that a row leaves out has its strictest value.
#pragma once

#include "proto/model/reply.h"
#include "proto/model/request.h"

// Who may send a request.
enum request_permission {
    PERMISSION_ADMINISTRATOR = 0, // by token or by the node's socket, even while access is off
    PERMISSION_UNRESTRICTED,      // also clients without a token, while access is off
    PERMISSION_CLIENT,            // also limited tokens: the handler must check their rights
    PERMISSION_ANYBODY,           // also clients whose token is missing or invalid
};

// The part of the server that serves a request.
enum request_handler {
    HANDLER_NONE = 0,     // the front end; a session refuses the request
    HANDLER_IMMEDIATE,    // the session, which fills the reply when it is sent
    HANDLER_FLOW_CONTROL, // the open subscription with the request's id; not checked or answered
    HANDLER_PRODUCE,
    HANDLER_SUBSCRIBE,
    HANDLER_QUERY, // a read of the log
    HANDLER_ATTACH,
    HANDLER_ACK,        // the attachment that the request names
    HANDLER_FIRST_LOOP, // the loop that has the cluster's state
    HANDLER_NUMBERED,   // the leader of the series
};

struct request_type {
    const char *name;      // for error messages; NULL: there is no such kind
    uint32_t elements;     // required on the wire, after kind and id
    enum reply_kind reply; // unless it is an error; 0: none
    enum request_permission permission;
    enum request_handler handler;
    uint16_t after_offset; // see request_after_of; 0: the request has no `after`
    bool is_served_early;  // by a node that has not caught up with its cluster
    bool is_diagnostic;    // shows why a node is not ready, so clients do not wait until it is
};

// docs/protocol.md reserves higher numbers for other messages.
enum { REQUEST_KIND_MAX = 31 };

extern const struct request_type REQUEST_TYPES[REQUEST_KIND_MAX + 1];

// Never NULL: a number that is not a kind has an empty row.
static inline const struct request_type *request_type_of(uint64_t kind)
{
    return &REQUEST_TYPES[kind <= REQUEST_KIND_MAX ? kind : 0];
}

// The cursor that the request waits for; an empty one if its kind has no `after`.
struct request_after request_after_of(const struct request *request);

// The request's kind must have an `after`.
void request_set_after(struct request *request, struct request_after after);
