// The pending events of a durable subscription that wants numbered events only: named holders have
// taken them, and nobody has acknowledged them (docs/internals/groups.md, "Named holders"). PENDING
// names events by time and number, and orders them by this pair.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/numbered/numbered.h"

enum {
    PENDING_ID_LENGTH = 16,   // encoded: the time and the number, big-endian
    NAMED_HOLDERS_MAX = 1024, // of one subscription
};

// A pending event. In the answer to a SUMMARY it is a holder, and its `id` is zero.
struct pending_row {
    struct event_number id;
    uint64_t idle_ms;    // since the event's last delivery, or the holder's last request
    uint32_t count;      // the deliveries of the event, or the pending events of the holder
    struct bytes holder; // its name; empty in the answers to RESEND and CLAIM
};

void pending_id_encode(struct event_number id, uint8_t out[PENDING_ID_LENGTH]);
struct event_number pending_id_decode(const uint8_t encoded[PENDING_ID_LENGTH]);

// ERR_MEMORY leaves `out` as it was.
int pending_id_append(struct buffer *out, struct event_number id) MUST_CHECK;
int pending_row_append(struct buffer *out, const struct pending_row *row) MUST_CHECK;

// Takes a row off the front of *rest, into which its holder points. ERR_INVALID: it is cut.
int pending_row_next(struct bytes *rest, struct pending_row *row_out) MUST_CHECK;
