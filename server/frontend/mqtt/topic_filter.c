// A filter becomes one or two items, and an item is a filter whose '#' does not match its parent:
// `a/#` becomes `a` and `a/#`. In sorted order, the items of a folder are neighbours.
//
// All items begin as one group, which stands for their common folder. Groups are split into the
// items and folders one level down, for as long as the entries suffice: first those that exceed
// the rights, and then the widest. A group of one item stands for that item. Splitting for the
// rights always fits, because each resulting group has all the items of at least one right.
//
// Messages and their retained copies share the entries. The copies are widened first, because a
// wide entry for them takes in no messages without the retain flag.

#include "server/frontend/mqtt/topic_filter.h"

#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/access/rights.h"
#include "server/frontend/mqtt/field.h"
#include "server/frontend/mqtt/message.h"

// Of a pattern without its prefix. Live topics get no more than retained ones.
enum { PATTERN_ROOM = PATTERN_BYTES_MAX - (sizeof RETAINED_PREFIX - 1) };

enum { COPY_ENTRIES_MIN = 8 }; // the messages leave so many entries

static_assert(2 * RIGHTS_ENTRIES_MAX <= PATTERNS_TOTAL_MAX, "each right can have two entries");

bool topic_filter_has_wildcard(struct bytes filter)
{
    return field_has_wildcard(filter);
}

bool topic_filter_matches(struct bytes filter, struct bytes topic)
{
    size_t at = 0;
    for (size_t i = 0; i < filter.length; i++) {
        uint8_t byte = filter.data[i];
        if (byte == '#') {
            return true;
        }
        if (byte == '+') {
            while (at < topic.length && topic.data[at] != '/') {
                at++;
            }
        } else if (at == topic.length) {
            return i + 2 == filter.length && filter.data[i + 1] == '#';
        } else if (topic.data[at++] != byte) {
            return false;
        }
    }
    return at == topic.length;
}

static bool is_special(uint8_t byte)
{
    return byte == '*' || byte == '?' || byte == '[' || byte == '\\';
}

static size_t pattern_length(struct bytes item)
{
    size_t length = item.length;
    for (size_t i = 0; i < item.length; i++) {
        length += item.data[i] == '#' || is_special(item.data[i]);
    }
    return length;
}

// A name that looks like a subtree is written as a pattern, because filter_new would merge it with
// a pattern of the same text.
static bool is_name(struct bytes item)
{
    return !field_has_wildcard(item) &&
           (item.length < 2 || memcmp(item.data + item.length - 2, "**", 2) != 0);
}

// Returns NULL if everything is readable.
static const struct rights_list *readable_of(const struct rights *rights, struct rights_list *room)
{
    return rights && !rights->is_admin ? rights_readable(rights, room) : NULL;
}

