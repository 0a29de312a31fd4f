// Looks up several keys with MultiGet, which fetches the filter and the index of a table once for
// all of them. Errors are not noted here: the caller follows with disk_get for each missing value.

#include <assert.h>

#include "storage/disk/disk_rocksdb_state.h"

int disk_rocksdb_get_many(struct disk *base, unsigned family, const struct bytes *keys,
                          size_t count, size_t length_max, struct buffer *room, size_t *lengths_out)
{
    struct rocksdb_disk *disk = (struct rocksdb_disk *)base;
    assert(disk->has_write_log && disk->db && family < disk->families_count);
    const char *key_data[DISK_GET_MANY_MAX] = {0};
    size_t key_lengths[DISK_GET_MANY_MAX] = {0};
    rocksdb_pinnableslice_t *found[DISK_GET_MANY_MAX] = {0};
    char *messages[DISK_GET_MANY_MAX] = {0};
    for (size_t i = 0; i < count; i++) {
        key_data[i] = (const char *)keys[i].data;
        key_lengths[i] = keys[i].length;
    }
    rocksdb_set_perf_level(rocksdb_disable); // see disk_rocksdb.c
    rocksdb_batched_multi_get_cf(disk->db, disk->read_options[family][DISK_READ_POINT],
                                 disk->columns[family + 1], count, key_data, key_lengths, found,
                                 messages, false);
    int err = 0;
    for (size_t i = 0; i < count; i++) {
        rocksdb_free(messages[i]);
        if (found[i]) {
            size_t length;
            const char *data = rocksdb_pinnableslice_value(found[i], &length);
            lengths_out[i] = length <= length_max ? length : 0;
            if (buffer_append(room, bytes_of(data, lengths_out[i]))) {
                err = ERR_MEMORY;
            }
            rocksdb_pinnableslice_destroy(found[i]);
        }
    }
    return err;
}
