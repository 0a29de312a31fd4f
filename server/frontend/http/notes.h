// The details of a produce or a transaction that its answer needs, and the remarks of that answer.
#pragma once

#include "proto/text/json_writer.h"

struct http;

enum note {
    NOTE_COUNT = 1 << 0,
    NOTE_REPEATABLE = 1 << 1, // a plain produce with a tag or a local key
    NOTE_NO_SLASH = 1 << 2,
    NOTE_ORPHAN = 1 << 3,
    NOTE_LINES = 1 << 4,
    NOTE_ARRAY = 1 << 5,
    NOTE_CLOUD = 1 << 6,
    NOTE_MIXED = 1 << 7,
    NOTE_TIMER = 1 << 8,
};

// Returns NOTE_NO_SLASH if it applies to a namespace, which may be empty.
unsigned http_notes_of_name(struct bytes name);

// The same for the namespaces of encoded events, up to the first malformed one.
unsigned http_notes_of_events(struct bytes events);

// Writes a comma and the key `remark`, unless neither the notes nor the `remarks` of the reply
// call for it. REMARK_MIXED also gives the key `mixed`.
void http_notes_write(unsigned notes, uint32_t remarks, struct json_writer *to);

// Adds the header Weir-Warning if these bits of enum timer_remark call for it.
void http_notes_warn_of_timers(struct http *http, uint64_t remarks);
