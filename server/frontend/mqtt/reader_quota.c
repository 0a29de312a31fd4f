#include "server/frontend/mqtt/reader_quota.h"

#include <sys/param.h>

#include "proto/model/access/rights.h"
#include "server/frontend/mqtt/records.h"
#include "server/session/access/access.h"
#include "server/session/node_facts.h"

enum {
    FREE_SPACE_PARTS = 16,
    FILTER_BYTES = 32, // in a record, besides its text; roughly
};

static size_t filters_bytes_of(const struct session_record *record)
{
    struct bytes rest = record->filters;
    size_t bytes = 0;
    for (uint32_t i = 0; i < record->filters_count; i++) {
        bytes += FILTER_BYTES + record_filter_next(&rest).text.length;
    }
    return bytes;
}

// A client with a right to produce can fill the disk anyway.
bool reader_quota_admits(struct device *device)
{
    const struct rights *rights = session_rights(device->session);
    struct quota_use *use = &device->quota_use;
    use->is_limited = device_is_persistent(device) && rights && rights->produce.count == 0;
    if (!use->is_limited) {
        return true;
    }
    LIST_FOR_EACH(&device->records.held, link)
    {
        const struct held_record *held = container_of(link, struct held_record, link);
        if (held->record.expiry_s > 0 && held->length > use->record_bytes) {
            use->record_bytes = held->length;
            use->filters_bytes = filters_bytes_of(&held->record);
        }
    }
    return use->record_bytes > 0 || reader_quota_allows_growth(device);
}

bool reader_quota_allows_growth(struct device *device)
{
    if (!device->quota_use.is_limited) {
        return true;
    }
    struct broker *broker = device->broker;
    const struct instant now = service_now(broker->service);
    const double quota = (double)service_free_bytes(broker->service) / FREE_SPACE_PARTS;
    const double passed_s = (double)(now.ns - broker->reader_quota.at.ns) / 1e9;
    const double used = broker->reader_quota.used_bytes - quota * passed_s / SESSION_EXPIRY_S_MAX;
    broker->reader_quota.used_bytes = MAX(used, 0);
    broker->reader_quota.at = now;
    return used < quota;
}

bool reader_quota_allows_filter(struct device *device, size_t length)
{
    const struct filter_set *set = &device->filters;
    const size_t bytes =
        filter_set_text_bytes(set) + length + (set->table.count + 1) * FILTER_BYTES;
    return bytes <= device->quota_use.filters_bytes || reader_quota_allows_growth(device);
}

void reader_quota_charge(struct device *device, size_t length)
{
    struct quota_use *use = &device->quota_use;
    if (use->is_limited && length > use->record_bytes) {
        device->broker->reader_quota.used_bytes += (double)(length - use->record_bytes);
        use->record_bytes = length;
    }
}
