// The record of an MQTT session is a plain event in SESSIONS_PREFIX/KEY/ACTOR, where KEY is a hash
// of the client id. Each node keeps the last record that it has written, so the sides of a
// partition cannot displace each other's. The session is the merge of these records.
#pragma once

#include "proto/base/hmac.h"
#include "proto/model/events/event.h"
#include "proto/model/events/version_vector.h"

enum {
    CLIENT_ID_BYTES_MAX = 1024,
    SESSION_KEY_LENGTH = 32,
    SESSION_EXPIRY_S_MAX = 30 * 24 * 3600,
    SESSION_RECORD_BYTES_MAX = 4 * 1024 * 1024, // without the will
};

struct session_key {
    char text[SESSION_KEY_LENGTH];
};

// ERR_MEMORY.
int session_key_init(struct session_key *key, struct bytes client_id) MUST_CHECK;

// Returns false if this is not the namespace of a record.
bool session_key_of_name(struct bytes name, struct session_key *key_out);

// Returns the pattern of all records of the session, which points into `room`.
enum { SESSION_NAME_BYTES_MAX = 64 };
struct bytes session_key_pattern(const struct session_key *key, char room[SESSION_NAME_BYTES_MAX]);

// Who has connected. Zero-initialised is a client without a token.
struct session_login {
    struct bytes name;                // of the token, or SOURCE:SUBJECT for a JWT or a certificate
    uint8_t token_hash[HMAC_LENGTH];  // for those, it begins with the id of the will's rule
    uint8_t rights_hash[HMAC_LENGTH]; // zeros: it may do everything
};

enum record_state {
    RECORD_CONNECTED = 0,
    RECORD_ENDED = 1,
    RECORD_WILL_SENT = 2, // it has ended, and the same produce has its will
    RECORD_DELETED = 3,   // by an operator; such a record is a clean start without an expiry
    // Not a session's state, but a message that may be a repeat, under a key of its own. `will` has
    // the message, `receipts` its receipt, and `connection` is the connection that has taken it.
    RECORD_REPEAT = 4,
};

// Its views point into the event.
struct session_record {
    struct event_id id; // of the event; like the timestamp, it is not encoded
    uint64_t timestamp_ms;
    struct bytes client_id;
    struct session_login login;
    struct bytes address; // for people
    enum record_state state;
    uint64_t nonce; // a connection recognises its own records by it
    // The id of the connection's first record. That record is encoded with none.
    struct event_id connection;
    // The connection that has discarded all earlier state; none: there was no such connection.
    struct event_id clean_start;
    bool is_clean_start;    // for encoding: `clean_start` is `connection`
    struct bytes discarded; // an encoded vector of the dots that the clean starts have known
    uint32_t expiry_s;
    uint64_t connected_ms;  // when the connection began; 0 is decoded as the record's timestamp
    uint64_t ended_ms;      // unless it is connected
    uint64_t keep_until_ms; // no earlier record of the session lives longer
    struct bytes will;      // events; empty: none is due
    uint32_t will_events;
    uint32_t will_delay_s;
    struct bytes cursor;  // encoded: the events that need no delivery
    struct bytes seen;    // an encoded vector of the dots that the record knows (record_filter)
    struct bytes filters; // for record_filter_next
    uint32_t filters_count;
    uint16_t first_packet_id; // of `deliveries`, less 1
    struct bytes deliveries;  // an event's id as a key for each packet id; zeros: it is not open
    struct bytes receipts;    // RECEIPT_LENGTH bytes for each open packet id of QoS 2
    // The connection has left an exchange of QoS 2 open, or may have ended an earlier connection's.
    bool is_witness;
    struct bytes witnesses;    // for record_witness_next: this node's earlier ones, newest first
    struct event_id forgotten; // the newest witness that `witnesses` lacks; may be none
};

// A receipt is the packet id and the message's hash, big-endian, and then a byte that is 1 if this
// connection has taken the message, or 0 if it has inherited the receipt.
enum { RECEIPT_KEY_LENGTH = 10, RECEIPT_LENGTH = 11 };

struct record_witness {
    struct event_id connection;
    struct bytes receipts; // of its last record
};

int record_witness_append(struct buffer *out, const struct record_witness *witness) MUST_CHECK;

// Takes the next witness off *rest, which begins as `witnesses` of a decoded record.
struct record_witness record_witness_next(struct bytes *rest);

struct record_filter {
    struct bytes text;
    uint8_t options; // the front end's
    uint32_t subscription_id;
    // Names the SUBSCRIBE. A record that lacks the filter but has seen its dot has removed it.
    struct event_id dot;
    struct bytes start; // encoded: further events that this filter needs not; may be empty
};

int record_filter_append(struct buffer *out, const struct record_filter *filter) MUST_CHECK;

// Takes the next filter off *rest, which begins as `filters` of a decoded record.
struct record_filter record_filter_next(struct bytes *rest);

// Appends the record as an event of this actor, which lives until `keep_until_ms` if it is stored
// at `now_ms`. ERR_MEMORY leaves `out` as it was.
int session_record_append(struct buffer *out, const struct session_record *record,
                          const struct session_key *key, uint16_t actor,
                          uint64_t now_ms) MUST_CHECK;

// ERR_INVALID: the event is not a sound record.
int session_record_decode(const struct event *event, struct event_id id, uint64_t timestamp_ms,
                          struct session_record *record_out) MUST_CHECK;

// Whether `a` is of a later connection than `b`, or a later record of the same.
bool session_record_is_newer(const struct session_record *a, const struct session_record *b);

// Whether a client can resume the session at this time of the record's writer.
bool session_record_is_resumable(const struct session_record *record, uint64_t now_ms);
