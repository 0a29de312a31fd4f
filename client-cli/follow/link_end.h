// The connection of a link or a connector to one cluster. It is never resumed: each attempt opens a
// new one.
#pragma once

#include "client-cli/common/connection_options.h"
#include "client-cli/common/position_check.h"
#include "client-cli/follow/link_cluster.h"
#include "proto/base/instant.h"

enum { LINK_END_CONNECT_TIMEOUT_MS = 10000 };

struct link_end {
    const struct connection_options *options;
    uint32_t silence_ms;         // as in struct weir_options
    uint32_t connect_timeout_ms; // 0: as in `options`, or LINK_END_CONNECT_TIMEOUT_MS
    int wake_fd;
    size_t first;        // the address that is tried first, modulo their number
    bool avoids_cut_off; // link_end_open calls link_end_choose_best

    struct weir *weir;     // NULL: closed
    uint64_t subscription; // 0: it has none
    bool has_safe_points;  // the subscription gets WEIR_MARK_SAFE
    struct link_cluster cluster;
    char *seals[LINK_FORMER_MAX];  // owns those of `cluster`
    struct version_vector held;    // by the node, at the last link_end_read_newest
    char failure[LINK_STUCK_SIZE]; // why the last call has failed
};

// All functions that return int return 0, WEIR_WOKEN, or a negative error with `failure` set.
int link_end_open(struct link_end *end) MUST_CHECK;
void link_end_close(struct link_end *end);

// Moves to the node that reaches the most members. Later, a better node ends the connection.
int link_end_choose_best(struct link_end *end) MUST_CHECK;

// Whether a connection without a subscription or a request has ended. It sends nothing.
bool link_end_is_lost(struct link_end *end);

// Fails if the token or the authorities cannot be read. It needs only `options`.
int link_end_check_files(struct link_end *end) MUST_CHECK;

// Fails if one of the addresses leads to another cluster than the open connection. Addresses that
// cannot be reached are passed over.
int link_end_check_addresses(struct link_end *end) MUST_CHECK;

// Sets `failure`, and returns `err`.
int link_end_fail(struct link_end *end, int err, const char *text);

// Takes the outcome and the reason of a function that has used `weir`, and returns that outcome.
int link_end_take(struct link_end *end, int outcome, const struct reason *reason) MUST_CHECK;

// Waits for the result of a request whose call has returned `err`. A refusal is an error too.
int link_end_result(struct link_end *end, int err, uint64_t ticket,
                    const struct weir_result **result_out) MUST_CHECK;

// Reads the version of a namespace linearizably, and then its newest event, or NULL. The event is
// valid until the next request.
int link_end_read_newest(struct link_end *end, const char *name, uint64_t *version_out,
                         const struct weir_event **event_out) MUST_CHECK;

// Reads an event, which is valid until the next request. NULL: the node does not have it.
int link_end_get(struct link_end *end, struct weir_id id,
                 const struct weir_event **event_out) MUST_CHECK;

// Begins the end's subscription, and waits until the node serves it. It sets `options.size`.
int link_end_subscribe(struct link_end *end, struct weir_subscribe_options options) MUST_CHECK;

// Takes the next notice that is not one of an earlier subscription. Also returns WEIR_LATE. The end
// of the subscription is an error, unless that has reached its stop.
int link_end_next_notice(struct link_end *end, struct instant until,
                         const struct weir_notice **notice_out) MUST_CHECK;

// The cursor after the notices so far, as from weir_resume_cursor.
int link_end_read_cursor(struct link_end *end, const char **cursor_out) MUST_CHECK;

// As position_check.
int link_end_check_position(struct link_end *end, const char *cursor,
                            struct position_finding *finding_out) MUST_CHECK;
