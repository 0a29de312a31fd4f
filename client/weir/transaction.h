// Transactions: appends to several namespaces, conditions and trims, stored together or not at all.
//
// A transaction goes through the cluster's leader like a produce with conditions (produce.h). It
// has a ticket, and its result is a struct weir_produced, in the order of all produces.
#pragma once

#include "produce.h"

#ifdef __cplusplus
extern "C" {
#endif

enum { WEIR_PARTS_MAX = 16384 };

enum weir_part_kind {
    // Stores `drafts`. With `expect`, they have one namespace and get numbers. Without it they are
    // plain events of any namespaces.
    WEIR_PART_APPEND = 0,
    WEIR_PART_CHECK = 1,       // `name` must meet `expect`; needs the right to produce or consume
    WEIR_PART_TRIM_KEEP = 2,   // keeps the newest `number` numbered events of `name`
    WEIR_PART_TRIM_BEFORE = 3, // removes the events of `name` whose numbers are below `number`
    WEIR_PART_CANCEL = 4, // cancels `timer`, whose target is `name`; another target is an error
};

// `size` is that of the struct, and the same for all elements of an array. The members that the
// kind does not use must be zero. A part sees the numbered events of the parts before it.
struct weir_part {
    size_t size;
    enum weir_part_kind kind;
    enum weir_expect expect;
    uint64_t version; // for WEIR_EXPECT_VERSION
    const char *name; // of the namespace; an append takes that of its drafts instead
    const struct weir_draft *drafts;
    size_t drafts_count;
    uint64_t number; // for trims
    // An append with one of these two sets timers, as struct weir_produce_options describes.
    uint64_t due_ms;
    uint64_t delay_ms;
    struct weir_id timer; // for WEIR_PART_CANCEL
};

// The effect of a part. The members that do not apply are zero. This struct never grows.
struct weir_part_result {
    struct weir_id first; // of its first event; the counters of the others follow on
    uint64_t count;       // of its events
    uint64_t number;      // of its first event; timers: their due time, in ms since 1970
    uint64_t version;     // numbered appends and checks: of the namespace, after the part
    uint64_t removed;     // trims: how many events; a cancel: 1 if the timer never fires
};

// Sends 1 to WEIR_PARTS_MAX parts, with at most 65,536 events and 14 MiB, as one transaction. Of
// the conditions in `options` (may be NULL), only `key` and `timeout_ms` apply. The key counts in
// the namespace of the first event, so it needs an event. That event and all numbered ones have at
// most 62 attributes. The outcomes are those of weir_produce; weir_reason_text names the bad part.
//
// In the result, `first`, `number` and `timestamp_ms` are those of the first event, and `count` is
// the number of all events. `parts` has the effects; a repeat has at most `repeated_parts`.
// WEIR_ERR_CONFLICT sets `failed_part`, and `version` as that part saw it. Other errors set
// `failed_part` if they concern one part. WEIR_ERR_UNSUPPORTED: the cluster needs an upgrade.
//
// The client sends an unfinished transaction again by itself, with a random key if it has none.
// If a repeat does not tell whether a cancel came in time, weir_timers_cancel can be asked again.
// A transaction with trims and without events cannot have a key, so it ends with WEIR_ERR_UNKNOWN.
WEIR_API int weir_transact(struct weir *weir, const struct weir_part *parts, size_t count,
                           const struct weir_produce_options *options,
                           uint64_t *ticket_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
