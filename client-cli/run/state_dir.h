// The directory in which `weir run serve` keeps its programs, and remembers their versions.
#pragma once

#include <limits.h>

#include "client-cli/run/manifest.h"

enum { STATE_PATH_SIZE = PATH_MAX + PROGRAM_NAMESPACE_SIZE };

struct state_dir {
    char path[PATH_MAX]; // absolute
};

// All functions that return an error also set the reason.

// Creates the directory if it is missing; `path` NULL selects the default. ERR_IO; ERR_DENIED:
// other users could change its files.
int state_dir_init(struct state_dir *dir, const char *path, struct reason *reason) MUST_CHECK;

// Ties the directory to the first cluster that it is used with. ERR_IO; ERR_FOREIGN.
int state_dir_pin_cluster(const struct state_dir *dir, const char *cluster,
                          struct reason *reason) MUST_CHECK;

// Reserves the program's files until *fd_out is closed. ERR_IO; ERR_LOCKED.
int state_dir_lock(const struct state_dir *dir, const char *name, int *fd_out,
                   struct reason *reason) MUST_CHECK;

// Reads the highest version that was accepted, or zeros. ERR_IO; ERR_CORRUPT.
int state_dir_read_version(const struct state_dir *dir, const char *name,
                           struct program_version *version_out, struct reason *reason) MUST_CHECK;

// Replaces it, durably. ERR_IO.
int state_dir_write_version(const struct state_dir *dir, const char *name,
                            const struct program_version *version,
                            struct reason *reason) MUST_CHECK;

// Replaces the program's executable file, and gives its path. ERR_IO.
int state_dir_write_program(const struct state_dir *dir, const char *name, struct bytes program,
                            char path_out[STATE_PATH_SIZE], struct reason *reason) MUST_CHECK;

// Deletes the executable file, if there is one.
void state_dir_delete_program(const struct state_dir *dir, const char *name);

// Appends the record of the last good version, if one was saved. ERR_IO.
int state_dir_read_good(const struct state_dir *dir, const char *name, struct buffer *out,
                        struct reason *reason) MUST_CHECK;

// Replaces that record, durably. ERR_IO.
int state_dir_write_good(const struct state_dir *dir, const char *name, struct bytes record,
                         struct reason *reason) MUST_CHECK;

// Deletes that record, durably, if there is one. ERR_IO.
int state_dir_delete_good(const struct state_dir *dir, const char *name,
                          struct reason *reason) MUST_CHECK;
