// The marks use only the keys that every released `weir import` accepts in a mark.

#include "client-cli/common/erasure_marks.h"

#include <assert.h>

#include "client-cli/common/views.h"
#include "proto/text/calendar.h"
#include "proto/text/json_members.h"
#include "proto/text/json_writer.h"

#define ERASED_HEAD "{\"mark\":\"erased\""
#define ERASURES_HEAD "{\"mark\":\"erasures\""

static bool has_head(struct bytes line, const char *head)
{
    while (bytes_skip_prefix(&line, " ") || bytes_skip_prefix(&line, "\t")) {
    }
    return bytes_skip_prefix(&line, head);
}

static void copy_if_it_fits(char *to, size_t size, struct bytes text)
{
    size_t length = text.length < size ? text.length : 0;
    memcpy(to, text.data, length);
    to[length] = '\0';
}

int erased_mark_append(struct buffer *out, struct bytes name, struct done_range ids,
                       uint64_t before_ms)
{
    assert(ids.actor != 0 && ids.first >= 1 && ids.first <= ids.last);
    char first[EVENT_ID_SHORT_LENGTH_MAX + 1];
    char last[EVENT_ID_SHORT_LENGTH_MAX + 1];
    event_id_format_short((struct event_id){.counter = ids.first, .actor = ids.actor}, first);
    event_id_format_short((struct event_id){.counter = ids.last, .actor = ids.actor}, last);
    struct json_writer to = {.out = out};
    json_write_field(&to, ERASED_HEAD ",\"pattern\":", name);
    json_write_format(&to, ",\"at\":\"%s-%s\"", first, last);
    if (before_ms != 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(before_ms, time);
        json_write_field(&to, ",\"detail\":", bytes_of_text(time));
    }
    json_write(&to, "}\n");
    return to.err;
}

bool line_is_erased_mark(struct bytes line)
{
    return has_head(line, ERASED_HEAD);
}

static int parse_ids(struct bytes text, struct done_range *ids_out)
{
    const uint8_t *dash = memchr(text.data, '-', text.length);
    if (!dash) {
        return ERR_INVALID;
    }
    size_t length = (size_t)(dash - text.data);
    struct event_id first;
    struct event_id last;
    if (event_id_parse(bytes_of(text.data, length), &first, NULL) != 0 ||
        event_id_parse(bytes_of(dash + 1, text.length - length - 1), &last, NULL) != 0 ||
        first.actor != last.actor || first.counter > last.counter) {
        return ERR_INVALID;
    }
    *ids_out = (struct done_range){first.actor, first.counter, last.counter};
    return 0;
}

static int take_erased_member(void *context, struct bytes name, struct bytes value)
{
    struct erased_mark *mark = context;
    if (bytes_equal(name, bytes_of_text("at"))) {
        return parse_ids(value, &mark->ids);
    }
    if (bytes_equal(name, bytes_of_text("detail"))) {
        return timestamp_parse(value, &mark->before_ms) ? 0 : ERR_INVALID;
    }
    if (bytes_equal(name, bytes_of_text("pattern"))) {
        copy_if_it_fits(mark->name, sizeof mark->name, value);
    }
    return 0;
}

int erased_mark_read(struct bytes line, struct erased_mark *mark_out, struct reason *reason)
{
    assert(line_is_erased_mark(line));
    struct erased_mark mark = {0};
    struct reason ignored;
    if (json_members_read(line, take_erased_member, &mark, &ignored) != 0 || !mark.name[0] ||
        mark.ids.actor == 0) {
        return reason_set(reason, ERR_INVALID,
                          "the mark of an erasure is damaged: continue the export if it was "
                          "interrupted, or put back a sound copy");
    }
    *mark_out = mark;
    return 0;
}

int erasures_mark_append(struct buffer *out, const char *cursor, const char *earlier_file,
                         bool is_promise)
{
    struct json_writer to = {.out = out};
    json_write(&to, is_promise ? ERASURES_HEAD "," ERASURES_PROMISE : ERASURES_HEAD);
    if (cursor && cursor[0]) {
        json_write_field(&to, ",\"cursor\":", bytes_of_text(cursor));
    }
    if (earlier_file && earlier_file[0]) {
        json_write_field(&to, ",\"at\":", bytes_of_text(earlier_file));
    }
    json_write(&to, "}\n");
    return to.err;
}

static int take_erasures_member(void *context, struct bytes name, struct bytes value)
{
    struct erasures_mark *mark = context;
    if (bytes_equal(name, bytes_of_text("cursor"))) {
        copy_if_it_fits(mark->cursor, sizeof mark->cursor, value);
    } else if (bytes_equal(name, bytes_of_text("at"))) {
        copy_if_it_fits(mark->earlier_file, sizeof mark->earlier_file, value);
    }
    return 0;
}

bool erasures_mark_read(struct bytes line, struct erasures_mark *mark_out)
{
    if (!has_head(line, ERASURES_HEAD)) {
        return false;
    }
    struct erasures_mark mark = {.is_promise = has_head(line, ERASURES_HEAD "," ERASURES_PROMISE)};
    struct reason ignored;
    if (json_members_read(line, take_erasures_member, &mark, &ignored) != 0) {
        return false;
    }
    *mark_out = mark;
    return true;
}

struct bytes erasures_mark_find(struct bytes text, struct erasures_mark *mark_out)
{
    while (text.length > 0) {
        const uint8_t *before = memrchr(text.data, '\n', text.length);
        size_t start = before ? (size_t)(before - text.data) + 1 : 0;
        struct bytes line = bytes_of(text.data + start, text.length - start);
        if (erasures_mark_read(line, mark_out)) {
            return line;
        }
        text.length = before ? start - 1 : 0;
    }
    return (struct bytes){0};
}
