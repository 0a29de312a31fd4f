// Translates the conditions of a produce from the public options, and the leader's verdict into
// the public result.
#pragma once

#include "client/core/batch.h"
#include "client/weir.h"
#include "proto/model/numbered/numbered.h"

// Reads and checks the conditions, which then point into the program's memory. They are all zero
// for a plain produce. ERR_INVALID and ERR_UNSUPPORTED, with a reason.
int conditions_read(const struct weir_produce_options *options,
                    struct produce_conditions *conditions_out, struct reason *reason) MUST_CHECK;

// The same for a transaction, whose options may have only a key.
int conditions_read_of_transaction(const struct weir_produce_options *options,
                                   struct produce_conditions *conditions_out,
                                   struct reason *reason) MUST_CHECK;

static inline bool conditions_are_plain(const struct produce_conditions *conditions)
{
    return conditions->expect == EXPECT_NO_NUMBER && conditions->producer_kind == PRODUCER_NONE;
}

// Checks that the leader can accept these valid events as one request. ERR_INVALID and ERR_LIMIT,
// with a reason.
int conditions_check_batch(const struct batch *batch, struct reason *reason) MUST_CHECK;

// Whether the verdict also holds for earlier attempts of the request that got no answer.
bool conditions_settle_attempts(const struct produce_conditions *conditions,
                                const struct produce_verdict *verdict);

// Returns 0 if the events of `batch` are stored, or else the public error, with a reason.
int conditions_explain(const struct produce_conditions *conditions,
                       const struct produce_verdict *verdict, const struct batch *batch,
                       struct reason *reason);

// Sets the members of the result that only produces with conditions have.
void conditions_fill(const struct produce_conditions *conditions,
                     const struct produce_verdict *verdict, struct weir_produced *produced);
