// An import begins by reading the events of the target, so that it can skip those that are there:
// what was interrupted goes on, and so does an import whose connection was lost. Before it stores
// the first event, it waits for other runs of the same import, and reads their events too. Imports
// of other exports may still have the same events, so it ends by reading what was stored meanwhile.
// It records in the target what it has stored, so that removed events stay removed.

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/best_node.h"
#include "client-cli/common/command.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/option_values.h"
#include "client-cli/import/import_claim.h"
#include "client-cli/import/import_data.h"
#include "client-cli/import/import_input.h"
#include "client-cli/import/import_records.h"
#include "client-cli/import/import_target.h"
#include "client-cli/import/import_undo.h"
#include "client-cli/produce/produce_input.h"

enum {
    IN_FLIGHT_MAX = 4096,
    START_TIMEOUT_MS = 60000,
};

struct options {
    const char *location;
    const char *data_dir; // of a new node; NULL: into a cluster
    bool is_forced;
    bool renumbers;
    bool includes_removed;
    bool allows_duplicates;
    uint32_t replicas;
    struct bucket_options bucket;
};

struct import {
    const struct cli *cli;
    struct import_input input;
    bool renumbers;
    uint32_t replicas;
    uint64_t imported;
    struct late_events late; // of all connections
    struct copies copies;
    struct import_target target;
    struct import_records records;
    struct import_undo undo;
    struct import_claim claim;
    bool awaits_claim; // an event is to be stored
};

static void set_location(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->location = text;
}

static void check_options(void *input, struct option_parser *parser)
{
    struct options *options = input;
    if (options->data_dir && options->renumbers) {
        option_refuse(parser, "--renumber needs a running cluster: leave out --data-dir");
    }
    if (options->data_dir && options->replicas > 0) {
        option_refuse(parser, "--replicas needs a running cluster: leave out --data-dir");
    }
}

static const struct option_row rows[] = {
    {"data-dir", 0, "DIR", NULL,
     "Make the data directory of a new node. Events keep their ids and times there. DIR must be "
     "empty or missing. Numbered events are refused: restore a backup instead",
     AS_TEXT(struct options, data_dir), .complete = COMPLETE_DIRECTORY, .is_usual = true},
    {"force", 0, NULL, NULL,
     "Import although a member cannot be reached, or the token may not read all namespaces. Events "
     "that are there but cannot be seen are stored again. Also import an archive in which files "
     "are missing",
     AS_FLAG(struct options, is_forced)},
    {"renumber", 0, NULL, NULL,
     "Give numbered events new numbers. They get the next numbers of their namespaces, in the same "
     "order. Use it for namespaces with gaps, and in every later import of them",
     AS_FLAG(struct options, renumbers), .is_usual = true},
    {"replicas", 0, "N", NULL,
     "Wait until N nodes have stored each plain event (default: two while a nearby member keeps "
     "up). With a majority, the import goes no faster than the lines between the nodes. If fewer "
     "have it after 5s, the event is still stored, and the exit status is 4. Numbered events "
     "always wait for a majority",
     AS_NUMBER(struct options, replicas, 1, REPLICAS_MAX), .is_usual = true},
    {"with-removed", 0, NULL, NULL,
     "Also store the events that `weir rm' has erased at the source, and those that were imported "
     "earlier and have been removed from this cluster",
     AS_FLAG(struct options, includes_removed)},
    {"allow-duplicates", 0, NULL, NULL,
     "Bring removed events back although a link or an archive of this cluster then gets them "
     "twice. Also store the events that a link with --bare seems to have brought",
     AS_FLAG(struct options, allows_duplicates)},
    {0},
};

static const struct syntax import_syntax = {
    .options = {rows, check_options},
    .uses = {{&bucket_reader_option_set, offsetof(struct options, bucket)}},
    .operand = set_location,
    .missing = "file: FILE, or - for standard input",
    .surplus = "; import one file at a time",
    .complete = COMPLETE_FILE,
    .usage = "FILE|-|DIRECTORY|s3://BUCKET/PREFIX",
    .description = "Store the events of another cluster, from a file or an archive that `weir "
                   "export' has written.",
    .notes =
        "Events get new ids and times, also as parents. The attributes original-cluster, "
        "original-id and original-time keep the old ones. Events that the cluster has "
        "already, from an import, link or restore, are not stored again, so the same command "
        "continues an import that was interrupted. A second run of the same import waits for the "
        "first. Expired events are skipped, and so are those that the export records as erased, "
        "and "
        "those that the cluster has removed since an earlier import. Exit status 8: events "
        "were skipped because the cluster may have them; 9: a member that did not answer may "
        "have copies too. Numbered events keep their numbers, which needs a majority; 10: a "
        "namespace is at another version; see --renumber.",
    .examples = {"weir import events.json", "zstd -dc events.json.zst | weir import -",
                 "weir import s3://acme/clicks", "weir import events.json --data-dir /tmp/trial"},
};

