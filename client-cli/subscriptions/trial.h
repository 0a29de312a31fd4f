// How `weir exec` tells its parent, a keeper of `weir run serve`, whether a handler works.
#pragma once

#include <signal.h>
#include <stdbool.h>

// A trial ends with TRIAL_SIGNAL_PASSED when a command first succeeds. The modes differ in their
// reaction to a failure before that.
enum trial {
    TRIAL_NONE,
    TRIAL_WATCH,    // treat the event as usual, and go on
    TRIAL_EXIT,     // treat the event as usual, and exit with TRIAL_STATUS_FAILED
    TRIAL_RETURN,   // give the event back without an attempt or a reply, and exit likewise
    TRIAL_RUNNABLE, // like TRIAL_RETURN if the command cannot be run; any other end passes
};

// Whether a failure that does not pass the trial gives its event back.
static inline bool trial_returns_event(enum trial trial)
{
    return trial == TRIAL_RETURN || trial == TRIAL_RUNNABLE;
}

enum {
    TRIAL_SIGNAL_PASSED = SIGURG, // ignored by default, so harmless if the parent has changed
    TRIAL_STATUS_FAILED = 75,
};
