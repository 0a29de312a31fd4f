// Reads the arguments of XADD and XTRIM, and turns these commands into the steps of a batch.
#pragma once

#include "server/frontend/resp/write_batch.h"

struct write_command {
    uint32_t fields_at; // the index of XADD's first field; 0 for XTRIM
    bool needs_key;     // NOMKSTREAM
    bool has_trim;
    struct step trim;
};

// Reads an XADD or XTRIM, and checks its key and the names of its fields. Returns false after
// answering the call with an error.
bool write_command_parse(struct resp_call *call, struct write_command *command_out);

// Whether an XADD, which need not be valid, has the option NOMKSTREAM.
bool write_command_needs_key(const struct resp_call *call);

// Whether `next` is a valid XADD that can share the steps of `call`, which was read as `command`.
// It then has the same key and options, and its fields begin at the same index.
bool write_command_can_join(const struct write_command *command, const struct resp_call *call,
                            const struct resp_call *next);

// Adds the event of an XADD. `scratch` is overwritten. ERR_MEMORY leaves the batch as it was.
int write_command_add_event(const struct write_command *command, const struct resp_call *call,
                            struct write_batch *batch, struct buffer *scratch) MUST_CHECK;

// Adds the steps of an XTRIM, or of the last `events_count` events. The first of these steps has
// the result that the client gets. ERR_MEMORY.
int write_command_add_steps(const struct write_command *command, struct bytes key,
                            uint32_t events_count, struct write_batch *batch) MUST_CHECK;

// Writes the reply to an XADD that is at `offset` among those that share the step.
void write_added(struct resp_call *call, struct step_result result, uint32_t offset);

// Writes the reply to an XTRIM.
void write_trimmed(struct resp_reply *reply, struct step_result result);
