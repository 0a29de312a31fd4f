// One event by its id.

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/print_event.h"
#include "client-cli/common/read_options.h"

struct options {
    enum format format;
    struct weir_id id;
    struct read_options read;
};

static void set_id(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->id = option_id(text, parser);
}

static const struct syntax get_syntax = {
    .uses = {{&event_option_set, offsetof(struct options, format)},
             {&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .operand = set_id,
    .missing = "id",
    .surplus = ": get takes one id",
    .usage = "ID",
    .description = "Print one event.",
    .examples = {"weir get 1042.1", "weir get 1042.1 -o json",
                 "weir get 1042-1 --output data > photo.jpg",
                 "weir -p 3001 get 1042.1 --after @1042.1"},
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
    const struct weir_request_options request = after_options_request(&options->read.after);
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
    struct options options = {0};
    command_parse(&command_get, cli, argc, argv, &options);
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
    .task = TASK_READ,
    .syntax = &get_syntax,
    .run = run,
};
