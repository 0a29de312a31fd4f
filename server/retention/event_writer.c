// Cuts the events into runs as they are added, because the commit does not look at single events.

#include "server/retention/event_writer.h"

#include "server/session/service_state.h"

// A larger append would hold up the commit, which decodes every removal.
enum { WRITER_EVENTS_MAX = 1024, WRITER_BYTES_MAX = 256 * KIB };

void event_writer_deinit(struct event_writer *writer)
{
    assert(!writer->is_writing);
    buffer_deinit(&writer->events);
    buffer_deinit(&writer->runs);
    buffer_deinit(&writer->data);
}

int event_writer_add_event(struct event_writer *writer, struct bytes name, struct bytes data,
                           struct bytes attributes)
{
    struct append_run run = {0};
    size_t before = writer->events.length;
    assert(!writer->is_writing);
    if (buffer_reserve(&writer->runs, sizeof run) ||
        event_append(&writer->events, name, data, attributes)) {
        return ERR_MEMORY;
    }
    uint32_t length = (uint32_t)(writer->events.length - before);
    if (writer->count > 0) {
        memcpy(&run, writer->runs.data + writer->runs.length - sizeof run, sizeof run);
    }
    if (run.count == 0 || writer->has_ended_chunk || run.count == CHUNK_EVENTS_MAX ||
        run.length + length > CHUNK_BODY_BYTES_CLOSE) {
        run = (struct append_run){0};
        writer->runs.length += sizeof run;
    }
    run.count++;
    run.length += length;
    memcpy(writer->runs.data + writer->runs.length - sizeof run, &run, sizeof run);
    writer->count++;
    writer->has_ended_chunk = false;
    return 0;
}

int event_writer_add(struct event_writer *writer, const char *name, struct bytes data)
{
    assert(writer->has_ended_chunk || !event_writer_is_full(writer));
    return event_writer_add_event(writer, bytes_of_text(name), data, bytes_of(NULL, 0));
}

void event_writer_end_chunk(struct event_writer *writer)
{
    writer->has_ended_chunk = true;
}

int event_writer_add_removal(struct event_writer *writer, const struct removal *removal)
{
    buffer_clear(&writer->data);
    int err = removal_encode(removal, &writer->data);
    return err ? err : event_writer_add(writer, REMOVALS_NAMESPACE, buffer_bytes(&writer->data));
}

void event_writer_clear(struct event_writer *writer)
{
    assert(!writer->is_writing);
    writer->count = 0;
    buffer_clear(&writer->events);
    buffer_clear(&writer->runs);
}

bool event_writer_is_full(const struct event_writer *writer)
{
    return writer->count >= WRITER_EVENTS_MAX || writer->events.length >= WRITER_BYTES_MAX;
}

void event_writer_submit(struct event_writer *writer, struct service *service)
{
    assert(!writer->is_writing && writer->count > 0);
    writer->is_writing = true;
    writer->append = (struct append){
        .kind = APPEND_SYSTEM,
        .bytes = buffer_bytes(&writer->events),
        .runs = (const void *)writer->runs.data,
        .runs_count = (uint32_t)(writer->runs.length / sizeof(struct append_run)),
        .events = writer->count,
        .is_patient = writer->is_patient,
    };
    service_append(service, &writer->append, APPEND_OF_RETENTION);
}

void event_writer_submit_record(struct event_writer *writer, struct service *service,
                                struct append_record record)
{
    assert(!writer->is_writing && writer->count == 0);
    writer->is_writing = true;
    writer->record = record;
    writer->append =
        (struct append){.kind = APPEND_RECORDS, .records = &writer->record, .records_count = 1};
    service_append(service, &writer->append, APPEND_OF_RETENTION);
}
