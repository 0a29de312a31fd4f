// Rows of durable subscriptions: what a node says of each.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/subscriptions/subscription_definition.h"

enum subscription_row_flag {
    // The node coordinates it or has asked who does; without it what stands below is 0.
    SUBSCRIPTION_ROW_COORDINATED = 1 << 0,
    // Bits 1, 5 and 6 belong to the encoding; see subscription_row.c.
    // The lag is 0, but there may be events that are not done.
    SUBSCRIPTION_ROW_LAG_UNKNOWN = 1 << 2,
    // It has GROUP_OPEN_MAX unfinished events, and reads no further until some are done.
    SUBSCRIPTION_ROW_AT_OPEN_LIMIT = 1 << 3,
    SUBSCRIPTION_ROW_DELAYED_KNOWN = 1 << 4,
};

// From this bit on, the flags say which options were changed in place (tuning.h).
enum { SUBSCRIPTION_ROW_TUNED_SHIFT = 8 };

struct subscription_row {
    struct bytes name;
    struct event_id generation;
    struct subscription_definition definition; // decoded, all of its patterns have the same rule
    struct bytes cursor;       // of its position, encoded: the vector without what is above it
    uint64_t lag_events;       // wanted, held here and not done
    uint64_t lag_ms;           // how old the oldest of them is
    uint32_t voids;            // creations that do not hold
    struct event_id void_last; // the highest of them; none: there are none
    uint32_t flags;            // enum subscription_row_flag
    uint64_t delayed;          // events that wait for the end of a retry delay

    uint16_t coordinator; // its actor
    uint32_t consumers;
    uint64_t in_flight;
    uint64_t waiting;
    uint64_t delivered; // this and the following since it is coordinated there
    uint64_t redelivered;
    uint64_t acked;
    uint64_t parked;
};

// One consumer of a subscription that is shown.
struct subscription_consumer {
    uint64_t id;          // at its coordinator
    uint16_t actor;       // of the node that its connection is to
    uint32_t in_flight;   // events
    uint64_t attached_ms; // for how long it has been there
    uint64_t delivered;
    uint64_t acked;
    struct bytes client; // the name that the client gave itself, and its address
};

enum { CONSUMER_CLIENT_BYTES_MAX = 255 };

// As rows, below. The client is at most CONSUMER_CLIENT_BYTES_MAX.
int subscription_consumer_append(struct buffer *out,
                                 const struct subscription_consumer *consumer) MUST_CHECK;
int subscription_consumer_next(struct bytes *rest,
                               struct subscription_consumer *consumer_out) MUST_CHECK;

// Sets the lag of the first row. A count of 0 that is not complete makes it unknown. A complete
// count also limits `delayed`, which may include removed events.
void subscription_row_set_lag(struct buffer *rows, uint64_t lag_events, bool is_complete);

// Fixed layout, big-endian (docs/protocol.md). The definition must be sound. ERR_MEMORY leaves
// `out` as it was.
int subscription_row_append(struct buffer *out, const struct subscription_row *row) MUST_CHECK;

// Takes a row off the front of *rest, into which its views point. ERR_INVALID: it is cut, or its
// definition or cursor is none.
int subscription_row_next(struct bytes *rest, struct subscription_row *row_out) MUST_CHECK;
