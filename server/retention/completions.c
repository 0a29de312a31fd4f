// Passes finished reads and appends to the parts that began them. Only service_turn calls this
// file.

#include "proto/base/list.h"
#include "server/retention/event_writer.h"
#include "server/retention/retention.h"
#include "server/retention/retention_read.h"

void retention_read_done(struct read *read)
{
    struct retention_read *reading = container_of(read, struct retention_read, read);
    reading->done(reading);
}

void retention_append_done(struct append *append)
{
    struct event_writer *writer = container_of(append, struct event_writer, append);
    if (append->result == 0 && append->kind == APPEND_SYSTEM) {
        writer->first = (struct event_id){.counter = append->first, .actor = append->actor};
        writer->last =
            (struct event_id){.counter = append->first + writer->count - 1, .actor = append->actor};
    }
    writer->is_writing = false;
    event_writer_clear(writer);
    writer->done(writer, append->result);
}
