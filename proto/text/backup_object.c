// As with the list, a head is right if writing it again gives the same text.

#include "proto/text/backup_object.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>

#include "proto/text/parse.h"

#define TITLE "weir backup object"
#define NEWER "a newer version of weir has written it: use that version"
#define TIME_MS_MAX UINT64_C(253402300799999) // the end of the year 9999
#define TOTAL_MAX (UINT64_C(1) << 62)

enum { VERSION = 1, LINE_SIZE = 48 };

static const struct field {
    char name[16];
    size_t offset;
    uint64_t min;
    uint64_t max;
} fields[] = {
    {"generation", offsetof(struct backup_head, generation), 1, BACKUP_GENERATIONS_MAX},
    {"number", offsetof(struct backup_head, number), 1, BACKUP_OBJECTS_MAX},
    {"time", offsetof(struct backup_head, time_ms), 1, TIME_MS_MAX},
    {"events", offsetof(struct backup_head, events), 0, TOTAL_MAX},
    {"bytes", offsetof(struct backup_head, bytes), 0, TOTAL_MAX},
    {"point", offsetof(struct backup_head, point), 0, BACKUP_OBJECTS_MAX},
    {"point-time", offsetof(struct backup_head, point_ms), 0, TIME_MS_MAX},
    {"partial", offsetof(struct backup_head, is_partial), 0, 1},
    {"current-time", offsetof(struct backup_head, current_ms), 0, TIME_MS_MAX},
    {"first-time", offsetof(struct backup_head, first_ms), 0, TIME_MS_MAX},
    {"first-bytes", offsetof(struct backup_head, first_bytes), 0, TOTAL_MAX},
    {"first-log", offsetof(struct backup_head, first_log_bytes), 0, UINT64_MAX},
    {"list", offsetof(struct backup_head, list_length), 1, UINT32_MAX},
    {"chunks", offsetof(struct backup_head, chunks_length), 0, UINT32_MAX},
};
enum { FIELDS_COUNT = sizeof fields / sizeof fields[0] };

// Returns the length. Even with 20 digits in every field, the text fits.
static size_t print_head(const struct backup_head *head, char text[BACKUP_HEAD_BYTES_MAX])
{
    size_t length = (size_t)snprintf(text, BACKUP_HEAD_BYTES_MAX, TITLE " %d\n", VERSION);
    for (size_t i = 0; i < FIELDS_COUNT; i++) {
        uint64_t value;
        memcpy(&value, (const char *)head + fields[i].offset, sizeof value);
        length += (size_t)snprintf(text + length, BACKUP_HEAD_BYTES_MAX - length,
                                   "%s %" PRIu64 "\n", fields[i].name, value);
    }
    return length + (size_t)snprintf(text + length, BACKUP_HEAD_BYTES_MAX - length,
                                     "check %016" PRIx64 "\n", hash64(bytes_of(text, length)));
}

static struct bytes bytes_after(struct bytes bytes, size_t length)
{
    return bytes_of(bytes.data + length, bytes.length - length);
}

// Takes the line "NAME NUMBER" off the front of *rest.
static bool take_number(struct bytes *rest, const char *name, uint64_t min, uint64_t max,
                        uint64_t *number_out)
{
    char line[LINE_SIZE];
    size_t start = strlen(name) + 1;
    size_t limit = rest->length < sizeof line ? rest->length : sizeof line;
    const uint8_t *end = limit > start ? memchr(rest->data + start, '\n', limit - start) : NULL;
    if (!end || memcmp(rest->data, name, start - 1) != 0) {
        return false;
    }
    size_t length = (size_t)(end - rest->data);
    memcpy(line, rest->data, length);
    line[length] = '\0';
    *rest = bytes_after(*rest, length + 1);
    return parse_number(line + start, min, max, number_out);
}

int backup_head_parse(struct bytes *rest, struct backup_head *head_out, struct reason *reason)
{
    char again[BACKUP_HEAD_BYTES_MAX];
    struct bytes lines = *rest;
    uint64_t value = 0;
    *head_out = (struct backup_head){0};
    bool is_right = take_number(&lines, TITLE, 1, UINT64_MAX, &value);
    if (is_right && value > VERSION) {
        return reason_set(reason, ERR_VERSION, NEWER);
    }
    for (size_t i = 0; is_right && i < FIELDS_COUNT; i++) {
        is_right = take_number(&lines, fields[i].name, fields[i].min, fields[i].max, &value);
        memcpy((char *)head_out + fields[i].offset, &value, sizeof value);
    }
    size_t length = print_head(head_out, again);
    if (!is_right || length > rest->length || memcmp(again, rest->data, length) != 0 ||
        head_out->point > head_out->number || head_out->point_ms > head_out->time_ms) {
        return reason_set(reason, ERR_CORRUPT, "its head fails its checksum");
    }
    *rest = bytes_after(*rest, length);
    return 0;
}

int backup_object_parse(struct bytes object, struct backup_head *head_out,
                        struct backup_list *list_out, struct bytes *chunks_out,
                        struct reason *reason)
{
    struct bytes rest = object;
    int err = backup_head_parse(&rest, head_out, reason);
    if (err) {
        return err;
    }
    uint64_t length = head_out->list_length + head_out->chunks_length;
    if (rest.length != length) {
        return reason_set(reason, ERR_CORRUPT, "it has %zu bytes instead of %" PRIu64,
                          object.length, object.length - rest.length + length);
    }
    struct bytes text = bytes_of(rest.data, head_out->list_length - 1);
    err = rest.data[text.length] == '\n' ? backup_list_parse(text, list_out, NULL) : ERR_CORRUPT;
    if (err == ERR_VERSION || err == ERR_MEMORY) {
        return reason_set(reason, err, "%s", err == ERR_VERSION ? NEWER : err_text(err));
    }
    if (err) {
        return reason_set(reason, ERR_CORRUPT, "its list fails its checksum");
    }
    *chunks_out = bytes_after(rest, head_out->list_length);
    return 0;
}

int backup_object_wrap(struct buffer *object, struct backup_head *head,
                       const struct backup_list *list)
{
    char text[BACKUP_HEAD_BYTES_MAX];
    struct buffer lines = {0};
    if (backup_list_format(list, &lines) != 0 || buffer_append(&lines, bytes_of_text("\n")) != 0 ||
        buffer_reserve(object, sizeof text + lines.length) != 0) {
        buffer_deinit(&lines);
        return ERR_MEMORY;
    }
    head->list_length = lines.length;
    head->chunks_length = object->length;
    head->bytes += lines.length + object->length;
    size_t length = print_head(head, text);
    memmove(object->data + length + lines.length, object->data, object->length);
    memcpy(object->data, text, length);
    memcpy(object->data + length, lines.data, lines.length);
    object->length += length + lines.length;
    buffer_deinit(&lines);
    return 0;
}
