// The files of an archive as lines for `weir import`: one source for each cluster that owned it.
#pragma once

#include "client-cli/archive/archive.h"
#include "client-cli/common/line_source.h"

// Zero-initialised may be closed.
struct archive_import {
    struct archive archive;
    struct bytes rest; // of the current file's text
    bool has_file;     // archive.key names the file whose lines are being read
    bool has_begun;    // a file was read, perhaps in an earlier pass
    bool is_forced;
    struct archive_name previous;      // the file that was supplied last; number 0: none
    char owner[EXPORT_CLUSTER_SIZE];   // the cluster of the last file
    char cluster[EXPORT_CLUSTER_SIZE]; // of the source; "": no file was read yet
    uint32_t part;                     // of the source, as erased_set.h counts them
    struct archive_name first;         // at which the source begins
    bool is_at_takeover;               // the source has ended before the current file
};

// Opens the archive. Refuses one with a missing file, unless `is_forced`. Returns the exit status.
int archive_import_open(struct archive_import *import, const struct cli *cli, const char *location,
                        const struct bucket_options *options, bool is_forced);
void archive_import_close(struct archive_import *import);

// Like line_source_open, from the file `first`. Lines are numbered within their file.
int archive_import_begin(struct archive_import *import, struct line_source *source, size_t line_max,
                         struct reason *reason) MUST_CHECK;

// If the source has ended at a takeover, prepares the next source and returns the seals of that
// restore, which are valid until it begins. Otherwise returns NULL.
const struct version_vector *archive_import_cross(struct archive_import *import);
