// Notices that this node's clock is behind its newest event, and keeps the cluster's misdatings, so
// that the events of a slow clock do not expire early.
#pragma once

#include "proto/base/instant.h"
#include "proto/model/misdating.h"
#include "server/retention/event_writer.h"

struct alarm_set;
struct retention;

enum { MISDATINGS_MAX = 256 };

struct clock_reading {
    uint64_t wall_ms; // 0 if there was no reading
    struct instant at;
};

// Zero-initialised, it only takes events until slow_clock_start.
struct slow_clock {
    struct misdating misdatings[MISDATINGS_MAX];
    struct misdating_source {
        struct event_id id; // of the newest event with this key
        enum { MISDATING_STORED, MISDATING_CHANGED, MISDATING_WRITING } state;
    } sources[MISDATINGS_MAX];
    uint32_t count;
    bool has_news;    // the table has changed since it was last reviewed
    bool is_open;     // a misdating of this node is
    bool covers_term; // this node leads, and has opened a misdating of the series since it began to

    // At the start, the clock was behind the newest event of the member `actor`. Either clock may
    // be wrong, so this is not in the table. `behind_ms` is 0 if there is no suspicion.
    struct misdating suspicion;

    struct clock_reading last;        // at the last look
    struct clock_reading before_jump; // the course that the clock left with its last step forward
    uint64_t newest_ms;               // the clock when this node last stored an event
    uint64_t ordinal;                 // of that event's chunk
    struct version_vector earlier;    // events that were stored before the last look
    struct instant next_review;
    struct instant confirmed_at; // members will have agreed for long enough; 0: they do not agree
    struct event_writer writer;
};

void slow_clock_deinit(struct slow_clock *clock);

// Takes an event of CLOCKS_NAMESPACE, and ignores it if it is malformed.
void slow_clock_take_event(struct retention *retention, struct event_id id, struct bytes data);

// Compares the clock with the log. Call it once, after the log's events.
void slow_clock_start(struct retention *retention);

// Looks for a step of the clock. Call it before judging ages by this reading.
void slow_clock_look(struct retention *retention, struct clock_reading own);

void slow_clock_turn(struct retention *retention);
void slow_clock_raise_alarm(const struct retention *retention, struct alarm_set *set);
