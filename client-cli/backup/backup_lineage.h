// The clusters to which the generations of a backup belong, and the generations that are held.
//
// A takeover replaces a cluster whose last events may exist nowhere else. So its last complete
// generation is held, and so are its later ones: only a request deletes them.
#pragma once

#include "client-cli/backup/backup_objects.h"

struct backup_origin {
    struct uuid cluster; // zero: the generation is empty, or too damaged to tell
    bool is_held;
};

// Zero-initialised is empty and valid.
struct backup_lineage {
    struct backup_generations generations;
    struct backup_origin *origins; // one for each generation
};

// Finds the origins of `generations`, which the caller has listed. Errors of backup_objects.h, but
// not ERR_CORRUPT.
int backup_lineage_trace(struct backup_lineage *lineage, struct bucket *bucket,
                         struct reason *reason) MUST_CHECK;
// Lists the generations too.
int backup_lineage_read(struct backup_lineage *lineage, struct bucket *bucket,
                        struct reason *reason) MUST_CHECK;
void backup_lineage_deinit(struct backup_lineage *lineage);

// Finds the time of a generation's first point, and its last object. The time is 0 if it has no
// point, or lacks an object. Errors as above.
int backup_first_point_find(struct bucket *bucket, uint64_t generation, uint64_t *ms_out,
                            uint64_t *last_out, struct reason *reason) MUST_CHECK;
