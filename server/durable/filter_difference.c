#include "server/durable/filter_difference.h"

#include <string.h>

// A pattern without special characters selects the same namespace as a name does.
static bool is_name(const struct filter_entry *entry)
{
    bool is_plain = true;
    for (const char *special = "*?[\\"; *special != '\0' && is_plain; special++) {
        is_plain = !memchr(entry->text.data, *special, entry->text.length);
    }
    return entry->is_exact || is_plain;
}

// A subscription without entries has the pattern "**".
static bool has_entry(const struct subscription_definition *definition,
                      const struct filter_entry *wanted)
{
    if (definition->entries_count == 0) {
        return !wanted->is_exact && bytes_equal(wanted->text, bytes_of_text("**"));
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        const struct filter_entry *entry = &definition->entries[i];
        if (bytes_equal(entry->text, wanted->text) && is_name(entry) == is_name(wanted)) {
            return true;
        }
    }
    return false;
}

static bool has_entries_of(const struct subscription_definition *definition,
                           const struct subscription_definition *other)
{
    for (uint32_t i = 0; i < other->entries_count; i++) {
        if (!has_entry(definition, &other->entries[i])) {
            return false;
        }
    }
    return true;
}

static bool has_attributes_of(const struct subscription_definition *definition,
                              const struct subscription_definition *other)
{
    for (uint32_t i = 0; i < other->attributes_count; i++) {
        const struct attribute_match *wanted = &other->attributes[i];
        bool is_found = false;
        for (uint32_t j = 0; j < definition->attributes_count && !is_found; j++) {
            const struct attribute_match *match = &definition->attributes[j];
            is_found = match->is_any == wanted->is_any && bytes_equal(match->name, wanted->name) &&
                       bytes_equal(match->value, wanted->value);
        }
        if (!is_found) {
            return false;
        }
    }
    return true;
}

const char *filter_difference(const struct subscription_definition *asked,
                              const struct subscription_definition *actual)
{
    if (asked->entries_count > 0 &&
        !(has_entries_of(actual, asked) && has_entries_of(asked, actual))) {
        return "patterns";
    }
    if (asked->attributes_count > 0 &&
        !(has_attributes_of(actual, asked) && has_attributes_of(asked, actual))) {
        return "attributes";
    }
    return NULL;
}
