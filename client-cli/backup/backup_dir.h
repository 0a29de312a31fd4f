// The directory of a backup, and the lists in it: BACKUP_LIST_NAME is that of the last complete
// run, BACKUP_BEGUN_NAME says how far the one behind it has got.
#pragma once

#include "proto/os/file_owner.h"
#include "proto/text/backup_list.h"

#define BACKUP_BEGUN_NAME "backup.begun"

struct backup_dir {
    const char *path;
    struct file_owner owner;
    int fd;
    int lock_fd;         // -1: it is only read
    bool bypasses_cache; // lists and listed files are read from the disk, not from the page cache
};

// Whether a backup without points has been begun in the directory.
bool backup_dir_was_begun(const char *path);

// Opens a directory to add to it: creates it if it is missing, and keeps other runs out.
// ERR_LOCKED, ERR_FOREIGN (it has something else), ERR_IO.
int backup_dir_open(struct backup_dir *dir, const char *path, struct reason *reason) MUST_CHECK;
// The same, only to read it: another command may be adding to it. ERR_IO.
int backup_dir_open_to_read(struct backup_dir *dir, const char *path,
                            struct reason *reason) MUST_CHECK;
void backup_dir_close(struct backup_dir *dir);

// If no run has saved anything, deletes the begun list and the lock. They would reserve the
// directory for this cluster, and for a backup without points. Close the directory next.
void backup_dir_release_if_unused(const struct backup_dir *dir);
// Deletes a backup with its directory, if nothing else is in there.
void backup_dir_remove(const char *path);

// Reads a list into an empty one. Positive outcome BACKUP_DIR_NONE: no file has that name.
// Errors of backup_list_parse, ERR_IO.
enum { BACKUP_DIR_NONE = 1 };
int backup_dir_read(const struct backup_dir *dir, const char *name, struct backup_list *list,
                    struct reason *reason) MUST_CHECK;
// Reads that of the last complete run. ERR_NOT_FOUND: no run has been completed; as above.
int backup_dir_read_complete(const struct backup_dir *dir, struct backup_list *list,
                             struct reason *reason) MUST_CHECK;
// Replaces a list, atomically and durably. ERR_IO, ERR_MEMORY.
int backup_dir_write(const struct backup_dir *dir, const char *name, const struct backup_list *list,
                     struct reason *reason) MUST_CHECK;

// Opens a file of chunks; its name goes to `name`. -1: see errno.
int backup_dir_open_file(const struct backup_dir *dir, uint32_t number, int flags,
                         char name[BACKUP_FILE_NAME_LENGTH + 1]);

// Of all files in the list.
uint64_t backup_list_bytes(const struct backup_list *list);
