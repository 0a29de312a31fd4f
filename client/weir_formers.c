// The clusters from whose backups the node's cluster was restored, and their cursors.

#include <assert.h>

#include "client/weir_state.h"
#include "proto/model/reading/resume_cursor.h"

static int format_seals(struct connection_news *made, struct bytes encoded)
{
    size_t count = made->news.former_clusters_count;
    size_t offsets[FORMER_CLUSTERS_MAX];
    buffer_clear(&made->seals);
    for (size_t i = 0; i < count; i++) {
        struct version_vector seals = {0};
        offsets[i] = made->seals.length;
        int err = version_vector_decode(&encoded, &seals);
        if (err == 0 && (version_vector_format(&seals, &made->seals) ||
                         buffer_append(&made->seals, bytes_of("", 1)))) {
            err = ERR_MEMORY;
        }
        version_vector_deinit(&seals);
        if (err != 0) {
            return err;
        }
    }
    for (size_t i = 0; i < count; i++) {
        made->seals_texts[i] = (const char *)made->seals.data + offsets[i];
    }
    return 0;
}

void weir_tell_formers(struct connection_news *made, const struct reply_hello *hello)
{
    struct weir_connection *news = &made->news;
    size_t count = 0;
    for (; count < FORMER_CLUSTERS_MAX && count < hello->formers.length / sizeof(struct uuid);
         count++) {
        struct uuid former;
        memcpy(former.bytes, hello->formers.data + count * sizeof(struct uuid),
               sizeof(struct uuid));
        uuid_format(&former, made->formers[count]);
        made->former_texts[count] = made->formers[count];
    }
    news->former_cluster = count > 0 ? made->formers[0] : "";
    news->former_clusters = made->former_texts;
    news->former_clusters_count = count;
    news->may_lack_former = hello->may_lack_formers;
    news->restore_counter = hello->restore_counter;
    bool has_seals = hello->seals.length > 0 && format_seals(made, hello->seals) == 0;
    news->former_seals = has_seals ? made->seals_texts : NULL;
    news->may_lack_seals = hello->may_lack_formers || (hello->tells_seals && !has_seals);
}

static int cut(struct weir *weir, const char *cursor, const char *seals, const char **cursor_out)
{
    struct buffer text = {0}; // `cursor` may point into weir->cursor_text
    bool was_covered;
    int err = resume_cursor_cut(bytes_of_text(cursor), bytes_of_text(seals), &text, &was_covered);
    if (err != 0) {
        buffer_deinit(&text);
        return reason_set(&weir->reason, err, "cannot read the cursor: %s", err_text(err));
    }
    buffer_deinit(&weir->cursor_text);
    weir->cursor_text = text;
    *cursor_out = (const char *)text.data;
    return was_covered ? 0 : reason_set(&weir->reason, ERR_FOREIGN, RESUME_CURSOR_UNCOVERED);
}

int weir_cursor_carry(struct weir *weir, const char *cluster, const char *cursor,
                      const char **cursor_out)
{
    assert(cluster && cursor);
    const struct weir_connection *news = &weir->made.news;
    *cursor_out = NULL;
    if (weir->was_ready && strcmp(news->cluster, cluster) == 0) {
        *cursor_out = cursor;
        return 0;
    }
    if (!weir->was_ready || uuid_is_zero(&weir->cluster) || news->may_lack_seals) {
        return reason_set(&weir->reason, ERR_BUSY,
                          "no node has told yet which events were restored: connect again");
    }
    for (size_t i = 0; i < news->former_clusters_count; i++) {
        if (strcmp(news->former_clusters[i], cluster) == 0) {
            return news->former_seals
                       ? cut(weir, cursor, news->former_seals[i], cursor_out)
                       : reason_set(&weir->reason, ERR_FOREIGN, RESUME_CURSOR_NO_SEALS);
        }
    }
    return reason_set(&weir->reason, ERR_FOREIGN,
                      "the cursor is of another cluster, and means nothing in this one");
}
