// A retention policy limits the events whose namespaces match a glob. Policies are events of
// `/$weir/retention`. For each glob the event with the highest id wins, and an event without any
// limit deletes the policy.
//
// The encoding, big-endian: u8 version (1), u8 reserved, u16 length of the glob, u64 age, u64
// events, u64 bytes, u64 last, the glob. In an event, bytes after the glob are ignored.
#pragma once

#include "proto/base/bytes.h"

#define RETENTION_NAMESPACE "/$weir/retention"

enum { POLICY_LAST_MAX = 65536 };

// A limit of 0 is not set.
struct policy {
    struct bytes glob; // a view
    uint64_t age_ms;
    uint64_t events; // of all matching namespaces together
    uint64_t bytes;  // of all matching namespaces together, uncompressed
    uint64_t last;   // events of each matching namespace
};

bool policy_has_limit(const struct policy *policy);

// Checks the glob and the limits. A policy without any limit passes, because it is a deletion.
// ERR_INVALID or ERR_LIMIT, with a reason; ERR_MEMORY.
int policy_check(const struct policy *policy, struct reason *reason) MUST_CHECK;

// Appends the data of an event, or a row of a reply. The policy must have passed policy_check.
// ERR_MEMORY leaves `out` as it was.
int policy_encode(const struct policy *policy, struct buffer *out) MUST_CHECK;

// Takes a policy off the front of *rest, into which its glob points. ERR_INVALID if it is cut or
// fails policy_check; ERR_VERSION, ERR_MEMORY.
int policy_next(struct bytes *rest, struct policy *policy_out) MUST_CHECK;
