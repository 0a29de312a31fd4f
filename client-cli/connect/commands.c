// `weir project` and `weir connect`: each kind of connector is a loop with an adapter.

#include "client-cli/connect/commands.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/pattern_hint.h"
#include "client-cli/connect/arguments.h"
#include "client-cli/connect/projection/projection_file.h"
#include "client-cli/connect/sink.h"
#include "client-cli/connect/source.h"
#include "client-cli/connect/webhook/webhook.h"
#include "proto/tls/authorities.h"

// The file is read only here, so that a deployment never changes a running process.
static int run_projection(const struct cli *cli, struct connect_options *options)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer text = {0};
    int error = options->file ? projection_file_load(options->file, &text) : 0;
    if (error != 0) {
        cli_say("%s: cannot read %s: %s", options->name, options->file, strerror(error));
        return STATUS_FAILURE;
    }
    options->file_text = buffer_bytes(&text);
    return outbound_main(cli, options, projection_sink_open);
}

// The libraries of Kafka, RabbitMQ and PostgreSQL leave it to OpenSSL to find the system's
// authorities. A connector has no threads yet, and starts no programs that would inherit this.
static int announce_authorities(void)
{
    const char *file = authorities_fallback_file();
    return file && setenv("SSL_CERT_FILE", file, 0) != 0 ? cli_fail(ERR_MEMORY, NULL) : 0;
}

static int run_connector(const struct command *command, struct cli *cli, int argc, char **argv)
{
    struct connect_arguments arguments;
    connect_arguments_init(&arguments);
    command_parse(command, cli, argc, argv, &arguments);
    const struct connect_options *options = &arguments.options;
    cli->connection.fails_on_gone = !options->continues_after_gone;
    pattern_hint(cli, options->patterns.texts, options->patterns.count);
    // libcurl ignores the variable, so common/http.c names the file itself.
    const int status = arguments.kind == CONNECTOR_WEBHOOK ? 0 : announce_authorities();
    if (status != 0) {
        return status;
    }

    switch (arguments.kind) {
    case CONNECTOR_PROJECTION:
        return run_projection(cli, &arguments.options);
    case CONNECTOR_TO_KAFKA:
        return outbound_main(cli, options, kafka_sink_open);
    case CONNECTOR_TO_AMQP:
        return outbound_main(cli, options, amqp_sink_open);
    case CONNECTOR_WEBHOOK:
        return webhook_main(cli, options);
    case CONNECTOR_FROM_KAFKA:
        return inbound_main(cli, options, kafka_source_open);
    case CONNECTOR_OUTBOX:
        return inbound_main(cli, options, outbox_source_open);
    }
    assert(!"unknown kind of connector");
    return STATUS_FAILURE;
}

static int run_project(struct cli *cli, int argc, char **argv)
{
    return run_connector(&command_project, cli, argc, argv);
}

static int run_connect(struct cli *cli, int argc, char **argv)
{
    return run_connector(&command_connect, cli, argc, argv);
}

const struct command command_project = {
    .name = "project",
    .summary = "keep tables in SQLite or PostgreSQL up to date with events",
    .task = TASK_COPY,
    .syntax = &project_syntax,
    .run = run_project,
};

const struct command command_connect = {
    .name = "connect",
    .summary = "connect Kafka, RabbitMQ, a webhook or an outbox",
    .task = TASK_COPY,
    .syntax = &connect_syntax,
    .run = run_connect,
};
