// The leader's knowledge of a namespace that is being trimmed: its newest trim, a window of gaps,
// and a window of runs that translates numbers into ids. It belongs to the cached row of the
// version.
#pragma once

#include "proto/base/planted.h"
#include "proto/model/numbered/trimmed.h"
#include "storage/row_lookup.h"

struct cached_row;

enum { WINDOW_GAPS_MAX = IS_CHECKED ? 2 : 128 }; // of one lookup

// There are `kept` numbers above the floor, up to `number`, that are not trimmed.
struct kept_prefix {
    uint64_t number;
    uint64_t kept;
};

// How often the steps of a namespace need its runs, in ascending order.
enum runs_demand {
    RUNS_SELDOM,       // an approximate maximum length trims once in many appends
    RUNS_ONCE_TRIMMED, // an exact one trims with each append, once it has been exceeded
    RUNS_ALWAYS,
};

// Zero-initialised, it is not loaded.
struct trimming {
    bool is_loaded;
    struct trimmed trimmed;
    struct gaps_window window;
    struct kept_prefix walked; // where trimming_walk has left the window
    uint64_t changes;          // counts the changes of the trimmed numbers
    struct number_runs runs;
    struct absent_numbers absent;
    uint64_t absent_wanted;  // the next fetch updates `absent` if its serial is lower
    uint64_t asked_in;       // the serial of the last set of questions that named this namespace
    uint64_t waiting_events; // of the appends that the look-ahead `waiting_in` has passed
    uint64_t waiting_in;
    enum runs_demand demand; // the highest of its steps so far
    bool is_changed;         // the open slot owes a removal, and holds a reference to the row
    bool has_deletes;        // in the open slot, whose removals may then store gaps
    struct cached_row *next_changed;
};

void trimming_free(struct trimming *trimming); // NULL is fine
size_t trimming_bytes(const struct trimming *trimming);

// Whether it is loaded, and `floor` and `floor_counter` alone describe the trimmed numbers.
bool trimming_has_only_floor(const struct trimming *trimming);

// --- Gaps --------------------------------------------------------------------------------------

// Returns false if the window cannot tell. Otherwise sets the gap that has this number, or a zeroed
// gap if there is none or the number is not above the floor.
bool trimming_find_gap(const struct trimming *trimming, uint64_t number, struct gap *gap_out);

// Returns the counter at which the next gap after `number` begins, or UINT64_MAX if no gap follows.
// trimming_find_gap must have shown that `number` lies above the floor and outside all gaps.
uint64_t trimming_next_gap_counter(const struct trimming *trimming, uint64_t number);

// Finds the shortest prefix that has `count` kept numbers, or else the prefix up to `last`. Returns
// false if it needs the gaps after `walked.number`; the next call then continues there.
bool trimming_walk(struct trimming *trimming, uint64_t last, uint64_t count,
                   struct kept_prefix *prefix_out);

// As trimmed_delete and trimmed_raise_floor.
void trimming_delete(struct trimming *trimming, struct event_number number, struct gap gap);
void trimming_raise_floor(struct trimming *trimming, struct kept_prefix prefix, uint64_t counter);

// Returns how many of the recent gaps, the lowest first, should be stored now.
size_t trimming_count_gaps_to_store(const struct trimming *trimming);

// Returns the highest number that a trim may take if it keeps `keep` surviving events up to
// `version`. `absent` must have gaps. If it does not reach back far enough, the trim must also keep
// *more_out of the numbers up to the result.
uint64_t trimming_last_excess(const struct trimming *trimming, uint64_t version, uint64_t keep,
                              uint64_t *more_out);

// --- Runs --------------------------------------------------------------------------------------

// Tells the window of new events. It takes them if it ends just before them and has room.
void trimming_note_events(struct trimming *trimming, struct event_number first, struct event_id id,
                          uint32_t count, uint32_t runs_max);

// Drops the runs below the floor.
void trimming_drop_runs(struct trimming *trimming);

// Returns false if the number is outside the window. Otherwise sets the row of that event or, if
// the index has forgotten it, of the next event.
bool trimming_find_number(const struct trimming *trimming, uint64_t number, struct row *row_out);

// Finds the highest number that sorts before `bound`; a result at or below the floor means that no
// remaining event does. Returns false if the window cannot tell.
bool trimming_find_before(const struct trimming *trimming, struct event_number bound,
                          uint64_t *number_out);
