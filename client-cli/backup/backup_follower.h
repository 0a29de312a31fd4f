// Adding points to a backup of objects, once or without end, and renewing its generations.
#pragma once

#include "client-cli/backup/backup_keep.h"
#include "client-cli/backup/backup_report.h"

struct backup_plan {
    const char *location;
    struct bucket_options bucket;
    enum format format; // of the summary
    bool follows;
    uint64_t every_ms;
    uint64_t renew_ms; // after a generation's first point; 0: once, now
    struct backup_keep keep;
    bool resets;     // replace a generation that is ahead of the node
    bool takes_over; // from an ancestor of the node's cluster
    bool is_sure;    // without a question
};

// Returns the exit status, after saying what is wrong.
int backup_follow(const struct cli *cli, const struct backup_plan *plan);
