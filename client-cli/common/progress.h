// One line on stderr that says how far a long command is: on a terminal, from the second second on.
#pragma once

#include "proto/base/instant.h"

struct progress {
    bool is_wanted;
    bool is_visible;
    struct instant started;
    struct instant next;
    uint64_t expected; // events or bytes; 0: not known
    const char *verb;  // after a count of bytes: "stored"; NULL: it counts events
    const char *noun;  // after any other count: "events"
};

// `would_disturb`: something else is written to the same terminal.
void progress_init(struct progress *progress, bool would_disturb, struct instant now);

// The same for a count of bytes, which progress_update then takes in place of events.
void progress_init_bytes(struct progress *progress, const char *verb, uint64_t expected,
                         bool would_disturb, struct instant now);

// The same for a count of other things: "objects deleted".
void progress_init_count(struct progress *progress, const char *noun, struct instant now);

// Call as often as you like.
void progress_update(struct progress *progress, uint64_t events, struct instant now);

// Removes the line; call before anything else is said on stderr.
void progress_clear(struct progress *progress);
