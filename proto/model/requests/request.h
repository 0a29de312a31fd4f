// What a client can ask of a node. Requests are values whose views point into the bytes they were
// decoded from (or into the caller's memory); whoever keeps one copies what it needs.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/reading/attribute_match.h"
#include "proto/model/reading/filter.h"
#include "proto/model/removal/policy.h"
#include "proto/model/requests/produce_tag.h"
#include "proto/model/subscriptions/lease.h"
#include "proto/model/subscriptions/pending.h"
#include "proto/model/subscriptions/subscription_definition.h"
#include "proto/model/subscriptions/tuning.h"

enum request_kind {
    REQUEST_HELLO = 1,
    REQUEST_PING = 2,
    REQUEST_PRODUCE = 3,
    REQUEST_SUBSCRIBE = 4,
    REQUEST_CREDIT = 5,
    REQUEST_STOP = 6,
    REQUEST_GET = 7,
    REQUEST_LAST = 8,
    REQUEST_NEIGHBOR = 9,
    REQUEST_NAMESPACES = 10,
    REQUEST_STATUS = 11,
    REQUEST_CLUSTER = 12,
    REQUEST_ATTACH = 13,        // become a consumer of a durable subscription
    REQUEST_ACK = 14,           // events that it delivered are done
    REQUEST_NACK = 15,          // or are to come again
    REQUEST_SUBSCRIPTIONS = 16, // list, show, create, reset, delete durable subscriptions
    REQUEST_EXTEND = 17,        // the client works on events that were delivered
    REQUEST_ACCESS = 18,        // who may do what
    REQUEST_STRAND = 19,        // chunks of one actor, as they are stored
    REQUEST_NUMBERED = 20,      // a produce that the leader judges
    REQUEST_BARRIER = 21,   // wait until this node holds all numbered events acknowledged so far
    REQUEST_VERSION = 22,   // a namespace's last number, and the state of a producer in it
    REQUEST_PAGE = 23,      // numbered events of a namespace, up to a number
    REQUEST_REMOVE = 24,    // an event, or events of a namespace
    REQUEST_RETENTION = 25, // list, set, delete policies
    REQUEST_TAKE = 26,      // lease events of a durable subscription
    REQUEST_SETTLE = 27,    // acknowledge, refuse or extend leases
    REQUEST_PENDING = 28,   // list, claim or acknowledge the events of named holders
    REQUEST_PARKED = 29,    // retry or discard the parked events of a durable subscription
    REQUEST_ERASE = 30,     // wait until the bytes of a removal have left this node's files
    REQUEST_TIMERS = 31,    // list waiting timers, or show one
};

// Features that a client announces in hello; bits.
enum feature {
    FEATURE_LZ4 = 1 << 0,       // reads LZ4 bodies: may be sent whole chunks as they are stored
    FEATURE_CHUNKS = 1 << 1,    // reads whole chunks; without it everything comes as slices
    FEATURE_EXTEND = 1 << 2,    // says by EXTEND what it works on, and has read when it leaves
    FEATURE_NUMBERS = 1 << 3,   // understands "$n" and "$by"; without it events come without them
    FEATURE_GONE = 1 << 4,      // reads MARK_GONE; without it WIRE_GONE ends the subscription
    FEATURE_ACCOUNTED = 1 << 5, // gets `accounted` and `replayed` in a subscription's messages
    FEATURE_TRANSACTIONS = 1 << 6, // a node that announces it knows the parts of step.h
    FEATURE_PROGRESS = 1 << 7,     // gets a PONG with id 0 while one of its frames arrives slowly
    FEATURE_SAFE_POINTS = 1 << 8,  // a node that announces it accepts `safe_point_events`
    FEATURE_LAST_ID = 1 << 9,      // a node that announces it reads the last id of a produce
    FEATURE_QUEUES = 1 << 10,      // a node that announces it knows timers, pauses and rate limits
    FEATURE_ADMINISTERS = 1 << 11, // moves no events, so a full node may give it a reserved place
    FEATURE_ONCE = 1 << 12,        // a node that announces it knows tags and local keys
    FEATURE_DOTS = 1 << 13,        // a node announces it from FORMAT_DOTS on: send DOTS_MATCHED
};

