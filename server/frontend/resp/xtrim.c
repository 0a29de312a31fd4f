// XTRIM and XDEL. Each is one request, and the leader counts the entries that it removes.

#include <stdlib.h>

#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/write_command.h"

// `err` is the result of building the batch.
static int submit_once(struct resp_call *call, struct write_batch *batch, int err)
{
    int outcome = err ? err : write_batch_submit(batch, call, 0);
    write_batch_deinit(batch);
    return outcome;
}

static int xtrim_run(struct resp_call *call)
{
    struct write_command command;
    if (!write_command_parse(call, &command)) {
        return RESP_DONE;
    }
    struct write_batch batch = {0};
    return submit_once(call, &batch, write_command_add_steps(&command, call->args[1], 0, &batch));
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t first = ((const struct event_number *)a)->number;
    uint64_t second = ((const struct event_number *)b)->number;
    return (first > second) - (first < second);
}

// In ascending order the leader passes its index only once, and leaves no gap that a later id of
// the command closes again.
static int submit_deletes(struct resp_call *call, struct event_number *ids, uint32_t count)
{
    qsort(ids, count, sizeof *ids, compare_numbers);
    struct write_batch batch = {0};
    int err = 0;
    for (uint32_t i = 0; i < count && err == 0; i++) {
        const struct step step = {
            .kind = STEP_DELETE,
            .name = call->args[1],
            .number = ids[i].number,
            .time_ms = ids[i].time_ms,
        };
        err = write_batch_add_step(&batch, &step);
    }
    return submit_once(call, &batch, err);
}

static int xdel_run(struct resp_call *call)
{
    uint32_t count = call->args_count - 2;
    if (!write_key_check(call, call->args[1])) {
        return RESP_DONE;
    }
    if (count > STEPS_MAX) {
        return resp_fail(call, "ERR XDEL takes at most %d ids: split the command", STEPS_MAX);
    }
    struct event_number *ids = malloc(count * sizeof *ids);
    if (!ids) {
        return ERR_MEMORY;
    }
    uint32_t parsed = 0;
    while (parsed < count && entry_id_parse(call->args[2 + parsed], &ids[parsed])) {
        parsed++;
    }
    int outcome = parsed == count ? submit_deletes(call, ids, count) : resp_fail_entry_id(call);
    free(ids);
    return outcome;
}

static int take_counts(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        return write_batch_fail(call, item);
    }
    struct bytes results = item->head.numbered.results;
    struct step_result sum = {.outcome = STEP_DONE};
    for (size_t i = 0; i < results.length / STEP_RESULT_LENGTH && sum.outcome == STEP_DONE; i++) {
        struct step_result result = step_result_at(results, i);
        sum.outcome = result.outcome;
        sum.number += result.number;
    }
    write_trimmed(&call->reply, sum);
    return write_finish(call);
}

const struct resp_handler RESP_XTRIM = {.run = xtrim_run, .take = take_counts, .is_atomic = true};
const struct resp_handler RESP_XDEL = {.run = xdel_run, .take = take_counts};
