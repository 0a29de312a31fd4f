// Retries may be slow, as when a proxy waits before it answers 504. So they get at most half of the
// jobs, and take turns with new events.

#include "client-cli/connect/webhook/webhook_queue.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

#include "client-cli/common/views.h"
#include "proto/base/hash.h"

enum { QUICK_ANSWER_MS = 500 }; // less than the second for which a suspect is alone at first

long delivery_status(const struct delivery *delivery)
{
    return delivery->exchange.status >= 200 ? delivery->exchange.status : 0;
}

void delivery_describe_failure(const struct delivery *delivery, char out[WEBHOOK_FAILURE_SIZE])
{
    const struct http_exchange *exchange = &delivery->exchange;
    if (delivery_status(delivery) != 0) {
        snprintf(out, WEBHOOK_FAILURE_SIZE, "HTTP status %ld%s", exchange->status,
                 exchange->status / 100 == 3 ? "; redirects are not followed, so correct --to"
                                             : "");
    } else {
        snprintf(out, WEBHOOK_FAILURE_SIZE, "%s: %s%s",
                 exchange->has_sent_body ? "no answer" : "no connection", exchange->failure,
                 exchange->result == HTTP_UNTRUSTED ? "; check the certificate and --remote-ca"
                 : exchange->has_timed_out          ? "; if it is only slow, raise --timeout"
                                                    : "");
    }
}

struct webhook_answer delivery_answer(const struct delivery *delivery)
{
    return (struct webhook_answer){.status = delivery_status(delivery),
                                   .was_sent = delivery->exchange.has_sent_body,
                                   .retry_after_s = delivery->exchange.retry_after_s};
}

void delivery_end_request(struct delivery *delivery)
{
    http_exchange_end(&delivery->exchange);
    delivery->is_running = false;
}

void delivery_hold(struct delivery *delivery)
{
    delivery->outage.count_in_row++;
    delivery->outage.has_status = delivery_status(delivery) != 0;
    delivery_describe_failure(delivery, delivery->outage.reason);
    delivery_end_request(delivery);
}

// After a crash the group delivers an event alone, to see whether it was the cause. That lasts at
// most half of the ack wait, unless the event is extended meanwhile: then it lasts a whole ack
// wait, and twice as long after each crash. So a held event is extended later, and other keys go
// on.
struct instant delivery_extends_from(const struct delivery *delivery, uint32_t ack_wait_ms)
{
    if (delivery->attempt <= 1) {
        return delivery->arrived_at;
    }
    const int64_t delay_ms = delivery->tries.outages > 0 ? (int64_t)ack_wait_ms * 3 / 5
                                                         : MIN(QUICK_ANSWER_MS, ack_wait_ms / 3);
    return instant_add(delivery->arrived_at, duration_ms(delay_ms));
}

struct delivery *webhook_queue_find(struct webhook_queue *queue, struct weir_id id)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        if (weir_id_compare(delivery_of(link)->id, id) == 0) {
            return delivery_of(link);
        }
    }
    return NULL;
}

const struct delivery *webhook_queue_oldest_held(struct webhook_queue *queue)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        if (delivery_of(link)->tries.outages > 0) {
            return delivery_of(link);
        }
    }
    return NULL;
}

bool webhook_queue_uses_place(struct webhook_queue *queue, uint64_t place)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        if (delivery_of(link)->place == place) {
            return true;
        }
    }
    return false;
}

void webhook_queue_note_progress(struct webhook_queue *queue)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        delivery_of(link)->outage.count_in_row = 0;
    }
}

void webhook_queue_set_key(struct webhook_queue *queue, const struct weir_definition *definition)
{
    queue->key = definition->key;
    queue->key_components = definition->key_components;
    snprintf(queue->key_attribute, sizeof queue->key_attribute, "%s",
             definition->key == WEIR_KEY_ATTRIBUTE ? definition->key_attribute : "");
}

// Even without a group key, a single job sends its events in order.
static bool is_one_sequence(const struct webhook_queue *queue)
{
    return queue->key == WEIR_KEY_NONE && queue->jobs == 1;
}

static struct bytes first_components(struct bytes name, uint32_t count)
{
    size_t length = name.length > 0 && name.data[0] == '/';
    while (length < name.length && (name.data[length] != '/' || --count > 0)) {
        length++;
    }
    return bytes_of(name.data, length);
}

uint64_t webhook_queue_key(const struct webhook_queue *queue, const struct weir_event *event)
{
    struct weir_attribute found;
    switch (queue->key) {
    case WEIR_KEY_NAMESPACE:
        return hash64(bytes_from(event->name));
    case WEIR_KEY_COMPONENTS:
        return hash64(first_components(bytes_from(event->name), queue->key_components));
    case WEIR_KEY_ATTRIBUTE:
        return weir_event_find(event, queue->key_attribute, &found) == 0 && found.value.length > 0
                   ? hash64(bytes_from(found.value))
                   : 0;
    case WEIR_KEY_NONE:
        break;
    }
    return is_one_sequence(queue) ? 0 : event->id.counter << 16 | event->id.actor;
}

struct webhook_counts webhook_queue_count(struct webhook_queue *queue)
{
    struct webhook_counts counts = {0};
    size_t held_bytes = 0;
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        const struct delivery *delivery = delivery_of(link);
        counts.running += delivery->is_running;
        counts.waiting += !delivery->is_running;
        if (delivery->tries.outages == 0) {
            continue;
        }
        counts.held++;
        counts.running_retries += delivery->is_running;
        held_bytes += delivery->message.body.length;
        counts.spare_places += delivery->outage.has_status && !is_one_sequence(queue) &&
                               held_bytes <= WEBHOOK_HELD_BYTES_MAX &&
                               counts.spare_places < WEBHOOK_SPARE_PLACES_MAX;
    }
    return counts;
}

// The group no longer holds back the key of a removed event, but its successor must not overtake
// it.
static bool awaits_removed_event(struct webhook_queue *queue, const struct delivery *delivery)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        const struct delivery *earlier = delivery_of(link);
        if (earlier->gone_count == delivery->gone_count) {
            break;
        }
        if (earlier->key == delivery->key) {
            return true;
        }
    }
    return false;
}

struct delivery *webhook_queue_choose(struct webhook_queue *queue, struct instant now,
                                      struct instant *due_out)
{
    const struct webhook_counts counts = webhook_queue_count(queue);
    assert(counts.running <= queue->jobs);
    *due_out = INSTANT_NEVER;
    if (counts.running == queue->jobs) {
        return NULL;
    }
    const bool may_retry = 2 * counts.running_retries < queue->jobs;
    struct delivery *fresh = NULL;
    struct delivery *retry = NULL;
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        if (delivery->is_running) {
            continue;
        }
        if (delivery->tries.outages == 0) {
            fresh = fresh || awaits_removed_event(queue, delivery) ? fresh : delivery;
        } else if (may_retry && delivery->tries.retry_at.ns < due_out->ns) {
            retry = delivery;
            *due_out = delivery->tries.retry_at;
        }
    }
    queue->was_retry = instant_reached(*due_out, now) && !(fresh && queue->was_retry);
    return queue->was_retry ? retry : fresh;
}
