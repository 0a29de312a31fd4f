// Who this node is: the file `identity` and the file `lock` in the data directory, read and taken
// before anything else is opened.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/err.h"
#include "proto/base/limits.h"
#include "proto/model/cluster/format.h"
#include "proto/model/cluster/uuid.h"

// A random one (version 4) from the system's source. ERR_IO.
int uuid_random(struct uuid *uuid_out) MUST_CHECK;

struct identity {
    char cluster_name[NAME_BYTES_MAX + 1];
    struct uuid cluster; // zero: none yet. Without an actor: a restored node is to join this one
    struct uuid node;
    uint16_t actor;                            // 0: none yet, joins a cluster or founds one
    uint64_t run;                              // raised and synced at each start
    uint64_t run_randoms[RUNS_REMEMBERED_MAX]; // of this run, of the one before, ...
    uint32_t run_randoms_count;
    uint32_t format; // of the cluster (format.h), as stored; 0: the file names none
};

// The format with which the node runs, and which identity_write stores.
static inline uint32_t identity_format(const struct identity *identity)
{
    return identity->format > FORMAT_RELEASED ? identity->format : FORMAT_RELEASED;
}

struct data_dir; // an open, locked data directory

// Creates the directory when missing (0700; its parent must exist), locks it. Errors name the path
// and the remedy: ERR_LOCKED (by which pid, where known), ERR_DENIED (read-only, no permission),
// ERR_FOREIGN (not empty and not ours), ERR_IO.
int data_dir_open(const char *path, struct data_dir **dir_out, struct reason *reason) MUST_CHECK;
// The same for one that is there, and in which nothing is written: no lock is taken, but
// another process that has it is ERR_LOCKED.
int data_dir_open_to_read(const char *path, struct data_dir **dir_out,
                          struct reason *reason) MUST_CHECK;
void data_dir_close(struct data_dir *dir);
// The directory, and "path/name" in it; valid as long as dir.
const char *data_dir_path(const struct data_dir *dir);
const char *data_dir_log_path(const struct data_dir *dir);
const char *data_dir_index_path(const struct data_dir *dir);
// How large the file system is on which it lies; 0 when it cannot be looked at.
uint64_t data_dir_total_bytes(const struct data_dir *dir);
// Whether a restart would find it: false once it, its identity or its log was removed. Looked at
// through the open directory: what is mounted over its path later changes nothing. Any thread.
bool data_dir_is_there(const struct data_dir *dir);
int data_dir_fd(const struct data_dir *dir); // of the directory itself
// The directory of the log was moved away: identity_write makes and locks a new one.
void data_dir_forget_log(struct data_dir *dir);

// Positive outcomes: a fresh directory, no identity yet; one into which a backup is being restored,
// or was until that was interrupted: the reason says what to do.
enum { IDENTITY_FRESH = 1, IDENTITY_RESTORING = 2 };
// 0, IDENTITY_FRESH, IDENTITY_RESTORING, ERR_VERSION (written by a newer weir), ERR_CORRUPT (the
// reason names the line; also a log without an identity: write the identity before the log is first
// opened), ERR_IO.
int identity_read(struct data_dir *dir, struct identity *identity_out,
                  struct reason *reason) MUST_CHECK;
// Replaces the file atomically (write, fsync, rename, fsync of the directory). ERR_INVALID (a
// cluster name that is empty or holds control characters), ERR_DENIED, ERR_IO.
int identity_write(struct data_dir *dir, const struct identity *identity,
                   struct reason *reason) MUST_CHECK;

// Marks a directory without an identity as IDENTITY_RESTORING until identity_write. ERR_IO, ...
int identity_begin_restore(struct data_dir *dir, struct reason *reason) MUST_CHECK;

// The next start: raises the run, and remembers `random` in front of those of earlier runs.
void identity_begin_run(struct identity *identity, uint64_t random);
