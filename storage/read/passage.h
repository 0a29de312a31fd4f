// How far a scan of chunks has come in each strand, so that a chunk that the disk leaves out
// without an error is noticed.
//
// Every chunk names the one before it (`prev`). One that is met behind a chunk that was not is a
// hole, unless that was lost everywhere and its place is hollow. The last chunk in the bounds has
// no successor that could miss it: passage_verify asks the strands' records, and the heads in
// memory.
#pragma once

#include "proto/base/planted.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

struct passed_strand {
    uint64_t lower;  // exclusive
    uint64_t upper;  // inclusive
    uint64_t passed; // all up to it was met; by a scan backwards: all above it
    uint64_t held;   // so far the strand went when the scan began
    uint64_t next; // where the chunk behind `passed` begins, as far as it was asked for; 0: not yet
    uint16_t actor;
};

// Owns `strands`, one for each actor that has something inside the bounds, sorted by actor.
// Zero-initialised is empty.
struct passage {
    struct passed_strand *strands;
    uint32_t count;
    uint32_t recent; // the one that was asked for last
};

// What the node holds: asked for before the iterators of a scan are opened, which see at least
// that. ERR_MEMORY.
int passage_held(struct store *store, struct version_vector *held_out) MUST_CHECK;

// ERR_MEMORY.
int passage_init(struct passage *passage, const struct version_vector *lower,
                 const struct version_vector *upper, const struct version_vector *held) MUST_CHECK;
void passage_deinit(struct passage *passage);

// Passes everything before that place in canonical order: the scan begins there. ERR_*.
int passage_begin_at(struct disk_iterator *strands, struct passage *passage,
                     struct event_id place) MUST_CHECK;

struct passed_strand *passage_find(struct passage *passage, uint16_t actor);

// The actor's strand; NULL: nothing of it is inside the bounds.
static inline struct passed_strand *passage_strand(struct passage *passage, uint16_t actor)
{
    if (passage->count > 0 && passage->strands[passage->recent].actor == actor) {
        return &passage->strands[passage->recent];
    }
    return passage_find(passage, actor);
}

static inline bool passage_is_planted_blind(struct store *store)
{
    return IS_PLANTED(PLANTED_SWALLOW_READ_ERROR) ||
           (IS_PLANTED(PLANTED_DAMAGE_IS_HOLE) && gone_serial(store->gone) > 0);
}

// What the strand's records do not tell of either: ERR_CORRUPT with a reason.
int passage_missing(uint16_t actor, uint64_t above, uint64_t last,
                    struct reason *reason) MUST_CHECK;

// The way over a gap in front of a chunk that was met. 0: it is hollow; ERR_CORRUPT: something is
// missing, the reason names it; ERR_*.
int passage_cross(struct store *store, struct disk_iterator *strands, struct passed_strand *strand,
                  uint64_t prev, struct reason *reason) MUST_CHECK;

// The scan has met this chunk of the strand. 0, or as passage_cross.
static inline int passage_meet(struct store *store, struct disk_iterator *strands,
                               struct passed_strand *strand, const struct chunk_header *header,
                               struct reason *reason)
{
    if (header->prev > strand->passed && !passage_is_planted_blind(store)) {
        int result = passage_cross(store, strands, strand, header->prev, reason);
        if (result != 0) {
            return result;
        }
    }
    uint64_t last = chunk_last(header);
    strand->passed = last > strand->passed ? last : strand->passed;
    strand->next = 0;
    return 0;
}

// The same for a scan backwards, which begins with `passed` at the upper bound (passage_turn).
void passage_turn(struct passage *passage);
int passage_meet_backward(struct store *store, struct disk_iterator *strands,
                          struct passed_strand *strand, const struct chunk_header *header,
                          struct reason *reason) MUST_CHECK;
// Whether it has met every chunk that lies behind `place`.
int passage_verify_backward(struct store *store, struct disk_iterator *strands,
                            struct passage *passage, struct event_id place,
                            struct reason *reason) MUST_CHECK;

// Whether a scan in canonical order that stands in front of `place` has met every chunk inside the
// bounds that lies before it. PASSAGE_END: a scan, in any order, that has ended. Outcomes as
// passage_cross.
extern const struct event_id PASSAGE_END;
int passage_verify(struct store *store, struct disk_iterator *strands, struct passage *passage,
                   struct event_id place, struct reason *reason) MUST_CHECK;
