// Everything behind the first word that is no option is the command, with its own options.

#include "client-cli/subscriptions/exec_options.h"

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/option_values.h"
#include "proto/base/utf8.h"

enum {
    OPTION_SUBSCRIPTION = 0x200,
    OPTION_NO_CREATE,
    OPTION_IN_FLIGHT,
    OPTION_RETRY_DELAY,
    OPTION_TIMEOUT,
    OPTION_STOP_WHEN_EMPTY,
    OPTION_STANDBY,
    OPTION_REPLY,
    OPTION_REPLY_ERRORS,
    OPTION_REPLY_TYPE,
    TYPE_LENGTH_MAX = 255,
    IN_FLIGHT_MAX = 16384,
};

static const struct argp_option option_table[] = {
    {"subscription", OPTION_SUBSCRIPTION, "NAME", 0,
     "The durable subscription to take events from; created if it does not exist", 0},
    {"no-create", OPTION_NO_CREATE, NULL, 0, "Fail if the subscription does not exist", 0},
    {"standby", OPTION_STANDBY, NULL, 0, STANDBY_HELP, 0},
    {"jobs", 'j', "N", 0, "Run up to N commands at a time (default: 1)", 1},
    {"limit", 'l', "N", 0, "Stop after N commands", 1},
    {"stop-when-empty", OPTION_STOP_WHEN_EMPTY, NULL, 0,
     "Stop once all events that existed at the start are done, by any consumer, or parked", 1},
    {"timeout", OPTION_TIMEOUT, "DURATION", 0,
     "Terminate a command that takes longer, and kill it 5 s later (default: none)", 1},
    {"retry-delay", OPTION_RETRY_DELAY, "DURATION", 0,
     "Wait this long before trying a failed event again, twice as long each time, up to 5m "
     "(default: 1s)",
     1},
    {"r", OPTION_RETRY_DELAY, "DURATION", OPTION_HIDDEN, NULL, 1}, // short for it in 0.2.0
    {"re", OPTION_RETRY_DELAY, "DURATION", OPTION_HIDDEN, NULL, 1},
    {"in-flight", OPTION_IN_FLIGHT, "N", 0,
     "Take up to N events, running or waiting here (default: as --jobs)", 1},
    {"i", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 1}, // short for it in 0.1.0
    {"in", OPTION_IN_FLIGHT, "N", OPTION_HIDDEN, NULL, 1},

    {NULL, 0, NULL, 0, "Replies, for `weir request':", 2},
    {"reply", OPTION_REPLY, "NS", OPTION_ARG_OPTIONAL,
     "Store the output of a successful command as a child of the event, before the event is done "
     "(default: in the event's namespace followed by /reply)",
     2},
    {"reply-errors", OPTION_REPLY_ERRORS, NULL, 0,
     "Answer a failure with a reply that has the attribute `error', instead of trying again", 2},
    {"reply-type", OPTION_REPLY_TYPE, "TYPE", 0,
     "Give replies this attribute content-type, such as application/json", 2},

    {NULL, 0, NULL, 0, "When it creates the subscription:", 10},
    {NULL, 0, NULL, 0, "Connection:", 90},
    {0},
};

static void check_together(const struct exec_options *options, struct argp_state *state)
{
    if (!options->subscription) {
        argp_error(state, "missing --subscription NAME");
    }
    if (!options->command) {
        argp_error(state, "missing command: -- COMMAND [ARGUMENT...]");
    }
    if (options->is_existing && definition_options_are_given(&options->definition)) {
        argp_error(state, "--no-create cannot be combined with options for new subscriptions");
    }
    if (options->in_flight > 0 && options->in_flight < options->jobs) {
        argp_error(state, "--in-flight must be at least --jobs");
    }
    if (!options->reply.is_on && (options->reply.has_errors || options->reply.type)) {
        argp_error(state, "%s needs --reply",
                   options->reply.type ? "--reply-type" : "--reply-errors");
    }
}

// Tells whether the next word looks like a namespace, and the command begins later, after "--".
static bool is_namespace_next(const struct argp_state *state)
{
    for (int i = state->next + 1; i < state->argc; i++) {
        if (strcmp(state->argv[i], "--") == 0) {
            return state->argv[state->next][0] == '/';
        }
    }
    return false;
}

