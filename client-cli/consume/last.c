// The last events are a subscription that starts N matching events before the end and ends there.

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/consume/consumer.h"
#include "client-cli/consume/read_options.h"
#include "proto/base/limits.h"
#include "proto/text/parse.h"

enum { LAST_DEFAULT = 10, OPTION_BEFORE = 0x200 };

struct options {
    struct connection_options *connection;
    struct consumer_options consumer;
    struct patterns patterns;
    const char *before_text;
    struct read_options read;
};

static const struct argp_option option_table[] = {
    {"namespace", 'n', "PATTERN", 0,
     "Only events whose namespace matches; repeatable. See `weir help consume'", 0},
    {"before", OPTION_BEFORE, "ID", 0,
     "Only events before this one. To page backward, give the first ID of the previous page", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0,
     "human, json (one object per line), raw (data and a newline) or data (byte for byte) "
     "(default: human)",
     0},
    DATA_FORM_OPTION,
    {0},
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        state->child_inputs[1] = &options->read;
        return 0;
    case 'n':
        patterns_add(&options->patterns, argument, state);
        return 0;
    case OPTION_BEFORE:
        options->consumer.subscribe.before_id = read_options_end_id(argument, "--before", state);
        options->before_text = argument;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num > 0) {
            argp_error(state, "unexpected argument '%s': last takes one number", argument);
        }
        if (!parse_number(argument, 1, LAST_EVENTS_MAX, &options->consumer.subscribe.start_last)) {
            argp_error(state, "'%s' is not a number of events from 1 to %d", argument,
                       LAST_EVENTS_MAX);
        }
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp last_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "[N]",
    .doc = "Print the last N events (default: 10), oldest first.\v"
           "Examples:\n"
           "  weir last\n"
           "  weir last 1 -n '/food/**' --output json\n"
           "  weir last 20 --before 1042.1\n"
           "  weir last 100 --output raw",
    .children = read_children,
};

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .connection = &cli->connection,
        .consumer = {.subscribe = {.start = WEIR_START_LAST,
                                   .start_last = LAST_DEFAULT,
                                   .stop = WEIR_STOP_NOW}},
    };
    command_parse(&command_last, argc, argv, &options, &options.consumer.format);
    struct weir_subscribe_options *subscribe = &options.consumer.subscribe;
    subscribe->patterns = options.patterns.texts;
    subscribe->patterns_count = options.patterns.count;
    options.consumer.read = &options.read;
    int status = ambiguous_id_check(cli, "--before", options.before_text);
    if (status == 0) {
        status = consumer_run(cli, &options.consumer);
    }
    read_options_deinit(&options.read);
    return status;
}

const struct command command_last = {
    .name = "last",
    .summary = "print the last events",
    .argp = &last_argp,
    .prints_events = true,
    .run = run,
};
