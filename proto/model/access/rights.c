// Every node must make the same of rights, so what is not understood in full is refused.

#include "proto/model/access/rights.h"

#include <assert.h>

#include "proto/base/limits.h"
#include "proto/model/events/import_record.h"
#include "proto/model/events/namespace.h"
#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/subscription_event.h"

enum {
    HEAD_LENGTH = 3,
    ENTRY_HEAD_LENGTH = 3,
    FLAG_ADMIN = 1 << 0,
    FLAG_URL = 1 << 1,
    // The rights to trim come last, after this byte and their count. They have no flag, because
    // released clients could then not list the tokens any more.
    TRIM_TAG = 't',
    TAGGED_HEAD_LENGTH = 2,
    MONITOR_TAG = 'm', // for the same reason, after the rights to trim
    // The rights to read follow, like those to trim.
    READ_TAG = 'r',
    // Replaces FLAG_URL if the token produces or reads, which released versions refuse together
    // with that flag. They see an ordinary token that produces, and do not accept it in a URL.
    URL_TAG = 'u',
    DELEGATE_TAG = 'd', // after all others: released versions ignore it
    TAGS_LENGTH_MAX = 2 * TAGGED_HEAD_LENGTH + 3,
};

static_assert(2 * RIGHTS_ENTRIES_MAX <= PATTERNS_MAX, "a list of them is a filter");
static_assert(RIGHTS_ENTRIES_MAX <= UINT8_MAX && PATTERN_BYTES_MAX <= UINT16_MAX,
              "a count fits into a byte, a length into two");

static bool has_wildcard(struct bytes text)
{
    for (size_t i = 0; i < text.length; i++) {
        if (text.data[i] != '\0' && strchr("*?[\\", text.data[i])) {
            return true;
        }
    }
    return false;
}

struct filter_entry rights_entry(struct bytes text)
{
    return (struct filter_entry){.text = text, .is_exact = !has_wildcard(text)};
}

// What all names of a subtree begin with: all but its "**".
static struct bytes subtree_prefix(struct bytes text)
{
    return bytes_of(text.data, text.length - 2);
}

static bool is_subtree(struct bytes text)
{
    if (text.length < 2 || memcmp(text.data + text.length - 2, "**", 2) != 0) {
        return false;
    }
    struct bytes prefix = subtree_prefix(text);
    return prefix.length == 0 || (prefix.data[prefix.length - 1] == '/' && !has_wildcard(prefix));
}

static int check_entry(const struct filter_entry *entry, struct reason *reason)
{
    struct bytes text = entry->text;
    struct reason why = {0};
    int length = text.length < 100 ? (int)text.length : 100;
    if (!entry->is_exact && !is_subtree(text)) {
        return reason_set(reason, ERR_INVALID,
                          "a right is a name or a whole subtree, such as /orders/7 or /orders/**, "
                          "not \"%.*s\"",
                          length, (const char *)text.data);
    }
    int err = text.length == 2 && !entry->is_exact ? 0 : namespace_validate(text, &why);
    if (err) {
        return reason_set(reason, err, "not a right: %s", why.text);
    }
    if (namespace_is_system(text)) {
        return reason_set(reason, ERR_INVALID,
                          "\"%.*s\" is the system's: only administrators have rights to it", length,
                          (const char *)text.data);
    }
    return 0;
}

static int check_list(const struct rights_list *list, struct reason *reason)
{
    if (list->count > RIGHTS_ENTRIES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "%u names and subtrees are too many, the maximum is %d", list->count,
                          RIGHTS_ENTRIES_MAX);
    }
    int err = 0;
    for (uint32_t i = 0; i < list->count && err == 0; i++) {
        err = check_entry(&list->entries[i], reason);
    }
    return err;
}

bool rights_name_anything(const struct rights *rights)
{
    return rights->produce.count > 0 || rights->consume.count > 0 || rights->read.count > 0 ||
           rights->trim.count > 0;
}

