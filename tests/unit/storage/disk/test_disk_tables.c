// The log's disk goes on when a table of it is damaged: written, merged with others, opened again.

#include "tests/unit/check_main.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "tests/unit/storage/disk/disk_fixture.h"

enum { ROWS = 100, VALUE_BYTES = 4000, WAIT_S = 30 };

static struct disk_fixture fixture;

// Values that cannot be compressed, and tell their key and round.
static void put_row(struct disk_batch *batch, uint32_t row, uint32_t round)
{
    uint8_t key[4];
    uint8_t value[VALUE_BYTES];
    uint64_t random = row;
    for (size_t i = 0; i < sizeof value; i++) {
        random = random * 6364136223846793005 + 1442695040888963407;
        value[i] = (uint8_t)(random >> 56);
    }
    store_be32(key, row);
    store_be32(value, row);
    store_be32(value + 4, round);
    disk_batch_put(batch, 0, bytes_of(key, sizeof key), bytes_of(value, sizeof value));
}

// One table, of every `step`th row from `from` on.
static void write_rows(uint32_t from, uint32_t step, uint32_t round)
{
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    for (uint32_t row = from; row < ROWS; row += step) {
        put_row(batch, row, round);
    }
    ck_assert_int_eq(disk_write_synced(fixture.disk, batch), 0);
    ck_assert_int_eq(disk_flush(fixture.disk), 0);
    disk_batch_free(batch);
}

static void write_table(uint32_t step, uint32_t round)
{
    write_rows(0, step, round);
}

// The largest table of the database, which is not open.
static void largest_table(char path_out[PATH_MAX])
{
    DIR *directory = opendir(fixture.path);
    off_t largest = 0;
    ck_assert_ptr_nonnull(directory);
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        struct stat status;
        if (strstr(entry->d_name, ".sst") &&
            fstatat(dirfd(directory), entry->d_name, &status, 0) == 0 && status.st_size > largest) {
            largest = status.st_size;
            snprintf(path_out, PATH_MAX, "%s/%s", fixture.path, entry->d_name);
        }
    }
    closedir(directory);
    ck_assert_int_gt(largest, 0);
}

// Flips one bit, so many bytes from the beginning, or from the end if negative.
static void flip(const char *path, off_t at)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    struct stat status;
    uint8_t byte;
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fstat(fd, &status), 0);
    at = at < 0 ? status.st_size + at : at;
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

static int read_row(uint32_t row, uint32_t *round_out)
{
    struct buffer value = {0};
    uint8_t key[4];
    store_be32(key, row);
    int result = disk_get(fixture.disk, 0, bytes_of(key, sizeof key), &value);
    if (result == 0) {
        ck_assert_uint_eq(value.length, VALUE_BYTES);
        ck_assert_uint_eq(load_be32(value.data), row);
        *round_out = load_be32(value.data + 4);
    }
    buffer_deinit(&value);
    return result;
}

// Writes tables that overlap the damaged one until merging them has failed.
static uint32_t write_until_it_complains(uint32_t round)
{
    struct reason reason;
    time_t end = time(NULL) + WAIT_S;
    while (!disk_is_damaged(fixture.disk, &reason)) {
        ck_assert_int_lt(time(NULL), end);
        write_table(2, ++round);
    }
    return round;
}

START_TEST(a_damaged_table_that_is_merged_stops_neither_writes_nor_starts)
{
    // A block, the first one; and in the footer its mark, the format and the kind of checksums.
    static const off_t PLACES[] = {10 * VALUE_BYTES, 60, -5, -11, -53};
    char path[PATH_MAX];
    uint32_t round = 1;
    uint32_t found;
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_table(1, round);
    disk_fixture_close(&fixture);
    largest_table(path);
    flip(path, PLACES[_i]);
    for (int start = 0; start < 3; start++) {
        struct reason reason = {0};
        int result = disk_fixture_open(&fixture, false, &reason);
        ck_assert_msg(result == 0, "%s", reason.text);
        round = write_until_it_complains(round);
        for (int table = 0; table < 10; table++) {
            write_table(2, ++round);
        }
        uint32_t lost = 0;
        for (uint32_t row = 0; row < ROWS; row++) {
            result = read_row(row, &found);
            ck_assert(result == 0 || (row % 2 == 1 && result == ERR_CORRUPT));
            ck_assert_uint_eq(result == 0 ? found : 1, row % 2 == 1 ? 1 : round);
            lost += result != 0;
        }
        ck_assert_uint_gt(lost, 0);
        ck_assert(_i >= 2 || lost <= 4);
        ck_assert(disk_is_damaged(fixture.disk, &reason));
        ck_assert_msg(strstr(reason.text, strrchr(path, '/')), "%s", reason.text);
        disk_fixture_close(&fixture);
    }
    disk_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_table_that_only_a_compaction_has_read_is_named)
{
    char path[PATH_MAX];
    struct reason reason = {0};
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_table(1, 1);
    disk_fixture_close(&fixture);
    largest_table(path);
    flip(path, 10 * VALUE_BYTES);
    disk_fixture_reopen(&fixture);
    write_until_it_complains(1);
    time_t end = time(NULL) + WAIT_S;
    while (!disk_is_damaged(fixture.disk, &reason) || strcmp(reason.text, path) != 0) {
        ck_assert_msg(time(NULL) < end, "%s", reason.text);
        sched_yield();
    }
    disk_fixture_deinit(&fixture);
}
END_TEST

