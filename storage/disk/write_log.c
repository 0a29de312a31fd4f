// A log of writes is a row of 32 KiB blocks; a record in it has a header (checksum 4, length 2,
// type 1; little-endian; the checksum is CRC-32C over type and content, rotated and offset) and
// does not cross a block; what is left of a block below a header's length is zeros. Types 1 to 4
// are parts of writes: all of one, its first, a middle one, its last. A header of zeros begins
// space that was reserved and never written, but within a write RocksDB refuses it. Checksums are
// computed only when something is wrong, so a table-driven one is fast enough.

#include "storage/disk/write_log.h"

#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    BLOCK_BYTES = 32768,
    HEADER_BYTES = 7,
    SECTOR_BYTES = 512, // the smallest piece that a disk writes whole or not at all
    TYPE_FULL = 1,
    TYPE_FIRST = 2,
    TYPE_MIDDLE = 3,
    TYPE_LAST = 4,
};

struct scan {
    uint32_t table[256]; // of the checksum
    uint64_t at;         // where the block begins
    uint64_t write_at;   // where the write begins whose last part has not come
    bool is_in_write;
    bool skips_checksums;
};

#define CRC_POLYNOMIAL UINT32_C(0x82f63b78)

static void crc_table_init(uint32_t table[256])
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i;
        for (int bit = 0; bit < 8; bit++) {
            crc = crc & 1 ? crc >> 1 ^ CRC_POLYNOMIAL : crc >> 1;
        }
        table[i] = crc;
    }
}

static uint32_t crc_add(const uint32_t table[256], uint32_t crc, uint8_t byte)
{
    return table[(crc ^ byte) & 0xff] ^ crc >> 8;
}

static bool record_has_checksum(const uint8_t *header, uint32_t crc)
{
    uint32_t checksum = (uint32_t)header[0] | (uint32_t)header[1] << 8 | (uint32_t)header[2] << 16 |
                        (uint32_t)header[3] << 24;
    crc = ~crc;
    return (crc >> 15 | crc << 17) + 0xa282ead8 == checksum;
}

static bool is_all_zeros(const uint8_t *data, size_t length)
{
    return length == 0 || (data[0] == 0 && memcmp(data, data + 1, length - 1) == 0);
}

static size_t record_length(const uint8_t *header)
{
    return (size_t)header[4] | (size_t)header[5] << 8;
}

// Whether a record with a correct checksum begins at `header`, within `room` bytes.
static bool record_is_whole(const uint32_t table[256], const uint8_t *header, size_t room)
{
    assert(room >= HEADER_BYTES);
    size_t end = HEADER_BYTES + record_length(header);
    if (header[6] > TYPE_LAST || end > room) {
        return false;
    }
    uint32_t crc = UINT32_MAX;
    for (size_t i = 6; i < end; i++) {
        crc = crc_add(table, crc, header[i]);
    }
    return record_has_checksum(header, crc);
}

// Whether a broken record would be whole with a shorter length. Then it only seems to be cut short.
static bool record_has_wrong_length(const uint32_t table[256], const uint8_t *header, size_t room)
{
    size_t end = HEADER_BYTES + record_length(header);
    uint32_t crc = UINT32_MAX;
    for (size_t i = 6; i + 1 < end && i < room; i++) {
        crc = crc_add(table, crc, header[i]);
        if (record_has_checksum(header, crc)) {
            return true;
        }
    }
    return false;
}

// Whether a block is damaged, and from where on the file is.
static bool block_find_damage(struct scan *scan, const uint8_t *block, size_t length, bool is_last,
                              uint64_t *offset_out)
{
    size_t at = 0;
    while (at + HEADER_BYTES <= length) {
        const uint8_t *header = block + at;
        size_t content_length = record_length(header);
        uint8_t type = header[6];
        if (type == 0 && content_length == 0) {
            *offset_out = scan->is_in_write ? scan->write_at : scan->at + at;
            return scan->is_in_write ||
                   !is_all_zeros(header + HEADER_BYTES, length - at - HEADER_BYTES);
        }
        *offset_out = scan->at + at;
        if (at + HEADER_BYTES + content_length > length) {
            return !is_last || record_has_wrong_length(scan->table, header, length - at);
        }
        bool lacks_beginning = type >= TYPE_MIDDLE && !scan->is_in_write;
        if (lacks_beginning || type > TYPE_LAST ||
            (!scan->skips_checksums && !record_is_whole(scan->table, header, length - at))) {
            return true;
        }
        if (type == TYPE_FIRST) {
            scan->write_at = scan->at + at;
        }
        scan->is_in_write = type == TYPE_FIRST || (scan->is_in_write && type == TYPE_MIDDLE);
        at += HEADER_BYTES + content_length;
    }
    return false;
}

