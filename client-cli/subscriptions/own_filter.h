// A consumer's own -n, --attr and --attr-any. A subscription that was replaced meanwhile may
// have other events, and these are the jobs of other workers.
#pragma once

#include "client/weir.h"
#include "proto/base/limits.h"
#include "proto/model/reading/filter.h"

// Zero-initialised, it takes any event.
struct own_filter {
    struct filter *compiled; // as a node has it
    bool has_names;          // or patterns; without any, it also takes the system's namespaces
    struct attribute_match matches[ATTRIBUTE_MATCHES_MAX]; // views of the definition
    uint32_t matches_count;
};

// Call own_filter_deinit also after a failure. ERR_LIMIT, or an error of filter_new.
int own_filter_init(struct own_filter *filter, const struct weir_definition *definition,
                    enum dot_rule dots, struct reason *reason) MUST_CHECK;
void own_filter_deinit(struct own_filter *filter);

static inline bool own_filter_is_empty(const struct own_filter *filter)
{
    return !filter->has_names && filter->matches_count == 0;
}

// Returns the option that the event does not match, or NULL.
const char *own_filter_check_event(const struct own_filter *filter, const struct weir_event *event);

// Returns the pattern with the filler in place of its wildcards, and two components for "**". The
// result need not match.
struct bytes own_filter_example(const char *pattern, char filler,
                                char name[static NAMESPACE_BYTES_MAX]);
