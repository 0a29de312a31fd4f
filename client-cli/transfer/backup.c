// A backup of the events of a node, or a look at one.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/format_options.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"
#include "client-cli/transfer/backup_fetch.h"
#include "client-cli/transfer/backup_walk.h"
#include "client-cli/transfer/freshness.h"
#include "proto/text/calendar.h"

enum { OPTION_VERIFY = 0x200 };

struct options {
    struct format_options common;
    bool verifies;
};

static const struct argp_option option_table[] = {
    {"verify", OPTION_VERIFY, NULL, 0,
     "read the backup in DIRECTORY from the disk and check every byte; needs no node", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (default: human)", 0},
    {0},
};

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case OPTION_VERIFY:
        options->verifies = true;
        return 0;
    default:
        return format_options_parse(key, argument, state);
    }
}

static const struct argp backup_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "DIRECTORY",
    .doc =
        "Save all events of a node in a directory, while the node runs.\v"
        "The directory is created if it is missing. Later runs only add what is new, and continue "
        "one that was interrupted. Only administrators can make backups: use a token of one "
        "(--token-file), or run this on the machine of the node, as its user or as root.\n\n"
        "Exit status 9: the events of the node are saved, but another member cannot be reached or "
        "is ahead, so newer events may be missing.\n\n"
        "Examples:\n"
        "  weir backup /backup/weir\n"
        "  weir backup --verify /backup/weir\n"
        "  weir -H node1,node2 --ca ca.pem --token-file admin.token backup DIR",
    .children = connection_children,
};

// --- What is said at the end -------------------------------------------------------------------

static int print_summary(const struct options *options, const struct cli *cli,
                         const struct backup_list *list, uint64_t events, uint64_t new_bytes)
{
    char all[BYTES_TEXT_SIZE];
    char more[BYTES_TEXT_SIZE];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    char cluster[UUID_TEXT_LENGTH + 1];
    char node[UUID_TEXT_LENGTH + 1];
    uint64_t bytes = backup_list_bytes(list);
    struct output output;
    output_init(&output, cli->signal);
    bytes_format(bytes, all);
    bytes_format(new_bytes, more);
    timestamp_format(list->time_ms, time);
    uuid_format(&list->cluster, cluster);
    uuid_format(&list->node, node);
    int err;
    if (options->common.format == FORMAT_JSON) {
        err = output_text(&output,
                          "{\"%s\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"files\":%" PRIu32
                          ",\"timestamp\":\"%s\",\"cluster\":\"%s\",\"node\":\"%s\"}\n",
                          options->verifies ? "events" : "new_events", events, bytes,
                          list->files_count, time, cluster, node);
    } else if (options->verifies) {
        err = output_text(&output, "the backup is whole: %" PRIu64 " events (%s), as of %s\n",
                          events, all, time);
    } else {
        err = output_text(&output, "%" PRIu64 " new events (%s); the backup has %s\n", events, more,
                          all);
    }
    int status = output_end(&output, err);
    output_deinit(&output);
    return status;
}

// --- Verifying ---------------------------------------------------------------------------------

struct verifying {
    const struct cli *cli;
    struct progress progress;
    uint64_t events;
};

static int count_events(void *context, struct bytes chunks, uint64_t events)
{
    struct verifying *verifying = context;
    (void)chunks;
    verifying->events += events;
    progress_update(&verifying->progress, verifying->events, clock_now());
    return *verifying->cli->signal ? ERR_CLOSED : 0;
}

static int verify_backup(const struct cli *cli, const struct options *options)
{
    struct backup_dir dir;
    struct backup_list list = {0};
    struct reason reason = {0};
    struct verifying verifying = {.cli = cli};
    progress_init(&verifying.progress, false, clock_now());
    int err = backup_dir_open_to_read(&dir, options->common.argument, &reason);
    dir.bypasses_cache = true;
    err = err ? err : backup_dir_read_complete(&dir, &list, &reason);
    err = err ? err : backup_walk_all(&dir, &list, count_events, &verifying, &reason);
    progress_clear(&verifying.progress);
    int status = err && *cli->signal ? cli_status_of_signal(cli) : cli_status(err);
    if (err && !*cli->signal) {
        cli_say("%s", reason.text[0] ? reason.text : err_text(err));
    }
    status = err ? status : print_summary(options, cli, &list, verifying.events, 0);
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return status;
}

