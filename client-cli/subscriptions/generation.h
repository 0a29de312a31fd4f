// Notices that a durable subscription is another one than its consumer has attached to: while nodes
// did not see each other, one of the same name was created before it, and that one holds.
#pragma once

#include "client/weir.h"

struct generation {
    struct weir_id id;             // of the subscription that it is attached to; zeros: not yet
    uint64_t ticket;               // of the question which one holds now; 0: none is open
    bool is_due;                   // it is to be asked
    bool has_tuning;               // the last notice was an answer, and has filled `tuning`
    struct weir_definition tuning; // only the attempts, the ack wait and the retry delay
};

// Takes every notice of a client whose attachments are all to the subscription `name`, and says it
// when it happens.
void generation_notice(struct generation *generation, struct weir *weir, const char *name,
                       const struct weir_notice *notice);

// Asks for the subscription now, or after the answer that is awaited.
void generation_ask(struct generation *generation, struct weir *weir, const char *name);
