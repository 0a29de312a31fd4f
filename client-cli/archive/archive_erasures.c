// Each file names the newest earlier file with `erased` marks, so only those few are fetched. Where
// the chain breaks, at a file that is missing or that an older program wrote, all earlier files are
// read.

#include "client-cli/archive/archive_erasures.h"

uint32_t archive_file_part(const struct archive_file *file)
{
    uint32_t count = 0;
    for (struct bytes lines = file->takeovers; lines.length > 0; count++) {
        (void)archive_take_line(&lines);
    }
    return count;
}

bool archive_file_has_erased(const struct archive_file *file)
{
    for (struct bytes lines = file->body; lines.length > 0;) {
        if (line_is_erased_mark(archive_take_line(&lines))) {
            return true;
        }
    }
    return false;
}

static int add_current_file(struct archive *archive, struct erased_set *set)
{
    uint32_t part = archive_file_part(&archive->file);
    for (struct bytes lines = archive->file.body; lines.length > 0;) {
        struct reason reason = {0};
        int err = erased_set_add_line(set, archive_take_line(&lines), part, &reason);
        if (err != 0) {
            return archive_fail(archive, err, "%s/%s: %s", bucket_location(archive->bucket),
                                archive->key, reason.text);
        }
    }
    return 0;
}

// Starts at the current file. ARCHIVE_END: the chain breaks at the file *number_out.
static int follow_chain(struct archive *archive, struct erased_set *set, uint64_t *number_out)
{
    for (;;) {
        struct erasures_mark mark;
        struct archive_name earlier;
        *number_out = archive->name.number;
        int outcome = add_current_file(archive, set);
        if (outcome != 0) {
            return outcome;
        }
        if (erasures_mark_find(archive->file.body, &mark).length == 0) {
            return ARCHIVE_END;
        }
        if (strcmp(mark.earlier_file, archive->after) <= 0) {
            return 0;
        }
        if (!archive_name_parse(mark.earlier_file, &earlier) || earlier.number >= *number_out) {
            return ARCHIVE_END;
        }
        *number_out = earlier.number;
        outcome = archive_read_key(archive, mark.earlier_file);
        if (outcome != 0) {
            return outcome;
        }
    }
}

static int add_files_before(struct archive *archive, struct erased_set *set, uint64_t number)
{
    char after[BUCKET_KEY_SIZE];
    memcpy(after, archive->after, sizeof after);
    int outcome = 0;
    while (outcome == 0 && (outcome = archive_read_next(archive)) == 0) {
        outcome = archive->name.number < number ? add_current_file(archive, set) : ARCHIVE_END;
    }
    archive_seek_after(archive, after);
    return outcome == ARCHIVE_END ? 0 : outcome;
}

int archive_load_erasures(struct archive *archive, struct erased_set *set)
{
    uint64_t broken_at = 0;
    int outcome = archive_read_existing(archive);
    if (outcome == 0) {
        outcome = follow_chain(archive, set, &broken_at);
    }
    return outcome == ARCHIVE_END ? add_files_before(archive, set, broken_at) : outcome;
}
