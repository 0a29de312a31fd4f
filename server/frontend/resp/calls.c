// The life of a call: it is queued, started, given its items, and answered in order.
//
// Many libraries write a whole pipeline before they read. So calls keep running while the client
// does not read, until ANSWERS_BYTES_MAX wait for it. The limits are much lower before AUTH, and
// while other connections use up the node's budget.

#include "server/frontend/resp/calls.h"

#include <assert.h>
#include <stdio.h>

#include "proto/base/limits.h"
#include "server/frontend/resp/acts.h"
#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/budget.h"
#include "server/frontend/resp/call.h"
#include "server/frontend/resp/cluster_wait.h"
#include "server/session/query/read_ahead.h"

enum {
    CALLS_BYTES_MAX = 1024 * 1024, // a single call may be larger
    CALLS_BYTES_MAX_SMALL = 32 * 1024,
    LARGE_COMMAND_BYTES = 64 * 1024,
    ANSWERS_BYTES_MAX = 32 * 1024 * 1024,
    ANSWERS_BYTES_MAX_SMALL = 64 * 1024, // also for a listener
    MULTI_BYTES_MAX = 16 * 1024 * 1024,
    READS_AHEAD_MAX = 32,
};

// Ends the handler's work on a running call.
static void stop_call(struct resp_call *call)
{
    struct resp *resp = call->resp;
    assert(call->has_started && !call->is_finished);
    call->is_finished = true;
    resp->running_count--;
    resp->queued_count -= call->is_queued;
    call->is_queued = false;
    if (call->stage >= RESP_STAGE_HANDLER && call->command->handler->end != NULL) {
        call->command->handler->end(call);
    }
}

static void remove_call(struct resp_call *call)
{
    if (call->has_started && !call->is_finished) {
        stop_call(call);
    }
    call->resp->calls_bytes -= call->charged_bytes;
    call_free(call);
}

static void fail_call(struct resp_call *call, int err)
{
    if (err == ERR_MEMORY) {
        resp_fail(call, "OOM " TEXT_NO_MEMORY);
    } else if (call->reply.failure == ERR_LIMIT) {
        resp_fail(call, "ERR the reply would exceed %d MiB: ask for less at a time, with COUNT",
                  RESP_REPLY_BYTES_MAX >> 20);
    } else {
        resp_fail(call, "ERR %s", err_text(err));
    }
}

// Makes the reply final. A call without any reply ends the connection, or the client would take the
// next reply for it.
static void finish_reply(struct resp_call *call, int outcome)
{
    if (outcome < 0 || call->reply.failure != 0) {
        fail_call(call, outcome < 0 ? outcome : call->reply.failure);
    }
    if (call->command != NULL && call->command->right == RESP_RIGHT_PRODUCE &&
        !call->has_submitted_write) {
        resp_record_refusal(call);
    }
    call->is_finished = true;
    call->closes = outcome == RESP_CLOSE || call->reply.failure != 0;
    call->resp->is_closing |= call->closes;
}

// Acts on the result of a handler's function.
static void settle_call(struct resp_call *call, int outcome)
{
    if (outcome == RESP_AGAIN) {
        call->resp->queued_count += !call->is_queued;
        call->is_queued = true;
    } else if (outcome != RESP_WAITING) {
        stop_call(call);
        finish_reply(call, outcome);
    }
}

// --- Memory ------------------------------------------------------------------------------------

void calls_charge(struct resp *resp)
{
    const struct resp_call *first = first_call(resp); // later calls have short replies or none
    budget_charge(resp, resp->calls_bytes + resp->multi_bytes + resp_reply_length(&resp->answers) +
                            resp->sending_bytes +
                            (first != NULL ? resp_reply_length(&first->reply) : 0));
}

static bool has_small_limits(const struct resp *resp)
{
    return session_denial(resp->session) != NULL || budget_is_taken(resp);
}

static bool has_room_for_call(const struct resp *resp, size_t length)
{
    size_t bytes = resp->calls_bytes + length;
    return resp->calls_bytes == 0 || bytes <= CALLS_BYTES_MAX_SMALL ||
           (bytes <= CALLS_BYTES_MAX && !has_small_limits(resp));
}

// --- Starting ----------------------------------------------------------------------------------

static int fail_unknown(struct resp_call *call)
{
    char shown[256] = "";
    size_t length = 0;
    for (uint32_t i = 1; i < call->args_count && length < 100; i++) {
        length += (size_t)snprintf(shown + length, sizeof shown - length, "'%.*s' ",
                                   RESP_SHOWN(call->args[i]));
    }
    return resp_fail(call,
                     "ERR unknown command '%.*s', with args beginning with: %s(weir serves "
                     "streams, and no other data type of Redis)",
                     RESP_SHOWN(call->args[0]), shown);
}

