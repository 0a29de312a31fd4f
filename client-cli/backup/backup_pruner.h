// Deleting the generations of a backup that a newer one has replaced for long enough, unless
// they are held (backup_lineage.h).
#pragma once

#include "client-cli/backup/backup_keep.h"

// Zero-initialised, with `keep` set, is ready for use.
struct backup_pruner {
    struct backup_keep keep; // after the first point of a newer generation
    uint64_t due_ms;     // UTC; nothing is deleted before. Set it to 0 when a generation is added
    uint64_t generation; // that is being deleted; 0: none
    uint64_t left;       // the highest number that it may still have
    struct backup_reading check; // of the newest generation with a point; deleting waits for it
    uint64_t check_first_ms;     // tells that generation from a later one with the same number
    uint64_t damaged;            // the generation in which the last check has found damage; 0: none
    uint64_t deleted;            // objects, in all
};

void backup_pruner_deinit(struct backup_pruner *pruner);

// Checks and deletes what is due: a few objects, and more until the deadline. Errors of
// backup_objects.h, after which it pauses for an hour.
int backup_pruner_run(struct backup_pruner *pruner, const struct cli *cli, struct bucket *bucket,
                      struct instant deadline, struct reason *reason) MUST_CHECK;

// Checks the newest generation with a point, and then deletes those from index `first` to `last`,
// whether or not they are due or held. Errors of backup_objects.h.
int backup_pruner_delete(const struct cli *cli, struct bucket *bucket,
                         const struct backup_generations *generations, size_t first, size_t last,
                         struct reason *reason) MUST_CHECK;

// If the option --keep shortens the location's time, warns and says when each generation goes.
// Errors of backup_objects.h.
int backup_pruner_announce(const struct backup_pruner *pruner, struct bucket *bucket,
                           bool *deletes_now_out, struct reason *reason) MUST_CHECK;
