// Notices that this node's clock is behind its newest event, and keeps the cluster's misdatings, so
// that the events of a slow clock do not expire early.
#pragma once

#include "proto/base/instant.h"
#include "proto/model/removal/misdating.h"
#include "server/retention/event_writer.h"

struct alarm_set;
struct retention;

enum { MISDATINGS_MAX = 256, MEMBER_CLOCKS_MAX = 64 };

struct clock_reading {
    uint64_t wall_ms; // 0 if there was no reading
    struct instant at;
};

// A member whose clock has agreed with this node's.
struct member_clock {
    uint16_t actor;
    uint64_t first_counter;      // the head of its strand when the clocks first agreed
    uint64_t first_ms;           // its clock at that time
    struct instant agrees_since; // 0: the clocks differ
    bool is_shared;              // this node has read the misdatings of that clock's last step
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

    // Since the start, or the last step of the clock.
    uint64_t course_after; // this node's events up to this counter are older
    bool is_proven;        // that step or a witness has ended a doubt
    struct member_clock members[MEMBER_CLOCKS_MAX];
    uint32_t members_added;

    struct clock_reading last;        // at the last look
    struct clock_reading before_jump; // the course that the clock left with its last step forward
    uint64_t newest_ms;               // the clock when this node last stored an event
    uint64_t ordinal;                 // of that event's chunk
    struct version_vector earlier;    // events that were stored before the last look
    struct instant next_review;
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
