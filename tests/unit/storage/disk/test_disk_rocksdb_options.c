// The options that RocksDB has taken, as it writes them into its file OPTIONS.

#include "tests/unit/check_main.h"

#include <glob.h>
#include <stdio.h>

#include "proto/base/limits.h"
#include "tests/unit/storage/disk/disk_fixture.h"

static struct disk_fixture fixture;
static char options[64 * KIB];

static void read_options(const struct disk_rocksdb_config *config)
{
    struct reason reason = {0};
    char pattern[sizeof fixture.path + sizeof "/OPTIONS-*"];
    glob_t found;
    disk_fixture_close(&fixture);
    ck_assert_msg(disk_rocksdb_open(config, &fixture.disk, &reason) == 0, "%s", reason.text);
    snprintf(pattern, sizeof pattern, "%s/OPTIONS-*", fixture.path);
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    FILE *file = fopen(found.gl_pathv[found.gl_pathc - 1], "re");
    ck_assert_ptr_nonnull(file);
    options[fread(options, 1, sizeof options - 1, file)] = '\0';
    fclose(file);
    globfree(&found);
}

static uint64_t number_after(const char *name)
{
    const char *line = strstr(options, name);
    ck_assert_ptr_nonnull(line);
    return strtoull(line + strlen(name), NULL, 10);
}

START_TEST(memtables_have_hints_for_insertions)
{
    disk_fixture_init(&fixture, (enum disk_kind)_i);
    const struct disk_rocksdb_config config = disk_fixture_config(fixture.kind, fixture.path);
    read_options(&config);
    ck_assert_ptr_nonnull(strstr(options, "with_hint_prefix_extractor=rocksdb.CappedPrefix"));
    disk_fixture_deinit(&fixture);
}
END_TEST

// Only a few hundred tables stay open, so a large index must not have small tables.
START_TEST(the_deep_levels_of_the_index_have_large_tables)
{
    disk_fixture_init(&fixture, DISK_KIND_INDEX);
    struct disk_rocksdb_config config = disk_fixture_config(fixture.kind, fixture.path);
    config.table_bytes = (_i ? 16 : 64) * MIB;
    for (config.write_buffer_bytes = 4 * MIB; config.write_buffer_bytes <= 32 * MIB;
         config.write_buffer_bytes += 4 * MIB) {
        read_options(&config);
        uint64_t bytes = number_after(" target_file_size_base=");
        for (int level = 1; level < 5; level++) {
            bytes *= number_after(" target_file_size_multiplier=");
        }
        ck_assert(bytes >= 16 * MIB && bytes <= config.table_bytes);
    }
    disk_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("disk_rocksdb_options");
    suite_add_loop(suite, memtables_have_hints_for_insertions, DISK_KIND_LOG, DISK_KINDS);
    suite_add_loop(suite, the_deep_levels_of_the_index_have_large_tables, 0, 2);
    return check_main(suite);
}
