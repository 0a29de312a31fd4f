// A removal does not reach other clusters and archives, and an event that comes back has a new id,
// so they get it twice. Only their bookmarks show that they exist. A bookmark lags behind its
// reader, so its position cannot prove that an event was never copied: only its patterns count.

#include "client-cli/import/import_undo.h"

#include <stdio.h>

#include "client-cli/common/dots.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/views.h"
#include "proto/base/bookmark_name.h"
#include "proto/base/utf8.h"
#include "proto/model/reading/glob.h"
#include "proto/model/reading/resume_cursor.h"

// One pattern of a bookmark.
struct undo_reader {
    char bookmark[SUBSCRIPTION_NAME_BYTES_MAX + 1];
    struct glob *glob;
    bool is_named; // in a warning
};

static struct undo_reader *reader_at(const struct import_undo *undo, size_t i)
{
    bool exists = i < undo->readers.length / sizeof(struct undo_reader);
    return exists ? (struct undo_reader *)(void *)undo->readers.data + i : NULL;
}

void import_undo_deinit(struct import_undo *undo)
{
    for (size_t i = 0; reader_at(undo, i); i++) {
        glob_free(reader_at(undo, i)->glob);
    }
    buffer_deinit(&undo->readers);
    version_vector_deinit(&undo->issued);
}

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

static int add_readers(struct import_undo *undo, const char *name,
                       const struct weir_subscription_row *row, struct reason *reason)
{
    const struct weir_definition *definition = row->definition;
    if (!has_prefix(name, LINK_BOOKMARK_PREFIX) && !has_prefix(name, ARCHIVE_BOOKMARK_PREFIX)) {
        return 0;
    }
    for (size_t i = 0; i < definition->patterns_count; i++) {
        struct undo_reader reader = {0};
        snprintf(reader.bookmark, sizeof reader.bookmark, "%s", name);
        utf8_clean(reader.bookmark);
        int err = glob_compile_with(bytes_of_text(definition->patterns[i]), dots_of_row(row),
                                    &reader.glob, reason);
        if (err != 0) {
            return err;
        }
        if (buffer_append(&undo->readers, bytes_of(&reader, sizeof reader)) != 0) {
            glob_free(reader.glob);
            return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
    }
    return 0;
}

// A node that refuses the list does not stop the import, which still warns.
static int load_readers(struct import_undo *undo, struct reason *reason)
{
    struct weir *weir = undo->weir;
    undo->weir = NULL;
    char last[SUBSCRIPTION_NAME_BYTES_MAX + 1] = "";
    const struct weir_result *result;
    const struct weir_subscription_row *row;
    uint64_t ticket = 0;
    bool has_more = true;
    while (has_more && weir_subscriptions_list(weir, weir_text(last), NULL, &ticket) == 0 &&
           weir_wait_result(weir, ticket, -1, &result) == 0 && result->err == 0) {
        has_more = false;
        while (weir_result_subscription(result, &row) == 0) {
            has_more = result->has_more;
            snprintf(last, sizeof last, "%.*s", (int)row->name.length,
                     (const char *)row->name.data);
            int err = add_readers(undo, last, row, reason);
            if (err != 0) {
                return err;
            }
        }
    }
    return 0;
}

int import_undo_begin(struct import_undo *undo, struct weir *weir)
{
    struct reason reason = {0};
    const char *cursor = undo->target->cursor ? undo->target->cursor : "@";
    size_t length = (size_t)(strchrnul(cursor, RESUME_CURSOR_SEPARATOR) - cursor);
    import_undo_deinit(undo);
    int err = version_vector_parse(bytes_of(cursor, length), &undo->issued, &reason);
    undo->weir = weir;
    if (err != 0) {
        cli_say("cannot read the cursor of the cluster: %s", err_text(err));
    }
    return cli_status(err);
}

void import_undo_note_mark(struct import_undo *undo, struct bytes line)
{
    struct bytes cluster;
    if (export_mark_read(line, &cluster) == EXPORT_MARK_RESTORED) {
        undo->is_from_backup = bytes_equal(cluster, bytes_of_text(undo->target->cluster));
    }
}

static int check_readers(struct import_undo *undo, const char *name, bool is_certain,
                         struct reason *reason)
{
    int err = undo->weir ? load_readers(undo, reason) : 0;
    if (err != 0) {
        return err;
    }
    struct undo_reader *reader;
    for (size_t i = 0; (reader = reader_at(undo, i)) != NULL; i++) {
        if (!glob_matches(reader->glob, bytes_of_text(name))) {
            continue;
        }
        const char *kind = has_prefix(reader->bookmark, LINK_BOOKMARK_PREFIX) ? "link" : "archive";
        if (is_certain && !undo->target->copies->allows_duplicates) {
            return reason_set(
                reason, ERR_INVALID,
                "this event was removed here, and the %s with the bookmark %s may have it already: "
                "it would get a second copy. To go on, add --allow-duplicates",
                kind, reader->bookmark);
        }
        if (!reader->is_named) {
            cli_say("%sthe %s with the bookmark %s gets the removed events again",
                    is_certain ? "" : "if this import undoes a removal in this cluster, ", kind,
                    reader->bookmark);
        }
        reader->is_named = true;
    }
    return 0;
}

int import_undo_check(struct import_undo *undo, const char *name, struct weir_id old,
                      struct reason *reason)
{
    const struct copies *copies = undo->target->copies;
    bool may_be_own = version_vector_covers(&undo->issued, id_from(old));
    bool is_undo = copies->was_removed || (undo->is_from_backup && may_be_own);
    // An archive, or an export of version 1.0.0, does not say that its cluster was restored. The id
    // alone only justifies a warning, because unrelated clusters use the same ids.
    int err = is_undo || may_be_own ? check_readers(undo, name, is_undo, reason) : 0;
    bool may_be_undo = is_undo || (copies->stores_removed && may_be_own);
    if (err == 0 && may_be_undo && !undo->has_warned) {
        cli_say("removed events come back as new events: any link or archive that has copied them "
                "before will have them twice");
        undo->has_warned = true;
    }
    return err;
}
