// Numbered events: the requests' conditions, the leader's verdicts, and the attributes that the
// leader writes into events (docs/event-sourcing.md; the layouts are in docs/protocol.md).
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event.h"
#include "proto/model/events/event_id.h"

// Every series has an actor from here on. A node may have one too, so this is only a quick first
// test for whether a chunk can hold the attributes below.
#ifndef SERIES_ACTOR_MIN // the simulator, which has arrays by actor, sets a low one
enum { SERIES_ACTOR_MIN = 60001 };
#endif

enum {
    PRODUCER_BYTES_MAX = 255, // of a producer's name, or of a key
    KEY_HASH_LENGTH = 16,
};
#define SEQUENCE_MAX (((uint64_t)1 << 53) - 1) // also of epochs and versions: exact in JSON

// The encoded events of one request. With the leader's attributes and the headers of their chunks,
// they stay within PRODUCE_BYTES_MAX.
#define NUMBERED_BYTES_MAX (14 * MIB)

// --- Requests ----------------------------------------------------------------------------------

enum expect_kind {
    EXPECT_NO_NUMBER = 0, // the events get no numbers; the request must have a key or a producer
    EXPECT_ANY = 1,
    EXPECT_EXISTS = 2,  // the version is above 0
    EXPECT_VERSION = 3, // "none" is version 0
};

enum producer_kind {
    PRODUCER_NONE = 0,
    PRODUCER_KEY = 1, // epoch and sequence are 0
    PRODUCER_NAMED = 2,
};

// The conditions under which the leader stores a produce. Its events have one namespace.
struct produce_conditions {
    enum expect_kind expect;
    uint64_t version; // EXPECT_VERSION
    enum producer_kind producer_kind;
    struct bytes producer; // the key or name as the client gave it: 1 to PRODUCER_BYTES_MAX bytes
    uint64_t epoch;
    uint64_t sequence;
};

// Frozen numbers of the protocol. Only STORED stores anything.
enum produce_outcome {
    OUTCOME_STORED = 0,
    OUTCOME_REPEATED = 1,     // an earlier request with this key or sequence stored the events
    OUTCOME_CONFLICT = 2,     // the namespace is not at the expected version
    OUTCOME_STALE_EPOCH = 3,  // the producer has used a higher epoch
    OUTCOME_SEQUENCE_GAP = 4, // the sequence is not the next one, or a new epoch is not at 0
};

struct produce_verdict {
    enum produce_outcome outcome;
    // STORED, REPEATED: the events. `first` is zero if a repeated sequence is too old to find.
    struct event_id first;
    uint32_t count;
    uint64_t number; // of the first event; 0: they have no numbers
    uint64_t time_ms;
    uint64_t version; // CONFLICT: the namespace's last number, or 0
    // With a named producer: its epoch and the last sequence stored in that epoch, if it has any.
    bool has_sequence;
    uint64_t epoch;
    uint64_t sequence;
};

// Checks conditions from outside: kinds, lengths and ranges, and that a produce without numbers has
// a key or a producer. ERR_INVALID, with a reason.
int produce_conditions_check(const struct produce_conditions *conditions,
                             struct reason *reason) MUST_CHECK;

// The first bytes of the key's SHA-256.
void key_hash(struct bytes key, uint8_t out[KEY_HASH_LENGTH]);

// The same for a local key. It differs from the key_hash of every key.
void local_key_hash(struct bytes key, uint8_t out[KEY_HASH_LENGTH]);

// --- Attributes --------------------------------------------------------------------------------

#define ATTRIBUTE_NUMBER "$n"
#define ATTRIBUTE_BY "$by"

// "$n", in every numbered event.
struct event_number {
    uint64_t number; // from 1
    uint64_t time_ms;
};

// Orders by time, then by number; <0, 0, >0. In a namespace neither of them falls.
static inline int event_number_compare(struct event_number a, struct event_number b)
{
    if (a.time_ms != b.time_ms) {
        return a.time_ms < b.time_ms ? -1 : 1;
    }
    return a.number < b.number ? -1 : a.number > b.number;
}

// "$by", in the last event of a request that has a key or a producer. Outside a series, it is the
// only one of these attributes, and has a local key.
struct event_origin {
    enum producer_kind kind;
    struct bytes producer; // the name, or KEY_HASH_LENGTH bytes of the key's SHA-256
    uint64_t epoch;
    uint64_t sequence;
    uint32_t count; // events of the request
};

// The leader adds at most so much to an event.
enum { NUMBERED_ATTRIBUTES = 2, NUMBERED_ATTRIBUTES_BYTES_MAX = 320 };

// Read the attribute of a well-formed event; false if it has none. The producer points into the
// event.
bool event_number_of(const struct event *event, struct event_number *number_out);
bool event_origin_of(const struct event *event, struct event_origin *origin_out);

// A quick first test for event_origin_of, for an event without a number.
static inline bool event_may_have_local_key(const struct event *event)
{
    enum { HEAD_MAX = 3 + 2 + sizeof ATTRIBUTE_BY }; // of the array and the key, and that key
    const struct bytes attributes = event->attributes;
    return attributes.length > HEAD_MAX && memchr(attributes.data, '$', HEAD_MAX) != NULL;
}

// The number of the event with this id, or 0. For most plain events this is one comparison.
static inline uint64_t event_number_or_0(struct event_id id, const struct event *event)
{
    struct event_number found;
    return id.actor >= SERIES_ACTOR_MIN && event_number_of(event, &found) ? found.number : 0;
}

// Checks that a valid event from a client leaves room for the leader's attributes. ERR_LIMIT, with
// a reason.
int event_check_room(const struct event *event, struct reason *reason) MUST_CHECK;

// Appends an event that passed event_check_room, with "$n" and "$by" in front of its own
// attributes. Either may be NULL. ERR_MEMORY leaves `out` as it was.
int event_append_numbered(struct buffer *out, const struct event *event,
                          const struct event_number *number,
                          const struct event_origin *origin) MUST_CHECK;

// Appends a well-formed event without "$n" and "$by". ERR_MEMORY leaves `out` as it was.
int event_append_stripped(struct buffer *out, const struct event *event) MUST_CHECK;

// As event_validate, for an event in a chunk of a series: it may begin with well-formed "$n" and
// "$by", and has no other attribute of the system.
int event_validate_numbered(const struct event *event, uint64_t data_bytes_max,
                            struct reason *reason) MUST_CHECK;

// The same for a user's event in any other chunk: it may begin with the "$by" of a key.
int event_validate_plain(const struct event *event, uint64_t data_bytes_max,
                         struct reason *reason) MUST_CHECK;
