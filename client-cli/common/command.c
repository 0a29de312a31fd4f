// One place gives errors their words and their exit status, so that every command fails alike.

#include "client-cli/common/command.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/common/last_error.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/requests/error_text.h"

enum { CONNECT_TIMEOUT_MS = 10000, TEXT_SIZE = 8192 };

static PRINTF_LIKE(2, 0) void say(bool is_error, const char *format, va_list arguments)
{
    char text[TEXT_SIZE];
    message_format_list(text, sizeof text, format, arguments);
    utf8_clean(text);
    if (connection_options_read_systemd_token() && error_text_tells_unknown_token(text)) {
        size_t length = strlen(text);
        (void)snprintf(
            text + length, sizeof text - length,
            ". systemd passes on a copy of the token's file, so restart the unit to use a new one");
    }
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
    options->name =
        cli->connection.client_name ? cli->connection.client_name : "weir " WEIR_VERSION;
    options->connect_timeout_ms = cli->connection.connect_timeout_ms
                                      ? cli->connection.connect_timeout_ms
                                      : CONNECT_TIMEOUT_MS;
    options->wake_fd = cli->wake_fd;
    options->only_administers = cli->only_administers;
    options->on_gone = cli->connection.fails_on_gone ? WEIR_ON_GONE_FAIL : WEIR_ON_GONE_CONTINUE;
    int err = connection_options_secure(&cli->connection, options, token, &why);
    if (err != 0) {
        return cli_fail(err, why.text);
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
    return cli_open_peer(cli, options, timeout_ms, weir_out, &(struct cli_peer){0});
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

int cli_fail(int err, const char *text)
{
    cli_say("%s", text && text[0] ? text : err_text(err));
    return cli_status(err);
}

int cli_failed(const struct weir *weir, int err)
{
    return cli_fail(err, weir_reason_text(weir));
}

int cli_end_wait(const struct cli *cli, int outcome, const char *text)
{
    if (outcome == WEIR_WOKEN) {
        return cli_status_of_signal(cli);
    }
    return outcome == 0 ? 0 : cli_fail(outcome, text);
}

int cli_waited(const struct cli *cli, const struct weir *weir, int outcome)
{
    return outcome == 0 ? 0 : cli_end_wait(cli, outcome, weir_reason_text(weir));
}

int cli_answer(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out)
{
    return cli_waited(cli, weir, err != 0 ? err : weir_wait_result(weir, ticket, -1, result_out));
}

int cli_result(const struct cli *cli, struct weir *weir, int err, uint64_t ticket,
               const struct weir_result **result_out)
{
    int status = cli_answer(cli, weir, err, ticket, result_out);
    return status != 0 ? status : cli_end_wait(cli, (*result_out)->err, (*result_out)->text);
}
