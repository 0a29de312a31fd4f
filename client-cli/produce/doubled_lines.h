// Names the lines of a stream that may be stored twice.
#pragma once

#include "proto/base/bytes.h"

struct line_range {
    uint64_t first; // from 1; 0: there are no lines
    uint64_t last;
};

// Zero-initialised is ready for use.
struct doubled_lines {
    struct buffer calls; // a struct line_range for each call of weir_produce, in their order
    size_t answered_length;
    struct line_range unsaid;
    uint64_t events; // that may be stored twice
};

void doubled_lines_deinit(struct doubled_lines *lines);

// Before a call. ERR_MEMORY.
int doubled_lines_reserve(struct doubled_lines *lines) MUST_CHECK;
// After a call that has succeeded.
void doubled_lines_add(struct doubled_lines *lines, struct line_range call);

// Takes the result of the oldest call; `doubled` is 0 or its number of events.
void doubled_lines_answer(struct doubled_lines *lines, uint64_t doubled);

// Says the lines that were found since it was last called.
void doubled_lines_say(struct doubled_lines *lines);
