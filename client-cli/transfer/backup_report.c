// A directory without points is shown as one generation with one point.

#include "client-cli/transfer/backup_report.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"
#include "client-cli/transfer/backup_keep.h"

enum { CLOCK_ERROR_MS_MAX = 15 * 60 * 1000 }; // as S3 allows

int backup_summary_print(const struct cli *cli, enum format format,
                         const struct backup_summary *summary)
{
    char all[BYTES_TEXT_SIZE];
    char more[BYTES_TEXT_SIZE];
    char cluster[UUID_TEXT_LENGTH + 1];
    char node[UUID_TEXT_LENGTH + 1];
    struct backup_time time = backup_time(summary->list->time_ms);
    struct output output;
    output_init(&output, cli->signal);
    bytes_format(summary->bytes, all);
    bytes_format(summary->new_bytes, more);
    uuid_format(&summary->list->cluster, cluster);
    uuid_format(&summary->list->node, node);
    const char *plural = summary->events == 1 ? "" : "s";
    int err;
    if (format == FORMAT_JSON) {
        err = output_text(&output,
                          "{\"%s\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"files\":%" PRIu64
                          ",\"timestamp\":\"%s\",\"cluster\":\"%s\",\"node\":\"%s\"}\n",
                          summary->is_verified ? "events" : "new_events", summary->events,
                          summary->bytes, summary->files, time.text, cluster, node);
    } else if (summary->is_verified) {
        err = output_text(&output, "the backup is whole: %" PRIu64 " event%s (%s), as of %s\n",
                          summary->events, plural, all, time.text);
    } else {
        err = output_text(&output, "%" PRIu64 " new event%s (%s); the backup has %s\n",
                          summary->events, plural, more, all);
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

static int files_failed(const struct cli *cli, int err, const struct reason *reason)
{
    if (*cli->signal) {
        return cli_status_of_signal(cli);
    }
    cli_say("%s", reason->text[0] ? reason->text : err_text(err));
    return cli_status(err);
}

static int verify_files(const struct cli *cli, const char *path, enum format format)
{
    struct backup_dir dir;
    struct backup_list list = {0};
    struct reason reason = {0};
    struct verifying verifying = {.cli = cli};
    progress_init(&verifying.progress, false, clock_now());
    int err = backup_dir_open_to_read(&dir, path, &reason);
    dir.bypasses_cache = true;
    err = err ? err : backup_dir_read_complete(&dir, &list, &reason);
    err = err ? err : backup_walk_all(&dir, &list, count_events, &verifying, &reason);
    progress_clear(&verifying.progress);
    const struct backup_summary summary = {.list = &list,
                                           .is_verified = true,
                                           .events = verifying.events,
                                           .bytes = backup_list_bytes(&list),
                                           .files = list.files_count};
    int status =
        err ? files_failed(cli, err, &reason) : backup_summary_print(cli, format, &summary);
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return status;
}

// *intact_out is the head of the last good object.
static int verify_generation(const struct cli *cli, struct bucket *bucket, uint64_t generation,
                             bool is_newest, struct backup_head *intact_out, struct reason *reason)
{
    struct verifying verifying = {.cli = cli};
    struct backup_extent extent = {0};
    struct backup_head last;
    *intact_out = (struct backup_head){0};
    int err = backup_extent_scan(bucket, generation, &extent, reason);
    if (err || extent.last == 0) {
        return err;
    }
    progress_init(&verifying.progress, false, clock_now());
    if (backup_head_read(bucket, generation, extent.last, &last, reason) == 0) {
        verifying.progress.expected = last.events;
    }
    err = backup_objects_walk(bucket, generation, extent.last, count_events, &verifying, intact_out,
                              reason);
    progress_clear(&verifying.progress);
    if (err != ERR_CORRUPT || is_newest) {
        return err;
    }
    // An old generation may be shrinking from its end, because a follower deletes it.
    extent = (struct backup_extent){.last = intact_out->number};
    struct reason ignored = {0};
    bool has_shrunk = backup_extent_scan(bucket, generation, &extent, &ignored) == 0 &&
                      extent.last == intact_out->number;
    return has_shrunk ? 0 : err;
}

static void warn_if_partial(const struct backup_head *head)
{
    if (head->is_partial) {
        cli_say("the last point lacks events that are damaged on the node: back up another member, "
                "or see `weir cluster status'");
    }
}

static int summarize_point(const struct cli *cli, struct bucket *bucket, enum format format,
                           const struct backup_head *newest)
{
    struct backup_head head;
    struct backup_list list = {0};
    struct reason reason = {0};
    if (newest->point == 0) {
        cli_say("%s has no complete backup: run `weir backup' to its end first",
                bucket_location(bucket));
        return STATUS_NOT_FOUND;
    }
    int err = backup_object_read(bucket, newest->generation, newest->point, &head, &list, &reason);
    if (err) {
        return bucket_failed(cli, err, &reason);
    }
    warn_if_partial(&head);
    const struct backup_summary summary = {.list = &list,
                                           .is_verified = true,
                                           .events = head.events,
                                           .bytes = head.bytes,
                                           .files = head.number};
    int status = backup_summary_print(cli, format, &summary);
    backup_list_deinit(&list);
    return status;
}

static int report_replaced(const struct reason *reason, const struct backup_head *intact,
                           uint64_t whole)
{
    cli_say("%s. Generation %" PRIu64 " is whole and replaces that generation, which `weir backup' "
            "deletes after the time of --keep",
            reason->text, whole);
    if (intact->point != 0) {
        cli_say("its points up to %s can be restored", backup_time(intact->point_ms).text);
    }
    return STATUS_FAILURE;
}

// The newest generation comes first, because it decides what to do about damage in older ones.
static int verify_objects(const struct cli *cli, struct bucket *bucket, enum format format)
{
    struct backup_generations generations = {0};
    struct backup_head newest = {0};
    uint64_t whole = 0; // the newest intact generation with a point that is not partial
    struct reason reason = {0};
    int err = backup_generations_require(bucket, &generations, &reason);
    int status = err ? bucket_failed(cli, err, &reason) : 0;
    for (size_t i = generations.count; (!err || err == ERR_CORRUPT) && i > 0; i--) {
        struct backup_head intact;
        uint64_t generation = generations.numbers[i - 1];
        err = verify_generation(cli, bucket, generation, i == generations.count, &intact, &reason);
        if (err == ERR_CORRUPT && whole != 0) {
            status = report_replaced(&reason, &intact, whole);
        } else if (err) {
            status = backup_objects_failed(cli, err, &reason, &intact);
        } else if (status != 0) {
            cli_say("generation %" PRIu64 " is whole", generation);
        }
        whole = whole == 0 && !err && intact.first_ms != 0 ? generation : whole;
        newest = newest.point == 0 ? intact : newest;
    }
    backup_generations_deinit(&generations);
    return status != 0 ? status : summarize_point(cli, bucket, format, &newest);
}

int backup_verify(const struct cli *cli, const char *location, const struct bucket_options *options,
                  enum format format)
{
    struct bucket *bucket;
    struct reason reason = {0};
    if (!backup_has_objects(location)) {
        return verify_files(cli, location, format);
    }
    int err = bucket_open(cli, location, options, &bucket, &reason);
    if (err) {
        return bucket_failed(cli, err, &reason);
    }
    int status = verify_objects(cli, bucket, format);
    bucket_close(bucket);
    return status;
}

// --- Listing -----------------------------------------------------------------------------------

struct showing {
    const struct cli *cli;
    enum format format;
    struct output output;
    int err; // of the output
    size_t rows;
    uint64_t keep_ms;
    struct backup_head newest; // names the point that a restore would take
    bool is_damaged;           // that point cannot be restored
    uint64_t current_ms;       // of the newest generation that has such a point
    struct reason damage;      // of the newest generation that has any
};

static struct backup_time time_or_none(uint64_t ms, enum format format)
{
    struct backup_time time = backup_time(ms);
    struct backup_time shown;
    snprintf(shown.text, sizeof shown.text, format == FORMAT_JSON ? "\"%.24s\"" : "%.24s",
             time.text);
    return ms != 0                 ? shown
           : format == FORMAT_JSON ? (struct backup_time){"null"}
                                   : (struct backup_time){"-"};
}

static void add_row(struct showing *showing, const struct backup_head *head, bool is_damaged)
{
    char size[BYTES_TEXT_SIZE];
    struct output *output = &showing->output;
    struct backup_time first = time_or_none(head->first_ms, showing->format);
    struct backup_time last = time_or_none(head->point_ms, showing->format);
    const char *state = is_damaged         ? "damaged"
                        : head->point == 0 ? "unfinished"
                        : head->is_partial ? "partial"
                                           : "complete";
    if (head->point != 0 || is_damaged) {
        showing->newest = *head;
        showing->is_damaged = is_damaged;
    }
    if (head->current_ms != 0) {
        showing->current_ms = head->current_ms;
    }
    int err = 0;
    if (showing->format == FORMAT_JSON) {
        char keep[24] = "null";
        if (showing->keep_ms != BACKUP_KEEP_UNKNOWN) {
            snprintf(keep, sizeof keep, "%" PRIu64, showing->keep_ms);
        }
        err = output_text(
            output,
            "{\"generation\":%" PRIu64 ",\"first_point\":%s,\"last_point\":%s,"
            "\"objects\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"state\":\"%s\",\"keep_ms\":%s}\n",
            head->generation, first.text, last.text, head->number, head->bytes, state, keep);
    } else {
        if (showing->rows++ == 0) {
            err = output_text(output, "%-10s  %-24s  %-24s  %8s  %10s  %s\n", "GENERATION",
                              "FIRST POINT", "LAST POINT", "OBJECTS", "SIZE", "STATE");
        }
        bytes_format(head->bytes, size);
        err = err ? err
                  : output_text(output, "%-10" PRIu64 "  %-24s  %-24s  %8" PRIu64 "  %10s  %s\n",
                                head->generation, first.text, last.text, head->number, size, state);
    }
    showing->err = showing->err ? showing->err : err;
}

static int show_files(struct showing *showing, const char *path, struct reason *reason)
{
    struct backup_dir dir;
    struct backup_list list = {0};
    int err = backup_dir_open_to_read(&dir, path, reason);
    err = err ? err : backup_dir_read_complete(&dir, &list, reason);
    if (!err) {
        bool is_damaged = backup_check_lengths(&dir, &list, reason) != 0;
        if (is_damaged) {
            cli_say("%s", reason->text);
        }
        const struct backup_head head = {.generation = 1,
                                         .number = list.files_count,
                                         .bytes = backup_list_bytes(&list),
                                         .point = 1,
                                         .point_ms = list.time_ms,
                                         .current_ms = list.time_ms,
                                         .first_ms = list.time_ms};
        add_row(showing, &head, is_damaged);
    }
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return err;
}

// Reads only the last object. A damaged generation is shown up to the object before the damage.
static int show_generation(struct showing *showing, struct bucket *bucket, uint64_t generation,
                           struct reason *reason)
{
    struct backup_extent extent = {0};
    struct backup_head head = {0};
    int err = backup_extent_scan(bucket, generation, &extent, reason);
    if (err || extent.last == 0) {
        return err;
    }
    uint64_t number = extent.missing != 0 ? extent.missing : extent.last;
    struct backup_list list = {0};
    err = backup_object_read(bucket, generation, number, &head, &list, reason);
    backup_list_deinit(&list);
    if (err == ERR_CORRUPT) {
        struct reason ignored = {0};
        if (backup_head_read(bucket, generation, number - 1, &head, &ignored) != 0) {
            head = (struct backup_head){.generation = generation};
        }
        showing->damage = *reason;
    } else if (err) {
        return err;
    }
    add_row(showing, &head, err != 0);
    return 0;
}

static int show_objects(struct showing *showing, const char *location,
                        const struct bucket_options *options, struct reason *reason)
{
    struct backup_generations generations = {0};
    struct bucket *bucket = NULL;
    int err = bucket_open(showing->cli, location, options, &bucket, reason);
    err = err ? err : backup_generations_require(bucket, &generations, reason);
    err = err ? err : backup_keep_find(&(struct backup_keep){0}, bucket, &showing->keep_ms, reason);
    for (size_t i = 0; !err && i < generations.count; i++) {
        err = show_generation(showing, bucket, generations.numbers[i], reason);
    }
    if (!err && showing->is_damaged) {
        (void)backup_objects_failed(showing->cli, ERR_CORRUPT, &showing->damage, &showing->newest);
    }
    backup_generations_deinit(&generations);
    bucket_close(bucket);
    return err;
}

static int judge_age(const struct showing *showing, uint64_t stale_ms)
{
    const struct backup_head *newest = &showing->newest;
    uint64_t now_ms = moment_now_ms();
    if (newest->point == 0) {
        cli_say("the backup has no point yet: wait for `weir backup', or start it again");
    } else if (newest->is_partial) {
        warn_if_partial(newest);
    } else if (newest->point_ms > now_ms + CLOCK_ERROR_MS_MAX) {
        cli_say("the last point, %s, is in the future: correct the clock. If the backup's clock "
                "was wrong, run `weir backup --renew now' afterwards",
                backup_time(newest->point_ms).text);
    } else if (newest->point_ms + stale_ms < now_ms) {
        cli_say("the backup has stopped: its last point is %" PRIu64 " s old. See the messages of "
                "`weir backup', or start it again",
                (now_ms - newest->point_ms) / 1000);
    } else if (showing->current_ms + stale_ms < now_ms) {
        cli_say("the backup may lack the events of other members%s%s: its node cannot reach them, "
                "or is behind. See `weir cluster status', or name more nodes with -H",
                showing->current_ms ? " since " : "",
                showing->current_ms ? backup_time(showing->current_ms).text : "");
    } else {
        return STATUS_OK;
    }
    return STATUS_NOT_CURRENT;
}

int backup_show(const struct cli *cli, const char *location, const struct bucket_options *options,
                enum format format, uint64_t stale_ms)
{
    struct showing showing = {.cli = cli, .format = format, .keep_ms = BACKUP_KEEP_UNKNOWN};
    struct reason reason = {0};
    output_init(&showing.output, cli->signal);
    int err = backup_has_objects(location) ? show_objects(&showing, location, options, &reason)
                                           : show_files(&showing, location, &reason);
    int status = err ? files_failed(cli, err, &reason) : output_end(&showing.output, showing.err);
    if (status == 0 && showing.output.is_terminal && format != FORMAT_JSON) {
        if (showing.keep_ms != BACKUP_KEEP_UNKNOWN) {
            cli_remark(cli, "the location has --keep %s", backup_keep_text(showing.keep_ms).text);
        }
        cli_remark(cli, "only `weir backup --verify' checks the contents of all objects");
    }
    output_deinit(&showing.output);
    if (status != 0 || showing.is_damaged) {
        return status != 0 ? status : STATUS_FAILURE;
    }
    return stale_ms > 0 ? judge_age(&showing, stale_ms) : STATUS_OK;
}
