// Timers: the three records that the leader stores for them, and the rows in which they are read.
//
// A SET is a system event in TIMER_PREFIX and its target, and its id is the timer's. CANCEL and
// FIRED are notes in CALENDAR_NAMESPACE. A timer waits while its place is above the position in the
// newest FIRED, unless it has a CANCEL or was removed.
#pragma once

#include "proto/model/numbered/numbered.h"

#define ATTRIBUTE_TIMER "timer"      // of a fired event: the timer's id in canonical text
#define ATTRIBUTE_TIMER_SET "$timer" // of a SET: due time, time to live and flags

#define TIMER_AHEAD_MS_MAX ((uint64_t)3653 * 24 * 3600 * 1000)
#define TIMER_AHEAD_TEXT "ten years"

enum {
    TIMER_TARGET_BYTES_MAX = NAMESPACE_BYTES_MAX - (sizeof TIMER_PREFIX - 1),
    TIMER_ATTRIBUTES_MAX = ATTRIBUTES_MAX - NUMBERED_ATTRIBUTES - 1,
    TIMER_GROWTH_BYTES = 64, // a SET or a fired event exceeds its original by less, without "$by"
    TIMER_PLACE_LENGTH = 8 + EVENT_ID_KEY_LENGTH,
    TIMER_NOTE_BYTES_MAX = 64 + TIMER_TARGET_BYTES_MAX, // of a note's encoded event
    TIMER_LIST_DATA_BYTES_MAX = 1024,                   // of a row in a list
};

// Timers fire in the order of their places. Zeros are below all timers.
struct timer_place {
    uint64_t due_ms;
    struct event_id id;
};

// <0, 0, >0.
static inline int timer_place_compare(struct timer_place a, struct timer_place b)
{
    if (a.due_ms != b.due_ms) {
        return a.due_ms < b.due_ms ? -1 : 1;
    }
    return event_id_compare(a.id, b.id);
}

// The bytes sort as the places do.
void timer_place_encode(struct timer_place place, uint8_t out[TIMER_PLACE_LENGTH]);
struct timer_place timer_place_decode(const uint8_t encoded[TIMER_PLACE_LENGTH]);

// Whether a value of ATTRIBUTE_TIMER has the form of a timer's id. Any other is the user's own.
bool timer_is_id_text(struct bytes value);

// Checks that a valid namespace is short enough for a target. ERR_LIMIT, with a reason.
int timer_check_target(struct bytes name, struct reason *reason) MUST_CHECK;

// Checks that a valid event from a client leaves room for what a timer adds. ERR_LIMIT, likewise.
int timer_check(const struct event *event, struct reason *reason) MUST_CHECK;

// --- Timers ------------------------------------------------------------------------------------

struct timer_row {
    struct timer_place place;
    uint64_t ttl_ms; // from the firing; 0: none
    bool is_numbered;
    bool is_cancelled;
    bool is_cut; // the event has only the first bytes of the data
    // Its name is the target, and `encoded` may be empty. Attributes of the system may precede the
    // user's; event_origin_of finds the timer's key among them.
    struct event event;
};

// Appends the SET for an event that passed timer_check. `origin` may be NULL. An attribute
// ATTRIBUTE_TIMER is left out. ERR_MEMORY leaves `out` as it was, here and below.
int timer_set_append(struct buffer *out, const struct event *event, uint64_t due_ms,
                     bool is_numbered, const struct event_origin *origin) MUST_CHECK;

// Returns the target in the name of a SET, and nothing for any other name.
struct bytes timer_target_of(struct bytes name);

// Returns false if the well-formed event is not a SET. The row points into the record.
bool timer_set_decode(const struct event *record, struct event_id id, struct timer_row *row_out);

// Appends the event that the timer fires: "$by" if it has a key, the user's attributes,
// ATTRIBUTE_TIMER and the time to live. event_append_numbered can put "$n" in front of them.
int timer_fired_append(struct buffer *out, const struct timer_row *row) MUST_CHECK;

// Appends the row (docs/protocol.md). Of the system's attributes it keeps only "$by".
int timer_row_append(struct buffer *out, const struct timer_row *row) MUST_CHECK;

// Takes a row off the front of *rest, into which its views point. ERR_INVALID.
int timer_row_next(struct bytes *rest, struct timer_row *row_out) MUST_CHECK;

// --- Notes -------------------------------------------------------------------------------------

// The records store these numbers.
enum timer_note_kind { TIMER_CANCEL = 1, TIMER_FIRED = 2 };

struct timer_note {
    enum timer_note_kind kind;
    struct timer_place place; // CANCEL: of the timer; FIRED: the new position
    struct bytes target;      // CANCEL
};

// Appends the note as a whole event of CALENDAR_NAMESPACE.
int timer_note_append(struct buffer *out, const struct timer_note *note) MUST_CHECK;

// Returns false if the event is not a note. The target points into the record.
bool timer_note_decode(const struct event *record, struct timer_note *note_out);
