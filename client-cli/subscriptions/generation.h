// Notices that a durable subscription is another one than its consumer has attached to: while nodes
// did not see each other, one of the same name was created before it, and that one holds.
#pragma once

#include "client/weir.h"
#include "proto/base/instant.h"

struct generation {
    struct weir_id id;             // of the subscription that it is attached to; zeros: not yet
    uint64_t ticket;               // of the question which one holds now; 0: none is open
    bool is_due;                   // it is to be asked
    bool has_tuning;               // the last notice was an answer, and has filled `tuning`
    struct weir_definition tuning; // only the attempts, the ack wait and the retry delays
    bool tells_pause;              // the next answer is to say whether the subscription is paused
    bool watches_pause;
    bool is_paused; // false unless it watches the pause
    struct instant watch_at;
    uint32_t rate_events; // this and the next two as of the last answer; 0: no limit
    uint32_t rate_period_ms;
    uint32_t consumers;
};

// Takes every notice of a client whose attachments are all to the subscription `name`, and says it
// when it happens.
void generation_notice(struct generation *generation, struct weir *weir, const char *name,
                       const struct weir_notice *notice);

// Asks for the subscription now, or after the answer that is awaited.
void generation_ask(struct generation *generation, struct weir *weir, const char *name);

// Asks likewise, and says on standard error if the answer shows a pause.
void generation_tell_pause(struct generation *generation, struct weir *weir, const char *name);

// A group cannot hold back the events that a consumer repeats by itself. Call this at least once a
// second: while `has_repeats` is true, it keeps `is_paused` and the rate limit up to date.
void generation_watch_pause(struct generation *generation, struct weir *weir, const char *name,
                            bool has_repeats);
