// Producing events.
//
// Events are collected in a batch, which is sent as one atomic request. An event is stored only
// once its result says so.
//
// When a connection is lost, the client repeats the unanswered requests by itself, in their order,
// and each is stored once. That needs no majority. Later requests wait for these, so that the order
// is kept. If the node that may have the events stays out of reach for 10 s, or no longer knows,
// the requests end with WEIR_ERR_UNKNOWN: their events may or may not be stored. They end so at
// once with WEIR_RECONNECT_NEVER, or with a node of version 1.3.0.
//
// A node that has just started accepts no events yet. With WEIR_RECONNECT_ALWAYS, the first
// produces on a connection then go to the next node, or wait: 7.5 s with the default
// `connect_timeout_ms`.
//
// A program that must never lose an event, and prefers to store some twice, sets `repeats` in its
// options. Requests that would end as unknown are then sent as new ones, in their order, and their
// results have `may_be_doubled`. While no node answers, the repeats go on beyond the 10 s. If a
// node cannot accept events now, or is busy, the client uses the next one, or tries again after a
// pause: `retries` is for this alone. A node with a full disk is left too, once for each address.
// If an event is refused all the same, those waiting behind it end with the same error, so that the
// program can continue from there.
//
// A produce with conditions (`expect`, `key` or `producer`) goes through the cluster's leader,
// needs a majority, and is stored once. Each call is a request of its own, and many may be under
// way. The client gives it a random key if it has no key or producer. Unless the client never
// reconnects, it sends unfinished ones again by itself, in their order, until `timeout_ms` is over.
// With `is_local`, a produce with a key is a plain produce instead.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// An event to produce. `size` is that of the struct, and the same for all elements of an array.
struct weir_draft {
    size_t size;
    const char *name; // namespace: 1 to 1024 bytes of UTF-8 without control characters; not
                      // "/$..."
    struct weir_bytes data;
    struct weir_id parent; // zeros: none
    const struct weir_attribute *attributes;
    size_t attributes_count; // at most 64
    // The event is removed this long after its timestamp, or a little later; 0: never. At most
    // 36500 days. It counts as an attribute, and needs format 2 and the right to trim.
    uint64_t ttl_ms;
};

struct weir_part_result;

// The result of a produce or a transaction. The views are valid as long as its notice, or during
// the callback.
struct weir_produced {
    uint64_t ticket; // of the call of weir_produce
    int err; // 0: stored. WEIR_ERR_UNKNOWN: maybe stored. Otherwise it is not stored, because of:
             // INVALID, LIMIT, FULL, TIMEOUT (the node did not reach `after` in time), BUSY,
             // DENIED (the node cannot accept events now), IO
    const char *text;         // why, for people; NULL if err is 0
    struct weir_id first;     // id of the first event; the counters of the others follow on
    uint32_t count;           // number of events in the call
    uint32_t nodes_durable;   // number of nodes known to have stored them durably
    bool is_not_after_parent; // its parent did not reach the node in time, so it may sort before
                              // it
    bool is_replicas_late;    // stored, but on fewer nodes than asked for within the time allowed
    void *context;            // as passed in

    // Of a produce with conditions. Its err may also be CONFLICT, STALE_EPOCH, SEQUENCE_GAP,
    // UNSUPPORTED (the node or the cluster needs an upgrade), or TIMEOUT (no leader got it in
    // time). Its nodes_durable is 0: a majority has the events.
    uint64_t number;       // of the first event; 0: the events have no numbers
    uint64_t timestamp_ms; // that the leader gave the events
    uint64_t version;      // the number of the last event; CONFLICT: the namespace's version
    uint64_t epoch;        // if has_sequence: the producer's epoch in this namespace,
    uint64_t sequence;     // and the last sequence stored in that epoch
    uint32_t stored_count; // equals `count`, unless a repeated request had other events
    bool is_repeat;  // an earlier request or attempt stored the events, and this is its result;
                     // also of a plain produce. `first` is zeros if a repeated sequence is too old
                     // to be found
    bool is_too_low; // CONFLICT: the expected version is below `version`; otherwise it is too high
    bool has_sequence;