int rights_check(const struct rights *rights, struct reason *reason)
{
    uint32_t readable_count = rights->consume.count + rights->read.count;
    if (rights->may_delegate && !rights->is_admin && !rights_name_anything(rights)) {
        return reason_set(reason, ERR_INVALID,
                          "a token that delegates needs rights to pass on: name all its rights "
                          "to produce and consume");
    }
    if (rights->is_for_url &&
        (rights->is_admin || rights->may_monitor || rights->may_delegate ||
         rights->trim.count > 0 || (rights->produce.count > 0) == (readable_count > 0))) {
        return reason_set(reason, ERR_INVALID,
                          "others may see a token for URLs, so it can have rights either to "
                          "read and consume or to produce, and no others");
    }
    if (rights->read.count > 0 && readable_count > RIGHTS_ENTRIES_MAX) {
        return reason_set(
            reason, ERR_LIMIT,
            "%u names and subtrees to read and consume are too many, the maximum is %d together",
            readable_count, RIGHTS_ENTRIES_MAX);
    }
    int err = check_list(&rights->produce, reason);
    if (err == 0) {
        err = check_list(&rights->trim, reason);
    }
    if (err == 0) {
        err = check_list(&rights->read, reason);
    }
    return err ? err : check_list(&rights->consume, reason);
}

static bool list_equal(const struct rights_list *a, const struct rights_list *b)
{
    bool is_equal = a->count == b->count;
    for (uint32_t i = 0; i < a->count && is_equal; i++) {
        is_equal = a->entries[i].is_exact == b->entries[i].is_exact &&
                   bytes_equal(a->entries[i].text, b->entries[i].text);
    }
    return is_equal;
}

bool rights_equal(const struct rights *a, const struct rights *b)
{
    return a->is_admin == b->is_admin && a->is_for_url == b->is_for_url &&
           a->may_monitor == b->may_monitor && a->may_delegate == b->may_delegate &&
           list_equal(&a->produce, &b->produce) && list_equal(&a->consume, &b->consume) &&
           list_equal(&a->read, &b->read) && list_equal(&a->trim, &b->trim);
}

// --- Bytes -------------------------------------------------------------------------------------

static size_t list_length(const struct rights_list *list)
{
    size_t length = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        length += ENTRY_HEAD_LENGTH + list->entries[i].text.length;
    }
    return length;
}

static uint8_t *store_list(const struct rights_list *list, uint8_t *at)
{
    for (uint32_t i = 0; i < list->count; i++) {
        struct bytes text = list->entries[i].text;
        at[0] = list->entries[i].is_exact;
        store_be16(at + 1, (uint16_t)text.length);
        memcpy(at + ENTRY_HEAD_LENGTH, text.data, text.length);
        at += ENTRY_HEAD_LENGTH + text.length;
    }
    return at;
}

static uint8_t *store_tagged_list(uint8_t tag, const struct rights_list *list, uint8_t *at)
{
    if (list->count == 0) {
        return at;
    }
    at[0] = tag;
    at[1] = (uint8_t)list->count;
    return store_list(list, at + TAGGED_HEAD_LENGTH);
}

static bool needs_url_tag(const struct rights *rights)
{
    return rights->is_for_url && (rights->produce.count > 0 || rights->read.count > 0);
}

int rights_encode(const struct rights *rights, struct buffer *out)
{
    assert(rights_check(rights, NULL) == 0);
    bool has_url_tag = needs_url_tag(rights);
    size_t lists_length = list_length(&rights->produce) + list_length(&rights->consume) +
                          list_length(&rights->trim) + list_length(&rights->read);
    int err = buffer_reserve(out, HEAD_LENGTH + lists_length + TAGS_LENGTH_MAX);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    at[0] =
        (rights->is_admin ? FLAG_ADMIN : 0) | (rights->is_for_url && !has_url_tag ? FLAG_URL : 0);
    at[1] = (uint8_t)rights->produce.count;
    at[2] = (uint8_t)rights->consume.count;
    at = store_list(&rights->consume, store_list(&rights->produce, at + HEAD_LENGTH));
    at = store_tagged_list(TRIM_TAG, &rights->trim, at);
    if (rights->may_monitor) {
        *at++ = MONITOR_TAG;
    }
    at = store_tagged_list(READ_TAG, &rights->read, at);
    if (has_url_tag) {
        *at++ = URL_TAG;
    }
    if (rights->may_delegate) {
        *at++ = DELEGATE_TAG;
    }
    out->length = (size_t)(at - out->data);
    return 0;
}