// Returns RESP_WAITING if the command may run. Otherwise it is answered.
static int check_call(struct resp_call *call)
{
    const struct resp_command *command = call->command;
    int outcome = resp_gate(call);
    if (outcome != RESP_WAITING) {
        return outcome;
    }
    if (command == NULL) {
        return fail_unknown(call);
    }
    if (command->handler == NULL) {
        return resp_fail(call, "ERR weir does not support '%s': %s", command->name,
                         command->refusal);
    }
    int64_t count = call->args_count;
    if (command->arity > 0 ? count != command->arity : count < -command->arity) {
        return resp_fail_arity(call, command->name);
    }
    // The session has a budget of its own for appends.
    if (command->pipeline != RESP_APPENDS && budget_is_exceeded(call->resp, call->charged_bytes)) {
        return budget_fail(call);
    }
    return RESP_WAITING;
}

static bool runs_alone(const struct resp_call *call)
{
    const struct resp_handler *handler = call->command->handler;
    return handler != NULL && handler->runs_alone != NULL && handler->runs_alone(call);
}

// All earlier calls are answered, so QUEUED goes straight behind their answers.
static int collect_for_exec(struct resp_call *call)
{
    struct resp *resp = call->resp;
    assert(call == first_call(resp));
    bool is_atomic = call->command->handler->is_atomic;
    if (!list_is_empty(&resp->multi_calls) &&
        call_of(resp->multi_calls.next)->command->handler->is_atomic != is_atomic) {
        return resp_fail(call, "ERR weir does not support transactions that mix XADD or XTRIM with "
                               "other commands: use two transactions, or a pipeline without MULTI");
    }
    if (is_atomic && runs_alone(call)) {
        return resp_fail(call, "ERR weir does not support NOMKSTREAM in a transaction: leave it "
                               "out, or use a pipeline without MULTI");
    }
    if (resp->multi_bytes + call->charged_bytes > MULTI_BYTES_MAX) {
        return resp_fail(call, "ERR the transaction exceeds %d MiB: split it",
                         MULTI_BYTES_MAX >> 20);
    }
    if (budget_is_exceeded(resp, resp->multi_bytes + call->charged_bytes)) {
        return budget_fail(call);
    }
    resp->calls_bytes -= call->charged_bytes;
    resp->multi_bytes += call->charged_bytes;
    list_remove(&call->link);
    list_append(&resp->multi_calls, &call->link);
    if (buffer_append(&resp->answers.buffer, bytes_of_text("+QUEUED\r\n")) != 0) {
        resp->is_over = true;
    }
    return RESP_WAITING;
}

static enum resp_pipeline class_of(const struct resp_call *call)
{
    bool is_alone = call->command == NULL || call->resp->is_in_multi || runs_alone(call);
    return is_alone ? RESP_ALONE : call->command->pipeline;
}

static void start_call(struct resp_call *call)
{
    struct resp *resp = call->resp;
    resp->next_call = call_after(call);
    call->reply.protocol = resp->protocol;
    if (resp->settings->shared != NULL) {
        call->reply.large_entries = &resp->settings->shared->large_entries;
    }
    int outcome = check_call(call);
    if (outcome == RESP_WAITING && resp->is_in_multi && call->command->pipeline != RESP_CONTROL) {
        outcome = collect_for_exec(call);
        if (outcome == RESP_WAITING) {
            return;
        }
    }
    if (outcome != RESP_WAITING) {
        resp->has_multi_failed |= resp->is_in_multi;
        resp_audit_refusal(call);
        finish_reply(call, outcome);
        return;
    }
    if (call == first_call(resp) && resp_reply_length(&resp->answers) == 0) {
        // A client without a pipeline then needs no new buffers.
        resp_reply_swap(&resp->answers, &call->reply);
    }
    if (call != first_call(resp) && class_of(call) == RESP_READS) {
        call->log_version = read_ahead_log_version(resp->session);
    }
    call->has_started = true;
    resp->running_count++;
    resp->running_class = class_of(call);
    settle_call(call, cluster_wait_run(call));
}

static bool has_room_for_answers(const struct resp *resp)
{
    size_t length = resp_reply_length(&resp->answers);
    return length < ANSWERS_BYTES_MAX_SMALL ||
           (length < ANSWERS_BYTES_MAX && !resp->listener && !has_small_limits(resp));
}

static bool may_start(const struct resp_call *call)
{
    const struct resp *resp = call->resp;
    if (resp->is_closing || resp->is_over || resp->queued_count > 0 ||
        !has_room_for_answers(resp)) {
        return false;
    }
    enum resp_pipeline class = class_of(call);
    if (call == first_call(resp) || class != resp->running_class) {
        return call == first_call(resp);
    }
    if (class == RESP_READS) {
        return call->serial - first_call(resp)->serial < READS_AHEAD_MAX &&
               read_ahead_is_useful(resp->session) && !call_needs_barrier(call);
    }
    return class == RESP_APPENDS || class == RESP_ACKS;
}

// --- Advancing ---------------------------------------------------------------------------------

// Whether an earlier read may have shown a later state of the log than this finished call.
static bool may_be_outdated(const struct resp_call *call)
{
    return call->log_version != 0 && !call->closes &&
           call->log_version != read_ahead_log_version(call->resp->session);
}

