// A run never continues the sequence of an earlier run, because its lines are new: they must not be
// taken for repeats. The step to its epoch is random, so that two runs that start together do not
// share an epoch.

#include "client-cli/produce/sequences.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/common/clock.h"
#include "proto/base/hash.h"
#include "proto/base/list.h"

enum { EPOCH_STEP_MAX = 1 << 24, RETRY_PAUSE_MS = 100 };

void sequences_deinit(struct sequences *sequences)
{
    while (sequences->tree.first) {
        struct tree_node *node = sequences->tree.first;
        tree_remove(&sequences->tree, node);
        free(container_of(node, struct sequence, node));
    }
}

const char *sequences_name(const struct sequences *sequences)
{
    return sequences->name ? sequences->name : sequences->own_name;
}

// Waits for a request whose call returned `err`. Returns 0, an error with a reason, or WEIR_WOKEN.
static int wait_result(struct weir *weir, int err, uint64_t ticket, struct instant until,
                       const struct weir_result **result_out, struct reason *reason)
{
    int outcome =
        err != 0 ? err : weir_wait_result(weir, ticket, clock_timeout_ms(until), result_out);
    if (outcome == WEIR_LATE) {
        return reason_set(reason, ERR_TIMEOUT, "no leader has answered in time");
    }
    if (outcome != 0) {
        return reason_set(reason, outcome, "%s", weir_reason_text(weir));
    }
    err = (*result_out)->err;
    return err == 0 ? 0 : reason_set(reason, err, "%s", (*result_out)->text);
}

// Returns as wait_result. The epoch is 0 for a producer that the namespace does not know.
static int read_epoch(const struct sequences *sequences, struct weir *weir, const char *name,
                      struct instant until, uint64_t *epoch_out, struct reason *reason)
{
    const struct weir_result *result = NULL;
    uint64_t ticket = 0;
    int err = weir_barrier(weir, NULL, &ticket);
    int outcome = wait_result(weir, err, ticket, until, &result, reason);
    if (outcome != 0) {
        return outcome;
    }
    // The client may move to a node that lags before it gets the answer.
    struct weir_request_options options = {.size = sizeof options};
    err = weir_result_cursor(result, &options.after);
    if (err < 0) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    err = weir_namespace_version(weir, name, sequences->name, &options, &ticket);
    outcome = wait_result(weir, err, ticket, until, &result, reason);
    if (outcome == WEIR_ERR_TIMEOUT && !instant_reached(until, clock_now())) {
        return reason_set(reason, WEIR_ERR_BUSY, "%s has not caught up with the other nodes",
                          weir_address(weir));
    }
    if (outcome == 0) {
        *epoch_out = result->has_sequence ? result->epoch : 0;
    }
    return outcome;
}

// Asks again while the cluster has no leader or the nodes await a repair or disk space, and there
// is time for another attempt. Returns 0, or the exit status with a reason.
static int wait_for_epoch(const struct sequences *sequences, struct weir *weir, const char *name,
                          uint64_t patience_ms, uint64_t *epoch_out, struct reason *reason)
{
    const struct cli *cli = sequences->cli;
    struct instant until = patience_ms == 0 || patience_ms == UINT64_MAX
                               ? INSTANT_NEVER
                               : instant_add(clock_now(), duration_ms((int64_t)patience_ms));
    for (bool is_first = true;; is_first = false) {
        struct reason why = {0};
        struct instant began = clock_now();
        int outcome = read_epoch(sequences, weir, name, until, epoch_out, &why);
        if (outcome == 0) {
            return 0;
        }
        if (outcome == WEIR_WOKEN || *cli->signal) {
            reason_set(reason, 0, "interrupted while waiting for the producer's epoch");
            return cli_status_of_signal(cli);
        }
        struct instant now = clock_now();
        bool has_time = patience_ms > 0 && until.ns - now.ns >= (now.ns - began.ns) * 3 / 2;
        bool may_pass =
            outcome == WEIR_ERR_BUSY || outcome == WEIR_ERR_CORRUPT || outcome == WEIR_ERR_FULL;
        if (!may_pass || !has_time) {
            reason_set(reason, 0, "not stored, because the producer got no epoch: %s", why.text);
            return outcome == WEIR_ERR_BUSY ? STATUS_TIMED_OUT : cli_status(outcome);
        }
        if (is_first) {
            cli_say("%s; trying again", why.text);
        }
        (void)poll(&(struct pollfd){.fd = cli->wake_fd, .events = POLLIN}, 1, RETRY_PAUSE_MS);
    }
}

// Returns 0, or the exit status with a reason.
static int choose_epoch(struct sequences *sequences, struct weir *weir, const char *name,
                        uint64_t patience_ms, uint64_t *epoch_out, struct reason *reason)
{
    uint32_t random[3];
    *epoch_out = 0;
    if (sequences->own_name[0] != '\0') {
        return 0;
    }
    if (getrandom(random, sizeof random, 0) != sizeof random) {
        reason_set(reason, ERR_IO, "the system has no random bytes for the producer");
        return STATUS_FAILURE;
    }
    if (!sequences->name) {
        snprintf(sequences->own_name, sizeof sequences->own_name,
                 "run-%08" PRIx32 "%08" PRIx32 "%08" PRIx32, random[0], random[1], random[2]);
        return 0;
    }
    int status = wait_for_epoch(sequences, weir, name, patience_ms, epoch_out, reason);
    *epoch_out += 1 + random[0] % EPOCH_STEP_MAX;
    return status;
}

int sequences_find(struct sequences *sequences, struct weir *weir, const char *name,
                   uint64_t patience_ms, struct sequence **sequence_out, struct reason *reason)
{
    uint64_t key[2];
    struct hash128 hash = hash128(bytes_of_text(name));
    memcpy(key, hash.bytes, sizeof key);
    struct tree_node *node = tree_at_or_below(&sequences->tree, key[0], key[1]);
    if (node && node->high == key[0] && node->low == key[1]) {
        *sequence_out = container_of(node, struct sequence, node);
        return 0;
    }
    uint64_t epoch;
    int status = choose_epoch(sequences, weir, name, patience_ms, &epoch, reason);
    if (status != 0) {
        return status;
    }
    struct sequence *sequence = malloc(sizeof *sequence);
    if (!sequence) {
        reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        return STATUS_FAILURE;
    }
    *sequence = (struct sequence){.node = {.high = key[0], .low = key[1]}, .epoch = epoch};
    tree_insert(&sequences->tree, &sequence->node);
    *sequence_out = sequence;
    return 0;
}
