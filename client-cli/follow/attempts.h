// The loop of every follower: it reports a failed attempt, pauses, and goes on to the next node.
//
//     while (attempts_next(&attempts) && work() == FAILED) {
//         attempts_fail(&attempts, cause);
//     }
#pragma once

#include "client-cli/common/said.h"
#include "client-cli/follow/reporter.h"

// Set the first three members, and leave the others zero.
struct attempts {
    int wake_fd;
    struct reporter *reporter; // may be NULL
    size_t *node; // the address that an attempt tries first, modulo their number; may be NULL

    struct instant next_at; // a follower with its own pace sets it after each attempt
    bool changes_node;
    uint32_t failures; // since the follower last worked
    struct said said;  // the messages since then
};

// Waits until the next attempt is due. Returns false if `wake_fd` is readable.
bool attempts_next(struct attempts *attempts) MUST_CHECK;

// The next attempt follows after a growing pause, at the next node. The cause goes to the cluster
// and to systemd, unless it is NULL.
void attempts_fail(struct attempts *attempts, const char *cause);

// Prints an error, unless it was printed since the follower last worked.
void attempts_say(struct attempts *attempts, const char *format, ...) PRINTF_LIKE(2, 3);

// The follower works. Returns whether that ends a failure which was printed.
bool attempts_recover(struct attempts *attempts);

// The pause after a failure that follows so many others.
uint32_t attempts_pause_ms(uint32_t earlier_failures);
