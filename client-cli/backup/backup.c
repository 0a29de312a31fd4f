// A backup of the events of a node, or a look at one. A location gets objects with points
// (backup_follower.h). Only a directory that an earlier version began with files goes on with them.

#include <inttypes.h>

#include "client-cli/backup/backup_fetch.h"
#include "client-cli/backup/backup_follower.h"
#include "client-cli/backup/backup_position.h"
#include "client-cli/backup/backup_takeover.h"
#include "client-cli/backup/backup_writer.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/follow/freshness.h"
#include "proto/text/parse.h"

#define WEEK_MS (UINT64_C(7) * 24 * 3600 * 1000)
#define AGE_MS_MAX (WEEK_MS * 52 * 1000)
#define FILE_BYTES (1024 * MIB)
#define FILE_WITH_HOLES_BYTES (64 * MIB) // after an interruption, such a file is fetched again

enum { EVERY_MS = 10000, EVERY_MS_MIN = 10, RENEW_MS_MIN = 1000 };

struct options {
    const char *location;
    enum format format;
    struct backup_plan plan;
    uint64_t stale_ms;
    uint64_t generation;  // to delete; 0: none
    bool has_generations; // --renew, --keep or --reset
    bool verifies;
    bool lists;
};

static const struct option_group checking_group = {"Checking a backup"};
static const struct option_group recovery_group = {"After a restore"};

static uint64_t option_age_ms(const char *text, uint64_t min_ms, const char *option,
                              struct option_parser *parser)
{
    uint64_t ms = min_ms;
    if (!parse_duration_ms(text, &ms) || ms > AGE_MS_MAX) {
        option_refuse(parser, "%s: '%s' is not a duration (15m, 12h, 7d)", option, text);
    } else if (ms < min_ms) {
        option_refuse(parser, "%s: '%s' is too short: at least %" PRIu64 "ms", option, text,
                      min_ms);
    }
    return ms;
}

static void check_options(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->has_generations =
        option_value(parser, "renew") || option_value(parser, "keep") || options->plan.resets;
    const struct backup_plan *plan = &options->plan;
    bool deletes = options->generation != 0;
    bool has_other_task =
        options->verifies || options->lists || plan->follows || options->has_generations;
    if (plan->takes_over && deletes) {
        option_refuse(parser, "use either --take-over or --delete-generation");
    } else if ((plan->takes_over || deletes) && has_other_task) {
        option_refuse(
            parser,
            "%s is a step of its own: leave out --follow, --renew, --keep, --reset, --list "
            "and --verify",
            deletes ? "--delete-generation" : "--take-over");
    } else if (options->verifies && options->lists) {
        option_refuse(parser, "use either --list or --verify");
    } else if ((options->verifies || options->lists) &&
               (plan->follows || options->has_generations)) {
        option_refuse(parser, "%s only reads: leave out --follow, --renew, --keep and --reset",
                      options->lists ? "--list" : "--verify");
    } else if (option_value(parser, "every") && !plan->follows) {
        option_refuse(parser, "--every needs --follow");
    } else if (options->stale_ms > 0 && !options->lists) {
        option_refuse(parser, "--stale needs --list");
    } else if (plan->follows && plan->renew_ms == 0) {
        option_refuse(parser, "--renew now is for a single run, which may run beside --follow");
    } else if (plan->follows && plan->resets) {
        option_refuse(parser, "--reset is for a single run, which may run beside --follow");
    }
}

static void set_location(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->location = option_destination(
        text, "use `weir backup [--verify|--list] LOCATION' or `weir restore'", parser);
}

static void set_renew(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->plan.renew_ms =
        strcmp(text, "now") == 0 ? 0 : option_age_ms(text, RENEW_MS_MIN, parser->label, parser);
}

static void note_keep(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->plan.keep.origin = BACKUP_KEEP_GIVEN;
}

