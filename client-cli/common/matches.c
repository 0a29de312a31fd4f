// The alternatives come last, as in libweir.

#include "client-cli/common/matches.h"

#include <assert.h>
#include <string.h>

#include "client-cli/common/command.h"
#include "client-cli/common/views.h"

static uint32_t add_matches(struct attribute_match *matches, uint32_t count,
                            const struct weir_attribute *attributes, size_t added, bool is_any)
{
    assert(added <= ATTRIBUTE_MATCHES_MAX - count);
    for (size_t i = 0; i < added; i++) {
        matches[count++] = (struct attribute_match){bytes_from(attributes[i].key),
                                                    bytes_from(attributes[i].value), is_any};
    }
    return count;
}

uint32_t matches_of_read(const struct weir_subscribe_options *options,
                         struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX])
{
    uint32_t count =
        add_matches(matches_out, 0, options->attributes, options->attributes_count, false);
    return add_matches(matches_out, count, options->any_attributes, options->any_attributes_count,
                       true);
}

uint32_t matches_of_definition(const struct weir_definition *definition,
                               struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX])
{
    uint32_t count =
        add_matches(matches_out, 0, definition->attributes, definition->attributes_count, false);
    return add_matches(matches_out, count, definition->any_attributes,
                       definition->any_attributes_count, true);
}

void matches_warn(const struct weir_attribute *attributes, size_t count,
                  const struct weir_attribute *any_attributes, size_t any_count)
{
    struct attribute_match matches[ATTRIBUTE_MATCHES_MAX];
    struct reason warning;
    uint32_t matches_count = add_matches(matches, 0, attributes, count, false);
    if (attribute_matches_conflict(matches, matches_count, "--attr-any", &warning)) {
        cli_say("warning: %s", warning.text);
    }
    for (size_t i = 0; i < any_count; i++) {
        const struct bytes value = bytes_from(any_attributes[i].value);
        if (value.length > 0 && memchr(value.data, ',', value.length)) {
            cli_say("warning: a comma is part of the value, and does not list alternatives: "
                    "repeat the option, as in --attr-any type=paid --attr-any type=expired");
            return;
        }
    }
}
