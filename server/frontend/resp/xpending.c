// XPENDING: a summary of a group's pending entries, or a range of them, which is read in pages.

#include <stdlib.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"

struct xpending {
    bool is_parsed;
    struct request_pending request;
    uint64_t count_max;
    uint64_t count; // written so far
};

// Parses [IDLE MS] START END COUNT [CONSUMER]. Returns RESP_WAITING if they are sound.
static int parse_range(struct resp_call *call, struct xpending *state)
{
    struct request_pending *request = &state->request;
    bool has_idle = resp_argument_is(call->args[3], "idle");
    uint32_t at = has_idle ? 5 : 3;
    if (call->args_count < at + 3 || call->args_count > at + 4) {
        return resp_fail_syntax(call);
    }
    int64_t idle_ms = 0;
    int64_t count;
    if ((has_idle && !resp_argument_integer(call->args[4], &idle_ms)) ||
        !resp_argument_integer(call->args[at + 2], &count)) {
        return resp_fail_integer(call);
    }
    if (!entry_start_parse(call, call->args[at], &request->first) ||
        !entry_end_parse(call, call->args[at + 1], &request->last)) {
        return RESP_DONE;
    }
    request->which = PENDING_LIST;
    if (call->args_count == at + 4) {
        request->which = PENDING_LIST_HOLDER;
        request->holder = call->args[at + 3];
    }
    request->idle_min_ms = idle_ms > 0 ? (uint64_t)idle_ms : 0;
    state->count_max = count > 0 ? (uint64_t)count : 0;
    return RESP_WAITING;
}

static int run_xpending(struct resp_call *call)
{
    struct xpending *state = call->state;
    if (!state->is_parsed) {
        state->is_parsed = true;
        state->request.which = PENDING_SUMMARY;
        if (call->args_count > 3 && parse_range(call, state) == RESP_DONE) {
            return RESP_DONE;
        }
    }
    uint64_t left = state->count_max - state->count;
    state->request.events_max = left < TAKE_EVENTS_MAX ? (uint32_t)left : TAKE_EVENTS_MAX;
    return group_submit_pending(call, &state->request);
}

static int write_holders(struct resp_reply *reply, const struct reply_pending *summary)
{
    struct pending_row *holders;
    size_t count;
    int err = group_sort_holders(summary, &holders, &count);
    if (err) {
        return err;
    }
    size_t offset = reply->buffer.length;
    uint64_t written = 0;
    for (size_t i = 0; i < count; i++) {
        if (holders[i].count == 0) {
            continue;
        }
        uint8_t digits[20];
        uint8_t *end = resp_put_decimal(digits, holders[i].count);
        resp_write_array(reply, 2);
        resp_write_bulk(reply, holders[i].holder);
        resp_write_bulk(reply, bytes_of(digits, (size_t)(end - digits)));
        written++;
    }
    resp_insert_array(reply, offset, written);
    free(holders);
    return RESP_DONE;
}

static int write_summary(struct resp_reply *reply, const struct reply_pending *summary)
{
    resp_write_array(reply, 4);
    resp_write_integer(reply, (int64_t)summary->count);
    if (summary->count == 0) {
        resp_write_null(reply);
        resp_write_null(reply);
        resp_write_null_array(reply);
        return RESP_DONE;
    }
    entry_id_write(reply, summary->first);
    entry_id_write(reply, summary->last);
    return write_holders(reply, summary);
}

static int take_page(struct resp_call *call, const struct reply_pending *page)
{
    struct xpending *state = call->state;
    struct resp_reply *reply = &call->reply;
    for (struct bytes rest = page->rows; rest.length > 0; state->count++) {
        struct pending_row row;
        int err = pending_row_next(&rest, &row);
        if (err) {
            return err;
        }
        resp_write_array(reply, 4);
        entry_id_write(reply, row.id);
        resp_write_bulk(reply, row.holder);
        resp_write_integer(reply, (int64_t)row.idle_ms);
        resp_write_integer(reply, row.count);
    }
    if (page->next.number != 0 && state->count < state->count_max) {
        state->request.first = page->next;
        return run_xpending(call);
    }
    resp_insert_array(reply, 0, state->count);
    return RESP_DONE;
}

static int take_xpending(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    const struct xpending *state = call->state;
    if (item->head.kind == REPLY_ERROR) {
        return group_fail_with(call, &item->head);
    }
    if (state->request.which == PENDING_SUMMARY) {
        return write_summary(&call->reply, &item->head.pending);
    }
    return take_page(call, &item->head.pending);
}

const struct resp_handler RESP_XPENDING = {
    .run = run_xpending,
    .take = take_xpending,
    .state_size = sizeof(struct xpending),
};
