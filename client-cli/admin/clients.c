// One node's connections and bytes by token.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/text/json.h"

static const struct syntax clients_syntax = {
    .uses = {{&report_option_set}},
    .description = "Show the connections and bytes of each token at one node, since its start.",
    .notes = "The token with the most connections comes first. Derived tokens count for their "
             "maker, and (none) stands for the clients without a valid token. Devices are the "
             "connections of MQTT. While access is on, "
             "this needs a token with --monitor or --admin, which also gets into a full node.",
    .examples = {"weir clients", "weir -H node2.example clients -o json"},
};

static int print_usage(struct output *output, const struct weir_client_usage *usage)
{
    char limit[24] = "-";
    if (usage->connections_max > 0) {
        (void)snprintf(limit, sizeof limit, "%" PRIu64, usage->connections_max);
    }
    int err = status_append_plain(&output->buffer, usage->token);
    if (err != 0) {
        return err;
    }
    int padding = usage->token.length < 16 ? (int)(16 - usage->token.length) : 0;
    return output_text(output,
                       "%*s  %11" PRIu64 "  %7s  %7" PRIu64 "  %14" PRIu64 "  %14" PRIu64
                       "  %7" PRIu64 "\n",
                       padding, "", usage->connections, limit, usage->refused,
                       usage->received_bytes, usage->sent_bytes, usage->devices);
}

static int print_table(const struct cli *cli, struct output *output,
                       const struct weir_result *result)
{
    const struct weir_client_usage *usage;
    int outcome;
    int err =
        output_text(output, "%-16s  %11s  %7s  %7s  %14s  %14s  %7s\n", "TOKEN", "CONNECTIONS",
                    "LIMIT", "REFUSED", "BYTES RECEIVED", "BYTES SENT", "DEVICES");
    while (err == 0 && (outcome = weir_result_client(result, &usage)) != WEIR_NOTHING) {
        err = outcome != 0 ? outcome : print_usage(output, usage);
    }
    if (err == 0 && result->access->clients_omitted > 0) {
        cli_remark(cli, "tokens with less use that are not shown: %" PRIu64,
                   result->access->clients_omitted);
    }
    return err;
}

static void write_usage(struct json_writer *to, const struct weir_client_usage *usage)
{
    json_write_field(to, "{\"token\":", bytes_from(usage->token));
    json_write_format(to, ",\"connections\":%" PRIu64 ",\"connections_max\":", usage->connections);
    if (usage->connections_max > 0) {
        json_write_format(to, "%" PRIu64, usage->connections_max);
    } else {
        json_write(to, "null");
    }
    json_write_format(to, ",\"received_bytes\":%" PRIu64, usage->received_bytes);
    json_write_format(to, ",\"sent_bytes\":%" PRIu64, usage->sent_bytes);
    json_write_format(to, ",\"refused\":%" PRIu64, usage->refused);
    json_write_format(to, ",\"devices\":%" PRIu64 "}", usage->devices);
}

static int print_json(struct output *output, const struct weir_result *result)
{
    struct json_writer to = {.out = &output->buffer};
    const struct weir_client_usage *usage;
    int outcome;
    json_write(&to, "{\"clients\":[");
    for (const char *comma = ""; (outcome = weir_result_client(result, &usage)) == 0; comma = ",") {
        json_write(&to, comma);
        write_usage(&to, usage);
    }
    json_write_format(&to, "],\"omitted\":%" PRIu64 "}\n", result->access->clients_omitted);
    return outcome != WEIR_NOTHING ? outcome : to.err;
}

static int show_clients(const struct cli *cli, struct weir *weir, enum format format)
{
    const struct weir_access_action action = {.size = sizeof action, .kind = WEIR_ACCESS_CLIENTS};
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_access(weir, &action, NULL, &ticket);
    int status = cli_answer(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (result->err != 0) {
        return cli_fail(result->err, result->text);
    }
    struct output output;
    output_init(&output, cli->signal);
    err = format == FORMAT_JSON ? print_json(&output, result) : print_table(cli, &output, result);
    status = output_end(&output, err);
    output_deinit(&output);
    return status;
}

static int run_clients(struct cli *cli, int argc, char **argv)
{
    enum format format = FORMAT_HUMAN;
    command_parse(&command_clients, cli, argc, argv, &format);
    struct weir *weir = NULL;
    int status = administrator_open_at(cli, NULL, false, &weir);
    if (status == 0) {
        status = show_clients(cli, weir, format);
    }
    weir_free(weir);
    return status;
}

const struct command command_clients = {
    .name = "clients",
    .summary = "show the connections and bytes of each token at a node",
    .task = TASK_OPERATE,
    .syntax = &clients_syntax,
    .run = run_clients,
};
