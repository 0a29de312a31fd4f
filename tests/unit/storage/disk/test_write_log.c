// Power failures and damage in a write-ahead log whose space was allocated ahead, with real
// RocksDB. Files are changed as a disk would change them: by whole sectors, or by single bits.

#include "tests/unit/check_main.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "proto/base/random.h"
#include "storage/disk/write_log.h"
#include "tests/unit/storage/disk/disk_fixture.h"

enum { SECTOR_BYTES = 512, SMALL_WRITES = 40, VALUE_BYTES_MAX = 70000 };
enum { LENGTH_HIGH_AT = 5, TYPE_AT = 6, HEADER_BYTES = 7 }; // of a record

static struct disk_fixture fixture;
static struct random random_source;
static char log_path[PATH_MAX];
static uint8_t log_bytes[2 * MIB];
static size_t log_length;

// The value has no zero byte, so the written part of the file ends with its last other byte.
static void write_value(uint32_t number, size_t length)
{
    static uint8_t value[VALUE_BYTES_MAX];
    uint8_t key[4];
    for (size_t i = 0; i < length; i++) {
        value[i] = (uint8_t)(1 + random_below(&random_source, 255));
    }
    store_be32(key, number);
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    disk_batch_put(batch, 0, bytes_of(key, sizeof key), bytes_of(value, length));
    ck_assert_int_eq(disk_write_synced(fixture.disk, batch), 0);
    disk_batch_free(batch);
}

static uint32_t count_values(void)
{
    struct disk_iterator *values;
    uint32_t count = 0;
    ck_assert_int_eq(disk_iterator_open(fixture.disk, 0, DISK_READ_SCAN, &values), 0);
    disk_iterator_seek(values, bytes_of("", 0));
    for (; disk_iterator_is_valid(values); disk_iterator_next(values)) {
        ck_assert_uint_eq(load_be32(disk_iterator_key(values).data), ++count);
    }
    disk_iterator_close(values);
    return count;
}

// Reads the newest file into log_bytes, and returns the length of its written part.
static size_t load_log(void)
{
    int directory_fd = open(fixture.path, O_RDONLY | O_DIRECTORY);
    snprintf(log_path, sizeof log_path, "%s/%06" PRIu64 ".log", fixture.path,
             write_log_newest(directory_fd));
    close(directory_fd);
    FILE *file = fopen(log_path, "r");
    ck_assert_ptr_nonnull(file);
    log_length = fread(log_bytes, 1, sizeof log_bytes, file);
    fclose(file);
    size_t written = log_length;
    while (written > 0 && log_bytes[written - 1] == 0) {
        written--;
    }
    return written;
}

// Opens the database with log_bytes as its newest file.
static int reopen_with_changed_log(struct reason *reason)
{
    disk_fixture_close(&fixture);
    FILE *file = fopen(log_path, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(log_bytes, 1, log_length, file), log_length);
    ck_assert_int_eq(fclose(file), 0);
    return disk_fixture_open(&fixture, false, reason);
}

// Returns the length of what was written.
static size_t begin_with_small_writes(void)
{
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    for (uint32_t number = 1; number <= SMALL_WRITES; number++) {
        write_value(number, 300 + random_below(&random_source, 1000));
    }
    return load_log();
}

// The same with fixed lengths: the next header is within one sector, and far from a block's end.
static size_t begin_in_one_block(void)
{
    disk_fixture_init(&fixture, DISK_KIND_LOG);
    for (uint32_t number = 1; number <= SMALL_WRITES; number++) {
        write_value(number, 100);
    }
    size_t written = load_log();
    ck_assert_uint_lt(written % SECTOR_BYTES, SECTOR_BYTES - HEADER_BYTES);
    return written;
}

