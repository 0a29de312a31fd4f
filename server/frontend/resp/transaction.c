// MULTI, EXEC and DISCARD. The connection collects the commands, and does not mix XADD and XTRIM
// with others. EXEC turns those two into the steps of one request, so they are stored together or
// not at all. It lets other commands run in order, as if they had been pipelined.

#include <stdlib.h>

#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/write_command.h"

// The place of a command's result.
struct place {
    const struct resp_call *call;
    enum { PLACE_ERROR, PLACE_ADDED, PLACE_TRIMMED } kind; // an error is in the call's own reply
    uint32_t step;
    uint32_t offset; // among the XADDs that share the step
};

struct exec {
    struct place *places; // owned; NULL until the batch is built
    uint32_t count;
    struct write_batch batch;
};

static struct resp_call *call_of(const struct list_node *link)
{
    return container_of(link, struct resp_call, link);
}

static int multi_run(struct resp_call *call)
{
    struct resp *resp = call->resp;
    if (resp->is_in_multi) {
        return resp_fail(call, "ERR MULTI calls can not be nested");
    }
    resp->is_in_multi = true;
    resp->has_multi_failed = false;
    resp_write_ok(&call->reply);
    return RESP_DONE;
}

static int discard_run(struct resp_call *call)
{
    struct resp *resp = call->resp;
    if (!resp->is_in_multi) {
        return resp_fail(call, "ERR DISCARD without MULTI");
    }
    resp->is_in_multi = false;
    resp_drop_multi_calls(resp);
    resp_write_ok(&call->reply);
    return RESP_DONE;
}

// Adds the command at `link`, and the XADDs after it that can share its steps. Advances `link`.
static int add_commands(struct exec *exec, struct list_node **link, struct buffer *scratch)
{
    struct resp_call *first = call_of(*link);
    struct write_batch *batch = &exec->batch;
    struct place place = {.call = first, .step = batch->steps_count};
    struct write_command command;
    bool is_valid = write_command_parse(first, &command);
    if (!is_valid && first->command->right == RESP_RIGHT_PRODUCE) {
        resp_record_refusal(first);
    }
    if (!is_valid || command.fields_at == 0) {
        place.kind = is_valid ? PLACE_TRIMMED : PLACE_ERROR;
        exec->places[exec->count++] = place;
        *link = (*link)->next;
        return is_valid ? write_command_add_steps(&command, first->args[1], 0, batch)
                        : first->reply.failure;
    }
    place.kind = PLACE_ADDED;
    do {
        int err = write_command_add_event(&command, call_of(*link), batch, scratch);
        if (err) {
            return err;
        }
        exec->places[exec->count++] = place;
        place.offset++;
        *link = (*link)->next;
    } while (*link != &first->resp->multi_calls &&
             write_command_can_join(&command, first, call_of(*link)));
    return write_command_add_steps(&command, first->args[1], place.offset, batch);
}

static int build_batch(struct resp *resp, struct exec *exec, size_t count)
{
    exec->places = malloc(count * sizeof *exec->places);
    if (!exec->places) {
        return ERR_MEMORY;
    }
    struct buffer scratch = {0};
    int err = 0;
    for (struct list_node *link = resp->multi_calls.next; link != &resp->multi_calls && !err;) {
        err = add_commands(exec, &link, &scratch);
    }
    buffer_deinit(&scratch);
    return err;
}

static int write_replies(struct resp_call *call, const struct exec *exec, struct bytes results)
{
    resp_write_array(&call->reply, exec->count);
    for (uint32_t i = 0; i < exec->count; i++) {
        const struct place *place = &exec->places[i];
        if (place->kind == PLACE_ERROR) {
            resp_write_raw(&call->reply, buffer_bytes(&place->call->reply.buffer));
        } else if (place->kind == PLACE_ADDED) {
            write_added(call, step_result_at(results, place->step), place->offset);
        } else {
            write_trimmed(&call->reply, step_result_at(results, place->step));
        }
    }
    return write_finish(call);
}

static int submit_batch(struct resp_call *call, struct exec *exec)
{
    if (exec->batch.steps_count == 0) {
        return write_replies(call, exec, bytes_of(NULL, 0));
    }
    if (exec->batch.steps_count > STEPS_MAX) {
        return resp_fail(call,
                         "EXECABORT Transaction discarded because it has more than %d trims and "
                         "changes of key: split it",
                         STEPS_MAX);
    }
    int outcome = write_batch_submit(&exec->batch, call, 0);
    if (outcome != RESP_AGAIN) {
        write_batch_deinit(&exec->batch);
    }
    return outcome;
}

static int exec_run(struct resp_call *call)
{
    struct resp *resp = call->resp;
    struct exec *exec = call->state;
    if (exec->places) {
        return submit_batch(call, exec);
    }
    if (!resp->is_in_multi) {
        return resp_fail(call, "ERR EXEC without MULTI");
    }
    resp->is_in_multi = false;
    if (resp->has_multi_failed) {
        return resp_fail(call, "EXECABORT Transaction discarded because of previous errors.");
    }
    size_t count = 0;
    LIST_FOR_EACH(&resp->multi_calls, link)
    {
        count++;
    }
    if (count > 0 && call_of(resp->multi_calls.next)->command->handler->is_atomic) {
        int err = build_batch(resp, exec, count);
        return err ? err : submit_batch(call, exec);
    }
    resp_write_array(&call->reply, count);
    if (call->reply.failure == 0) {
        resp_run_multi_calls(call);
    }
    return RESP_DONE;
}

static int exec_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        return write_batch_fail(call, item);
    }
    return write_replies(call, call->state, item->head.numbered.results);
}

static void exec_end(struct resp_call *call)
{
    struct exec *exec = call->state;
    resp_drop_multi_calls(call->resp);
    write_batch_deinit(&exec->batch);
    free(exec->places);
}

const struct resp_handler RESP_MULTI = {.run = multi_run};
const struct resp_handler RESP_DISCARD = {.run = discard_run};
const struct resp_handler RESP_EXEC = {
    .run = exec_run,
    .take = exec_take,
    .end = exec_end,
    .state_size = sizeof(struct exec),
};
