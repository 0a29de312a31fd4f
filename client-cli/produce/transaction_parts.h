// The parts of a transaction that was read from JSON, in the form that libweir takes.
#pragma once

#include "client/weir.h"
#include "proto/text/transaction_json.h"

// Zero-initialised is valid. Data and attributes point into the transaction, which must stay.
struct transaction_parts {
    struct weir_part *parts; // as many as the transaction has
    struct weir_draft *drafts;
    struct weir_attribute *attributes;
    struct buffer names; // each with a NUL
};

// ERR_MEMORY; deinit is needed then too.
int transaction_parts_init(struct transaction_parts *parts,
                           const struct transaction_json *transaction) MUST_CHECK;
void transaction_parts_deinit(struct transaction_parts *parts);