static int check_name(void *context, const char *name, struct reason *reason)
{
    const struct import *import = context;
    return import_target_check_name(&import->target, name, reason);
}

static int check_copy(void *context, const char *name, struct weir_id old, struct reason *reason)
{
    struct import *import = context;
    if (!import_claim_is_valid(&import->claim)) {
        import->awaits_claim = true;
        return ERR_BUSY;
    }
    return import_undo_check(&import->undo, name, old, reason) == 0 ? 0 : ERR_INVALID;
}

static bool is_erased(void *context, struct bytes name, struct event_id id, struct bytes timestamp)
{
    const struct import *import = context;
    return import_input_is_erased(&import->input, name, id, timestamp);
}

static int note_mark(void *context, struct bytes line, struct reason *reason)
{
    struct import *import = context;
    import_undo_note_mark(&import->undo, line);
    import_claim_note_mark(&import->claim, line);
    return import_input_check_mark(&import->input, line, reason);
}

// Waits for other runs, and reads the events that they have stored.
static int take_claim(struct import *import, struct producer *producer)
{
    enum import_rival rival = RIVAL_NONE;
    import->awaits_claim = false;
    int status = import_records_finish(&import->records, producer);
    if (status == 0 && !import_claim_is_valid(&import->claim)) {
        status = import_claim_take(&import->claim, producer, !import->target.is_forced, &rival);
    }
    if (status != 0 || rival == RIVAL_NONE) {
        return status;
    }
    return import_target_read_again(&import->target, producer, rival == RIVAL_VANISHED);
}

static int before_turn(void *context, struct producer *producer, int idle_fd)
{
    struct import *import = context;
    if (producer->is_alone) {
        return 0;
    }
    int status = import->awaits_claim ? take_claim(import, producer)
                                      : import_records_turn(&import->records, producer, idle_fd);
    if (status == 0) {
        import_claim_turn(&import->claim, producer, idle_fd);
    }
    return status;
}

static int send_lines(struct import *import, struct producer *producer)
{
    struct buffer name = {0};
    bool names_several;
    struct produce_input input = {
        .source = &import->input.source,
        .is_json = true,
        .copies = &import->copies,
        .in_flight_max = IN_FLIGHT_MAX,
        .check_name = check_name,
        .check_copy = check_copy,
        .is_erased = is_erased,
        .note_mark = note_mark,
        .before_turn = before_turn,
        .context = import,
    };
    import_claim_init(&import->claim, import->input.cluster);
    import->awaits_claim = false;
    int status = produce_input_run(&input, producer, &name, &names_several);
    buffer_deinit(&name);
    if (producer->is_lost) {
        return status;
    }
    bool is_cut_short = status != 0 && weir_pending(producer->weir) > 0;
    import_claim_release(&import->claim, producer->weir);
    if (is_cut_short) {
        return status;
    }
    int saved = import_records_finish(&import->records, producer);
    return status != 0 ? status : saved;
}

static int store_events(struct import *import, struct producer *producer)
{
    struct copies *copies = &import->copies;
    int status = best_node_choose(import->cli, producer->weir);
    if (status == 0) {
        status = import_target_read(&import->target, producer);
    }
    if (status == 0) {
        status = import_undo_begin(&import->undo, producer->weir);
    }
    if (status == 0) {
        status = import_records_load(&import->records, producer);
    }
    if (status != 0) {
        return status;
    }
    copies_restart(copies);
    status = send_lines(import, producer);
    // Events that this command stored before it reconnected do not count as "there already".
    copies->present -= copies->present < import->imported ? copies->present : import->imported;
    import->imported += producer->acknowledged;
    if (status != 0 || import->imported == 0) {
        return status;
    }
    return import_target_read_rest(&import->target, producer);
}

