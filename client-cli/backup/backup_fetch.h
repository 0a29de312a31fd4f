// Fetching from a node what a backup lacks: up to what the node has now.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/progress.h"
#include "proto/model/events/version_vector.h"
#include "proto/text/backup_list.h"

// What a node has at one moment.
struct backup_source {
    struct uuid cluster;
    char cluster_name[NAME_BYTES_MAX + 1];
    struct uuid node;
    uint32_t format;
    uint64_t log_bytes;
    struct version_vector cursor;
    struct version_vector missing_removals;
};

// Asks the node. Returns 0, or says why it cannot be saved and returns the exit status. The caller
// frees the source in any case.
int backup_source_ask(struct backup_source *source, const struct cli *cli,
                      struct weir *weir) MUST_CHECK;
void backup_source_deinit(struct backup_source *source);

// Why a fetch has ended early, where the caller can do something about it.
enum backup_obstacle {
    BACKUP_NO_OBSTACLE,
    BACKUP_NODE_LOST,    // another run goes on from here
    BACKUP_NODE_DIFFERS, // it does not continue the strand `broken`. Nothing was said about that
};

struct backup_fetch {
    const struct cli *cli;
    struct weir *weir;
    struct backup_list *list; // of the backup; it has the chunks before `append` gets them
    // Stores whole produces of one actor. Returns 0, or the exit status that ends the fetch.
    int (*append)(struct backup_fetch *fetch, struct bytes chunks, uint64_t events);
    void *context;

    struct progress progress;
    uint64_t events; // that were fetched
    enum backup_obstacle obstacle;
    struct backup_held broken;
    bool has_continued;   // the node did continue `broken` at first, so it contradicts itself
    bool has_holes;       // this round has brought a thin chunk
    bool has_any_holes;   // any round has
    bool may_lack_timers; // no barrier has followed the last hole in a series
    bool is_catching_up;  // the last barrier has failed, and the series has grown since
    struct buffer cut;    // scratch
};

// For `append`, after its last use of the chunks: lets `save` store the list of an unfinished run.
// The next run may use a node that lacks the removals of the holes so far, so that list names them
// as missing. Returns 0 or an exit status, as `save` does.
int backup_fetch_save(struct backup_fetch *fetch, int (*save)(struct backup_fetch *fetch));

// 0: the backup has everything that the source has, and its list names the source. Otherwise says
// why not, and returns the exit status; *is_partial_out: the node has damaged events, and the
// backup has everything else.
int backup_fetch_all(struct backup_fetch *fetch, const struct backup_source *source,
                     bool *is_partial_out);
