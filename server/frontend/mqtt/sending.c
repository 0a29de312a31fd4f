#include "server/frontend/mqtt/sending.h"

#include <sys/param.h>

#include "server/session/member_clocks.h"
#include "server/session/node_facts.h"

enum { PAYLOAD_COPIED_MAX = 4096 };

bool sending_begin(struct mqtt_sending *sending, struct device *device,
                   const struct mqtt_reader *reader, const struct mqtt_event *read)
{
    *sending = (struct mqtt_sending){
        .reader = reader, .read = *read, .since_ms = UINT64_MAX, .since_counter = UINT64_MAX};
    buffer_clear(&device->broker->subscription_ids);
    return message_of_event(&read->event, &sending->message);
}

void sending_add_filter(struct mqtt_sending *sending, struct device *device,
                        const struct mqtt_filter *filter)
{
    if ((filter->options & FILTER_NO_LOCAL) &&
        bytes_equal(sending->message.client_id, device->client_id)) {
        return;
    }
    sending->has_filter = true;
    sending->is_queued |= filter->was_qos_1 && sending->message.qos > 0;
    sending->options |= filter->options;
    sending->since_ms = MIN(sending->since_ms, filter->since_ms);
    sending->since_counter = MIN(sending->since_counter, filter->since_counter);
    const uint32_t id = filter->subscription_id;
    if (id != 0 && buffer_append(&device->broker->subscription_ids, bytes_of(&id, sizeof id))) {
        device_close_for_memory(device);
    }
}

void sending_count_skipped(struct device *device)
{
    counter_add(&service_metrics(device_service(device))->mqtt_skipped, 1);
}

// Returns false if the message has expired.
static bool find_time_left(const struct mqtt_sending *sending, const struct device *device,
                           uint64_t now_ms, uint32_t *left_s_out)
{
    uint64_t stored_ms;
    (void)member_clocks_translate(device_service(device), sending->read.id.actor,
                                  sending->read.timestamp_ms, &stored_ms);
    uint64_t age_s = now_ms > stored_ms ? (now_ms - stored_ms) / 1000 : 0;
    uint32_t expiry_s = sending->message.expiry_s;
    *left_s_out = age_s < expiry_s ? expiry_s - (uint32_t)age_s : 0;
    return age_s < MAX(expiry_s, 1); // an expiry of 0 still reaches the connected clients
}

// A large payload is sent from its block, which other clients share.
static int append_payload(const struct mqtt_sending *sending, struct device *device)
{
    struct bytes payload = sending->read.event.data;
    struct block *block = sending->reader->block;
    if (payload.length <= PAYLOAD_COPIED_MAX) {
        return buffer_append(&device->broker->packets, payload);
    }
    device_send_packets(device, 0);
    if (device->state != DEVICE_CONNECTED) {
        return ERR_MEMORY;
    }
    return output_add_block(device->output, block_ref(block), (size_t)(payload.data - block->data),
                            payload.length);
}

bool sending_finish(struct mqtt_sending *sending, struct device *device, enum sending_kind kind,
                    uint64_t now_ms)
{
    struct broker *broker = device->broker;
    struct mqtt_window *window = &device->filters.window;
    bool keeps_flag = sending->message.is_retained && (sending->options & FILTER_KEEPS_RETAIN_FLAG);
    struct message_delivery delivery = {
        .qos = sending_qos(sending),
        .is_retained = kind == SEND_RETAINED || keeps_flag,
        .subscription_ids = (const uint32_t *)(void *)broker->subscription_ids.data,
        .subscription_ids_count = (uint32_t)(broker->subscription_ids.length / sizeof(uint32_t)),
    };
    if (sending->message.has_expiry &&
        !find_time_left(sending, device, now_ms, &delivery.expiry_s)) {
        sending_count_skipped(device);
        return true;
    }
    const struct event_id id = kind == SEND_LIVE ? sending->read.id : (struct event_id){0};
    if (delivery.qos > 0) {
        delivery.packet_id = window_find_id(window, id, device->receive_max, &delivery.is_repeat);
        if (delivery.packet_id == 0) {
            return false;
        }
    }
    int outcome = message_append_head(&broker->packets, &device->receiver, &sending->read.event,
                                      &sending->message, &delivery);
    if (outcome == MESSAGE_TOO_LARGE) {
        sending_count_skipped(device);
        return true;
    }
    if (outcome < 0 || append_payload(sending, device) ||
        (delivery.qos > 0 && window_add(window, id, delivery.packet_id))) {
        buffer_clear(&broker->packets); // it may end inside a packet
        device_close(device, CODE_SUCCESS, NULL);
        return false;
    }
    counter_add(&service_metrics(broker->service)->traffic[PROTOCOL_MQTT].events_sent, 1);
    return true;
}
