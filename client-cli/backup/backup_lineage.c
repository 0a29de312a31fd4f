// Each object names its cluster, so a hold needs no record that could be lost or be written late.

#include "client-cli/backup/backup_lineage.h"

#include <assert.h>
#include <stdlib.h>

int backup_first_point_find(struct bucket *bucket, uint64_t generation, uint64_t *ms_out,
                            uint64_t *last_out, struct reason *reason)
{
    struct backup_extent extent = {0};
    struct backup_head head;
    *ms_out = 0;
    int err = backup_extent_scan(bucket, generation, &extent, reason);
    *last_out = extent.last;
    if (err || extent.last == 0 || extent.missing != 0) {
        return err;
    }
    err = backup_head_read(bucket, generation, extent.last, &head, reason);
    *ms_out = err ? 0 : head.first_ms;
    return err == ERR_CORRUPT ? 0 : err;
}

// The first object may be damaged, or in cold storage. The last one names the cluster too.
static int find_cluster(struct bucket *bucket, uint64_t generation, struct uuid *cluster_out,
                        struct reason *reason)
{
    int err = backup_cluster_read(bucket, generation, 1, cluster_out, reason);
    if (err == 0 || err == ERR_CONNECT || err == ERR_CLOSED) {
        return err;
    }
    struct backup_extent extent = {0};
    struct reason why = {0};
    int again = backup_extent_scan(bucket, generation, &extent, &why);
    if (!again && extent.last > 0) {
        again = backup_cluster_read(bucket, generation, extent.last, cluster_out, &why);
    }
    if (again != ERR_CORRUPT) {
        *reason = why;
        return again;
    }
    return err == ERR_CORRUPT ? 0 : err;
}

int backup_lineage_trace(struct backup_lineage *lineage, struct bucket *bucket,
                         struct reason *reason)
{
    assert(!lineage->origins);
    lineage->origins = calloc(lineage->generations.count + 1, sizeof *lineage->origins);
    if (!lineage->origins) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    const struct uuid *later = NULL;
    bool holds = false;
    for (size_t i = lineage->generations.count; i-- > 0;) {
        uint64_t generation = lineage->generations.numbers[i];
        struct backup_origin *origin = &lineage->origins[i];
        int err = find_cluster(bucket, generation, &origin->cluster, reason);
        if (err) {
            return err;
        }
        if (uuid_is_zero(&origin->cluster)) {
            continue; // without its first object, it has no point to restore
        }
        origin->is_held = holds || (later && !uuid_equal(later, &origin->cluster));
        later = &origin->cluster;
        if (origin->is_held) {
            uint64_t first_ms;
            uint64_t last;
            err = backup_first_point_find(bucket, generation, &first_ms, &last, reason);
            if (err) {
                return err;
            }
            holds = first_ms == 0;
        }
    }
    return 0;
}

int backup_lineage_read(struct backup_lineage *lineage, struct bucket *bucket,
                        struct reason *reason)
{
    int err = backup_generations_list(bucket, &lineage->generations, reason);
    return err ? err : backup_lineage_trace(lineage, bucket, reason);
}

void backup_lineage_deinit(struct backup_lineage *lineage)
{
    backup_generations_deinit(&lineage->generations);
    free(lineage->origins);
    lineage->origins = NULL;
}