static error_t parse_reply(int key, const char *argument, struct reply_options *reply,
                           struct argp_state *state)
{
    switch (key) {
    case OPTION_REPLY:
        reply->is_on = true;
        reply->name = argument ? option_namespace(argument, "--reply", state) : NULL;
        if (!argument && is_namespace_next(state)) {
            argp_error(state, "--reply: write --reply=%s, or put -- before the command",
                       state->argv[state->next]);
        }
        return 0;
    case OPTION_REPLY_ERRORS:
        reply->has_errors = true;
        return 0;
    case OPTION_REPLY_TYPE:
        if (!strchr(argument, '/') || strlen(argument) > TYPE_LENGTH_MAX ||
            !ascii_is_printable((const uint8_t *)argument, strlen(argument))) {
            argp_error(state, "--reply-type: '%s' is not a media type (text/html)", argument);
        }
        reply->type = argument;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct exec_options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        for (int i = 1; i <= 3; i++) {
            state->child_inputs[i] = &options->definition;
        }
        state->child_inputs[4] = options->connection;
        return 0;
    case OPTION_SUBSCRIPTION:
        options->subscription = argument;
        return 0;
    case OPTION_NO_CREATE:
        options->is_existing = true;
        return 0;
    case OPTION_STANDBY:
        options->is_standby = true;
        return 0;
    case 'j':
        options->jobs = option_number(argument, 1, EXEC_JOBS_MAX, "--jobs", state);
        return 0;
    case 'l':
        options->limit = option_number(argument, 1, INT64_MAX, "--limit", state);
        return 0;
    case OPTION_IN_FLIGHT:
        options->in_flight = option_number(argument, 1, IN_FLIGHT_MAX, "--in-flight", state);
        return 0;
    case OPTION_RETRY_DELAY:
        options->retry_delay_ms = option_duration_ms(argument, 0, "--retry-delay", state);
        return 0;
    case OPTION_STOP_WHEN_EMPTY:
        options->stops_when_empty = true;
        return 0;
    case OPTION_TIMEOUT:
        options->timeout_ms = option_duration_ms(argument, 1, "--timeout", state);
        return 0;
    case ARGP_KEY_ARG: // the command, and all behind it is its
        options->command = &state->argv[state->next - 1];
        state->next = state->argc;
        return 0;
    case ARGP_KEY_END:
        check_together(options, state);
        return 0;
    default:
        return parse_reply(key, argument, &options->reply, state);
    }
}

static const struct argp_child children[] = {
    {&connection_options_argp, 0, NULL, 0}, {&start_options_argp, 0, NULL, 0},
    {&selection_options_argp, 0, NULL, 0},  {&sharing_options_argp, 0, NULL, 0},
    {&gone_options_argp, 0, NULL, 0},       {0}};

const struct argp exec_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "-- COMMAND [ARGUMENT...]",
    .doc = "Run a command for each event of a durable subscription. The command gets the data on "
           "standard input, and the rest in WEIR_ID, WEIR_NAMESPACE, WEIR_TIMESTAMP, WEIR_PARENT, "
           "WEIR_NUMBER, WEIR_ATTEMPT, WEIR_SUBSCRIPTION and WEIR_ATTRIBUTE_<KEY>. If it exits "
           "with 0 the event is done; otherwise it is tried again, and parked after --attempts.\v"
           "Run it several times, on any node, to share the events. The first SIGINT or SIGTERM is "
           "passed on to the commands, and no more are started; the second one kills them.\n\n"
           "The connection options are passed on in WEIR_HOST and WEIR_PORT or WEIR_SOCKET, "
           "WEIR_TLS and WEIR_CA, so `weir' in the command uses the same nodes. --token-file is "
           "not passed on: write `weir --token-file FILE produce' in the command, which also "
           "works after the token is rotated. An inherited WEIR_TOKEN stays, but is never "
           "renewed.\n\n"
           "The data is passed on as it is: if it does not end with a newline, `read' in a shell "
           "returns 1 although it has read it. Use `read -r line || [ -n \"$line\" ]'.\n\n"
           "Examples:\n"
           "  weir exec --subscription mail -n '/orders/**' -- ./send-mail\n"
           "  weir exec --subscription thumbs -j 8 --timeout 1m -- ./thumbnail\n"
           "  weir exec --subscription upper -n /upper --reply -- tr a-z A-Z\n"
           "  weir exec --subscription mail --stop-when-empty -- ./send-mail   # from cron",
    .children = children,
};
