// A child process that runs a pipeline once, and ends only when all its descendants have ended.
#pragma once

#include <sys/types.h>

#include "client-cli/run/pipeline.h"

struct keeper {
    pid_t pid; // 0: it is not running
    int fd;    // becomes readable when the program has proved good, and when the keeper ends
};

struct keeper_times {
    uint64_t warm_up_ms; // a program that runs this long is good, unless it is a handler
    uint64_t stop_timeout_ms;
};

// Why a pipeline ended.
struct keeper_report {
    int stage; // the enum stage_role of the cause; STAGES_COUNT: the keeper itself failed
    int wait_status;
    int unread_bytes; // of input that was acknowledged, and still in the pipe at the end
};

// Starts the pipeline. It is stopped when any stage ends, and killed when the caller dies. A stop
// takes at most `stop_timeout_ms`. ERR_IO with a reason.
int keeper_start(struct keeper *keeper, const struct pipeline *pipeline, char *const *environment,
                 struct keeper_times times, struct reason *reason) MUST_CHECK;

// Asks the pipeline to stop. It may be asked repeatedly.
void keeper_stop(const struct keeper *keeper);

// Call it when the descriptor is readable. Returns true if the program has proved good, and false
// if the keeper ends.
bool keeper_take_proof(const struct keeper *keeper);

// Waits for the keeper's end, and closes its descriptor. The report is valid only after
// keeper_take_proof has returned false.
struct keeper_report keeper_finish(struct keeper *keeper);

// Kills and reaps the caller's descendants, except the children in `spared` and their descendants.
// The caller must be a child subreaper.
void kill_descendants(const pid_t *spared, size_t spared_count);
