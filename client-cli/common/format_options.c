// One parser for commands that only ask and print, and for what others have in common with them.

#include "client-cli/common/format_options.h"

const struct argp_option format_option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (default: human)", 0},
    {0},
};

error_t format_options_parse(int key, char *argument, struct argp_state *state)
{
    struct format_options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case ARGP_KEY_ARG:
        if (!options->missing) {
            return ARGP_ERR_UNKNOWN;
        }
        if (options->argument) {
            argp_error(state, "unexpected argument '%s'%s", argument, options->only);
        }
        options->argument = argument;
        return 0;
    case ARGP_KEY_NO_ARGS:
        if (options->missing) {
            argp_error(state, "missing %s", options->missing);
        }
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}
