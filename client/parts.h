// The parts of a transaction under way: translates the public parts into steps, and the node's
// answer into the public result.
#pragma once

#include "client/core/batch.h"
#include "client/weir.h"
#include "proto/model/requests/reply.h"

struct produces_call;

// Zero-initialised, it belongs to a request that is not a transaction.
struct parts {
    struct buffer steps;
    uint32_t count;
    bool has_trims;
    bool has_timers;     // it sets or cancels any
    size_t growth_bytes; // that the leader adds to its timers

    // The answer.
    struct weir_part_result *results; // allocated with the steps, so that an answer needs no memory
    uint64_t due_ms;                  // of the first event, if that is a timer
    uint64_t timer_remarks;           // of all parts
    bool is_cancelled;                // the first event is a timer, and a repeat found it cancelled
    bool has_failed;
    bool is_plain_only;
    bool is_too_low; // the failed part's expectation, which therefore can never hold again
    uint32_t failed;
};

// Checks the number and the sizes of the parts, and counts their events. ERR_INVALID, ERR_LIMIT and
// ERR_UNSUPPORTED, with a reason.
int parts_count_events(const struct weir_part *parts, size_t count, size_t *events_out,
                       struct reason *reason) MUST_CHECK;

// Encodes the parts of a call that passed parts_count_events, and adds their events to the empty
// batch. The errors are those of parts_count_events, and ERR_MEMORY. After an error there is
// nothing to deinit, but the batch may have events.
int parts_init(struct parts *parts, struct batch *batch, const struct produces_call *call,
               struct reason *reason) MUST_CHECK;
void parts_deinit(struct parts *parts);

// Returns 0 if the transaction is stored, or else the public error, with a reason.
int parts_take_reply(struct parts *parts, const struct reply_numbered *reply,
                     struct reason *reason) MUST_CHECK;
void parts_take_error(struct parts *parts, const struct reply *error);

// Sets the members of the result that differ for a transaction, after conditions_fill.
void parts_fill(const struct parts *parts, struct weir_produced *produced);

// The caller frees the results.
struct weir_part_result *parts_steal_results(struct parts *parts);
