// The window is given back in halves: while the second half travels the first is granted again, so
// a stream never waits for a round trip, and a grant is rare. Credit comes back only for what the
// program has taken: that is the back-pressure.

#include "client/core/client_subscription.h"

#include <stdlib.h>

#include "proto/base/limits.h"

static int merge(struct version_vector *into, struct bytes cursor)
{
    struct version_vector vector = {0};
    if (cursor.length == 0) {
        return 0;
    }
    int err = version_vector_decode(&cursor, &vector);
    err = err ? err : version_vector_merge(into, &vector);
    version_vector_deinit(&vector);
    return err;
}

int client_subscription_new(const struct request_subscribe *request, uint64_t id, uint64_t tag,
                            struct client_subscription **subscription_out)
{
    struct client_subscription *subscription = calloc(1, sizeof *subscription);
    if (!subscription) {
        return ERR_MEMORY;
    }
    subscription->id = id;
    subscription->tag = tag;
    subscription->window_bytes = request->credit_bytes;
    subscription->ends_now = request->end == END_NOW;
    int err = merge(&subscription->held, request->after.cursor);
    if (err == 0 && request->start == START_AT_CURSOR) {
        err = client_subscription_merge(subscription, request->start_cursor);
        subscription->has_cursor = true;
    }
    if (err == 0) {
        err = buffer_append(&subscription->accounted, request->accounted);
    }
    if (err != 0) {
        client_subscription_free(subscription);
        return err;
    }
    *subscription_out = subscription;
    return 0;
}

void client_subscription_free(struct client_subscription *subscription)
{
    if (subscription) {
        version_vector_deinit(&subscription->cursor);
        version_vector_deinit(&subscription->held);
        version_vector_deinit(&subscription->replayed);
        version_vector_deinit(&subscription->round);
        buffer_deinit(&subscription->accounted);
        free(subscription);
    }
}

int client_subscription_merge(struct client_subscription *subscription, struct bytes cursor)
{
    int err = merge(&subscription->cursor, cursor);
    subscription->has_cursor |= err == 0 && cursor.length > 0;
    return err;
}

// If a message has no accounted removals, the earlier ones stay true for its cursor.
int client_subscription_take_position(struct client_subscription *subscription,
                                      const struct reply *reply)
{
    int err = client_subscription_merge(subscription, reply->cursor);
    if (err == 0 && reply->kind == REPLY_SUBSCRIBED) {
        err = merge(&subscription->replayed, reply->subscribed.replayed);
    }
    if (err == 0 && reply->kind == DELIVERY_MARK) {
        err = merge(&subscription->round, reply->mark.round);
    }
    if (err != 0 || reply->accounted.length == 0) {
        return err;
    }
    buffer_clear(&subscription->accounted);
    return buffer_append(&subscription->accounted, reply->accounted);
}

// Without memory the cursor stays lower, which is still true.
void client_subscription_note_events(struct client_subscription *subscription,
                                     const struct events *events)
{
    if (events->taken > 0 && events->err == 0) {
        (void)!version_vector_merge_up_to(&subscription->cursor, &subscription->replayed,
                                          events->next - 2);
        const struct event_id last = {.counter = events->next - 1, .actor = events->actor};
        (void)!version_vector_merge_before(&subscription->cursor, &subscription->round, last);
    }
}

int client_subscription_note_held(struct client_subscription *subscription, struct bytes cursor)
{
    return merge(&subscription->held, cursor);
}

uint64_t client_subscription_consumed(struct client_subscription *subscription, size_t length)
{
    subscription->consumed_bytes += length;
    uint64_t consumed = subscription->consumed_bytes;
    if (subscription->is_ended || consumed < subscription->window_bytes / 2 || consumed == 0) {
        return 0;
    }
    subscription->consumed_bytes = 0;
    return consumed;
}
