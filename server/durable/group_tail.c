// Writes the records of a group into the tail of its checkpoint. Times are stored as what is left
// of them, so only the time between writing and reading depends on the clocks of two nodes.

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/holders.h"

enum { TAIL_IS_FULL = 1, RUN_BYTES_MAX = 256 };

struct tail_writer {
    struct hosting *hosting;
    struct buffer *out;
    size_t length_max; // of `out`
    uint32_t names_count;
};

// Returns NULL if the holder has left, or only collects events for a named holder.
static struct holder *holder_with(struct hosting *hosting, consumer_id id)
{
    struct tree_node *node = tree_at_or_below(&hosting->recipients_by_id, 0, id);
    if (!node || node->low != id) {
        return NULL;
    }
    struct holder *holder = container_of(node, struct holder, recipient.by_id);
    return holder->is_collector ? NULL : holder;
}

static void name_holder(struct tail_writer *writer, struct holder *holder, struct recorded_run *run)
{
    if (holder->state != HOLDER_NAMED) {
        run->holder_kind = TAIL_LEASE;
        run->holder = holder->by_number.low;
    } else if (holder->tail_serial == writer->hosting->handover.tails_count) {
        run->holder_kind = TAIL_KNOWN_NAME;
        run->holder = holder->tail_index;
    } else {
        run->holder_kind = TAIL_NEW_NAME;
        run->name = bytes_of(holder->name, holder->name_length);
        holder->tail_serial = writer->hosting->handover.tails_count;
        holder->tail_index = writer->names_count++;
    }
}

static uint32_t left_ms(struct instant due, struct instant now)
{
    uint64_t left = due.ns > now.ns ? ((uint64_t)(due.ns - now.ns) + 999999) / 1000000 : 0;
    return left < UINT32_MAX ? (uint32_t)left : UINT32_MAX;
}

static int write_record(void *context, const struct group_record *record)
{
    struct tail_writer *writer = context;
    struct hosting *hosting = writer->hosting;
    const struct event_id branch = hosting->groups->branch;
    if (writer->out->length + RUN_BYTES_MAX > writer->length_max) {
        return TAIL_IS_FULL;
    }
    // On the other nodes, the ids of this node's branch name other events.
    if (record->first.actor == branch.actor &&
        record->first.counter + record->count - 1 > branch.counter) {
        return 0;
    }
    struct recorded_run run = {
        .first = record->first,
        .count = (uint16_t)record->count,
        .ending = record->ending,
        .is_retry = record->is_retry,
        .attempts = record->attempts,
        .failures = record->failures,
    };
    struct holder *holder = record->holder != 0 ? holder_with(hosting, record->holder) : NULL;
    if (holder) {
        name_holder(writer, holder, &run);
    }
    if (holder || record->holder == 0) {
        run.wait_ms = left_ms(record->due, hosting->groups->service->now);
    }
    return tail_append(&run, writer->out);
}

int host_append_tail(struct hosting *hosting, struct buffer *data)
{
    const struct service *service = hosting->groups->service;
    const struct tail_head head = {.is_active = hosting->handover.is_active,
                                   .written_ms = service_wall_ms(service)};
    const size_t offset = data->length;
    const size_t length_max = offset + TAIL_BYTES_MAX < SUBSCRIPTION_EVENT_BYTES_MAX
                                  ? offset + TAIL_BYTES_MAX
                                  : SUBSCRIPTION_EVENT_BYTES_MAX;
    uint8_t reason[FOLLOWER_REASON_BYTES_MAX];
    const struct follower_note note = worker_current_note(hosting->durable, reason);
    bool has_note = (note.phase == FOLLOWER_ENDED || note.failures.count > 0) &&
                    offset + TAIL_HEAD_LENGTH + FOLLOWER_NOTE_BYTES_MAX <= length_max;
    struct tail_writer writer = {
        .hosting = hosting,
        .out = data,
        .length_max = length_max - (has_note ? FOLLOWER_NOTE_BYTES_MAX : 0),
    };
    assert(offset + TAIL_HEAD_LENGTH <= SUBSCRIPTION_EVENT_BYTES_MAX); // see POSITION_BYTES_MAX
    worker_keep_reason(hosting, &note.failures);
    hosting->handover.tails_count++;
    int err = tail_begin(&head, data);
    err = err ? err : group_record_all(hosting->group, service->now, write_record, &writer);
    if (err == 0 && (head.is_active || has_note || data->length > offset + TAIL_HEAD_LENGTH)) {
        tail_end(data, offset);
        err = has_note ? follower_note_encode(&note, data) : 0;
    } else {
        data->length = offset;
    }
    return err;
}

static int add_delayed(struct bytes tail, uint64_t now_ms, const struct position *done,
                       struct position *delayed)
{
    struct tail_head head;
    struct bytes runs;
    struct recorded_run run;
    bool is_open = tail_open(tail, &head, &runs);
    while (is_open && tail_next(&runs, &run)) {
        bool is_delayed = (run.ending & TAIL_FAILED) && run.holder_kind == TAIL_NOBODY &&
                          head.written_ms + run.wait_ms > now_ms &&
                          (run.is_retry || !position_is_done(done, run.first));
        if (is_delayed && position_add(delayed, run.first.actor, run.first.counter,
                                       run.first.counter + run.count - 1)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// The tails of several writers may have the same event.
int durable_count_delayed(const struct durable *durable, uint64_t *count_out)
{
    const uint64_t now_ms = service_wall_ms(durable->groups->service);
    struct position done = {0};
    struct position delayed = {0};
    struct event_id id = {0};
    struct bytes tail;
    int err = subscription_fold_position(durable->fold, &done);
    while (err == 0 && subscription_fold_next_tail(durable->fold, &id, &tail)) {
        err = add_delayed(tail, now_ms, &done, &delayed);
    }
    if (err == 0) {
        *count_out = 0;
        for (uint32_t i = 0; i < position_spans_count(&delayed); i++) {
            const struct done_range span = position_span(&delayed, i);
            *count_out += span.last - span.first + 1;
        }
    }
    position_deinit(&delayed);
    position_deinit(&done);
    return err;
}