static void write_range(uint32_t first, uint32_t last)
{
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    for (uint32_t row = first; row <= last; row++) {
        put_row(batch, row, 1);
    }
    ck_assert_int_eq(disk_write_synced(fixture.disk, batch), 0);
    ck_assert_int_eq(disk_flush(fixture.disk), 0);
    disk_batch_free(batch);
}

static void compact_from(uint32_t row)
{
    uint8_t first[4];
    store_be32(first, row);
    struct disk_compaction compaction = {0};
    struct buffer end = {0};
    struct reason reason = {0};
    ck_assert_int_eq(disk_compact_begin(fixture.disk, &compaction), 0);
    ck_assert_int_eq(disk_compact(fixture.disk, &compaction, 0, bytes_of(first, sizeof first),
                                  bytes_of("\1", 1), &end, &reason),
                     0);
    buffer_deinit(&end);
}

// One step of the store's repair: writes the range that the disk names again, and drops it.
static void replace_damaged_range(void)
{
    struct buffer first = {0};
    struct buffer last = {0};
    if (disk_damaged_range(fixture.disk, 0, &first, &last) == 0 &&
        disk_hold(fixture.disk, 0, true)) {
        write_range(load_be32(first.data), load_be32(last.data));
        ck_assert_int_eq(
            disk_drop_range(fixture.disk, 0, buffer_bytes(&first), buffer_bytes(&last)), 0);
        disk_hold(fixture.disk, 0, false);
    }
    buffer_deinit(&first);
    buffer_deinit(&last);
}

// When several nodes write at once, each table overlaps the previous one.
START_TEST(a_damaged_new_table_goes_although_it_overlaps_older_tables)
{
    char path[PATH_MAX];
    uint32_t found;
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_range(0, 4);
    compact_from(0);
    write_range(5, 14);
    compact_from(5);
    write_range(12, 20);
    write_range(18, 50);
    disk_fixture_close(&fixture);
    largest_table(path);
    flip(path, 10 * VALUE_BYTES);
    disk_fixture_reopen(&fixture);
    write_range(24, 32); // the repaired rows
    write_range(48, 55);
    time_t end = time(NULL) + 3 * WAIT_S;
    while (access(path, F_OK) == 0) {
        ck_assert_int_lt(time(NULL), end);
        replace_damaged_range();
        sched_yield();
    }
    for (uint32_t row = 0; row <= 55; row++) {
        ck_assert_int_eq(read_row(row, &found), 0);
    }
    disk_fixture_deinit(&fixture);
}
END_TEST

// An open iterator keeps the dropped table, and meets its damage once more.
START_TEST(a_table_that_was_replaced_is_not_called_damaged)
{
    char path[PATH_MAX];
    struct reason reason = {0};
    struct disk_iterator *rows;
    uint32_t found;
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_range(0, 20);
    compact_from(0);
    disk_fixture_close(&fixture);
    largest_table(path);
    flip(path, 10 * VALUE_BYTES);
    disk_fixture_reopen(&fixture);
    ck_assert_int_eq(disk_iterator_open(fixture.disk, 0, DISK_READ_SCAN, &rows), 0);
    time_t end = time(NULL) + WAIT_S;
    while (read_row(9, &found) != 0 || read_row(10, &found) != 0) {
        ck_assert_int_lt(time(NULL), end);
        replace_damaged_range();
    }
    disk_iterator_seek(rows, bytes_of("", 0));
    while (disk_iterator_is_valid(rows)) {
        disk_iterator_next(rows);
    }
    ck_assert_int_eq(disk_iterator_status(rows), ERR_CORRUPT);
    disk_iterator_close(rows);
    while (access(path, F_OK) == 0) {
        ck_assert_int_lt(time(NULL), end);
        sched_yield();
    }
    ck_assert_msg(!disk_is_damaged(fixture.disk, &reason), "%s", reason.text);
    disk_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_missing_table_is_damage_and_not_the_end)
{
    char path[PATH_MAX];
    struct reason reason = {0};
    uint32_t found;
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_table(1, 1);
    disk_fixture_close(&fixture);
    largest_table(path);
    ck_assert_int_eq(unlink(path), 0);
    disk_fixture_reopen(&fixture);
    ck_assert_int_eq(read_row(1, &found), ERR_CORRUPT);
    ck_assert(disk_is_damaged(fixture.disk, &reason));
    ck_assert_str_eq(reason.text, path);
    write_table(2, 2);
    ck_assert_int_eq(read_row(2, &found), 0);
    disk_fixture_deinit(&fixture);
}
END_TEST