// Whether a right covers the item, or with `is_folder` all topics that begin with it. A subtree
// that is too long for a pattern does not count, because nothing could be widened to it.
static bool is_readable(const struct rights_list *readable, struct bytes item, bool is_folder)
{
    if (!readable) {
        return true;
    }
    size_t literal = 0;
    while (literal < item.length && item.data[literal] != '+' && item.data[literal] != '#') {
        literal++;
    }
    for (uint32_t i = 0; i < readable->count; i++) {
        const struct filter_entry *right = &readable->entries[i];
        if (right->text.data[0] != '/') {
            if (!right->is_exact && right->text.length == strlen("**")) {
                return true;
            }
            continue;
        }
        struct bytes text = bytes_of(right->text.data + 1, right->text.length - 1);
        if (right->is_exact ? !is_folder && literal == item.length && bytes_equal(text, item)
                            : text.length <= PATTERN_ROOM && text.length - 2 <= literal &&
                                  memcmp(text.data, item.data, text.length - 2) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_misplaced_wildcard(struct bytes filter)
{
    for (size_t i = 0; i < filter.length; i++) {
        uint8_t byte = filter.data[i];
        bool starts_level = i == 0 || filter.data[i - 1] == '/';
        bool is_last = i + 1 == filter.length;
        if ((byte == '#' && !(starts_level && is_last)) ||
            (byte == '+' && !(starts_level && (is_last || filter.data[i + 1] == '/')))) {
            return true;
        }
    }
    return false;
}

int topic_filter_check(struct bytes filter, const struct rights *rights,
                       struct mqtt_refusal *refusal)
{
    if (field_is_shared_filter(filter)) {
        return mqtt_refuse(refusal, CODE_SHARED_UNSUPPORTED,
                           "shared subscriptions are not supported: use weir's workers");
    }
    if (filter.length == 0 || !field_is_safe_string(filter)) {
        return mqtt_refuse(refusal, CODE_INVALID_FILTER,
                           "a filter must not be empty, or have control characters");
    }
    size_t length = is_name(filter) ? filter.length : pattern_length(filter);
    if (length > TOPIC_BYTES_MAX) {
        return mqtt_refuse(refusal, CODE_INVALID_FILTER,
                           "the filter needs %zu bytes, the maximum is %d", length,
                           TOPIC_BYTES_MAX);
    }
    int shown = filter.length < 100 ? (int)filter.length : 100;
    if (has_misplaced_wildcard(filter)) {
        return mqtt_refuse(
            refusal, CODE_INVALID_FILTER,
            "in the filter \"%.*s\", '+' must be a whole level, and '#' the last one", shown,
            (const char *)filter.data);
    }
    struct rights_list room;
    if (filter.data[0] != '$' && !is_readable(readable_of(rights, &room), filter, false)) {
        return mqtt_refuse(refusal, CODE_NOT_AUTHORIZED,
                           "this token has no right to read all of \"%.*s\": ask for less, or ask "
                           "an administrator for more rights",
                           shown, (const char *)filter.data);
    }
    return 0;
}

static int item_compare(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

// Fills `items` with the readable items, sorted and without repeats. Returns their count.
static size_t collect_items(const struct bytes *filters, size_t filters_count,
                            const struct rights_list *readable, struct bytes *items)
{
    size_t count = 0;
    for (size_t i = 0; i < filters_count; i++) {
        struct bytes filter = filters[i];
        assert(filter.length > 0 && filter.length <= TOPIC_BYTES_MAX);
        if (filter.data[0] == '$' || !is_readable(readable, filter, false)) {
            continue;
        }
        items[count++] = filter;
        if (filter.length > 2 && filter.data[filter.length - 1] == '#') {
            items[count] = bytes_of(filter.data, filter.length - 2);
            count += is_readable(readable, items[count], false);
        }
    }
    qsort(items, count, sizeof *items, item_compare);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || !bytes_equal(items[i], items[kept - 1])) {
            items[kept++] = items[i];
        }
    }
    return kept;
}

struct item_group {
    const struct bytes *items;
    size_t count;
    struct bytes folder; // of several items: empty, or it ends with '/'
    size_t depth;        // the levels of the folder
    size_t parts;        // how many groups a split gives; 0: a split would not narrow it
    bool exceeds_rights;
};

// Returns the end of the part that begins with the item `first`.
static size_t part_end(const struct item_group *group, size_t first)
{
    struct bytes item = group->items[first];
    size_t skipped = group->folder.length;
    const uint8_t *slash = memchr(item.data + skipped, '/', item.length - skipped);
    size_t length = slash ? (size_t)(slash + 1 - item.data) : 0;
    size_t end = first + 1;
    while (slash && end < group->count && group->items[end].length >= length &&
           memcmp(group->items[end].data, item.data, length) == 0) {
        end++;
    }
    return end;
}

static struct item_group group_of(const struct bytes *items, size_t count,
                                  const struct rights_list *readable)
{
    struct item_group group = {.items = items, .count = count, .folder = bytes_of(items->data, 0)};
    if (count == 1) {
        return group;
    }
    struct bytes last = items[count - 1];
    for (size_t i = 0; i < items->length && i < last.length && items->data[i] == last.data[i];
         i++) {
        if (last.data[i] == '/') {
            group.folder.length = i + 1;
            group.depth++;
        }
    }
    group.exceeds_rights = !is_readable(readable, group.folder, true);
    for (size_t i = 0; i < count; i = part_end(&group, i)) {
        if (items[i].length > group.folder.length && items[i].data[group.folder.length] == '#') {
            group.parts = 0; // the client wants the whole folder
            break;
        }
        group.parts++;
    }
    return group;
}

static bool splits_before(const struct item_group *a, const struct item_group *b)
{
    if (a->exceeds_rights != b->exceeds_rights) {
        return a->exceeds_rights;
    }
    return a->depth != b->depth ? a->depth < b->depth : a->parts < b->parts;
}

// Splits groups[0], and then its parts. Returns the number of groups.
static size_t split_groups(struct item_group *groups, size_t count_max,
                           const struct rights_list *readable)
{
    size_t count = 1;
    for (;;) {
        struct item_group *best = NULL;
        for (struct item_group *group = groups; group < groups + count; group++) {
            bool fits = group->parts > 0 && count - 1 + group->parts <= count_max;
            assert(fits || !group->exceeds_rights);
            best = fits && (!best || splits_before(group, best)) ? group : best;
        }
        if (!best) {
            return count;
        }
        const struct item_group whole = *best;
        *best = groups[--count];
        for (size_t first = 0, end; first < whole.count; first = end) {
            end = part_end(&whole, first);
            groups[count++] = group_of(whole.items + first, end - first, readable);
        }
    }
}

// Escapes can make the pattern of a folder too long. A right has none, so its folder fits.
static struct bytes fitting_folder(struct bytes folder)
{
    while (pattern_length(folder) + strlen("**") > PATTERN_ROOM) {
        do {
            folder.length--;
        } while (folder.length > 0 && folder.data[folder.length - 1] != '/');
    }
    return folder;
}

static uint8_t *put_pattern(uint8_t *at, struct bytes item)
{
    for (size_t i = 0; i < item.length; i++) {
        uint8_t byte = item.data[i];
        if (byte == '#' || is_special(byte)) {
            *at++ = byte == '#' ? '*' : '\\';
        }
        *at++ = byte == '#' || byte == '+' ? '*' : byte;
    }
    return at;
}

// The entry gets the length of its text. Its address may still change.
static int add_entry(struct topic_entries *entries, struct bytes prefix,
                     const struct item_group *group)
{
    struct buffer *texts = &entries->texts;
    bool is_folder = group->count > 1;
    struct bytes item = is_folder ? fitting_folder(group->folder) : group->items[0];
    bool is_exact = !is_folder && is_name(item);
    int err = buffer_reserve(texts, prefix.length + pattern_length(item) + strlen("**"));
    if (err) {
        return err;
    }
    uint8_t *start = texts->data + texts->length;
    memcpy(start, prefix.data, prefix.length);
    uint8_t *at = start + prefix.length;
    if (is_exact) {
        memcpy(at, item.data, item.length);
        at += item.length;
    } else {
        at = put_pattern(put_pattern(at, item), bytes_of("#", is_folder));
    }
    size_t length = (size_t)(at - start);
    assert(length <= PATTERN_BYTES_MAX);
    texts->length += length;
    entries->entries[entries->count++] =
        (struct filter_entry){.text.length = length,
                              .is_exact = is_exact,
                              .dots = is_exact ? DOTS_SKIPPED : DOTS_MATCHED};
    return 0;
}

static int add_folder(struct topic_entries *entries, const char *prefix, struct item_group whole,
                      const struct rights_list *readable, size_t spared_count)
{
    struct item_group groups[PATTERNS_TOTAL_MAX];
    groups[0] = whole;
    size_t count =
        split_groups(groups, PATTERNS_TOTAL_MAX - entries->count - spared_count, readable);
    int err = 0;
    for (size_t i = 0; i < count && err == 0; i++) {
        err = add_entry(entries, bytes_of_text(prefix), &groups[i]);
    }
    return err;
}

static int add_entries(struct topic_entries *entries, const struct bytes *items, size_t count,
                       const struct rights_list *readable, enum topic_folder folder)
{
    const struct item_group whole = group_of(items, count, readable);
    size_t spared_count = MAX(readable ? readable->count : 0, COPY_ENTRIES_MIN);
    if ((folder == TOPICS_ALL && add_folder(entries, "/", whole, readable, spared_count)) ||
        add_folder(entries, RETAINED_PREFIX, whole, readable, 0)) {
        topic_entries_deinit(entries);
        return ERR_MEMORY;
    }
    const uint8_t *at = entries->texts.data;
    for (uint32_t i = 0; i < entries->count; i++) {
        entries->entries[i].text.data = at;
        at += entries->entries[i].text.length;
    }
    return 0;
}

int topic_entries_init(struct topic_entries *entries, const struct bytes *filters, size_t count,
                       const struct rights *rights, enum topic_folder folder)
{
    entries->count = 0;
    entries->texts = (struct buffer){0};
    if (count == 0) {
        return 0;
    }
    struct bytes *items = calloc(count, 2 * sizeof *items);
    if (!items) {
        return ERR_MEMORY;
    }
    struct rights_list room;
    const struct rights_list *readable = readable_of(rights, &room);
    size_t items_count = collect_items(filters, count, readable, items);
    int err = items_count > 0 ? add_entries(entries, items, items_count, readable, folder) : 0;
    free(items);
    return err;
}

void topic_entries_deinit(struct topic_entries *entries)
{
    buffer_deinit(&entries->texts);
    entries->count = 0;
}
