// A retention policy limits the events whose namespaces match a glob. Policies are events of
// `/$weir/retention`. For each glob the event with the highest id wins, and an event without any
// limit deletes the policy.
//
// The encoding, big-endian: u8 version (1), u8 flags, u16 length of the glob, u64 age, u64
// events, u64 bytes, u64 last, the glob. With flag 1 there follow: u64 keep, u16 length of
// `done_by`, u16 length of `obstacle`, and these two. Flag 2 replaces flag 1, and adds
// u64 keep-after-done at the end. Flag 4 means DOTS_MATCHED_BUT_LINKS. In an event, further bytes
// are ignored.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"
#include "proto/model/reading/filter.h"

#define RETENTION_NAMESPACE "/$weir/retention"

enum { POLICY_LAST_MAX = 65536, POLICY_DONE_BY_MAX = 16 };

#define POLICY_NAME_SEPARATOR "/" // no subscription has it in its name

// A limit of 0 is not set.
struct policy {
    struct bytes glob;  // a view
    enum dot_rule dots; // of the glob; not DOTS_MATCHED
    uint64_t age_ms;
    uint64_t events; // of all matching namespaces together
    uint64_t bytes;  // of all matching namespaces together, uncompressed
    uint64_t last;   // events of each matching namespace
    // A view of subscription names, with separators between them. An event goes when all of these
    // subscriptions finished it at least `keep_after_done_ms` ago, and it is `keep_ms` old.
    struct bytes done_by;
    uint64_t keep_ms;
    uint64_t keep_after_done_ms;
    struct bytes obstacle; // a view; only in a list: why `done_by` removes nothing now, or empty
};

// Returns the glob with its rule, as the policy's removals have it.
static inline struct filter_entry policy_names(const struct policy *policy)
{
    return (struct filter_entry){.text = policy->glob, .dots = policy->dots};
}

bool policy_has_limit(const struct policy *policy);

// Takes the next name off the front of *rest, which begins as `done_by`. Returns false at the end.
bool policy_next_name(struct bytes *rest, struct bytes *name_out);

bool policy_names_include(struct bytes done_by, struct bytes name);

// Appends a name to a list for `done_by`. ERR_INVALID with a reason, or ERR_MEMORY.
int policy_append_name(struct buffer *names, struct bytes name, struct reason *reason) MUST_CHECK;

// Checks the glob and the limits. A policy without any limit passes, because it is a deletion.
// ERR_INVALID or ERR_LIMIT, with a reason; ERR_MEMORY.
int policy_check(const struct policy *policy, struct reason *reason) MUST_CHECK;

// Appends the data of an event, or a row of a reply. The policy must have passed policy_check.
// ERR_MEMORY leaves `out` as it was.
int policy_encode(const struct policy *policy, struct buffer *out) MUST_CHECK;

// Takes a policy off the front of *rest, into which its glob points. ERR_INVALID if it is cut or
// fails policy_check; ERR_VERSION, ERR_MEMORY.
int policy_next(struct bytes *rest, struct policy *policy_out) MUST_CHECK;

// The same two for a change outside of the log: the key of its event's id, and then the policy.
// After an error, `out` or *rest may have a part of the change.
int policy_encode_change(struct event_id id, const struct policy *policy,
                         struct buffer *out) MUST_CHECK;
int policy_next_change(struct bytes *rest, struct event_id *id_out,
                       struct policy *policy_out) MUST_CHECK;
