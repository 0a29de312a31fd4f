// The file `backup` in the directory of a backup: what the files beside it must hold. Text, one
// fact a line, in this order:
//
//    weir backup 2                                            the format of the cluster
//    cluster 2f6c1e0a-8d3b-4c57-9a41-0b7e5d2c9f13
//    name weir
//    node 81b0f7c2-5e1d-4f0a-b6c8-3a9d7e4f2b60
//    time 2026-11-21T01:56:39.123Z
//    file 1 1073741824                                        000001.chunks, and its length
//    held 3 81210 8f14e45fceea167a5a36dedd4bea2543            actor, last counter, hash
//    lost 3 4001 4064 c9f0f895fb98ab9159f51fd0297e236d        actor, first, last, hash
//    missing 2 90412                                          actor, counter: see `missing` below
//    check 45c48cce2e2d7fbd                                   XXH3-64 of everything before it
//
// A hash is that of the header of the chunk that ends there: the next chunk of the actor names it.
// Files stand in the order of their numbers; `held`, `lost` and `missing` are sorted.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/model/cluster/format.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/version_vector.h"

#define BACKUP_LIST_NAME "backup"

// "000001.chunks"
enum { BACKUP_FILES_MAX = 999999, BACKUP_FILE_NAME_LENGTH = 13 };
void backup_file_name(uint32_t number, char out[BACKUP_FILE_NAME_LENGTH + 1]);

struct backup_file {
    uint32_t number;
    uint64_t length;
};

// Where a strand ends in the backup.
struct backup_held {
    uint16_t actor;
    uint64_t last;
    struct hash128 hash;
};

// What the cluster has given up as lost: there are no chunks of it.
struct backup_lost {
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    struct hash128 hash;
};

// Owns its arrays. Zero-initialised is empty and valid.
struct backup_list {
    uint32_t format; // of the cluster (format.h); 0 means FORMAT_FIRST
    struct uuid cluster;
    char cluster_name[NAME_BYTES_MAX + 1];
    struct uuid node; // that the last run has read from
    uint64_t time_ms; // when that run began, UTC
    struct backup_file *files;
    uint32_t files_count;
    struct backup_held *held;
    uint32_t held_count;
    struct backup_lost *lost;
    uint32_t lost_count;
    // Covers the removals that may have made holes in the backup, and that the backup lacks. A
    // restored node waits for them, or tells its consumers that events may be gone.
    struct version_vector missing;
};

void backup_list_deinit(struct backup_list *list);

// Adds a file behind the others. ERR_MEMORY.
int backup_list_add_file(struct backup_list *list, uint32_t number, uint64_t length) MUST_CHECK;
// Says where the strand of an actor ends now. ERR_MEMORY.
int backup_list_hold(struct backup_list *list, const struct backup_held *held) MUST_CHECK;
int backup_list_lose(struct backup_list *list, const struct backup_lost *lost) MUST_CHECK;

// Adds the removals that a node lacks to `missing`, and drops those that the backup has by now.
// ERR_MEMORY.
int backup_list_update_missing(struct backup_list *list,
                               const struct version_vector *lacking) MUST_CHECK;

// Where the strand of the actor ends, or NULL.
const struct backup_held *backup_list_find(const struct backup_list *list, uint16_t actor);

// Replaces `to` by a copy of `from`. ERR_MEMORY leaves it as it was.
int backup_list_copy(const struct backup_list *from, struct backup_list *to) MUST_CHECK;

// Whether `held` and `lost` are equal in both.
bool backup_list_has_same_strands(const struct backup_list *a, const struct backup_list *b);

// Appends the text. ERR_MEMORY.
int backup_list_format(const struct backup_list *list, struct buffer *out) MUST_CHECK;

// Reads what backup_list_format has written, and nothing else, into an empty list. ERR_FOREIGN (no
// list of a backup), ERR_VERSION (of a newer weir), ERR_CORRUPT, ERR_MEMORY: the list is empty.
int backup_list_parse(struct bytes text, struct backup_list *out, struct reason *reason) MUST_CHECK;
