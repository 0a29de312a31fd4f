// The subscriptions of one device as the device knows them, and the messages that it is owed.
#pragma once

#include "tests/simulation/checks/device_book.h"

enum { DEVICE_FILTERS_COUNT = 7 };

struct device_filter {
    const char *text;
    uint32_t topics; // a bit for each one that it matches
};
extern const struct device_filter DEVICE_FILTERS[DEVICE_FILTERS_COUNT];

struct filter_view {
    bool is_owed;      // a SUBACK has granted QoS 1, and no request may have taken that back
    int64_t owed_ns;   // since when
    uint32_t known_at; // a bit for each machine that must know that subscription
    int64_t absent_ns; // since when the session cannot have the filter; INT64_MAX: it may have it
    bool is_confirmed; // on this connection
    bool has_retained; // and that SUBSCRIBE has asked for the retained values
};

struct receipt {
    uint32_t connection; // of the last delivery, from 1; 0: there was none
};

struct session_view {
    struct device_book *book;
    uint8_t device;
    struct filter_view filters[DEVICE_FILTERS_COUNT];
    uint32_t connection;      // counts the accepted ones
    unsigned machine;         // of the last one
    bool is_lasting;          // the session outlives that connection
    bool has_strayed;         // it has gone to a node that may have lacked its records
    struct receipt *receipts; // by message
    uint32_t receipts_capacity;
    // The last message of each topic that came on this connection and was published as retained.
    uint32_t values[TOPICS_COUNT];
    uint32_t has_values; // a bit for each topic
    uint32_t followed;   // the same, unless an UNSUBACK for the topic has come since
};

void session_view_deinit(struct session_view *view);

// A request is sent that may remove the filter or lower its QoS, or a clean start for all of them.
void session_view_doubt(struct session_view *view, unsigned filter);
void session_view_doubt_all(struct session_view *view);

// Call it before each CONNECT.
void session_view_approach(struct session_view *view, unsigned machine);
void session_view_connect(struct session_view *view, unsigned machine, bool is_clean,
                          bool is_lasting);
void session_view_disconnect(struct session_view *view);

void session_view_ask(struct session_view *view, unsigned filter); // SUBSCRIBE is sent
// Takes SUBACK. `is_owed`: it grants QoS 1, and no abandoned connection can still take that back.
void session_view_subscribe(struct session_view *view, unsigned filter, bool is_owed,
                            bool has_retained);
void session_view_unsubscribe(struct session_view *view, unsigned filter); // takes UNSUBACK

// Judges a delivery, which device_book_identify has named.
void session_view_receive(struct session_view *view, const struct control_message *delivered,
                          uint8_t topic, uint32_t number);

// After healing: whether the connected device has all that it is owed, and the newest retained
// values. Otherwise it returns the name of the violated check, with a reason.
const char *session_view_find_lack(struct session_view *view, struct reason *why_out);
