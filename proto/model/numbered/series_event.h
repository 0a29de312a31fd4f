// The voters of a series, ballots, and the event TERM in the namespace `/$weir/terms`, with which a
// leader opens its term, renews its lease or changes the voters. Layouts:
// docs/internals/peer-protocol.md.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/model/events/event_id.h"

#define TERMS_NAMESPACE "/$weir/terms"

enum { VOTERS_MAX = 5 };

// A node that may have forgotten its votes draws a new incarnation, and is then another voter.
struct voter {
    uint16_t actor;
    uint64_t incarnation; // never 0
};

struct voters {
    struct voter items[VOTERS_MAX]; // sorted by actor
    uint32_t count;
};

// Ordered by round, then by the random part. Round 0: no ballot.
struct ballot {
    uint64_t round;
    uint64_t random;
};

static inline int ballot_compare(struct ballot a, struct ballot b)
{
    if (a.round != b.round) {
        return a.round < b.round ? -1 : 1;
    }
    return a.random < b.random ? -1 : a.random > b.random;
}

static inline bool ballot_equal(struct ballot a, struct ballot b)
{
    return ballot_compare(a, b) == 0;
}

struct term_event {
    struct event_id id; // of the event itself, so its actor is the series; not encoded
    uint16_t leader;
    bool is_unused; // no client asked for the series, and it has only TERMs up to here
    uint64_t lease; // the leader promises no counter above this
    struct voters voters;
    uint16_t previous; // the last series with events before this one; 0: none
    uint64_t previous_seal;
};

// NULL: this actor is not among them.
const struct voter *voters_find(const struct voters *voters, uint16_t actor);
// Adds a voter, or replaces the incarnation of its actor. False: there is no room.
bool voters_put(struct voters *voters, struct voter voter);
bool voters_equal(const struct voters *a, const struct voters *b);

static inline uint32_t voters_majority(const struct voters *voters)
{
    return voters->count / 2 + 1;
}

// ERR_MEMORY.
int term_event_encode(const struct term_event *event, struct buffer *out) MUST_CHECK;
// Ignores bytes after the event. ERR_INVALID, ERR_VERSION.
int term_event_decode(struct bytes data, struct term_event *event_out) MUST_CHECK;

// The key of a voter's record in the log. A node without this record draws a new incarnation.
#define VOTE_RECORD_KEY "vote"
