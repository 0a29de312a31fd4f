// The options of `weir exec`.
#pragma once

#include "client-cli/common/connection_options.h"
#include "client-cli/subscriptions/definition_options.h"
#include "client-cli/subscriptions/replier.h"
#include "client-cli/subscriptions/trial.h"
#include "proto/model/subscriptions/retry_backoff.h"

enum { EXEC_JOBS_MAX = 1024 };

struct exec_options {
    struct definition_options definition;
    const char *subscription;
    bool is_existing; // it is not created
    uint64_t jobs;
    uint64_t in_flight;      // 0: jobs
    uint64_t limit;          // 0: none
    uint64_t retry_delay_ms; // UINT64_MAX: not given
    uint64_t timeout_ms;     // 0: none
    bool stops_when_empty;
    bool is_standby;
    bool parks_at[UINT8_MAX + 1]; // by exit status
    bool has_park_status;
    enum trial trial;
    struct reply_options reply;
    char **command; // NULL at the end; NULL: not given
};

// Its input is a struct exec_options, whose definition was set up.
extern const struct syntax exec_syntax;

// Returns the definition for a new subscription. Its ack wait is set, by default above --timeout.
struct weir_definition exec_definition(const struct exec_options *options);

// Returns the delay for weir_nack. `backoff` is the subscription's.
uint32_t exec_retry_delay_ms(const struct exec_options *options, struct retry_backoff backoff,
                             uint32_t attempt);
