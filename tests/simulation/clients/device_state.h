// The state of the devices, which devices.c changes and check_serving.c judges.
#pragma once

#include "tests/simulation/checks/check_session.h"

enum {
    FLIGHTS_MAX = 8,  // open messages, with the birth
    UNACKED_MAX = 16, // deliveries that a slow device keeps for its next turn
    KEEP_ALIVE_S_MAX = 4,
    WILL_DELAY_S_MAX = 3,
};

// A message of QoS 1 or 2 whose exchange is not complete.
struct flight {
    uint32_t message;
    uint8_t topic;
    uint16_t id;
    bool is_released; // PUBREL is sent
    int64_t sent_ns;
};

struct filter_request {
    enum control_type type; // 0: none is open
    uint8_t options;
    int64_t sent_ns;
};

struct device_connection {
    struct mqtt_connection mqtt;
    struct list_node link;
    struct device *device;
    struct happening ping;
    bool is_clean;
    bool is_lasting;
    bool is_accepted;
    uint32_t will;
    int64_t began_ns;
    int64_t pinged_ns; // 0: no PINGREQ is open
    struct filter_request requests[DEVICE_FILTERS_COUNT];
    uint16_t unacked[UNACKED_MAX];
    unsigned unacked_count;
};

struct device {
    struct devices *all;
    uint8_t index;
    struct happening next;

    // its kind
    bool is_version_5;
    bool is_persistent;
    bool is_guest;
    bool has_will;
    bool acks_late;
    uint16_t keep_alive_s;
    uint16_t receive_max;
    uint32_t will_delay_s;
    unsigned moves_per_mille; // in each turn

    const struct token *token;
    struct list_node connections;         // also the abandoned ones
    struct device_connection *connection; // NULL: it is offline
    unsigned machine;                     // of its last CONNECT
    bool stays_away;                      // until the devices start again
    uint32_t due_will;                    // of its last connection, which it has not ended itself
    struct flight flights[FLIGHTS_MAX];
    unsigned flights_count;
    struct session_view view;
};

struct devices {
    struct world *world;
    struct random random;
    bool is_resting;
    struct device devices[DEVICES];
};

static inline int64_t device_now_ns(const struct device *device)
{
    return device->all->world->schedule.now.ns;
}

static inline struct device_book *device_book_of(const struct device *device)
{
    return device->all->world->device_book;
}

// Returns when the oldest request without an answer was sent, or INT64_MAX.
int64_t device_waiting_since_ns(const struct device_connection *connection);
