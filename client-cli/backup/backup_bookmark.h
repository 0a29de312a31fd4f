// The bookmark and the reports of a backup that follows. They only put it into `weir followers`:
// the backup itself never reads them. All functions accept NULL, as for a single run.
#pragma once

#include "client-cli/backup/backup_chain.h"
#include "client-cli/backup/backup_follower.h"

struct backup_bookmark;

// Returns NULL for a single run, or after a warning. Both arguments must outlive the bookmark.
struct backup_bookmark *backup_bookmark_open(const struct cli *cli, const struct backup_plan *plan);

// Unless a signal has stopped the backup, it reports the last error of this thread.
void backup_bookmark_close(struct backup_bookmark *bookmark);

// Valid until the bookmark is closed; may be NULL.
struct reporter *backup_bookmark_reporter(const struct backup_bookmark *bookmark);

// The node behind `weir` belongs to the backup's cluster, so the bookmark may be created there.
// A directory gets its id through `bucket`.
void backup_bookmark_note_node(struct backup_bookmark *bookmark, const struct weir *weir,
                               const struct uuid *cluster, struct bucket *bucket);

// A run has succeeded, or a rival has added its point.
void backup_bookmark_note_point(struct backup_bookmark *bookmark, const struct backup_chain *chain);

// Call it before a failure is reported.
void backup_bookmark_note_failure(struct backup_bookmark *bookmark);