static void expect_refusal(void)
{
    struct reason reason = {0};
    struct stat status;
    ck_assert_int_eq(reopen_with_changed_log(&reason), ERR_CORRUPT);
    ck_assert_msg(strstr(reason.text, log_path) && strstr(reason.text, "--drop-torn-log"), "%s",
                  reason.text);
    ck_assert_int_eq(stat(log_path, &status), 0);
    ck_assert_uint_eq(status.st_size, log_length);
    disk_fixture_deinit(&fixture);
}

START_TEST(small_writes_do_not_change_the_length_of_the_file)
{
    struct reason reason = {0};
    size_t written = begin_with_small_writes();
    size_t length = log_length;
    write_value(SMALL_WRITES + 1, 100);
    ck_assert_uint_gt(load_log(), written);
    ck_assert_uint_eq(log_length, length);
    ck_assert_int_eq(reopen_with_changed_log(&reason), 0);
    ck_assert_uint_eq(count_values(), SMALL_WRITES + 1);
    disk_fixture_deinit(&fixture);
}
END_TEST

enum { RACING_WRITES = 150, RACING_BYTES = 30000 };

// The log does not count these writes when it estimates its space, so they reach its end.
static void *write_to_second_family(void *unused)
{
    static uint8_t value[RACING_BYTES];
    memset(value, 1, sizeof value);
    struct disk_batch *batch = disk_batch_new(fixture.disk);
    disk_batch_put(batch, 1, bytes_of_text("key"), bytes_of(value, sizeof value));
    for (int i = 0; i < RACING_WRITES; i++) {
        ck_assert_int_eq(disk_write(fixture.disk, batch), 0);
    }
    disk_batch_free(batch);
    return NULL;
}

START_TEST(zeros_do_not_replace_the_writes_of_another_thread)
{
    struct reason reason = {0};
    pthread_t other;
    (void)begin_with_small_writes();
    ck_assert_int_eq(pthread_create(&other, NULL, write_to_second_family, NULL), 0);
    for (uint32_t number = 1; number <= RACING_WRITES; number++) {
        write_value(SMALL_WRITES + number, RACING_BYTES);
    }
    ck_assert_int_eq(pthread_join(other, NULL), 0);
    disk_fixture_close(&fixture);
    ck_assert_msg(disk_fixture_open(&fixture, false, &reason) == 0, "%s", reason.text);
    ck_assert_uint_eq(count_values(), SMALL_WRITES + RACING_WRITES);
    disk_fixture_deinit(&fixture);
}
END_TEST

// Zeroes some of the sectors of a write, or all from one on. Returns whether anything changed.
static bool lose_sectors(size_t begin, size_t end)
{
    bool is_cut = random_below(&random_source, 3) == 0;
    size_t sectors = (end - begin) / SECTOR_BYTES + 1;
    uint64_t one_in = 1 + random_below(&random_source, sectors + 1);
    bool has_changed = false;
    for (size_t at = begin, next; at < end; at = next) {
        next = (at / SECTOR_BYTES + 1) * SECTOR_BYTES;
        if ((is_cut && has_changed) || random_below(&random_source, one_in) == 0) {
            for (size_t i = at; i < next; i++) {
                has_changed |= log_bytes[i] != 0;
                log_bytes[i] = 0;
            }
        }
    }
    return has_changed;
}

START_TEST(a_power_failure_loses_only_the_write_that_it_interrupts)
{
    for (unsigned round = 0; round < test_rounds(30); round++) {
        struct reason reason = {0};
        size_t begin = begin_with_small_writes();
        write_value(SMALL_WRITES + 1,
                    1 + random_below(&random_source, round % 2 ? VALUE_BYTES_MAX : 2000));
        bool is_torn = lose_sectors(begin, load_log());
        ck_assert_msg(reopen_with_changed_log(&reason) == 0, "round %u: %s", round, reason.text);
        uint32_t count = count_values();
        ck_assert_uint_eq(count, SMALL_WRITES + !is_torn);
        write_value(count + 1, 100);
        disk_fixture_reopen(&fixture);
        ck_assert_uint_eq(count_values(), count + 1);
        disk_fixture_deinit(&fixture);
    }
}
END_TEST

