// What a durable subscription had to do when its consumer came, and whether that is done: for
// consumers that work it off and end (--stop-when-empty).
//
// Done means acknowledged or parked, by whichever consumer: also what others have in flight, and
// what waits for another attempt, is waited for. What comes in later is not.
#pragma once

#include "client-cli/common/command.h"
#include "proto/base/bytes.h"
#include "proto/base/instant.h"

struct backlog {
    const char *name;      // of the subscription; NULL: nobody wants to know
    struct buffer end;     // a cursor: all that the node held at the start; empty: not known yet
    uint64_t ticket;       // of a question; 0: none is open
    struct instant ask_at; // when the next one is due
    int64_t pause_ms;      // until the one behind it
    bool is_done;
    bool is_paused; // the subscription, according to the last answer
};

void backlog_init(struct backlog *backlog, const char *name);
void backlog_deinit(struct backlog *backlog);

// Asks what is due; to be called when there is nothing else to do. Returns when to call it again if
// no notice comes. ERR_* of the library in *err_out, 0 otherwise.
struct instant backlog_ask(struct backlog *backlog, struct weir *weir, int *err_out);

// Takes every notice; afterwards see backlog->is_done.
void backlog_notice(struct backlog *backlog, const struct weir_notice *notice);

// Call it after the consumer has left. If the backlog is done, it tells the cluster that the run
// has ended as planned, so that the worker is not called silent before its next run. It also warns
// if the node is cut off. Waits at most 4 s.
void backlog_report_end(const struct backlog *backlog, struct weir *weir);
