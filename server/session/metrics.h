// The numbers that a node keeps for monitoring (docs/monitoring.md).
#pragma once

#include "proto/base/latency.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/session/produce/refusals.h"
#include "server/session/service.h"

struct queued_produce;

// The counters of one loop. Only that loop writes them.
struct loop_metrics {
    struct {
        atomic_uint_fast64_t connections;
        atomic_uint_fast64_t events_received;
        atomic_uint_fast64_t events_sent;
        atomic_uint_fast64_t bytes_received;
        atomic_uint_fast64_t bytes_sent;
    } traffic[PROTOCOLS_COUNT];
    atomic_uint_fast64_t conflicts;
    atomic_uint_fast64_t relayed_skipped; // see missing_causes.h
    atomic_uint_fast64_t last_ids_skipped;
    atomic_uint_fast64_t single_copies; // produces with REMARK_ONE_COPY
    atomic_uint_fast64_t repeats_found; // and with REMARK_REPEATED
    struct latency_recorder plain_produces;
    struct latency_recorder numbered_produces;
    atomic_uint_fast64_t causes_skipped; // gaps that cause_watch.h has given up
    atomic_uint_fast64_t mqtt_missed;    // resumed sessions whose queued events were removed
    atomic_uint_fast64_t mqtt_skipped;   // deliveries left out for their age, expiry or size
    atomic_uint_fast64_t mqtt_expired;   // transient events that this node's keeper has removed
    atomic_uint_fast64_t mqtt_wills;
    atomic_uint_fast64_t mqtt_takeovers;
};

// The sums of all loops, and the numbers of the log that a status does not have.
struct node_metrics {
    uint64_t connections[PROTOCOLS_COUNT];
    uint64_t connections_max;
    uint64_t events_received[PROTOCOLS_COUNT];
    uint64_t events_sent[PROTOCOLS_COUNT];
    uint64_t bytes_received[PROTOCOLS_COUNT];
    uint64_t bytes_sent[PROTOCOLS_COUNT];
    uint64_t conflicts;
    uint64_t relayed_skipped;
    uint64_t last_ids_skipped;
    uint64_t single_copies;
    uint64_t repeats_found;
    uint64_t keys_doubled;
    struct refusal_counts refusals;
    struct latency_totals plain_produces;
    struct latency_totals numbered_produces;
    uint64_t causes_skipped;
    uint64_t mqtt_missed;
    uint64_t mqtt_skipped;
    uint64_t mqtt_expired;
    uint64_t mqtt_wills;
    uint64_t mqtt_takeovers;
    struct latency_totals syncs;
    uint64_t commit_ms; // the duration of the running commit so far, or 0
    uint64_t disk_reserve_bytes;
    uint64_t swept_events;
    uint64_t swept_bytes;
    uint64_t retention_backlog_bytes;
    uint64_t pace_bytes; // a second; 0 while producers are not slowed
    uint64_t timers_overdue_ms;
    uint64_t timers_set;
    uint64_t timers_cancelled;
    uint64_t timers_fired;
    struct reply_status status; // its views are valid until the next status of this loop
};

// Returns the word for labels and the audit log.
const char *protocol_name(enum protocol protocol);

// Whether this node is unfit or cut off from most members, so that a lag of 0 means nothing.
bool session_may_lack_events(const struct session *session);

// Needs no other loop. The caller checks session_may_monitor.
void metrics_read(struct service *service, struct node_metrics *metrics_out);

// Counts the events of whole chunks or slices in a block as sent.
void metrics_count_sent(struct service *service, enum protocol protocol, const struct block *block,
                        size_t offset, size_t length);

// Counts a produce that has got its result, and the events that it has stored.
void metrics_count_produce(const struct queued_produce *queued, uint32_t events_stored);

// A node reports its first subscriptions by name, and those of the others that are furthest behind.
enum { BACKLOGS_BY_NAME_MAX = 1000, BACKLOGS_BY_LAG_MAX = 1000 };

// A durable subscription that this node coordinates, or an incoming link.
struct backlog {
    uint64_t lag_events;
    uint64_t lag_is_exact; // 1, or 0 if the lag may be higher
    uint64_t lag_ms;
    uint64_t in_flight;
    uint64_t consumers;
    uint64_t acked;
    uint64_t redelivered;
    uint64_t parked;
    uint64_t parked_waiting;   // in its namespace of parked events; BACKLOG_UNKNOWN until counted
    uint64_t is_at_open_limit; // 1 or 0
    uint64_t is_paused;        // 1 or 0
    uint64_t is_stalled;       // 1 or 0
    uint64_t is_failing;       // 1 or 0
    uint64_t silence_ms;       // may be BACKLOG_UNKNOWN
    uint64_t skipped;          // likewise
    bool is_only_follower;     // an incoming link, which has no subscription
    const char *follower_kind; // static; NULL if it is not a follower
    uint32_t name_length;
    char name[SUBSCRIPTION_NAME_BYTES_MAX];
};

#define BACKLOG_UNKNOWN UINT64_MAX

// The answer to session_ask_backlogs. It never leaves the process.
struct backlogs {
    uint64_t removed_unfinished; // see groups_note_removed
    uint32_t omitted_count;      // subscriptions that are not in `items`
    uint32_t count;
    struct backlog items[];
};

// Asks the first loop for the backlogs. The reply is an error, or REPLY_SUBSCRIPTIONS with a struct
// backlogs in place of its rows. The caller checks session_may_monitor. ERR_MEMORY.
int session_ask_backlogs(struct session *session, uint64_t id) MUST_CHECK;