    // Of a transaction (transaction.h).
    const struct weir_part_result *parts; // one for each part; NULL after an error or a repeat
    uint32_t parts_count;                 // 0 if `parts` is NULL
    uint32_t failed_part;                 // if has_failed_part: the index of the part to blame
    bool has_failed_part;
    bool is_plain_only; // that part is numbered, but its namespace has only plain events

    // Plain events were stored in a numbered namespace, where reads by number skip them.
    bool is_mixed;

    enum weir_detail detail; // of `err`

    uint64_t due_ms; // of a timer, whose id is `first`; UTC. 0 for other events, and in a repeat

    // Of timers.
    const char *warning; // NULL, or why the timers will be late, and what to do; for people
    // A repeat that has timers: one result for each part, or else NULL. They tell only `count`, the
    // `first` of a timer that waits or is cancelled, and in `removed`, whether that timer, or the
    // timer that a cancel names, is cancelled.
    const struct weir_part_result *repeated_parts;
    bool is_cancelled; // a repeat: the timer `first` was cancelled, so its event never appears

    // Of a plain produce.
    bool has_one_copy;   // `replicas` was 0, and no other member has confirmed the second copy
    bool may_be_doubled; // with `repeats`: an unanswered attempt may have stored the events too
};

typedef void weir_on_produced(struct weir *weir, const struct weir_produced *produced);

// The version of a namespace is the number of its last numbered event, or 0.
enum weir_expect {
    WEIR_EXPECT_NO_NUMBER = 0, // the events get no numbers
    WEIR_EXPECT_ANY = 1,
    WEIR_EXPECT_EXISTS = 2,  // the version is above 0
    WEIR_EXPECT_VERSION = 3, // the version is `version`; 0 for a new namespace
};

enum { WEIR_PRODUCER_BYTES_MAX = 255, WEIR_KEY_SEED_SIZE = 16 };
enum { WEIR_LEADER_ATTRIBUTES = 2, WEIR_LEADER_ATTRIBUTES_BYTES = 320 }; // room left in each event
#define WEIR_NUMBER_MAX ((UINT64_C(1) << 53) - 1) // also of epochs and sequences
#define WEIR_TIMEOUT_NEVER UINT32_MAX

// Events with different `after` or `replicas` do not share a batch.
struct weir_produce_options {
    size_t size;
    weir_on_produced *on_produced; // called from weir_next and the waits; NULL: the result
                                   // becomes a notice, unless it is waited for. A callback may
                                   // call anything except weir_next, the waits and weir_free
    void *context;                 // passed back with the result
    const char *after;             // cursor that the node must have reached; NULL: none
    uint32_t after_timeout_ms;     // 0: the node's default (1 s)
    uint32_t replicas; // answer once this many nodes have stored it durably; at most 16. 0: two,
                       // while a nearby member keeps up
    uint32_t replicas_timeout_ms; // with `replicas`: answer after this time in any case; 0: 5 s

    // Conditions. The events must have one namespace, at most 62 attributes each, and at most
    // 14 MiB together. `replicas` must be 0.
    uint64_t version;     // for WEIR_EXPECT_VERSION
    const char *key;      // of the produces with this key in a namespace, only the first is stored
    const char *producer; // instead of a key: the name of a producer that counts its produces
    uint64_t epoch;       // a higher epoch fences off the lower ones, and begins at sequence 0
    uint64_t sequence;    // one more for each produce to the namespace that was stored
    enum weir_expect expect;
    // After this time (0: 30 s) the produce ends with WEIR_ERR_UNKNOWN if any attempt may have been
    // stored, or else with WEIR_ERR_TIMEOUT; so do the unfinished produces with conditions after
    // it. A node that has not answered by then is left. For a plain produce, it can only shorten
    // the 10 s of repeats, and so the wait of later produces.
    uint32_t timeout_ms;

