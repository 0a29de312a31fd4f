// A page of namespaces sets the range of names, and the groups of that range add the keys without
// entries. The list of namespaces may count removed and plain events. Where that leaves it open
// whether a key has an entry, its length decides.
//
// Each record in `keys` is a state byte, the name and a NUL.

#include "server/frontend/resp/key_page.h"

#include <fnmatch.h>

#include "proto/model/reading/namespace_row.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/key_state.h"
#include "server/frontend/resp/scan_cursors.h"

enum record_state { KEY_EXISTS, KEY_UNSURE, KEY_ABSENT };

#define ABOVE_ALL_TEXT "\xff" // UTF-8 does not have this byte

static int append_record(struct buffer *keys, struct bytes name, enum record_state state)
{
    const uint8_t byte = (uint8_t)state;
    bool has_failed = buffer_append(keys, bytes_of(&byte, 1)) || buffer_append(keys, name) ||
                      buffer_append(keys, bytes_of("", 1));
    return has_failed ? ERR_MEMORY : 0;
}

static enum record_state take_record(struct bytes *rest, struct bytes *name_out)
{
    enum record_state state = rest->data[0];
    *name_out = bytes_of_text((const char *)rest->data + 1);
    *rest = bytes_of(name_out->data + name_out->length + 1, rest->length - name_out->length - 2);
    return state;
}

bool key_page_next(struct bytes *rest, struct bytes *key_out)
{
    while (rest->length > 0) {
        if (take_record(rest, key_out) == KEY_EXISTS) {
            return true;
        }
    }
    return false;
}

static bool name_matches(const struct key_page *page, struct bytes name)
{
    char text[NAMESPACE_BYTES_MAX + 1];
    assert(name.length < sizeof text);
    memcpy(text, name.data, name.length);
    text[name.length] = '\0';
    return fnmatch(page->pattern, text, 0) == 0;
}

static int replace_text(struct buffer *text, struct bytes name)
{
    buffer_clear(text);
    return buffer_append(text, name);
}

// --- The range ---------------------------------------------------------------------------------

static struct bytes literal_prefix(const struct key_page *page)
{
    size_t length = strcspn(page->pattern, "*?[\\");
    return bytes_of(page->pattern, length < NAMESPACE_BYTES_MAX ? length : NAMESPACE_BYTES_MAX - 1);
}

// Narrows the range to the names that begin with the pattern's literal prefix.
static int begin_page(struct key_page *page)
{
    const struct bytes above_all = bytes_of_text(ABOVE_ALL_TEXT);
    struct bytes prefix = literal_prefix(page);
    buffer_clear(&page->keys);
    page->checked_bytes = 0;
    page->step = PAGE_NAMESPACES;
    if (replace_text(&page->last, prefix) || buffer_append(&page->last, above_all)) {
        return ERR_MEMORY;
    }
    if (bytes_compare(buffer_bytes(&page->after), prefix) >= 0) {
        return 0;
    }
    if (replace_text(&page->after, buffer_bytes(&page->last))) {
        return ERR_MEMORY;
    }
    page->after.data[prefix.length - 1]--;
    return 0;
}

// --- Namespaces --------------------------------------------------------------------------------

static int take_row(struct key_page *page, const struct namespace_row *row, uint64_t version,
                    uint8_t flags)
{
    if (page->sought != 0 && scan_cursor_of(row->name) == page->sought) {
        page->sought = 0;
        buffer_clear(&page->keys);
        return replace_text(&page->after, row->name);
    }
    if (version == 0 || !name_matches(page, row->name)) {
        return 0;
    }
    bool has_entry =
        (flags & NAMESPACE_HAS_ENTRY) || (row->events == version && !(flags & NAMESPACE_AT_MOST));
    return append_record(&page->keys, row->name, has_entry ? KEY_EXISTS : KEY_UNSURE);
}

static int take_namespaces(struct key_page *page, const struct reply *reply)
{
    assert(reply->kind == REPLY_NAMESPACES);
    struct bytes rows = reply->namespaces.rows;
    struct bytes versions = reply->namespaces.versions;
    struct bytes flags = reply->namespaces.flags;
    struct namespace_row row = {0};
    page->step = PAGE_GROUPS;
    while (rows.length > 0) {
        int err = namespace_row_next(&rows, &row);
        assert(err == 0);
        err = take_row(page, &row, namespace_version_next(&versions), namespace_flags_next(&flags));
        if (err) {
            return err;
        }
    }
    page->is_last = !reply->namespaces.more;
    assert(page->is_last || row.name.length > 0);
    return page->is_last ? 0 : replace_text(&page->last, row.name);
}

// --- Groups ------------------------------------------------------------------------------------

