// As over HTTP, a mark of progress is a heartbeat: both only tell the cursor.

#include "client-cli/consume/mark_line.h"

#include "client-cli/common/views.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/subscription_json.h"

static void write_gone(struct json_writer *to, const struct weir_gone *gone, struct bytes up_to)
{
    uint32_t flags = (gone->is_partial ? GONE_PARTLY : 0) | (gone->is_lost ? GONE_LOST : 0) |
                     (gone->has_others ? GONE_SEVERAL : 0) | (gone->is_uncertain ? GONE_MAYBE : 0);
    gone_json_write_keys(to, bytes_from(gone->names), up_to, flags);
    gone_json_write_numbers(to, (struct number_range){gone->first_number, gone->last_number});
    json_write(to, ",");
}

int mark_line_append(struct buffer *out, struct weir *weir, uint64_t subscription,
                     const char *cluster, const struct weir_mark *mark)
{
    const char *name = mark->kind == WEIR_MARK_CAUGHT_UP ? "caught-up"
                       : mark->kind == WEIR_MARK_GONE    ? "gone"
                       : mark->kind == WEIR_MARK_HEARTBEAT || mark->kind == WEIR_MARK_PROGRESS
                           ? "heartbeat"
                           : NULL;
    const char *cursor;
    int outcome = name ? weir_resume_cursor(weir, subscription, &cursor) : WEIR_NOTHING;
    if (outcome != 0) {
        return outcome < 0 ? ERR_MEMORY : 0;
    }
    struct json_writer to = {.out = out};
    json_write_format(&to, "{\"mark\":\"%s\",", name);
    struct buffer text = {0};
    int err = 0;
    if (mark->kind == WEIR_MARK_GONE) {
        err = cursor_to_opaque(mark->gone->up_to, cluster, &text);
        write_gone(&to, mark->gone, buffer_bytes(&text));
    }
    err = err != 0 ? err : cursor_to_opaque(cursor, cluster, &text);
    json_write_field(&to, "\"cursor\":", buffer_bytes(&text));
    json_write(&to, "}\n");
    buffer_deinit(&text);
    return err != 0 ? err : to.err;
}
