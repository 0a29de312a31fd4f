#include "server/frontend/mqtt/device_turn.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "server/frontend/mqtt/admission.h"
#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/ending.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/records.h"
#include "server/session/node_facts.h"
#include "server/session/readiness.h"

enum { TURN_WORK = 64 * 1024 }; // about a millisecond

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
    uint64_t *nonce = &device->records.nonce;
    if (!service_random(service, (uint8_t *)nonce, sizeof *nonce)) {
        *nonce = service_seed(service) + service_wall_ms(service) + (++broker->last_request << 44);
    }
    return device;
}

static void wake_namesakes(const struct device *device)
{
    const struct session_key *key = &device->records.key;
    for (struct device *other = device_next_with_key(device->broker, NULL, key); other;
         other = device_next_with_key(device->broker, other, key)) {
        if (other->state == DEVICE_AWAITING) {
            device_wake(other);
        }
    }
}

static void set_awaited(struct device *device, bool is_awaited)
{
    if (device->is_awaited != is_awaited) {
        device->is_awaited = is_awaited;
        readiness_count_request(device_service(device), is_awaited ? 1 : -1);
    }
}

void device_free(struct device *device)
{
    struct broker *broker = device->broker;
    set_awaited(device, false);
    if (device->is_watched) {
        hash_table_remove(&broker->devices, &device->node);
        wake_namesakes(device);
    }
    if (!list_is_empty(&device->link)) {
        list_remove(&device->link);
        broker->orphans_count--;
    }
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
    if (event_id_is_none(device->recovered)) {
        device_close(device, CODE_SUCCESS, NULL);
    }
    device->output = NULL;
    list_append(&device->broker->orphans, &device->link);
    device->broker->orphans_count++;
    session_set_resident(device->session, device);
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

// A client often returns while its last record and its will are on their way. Without them, it
// would get its last messages again, and publish that will a second time.
static bool has_ending_namesake(const struct device *device)
{
    const struct session_key *key = &device->records.key;
    for (const struct device *other = device_next_with_key(device->broker, NULL, key); other;
         other = device_next_with_key(device->broker, other, key)) {
        if ((other->state == DEVICE_CLOSING || other->state == DEVICE_ENDING) &&
            !other->is_casual && !other->is_superseded &&
            !event_id_is_none(other->records.connection)) {
            return true;
        }
    }
    return false;
}

static void advance_opening(struct device *device)
{
    if (device->state == DEVICE_AWAITING && list_is_empty(&device->await_link) &&
        !has_ending_namesake(device)) {
        device->state = DEVICE_LOADING;
    }
    if (device->state == DEVICE_LOADING && (device->is_id_assigned || records_load(device))) {
        (event_id_is_none(device->recovered) ? admission_register : ending_recover)(device);
    }
    if (device->state == DEVICE_REGISTERING &&
        (device->is_casual || !event_id_is_none(device->records.connection))) {
        admission_welcome(device);
    }
}

static void check_node(struct device *device)
{
    const struct denial *denial = session_denial(device->session);
    if (readiness_is_shutting_down(device_service(device))) {
        device_close(device, device_code_of(device, WIRE_SHUTTING_DOWN), TEXT_NODE_STOPPING);
    } else if (denial) {
        device_close(device, device_code_of(device, denial->code), denial->text);
    }
}

void device_turn(struct device *device)
{
    const enum device_state before = device->state;
    int64_t work = TURN_WORK;
    check_node(device);
    do {
        take_items(device);
        advance_opening(device);
        records_judge(device);
    } while (device->state == DEVICE_CONNECTED && delivery_advance(device, &work) && work > 0);
    if (work <= 0) {
        device_wake(device);
    }
    if (!device->output && device_has_closed(device)) {
        ending_begin(device);
    }
    if (device->state == DEVICE_ENDING || device->state == DEVICE_DELAYING) {
        ending_advance(device);
    }
    if (device->state != DEVICE_DONE) {
        publishing_submit(device);
    }
    if (device->state == DEVICE_DELAYING && before != DEVICE_DELAYING) {
        wake_namesakes(device);
    }
    set_awaited(device, device->is_watched && device->state >= DEVICE_REGISTERING &&
                            device->state <= DEVICE_ENDING);
}
