// Describes the side effects of a new policy: the policy that it replaces, and the policies, blobs,
// programs and links whose events it would remove early.
#pragma once

#include "client-cli/common/command.h"
#include "proto/text/subscription_json.h"

// Zero-initialised, it is empty.
struct policy_effects {
    struct buffer text; // for people: lines, each with its newline
    struct buffer json; // members of an object, each after a comma
};

void policy_effects_deinit(struct policy_effects *effects);

// Asks the node, and replaces the contents of `effects`. The policy must be valid. Returns 0, or
// prints an error and returns the exit status.
int policy_effects_find(struct policy_effects *effects, const struct cli *cli, struct weir *weir,
                        const struct policy *policy);

struct policy_words {
    char text[4096]; // room for the longest names of POLICY_DONE_BY_MAX subscriptions
};

// Returns the limits in words: "events for 7 days, at most 10 GiB in all".
struct policy_words policy_words(const struct policy *policy);

// Converts a listed policy. Its `done_by` points into `names`, which is cleared first. ERR_MEMORY.
int policy_from_listed(const struct weir_policy *listed, struct buffer *names,
                       struct policy *policy_out) MUST_CHECK;