// Its first run has usually filled the cache.
static void repeat_read(struct resp_call *call)
{
    assert(call->command->handler->state_size == 0);
    resp_reply_clear(&call->reply);
    call->log_version = 0;
    call->is_finished = false;
    call->resp->running_count++;
    settle_call(call, cluster_wait_run(call));
}

static void answer_finished(struct resp *resp)
{
    struct resp_call *call;
    while (!resp->is_over && (call = first_call(resp)) != NULL && call->is_finished) {
        if (may_be_outdated(call)) {
            repeat_read(call);
            continue;
        }
        if (resp_reply_length(&resp->answers) == 0) {
            resp_reply_swap(&resp->answers, &call->reply);
        } else if (resp_reply_move(&resp->answers, &call->reply) != 0) {
            resp->is_over = true;
        }
        resp->is_over |= call->closes;
        remove_call(call);
    }
}

void calls_start(struct resp *resp)
{
    answer_finished(resp);
    while (resp->next_call != NULL && may_start(resp->next_call)) {
        start_call(resp->next_call);
        answer_finished(resp);
    }
}

static void run_queued(struct resp *resp)
{
    for (struct resp_call *call = first_call(resp); resp->queued_count > 0 && call != NULL;
         call = call_after(call)) {
        if (!call->is_queued) {
            continue;
        }
        call->is_queued = false;
        resp->queued_count--;
        settle_call(call, cluster_wait_run(call));
        if (call->is_queued) {
            return;
        }
    }
}

static void give_to_listener(struct resp *resp, uint32_t tag, const struct session_item *item)
{
    struct resp_reply out = {.buffer = resp->answers.buffer, .protocol = resp->protocol};
    int outcome = resp->listener->take(resp->listener, tag, item, &out);
    if (out.failure != 0) {
        out.buffer.length = resp->answers.buffer.length; // no half message
    }
    resp->answers.buffer = out.buffer;
    resp->is_over |= outcome != 0 || out.failure != 0;
}

static void give_item(struct resp *resp, const struct session_item *item)
{
    uint64_t serial = item->head.id >> CALL_TAG_BITS;
    uint32_t tag = (uint32_t)(item->head.id & RESP_TAG_MAX);
    if (serial == 0 && resp->listener != NULL) {
        give_to_listener(resp, tag, item);
        return;
    }
    struct resp_call *call = first_call(resp);
    while (call != resp->next_call && call->serial != serial) {
        call = call_after(call);
    }
    if (call == resp->next_call || call->is_finished) {
        return;
    }
    int outcome = cluster_wait_take(call, tag, item);
    bool is_growing = outcome == RESP_WAITING || outcome == RESP_AGAIN;
    if (is_growing && !call->command->handler->keeps_budget &&
        budget_is_exceeded(resp, resp_reply_length(&call->reply))) {
        outcome = budget_fail(call);
    }
    settle_call(call, outcome);
}

void calls_advance(struct resp *resp)
{
    struct session_item item;
    while (!resp->is_over) {
        run_queued(resp);
        calls_start(resp);
        if (resp->is_over || !has_room_for_answers(resp) || !session_take(resp->session, &item)) {
            return;
        }
        session_count_sent(resp->session, &item);
        give_item(resp, &item);
        block_unref(item.block);
    }
}

// A large command that cannot start stays with the network, whose memory budget covers it.
int calls_add(struct resp *resp, struct bytes bytes, uint32_t words_count,
              const struct resp_command *command)
{
    assert(words_count > 0);
    bool is_large = bytes.length > LARGE_COMMAND_BYTES;
    bool is_waiting = resp->next_call != NULL || resp->queued_count > 0;
    if ((is_large && (is_waiting || !has_room_for_answers(resp))) ||
        !has_room_for_call(resp, bytes.length)) {
        return RESP_AGAIN;
    }
    struct resp_call *call = call_new(resp, bytes, words_count, command);
    if (call == NULL) {
        return ERR_MEMORY;
    }
    list_init(&call->link);
    list_append(&resp->calls, &call->link);
    resp->calls_bytes += call->charged_bytes;
    if (resp->next_call == NULL) {
        resp->next_call = call;
    }
    if (is_large || class_of(call) != RESP_APPENDS) {
        calls_start(resp);
    }
    if (is_large && resp->queued_count > 0 && resp->running_class == RESP_APPENDS) {
        call = call_of(resp->calls.previous);
        if (call->is_queued) {
            remove_call(call);
            return RESP_AGAIN;
        }
    }
    return 0;
}

struct resp_call *calls_running_first(const struct resp *resp)
{
    struct resp_call *call = first_call(resp);
    return call != NULL && call->has_started && !call->is_finished ? call : NULL;
}

void calls_expire_first(struct resp *resp)
{
    struct resp_call *call = calls_running_first(resp);
    assert(call != NULL);
    call->deadline = INSTANT_NEVER;
    settle_call(call, cluster_wait_expire(call));
}

void calls_drop(struct resp *resp)
{
    while (!list_is_empty(&resp->calls)) {
        remove_call(first_call(resp));
    }
    resp->next_call = NULL;
    resp_drop_multi_calls(resp);
    resp_drop_listener(resp);
}
