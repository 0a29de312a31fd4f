// The keys of the calendar, which calendar_write.c and calendar.c share.
//
// The rows are in INDEX_ROWS, and each value ends with the check of row_format.h:
//   'd', place, SET                  -> offset in its chunk (1), length (4), target
//   'd', place, CANCEL, record       -> nothing
//   't', length (2), target, as 'd'  -> the same without the target
//   'c', timer's id, record          -> due time (8), target
//   'f', record, inverted            -> the position
// "Record" is the id of a note. A CANCEL sorts directly before its SET, so a walk needs no lookup.
// No row is ever changed: a seal can hide a record, and another one can then replace it.
#pragma once

#include <assert.h>

#include "proto/model/events/event_encoding.h"
#include "storage/index/calendar.h"

enum {
    KIND_CANCEL = 0,
    KIND_SET = 1,
    SET_FIELDS_LENGTH = 5,
    VALUE_BYTES_MAX = TIMER_PLACE_LENGTH + TIMER_TARGET_BYTES_MAX + ROW_CHECK_LENGTH,
};
static_assert(3 + TIMER_TARGET_BYTES_MAX + TIMER_PLACE_LENGTH + 1 + EVENT_ID_KEY_LENGTH <=
                  ROW_KEY_BYTES_MAX,
              "the longest key fits");

static inline void key_begin(struct row_key *key, uint8_t kind)
{
    key->bytes[0] = kind;
    key->length = key->prefix_length = 1;
}

static inline void key_add_id(struct row_key *key, struct event_id id)
{
    event_id_encode_key(id, key->bytes + key->length);
    key->length += EVENT_ID_KEY_LENGTH;
}

static inline struct event_id invert_id(struct event_id id)
{
    return (struct event_id){.counter = ~id.counter, .actor = (uint16_t)~id.actor};
}

// An empty target gives the key among all timers.
static inline void key_of_place(struct row_key *key, struct bytes target, struct timer_place place)
{
    assert(target.length <= TIMER_TARGET_BYTES_MAX);
    key_begin(key, target.length > 0 ? 't' : 'd');
    if (target.length > 0) {
        store_be16(key->bytes + 1, (uint16_t)target.length);
        put_bytes(key->bytes + 3, target);
        key->prefix_length = 3 + target.length;
    }
    timer_place_encode(place, key->bytes + key->prefix_length);
    key->length = key->prefix_length + TIMER_PLACE_LENGTH;
}

static inline void key_of_cancels(struct row_key *key, struct event_id timer)
{
    key_begin(key, 'c');
    key_add_id(key, timer);
    key->prefix_length = key->length;
}
