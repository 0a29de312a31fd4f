// The state that the runs of a follower (backup_follower.c) share with its loops (backup_loop.c).
#pragma once

#include "client-cli/backup/backup_bookmark.h"
#include "client-cli/backup/backup_chain.h"
#include "client-cli/backup/backup_follower.h"
#include "client-cli/backup/backup_node.h"
#include "client-cli/backup/backup_position.h"
#include "client-cli/backup/backup_pruner.h"

// How a run has ended, beside its exit status.
enum ending {
    ENDING_PLAIN,
    ENDING_AGAIN,   // not a failure: the next run follows at once
    ENDING_RIVAL,   // not a failure: another process adds the points
    ENDING_LOST,    // the node has gone
    ENDING_REFUSED, // waiting is unlikely to help
    ENDING_TAKEN,   // another cluster has taken the location over
};

// Whether the node lacks events of the generation that is being replaced.
enum shortage {
    SHORTAGE_NONE,
    SHORTAGE_PASSING, // another member may have them
    SHORTAGE_FINAL,
};

struct follower {
    const struct cli *cli;
    const struct backup_plan *plan;
    struct bucket *bucket;
    struct backup_pruner pruner;
    struct backup_chain current; // closed: the location must be read
    struct backup_chain next;    // open while it is filled to replace `current`
    struct backup_list owner;    // names the cluster of the backup, if it has one
    struct uuid served;          // the owner when it last was the node's cluster; zero: never
    struct uuid replaced;        // the owner whose takeover was confirmed; zero: none
    uint64_t renew_up_to;        // --renew now: the newest generation at the start
    uint64_t looked_ms;          // UTC, when it last looked for a newer generation
    struct instant review_at;
    struct instant keep_at; // when to compare --keep with the location's record
    int64_t keep_pause_ms;  // the pause after that comparison; 0: the longest
    bool is_keep_confirmed; // a shorter --keep was announced

    struct backup_node node;
    struct position_finding position; // of `current` at that node
    struct backup_bookmark *bookmark; // NULL: a single run

    struct instant next_run;
    enum ending ending;
    enum shortage shortage;    // as last reported for `next`
    struct backup_held broken; // where the node did not continue a generation last
    uint64_t log_bytes;
    struct backup_summary added; // by this process, to the newest generation
    bool has_begun;              // a run has succeeded
    bool has_met_rival;
    bool may_be_full; // a put of this run has failed
    bool is_stopping; // the run adds only to the current generation
};

// Adds a point, and sets `ending`. Returns the exit status, after saying what is wrong.
int follower_run(struct follower *follower);

// Deletes the generations that are due, until `next_run`. Returns the exit status in the same way.
int follower_prune(struct follower *follower);

void follower_deinit(struct follower *follower);
