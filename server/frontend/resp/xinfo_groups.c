// XINFO GROUPS and XINFO CONSUMERS. The coordinator's summary gives the next entry of a group, and
// the lag follows from its number, so no backlog is read.

#include <stdlib.h>

#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/group_request.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_groups.h"
#include "server/session/metrics.h"

enum phase {
    PHASE_SUMMARY,
    PHASE_INSPECT,
    PHASE_PREVIOUS, // finds the entry before the group's next entry
};

struct xinfo_groups {
    enum phase phase;
    struct key_groups groups;
    struct bytes *names; // sorted; NULL until the groups are listed
    uint32_t at;         // in `names`
    uint32_t written;
    struct event_number next; // of the current group
};

static int submit_summary(struct resp_call *call, struct bytes group)
{
    struct request request = {.kind = REQUEST_PENDING, .pending = {.which = PENDING_SUMMARY}};
    return group_submit(call, 0, call->args[2], group, &request);
}

static int submit_inspect(struct resp_call *call, struct xinfo_groups *state)
{
    state->phase = PHASE_INSPECT;
    return key_groups_start(&state->groups, call, 0, call->args[2], KEY_GROUPS_INSPECT);
}

// Returns KEY_GROUPS_READY only if the key exists.
static int take_inspect(struct resp_call *call, struct xinfo_groups *state,
                        const struct session_item *item)
{
    int outcome = key_groups_take(&state->groups, call, item);
    if (outcome == KEY_GROUPS_READY && !key_groups_key_exists(&state->groups)) {
        return resp_fail(call, "ERR no such key");
    }
    return outcome;
}

static void end_xinfo(struct resp_call *call)
{
    struct xinfo_groups *state = call->state;
    key_groups_deinit(&state->groups);
    free(state->names);
}

// --- GROUPS ------------------------------------------------------------------------------------

