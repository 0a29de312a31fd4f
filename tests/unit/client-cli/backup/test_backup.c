// A backup of two actors, whose produces are written in turn: whatever an interrupted run has left,
// the next one continues, and no changed byte goes unnoticed.

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/backup/backup_walk.h"
#include "client-cli/backup/backup_writer.h"
#include "proto/model/events/event.h"
#include "tests/unit/check_main.h"

enum { PRODUCES = 6 };

static char path[64];
static const struct uuid cluster = {.bytes = {1}};
static struct buffer produces[PRODUCES]; // each one or two chunks
static struct reason reason;

static void append_chunk(struct buffer *out, struct backup_held *end, uint64_t first, uint32_t open)
{
    struct buffer event = {0};
    struct chunk_header header = {
        .actor = end->actor,
        .count = 1,
        .first = first,
        .open = open,
        .prev = end->last,
        .prev_hash = end->hash,
        .timestamp_ms = 1700000000000,
    };
    ck_assert_int_eq(event_append_plain(&event, bytes_of_text("/a"), bytes_of_text("x")), 0);
    size_t before = out->length;
    ck_assert_int_eq(chunk_append(out, &header, buffer_bytes(&event), NULL), 0);
    end->last = first;
    end->hash = chunk_hash(out->data + before);
    buffer_deinit(&event);
}

static void set_up(void)
{
    struct backup_held ends[] = {{.actor = 1}, {.actor = 9}};
    bool has_memory = access("/dev/shm", W_OK) == 0; // where fsync costs nothing
    snprintf(path, sizeof path, "%s/weir-backup-XXXXXX", has_memory ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(path));
    for (size_t i = 0; i < PRODUCES; i++) {
        struct backup_held *end = &ends[i % 2];
        produces[i] = (struct buffer){0};
        if (i == 4) { // the events in between are lost
            end->last += 10;
            end->hash.bytes[0] = 7;
        }
        append_chunk(&produces[i], end, end->last + 1, 1);
        append_chunk(&produces[i], end, end->last + 1, 0);
    }
}

static void tear_down(void)
{
    DIR *dir = opendir(path);
    const struct dirent *entry;
    while ((entry = readdir(dir)) != NULL) {
        (void)unlinkat(dirfd(dir), entry->d_name, 0);
    }
    closedir(dir);
    ck_assert_int_eq(rmdir(path), 0);
    for (size_t i = 0; i < PRODUCES; i++) {
        buffer_deinit(&produces[i]);
    }
}

static void open_writer(struct backup_writer *writer)
{
    ck_assert_msg(backup_writer_open(writer, path, &cluster, "c", &reason) == 0, "%s", reason.text);
}

// Writes what is missing of the first `count` produces, as a run does.
static void write_up_to(struct backup_writer *writer, size_t count, uint64_t file_bytes)
{
    for (size_t i = 0; i < count; i++) {
        struct bytes rest = buffer_bytes(&produces[i]);
        struct chunk_header header;
        ck_assert_int_eq(chunk_header_parse(rest, &header), 0);
        const struct backup_held *held = backup_list_find(&writer->list, header.actor);
        if (held && held->last >= header.first) {
            ck_assert_uint_ne(held->last, header.first); // no half produces
            continue;
        }
        while (rest.length > 0) {
            ck_assert_int_eq(backup_take_chunk(&writer->list, &rest, &header, &reason), 0);
        }
        ck_assert_int_eq(backup_writer_append(writer, buffer_bytes(&produces[i]), &reason), 0);
        if (writer->length >= file_bytes) {
            ck_assert_int_eq(backup_writer_end_file(writer, &reason), 0);
        }
    }
}

static int add_events(void *context, struct bytes chunks, uint64_t events)
{
    *(uint64_t *)context += events;
    return chunks.length > 0 ? 0 : ERR_INVALID;
}

// What is wrong with the backup, or 0.
static int verify_all(uint64_t *events_out)
{
    struct backup_dir dir;
    struct backup_list list = {0};
    *events_out = 0;
    reason_clear(&reason);
    ck_assert_int_eq(backup_dir_open_to_read(&dir, path, &reason), 0);
    int err = backup_dir_read_complete(&dir, &list, &reason);
    err = err ? err : backup_walk_all(&dir, &list, add_events, events_out, &reason);
    ck_assert_int_eq(err == 0, reason.text[0] == '\0');
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return err;
}

static void write_whole(uint64_t file_bytes)
{
    struct backup_writer writer;
    open_writer(&writer);
    write_up_to(&writer, PRODUCES, file_bytes);
    ck_assert_int_eq(backup_writer_finish(&writer, &reason), 0);
    backup_writer_close(&writer);
}

static int open_file(const char *name, int flags)
{
    char file[128];
    snprintf(file, sizeof file, "%s/%s", path, name);
    int fd = open(file, flags, 0600);
    ck_assert_int_ge(fd, 0);
    return fd;
}

START_TEST(every_run_adds_a_file_with_what_is_new)
{
    struct backup_writer writer;
    uint64_t events;
    ck_assert_int_eq(verify_all(&events), ERR_NOT_FOUND);
    for (size_t count = 2; count <= PRODUCES; count += 2) {
        open_writer(&writer);
        write_up_to(&writer, count, UINT64_MAX);
        ck_assert_int_eq(backup_writer_finish(&writer, &reason), 0);
        ck_assert_uint_eq(writer.list.files_count, count / 2);
        ck_assert_uint_eq(backup_list_bytes(&writer.list) - writer.old_bytes,
                          produces[0].length * 2);
        backup_writer_close(&writer);
        ck_assert_int_eq(verify_all(&events), 0);
        ck_assert_uint_eq(events, count * 2);
    }
    open_writer(&writer);
    ck_assert_uint_eq(writer.list.lost_count, 1);
    ck_assert_uint_eq(writer.list.lost[0].first, 5);
    ck_assert_uint_eq(writer.list.lost[0].last, 14);
    ck_assert_int_eq(backup_writer_finish(&writer, &reason), 0);
    ck_assert_uint_eq(writer.list.files_count, 3); // nothing was new
    backup_writer_close(&writer);
}
END_TEST

