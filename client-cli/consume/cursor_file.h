// A file that holds a consumer's cursor as text, replaced as a whole. Beside it, in FILE.cluster,
// stands the cluster in which it counts: scripts read the file itself as a cursor. For the same
// reason, FILE.resume has the removals that the consumer has accounted for, if there are any.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/os/file_owner.h"

enum { CURSOR_FILE_CLUSTER_SIZE = 37 };

struct cursor_file {
    const char *path; // NULL: none, everything is a no-op
    char *path_temporary;
    char *path_cluster;
    char *path_resume;
    struct file_owner owner;
    char cluster[CURSOR_FILE_CLUSTER_SIZE]; // its uuid; "" while it is not known
    struct buffer written;                  // what is in the file
    struct buffer accounted;                // the end of FILE.resume, from its separator on
    bool is_new;                            // the file does not exist yet
    struct instant changed;                 // when it was last written
};

// Cursors are those of weir_resume_cursor.
//
// Reads the cursor, if the file exists, into the empty buffer, ended by a NUL that does not count,
// and makes sure that the file can be written. Positive outcome CURSOR_FILE_NEW: it does not exist
// yet. ERR_INVALID (not a cursor) or ERR_IO, with a reason.
enum { CURSOR_FILE_NEW = 1 };
int cursor_file_open(struct cursor_file *file, const char *path, struct buffer *cursor_out,
                     struct reason *reason) MUST_CHECK;
void cursor_file_close(struct cursor_file *file);

// Notes in which cluster it counts, before the file is written; nothing when that is known. ERR_IO
// with a reason.
int cursor_file_belongs(struct cursor_file *file, const char *cluster,
                        struct reason *reason) MUST_CHECK;

// Replaces the file, unless it holds this cursor already: whenever the process ends, the file
// holds the old one or the new one. ERR_IO with a reason, ERR_MEMORY.
int cursor_file_write(struct cursor_file *file, struct bytes cursor, struct instant now,
                      struct reason *reason) MUST_CHECK;

// Gives the file to a restored cluster, durably, with a cursor that is cut to its seals. After a
// crash on the way, the file still names the former cluster. ERR_IO or ERR_MEMORY, with a reason.
int cursor_file_move(struct cursor_file *file, const char *cluster, struct bytes cursor,
                     struct reason *reason) MUST_CHECK;
