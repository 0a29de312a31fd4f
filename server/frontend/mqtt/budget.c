#include "server/frontend/mqtt/budget.h"

#include "server/frontend/mqtt/records.h"
#include "server/session/node_facts.h"

enum {
    ALLOWANCE_BYTES = 4096,
    SESSION_BYTES = 2048, // roughly
};

static size_t share_of(const struct broker *broker, enum budget_kind kind)
{
    const size_t bytes = service_reader_bytes_max(broker->service);
    return kind == BUDGET_MESSAGES || kind == BUDGET_WILLS ? bytes / 4 : bytes;
}

static size_t held_bytes(const struct device *device)
{
    size_t bytes = device->records.repeat ? device->records.repeat->length : 0;
    for (struct list_node *link = device->records.held.next; link != &device->records.held;
         link = link->next) {
        bytes += container_of(link, struct held_record, link)->length;
    }
    return bytes;
}

void budget_count(struct device *device)
{
    size_t bytes[BUDGET_KINDS_COUNT] = {0};
    if (device->state != DEVICE_DONE) {
        bytes[BUDGET_MESSAGES] = device->publishing.events.capacity;
        bytes[BUDGET_WILLS] = device->will.length > ALLOWANCE_BYTES ? device->will.length : 0;
        bytes[BUDGET_RECORDS] = held_bytes(device);
    }
    // A full node must still take connections, so the devices that wait for space do not count.
    if (device->state != DEVICE_DONE && !device->output && !device_retries_ending(device)) {
        bytes[BUDGET_ORPHANS] = sizeof *device + SESSION_BYTES + device->texts.capacity +
                                device->publishing.answers.capacity;
    }
    for (size_t kind = 0; kind < BUDGET_KINDS_COUNT; kind++) {
        device->broker->budget_bytes[kind] += bytes[kind] - device->budget_bytes[kind];
        device->budget_bytes[kind] = bytes[kind];
    }
}

bool budget_allows(const struct device *device, enum budget_kind kind, size_t length)
{
    const size_t earlier = kind == BUDGET_MESSAGES ? device->publishing.events.length : 0;
    return earlier + length <= ALLOWANCE_BYTES ||
           device->broker->budget_bytes[kind] - device->budget_bytes[kind] <
               share_of(device->broker, kind);
}

bool budget_allows_connection(const struct broker *broker)
{
    return broker->budget_bytes[BUDGET_ORPHANS] < share_of(broker, BUDGET_ORPHANS);
}
