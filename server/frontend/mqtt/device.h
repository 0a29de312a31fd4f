// A device is one connection's use of an MQTT session. It outlives the connection until its last
// record and its will are stored.
#pragma once

#include "server/frontend/mqtt/broker.h"
#include "server/frontend/mqtt/filter_set.h"
#include "server/frontend/mqtt/packet.h"
#include "server/frontend/mqtt/receipts.h"
#include "server/frontend/output.h"

// The ids of members that are apart can differ by 13 s (docs/limits.md).
enum { RECENT_TICKS = 15 };

enum device_state {
    DEVICE_AWAITING,    // the events that the linked members have
    DEVICE_LOADING,     // the session's records
    DEVICE_WAITING,     // for a record of another connection, which may have just ended or begun
    DEVICE_REGISTERING, // its first record is being stored
    DEVICE_CONNECTED,
    DEVICE_CLOSING, // it takes and delivers nothing; its produces are being stored
    DEVICE_ENDING,  // its connection has ended; its last record or its will is being stored
    DEVICE_DONE,
};

enum record_need {
    RECORD_UNCHANGED,
    RECORD_WANTED, // when `due` is reached, and then patiently
    RECORD_NEEDED, // with the next produce
};

// The messages that have arrived, and the produces that store them (publishing.h).
struct publishing {
    struct buffer events;
    uint32_t events_count;
    struct buffer answers;  // to be sent when these events are stored
    uint32_t subacks_count; // among them
    bool has_repeats;       // see repeats.h
    bool is_saturated;
    uint64_t batches_count;   // submitted so far
    struct list_node batches; // not answered, in order
    uint32_t open_count;
    uint32_t open_with_messages;
    uint32_t open_subacks;
    bool has_failed;
    struct receipts receipts;
};

// The way from the log to the client (delivery.h).
struct delivery {
    struct mqtt_reader tail;
    struct version_vector mark;    // counts when the tail's block is read
    struct version_vector limit;   // while the tail stops: the start of the new filters
    struct version_vector offline; // its events are not delivered at QoS 0
    bool is_stopping;
    bool needs_tail;
    bool has_caught_up; // the tail has, with its block

    struct mqtt_reader retained;
    struct version_vector retained_passed; // a paused read goes on after these events,
    struct version_vector retained_end;    // and up to these
    struct instant pause_at;               // if the reader still has its block then
    bool is_paused;
    bool wants_retained; // some filter does
    bool may_lack_retained;
    bool has_late_starts;      // a late record may have moved the filters past newer values
    bool is_checking;          // the read is for the doubted topics
    struct hash_table doubted; // the client may have an outdated value of these topics
    size_t doubted_bytes;
    struct instant check_at;
    uint64_t newest_counter;         // no retained value that the client has is newer
    struct version_vector originals; // each actor's last retained message from the tail
};

// The session's records (records.h).
struct records {
    struct session_key key;
    bool is_kept; // false: nobody can take over or resume
    uint64_t nonce;
    struct event_id connection; // none until the first record is stored
    struct event_id clean_start;
    struct version_vector discarded; // as in session_record
    uint64_t keep_until_ms;          // of the other connections' records
    struct mqtt_reader reader;
    uint32_t reads_count;
    bool is_read_outdated;
    bool follows_open; // it resumes from a connection of this node that may still store messages
    struct version_vector loaded;
    struct list_node held;   // the records that cannot be judged yet, one for each actor
    struct buffer witnesses; // these two as in session_record
    struct event_id forgotten;
    struct held_record *repeat; // that a recovered device decides; usually NULL
    enum record_need need;
    struct instant due;
    uint64_t renew_ms; // by the wall clock
    struct instant written_at;
    size_t written_bytes;
};

// The size that a session has already had (reader_quota.h).
struct quota_use {
    bool is_limited;
    size_t record_bytes;
    size_t filters_bytes;
};

