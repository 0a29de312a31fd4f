// A directory without points is shown as one generation with one point.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/backup/backup_keep.h"
#include "client-cli/backup/backup_lineage.h"
#include "client-cli/backup/backup_report.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"

enum { CLOCK_ERROR_MS_MAX = 15 * 60 * 1000 }; // as S3 allows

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

static void add_row(struct showing *showing, const struct backup_head *head,
                    const struct backup_origin *origin, bool is_damaged)
{
    const struct backup_cluster cluster = backup_cluster(&origin->cluster);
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
        char owner[sizeof cluster.text + 2] = "null";
        if (!uuid_is_zero(&origin->cluster)) {
            snprintf(owner, sizeof owner, "\"%s\"", cluster.text);
        }
        err = output_text(output,
                          "{\"generation\":%" PRIu64 ",\"first_point\":%s,\"last_point\":%s,"
                          "\"objects\":%" PRIu64 ",\"bytes\":%" PRIu64
                          ",\"state\":\"%s\",\"keep_ms\":%s,"
                          "\"cluster\":%s,\"held\":%s}\n",
                          head->generation, first.text, last.text, head->number, head->bytes, state,
                          keep, owner, origin->is_held ? "true" : "false");
    } else {
        if (showing->rows++ == 0) {
            err = output_text(output, "%-10s  %-24s  %-24s  %8s  %10s  %s\n", "GENERATION",
                              "FIRST POINT", "LAST POINT", "OBJECTS", "SIZE", "STATE");
        }
        bytes_format(head->bytes, size);
        err =
            err ? err
                : output_text(output, "%-10" PRIu64 "  %-24s  %-24s  %8" PRIu64 "  %10s  %s%s%s\n",
                              head->generation, first.text, last.text, head->number, size, state,
                              origin->is_held ? "  held for cluster " : "",
                              origin->is_held ? cluster.text : "");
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
        add_row(showing, &head, &(struct backup_origin){.cluster = list.cluster}, is_damaged);
    }
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return err;
}

// Reads only the last object. A damaged generation is shown up to the object before the damage.
static int show_generation(struct showing *showing, struct bucket *bucket, uint64_t generation,
                           const struct backup_origin *origin, struct reason *reason)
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
    add_row(showing, &head, origin, err != 0);
    return 0;
}

static int show_objects(struct showing *showing, const char *location,
                        const struct bucket_options *options, struct reason *reason)
{
    struct backup_lineage lineage = {0};
    struct bucket *bucket = NULL;
    int err = bucket_open(showing->cli, location, options, &bucket, reason);
    err = err ? err : backup_generations_require(bucket, &lineage.generations, reason);
    err = err ? err : backup_lineage_trace(&lineage, bucket, reason);
    err = err ? err : backup_keep_find(&(struct backup_keep){0}, bucket, &showing->keep_ms, reason);
    for (size_t i = 0; !err && i < lineage.generations.count; i++) {
        err = show_generation(showing, bucket, lineage.generations.numbers[i], &lineage.origins[i],
                              reason);
    }
    if (!err && showing->is_damaged) {
        (void)backup_objects_failed(showing->cli, ERR_CORRUPT, &showing->damage, &showing->newest);
    }
    backup_lineage_deinit(&lineage);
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
        backup_warn_if_partial(newest);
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
    int status =
        err ? backup_reading_failed(cli, err, &reason) : output_end(&showing.output, showing.err);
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
