// The lines that `weir import` reads: of a file, a pipe or an archive.
#pragma once

#include "client-cli/common/erased_set.h"
#include "client-cli/import/archive_import.h"

// Set the first five members, and leave the others zero.
struct import_input {
    const struct cli *cli;
    const char *path;
    struct archive_import *archive; // NULL: the path is a file, or "-"
    bool skips_erased;
    int copy_fd; // -1; later the temporary copy of a pipe
    struct line_source source;
    char cluster[EXPORT_CLUSTER_SIZE]; // that the events are from
    struct erased_set erased;          // stays empty without `skips_erased`
    bool has_erasures;                 // they were collected
    bool is_stream;                    // it has promised to have none, and is read as it comes
};

void import_input_deinit(struct import_input *input);

// Opens `source` at its first line, which gives `cluster`. The first call also collects the
// erasures, which stand after their events. Returns 0, or the exit status after saying why. Close
// `source` in any case.
int import_input_open(struct import_input *input);

// Whether `weir rm` has taken this event of the open source.
bool import_input_is_erased(const struct import_input *input, struct bytes name, struct event_id id,
                            struct bytes timestamp);

// Takes a line that is not an event. ERR_INVALID with a reason: it is an erasure that comes too
// late, because another export was appended to a stream.
int import_input_check_mark(const struct import_input *input, struct bytes line,
                            struct reason *reason) MUST_CHECK;
