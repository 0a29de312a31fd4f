// The position counts in one part of the archive (archive_parts.h). It enters the next part by
// being cut to the seals of that restore.

#include "client-cli/common/clock.h"
#include "client-cli/consume/replay_state.h"
#include "proto/model/reading/resume_cursor.h"

int replay_advance_to(struct replay *replay, struct bytes cursor)
{
    struct version_vector vector = {0};
    struct reason reason;
    buffer_clear(&replay->accounted);
    int err = resume_cursor_parse(cursor, &vector, &replay->accounted, &reason);
    if (err == 0 && replay->seals) {
        err = archive_cursor_cut(&vector, &replay->accounted, replay->seals);
    }
    if (err == 0) {
        err = version_vector_merge(&replay->position.cursor, &vector);
    }
    version_vector_deinit(&vector);
    replay->has_position = true;
    return check_memory(replay, err);
}

static int format_cursor(struct replay *replay)
{
    struct buffer *cursor = &replay->cursor;
    buffer_clear(cursor);
    if (resume_cursor_format(&replay->position.cursor, buffer_bytes(&replay->accounted), cursor) !=
            0 ||
        buffer_append(cursor, bytes_of("", 1)) != 0) {
        return check_memory(replay, ERR_MEMORY);
    }
    cursor->length--;
    return 0;
}

int replay_save_position(struct replay *replay)
{
    struct cursor_file *file = &replay->cursor_file;
    struct reason reason = {0};
    int err = format_cursor(replay);
    if (err != 0 || !file->path) {
        return err;
    }
    const char *cluster = cluster_of(replay);
    err = file->cluster[0] && strcmp(file->cluster, cluster) != 0
              ? cursor_file_move(file, cluster, buffer_bytes(&replay->cursor), &reason)
              : cursor_file_belongs(file, cluster, &reason);
    if (err == 0) {
        err = cursor_file_write(file, buffer_bytes(&replay->cursor), clock_now(), &reason);
    }
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", reason.text);
}

int replay_open_cursor_file(struct replay *replay, bool starts_there)
{
    struct cursor_file *file = &replay->cursor_file;
    struct reason reason = {0};
    cursor_file_close(file);
    buffer_clear(&replay->cursor);
    int outcome = cursor_file_open(file, replay->options.cursor_file, &replay->cursor, &reason);
    if (outcome < 0) {
        return archive_fail(&replay->archive, outcome, "%s", reason.text);
    }
    size_t part = 0;
    outcome = file->cluster[0] ? archive_parts_find(&replay->parts, file->cluster, &part) : 0;
    if (outcome == ARCHIVE_END) {
        return archive_fail(
            &replay->archive, ERR_FOREIGN,
            "the cursor in %s belongs to cluster %s, and the archive to %s; to "
            "start over, delete the file. But if the first was restored from the second, keep it: "
            "read at a node of the first, or let that take the archive over",
            file->path, file->cluster, replay->archive.file.cluster);
    }
    if (outcome != 0 || !starts_there || replay->cursor.length == 0) {
        return outcome;
    }
    replay->position.part = part;
    return replay_advance_to(replay, buffer_bytes(&replay->cursor));
}

// Whether the position has passed events that the restore has lost and the archive lacks.
static bool has_seen_lost(const struct replay *replay, const struct version_vector *archived)
{
    const struct version_vector *cursor = &replay->position.cursor;
    const struct version_vector *seals = &replay->parts.list[replay->position.part].seals;
    for (uint32_t i = 0; i < cursor->count; i++) {
        struct event_id id = {.counter = cursor->entries[i].counter,
                              .actor = cursor->entries[i].actor};
        if (!version_vector_covers(seals, id) &&
            !(archived && version_vector_covers(archived, id))) {
            return true;
        }
    }
    return false;
}

int replay_enter_part(struct replay *replay, size_t part, const struct version_vector *archived)
{
    bool fails = !replay->options.continues_after_restore;
    int err = 0;
    while (err == 0 && replay->position.part > part) {
        const struct archive_takeover *old = &replay->parts.list[replay->position.part];
        bool is_ahead = !version_vector_includes(&old->seals, &replay->position.cursor);
        if (fails && has_seen_lost(replay, archived)) {
            return archive_fail(&replay->archive, ERR_FOREIGN,
                                RESUME_CURSOR_UNCOVERED "; to go on, use --on-restore continue");
        }
        replay->position.part--;
        archive_fail(&replay->archive, 0, "continuing in cluster %s, which was restored from %s%s",
                     cluster_of(replay), old->cluster,
                     is_ahead ? ". The restore may have lost the last events before this point, "
                                "and they may come again with new ids"
                              : "");
        err = check_memory(
            replay, archive_cursor_cut(&replay->position.cursor, &replay->accounted, &old->seals));
        if (err == 0 && replay->cursor_file.cluster[0]) {
            err = replay_save_position(replay);
        }
    }
    return err;
}
