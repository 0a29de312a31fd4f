#include "client-cli/subscriptions/own_filter.h"

#include <string.h>

#include "client-cli/common/matches.h"
#include "client-cli/common/views.h"

static const char OPTION_NAMESPACE[] = "--namespace";
static const char OPTION_ATTRIBUTE[] = "--attr";
static const char OPTION_ANY_ATTRIBUTE[] = "--attr-any";

int own_filter_init(struct own_filter *filter, const struct weir_definition *definition,
                    enum dot_rule dots, struct reason *reason)
{
    *filter = (struct own_filter){0};
    const size_t patterns_count = definition->patterns_count;
    const size_t count = patterns_count + definition->names_count;
    if (count > PATTERNS_MAX ||
        definition->attributes_count + definition->any_attributes_count > ATTRIBUTE_MATCHES_MAX) {
        return reason_set(reason, ERR_LIMIT, "use at most %d patterns and %d attributes",
                          PATTERNS_MAX, ATTRIBUTE_MATCHES_MAX);
    }
    struct filter_entry entries[PATTERNS_MAX];
    for (size_t i = 0; i < count; i++) {
        bool is_name = i >= patterns_count;
        const char *text =
            is_name ? definition->names[i - patterns_count] : definition->patterns[i];
        entries[i] =
            (struct filter_entry){.text = bytes_of_text(text), .is_exact = is_name, .dots = dots};
    }
    filter->has_names = count > 0;
    filter->matches_count = matches_of_definition(definition, filter->matches);
    const struct filter_conditions conditions = {.attributes = filter->matches,
                                                 .attributes_count = filter->matches_count};
    int err = attribute_matches_check(filter->matches, filter->matches_count, reason);
    return err ? err : filter_new_with(entries, count, &conditions, &filter->compiled, reason);
}

void own_filter_deinit(struct own_filter *filter)
{
    filter_unref(filter->compiled);
    *filter = (struct own_filter){0};
}

static bool takes_name(const struct own_filter *filter, struct bytes name)
{
    return !filter->has_names || filter_matches(filter->compiled, name);
}

const char *own_filter_check_event(const struct own_filter *filter, const struct weir_event *event)
{
    if (!takes_name(filter, bytes_from(event->name))) {
        return OPTION_NAMESPACE;
    }
    const struct bytes attributes = bytes_from(event->attributes);
    if (attribute_matches_all(filter->matches, filter->matches_count, attributes)) {
        return NULL;
    }
    uint32_t any_count = attribute_matches_count_any(filter->matches, filter->matches_count);
    return attribute_matches_all(filter->matches, filter->matches_count - any_count, attributes)
               ? OPTION_ANY_ATTRIBUTE
               : OPTION_ATTRIBUTE;
}

struct bytes own_filter_example(const char *pattern, char filler,
                                char name[static NAMESPACE_BYTES_MAX])
{
    size_t length = 0;
    for (const char *at = pattern; *at != '\0' && length + 2 <= NAMESPACE_BYTES_MAX; at++) {
        const char *class_end = at[0] == '[' && at[1] != '\0' ? strchr(at + 2, ']') : NULL;
        char next = *at;
        if (class_end) {
            next = at[1];
            at = class_end;
            if (next == '!') {
                next = filler;
            }
        } else if (next == '\\' && at[1] != '\0') {
            next = *++at;
        } else if (next == '*' || next == '?') {
            if (next == '*' && at[1] == '*') {
                name[length++] = filler;
                name[length++] = '/';
                continue;
            }
            next = filler;
        }
        name[length++] = next;
    }
    return bytes_of(name, length);
}