static bool file_find_damage(struct scan *scan, const char *path, uint64_t *offset_out)
{
    FILE *file = fopen(path, "re");
    uint8_t *block = malloc(BLOCK_BYTES);
    bool is_found = false;
    if (file && block) {
        size_t length;
        scan->at = 0;
        scan->is_in_write = false;
        while (!is_found && (length = fread(block, 1, BLOCK_BYTES, file)) > 0) {
            is_found = block_find_damage(scan, block, length, length < BLOCK_BYTES, offset_out);
            scan->at += length;
        }
    }
    free(block);
    if (file) {
        fclose(file);
    }
    return is_found;
}

static uint64_t file_bytes(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? (uint64_t)status.st_size : 0;
}

static int is_log_name(const struct dirent *entry)
{
    size_t digits = strspn(entry->d_name, "0123456789");
    return digits > 0 && strcmp(entry->d_name + digits, ".log") == 0;
}

bool write_log_find_damage(const char *database_path, struct write_log_damage *damage_out)
{
    struct scan scan = {0};
    crc_table_init(scan.table);
    struct dirent **entries = NULL;
    int count = scandir(database_path, &entries, is_log_name, versionsort);
    bool is_found = false;
    for (int i = 0; i < count; i++) {
        struct write_log_damage damage;
        int length =
            snprintf(damage.path, sizeof damage.path, "%s/%s", database_path, entries[i]->d_name);
        bool is_path = length > 0 && (size_t)length < sizeof damage.path;
        if (is_path && is_found) {
            damage_out->bytes += file_bytes(damage.path);
        } else if (is_path && file_find_damage(&scan, damage.path, &damage.offset)) {
            damage.bytes = file_bytes(damage.path) - damage.offset;
            *damage_out = damage;
            is_found = true;
        }
        free(entries[i]);
    }
    free(entries);
    return is_found;
}

// --- A torn end ----------------------------------------------------------------------------------

// Each write is synced before the next one begins, so a crash can only tear the last one, and in
// space that was allocated ahead its missing sectors read as zeros. A broken record without such a
// sector is damage. So is one that a later write follows, or a part of one.
struct tear_search {
    uint32_t table[256];
    uint64_t whole_bytes; // the length of the file up to the end of its last complete write
    uint64_t zeros_from;  // the end of the broken write; 0: not known
    bool has_broken_record;
    bool is_damaged;
};

// Whether the record at `at` has a sector that was never written. Its first sector may also hold
// earlier records.
static bool record_lacks_sector(const uint8_t *block, size_t length, size_t at)
{
    size_t end = at + HEADER_BYTES + record_length(block + at);
    while (at < end && at < length) {
        size_t next = (at / SECTOR_BYTES + 1) * SECTOR_BYTES;
        if (is_all_zeros(block + at, (next < length ? next : length) - at)) {
            return true;
        }
        at = next;
    }
    return false;
}

static void tear_search_block(struct tear_search *search, const uint8_t *block, size_t length,
                              uint64_t block_at)
{
    size_t at = 0;
    while (at + HEADER_BYTES <= length && !search->is_damaged) {
        const uint8_t *header = block + at;
        uint8_t type = header[6];
        if (search->has_broken_record) { // lengths cannot be trusted any more: try every offset
            search->is_damaged = (type == TYPE_FULL || type == TYPE_FIRST) &&
                                 record_is_whole(search->table, header, length - at);
            at++;
        } else if (record_is_whole(search->table, header, length - at)) {
            at += HEADER_BYTES + record_length(header);
            if (type == TYPE_FULL || type == TYPE_LAST) {
                search->whole_bytes = block_at + at;
            }
        } else {
            search->has_broken_record = true;
            search->is_damaged = !record_lacks_sector(block, length, at) ||
                                 record_has_wrong_length(search->table, header, length - at);
            bool is_in_one_sector = at % SECTOR_BYTES + HEADER_BYTES <= SECTOR_BYTES;
            if (is_in_one_sector && (type == TYPE_FULL || type == TYPE_LAST)) {
                search->zeros_from = block_at + at + HEADER_BYTES + record_length(header);
            }
        }
    }
    if (search->zeros_from > 0 && search->zeros_from < block_at + length) {
        size_t from = search->zeros_from > block_at ? (size_t)(search->zeros_from - block_at) : 0;
        search->is_damaged |= !is_all_zeros(block + from, length - from);
    }
}

