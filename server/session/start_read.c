// Subscriptions and the creation of durable subscriptions share this read.

#include "server/session/start_read.h"

#include "proto/base/planted.h"

int start_read(struct read *read, enum start_kind kind, struct event_id id, uint64_t time_ms,
               const struct version_vector *upper)
{
    bool is_from = kind == START_AT_ID || IS_PLANTED(PLANTED_START_BEHIND_ID);
    read_deinit(read);
    read_init(read, READ_START);
    read->start.kind = kind == START_AT_TIME ? START_TIME
                       : is_from             ? START_FROM_ID
                                             : START_AFTER_ID;
    read->start.id = id;
    read->start.time_ms = time_ms;
    return version_vector_copy(&read->upper, upper);
}
