#include "proto/model/access/rights_text.h"

#include <assert.h>
#include <stdio.h>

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

// --- Summaries ---------------------------------------------------------------------------------

struct summary {
    char *out;
    size_t length;
    unsigned omitted_count;
};

static void summary_add(struct summary *summary, const char *right, struct bytes name)
{
    const size_t room = RIGHTS_SUMMARY_SIZE - sizeof ",  and 999 more" - summary->length;
    if (strlen(right) + name.length + strlen(",  ") > room) {
        summary->omitted_count++;
        return;
    }
    summary->length += (size_t)snprintf(
        summary->out + summary->length, room + 1, "%s%s%s%.*s", summary->length > 0 ? ", " : "",
        right, name.length > 0 ? " " : "", (int)name.length, (const char *)name.data);
}

static void summary_add_flag(struct summary *summary, const char *right, bool is_listed)
{
    if (is_listed) {
        summary_add(summary, right, bytes_of_text(""));
    }
}

static void summary_add_list(struct summary *summary, const char *right,
                             const struct rights_list *list, const struct rights_list *except)
{
    uint8_t text[RIGHTS_TEXT_BYTES_MAX];
    for (uint32_t i = 0; i < list->count; i++) {
        if (except->count == 0 || !rights_cover_entry(except, &list->entries[i])) {
            summary_add(summary, right, rights_entry_text(&list->entries[i], text));
        }
    }
}

void rights_summarize(const struct rights *rights, const struct rights *except,
                      char out[RIGHTS_SUMMARY_SIZE])
{
    static const struct rights NONE;
    struct summary summary = {.out = out};
    struct rights_list room;
    except = except ? except : &NONE;
    out[0] = '\0';
    summary_add_flag(&summary, "admin", rights->is_admin && !except->is_admin);
    summary_add_flag(&summary, "delegate", rights->may_delegate && !except->may_delegate);
    summary_add_flag(&summary, "url", rights->is_for_url && !except->is_for_url);
    if (except->is_admin) {
        return;
    }
    summary_add_flag(&summary, "monitor", rights->may_monitor && !except->may_monitor);
    summary_add_list(&summary, "produce", &rights->produce, &except->produce);
    summary_add_list(&summary, "consume", &rights->consume, &except->consume);
    summary_add_list(&summary, "read", &rights->read, rights_readable(except, &room));
    summary_add_list(&summary, "trim", &rights->trim, &except->trim);
    if (summary.omitted_count > 0) {
        snprintf(out + summary.length, RIGHTS_SUMMARY_SIZE - summary.length, "%s%u more",
                 summary.length > 0 ? ", and " : "", summary.omitted_count);
    }
}