enum { TOKEN_LENGTH = 32, JWT_TEXT_LENGTH_MAX = 15000 };

struct request_hello {
    uint32_t version_min; // protocol versions spoken
    uint32_t version_max;
    struct bytes client_name;
    uint32_t features;
    struct bytes token; // TOKEN_LENGTH bytes, or the longer text of a JWT; empty: none
};

// `after`: the request is served once the node holds this cursor, or fails with TIMEOUT. As
// encoded (version_vector_decode); empty: none.
struct request_after {
    struct bytes cursor;
    uint32_t timeout_ms; // 0: the node's default (1 s)
};

// The last event that the client has written, at any node. New events are placed after it.
struct last_id {
    struct uuid cluster;
    struct event_id id; // may be none; to be checked
};

enum { LAST_ID_LENGTH = sizeof(struct uuid) + EVENT_ID_KEY_LENGTH }; // as encoded

struct request_produce {
    struct request_after after;
    uint32_t events_count;
    struct bytes events; // encoded events back to back (event.h)
    uint32_t replicas; // answered when so many nodes hold it durably, this one included; 0: two if
                       // a nearby member keeps up
    uint32_t replicas_timeout_ms; // then it is answered anyway; 0: the default (5 s)
    struct last_id last_id;
    bool is_separate; // each event counts as a produce of its own
    bool is_patient;  // it may wait 200 ms to share a commit; not on the wire
    struct produce_tag tag;
    struct bytes local_key; // empty: none; to be checked
};

struct request_ping {
    struct last_id last_id; // the connection's next read waits for it
};

struct request_numbered {
    struct request_after after;
    uint32_t events_count;
    struct bytes events;                  // as in request_produce; all have the same namespace
    struct produce_conditions conditions; // to be checked: produce_conditions_check
    // Back to back (step.h); to be checked. With steps, `conditions` is a bare EXPECT_ANY, and the
    // events are those of the appending steps, so they may be absent or have several namespaces.
    // A transaction may also have a key.
    struct bytes steps;
    struct last_id last_id;
    bool is_audited; // its front end logs its trims, as for DEL; it is not on the wire
};

struct request_version {
    struct request_after after;
    struct bytes name;     // of the namespace; to be checked
    struct bytes producer; // its name; empty: none; to be checked
    bool tells_length;     // see reply_version; only for front ends, so it is not on the wire
    // Only front ends ask for the numbers of a range of times. It needs the right to consume.
    bool has_range;
    struct event_number from;
    struct event_number until; // exclusive
};

// A page of a range of numbers: its last events, or with `is_forward` its first. Large or removed
// events make the page shorter, but it is empty only if the range has no event. See number_page.h.
struct request_page {
    struct request_after after;
    struct bytes name;   // of the namespace; to be checked
    uint64_t last;       // 0, or a number above the version: the version
    uint32_t events_max; // 1 .. LAST_EVENTS_MAX
    // The native protocol does not carry the following fields.
    uint64_t first;     // 0 means 1
    uint32_t bytes_max; // about; the page has at least one event; 0: PAGE_BYTES_MAX
    bool is_forward;
    uint64_t gone_serial; // from a reply_version: later removals need not hide events; 0: all do
};

enum start_kind {
    START_BEGINNING = 0,
    START_END = 1, // after the node's events; see subscription_starts_at_reported_end for tails
    START_AT_AFTER_ID = 2,
    START_AT_ID = 3,
    START_AT_CURSOR = 4,
    START_AT_TIME = 5,
    START_LAST = 6,      // the last N matching events
    START_AT_NUMBER = 7, // only of durable subscriptions; a subscription has number_min
};

enum end_kind {
    END_NEVER = 0,  // tail
    END_NOW = 1,    // what the node holds when the subscription starts
    END_CURSOR = 2, // everything inside this cursor
};

enum { PATTERNS_TOTAL_MAX = 64 };

