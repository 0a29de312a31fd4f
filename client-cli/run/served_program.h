// One program of `weir run serve`: which version may run, and when it is started and stopped.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/wakes.h"
#include "client-cli/run/keeper.h"
#include "client-cli/run/signed_program.h"
#include "client-cli/run/state_dir.h"
#include "proto/base/instant.h"

// The things that all programs of one `serve` share.
struct program_host {
    const struct cli *cli;
    struct weir *weir;
    struct wakes wakes;
    struct state_dir dir;
    struct trusted_keys trusted;
    char cluster[WEIR_UUID_TEXT_SIZE];
    char *const *environment;
    struct keeper_times times;
    bool is_disconnected;
};

struct served_program {
    struct program_host *host;
    const char *name;
    char namespace[PROGRAM_NAMESPACE_SIZE];
    uint64_t tag; // of its keeper in the host's wakes
    int lock_fd;

    // The highest trusted version that the log has delivered.
    struct signed_program newest;
    bool is_decided; // served_program_decide has seen this version

    struct program_version remembered; // as in the state directory; nothing starts without it
    struct program_version removal;    // the highest trusted one; no lower version is a fallback
    struct signed_program good;        // the last version that proved good here, or empty
    bool has_failed; // the newest version failed at its start, so the good one starts instead
    struct instant retry_at; // of the newest version, if it has failed; INSTANT_NEVER: not planned
    int64_t retry_pause_ms;  // before its last retry; 0: it has had none

    struct keeper keeper;
    struct signed_program running; // the version that the keeper runs
    uint64_t failed_number;        // of the version that it stands in for; 0: none
    bool is_proven;                // since the keeper started
    bool is_stopping;
    struct instant started_at;
    struct instant start_at; // INSTANT_NEVER: no start is planned
    int64_t pause_ms;        // before the last restart
};

// Locks the program's files and reads its remembered version. Errors of the state directory, with a
// reason. Call served_program_close also after an error.
int served_program_open(struct served_program *program, struct program_host *host, const char *name,
                        uint64_t tag, struct reason *reason) MUST_CHECK;
void served_program_close(struct served_program *program);

// Reads and verifies the last good version, or reports why not. The host must know its cluster.
void served_program_load_good(struct served_program *program);

// Takes an event of the program's namespace as the newest version, or reports why not. Nothing is
// started yet. ERR_MEMORY, or an error of the state directory, with a reason.
int served_program_offer(struct served_program *program, const struct weir_event *event,
                         struct reason *reason) MUST_CHECK;

// Switches to the newest version, unless a higher one is remembered. Call it only when the log has
// been read to its end. ERR_IO with a reason: the version could not be remembered.
int served_program_decide(struct served_program *program, struct reason *reason) MUST_CHECK;

// Starts the program, or ends its fallback, if that is due. Returns when to call it again, or
// INSTANT_NEVER.
struct instant served_program_start_if_due(struct served_program *program);

// Asks the program to stop, and cancels its next start.
void served_program_stop(struct served_program *program);

// Saves the running version as the last good one. For a fallback, plans a retry of the newest.
void served_program_on_proof(struct served_program *program);

// Records the end of the keeper, and plans the restart.
void served_program_on_exit(struct served_program *program, struct keeper_report report);