START_TEST(a_flipped_bit_in_the_last_write_is_damage)
{
    for (unsigned round = 0; round < test_rounds(6); round++) {
        size_t begin = begin_with_small_writes();
        write_value(SMALL_WRITES + 1, 1000);
        size_t end = load_log();
        log_bytes[begin + random_below(&random_source, end - begin)] ^= 1U << round % 8;
        expect_refusal();
    }
}
END_TEST

START_TEST(a_zeroed_sector_before_a_later_write_is_damage)
{
    for (unsigned round = 0; round < test_rounds(6); round++) {
        size_t begin = begin_with_small_writes();
        write_value(SMALL_WRITES + 1, round % 2 ? 40000 : 3000);
        size_t end = load_log();
        write_value(SMALL_WRITES + 2, 100);
        (void)load_log();
        size_t first = begin / SECTOR_BYTES + 2;
        size_t sector = first + random_below(&random_source, end / SECTOR_BYTES - first);
        memset(log_bytes + sector * SECTOR_BYTES, 0, SECTOR_BYTES);
        expect_refusal();
    }
}
END_TEST

// The longer record reaches into the zeros behind it.
START_TEST(a_flipped_bit_in_the_length_of_the_last_write_is_damage)
{
    size_t begin = begin_in_one_block();
    write_value(SMALL_WRITES + 1, 100);
    (void)load_log();
    log_bytes[begin + LENGTH_HIGH_AT] ^= 0x08;
    expect_refusal();
}
END_TEST

START_TEST(a_zeroed_sector_before_the_rest_of_a_later_write_is_damage)
{
    size_t begin = begin_in_one_block();
    for (uint32_t i = 1; i <= 5; i++) {
        write_value(SMALL_WRITES + i, i == 1 || i == 5 ? 600 : 50);
    }
    size_t end = load_log();
    size_t from = (begin + HEADER_BYTES) / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES;
    memset(log_bytes + from, 0, (end - 1) / SECTOR_BYTES * SECTOR_BYTES - from);
    expect_refusal();
}
END_TEST

// RocksDB takes that type for what an earlier use of the file left, and stops without an error.
START_TEST(a_flipped_bit_in_the_type_of_a_record_is_damage)
{
    size_t begin = begin_in_one_block();
    write_value(SMALL_WRITES + 1, 100);
    write_value(SMALL_WRITES + 2, 100);
    (void)load_log();
    log_bytes[begin + TYPE_AT] ^= 0x04;
    expect_refusal();
}
END_TEST

// RocksDB skips the rest of that block without an error.
START_TEST(a_zeroed_header_before_a_later_write_is_damage)
{
    size_t begin = begin_in_one_block();
    write_value(SMALL_WRITES + 1, 2000);
    write_value(SMALL_WRITES + 2, 100);
    (void)load_log();
    memset(log_bytes + begin, 0, SECTOR_BYTES);
    expect_refusal();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("write_log");
    random_init(&random_source, test_seed());
    suite_add(suite, small_writes_do_not_change_the_length_of_the_file);
    suite_add(suite, zeros_do_not_replace_the_writes_of_another_thread);
    suite_add(suite, a_power_failure_loses_only_the_write_that_it_interrupts);
    suite_add(suite, a_flipped_bit_in_the_last_write_is_damage);
    suite_add(suite, a_zeroed_sector_before_a_later_write_is_damage);
    suite_add(suite, a_flipped_bit_in_the_length_of_the_last_write_is_damage);
    suite_add(suite, a_zeroed_sector_before_the_rest_of_a_later_write_is_damage);
    suite_add(suite, a_flipped_bit_in_the_type_of_a_record_is_damage);
    suite_add(suite, a_zeroed_header_before_a_later_write_is_damage);
    return check_main(suite);
}