struct request_subscribe {
    struct request_after after;
    struct filter_entry entries[PATTERNS_TOTAL_MAX];
    uint32_t entries_count; // 0: everything
    enum start_kind start;
    struct event_id start_id;
    struct bytes start_cursor; // encoded
    uint64_t start_time_ms;
    uint64_t start_last;
    enum end_kind end;
    struct bytes end_cursor; // encoded
    uint64_t limit;          // events; 0: none
    uint64_t credit_bytes;   // first window; 0: the default
    uint32_t heartbeat_ms;   // 0: none
    bool is_stable_order;    // canonical order only: up to the frontier
    bool wants_marks;        // arrival order: frontier marks
    struct attribute_match attributes[ATTRIBUTE_MATCHES_MAX]; // to be checked
    uint32_t attributes_count;
    uint64_t timestamp_min_ms; // events before it do not match; 0: no bound
    uint64_t
        number_min; // only numbered events from this number on, of one namespace; 0: all events
    bool is_latest; // skips events whose namespace has a matching event with a higher id
    struct event_id before_id;  // only events with a lower id; needs an end; none: no bound
    uint64_t before_time_ms;    // ends each strand with its last event before this; 0: no bound
    struct bytes accounted;     // as it came with `start_cursor` (accounted.h); may be empty
    uint32_t safe_point_events; // a MARK_SAFE after about so many events; 0: none
};

struct request_credit {
    uint64_t bytes; // more of them
};

struct request_get {
    struct request_after after;
    struct event_id event;
};

struct request_last {
    struct request_after after;
    struct filter_entry entries[PATTERNS_TOTAL_MAX];
    uint32_t entries_count;
    uint32_t events_max; // 1 .. LAST_EVENTS_MAX
};

enum neighbor_kind {
    NEIGHBOR_FIRST = 0, // of the log; the id is ignored
    NEIGHBOR_NEXT = 1,
    NEIGHBOR_PREVIOUS = 2,
};

struct request_neighbor {
    struct request_after after;
    enum neighbor_kind which;
    struct event_id event; // need not exist
    struct filter_entry entries[PATTERNS_TOTAL_MAX];
    uint32_t entries_count;
};

struct request_namespaces {
    struct request_after after;
    struct bytes pattern;    // empty: everything
    enum dot_rule dots;      // of the pattern
    struct bytes after_name; // names behind this one, in byte order; empty: from the first
    struct bytes last_name;  // not on the wire: names up to this one; empty: to the last
    uint32_t page_max;       // 0: NAMESPACES_PAGE_MAX
    bool lists_keys;         // not on the wire: see NAMESPACE_HAS_ENTRY
    // Not on the wire. The reply has one row. Without a pattern, its `events` is the number of
    // Redis keys. With one, it counts the numbered namespaces that match, and `bytes` their events.
    // After an error the asker must list the namespaces.
    bool counts_keys;
};

enum cluster_request_kind {
    CLUSTER_STATUS = 0,
    CLUSTER_VERIFY = 1,
    CLUSTER_RETIRE = 2,  // actor
    CLUSTER_LEAVE = 3,   // this node
    CLUSTER_RESCUE = 4,  // this node's strand forked, or was copied: go on under a new actor id
    CLUSTER_LOST = 5,    // actor, first, last
    CLUSTER_FORGIVE = 6, // actor: lift the quarantine of a counter from nowhere
    CLUSTER_UPGRADE = 7, // to the newest format (format.h)
};

// STATUS and VERIFY are answered with CLUSTER; the others too, once done, or with an error.
struct request_cluster {
    enum cluster_request_kind which;
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    bool is_forced;
};

// Where a durable subscription begins.
struct request_start {
    enum start_kind kind; // not LAST
    struct event_id id;   // AT_ID, AT_AFTER_ID
    struct bytes cursor;  // AT_CURSOR: encoded
    uint64_t time_ms;     // AT_TIME
    uint64_t number;      // AT_NUMBER
};

