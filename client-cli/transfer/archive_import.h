// The files of an archive as one source of lines, for `weir import`.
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
    struct archive_name previous; // the file that was supplied last; number 0: none
};

// Opens the archive. Refuses one with a missing file, unless `is_forced`. Returns the exit status.
int archive_import_open(struct archive_import *import, const struct cli *cli, const char *location,
                        const struct bucket_options *options, bool is_forced);
void archive_import_close(struct archive_import *import);

// Like line_source_open, from the first file. Lines are numbered within their file.
int archive_import_begin(struct archive_import *import, struct line_source *source, size_t line_max,
                         struct reason *reason) MUST_CHECK;
