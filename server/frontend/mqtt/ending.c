// The client's token may be gone by now, so the node writes as itself, and checks the will's right
// when it is due. A delayed will waits only in the record, and so does one that could not be
// stored: the recovery finds both.

#include "server/frontend/mqtt/ending.h"

#include <sys/param.h>

#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/login.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/records.h"
#include "server/session/node_facts.h"
#include "server/session/readiness.h"
#include "server/session/record_age.h"

uint64_t ending_will_delay_ms(uint32_t will_delay_s, uint32_t expiry_s)
{
    return (uint64_t)MIN(will_delay_s, expiry_s) * 1000;
}

// A wrong clock at any member can halt the record's age for good. So this node's own records also
// age while its clock runs steadily, and their wills wait at most about twice their delay.
uint64_t ending_latest_ms(const struct broker *broker, const struct session_record *record,
                          uint64_t now_ms)
{
    const uint64_t offline_ms = record_age_offline_ms(broker->service, record);
    const uint64_t latest_ms = now_ms > offline_ms ? now_ms - offline_ms : 1;
    if (record->state == RECORD_CONNECTED || record->id.actor != service_actor(broker->service)) {
        return latest_ms;
    }
    return MIN(latest_ms, broker_steady_since_ms(broker, record->ended_ms, now_ms));
}

static uint64_t will_due_ms(const struct device *device, uint64_t now_ms)
{
    const uint64_t steady_ms = broker_steady_since_ms(device->broker, device->ended_ms, now_ms);
    return MIN(device->ended_ms, steady_ms) +
           ending_will_delay_ms(device->will_delay_s, device->expiry_s);
}

static void give_up(struct device *device)
{
    broker_plan_recovery(device->broker, RECOVER_ALL);
    device->state = DEVICE_DONE;
}

static void begin_write(struct device *device, uint64_t now_ms)
{
    const struct service *service = device_service(device);
    struct bytes will = buffer_bytes(&device->will);
    device->state = DEVICE_ENDING;
    device->records.need = RECORD_NEEDED;
    device->publishing.has_failed = false;
    if (device->will_events == 0 || will_due_ms(device, now_ms) > now_ms ||
        !service_knows_tokens(service)) {
        return;
    }
    if (!device->is_administrator && !login_may_publish(service, &device->login, will)) {
        device->will_events = 0;
    } else if (publishing_add_will(device, will, device->will_events)) {
        give_up(device);
    } else {
        device->is_will_sent = true;
    }
}

// Whether a later connection in this loop has taken the will, and its record has not come round.
static bool has_successor(const struct device *device)
{
    const struct session_key *key = &device->records.key;
    for (const struct device *other = device_next_with_key(device->broker, NULL, key); other;
         other = device_next_with_key(device->broker, other, key)) {
        const bool is_later =
            event_id_is_none(other->records.connection)
                ? other->state == DEVICE_REGISTERING
                : event_id_compare(other->records.connection, device->records.connection) > 0;
        if (is_later && login_may_take_over(&other->login, &device->login)) {
            return true;
        }
    }
    return false;
}

void ending_begin(struct device *device)
{
    struct session *session;
    bool has_failed_load = !event_id_is_none(device->recovered);
    if (!has_failed_load &&
        (event_id_is_none(device->records.connection) || device->is_superseded)) {
        device->state = DEVICE_DONE;
        return;
    }
    // If the successor's record cannot be stored, the recovery publishes the will.
    if (has_failed_load || device->has_broken_filters ||
        (device->will_events > 0 && has_successor(device)) ||
        broker_open_session(device->broker, device, &session)) {
        give_up(device);
        return;
    }
    delivery_end(device);
    session_close(device->session);
    device->session = session;
    device->ended_ms = broker_look_at_clock(device->broker);
    begin_write(device, device->ended_ms);
}

static bool is_deleted(const struct device *device, const struct session_record *record)
{
    for (const struct session_record *newer = records_next_held(device, NULL); newer != record;
         newer = records_next_held(device, newer)) {
        if (newer->state == RECORD_DELETED) {
            return true;
        }
    }
    return false;
}

// The heir's record replaces its earlier record of that client id. After a partition, that can be
// the session of another login.
static bool may_inherit(const struct device *device)
{
    const struct service *service = device_service(device);
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        if (record->id.actor == service_actor(service) &&
            !login_may_take_over(&device->login, &record->login) &&
            record_age_is_alive(service, record)) {
            return false;
        }
    }
    return version_vector_covers(&device->broker->resident.inherited, device->recovered);
}

static int adopt_record(struct device *device, const struct session_record *own, uint64_t now_ms)
{
    device->records.connection = own->connection;
    device->connected_ms = own->connected_ms;
    device->expiry_s = is_deleted(device, own) ? 0 : own->expiry_s;
    device->will_events = own->will_events;
    device->will_delay_s = own->will_delay_s;
    device->ended_ms = ending_latest_ms(device->broker, own, now_ms);
    if (buffer_append(&device->will, own->will) || records_inherit_window(device, own) ||
        receipts_adopt(&device->publishing.receipts, own)) {
        return ERR_MEMORY;
    }
    return records_absorb(device, true);
}

void ending_recover(struct device *device)
{
    const uint64_t now_ms = broker_look_at_clock(device->broker);
    const bool is_own = device->recovered.actor == service_actor(device_service(device));
    const struct session_record *newest = records_next_held(device, NULL);
    while (newest && (newest->state == RECORD_DELETED ||
                      !login_may_take_over(&newest->login, &device->login))) {
        newest = records_next_held(device, newest);
    }
    if (!newest || event_id_compare(newest->id, device->recovered) != 0 ||
        !(is_own || may_inherit(device))) {
        device->state = DEVICE_DONE;
    } else if (adopt_record(device, newest, now_ms)) {
        give_up(device);
    } else {
        begin_write(device, now_ms);
    }
}

// The recovery would find the record from before the DISCONNECT, so the device stays and tries
// again. A full node stores no first record, so the number of these devices does not grow.
static void retry_write(struct device *device)
{
    struct service *service = device_service(device);
    bool is_due = device_retries_ending(device) &&
                  (instant_reached(device->records.due, service_now(service)) ||
                   readiness_is_stopping(service));
    if (is_due && !service_is_full(service)) {
        device->is_will_sent = false;
        begin_write(device, broker_look_at_clock(device->broker));
    } else if (readiness_is_stopping(service)) {
        give_up(device);
    } else {
        if (is_due || !device_retries_ending(device)) {
            record_postpone(device);
        }
        device_wake_at(device, device->records.due);
    }
}

void ending_advance(struct device *device)
{
    if (device->is_superseded) {
        device->state = DEVICE_DONE;
    } else if (device->publishing.has_failed && device->has_changed_at_end) {
        retry_write(device);
    } else if (device->publishing.has_failed) {
        give_up(device);
    } else if (device->records.need != RECORD_NEEDED && publishing_is_idle(&device->publishing)) {
        counter_add(&service_metrics(device_service(device))->mqtt_wills, device->is_will_sent);
        if (device->will_events > 0 && !device->is_will_sent) {
            broker_plan_recovery(device->broker,
                                 will_due_ms(device, broker_look_at_clock(device->broker)));
        }
        device->state = DEVICE_DONE;
    }
}
