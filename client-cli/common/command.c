// One place gives errors their words and their exit status, so that every command fails alike.

#include "client-cli/common/command.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/common/last_error.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"

enum { CONNECT_TIMEOUT_MS = 10000, TEXT_SIZE = 8192 };

struct parsing {
    const struct command *command;
    void *input;
    enum format *format;
    bool has_output;
    bool embeds_json;
};

static enum format format_of_option(const char *text, bool is_for_events, struct argp_state *state)
{
    static const char *const names[] = {[FORMAT_HUMAN] = "human",
                                        [FORMAT_JSON] = "json",
                                        [FORMAT_RAW] = "raw",
                                        [FORMAT_DATA] = "data"};
    for (enum format i = FORMAT_HUMAN; i <= (is_for_events ? FORMAT_DATA : FORMAT_JSON); i++) {
        if (strcmp(text, names[i]) == 0) {
            return i;
        }
    }
    argp_error(state, "'%s' is not an output format: human%s", text,
               is_for_events ? ", json, raw or data" : " or json");
    return FORMAT_HUMAN;
}

static void apply_data_form(const struct parsing *parsing, struct argp_state *state)
{
    if (!parsing->embeds_json) {
        return;
    }
    if (parsing->has_output && *parsing->format != FORMAT_JSON) {
        argp_error(state, "--data json works only with --output json");
    }
    *parsing->format = FORMAT_JSON_EMBEDDED;
}

// Takes --output and --data, and passes every other key on to the command's parser.
static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct parsing *parsing = state->input;
    if (key == OPTION_OUTPUT) {
        *parsing->format = format_of_option(argument, parsing->command->prints_events, state);
        parsing->has_output = true;
        return 0;
    }
    if (key == OPTION_DATA_FORM) {
        parsing->embeds_json = strcmp(argument, "json") == 0;
        if (!parsing->embeds_json && strcmp(argument, "text") != 0) {
            argp_error(state, "'%s' is not a form of data: text or json", argument);
        }
        return 0;
    }
    if (key == ARGP_KEY_END) {
        apply_data_form(parsing, state);
    }
    state->input = parsing->input;
    error_t error = parsing->command->argp->parser(key, argument, state);
    state->input = parsing;
    return error;
}

void command_parse(const struct command *command, int argc, char **argv, void *input,
                   enum format *format)
{
    assert(command->argp->parser && format);
    struct parsing parsing = {.command = command, .input = input, .format = format};
    struct argp argp = *command->argp;
    argp.parser = parse;
    argp_parse(&argp, argc, argv, 0, NULL, &parsing);
}

int actions_find(const struct action *actions, const char *name)
{
    for (int i = 0; actions[i].name; i++) {
        if (strcmp(actions[i].name, name) == 0) {
            return i;
        }
    }
    return -1;
}

int actions_parse(const struct action *actions, const char *name, struct argp_state *state)
{
    int index = actions_find(actions, name);
    if (index < 0) {
        argp_error(state, "'%s' is not an action: %s", name, actions_names(actions).text);
    }
    assert(index >= 0);
    return index;
}

struct action_names actions_names(const struct action *actions)
{
    struct action_names names = {0};
    size_t length = 0;
    for (size_t i = 0; actions[i].name; i++) {
        const char *separator = i == 0 ? "" : actions[i + 1].name ? ", " : " or ";
        length += (size_t)snprintf(names.text + length, sizeof names.text - length, "%s%s",
                                   separator, actions[i].name);
        assert(length < sizeof names.text);
    }
    return names;
}

static PRINTF_LIKE(2, 0) void say(bool is_error, const char *format, va_list arguments)
{
    char text[TEXT_SIZE];
    message_format_list(text, sizeof text, format, arguments);
    utf8_clean(text);
    fprintf(stderr, "weir: %s\n", text);
    if (is_error) {
        last_error_add(text);
    }
}

void cli_say(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say(true, format, arguments);
    va_end(arguments);
}

