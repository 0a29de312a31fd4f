// Counts connections, bytes and events by protocol, in the counters of the calling loop.

#include <assert.h>

#include "proto/model/events/chunk.h"
#include "server/session/block_run.h"
#include "server/session/metrics.h"
#include "server/session/node.h"
#include "server/session/produce/produce_queue.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

void session_set_protocol(struct session *session, enum protocol protocol)
{
    session->protocol = protocol;
}

void service_count_connection(struct service *service, enum protocol protocol, int change)
{
    counter_add(&service->counters->metrics.traffic[protocol].connections, (uint64_t)change);
}

void service_count_received(struct service *service, enum protocol protocol, size_t bytes)
{
    counter_add(&service->counters->metrics.traffic[protocol].bytes_received, bytes);
}

void service_count_sent(struct service *service, enum protocol protocol, size_t bytes)
{
    counter_add(&service->counters->metrics.traffic[protocol].bytes_sent, bytes);
}

// Takes a chunk or slice off *rest, and returns the number of its events that are not removed.
static uint32_t next_count(enum block_kind kind, struct bytes *rest)
{
    if (kind == BLOCK_SLICES) {
        struct block_run run;
        block_run_next(kind, rest, &run);
        return run.count;
    }
    struct chunk_header header;
    chunk_header_load(rest->data, &header);
    size_t length = CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    assert(length <= rest->length);
    *rest = bytes_of(rest->data + length, rest->length - length);
    return chunk_events(&header);
}

void metrics_count_sent(struct service *service, enum protocol protocol, const struct block *block,
                        size_t offset, size_t length)
{
    assert(offset + length <= block->length);
    uint64_t events = 0;
    for (struct bytes rest = bytes_of(block->data + offset, length); rest.length > 0;) {
        events += next_count(block->kind, &rest);
    }
    counter_add(&service->counters->metrics.traffic[protocol].events_sent, events);
}

void metrics_count_produce(const struct queued_produce *queued, uint32_t events_stored)
{
    const struct session *session = queued->session;
    struct loop_metrics *metrics = &session->service->counters->metrics;
    counter_add(&metrics->traffic[session->protocol].events_received, events_stored);
    latency_record(queued->append ? &metrics->plain_produces : &metrics->numbered_produces,
                   (struct duration){session->service->now.ns - queued->arrived.ns});
}

void session_count_sent(const struct session *session, const struct session_item *item)
{
    if (item->block && item->head.kind != REPLY_STRAND) {
        metrics_count_sent(session->service, session->protocol, item->block, item->offset,
                           item->length);
    }
}
