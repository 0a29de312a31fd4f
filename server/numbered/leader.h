// The leader's service: judges numbered produces in the order of their submission, builds the slots
// of the series from them, and finishes each request once a majority has confirmed its verdict.
// First loop only.
#pragma once

#include "proto/base/list.h"
#include "proto/model/events/block.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/requests/reply.h"
#include "replication/series_status.h"

struct key_probe;
struct leader;
struct read;
struct version_vector;

// Ties the requests of one connection together: after one has failed without being judged, the
// later ones fail with WIRE_NO_LEADER. It starts zeroed, and must outlive its requests.
struct leader_chain {
    uint64_t failed_at; // the serial of the first such request; 0: none
};

// The submitter owns the request and the bytes that it points to, and leaves both alone from
// leader_submit until `finished` is called.
struct leader_request {
    struct ballot ballot; // of the term that is to judge it
    uint64_t clock;       // the new ids lie above this counter
    bool is_barrier;      // stores nothing; the fields up to `results` are not read
    struct bytes name;
    struct bytes events; // validated, all of `name`, at most NUMBERED_BYTES_MAX
    uint32_t events_count;
    struct produce_conditions conditions; // checked
    // Checked as in request_numbered, or empty. With steps, the events may have any namespaces, and
    // `name` and `conditions` serve only the key of a transaction.
    struct bytes steps;
    uint32_t steps_count;
    uint8_t *results;           // gets STEP_RESULT_LENGTH bytes for each step
    struct leader_chain *chain; // may be NULL
    // Called by leader_turn or leader_shut_down, never by leader_submit. It may free the request,
    // and submit others.
    void (*finished)(struct leader_request *request);

    // Results. WIRE_UNKNOWN_OUTCOME: the events may have been stored. After any other error they
    // were not: WIRE_NO_LEADER, WIRE_BUSY, WIRE_DISK_FULL, WIRE_CORRUPT, WIRE_INTERNAL,
    // WIRE_TOO_LARGE, and WIRE_REFUSED, which is a verdict and does not break the chain.
    enum wire_error error; // 0: `verdict` holds
    struct produce_verdict verdict;
    struct event_id head; // the asking node answers once its log holds this id

    // The leader's; leader_submit sets them.
    struct list_node link;
    uint64_t serial;
    uint64_t round;
    uint8_t key_hash[KEY_HASH_LENGTH];
    struct cached_row *version_row;
    struct cached_row *producer_row;
    struct cached_row *older_row;
    struct leader_step *plan; // one for each step, while the request holds their rows
    uint32_t stored_events;   // counts each trimmed namespace as an event too
    bool has_timers;          // among its parts; it is known once the request holds its rows
    bool seeks_timers;        // it is a repeat, and holds the rows of the first attempt's timers

    struct reason reason; // a result; it comes last, because only an error touches it
};

// The leader's view of the node. The cluster's driver implements it, and tests script it.
struct leader_env {
    void *context;
    void (*series)(void *context, struct series_status *status_out);
    void (*propose)(void *context, struct block *slot); // NULL: a round without one
    void (*read)(void *context, struct read *read);     // comes back through leader_read
    // Of the newest chunk in the log; `series` is not ahead of it.
    uint64_t (*ordinal)(void *context);
    uint64_t (*clock)(void *context); // see store_clock
    // As store_refusal; ERR_BUSY: too few voters can store.
    int (*refusal)(void *context, struct reason *reason);
    uint64_t (*slot_time_ms)(void *context);
    void *(*compress_state)(void *context); // NULL: chunks stay plain
    void (*ask_for_turn)(void *context);
    // No chunk after this ordinal is of another actor than the series.
    uint64_t (*foreign_ordinal)(void *context, uint16_t series);
    const struct version_vector *(*vector)(void *context); // of the log
    size_t (*removals_pending)(void *context);             // see store_removals_pending
    // The counters of that series lie above the result, which may be 0. It is COUNTER_MAX if the
    // actor is a node.
    uint64_t (*series_start)(void *context, uint16_t series);
    // As store_probe_keys.
    void (*probe_keys)(void *context, uint64_t ordinal, struct key_probe *probes, uint32_t count);
    uint64_t (*holes_serial)(void *context, struct bytes name); // see store_holes_serial
    uint64_t (*timer_time_ms)(void *context);                   // see retention_timer_time
    // See store_timer_removals_serial.
    uint64_t (*timer_removals_serial)(void *context, struct bytes target);
    bool (*has_timers)(void *context);         // see store_has_timers
    uint64_t (*delay_start_ms)(void *context); // see retention_delay_start
    bool (*doubts_clock)(void *context);       // see retention_doubts_timer_time
};

struct leader_config {
    struct leader_env env;
    uint64_t seed;            // for keyed hashes
    size_t cache_bytes_max;   // of rows
    uint64_t lag_events_max;  // stored events that the index may lack; then further ones wait
    size_t request_bytes_max; // of all unfinished requests; further ones fail with WIRE_BUSY
};

// ERR_MEMORY.
int leader_new(const struct leader_config *config, struct leader **leader_out) MUST_CHECK;

// Takes a request. The next leader_turn goes on with it, so submit before that call of a turn.
void leader_submit(struct leader *leader, struct leader_request *request);

// Finishes confirmed requests, looks rows up, judges, and proposes the next slot.
void leader_turn(struct leader *leader);

// While `is_holding`, requests wait and are not judged. Those that were judged still finish.
void leader_hold(struct leader *leader, bool is_holding);

// Whether the end of the term would leave the outcome of a request unknown.
bool leader_has_judged(const struct leader *leader);

// Returns the memory of the unfinished requests, which is mostly their events.
size_t leader_request_bytes(const struct leader *leader);

// Returns the ms after which a timer needs a leader_turn, or UINT64_MAX if none does.
uint64_t leader_deadline_ms(const struct leader *leader);

// What this node has stored as a leader, since its start.
struct timer_counts {
    uint64_t set;
    uint64_t cancelled;
    uint64_t fired;
};
struct timer_counts leader_timer_counts(const struct leader *leader);

// Takes back a read of `env.read`.
void leader_read(struct leader *leader, struct read *read);

// Finishes all requests. Those submitted later fail in the next leader_turn.
void leader_shut_down(struct leader *leader);

// No request and no read may be unfinished. NULL is fine.
void leader_free(struct leader *leader);
