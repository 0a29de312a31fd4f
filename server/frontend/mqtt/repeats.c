// A repeat has a name of its own, so moves, clean starts and deletions of its session do not touch
// it. The recovery gives it to one loop, which replaces it with an empty record.

#include "server/frontend/mqtt/repeats.h"

#include "proto/model/removal/ttl.h"
#include "server/frontend/mqtt/records.h"
#include "server/frontend/mqtt/witnesses.h"
#include "server/session/node_facts.h"

enum {
    TICKS_MS = 3000, // then the node's counter exceeds all that were issued beyond a cut before
    LOOK_MS = 250,
    DECIDED_LIFE_MS = 3 * 24 * 3600 * 1000, // the keeper removes the replaced record long before
};

// The first byte is not valid UTF-8, so no client id has this key.
static int append_under_own_key(struct buffer *out, const struct session_record *record,
                                uint16_t actor, uint64_t now_ms)
{
    uint8_t unique[1 + 8 + 8 + 2] = {0xff};
    store_be64(unique + 1, record->nonce);
    store_be64(unique + 9, record->connected_ms);
    memcpy(unique + 17, record->receipts.data, 2);
    struct session_key key;
    int err = session_key_init(&key, bytes_of(unique, sizeof unique));
    return err ? err : session_record_append(out, record, &key, actor, now_ms);
}

int repeats_append(const struct device *device, uint16_t packet_id, uint64_t hash,
                   struct bytes event, struct buffer *out)
{
    const struct service *service = device_service(device);
    const uint64_t now_ms = service_wall_ms(service);
    uint8_t receipt[RECEIPT_LENGTH] = {0};
    store_be16(receipt, packet_id);
    store_be64(receipt + 2, hash);
    const struct session_record repeat = {
        .client_id = device->client_id,
        .state = RECORD_REPEAT,
        .nonce = device->records.nonce,
        .connection = device->records.connection,
        .connected_ms = device->connected_ms,
        .keep_until_ms = now_ms + TTL_MS_MAX,
        .will = event,
        .will_events = 1,
        .receipts = bytes_of(receipt, sizeof receipt),
    };
    return append_under_own_key(out, &repeat, service_actor(service), now_ms);
}

// --- Waiting for the members -------------------------------------------------------------------

void repeats_await(struct broker *broker)
{
    if (broker->repeats.awaited_counter == 0) {
        broker->repeats.awaited_counter = service_clock(broker->service);
        broker->repeats.frontier = 0;
        broker_postpone(broker, &broker->repeats.at, TICKS_MS);
    }
}

void repeats_advance(struct broker *broker)
{
    if (broker->repeats.awaited_counter == 0 || !broker_is_time(broker, broker->repeats.at)) {
        return;
    }
    if (broker->repeats.frontier == 0) {
        broker->repeats.frontier = service_clock(broker->service);
    }
    if (service_frontier(broker->service) < broker->repeats.frontier) {
        broker_postpone(broker, &broker->repeats.at, LOOK_MS);
        return;
    }
    broker->repeats.settled_counter = broker->repeats.awaited_counter;
    broker->repeats.awaited_counter = 0;
    broker_plan_recovery(broker, RECOVER_ALL);
}

bool repeats_is_due(struct broker *broker, const struct session_record *repeat)
{
    if (repeat->id.counter > broker->repeats.settled_counter) {
        repeats_await(broker);
        return false;
    }
    struct bytes events = repeat->will;
    struct event event; // it waits for a restart if the limit has been lowered
    return event_next(&events, &event) == 0 &&
           event.data.length <= service_data_bytes_max(broker->service);
}

// --- Deciding ----------------------------------------------------------------------------------

int repeats_take(struct device *device, const struct mqtt_event *read)
{
    device->records.repeat = held_record_new(read);
    if (!device->records.repeat) {
        return ERR_MEMORY;
    }
    device->broker->repeats.devices_count++;
    device->is_casual = true;
    return session_key_init(&device->records.key, device->client_id);
}

void repeats_decide(struct device *device)
{
    const struct session_record *repeat = &device->records.repeat->record;
    struct testimony testimony = {0};
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        testimony_add(&testimony, record, repeat);
    }
    const bool is_new = !testimony_proves_repeat(&testimony);
    const uint64_t now_ms = service_wall_ms(device_service(device));
    const struct session_record decided = {
        .client_id = repeat->client_id,
        .state = RECORD_ENDED,
        .nonce = repeat->nonce,
        .connected_ms = repeat->connected_ms,
        .keep_until_ms = now_ms + DECIDED_LIFE_MS,
        .receipts = repeat->receipts,
    };
    struct publishing *publishing = &device->publishing;
    if ((is_new && buffer_append(&publishing->events, repeat->will)) ||
        append_under_own_key(&publishing->events, &decided, repeat->id.actor, now_ms)) {
        broker_plan_recovery(device->broker, RECOVER_ALL);
        device->state = DEVICE_DONE;
        return;
    }
    publishing->events_count = 1 + (is_new ? repeat->will_events : 0);
    device->state = DEVICE_ENDING;
}
