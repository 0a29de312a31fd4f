// The shared state of one loop's MQTT clients. It lives as long as the loop's service.
#pragma once

#include "proto/base/hash_table.h"
#include "proto/base/list.h"
#include "server/frontend/mqtt/reader.h"
#include "server/frontend/mqtt/settings.h"
#include "server/session/access/token_log.h"
#include "server/session/resident.h"
#include "server/session/timer.h"

// Of all sessions of this front end. They also ignore gaps.
enum { MQTT_FEATURES = FEATURE_NUMBERS | FEATURE_GONE };

enum { RECOVER_ALL = 0 }; // as a due time: also ends the connections that are open in their records

// See budget.h.
enum budget_kind {
    BUDGET_MESSAGES, // that the service has not taken yet
    BUDGET_WILLS,
    BUDGET_RECORDS, // the copies that devices hold
    BUDGET_ORPHANS,
    BUDGET_KINDS_COUNT,
};

struct broker {
    struct resident resident;
    struct service *service;
    struct session *session; // the node's own
    uint64_t last_request;
    struct timer timer;

    struct hash_table devices; // those with records, by their key
    struct list_node orphans;  // the devices without a connection

    struct mqtt_reader watcher; // of all records, while there are devices
    struct version_vector watched;
    struct instant watch_at; // after a failure

    // All devices that have come meanwhile share the next wait for the members.
    struct list_node waiting;
    struct list_node awaited;
    uint64_t await_id; // 0: no wait is open

    // The wall clock has run steadily since it showed this time.
    struct {
        uint64_t wall_ms;
        struct instant at;
    } course;

    // Searches the records for the open connections and the wills that no device has. Each loop
    // takes its own records, and the first also those of the earlier runs and of retired actors.
    struct {
        struct mqtt_reader reader;
        bool takes_earlier_runs;
        uint64_t from_ms;       // the search is for the wills that are due from then on
        uint64_t next_ms;       // `from_ms` of the next search, which begins then; UINT64_MAX: none
        uint32_t records_count; // that the search has read
        uint32_t devices_count;
        struct instant at; // it goes on no earlier
    } recovery;

    // Waits until the node has all records that can decide its repeats (repeats.h).
    struct {
        uint64_t settled_counter; // the repeats up to here can be decided
        uint64_t awaited_counter; // the wait is for those up to here; 0: no wait is open
        uint64_t frontier;        // that ends the wait; 0: it is not chosen yet
        struct instant at;
        uint32_t devices_count; // that are deciding repeats
    } repeats;

    uint32_t mark; // the high half of its devices' nonces
    uint32_t devices_made;
    struct mqtt_shared *shared;
    struct mqtt_shared unshared;
    uint64_t claims_count; // that this loop has taken
    size_t filters_bytes;
    size_t budget_bytes[BUDGET_KINDS_COUNT];
    struct token_log filters_log;
    struct {
        double used_bytes; // as of that time
        struct instant at;
    } reader_quota;
    struct buffer packets;          // scratch
    struct buffer subscription_ids; // scratch
};

// Opens a session with the node's own rights, for which the broker serves this owner. ERR_MEMORY.
int broker_open_session(struct broker *broker, void *owner,
                        struct session **session_out) MUST_CHECK;

// Asks for a recovery of the wills that are due from this time on.
void broker_plan_recovery(struct broker *broker, uint64_t due_ms);

// Returns the wall clock's time. If the clock has been set, it begins a course and a recovery.
uint64_t broker_look_at_clock(struct broker *broker);

// Returns this earlier reading of the node's clock, or else the start of the course if the reading
// is not a part of it. A wait that counts from that time cannot end early.
uint64_t broker_steady_since_ms(const struct broker *broker, uint64_t reading_ms, uint64_t now_ms);

// Returns a number that is not expected to repeat.
uint64_t broker_draw(struct broker *broker);

// Copies the events that this node can deliver now. ERR_MEMORY.
int broker_copy_end(const struct broker *broker, struct version_vector *out) MUST_CHECK;

// Returns whether the time has come, and otherwise asks for a turn then.
bool broker_is_time(struct broker *broker, struct instant at);

// Sets *at to so much later, and asks for a turn then.
void broker_postpone(struct broker *broker, struct instant *at, int64_t ms);

// Returns a SUBSCRIBE to this pattern, with a new id.
struct request broker_subscribe_to(struct broker *broker, struct bytes pattern);
