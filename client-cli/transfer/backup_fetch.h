// Fetching from a node what a backup lacks: up to what the node has now.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/progress.h"
#include "client-cli/transfer/backup_writer.h"

struct backup_fetch {
    const struct cli *cli;
    struct weir *weir;
    struct backup_writer *writer;
    struct progress progress;
    uint64_t events;   // that were fetched
    bool is_lost;      // the node has gone: another run goes on from here
    bool has_holes;    // this round has brought a thin chunk
    struct buffer cut; // scratch
};

// `cursor` says what the node has. 0: the backup has all of it. Otherwise says why not, and returns
// the exit status; *is_partial_out: the node has damaged events, and the backup has everything
// else.
int backup_fetch_all(struct backup_fetch *fetch, const char *cursor, bool *is_partial_out);
