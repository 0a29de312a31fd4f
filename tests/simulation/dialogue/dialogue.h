// One client alone with a healthy cluster. It waits for each answer, so a small model of the manual
// can say exactly what the answer must be. The checkers of runs with faults cannot be that exact.
//
// dialogue.c has the cluster and the connections. Each subject has its model: dialogue_log.c,
// dialogue_queue.c, dialogue_transactions.c, and dialogue_streams.c with dialogue_groups.c.
// dialogue_retry.c adds faults.
#pragma once

#include <jansson.h>

#include "proto/model/removal/policy.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/clients/redis_connection.h"

enum { DIALOGUE_STEPS = 100, DIALOGUE_ID_LENGTH = 40 };

// A connection of a Redis client.
struct dialogue_line {
    struct redis_connection connection;
    struct buffer replies; // as words
    unsigned open_count;   // of commands without a reply
};

struct dialogue {
    struct world *world;
    struct random random;
    struct buffer request;  // as far as it is composed; then the last one, for complaints
    struct buffer expected; // words

    struct endpoint endpoint; // of HTTP
    struct buffer in;
    unsigned status;
    struct buffer body; // ends with a NUL that its length does not count
    json_t *answer;     // NULL unless the body is one JSON value

    struct dialogue_line lines[2];
    const struct machine *restarting; // it gets no requests; or NULL
};

// Holds the dialogue of a world whose machines have not started. A wrong answer is a violation.
void dialogue_run(struct world *world);

void dialogue_about_log(struct dialogue *dialogue);
void dialogue_about_queue(struct dialogue *dialogue);
void dialogue_about_retries(struct dialogue *dialogue);
void dialogue_about_streams(struct dialogue *dialogue);
void dialogue_about_transactions(struct dialogue *dialogue);

// Only the native protocol sets policies. One without a limit is deleted (dialogue_log.c).
void dialogue_set_policy(struct dialogue *dialogue, const struct policy *policy, int64_t wait_ms);

static inline unsigned dialogue_below(struct dialogue *dialogue, unsigned bound)
{
    return (unsigned)random_below(&dialogue->random, bound);
}

static inline bool dialogue_chance(struct dialogue *dialogue, unsigned percent)
{
    return dialogue_below(dialogue, 100) < percent;
}

static inline bool dialogue_goes_on(const struct dialogue *dialogue)
{
    return !dialogue->world->violation.check;
}

// The time of the nodes' clocks.
static inline uint64_t dialogue_now_ms(const struct dialogue *dialogue)
{
    return dialogue->world->wall_ms + (uint64_t)(dialogue->world->schedule.now.ns / 1000000);
}

// Waits until all nodes have the last write.
void dialogue_spread(struct dialogue *dialogue);
// Waits for the checkpoints, cuts the power of all nodes, and waits until they are healthy again.
void dialogue_restart(struct dialogue *dialogue);

// Blocks or opens the paths between the first machine and the others.
void dialogue_part_first_machine(struct dialogue *dialogue, bool is_parted);

// Stops a node as an operator does, and starts it again. Calls `work` up to three times, right
// after the subscriptions have changed their coordinator.
void dialogue_roll(struct dialogue *dialogue, void (*work)(void *context), void *context);

// Fails the run unless the last answer is right. The text says what is wrong with it.
void dialogue_require(struct dialogue *dialogue, bool is_right, const char *format, ...)
    PRINTF_LIKE(3, 4);
// Compares words with `expected`, and empties that. Each word ends with a space. There, "?" stands
// for any word, and "~A:B" for a number from A to B.
void dialogue_compare(struct dialogue *dialogue, struct bytes words);

// Begins `request` anew. For HTTP it has the method and the target.
void dialogue_begin(struct dialogue *dialogue, const char *format, ...) PRINTF_LIKE(2, 3);

// Sends `request` to any node, and waits for the answer. Each header must end with CRLF.
void dialogue_http(struct dialogue *dialogue, const char *headers, struct bytes content);
// The same without headers and content. Fails the run after another status.
void dialogue_call(struct dialogue *dialogue, unsigned status);

// Sends `request` to this machine, which begins to stop a moment later. Returns whether the answer
// is complete.
bool dialogue_http_while_stopping(struct dialogue *dialogue, unsigned machine, const char *headers);

// Sends `request` to any node, and cuts the power of any node a moment later. Waits until the
// cluster is healthy again. The answer may be missing.
void dialogue_http_with_crash(struct dialogue *dialogue);

// Sends `request` as a Redis command.
void dialogue_send(struct dialogue *dialogue, struct dialogue_line *line);
// Waits for the replies to all commands, and returns their words until the next command. Nesting is
// left out; an error is its first word, an empty list "[]", and any null "nil".
struct bytes dialogue_receive(struct dialogue *dialogue, struct dialogue_line *line);
// Sends `request` over the first line, and compares all open replies with `expected`.
void dialogue_command(struct dialogue *dialogue);
