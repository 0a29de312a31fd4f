// The configuration of MQTT; see docs/configuration.md. It outlives the connections.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/model/access/access_event.h"
#include "proto/model/access/login_terms.h"
#include "proto/model/mqtt/session_record.h"

enum mqtt_openness {
    MQTT_LOCAL, // other machines only when clients need a token
    MQTT_OPEN,
    MQTT_OFF,
};

enum { MQTT_ENDING_BUCKETS = 1024, MQTT_TICKET_BUCKETS = 16384, MQTT_CLAIMS_MAX = 256 };

// See claims.h.
struct mqtt_claim {
    struct session_key key;
    struct session_login login;
    uint8_t name[ACCESS_NAME_BYTES_MAX + 1 + LOGIN_SUBJECT_BYTES_MAX]; // of the login
};

// The state that all loops share.
struct mqtt_shared {
    pthread_mutex_t claims_lock; // zeros are PTHREAD_MUTEX_INITIALIZER on Linux
    atomic_uint_fast64_t claims_count;
    struct mqtt_claim claims[MQTT_CLAIMS_MAX];
    atomic_uint ending[MQTT_ENDING_BUCKETS]; // the devices whose last record is due, by their key
    atomic_uint registering[MQTT_ENDING_BUCKETS]; // likewise, for their first record
    // Odd while a device resumes or discards a session, and then twice its first record's counter.
    atomic_uint_fast64_t tickets[MQTT_TICKET_BUCKETS];
    atomic_uint first_mark; // the brokers of one run have consecutive marks; 0: not drawn yet
    atomic_uint brokers_count;
};

// Zero-initialised: the defaults.
struct mqtt_settings {
    enum mqtt_openness openness;
    struct mqtt_shared *shared; // NULL: the node has one loop
};