// Moves the records before `key` to `merged`, and drops the record of that key.
static int pass_records(struct bytes *records, struct bytes key, struct buffer *merged)
{
    while (records->length > 0) {
        struct bytes rest = *records;
        struct bytes name;
        enum record_state state = take_record(&rest, &name);
        int order = bytes_compare(name, key);
        if (order > 0) {
            return 0;
        }
        if (order < 0 && append_record(merged, name, state)) {
            return ERR_MEMORY;
        }
        *records = rest;
    }
    return 0;
}

static int merge_groups(const struct key_page *page, struct buffer *merged)
{
    struct bytes records = buffer_bytes(&page->keys);
    struct bytes groups = buffer_bytes(&page->groups.names);
    struct bytes previous = buffer_bytes(&page->after);
    struct bytes key;
    struct bytes group;
    while (key_groups_next(&groups, &key, &group)) {
        if (!bytes_equal(key, previous) && name_matches(page, key) &&
            (pass_records(&records, key, merged) || append_record(merged, key, KEY_EXISTS))) {
            return ERR_MEMORY;
        }
        previous = key;
    }
    // The next page lists the records after a cut again.
    return page->groups.is_cut ? pass_records(&records, previous, merged)
                               : buffer_append(merged, records);
}

static int take_groups(struct key_page *page)
{
    struct buffer merged = {0};
    int err = merge_groups(page, &merged);
    if (err == 0 && page->groups.is_cut) {
        page->is_last = false;
        err = replace_text(&page->last, key_groups_last_listed(&page->groups));
    }
    buffer_deinit(&page->keys);
    page->keys = merged;
    key_groups_deinit(&page->groups);
    page->step = PAGE_CHECKS;
    return err;
}

// --- Steps -------------------------------------------------------------------------------------

// Moves `checked_bytes` to the next unsure record. Returns false if there is none.
static bool find_unsure(struct key_page *page, struct bytes *key_out)
{
    struct bytes rest = buffer_bytes(&page->keys);
    if (page->checked_bytes == rest.length) {
        return false;
    }
    rest = bytes_of(rest.data + page->checked_bytes, rest.length - page->checked_bytes);
    while (rest.length > 0) {
        page->checked_bytes = page->keys.length - rest.length;
        if (take_record(&rest, key_out) == KEY_UNSURE) {
            return true;
        }
    }
    return false;
}

int key_page_start(struct key_page *page, struct resp_call *call)
{
    assert(page->pattern && page->names_max > 0 && page->names_max <= NAMESPACES_PAGE_MAX);
    if (page->step == PAGE_NEW && begin_page(page)) {
        return ERR_MEMORY;
    }
    if (page->step == PAGE_NAMESPACES) {
        struct request request = {
            .kind = REQUEST_NAMESPACES,
            .namespaces = {.after_name = buffer_bytes(&page->after),
                           .last_name = buffer_bytes(&page->last),
                           .page_max = page->names_max,
                           .lists_keys = true},
        };
        return resp_submit(call, 0, &request);
    }
    if (page->step == PAGE_GROUPS) {
        return key_groups_start_range(&page->groups, call, buffer_bytes(&page->after),
                                      buffer_bytes(&page->last), page->names_max);
    }
    struct bytes key = {0};
    bool is_found = find_unsure(page, &key);
    assert(is_found);
    return key_state_submit(call, 0, key, ENTRY_ID_MAX, ENTRY_ID_MAX);
}

int key_page_take(struct key_page *page, struct resp_call *call, const struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (page->step == PAGE_GROUPS) {
        int outcome = key_groups_take(&page->groups, call, item);
        if (outcome != KEY_GROUPS_READY) {
            return outcome;
        }
        if (take_groups(page)) {
            return ERR_MEMORY;
        }
    } else if (reply->kind == REPLY_ERROR) {
        return resp_fail_with(call, reply);
    } else if (page->step == PAGE_NAMESPACES) {
        return take_namespaces(page, reply) ? ERR_MEMORY : key_page_start(page, call);
    } else {
        page->keys.data[page->checked_bytes] = reply->version.length > 0 ? KEY_EXISTS : KEY_ABSENT;
    }
    struct bytes key;
    if (find_unsure(page, &key)) {
        return key_page_start(page, call);
    }
    page->step = PAGE_NEW;
    return replace_text(&page->after, buffer_bytes(&page->last)) ? ERR_MEMORY : KEY_PAGE_READY;
}

void key_page_deinit(struct key_page *page)
{
    buffer_deinit(&page->after);
    buffer_deinit(&page->keys);
    buffer_deinit(&page->last);
    key_groups_deinit(&page->groups);
}
