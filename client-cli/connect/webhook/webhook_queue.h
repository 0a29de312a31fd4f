// The events that a webhook has got from its subscription, and the choice of the next request.
#pragma once

#include "client-cli/common/http.h"
#include "client-cli/connect/webhook/webhook_message.h"
#include "client-cli/connect/webhook/webhook_pace.h"
#include "proto/base/list.h"
#include "proto/model/reading/attribute_match.h"

enum {
    WEBHOOK_FAILURE_SIZE = 200,
    WEBHOOK_SPARE_PLACES_MAX = 256,
    WEBHOOK_HELD_BYTES_MAX = 16 * 1024 * 1024, // of the events that get a spare place
};

// An event, from its arrival until it is acknowledged or refused. It is held after an outage.
struct delivery {
    struct list_node node;
    uint64_t place;
    struct weir_id id;
    uint32_t attempt;
    struct instant arrived_at;
    struct weir_id generation; // of the subscription; zeros: not known yet
    uint64_t key;              // from webhook_queue_key
    uint64_t gone_count;       // of the webhook, at its arrival
    struct webhook_message message;
    bool may_be_retry; // so its id is that of a copy, which the token may be unable to read
    bool is_erased;
    bool is_running;
    struct http_exchange exchange;
    struct webhook_tries tries;
    struct {
        uint32_t count_in_row; // since any delivery has succeeded, or was first held
        bool has_status;       // so the receiver may accept other events
        struct instant stuck_at;
        char reason[WEBHOOK_FAILURE_SIZE];
    } outage;
};

struct webhook_queue {
    struct list_node deliveries; // in the order of arrival
    size_t jobs;
    bool was_retry; // the last choice

    // The subscription's group key.
    enum weir_key key;
    uint32_t key_components;
    char key_attribute[ATTRIBUTE_NAME_BYTES_MAX + 1];
};

struct webhook_counts {
    size_t running;
    size_t running_retries;
    size_t waiting; // all that are not running
    size_t held;
    size_t spare_places; // that the worker needs beside one for each job
};

static inline struct delivery *delivery_of(struct list_node *link)
{
    return container_of(link, struct delivery, node);
}

// Returns the final status of the answer, even if the rest of it is missing, or 0.
long delivery_status(const struct delivery *delivery);
void delivery_describe_failure(const struct delivery *delivery, char out[WEBHOOK_FAILURE_SIZE]);
struct webhook_answer delivery_answer(const struct delivery *delivery);

void delivery_end_request(struct delivery *delivery);

// Ends the request too, and notes why it has failed.
void delivery_hold(struct delivery *delivery);

// Returns the time before which the event should not be extended.
struct instant delivery_extends_from(const struct delivery *delivery, uint32_t ack_wait_ms);

// These return NULL if there is no such delivery.
struct delivery *webhook_queue_find(struct webhook_queue *queue, struct weir_id id);
const struct delivery *webhook_queue_oldest_held(struct webhook_queue *queue);

bool webhook_queue_uses_place(struct webhook_queue *queue, uint64_t place);

// Keeps --once going while other events may still succeed.
void webhook_queue_note_progress(struct webhook_queue *queue);

void webhook_queue_set_key(struct webhook_queue *queue, const struct weir_definition *definition);

// Returns the same number for events that must keep their order.
uint64_t webhook_queue_key(const struct webhook_queue *queue, const struct weir_event *event);

struct webhook_counts webhook_queue_count(struct webhook_queue *queue);

// Returns the delivery to start now. Otherwise it returns NULL, and *due_out is the time of the
// next retry, or INSTANT_NEVER if an answer or an event must come first.
struct delivery *webhook_queue_choose(struct webhook_queue *queue, struct instant now,
                                      struct instant *due_out);
