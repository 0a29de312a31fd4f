// DEL and UNLINK, in three phases. The first reads the state of each key, so that a namespace of
// plain events, or one whose groups the token cannot see, fails the command before anything is
// deleted. The second trims all keys in one request. The third deletes the groups of each key.

#include <stdlib.h>

#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_groups.h"
#include "server/frontend/resp/key_state.h"
#include "server/frontend/resp/write_batch.h"

enum del_phase { DEL_CHECKING, DEL_TRIMMING, DEL_GROUPS };

struct del {
    enum del_phase phase;
    uint32_t key_index;
    uint32_t deleted_count;
    bool *had_entries; // owned; for each key
    struct key_groups groups;
};

static uint32_t keys_count(const struct resp_call *call)
{
    return call->args_count - 1;
}

static int submit_trims(struct resp_call *call, struct del *del)
{
    if (!del->had_entries && !(del->had_entries = calloc(keys_count(call), sizeof(bool)))) {
        return ERR_MEMORY;
    }
    struct write_batch batch = {0};
    int err = 0;
    for (uint32_t i = 1; i < call->args_count && err == 0; i++) {
        const struct step step = {.kind = STEP_TRIM_LENGTH, .name = call->args[i]};
        err = write_batch_add_step(&batch, &step);
    }
    int outcome = err ? err : write_batch_submit(&batch, call, DEL_TRIMMING);
    write_batch_deinit(&batch);
    return outcome;
}

static int del_run(struct resp_call *call)
{
    struct del *del = call->state;
    struct bytes key = call->args[1 + del->key_index];
    if (del->phase == DEL_TRIMMING) {
        return submit_trims(call, del);
    }
    if (del->phase == DEL_GROUPS) {
        return key_groups_start(&del->groups, call, DEL_GROUPS, key, KEY_GROUPS_DELETE);
    }
    if (keys_count(call) > STEPS_MAX) {
        return resp_fail(call, "ERR %s takes at most %d keys: split the command",
                         call->command->name, STEPS_MAX);
    }
    if (!write_key_check(call, key)) {
        return RESP_DONE;
    }
    return key_state_submit(call, DEL_CHECKING, key, ENTRY_ID_MAX, ENTRY_ID_MAX);
}

static int take_state(struct resp_call *call, struct del *del, const struct session_item *item)
{
    if (!key_state_take(call, item)) {
        return RESP_DONE;
    }
    if (++del->key_index == keys_count(call)) {
        del->phase = DEL_TRIMMING;
        del->key_index = 0;
    }
    return del_run(call);
}

static int take_trims(struct resp_call *call, struct del *del, const struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        return write_batch_fail(call, &item->head);
    }
    for (uint32_t i = 0; i < keys_count(call); i++) {
        del->had_entries[i] = step_result_at(item->head.numbered.results, i).number > 0;
    }
    del->phase = DEL_GROUPS;
    return del_run(call);
}

static int take_groups(struct resp_call *call, struct del *del, const struct session_item *item)
{
    int outcome = key_groups_take(&del->groups, call, item);
    if (outcome != KEY_GROUPS_READY) {
        return outcome;
    }
    del->deleted_count += del->had_entries[del->key_index] || del->groups.count > 0;
    key_groups_deinit(&del->groups);
    if (++del->key_index < keys_count(call)) {
        return del_run(call);
    }
    resp_write_integer(&call->reply, del->deleted_count);
    return write_finish(call);
}

static int del_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct del *del = call->state;
    if (del->phase == DEL_CHECKING) {
        return take_state(call, del, item);
    }
    return del->phase == DEL_TRIMMING ? take_trims(call, del, item) : take_groups(call, del, item);
}

static void del_end(struct resp_call *call)
{
    struct del *del = call->state;
    key_groups_deinit(&del->groups);
    free(del->had_entries);
}

const struct resp_handler RESP_DEL = {
    .run = del_run,
    .take = del_take,
    .end = del_end,
    .checks_existence = true,
    .state_size = sizeof(struct del),
};
