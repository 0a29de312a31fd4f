// The objects of a backup that has points, in a bucket or directory: their names, and reading them.
// A generation is a whole backup by itself, and each of its objects needs all earlier ones.
//
// Besides the errors of bucket.h, reading an object can fail with ERR_CORRUPT (it is damaged or
// missing) or ERR_VERSION. The reason then names the object, but no remedy.
#pragma once

#include "client-cli/backup/backup_walk.h"
#include "client-cli/bucket/bucket.h"
#include "proto/text/backup_object.h"

#define BACKUP_KEEP_FOLDER "keep/" // see backup_keep.h
#define BACKUP_STOP_KEY "stopped"  // see backup_position.h

// Whether the location is a bucket, or a directory with a generation.
bool backup_has_objects(const char *location);

// "000001/0000000123"
struct backup_key {
    char text[48];
};
struct backup_key backup_key(uint64_t generation, uint64_t number);

// Zero-initialised is empty and valid.
struct backup_generations {
    uint32_t *numbers; // ascending
    size_t count;
    bool has_files;  // the location has the list of a backup without points
    bool has_others; // it has anything but generations and records of --keep
};

// Replaces the contents of `out`.
int backup_generations_list(struct bucket *bucket, struct backup_generations *out,
                            struct reason *reason) MUST_CHECK;
// The same, but fails with ERR_NOT_FOUND if there is none.
int backup_generations_require(struct bucket *bucket, struct backup_generations *out,
                               struct reason *reason) MUST_CHECK;
void backup_generations_deinit(struct backup_generations *generations);

// The objects that a generation has.
struct backup_extent {
    uint64_t last;    // the highest number; 0: none
    uint64_t missing; // the lowest number that is missing below it; 0: none
};

// Lists the objects after extent->last, and adds them to *extent.
int backup_extent_scan(struct bucket *bucket, uint64_t generation, struct backup_extent *extent,
                       struct reason *reason) MUST_CHECK;

// Sets the reason for a missing object, and returns ERR_CORRUPT.
int backup_object_missing(struct bucket *bucket, uint64_t generation, uint64_t number,
                          struct reason *reason);

// Returns 0 if the object exists, and otherwise BUCKET_MISSING.
int backup_object_probe(struct bucket *bucket, uint64_t generation, uint64_t number,
                        struct reason *reason) MUST_CHECK;

// Reads only the head of an object.
int backup_head_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                     struct backup_head *head_out, struct reason *reason) MUST_CHECK;

// Reads the cluster from the list of an object, without fetching its chunks.
int backup_cluster_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                        struct uuid *cluster_out, struct reason *reason) MUST_CHECK;

// Reads the head and the list of an object, and checks the checksums of its chunks. *list_out must
// be empty, and stays so on failure.
int backup_object_read(struct bucket *bucket, uint64_t generation, uint64_t number,
                       struct backup_head *head_out, struct backup_list *list_out,
                       struct reason *reason) MUST_CHECK;

// Reads the list of any readable object, which names the cluster of a damaged backup. Replaces
// *list_out, which stays empty if there is no such object.
int backup_owner_find(struct bucket *bucket, const struct backup_generations *generations,
                      struct backup_list *list_out, struct reason *reason) MUST_CHECK;

// Finds the latest point whose time is at most `until_ms`. ERR_NOT_FOUND: there is none. With
// ERR_CORRUPT, *point_out is the latest point before the damage; its `point` is 0 if there is none.
// The newest generation is preferred, unless an older one has an object of exactly that time.
// If `is_exact`, the time may name such an object, so an unreadable older generation is an error.
// Only `generation`, `point`, `point_ms` and `is_partial` of *point_out describe the point.
int backup_point_find(struct bucket *bucket, uint64_t until_ms, bool is_exact,
                      struct backup_head *point_out, struct reason *reason) MUST_CHECK;

// Reads the objects 1 to `last`, checks every byte, and passes their chunks to the sink, whose
// errors it returns. *intact_out is the head of the last good object, or zero.
int backup_objects_walk(struct bucket *bucket, uint64_t generation, uint64_t last,
                        backup_sink *sink, void *context, struct backup_head *intact_out,
                        struct reason *reason) MUST_CHECK;

// Such a walk in several steps. Zero-initialised, with `generation` and `last` set, is at the
// start.
struct backup_reading {
    uint64_t generation;
    uint64_t last;
    struct backup_head intact; // of the last good object
    struct backup_list seen;
};

// Reads on, until the sink returns a positive outcome. After ERR_CORRUPT or ERR_MEMORY, the reading
// can only be freed.
int backup_reading_continue(struct backup_reading *reading, struct bucket *bucket,
                            backup_sink *sink, void *context, struct reason *reason) MUST_CHECK;
void backup_reading_deinit(struct backup_reading *reading);

// Says the reason. For damage it adds the remedies, with the point that `intact` names. Returns the
// exit status.
int backup_objects_failed(const struct cli *cli, int err, const struct reason *reason,
                          const struct backup_head *intact);

// "2026-11-21T01:56:39.123Z", which --until takes.
struct backup_time {
    char text[32];
};
struct backup_time backup_time(uint64_t ms);

struct backup_cluster {
    char text[UUID_TEXT_LENGTH + 1];
};
struct backup_cluster backup_cluster(const struct uuid *uuid);
