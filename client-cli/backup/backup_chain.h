// Adding objects to one generation of a backup. Putting the next number if it is absent is the
// commit, so rivals cannot both continue the same object.
#pragma once

#include "client-cli/backup/backup_objects.h"

enum backup_mark {
    BACKUP_UNFINISHED,    // more objects are needed for the next point
    BACKUP_CURRENT_POINT, // the backup has everything that any member had
    BACKUP_POINT,         // everything that the node had
    BACKUP_PARTIAL_POINT, // everything except damaged events and those after them
};

// Zero-initialised is closed: head.generation is 0.
struct backup_chain {
    struct bucket *bucket;
    struct backup_head head;  // of the last object; its number is 0 before the first
    struct backup_list saved; // of the last object
    struct backup_list list;  // with the pending chunks
    struct buffer pending;    // chunks for the next object
    uint64_t pending_events;
    uint64_t previous_ms; // the last time in the generation that this one replaces, if known
    bool may_lag;         // a rival, or a put that seemed to fail, may have added objects
};

// Opens a generation without objects.
void backup_chain_init(struct backup_chain *chain, struct bucket *bucket, uint64_t generation);
void backup_chain_deinit(struct backup_chain *chain);

// Moves to the last object that the store has. Errors of backup_objects.h; ERR_CORRUPT also if an
// object in between is missing.
int backup_chain_catch_up(struct backup_chain *chain, struct reason *reason) MUST_CHECK;

// Checks that the first and the last object still exist; if `lists`, also those between them.
// ERR_CORRUPT names a missing one.
int backup_chain_check(const struct backup_chain *chain, bool lists,
                       struct reason *reason) MUST_CHECK;

// Drops the pending chunks, and makes `list` that of the last object. ERR_MEMORY.
int backup_chain_rewind(struct backup_chain *chain) MUST_CHECK;

// Puts the pending chunks as the next object. `log_bytes` is the size of the node's log. After
// BUCKET_EXISTS (a rival was first) or an error, catch up and rewind.
int backup_chain_commit(struct backup_chain *chain, enum backup_mark mark, uint64_t log_bytes,
                        struct reason *reason) MUST_CHECK;

// Whether the generation holds so many removed events that a new one would be much smaller.
bool backup_head_is_bloated(const struct backup_head *head, uint64_t log_bytes);
