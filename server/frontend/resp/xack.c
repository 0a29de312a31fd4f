// XACK. All ids are checked before the first is acknowledged.

#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"

enum { BATCH_BYTES_MAX = TAKE_EVENTS_MAX * PENDING_ID_LENGTH };

struct xack {
    struct buffer ids;
    size_t done_bytes;
    uint64_t count;
};

static int run_xack(struct resp_call *call)
{
    struct xack *state = call->state;
    for (size_t i = 3 + state->ids.length / PENDING_ID_LENGTH; i < call->args_count; i++) {
        struct event_number id;
        if (!entry_id_parse(call->args[i], &id)) {
            return resp_fail_entry_id(call);
        }
        int err = pending_id_append(&state->ids, id);
        if (err) {
            return err;
        }
    }
    size_t left = state->ids.length - state->done_bytes;
    const struct request_pending ack = {
        .which = PENDING_ACK,
        .ids = bytes_of(state->ids.data + state->done_bytes,
                        left < BATCH_BYTES_MAX ? left : BATCH_BYTES_MAX),
    };
    return group_submit_pending(call, &ack);
}

static int take_xack(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct xack *state = call->state;
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR && !group_is_missing(reply)) {
        return resp_fail_with(call, reply);
    }
    if (reply->kind == REPLY_PENDING) {
        state->count += reply->pending.count;
        state->done_bytes += BATCH_BYTES_MAX;
        if (state->done_bytes < state->ids.length) {
            return run_xack(call);
        }
    }
    resp_write_integer(&call->reply, (int64_t)state->count);
    return RESP_DONE;
}

static void end_xack(struct resp_call *call)
{
    struct xack *state = call->state;
    buffer_deinit(&state->ids);
}

const struct resp_handler RESP_XACK = {
    .run = run_xack,
    .take = take_xack,
    .end = end_xack,
    .state_size = sizeof(struct xack),
};
