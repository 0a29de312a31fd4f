// Reading the chunks of a backup: every byte is checked, and that each chunk follows the one before
// it in the strand of its actor.
#pragma once

#include "client-cli/backup/backup_dir.h"
#include "proto/model/events/chunk.h"

// Takes the next chunk off the front of *rest, and notes in `seen` where its strand ends now.
// ERR_CORRUPT, ERR_VERSION with a reason, ERR_MEMORY.
int backup_take_chunk(struct backup_list *seen, struct bytes *rest, struct chunk_header *header_out,
                      struct reason *reason) MUST_CHECK;

// Gets whole chunks back to back, as they were read and checked. An error ends the walk, which
// returns it.
typedef int backup_sink(void *context, struct bytes chunks, uint64_t events);

struct backup_walk {
    struct backup_list *seen; // where the strands end: what the chunks must follow
    backup_sink *sink;        // may be NULL
    void *context;
    bool refuses_holes; // a thin chunk ends the walk with ERR_INVALID
    uint64_t offset;    // after backup_walk_file: up to there all is right
    uint64_t complete;  // and there, or before, the last produce ends that is whole
};

// Reads `length` bytes of a file, or up to its end if that comes first. ERR_CORRUPT, ERR_VERSION,
// ERR_IO with a reason that says what is wrong behind walk->offset; ERR_MEMORY; the sink's.
int backup_walk_file(struct backup_walk *walk, int fd, uint64_t length,
                     struct reason *reason) MUST_CHECK;

// Whether all files of the list are there with their lengths. ERR_IO, ERR_CORRUPT, with a remedy.
int backup_check_lengths(const struct backup_dir *dir, const struct backup_list *list,
                         struct reason *reason) MUST_CHECK;

// Reads the whole backup, and compares it with its list. Errors name the file, the byte and the
// remedy.
int backup_walk_all(const struct backup_dir *dir, const struct backup_list *list, backup_sink *sink,
                    void *context, struct reason *reason) MUST_CHECK;
