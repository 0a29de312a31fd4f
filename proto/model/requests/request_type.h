// The table of request kinds: what the codec, the server and the client need to know about a kind
// without looking at a request's fields. A column that a row leaves out has its strictest value.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"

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

// The part of the first loop that serves a call (server/session/call.h).
enum request_route {
    ROUTE_NONE = 0, // the request never becomes a call
    ROUTE_CONSUMER,
    ROUTE_SUBSCRIPTIONS,
    ROUTE_LEASES,
    ROUTE_CLUSTER,
    ROUTE_ACCESS,
    ROUTE_RETENTION,
    ROUTE_PARKED,
};

enum { REQUEST_VIEWS_MAX = 8 };

struct request_type {
    const char *name;      // for error messages; NULL: there is no such kind
    uint32_t elements;     // required on the wire, after kind and id
    enum reply_kind reply; // unless it is an error; 0: none
    enum request_permission permission;
    enum request_handler handler;
    uint16_t after_offset; // see request_after_of; 0: the request has no `after`
    bool is_served_early;  // by a node that has not caught up with its cluster
    bool is_diagnostic;    // shows why a node is not ready, so clients do not wait until it is

    // Only for calls. These are offsets in struct request; 0: the request has no such field.
    enum request_route route;
    uint16_t subscription_offset;      // the name of a durable subscription
    uint16_t rights_offset;            // the session overwrites them with those of its token
    uint16_t client_offset;            // the session overwrites it with the client's name
    uint16_t definition_offset;        // a struct subscription_definition
    uint16_t views[REQUEST_VIEWS_MAX]; // all its other struct bytes, except `after`
};

// docs/protocol.md reserves higher numbers for other messages.
enum { REQUEST_KIND_MAX = 33 };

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

// Returns the field at an offset from the request's row, or NULL if that offset is 0.
static inline void *request_field(struct request *request, uint16_t offset)
{
    return offset != 0 ? (char *)request + offset : NULL;
}

// Return the name of the durable subscription and the client's rights. They are empty if the
// request's kind has no such field.
struct bytes request_subscription_of(const struct request *request);
struct bytes request_rights_of(const struct request *request);

// Copies a request whose kind has a route. The views of the copy point into `data`, which has room
// for request_views_length bytes.
size_t request_views_length(const struct request *request);
void request_copy(const struct request *request, uint8_t *data, struct request *copy_out);
