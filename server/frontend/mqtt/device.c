// The small steps that all parts of a device use.

#include "server/frontend/mqtt/device.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "server/session/node_facts.h"

enum { SCRATCH_BYTES_KEPT = 256 * 1024, CLIENT_ID_SHOWN_MAX = 64 };

int device_set_identity(struct device *device, struct bytes client_id, struct bytes address,
                        const struct session_login *login)
{
    struct buffer *texts = &device->texts;
    assert(texts->length == 0 && client_id.length > 0);
    if (buffer_append(texts, client_id) || buffer_append(texts, address) ||
        buffer_append(texts, login->name)) {
        return ERR_MEMORY;
    }
    device->client_id = bytes_of(texts->data, client_id.length);
    device->address = bytes_of(texts->data + client_id.length, address.length);
    device->login = *login;
    device->login.name.data = device->address.data + address.length;
    return 0;
}

struct device *device_next_with_key(const struct broker *broker, const struct device *device,
                                    const struct session_key *key)
{
    const struct bytes text = bytes_of(key->text, sizeof key->text);
    struct hash_node *node =
        device
            ? hash_table_find_next(&device->node)
            : hash_table_find(&broker->devices, hash64_keyed(text, service_seed(broker->service)));
    for (; node; node = hash_table_find_next(node)) {
        struct device *next = container_of(node, struct device, node);
        if (memcmp(next->records.key.text, key->text, sizeof key->text) == 0) {
            return next;
        }
    }
    return NULL;
}

void device_wake(struct device *device)
{
    session_wake(device->session);
}

static void timer_expired(struct timer *timer)
{
    device_wake(container_of(timer, struct device, timer));
}

void device_wake_at(struct device *device, struct instant at)
{
    if (timer_is_set(&device->timer) && device->timer.at.ns <= at.ns) {
        return;
    }
    device->timer.expired = timer_expired;
    if (timer_set(service_timers(device_service(device)), &device->timer, at)) {
        device_wake(device);
    }
}

void device_send(struct device *device, struct bytes packets)
{
    if (!device->output || packets.length == 0) {
        return;
    }
    struct buffer *room = output_begin(device->output, packets.length);
    if (!room || buffer_append(room, packets) || output_commit(device->output)) {
        device_close_for_memory(device);
    }
}

void device_send_packets(struct device *device, int err)
{
    struct buffer *packets = &device->broker->packets;
    if (err) {
        device_close_for_memory(device);
    } else {
        device_send(device, buffer_bytes(packets));
    }
    buffer_clear(packets);
    if (packets->capacity > SCRATCH_BYTES_KEPT) {
        buffer_deinit(packets);
    }
}

void device_log(const struct device *device, const char *text)
{
    const struct node_env *env = service_env(device_service(device));
    struct bytes id = device->client_id;
    struct reason client;
    reason_set(&client, 0, "%.*s, client \"%.*s\"", (int)device->address.length,
               (const char *)device->address.data,
               (int)(id.length < CLIENT_ID_SHOWN_MAX ? id.length : CLIENT_ID_SHOWN_MAX),
               (const char *)id.data);
    env->log(env->context, LOG_INFO, "mqtt", "%s: %s", client.text, text);
}

void device_close(struct device *device, enum mqtt_code code, const char *why)
{
    if (device->state >= DEVICE_CLOSING) {
        return;
    }
    device->state = DEVICE_CLOSING;
    device->farewell = code;
    if (code != CODE_SUCCESS) {
        device->farewell_text = strdup(why);
    }
    if (code != CODE_SUCCESS && code != CODE_SHUTTING_DOWN) {
        device_log(device, why);
    }
    device_wake(device);
}

enum mqtt_code device_code_of(const struct device *device, enum wire_error error)
{
    if (error == WIRE_DENIED) {
        return CODE_NOT_AUTHORIZED;
    }
    if (!device->has_connack) {
        return CODE_UNAVAILABLE;
    }
    if (error == WIRE_SHUTTING_DOWN) {
        return CODE_SHUTTING_DOWN;
    }
    return error == WIRE_DISK_FULL || error == WIRE_TOO_LARGE ? CODE_QUOTA_EXCEEDED : CODE_BUSY;
}

void device_close_for_memory(struct device *device)
{
    device_close(device, CODE_BUSY, TEXT_NO_MEMORY);
}

void device_close_for_takeover(struct device *device)
{
    counter_add(&service_metrics(device_service(device))->mqtt_takeovers,
                device->state == DEVICE_CONNECTED);
    device_close(device, CODE_TAKEN_OVER,
                 "another connection has taken over this client id: give each client its own");
}

void device_close_for_error(struct device *device, const struct reply *error)
{
    assert(error->kind == REPLY_ERROR);
    struct reason why;
    reason_set(&why, 0, "%.*s", (int)error->error.text.length,
               (const char *)error->error.text.data);
    device_close(device, device_code_of(device, (enum wire_error)error->error.code), why.text);
}
