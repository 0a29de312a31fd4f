// Compares the position of a backup with the node that is to continue it (position_check.h).
#pragma once

#include "client-cli/backup/backup_fetch.h"
#include "client-cli/backup/backup_objects.h"
#include "client-cli/common/position_check.h"

#define BACKUP_AHEAD_CAUSES "A clone of this cluster has written it, or the node was reverted"

// Whether the backup has events that the node lacks.
bool backup_position_exceeds(const struct backup_list *list, const struct backup_source *source);

// Writes the cursor of the backup with a NUL. ERR_MEMORY.
int backup_position_format(const struct backup_list *list, struct buffer *out) MUST_CHECK;

// Returns 0, or says why the node could not be asked and returns the exit status.
int backup_position_check(const struct backup_list *list, const struct backup_source *source,
                          const struct cli *cli, struct weir *weir,
                          struct position_finding *finding_out) MUST_CHECK;

// Call it when the events of the node are saved. Returns STATUS_OK, or reports that the node lags
// and returns STATUS_NOT_CURRENT.
int backup_position_status(const struct position_finding *finding);

// A stop is marked in the location, because a restart lets the node's ids jump past the position.
// The mark lasts until a reset. These functions have the errors of bucket.h.
int backup_stop_mark(struct bucket *bucket, struct reason *reason) MUST_CHECK;
// Returns 0 if the location has the mark, and otherwise BUCKET_MISSING.
int backup_stop_find(struct bucket *bucket, struct reason *reason) MUST_CHECK;
// Deletes the mark if there is one. A failure is only a warning.
void backup_stop_clear(struct bucket *bucket);
