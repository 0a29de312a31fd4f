// The copies of an event that a durable subscription has given up: the parked copy, and the retry
// copy with which the subscription gets it again (docs/internals/groups.md, "Retries").
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/subscriptions/subscription_event.h"

#define REPLAY_SUFFIX ".replay"
#define REPLAY_ATTRIBUTE "replay_of" // of a replayed event: the id of the original, as text
#define RETRY_ATTRIBUTE "retry_of"   // the same for a retried event

// The event that a copy stands for. Its views point into the copy.
struct original_event {
    struct event_id id;
    struct bytes name;
    struct bytes data;
    struct event_id parent;
    struct attribute attributes[ATTRIBUTES_MAX]; // without the parent and those of the system
    size_t attributes_count;
    bool may_lack_attributes; // the last attribute is `left_out`
};

// ERR_INVALID if the event is not a parked copy.
int parked_event_decode(const struct event *parked, struct original_event *original_out) MUST_CHECK;

// Replaces the attributes by those of `event`, into which they then point. ERR_INVALID.
int original_event_take_attributes(struct original_event *original,
                                   const struct event *event) MUST_CHECK;

// A retry copy has the attributes `was` and `from` of a parked copy. Its data is the original
// event, encoded. Appends both parts to empty buffers. `ttl_ms` may be 0. ERR_MEMORY, or ERR_LIMIT
// if the copy would be too large.
int retry_copy_encode(const struct original_event *original, uint64_t ttl_ms, struct buffer *data,
                      struct buffer *attributes) MUST_CHECK;

// Finds the original and its id. ERR_INVALID if the event is not a well-formed retry copy.
int retry_copy_decode(const struct event *copy, struct event *original_out,
                      struct event_id *id_out) MUST_CHECK;

// A prefix such as PARKED_NAMESPACE, and the name of a subscription.
struct copies_namespace {
    uint8_t bytes[sizeof PARKED_NAMESPACE + SUBSCRIPTION_NAME_BYTES_MAX];
};
struct filter_entry copies_namespace(const char *prefix, struct bytes name,
                                     struct copies_namespace *room);

// Returns the name of the subscription that keeps the progress of a replay of `name`: NAME.replay.
// A name that is too long for that is shortened, and gets a hash. The result ends with a zero byte.
struct replay_name {
    char text[SUBSCRIPTION_NAME_BYTES_MAX + 1];
};
struct bytes replay_name(struct bytes name, struct replay_name *room);

// Whether an event has room for a mark, such as RETRY_ATTRIBUTE. It has `count` attributes,
// including its parent and time to live, and the keys and values of the others have `bytes`.
static inline bool replay_mark_fits(size_t count, size_t bytes)
{
    enum { HEAD_BYTES_MAX = 8, ADDED_BYTES_MAX = 96 }; // the mark, the parent and the time to live
    return count < ATTRIBUTES_MAX &&
           bytes + count * HEAD_BYTES_MAX + ADDED_BYTES_MAX <= ATTRIBUTES_BYTES_MAX;
}

// Returns the first attribute with this key, or NULL.
const struct attribute *original_event_find(const struct original_event *original, const char *key);

// Adds the attribute `key` with the event's id, whose text is written to `id`. An earlier mark
// stays, so that every delivery of a job has the same one. An event without room gets no mark.
void original_event_mark(struct original_event *original, const char *key, bool has_ttl,
                         char id[EVENT_ID_TEXT_LENGTH + 1]);

// Whether a subscription can be given retries. A Redis group only delivers numbered events, and a
// subscription whose `names` match its own retry copies would get them twice.
bool subscription_takes_retries(struct bytes name, const struct subscription_definition *definition,
                                const struct filter *names);