static unsigned count_tables(void)
{
    DIR *directory = opendir(fixture.path);
    unsigned count = 0;
    ck_assert_ptr_nonnull(directory);
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        count += strstr(entry->d_name, ".sst") != NULL;
    }
    closedir(directory);
    return count;
}

// As on a disk that others have filled for a while: small tables find room, merged ones do not.
START_TEST(tables_that_found_no_room_to_be_merged_are_merged_later)
{
    struct rlimit limit;
    struct reason reason;
    struct buffer first = {0};
    struct buffer last = {0};
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    disk_fixture_close(&fixture);
    struct disk_rocksdb_config config = disk_fixture_config(fixture.kind, fixture.path);
    config.write_buffer_bytes = 4 * MIB; // so that a merge puts all rows into one table
    ck_assert_int_eq(disk_rocksdb_open(&config, &fixture.disk, &reason), 0);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    struct rlimit small = {.rlim_cur = ROWS * VALUE_BYTES * 3 / 4, .rlim_max = limit.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &small), 0);
    time_t end = time(NULL) + WAIT_S;
    for (uint32_t round = 0; !disk_is_damaged(fixture.disk, &reason) || round < 20; round++) {
        ck_assert_int_lt(time(NULL), end);
        write_rows(round % 2, 2, round);
    }
    ck_assert_uint_gt(count_tables(), 15);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    while (disk_is_damaged(fixture.disk, &reason) || count_tables() > 5) {
        ck_assert_int_lt(time(NULL), end);
        ck_assert_int_eq(disk_damaged_range(fixture.disk, 0, &first, &last), DISK_NOT_FOUND);
    }
    disk_fixture_deinit(&fixture);
}
END_TEST

struct flusher {
    atomic_bool is_stopping;
    int result;
};

// Writes more than the buffers hold, so a flush is nearly always running. Its tables are small.
static void *keep_flushing(void *context)
{
    struct flusher *flusher = context;
    static const uint8_t VALUE[64 * KIB];
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    for (unsigned i = 0; i < 16; i++) {
        disk_batch_put(batch, 1, bytes_of_text("key"), bytes_of(VALUE, sizeof VALUE));
    }
    while (flusher->result == 0 && !atomic_load(&flusher->is_stopping)) {
        flusher->result = disk_write(fixture.disk, batch);
    }
    disk_batch_free(batch);
    return NULL;
}

START_TEST(a_failed_compaction_is_not_taken_for_a_failed_flush)
{
    char path[PATH_MAX];
    struct reason reason = {0};
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    write_table(1, 1);
    write_table(2, 2);
    disk_fixture_close(&fixture);
    largest_table(path);
    flip(path, 10 * VALUE_BYTES);
    ck_assert_int_eq(disk_fixture_open(&fixture, false, &reason), 0);
    struct disk_compaction compaction = {0};
    ck_assert_int_eq(disk_compact_begin(fixture.disk, &compaction), 0);
    struct flusher flusher = {0};
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, keep_flushing, &flusher), 0);
    struct buffer end = {0};
    for (unsigned i = 0; i < 5; i++) {
        int err = disk_compact(fixture.disk, &compaction, 0, bytes_of("\0", 1), bytes_of("\1", 1),
                               &end, &reason);
        ck_assert_int_eq(err, ERR_IO);
    }
    atomic_store(&flusher.is_stopping, true);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_int_eq(flusher.result, 0);
    write_table(2, 3);
    buffer_deinit(&end);
    disk_fixture_deinit(&fixture);
}
END_TEST

static Suite *suite(void)
{
    Suite *suite = suite_create("disk_tables");
    TCase *tables = tcase_create("tables");
    tcase_set_timeout(tables, 120);
    tcase_add_loop_test(tables, a_damaged_table_that_is_merged_stops_neither_writes_nor_starts, 0,
                        5);
    tcase_add_test(tables, a_failed_compaction_is_not_taken_for_a_failed_flush);
    tcase_add_test(tables, a_table_that_only_a_compaction_has_read_is_named);
    tcase_add_test(tables, a_damaged_new_table_goes_although_it_overlaps_older_tables);
    tcase_add_test(tables, a_table_that_was_replaced_is_not_called_damaged);
    suite_add_tcase(suite, tables);
    suite_add(suite, a_missing_table_is_damage_and_not_the_end);
    suite_add(suite, tables_that_found_no_room_to_be_merged_are_merged_later);
    return suite;
}

int main(void)
{
    return check_main(suite());
}
