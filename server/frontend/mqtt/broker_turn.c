#include "server/frontend/mqtt/broker_turn.h"

#include <assert.h>
#include <stdlib.h>

#include "server/frontend/mqtt/claims.h"
#include "server/frontend/mqtt/device_turn.h"
#include "server/frontend/mqtt/records.h"
#include "server/frontend/mqtt/recovery.h"
#include "server/frontend/mqtt/repeats.h"
#include "server/session/node_facts.h"
#include "server/session/readiness.h"

enum {
    OWNERS_PER_TURN_MAX = 256,
    RECORDS_PER_TURN_MAX = 4096,
    RETRY_MS = 250,
};

// --- The watcher -------------------------------------------------------------------------------

static int open_watcher(struct broker *broker)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer cursor = {0};
    if (version_vector_encode(&broker->watched, &cursor)) {
        return ERR_MEMORY;
    }
    struct request request = broker_subscribe_to(broker, bytes_of_text(SESSIONS_PREFIX "**"));
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = buffer_bytes(&cursor);
    return mqtt_reader_open(&broker->watcher, broker->session, &request);
}

static void show_record(struct broker *broker, const struct mqtt_event *read)
{
    struct session_key key;
    if (!session_key_of_name(read->event.name, &key)) {
        return;
    }
    for (struct device *device = device_next_with_key(broker, NULL, &key); device;
         device = device_next_with_key(broker, device, &key)) {
        records_take(device, read);
        if (!list_is_empty(&device->records.held) || device->state == DEVICE_REGISTERING) {
            device_wake(device);
        }
    }
}

static void watch_records(struct broker *broker)
{
    struct mqtt_reader *watcher = &broker->watcher;
    struct mqtt_event read;
    for (int i = 0; i < RECORDS_PER_TURN_MAX && mqtt_reader_peek(watcher, &read); i++) {
        show_record(broker, &read);
        // Without memory, the next watcher shows the record again.
        (void)!version_vector_raise(&broker->watched, read.id.actor, read.id.counter);
        mqtt_reader_pass(watcher, broker->session, &read);
    }
    if (broker->devices.count == 0) {
        mqtt_reader_close(watcher, broker->session);
    } else if (watcher->block) {
        session_wake(broker->session);
    } else if (watcher->has_ended) {
        mqtt_reader_close(watcher, broker->session);
        broker_postpone(broker, &broker->watch_at, RETRY_MS);
    } else if (!mqtt_reader_is_open(watcher) && broker_is_time(broker, broker->watch_at) &&
               open_watcher(broker) != 0) {
        broker_postpone(broker, &broker->watch_at, RETRY_MS);
    }
}

// --- The members -------------------------------------------------------------------------------

// The devices go on after a failure too: a node serves them with the records that it has.
static void end_await(struct broker *broker)
{
    broker->await_id = 0;
    LIST_FOR_EACH(&broker->awaited, link)
    {
        list_remove(link);
        device_wake(container_of(link, struct device, await_link));
    }
}

static void await_members(struct broker *broker)
{
    if (broker->await_id != 0 || list_is_empty(&broker->waiting)) {
        return;
    }
    list_append_all(&broker->awaited, &broker->waiting);
    broker->await_id = ++broker->last_request;
    if (session_await_members(broker->session, broker->await_id, WE_SHOW_THEIRS)) {
        end_await(broker);
    }
}

// --- Turns -------------------------------------------------------------------------------------

static void take_items(struct broker *broker)
{
    struct session_item item;
    while (session_take(broker->session, &item)) {
        const struct reply *head = &item.head;
        if (head->id == broker->watcher.id) {
            mqtt_reader_take(&broker->watcher, &item);
        } else if (head->id == broker->await_id) {
            end_await(broker);
        } else if (head->id == broker->recovery.reader.id) {
            recovery_take_item(broker, &item);
        }
        block_unref(item.block);
    }
}

static void serve_own(struct broker *broker)
{
    take_items(broker);
    if (readiness_is_shutting_down(broker->service)) {
        end_await(broker);
        return;
    }
    repeats_advance(broker);
    recovery_advance(broker);
    watch_records(broker);
    await_members(broker);
}

