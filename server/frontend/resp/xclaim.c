// XCLAIM and XAUTOCLAIM move idle pending entries to another consumer.

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/budget.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"

enum { AUTOCLAIM_COUNT_DEFAULT = 100 };

struct xclaim {
    struct request_pending request;
    struct buffer ids;
};

// The parsing functions return RESP_WAITING if the arguments are sound.

static int parse_claimer(struct resp_call *call, enum pending_kind which,
                         struct request_pending *request_out)
{
    int64_t idle_ms;
    if (!resp_argument_integer(call->args[4], &idle_ms)) {
        return resp_fail(call, "ERR Invalid min-idle-time argument for %s",
                         which == PENDING_CLAIM ? "XCLAIM" : "XAUTOCLAIM");
    }
    *request_out = (struct request_pending){
        .which = which,
        .holder = call->args[3],
        .idle_min_ms = idle_ms > 0 ? (uint64_t)idle_ms : 0,
    };
    return RESP_WAITING;
}

static int refuse_option(struct resp_call *call, struct bytes option)
{
    static const char *const REFUSED[] = {"idle", "time", "retrycount", "force", "lastid"};
    for (size_t i = 0; i < sizeof REFUSED / sizeof *REFUSED; i++) {
        if (resp_argument_is(option, REFUSED[i])) {
            return resp_fail(call,
                             "ERR weir does not support XCLAIM's option '%s': it keeps the times "
                             "and counts of deliveries itself, so use only JUSTID",
                             REFUSED[i]);
        }
    }
    return resp_fail(call, "ERR Unrecognized XCLAIM option '%.*s'", RESP_SHOWN(option));
}

static int parse_ids(struct resp_call *call, struct xclaim *state)
{
    uint32_t at = 5;
    struct event_number id;
    buffer_clear(&state->ids);
    for (; at < call->args_count && entry_id_parse(call->args[at], &id); at++) {
        if (at - 5 == TAKE_EVENTS_MAX) {
            return resp_fail(call, "ERR XCLAIM takes at most %d ids: send several commands",
                             TAKE_EVENTS_MAX);
        }
        int err = pending_id_append(&state->ids, id);
        if (err) {
            return err;
        }
    }
    for (; at < call->args_count; at++) {
        if (!resp_argument_is(call->args[at], "justid")) {
            return refuse_option(call, call->args[at]);
        }
        state->request.is_rows_only = true;
    }
    state->request.ids = buffer_bytes(&state->ids);
    return RESP_WAITING;
}

static int parse_range(struct resp_call *call, struct request_pending *request)
{
    if (!entry_start_parse(call, call->args[5], &request->first)) {
        return RESP_DONE;
    }
    int64_t count = AUTOCLAIM_COUNT_DEFAULT;
    for (uint32_t i = 6; i < call->args_count; i++) {
        if (resp_argument_is(call->args[i], "justid")) {
            request->is_rows_only = true;
        } else if (!resp_argument_is(call->args[i], "count") || ++i == call->args_count) {
            return resp_fail_syntax(call);
        } else if (!resp_argument_integer(call->args[i], &count) || count < 1) {
            return resp_fail(call, "ERR COUNT must be > 0");
        }
    }
    request->last = ENTRY_ID_MAX;
    request->events_max = count < TAKE_EVENTS_MAX ? (uint32_t)count : TAKE_EVENTS_MAX;
    return RESP_WAITING;
}

static int run_xclaim(struct resp_call *call)
{
    struct xclaim *state = call->state;
    int outcome = parse_claimer(call, PENDING_CLAIM, &state->request);
    if (outcome == RESP_WAITING) {
        outcome = parse_ids(call, state);
    }
    return outcome == RESP_WAITING ? group_submit_pending(call, &state->request) : outcome;
}

static int run_xautoclaim(struct resp_call *call)
{
    struct xclaim *state = call->state;
    int outcome = parse_claimer(call, PENDING_CLAIM_RANGE, &state->request);
    if (outcome == RESP_WAITING) {
        outcome = parse_range(call, &state->request);
    }
    return outcome == RESP_WAITING ? group_submit_pending(call, &state->request) : outcome;
}

static int write_claimed(struct resp_call *call, const struct session_item *item)
{
    const struct xclaim *state = call->state;
    if (!state->request.is_rows_only) {
        group_write_entries(&call->reply, item);
        return RESP_DONE;
    }
    size_t offset = call->reply.buffer.length;
    uint64_t count = 0;
    for (struct bytes rest = item->head.pending.rows; rest.length > 0; count++) {
        struct pending_row row;
        int err = pending_row_next(&rest, &row);
        if (err) {
            return err;
        }
        entry_id_write(&call->reply, row.id);
    }
    resp_insert_array(&call->reply, offset, count);
    return RESP_DONE;
}

static int take_xclaim(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        return group_fail_with(call, &item->head);
    }
    return budget_is_exceeded(call->resp, item->length) ? budget_fail(call)
                                                        : write_claimed(call, item);
}

static int take_xautoclaim(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        return group_fail_with(call, &item->head);
    }
    if (budget_is_exceeded(call->resp, item->length)) {
        return budget_fail(call);
    }
    resp_write_array(&call->reply, 3);
    entry_id_write(&call->reply, item->head.pending.next);
    int outcome = write_claimed(call, item);
    resp_write_array(&call->reply, 0); // deleted entries have left the pending list already
    return outcome;
}

static void end_xclaim(struct resp_call *call)
{
    struct xclaim *state = call->state;
    buffer_deinit(&state->ids);
}

const struct resp_handler RESP_XCLAIM = {
    .run = run_xclaim,
    .take = take_xclaim,
    .end = end_xclaim,
    .state_size = sizeof(struct xclaim),
};

const struct resp_handler RESP_XAUTOCLAIM = {
    .run = run_xautoclaim,
    .take = take_xautoclaim,
    .state_size = sizeof(struct xclaim),
};
