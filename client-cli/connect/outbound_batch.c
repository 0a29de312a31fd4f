// A notice is valid only until the next one, so a batch copies its events into one arena.

#include "client-cli/connect/outbound_batch.h"

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/views.h"

int outbound_batch_add(struct outbound_batch *batch, const struct weir_event *event)
{
    assert(batch->count < RUN_BATCH_EVENTS_MAX);
    if (buffer_append(&batch->arena, bytes_from(event->name)) != 0 ||
        buffer_append(&batch->arena, bytes_from(event->data)) != 0 ||
        buffer_append(&batch->arena, bytes_from(event->attributes)) != 0) {
        return ERR_MEMORY;
    }
    batch->events[batch->count++] = *event;
    return 0;
}

void outbound_batch_seal(struct outbound_batch *batch)
{
    const uint8_t *at = batch->arena.data;
    for (size_t i = 0; i < batch->count; i++) {
        struct weir_event *event = &batch->events[i];
        event->name.data = at;
        at += event->name.length;
        event->data.data = at;
        at += event->data.length;
        event->attributes.data = at;
        at += event->attributes.length;
    }
}

static void note_events(struct uncommitted *earlier, const struct weir_event *events, size_t count)
{
    if (count == 0) {
        return;
    }
    if (earlier->count == 0) {
        earlier->first = events->id;
        snprintf(earlier->first_name, sizeof earlier->first_name, "%.*s", (int)events->name.length,
                 (const char *)events->name.data);
    }
    earlier->last = events[count - 1].id;
    earlier->count += count;
}

void outbound_batch_carry(struct outbound_batch *batch, size_t ignored)
{
    note_events(&batch->earlier, batch->events, batch->count);
    batch->earlier.ignored += ignored;
    batch->count = 0;
    buffer_clear(&batch->arena);
}

void outbound_batch_clear(struct outbound_batch *batch)
{
    batch->count = batch->earlier.count = batch->earlier.ignored = 0;
    buffer_clear(&batch->arena);
}

void outbound_batch_blame(struct outbound_batch *batch, size_t refused, struct connect_run *run)
{
    assert(outbound_batch_total(batch) > 0);
    struct uncommitted *blamed = &batch->earlier;
    if (refused < batch->count) {
        blamed->count = 0;
        note_events(blamed, &batch->events[refused], 1);
    } else {
        note_events(blamed, batch->events, batch->count);
    }
    char first[WEIR_ID_TEXT_SIZE];
    char last[WEIR_ID_TEXT_SIZE];
    weir_id_format(blamed->first, first);
    weir_id_format(blamed->last, last);
    if (blamed->count == 1) {
        run_fail(run, RUN_MISFIT, "event %s of %s was refused: %s", first, blamed->first_name,
                 run->failure);
    } else {
        run_fail(run, RUN_MISFIT, "the commit of the %zu events from %s to %s was refused: %s",
                 blamed->count, first, last, run->failure);
    }
    outbound_batch_clear(batch);
}
