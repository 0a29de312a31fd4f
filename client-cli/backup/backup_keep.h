// How long a backup keeps a replaced generation. The location records that time, so that a run
// without --keep does not delete by a default of its own.
#pragma once

#include "client-cli/backup/backup_objects.h"

#define BACKUP_KEEP_UNKNOWN UINT64_MAX

enum backup_keep_origin {
    BACKUP_KEEP_RECORDED, // no option: only the location's record counts
    BACKUP_KEEP_DEFAULT,  // no option, and this process has begun the location
    BACKUP_KEEP_GIVEN,    // the option replaces the record
    BACKUP_KEEP_SAVED,    // it has done so. From now on the longer of the two counts
};

struct backup_keep {
    enum backup_keep_origin origin;
    uint64_t ms; // of the option, or the default
};

// "365d", as --keep takes it.
struct backup_keep_text {
    char text[24];
};
struct backup_keep_text backup_keep_text(uint64_t ms);

// Finds the time that applies now, or BACKUP_KEEP_UNKNOWN. A damaged record counts as missing, with
// a warning. Errors of bucket.h.
int backup_keep_find(const struct backup_keep *keep, struct bucket *bucket, uint64_t *ms_out,
                     struct reason *reason) MUST_CHECK;

// Records that time unless the location has it already, and reports a change. Errors of bucket.h.
int backup_keep_save(struct backup_keep *keep, const struct cli *cli, struct bucket *bucket,
                     struct reason *reason) MUST_CHECK;
