// The leader's knowledge of a namespace that is being trimmed: the numbers that are gone, and a
// window of runs that translates numbers into ids. It belongs to the cached row of the version.
#pragma once

#include "proto/model/trimmed.h"
#include "storage/row_lookup.h"

struct cached_row;

// Zero-initialised, it is not loaded.
struct trimming {
    bool is_loaded;
    struct trimmed trimmed;
    struct number_runs runs;
    uint64_t asked_in; // the serial of the last set of questions that named this namespace
    bool is_changed;   // the open slot owes a removal, and holds a reference to the row
    struct cached_row *next_changed;
};

void trimming_free(struct trimming *trimming); // NULL is fine
size_t trimming_bytes(const struct trimming *trimming);

// Tells the window of new events. It takes them if it ends just before them and has room.
void trimming_note_events(struct trimming *trimming, struct event_number first, struct event_id id,
                          uint32_t count);

// Drops the runs below the floor.
void trimming_drop_runs(struct trimming *trimming);

// Returns false if the number is outside the window. Otherwise sets the row of that event or, if
// the index has forgotten it, of the next event.
bool trimming_find_number(const struct trimming *trimming, uint64_t number, struct row *row_out);

// Finds the highest number that sorts before `bound`; a result at or below the floor means that no
// remaining event does. Returns false if the window cannot tell.
bool trimming_find_before(const struct trimming *trimming, struct event_number bound,
                          uint64_t *number_out);
