// Adding points to a backup of objects, once or without end, and renewing its generations.
#pragma once

#include "client-cli/transfer/backup_report.h"

struct backup_plan {
    const char *location;
    struct bucket_options bucket;
    enum format format; // of the summary
    bool follows;
    uint64_t every_ms;
    uint64_t renew_ms; // after a generation's first point; 0: once, now
    uint64_t keep_ms;  // see backup_pruner.h
};

// Returns the exit status, after saying what is wrong.
int backup_follow(const struct cli *cli, const struct backup_plan *plan);
