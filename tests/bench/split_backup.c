// Turns a backup of files into one of many points, as if a follower had run for days:
//
//   split_backup DIRECTORY LOCATION OBJECTS PART PARTS
//
// Each of PARTS processes builds all objects, and puts only its share. The backup must have at
// least OBJECTS chunks, and no transactions. For tests/bench/buckets.

#include <stdlib.h>

#include "client-cli/backup/backup_objects.h"

enum { EVERY_MS = 10000 };

struct splitting {
    struct bucket *bucket;
    struct reason reason;
    uint64_t objects;
    uint64_t part;
    uint64_t parts;
    uint64_t chunks;
    uint64_t taken;
    struct backup_head head;
    struct backup_list list;
    struct buffer pending;
};

static int count_chunks(void *context, struct bytes chunks, uint64_t events)
{
    struct splitting *splitting = context;
    struct chunk_header header;
    struct bytes chunk;
    while (chunks.length > 0 && chunk_next(&chunks, &header, &chunk) == 0) {
        splitting->chunks++;
    }
    return 0;
}

static int put_point(struct splitting *splitting)
{
    struct backup_head *head = &splitting->head;
    head->point = ++head->number;
    splitting->list.time_ms = head->point_ms = head->current_ms = head->time_ms += EVERY_MS;
    head->first_ms = head->first_ms ? head->first_ms : head->time_ms;
    int err = backup_object_wrap(&splitting->pending, head, &splitting->list);
    if (!err && head->number % splitting->parts == splitting->part) {
        err = bucket_put(splitting->bucket, backup_key(1, head->number).text,
                         buffer_bytes(&splitting->pending), &splitting->reason);
    }
    buffer_clear(&splitting->pending);
    return err;
}

static int split_chunks(void *context, struct bytes chunks, uint64_t events)
{
    struct splitting *splitting = context;
    int err = 0;
    while (!err && chunks.length > 0) {
        struct chunk_header header;
        struct bytes before = chunks;
        err = backup_take_chunk(&splitting->list, &chunks, &header, &splitting->reason);
        if (err) {
            return err;
        }
        splitting->head.events += chunk_events(&header);
        err = buffer_append(&splitting->pending,
                            bytes_of(before.data, before.length - chunks.length));
        if (!err &&
            ++splitting->taken * splitting->objects / splitting->chunks > splitting->head.number) {
            err = put_point(splitting);
        }
    }
    return err;
}

static int split_directory(struct splitting *splitting, const char *path)
{
    struct reason *reason = &splitting->reason;
    struct backup_dir dir;
    struct backup_list list = {0};
    int err = backup_dir_open_to_read(&dir, path, reason);
    err = err ? err : backup_dir_read_complete(&dir, &list, reason);
    err = err ? err : backup_walk_all(&dir, &list, count_chunks, splitting, reason);
    if (!err && splitting->chunks < splitting->objects) {
        err = reason_set(reason, ERR_INVALID, "%s has fewer chunks than the objects wanted", path);
    }
    splitting->list =
        (struct backup_list){.format = list.format, .cluster = list.cluster, .node = list.node};
    memcpy(splitting->list.cluster_name, list.cluster_name, sizeof list.cluster_name);
    splitting->head.generation = 1;
    splitting->head.time_ms = list.time_ms - splitting->objects * EVERY_MS;
    err = err ? err : backup_walk_all(&dir, &list, split_chunks, splitting, reason);
    backup_list_deinit(&splitting->list);
    buffer_deinit(&splitting->pending);
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return err;
}

int main(int argc, char **argv)
{
    if (argc != 6) {
        cli_say("usage: split_backup DIRECTORY LOCATION OBJECTS PART PARTS");
        return STATUS_USAGE;
    }
    static const volatile sig_atomic_t no_signal = 0;
    const struct cli cli = {.signal = &no_signal, .wake_fd = -1};
    struct splitting splitting = {
        .objects = strtoull(argv[3], NULL, 10),
        .part = strtoull(argv[4], NULL, 10),
        .parts = strtoull(argv[5], NULL, 10),
    };
    int err = bucket_open(&cli, argv[2], &(struct bucket_options){.writes = true},
                          &splitting.bucket, &splitting.reason);
    err = err ? err : split_directory(&splitting, argv[1]);
    bucket_close(splitting.bucket);
    return err ? bucket_failed(&cli, err, &splitting.reason) : 0;
}
