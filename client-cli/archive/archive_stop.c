// A reset cannot move an archive back: readers skip the ids that an earlier file's cursor covers.
// It only says that this cluster is the archive's source. Version 1.0.0 ignores the records.

#include "client-cli/archive/archive_stop.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/confirm.h"

#define STOP_FOLDER "_stopped/"
#define NEW_LOCATION "name a new location, and delete the bookmark if you use one"

int archive_stop_record(struct archive *archive, const char *cursor, const char *cause)
{
    char key[ARCHIVE_KEY_SIZE];
    struct reason reason = {0};
    archive_fail(archive, 0,
                 "%s is ahead of this cluster, so it would skip new events: %s. A clone of this "
                 "cluster has written it, or the node was reverted. To archive this "
                 "cluster, " NEW_LOCATION,
                 bucket_location(archive->bucket), cause);
    snprintf(key, sizeof key, STOP_FOLDER "%010" PRIu64, archive->name.number);
    int outcome = bucket_put(archive->bucket, key, bytes_of_text(cursor), &reason);
    return outcome < 0 ? archive_fail_with(archive, outcome, &reason) : ERR_FOREIGN;
}

// Stops before the last takeover concern another cluster.
static int list_stops(struct archive *archive, struct bucket_listing *out)
{
    struct reason reason = {0};
    struct bucket_query query = {.prefix = STOP_FOLDER};
    struct archive_name takeover;
    char after[ARCHIVE_KEY_SIZE];
    if (archive_name_parse(archive->file.takeover.key, &takeover)) {
        snprintf(after, sizeof after, STOP_FOLDER "%010" PRIu64, takeover.number - 1);
        query.after = after;
    }
    int err = bucket_list(archive->bucket, &query, out, &reason);
    return err == 0 ? 0 : archive_fail_with(archive, err, &reason);
}

static int check_record(struct archive *archive, const char *key, const struct bookmark *bookmark,
                        struct weir *weir)
{
    struct buffer cursor = {0};
    struct reason reason = {0};
    bool has_written = false;
    int outcome = bucket_get(archive->bucket, key, &cursor, &reason);
    if (outcome == 0) {
        outcome = bookmark_covers(bookmark, weir, buffer_bytes(&cursor), &has_written, &reason);
    }
    buffer_deinit(&cursor);
    if (outcome != 0 || has_written) { // a missing record has just been reset
        return outcome < 0 ? archive_fail_with(archive, outcome, &reason) : 0;
    }
    return archive_fail(archive, ERR_FOREIGN,
                        "%s was stopped, because it was ahead of this cluster or of a clone. If "
                        "this cluster has written it, run the export once with --reset and without "
                        "--follow. Otherwise " NEW_LOCATION,
                        bucket_location(archive->bucket));
}

int archive_stop_check(struct archive *archive, const struct bookmark *bookmark, struct weir *weir)
{
    struct bucket_listing stops = {0};
    int err = list_stops(archive, &stops);
    if (err == 0 && stops.count > 0) {
        err = check_record(archive, stops.entries[stops.count - 1].key, bookmark, weir);
    }
    bucket_listing_deinit(&stops);
    return err;
}

static int delete_records(struct archive *archive, const struct bucket_listing *stops, bool is_sure)
{
    cli_say("%s will go on after its last file. If a clone has written that file, this cluster's "
            "earlier events are never archived, and --done-by removes them",
            bucket_location(archive->bucket));
    int status = confirm(archive->cli, "reset the archive?", is_sure);
    for (size_t i = 0; status == 0 && i < stops->count; i++) {
        struct reason reason = {0};
        int err = bucket_delete(archive->bucket, stops->entries[i].key, &reason);
        status = err == 0 ? 0 : bucket_failed(archive->cli, err, &reason);
    }
    return status;
}

int archive_stop_reset(struct archive *archive, bool is_sure)
{
    struct bucket_listing stops = {0};
    int status = archive_status(archive, list_stops(archive, &stops));
    if (status == 0 && stops.count > 0) {
        status = delete_records(archive, &stops, is_sure);
    }
    bucket_listing_deinit(&stops);
    return status;
}
