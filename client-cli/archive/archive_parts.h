// The parts of an archive: one for each cluster that has owned it. A cursor counts in one part.
// Parts are numbered from the newest, so that an older one can be added when a reader meets it.
//
// The functions return as those of archive.h do. Only archive_parts_seek changes the current file.
#pragma once

#include "client-cli/archive/archive.h"

// Zero-initialised may be freed.
struct archive_parts {
    struct archive *archive;
    struct archive_takeover *list; // how each part has ended; part 0 has only `cluster`
    size_t count;
    uint64_t last_number; // of the file that was the last one at the start
};

// Takes the parts from the current file, which must be the archive's last.
int archive_parts_init(struct archive_parts *parts, struct archive *archive) MUST_CHECK;
void archive_parts_deinit(struct archive_parts *parts);

// Adds a part 0 without files, for a restored cluster that has not taken the archive over.
int archive_parts_add_successor(struct archive_parts *parts, const char *cluster,
                                const char *seals) MUST_CHECK;

// Finds the part of a cluster, by its uuid or an opaque cursor. ARCHIVE_END: it has none.
int archive_parts_find(struct archive_parts *parts, const char *cluster,
                       size_t *part_out) MUST_CHECK;

// The parts of the current file's two cursors. They differ only in the file of a takeover.
struct archive_place {
    size_t first;
    size_t last;
};
int archive_parts_place(struct archive_parts *parts, struct archive_place *place_out) MUST_CHECK;

// The position of a reader. Of older parts, that reader needs only the events that were restored.
struct archive_position {
    size_t part;
    struct version_vector cursor;
};

// Cuts a cursor and its accounted removals to the seals that end a part. ERR_INVALID and
// ERR_MEMORY, which it does not report.
int archive_cursor_cut(struct version_vector *cursor, struct buffer *accounted,
                       const struct version_vector *seals) MUST_CHECK;

// Whether the position has reached this cursor of a part.
bool archive_parts_has_reached(const struct archive_parts *parts,
                               const struct archive_position *position, size_t part,
                               const struct version_vector *cursor);

// Makes archive_read_next begin with the first file that may have events after the position.
int archive_parts_seek(struct archive_parts *parts,
                       const struct archive_position *position) MUST_CHECK;