static int load_list(struct bytes *rest, uint32_t count, struct rights_list *list)
{
    list->count = count;
    if (count > RIGHTS_ENTRIES_MAX) {
        return ERR_INVALID;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (rest->length < ENTRY_HEAD_LENGTH || rest->data[0] > 1) {
            return ERR_INVALID;
        }
        size_t length = load_be16(rest->data + 1);
        if (length > rest->length - ENTRY_HEAD_LENGTH) {
            return ERR_INVALID;
        }
        list->entries[i] = (struct filter_entry){
            .text = bytes_of(rest->data + ENTRY_HEAD_LENGTH, length),
            .is_exact = rest->data[0] == 1,
        };
        *rest = bytes_of(rest->data + ENTRY_HEAD_LENGTH + length,
                         rest->length - ENTRY_HEAD_LENGTH - length);
    }
    return 0;
}

static int load_tagged_list(struct bytes *rest, uint8_t tag, struct rights_list *list)
{
    list->count = 0;
    if (rest->length == 0 || rest->data[0] != tag) {
        return 0;
    }
    if (rest->length < TAGGED_HEAD_LENGTH || rest->data[1] == 0) {
        return ERR_INVALID;
    }
    uint32_t count = rest->data[1];
    *rest = bytes_of(rest->data + TAGGED_HEAD_LENGTH, rest->length - TAGGED_HEAD_LENGTH);
    return load_list(rest, count, list);
}

static bool take_tag(struct bytes *rest, uint8_t tag)
{
    if (rest->length == 0 || rest->data[0] != tag) {
        return false;
    }
    *rest = bytes_of(rest->data + 1, rest->length - 1);
    return true;
}

int rights_decode(struct bytes *rest, struct rights *rights_out)
{
    if (rest->length < HEAD_LENGTH || rest->data[0] > (FLAG_ADMIN | FLAG_URL)) {
        return ERR_INVALID;
    }
    const uint8_t *head = rest->data;
    struct bytes left = bytes_of(head + HEAD_LENGTH, rest->length - HEAD_LENGTH);
    rights_out->is_admin = (head[0] & FLAG_ADMIN) != 0;
    if (load_list(&left, head[1], &rights_out->produce) ||
        load_list(&left, head[2], &rights_out->consume) ||
        load_tagged_list(&left, TRIM_TAG, &rights_out->trim)) {
        return ERR_INVALID;
    }
    rights_out->may_monitor = take_tag(&left, MONITOR_TAG);
    if (load_tagged_list(&left, READ_TAG, &rights_out->read)) {
        return ERR_INVALID;
    }
    bool has_url_tag = !rights_out->may_monitor && take_tag(&left, URL_TAG);
    rights_out->may_delegate = take_tag(&left, DELEGATE_TAG);
    rights_out->is_for_url = (head[0] & FLAG_URL) != 0 || has_url_tag;
    if (has_url_tag != needs_url_tag(rights_out) || (has_url_tag && head[0] != 0) ||
        rights_check(rights_out, NULL)) {
        return ERR_INVALID;
    }
    *rest = left;
    return 0;
}

// --- What they cover ---------------------------------------------------------------------------

uint32_t rights_to_filter(const struct rights_list *list,
                          struct filter_entry out[2 * RIGHTS_ENTRIES_MAX])
{
    assert(list->count <= RIGHTS_ENTRIES_MAX);
    uint32_t count = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct filter_entry entry = list->entries[i];
        out[count++] = entry;
        if (!entry.is_exact && subtree_prefix(entry.text).length > 0) {
            out[count++] = (struct filter_entry){.text = entry.text, .is_exact = true};
        }
    }
    return count;
}

// Whether all names that begin with the prefix, or the one that is it, are covered. The rights to
// a retained copy are those to its topic.
static bool covers_prefix(const struct rights_list *list, struct bytes prefix, bool is_exact)
{
    prefix = namespace_without_retained(prefix);
    if (namespace_is_system(prefix)) {
        return false;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        const struct filter_entry *entry = &list->entries[i];
        if (entry->is_exact) {
            if (is_exact && bytes_equal(entry->text, prefix)) {
                return true;
            }
            continue;
        }
        struct bytes subtree = subtree_prefix(entry->text);
        if (prefix.length >= subtree.length &&
            memcmp(prefix.data, subtree.data, subtree.length) == 0) {
            return true;
        }
    }
    return false;
}

bool rights_cover_name(const struct rights_list *list, struct bytes name)
{
    return covers_prefix(list, name, true);
}

bool rights_may_read(const struct rights *rights, struct bytes name)
{
    return rights_cover_name(&rights->consume, name) || rights_cover_name(&rights->read, name);
}

