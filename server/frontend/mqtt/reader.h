// Reads a subscription event by event. It gives credit for one block at a time, so a reader that
// pauses holds up neither the session's other replies nor much memory.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "server/session/service.h"

// Zero-initialised is closed.
struct reader {
    uint64_t id; // of the subscription; 0: closed
    struct block *block;
    size_t credit_bytes;
    struct bytes slices; // after the current one
    struct slice slice;  // its remaining events
    bool has_ended;      // the subscription has; a block may still be unread
};

struct read_event {
    struct event event; // valid until the reader passes it
    struct event_id id;
    uint64_t timestamp_ms;
};

// Submits a SUBSCRIBE, whose credit it sets. Outcomes as session_submit.
int reader_open(struct reader *reader, struct session *session, struct request *request) MUST_CHECK;

// Stops the subscription. Its END still comes.
void reader_stop(const struct reader *reader, struct session *session);

// Stops the subscription, and forgets its events. Its further items must be dropped.
void reader_close(struct reader *reader, struct session *session);

static inline bool reader_is_open(const struct reader *reader)
{
    return reader->id != 0;
}

static inline bool reader_is_done(const struct reader *reader)
{
    return reader->has_ended && !reader->block;
}

// Takes the block of an item of its subscription, and notes its end.
void reader_take(struct reader *reader, struct session_item *item);

// Returns false if there is no event now.
bool reader_peek(const struct reader *reader, struct read_event *event_out);
void reader_pass(struct reader *reader, struct session *session, const struct read_event *event);
