// EventflowDB's ADD is a numbered produce that expects a version. Its answer is made from the
// submitted events and the leader's verdict, without a read.

#include <assert.h>

#include "server/frontend/resp/eventflow_argument.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/write_batch.h"

static int add_run(struct resp_call *call)
{
    struct eventflow_argument *argument = call->state;
    if (argument->events_count == 0) {
        struct reason reason;
        int err = eventflow_argument_read(argument, call->args[1],
                                          EVENTFLOW_STREAM | EVENTFLOW_EVENTS, &reason);
        if (err) {
            return err == ERR_INVALID ? resp_fail(call, "%s", reason.text) : err;
        }
    }
    struct request request = {
        .kind = REQUEST_NUMBERED,
        .numbered = {.events_count = argument->events_count,
                     .events = buffer_bytes(&argument->events),
                     .conditions = {.expect = EXPECT_VERSION, .version = argument->version}},
    };
    return resp_submit(call, 0, &request);
}

static void write_stored(struct resp_reply *reply, struct bytes events,
                         const struct produce_verdict *verdict)
{
    struct buffer json = {0};
    struct event_id id = verdict->first;
    struct event_number number = {.number = verdict->number, .time_ms = verdict->time_ms};
    resp_write_array(reply, verdict->count);
    for (; reply->failure == 0 && events.length > 0; id.counter++, number.number++) {
        struct event event;
        event_next_trusted(&events, &event);
        buffer_clear(&json);
        reply->failure = eventflow_event_format(&json, &event, id, number);
        resp_write_bulk(reply, buffer_bytes(&json));
    }
    buffer_deinit(&json);
}

static int add_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    const struct eventflow_argument *argument = call->state;
    if (item->head.kind == REPLY_ERROR) {
        return write_fail_with(call, item);
    }
    const struct produce_verdict *verdict = &item->head.numbered.verdict;
    if (verdict->outcome == OUTCOME_CONFLICT) {
        return resp_fail(call, "%s",
                         argument->version < verdict->version
                             ? "Concurrent stream modification"
                             : "Given version leaves gap in stream");
    }
    assert(verdict->outcome == OUTCOME_STORED && verdict->count == argument->events_count);
    write_stored(&call->reply, buffer_bytes(&argument->events), verdict);
    return write_finish(call);
}

static void add_end(struct resp_call *call)
{
    eventflow_argument_deinit(call->state);
}

const struct resp_handler RESP_EVENTFLOW_ADD = {
    .run = add_run,
    .take = add_take,
    .end = add_end,
    .state_size = sizeof(struct eventflow_argument),
};