struct request_attach {
    struct request_after after;
    struct bytes name;     // see subscription_name_is_valid
    uint32_t in_flight;    // events at most; 0: the default (ATTACH_IN_FLIGHT_DEFAULT)
    uint64_t credit_bytes; // first window; 0: the default
    uint32_t heartbeat_ms; // 0: none
    bool create;           // make it from what follows, unless it is there
    struct bytes client;   // of one that is forwarded: who it is, for people; else passed over
    struct bytes rights;   // the same: what it may do (rights_encode); empty: everything
    struct request_start start;
    struct subscription_definition definition; // to be checked: subscription_definition_check
};

enum { ATTACH_IN_FLIGHT_DEFAULT = 100 };

// Ranges of ids stand back to back (done_range_next); decoded, they are sound.
struct request_ack {
    uint64_t attachment;   // id of the ATTACH
    struct event_id up_to; // and all that was delivered before it there; none: the ranges alone
    struct bytes ranges;   // at most ACK_RANGES_MAX
};

struct request_nack {
    uint64_t attachment;
    struct bytes ranges;
    uint32_t delay_ms;   // then they come again; see NACK_AT_ONCE_MS
    struct bytes reason; // goes with an event that is parked; any length, cut
    bool parks;          // at once, whatever their attempts; on the wire this is a kind of its own
};

struct request_extend {
    uint64_t attachment;
    struct bytes ranges;
    bool is_leaving; // it has read nothing else of what is in flight, and wants nothing more
};

// The session checks the ranges of these fields. It also overwrites `client` and `rights`.
struct request_take {
    struct request_after after;
    struct bytes name;   // of the subscription
    struct bytes holder; // at most LEASE_HOLDER_NAME_BYTES_MAX; empty: a random name
    uint32_t events_max; // 1 .. TAKE_EVENTS_MAX
    uint32_t wait_ms;    // for the first event; at most TAKE_WAIT_MS_MAX
    struct bytes client; // as in request_attach
    struct bytes rights; // as in request_attach
    bool is_named; // `holder` is a named holder, even if empty: it gets further events each time
    uint32_t per_key_max; // events of one group key; 0 means 1
    uint32_t bytes_max;   // of the events, which one run may exceed; 0: the coordinator's limit
};

enum settle_kind {
    SETTLE_ACK = 0,
    SETTLE_NACK = 1, // delay_ms, reason
    SETTLE_EXTEND = 2,
    SETTLE_RETURN = 3, // no worker has seen the holder's events: all go back without an attempt
    SETTLE_PARK = 4,   // reason
};

struct request_settle {
    struct request_after after;
    struct bytes name; // of the subscription
    enum settle_kind which;
    struct bytes leases; // back to back (lease_encode); at most TAKE_EVENTS_MAX
    uint32_t delay_ms;
    struct bytes reason; // as in request_nack
    struct bytes rights; // as in request_attach
};

// The comments name the fields that a kind uses. reply_pending describes the answers.
enum pending_kind {
    PENDING_SUMMARY = 0,
    PENDING_LIST = 1,          // first, last, events_max, idle_min_ms
    PENDING_LIST_HOLDER = 2,   // the same, and holder
    PENDING_RESEND = 3,        // holder, first, last, events_max; counts a delivery
    PENDING_CLAIM = 4,         // holder, ids, idle_min_ms, is_rows_only
    PENDING_CLAIM_RANGE = 5,   // holder, first, last, events_max, idle_min_ms, is_rows_only
    PENDING_ACK = 6,           // ids
    PENDING_ADD_HOLDER = 7,    // holder
    PENDING_DELETE_HOLDER = 8, // holder; its events count as done
};

// The session checks the ranges of these fields. It also overwrites `rights`.
struct request_pending {
    struct request_after after;
    struct bytes name; // of a subscription that wants numbered events only
    enum pending_kind which;
    struct bytes holder;       // at most LEASE_HOLDER_NAME_BYTES_MAX; it may be empty
    struct bytes ids;          // back to back (pending_id_append); at most TAKE_EVENTS_MAX
    struct event_number first; // both bounds are inclusive, and need not be ids of events
    struct event_number last;
    uint32_t events_max;  // at most TAKE_EVENTS_MAX
    uint64_t idle_min_ms; // only events whose last delivery is at least so old
    bool is_rows_only;    // the claim counts no delivery, and its answer has no events
    struct bytes rights;  // as in request_attach
};

