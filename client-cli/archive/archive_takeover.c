// The last file names the owner, so putting the next file is the whole takeover: the old owner's
// exports lose their next put, and end. That file has no events. It begins at the old owner's last
// cursor, and ends at that cursor cut to the seals, from which the restored cluster goes on.

#include "client-cli/archive/archive_takeover.h"

#include "client-cli/archive/archive_parts.h"
#include "client-cli/common/confirm.h"
#include "proto/model/reading/resume_cursor.h"

int takeover_begin(struct takeover *takeover, struct exporter *exporter)
{
    const char *location = location_of(exporter);
    if (exporter->name.number == 0) {
        cli_say("%s has no archive to take over: check the name", location);
        return STATUS_NOT_FOUND;
    }
    const struct saved_position owner = {.cursor = "@", .cluster = exporter->cluster};
    int status = ancestry_ask(exporter->cli, owner, &takeover->ancestry);
    if (status != 0) {
        return status;
    }
    switch (takeover->ancestry.verdict) {
    case RESUME_FOREIGN:
        cli_say("%s is an archive of cluster %s, and this node's cluster does not descend from it: "
                "name another location",
                location, exporter->cluster);
        return STATUS_FAILURE;
    case RESUME_WAIT:
    case RESUME_UNTOLD:
        cli_say("cannot take %s over: %s", location, takeover->ancestry.cause);
        return STATUS_FAILURE;
    case RESUME_GO:
        cli_remark(exporter->cli, "%s belongs to this node's cluster already", location);
        break;
    case RESUME_RESTORED_WITH_LOSS:
    case RESUME_RESTORED:
        memcpy(exporter->cluster, takeover->ancestry.cluster, sizeof exporter->cluster);
        break;
    }
    return 0;
}

// --- Checks ------------------------------------------------------------------------------------

// Makes an empty subscription, to which the node answers with the token's rights.
static int check_token(struct exporter *exporter)
{
    const struct weir_subscribe_options options = {.start = WEIR_START_END, .stop = WEIR_STOP_NOW};
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = exporter_subscribe(exporter, exporter->weir, options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(exporter->weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
            exporter_on_disconnected(exporter, notice->connection);
        } else if (notice->kind == WEIR_NOTICE_SUBSCRIBED) {
            return exporter_check_rights(exporter, notice->reads);
        } else if (notice->kind == WEIR_NOTICE_END) {
            const struct weir_end *end = notice->end;
            return archive_fail(&exporter->archive, end->err, "%s",
                                end->text ? end->text : err_text(end->err));
        }
    }
    return outcome > 0
               ? ERR_CLOSED
               : archive_fail(&exporter->archive, outcome, "%s", weir_reason_text(exporter->weir));
}

static int check_bookmark(struct exporter *exporter)
{
    struct reason reason = {0};
    int err = bookmark_check(&exporter->bookmark, exporter->weir, &reason);
    return err == 0 ? 0
                    : archive_fail(&exporter->archive, err, "cannot use the bookmark %s: %s",
                                   exporter->bookmark.name, reason.text);
}

// An edited line, whose id cannot be read quickly, counts as lost.
static bool has_lost_event(const struct archive_file *file, const struct version_vector *seals)
{
    for (struct bytes lines = file->body; lines.length > 0;) {
        struct bytes line = archive_take_line(&lines);
        struct archive_line head;
        struct archive_mark mark;
        if (archive_line_read(line, &head) ? !version_vector_covers(seals, head.id)
                                           : !archive_mark_read(line, &mark)) {
            return true;
        }
    }
    return false;
}

// The cursor alone cannot tell: it also passes other namespaces, and the moves of bookmarks.
// Another takeover may have come first, which the put then finds out.
static int check_not_ahead(struct archive *archive, const char *owner,
                           const struct version_vector *seals)
{
    struct archive_parts parts = {0};
    int outcome = archive_read_existing(archive);
    if (outcome != 0 || strcmp(archive->file.cluster, owner) != 0 ||
        version_vector_includes(seals, &archive->file.last)) {
        return outcome;
    }
    outcome = archive_parts_init(&parts, archive);
    if (outcome == 0) {
        outcome = archive_parts_seek(&parts, &(struct archive_position){.cursor = *seals});
    }
    archive_parts_deinit(&parts);
    while (outcome == 0 && (outcome = archive_read_next(archive)) == 0) {
        if (strcmp(archive->file.cluster, owner) == 0 && has_lost_event(&archive->file, seals)) {
            return archive_fail(archive, ERR_FOREIGN,
                                "%s is ahead of the backup: from %s on, it has events that the "
                                "restore has lost. If links, processors or producers store them "
                                "again, it gets them twice. To accept that, add --allow-duplicates",
                                bucket_location(archive->bucket), archive->key);
        }
    }
    return outcome == ARCHIVE_END ? 0 : outcome;
}

