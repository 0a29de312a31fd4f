// Reads a subscription event by event. It gives credit for one block at a time, so a reader that
// pauses holds up neither the session's other replies nor much memory.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "server/session/service.h"

// Zero-initialised is closed.
struct mqtt_reader {
    uint64_t id; // of the subscription; 0: closed
    struct block *block;
    size_t credit_bytes;
    struct bytes slices; // after the current one
    struct slice slice;  // its remaining events
    bool has_ended;      // the subscription has; a block may still be unread
};

struct mqtt_event {
    struct event event; // valid until the reader passes it
    struct event_id id;
    uint64_t timestamp_ms;
};

// Submits a SUBSCRIBE, whose credit it sets. Outcomes as session_submit.
int mqtt_reader_open(struct mqtt_reader *reader, struct session *session,
                     struct request *request) MUST_CHECK;

// Stops the subscription. Its END still comes.
void mqtt_reader_stop(const struct mqtt_reader *reader, struct session *session);

// Stops the subscription, and forgets its events. Its further items must be dropped.
void mqtt_reader_close(struct mqtt_reader *reader, struct session *session);

static inline bool mqtt_reader_is_open(const struct mqtt_reader *reader)
{
    return reader->id != 0;
}

static inline bool mqtt_reader_is_done(const struct mqtt_reader *reader)
{
    return reader->has_ended && !reader->block;
}

// Takes the block of an item of its subscription, and notes its end.
void mqtt_reader_take(struct mqtt_reader *reader, struct session_item *item);

// Returns false if no event is ready.
bool mqtt_reader_peek(const struct mqtt_reader *reader, struct mqtt_event *event_out);
void mqtt_reader_pass(struct mqtt_reader *reader, struct session *session,
                      const struct mqtt_event *event);
