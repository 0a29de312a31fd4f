// Checks that a reader is told of removed events only if it has lost one. stream.c checks the
// opposite: that no cursor passes a removed event in silence.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/requests/reply.h"

struct stream;
struct world;

// Whether a removal may still cause a notice. Each value overrides the earlier ones.
enum accounting {
    ACCOUNTING_OPEN,
    ACCOUNTING_AFTER_WAIT, // the reader was told while its node had unexplained holes
    ACCOUNTING_POSTPONED,  // the reader was told while its node had postponed the removal
    ACCOUNTING_DONE,
};

// What a node knows of one reader. Zero-initialised, the reader is at the beginning.
struct reader_place {
    struct version_vector passed; // its cursors and its events
    enum accounting *accounted;   // by index in the removal book
    uint32_t accounted_capacity;
};

void reader_place_deinit(struct reader_place *place);

// Call at a fresh start. The reader accounts for the removals that its node held when it asked.
void notices_start_fresh(struct stream *stream);

// Call when the reader resumes with a bare vector, which accounts for no removal.
void notices_forget(struct stream *stream);

// Call before the stream passes the cursor of the mark.
void notices_check_mark(struct stream *stream, const struct gone_notice *notice);

// Checks an error WIRE_GONE.
void notices_check_error(struct stream *stream, const struct reply *reply);

// Whether the reply is the WIRE_BUSY of a node that says that it has waited in vain for removals.
bool notices_is_wait_error(const struct reply *reply);

// Checks that the node has really waited so long.
void notices_check_wait_error(const struct stream *stream);

// Whether the machine lacks a removal that lies after a seal, and so never arrives under its id.
bool notices_lacks_sealed_removal(struct world *world, unsigned machine);
