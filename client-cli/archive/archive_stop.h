// The stop of an archive that is ahead of its cluster (position_check.h). The archive records it,
// because a restart lets the node's ids jump past the position.
//
// The functions return 0, or an error that they have reported, as those of archive.h do.
#pragma once

#include "client-cli/archive/archive.h"
#include "client-cli/follow/bookmark.h"

// Reports and records a stop at the end of the file that was read last. Always fails.
int archive_stop_record(struct archive *archive, const char *cursor, const char *cause) MUST_CHECK;

// Fails if a stop is recorded, unless this cluster's bookmark shows that it wrote the position.
int archive_stop_check(struct archive *archive, const struct bookmark *bookmark,
                       struct weir *weir) MUST_CHECK;

// Says what may be lost, asks, and deletes the records. Returns the exit status.
int archive_stop_reset(struct archive *archive, bool is_sure);
