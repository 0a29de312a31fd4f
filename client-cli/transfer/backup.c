// A backup of the events of a node, or a look at one. A bucket, and a directory that follows or is
// renewed, get objects with points (backup_follower.h). Other directories get files and one list.

#include <inttypes.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/format_options.h"
#include "client-cli/common/option_values.h"
#include "client-cli/transfer/backup_fetch.h"
#include "client-cli/transfer/backup_follower.h"
#include "client-cli/transfer/backup_position.h"
#include "client-cli/transfer/backup_takeover.h"
#include "client-cli/transfer/backup_writer.h"
#include "client-cli/transfer/freshness.h"
#include "proto/text/parse.h"

#define WEEK_MS (UINT64_C(7) * 24 * 3600 * 1000)
#define AGE_MS_MAX (WEEK_MS * 52 * 1000)
#define FILE_BYTES (1024 * MIB)
#define FILE_WITH_HOLES_BYTES (64 * MIB) // after an interruption, such a file is fetched again

enum {
    OPTION_VERIFY = 0x200,
    OPTION_FOLLOW,
    OPTION_EVERY,
    OPTION_RENEW,
    OPTION_KEEP,
    OPTION_LIST,
    OPTION_STALE,
    OPTION_RESET,
    OPTION_TAKE_OVER,
    OPTION_DELETE_GENERATION,
};
enum { EVERY_MS = 10000, EVERY_MS_MIN = 10, RENEW_MS_MIN = 1000 };

struct options {
    struct format_options common;
    struct backup_plan plan;
    uint64_t stale_ms;
    uint64_t generation; // to delete; 0: none
    bool has_every;
    bool has_generations; // --renew, --keep or --reset
    bool verifies;
    bool lists;
};

static const struct argp_option option_table[] = {
    {"follow", OPTION_FOLLOW, NULL, 0,
     "do not end: keep adding points to which `weir restore --until' can return", 0},
    {"every", OPTION_EVERY, "DURATION", 0, "with --follow: the time between points (default: 10s)",
     0},
    {"renew", OPTION_RENEW, "AGE", 0,
     "begin a new generation, without removed events, when the last one has this age; or now "
     "(default: 7d)",
     0},
    {"keep", OPTION_KEEP, "AGE", 0,
     "delete a generation this long after the next one became complete. The location remembers it "
     "(default for a new one: 7d)",
     0},
    {"reset", OPTION_RESET, NULL, 0,
     "if the backup has stopped because it is ahead of the node, begin a new generation", 0},
    {"take-over", OPTION_TAKE_OVER, NULL, 0,
     "after a restore: stop the old cluster's writers, hold its last generation, and begin a new "
     "one",
     0},
    {"delete-generation", OPTION_DELETE_GENERATION, "N", 0,
     "delete a generation that is held since a takeover; needs no node", 0},
    {"yes", 'y', NULL, 0,
     "do not ask; without a terminal, --reset, --take-over and --delete-generation need this", 0},
    {"list", OPTION_LIST, NULL, 0,
     "show the generations, with their first and last points; needs no node", 0},
    {"stale", OPTION_STALE, "AGE", 0,
     "with --list: exit with status 9 if the last point is older. An idle backup adds a point "
     "every 10m",
     0},
    {"verify", OPTION_VERIFY, NULL, 0, "read the backup and check every byte; needs no node", 0},
    {"output", OPTION_OUTPUT, "FORMAT", 0, "human or json (default: human)", 0},
    {"o", OPTION_OUTPUT, "FORMAT", OPTION_HIDDEN, NULL, 0}, // short for it in 0.2.0
    {"r", OPTION_RENEW, "AGE", OPTION_HIDDEN, NULL, 0},     // both short for --renew in 1.0.0
    {"re", OPTION_RENEW, "AGE", OPTION_HIDDEN, NULL, 0},
    {0},
};

static uint64_t option_age_ms(const char *text, uint64_t min_ms, const char *option,
                              struct argp_state *state)
{
    uint64_t ms = min_ms;
    if (!parse_duration_ms(text, &ms) || ms > AGE_MS_MAX) {
        argp_error(state, "%s: '%s' is not a duration (15m, 12h, 7d)", option, text);
    } else if (ms < min_ms) {
        argp_error(state, "%s: '%s' is too short: at least %" PRIu64 "ms", option, text, min_ms);
    }
    return ms;
}

