#include "server/frontend/mqtt/device_turn.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/hash.h"
#include "server/frontend/mqtt/admission.h"
#include "server/frontend/mqtt/budget.h"
#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/ending.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/records.h"
#include "server/frontend/mqtt/repeats.h"
#include "server/frontend/mqtt/retained.h"
#include "server/frontend/mqtt/subscribing.h"
#include "server/session/access/absent_login.h"
#include "server/session/node_facts.h"
#include "server/session/readiness.h"

enum {
    TURN_WORK = 64 * 1024, // about a millisecond
    PREDECESSOR_MS = 300,  // for an ending at another node, which may wait for a patient produce
    PREDECESSOR_MS_MAX = 10000,
    PREDECESSOR_LOOK_MS = 20,
    RELOADS_MAX = 32,
};

struct device *device_new(struct broker *broker)
{
    struct service *service = broker->service;
    struct device *device = calloc(1, sizeof *device);
    if (!device) {
        return NULL;
    }
    device->broker = broker;
    list_init(&device->link);
    list_init(&device->await_link);
    list_init(&device->records.held);
    filter_set_init(&device->filters, &broker->filters_bytes, service_seed(service));
    publishing_init(&device->publishing);
    device->records.nonce = (uint64_t)broker->mark << 32 | ++broker->devices_made;
    return device;
}

static bool is_recovered(const struct device *device)
{
    return !event_id_is_none(device->recovered);
}

static atomic_uint *endings_of(const struct device *device)
{
    return &device->broker->shared->ending[device->node.hash % MQTT_ENDING_BUCKETS];
}

static atomic_uint *registrations_of(const struct device *device)
{
    return &device->broker->shared->registering[device->node.hash % MQTT_ENDING_BUCKETS];
}

static atomic_uint_fast64_t *ticket_of(const struct device *device)
{
    return &device->broker->shared->tickets[device->node.hash % MQTT_TICKET_BUCKETS];
}

// A casual client has its CONNACK already, and may not read it.
static bool needs_ticket(const struct device *device)
{
    return !device->is_casual && device->state != DEVICE_DONE &&
           event_id_is_none(device->records.connection) &&
           (device->state == DEVICE_REGISTERING || device->publishing.open_count > 0);
}

// Tells a stopping node, the client's next connection and the recovery whether they should wait for
// the device.
static void publish_state(struct device *device)
{
    const enum device_state state = device->state;
    bool is_awaited = device->is_watched && state >= DEVICE_REGISTERING && state != DEVICE_DONE;
    bool is_ending = is_awaited && state >= DEVICE_CLOSING && !device->is_casual;
    if (device->is_awaited != is_awaited) {
        device->is_awaited = is_awaited;
        readiness_count_request(device_service(device), is_awaited ? 1 : -1);
    }
    if (device->is_counted_as_ending != is_ending) {
        device->is_counted_as_ending = is_ending;
        atomic_fetch_add(endings_of(device), is_ending ? 1u : -1u);
    }
    bool is_registering = is_awaited && state == DEVICE_REGISTERING;
    if (device->is_counted_as_registering != is_registering) {
        device->is_counted_as_registering = is_registering;
        atomic_fetch_add(registrations_of(device), is_registering ? 1u : -1u);
    }
    if (device->holds_ticket && !needs_ticket(device)) {
        device->holds_ticket = false;
        atomic_store(ticket_of(device),
                     MAX(device->ticket, device->records.connection.counter * 2));
    }
}

void device_free(struct device *device)
{
    struct broker *broker = device->broker;
    device->state = DEVICE_DONE;
    publish_state(device);
    budget_count(device);
    if (device->is_watched) {
        hash_table_remove(&broker->devices, &device->node);
    }
    broker->recovery.devices_count -= is_recovered(device);
    broker->repeats.devices_count -= device->records.repeat != NULL;
    list_remove(&device->link);
    list_remove(&device->await_link);
    timer_clear(service_timers(broker->service), &device->timer);
    delivery_end(device);
    records_deinit(device);
    publishing_deinit(&device->publishing);
    filter_set_deinit(&device->filters);
    session_close(device->session);
    buffer_deinit(&device->texts);
    buffer_deinit(&device->will);
    free(device->farewell_text);
    free(device);
}

// The watcher begins before the load, so no record is missed between the two.
void device_start(struct device *device)
{
    struct broker *broker = device->broker;
    if (device->state != DEVICE_AWAITING || !device->records.is_kept) {
        return;
    }
    if (broker->devices.count == 0 && !mqtt_reader_is_open(&broker->watcher) &&
        broker_copy_end(broker, &broker->watched)) {
        device_close_for_memory(device);
        return;
    }
    const struct session_key *key = &device->records.key;
    hash_table_insert(&broker->devices, &device->node,
                      hash64_keyed(bytes_of(key->text, sizeof key->text), device->filters.seed));
    device->is_watched = true;
    if (!device->is_id_assigned && service_has_other_members(broker->service)) {
        list_append(&broker->waiting, &device->await_link);
    }
    if (!list_is_empty(&device->await_link) || !mqtt_reader_is_open(&broker->watcher)) {
        session_wake(broker->session);
    }
}

bool device_has_closed(const struct device *device)
{
    return device->state == DEVICE_CLOSING && publishing_is_idle(&device->publishing);
}

void device_release(struct device *device)
{
    if (!is_recovered(device)) {
        device_close(device, CODE_SUCCESS, NULL);
    }
    device->output = NULL;
    list_append(&device->broker->orphans, &device->link);
    session_set_resident(device->session, device);
    budget_count(device);
}