static int confirm_takeover(struct takeover *takeover, struct exporter *exporter)
{
    int err = check_token(exporter);
    if (err == 0) {
        err = check_bookmark(exporter);
    }
    if (err != 0) {
        return archive_status(&exporter->archive, err);
    }
    cli_say("%s passes from cluster %s to this node's cluster %s, which cannot be undone. %s",
            location_of(exporter), takeover->ancestry.former, exporter->cluster,
            exporter->options->bucket.is_only_writer
                ? "Stop the old cluster's exports first: with --only-writer they may overwrite it"
                : "The old cluster's exports stop");
    int status = confirm(exporter->cli, "take the archive over?", exporter->options->is_sure);
    takeover->is_confirmed = status == 0;
    return status;
}

// --- The file ----------------------------------------------------------------------------------

// Replaces the marks that the next file repeats. ERR_MEMORY.
static int replace_marks(const struct takeover *takeover, struct exporter *exporter,
                         const struct version_vector *seals)
{
    struct buffer takeovers = {0};
    struct buffer marks = {0};
    if (archive_append_takeover(&takeovers, takeover->ancestry.former, takeover->ancestry.seals,
                                exporter->name) != 0 ||
        buffer_append(&takeovers, buffer_bytes(&exporter->takeovers)) != 0 ||
        archive_cut_gone(&marks, buffer_bytes(&exporter->marks), seals) != 0) {
        buffer_deinit(&takeovers);
        buffer_deinit(&marks);
        return ERR_MEMORY;
    }
    buffer_deinit(&exporter->takeovers);
    buffer_deinit(&exporter->marks);
    exporter->takeovers = takeovers;
    exporter->marks = marks;
    exporter->repeated = marks.length;
    return 0;
}

// The restored cluster may give the ids beyond the seals to other removals. ERR_MEMORY.
static int cut_erasures(struct erasure_reader *reader, const char *seals)
{
    struct buffer cut = {0};
    bool was_covered;
    bool is_cut =
        reader->cursor && resume_cursor_cut(bytes_of_text(reader->cursor), bytes_of_text(seals),
                                            &cut, &was_covered) == 0;
    int err = erasure_reader_seek(reader, is_cut ? (const char *)cut.data : "");
    buffer_deinit(&cut);
    return err;
}

static int put_takeover(const struct takeover *takeover, struct exporter *exporter,
                        const struct version_vector *seals)
{
    struct buffer cursor = {0};
    bool was_covered;
    int err = resume_cursor_cut(bytes_of_text(exporter->cursor),
                                bytes_of_text(takeover->ancestry.seals), &cursor, &was_covered);
    if (err == 0) {
        err = replace_marks(takeover, exporter, seals);
    }
    if (err == 0) {
        err = cut_erasures(&exporter->erasures, takeover->ancestry.seals);
    }
    int outcome = err != 0
                      ? check_memory(exporter, err)
                      : exporter_put_file(exporter, (const char *)cursor.data, exporter->name.day);
    buffer_deinit(&cursor);
    if (outcome == 0) {
        cli_remark(exporter->cli, "taken over");
    }
    return outcome == OVERTAKEN ? 0 : outcome;
}

int takeover_attempt(struct takeover *takeover, struct exporter *exporter)
{
    assert(takeover->ancestry.former[0]);
    struct archive *archive = &exporter->archive;
    struct version_vector seals = {0};
    int err = check_memory(
        exporter, version_vector_parse(bytes_of_text(takeover->ancestry.seals), &seals, NULL));
    if (err == 0 && !exporter->options->allows_duplicates) {
        err = check_not_ahead(archive, takeover->ancestry.former, &seals);
    }
    int status = archive_status(archive, err);
    if (status == 0 && !takeover->is_confirmed) {
        status = confirm_takeover(takeover, exporter);
    }
    if (status == 0) {
        status = archive_status(archive, put_takeover(takeover, exporter, &seals));
    }
    version_vector_deinit(&seals);
    return status;
}
