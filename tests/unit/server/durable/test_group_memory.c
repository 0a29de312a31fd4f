// The memory of open groups, which `max_memory_mb` does not cover.

#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/allocated_bytes.h"
#include "tests/unit/server/durable/groups_fixture.h"

enum { GROUPS = 64, GROUP_BYTES_MAX = 9000 };

static struct cluster_fixture fixture;

START_TEST(an_open_group_with_a_pending_event_takes_little_memory)
{
    static struct taker takers[GROUPS];
    char names[GROUPS][16];
    struct subscription_definition definition;
    definition_begin(&definition);
    groups_open(&fixture);
    produce(&fixture, 1);
    for (unsigned i = 0; i < GROUPS; i++) {
        snprintf(names[i], sizeof names[i], "group%u", i);
        create_named(&fixture, names[i], &definition);
    }
    size_t before = allocated_bytes();
    for (unsigned i = 0; i < GROUPS; i++) {
        taker_attach_named(&fixture, names[i], &takers[i], 1);
        ck_assert_uint_eq(takers[i].count, 1);
        free(takers[i].events); // the fixture's list must not count
        takers[i].events = NULL;
    }
    size_t after = allocated_bytes();
    printf("# %zu bytes for each group\n", (after - before) / GROUPS);
    ck_assert_uint_le(after, before + (size_t)GROUPS * GROUP_BYTES_MAX);
    for (unsigned i = 0; i < GROUPS; i++) {
        taker_deinit(&takers[i]);
    }
    groups_close(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_memory");
    suite_add(suite, an_open_group_with_a_pending_event_takes_little_memory);
    return check_main(suite);
}