enum subscriptions_request_kind {
    SUBSCRIPTIONS_LIST = 0,     // names behind after_name, in byte order
    SUBSCRIPTIONS_SHOW = 1,     // name
    SUBSCRIPTIONS_CREATE = 2,   // name, definition, start
    SUBSCRIPTIONS_RESET = 3,    // name, start
    SUBSCRIPTIONS_DELETE = 4,   // name
    SUBSCRIPTIONS_FOLLOWER = 5, // name; the reply has a follower row (follower.h)
    SUBSCRIPTIONS_REPORT = 6,   // name, reason, has_ended; the same reply
    SUBSCRIPTIONS_TUNE = 7,     // name, tuning
};

static inline bool subscriptions_is_change(enum subscriptions_request_kind which)
{
    return (which >= SUBSCRIPTIONS_CREATE && which <= SUBSCRIPTIONS_DELETE) ||
           which == SUBSCRIPTIONS_TUNE;
}

// How a creation, reset or deletion treats the jobs that it gives up (skipped_jobs.h).
enum change_mode {
    CHANGE_PLAIN = 0,
    CHANGE_COUNTED = 1,  // the reply counts them
    CHANGE_DRY_RUN = 2,  // the same, and nothing is changed
    CHANGE_HARMLESS = 3, // counted, and refused if a policy would remove unfinished jobs
};

// On the wire, the mode is a part of `which`.
enum { CHANGE_MODE_FACTOR = 16 };

// The events that the owner of a bookmark has left out.
struct request_skips {
    bool is_given;
    uint64_t total;
    uint64_t in_row;     // since it last stored an event
    uint64_t age_ms;     // of the first of these
    struct bytes reason; // of the last one
};

struct request_subscriptions {
    struct request_after after;
    enum subscriptions_request_kind which;
    enum change_mode mode; // CREATE, RESET, DELETE
    struct bytes name;
    struct bytes after_name; // LIST; empty: from the first
    struct bytes rights;     // as in request_attach
    struct request_start start;
    struct subscription_definition definition; // to be checked
    struct bytes reason;                       // REPORT: why the follower is stuck, or empty
    bool has_ended;                            // REPORT
    struct request_skips skips;                // REPORT
    struct tuning tuning;                      // TUNE; to be checked
    bool shows_backoff;                        // LIST, SHOW: the asker can decode it
    bool shows_queue; // and also the pause, the rate limit and the alternatives
    // Not on the wire. LIST has only the names GROUP@KEY with a key in this range, in their order.
    // Their rows have no cursor and no counts.
    bool is_by_key;
    struct bytes first_key;
    struct bytes last_key;
};

enum access_request_kind {
    ACCESS_LIST = 0,
    ACCESS_ADD = 1,    // name, rights, expires_ms
    ACCESS_CHANGE = 2, // name; rights, unless they are empty; expires_ms, unless ACCESS_SAME_EXPIRY
    ACCESS_REMOVE = 3, // name
    ACCESS_ON = 4,     // from now on a token is needed
    ACCESS_OFF = 5,
    ACCESS_SOCKET = 6,   // where this node's Unix socket is; needs no rights, but the same machine
    ACCESS_CLIENTS = 7,  // this node's connections and bytes by token; needs the right to monitor
    ACCESS_SESSIONS = 8, // a page of MQTT sessions; name: the last page's text; the same right
    ACCESS_DELETE_SESSION = 9, // name: the client id
    // ADD with terms (login_terms.h) makes a rule. CHANGE and REMOVE also take rules and sources.
    ACCESS_TRUST = 10,   // name, and the source's terms in `rights`
    ACCESS_BLOCK = 11,   // name of the source, the subject as terms in `rights`, expires_ms
    ACCESS_UNBLOCK = 12, // the same without an expiry
    ACCESS_LOGINS = 13,  // as LIST, for the sources, their keys, the rules and the blocks
};

#define ACCESS_SAME_EXPIRY UINT64_MAX