static int run_groups(struct resp_call *call)
{
    struct xinfo_groups *state = call->state;
    if (call->args_count != 3) {
        return resp_fail_arity(call, "xinfo|groups");
    }
    if (!state->names) {
        return submit_inspect(call, state);
    }
    if (state->at == state->groups.count) {
        resp_insert_array(&call->reply, 0, state->written);
        return RESP_DONE;
    }
    if (state->phase == PHASE_SUMMARY) {
        return submit_summary(call, state->names[state->at]);
    }
    struct request request = {
        .kind = REQUEST_PAGE,
        .page = {.name = call->args[2], .last = state->next.number - 1, .events_max = 1},
    };
    return resp_submit(call, 0, &request);
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

// Percent-encoding changes the order of names.
static int sort_names(struct xinfo_groups *state)
{
    state->names = calloc(state->groups.count + 1, sizeof *state->names);
    if (!state->names) {
        return ERR_MEMORY;
    }
    struct bytes rest = buffer_bytes(&state->groups.names);
    struct bytes key;
    for (uint32_t i = 0; i < state->groups.count; i++) {
        key_groups_next(&rest, &key, &state->names[i]);
    }
    qsort(state->names, state->groups.count, sizeof *state->names, compare_names);
    return 0;
}

// As in Redis, the lag is unknown while XDEL has left gaps among the undelivered entries.
static void write_lag(struct resp_call *call, const struct reply_version *key, uint64_t next)
{
    struct resp_reply *reply = &call->reply;
    bool seems_done = next == 0 || key->length == 0;
    if (seems_done && session_may_lack_events(call->resp->session)) {
        resp_write_null(reply);
    } else if (seems_done) {
        resp_write_integer(reply, 0);
    } else if (next <= key->first) {
        resp_write_integer(reply, (int64_t)key->length);
    } else if (next <= key->deleted_number) {
        resp_write_null(reply);
    } else {
        resp_write_integer(reply, next < key->version ? (int64_t)(key->version - next + 1) : 1);
    }
}

static int next_group(struct resp_call *call, struct xinfo_groups *state)
{
    state->phase = PHASE_SUMMARY;
    state->at++;
    return run_groups(call);
}

static int finish_group(struct resp_call *call, struct xinfo_groups *state,
                        struct event_number delivered)
{
    struct resp_reply *reply = &call->reply;
    resp_write_text(reply, "last-delivered-id");
    entry_id_write(reply, delivered);
    resp_write_text(reply, "entries-read");
    if (delivered.number == 0) {
        resp_write_null(reply);
    } else {
        resp_write_integer(reply, (int64_t)delivered.number);
    }
    resp_write_text(reply, "lag");
    write_lag(call, &state->groups.state, state->next.number);
    state->written++;
    return next_group(call, state);
}

static int take_summary(struct resp_call *call, struct xinfo_groups *state,
                        const struct reply_pending *summary)
{
    int64_t holders_count = 0;
    for (struct bytes rest = summary->rows; rest.length > 0; holders_count++) {
        struct pending_row row;
        int err = pending_row_next(&rest, &row);
        if (err) {
            return err;
        }
    }
    struct resp_reply *reply = &call->reply;
    resp_write_map(reply, 6);
    resp_write_text(reply, "name");
    resp_write_bulk(reply, state->names[state->at]);
    resp_write_text(reply, "consumers");
    resp_write_integer(reply, holders_count);
    resp_write_text(reply, "pending");
    resp_write_integer(reply, (int64_t)summary->count);
    state->next = summary->next;
    if (summary->delivered.number != 0 || summary->next.number == 1) {
        return finish_group(call, state, summary->delivered);
    }
    if (summary->next.number == 0) {
        const struct reply_version *key = &state->groups.state;
        const struct event_number last = {.number = key->version, .time_ms = key->time_ms};
        return finish_group(call, state, last);
    }
    state->phase = PHASE_PREVIOUS;
    return run_groups(call);
}

static int take_groups(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct xinfo_groups *state = call->state;
    if (state->phase == PHASE_INSPECT) {
        int outcome = take_inspect(call, state, item);
        if (outcome != KEY_GROUPS_READY) {
            return outcome;
        }
        state->phase = PHASE_SUMMARY;
        int err = sort_names(state);
        return err ? err : run_groups(call);
    }
    if (state->phase == PHASE_SUMMARY && group_is_missing(&item->head)) {
        return next_group(call, state); // it was deleted meanwhile
    }
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    if (state->phase == PHASE_SUMMARY) {
        return take_summary(call, state, &item->head.pending);
    }
    struct entry_walk walk = entry_walk_of(item);
    struct entry previous;
    bool has_previous = entry_next(&walk, &previous);
    return finish_group(call, state, has_previous ? previous.id : (struct event_number){0});
}

const struct resp_handler RESP_XINFO_GROUPS = {
    .run = run_groups,
    .take = take_groups,
    .end = end_xinfo,
    .state_size = sizeof(struct xinfo_groups),
};

// --- CONSUMERS ---------------------------------------------------------------------------------

static int run_consumers(struct resp_call *call)
{
    struct xinfo_groups *state = call->state;
    if (call->args_count != 4) {
        return resp_fail_arity(call, "xinfo|consumers");
    }
    return state->phase == PHASE_SUMMARY ? submit_summary(call, call->args[3])
                                         : submit_inspect(call, state);
}

static int write_consumers(struct resp_reply *reply, const struct reply_pending *summary)
{
    struct pending_row *holders;
    size_t count;
    int err = group_sort_holders(summary, &holders, &count);
    if (err) {
        return err;
    }
    resp_write_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        resp_write_map(reply, 3);
        resp_write_text(reply, "name");
        resp_write_bulk(reply, holders[i].holder);
        resp_write_text(reply, "pending");
        resp_write_integer(reply, holders[i].count);
        resp_write_text(reply, "idle");
        resp_write_integer(reply, (int64_t)holders[i].idle_ms);
    }
    free(holders);
    return RESP_DONE;
}

static int take_consumers(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct xinfo_groups *state = call->state;
    if (state->phase == PHASE_INSPECT) {
        int outcome = take_inspect(call, state, item);
        return outcome == KEY_GROUPS_READY ? group_fail_missing(call, call->args[2], call->args[3])
                                           : outcome;
    }
    if (group_is_missing(&item->head)) {
        return submit_inspect(call, state);
    }
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    return write_consumers(&call->reply, &item->head.pending);
}

const struct resp_handler RESP_XINFO_CONSUMERS = {
    .run = run_consumers,
    .take = take_consumers,
    .end = end_xinfo,
    .state_size = sizeof(struct xinfo_groups),
};
