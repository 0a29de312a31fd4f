#include "server/frontend/mqtt/reader.h"

#include <assert.h>

#include "server/session/node_facts.h"

int mqtt_reader_open(struct mqtt_reader *reader, struct session *session, struct request *request)
{
    assert(!mqtt_reader_is_open(reader) && request->kind == REQUEST_SUBSCRIBE && request->id != 0);
    request->subscribe.credit_bytes = 1;
    int outcome = session_submit(session, request, service_now(session_service(session)));
    if (outcome == 0) {
        reader->id = request->id;
    }
    return outcome;
}

static void control_flow(struct session *session, const struct request *request)
{
    int outcome = session_submit(session, request, service_now(session_service(session)));
    assert(outcome == 0); // flow control is never refused
}

void mqtt_reader_stop(const struct mqtt_reader *reader, struct session *session)
{
    if (mqtt_reader_is_open(reader) && !reader->has_ended) {
        control_flow(session, &(struct request){.kind = REQUEST_STOP, .id = reader->id});
    }
}

void mqtt_reader_close(struct mqtt_reader *reader, struct session *session)
{
    mqtt_reader_stop(reader, session);
    block_unref(reader->block);
    *reader = (struct mqtt_reader){0};
}

static void begin_slice(struct mqtt_reader *reader)
{
    int err = slice_next(&reader->slices, &reader->slice);
    assert(err == 0);
}

void mqtt_reader_take(struct mqtt_reader *reader, struct session_item *item)
{
    assert(item->head.id == reader->id);
    reader->has_ended |= item->head.kind == DELIVERY_END || item->head.kind == REPLY_ERROR;
    if (!item->block) {
        return;
    }
    assert(item->head.kind == DELIVERY_SLICES && !reader->block);
    reader->block = item->block;
    item->block = NULL;
    reader->credit_bytes = item->length;
    reader->slices = bytes_of(reader->block->data + item->offset, item->length);
    begin_slice(reader);
}

bool mqtt_reader_peek(const struct mqtt_reader *reader, struct mqtt_event *event_out)
{
    if (!reader->block) {
        return false;
    }
    struct bytes rest = reader->slice.events;
    event_next_trusted(&rest, &event_out->event);
    event_out->id = (struct event_id){reader->slice.first, reader->slice.actor};
    event_out->timestamp_ms = reader->slice.timestamp_ms;
    return true;
}

void mqtt_reader_pass(struct mqtt_reader *reader, struct session *session,
                      const struct mqtt_event *event)
{
    struct slice *slice = &reader->slice;
    size_t length = event->event.encoded.length;
    assert(event->event.encoded.data == slice->events.data);
    slice->events = bytes_of(slice->events.data + length, slice->events.length - length);
    slice->first++;
    if (slice->events.length > 0) {
        return;
    }
    if (reader->slices.length > 0) {
        begin_slice(reader);
        return;
    }
    block_unref(reader->block);
    reader->block = NULL;
    control_flow(session, &(struct request){.kind = REQUEST_CREDIT,
                                            .id = reader->id,
                                            .credit.bytes = reader->credit_bytes});
}
