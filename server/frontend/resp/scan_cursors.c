// Cursors that were not used yet rank above all others, so a fast scan never displaces a slow one.
// Two scans at the same name have a slot each.

#include "server/frontend/resp/scan_cursors.h"

#include <assert.h>

#include "proto/base/hash.h"

#define RANK_UNUSED ((uint64_t)1 << 63)

uint64_t scan_cursor_of(struct bytes name)
{
    return hash64(name) >> 11 | 1;
}

void scan_cursors_put(struct scan_cursors *cursors, struct bytes name)
{
    assert(name.length > 0 && name.length <= NAMESPACE_BYTES_MAX);
    pthread_mutex_lock(&cursors->lock);
    size_t lowest = 0;
    for (size_t i = 1; i < SCAN_CURSORS_MAX; i++) {
        lowest = cursors->slots[i].rank < cursors->slots[lowest].rank ? i : lowest;
    }
    cursors->slots[lowest] = (struct scan_cursor){
        .cursor = scan_cursor_of(name),
        .rank = RANK_UNUSED | ++cursors->puts,
        .name_length = name.length,
    };
    memcpy(cursors->names[lowest], name.data, name.length);
    pthread_mutex_unlock(&cursors->lock);
}

int scan_cursors_use(struct scan_cursors *cursors, uint64_t cursor, struct buffer *name_out)
{
    assert(cursor != 0);
    pthread_mutex_lock(&cursors->lock);
    struct scan_cursor *found = NULL;
    for (size_t i = 0; i < SCAN_CURSORS_MAX; i++) {
        struct scan_cursor *slot = &cursors->slots[i];
        if (slot->cursor == cursor && (!found || slot->rank > found->rank)) {
            found = slot;
        }
    }
    int err = ERR_NOT_FOUND;
    if (found) {
        found->rank &= ~RANK_UNUSED;
        err = buffer_append(name_out,
                            bytes_of(cursors->names[found - cursors->slots], found->name_length));
    }
    pthread_mutex_unlock(&cursors->lock);
    return err;
}
