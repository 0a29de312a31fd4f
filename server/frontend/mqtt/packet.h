// The packets of MQTT 5 and 3.1.1 that a server reads and writes. Decoded packets are views into
// the received bytes, and are checked against all rules that need no state of the connection.
#pragma once

#include "proto/base/bytes.h"

enum mqtt_version { MQTT_311 = 4, MQTT_5 = 5 };

enum packet_type {
    PACKET_CONNECT = 1,
    PACKET_CONNACK = 2,
    PACKET_PUBLISH = 3,
    PACKET_PUBACK = 4,
    PACKET_PUBREC = 5,
    PACKET_PUBREL = 6,
    PACKET_PUBCOMP = 7,
    PACKET_SUBSCRIBE = 8,
    PACKET_SUBACK = 9,
    PACKET_UNSUBSCRIBE = 10,
    PACKET_UNSUBACK = 11,
    PACKET_PINGREQ = 12,
    PACKET_PINGRESP = 13,
    PACKET_DISCONNECT = 14,
    PACKET_AUTH = 15,
};

// The reason codes of MQTT 5. The encoders translate them for 3.1.1.
enum mqtt_code {
    CODE_SUCCESS = 0x00, // in SUBACK also: QoS 0 is granted
    CODE_GRANTED_QOS_1 = 0x01,
    CODE_DISCONNECT_WITH_WILL = 0x04,
    CODE_NO_SUBSCRIPTION = 0x11,
    CODE_UNSPECIFIED = 0x80,
    CODE_MALFORMED = 0x81,
    CODE_PROTOCOL_ERROR = 0x82,
    CODE_IMPLEMENTATION_ERROR = 0x83,
    CODE_UNSUPPORTED_VERSION = 0x84,
    CODE_INVALID_CLIENT_ID = 0x85,
    CODE_BAD_PASSWORD = 0x86,
    CODE_NOT_AUTHORIZED = 0x87,
    CODE_UNAVAILABLE = 0x88,
    CODE_BUSY = 0x89,
    CODE_SHUTTING_DOWN = 0x8b,
    CODE_BAD_AUTHENTICATION_METHOD = 0x8c,
    CODE_KEEP_ALIVE_TIMEOUT = 0x8d,
    CODE_TAKEN_OVER = 0x8e,
    CODE_INVALID_FILTER = 0x8f,
    CODE_INVALID_TOPIC = 0x90,
    CODE_PACKET_ID_IN_USE = 0x91,
    CODE_PACKET_ID_NOT_FOUND = 0x92,
    CODE_RECEIVE_MAX_EXCEEDED = 0x93,
    CODE_INVALID_TOPIC_ALIAS = 0x94,
    CODE_PACKET_TOO_LARGE = 0x95,
    CODE_QUOTA_EXCEEDED = 0x97,
    CODE_ADMINISTRATIVE_ACTION = 0x98,
    CODE_INVALID_PAYLOAD = 0x99,
    CODE_SHARED_UNSUPPORTED = 0x9e,
};

// Why the node refuses a packet.
struct mqtt_refusal {
    enum mqtt_code code;
    struct reason why;
};

// Sets the refusal, and returns ERR_INVALID.
__attribute__((cold)) int mqtt_refuse(struct mqtt_refusal *refusal, enum mqtt_code code,
                                      const char *format, ...) PRINTF_LIKE(3, 4);

// An application message, as in PUBLISH or in a will.
struct mqtt_message {
    struct bytes topic; // a valid topic name of MQTT, which need not be a valid namespace
    struct bytes payload;
    struct bytes properties; // as encoded, without their length; empty in 3.1.1
    uint8_t qos;
    bool is_retained;
};

struct packet_connect {
    enum mqtt_version version;
    bool is_bridge; // the protocol level has mosquitto's bit 0x80
    bool is_clean;
    uint16_t keep_alive_s;
    uint32_t session_expiry_s; // in 3.1.1: 0 if `is_clean`, and otherwise UINT32_MAX
    uint16_t receive_max;      // 65535 unless the client names one
    uint32_t packet_bytes_max; // UINT32_MAX unless the client names one
    bool wants_reasons;        // Request Problem Information; false in 3.1.1
    struct bytes client_id;
    struct bytes password;
    bool has_will;
    struct mqtt_message will;
    uint32_t will_delay_s;
};

