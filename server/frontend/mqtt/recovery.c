// A search reads all records of the node, so the pause before the next one grows with their number.

#include "server/frontend/mqtt/recovery.h"

#include <stdio.h>
#include <sys/param.h>

#include "server/frontend/mqtt/device_turn.h"
#include "server/frontend/mqtt/ending.h"
#include "server/frontend/mqtt/repeats.h"
#include "server/session/node_facts.h"

enum {
    DEVICES_MAX = 128,
    RECORDS_PER_TURN_MAX = 1024,
    RECORDS_PER_PAUSE_MS = 10,
    STEP_MS = 10,
    PAUSE_MS = 250,
    RETRY_MS = 5000,
    LOOK_MS_MAX = 10000, // the wall clock may be set
};

static bool has_device(const struct broker *broker, const struct session_key *key,
                       const struct session_record *record)
{
    for (const struct device *device = device_next_with_key(broker, NULL, key); device;
         device = device_next_with_key(broker, device, key)) {
        if (device->records.nonce == record->nonce ||
            event_id_compare(device->recovered, record->id) == 0) {
            return true;
        }
    }
    return false;
}

// An old disk gets the later records of its node from the members, so an id cannot tell the run.
static bool is_of_this_loop(const struct broker *broker, const struct session_record *record)
{
    const uint32_t mark = (uint32_t)(record->nonce >> 32);
    const bool is_of_this_run = mark - atomic_load(&broker->shared->first_mark) <
                                atomic_load(&broker->shared->brokers_count);
    return is_of_this_run ? mark == broker->mark : broker->recovery.takes_earlier_runs;
}

// Whether the search is for this record. It plans another for a will that is due later. A will of a
// retired actor is wanted at once, and then waits in a record of this node.
static bool is_wanted(struct broker *broker, const struct session_record *record)
{
    if (record->id.actor != service_actor(broker->service)) {
        return version_vector_covers(&broker->resident.inherited, record->id) &&
               (record->state == RECORD_CONNECTED || record->will_events > 0);
    }
    if (!is_of_this_loop(broker, record)) {
        return false;
    }
    if (record->state == RECORD_REPEAT) {
        return true;
    }
    if (record->state == RECORD_CONNECTED) {
        return broker->recovery.from_ms == RECOVER_ALL;
    }
    if (record->will_events == 0) {
        return false;
    }
    const uint64_t now_ms = broker_look_at_clock(broker);
    const uint64_t delay_ms = ending_will_delay_ms(record->will_delay_s, record->expiry_s);
    const uint64_t due_ms = ending_latest_ms(broker, record, now_ms) + delay_ms;
    if (due_ms > now_ms) {
        broker_plan_recovery(broker, due_ms);
        return false;
    }
    // Unlike `due_ms`, this bound stays the same from one search to the next.
    return broker_steady_since_ms(broker, record->ended_ms, now_ms) + delay_ms >=
           broker->recovery.from_ms;
}

// ERR_MEMORY.
static int recover_record(struct broker *broker, const struct mqtt_event *read)
{
    struct session_record record;
    struct session_key key;
    if (session_record_decode(&read->event, read->id, read->timestamp_ms, &record) ||
        !session_key_of_name(read->event.name, &key) || !is_wanted(broker, &record) ||
        has_device(broker, &key, &record) ||
        (record.state == RECORD_REPEAT && !repeats_is_due(broker, &record))) {
        return 0;
    }
    struct device *device = device_new(broker);
    if (!device) {
        return ERR_MEMORY;
    }
    broker->recovery.devices_count++;
    device->recovered = read->id;
    device->records.is_kept = true;
    device->records.key = key;
    if (device_set_identity(device, record.client_id, record.address, &record.login) ||
        (record.state == RECORD_REPEAT && repeats_take(device, read)) ||
        broker_open_session(broker, device, &device->session)) {
        device_free(device);
        return ERR_MEMORY;
    }
    device_release(device);
    device_start(device);
    return 0;
}

static void fail_search(struct broker *broker)
{
    mqtt_reader_close(&broker->recovery.reader, broker->session);
    broker_plan_recovery(broker, broker->recovery.from_ms);
    broker_postpone(broker, &broker->recovery.at, RETRY_MS);
}

void recovery_take_item(struct broker *broker, struct session_item *item)
{
    if (item->head.kind == REPLY_ERROR) {
        fail_search(broker);
    } else {
        mqtt_reader_take(&broker->recovery.reader, item);
    }
}

static void begin_search(struct broker *broker)
{
    const struct service *service = broker->service;
    const uint64_t now_ms = broker_look_at_clock(broker);
    const uint64_t next_ms = broker->recovery.next_ms;
    if (next_ms > now_ms) {
        int64_t wait_ms = (int64_t)MIN(next_ms - now_ms, LOOK_MS_MAX);
        (void)broker_is_time(broker, instant_add(service_now(service), duration_ms(wait_ms)));
        return;
    }
    if (!service_has_heard_members(service)) { // the node may still fetch records of its own
        broker_postpone(broker, &broker->recovery.at, PAUSE_MS);
        return;
    }
    broker->recovery.next_ms = UINT64_MAX;
    if (!service_has_mqtt(service)) {
        return;
    }
    char pattern[SESSION_NAME_BYTES_MAX] = SESSIONS_PREFIX "**";
    if (next_ms != RECOVER_ALL || broker->resident.inherited.count == 0) {
        snprintf(pattern, sizeof pattern, SESSIONS_PREFIX "*/%u", service_actor(service));
    }
    struct request request = broker_subscribe_to(broker, bytes_of_text(pattern));
    request.subscribe.end = END_NOW;
    request.subscribe.is_latest = true;
    broker->recovery.from_ms = next_ms;
    broker->recovery.records_count = 0;
    if (mqtt_reader_open(&broker->recovery.reader, broker->session, &request) != 0) {
        fail_search(broker);
    }
}

// The clients may have moved to other nodes, whose records this node should get first.
static bool may_recover(const struct service *service)
{
    return service_has_heard_members(service) && service_knows_tokens(service) &&
           !service_is_full(service);
}

static void continue_search(struct broker *broker)
{
    struct mqtt_reader *reader = &broker->recovery.reader;
    if (reader->block && !may_recover(broker->service)) {
        broker_postpone(broker, &broker->recovery.at, PAUSE_MS);
        return;
    }
    struct mqtt_event read;
    for (int i = 0; i < RECORDS_PER_TURN_MAX && broker->recovery.devices_count < DEVICES_MAX &&
                    mqtt_reader_peek(reader, &read) && recover_record(broker, &read) == 0;
         i++) {
        broker->recovery.records_count++;
        mqtt_reader_pass(reader, broker->session, &read);
    }
    if (reader->block) {
        broker_postpone(broker, &broker->recovery.at, STEP_MS);
    } else if (reader->has_ended) {
        mqtt_reader_close(reader, broker->session);
        broker_postpone(broker, &broker->recovery.at,
                        PAUSE_MS + broker->recovery.records_count / RECORDS_PER_PAUSE_MS);
    }
}

void recovery_advance(struct broker *broker)
{
    bool is_searching = mqtt_reader_is_open(&broker->recovery.reader);
    if (!is_searching && broker->recovery.next_ms != UINT64_MAX &&
        broker->repeats.devices_count > 0) {
        broker_postpone(broker, &broker->recovery.at,
                        PAUSE_MS); // it would find their repeats again
    }
    if ((is_searching || broker->recovery.next_ms != UINT64_MAX) &&
        broker_is_time(broker, broker->recovery.at)) {
        (is_searching ? continue_search : begin_search)(broker);
    }
}