// --- Adding ------------------------------------------------------------------------------------

static int say_reason(const struct reason *reason, int err)
{
    cli_say("%s", reason->text);
    return cli_status(err);
}

// `result` is the status of the node, which says what it has now.
static int add_events(const struct cli *cli, const struct options *options, struct weir *weir,
                      const struct weir_result *result, bool *is_lost_out)
{
    struct backup_writer writer;
    struct reason reason = {0};
    struct uuid cluster;
    struct uuid node;
    char name[NAME_BYTES_MAX + 1];
    const char *cursor;
    bool is_partial;
    const struct weir_node_status *status = result->status;
    snprintf(name, sizeof name, "%.*s", (int)status->cluster_name.length,
             (const char *)status->cluster_name.data);
    if (weir_result_cursor(result, &cursor) != 0 || uuid_parse(status->cluster, &cluster) != 0 ||
        uuid_parse(status->node, &node) != 0 || uuid_is_zero(&cluster)) {
        cli_say("this node has no cluster yet, and so no events: use another node");
        return STATUS_FAILURE;
    }
    if (status->format > FORMAT_NEWEST) {
        cli_say("the cluster has format %" PRIu32 ", which this version cannot save: upgrade weir "
                "on this machine",
                status->format);
        return STATUS_FAILURE;
    }
    int err = backup_writer_open(&writer, options->common.argument, &cluster, name, &reason);
    if (err) {
        return say_reason(&reason, err);
    }
    // The format covers the events up to the cursor of the same status. It never falls, because
    // this node may lag behind the node of an earlier run.
    if (status->format > writer.list.format) {
        writer.list.format = status->format;
    }
    writer.list.node = node;
    writer.list.time_ms = moment_now_ms();
    struct backup_fetch fetch = {.cli = cli, .weir = weir, .writer = &writer};
    int outcome = backup_fetch_all(&fetch, cursor, &is_partial);
    *is_lost_out = fetch.is_lost;
    if (outcome == 0 && (err = backup_writer_finish(&writer, &reason)) != 0) {
        outcome = say_reason(&reason, err);
    }
    if (outcome == 0) {
        uint64_t new_bytes = backup_list_bytes(&writer.list) - writer.old_bytes;
        outcome = print_summary(options, cli, &writer.list, fetch.events, new_bytes);
    }
    backup_writer_close(&writer);
    return outcome == 0 && is_partial ? STATUS_FAILURE : outcome;
}

static int add_what_node_has(const struct cli *cli, const struct options *options,
                             struct weir *weir, bool *is_lost_out)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_status(weir, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    return status != 0 ? status : add_events(cli, options, weir, result, is_lost_out);
}

static int add_from_node(const struct cli *cli, const struct options *options, bool *is_lost_out)
{
    struct weir *weir;
    const char *access;
    struct freshness freshness;
    *is_lost_out = false;
    int status = administrator_open(cli, true, &access, &weir);
    if (status != 0) {
        return status;
    }
    status = freshness_check(&freshness, cli, true, &weir);
    if (status == 0) {
        status = add_what_node_has(cli, options, weir, is_lost_out);
    }
    weir_free(weir);
    return status != 0 ? status : freshness_status(&freshness, "backup");
}

static int run_backup(struct cli *cli, int argc, char **argv)
{
    struct options options = {.common = {.connection = &cli->connection,
                                         .missing = "directory for the backup",
                                         .only = ": backup takes one directory"}};
    command_parse(&command_backup, argc, argv, &options, &options.common.format);
    if (options.verifies) {
        return verify_backup(cli, &options);
    }
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    bool is_lost;
    int status = add_from_node(cli, &options, &is_lost);
    for (size_t others = addresses.count - 1; is_lost && others > 0; others--) {
        cli_say("connecting again");
        status = add_from_node(cli, &options, &is_lost);
    }
    if (is_lost) {
        cli_say("run the same command again, perhaps with another node: it continues from here");
    }
    return status;
}

const struct command command_backup = {
    .name = "backup",
    .summary = "save all events of a node; check a backup",
    .argp = &backup_argp,
    .operand = OPERAND_DIRECTORY,
    .run = run_backup,
};
