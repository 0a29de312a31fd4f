// Only the two options of a rate depend on each other, and they are given together. So any mix
// of valid tunings gives a valid definition.

#include "proto/model/subscriptions/tuning.h"

static const size_t OFFSETS[TUNING_OPTIONS] = {
    [TUNING_CONCURRENCY] = offsetof(struct subscription_definition, concurrency),
    [TUNING_ATTEMPTS] = offsetof(struct subscription_definition, attempts),
    [TUNING_ACK_WAIT] = offsetof(struct subscription_definition, ack_wait_ms),
    [TUNING_RETRY_DELAY] = offsetof(struct subscription_definition, backoff.delay_ms),
    [TUNING_RETRY_DELAY_MAX] = offsetof(struct subscription_definition, backoff.max_ms),
    [TUNING_PAUSED] = offsetof(struct subscription_definition, is_paused),
    [TUNING_RATE_EVENTS] = offsetof(struct subscription_definition, rate_events),
    [TUNING_RATE_PERIOD] = offsetof(struct subscription_definition, rate_period_ms),
};

struct tuning tuning_of(const struct subscription_definition *definition, uint32_t given)
{
    struct tuning tuning = {.given = given};
    for (unsigned i = 0; i < TUNING_OPTIONS; i++) {
        if (tuning_has(&tuning, i)) {
            memcpy(&tuning.values[i], (const char *)definition + OFFSETS[i], sizeof(uint32_t));
        }
    }
    return tuning;
}

void tuning_apply(const struct tuning *tuning, struct subscription_definition *definition)
{
    for (unsigned i = 0; i < TUNING_OPTIONS; i++) {
        if (tuning_has(tuning, i)) {
            memcpy((char *)definition + OFFSETS[i], &tuning->values[i], sizeof(uint32_t));
        }
    }
    if (tuning_has(tuning, TUNING_RETRY_DELAY)) {
        definition->backoff.is_none = definition->backoff.delay_ms == 0;
    }
}

int tuning_check(const struct tuning *tuning, struct reason *reason)
{
    if (tuning->given == 0 || tuning->given > TUNING_ALL) {
        return reason_set(reason, ERR_INVALID,
                          "name the options to change: attempts, ack-wait, concurrency, "
                          "retry-delay, retry-delay-max, paused or rate");
    }
    if (tuning_has(tuning, TUNING_RATE_EVENTS) != tuning_has(tuning, TUNING_RATE_PERIOD)) {
        return reason_set(reason, ERR_INVALID, "a rate limit needs both its events and its period");
    }
    struct subscription_definition definition;
    subscription_definition_init(&definition);
    tuning_apply(tuning, &definition);
    return subscription_definition_check(&definition, reason);
}

void tuning_encode(const struct tuning *tuning, uint8_t out[TUNING_LENGTH])
{
    store_be32(out, tuning->given);
    for (size_t i = 0; i < TUNING_FIRST_OPTIONS; i++) {
        store_be32(out + 4 + 4 * i, tuning->values[i]);
    }
}

struct tuning tuning_decode(const uint8_t encoded[TUNING_LENGTH])
{
    struct tuning tuning = {.given = load_be32(encoded)};
    for (size_t i = 0; i < TUNING_FIRST_OPTIONS; i++) {
        tuning.values[i] = load_be32(encoded + 4 + 4 * i);
    }
    return tuning;
}

void tuning_encode_more(const struct tuning *tuning, uint8_t out[TUNING_MORE_LENGTH])
{
    for (size_t i = 0; i < TUNING_MORE_LENGTH / 4; i++) {
        store_be32(out + 4 * i, tuning->values[TUNING_FIRST_OPTIONS + i]);
    }
}

void tuning_decode_more(struct tuning *tuning, const uint8_t encoded[TUNING_MORE_LENGTH])
{
    for (size_t i = 0; i < TUNING_MORE_LENGTH / 4; i++) {
        tuning->values[TUNING_FIRST_OPTIONS + i] = load_be32(encoded + 4 * i);
    }
}
