// How far the strand of each actor may be taken, and why no further: one table for all code that
// takes, sends or believes events of an actor. Copies are not in it: nothing is wrong with a copy's
// strand, which any other link may bring.
#pragma once

#include "proto/base/err.h"
#include "proto/base/instant.h"
#include "proto/model/events/version_vector.h"

struct replica;

enum limit_reason {
    LIMIT_FENCED = 1,   // is being retired: held here when that was asked, or the seal. Durable
    LIMIT_FORKED = 2,   // two histories use its ids: the last common chunk. Durable once known
    LIMIT_GIVEN_UP = 4, // what others hold too: the rest is issued again under another actor
    LIMIT_COUNTER = 8,  // a counter from nowhere: 0; UINT64_MAX when an operator has forgiven it
};

struct strand_limit {
    uint16_t actor;
    enum limit_reason reason;
    uint64_t counter;
    struct instant since;
    bool is_saved; // a fence: so is what was taken in before, since the commit takes things in turn
};

struct strand_limits {
    struct strand_limit *entries; // sorted by actor; one for each reason
    uint32_t count;
    uint32_t capacity;
};

// The lowest limit for any of these reasons; UINT64_MAX: none.
uint64_t strand_limit(const struct replica *replica, uint16_t actor, unsigned reasons);

// Whether `held` has all that `others` has and this node would take.
bool strand_limits_include(const struct replica *replica, const struct version_vector *held,
                           const struct version_vector *others);

// NULL: none for this reason.
struct strand_limit *strand_limit_of(const struct replica *replica, uint16_t actor,
                                     enum limit_reason reason);
// NULL: no memory.
struct strand_limit *strand_limit_set(struct replica *replica, uint16_t actor,
                                      enum limit_reason reason, uint64_t counter) MUST_CHECK;
void strand_limit_lift(struct replica *replica, uint16_t actor, enum limit_reason reason);

void strand_limits_check(const struct replica *replica); // see replica_check; in sources.c
