// A transaction and its result in JSON, as POST /transactions and `weir transact` have them. The
// forms are in docs/http.md.
#pragma once

#include "proto/model/numbered/transaction.h"
#include "proto/text/json_writer.h"

// The parts and events of a transaction, encoded as in a request. Zero-initialised is valid.
struct transaction_json {
    struct buffer steps;
    struct buffer events;
    uint32_t parts_count;
    uint32_t events_count;
    bool has_bad_part; // reading has failed in the part with the index `parts_count`
};

void transaction_json_deinit(struct transaction_json *transaction);

// Reads an array of parts, or parts with only whitespace between them, into a transaction that is
// empty. The text may be from anybody: reading stops at the first part or event that exceeds the
// limits of a request. Rights, and the contents of events, are left to the node. ERR_INVALID,
// ERR_LIMIT or ERR_MEMORY, with a reason that names the line and the part.
int transaction_json_read(struct transaction_json *transaction, struct bytes text,
                          struct reason *reason) MUST_CHECK;

// Writes the members of a result, without braces, so that the caller can add its own. The verdict
// is OUTCOME_STORED or OUTCOME_REPEATED. `next` gives the results of the parts in order, and
// returns false after the last; it is NULL for a repeat that tells nothing about its parts.
typedef bool part_result_source(void *context, struct part_result *result_out);
void transaction_json_write_result(struct json_writer *to, const struct produce_verdict *verdict,
                                   part_result_source *next, void *context);

// Writes the member "timer", which is null without an id. A timer also gets "due" unless `due_ms`
// is 0, and "cancelled" if that is true. Each member follows a comma.
void transaction_json_write_timer(struct json_writer *to, struct event_id id, uint64_t due_ms,
                                  bool is_cancelled);
