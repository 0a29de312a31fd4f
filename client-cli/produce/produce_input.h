// Produces a stream of lines, each an event or the JSON of one.
#pragma once

#include "client-cli/common/line_source.h"
#include "client-cli/produce/producer.h"

struct produce_input {
    const char *path;           // "-": standard input
    struct line_source *source; // open already, and taken over; NULL: open `path`
    bool is_json;
    const char *encoding;  // of the text, as iconv calls it; "binary"; NULL: found out
    struct copies *copies; // another cluster has stored the events; NULL: no
    bool skips_bad_lines;  // and goes on behind them
    const char *name;      // of lines, and of JSON that says none; NULL: none
    struct weir_id parent; // the same
    const struct weir_attribute *attributes;
    size_t attributes_count;
    uint64_t ttl_ms;        // of lines, and of JSON that has none; 0: they do not expire
    uint64_t in_flight_max; // events
    // Makes a line of JSON a bad one by returning an error with a reason. NULL: all names are fine.
    int (*check_name)(void *context, const char *name, struct reason *reason);
    // The same, but only for a copy that is about to be stored. After ERR_BUSY, the line is read
    // again in the next turn. May be NULL.
    int (*check_copy)(void *context, const char *name, struct weir_id old, struct reason *reason);
    // Whether the source has erased the original of a copy, which is then skipped. May be NULL.
    bool (*is_erased)(void *context, struct bytes name, struct event_id id, struct bytes timestamp);
    // Called for each line of JSON that is not an event. It may refuse that line too. May be NULL.
    int (*note_mark)(void *context, struct bytes line, struct reason *reason);
    // Called before each turn of the producer. `idle_fd` is the input if the turn would wait only
    // for that, or else -1. Returns 0 or the exit status. May be NULL.
    int (*before_turn)(void *context, struct producer *producer, int idle_fd);
    void *context;
};

// How many events to put into a request, when so many may be in flight.
uint32_t produce_input_batch_max(uint64_t in_flight_max);

// Until the end of the input. The exit status; STATUS_SKIPPED: the rest is stored, and what was
// passed over is said. `names_several_out`: whether events went to another
// namespace than the first, whose name is appended to `name_out`.
int produce_input_run(const struct produce_input *input, struct producer *producer,
                      struct buffer *name_out, bool *names_several_out);