struct request_access {
    enum access_request_kind which;
    struct bytes name;   // 1 to 64 of [A-Za-z0-9._-]; to be checked
    struct bytes rights; // any of rights, a limit and terms (struct access_grant); to be checked
    uint64_t expires_ms; // UTC; 0: never
};

struct request_strand {
    uint16_t actor;
    uint64_t after; // last counter of a chunk; 0: from the first
};

// Names either an event or a namespace; to be checked.
struct request_remove {
    struct request_after after;
    struct event_id event;     // none: remove by name
    struct bytes name;         // one exact namespace
    struct event_id before_id; // only its events with a lower id; none: no bound
    uint64_t before_time_ms;   // only its events with an earlier timestamp; 0: no bound
    bool is_now;               // answer when the bytes have left this node's files
    bool is_dry_run;           // count the events, and remove nothing
    bool is_tree;              // also the namespaces below `name`
    uint64_t clock_ms;         // the clock from which before_time_ms was derived; 0: none
};

struct request_erase {
    struct event_id removal; // see reply_removed; to be checked
    uint32_t timeout_ms;     // for the removal to reach this node; 0: the default (10 s)
};

enum parked_request_kind {
    PARKED_RETRY = 0,
    PARKED_DISCARD = 1,
};

enum { PARKED_IDS_MAX = 1000 };

struct request_parked {
    struct request_after after;
    enum parked_request_kind which;
    struct bytes name; // of the subscription; to be checked
    // Of parked copies or of their originals, back to back (event_id_encode_key); to be checked.
    // Empty means all parked events.
    struct bytes ids;
};

enum retention_request_kind {
    RETENTION_LIST = 0,
    RETENTION_SET = 1,    // policy, which needs a limit
    RETENTION_DELETE = 2, // policy.glob
};

struct request_retention {
    enum retention_request_kind which;
    struct policy policy;  // to be checked: policy_check; the node chooses its `dots`
    bool is_dry_run;       // SET: count the events that would go, and change nothing
    bool lists_done_by;    // LIST: the client can read rows with `done_by`
    bool lists_after_done; // LIST: and also rows with `keep_after_done_ms`
};

enum timers_request_kind {
    TIMERS_LIST = 0, // entries, from, rows_max
    TIMERS_SHOW = 1, // id
};

enum { TIMERS_PAGE_MAX = 1000 };

struct request_timers {
    struct request_after after;
    enum timers_request_kind which;
    struct filter_entry entries[PATTERNS_TOTAL_MAX]; // of the targets
    uint32_t entries_count;                          // 0: all
    struct event_id id;
    struct bytes from; // `next` of the previous page; empty: the first page; to be checked
    uint32_t rows_max; // 0: TIMERS_PAGE_MAX; to be checked
};

// `id` is the client's: unique among its open requests; a subscription keeps its id until its end.
struct request {
    enum request_kind kind;
    uint64_t id;
    union {
        struct request_hello hello;
        struct request_ping ping;
        struct request_produce produce;
        struct request_subscribe subscribe;
        struct request_credit credit;
        struct request_get get;
        struct request_last last;
        struct request_neighbor neighbor;
        struct request_namespaces namespaces;
        struct request_cluster cluster;
        struct request_attach attach;
        struct request_ack ack;
        struct request_nack nack;
        struct request_extend extend;
        struct request_subscriptions subscriptions;
        struct request_access access;
        struct request_strand strand;
        struct request_numbered numbered;
        struct request_version version;
        struct request_page page;
        struct request_remove remove;
        struct request_erase erase;
        struct request_parked parked;
        struct request_retention retention;
        struct request_take take;
        struct request_settle settle;
        struct request_pending pending;
        struct request_timers timers;
    };
};

static inline bool request_is_about_mqtt(const struct request *request)
{
    return request->kind == REQUEST_ACCESS && (request->access.which == ACCESS_SESSIONS ||
                                               request->access.which == ACCESS_DELETE_SESSION);
}

static inline bool request_is_about_follower(const struct request *request)
{
    return request->kind == REQUEST_SUBSCRIPTIONS &&
           (request->subscriptions.which == SUBSCRIPTIONS_FOLLOWER ||
            request->subscriptions.which == SUBSCRIPTIONS_REPORT);
}
