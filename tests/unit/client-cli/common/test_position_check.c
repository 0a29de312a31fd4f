// A position is ahead only if a living actor's own node says so.

#include "client-cli/common/position_check.h"

#include "tests/unit/check_main.h"

#define SELF(...)                                                                                  \
    {                                                                                              \
        .actor = 1, .is_self = true, __VA_ARGS__                                                   \
    }

static const struct {
    const char *position;
    struct weir_member members[2];
    bool is_starting;
    enum position_verdict verdict;
    uint16_t actor;
} CASES[] = {
    {"@", {SELF()}, false, POSITION_REACHED, 0},
    {"@10.1,10.9", {SELF()}, false, POSITION_REACHED, 0}, // only the node's cursor has them
    {"@11.1", {SELF(.promised = 10)}, false, POSITION_AHEAD, 1},
    {"@11.1", {SELF(.promised = 11)}, false, POSITION_REACHED, 0}, // reverted, and has jumped
    {"@11.1", {SELF(.promised = 10)}, true, POSITION_NODE_LAGS, 1},
    {"@11.2", {SELF(.promised = 99), {.actor = 2}}, false, POSITION_NODE_LAGS, 2},
    {"@11.2", {SELF(), {.actor = 2, .claimed = 11}}, false, POSITION_REACHED, 0},
    {"@11.2", {SELF(), {.actor = 2, .state = WEIR_MEMBER_RETIRED}}, false, POSITION_REACHED, 0},
    {"@11.1,11.2", {SELF(), {.actor = 2}}, false, POSITION_AHEAD, 1},
    // Actor 9 is not a member.
    {"@11.9", {SELF(.promised = 10)}, false, POSITION_AHEAD, 9},
    {"@11.9", {SELF(.promised = 11)}, false, POSITION_REACHED, 0},
    {"@11.9", {SELF(), {.actor = 2}}, false, POSITION_NODE_LAGS, 9},
    {"@11.9", {SELF(), {.actor = 2, .state = WEIR_MEMBER_RETIRED}}, false, POSITION_REACHED, 0},
};

START_TEST(each_case_gets_its_verdict)
{
    struct version_vector held = {0};
    struct version_vector position = {0};
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@10.1,10.9"), &held, NULL), 0);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        ck_assert_int_eq(version_vector_parse(bytes_of_text(CASES[i].position), &position, NULL),
                         0);
        const struct position_witness witness = {
            .held = &held,
            .members = CASES[i].members,
            .members_count = CASES[i].members[1].actor != 0 ? 2 : 1,
            .may_produce = !CASES[i].is_starting,
        };
        struct position_finding finding = position_judge(&position, &witness);
        ck_assert_msg(finding.verdict == CASES[i].verdict && finding.actor == CASES[i].actor,
                      "case %zu: verdict %d, actor %u", i, (int)finding.verdict, finding.actor);
    }
    version_vector_deinit(&held);
    version_vector_deinit(&position);
}
END_TEST

START_TEST(a_lag_of_a_connected_actor_is_reported_first)
{
    const struct weir_member members[] = {SELF(), {.actor = 2}, {.actor = 3, .is_connected = true}};
    const struct version_vector held = {0};
    const struct position_witness witness = {&held, members, 3, true};
    struct version_vector position = {0};
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@5.2,5.9"), &position, NULL), 0);
    ck_assert(!position_judge(&position, &witness).is_linked);
    ck_assert_int_eq(version_vector_set(&position, 3, 5), 0);
    struct position_finding finding = position_judge(&position, &witness);
    ck_assert(finding.verdict == POSITION_NODE_LAGS && finding.is_linked && finding.actor == 3);
    version_vector_deinit(&position);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/position_check");
    suite_add(suite, each_case_gets_its_verdict);
    suite_add(suite, a_lag_of_a_connected_actor_is_reported_first);
    return check_main(suite);
}
