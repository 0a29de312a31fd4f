// Requests about subscriptions, which no consumer makes. change_calls.c serves the changes, and
// lease_calls.c takes a SHOW to the coordinator.

#include <assert.h>
#include <stdlib.h>

#include "proto/model/subscriptions/subscription_row.h"
#include "server/durable/attachments_state.h"

enum {
    ROWS_PAGE_MAX = 1000,
    ROWS_PAGE_BYTES = 512 * 1024, // a page ends with the row that reaches this size
    SHORT_COUNT_STEPS_MAX = 1024, // see LAG_STEP_BYTES
};

// Raises each entry that has reached the hidden events after a seal to their end. ERR_MEMORY.
static int pass_hidden_events(const struct store_port *port, struct version_vector *cursor)
{
    const struct version_vector *held = store_port_shown(port);
    for (uint32_t i = 0; i < held->count; i++) {
        const struct version_entry *entry = &held->entries[i];
        uint64_t served = version_vector_get(store_port_served(port), entry->actor);
        if (version_vector_get(cursor, entry->actor) >= served &&
            version_vector_raise(cursor, entry->actor, entry->counter)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// A client takes a subscription for empty when its cursor covers that of a status. That one
// includes the hidden events, which no coordinator reads. Without memory the row stays as it is.
static void show_past_hidden_events(const struct store_port *port, struct buffer *rows)
{
    struct bytes rest = buffer_bytes(rows);
    struct subscription_row row;
    if (store_port_tails_version(port) == 0 || subscription_row_next(&rest, &row)) {
        return;
    }
    struct version_vector cursor = {0};
    struct buffer encoded = {0};
    struct buffer raised = {0};
    if (version_vector_decode(&row.cursor, &cursor) == 0 &&
        pass_hidden_events(port, &cursor) == 0 && version_vector_encode(&cursor, &encoded) == 0) {
        row.cursor = buffer_bytes(&encoded);
        if (subscription_row_append(&raised, &row) == 0) {
            struct buffer old = *rows;
            *rows = raised;
            raised = old;
        }
    }
    buffer_deinit(&raised);
    buffer_deinit(&encoded);
    version_vector_deinit(&cursor);
}

// --- Rows --------------------------------------------------------------------------------------

static int append_row(const struct attachments *attachments, const struct group_row *row,
                      struct buffer *rows)
{
    struct buffer cursor = {0};
    int err = version_vector_encode(&row->cursor, &cursor);
    struct subscription_row out = {
        .name = row->name,
        .generation = row->generation,
        .definition = row->definition,
        .cursor = buffer_bytes(&cursor),
        .lag_events = row->open,
        .voids = row->voids,
        .void_last = row->void_last,
        .flags = (row->tuned & TUNING_FIRST) << SUBSCRIPTION_ROW_TUNED_SHIFT,
    };
    out.flags |= row->is_delayed_known ? SUBSCRIPTION_ROW_DELAYED_KNOWN : 0U;
    out.delayed = row->delayed;
    if (row->is_coordinated) {
        out.flags |= SUBSCRIPTION_ROW_COORDINATED;
        out.flags |= row->is_at_open_limit ? SUBSCRIPTION_ROW_AT_OPEN_LIMIT : 0U;
        out.coordinator = node_actor(attachments->node);
        out.lag_ms = row->lag_ms;
        out.consumers = row->consumers;
        out.in_flight = row->counts.in_flight;
        out.waiting = row->counts.waiting;
        out.delivered = row->counts.delivered;
        out.redelivered = row->counts.redelivered;
        out.acked = row->counts.acked;
        out.parked = row->counts.parked;
    }
    if (row->open == 0 && atomic_load(&attachments->node->view.may_lack_events)) {
        out.flags |= SUBSCRIPTION_ROW_LAG_UNKNOWN;
    }
    err = err ? err : subscription_row_append(rows, &out);
    buffer_deinit(&cursor);
    return err;
}

static int look_at_next(struct groups *groups, const struct request_subscriptions *request,
                        struct bytes name, struct group_row *row_out)
{
    if (!request->is_by_key) {
        return groups_look(groups, name, request->which == SUBSCRIPTIONS_LIST, row_out);
    }
    return groups_next_by_key(groups, request->first_key, request->last_key, name, row_out)
               ? 0
               : ERR_NOT_FOUND;
}

static void look_up(struct attachments *attachments, struct call *call)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    bool is_list = request->which == SUBSCRIPTIONS_LIST;
    struct bytes name = is_list ? request->after_name : request->name;
    struct reason denial;
    int err = 0;
    uint32_t shown = 0;
    bool is_full = false;
    while (err == 0 && !is_full) {
        struct group_row row = {0};
        err = look_at_next(attachments->groups, request, name, &row);
        if (!request->shows_backoff) {
            row.definition.backoff = (struct retry_backoff){0};
        }
        bool is_hidden = err == 0 && check_rights(attachments, row.name, request->rights,
                                                  &row.definition, &denial);
        if (!request->shows_queue) {
            subscription_definition_hide_queue(&row.definition);
        }
        if (is_hidden && !is_list) {
            err = ERR_DENIED;
        } else if (!is_hidden) {
            err = err ? err : append_row(attachments, &row, &call->rows);
        }
        version_vector_deinit(&row.cursor);
        name = row.name;
        shown += !is_hidden;
        is_full = !is_list || shown == ROWS_PAGE_MAX || call->rows.length >= ROWS_PAGE_BYTES;
        call->reply.subscriptions.more = is_list && err == 0 && is_full;
    }
    if (err == 0 && !is_list) {
        err = groups_append_consumers(attachments->groups, request->name, &call->details);
    }
    if (err == ERR_DENIED) {
        call_set_error(call, WIRE_DENIED, denial.text);
    } else if (err == ERR_NOT_FOUND && !is_list) {
        reason_set(&denial, 0, "there is no subscription %.*s", (int)request->name.length,
                   (const char *)request->name.data);
        call_set_error(call, WIRE_NOT_FOUND, denial.text);
    } else if (err && err != ERR_NOT_FOUND) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

// --- The lag -----------------------------------------------------------------------------------

void attachments_answer_show(struct attachments *attachments, struct call *call)
{
    if (!call_error(call)) {
        if (call->token == 0 && call->request.subscriptions.which == SUBSCRIPTIONS_SHOW) {
            show_past_hidden_events(attachments->service->port, &call->rows);
        }
        call->reply.subscriptions.rows = buffer_bytes(&call->rows);
        call->reply.subscriptions.consumers = buffer_bytes(&call->details);
        call->reply.subscriptions.gone = call->letter.gone.notice;
    }
    if (call->token == 0) {
        call_answer(attachments->node, call);
    } else {
        guest_answer(attachments_peer(attachments, call->token), &call->letter);
    }
}

struct short_count {
    struct lag_bounds bounds;
    struct call *call;
};

// A subscription's row cannot say "at least", so a count that was cut short is unknown.
static void short_count_ended(void *context, int err, uint64_t events)
{
    struct short_count *count = context;
    ask_hear_lag(count->call, err, err ? 0 : events);
    free(count);
}

// Backups and processors look at their bookmarks with each move, also while the whole log is still
// ahead of them.
static void count_shown_lag(struct groups *groups, struct call *call)
{
    struct durable *durable = durable_find(groups, call->request.subscriptions.name);
    assert(durable);
    if (!follower_only_shows_progress(durable->follower.kind)) {
        groups_count_lag(groups, durable_name(durable), ask_hear_lag, call);
        return;
    }
    struct short_count *count = malloc(sizeof *count);
    if (!count) {
        ask_hear_lag(call, ERR_MEMORY, 0);
        return;
    }
    *count = (struct short_count){.bounds.steps_max = SHORT_COUNT_STEPS_MAX, .call = call};
    durable_count_lag(durable, &count->bounds, short_count_ended, count);
}

void attachments_show(struct attachments *attachments, struct call *call, link_id guest)
{
    const struct request_subscriptions *request = &call->request.subscriptions;
    call->token = guest;
    call->attachments = attachments;
    if (request_is_about_follower(&call->request)) {
        if (follower_call_begin(call)) {
            attachments_answer_show(attachments, call);
        }
        return;
    }
    look_up(attachments, call);
    if (request->which == SUBSCRIPTIONS_SHOW && !call_error(call)) {
        count_shown_lag(attachments->groups, call);
    } else {
        attachments_answer_show(attachments, call);
    }
}

void attachments_serve(struct attachments *attachments, struct call *call)
{
    if (call->wants_backlogs) {
        groups_answer_backlogs(attachments->groups, &attachments->coordinators, call);
        return;
    }
    switch (call->request.subscriptions.which) {
    case SUBSCRIPTIONS_LIST:
    case SUBSCRIPTIONS_SHOW:
    case SUBSCRIPTIONS_FOLLOWER:
    case SUBSCRIPTIONS_REPORT:
        attachments_show(attachments, call, 0);
        return;
    case SUBSCRIPTIONS_CREATE:
    case SUBSCRIPTIONS_RESET:
    case SUBSCRIPTIONS_DELETE:
    case SUBSCRIPTIONS_TUNE:
        change_call_begin(attachments, call);
        return;
    }
}