static void take_items(struct device *device)
{
    struct session_item item;
    while (session_take(device->session, &item)) {
        if (!delivery_take_item(device, &item) && !records_take_item(device, &item)) {
            publishing_take_reply(device, &item.head);
        }
        block_unref(item.block);
    }
}

// Returns whether all records are held. A load waits for the record of the ticket's last holder.
static bool load_records(struct device *device)
{
    const struct service *service = device_service(device);
    if (mqtt_reader_is_open(&device->records.reader)) {
        return records_load(device);
    }
    device->ticket = atomic_load(ticket_of(device));
    if (device->ticket % 2 == 0 &&
        device->ticket / 2 <= version_vector_highest(service_served(service))) {
        return records_load(device);
    }
    device_wake_at(device, instant_add(service_now(service), duration_ms(PREDECESSOR_LOOK_MS)));
    return false;
}

// A node that has stood still finds a client's abandoned connections together with its last one.
// They take turns, or one would resume the session that another discards.
static void register_or_reload(struct device *device)
{
    const struct session_record *record = records_next_held(device, NULL);
    while (record && record->expiry_s == 0) {
        record = records_next_held(device, record);
    }
    device->holds_ticket = record && atomic_compare_exchange_strong(
                                         ticket_of(device), &device->ticket, device->ticket + 1);
    if (!record || device->holds_ticket) {
        admission_register(device);
    } else if (device->reloads_count++ < RELOADS_MAX) {
        device->state = DEVICE_LOADING;
        device_wake(device);
    } else {
        device_close(device, CODE_BUSY,
                     "too many connections are being opened: connect again later, and give each "
                     "client its own id");
    }
}

// A client often returns before the end of its previous connection is stored. It would then get its
// last messages again, and a will would be published twice, or after a DISCONNECT.
static void wait_for_predecessor(struct device *device)
{
    const struct instant now = service_now(device_service(device));
    const struct instant latest = instant_add(device->waits_until, duration_ms(PREDECESSOR_MS_MAX));
    if (!admission_expects_ending(device)) {
        register_or_reload(device);
    } else if (!instant_reached(device->waits_until, now)) {
        device_wake_at(device, device->waits_until);
    } else if (atomic_load(endings_of(device)) > 0 && !instant_reached(latest, now) &&
               !service_is_full(device_service(device))) {
        device_wake_at(device, instant_add(now, duration_ms(PREDECESSOR_LOOK_MS)));
    } else {
        device->has_waited = true;
        device->state = DEVICE_LOADING; // the watcher may be behind
        device_wake(device);
    }
}

// The client may have returned, with a first record that is not stored yet. The recovery would
// replace that record, and publish the will again.
static void wait_for_successor(struct device *device)
{
    if (atomic_load(registrations_of(device)) > 0) {
        device_wake_at(device, instant_add(service_now(device_service(device)),
                                           duration_ms(PREDECESSOR_LOOK_MS)));
    } else {
        device->state = DEVICE_LOADING;
        device_wake(device);
    }
}

static void end_load(struct device *device)
{
    if (device->records.repeat) {
        repeats_decide(device);
    } else if (is_recovered(device) && atomic_load(registrations_of(device)) > 0) {
        device->state = DEVICE_WAITING;
    } else if (is_recovered(device)) {
        ending_recover(device);
    } else if (device->has_waited) {
        register_or_reload(device);
    } else {
        device->state = DEVICE_WAITING;
        device->waits_until =
            instant_add(service_now(device_service(device)), duration_ms(PREDECESSOR_MS));
    }
}

static void advance_opening(struct device *device)
{
    if (device->state == DEVICE_AWAITING && list_is_empty(&device->await_link)) {
        device->state = is_recovered(device) ? DEVICE_WAITING : DEVICE_LOADING;
    }
    if (device->state == DEVICE_LOADING && (device->is_id_assigned || load_records(device))) {
        end_load(device);
    }
    if (device->state == DEVICE_WAITING) {
        (is_recovered(device) ? wait_for_successor : wait_for_predecessor)(device);
    }
    if (device->state == DEVICE_REGISTERING && (device->is_casual || records_catch_up(device))) {
        admission_welcome(device);
    }
}

static void check_node(struct device *device)
{
    const struct denial *denial = session_denial(device->session);
    if (readiness_is_shutting_down(device_service(device))) {
        device_close(device, device_code_of(device, WIRE_SHUTTING_DOWN), TEXT_NODE_STOPPING);
    } else if (denial) {
        device->will_events = session_has_revoked_login(device->session) ? 0 : device->will_events;
        device_close(device, device_code_of(device, denial->code), denial->text);
    }
}

void device_turn(struct device *device)
{
    int64_t work = TURN_WORK;
    check_node(device);
    retained_pause_if_slow(device);
    do {
        take_items(device);
        advance_opening(device);
        subscribing_watch_rights(device);
        records_judge(device);
    } while (device->state == DEVICE_CONNECTED && delivery_advance(device, &work) && work > 0);
    if (work <= 0) {
        device_wake(device);
    }
    if (!device->output && device_has_closed(device)) {
        ending_begin(device);
    }
    if (device->state == DEVICE_ENDING) {
        ending_advance(device);
    }
    if (device->state != DEVICE_DONE) {
        publishing_submit(device);
    }
    publish_state(device);
    budget_count(device);
}