struct device {
    struct broker *broker;
    struct session *session;
    uint64_t last_request;
    enum device_state state;
    struct hash_node node;       // in the broker's table
    bool is_watched;             // it is in that table
    struct list_node link;       // among its orphans
    struct list_node await_link; // among those that wait for the members
    struct timer timer;

    struct output *output; // of the connection; NULL: it has ended
    size_t answer_bytes;   // sent since the output was last empty
    struct packet_receiver receiver;
    uint16_t receive_max;
    bool is_awaited; // a stopping node waits for its last record
    bool has_connack;
    bool has_session; // it has resumed one
    bool has_subscribed;
    bool is_id_assigned;
    bool is_expiry_cut;
    bool is_clean;
    bool is_bridge;          // as in packet_connect
    bool is_casual;          // nothing depends on its records, so it does not wait for them
    bool is_superseded;      // a later connection has the session
    bool has_broken_filters; // a merge has failed, so they must not reach a record
    bool is_administrator;
    enum mqtt_code farewell; // CLOSING; CODE_SUCCESS: none is sent
    char *farewell_text;

    struct buffer texts; // the next three point into it
    struct bytes client_id;
    struct bytes address;
    struct session_login login;
    uint64_t claims_count;   // at its admission (claims.h)
    unsigned access_version; // for which its filters were last compared with its rights
    uint32_t expiry_s;
    uint64_t connected_ms;
    uint64_t ended_ms; // 0: it is connected
    struct buffer will;
    uint32_t will_events;
    uint32_t will_delay_s;
    bool is_will_sent;
    bool has_changed_at_end;    // DISCONNECT has cancelled the will, or has set the expiry
    struct instant waits_until; // DEVICE_WAITING
    bool has_waited;
    bool is_counted_as_ending;
    bool is_counted_as_registering;
    bool holds_ticket;
    uint_fast64_t ticket; // of its bucket, when the load began
    uint32_t reloads_count;
    struct event_id recovered; // the record that the recovery has made it for; usually none

    size_t budget_bytes[BUDGET_KINDS_COUNT]; // its part of the broker's
    struct filter_set filters;
    struct publishing publishing;
    struct delivery delivery;
    struct records records;
    struct quota_use quota_use;
};

static inline struct service *device_service(const struct device *device)
{
    return device->broker->service;
}

static inline bool device_is_persistent(const struct device *device)
{
    return device->expiry_s > 0;
}

// Whether its last record could not be stored, and it waits to try again.
static inline bool device_retries_ending(const struct device *device)
{
    return device->state == DEVICE_ENDING && device->records.need == RECORD_WANTED;
}

// Copies the texts. ERR_MEMORY.
int device_set_identity(struct device *device, struct bytes client_id, struct bytes address,
                        const struct session_login *login) MUST_CHECK;

// Returns the next device with this key in the loop, or the first for NULL.
struct device *device_next_with_key(const struct broker *broker, const struct device *device,
                                    const struct session_key *key);

// Asks for a turn, now or at that time. Each turn must ask again for the times that it needs.
void device_wake(struct device *device);
void device_wake_at(struct device *device, struct instant at);

// Sends a copy of the bytes, unless the connection has ended.
void device_send(struct device *device, struct bytes packets);

// Sends and clears the broker's `packets`. `err` is the result of appending to them.
void device_send_packets(struct device *device, int err);

// Ends the connection once its produces are answered. Only the first reason counts. `why` is logged
// and told to the client, unless the code is CODE_SUCCESS.
void device_close(struct device *device, enum mqtt_code code, const char *why);
void device_close_for_memory(struct device *device);
void device_close_for_takeover(struct device *device);
void device_close_for_error(struct device *device, const struct reply *error);

// Returns the code for an error of the service, in a CONNACK or a DISCONNECT.
enum mqtt_code device_code_of(const struct device *device, enum wire_error error);

void device_log(const struct device *device, const char *text);
