// A moment as people type it: so long ago, a day, or a time.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

// What to say where a text is no moment: "use ...".
#define MOMENT_FORMS                                                                               \
    "10m or 1h30m (ago), yesterday, 10:00 (today), 2026-11-21, '2026-11-21 10:00' or "             \
    "2026-11-21T10:00:00Z"

// "10m" (ago), "now", "today", "yesterday", "10:00" (today), "2026-11-21", "2026-11-21 10:00", all
// in the local time zone, the last two with " UTC", RFC 3339 with its own zone, or "@" and Unix
// seconds: UTC milliseconds.
bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ms_out);

// Whether `text` is a local time that a change of clocks repeats or skips. Then it gives both
// readings in UTC milliseconds, the earlier one first.
bool moment_is_ambiguous(const char *text, uint64_t now_ms, uint64_t readings_ms_out[2]);

// Whether `text` is a moment that depends on the clock, such as "10m" or "today".
bool moment_is_relative(const char *text);

// Whether `text` is a short event id that a person may have meant as a time: "2020-11", "2026.11",
// "11.2026", "21.11", "20261121-1030" or "1600000000.25". Then *id_out is that id.
bool moment_resembles_id(struct bytes text, struct event_id *id_out);
