// Adding to a backup. What a run writes counts once the list names it: an interrupted one leaves
// files that the next run checks, cuts before a hole or a partial produce, and continues.
#pragma once

#include "client-cli/backup/backup_dir.h"

struct backup_writer {
    struct backup_dir dir;
    struct backup_list list; // what is there, but for the file that is being written
    uint64_t old_bytes;      // in files that the last complete run has left
    int fd;                  // of the file that is being written; -1: none
    uint64_t length;         // of it
    uint64_t pushed;         // of it, that the system was told to write
};

// Opens the directory for a backup of that cluster. ERR_FOREIGN (it has another cluster's, or
// something else), ERR_LOCKED, ERR_IO, ERR_CORRUPT, ERR_VERSION, ERR_MEMORY.
int backup_writer_open(struct backup_writer *writer, const char *path, const struct uuid *cluster,
                       const char *cluster_name, struct reason *reason) MUST_CHECK;
void backup_writer_close(struct backup_writer *writer);

// Appends whole produces of one actor, whose end writer->list has already. ERR_IO, ERR_MEMORY,
// ERR_LIMIT (too many files).
int backup_writer_append(struct backup_writer *writer, struct bytes chunks,
                         struct reason *reason) MUST_CHECK;

// Makes the current file durable, and saves the list for a run that continues this one. The next
// append begins another file. ERR_IO, ERR_MEMORY.
int backup_writer_end_file(struct backup_writer *writer, struct reason *reason) MUST_CHECK;

// Makes everything durable, and then the list, which counts from now on. ERR_IO, ERR_MEMORY.
int backup_writer_finish(struct backup_writer *writer, struct reason *reason) MUST_CHECK;
