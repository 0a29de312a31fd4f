// The state that a replay (archive_replay.c) shares with its position (replay_position.c) and its
// files (replay_files.c). The functions report their errors, as those of archive.h do.
#pragma once

#include "client-cli/archive/archive_parts.h"
#include "client-cli/common/erased_set.h"
#include "client-cli/consume/consumer.h"
#include "client-cli/consume/cursor_file.h"
#include "client-cli/consume/globs.h"
#include "proto/model/reading/attribute_match.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"

// A positive outcome of the steps: the limit is reached, or the reader of the output has gone.
enum { FINISHED = ARCHIVE_END + 1 };

struct replay {
    const struct cli *cli;
    struct consumer_options options; // completed for the cluster
    struct archive archive;
    struct archive_parts parts;
    struct globs archived;   // none: all namespaces
    struct globs wanted;     // none: all that are archived; has the replay's rule for dots
    enum dot_rule node_dots; // for a replay that begins now
    struct attribute_match matches[ATTRIBUTE_MATCHES_MAX];
    uint32_t matches_count;
    char time_min[TIMESTAMP_TEXT_LENGTH + 1]; // such texts sort like their times

    bool has_position;   // otherwise the first file that is read gives it
    bool is_from_cursor; // which the user gave, and no file was printed yet
    struct archive_position position;
    const struct version_vector *seals; // while a file of an older part is printed; else NULL
    struct buffer accounted;            // the removals that the position has accounted for
    struct buffer cursor;               // both as text, with a NUL that does not count
    struct cursor_file cursor_file;

    bool includes_erased;
    struct erased_set erased;
    uint32_t file_part; // of the current file, as `erased` counts them
    bool has_told_erased;

    struct output output;
    uint64_t printed;
    uint64_t observed; // notices of the cluster
    int err;           // of the observer
    struct event_json json;
    struct buffer attributes;
    struct buffer numbered;
};

static inline int check_memory(struct replay *replay, int err)
{
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", err_text(err));
}

static inline const char *location_of(const struct replay *replay)
{
    return bucket_location(replay->archive.bucket);
}

static inline const char *cluster_of(const struct replay *replay)
{
    return replay->parts.list[replay->position.part].cluster;
}

static inline bool is_at_limit(const struct replay *replay)
{
    return replay->options.subscribe.limit > 0 &&
           replay->printed >= replay->options.subscribe.limit;
}

// Raises the position to the cursor, and takes its accounted removals.
int replay_advance_to(struct replay *replay, struct bytes cursor) MUST_CHECK;

// Call it only when everything before the position has left the output.
int replay_save_position(struct replay *replay) MUST_CHECK;

// Opens the cursor file, or reads it again.
int replay_open_cursor_file(struct replay *replay) MUST_CHECK;

// Takes the first position from a cursor in either form. A bare one counts in the newest part.
int replay_start_at(struct replay *replay, const char *label, const char *cursor,
                    bool has_node) MUST_CHECK;

// Moves the position into a newer part. `archived` is the end of its part, which the operator has
// accepted in a takeover, or NULL. The output must be empty.
int replay_enter_part(struct replay *replay, size_t part,
                      const struct version_vector *archived) MUST_CHECK;

// Reports a damaged line of the current file.
int replay_fail_at_line(struct replay *replay, struct bytes line, const char *text) MUST_CHECK;

// Prints the files after the position, and saves it. 0, FINISHED or an error.
int replay_print_files(struct replay *replay) MUST_CHECK;
