// One event by its id.

#include "client-cli/common/command.h"
#include "client-cli/common/print_event.h"
#include "client-cli/consume/read_options.h"

struct options {
    struct connection_options *connection;
    enum format format;
    struct weir_id id;
    struct read_options read;
};

static const struct argp_option option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0,
     "human, json, raw (the data and a newline) or data (byte for byte) (default: human)", 0},
    DATA_FORM_OPTION,
    {0},
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    struct weir_reason reason;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        state->child_inputs[1] = &options->read;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num > 0) {
            argp_error(state, "unexpected argument '%s': get takes one id", argument);
        }
        if (weir_id_parse(argument, &options->id, &reason) != 0) {
            argp_error(state, "'%s' is not an id: %s", argument, reason.text);
        }
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing id");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp get_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "ID",
    .doc = "Print one event.\v"
           "Examples:\n"
           "  weir get 0000000000000000000100001\n"
           "  weir get 1.1 --output json\n"
           "  weir get 1-1 --output data > photo.jpg\n"
           "  weir -p 3001 get 1.1 --after @1.1",
    .children = read_children,
};

static int print_found(const struct options *options, struct output *output,
                       const struct weir_result *result)
{
    const struct weir_event *event;
    int outcome = weir_result_event(result, &event);
    if (outcome == WEIR_NOTHING) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(options->id, id);
        cli_say("there is no event %s", id);
        return STATUS_NOT_FOUND;
    }
    return output_end(output, outcome != 0 ? outcome : print_event(output, options->format, event));
}

static int get_event(const struct cli *cli, const struct options *options, struct weir *weir)
{
    const struct weir_request_options request = read_options_request(&options->read);
    struct output output;
    const struct weir_result *result;
    uint64_t ticket = 0;
    output_init(&output, cli->signal);
    int err = weir_get(weir, options->id, &request, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status == 0) {
        status = print_found(options, &output, result);
    }
    output_deinit(&output);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {.connection = &cli->connection};
    command_parse(&command_get, argc, argv, &options, &options.format);
    struct weir *weir;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    status = read_options_await(&options.read, cli, weir);
    if (status == 0) {
        status = get_event(cli, &options, weir);
    }
    read_options_deinit(&options.read);
    weir_free(weir);
    return status;
}

const struct command command_get = {
    .name = "get",
    .summary = "print one event by its id",
    .argp = &get_argp,
    .prints_events = true,
    .run = run,
};
