// The removals and losses that a reader has accounted for: it began after them, was told of them,
// or lost nothing by them. A cursor alone cannot tell the second page of a read from a real loss.
//
// Clients keep it as opaque bytes beside their cursor, big-endian: u32 hash of the reader's filter,
// u32 `losses`, and `removals` (version_vector_encode). Remarks may follow, each after its tag:
//   1: u32 `digest`, u64 `newest` of struct known_seals
//   2, or 3 if it is exact: u64 `number`, and `at` (event_id_encode_key) of struct open_tail
//   4: nothing; the reader has DOTS_MATCHED
#pragma once

#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/glob.h"

// Zero-initialised, it accounts for nothing.
struct accounted {
    struct version_vector removals; // includes the ids of the removals' events
    uint32_t losses;                // a digest of all lost ranges; 0 if no range was lost
};

void accounted_deinit(struct accounted *accounted);

// ERR_MEMORY leaves `to` as it was.
int accounted_copy(struct accounted *to, const struct accounted *from) MUST_CHECK;

static inline bool accounted_is_empty(const struct accounted *accounted)
{
    return accounted->removals.count == 0 && accounted->losses == 0;
}

// Appends the bytes for a reader whose filter has this hash. ERR_MEMORY.
int accounted_encode(const struct accounted *accounted, uint32_t filter_hash,
                     struct buffer *out) MUST_CHECK;

bool accounted_is_well_formed(struct bytes encoded);

// Whether the bytes account for all removals of `other`, whatever their filters. False if `encoded`
// is not well formed, or memory is short.
bool accounted_includes(struct bytes encoded, struct bytes other);

// Reads the bytes into an empty `out`. It stays empty if they are empty, or belong to another
// filter, whose reader was not told of this filter's losses. ERR_INVALID, ERR_MEMORY.
int accounted_decode(struct bytes encoded, uint32_t filter_hash, struct accounted *out) MUST_CHECK;

// Makes the bytes, which may be empty, forget all events beyond the seals of a restore: the new
// cluster may give those ids to other removals. ERR_INVALID, ERR_MEMORY.
int accounted_cut(struct buffer *encoded, const struct version_vector *seals) MUST_CHECK;

// --- Remarks -------------------------------------------------------------------------------------

// The seals that a node knows. Zero-initialised, it knows none.
struct known_seals {
    uint32_t digest; // of the sealed actors
    uint64_t newest; // the highest counter of the events that sealed them
};

// Adds an actor that an event with this counter has sealed, in any order. 0 adds nothing.
void known_seals_add(struct known_seals *seals, uint16_t actor, uint64_t sealed_at);

// A read by number has passed removed events after the last number that its node knew. A node that
// catches up cannot tell whether they had further numbers, so the next read must look for a gap.
struct open_tail {
    uint64_t number;    // the reader needs no notice up to this number
    struct event_id at; // the cursor's end in the series, for which this holds; none: no open tail
    bool is_exact;      // the reader has not passed the next number
};

// Other facts that a position cannot express. Zero-initialised is empty.
struct accounted_remarks {
    struct known_seals seals; // a reader in stable order may have passed these seals
    struct open_tail tail;
    bool matches_dots; // see accounted_dots; a subscription never sets it
};

static inline bool accounted_has_remarks(const struct accounted_remarks *remarks)
{
    return remarks->seals.newest > 0 || !event_id_is_none(remarks->tail.at);
}

// Appends the remarks to the bytes of accounted_encode. ERR_MEMORY.
int accounted_append_remarks(const struct accounted_remarks *remarks,
                             struct buffer *out) MUST_CHECK;

// Returns empty remarks if the bytes are empty or not well formed. The tail is empty too if they
// belong to another filter.
struct accounted_remarks accounted_remarks_of(struct bytes encoded, uint32_t filter_hash);

// --- The reader's rule for leading dots ----------------------------------------------------------

// The rule of a read that starts at a cursor. A reader keeps its first rule for good, so libweir
// and the HTTP front end record it in the reader's cursors.
enum cursor_dots {
    CURSOR_DOTS_OPEN, // no accounted bytes, as in a node's own cursor: the cluster's format decides
    CURSOR_DOTS_SKIPPED, // bytes without the remark, which includes all that 1.3.0 wrote
    CURSOR_DOTS_MATCHED,
};

enum cursor_dots accounted_dots(struct bytes encoded);

// Returns `otherwise` if the rule is open.
static inline enum dot_rule cursor_dots_rule(enum cursor_dots dots, enum dot_rule otherwise)
{
    if (dots == CURSOR_DOTS_OPEN) {
        return otherwise;
    }
    return dots == CURSOR_DOTS_MATCHED ? DOTS_MATCHED : DOTS_SKIPPED;
}

// Records DOTS_SKIPPED or DOTS_MATCHED in the bytes. If they are empty, they become bytes that
// account for nothing. ERR_MEMORY.
int accounted_set_dots(struct buffer *encoded, enum dot_rule dots) MUST_CHECK;

// Replaces the contents of `out` with a reader's bytes and its rule. Empty bytes stay empty unless
// `needs_rule` is set, so that the rule stays open. ERR_MEMORY.
int accounted_with_dots(struct bytes encoded, enum dot_rule dots, bool needs_rule,
                        struct buffer *out) MUST_CHECK;

// Returns the bytes without their rule. They are empty if the rule was all that they had.
struct bytes accounted_without_dots(struct bytes encoded);
