// One request and its answer, timed.

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"

static const struct syntax ping_syntax = {
    .uses = {{&report_option_set}},
    .examples = {"weir ping", "weir ping -o json", "weir -H node1.example -p 3001 ping"},
};

static int run(struct cli *cli, int argc, char **argv)
{
    enum format format = FORMAT_HUMAN;
    command_parse(&command_ping, cli, argc, argv, &format);
    struct weir *weir;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    const struct weir_result *result;
    uint64_t ticket = 0;
    output_init(&output, cli->signal);
    struct instant start = clock_now();
    int err = weir_ping(weir, NULL, &ticket);
    status = cli_result(cli, weir, err, ticket, &result);
    if (status == 0) {
        double microseconds = (double)(clock_now().ns - start.ns) / 1000;
        err = format == FORMAT_JSON
                  ? output_text(&output, "{\"round_trip_us\":%.1f}\n", microseconds)
                  : output_text(&output, "pong after %.3f ms\n", microseconds / 1000);
        status = output_end(&output, err);
    }
    output_deinit(&output);
    weir_free(weir);
    return status;
}

const struct command command_ping = {
    .name = "ping",
    .summary = "measure how long a node takes to answer",
    .task = TASK_OTHER,
    .syntax = &ping_syntax,
    .run = run,
};
