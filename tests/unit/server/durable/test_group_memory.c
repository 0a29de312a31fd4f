// The memory of open groups.

#include <stdio.h>
#include <stdlib.h>

#include "server/durable/groups_state.h"
#include "server/session/node.h"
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

START_TEST(groups_with_a_backlog_share_a_budget_and_still_deliver_in_order)
{
    enum { IDLE_GROUPS = 8, EVENTS = 500, BUDGET_BYTES = 256 * 1024 };
    static const uint8_t data[1000];
    static struct taker takers[IDLE_GROUPS];
    char names[IDLE_GROUPS][16];
    struct subscription_definition definition;
    struct buffer events = {0};
    definition_begin(&definition);
    groups_open(&fixture);
    groups_of(&fixture)->service->node->step_budget.bytes_max = BUDGET_BYTES;
    for (unsigned i = 0; i < EVENTS; i++) {
        ck_assert_int_eq(
            event_append_plain(&events, bytes_of_text(EVENTS_SPACE), bytes_of(data, sizeof data)),
            0);
    }
    produce_events(&fixture, buffer_bytes(&events), EVENTS);
    size_t before = allocated_bytes();
    for (unsigned i = 0; i < IDLE_GROUPS; i++) {
        snprintf(names[i], sizeof names[i], "group%u", i);
        create_named(&fixture, names[i], &definition);
        taker_attach_named(&fixture, names[i], &takers[i], 1);
    }
    size_t lists_bytes = sizeof(struct taken) * TAKEN_MAX * IDLE_GROUPS;
    ck_assert_uint_le(allocated_bytes(), before + lists_bytes + (size_t)4 * BUDGET_BYTES);
    for (uint32_t i = 0; i < EVENTS; i++) {
        ck_assert_uint_eq(takers[0].count, i + 1);
        ck_assert_uint_eq(takers[0].events[i].id.counter, takers[0].events[0].id.counter + i);
        ck_assert_uint_eq(takers[0].events[i].attempt, 1);
        ck_assert_uint_eq(taker_ack(&takers[0], i, 1), 1);
        cluster_settle(&fixture);
    }
    for (unsigned i = 0; i < IDLE_GROUPS; i++) {
        taker_deinit(&takers[i]);
    }
    buffer_deinit(&events);
    groups_close(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_memory");
    suite_add(suite, an_open_group_with_a_pending_event_takes_little_memory);
    suite_add(suite, groups_with_a_backlog_share_a_budget_and_still_deliver_in_order);
    return check_main(suite);
}
