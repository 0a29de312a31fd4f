// Lists, shows and cancels timers. weir_produce.c sets them.

#include "client/event_view.h"
#include "client/weir_state.h"
#include "proto/model/numbered/timer.h"

// --- Requests ----------------------------------------------------------------------------------

static int fill_list(struct asked *asked, const char *pattern, struct weir_bytes from,
                     struct reason *reason)
{
    struct request_timers *list = &asked->request.timers;
    list->which = TIMERS_LIST;
    int err = asked_keep(asked, bytes_of(from.data, from.length), &list->from);
    if (err != 0 || !pattern) {
        return err;
    }
    err = standing_check_entry(bytes_of_text(pattern), false, reason);
    if (err != 0) {
        return err;
    }
    list->entries_count = 1;
    return asked_keep(asked, bytes_of_text(pattern), &list->entries[0].text);
}

int weir_timers_list(struct weir *weir, const char *pattern, struct weir_bytes from,
                     const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_TIMERS, options, &asked, &reason);
    if (err == 0) {
        err = fill_list(asked, pattern, from, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_timers_show(struct weir *weir, struct weir_id id,
                     const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = weir_is_event_id(id) ? asked_new(REQUEST_TIMERS, options, &asked, &reason)
                                   : reason_set(&reason, ERR_INVALID, "the id is not valid");
    if (err == 0) {
        asked->request.timers.which = TIMERS_SHOW;
        asked->request.timers.id = (struct event_id){.counter = id.counter, .actor = id.actor};
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_timers_cancel(struct weir *weir, const char *name, struct weir_id id,
                       const struct weir_produce_options *options, uint64_t *ticket_out)
{
    const struct weir_part part = {
        .size = sizeof part, .kind = WEIR_PART_CANCEL, .name = name, .timer = id};
    return weir_transact(weir, &part, 1, options, ticket_out);
}

// --- Results -----------------------------------------------------------------------------------

int weir_result_timer(const struct weir_result *result, const struct weir_timer **timer_out)
{
    struct asked *asked = container_of(result, struct asked, result);
    struct timer_row row;
    if (result->kind != WEIR_RESULT_TIMERS || asked->rest.length == 0) {
        return WEIR_NOTHING;
    }
    if (timer_row_next(&asked->rest, &row) != 0) {
        return WEIR_ERR_CORRUPT;
    }
    const struct received_event received = {
        .id = row.place.id, .timestamp_ms = row.place.due_ms, .fields = row.event};
    event_view(&received, 0, &asked->event);
    asked->timer = (struct weir_timer){
        .event = &asked->event,
        .due_ms = row.place.due_ms,
        .ttl_ms = row.ttl_ms,
        .is_numbered = row.is_numbered,
        .is_cancelled = row.is_cancelled,
        .is_cut = row.is_cut,
    };
    *timer_out = &asked->timer;
    return 0;
}

int weir_result_timers_next(const struct weir_result *result, struct weir_bytes *from_out)
{
    if (result->kind != WEIR_RESULT_TIMERS || !result->has_more) {
        return WEIR_NOTHING;
    }
    *from_out = event_view_bytes(container_of(result, struct asked, result)->reply.timers.next);
    return 0;
}
