// The messages that MQTT devices have sent, and the events that the nodes have stored for them.
// Each stored message is a produce of the history, so it is judged like any acknowledged event.
#pragma once

#include "tests/simulation/clients/mqtt_connection.h"

enum {
    DEVICES = 6,
    TOPICS_PLAIN = 3, // then come those with retained values, and each device's status
    TOPICS_STATE = 3,
    TOPIC_STATUS_FIRST = TOPICS_PLAIN + TOPICS_STATE,
    TOPICS_COUNT = TOPIC_STATUS_FIRST + DEVICES,
};
extern const char *const DEVICE_TOPICS[TOPICS_COUNT];
extern const char *const DEVICE_IDS[DEVICES];

// No message, or an empty one. That clears a retained value, and cannot carry its number.
#define NO_MESSAGE UINT32_MAX

enum message_role { MESSAGE_DATA, MESSAGE_BIRTH, MESSAGE_WILL };

struct device_message {
    uint8_t device; // DEVICES: a checker's client
    uint8_t topic;
    uint8_t qos;
    bool is_retained;
    enum message_role role;

    // Set by the book.
    uint8_t payload[4];
    enum produce_state state;
    uint32_t attempts;
    uint32_t rounds; // how often the device has published it: equal messages share a number
    uint32_t acked_rounds;
    bool is_in_round;    // the next attempt has the DUP flag
    bool was_missed;     // a node may have accepted its device without having its receipt
    bool was_discarded;  // a node has served a clean start while its exchange was open
    bool was_misordered; // the connection that took it has a lower id than an earlier one
    bool has_plain_copy; // it is retained, and was stored again without that flag
    uint32_t machines;   // a bit for each one that an attempt went to
    uint32_t moves;      // of its device, before the first attempt
    int64_t sent_ns;     // of the first attempt
    uint32_t stored_count;
    uint32_t last_stored; // its index in `stored`
};

struct stored_message {
    struct event_id id;
    uint32_t message;
    uint32_t produce;
    uint8_t topic;
    bool is_retained;
};

struct stored_record {
    struct event_id id;
    uint8_t device;
    struct event_id clean_start; // the last one that it knows
};

// A message that a node has kept because it may be a repeat.
struct stored_repeat {
    struct event_id id;
    const char *name;
    uint32_t message;
    struct event_id decision; // may be none
};

struct device_book {
    struct world *world;
    struct device_message *messages;
    uint32_t messages_count;
    uint32_t messages_capacity;
    struct stored_message *stored;
    uint32_t stored_count;
    uint32_t stored_capacity;
    struct stored_record *records;
    uint32_t records_count;
    uint32_t records_capacity;
    struct stored_repeat *repeats;
    uint32_t repeats_count;
    uint32_t repeats_capacity;
    char **names; // of all these events, each once
    uint32_t names_count;
    uint32_t names_capacity;
    uint32_t moves[DEVICES + 1];          // how often each device has changed nodes
    unsigned machines[DEVICES];           // of each device's last CONNECT
    struct event_id connections[DEVICES]; // the highest id of each device's connections
    bool is_misordered[DEVICES];          // its last connection has a lower one
    bool has_forgotten[DEVICES];          // a record of the device has had too many witnesses
};

struct device_book *device_book_new(struct world *world);
void device_book_free(struct device_book *book);

// Returns the number of the new message.
uint32_t device_book_add(struct device_book *book, struct device_message message);
// The exchange of this message is complete, and its device publishes an equal message.
void device_book_renew(struct device_book *book, uint32_t number);
// The device sends CONNECT to this machine while the exchange of this message is open.
void device_book_carry(struct device_book *book, uint32_t number, const struct machine *machine);
// Notes an attempt. The result is valid until the next message is added.
struct control_message device_book_send(struct device_book *book, uint32_t number,
                                        unsigned machine);
// Takes the PUBACK or PUBREC of this machine.
void device_book_answer(struct device_book *book, uint32_t number, unsigned machine, uint8_t code);

// Finds the topic and the number of a delivered message. Returns false after a violation.
bool device_book_identify(const struct device_book *book, const struct control_message *delivered,
                          uint8_t *topic_out, uint32_t *number_out);

// Takes an event that `writer` is the first to hold. Sets `kind` and `device_name` of `added` if it
// is a message, a retained copy or a session's record.
void device_book_take(struct device_book *book, const struct machine *writer, struct event_id id,
                      struct history_event *added, const struct event *event);

// Whether the log has the event, or had it until a removal. The machines must have converged.
bool device_book_is_kept(const struct device_book *book, struct event_id id);
// Returns the retained message of this topic with the highest id among these.
uint32_t device_book_newest(const struct device_book *book, uint8_t topic);
// Whether a repeat is undecided, or an acknowledged message has no event of its own.
bool device_book_find_debt(const struct device_book *book, struct reason *why_out);
// Whether a record of the device went with a disk.
bool device_book_has_lost_record(const struct device_book *book, unsigned device);
// Whether a wrong clock has put a clean start of the device far ahead of this machine's ids. It
// would then count as later than a SUBSCRIBE here.
bool device_book_has_record_ahead(const struct device_book *book, unsigned device,
                                  const struct machine *machine);
// Whether the machine may have got another node's record of the device after this time.
bool device_book_has_late_record(const struct device_book *book, unsigned device,
                                 const struct machine *machine, int64_t since_ns);
