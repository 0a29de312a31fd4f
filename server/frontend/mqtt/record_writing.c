#include "server/frontend/mqtt/record_writing.h"

#include <sys/param.h>

#include "server/frontend/mqtt/reader_quota.h"
#include "server/frontend/mqtt/witnesses.h"
#include "server/session/node_facts.h"

#define DAY_MS ((int64_t)24 * 3600 * 1000)
#define RENEWAL_MS DAY_MS
#define MARGIN_MS (2 * DAY_MS)

enum {
    CASUAL_LIFE_MS = 60000, // of the last record, on which nothing depends
    RETRY_MS = 5000,
    LOOK_MS = 20 * 60 * 1000, // the keeper believes a far jump of the clock after an hour
    PROGRESS_MS = 1000,
    PROGRESS_BYTES_PER_MS = 16,  // of one session
    PROGRESS_RECORDS_PER_MS = 2, // of one loop
};

void record_note_progress(struct device *device)
{
    struct records *records = &device->records;
    if (!device_is_persistent(device) || records->need != RECORD_UNCHANGED) {
        return;
    }
    size_t pause_ms = MAX(records->written_bytes / PROGRESS_BYTES_PER_MS,
                          device->broker->devices.count / PROGRESS_RECORDS_PER_MS);
    records->need = RECORD_WANTED;
    records->due =
        instant_add(records->written_at, duration_ms((int64_t)MAX(pause_ms, PROGRESS_MS)));
}

void record_postpone(struct device *device)
{
    device->records.need = RECORD_WANTED;
    device->records.due = instant_add(service_now(device_service(device)), duration_ms(RETRY_MS));
}

bool record_is_due(struct device *device, struct instant now)
{
    struct records *records = &device->records;
    if (!records->is_kept || device->is_superseded || device->has_broken_filters) {
        return false;
    }
    if (records->need == RECORD_NEEDED) {
        return true;
    }
    if (device->state != DEVICE_CONNECTED) {
        return false;
    }
    if (service_wall_ms(device_service(device)) >= records->renew_ms) { // the clock may have jumped
        records->renew_ms = UINT64_MAX;
        records->due = now;
    }
    if (instant_reached(records->due, now) && service_is_full(device_service(device))) {
        record_postpone(device);
    }
    if (!instant_reached(records->due, now)) {
        device_wake_at(device,
                       instant_earlier(records->due, instant_add(now, duration_ms(LOOK_MS))));
        return false;
    }
    return true;
}

static enum record_state state_of(const struct device *device)
{
    if (device->ended_ms == 0) {
        return RECORD_CONNECTED;
    }
    return device->is_will_sent ? RECORD_WILL_SENT : RECORD_ENDED;
}

int record_append(struct device *device, struct buffer *out)
{
    const struct records *records = &device->records;
    const struct service *service = device_service(device);
    uint64_t now_ms = service_wall_ms(service);
    uint64_t life_ms = (uint64_t)device->expiry_s * 1000 + MARGIN_MS + RENEWAL_MS;
    if (device->is_casual && device->ended_ms != 0) {
        life_ms = CASUAL_LIFE_MS;
    }
    bool has_will = device->will_events > 0 && !device->is_will_sent;
    struct session_record record = {
        .client_id = device->client_id,
        .login = device->login,
        .address = device->address,
        .state = state_of(device),
        .nonce = records->nonce,
        .connection = records->connection,
        .clean_start = records->clean_start,
        .is_clean_start = device->is_clean,
        .expiry_s = device->expiry_s,
        .connected_ms = device->connected_ms,
        .ended_ms = device->ended_ms,
        .keep_until_ms = MAX(records->keep_until_ms, now_ms + life_ms),
        .will = has_will ? buffer_bytes(&device->will) : bytes_of(NULL, 0),
        .will_events = has_will ? device->will_events : 0,
        .will_delay_s = device->will_delay_s,
    };
    __attribute__((cleanup(buffer_deinit))) struct buffer filters = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer receipts = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer discarded = {0};
    bool is_persistent = device_is_persistent(device);
    if (filter_set_encode(&device->filters, is_persistent, &filters, &record) ||
        version_vector_encode(&records->discarded, &discarded) ||
        (is_persistent && receipts_encode(&device->publishing.receipts, &receipts))) {
        return ERR_MEMORY;
    }
    record.receipts = buffer_bytes(&receipts);
    record.discarded = buffer_bytes(&discarded);
    if (!reader_quota_allows_growth(device)) { // its open deliveries then get new packet ids
        record.deliveries = record.receipts = bytes_of(NULL, 0);
    }
    witnesses_describe(device, now_ms, &record);
    return session_record_append(out, &record, &records->key, service_actor(service), now_ms);
}

void record_note_written(struct device *device, size_t length, struct instant now)
{
    struct records *records = &device->records;
    records->need = RECORD_UNCHANGED;
    records->renew_ms = service_wall_ms(device_service(device)) + RENEWAL_MS;
    records->written_at = now;
    records->written_bytes = length;
    reader_quota_charge(device, length);
    records->due = instant_add(now, duration_ms(RENEWAL_MS));
}
