// How a node is: one request, printed for people or as one JSON object.

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/model/reading/opaque_cursor.h"

static const struct syntax status_syntax = {
    .uses = {{&report_option_set}},
    .examples = {"weir status", "weir status -o json | jq .cursor", "weir -H node1.example status"},
};

static int print_json(struct output *output, const struct weir_result *result, const char *cursor,
                      const char *access)
{
    const struct weir_node_status *status = result->status;
    const struct uuid cluster = status_uuid(status->cluster);
    const struct uuid node = status_uuid(status->node);
    const struct reply_status reply = {
        .version = bytes_from(status->version),
        .uptime_ms = status->uptime_ms,
        .cluster_name = bytes_from(status->cluster_name),
        .cluster = bytes_of(cluster.bytes, sizeof cluster.bytes),
        .node = bytes_of(node.bytes, sizeof node.bytes),
        .actor = status->actor,
        .events = status->events,
        .bytes = status->bytes,
        .namespaces = status->namespaces,
        .connections = status->connections,
        .subscriptions = status->subscriptions,
        .memory_bytes = status->memory_bytes,
        .disk_used_bytes = status->disk_used_bytes,
        .disk_free_bytes = status->disk_free_bytes,
        .index_behind = status->index_behind,
        .log_bytes = status->log_bytes,
        .removals_pending = status->removals_pending,
        .compaction_bytes = status->compaction_bytes,
        .has_user_counts = status->has_user_counts,
        .user_events = status->user_events,
        .user_namespaces = status->user_namespaces,
        .resident_bytes = status->resident_bytes,
        .has_traffic = status->has_traffic,
        .devices = status->devices,
    };
    struct json_writer to = {.out = &output->buffer};
    status_json_open_node(&to, &reply);
    json_write_field(&to, ",\"cursor\":", bytes_of_text(cursor));
    status_json_write_numbers(&to, &reply);
    if (access) {
        json_write_field(&to, ",\"access\":", bytes_of_text(access));
    }
    json_write(&to, ",\"alarms\":[");
    const struct weir_alarm *alarm;
    int outcome;
    for (const char *comma = ""; (outcome = weir_result_alarm(result, &alarm)) == 0; comma = ",") {
        json_write_field(&to, comma, bytes_from(alarm->line));
    }
    json_write(&to, "]}\n");
    return outcome < 0 ? outcome : to.err;
}

static void uptime_format(uint64_t ms, char out[64])
{
    uint64_t seconds = ms / 1000;
    if (seconds >= 86400) {
        snprintf(out, 64, "%" PRIu64 " d %" PRIu64 " h", seconds / 86400, seconds / 3600 % 24);
    } else if (seconds >= 3600) {
        snprintf(out, 64, "%" PRIu64 " h %" PRIu64 " min", seconds / 3600, seconds / 60 % 60);
    } else if (seconds >= 60) {
        snprintf(out, 64, "%" PRIu64 " min %" PRIu64 " s", seconds / 60, seconds % 60);
    } else {
        snprintf(out, 64, "%" PRIu64 " s", seconds);
    }
}

static int print_alarms(struct output *output, const struct weir_result *result)
{
    const struct weir_alarm *alarm;
    int outcome;
    int err = 0;
    while (err == 0 && (outcome = weir_result_alarm(result, &alarm)) != WEIR_NOTHING) {
        if (outcome != 0) {
            return outcome;
        }
        err = output_text(output, "%sALARM:%s         ", output_paint(output, PAINT_ALARM),
                          output_paint(output, PAINT_NONE));
        if (err == 0) {
            err = status_append_lines(&output->buffer, alarm->line);
        }
    }
    return err;
}

static int print_identity(struct output *output, const struct weir_node_status *status,
                          const char *cursor)
{
    char uptime[64];
    uptime_format(status->uptime_ms, uptime);
    if (status_append_labelled(&output->buffer, "Version:       ", status->version) != 0 ||
        output_text(output, "\nUptime:        %s\n", uptime) != 0 ||
        status_append_labelled(&output->buffer, "Cluster:       ", status->cluster_name) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, " (%s)\nNode:          actor %u (%s)\nCursor:        %s\n",
                       status->cluster, status->actor, status->node, cursor);
}

static int print_log(struct output *output, const struct weir_node_status *status)
{
    char log[BYTES_TEXT_SIZE];
    char compaction[BYTES_TEXT_SIZE];
    if ((status->log_bytes | status->removals_pending | status->compaction_bytes) == 0) {
        return 0; // the token may not see these numbers
    }
    bytes_format(status->log_bytes, log);
    bytes_format(status->compaction_bytes, compaction);
    return output_text(
        output, "Log on disk:   %s\nTo be swept:   %" PRIu64 " removal%s, %s to compact\n", log,
        status->removals_pending, status->removals_pending == 1 ? "" : "s", compaction);
}

