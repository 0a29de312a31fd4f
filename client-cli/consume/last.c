// The node answers LAST as of one moment, also while trims replace the events. That request has no
// upper bound, and its answer at most 16 MiB. So --before and larger results take a subscription,
// and so does an empty result, because the consumer explains why nothing matches.

#include "client-cli/common/ambiguous_id.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/read_options.h"
#include "client-cli/consume/consumer.h"
#include "proto/base/limits.h"
#include "proto/text/parse.h"

enum { LAST_DEFAULT = 10, NEEDS_SUBSCRIPTION = -1 };

struct options {
    struct consumer_options consumer;
    struct patterns patterns;
    const char *before_text;
    struct read_options read;
};

static void set_before(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->consumer.subscribe.before_id = read_options_end_id(text, parser->label, parser);
}

static void set_count(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (!parse_number(text, 1, LAST_EVENTS_MAX, &options->consumer.subscribe.start_last)) {
        option_refuse(parser, "'%s' is not a number of events from 1 to %d", text, LAST_EVENTS_MAX);
    }
}

static const struct option_row rows[] = {
    {"namespace", 'n', "PATTERN", NULL,
     "Only events whose namespace matches; repeatable. See `weir help consume'",
     AS_PATTERNS(struct options, patterns), .is_usual = true},
    {"before", 0, "ID", NULL,
     "Only events before this one. To page backward, give the first ID of the previous page",
     AS_TEXT(struct options, before_text), .set = set_before, .is_usual = true},
    {0},
};

static const struct syntax last_syntax = {
    .options = {rows},
    .uses = {{&event_option_set, offsetof(struct options, consumer.format)},
             {&after_option_set, offsetof(struct options, read.after)},
             {&read_option_set, offsetof(struct options, read)}},
    .operand = set_count,
    .surplus = ": last takes one number",
    .usage = "[N]",
    .description = "Print the last N events (default: 10), oldest first.",
    .examples = {"weir last", "weir last 1 -n '/food/**' -o json", "weir last 20 --before 1042.1",
                 "weir last 100 --output raw"},
};

static struct weir_request_options request_of(const struct options *options)
{
    struct weir_request_options request = after_options_request(&options->read.after);
    request.patterns = options->patterns.texts;
    request.patterns_count = options->patterns.count;
    return request;
}

// An answer with fewer events than were asked for may have left out the oldest for their size.
static int check_none_before(const struct cli *cli, const struct options *options,
                             struct weir *weir, struct weir_id first)
{
    const struct weir_request_options request = request_of(options);
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_neighbor(weir, WEIR_NEIGHBOR_PREVIOUS, first, &request, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    return status != 0 || result->err == WEIR_ERR_NOT_FOUND ? status : NEEDS_SUBSCRIPTION;
}

// Returns the exit status, or NEEDS_SUBSCRIPTION before it has written anything.
static int print_answer(const struct cli *cli, const struct options *options, struct weir *weir,
                        struct output *output)
{
    const uint32_t wanted = (uint32_t)options->consumer.subscribe.start_last;
    const struct weir_request_options request = request_of(options);
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_last(weir, wanted, &request, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    const struct weir_event *event;
    struct weir_id first = {0};
    uint32_t count = 0;
    while ((err = weir_result_event(result, &event)) == 0) {
        first = count++ == 0 ? event->id : first;
        if ((err = print_event(output, options->consumer.format, event)) != 0) {
            break;
        }
    }
    if (err != WEIR_NOTHING) {
        return output_end(output, err);
    }
    if (count < wanted) {
        status = count == 0 ? NEEDS_SUBSCRIPTION : check_none_before(cli, options, weir, first);
    }
    return status != 0 ? status : output_end(output, 0);
}

static int ask_for_last(const struct cli *cli, struct options *options)
{
    struct weir *weir;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    status = read_options_await(&options->read, cli, weir);
    if (status == 0) {
        status = print_answer(cli, options, weir, &output);
    }
    output_deinit(&output);
    weir_free(weir);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .consumer = {.subscribe = {.start = WEIR_START_LAST,
                                   .start_last = LAST_DEFAULT,
                                   .stop = WEIR_STOP_NOW}},
    };
    command_parse(&command_last, cli, argc, argv, &options);
    struct weir_subscribe_options *subscribe = &options.consumer.subscribe;
    subscribe->patterns = options.patterns.texts;
    subscribe->patterns_count = options.patterns.count;
    options.consumer.read = &options.read;
    int status = ambiguous_id_check(cli, "--before", options.before_text);
    if (status == 0) {
        status = options.before_text ? NEEDS_SUBSCRIPTION : ask_for_last(cli, &options);
    }
    if (status == NEEDS_SUBSCRIPTION) {
        status = consumer_run(cli, &options.consumer);
    }
    read_options_deinit(&options.read);
    return status;
}

const struct command command_last = {
    .name = "last",
    .summary = "print the last events",
    .task = TASK_READ,
    .syntax = &last_syntax,
    .run = run,
};
