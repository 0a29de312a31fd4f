// A client that does one kind of work again and again at one machine, and measures how long each
// piece takes, with all its retries. Its requests are in the history, so the other checkers judge
// their answers.
#pragma once

#include "tests/simulation/harness/world.h"

enum probe_kind {
    PROBE_PLAIN,
    PROBE_TAIL, // a plain produce, until a tail at the other machine has it
    PROBE_NUMBERED,
    PROBE_BARRIER, // a linearizable read of a version
    PROBE_VERSION, // an ordinary one
    PROBE_TIMER,   // until a tail at the other machine has its event, less its delay
    PROBE_WORKER,  // a plain produce, until a worker at the other machine has acknowledged it
    PROBES_MEASURED,
    // A plain produce, and then a keyed one with that last id. If the keyed one fails, the client
    // sends it to the other machine.
    PROBE_PAIR = PROBES_MEASURED,
    PROBE_IMPORT, // plain produces with one replica, at 10 MB/s
};

enum { PROBE_KINDS = PROBE_IMPORT + 1 }; // each kind is one writer in the history
enum { PROBE_NO_MACHINE = UINT32_MAX };

struct probe_config {
    enum probe_kind kind;
    unsigned machine;
    unsigned other;         // PROBE_NO_MACHINE: the work is done when the request is answered
    bool is_direct;         // PROBE_PAIR: the keyed produce goes to the other machine at once
    bool may_lose_other;    // it subscribes again if the other machine ends the subscription
    uint32_t produce_bytes; // PROBE_IMPORT
    uint32_t produces;
    bool is_burst; // the import is one pipeline, and each produce must get the default second copy
};

const char *probe_kind_name(enum probe_kind kind);

static inline bool probe_kind_needs_leader(enum probe_kind kind)
{
    return kind == PROBE_NUMBERED || kind == PROBE_BARRIER || kind == PROBE_TIMER;
}

// Whether its work ends at the other machine.
static inline bool probe_kind_listens(enum probe_kind kind)
{
    return kind == PROBE_TAIL || kind == PROBE_TIMER || kind == PROBE_WORKER;
}

// Starts at once.
struct probe *probe_new(struct world *world, struct probe_config config);
void probe_free(struct probe *probe); // the outcome of an open request stays unknown

// Drops its connections to a machine that has lost its power, as a client's timeout would.
void probe_note_power_loss(struct probe *probe, unsigned machine);

// Returns the longest time that a piece of work has taken, also the unfinished one.
int64_t probe_gap_ms(const struct probe *probe);
// Returns that time, which ends now or has ended since the last call. Forgets the finished work.
int64_t probe_take_gap_ms(struct probe *probe);
// Forgets the time that has passed so far.
void probe_reset_gap(struct probe *probe);

// Returns the last event of an import, or the none id while the import goes on.
struct event_id probe_import_end(const struct probe *probe);

// Whether a machine now shows the keyed event of a pair without its plain one. If so, says which.
bool probe_is_overtaken(const struct probe *probe, struct reason *what_out);