// False also if the file cannot be read.
static bool file_has_torn_end(FILE *file, uint64_t *whole_bytes_out)
{
    struct tear_search search = {0};
    uint8_t block[BLOCK_BYTES];
    size_t length;
    crc_table_init(search.table);
    for (uint64_t at = 0; (length = fread(block, 1, sizeof block, file)) > 0; at += length) {
        tear_search_block(&search, block, length, at);
    }
    *whole_bytes_out = search.whole_bytes;
    return search.has_broken_record && !search.is_damaged && !ferror(file);
}

static bool newest_path(const char *database_path, char path_out[PATH_MAX])
{
    int directory_fd = open(database_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory_fd < 0) {
        return false;
    }
    snprintf(path_out, PATH_MAX, "%s/%06" PRIu64 ".log", database_path,
             write_log_newest(directory_fd));
    close(directory_fd);
    return true;
}

bool write_log_has_bad_header(const char *database_path)
{
    char path[PATH_MAX];
    uint64_t ignored;
    struct scan scan = {.skips_checksums = true};
    crc_table_init(scan.table);
    if (!newest_path(database_path, path) || !file_find_damage(&scan, path, &ignored)) {
        return false;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return true;
    }
    bool is_torn = file_has_torn_end(file, &ignored);
    fclose(file);
    return !is_torn;
}

bool write_log_cut_torn_end(const char *database_path)
{
    char path[PATH_MAX];
    FILE *file = newest_path(database_path, path) ? fopen(path, "r+e") : NULL;
    if (file == NULL) {
        return false;
    }
    uint64_t whole_bytes;
    bool is_cut = file_has_torn_end(file, &whole_bytes) &&
                  ftruncate(fileno(file), (off_t)whole_bytes) == 0 && fsync(fileno(file)) == 0;
    return fclose(file) == 0 && is_cut;
}

// --- The newest file -----------------------------------------------------------------------------

#define REMEMBERED "newest-log"

uint64_t write_log_newest(int directory_fd)
{
    int fd = openat(directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    uint64_t newest = 0;
    for (struct dirent *entry; directory && (entry = readdir(directory)) != NULL;) {
        uint64_t number = is_log_name(entry) ? strtoull(entry->d_name, NULL, 10) : 0;
        newest = number > newest ? number : newest;
    }
    if (directory) {
        closedir(directory);
    } else if (fd >= 0) {
        close(fd);
    }
    return newest;
}

uint64_t write_log_remembered(int directory_fd)
{
    char text[64] = "";
    char *rest = text;
    int fd = openat(directory_fd, REMEMBERED, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    ssize_t length = fd < 0 ? 0 : read(fd, text, sizeof text - 1);
    if (fd >= 0) {
        close(fd);
    }
    uint64_t newest = length > 0 ? strtoull(text, &rest, 10) : 0;
    const char *again = newest > 0 ? strchr(rest, '\n') : NULL;
    return again && again[1] != '\0' && strtoull(again + 1, NULL, 10) != newest ? 0 : newest;
}

// The name of the newest file must be on the disk before it is remembered there: otherwise a power
// failure would make it missing. And a new file each time: backups may be links to the old one. It
// is written twice, as a damaged number would be missed for ever.
void write_log_remember(int directory_fd, uint64_t newest)
{
    char text[64];
    int length =
        snprintf(text, sizeof text, "%06" PRIu64 ".log\n%06" PRIu64 ".log\n", newest, newest);
    (void)unlinkat(directory_fd, REMEMBERED ".new", 0); // of a crash
    int fd = openat(directory_fd, REMEMBERED ".new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return;
    }
    bool is_written = write(fd, text, (size_t)length) == length && fsync(fd) == 0;
    if (close(fd) == 0 && is_written && fsync(directory_fd) == 0) {
        (void)renameat(directory_fd, REMEMBERED ".new", directory_fd, REMEMBERED);
    }
}

void write_log_forget(int directory_fd)
{
    (void)unlinkat(directory_fd, REMEMBERED, 0);
}

bool write_log_is_missing(const char *database_path, char path_out[PATH_MAX])
{
    int fd = open(database_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    uint64_t remembered = write_log_remembered(fd);
    bool is_missing = write_log_newest(fd) < remembered;
    close(fd);
    if (is_missing) {
        snprintf(path_out, PATH_MAX, "%s/%06" PRIu64 ".log", database_path, remembered);
    }
    return is_missing;
}
