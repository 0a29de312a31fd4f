// The client's token may be gone by now, so the node writes as itself, and checks the will's right
// when it is due. A write that fails is tried again for as long as the node runs.

#include "server/frontend/mqtt/ending.h"

#include <sys/param.h>

#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/login.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/records.h"
#include "server/session/access/access.h"
#include "server/session/node_facts.h"

enum {
    RETRY_MS = 2000,
    LOOK_MS_MAX = 60000, // the wall clock may be set
};

static void plan_write(struct device *device, int64_t after_ms)
{
    device->state = DEVICE_DELAYING;
    device->records.due = instant_add(service_now(device_service(device)), duration_ms(after_ms));
}

void ending_begin(struct device *device)
{
    struct session *session;
    if (event_id_is_none(device->records.connection) || device->is_superseded ||
        broker_open_session(device->broker, device, &session)) {
        device->state = DEVICE_DONE;
        return;
    }
    delivery_end(device);
    session_close(device->session);
    device->session = session;
    device->ended_ms = service_wall_ms(device_service(device));
    device->publishing.has_failed = false;
    device->needs_last_record = true;
    plan_write(device, 0);
}

static int adopt(struct device *device, const struct session_record *own)
{
    struct records *records = &device->records;
    records->connection = own->connection;
    records->nonce = own->nonce;
    device->connected_ms = own->connected_ms;
    device->expiry_s = own->expiry_s;
    device->will_events = own->will_events;
    device->will_delay_s = own->will_delay_s;
    device->needs_last_record = own->state == RECORD_CONNECTED;
    device->is_casual = own->expiry_s == 0 && own->will_events == 0;
    device->ended_ms =
        device->needs_last_record ? service_wall_ms(device_service(device)) : own->ended_ms;
    if (buffer_append(&device->will, own->will) ||
        receipts_inherit(&device->publishing.receipts, own->receipts)) {
        return ERR_MEMORY;
    }
    return records_absorb(device, true);
}

void ending_recover(struct device *device)
{
    const struct session_record *newest = records_next_held(device, NULL);
    while (newest && !login_may_take_over(&newest->login, &device->login)) {
        newest = records_next_held(device, newest);
    }
    if (!newest || event_id_compare(newest->id, device->recovered) != 0 || adopt(device, newest)) {
        device->state = DEVICE_DONE;
    } else {
        plan_write(device, 0);
    }
}

// The will is due when its delay has passed, or the session ends.
static int64_t will_wait_ms(const struct device *device)
{
    uint64_t due_ms =
        device->ended_ms + (uint64_t)MIN(device->will_delay_s, device->expiry_s) * 1000;
    uint64_t now_ms = service_wall_ms(device_service(device));
    return due_ms > now_ms && due_ms > device->ended_ms ? (int64_t)(due_ms - now_ms) : 0;
}

static void begin_write(struct device *device)
{
    const struct service *service = device_service(device);
    bool is_will_due = device->will_events > 0 && will_wait_ms(device) == 0;
    if (is_will_due && !service_knows_tokens(service)) {
        plan_write(device, RETRY_MS);
        return;
    }
    if (!is_will_due && !device->needs_last_record) {
        plan_write(device, MIN(will_wait_ms(device), LOOK_MS_MAX));
        return;
    }
    struct bytes will = buffer_bytes(&device->will);
    if (is_will_due && !device->is_administrator &&
        !login_may_publish(service, &device->login, will)) {
        device->will_events = 0;
    } else if (is_will_due &&
               publishing_add_events(&device->publishing, will, device->will_events)) {
        plan_write(device, RETRY_MS);
        return;
    }
    device->is_will_sent = is_will_due && device->will_events > 0;
    device->records.need = RECORD_NEEDED;
    device->needs_last_record = true;
    device->state = DEVICE_ENDING;
}

static void end_write(struct device *device)
{
    if (device->publishing.has_failed) {
        device->publishing.has_failed = false;
        device->is_will_sent = false;
        plan_write(device, RETRY_MS);
        return;
    }
    device->needs_last_record = false;
    counter_add(&service_metrics(device_service(device))->mqtt_wills, device->is_will_sent);
    if (device->will_events > 0 && !device->is_will_sent) {
        plan_write(device, 0);
    } else {
        device->state = DEVICE_DONE;
    }
}

void ending_advance(struct device *device)
{
    if (device->is_superseded) {
        device->state = DEVICE_DONE;
        return;
    }
    if (device->state == DEVICE_ENDING && device->records.need != RECORD_NEEDED &&
        publishing_is_idle(&device->publishing)) {
        end_write(device);
    }
    if (device->state == DEVICE_DELAYING &&
        instant_reached(device->records.due, service_now(device_service(device)))) {
        begin_write(device);
    }
    if (device->state == DEVICE_DELAYING) {
        device_wake_at(device, device->records.due);
    }
}
