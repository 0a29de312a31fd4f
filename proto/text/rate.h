// A subscription's rate limit as people write it: "100/1s".
#pragma once

#include "proto/base/bytes.h"

#define RATE_FORM_TEXT                                                                             \
    "write it as EVENTS/PERIOD, such as 100/1s, with 1 to 1000000 events in at most 1d; or none"

// Zeros stand for no limit.
struct rate {
    uint32_t events;
    uint32_t period_ms;
};

struct rate_text {
    char text[32];
};

// Takes "100/1s", "100/s" or "none". Returns false for other text, and beyond the limits.
bool rate_parse(struct bytes text, struct rate *rate_out);

// Writes the period in the largest unit that divides it.
struct rate_text rate_format(struct rate rate);
