// Looking at a backup of either kind without a node: --list and --verify. And the summary of a run.
#pragma once

#include "client-cli/backup/backup_objects.h"
#include "client-cli/bucket/bucket.h"
#include "proto/text/backup_list.h"

struct backup_summary {
    const struct backup_list *list; // for its cluster, node and time
    bool is_verified;
    uint64_t events; // that were added, or verified
    uint64_t new_bytes;
    uint64_t bytes;
    uint64_t files; // or objects
};

// Each function returns the exit status, after saying what is wrong.
int backup_summary_print(const struct cli *cli, enum format format,
                         const struct backup_summary *summary);

// Reads every byte of every generation.
int backup_verify(const struct cli *cli, const char *location, const struct bucket_options *options,
                  enum format format);

// Prints a line for each generation. If `stale_ms` is not 0, fails with STATUS_NOT_CURRENT unless
// a point with the events of all members is at most that old.
int backup_show(const struct cli *cli, const char *location, const struct bucket_options *options,
                enum format format, uint64_t stale_ms);

// Says the reason, unless a signal has come. Returns the exit status.
int backup_reading_failed(const struct cli *cli, int err, const struct reason *reason);

// Warns if the head's last point lacks damaged events.
void backup_warn_if_partial(const struct backup_head *head);
