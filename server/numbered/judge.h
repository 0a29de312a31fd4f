// The judge: decides from the last rows of a namespace and a producer whether a numbered produce is
// stored. It has no state.
#pragma once

#include "proto/model/numbered/numbered.h"

// The last numbered event of a namespace.
struct last_number {
    uint64_t number; // 0: the namespace has no numbered events
    uint64_t time_ms;
    bool has_plain_events; // read only if `number` is 0
};

// A request with a key or a producer that was stored.
struct stored_request {
    struct event_id first; // none: there is no such request, and the other fields are 0
    uint32_t count;
    bool is_timer;   // `first` is the id of a timer
    uint64_t number; // of the first event; 0: the events have neither numbers nor a time
    uint64_t time_ms;
    uint64_t epoch;
    uint64_t sequence;
};

struct judge_rows {
    const struct last_number *last;      // NULL only for EXPECT_NO_NUMBER
    const struct stored_request *newest; // of the key or producer; NULL only for PRODUCER_NONE
    const struct stored_request *older;  // with the request's sequence; see judge_needs_older
};

// Whether the request repeats a sequence before the producer's newest.
bool judge_needs_older(const struct produce_conditions *conditions,
                       const struct stored_request *newest);

// Whether a namespace at `version` meets the expectation; `expected` is for EXPECT_VERSION.
bool judge_is_expected(enum expect_kind expect, uint64_t expected, uint64_t version);

// Whether a key's row shows a stored request. If so, sets the verdict that repeats its answer.
bool judge_is_repeat(const struct stored_request *stored, struct produce_verdict *verdict_out);

enum { JUDGE_PLAIN_ONLY = 1 };

// Judges a request whose events would begin at `first`. Returns 0 with a verdict, or
// JUDGE_PLAIN_ONLY: the request asks for numbers in a namespace that has only plain events.
int judge(const struct produce_conditions *conditions, const struct judge_rows *rows,
          struct event_id first, uint32_t count, uint64_t now_ms,
          struct produce_verdict *verdict_out) MUST_CHECK;