    // With one of these, each event becomes a timer (timers.h), and appears when that is due. The
    // rules for conditions apply, with at most 61 attributes, no `producer`, and no other `expect`
    // than WEIR_EXPECT_ANY. A time in the past, such as 1, fires at once. Ten years ahead is the
    // limit.
    uint64_t due_ms; // UTC
    uint64_t delay_ms;

    // With conditions, for a line that may not carry the whole request: it is sent in pieces, and
    // another attempt at the same node goes on where the last one was cut. So does the same call of
    // a new client, if it has a key or a producer. That costs a round trip.
    uint64_t is_resumable; // 0 or 1

    // Without conditions: each event counts as a produce of its own, although many share a request.
    // So other nodes, links and projections need not wait for all of them.
    uint64_t is_separate; // 0 or 1

    // With `key`: the connected node alone decides, and stores the events unless it has that key.
    // This needs no majority, and allows `replicas`, but no other condition and no timer. The
    // limits of conditions apply. The result has `is_repeat` and `stored_count`, or
    // WEIR_ERR_UNSUPPORTED if the node or the cluster's format needs an upgrade.
    uint64_t is_local; // 0 or 1
};

// Gives a client of weir_new the random bytes from which it makes keys, for example from
// getrandom(2). No two clients may have the same. Until then, it refuses a produce that has
// `expect` but no key or producer. Call it again if the process may have been
// restored from a snapshot, or its copies take each other's produces for repeats. weir_open does
// all this by itself.
WEIR_API void weir_seed_keys(struct weir *weir, const uint8_t seed[WEIR_KEY_SEED_SIZE]);

// Adds `count` events to the batch (1 to 65,536, of at most 16 MiB together, or a single larger
// one). They are stored together or not at all. No connection is needed yet. Results come in the
// order of the calls. `options` may be NULL; *ticket_out (may be NULL) identifies the result.
// WEIR_ERR_INVALID and WEIR_ERR_LIMIT: no node would accept one of the events, see
// weir_reason_text; nothing was added. WEIR_ERR_BUSY: too many events have no result yet: take
// results and try again. WEIR_ERR_UNSUPPORTED, WEIR_ERR_MEMORY; or the error with which this client
// ended.
WEIR_API int weir_produce(struct weir *weir, const struct weir_draft *drafts, size_t count,
                          const struct weir_produce_options *options,
                          uint64_t *ticket_out) WEIR_MUST_CHECK;

// Like weir_produce, with the event's id as the parent of each draft; their own parents are
// ignored.
WEIR_API int weir_respond(struct weir *weir, const struct weir_event *event,
                          const struct weir_draft *drafts, size_t count,
                          const struct weir_produce_options *options,
                          uint64_t *ticket_out) WEIR_MUST_CHECK;

// Closes the batch: it is sent as soon as the connection can take it.
WEIR_API void weir_flush(struct weir *weir);

// How many events have no result yet, or one that was not handed out yet.
WEIR_API uint64_t weir_pending(const struct weir *weir);

// How many bytes of resumable requests the nodes have confirmed to this client. If it has grown, an
// attempt without a result has made progress.
WEIR_API uint64_t weir_resumed_bytes(const struct weir *weir);

// The maximum size of the data of one event, as the node last announced it; before that, 1 MiB.
WEIR_API uint64_t weir_data_bytes_max(const struct weir *weir);

// Why the last call on this client was refused, for people. Valid until the next call. Never NULL.
WEIR_API const char *weir_reason_text(const struct weir *weir);

// The detail of the last error that a node has sent. It serves where a function returns a node's
// error without a result, as weir_wait_settled does, or weir_next when the client has ended.
WEIR_API enum weir_detail weir_last_detail(const struct weir *weir);

#ifdef __cplusplus
}
#endif