// Until the end, or until the connection is lost.
static int import_once(struct import *import, bool *is_lost_out)
{
    const struct producer_options options = {
        .is_import = true,
        .renumbers = import->renumbers,
        .replicas = import->replicas,
        .is_quiet = import->cli->connection.is_quiet,
        .start_timeout_ms = START_TIMEOUT_MS,
        .lost_timeout_ms = UINT64_MAX,
        .batch_events_max = produce_input_batch_max(IN_FLIGHT_MAX),
    };
    struct producer producer = {0};
    int status = import_input_open(&import->input);
    if (status == 0) {
        status = producer_open(&producer, import->cli, &options);
        producer.late = import->late;
        status = status != 0 ? status : store_events(import, &producer);
        import->late = producer.late;
        *is_lost_out = producer.is_lost;
        producer_close(&producer);
    }
    line_source_close(&import->input.source);
    return status;
}

static void say_counts(const struct import *import)
{
    const struct copies *copies = &import->copies;
    char expired[48] = "";
    char removed[112] = "";
    char erased[112] = "";
    if (copies->expired > 0) {
        snprintf(expired, sizeof expired, ", %" PRIu64 " had expired", copies->expired);
    }
    if (copies->removed > 0) {
        snprintf(removed, sizeof removed,
                 ", %" PRIu64 " removed since an earlier import (see --with-removed)",
                 copies->removed);
    }
    if (copies->erased > 0) {
        snprintf(erased, sizeof erased, ", %" PRIu64 " erased at the source (see --with-removed)",
                 copies->erased);
    }
    cli_remark(import->cli, "%" PRIu64 " event%s imported, %" PRIu64 " were there already%s%s%s",
               import->imported, import->imported == 1 ? "" : "s", copies->present, expired,
               removed, erased);
    if (copies->erased_present > 0) {
        cli_remark(import->cli,
                   "this cluster still has %" PRIu64
                   " event%s that the source has erased: an import removes nothing, so run `weir "
                   "rm' here too",
                   copies->erased_present, copies->erased_present == 1 ? "" : "s");
    }
}

// After the last line. Returns the exit status, that of the worst thing that is said.
static int say_result(const struct import *import)
{
    const struct copies *copies = &import->copies;
    int status = STATUS_OK;
    say_counts(import);
    int late = late_events_report(import->late, import->replicas);
    if (copies->doubtful > 0) {
        cli_say("%" PRIu64 " event%s skipped because the cluster may have them: it has events with "
                "the same content that do not say where they are from, for lack of room, or copies "
                "with the same "
                "original id and other content. `weir produce --json --copy' stores chosen lines",
                copies->doubtful, copies->doubtful == 1 ? " was" : "s were");
        status = STATUS_SKIPPED;
    }
    if (copies->bare.skipped > 0) {
        cli_say("%" PRIu64 " event%s skipped because a link with --bare has brought the same "
                "content from the exported cluster. To store them anyway, add --allow-duplicates",
                copies->bare.skipped, copies->bare.skipped == 1 ? " was" : "s were");
        status = STATUS_SKIPPED;
    }
    if (import->target.is_unconfirmed) {
        cli_say("not every member has answered: if a missing one has imported these events too, "
                "they are now stored twice. `weir cluster status' shows which is missing");
        status = STATUS_NOT_CURRENT;
    }
    if (import_records_report(&import->records) != STATUS_OK) {
        status = STATUS_FAILURE;
    }
    if (!copies->is_whole) {
        cli_say("the export is not complete: it was interrupted. Continue it, and import it again");
        status = STATUS_FAILURE;
    }
    return status != STATUS_OK ? status : late;
}

static int import_source(const struct cli *cli, struct import *import, bool is_forced)
{
    bool is_lost = false;
    import->copies.cluster = import->input.cluster;
    import->imported = 0;
    import->late = (struct late_events){0};
    import->records = (struct import_records){.copies = &import->copies};
    import->undo = (struct import_undo){.target = &import->target};
    import->target = (struct import_target){
        .cli = cli,
        .copies = &import->copies,
        .last_source = import->input.archive ? import->input.archive->owner : import->input.cluster,
        .is_forced = is_forced,
    };
    int status = import_once(import, &is_lost);
    while (is_lost && !*cli->signal && strcmp(import->input.path, "-") != 0) {
        cli_remark(cli, "connecting again");
        is_lost = false;
        import->records.err = 0;
        status = import_once(import, &is_lost);
    }
    if (status == 0) {
        status = say_result(import);
    } else if (import->imported > 0) {
        cli_remark(cli, "%" PRIu64 " event%s imported; the same command continues",
                   import->imported, import->imported == 1 ? " was" : "s were");
    }
    if (status == STATUS_CONFLICT) {
        cli_say(
            "numbered events keep their numbers, so a namespace must have exactly the events "
            "before them. If those are in earlier exports, import these first, one at a time. If "
            "they were removed, only a backup keeps the numbers; --renumber stores the "
            "events under new numbers");
    }
    if (import->imported > 0 && import->copies.bare.possible_doubles > 0) {
        cli_say("a link with --bare has brought the same content as some imported events: up to "
                "%" PRIu64 " of them may now be there twice",
                import->copies.bare.possible_doubles);
    }
    uint64_t doubled = import->copies.doubled;
    if (doubled > 0) {
        cli_say("%" PRIu64
                " event%s now stored twice: another import stored them at the same time. "
                "Consumers can recognise them by original-id. Run one import at a time",
                doubled, doubled == 1 ? " is" : "s are");
        status = status >= STATUS_SIGNAL ? status : STATUS_FAILURE;
    }
    import_undo_deinit(&import->undo);
    import_target_deinit(&import->target);
    return status;
}

