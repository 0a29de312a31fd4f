// What one subscription is given, judged event by event: within a strand the next event that comes
// must be the next one that is wanted; nothing in between may be left out, nothing may come again.
// In stable order the ids rise besides, and nothing lower of any strand is left out.
#pragma once

#include "proto/model/events/version_vector.h"
#include "tests/simulation/checks/check_notices.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/harness/world.h"

struct gone_notice;
struct http_gateway;
struct received_event;

struct stream {
    struct world *world;
    const struct wanted *wanted;
    const struct http_gateway *http; // of its client, or NULL
    const char *who;                 // for complaints
    unsigned machine;                // where it is connected
    uint32_t *positions; // by actor: index of the next event of the strand that did not come yet
    uint32_t positions_capacity;
    uint32_t *dues; // by actor: no event from its position up to this index must come
    uint32_t dues_capacity;
    int64_t asked_ns;                      // when the current request was sent
    struct version_vector held_when_asked; // by that machine; only for stable order
    bool is_held_up;                       // its client has paused since then
    int64_t fresh_ns;                      // events that were removed by then need no notice
    bool may_begin_again; // a fresh start without notices, which has had no event yet
    struct version_vector told[NAMES_COUNT]; // the notices of removed events
    struct reader_place place;
    bool is_stable;
    bool has_bare_cursor; // its client has dropped the seals of its cursor, or could not get them
    struct event_id last; // in stable order
    struct event_id last_of_series;   // the last event of any series that came
    const struct version_vector *end; // the cursor at which it asked to end, or NULL
    uint32_t checked_produce;         // the last produce whose causes were checked, from 1
    struct version_vector since_safe; // the events of this request after its last safe point
};

// The index of the first event of the strand that a start includes; 0 for the end. `cursor`: that
// of AT_CURSOR.
uint32_t start_first(const struct request_start *start, const struct version_vector *cursor,
                     const struct history_strand *strand, uint16_t actor);

// Whether the node must have known the timestamp of this event, which no removal takes. It may lack
// one that was given up or superseded. The call may use up a fault of the disk.
bool start_sees_event(struct machine *machine, uint32_t life, uint16_t actor, uint32_t index);

void stream_deinit(struct stream *stream);
void stream_start_over(struct stream *stream);
// Removals from now on need a notice.
void stream_end_fresh_start(struct stream *stream);

// All of the vector is behind it. Positions only rise.
void stream_pass(struct stream *stream, const struct version_vector *vector);

// From now on the removed events that the notice covers need not come.
void stream_take_notice(struct stream *stream, const struct gone_notice *notice);

// The next event of the strand that is wanted and did not come; NULL: there is none yet. What is
// lost with a disk may still come, when it was on its way.
const struct history_event *stream_next(struct stream *stream, uint16_t actor);
// The same, but only an event that must come. A removed one must, until a notice has covered it.
const struct history_event *stream_due(struct stream *stream, uint16_t actor);

void stream_take(struct stream *stream, const struct received_event *event);

// The read has reached the end of its node's log, which must not lie inside a transaction.
void stream_check_end(struct stream *stream);

// A safe point must not lie inside a produce or transaction.
void stream_check_safe(struct stream *stream);

// A cursor covers only what came or is not wanted.
void stream_check_cursor(struct stream *stream, const struct version_vector *cursor);

// Whether all came that is wanted and in the vector (NULL: all that was issued); if not,
// `what_out` says what not.
bool stream_has_all(struct stream *stream, const struct version_vector *vector,
                    struct event_id *what_out);