struct packet_publish {
    struct mqtt_message message;
    bool is_repeat; // the DUP flag
};

// SUBSCRIBE and UNSUBSCRIBE.
struct packet_filters {
    struct bytes filters;     // for packet_next_filter
    uint32_t count;           // at least 1
    uint32_t subscription_id; // 0: none
};

struct packet_disconnect {
    bool has_session_expiry;
    uint32_t session_expiry_s;
};

struct packet {
    enum packet_type type;
    uint16_t id;  // 0 if the packet has none
    uint8_t code; // of an acknowledgement or DISCONNECT
    union {
        struct packet_connect connect;
        struct packet_publish publish;
        struct packet_filters filters;
        struct packet_disconnect disconnect;
    };
};

enum retain_handling { RETAINED_ALWAYS = 0, RETAINED_IF_NEW = 1, RETAINED_NEVER = 2 };

struct packet_filter {
    struct bytes text; // a string of MQTT; its wildcards are not checked
    uint8_t qos;       // this and the rest are 0 in UNSUBSCRIBE
    bool is_no_local;
    bool keeps_retain_flag;
    enum retain_handling retain_handling;
};

// Sets *length_out to the length of the whole packet at the front, which need not have arrived.
// Returns PACKET_INCOMPLETE if that takes at least one more byte, or ERR_INVALID with a refusal.
enum { PACKET_INCOMPLETE = 1 };
int packet_length(struct bytes bytes, size_t *length_out, struct mqtt_refusal *refusal) MUST_CHECK;

// Decodes exactly one whole packet of a client. CONNECT has its own version. ERR_INVALID with a
// refusal: it is malformed, only a server sends it, or it has a topic alias or an authentication
// method. Even then, `type` is set, and for CONNECT the version in which to answer.
int packet_decode(struct bytes bytes, enum mqtt_version version, struct packet *packet_out,
                  struct mqtt_refusal *refusal) MUST_CHECK;

// Takes the next filter off *rest, which begins as `filters` of a decoded packet of this type.
struct packet_filter packet_next_filter(enum packet_type type, struct bytes *rest);

// A client's limits. The encoders leave out a reason that it does not want, or that is too
// long.
struct packet_receiver {
    enum mqtt_version version;
    uint32_t packet_bytes_max;
    bool wants_reasons; // CONNACK and DISCONNECT have one anyway
};

struct packet_connack {
    enum mqtt_code code;
    const char *why; // may be NULL
    // The rest is for CODE_SUCCESS, which also announces that shared subscriptions are missing.
    bool has_session;
    struct bytes assigned_id; // empty: none
    bool has_session_expiry;
    uint32_t session_expiry_s;
    uint16_t receive_max;
    uint32_t packet_bytes_max;
};

// These append one packet, or return ERR_MEMORY and leave `out` as it was. `why` may be NULL, and
// need not be valid UTF-8. 3.1.1 has no DISCONNECT from a server, so nothing is appended for it.
// The same holds for its CONNACK if 3.1.1 lacks the code or the node is unavailable or busy, and
// for a packet that exceeds the receiver's maximum even without its reason.
int packet_append_connack(struct buffer *out, const struct packet_receiver *receiver,
                          const struct packet_connack *connack) MUST_CHECK;
// PUBACK, PUBREC or PUBCOMP. 3.1.1 drops the code.
int packet_append_ack(struct buffer *out, const struct packet_receiver *receiver,
                      enum packet_type type, uint16_t id, enum mqtt_code code,
                      const char *why) MUST_CHECK;
// SUBACK or UNSUBACK, with one byte in `codes` for each filter.
int packet_append_codes(struct buffer *out, const struct packet_receiver *receiver,
                        enum packet_type type, uint16_t id, struct bytes codes,
                        const char *why) MUST_CHECK;
int packet_append_pingresp(struct buffer *out) MUST_CHECK;
int packet_append_disconnect(struct buffer *out, const struct packet_receiver *receiver,
                             enum mqtt_code code, const char *why) MUST_CHECK;