enum { MEMORY_TEXT_SIZE = 2 * BYTES_TEXT_SIZE + 64 };

static void memory_format(const struct weir_node_status *status, char out[MEMORY_TEXT_SIZE])
{
    char resident[BYTES_TEXT_SIZE];
    char caches[BYTES_TEXT_SIZE];
    bytes_format(status->resident_bytes, resident);
    bytes_format(status->memory_bytes, caches);
    if (status->resident_bytes > 0) {
        snprintf(out, MEMORY_TEXT_SIZE, "%s resident, %s in caches and buffers", resident, caches);
    } else {
        snprintf(out, MEMORY_TEXT_SIZE, "%s in caches and buffers", caches);
    }
}

// The index counts the namespaces, so that count may not match the events while it is behind.
static int print_user_data(struct output *output, const struct weir_node_status *status)
{
    char namespaces[48] = "";
    if (status->index_behind == 0) {
        snprintf(namespaces, sizeof namespaces, " in %" PRIu64 " namespace%s",
                 status->user_namespaces, status->user_namespaces == 1 ? "" : "s");
    }
    return output_text(output, "User data:     %" PRIu64 " event%s%s\n", status->user_events,
                       status->user_events == 1 ? "" : "s", namespaces);
}

static int print_human(struct output *output, const struct weir_result *result, const char *cursor,
                       const char *access)
{
    const struct weir_node_status *status = result->status;
    char bytes[BYTES_TEXT_SIZE];
    char memory[MEMORY_TEXT_SIZE];
    char disk_used[BYTES_TEXT_SIZE];
    char disk_free[BYTES_TEXT_SIZE];
    bytes_format(status->bytes, bytes);
    memory_format(status, memory);
    bytes_format(status->disk_used_bytes, disk_used);
    bytes_format(status->disk_free_bytes, disk_free);
    int err = print_identity(output, status, cursor);
    if (err == 0 && access) {
        err = output_text(output, "Access:        %s\n",
                          strcmp(access, "on") == 0 ? "on: clients need a token"
                                                    : "off: clients need no token");
    }
    if (err != 0 || status->memory_bytes == 0) { // the node tells only administrators more
        return err;
    }
    char devices[48] = "";
    if (status->devices > 0) {
        (void)snprintf(devices, sizeof devices, " (%" PRIu64 " MQTT device%s)", status->devices,
                       status->devices == 1 ? "" : "s");
    }
    err = output_text(
        output,
        "Events:        %" PRIu64 " (%s)\n"
        "Namespaces:    %" PRIu64 "%s\nConnections:   %" PRIu64 "%s\nSubscriptions: %" PRIu64 "\n"
        "Memory:        %s\nDisk:          %s used, %s free\nIndex behind:  %" PRIu64 " event%s\n",
        status->events, bytes, status->namespaces,
        status->index_behind > 0 ? " (without the newest events)" : "", status->connections,
        devices, status->subscriptions, memory, disk_used, disk_free, status->index_behind,
        status->index_behind == 1 ? "" : "s");
    if (err == 0 && status->has_user_counts) {
        err = print_user_data(output, status);
    }
    if (err == 0) {
        err = print_log(output, status);
    }
    return err != 0 ? err : print_alarms(output, result);
}

static int print(enum format format, struct output *output, const struct weir_result *result,
                 const char *access)
{
    const char *cursor = "@";
    int err = weir_result_cursor(result, &cursor);
    struct buffer text = {0};
    if (err >= 0 && (err = cursor_to_opaque(cursor, result->status->cluster, &text)) == 0) {
        cursor = (const char *)text.data;
        err = format == FORMAT_JSON ? print_json(output, result, cursor, access)
                                    : print_human(output, result, cursor, access);
    }
    buffer_deinit(&text);
    return output_end(output, err);
}

static int run(struct cli *cli, int argc, char **argv)
{
    enum format format = FORMAT_HUMAN;
    command_parse(&command_status, cli, argc, argv, &format);
    struct weir *weir;
    const char *access;
    int status = administrator_open(cli, false, &access, &weir);
    if (status != 0) {
        return status;
    }
    struct output output;
    const struct weir_result *result;
    uint64_t ticket = 0;
    output_init(&output, cli->signal);
    int err = weir_status(weir, NULL, &ticket);
    status = cli_result(cli, weir, err, ticket, &result);
    if (status == 0) {
        status = print(format, &output, result, access);
    }
    output_deinit(&output);
    weir_free(weir);
    return status;
}

const struct command command_status = {
    .name = "status",
    .summary = "show the state of a node",
    .task = TASK_OPERATE,
    .syntax = &status_syntax,
    .run = run,
};