void cli_remark(const struct cli *cli, const char *format, ...)
{
    if (cli->connection.is_quiet) {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    say(false, format, arguments);
    va_end(arguments);
}

void cli_say_verbose(const struct cli *cli, const char *format, ...)
{
    if (!cli->connection.is_verbose || cli->connection.is_quiet) {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    say(false, format, arguments);
    va_end(arguments);
}

int cli_status(int err)
{
    if (err == WEIR_ERR_CONFLICT) {
        return STATUS_CONFLICT;
    }
    if (err == WEIR_ERR_STALE_EPOCH || err == WEIR_ERR_SEQUENCE_GAP) {
        return STATUS_FENCED;
    }
    if (err == WEIR_ERR_GONE) {
        return STATUS_GONE;
    }
    switch ((enum err)err) {
    case ERR_NONE:
        return STATUS_OK;
    case ERR_CONNECT:
        return STATUS_CANNOT_CONNECT;
    case ERR_NOT_FOUND:
        return STATUS_NOT_FOUND;
    case ERR_TIMEOUT:
        return STATUS_TIMED_OUT;
    case ERR_MEMORY:
    case ERR_IO:
    case ERR_CORRUPT:
    case ERR_INVALID:
    case ERR_LIMIT:
    case ERR_FULL:
    case ERR_LOCKED:
    case ERR_VERSION:
    case ERR_FOREIGN:
    case ERR_CLOSED:
    case ERR_UNKNOWN:
    case ERR_BUSY:
    case ERR_DENIED:
    case ERR_UNSUPPORTED:
        return STATUS_FAILURE;
    }
    return STATUS_FAILURE;
}

int cli_status_of_signal(const struct cli *cli)
{
    return STATUS_SIGNAL + (*cli->signal ? *cli->signal : SIGINT);
}

// Nodes that did not answer before this one did are no news: nothing was lost.
static void pass_over_attempts(struct weir *weir, struct cli_peer *peer_out)
{
    const struct weir_notice *notice;
    while (weir_next(weir, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_CONNECTED) {
            const struct weir_connection *connection = notice->connection;
            snprintf(peer_out->node, WEIR_UUID_TEXT_SIZE, "%s", connection->node);
            snprintf(peer_out->cluster, WEIR_UUID_TEXT_SIZE, "%s", connection->cluster);
            snprintf(peer_out->former_cluster, WEIR_UUID_TEXT_SIZE, "%s",
                     connection->former_cluster);
            return;
        }
    }
}

int cli_open_peer(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                  struct weir **weir_out, struct cli_peer *peer_out)
{
    struct connection_addresses own;
    struct weir_reason reason = {0};
    struct reason why;
    char token[CONNECTION_TOKEN_SIZE];
    if (!options->addresses) {
        connection_options_addresses(&cli->connection, &own);
        options->addresses = own.list;
        options->addresses_count = own.count;
        options->begins_with_first = true;
    }
    if (cli->connection.cluster) {
        options->cluster = cli->connection.cluster;
    }
    options->size = sizeof *options;
    options->name = "weir " WEIR_VERSION;
    options->connect_timeout_ms = CONNECT_TIMEOUT_MS;
    options->wake_fd = cli->wake_fd;
    options->on_gone = cli->connection.fails_on_gone ? WEIR_ON_GONE_FAIL : WEIR_ON_GONE_CONTINUE;
    int err = connection_options_secure(&cli->connection, options, token, &why);
    if (err != 0) {
        cli_say("%s", why.text);
        return cli_status(err);
    }
    int outcome = weir_open(options, timeout_ms, weir_out, &reason);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    if (outcome != 0) {
        bool is_lost = outcome == WEIR_ERR_CLOSED || outcome == WEIR_ERR_IO ||
                       outcome == WEIR_ERR_BUSY || (outcome == WEIR_ERR_TIMEOUT && timeout_ms >= 0);
        cli_say("%s", reason.text[0] ? reason.text : weir_err_text(outcome));
        return cli_status(is_lost ? ERR_CONNECT : outcome);
    }
    connection_options_follow_token(&cli->connection, *weir_out);
    pass_over_attempts(*weir_out, peer_out);
    const char *address = weir_address(*weir_out);
    bool is_local = address[0] == '/' || address[0] == '.'; // a Unix socket
    cli_say_verbose(cli, "connected to %s%s", address,
                    options->tls && !is_local ? " with TLS" : "");
    return 0;
}

int cli_open_known(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                   struct weir **weir_out, char node_out[WEIR_UUID_TEXT_SIZE])
{
    struct cli_peer peer = {0};
    int status = cli_open_peer(cli, options, timeout_ms, weir_out, &peer);
    memcpy(node_out, peer.node, sizeof peer.node);
    return status;
}

int cli_open_cluster(const struct cli *cli, struct weir_options *options, struct weir **weir_out,
                     char cluster_out[WEIR_UUID_TEXT_SIZE])
{
    struct cli_peer peer = {0};
    int status = cli_open_peer(cli, options, -1, weir_out, &peer);
    memcpy(cluster_out, peer.cluster, sizeof peer.cluster);
    return status;
}

int cli_open_within(const struct cli *cli, struct weir_options *options, int64_t timeout_ms,
                    struct weir **weir_out)
{
    char node[WEIR_UUID_TEXT_SIZE];
    return cli_open_known(cli, options, timeout_ms, weir_out, node);
}

int cli_open_with(const struct cli *cli, struct weir_options *options, struct weir **weir_out)
{
    return cli_open_within(cli, options, -1, weir_out);
}

int cli_open(const struct cli *cli, enum weir_reconnect reconnect, uint32_t silence_ms,
             struct weir **weir_out)
{
    struct weir_options options = {.reconnect = reconnect, .silence_ms = silence_ms};
    return cli_open_with(cli, &options, weir_out);
}

int cli_failed(const struct weir *weir, int err)
{
    cli_say("%s", weir_reason_text(weir));
    return cli_status(err);
}

int cli_result(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out)
{
    int outcome = err != 0 ? err : weir_wait_result(weir, ticket, -1, result_out);
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    if (outcome < 0) {
        return cli_failed(weir, outcome);
    }
    if ((*result_out)->err != 0) {
        cli_say("%s", (*result_out)->text);
    }
    return cli_status((*result_out)->err);
}