// A record that is still open at the shutdown is ended by the next run.
static void serve_orphan(struct broker *broker, struct device *device)
{
    if (!readiness_is_shutting_down(broker->service)) {
        device_turn(device);
    }
    if (device->state == DEVICE_DONE || readiness_is_shutting_down(broker->service)) {
        device_free(device);
        if (broker->devices.count == 0 && mqtt_reader_is_open(&broker->watcher)) {
            session_wake(broker->session);
        }
    }
}

static void serve_ready(struct resident *resident)
{
    struct broker *broker = container_of(resident, struct broker, resident);
    void *owner;
    for (int i = 0;
         i < OWNERS_PER_TURN_MAX && (owner = service_take_resident_ready(broker->service)) != NULL;
         i++) {
        if (owner == broker) {
            serve_own(broker);
        } else {
            serve_orphan(broker, owner);
        }
    }
}

// The devices end while their last records and their wills can still be stored.
static void close_devices(struct resident *resident)
{
    const struct hash_table *devices = &container_of(resident, struct broker, resident)->devices;
    for (struct hash_node *node = hash_table_walk(devices, NULL); node;
         node = hash_table_walk(devices, node)) {
        struct device *device = container_of(node, struct device, node);
        device_close(device, device_code_of(device, WIRE_SHUTTING_DOWN), TEXT_NODE_STOPPING);
        device_wake(device); // it may be waiting to retry its last record
    }
}

static void inherit_events(struct resident *resident)
{
    broker_plan_recovery(container_of(resident, struct broker, resident), RECOVER_ALL);
}

static void take_claims(struct resident *resident)
{
    claims_take(container_of(resident, struct broker, resident));
}

static void free_broker(struct resident *resident)
{
    struct broker *broker = container_of(resident, struct broker, resident);
    LIST_FOR_EACH(&broker->orphans, link)
    {
        device_free(container_of(link, struct device, link));
    }
    assert(broker->devices.count == 0 && broker->filters_bytes == 0);
    hash_table_deinit(&broker->devices, NULL);
    mqtt_reader_close(&broker->watcher, broker->session);
    mqtt_reader_close(&broker->recovery.reader, broker->session);
    session_close(broker->session);
    timer_clear(service_timers(broker->service), &broker->timer);
    version_vector_deinit(&broker->watched);
    version_vector_deinit(&broker->resident.inherited);
    buffer_deinit(&broker->packets);
    buffer_deinit(&broker->subscription_ids);
    free(broker);
}

static uint32_t take_mark(struct broker *broker)
{
    struct mqtt_shared *shared = broker->shared;
    unsigned undrawn = 0;
    atomic_compare_exchange_strong(&shared->first_mark, &undrawn,
                                   (uint32_t)broker_draw(broker) | 1);
    return atomic_load(&shared->first_mark) + atomic_fetch_add(&shared->brokers_count, 1);
}

struct broker *broker_of(struct service *service, const struct mqtt_settings *settings)
{
    struct broker *broker = NULL;
    if (service_resident(service)) {
        broker = container_of(service_resident(service), struct broker, resident);
    } else if ((broker = calloc(1, sizeof *broker)) != NULL) {
        broker->resident = (struct resident){.turn = serve_ready,
                                             .wind_down = close_devices,
                                             .free = free_broker,
                                             .inherit = inherit_events,
                                             .take_alert = take_claims};
        broker->service = service;
        broker->shared = settings && settings->shared ? settings->shared : &broker->unshared;
        broker->mark = take_mark(broker);
        broker->recovery.next_ms = UINT64_MAX;
        broker->course.wall_ms = service_wall_ms(service);
        broker->course.at = broker->watch_at = broker->recovery.at = service_now(service);
        list_init(&broker->orphans);
        list_init(&broker->waiting);
        list_init(&broker->awaited);
        service_set_resident(service, &broker->resident);
    }
    if (broker && !broker->session && broker_open_session(broker, broker, &broker->session)) {
        return NULL;
    }
    return broker;
}

int broker_recover(struct service *service, const struct mqtt_settings *settings)
{
    if (service_is_read_only(service)) {
        return 0;
    }
    struct broker *broker = broker_of(service, settings);
    if (!broker) {
        return ERR_MEMORY;
    }
    broker->recovery.takes_earlier_runs = true;
    broker_plan_recovery(broker, RECOVER_ALL);
    return 0;
}
