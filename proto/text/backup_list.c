// A list is read line by line, then written again: it is right if that gives the same text.

#include "proto/text/backup_list.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/events/event_id.h"
#include "proto/text/calendar.h"
#include "proto/text/parse.h"

#define TITLE "weir backup "
#define CHECK "check "
enum {
    CHECK_DIGITS = 16,
    CHECK_LINE_LENGTH = sizeof CHECK - 1 + CHECK_DIGITS + 1,
    LINE_LENGTH_MAX = 255,
    WORDS_MAX = 5,
};

void backup_file_name(uint32_t number, char out[BACKUP_FILE_NAME_LENGTH + 1])
{
    snprintf(out, BACKUP_FILE_NAME_LENGTH + 1, "%06u.chunks", number % (BACKUP_FILES_MAX + 1));
}

void backup_list_deinit(struct backup_list *list)
{
    free(list->files);
    free(list->held);
    free(list->lost);
    version_vector_deinit(&list->missing);
    *list = (struct backup_list){0};
}

// --- What is in it -----------------------------------------------------------------------------

// Makes room for one more; arrays grow whenever their count is a power of two.
static int make_room(void **items, uint32_t count, size_t size)
{
    if (count & (count - 1)) {
        return 0;
    }
    void *grown = realloc(*items, (count ? (size_t)count * 2 : 1) * size);
    if (!grown) {
        return ERR_MEMORY;
    }
    *items = grown;
    return 0;
}

int backup_list_add_file(struct backup_list *list, uint32_t number, uint64_t length)
{
    void *files = list->files;
    if (make_room(&files, list->files_count, sizeof *list->files)) {
        return ERR_MEMORY;
    }
    list->files = files;
    list->files[list->files_count++] = (struct backup_file){.number = number, .length = length};
    return 0;
}

