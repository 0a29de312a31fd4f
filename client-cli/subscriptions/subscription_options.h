// The options of `weir consume` that are for durable subscriptions alone.
#pragma once

#include "client-cli/subscriptions/definition_options.h"

struct subscription_options {
    const char *name; // NULL: no durable subscription
    bool is_existing; // it is not created
    bool is_manual;   // --ack manual
    bool stops_when_empty;
    bool is_standby;
    bool skips_dots; // if it is created
    uint32_t in_flight;
    struct definition_options definition; // how it is shared; the rest is the caller's to fill in
};

// These options fill a struct subscription_options. They need sharing_option_set, for its
// definition.
extern const struct option_set subscription_option_set;
