// The subscriptions of an MQTT session, and how far each of them has got. A filter still needs the
// events that are neither in the set's cursor nor in its own start. The cursor does not count for a
// suspended filter, which matches nothing, and needs all events after its start.
#pragma once

#include "proto/base/hash_table.h"
#include "proto/base/list.h"
#include "proto/model/mqtt/session_record.h"
#include "server/frontend/mqtt/window.h"

enum {
    FILTERS_MAX = 16384,
    FILTERS_WITH_WILDCARDS_MAX = 1024,
    FILTERS_BYTES_MAX = 3 * 1024 * 1024,
};

// Records store these bits.
enum filter_option {
    FILTER_QOS_1 = 1 << 0,
    FILTER_NO_LOCAL = 1 << 1,
    FILTER_KEEPS_RETAIN_FLAG = 1 << 2,
    FILTER_WANTS_RETAINED = 1 << 3, // the next read of retained values is for it
    FILTER_SUSPENDED = 1 << 4,      // only in records
};

struct mqtt_filter {
    struct hash_node node;
    struct list_node link; // in one of the set's lists
    struct version_vector start;
    struct event_id dot;    // see record_filter
    uint64_t since_ms;      // 0: it is of an earlier connection
    uint64_t since_counter; // the node's highest counter at that time
    uint32_t subscription_id;
    uint8_t options;
    bool was_qos_1;  // its queue stays when a SUBSCRIBE lowers the QoS
    bool is_renewed; // by a SUBSCRIBE of this connection that asks for retained values
    bool is_reading_retained;
    bool may_lack_retained; // values are unacknowledged, or must be checked
    bool is_suspended;
    bool is_in_record; // during a merge
    uint16_t length;
    uint8_t text[];
};

struct filter_set {
    struct hash_table table; // all filters
    struct list_node exact;
    struct list_node wildcards;
    uint32_t wildcards_count;
    uint32_t no_local_count;
    uint32_t suspended_count;
    size_t bytes;
    size_t *total_bytes; // of all sets of the loop
    uint64_t seed;
    struct version_vector cursor; // the deliveries in the window count as done here
    struct version_vector seen;   // the dots of all changes that it knows
    struct mqtt_window window;
};

static inline struct bytes mqtt_filter_text(const struct mqtt_filter *filter)
{
    return bytes_of(filter->text, filter->length);
}

static inline size_t filter_set_text_bytes(const struct filter_set *set)
{
    return set->bytes - set->table.count * sizeof(struct mqtt_filter);
}

void filter_set_init(struct filter_set *set, size_t *total_bytes, uint64_t seed);
void filter_set_deinit(struct filter_set *set);

struct mqtt_filter *filter_set_find(const struct filter_set *set, struct bytes text);

// Returns the filter after this one, the first for NULL, and NULL after the last.
struct mqtt_filter *filter_set_next(const struct filter_set *set, const struct mqtt_filter *filter);

// The same among the filters that match the topic, and are not suspended.
struct mqtt_filter *filter_set_next_match(const struct filter_set *set,
                                          const struct mqtt_filter *filter, struct bytes topic);

bool filter_set_has_room(const struct filter_set *set, struct bytes text);

// Makes sure that the cursor is not beyond this position. The filters keep their own positions.
// Returns FILTER_SET_REWOUND if the cursor has gone back, 0, or ERR_MEMORY.
enum { FILTER_SET_REWOUND = 1 };
int filter_set_reach(struct filter_set *set, const struct version_vector *position) MUST_CHECK;

// Raises the cursor past the events that no filter needs. ERR_MEMORY.
int filter_set_catch_up(struct filter_set *set) MUST_CHECK;

// Keeps the filter at its position while the cursor goes on. ERR_MEMORY.
int filter_set_suspend(struct filter_set *set, struct mqtt_filter *filter) MUST_CHECK;

// Lets a suspended filter go on. Its start must have been reached.
void filter_set_resume(struct filter_set *set, struct mqtt_filter *filter);

// Adds a filter without options, at a position that was reached. Returns NULL without memory.
struct mqtt_filter *filter_set_add(struct filter_set *set, struct bytes text,
                                   const struct version_vector *position);
void filter_set_change(struct filter_set *set, struct mqtt_filter *filter, uint8_t options,
                       uint32_t subscription_id, struct event_id dot);
void filter_set_remove(struct filter_set *set, struct mqtt_filter *filter);

// Makes the dot for a change at this node. `clock` is service_clock. ERR_MEMORY.
int filter_set_make_dot(struct filter_set *set, uint16_t actor, uint64_t clock,
                        struct event_id *dot_out) MUST_CHECK;

// Takes over the record's progress, and the changes that the set does not know. That can make a dot
// of this actor, so the set must have the actor's own last record before any other. Returns
// FILTER_SET_MERGED if there were such changes or owed retained values, 0, or ERR_MEMORY.
enum { FILTER_SET_MERGED = 1 };
int filter_set_merge(struct filter_set *set, const struct session_record *record, uint16_t actor,
                     uint64_t clock) MUST_CHECK;

// Notes the record's changes as undone. ERR_MEMORY.
int filter_set_discard(struct filter_set *set, const struct session_record *record) MUST_CHECK;

// Sets the record's `cursor`, `seen`, filters and deliveries, which point into the empty `room`.
// ERR_MEMORY.
int filter_set_encode(struct filter_set *set, bool with_filters, struct buffer *room,
                      struct session_record *record) MUST_CHECK;