// Ids and import records count in one cluster, so each part of an archive is an import of its own.
static int import_to_cluster(const struct cli *cli, struct import *import, bool is_forced)
{
    int status = import_source(cli, import, is_forced);
    const struct version_vector *seals;
    while ((status == STATUS_OK || status == STATUS_SKIPPED || status == STATUS_NOT_CURRENT ||
            status == STATUS_FEWER_REPLICAS) &&
           import->input.archive && (seals = archive_import_cross(import->input.archive))) {
        copies_follow_restore(&import->copies, seals);
        int next = import_source(cli, import, is_forced);
        bool is_milder =
            next == STATUS_OK || (next == STATUS_FEWER_REPLICAS && status != STATUS_OK);
        status = is_milder ? status : next;
    }
    copies_deinit(&import->copies);
    return status;
}

static int import_to_directory(const struct cli *cli, struct import *import, const char *data_dir)
{
    int status = import_input_open(&import->input);
    if (status == 0 && import->input.archive &&
        strcmp(import->input.cluster, import->input.archive->owner) != 0) {
        cli_say("%s has events of several clusters, which cannot all keep their ids: import it "
                "into a running cluster, without --data-dir",
                import->input.path);
        status = STATUS_FAILURE;
    }
    status = status ? status : import_data(&import->input, data_dir);
    if (status == 0 && import->input.archive && import->input.archive->is_at_takeover) {
        cli_say("%s was taken over meanwhile: the new cluster's events are left out",
                import->input.path);
        status = STATUS_NOT_CURRENT;
    }
    line_source_close(&import->input.source);
    return status;
}

// Without a slash at its end, a directory counts only if it has the folder of a day.
static bool is_archive(const char *path)
{
    bool is_found = archive_is_location(path);
    DIR *directory = is_found || strcmp(path, "-") == 0 ? NULL : opendir(path);
    if (!directory) {
        return is_found;
    }
    for (const struct dirent *entry; !is_found && (entry = readdir(directory));) {
        is_found =
            strncmp(entry->d_name, ARCHIVE_FOLDER_PREFIX, strlen(ARCHIVE_FOLDER_PREFIX)) == 0;
    }
    closedir(directory);
    return is_found;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_import, cli, argc, argv, &options);
    struct import import = {.cli = cli,
                            .input = {.cli = cli,
                                      .path = options.location,
                                      .skips_erased = !options.includes_removed,
                                      .copy_fd = -1},
                            .renumbers = options.renumbers,
                            .replicas = options.replicas,
                            .copies.allows_duplicates = options.allows_duplicates,
                            .copies.stores_removed = options.includes_removed};
    struct archive_import archive = {0};
    int status = 0;
    if (is_archive(import.input.path)) {
        import.input.archive = &archive;
        status = archive_import_open(&archive, cli, import.input.path, &options.bucket,
                                     options.is_forced);
    }
    if (status == 0) {
        status = options.data_dir ? import_to_directory(cli, &import, options.data_dir)
                                  : import_to_cluster(cli, &import, options.is_forced);
    }
    if (status != 0 && archive.has_file && archive.archive.name.number > 1) {
        cli_remark(cli, "the import has stopped in %s/%s", bucket_location(archive.archive.bucket),
                   archive.archive.key);
    }
    import_input_deinit(&import.input);
    archive_import_close(&archive);
    return status;
}

const struct command command_import = {
    .name = "import",
    .summary = "store events that were exported from another cluster",
    .task = TASK_COPY,
    .syntax = &import_syntax,
    .run = run,
};
