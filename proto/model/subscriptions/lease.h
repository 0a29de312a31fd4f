// A lease lets a worker without a connection finish an event of a durable subscription. It names
// everything that the coordinator needs, so it is valid at any node (docs/internals/groups.md,
// "Leases").
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

enum {
    LEASE_LENGTH = 28,      // encoded: the generation as a key, the holder, the event as a key
    LEASE_TEXT_LENGTH = 38, // base64url of these bytes
    LEASE_HOLDER_NAME_BYTES_MAX = 200,
    TAKE_EVENTS_MAX = 10000, // of one TAKE; also the leases of one SETTLE
    TAKE_WAIT_MS_MAX = 300000,
};

struct lease {
    struct event_id generation; // of the subscription
    uint64_t holder;            // the hash of the holder's name
    struct event_id event;
};

// The result of a SETTLE for one lease. Frozen numbers; a client treats unknown ones as failures.
enum lease_outcome {
    LEASE_SETTLED = 0,
    LEASE_TAKEN_OVER = 1, // another consumer has the event
    LEASE_RESET = 2,      // the subscription was reset or recreated
    LEASE_ENDED = 3,      // nobody has the event, and it will be delivered again
    LEASE_FINISHED = 4,   // NACK and EXTEND: the event is acknowledged, parked or removed
};

// Return a name such as "taken_over", and a sentence for people. Neither returns NULL.
const char *lease_outcome_name(enum lease_outcome outcome);
const char *lease_outcome_text(enum lease_outcome outcome);

// Whether its generation and its event are ids that an event can have.
bool lease_is_valid(const struct lease *lease);

void lease_encode(const struct lease *lease, uint8_t out[LEASE_LENGTH]);
struct lease lease_decode(const uint8_t encoded[LEASE_LENGTH]);

// Writes the text form, which needs no escaping in JSON or URLs, and a NUL.
void lease_format(const struct lease *lease, char out[LEASE_TEXT_LENGTH + 1]);

// Returns ERR_INVALID if the text is not a lease.
int lease_parse(struct bytes text, struct lease *lease_out) MUST_CHECK;
