// They mean nothing without a name, and then it is said.

#include "client-cli/subscriptions/subscription_options.h"

#include <string.h>

#include "client-cli/common/option_values.h"

enum {
    OPTION_SUBSCRIPTION = 0x500,
    OPTION_NO_CREATE,
    OPTION_ACK,
    OPTION_IN_FLIGHT,
    OPTION_STOP_WHEN_EMPTY,
    OPTION_STANDBY,
    IN_FLIGHT_MAX = 16384,
};

static const struct argp_option option_table[] = {
    {"subscription", OPTION_SUBSCRIPTION, "NAME", 0,
     "Continue where subscription NAME left off, and share its events with its other consumers. "
     "Created if it does not exist. Waits for new events",
     5},
    {"stop-when-empty", OPTION_STOP_WHEN_EMPTY, NULL, 0,
     "Stop once all events that existed at the start are done, by any consumer, or parked", 5},
    {"no-create", OPTION_NO_CREATE, NULL, 0, "Fail if the subscription does not exist", 5},
    {"standby", OPTION_STANDBY, NULL, 0, STANDBY_HELP, 5},
    {"ack", OPTION_ACK, "HOW", 0,
     "auto: an event is acknowledged once it is printed. manual: standard input says what is done, "
     "one per line: ID, up-to ID, nack ID [DELAY] [REASON], or working ID (default: auto)",
     5},
    {"in-flight", OPTION_IN_FLIGHT, "N", 0,
     "Take at most N events that are not acknowledged yet (default: 100)", 5},
    {"i", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 5}, // short for it in 0.1.0
    {"in", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 5},
    {0},
};

static void check_together(const struct subscription_options *options, struct argp_state *state)
{
    const char *used = options->definition.shared ? options->definition.shared : options->used;
    if (!options->name && used) {
        argp_error(state, "%s needs --subscription", used);
    }
    if (options->is_existing && options->definition.shared) {
        argp_error(state, "%s cannot be combined with --no-create: it is for new subscriptions",
                   options->definition.shared);
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct subscription_options *options = state->input;
    switch (key) {
    case OPTION_SUBSCRIPTION:
        options->name = argument;
        return 0;
    case OPTION_NO_CREATE:
        options->is_existing = true;
        options->used = "--no-create";
        return 0;
    case OPTION_STANDBY:
        options->is_standby = true;
        options->used = "--standby";
        return 0;
    case OPTION_ACK:
        options->used = "--ack";
        options->is_manual = strcmp(argument, "manual") == 0;
        if (!options->is_manual && strcmp(argument, "auto") != 0) {
            argp_error(state, "--ack: '%s' is not one of auto, manual", argument);
        }
        return 0;
    case OPTION_IN_FLIGHT:
        options->used = "--in-flight";
        options->in_flight =
            (uint32_t)option_number(argument, 1, IN_FLIGHT_MAX, "--in-flight", state);
        return 0;
    case OPTION_STOP_WHEN_EMPTY:
        options->used = "--stop-when-empty";
        options->stops_when_empty = true;
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

const struct argp subscription_options_argp = {.options = option_table, .parser = parse};
