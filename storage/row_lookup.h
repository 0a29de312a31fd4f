// A question to the rows that the index derives from numbered events, and its answer. READ_ROWS
// (store.h) takes a batch of them.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/trimmed.h"

enum row_kind {
    ROW_VERSION,   // the last numbered event of the namespace
    ROW_NUMBER,    // the event with `number`; if it was given up as lost, the next numbered event
    ROW_PRODUCER,  // the newest request of a producer or key in the namespace
    ROW_FROM_TIME, // the first numbered event that is not before `from` (event_number_compare)
    // The timer whose id is in `producer` (event_id_encode_key), if its target is `name`, and it
    // waits or is cancelled. `row.id` is its id, and `row.time_ms` its due time. With another
    // target, only `is_known` and `row` are set.
    ROW_TIMER,
};

// An older sequence is found if the producer has stored at most so many requests since.
enum { ROW_SEQUENCES_BACK_MAX = 4096 };

struct row {
    struct event_id id; // of the event; PRODUCER: of the request's last event
    uint64_t number;    // of that event; PRODUCER: 0 if the request has no numbers
    uint64_t time_ms;   // of its "$n"; 0 without a number
    // PRODUCER
    uint64_t epoch;
    uint64_t sequence;
    uint32_t count; // events of the request
};

enum { NUMBER_RUNS_MAX = 256 };

// The ids and times of the numbers from `first` to `last`, as far as the index knows their events.
struct number_runs {
    uint64_t first;
    uint64_t last;
    // Each struct row is the last event of `count` with consecutive numbers and ids, and one time.
    struct buffer rows;
    bool has_bound; // the events below `first` are trimmed, or sort before `bound`
    struct event_number bound;
    uint32_t count_max; // a lookup reads at most so many runs; 0 means NUMBER_RUNS_MAX
};

// A search for absent numbers ends after so many runs with surviving events.
enum { ABSENT_RUNS_MAX = 16384 };

// The numbers whose events are gone, also through removals that are not the leader's trims.
struct absent_numbers {
    uint64_t serial;    // the removals up to this serial are taken into account
    uint64_t after;     // the numbers up to this one were not searched
    struct buffer gaps; // without counters (gaps.h); may be empty if only trims have left gaps
};

struct row_lookup {
    enum row_kind kind;
    struct bytes name;                // a valid namespace
    uint64_t number;                  // NUMBER
    struct event_number from;         // FROM_TIME
    enum producer_kind producer_kind; // PRODUCER: KEY or NAMED
    struct bytes producer;            // PRODUCER: the name, or the result of key_hash
    uint64_t epoch;                   // PRODUCER: of the request that is asked about
    uint64_t sequence;

    // VERSION may ask for more. The submitter owns both, and NULL asks for nothing.
    struct trimmed *trimmed; // its version is at least that of `row`
    bool tells_plain;        // `is_known` must not count removed events, which may take long
    bool counts_removals;    // other removals raise the floor of `trimmed` too, but not its counter
    // The runs begin at `number`, but above the floor of `trimmed`. If they have a bound, they
    // begin no earlier than one number before it.
    struct number_runs *runs;
    bool are_runs_optional; // they are not read if the namespace has numbers but no floor
    // With `trimmed`: gets up to `gaps_max` gaps from the number `window->first` on.
    struct gaps_window *window;
    uint32_t gaps_max;
    // With `trimmed`, and without `counts_removals`: it is brought up to date, except where
    // optional runs are not read, or where the result is `is_absent_stale`.
    struct absent_numbers *absent;
    uint64_t absent_version; // a search needs the rows up to this number

    // results
    bool is_found; // `row` is set
    bool is_known; // VERSION: the namespace has events; without a row, they are all plain
    // PRODUCER: `row` has this epoch and a higher sequence, and `older` is the request asked about.
    bool has_older;
    bool is_cancelled;       // TIMER
    bool is_absent_stale;    // the index has not reached `absent_version`
    struct event_id trim_id; // VERSION: the removal that `trimmed` is from, or the none id
    uint64_t trim_serial;    // its serial
    bool has_waited;         // the store's: for the rows of that removal's slot
    struct row row;
    struct row older;
};

// Asks whether an idempotency key is new. Unlike a lookup, it is answered from memory alone.
struct key_probe {
    struct bytes name;
    const uint8_t *key; // the result of key_hash
    bool is_new;        // a result; false means that a lookup must decide
    uint64_t hash;      // the index's
};
