// The limits of cgroups, in directory trees as hosts and containers have them.
#include <ftw.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "server/config/cgroup.h"
#include "server/config/config.h"
#include "tests/unit/check_main.h"

static const struct {
    const char *groups;
    const char *files[3][2];
    uint64_t limit;
} SAMPLES[] = {
    {"0::/\n", {{"memory.max", "1000\n"}, {"memory.high", "max\n"}}, 1000},
    {"0::/\n", {{"memory.max", "max\n"}}, 0},
    {"0::/a/b\n", {{"a/b/memory.max", "3000\n"}, {"a/memory.max", "2000\n"}}, 2000},
    {"0::/a:b\n", {{"a:b/memory.max", "3000\n"}, {"a:b/memory.high", "2500\n"}}, 2500},
    {"0::/ab\n", {{"a/memory.max", "2000\n"}}, 0},
    {"5:cpu:/\n4:memory:/a\n0::/\n", {{"memory/a/memory.limit_in_bytes", "4000\n"}}, 4000},
    {"4:blkio,memory:/docker/1f\n", {{"memory/memory.limit_in_bytes", "5000\n"}}, 5000},
    {"4:memory:/\n", {{"memory/memory.limit_in_bytes", "9223372036854771712\n"}}, 0},
    {"\n4\n4:memory\n", {{"memory.max", "1000\n"}}, 0},
};

static void write_file(const char *root, const char *folder, const char *name, const char *text)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s/%s", root, folder, name);
    for (char *slash = path + strlen(root); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *file = fopen(path, "w");
    ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    return remove(path);
}

START_TEST(the_lowest_limit_up_to_the_root_counts)
{
    for (size_t i = 0; i < sizeof SAMPLES / sizeof SAMPLES[0]; i++) {
        char root[] = "/tmp/weir-test-cgroup-XXXXXX";
        ck_assert_ptr_nonnull(mkdtemp(root));
        ck_assert_uint_eq(cgroup_memory_limit_bytes(root), 0);
        write_file(root, "proc/self", "cgroup", SAMPLES[i].groups);
        for (size_t k = 0; SAMPLES[i].files[k][0] != NULL; k++) {
            write_file(root, "sys/fs/cgroup", SAMPLES[i].files[k][0], SAMPLES[i].files[k][1]);
        }
        uint64_t limit = cgroup_memory_limit_bytes(root);
        ck_assert_int_eq(nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
        ck_assert_msg(limit == SAMPLES[i].limit, "sample %zu: %llu", i, (unsigned long long)limit);
    }
}
END_TEST

START_TEST(a_limit_only_lowers_the_default)
{
    static const uint64_t LIMIT_AND_MEMORY_MB[][2] = {{0, 512}, {8192, 512}, {300, 150}, {1, 64}};
    for (size_t i = 0; i < sizeof LIMIT_AND_MEMORY_MB / sizeof LIMIT_AND_MEMORY_MB[0]; i++) {
        struct config config;
        config_init(&config);
        config.recent_cache_mb = 256;
        config_fit_memory(&config, LIMIT_AND_MEMORY_MB[i][0] * MIB);
        ck_assert_uint_eq(config.max_memory_mb, LIMIT_AND_MEMORY_MB[i][1]);
        ck_assert_uint_eq(config.recent_cache_mb, config.max_memory_mb / 2);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cgroup");
    suite_add(suite, the_lowest_limit_up_to_the_root_counts);
    suite_add(suite, a_limit_only_lowers_the_default);
    return check_main(suite);
}
