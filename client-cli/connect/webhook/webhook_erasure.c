// A notice does not name single events, so the node is asked for each. An event is dropped only if
// the node has reached its id and lacks it. In doubt it is sent.

#include "client-cli/connect/webhook/webhook_erasure.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/answer.h"
#include "proto/model/subscriptions/parked_event.h"

enum { TIMEOUT_MS = 5000, CURSOR_SIZE = 32 };

// A retried event has no mark if it has no room for one.
bool webhook_erasure_may_be_retry(const struct weir_event *event)
{
    struct weir_attribute attribute;
    size_t count = 2; // a parent and a time to live
    size_t bytes = 0;
    for (size_t at = 0; weir_event_attribute(event, &at, &attribute) == 0; count++) {
        bytes += attribute.key.length + attribute.value.length;
    }
    return !replay_mark_fits(count, bytes) ||
           weir_event_find(event, RETRY_ATTRIBUTE, &attribute) == 0;
}

static bool is_missing(struct weir *weir, struct weir_id id)
{
    char cursor[CURSOR_SIZE];
    snprintf(cursor, sizeof cursor, "@%" PRIu64 ".%u", id.counter, id.actor);
    const struct weir_request_options options = {.size = sizeof options, .after = cursor};
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_get(weir, id, &options, &ticket);
    return answer_await_success(weir, err, ticket, TIMEOUT_MS, &result, NULL) == ERR_NOT_FOUND;
}

void webhook_erasure_check(struct webhook_queue *queue, struct weir *weir, uint64_t place)
{
    LIST_FOR_EACH(&queue->deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        if (delivery->place == place && !delivery->may_be_retry && !delivery->is_erased) {
            delivery->is_erased = is_missing(weir, delivery->id);
        }
    }
}