const struct rights_list *rights_readable(const struct rights *rights, struct rights_list *room)
{
    const struct rights_list *read = &rights->read;
    if (read->count == 0 || rights->consume.count == 0) {
        return read->count == 0 ? &rights->consume : read;
    }
    assert(rights->consume.count + read->count <= RIGHTS_ENTRIES_MAX);
    *room = rights->consume;
    memcpy(room->entries + room->count, read->entries, read->count * sizeof *read->entries);
    room->count += read->count;
    return room;
}

static bool covers_list(const struct rights_list *list, const struct rights_list *wanted)
{
    for (uint32_t i = 0; i < wanted->count; i++) {
        const struct filter_entry *entry = &wanted->entries[i];
        if (!covers_prefix(list, entry->is_exact ? entry->text : subtree_prefix(entry->text),
                           entry->is_exact)) {
            return false;
        }
    }
    return true;
}

bool rights_cover_lists(const struct rights *holder, const struct rights *wanted)
{
    struct rights_list room;
    assert(wanted->read.count == 0);
    return holder->is_admin || (covers_list(&holder->produce, &wanted->produce) &&
                                covers_list(rights_readable(holder, &room), &wanted->consume) &&
                                covers_list(&holder->trim, &wanted->trim));
}

// Empty: it does not say.
static struct bytes parked_from(const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute = {0};
    size_t count = 0;
    if (rest.length == 0 || attributes_begin(&rest, &count)) {
        count = 0;
    }
    for (; count > 0; count--) {
        if (attributes_next(&rest, &attribute)) {
            break;
        }
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_FROM))) {
            return attribute.value; // the node's own, which stands before those that it had
        }
    }
    return (struct bytes){0};
}

// Whether the list and the right have a name in common.
static bool overlaps_right(const struct rights_list *list, struct filter_entry right)
{
    const struct rights_list other = {.entries = {right}, .count = 1};
    for (uint32_t i = 0; i < list->count; i++) {
        const struct filter_entry *entry = &list->entries[i];
        if (covers_prefix(&other, entry->is_exact ? entry->text : subtree_prefix(entry->text),
                          entry->is_exact)) {
            return true;
        }
    }
    return covers_list(list, &other);
}

static bool overlaps_import_record(const struct rights_list *list, const struct event *event)
{
    struct bytes rest = event->attributes;
    struct attribute attribute;
    size_t left = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    for (; err == 0 && left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        bool is_name = bytes_equal(attribute.key, bytes_of_text(IMPORT_RECORD_NAME));
        bool is_right =
            is_name || (bytes_equal(attribute.key, bytes_of_text(IMPORT_RECORD_SUBTREE)) &&
                        is_subtree(attribute.value));
        if (is_right && overlaps_right(list, (struct filter_entry){.text = attribute.value,
                                                                   .is_exact = is_name})) {
            return true;
        }
    }
    return false;
}

bool rights_cover_event(const struct rights_list *list, const struct event *event)
{
    if (namespace_is_imports(event->name)) {
        return overlaps_import_record(list, event);
    }
    struct bytes name = event->name;
    if (namespace_is_parked(name)) {
        name = parked_from(event);
    } else if (bytes_equal(name, bytes_of_text(REMOVALS_NAMESPACE))) {
        name = removal_erased_name(event->data);
    }
    return name.length > 0 && rights_cover_name(list, name);
}

bool rights_cover_glob(const struct rights_list *list, const struct glob *glob)
{
    bool is_exact;
    struct bytes prefix = glob_prefix(glob, &is_exact);
    return covers_prefix(list, prefix, is_exact);
}

bool rights_cover_entry(const struct rights_list *list, const struct filter_entry *entry)
{
    struct glob *glob;
    int err = entry->is_exact ? glob_of_name(entry->text, &glob, NULL)
                              : glob_compile(entry->text, &glob, NULL);
    if (err) {
        return err != ERR_MEMORY;
    }
    bool is_covered = rights_cover_glob(list, glob);
    glob_free(glob);
    return is_covered;
}

bool rights_cover_filter(const struct rights_list *list, const struct filter_entry *entries,
                         size_t count)
{
    if (count == 0) {
        return covers_prefix(list, (struct bytes){0}, false);
    }
    for (size_t i = 0; i < count; i++) {
        if (!rights_cover_entry(list, &entries[i])) {
            return false;
        }
    }
    return true;
}
