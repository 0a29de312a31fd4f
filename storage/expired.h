// The removals that expired events need. READ_EXPIRED collects them over several steps.
#pragma once

#include "proto/model/removal.h"
#include "storage/due_list.h"

enum { EXPIRED_FOLDERS_MAX = 256 };

// The removal names a top folder, such as `/logins/**`, or one namespace that no such pattern
// matches. Its position includes those of the earlier removals of that name with a due time, so
// that it supersedes them.
struct expired_folder {
    struct removal removal; // its name points into `text`
    struct buffer text;
    struct glob *glob;
};

// Zero-initialised, it is empty and the walk begins at the start of the list.
struct expired {
    struct due_entry last; // the walk has passed this entry
    uint32_t count;
    uint32_t recent; // the index of the folder that matched last
    struct expired_folder folders[EXPIRED_FOLDERS_MAX + CHUNK_EVENTS_MAX];
};

// Whether the folders must be cleared before the next step.
static inline bool expired_is_full(const struct expired *expired)
{
    return expired->count >= EXPIRED_FOLDERS_MAX;
}

// Releases the folders, and keeps the place of the walk.
void expired_clear(struct expired *expired);
