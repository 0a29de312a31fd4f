// A tuning has new values for some of the options of a subscription that can change in place.
// Events and requests encode it in the same way (docs/protocol.md, "Listing and changing").
#pragma once

#include "proto/model/subscriptions/subscription_definition.h"

enum tuning_option {
    TUNING_CONCURRENCY = 0,
    TUNING_ATTEMPTS = 1,
    TUNING_ACK_WAIT = 2,
    TUNING_RETRY_DELAY = 3,
    TUNING_RETRY_DELAY_MAX = 4,
    // These need FORMAT_TIMERS. The two of the rate are only given together.
    TUNING_PAUSED = 5,
    TUNING_RATE_EVENTS = 6,
    TUNING_RATE_PERIOD = 7,
};

enum {
    TUNING_OPTIONS = 8,
    TUNING_ALL = (1 << TUNING_OPTIONS) - 1,
    TUNING_FIRST_OPTIONS = 5, // the options that a definition can be created with
    TUNING_FIRST = (1 << TUNING_FIRST_OPTIONS) - 1,
    TUNING_LENGTH = 4 + 4 * TUNING_FIRST_OPTIONS,
    TUNING_MORE_LENGTH = 4 * (TUNING_OPTIONS - TUNING_FIRST_OPTIONS),
};

// Zero-initialised, it changes nothing.
struct tuning {
    uint32_t given;                  // a bit for each enum tuning_option
    uint32_t values[TUNING_OPTIONS]; // as in a definition; 0 unless given
};

static inline bool tuning_has(const struct tuning *tuning, enum tuning_option option)
{
    return tuning->given >> option & 1;
}

// Whether it gives one of the later options, whose values follow its first TUNING_LENGTH bytes.
static inline bool tuning_has_more(const struct tuning *tuning)
{
    return (tuning->given & ~(uint32_t)TUNING_FIRST) != 0;
}

static inline void tuning_set(struct tuning *tuning, enum tuning_option option, uint32_t value)
{
    tuning->given |= 1U << option;
    tuning->values[option] = value;
}

// Returns the definition's values of the options whose bits are in `given`.
struct tuning tuning_of(const struct subscription_definition *definition, uint32_t given);

void tuning_apply(const struct tuning *tuning, struct subscription_definition *definition);

// ERR_INVALID if it is empty, or has an unknown option or a value out of range. `reason` may be
// NULL.
int tuning_check(const struct tuning *tuning, struct reason *reason) MUST_CHECK;

void tuning_encode(const struct tuning *tuning, uint8_t out[TUNING_LENGTH]);
void tuning_encode_more(const struct tuning *tuning, uint8_t out[TUNING_MORE_LENGTH]);

// The result is not checked.
struct tuning tuning_decode(const uint8_t encoded[TUNING_LENGTH]);
void tuning_decode_more(struct tuning *tuning, const uint8_t encoded[TUNING_MORE_LENGTH]);
