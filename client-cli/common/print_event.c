// People: an empty line, the id, the namespace, the time, the attributes if there are any, the data
// as it is; on a terminal, control characters are shown and not sent, because an event must not be
// able to drive somebody's terminal. JSON: one object per line, keys in a fixed order, readable by
// `weir produce --json`.

#include "client-cli/common/print_event.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/base/limits.h"
#include "proto/text/calendar.h"
#include "proto/text/event_text.h"

// What is printed around an event's own bytes, of bounded length.
struct line {
    char text[192];
    size_t length;
};

static void line_text(struct line *line, const char *text)
{
    size_t length = strlen(text);
    assert(length <= sizeof line->text - line->length);
    memcpy(line->text + line->length, text, length);
    line->length += length;
}

static void line_id(struct line *line, struct weir_id id)
{
    char text[WEIR_ID_TEXT_SIZE];
    weir_id_format(id, text);
    line_text(line, text);
}

static void line_timestamp(struct line *line, uint64_t ms)
{
    char text[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(ms, text);
    line_text(line, text);
}

static void line_number(struct line *line, uint64_t number)
{
    char text[21];
    snprintf(text, sizeof text, "%" PRIu64, number);
    line_text(line, text);
}

static int line_append(const struct line *line, struct buffer *out)
{
    return buffer_append(out, bytes_of(line->text, line->length));
}

// Quoted where a blank or a quote would leave open where it ends.
static int append_value_human(struct buffer *out, const struct weir_event *event,
                              const struct weir_attribute *attribute)
{
    char text[WEIR_ID_TEXT_SIZE];
    struct weir_id was;
    struct bytes value = bytes_from(attribute->value);
    if (event_was(event, attribute, &was)) {
        weir_id_format(was, text);
        value = bytes_of_text(text);
    }
    bool is_quoted = value.length == 0;
    for (size_t i = 0; i < value.length; i++) {
        is_quoted = is_quoted || value.data[i] <= ' ' || value.data[i] == '"';
    }
    int err = is_quoted ? buffer_append(out, bytes_of("\"", 1)) : 0;
    while (err == 0 && value.length > 0) {
        const uint8_t *quote = memchr(value.data, '"', value.length);
        size_t length = quote ? (size_t)(quote - value.data) : value.length;
        err = status_append_shown(out, bytes_of(value.data, length), "");
        if (err == 0 && quote) {
            err = buffer_append(out, bytes_of("\\\"", 2));
            length++;
        }
        value = bytes_of(value.data + length, value.length - length);
    }
    return err == 0 && is_quoted ? buffer_append(out, bytes_of("\"", 1)) : err;
}

// One line: "Attributes: from=/orders reason="out of stock"". The parent has its place in the head.
static int print_attributes(struct buffer *out, const struct weir_event *event)
{
    struct weir_attribute attribute;
    size_t position = 0;
    bool is_first = true;
    int outcome;
    int err = 0;
    while (err == 0 &&
           (outcome = weir_event_attribute(event, &position, &attribute)) != WEIR_NOTHING) {
        if (outcome != 0) {
            return outcome;
        }
        if (bytes_equal(bytes_from(attribute.key), bytes_of_text(ATTRIBUTE_PARENT))) {
            continue;
        }
        err = buffer_append(out, bytes_of_text(is_first ? "Attributes: " : " "));
        err = err != 0 ? err : status_append_shown(out, bytes_from(attribute.key), "");
        err = err != 0 ? err : buffer_append(out, bytes_of("=", 1));
        err = err != 0 ? err : append_value_human(out, event, &attribute);
        is_first = false;
    }
    return err == 0 && !is_first ? buffer_append(out, bytes_of("\n", 1)) : err;
}

// Puts the event's namespace between the two lines, and its attributes and data after them.
static int print_body(struct output *output, const struct weir_event *event,
                      const struct line *head, const struct line *time)
{
    struct buffer *out = &output->buffer;
    struct bytes data = bytes_from(event->data);
    int err = line_append(head, out);
    err = err != 0 ? err : status_append_plain(out, event->name);
    err = err != 0 ? err : line_append(time, out);
    err = err != 0 ? err : print_attributes(out, event);
    if (err != 0 || data.length == 0) {
        return err;
    }
    err = output->is_terminal ? status_append_shown(out, data, "\n\t") : buffer_append(out, data);
    return err != 0 ? err : buffer_append(out, bytes_of("\n", 1));
}

static int print_human(struct output *output, const struct weir_event *event)
{
    struct line head = {0};
    line_text(&head, "\n");
    line_text(&head, output_paint(output, PAINT_HEAD));
    line_text(&head, "EventId: ");
    line_id(&head, event->id);
    if (event->number > 0) {
        line_text(&head, ", Number: ");
        line_number(&head, event->number);
    }
    if (!id_is_none(event->parent)) {
        line_text(&head, ", Parent: ");
        line_id(&head, event->parent);
    }
    if (event->attempt > 1) {
        line_text(&head, ", Attempt: ");
        line_number(&head, event->attempt);
    }
    line_text(&head, output_paint(output, PAINT_NONE));
    line_text(&head, "\nNamespace: ");
    struct line time = {0};
    line_text(&time, "\nTimestamp: ");
    line_timestamp(&time, event->timestamp_ms);
    uint64_t ttl_ms = weir_event_ttl(event);
    if (ttl_ms != 0) {
        line_text(&time, ", Expires: ");
        line_timestamp(&time, event->timestamp_ms + ttl_ms);
    }
    line_text(&time, "\n");
    return print_body(output, event, &head, &time);
}

static int print_raw(struct output *output, const struct weir_event *event)
{
    int err = buffer_append(&output->buffer, bytes_from(event->data));
    return err != 0 ? err : buffer_append(&output->buffer, bytes_of("\n", 1));
}

static int print_json(struct output *output, const struct weir_event *event, bool embeds_json)
{
    const struct event fields = {
        .name = bytes_from(event->name),
        .data = bytes_from(event->data),
        .attributes = bytes_from(event->attributes),
    };
    struct event_text text = {.embeds_json = embeds_json};
    int outcome = event_text_begin(&text, id_from(event->id), event->timestamp_ms, event->attempt,
                                   &fields, &output->buffer);
    while (outcome == EVENT_TEXT_MORE) {
        outcome = event_text_continue(&text, fields.data, SIZE_MAX, &output->buffer);
    }
    return outcome;
}

int print_event(struct output *output, enum format format, const struct weir_event *event)
{
    switch (format) {
    case FORMAT_HUMAN:
        return print_human(output, event);
    case FORMAT_JSON:
    case FORMAT_JSON_EMBEDDED:
        return print_json(output, event, format == FORMAT_JSON_EMBEDDED);
    case FORMAT_RAW:
        return print_raw(output, event);
    case FORMAT_DATA:
        return buffer_append(&output->buffer, bytes_from(event->data));
    }
    return 0;
}

// --- Timers ------------------------------------------------------------------------------------

static int print_timer_human(struct output *output, const struct weir_timer *timer)
{
    struct line head = {0};
    line_text(&head, output_paint(output, PAINT_HEAD));
    line_text(&head, "Timer: ");
    line_id(&head, timer->event->id);
    line_text(&head, timer->is_numbered ? ", Expect: any" : "");
    if (!id_is_none(timer->event->parent)) {
        line_text(&head, ", Parent: ");
        line_id(&head, timer->event->parent);
    }
    line_text(&head, output_paint(output, PAINT_NONE));
    line_text(&head, "\nNamespace: ");
    struct line time = {0};
    line_text(&time, "\nDue: ");
    line_timestamp(&time, timer->due_ms);
    if (timer->ttl_ms != 0) {
        line_text(&time, ", Expires: ");
        line_timestamp(&time, timer->due_ms + timer->ttl_ms);
    }
    line_text(&time, "\n");
    return print_body(output, timer->event, &head, &time);
}

int print_timer(struct output *output, enum format format, const struct weir_timer *timer)
{
    if (!format_is_json(format)) {
        return print_timer_human(output, timer);
    }
    const struct weir_event *event = timer->event;
    struct timer_row row = {
        .place = {timer->due_ms, id_from(event->id)},
        .ttl_ms = timer->ttl_ms,
        .is_numbered = timer->is_numbered,
        .is_cut = timer->is_cut,
        .event = {.name = bytes_from(event->name),
                  .data = bytes_from(event->data),
                  .attributes = bytes_from(event->attributes)},
    };
    struct event_text text = {0};
    int outcome = event_text_begin_timer(&text, &row, &output->buffer);
    while (outcome == EVENT_TEXT_MORE) {
        outcome = event_text_continue(&text, row.event.data, SIZE_MAX, &output->buffer);
    }
    return outcome;
}
