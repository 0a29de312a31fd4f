// INFO, COMMAND and CONFIG: client libraries and tools send them when they connect. The answers
// are constant. A node's numbers are in its status and metrics, which need the right to monitor.

#include <assert.h>
#include <stdio.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/handlers.h"

// Every node accepts writes, so it calls itself a master.
static const struct {
    const char *name;
    const char *text;
} SECTIONS[] = {
    {"server", "# Server\r\nredis_version:" RESP_REDIS_VERSION "\r\nweir_version:" WEIR_VERSION
               "\r\nredis_mode:standalone\r\n"},
    {"persistence", "# Persistence\r\nloading:0\r\n"},
    {"replication", "# Replication\r\nrole:master\r\n"},
    {"cluster", "# Cluster\r\ncluster_enabled:0\r\n"},
};

static bool wants_section(const struct resp_call *call, const char *name)
{
    for (uint32_t i = 1; i < call->args_count; i++) {
        struct bytes word = call->args[i];
        if (resp_argument_is(word, name) || resp_argument_is(word, "default") ||
            resp_argument_is(word, "all") || resp_argument_is(word, "everything")) {
            return true;
        }
    }
    return call->args_count == 1;
}

static int run_info(struct resp_call *call)
{
    char text[512] = "";
    size_t length = 0;
    for (size_t i = 0; i < sizeof SECTIONS / sizeof *SECTIONS; i++) {
        if (wants_section(call, SECTIONS[i].name)) {
            length += (size_t)snprintf(text + length, sizeof text - length, "%s%s",
                                       length > 0 ? "\r\n" : "", SECTIONS[i].text);
            assert(length < sizeof text);
        }
    }
    if (call->reply.protocol == 2) {
        resp_write_text(&call->reply, text);
        return RESP_DONE;
    }
    char verbatim[sizeof text + 32];
    snprintf(verbatim, sizeof verbatim, "=%zu\r\ntxt:%s\r\n", strlen("txt:") + length, text);
    resp_write_raw(&call->reply, bytes_of_text(verbatim));
    return RESP_DONE;
}

const struct resp_handler RESP_INFO = {.run = run_info};

// Describes no commands. Clients use the descriptions for hints and for Redis Cluster.
static int run_command(struct resp_call *call)
{
    struct resp_reply *reply = &call->reply;
    if (call->args_count == 1 || resp_argument_is(call->args[1], "list")) {
        resp_write_array(reply, 0);
    } else if (resp_argument_is(call->args[1], "docs")) {
        resp_write_map(reply, 0);
    } else if (resp_argument_is(call->args[1], "count")) {
        resp_write_integer(reply, 0);
    } else if (resp_argument_is(call->args[1], "info")) {
        resp_write_array(reply, call->args_count - 2);
        for (uint32_t i = 2; i < call->args_count; i++) {
            resp_write_null(reply);
        }
    } else {
        return resp_fail(call,
                         "ERR unknown subcommand '%.*s'. weir does not describe its commands: "
                         "docs/redis.md lists them",
                         RESP_SHOWN(call->args[1]));
    }
    return RESP_DONE;
}

const struct resp_handler RESP_COMMAND = {.run = run_command};

static int run_config(struct resp_call *call)
{
    if (!resp_argument_is(call->args[1], "get")) {
        return resp_fail(call,
                         "ERR unknown subcommand '%.*s'. weir does not have the settings of Redis: "
                         "change the node's configuration file",
                         RESP_SHOWN(call->args[1]));
    }
    if (call->args_count < 3) {
        return resp_fail_arity(call, "config|get");
    }
    resp_write_map(&call->reply, 0);
    return RESP_DONE;
}

const struct resp_handler RESP_CONFIG = {.run = run_config};
