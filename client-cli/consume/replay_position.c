// The position counts in one part of the archive (archive_parts.h). It enters the next part by
// being cut to the seals of that restore.

#include "client-cli/common/ancestry.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/consume/replay_state.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/model/reading/resume_cursor.h"
#include "proto/model/removal/accounted.h"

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
    const struct weir_subscribe_options *subscribe = &replay->options.subscribe;
    buffer_clear(cursor);
    if (dots_matter(subscribe->patterns, subscribe->patterns_count) &&
        accounted_set_dots(&replay->accounted, replay->wanted.dots) != 0) {
        return check_memory(replay, ERR_MEMORY);
    }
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
    err = cursor_file_write(file, cluster_of(replay), (const char *)replay->cursor.data,
                            clock_now(), &reason);
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", reason.text);
}

int replay_open_cursor_file(struct replay *replay)
{
    struct reason reason = {0};
    cursor_file_close(&replay->cursor_file);
    int err = cursor_file_open(&replay->cursor_file, replay->options.cursor_file, &reason);
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", reason.text);
}

// For the cursor of a cluster that has never owned the archive. Only a node can know that cluster
// as an ancestor.
static int start_before_parts(struct replay *replay, const char *label, const char *cursor,
                              bool has_node)
{
    struct ancestry ancestry = {0};
    int err;
    if (has_node && ancestry_ask(replay->cli, (struct saved_position){cursor}, &ancestry) != 0) {
        err = ERR_CONNECT;
    } else if (ancestry.former[0] && strcmp(ancestry.cluster, cluster_of(replay)) == 0) {
        enum on_loss on_loss = consumer_on_loss(&replay->options);
        err = ancestry_accept(replay->cli, &ancestry, label, cursor, on_loss) == 0
                  ? replay_advance_to(replay, buffer_bytes(&ancestry.next))
                  : ERR_FOREIGN;
    } else {
        err = archive_fail(&replay->archive, ERR_FOREIGN,
                           "%s: the cursor is of another cluster than the archive, which is of %s. "
                           "If either was restored from the other, keep it: read at a node of the "
                           "restored cluster, without --archive-only. Otherwise start over without "
                           "the cursor, and delete its file",
                           label, replay->archive.file.cluster);
    }
    ancestry_deinit(&ancestry);
    return err;
}

int replay_start_at(struct replay *replay, const char *label, const char *cursor, bool has_node)
{
    int outcome = cursor_is_opaque(cursor)
                      ? archive_parts_find(&replay->parts, cursor, &replay->position.part)
                      : 0;
    if (outcome == ARCHIVE_END) {
        return start_before_parts(replay, label, cursor, has_node);
    }
    if (outcome == 0) {
        outcome = check_memory(replay, cursor_to_bare(cursor, &replay->cursor, NULL));
    }
    return outcome != 0 ? outcome : replay_advance_to(replay, buffer_bytes(&replay->cursor));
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
        if (err == 0 && cursor_file_line(&replay->cursor_file)) {
            err = replay_save_position(replay);
        }
    }
    return err;
}
