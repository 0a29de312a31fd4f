// A delivery without these attributes goes out from the shared block. Only a series has numbers,
// but any chunk may have a local key.

#include "server/session/stripping.h"

#include "proto/model/numbered/numbered.h"
#include "server/session/block_run.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

static bool has_local_key(struct bytes events)
{
    while (events.length > 0) {
        struct event event;
        struct event_origin origin;
        event_next_trusted(&events, &event);
        if (event_may_have_local_key(&event) && event_origin_of(&event, &origin)) {
            return true;
        }
    }
    return false;
}

static bool needs_stripping(struct service *service, enum block_kind kind, struct bytes rest)
{
    bool may_have_keys = node_has_local_keys(service->node);
    while (rest.length > 0) {
        struct block_run run;
        struct slice slice;
        block_run_next(kind, &rest, &run);
        if (run.actor >= SERIES_ACTOR_MIN ||
            (may_have_keys && (block_run_slice(kind, &run, &service->selection.body, &slice) != 0 ||
                               has_local_key(slice.events)))) {
            return true;
        }
    }
    return false;
}

// The slice's events then point into `out`.
static int strip_slice(struct slice *slice, struct buffer *out)
{
    buffer_clear(out);
    while (slice->events.length > 0) {
        struct event event;
        event_next_trusted(&slice->events, &event);
        int err = event_append_stripped(out, &event);
        if (err) {
            return err;
        }
    }
    slice->events = buffer_bytes(out);
    return 0;
}

// Leaves the result in scratch->slices.
static int strip_runs(enum block_kind kind, struct bytes rest, struct selection_scratch *scratch,
                      uint32_t *events_out)
{
    struct buffer stripped = {0};
    int err = 0;
    *events_out = 0;
    buffer_clear(&scratch->slices);
    while (err == 0 && rest.length > 0) {
        struct block_run run;
        struct slice slice;
        block_run_next(kind, &rest, &run);
        *events_out += run.count;
        err = block_run_slice(kind, &run, &scratch->body, &slice);
        if (err == 0 && (run.actor >= SERIES_ACTOR_MIN || has_local_key(slice.events))) {
            err = strip_slice(&slice, &stripped);
        }
        if (err == 0) {
            err = slice_append(&scratch->slices, &slice);
        }
    }
    buffer_deinit(&stripped);
    return err;
}

static void become_error(struct session_item *item, int err)
{
    *item = (struct session_item){
        .head = {.kind = REPLY_ERROR, .id = item->head.id, .cursor = item->head.cursor}};
    item->head.error.code = err == ERR_MEMORY ? WIRE_BUSY : WIRE_CORRUPT;
    item->head.error.text = bytes_of_text(err_text(err));
}

void session_strip_item(struct session *session, struct session_item *item)
{
    struct block *stored = item->block;
    if (!stored || session_takes_numbers(session)) {
        return;
    }
    struct bytes runs = bytes_of(stored->data + item->offset, item->length);
    if (!needs_stripping(session->service, stored->kind, runs)) {
        return;
    }
    struct selection_scratch *scratch = &session->service->selection;
    uint32_t events;
    int err = strip_runs(stored->kind, runs, scratch, &events);
    block_unref(stored);
    item->block = err ? NULL : selection_scratch_block(scratch, events);
    if (!item->block) {
        become_error(item, err ? err : ERR_MEMORY);
        return;
    }
    item->offset = 0;
    item->length = item->block->length;
    if (item->head.kind == DELIVERY_CHUNKS) {
        item->head.kind = DELIVERY_SLICES;
    } else if (item->head.kind == DELIVERY_ASSIGNED_CHUNKS) {
        item->head.kind = DELIVERY_ASSIGNED;
    }
}
