// The encoded form and the text form of leases, and the texts of their outcomes.

#include "proto/model/subscriptions/lease.h"

#include "proto/base/base64.h"
#include "proto/base/limits.h"

enum { HOLDER_OFFSET = EVENT_ID_KEY_LENGTH, EVENT_OFFSET = HOLDER_OFFSET + 8 };

const char *lease_outcome_name(enum lease_outcome outcome)
{
    switch (outcome) {
    case LEASE_SETTLED:
        return "settled";
    case LEASE_TAKEN_OVER:
        return "taken_over";
    case LEASE_RESET:
        return "reset";
    case LEASE_ENDED:
        return "ended";
    case LEASE_FINISHED:
        return "finished";
    }
    return "failed";
}

const char *lease_outcome_text(enum lease_outcome outcome)
{
    switch (outcome) {
    case LEASE_SETTLED:
        return "the lease is settled";
    case LEASE_TAKEN_OVER:
        return "the lease has ended, and another consumer has the event: extend leases in time, or "
               "use a longer ack wait";
    case LEASE_RESET:
        return "the lease is from before a reset, or from another subscription: take events again";
    case LEASE_ENDED:
        return "the lease has ended, and the event will be delivered again";
    case LEASE_FINISHED:
        return "the event is already acknowledged, parked or removed: stop working on it";
    }
    return "the lease has failed";
}

void lease_encode(const struct lease *lease, uint8_t out[LEASE_LENGTH])
{
    event_id_encode_key(lease->generation, out);
    store_be64(out + HOLDER_OFFSET, lease->holder);
    event_id_encode_key(lease->event, out + EVENT_OFFSET);
}

struct lease lease_decode(const uint8_t encoded[LEASE_LENGTH])
{
    return (struct lease){
        .generation = event_id_decode_key(encoded),
        .holder = load_be64(encoded + HOLDER_OFFSET),
        .event = event_id_decode_key(encoded + EVENT_OFFSET),
    };
}

void lease_format(const struct lease *lease, char out[LEASE_TEXT_LENGTH + 1])
{
    uint8_t encoded[LEASE_LENGTH];
    lease_encode(lease, encoded);
    *base64_put(BASE64_URL, bytes_of(encoded, sizeof encoded), (uint8_t *)out) = '\0';
}

static bool is_event_id(struct event_id id)
{
    return id.actor != 0 && id.counter != 0 && id.counter <= COUNTER_MAX;
}

bool lease_is_valid(const struct lease *lease)
{
    return is_event_id(lease->generation) && is_event_id(lease->event);
}

int lease_parse(struct bytes text, struct lease *lease_out)
{
    uint8_t encoded[LEASE_LENGTH];
    size_t length;
    if (text.length != LEASE_TEXT_LENGTH || base64_take(BASE64_URL, text, encoded, &length)) {
        return ERR_INVALID;
    }
    const struct lease lease = lease_decode(encoded);
    if (!lease_is_valid(&lease)) {
        return ERR_INVALID;
    }
    *lease_out = lease;
    return 0;
}