static void check_options(const struct options *options, struct argp_state *state)
{
    const struct backup_plan *plan = &options->plan;
    bool deletes = options->generation != 0;
    bool has_other_task =
        options->verifies || options->lists || plan->follows || options->has_generations;
    if (plan->takes_over && deletes) {
        argp_error(state, "use either --take-over or --delete-generation");
    } else if ((plan->takes_over || deletes) && has_other_task) {
        argp_error(state,
                   "%s is a step of its own: leave out --follow, --renew, --keep, --reset, --list "
                   "and --verify",
                   deletes ? "--delete-generation" : "--take-over");
    } else if (options->verifies && options->lists) {
        argp_error(state, "use either --list or --verify");
    } else if ((options->verifies || options->lists) &&
               (plan->follows || options->has_generations)) {
        argp_error(state, "%s only reads: leave out --follow, --renew, --keep and --reset",
                   options->lists ? "--list" : "--verify");
    } else if (options->has_every && !plan->follows) {
        argp_error(state, "--every needs --follow");
    } else if (options->stale_ms > 0 && !options->lists) {
        argp_error(state, "--stale needs --list");
    } else if (plan->follows && plan->renew_ms == 0) {
        argp_error(state, "--renew now is for a single run, which may run beside --follow");
    } else if (plan->follows && plan->resets) {
        argp_error(state, "--reset is for a single run, which may run beside --follow");
    }
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    struct backup_plan *plan = &options->plan;
    switch (key) {
    case OPTION_VERIFY:
        options->verifies = true;
        return 0;
    case OPTION_FOLLOW:
        plan->follows = true;
        return 0;
    case OPTION_EVERY:
        plan->every_ms = option_duration_ms(argument, EVERY_MS_MIN, "--every", state);
        options->has_every = true;
        return 0;
    case OPTION_RENEW:
        plan->renew_ms = strcmp(argument, "now") == 0
                             ? 0
                             : option_age_ms(argument, RENEW_MS_MIN, "--renew", state);
        options->has_generations = true;
        return 0;
    case OPTION_KEEP:
        plan->keep.ms = option_age_ms(argument, 0, "--keep", state);
        plan->keep.origin = BACKUP_KEEP_GIVEN;
        options->has_generations = true;
        return 0;
    case OPTION_RESET:
        plan->resets = options->has_generations = true;
        return 0;
    case OPTION_TAKE_OVER:
        plan->takes_over = true;
        return 0;
    case OPTION_DELETE_GENERATION:
        options->generation =
            option_number(argument, 1, BACKUP_GENERATIONS_MAX, "--delete-generation", state);
        return 0;
    case 'y':
        plan->is_sure = true;
        return 0;
    case OPTION_LIST:
        options->lists = true;
        return 0;
    case OPTION_STALE:
        options->stale_ms = option_age_ms(argument, 1, "--stale", state);
        return 0;
    case ARGP_KEY_INIT:
        state->child_inputs[1] = &plan->bucket;
        return format_options_parse(key, argument, state);
    case ARGP_KEY_END:
        check_options(options, state);
        return 0;
    default:
        return format_options_parse(key, argument, state);
    }
}

static const struct argp_child children[] = {
    {&connection_options_argp, 0, NULL, 0},
    {&bucket_writer_argp, 0, NULL, 0},
    {0},
};

static const struct argp backup_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "LOCATION",
    .doc =
        "Save all events of a node in a directory or a bucket, while the node runs.\v"
        "LOCATION is s3://BUCKET/PREFIX, or a directory, which is created if it is missing. Later "
        "runs only add what is new, and continue one that was interrupted. Only administrators can "
        "make backups: use a token of one (--token-file), or run this on the machine of the node, "
        "as its user or as root.\n\n"
        "In a bucket, and in a directory that was begun with --follow, --renew or --keep, each run "
        "adds a point that can be restored. Other directories have only their last state.\n\n"
        "Exit status 9: the events of the node are saved, but another member cannot be reached or "
        "is ahead, so newer events may be missing.\n\n"
        "Examples:\n"
        "  weir backup /backup/weir\n"
        "  weir backup s3://acme/weir --follow\n"
        "  weir backup --list --stale 15m s3://acme/weir\n"
        "  weir backup --verify /backup/weir\n"
        "  weir -H node1,node2 --ca ca.pem --token-file admin.token backup DIR",
    .children = children,
};

// --- Adding files ------------------------------------------------------------------------------

static int say_reason(const struct reason *reason, int err)
{
    cli_say("%s", reason->text);
    return cli_status(err);
}

static int fail_fetch(struct backup_fetch *fetch, const struct reason *reason)
{
    progress_clear(&fetch->progress);
    cli_say("%s", reason->text);
    return STATUS_FAILURE;
}

static int end_file(struct backup_fetch *fetch)
{
    struct reason reason;
    return backup_writer_end_file(fetch->context, &reason) ? fail_fetch(fetch, &reason) : 0;
}

static int append_to_file(struct backup_fetch *fetch, struct bytes chunks, uint64_t events)
{
    struct backup_writer *writer = fetch->context;
    struct reason reason;
    (void)events;
    if (backup_writer_append(writer, chunks, &reason)) {
        return fail_fetch(fetch, &reason);
    }
    uint64_t enough = fetch->has_any_holes ? FILE_WITH_HOLES_BYTES : FILE_BYTES;
    return writer->length < enough ? 0 : backup_fetch_save(fetch, end_file);
}

