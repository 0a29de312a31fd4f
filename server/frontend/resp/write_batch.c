#include "server/frontend/resp/write_batch.h"

#include <assert.h>

#include "proto/base/planted.h"
#include "proto/model/events/namespace.h"
#include "server/frontend/resp/key_state.h"

void write_batch_deinit(struct write_batch *batch)
{
    buffer_deinit(&batch->events);
    buffer_deinit(&batch->steps);
    *batch = (struct write_batch){0};
}

bool write_key_check(struct resp_call *call, struct bytes key)
{
    struct reason reason;
    if (namespace_validate(key, &reason)) {
        resp_fail(call, "ERR a key must be a valid namespace: %s", reason.text);
        return false;
    }
    return true;
}

int write_batch_add_step(struct write_batch *batch, const struct step *step)
{
    int err = step_append(&batch->steps, step);
    batch->steps_count += err == 0;
    return err;
}

int write_batch_submit(const struct write_batch *batch, struct resp_call *call, uint32_t tag)
{
    assert(batch->steps_count > 0 || batch->events_count > 0);
    struct request request; // not zeroed: its union has kilobytes
    request.kind = REQUEST_NUMBERED;
    request.numbered = (struct request_numbered){
        .events = buffer_bytes(&batch->events),
        .events_count = batch->events_count,
        .conditions = {.expect = EXPECT_ANY},
        .steps = buffer_bytes(&batch->steps),
        .is_audited = batch->is_audited,
    };
    session_set_failing_alone(call->resp->session);
    return resp_submit(call, tag, &request);
}

bool write_step_error(struct resp_reply *reply, enum step_outcome outcome)
{
    if (outcome == STEP_PLAIN_ONLY) {
        resp_write_error(reply, bytes_of_text(TEXT_PLAIN_ONLY));
    }
    return outcome == STEP_PLAIN_ONLY;
}

static int close_without_reply(struct resp_call *call)
{
    buffer_deinit(&call->reply.buffer);
    call->reply.failure = 0;
    return RESP_CLOSE;
}

int write_finish(struct resp_call *call)
{
    return call->reply.failure ? close_without_reply(call) : RESP_DONE;
}

bool write_error_concerns_only_the_request(uint32_t code)
{
    switch (code) {
    case WIRE_INVALID_NAMESPACE:
    case WIRE_INVALID_EVENT:
    case WIRE_INVALID_ARGUMENT:
    case WIRE_TOO_LARGE:
    case WIRE_DENIED:
    case WIRE_REFUSED:
        return true;
    default:
        return false;
    }
}

int write_fail_with(struct resp_call *call, const struct session_item *item)
{
    const struct reply *error = &item->head;
    assert(error->kind == REPLY_ERROR);
    if (error->error.code == WIRE_UNKNOWN_OUTCOME) {
        return close_without_reply(call);
    }
    if (item->is_plain_only) {
        return resp_fail(call, "WRONGTYPE this namespace has only plain events, so it cannot get "
                               "entries: use a new key, or add plain events with weir produce");
    }
    resp_fail_with(call, error);
    return write_error_concerns_only_the_request(error->error.code) ? RESP_DONE : RESP_CLOSE;
}

// Redis libraries repeat a whole pipeline after a close, also the writes that were stored. So the
// connection stays open unless this node would refuse its next write too.
int write_batch_fail(struct resp_call *call, const struct session_item *item)
{
    const struct reply *error = &item->head;
    assert(error->kind == REPLY_ERROR);
    if (error->error.code == WIRE_UNKNOWN_OUTCOME && IS_PLANTED(PLANTED_UNKNOWN_AS_TRYAGAIN)) {
        return resp_fail(call, "TRYAGAIN nothing was stored");
    }
    if (error->error.code == WIRE_UNKNOWN_OUTCOME) {
        return resp_fail(call, "UNKNOWN the write may or may not be stored, because the leader did "
                               "not confirm it: read the stream before you repeat the command");
    }
    int outcome = write_fail_with(call, item);
    bool is_over =
        error->error.code == WIRE_SHUTTING_DOWN || session_refuses_numbered(call->resp->session);
    return is_over ? outcome : RESP_DONE;
}
