// How followers keep their rule for leading dots (glob.h). A cursor also passes the events that its
// reader did not match, so a follower keeps the rule with which it began.
#pragma once

#include "client/weir.h"
#include "proto/model/reading/glob.h"

// Positions and exports record DOTS_MATCHED by listing this after their patterns. It is not a valid
// pattern, so older programs cannot continue them, whatever options they are given.
#define DOTS_MATCHED_MARK "(** matches leading dots, which needs a newer weir)"

static inline enum weir_dots dots_to(enum dot_rule dots)
{
    return dots == DOTS_SKIPPED ? WEIR_DOTS_SKIP : WEIR_DOTS_MATCH;
}

// Returns the rule that was set on the client, or else that of its node.
static inline enum dot_rule dots_of_client(const struct weir *weir)
{
    return weir_get_dots(weir) == WEIR_DOTS_MATCH ? DOTS_MATCHED : DOTS_SKIPPED;
}

// Returns a rule under which the row's patterns match what the subscription does.
static inline enum dot_rule dots_of_row(const struct weir_subscription_row *row)
{
    return row->skips_leading_dots ? DOTS_SKIPPED : DOTS_MATCHED;
}

// Whether the rule makes a difference to one of the patterns.
static inline bool dots_matter(const char *const *patterns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (glob_pattern_skips_dots(bytes_of_text(patterns[i]), DOTS_SKIPPED)) {
            return true;
        }
    }
    return false;
}
