// The key is the whole entry, so the disk keeps each list sorted by time.

#include "storage/removal/due_list.h"

#include "storage/store.h"

enum {
    PREFIX_LENGTH = sizeof META_DUE, // with the list in place of the zero byte
    CHUNK_AT = PREFIX_LENGTH + 8,
    KEY_LENGTH = CHUNK_AT + EVENT_ID_KEY_LENGTH,
};

static struct bytes key_encode(enum due_list list, struct due_entry entry, uint8_t out[KEY_LENGTH])
{
    memcpy(out, META_DUE, sizeof META_DUE);
    out[PREFIX_LENGTH - 1] = (uint8_t)list;
    store_be64(out + PREFIX_LENGTH, entry.time_ms);
    event_id_encode_key(entry.chunk, out + CHUNK_AT);
    return bytes_of(out, KEY_LENGTH);
}

void due_list_put(struct disk_batch *batch, enum due_list list, struct due_entry entry)
{
    uint8_t key[KEY_LENGTH];
    disk_batch_put(batch, LOG_META, key_encode(list, entry, key), bytes_of_text("1"));
}

void due_list_delete(struct disk_batch *batch, enum due_list list, struct due_entry entry)
{
    uint8_t key[KEY_LENGTH];
    disk_batch_delete(batch, LOG_META, key_encode(list, entry, key));
}

int due_list_read(struct disk *log, enum due_list list, struct due_entry after, size_t count_max,
                  struct due_entry *entries_out, size_t *count_out)
{
    uint8_t room[KEY_LENGTH];
    struct bytes start = key_encode(list, after, room);
    uint8_t limit[PREFIX_LENGTH] = META_DUE;
    limit[PREFIX_LENGTH - 1] = (uint8_t)(list + 1); // later lists may begin with many tombstones
    struct disk_iterator *iterator;
    size_t count = 0;
    int err = disk_iterator_open(log, LOG_META, DISK_READ_RANGES, &iterator);
    if (err) {
        return err;
    }
    disk_iterator_seek_below(iterator, start, bytes_of(limit, sizeof limit));
    for (; count < count_max && disk_iterator_is_valid(iterator); disk_iterator_next(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (key.length != KEY_LENGTH || memcmp(key.data, start.data, PREFIX_LENGTH) != 0) {
            break;
        }
        if (!bytes_equal(key, start)) {
            entries_out[count++] =
                (struct due_entry){.time_ms = load_be64(key.data + PREFIX_LENGTH),
                                   .chunk = event_id_decode_key(key.data + CHUNK_AT)};
        }
    }
    err = disk_iterator_status(iterator);
    disk_iterator_close(iterator);
    *count_out = count;
    return err;
}
