// An event as one line of JSON, as `weir consume --output json` prints it, in pieces: however large
// the event is, no more of it than a piece needs to be in memory as text.
//
//     int outcome = event_text_begin(&text, id, timestamp_ms, attempt, &event, out);
//     while (outcome == EVENT_TEXT_MORE) { // and when there is room for more
//         outcome = event_text_continue(&text, event.data, 64 * KIB, out);
//     }
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/numbered/timer.h"
#include "proto/text/calendar.h"
#include "proto/text/json_embed.h"

// How far an event is written. Zero-initialised is valid; keep it from event to event.
struct event_text {
    bool embeds_json; // set by the caller: data that is JSON is written as a value, not as a string
    size_t offset;    // bytes of the data that are written
    bool is_base64;
    bool is_embedded;
    struct json_embed embed;
    // Of the last event, since those of the next are much the same.
    struct event_id id;
    uint64_t timestamp_ms;
    char id_text[EVENT_ID_TEXT_LENGTH + 1];
    char timestamp_text[TIMESTAMP_TEXT_LENGTH + 1];
};

// Positive outcome: the line is not at its end.
enum { EVENT_TEXT_MORE = 1 };

// Appends everything before the data. attempt 0: not said. EVENT_TEXT_MORE; ERR_CORRUPT when the
// name or the attributes cannot be read, ERR_MEMORY: `out` is as it was.
int event_text_begin(struct event_text *text, struct event_id id, uint64_t timestamp_ms,
                     uint32_t attempt, const struct event *event, struct buffer *out) MUST_CHECK;

// The same for a waiting timer. It shortens cut data to whole characters.
int event_text_begin_timer(struct event_text *text, struct timer_row *timer,
                           struct buffer *out) MUST_CHECK;

// Appends up to `bytes_max` bytes of the data (4 at least), each as up to six bytes of text, and
// behind the last of them the end of the line. `data` is that of the event, whole.
// EVENT_TEXT_MORE; 0: that was all; ERR_MEMORY: `out` is as it was.
int event_text_continue(struct event_text *text, struct bytes data, size_t bytes_max,
                        struct buffer *out) MUST_CHECK;

// Appends the correlation of the job's replies (job_reply.h), written as an attribute's value is.
// ERR_CORRUPT, ERR_MEMORY: `out` may have a part of it.
int event_text_append_correlation(struct event_id id, const struct event *job,
                                  struct buffer *out) MUST_CHECK;
