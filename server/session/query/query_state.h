// The state of a query, which query.c runs, and the types of queries in query_types.c.
#pragma once

#include "proto/model/requests/request.h"
#include "server/session/query/last_read.h"
#include "server/session/query/page_read.h"
#include "server/session/query/read_age.h"
#include "server/session/query/read_guard.h"
#include "server/session/query/timers_read.h"
#include "server/session/query/version_lookup.h"
#include "server/session/waiter.h"

struct query {
    struct session *session;
    struct list_node link;       // of the session's queries
    struct list_node queue_link; // of those not started
    uint64_t id;
    const struct query_type *type;
    bool is_running;
    struct waiter waiter;
    struct instant waits_since; // for a held-back event
    struct read read;
    struct filter *filter; // NULL for GET, STRAND, VERSION and a single timer

    struct read_guard guard;
    struct read_age age;
    uint64_t as_of_serial;  // see gone_view_pin
    bool began_during_trim; // a trim was held back when the bounds were set

    union {
        struct version_lookup version;
        struct page_read page;
        struct last_read last;
        struct timers_query timers;
        struct event_id neighbor; // where the search begins
    };
};

#define TEXT_TOO_MANY_EVENTS "out of memory: ask for fewer events"

enum { QUERY_READ_DONE = 1 };

// Only `fill` and `answer` must be set. No function ends the query.
struct query_type {
    uint32_t weight;
    bool has_name;      // rather than patterns
    bool reads_stored;  // rather than the visible events
    bool awaits_trims;  // it looks for events in the log, so no row tells it of held-back ones
    bool may_end_empty; // after its last repeat, an empty result is sent too

    // Sets the filter and the first read. ERR_INVALID, ERR_LIMIT and ERR_DENIED come with a reason;
    // ERR_MEMORY.
    int (*fill)(struct query *query, const struct request *request, struct reason *reason);
    void (*deinit)(struct query *query);

    // Checks the session's rights after each read. By default they must cover the filter.
    bool (*is_allowed)(const struct query *query);

    // Takes a read that has succeeded. Returns 0 if `read` must be submitted again, QUERY_READ_DONE
    // or ERR_MEMORY.
    int (*advance)(struct query *query);

    // A type with these two is judged by its guard. `restart` prepares the first read again.
    enum read_result (*result)(const struct query *query);
    void (*restart)(struct query *query);

    void (*answer)(struct query *query); // also if the last read has found nothing
};

const struct query_type *query_type_of(enum request_kind kind);

// --- query_bounds.c ----------------------------------------------------------------------------

// Begins an attempt: limits the query to the events that are visible now. ERR_MEMORY.
int query_prepare(struct query *query) MUST_CHECK;

// The same after READ_REPEAT. The port has every removal that was acknowledged before the request,
// so this attempt ignores later ones, which would otherwise overtake it again.
int query_prepare_again(struct query *query) MUST_CHECK;

// Pins the view of the next read at `as_of_serial`, which it first raises after an erasure.
void query_pin_view(struct query *query);

// Returns the newest event that the read's rows name, or the none id. It may be held back.
struct event_id query_newest_of_rows(const struct query *query);

// Returns the newest trim of the query's namespaces that is held back, or the none id.
struct event_id query_held_back_trim(const struct query *query);

struct read_facts query_facts(const struct query *query);
