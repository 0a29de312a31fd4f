// Joined exports of one cluster are a valid input of `weir import`. A gap is looked for before the
// first event is stored, because events that are imported later would be out of order.

#include "client-cli/import/archive_import.h"

#include <inttypes.h>

#include "client-cli/archive/archive_erasures.h"

enum { PIECE_BYTES = 256 * 1024 };

static int report_gap(struct archive *archive, struct archive_name before,
                      struct archive_name after, bool is_forced)
{
    char key[ARCHIVE_KEY_SIZE];
    uint64_t count = after.number - before.number - 1;
    archive_name_format(before, key);
    return archive_fail(
        archive, is_forced ? 0 : ERR_CORRUPT, "%" PRIu64 " file%s missing after %s/%s%s", count,
        count == 1 ? " is" : "s are", bucket_location(archive->bucket), key,
        is_forced ? "" : ": put back a copy, or add --force to import the other files");
}

static int check_gaps(struct archive *archive, bool is_forced)
{
    struct archive_name before;
    struct archive_name after;
    int outcome = archive_find_gap(archive, &before, &after);
    if (outcome != 0) {
        return outcome == ARCHIVE_END ? 0 : outcome;
    }
    return report_gap(archive, before, after, is_forced);
}

int archive_import_open(struct archive_import *import, const struct cli *cli, const char *location,
                        const struct bucket_options *options, bool is_forced)
{
    struct archive *archive = &import->archive;
    import->is_forced = is_forced;
    int err = archive_open(archive, cli, location, options);
    if (err == 0) {
        err = archive_read_existing(archive);
    }
    if (err == 0 && archive->name.number == 0) {
        err = archive_fail(archive, ERR_NOT_FOUND,
                           "%s has no files yet: import it when `weir export' has written one",
                           bucket_location(archive->bucket));
    }
    memcpy(import->owner, archive->file.cluster, sizeof import->owner);
    import->first = (struct archive_name){.number = 1};
    return archive_status(archive, err != 0 ? err : check_gaps(archive, is_forced));
}

void archive_import_close(struct archive_import *import)
{
    archive_close(&import->archive);
}

static void say_gone_marks(const struct archive *archive)
{
    struct archive_mark mark;
    for (struct bytes lines = archive->file.body; lines.length > 0;) {
        if (archive_is_new_gone(archive, archive_take_line(&lines), &mark)) {
            cli_say("%s/%s notes: %s", bucket_location(archive->bucket), archive->key, mark.detail);
        }
    }
}

// A file can expire after check_gaps. ARCHIVE_END.
static int read_file(struct archive_import *import)
{
    struct archive *archive = &import->archive;
    struct archive_name before = import->previous;
    int outcome = archive_read_next(archive);
    if (outcome != 0) {
        return outcome;
    }
    if (!import->has_begun) {
        archive_remark_start(archive);
        import->has_begun = true;
    }
    import->previous = archive->name;
    bool has_gap = before.number > 0 && archive->name.number > before.number + 1;
    if (has_gap && !import->is_forced) {
        return report_gap(archive, before, archive->name, false);
    }
    if (before.number == 0) {
        memcpy(import->cluster, archive->file.cluster, sizeof import->cluster);
        import->part = archive_file_part(&archive->file);
        return 0;
    }
    import->is_at_takeover = strcmp(archive->file.takeover.cluster, import->cluster) == 0;
    return import->is_at_takeover ? ARCHIVE_END : 0;
}

static int supply_lines(struct line_source *source, struct reason *reason)
{
    struct archive_import *import = source->context;
    struct archive *archive = &import->archive;
    if (import->rest.length == 0) {
        int outcome = read_file(import);
        import->has_file = outcome == 0;
        source->has_ended = outcome == ARCHIVE_END;
        if (outcome != 0) {
            return outcome > 0 ? 0 : reason_set(reason, outcome, "the import is not complete");
        }
        say_gone_marks(archive);
        import->rest = buffer_bytes(&archive->text);
        source->number = 0;
    }
    size_t length = import->rest.length < PIECE_BYTES ? import->rest.length : PIECE_BYTES;
    if (buffer_append(&source->buffer, bytes_of(import->rest.data, length)) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    import->rest = bytes_of(import->rest.data + length, import->rest.length - length);
    return 0;
}

int archive_import_begin(struct archive_import *import, struct line_source *source, size_t line_max,
                         struct reason *reason)
{
    archive_seek_file(&import->archive, import->first);
    import->is_at_takeover = false;
    import->rest = (struct bytes){0};
    import->previous = (struct archive_name){0};
    int err = line_source_open(source, "/dev/null", line_max, reason); // always ready for poll
    source->supply = supply_lines;
    source->context = import;
    return err;
}

const struct version_vector *archive_import_cross(struct archive_import *import)
{
    const struct archive *archive = &import->archive;
    if (!import->is_at_takeover) {
        return NULL;
    }
    cli_say("%s/%s: a restored cluster took the archive over here; continuing with its events",
            bucket_location(archive->bucket), archive->key);
    import->first = archive->name;
    return &archive->file.takeover.seals;
}