// The first whose actor is not lower.
static uint32_t held_position(const struct backup_list *list, uint16_t actor)
{
    uint32_t first = 0;
    uint32_t end = list->held_count;
    while (first < end) {
        uint32_t middle = first + (end - first) / 2;
        if (list->held[middle].actor < actor) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    return first;
}

const struct backup_held *backup_list_find(const struct backup_list *list, uint16_t actor)
{
    uint32_t at = held_position(list, actor);
    return at < list->held_count && list->held[at].actor == actor ? &list->held[at] : NULL;
}

int backup_list_hold(struct backup_list *list, const struct backup_held *held)
{
    uint32_t at = held_position(list, held->actor);
    if (at == list->held_count || list->held[at].actor != held->actor) {
        void *all = list->held;
        if (make_room(&all, list->held_count, sizeof *list->held)) {
            return ERR_MEMORY;
        }
        list->held = all;
        memmove(&list->held[at + 1], &list->held[at], (list->held_count - at) * sizeof *list->held);
        list->held_count++;
    }
    list->held[at] = *held;
    return 0;
}

int backup_list_lose(struct backup_list *list, const struct backup_lost *lost)
{
    void *all = list->lost;
    if (make_room(&all, list->lost_count, sizeof *list->lost)) {
        return ERR_MEMORY;
    }
    list->lost = all;
    uint32_t at = list->lost_count++;
    for (; at > 0 &&
           (list->lost[at - 1].actor > lost->actor ||
            (list->lost[at - 1].actor == lost->actor && list->lost[at - 1].first > lost->first));
         at--) {
        list->lost[at] = list->lost[at - 1];
    }
    list->lost[at] = *lost;
    return 0;
}

static bool holds_all_up_to(const struct backup_list *list, struct version_entry end)
{
    for (uint32_t i = 0; i < list->lost_count; i++) {
        if (list->lost[i].actor == end.actor && list->lost[i].first <= end.counter) {
            return false;
        }
    }
    const struct backup_held *held = backup_list_find(list, end.actor);
    return held && held->last >= end.counter;
}

int backup_list_update_missing(struct backup_list *list, const struct version_vector *lacking)
{
    int err = version_vector_merge(&list->missing, lacking);
    for (uint32_t i = list->missing.count; !err && i > 0; i--) {
        const struct version_entry entry = list->missing.entries[i - 1];
        if (holds_all_up_to(list, entry)) {
            err = version_vector_set(&list->missing, entry.actor, 0);
        }
    }
    return err;
}

int backup_list_copy(const struct backup_list *from, struct backup_list *to)
{
    struct backup_list copy = *from;
    copy.files = NULL;
    copy.held = NULL;
    copy.lost = NULL;
    copy.files_count = copy.held_count = copy.lost_count = 0;
    copy.missing = (struct version_vector){0};
    int err = version_vector_copy(&copy.missing, &from->missing);
    for (uint32_t i = 0; !err && i < from->files_count; i++) {
        err = backup_list_add_file(&copy, from->files[i].number, from->files[i].length);
    }
    for (uint32_t i = 0; !err && i < from->held_count; i++) {
        err = backup_list_hold(&copy, &from->held[i]);
    }
    for (uint32_t i = 0; !err && i < from->lost_count; i++) {
        err = backup_list_lose(&copy, &from->lost[i]);
    }
    backup_list_deinit(err ? &copy : to);
    if (!err) {
        *to = copy;
    }
    return err;
}

bool backup_list_has_same_strands(const struct backup_list *a, const struct backup_list *b)
{
    bool is_same = a->held_count == b->held_count && a->lost_count == b->lost_count;
    for (uint32_t i = 0; is_same && i < a->held_count; i++) {
        const struct backup_held *x = &a->held[i];
        const struct backup_held *y = &b->held[i];
        is_same = x->actor == y->actor && x->last == y->last && hash128_equal(&x->hash, &y->hash);
    }
    for (uint32_t i = 0; is_same && i < a->lost_count; i++) {
        const struct backup_lost *x = &a->lost[i];
        const struct backup_lost *y = &b->lost[i];
        is_same = x->actor == y->actor && x->first == y->first && x->last == y->last &&
                  hash128_equal(&x->hash, &y->hash);
    }
    return is_same;
}

// --- Writing -----------------------------------------------------------------------------------

PRINTF_LIKE(2, 3) static int append_line(struct buffer *out, const char *format, ...)
{
    char line[LINE_LENGTH_MAX + 1];
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    return buffer_append(out, bytes_of(line, (size_t)length));
}

#define HASH_FORMAT "%016" PRIx64 "%016" PRIx64
#define HASH_VALUES(hash) load_be64((hash).bytes), load_be64((hash).bytes + 8)

static int format_head(const struct backup_list *list, struct buffer *out)
{
    char cluster[UUID_TEXT_LENGTH + 1];
    char node[UUID_TEXT_LENGTH + 1];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    uuid_format(&list->cluster, cluster);
    uuid_format(&list->node, node);
    timestamp_format(list->time_ms, time);
    uint32_t format = list->format > FORMAT_FIRST ? list->format : FORMAT_FIRST;
    int err = append_line(out, TITLE "%" PRIu32 "\ncluster %s\n", format, cluster);
    err = err ? err : append_line(out, "name %s\n", list->cluster_name);
    return err ? err : append_line(out, "node %s\ntime %s\n", node, time);
}

int backup_list_format(const struct backup_list *list, struct buffer *out)
{
    size_t start = out->length;
    int err = format_head(list, out);
    for (uint32_t i = 0; !err && i < list->files_count; i++) {
        const struct backup_file *file = &list->files[i];
        err = append_line(out, "file %" PRIu32 " %" PRIu64 "\n", file->number, file->length);
    }
    for (uint32_t i = 0; !err && i < list->held_count; i++) {
        const struct backup_held *held = &list->held[i];
        err = append_line(out, "held %u %" PRIu64 " " HASH_FORMAT "\n", held->actor, held->last,
                          HASH_VALUES(held->hash));
    }
    for (uint32_t i = 0; !err && i < list->lost_count; i++) {
        const struct backup_lost *lost = &list->lost[i];
        err = append_line(out, "lost %u %" PRIu64 " %" PRIu64 " " HASH_FORMAT "\n", lost->actor,
                          lost->first, lost->last, HASH_VALUES(lost->hash));
    }
    for (uint32_t i = 0; !err && i < list->missing.count; i++) {
        const struct version_entry *entry = &list->missing.entries[i];
        err = append_line(out, "missing %u %" PRIu64 "\n", entry->actor, entry->counter);
    }
    uint64_t check = err ? 0 : hash64(bytes_of(out->data + start, out->length - start));
    err = err ? err : append_line(out, CHECK "%016" PRIx64 "\n", check);
    if (err) {
        out->length = start;
    }
    return err;
}

// --- Reading -----------------------------------------------------------------------------------

static bool parse_hash(const char *text, struct hash128 *hash_out)
{
    static const char DIGITS[] = "0123456789abcdef";
    if (strlen(text) != 2 * sizeof hash_out->bytes) {
        return false;
    }
    for (size_t i = 0; text[i] != '\0'; i++) {
        const char *digit = strchr(DIGITS, text[i]);
        if (!digit) {
            return false;
        }
        uint8_t *byte = &hash_out->bytes[i / 2];
        *byte = (uint8_t)(*byte << 4 | (digit - DIGITS));
    }
    return true;
}

static bool parse_actor(const char *text, uint16_t *actor_out)
{
    uint64_t number;
    bool is_right = parse_number(text, 1, ACTORS_MAX, &number);
    *actor_out = is_right ? (uint16_t)number : 0;
    return is_right;
}

static int take_file(struct backup_list *list, char *const *words)
{
    uint64_t before = list->files_count ? list->files[list->files_count - 1].number : 0;
    uint64_t number;
    uint64_t length;
    if (!parse_number(words[1], before + 1, BACKUP_FILES_MAX, &number) ||
        !parse_number(words[2], 0, INT64_MAX, &length)) {
        return ERR_CORRUPT;
    }
    return backup_list_add_file(list, (uint32_t)number, length);
}

static int take_held(struct backup_list *list, char *const *words)
{
    struct backup_held held;
    if (!parse_actor(words[1], &held.actor) ||
        !parse_number(words[2], 1, COUNTER_MAX, &held.last) || !parse_hash(words[3], &held.hash)) {
        return ERR_CORRUPT;
    }
    return backup_list_hold(list, &held);
}

static int take_lost(struct backup_list *list, char *const *words)
{
    struct backup_lost lost;
    if (!parse_actor(words[1], &lost.actor) ||
        !parse_number(words[2], 1, COUNTER_MAX, &lost.first) ||
        !parse_number(words[3], lost.first, COUNTER_MAX, &lost.last) ||
        !parse_hash(words[4], &lost.hash)) {
        return ERR_CORRUPT;
    }
    const struct backup_held *held = backup_list_find(list, lost.actor);
    const struct backup_lost *before = list->lost_count ? &list->lost[list->lost_count - 1] : NULL;
    if (!held || held->last < lost.last ||
        (before && before->actor == lost.actor && before->last >= lost.first)) {
        return ERR_CORRUPT;
    }
    return backup_list_lose(list, &lost);
}

static int take_missing(struct backup_list *list, char *const *words)
{
    uint16_t actor;
    uint64_t counter;
    if (!parse_actor(words[1], &actor) || !parse_number(words[2], 1, COUNTER_MAX, &counter)) {
        return ERR_CORRUPT;
    }
    return version_vector_set(&list->missing, actor, counter);
}

// Cuts the line at its blanks, and returns how many words there are.
static size_t split_words(char *line, char *words[WORDS_MAX])
{
    size_t count = 0;
    for (char *word = line; word; count++) {
        if (count == WORDS_MAX) {
            return 0;
        }
        words[count] = word;
        word = strchr(word, ' ');
        if (word) {
            *word++ = '\0';
        }
    }
    return count;
}

static int take_line(struct backup_list *list, char *line)
{
    char *words[WORDS_MAX];
    if (strncmp(line, "name ", 5) == 0 && strlen(line + 5) <= NAME_BYTES_MAX) {
        memcpy(list->cluster_name, line + 5, strlen(line + 5) + 1);
        return 0;
    }
    size_t count = split_words(line, words);
    if (count == 2 && strcmp(words[0], "cluster") == 0) {
        return uuid_parse(words[1], &list->cluster);
    }
    if (count == 2 && strcmp(words[0], "node") == 0) {
        return uuid_parse(words[1], &list->node);
    }
    if (count == 2 && strcmp(words[0], "time") == 0) {
        return parse_timestamp_ms(words[1], &list->time_ms) ? 0 : ERR_CORRUPT;
    }
    if (count == 3 && strcmp(words[0], "file") == 0) {
        return take_file(list, words);
    }
    if (count == 3 && strcmp(words[0], "missing") == 0) {
        return take_missing(list, words);
    }
    if (count == 4 && strcmp(words[0], "held") == 0) {
        return take_held(list, words);
    }
    return count == 5 && strcmp(words[0], "lost") == 0 ? take_lost(list, words) : ERR_CORRUPT;
}

// The lines between the first and the last.
static int take_lines(struct backup_list *list, struct bytes text)
{
    int err = 0;
    while (!err && text.length > CHECK_LINE_LENGTH) {
        char line[LINE_LENGTH_MAX + 1];
        const uint8_t *end = memchr(text.data, '\n', text.length);
        size_t length = end ? (size_t)(end - text.data) : text.length;
        if (length > LINE_LENGTH_MAX || length >= text.length) {
            return ERR_CORRUPT;
        }
        memcpy(line, text.data, length);
        line[length] = '\0';
        text = bytes_of(text.data + length + 1, text.length - length - 1);
        err = take_line(list, line);
    }
    return err;
}

static int parse_text(struct bytes text, struct backup_list *list)
{
    struct buffer again = {0};
    const uint8_t *end = memchr(text.data, '\n', text.length);
    size_t title = (size_t)(end - text.data) + 1;
    int err = take_lines(list, bytes_of(text.data + title, text.length - title));
    err = err ? err : backup_list_format(list, &again);
    if (!err && !bytes_equal(buffer_bytes(&again), text)) {
        err = ERR_CORRUPT;
    }
    buffer_deinit(&again);
    return err;
}

int backup_list_parse(struct bytes text, struct backup_list *out, struct reason *reason)
{
    static const char title[] = TITLE;
    char number[4] = "";
    uint64_t format = 0;
    const uint8_t *end = text.length > 0 ? memchr(text.data, '\n', text.length) : NULL;
    size_t digits = end ? (size_t)(end - text.data) - (sizeof title - 1) : 0;
    *out = (struct backup_list){0};
    if (end && text.length >= sizeof title && memcmp(text.data, title, sizeof title - 1) == 0 &&
        digits < sizeof number) {
        memcpy(number, text.data + sizeof title - 1, digits);
    }
    if (strchr(number, '\r')) {
        return reason_set(reason, ERR_CORRUPT,
                          "the line ends of the list were changed to CRLF: copy the backup again, "
                          "in binary mode");
    }
    if (!parse_number(number, 1, UINT64_MAX, &format)) {
        return reason_set(reason, ERR_FOREIGN, "this is not the list of a backup of weir");
    }
    if (format > FORMAT_NEWEST) {
        return reason_set(reason, ERR_VERSION,
                          "a newer version of weir has written this backup: use that one");
    }
    out->format = (uint32_t)format;
    int err = parse_text(text, out);
    if (!err) {
        return 0;
    }
    backup_list_deinit(out);
    return err == ERR_MEMORY ? reason_set(reason, err, "%s", err_text(err))
                             : reason_set(reason, ERR_CORRUPT,
                                          "the list of the backup is damaged: copy it from another "
                                          "copy of the backup, or make a new one in another "
                                          "directory");
}
