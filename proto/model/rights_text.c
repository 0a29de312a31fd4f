#include "proto/model/rights_text.h"

#include <assert.h>

// Each entry of the four lists may need the longest name.
enum { NAMES_BYTES_MAX = 4 * RIGHTS_ENTRIES_MAX * NAMESPACE_BYTES_MAX };

static bool is_special(uint8_t byte)
{
    return byte == '*' || byte == '?' || byte == '[' || byte == '\\';
}

void rights_draft_deinit(struct rights_draft *draft)
{
    buffer_deinit(&draft->names);
}

// Returns the length of the name, or 0 if the text is not an escaped name. Other escapes stay
// invalid, so that a visitor whose id is `\7` does not get the name of visitor 7.
static size_t unescape_name(struct bytes text, uint8_t out[NAMESPACE_BYTES_MAX])
{
    size_t length = 0;
    for (size_t i = 0; i < text.length; i++) {
        bool is_escaped = text.data[i] == '\\' && i + 1 < text.length;
        i += is_escaped;
        if (is_special(text.data[i]) != is_escaped || length == NAMESPACE_BYTES_MAX) {
            return 0;
        }
        out[length++] = text.data[i];
    }
    return length;
}

int rights_draft_add(struct rights_draft *draft, struct rights_list *list, struct bytes text,
                     struct reason *reason)
{
    if (list->count == RIGHTS_ENTRIES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "more than %d names and subtrees in one list: use wider subtrees",
                          RIGHTS_ENTRIES_MAX);
    }
    struct filter_entry entry = rights_entry(text);
    entry.is_exact |= draft->is_literal;
    uint8_t name[NAMESPACE_BYTES_MAX];
    size_t length = entry.is_exact ? 0 : unescape_name(text, name);
    if (length > 0) {
        struct buffer *names = &draft->names;
        if (names->length == 0 && buffer_reserve(names, NAMES_BYTES_MAX)) {
            return reason_set(reason, ERR_MEMORY, "out of memory");
        }
        assert(names->length + length <= NAMES_BYTES_MAX);
        entry.text = bytes_of(memcpy(names->data + names->length, name, length), length);
        entry.is_exact = true;
        names->length += length;
    }
    list->entries[list->count++] = entry;
    return 0;
}

struct bytes rights_entry_text(const struct filter_entry *entry, uint8_t *out)
{
    size_t length = 0;
    for (size_t i = 0; i < entry->text.length; i++) {
        if (entry->is_exact && is_special(entry->text.data[i])) {
            out[length++] = '\\';
        }
        out[length++] = entry->text.data[i];
    }
    return bytes_of(out, length);
}
