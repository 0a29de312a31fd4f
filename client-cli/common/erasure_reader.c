// The removals have a cursor of their own, apart from that of the export's events. So an export
// makes up for the runs that recorded none: those of older programs, and those that were refused.
// A removal that the node has dropped is covered by a later one of `weir rm`.

#include "client-cli/common/erasure_reader.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/command.h"
#include "client-cli/common/erasure_marks.h"
#include "client-cli/common/views.h"
#include "proto/base/link_folder.h"
#include "proto/model/events/namespace.h"
#include "proto/model/reading/glob.h"
#include "proto/model/removal/removal.h"

int erasure_reader_init(struct erasure_reader *reader, const struct patterns *patterns,
                        bool skips_links, struct reason *reason)
{
    *reader = (struct erasure_reader){.skips_links = skips_links};
    for (; reader->globs_count < patterns->count; reader->globs_count++) {
        size_t i = reader->globs_count;
        // The widest rule: a mark for a name that the export lacks takes nothing.
        int err = glob_compile_with(bytes_of_text(patterns->texts[i]), DOTS_MATCHED,
                                    &reader->globs[i], reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

void erasure_reader_deinit(struct erasure_reader *reader)
{
    for (size_t i = 0; i < reader->globs_count; i++) {
        glob_free(reader->globs[i]);
    }
    free(reader->cursor);
}

int erasure_reader_seek(struct erasure_reader *reader, const char *cursor)
{
    char *copy = cursor[0] ? strdup(cursor) : NULL;
    if (cursor[0] && !copy) {
        return ERR_MEMORY;
    }
    free(reader->cursor);
    reader->cursor = copy;
    return 0;
}

int erasure_reader_subscribe(struct erasure_reader *reader, struct weir *weir,
                             enum erasure_reading reading)
{
    assert(reader->subscription == 0);
    const char *const name = REMOVALS_NAMESPACE;
    struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = &name,
        .names_count = 1,
        .stop = reading == ERASURES_FOLLOW ? WEIR_STOP_NEVER : WEIR_STOP_NOW,
    };
    if (reading == ERASURES_SKIP) {
        options.start = WEIR_START_END;
    } else if (reader->cursor) {
        options.start = WEIR_START_CURSOR;
        options.start_cursor = reader->cursor;
    }
    reader->is_denied = false;
    return weir_subscribe(weir, &options, &reader->subscription);
}

static bool is_exported(const struct erasure_reader *reader, struct bytes name)
{
    if (namespace_is_system(name) ||
        (reader->skips_links && link_folder_has((const char *)name.data, name.length))) {
        return false;
    }
    for (size_t i = 0; i < reader->globs_count; i++) {
        if (glob_matches(reader->globs[i], name)) {
            return true;
        }
    }
    return reader->globs_count == 0;
}

static int append_marks(const struct erasure_reader *reader, struct bytes data, struct buffer *out)
{
    struct bytes name = removal_erased_name(data);
    if (name.length == 0 || !is_exported(reader, name)) {
        return 0;
    }
    struct removal removal;
    int err = removal_decode(data, &removal);
    if (err != 0) {
        return err;
    }
    for (uint32_t i = 0; err == 0 && i < position_spans_count(&removal.position); i++) {
        err = erased_mark_append(out, name, position_span(&removal.position, i), removal.due_ms);
    }
    removal_deinit(&removal);
    return err;
}

int erasure_reader_take(struct erasure_reader *reader, struct weir *weir,
                        const struct weir_notice *notice, struct buffer *out, struct reason *reason)
{
    assert(reader->subscription != 0 && notice->subscription == reader->subscription);
    if (notice->kind == WEIR_NOTICE_END) {
        const struct weir_end *end = notice->end;
        reader->subscription = 0;
        reader->is_denied = end->err == WEIR_ERR_DENIED;
        if (reader->is_denied) {
            return 0;
        }
        if (end->err != 0) {
            return reason_set(reason, end->err, "%s", end->text ? end->text : err_text(end->err));
        }
    }
    int err = notice->kind == WEIR_NOTICE_EVENT
                  ? append_marks(reader, bytes_from(notice->event->data), out)
                  : 0;
    const char *cursor;
    if (err == 0 && weir_resume_cursor(weir, notice->subscription, &cursor) == 0) {
        err = erasure_reader_seek(reader, cursor);
    }
    return err == 0 ? 0 : reason_set(reason, err, "cannot record a removal: %s", err_text(err));
}

void erasure_reader_warn_if_denied(struct erasure_reader *reader)
{
    if (reader->is_denied && !reader->has_warned) {
        cli_say("the export does not record what `weir rm' has erased, because the token is a "
                "derived one, or the node must be upgraded. A later run makes up for that");
        reader->has_warned = true;
    }
}
