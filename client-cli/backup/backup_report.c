// A check reads every generation, also after it has found damage in one.

#include "client-cli/backup/backup_report.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"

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

int backup_reading_failed(const struct cli *cli, int err, const struct reason *reason)
{
    if (*cli->signal) {
        return cli_status_of_signal(cli);
    }
    return cli_fail(err, reason->text);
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
    int status = err ? backup_reading_failed(cli, err, &reason)
                     : backup_summary_print(cli, format, &summary);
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

void backup_warn_if_partial(const struct backup_head *head)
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
    backup_warn_if_partial(&head);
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
