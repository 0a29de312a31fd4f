// A set is a small array: alarms are rare, and raising one must not fail for lack of memory.

#include "proto/model/cluster/alarm.h"

#include <assert.h>
#include <stdarg.h>
#include <string.h>

#include "proto/base/message.h"

const char *alarm_code(enum alarm_kind kind)
{
#define ALARM_CODE(kind, code) [kind] = (code),
    static const char *const codes[] = {ALARM_TABLE(ALARM_CODE)};
#undef ALARM_CODE
    assert(kind < ALARM_KINDS_COUNT);
    return codes[kind];
}

static struct alarm *find(struct alarm_set *set, enum alarm_kind kind, uint64_t subject)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == kind && set->alarms[i].subject == subject) {
            return &set->alarms[i];
        }
    }
    return NULL;
}

static bool has_kind(const struct alarm_set *set, enum alarm_kind kind)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == kind) {
            return true;
        }
    }
    return false;
}

void alarm_raise(struct alarm_set *set, enum alarm_kind kind, uint64_t subject, const char *format,
                 ...)
{
    assert(kind < ALARM_KINDS_COUNT);
    struct alarm *alarm = find(set, kind, subject);
    if (!alarm && set->count >= ALARMS_MAX && has_kind(set, kind)) {
        return;
    }
    char formatted[REASON_LENGTH_MAX + 1];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(formatted, sizeof formatted, format, arguments);
    va_end(arguments);
    struct reason text = {0};
    reason_set(&text, 0, "%s", formatted); // replaces newlines, which separate alarms in a reply
    if (!alarm) {
        assert(set->count < sizeof set->alarms / sizeof *set->alarms);
        alarm = &set->alarms[set->count++];
        *alarm = (struct alarm){.kind = kind, .subject = subject};
    }
    if (strcmp(alarm->text.text, text.text) != 0) {
        alarm->text = text;
        alarm->is_logged = false;
        set->has_news = true;
    }
}

void alarm_clear(struct alarm_set *set, enum alarm_kind kind, uint64_t subject)
{
    struct alarm *alarm = find(set, kind, subject);
    if (alarm) {
        *alarm = set->alarms[--set->count];
    }
}

int alarm_append_lines(const struct alarm_set *set, struct buffer *out)
{
    for (uint32_t i = 0; i < set->count; i++) {
        const struct alarm *alarm = &set->alarms[i];
        if ((out->length > 0 && buffer_append(out, bytes_of_text("\n")) != 0) ||
            buffer_append(out, bytes_of_text(alarm_code(alarm->kind))) != 0 ||
            buffer_append(out, bytes_of_text(": ")) != 0 ||
            buffer_append(out, bytes_of_text(alarm->text.text)) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Codes are recognised by their form, not by the table: a newer node may know more of them.
static size_t code_length(struct bytes line)
{
    for (size_t i = 0; i < line.length; i++) {
        uint8_t letter = line.data[i];
        if ((letter < 'a' || letter > 'z') && (letter < '0' || letter > '9') && letter != '_') {
            return letter == ':' ? i : 0;
        }
    }
    return 0;
}

bool alarm_next_line(struct bytes *rest, struct alarm_line *line_out)
{
    if (rest->length == 0) {
        return false;
    }
    const uint8_t *end = memchr(rest->data, '\n', rest->length);
    struct bytes line = bytes_of(rest->data, end ? (size_t)(end - rest->data) : rest->length);
    size_t taken = line.length + (end != NULL);
    *rest = bytes_of(rest->data + taken, rest->length - taken);
    struct bytes code = bytes_of(line.data, code_length(line));
    size_t start = code.length > 0 ? code.length + 1 : 0;
    if (start > 0 && start < line.length && line.data[start] == ' ') {
        start++;
    }
    *line_out = (struct alarm_line){
        .line = line,
        .code = code,
        .text = bytes_of(line.data + start, line.length - start),
    };
    return true;
}
