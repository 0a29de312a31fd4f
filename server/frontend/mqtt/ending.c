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

// If the clock has gone back by more than the delay, the will does not wait for it to catch up.
uint64_t ending_will_due_ms(uint64_t ended_ms, uint32_t will_delay_s, uint32_t expiry_s,
                            uint64_t now_ms)
{
    uint64_t delay_ms = (uint64_t)MIN(will_delay_s, expiry_s) * 1000;
    return ended_ms > now_ms + delay_ms ? now_ms : ended_ms + delay_ms;
}

static uint64_t will_due_ms(const struct device *device, uint64_t now_ms)
{
    return ending_will_due_ms(device->ended_ms, device->will_delay_s, device->expiry_s, now_ms);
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

void ending_begin(struct device *device)
{
    struct session *session;
    bool has_failed_load = !event_id_is_none(device->recovered);
    if (!has_failed_load &&
        (event_id_is_none(device->records.connection) || device->is_superseded)) {
        device->state = DEVICE_DONE;
        return;
    }
    if (has_failed_load || device->has_broken_filters ||
        broker_open_session(device->broker, device, &session)) {
        give_up(device);
        return;
    }
    delivery_end(device);
    session_close(device->session);
    device->session = session;
    device->ended_ms = service_wall_ms(device_service(device));
    begin_write(device, device->ended_ms);
}

static int adopt_record(struct device *device, const struct session_record *own, uint64_t now_ms)
{
    device->records.connection = own->connection;
    device->connected_ms = own->connected_ms;
    device->expiry_s = own->expiry_s;
    device->will_events = own->will_events;
    device->will_delay_s = own->will_delay_s;
    device->ended_ms = own->state == RECORD_CONNECTED ? now_ms : own->ended_ms;
    if (buffer_append(&device->will, own->will) || records_inherit_window(device, own) ||
        receipts_inherit(&device->publishing.receipts, own->receipts)) {
        return ERR_MEMORY;
    }
    return records_absorb(device, true);
}

void ending_recover(struct device *device)
{
    const uint64_t now_ms = service_wall_ms(device_service(device));
    const struct session_record *newest = records_next_held(device, NULL);
    while (newest && (newest->state == RECORD_DELETED ||
                      !login_may_take_over(&newest->login, &device->login))) {
        newest = records_next_held(device, newest);
    }
    if (!newest || event_id_compare(newest->id, device->recovered) != 0) {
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
        begin_write(device, service_wall_ms(service));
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
                                 will_due_ms(device, service_wall_ms(device_service(device))));
        }
        device->state = DEVICE_DONE;
    }
}