static int check_position(const struct backup_fetch *fetch, const struct backup_source *source,
                          const char *path, struct position_finding *finding_out)
{
    int status = backup_position_check(fetch->list, source, fetch->cli, fetch->weir, finding_out);
    if (status != 0 || finding_out->verdict != POSITION_AHEAD) {
        return status;
    }
    cli_say("the backup in %s is ahead of this node: %s. " BACKUP_AHEAD_CAUSES ". Name a new "
            "directory, and keep this one: it has events that this node lacks",
            path, finding_out->cause.text);
    return STATUS_FAILURE;
}

static int add_events(const struct cli *cli, const struct options *options, struct weir *weir,
                      const struct backup_source *source, bool *is_lost_out)
{
    const char *path = options->common.argument;
    struct backup_writer writer;
    struct reason reason = {0};
    struct position_finding position;
    bool is_partial = false;
    int err = backup_writer_open(&writer, path, &source->cluster, source->cluster_name, &reason);
    if (err) {
        return say_reason(&reason, err);
    }
    writer.list.time_ms = moment_now_ms();
    struct backup_fetch fetch = {.cli = cli,
                                 .weir = weir,
                                 .list = &writer.list,
                                 .append = append_to_file,
                                 .context = &writer};
    int outcome = check_position(&fetch, source, path, &position);
    outcome = outcome != 0 ? outcome : backup_fetch_all(&fetch, source, &is_partial);
    *is_lost_out = fetch.obstacle == BACKUP_NODE_LOST;
    if (fetch.obstacle == BACKUP_NODE_DIFFERS) {
        cli_say("the backup in %s ends with event %" PRIu64 ".%u, and this node does not continue "
                "from there: it was restored or repaired. Name a new directory, and keep this one: "
                "it may have events that no node has",
                path, fetch.broken.last, fetch.broken.actor);
    }
    if (outcome == 0 && (err = backup_writer_finish(&writer, &reason)) != 0) {
        outcome = say_reason(&reason, err);
    }
    if (outcome == 0) {
        uint64_t bytes = backup_list_bytes(&writer.list);
        const struct backup_summary summary = {.list = &writer.list,
                                               .events = fetch.events,
                                               .new_bytes = bytes - writer.old_bytes,
                                               .bytes = bytes,
                                               .files = writer.list.files_count};
        outcome = backup_summary_print(cli, options->common.format, &summary);
    }
    backup_writer_close(&writer);
    if (outcome != 0) {
        return outcome;
    }
    return is_partial ? STATUS_FAILURE : backup_position_status(&position);
}

static int add_what_node_has(const struct cli *cli, const struct options *options,
                             struct weir *weir, bool *is_lost_out)
{
    struct backup_source source;
    int status = backup_source_ask(&source, cli, weir);
    status = status != 0 ? status : add_events(cli, options, weir, &source, is_lost_out);
    backup_source_deinit(&source);
    return status;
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
    if (status != 0 && status != STATUS_NOT_CURRENT) {
        return status;
    }
    return freshness_status(&freshness, "backup") != 0 ? STATUS_NOT_CURRENT : status;
}

static int add_files(const struct cli *cli, const struct options *options)
{
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    bool is_lost;
    int status = add_from_node(cli, options, &is_lost);
    for (size_t others = addresses.count - 1; is_lost && others > 0; others--) {
        cli_say("connecting again");
        status = add_from_node(cli, options, &is_lost);
    }
    if (is_lost) {
        cli_say("run the same command again, perhaps with another node: it continues from here");
    }
    return status;
}

static int run_backup(struct cli *cli, int argc, char **argv)
{
    struct options options = {
        .common = {.connection = &cli->connection,
                   .missing = "directory for the backup",
                   .only = ": backup takes one directory"},
        .plan = {.every_ms = EVERY_MS, .renew_ms = WEEK_MS, .keep.ms = WEEK_MS},
    };
    struct backup_plan *plan = &options.plan;
    command_parse(&command_backup, argc, argv, &options, &options.common.format);
    plan->location = options.common.argument;
    plan->format = options.common.format;
    if (options.verifies) {
        plan->bucket.bypasses_cache = true;
        return backup_verify(cli, plan->location, &plan->bucket, plan->format);
    }
    if (options.lists) {
        return backup_show(cli, plan->location, &plan->bucket, plan->format, options.stale_ms);
    }
    if ((plan->takes_over || options.generation != 0) && !backup_has_objects(plan->location)) {
        cli_say("%s has no backup with generations: check the name. A plain directory cannot be "
                "taken over, so name a new one",
                plan->location);
        return STATUS_NOT_FOUND;
    }
    if (!plan->follows && !options.has_generations && !backup_has_objects(plan->location)) {
        return add_files(cli, &options);
    }
    plan->bucket.writes = plan->bucket.is_private = plan->bucket.may_be_full = true;
    plan->bucket.is_retried = plan->follows;
    return options.generation != 0 ? backup_takeover_delete(cli, plan, options.generation)
                                   : backup_follow(cli, plan);
}

const struct command command_backup = {
    .name = "backup",
    .summary = "save all events of a node; check a backup",
    .argp = &backup_argp,
    .operand = OPERAND_DIRECTORY,
    .run = run_backup,
};
