// Makes a system chunk look as if a version without copies of changes had stored it.
#pragma once

#include <check.h>

#include "storage/store_state.h"

static inline struct bytes old_chunk_key(const char *prefix, struct event_id id, uint8_t *out)
{
    memcpy(out, prefix, SYSTEM_PREFIX_LENGTH);
    event_id_encode_key(id, out + SYSTEM_PREFIX_LENGTH);
    return bytes_of(out, SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH);
}

// The chunk must have only this event.
static inline void old_chunk_make(struct store *store, struct event_id id)
{
    uint8_t key[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH];
    struct disk_batch *batch = disk_batch_new(store->log);
    ck_assert_ptr_nonnull(batch);
    disk_batch_delete(batch, LOG_META, old_chunk_key("access/", id, key));
    disk_batch_delete(batch, LOG_META, old_chunk_key("change/", id, key));
    disk_batch_put(batch, LOG_META, old_chunk_key(META_SYSTEM, id, key), bytes_of_text("1"));
    ck_assert_int_eq(disk_write(store->log, batch), 0);
    disk_batch_free(batch);
}
