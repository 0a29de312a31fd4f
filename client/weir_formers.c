// The clusters from whose backups the node's cluster was restored, and their cursors.

#include <assert.h>

#include "client/weir_state.h"

void weir_tell_formers(struct connection_news *made, const struct reply_hello *hello)
{
    struct weir_connection *news = &made->news;
    struct lineage *lineage = &made->lineage;
    *lineage = lineage_decode(hello->cluster, hello->formers, hello->seals, &made->texts);
    lineage->is_incomplete = hello->may_lack_formers || (hello->tells_seals && !lineage->seals[0]);
    news->former_cluster = lineage->formers_count > 0 ? lineage->formers[0] : "";
    news->former_clusters = lineage->formers;
    news->former_clusters_count = lineage->formers_count;
    news->may_lack_former = hello->may_lack_formers;
    news->restore_counter = hello->restore_counter;
    news->former_seals = lineage->seals[0] ? lineage->seals : NULL;
    news->may_lack_seals = lineage->is_incomplete;
}

int weir_cursor_carry(struct weir *weir, const char *cluster, const char *cursor,
                      const char **cursor_out)
{
    assert(cursor);
    const struct lineage node = weir->was_ready ? weir->made.lineage : (struct lineage){""};
    struct buffer next = {0}; // `cursor` may point into weir->cursor_text
    struct resumption found;
    *cursor_out = NULL;
    int err = position_resume(&node, (struct saved_position){cursor, cluster}, &next, &found);
    if (err != 0) {
        return reason_set(&weir->reason, err, "cannot read the cursor: %s", err_text(err));
    }
    if (next.data) {
        buffer_deinit(&weir->cursor_text);
        weir->cursor_text = next;
        *cursor_out = (const char *)next.data;
    }
    err = found.verdict == RESUME_WAIT ? ERR_BUSY : ERR_FOREIGN;
    return found.verdict >= RESUME_RESTORED ? 0 : reason_set(&weir->reason, err, "%s", found.cause);
}