static const struct option_row rows[] = {
    {"follow", 0, NULL, NULL,
     "Keep running, and keep adding points. `weir restore --until' can return to each of them",
     AS_FLAG(struct options, plan.follows), .is_usual = true},
    {"every", 0, "DURATION", NULL, "With --follow: the time between points (default: 10s)",
     AS_DURATION(struct options, plan.every_ms, EVERY_MS_MIN, INT32_MAX), .is_usual = true},
    {"renew", 0, "AGE", NULL,
     "Begin a new generation, without removed events, when the last one has this age; or now "
     "(default: 7d)",
     .set = set_renew},
    {"keep", 0, "AGE", NULL,
     "How long to keep an old generation. The time begins when the next one is complete. The "
     "location remembers it (default for a new one: 7d)",
     AS_DURATION(struct options, plan.keep.ms, 0, AGE_MS_MAX), .set = note_keep, .is_usual = true},
    {"output", 'o', "FORMAT", NULL, "human or json (default: human)",
     AS_FORMAT(struct options, format, report_formats), .is_usual = true},
    {"list", 0, NULL, &checking_group,
     "Show the generations and their range of points; needs no node",
     AS_FLAG(struct options, lists), .is_usual = true},
    {"stale", 0, "AGE", &checking_group,
     "With --list: exit with status 9 if the last point is older. An idle backup adds a point "
     "every 10m",
     AS_DURATION(struct options, stale_ms, 1, AGE_MS_MAX)},
    {"verify", 0, NULL, &checking_group, "Read the backup and check every byte; needs no node",
     AS_FLAG(struct options, verifies), .is_usual = true},
    {"reset", 0, NULL, &recovery_group,
     "If the backup has stopped because it is ahead of the node, begin a new generation",
     AS_FLAG(struct options, plan.resets)},
    {"take-over", 0, NULL, &recovery_group,
     "Stop the old cluster's writers, hold its last generation, and begin a new one",
     AS_FLAG(struct options, plan.takes_over)},
    {"delete-generation", 0, "N", &recovery_group,
     "Delete a generation that is held since a takeover; needs no node",
     AS_NUMBER(struct options, generation, 1, BACKUP_GENERATIONS_MAX)},
    {"yes", 'y', NULL, &recovery_group,
     "Do not ask; without a terminal, --reset, --take-over and --delete-generation need this",
     AS_FLAG(struct options, plan.is_sure)},
    {0},
};

static const struct syntax backup_syntax = {
    .options = {rows, check_options},
    .uses = {{&bucket_writer_option_set, offsetof(struct options, plan.bucket)}},
    .operand = set_location,
    .missing = "directory for the backup",
    .surplus = ": backup takes one directory",
    .complete = COMPLETE_DIRECTORY,
    .usage = "LOCATION",
    .description = "Save all events of a node in a directory or a bucket, while the node runs.",
    .notes =
        "LOCATION is s3://BUCKET/PREFIX, or a directory, which is created if it is missing. Later "
        "runs only add what is new, and continue one that was interrupted. Only administrators can "
        "make backups: use a token of one (--token-file), or run this on the machine of the node, "
        "as its user or as root.\n\n"
        "Each run adds a point that can be restored for at least a week. A directory that 1.3.0 "
        "or earlier began without points has only its last state.\n\n"
        "Exit status 9: the events of the node are saved, but another member cannot be reached or "
        "is ahead, so newer events may be missing.",
    .examples = {"weir backup /backup/weir", "weir backup s3://acme/weir --follow",
                 "weir backup --list --stale 15m s3://acme/weir",
                 "weir backup --verify /backup/weir",
                 "weir -H node1,node2 --ca ca.pem --token-file admin.token backup DIR"},
};

// --- Adding files ------------------------------------------------------------------------------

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
    const char *path = options->location;
    struct backup_writer writer;
    struct reason reason = {0};
    struct position_finding position;
    bool is_partial = false;
    int err = backup_writer_open(&writer, path, &source->cluster, source->cluster_name, &reason);
    if (err) {
        return cli_fail(err, reason.text);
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
        outcome = cli_fail(err, reason.text);
    }
    if (outcome == 0) {
        uint64_t bytes = backup_list_bytes(&writer.list);
        const struct backup_summary summary = {.list = &writer.list,
                                               .events = fetch.events,
                                               .new_bytes = bytes - writer.old_bytes,
                                               .bytes = bytes,
                                               .files = writer.list.files_count};
        outcome = backup_summary_print(cli, options->format, &summary);
    }
    backup_dir_release_if_unused(&writer.dir);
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

        .plan = {.every_ms = EVERY_MS, .renew_ms = WEEK_MS, .keep.ms = WEEK_MS},
    };
    struct backup_plan *plan = &options.plan;
    command_parse(&command_backup, cli, argc, argv, &options);
    plan->location = options.location;
    plan->format = options.format;
    if (options.verifies) {
        plan->bucket.bypasses_cache = true;
        return backup_verify(cli, plan->location, &plan->bucket, plan->format);
    }
    if (options.lists) {
        return backup_show(cli, plan->location, &plan->bucket, plan->format, options.stale_ms);
    }
    if ((plan->takes_over || options.generation != 0) && !backup_has_objects(plan->location)) {
        cli_say("%s has no backup with generations: check the name. A backup without points "
                "cannot be taken over, so name a new directory",
                plan->location);
        return STATUS_NOT_FOUND;
    }
    if (!plan->follows && !options.has_generations && !backup_has_objects(plan->location) &&
        backup_dir_was_begun(plan->location)) {
        return add_files(cli, &options);
    }
    plan->bucket.writes = plan->bucket.may_be_full = true;
    plan->bucket.is_retried = plan->follows;
    return options.generation != 0 ? backup_takeover_delete(cli, plan, options.generation)
                                   : backup_follow(cli, plan);
}

const struct command command_backup = {
    .name = "backup",
    .summary = "save all events of a node; check a backup",
    .task = TASK_COPY,
    .syntax = &backup_syntax,
    .run = run_backup,
};