START_TEST(what_was_cut_anywhere_is_continued)
{
    size_t whole = PRODUCES * produces[0].length;
    for (size_t cut = 0; cut <= whole; cut += 1 + (cut % 7)) {
        struct backup_writer writer;
        uint64_t events;
        open_writer(&writer);
        write_up_to(&writer, PRODUCES, UINT64_MAX);
        backup_writer_close(&writer); // killed
        ck_assert_int_eq(verify_all(&events), ERR_NOT_FOUND);
        int fd = open_file("000001.chunks", O_WRONLY);
        ck_assert_int_eq(ftruncate(fd, (off_t)cut), 0);
        close(fd);
        write_whole(UINT64_MAX);
        ck_assert_msg(verify_all(&events) == 0, "cut at %zu: %s", cut, reason.text);
        ck_assert_uint_eq(events, PRODUCES * 2);
        tear_down();
        set_up();
    }
}
END_TEST

// Of several files, the list that is written meanwhile has all but the last.
START_TEST(full_files_are_not_read_again)
{
    struct backup_writer writer;
    uint64_t events;
    open_writer(&writer);
    write_up_to(&writer, 3, 1);
    backup_writer_close(&writer);
    int fd = open_file("000001.chunks", O_WRONLY);
    ck_assert_int_eq(pwrite(fd, "?", 1, 20), 1);
    close(fd);
    open_writer(&writer);
    ck_assert_uint_eq(writer.list.files_count, 3);
    backup_writer_close(&writer);
    write_whole(1);
    ck_assert_int_eq(verify_all(&events), ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(reason.text, "000001.chunks is damaged at byte 0"));
}
END_TEST

START_TEST(a_directory_that_has_all_files_is_left_as_it_is)
{
    struct backup_writer writer;
    open_writer(&writer);
    ck_assert_int_eq(backup_list_add_file(&writer.list, BACKUP_FILES_MAX, 0), 0);
    ck_assert_int_eq(backup_writer_append(&writer, buffer_bytes(&produces[0]), &reason), ERR_LIMIT);
    ck_assert_ptr_nonnull(strstr(reason.text, "name a new directory"));
    backup_writer_close(&writer);
}
END_TEST

START_TEST(no_changed_byte_goes_unnoticed)
{
    static const char *const names[] = {"000001.chunks", "000002.chunks", "backup"};
    uint64_t events;
    write_whole(3 * produces[0].length);
    ck_assert_int_eq(verify_all(&events), 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        int fd = open_file(names[i], O_RDWR);
        off_t length = lseek(fd, 0, SEEK_END);
        for (off_t at = 0; at < length; at++) {
            char before;
            ck_assert_int_eq(pread(fd, &before, 1, at), 1);
            char after = (char)(before ^ 4);
            ck_assert_int_eq(pwrite(fd, &after, 1, at), 1);
            ck_assert_msg(verify_all(&events) != 0, "%s, byte %lld", names[i], (long long)at);
            ck_assert_ptr_nonnull(strstr(reason.text, names[i]));
            ck_assert_int_eq(pwrite(fd, &before, 1, at), 1);
        }
        ck_assert_int_eq(pwrite(fd, "x", 1, length), 1);
        ck_assert_int_ne(verify_all(&events), 0);
        ck_assert_int_eq(ftruncate(fd, length - 1), 0);
        ck_assert_int_ne(verify_all(&events), 0);
        ck_assert_int_eq(ftruncate(fd, 0), 0);
        ck_assert_int_ne(verify_all(&events), 0);
        close(fd);
        tear_down();
        set_up();
        write_whole(3 * produces[0].length);
    }
}
END_TEST

START_TEST(only_one_run_and_one_cluster_have_a_directory)
{
    static const struct uuid other = {.bytes = {2}};
    struct backup_writer writer;
    struct backup_writer second;
    open_writer(&writer);
    ck_assert_int_eq(backup_writer_open(&second, path, &cluster, "c", &reason), ERR_LOCKED);
    backup_writer_close(&writer);
    ck_assert_int_eq(backup_writer_open(&second, path, &other, "d", &reason), ERR_FOREIGN);
    ck_assert_ptr_nonnull(strstr(reason.text, "a backup of cluster 'c' ("));
    tear_down();
    set_up();
    close(open_file("notes", O_WRONLY | O_CREAT));
    ck_assert_int_eq(backup_writer_open(&second, path, &cluster, "c", &reason), ERR_FOREIGN);
    ck_assert_ptr_nonnull(strstr(reason.text, "not empty"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/backup");
    TCase *tests = tcase_create("backup");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, every_run_adds_a_file_with_what_is_new);
    tcase_add_test(tests, what_was_cut_anywhere_is_continued);
    tcase_add_test(tests, full_files_are_not_read_again);
    tcase_add_test(tests, a_directory_that_has_all_files_is_left_as_it_is);
    tcase_add_test(tests, no_changed_byte_goes_unnoticed);
    tcase_add_test(tests, only_one_run_and_one_cluster_have_a_directory);
    suite_add_tcase(suite, tests);
    return check_main(suite);
}
