// The C library matches each component. The rest restates "Patterns" of docs/concepts.md.
#include "tests/simulation/checks/names.h"

#include <assert.h>
#include <fnmatch.h>
#include <stdio.h>

#include "proto/model/subscriptions/subscription_event.h"
#include "tests/simulation/checks/history.h"

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void copy_text(struct bytes text, char out[TEXT_LENGTH_MAX + 1])
{
    assert(text.length <= TEXT_LENGTH_MAX);
    snprintf(out, TEXT_LENGTH_MAX + 1, "%.*s", (int)text.length,
             text.length > 0 ? (const char *)text.data : "");
}

// Copies the first component. Returns the later ones, or NULL if there are none.
static const char *take_component(const char *text, char out[TEXT_LENGTH_MAX + 1])
{
    size_t length = strcspn(text, "/");
    copy_text(bytes_of(text, length), out);
    return text[length] == '/' ? text + length + 1 : NULL;
}

static bool components_match(const char *pattern, const char *name, int flags)
{
    if (!pattern || !name) {
        return !pattern && !name;
    }
    char wanted[TEXT_LENGTH_MAX + 1];
    char given[TEXT_LENGTH_MAX + 1];
    const char *pattern_rest = take_component(pattern, wanted);
    const char *name_rest = take_component(name, given);
    if (strcmp(wanted, "**") != 0) {
        return fnmatch(wanted, given, flags) == 0 &&
               components_match(pattern_rest, name_rest, flags);
    }
    if (pattern_rest && components_match(pattern_rest, name, flags)) {
        return true;
    }
    return fnmatch("*", given, flags) == 0 &&
           (name_rest ? components_match(pattern, name_rest, flags) : !pattern_rest);
}

static bool is_everything(const char *pattern)
{
    return strcmp(pattern, "**") == 0 || strcmp(pattern, "/**/*") == 0;
}

static bool pattern_matches(const char *pattern, enum dot_rule dots, const char *name)
{
    bool is_link = has_prefix(name, "/.links/");
    if (is_link && dots == DOTS_MATCHED_BUT_LINKS && !has_prefix(pattern, "/.links")) {
        return false;
    }
    if (is_everything(pattern)) {
        return true;
    }
    return components_match(pattern, name, dots == DOTS_SKIPPED || is_link ? FNM_PERIOD : 0);
}

struct names_text names_text_of(const struct filter_entry *entry)
{
    struct names_text names = {.is_exact = entry->is_exact, .dots = entry->dots};
    copy_text(entry->text, names.text);
    return names;
}

bool names_have(const struct names_text *names, const char *name)
{
    if (names->is_exact) {
        return strcmp(names->text, name) == 0;
    }
    return has_prefix(names->text, "/$weir/") == has_prefix(name, "/$weir/") &&
           pattern_matches(names->text, names->dots, name);
}

uint32_t names_matching(const struct filter_entry *entry)
{
    char text[TEXT_LENGTH_MAX + 1];
    copy_text(entry->text, text);
    if (has_prefix(text, PARKED_NAMESPACE)) {
        return 1U << NAME_SYSTEM;
    }
    uint32_t names = 0;
    for (unsigned i = 0; i < NAMES_COUNT; i++) {
        bool is_match = entry->is_exact ? strcmp(text, HISTORY_NAMES[i]) == 0
                                        : pattern_matches(text, entry->dots, HISTORY_NAMES[i]);
        names |= (uint32_t)is_match << i;
    }
    return names;
}

bool entry_depends_on_dots(const struct filter_entry *entry)
{
    char text[TEXT_LENGTH_MAX + 1];
    copy_text(entry->text, text);
    return !entry->is_exact && strpbrk(text, "*?[") && !is_everything(text) &&
           !has_prefix(text, "/.links/");
}

uint32_t names_of_notice(struct bytes pattern)
{
    return names_matching(&(struct filter_entry){.text = pattern, .dots = DOTS_MATCHED});
}

uint32_t names_of_tree(struct bytes root)
{
    char text[TEXT_LENGTH_MAX + 1];
    copy_text(root, text);
    uint32_t names = 0;
    for (unsigned i = 0; i < NAMES_COUNT; i++) {
        const char *name = HISTORY_NAMES[i];
        if (has_prefix(name, text) && (name[root.length] == '\0' || name[root.length] == '/')) {
            names |= 1U << i;
        }
    }
    return names;
}
