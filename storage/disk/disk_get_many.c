// A disk without a lookup of several keys does a get for each, so that its users run the same code.

#include <assert.h>

#include "storage/disk/disk.h"

static int get_each(struct disk *disk, unsigned family, const struct bytes *keys, size_t count,
                    size_t length_max, struct buffer *room, size_t *lengths_out)
{
    for (size_t i = 0; i < count; i++) {
        const size_t before = room->length;
        int result = disk_get(disk, family, keys[i], room);
        if (result == ERR_MEMORY) {
            return result;
        }
        lengths_out[i] = room->length - before <= length_max ? room->length - before : 0;
        room->length = before + lengths_out[i];
    }
    return 0;
}

int disk_get_many(struct disk *disk, unsigned family, const struct bytes *keys, size_t count,
                  size_t length_max, struct buffer *room, struct bytes *values_out)
{
    assert(family < DISK_FAMILIES_MAX);
    assert(count > 0 && count <= DISK_GET_MANY_MAX);
    size_t lengths[DISK_GET_MANY_MAX] = {0};
    buffer_clear(room);
    int err = disk->ops->get_many
                  ? disk->ops->get_many(disk, family, keys, count, length_max, room, lengths)
                  : get_each(disk, family, keys, count, length_max, room, lengths);
    assert(err == 0 || err == ERR_MEMORY);
    for (size_t i = 0, at = 0; i < count; at += lengths[i++]) {
        values_out[i] =
            err || lengths[i] == 0 ? bytes_of(NULL, 0) : bytes_of(room->data + at, lengths[i]);
    }
    return err;
}
