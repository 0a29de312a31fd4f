// Each verdict on a saved position, for both forms of a cursor.

#include "proto/model/reading/position_resume.h"

#include "proto/model/reading/opaque_cursor.h"
#include "tests/unit/check_main.h"

#define FIRST "11111111-1111-4111-8111-111111111111"
#define SECOND "22222222-2222-4222-8222-222222222222"
#define THIRD "33333333-3333-4333-8333-333333333333"
#define STRANGER "44444444-4444-4444-8444-444444444444"
#define NONE "00000000-0000-0000-0000-000000000000"

static const struct lineage RESTORED_TWICE = {
    .cluster = THIRD,
    .formers = {SECOND, FIRST},
    .seals = {"@10.1,20.2", "@10.1"},
    .formers_count = 2,
};

// `expected` NULL: there is no cursor to go on with.
static void expect_one(const struct lineage *node, struct saved_position saved,
                       enum resume_verdict verdict, const char *expected)
{
    struct buffer next = {0};
    struct resumption found;
    ck_assert_int_eq(buffer_append(&next, bytes_of_text("stale")), 0);
    ck_assert_int_eq(position_resume(node, saved, &next, &found), 0);
    ck_assert_int_eq(found.verdict, verdict);
    ck_assert_pstr_eq((const char *)next.data, expected);
    ck_assert((found.cause == NULL) == (verdict == RESUME_GO));
    buffer_deinit(&next);
}

static void expect(const struct lineage *node, const char *cluster, const char *cursor,
                   enum resume_verdict verdict, const char *expected)
{
    struct buffer opaque = {0};
    ck_assert_int_eq(cursor_to_opaque(cursor, cluster, &opaque), 0);
    ck_assert(cursor_is_opaque((const char *)opaque.data));
    expect_one(node, (struct saved_position){cursor, cluster}, verdict, expected);
    expect_one(node, (struct saved_position){(const char *)opaque.data}, verdict, expected);
    expect_one(node, (struct saved_position){(const char *)opaque.data, node->cluster}, verdict,
               expected);
    buffer_deinit(&opaque);
}

START_TEST(a_position_of_this_cluster_or_of_none_goes_on_unchanged)
{
    const char *accounted = "@15.1~7NPwkwAAAACBAQ4";
    expect(&RESTORED_TWICE, THIRD, "@99.1,5.7", RESUME_GO, "@99.1,5.7");
    expect(&RESTORED_TWICE, THIRD, accounted, RESUME_GO, accounted);
    expect(&(struct lineage){THIRD, .is_incomplete = true}, THIRD, "@", RESUME_GO, "@");
    expect_one(&RESTORED_TWICE, (struct saved_position){"@99.1"}, RESUME_GO, "@99.1");
    expect_one(&(struct lineage){NONE}, (struct saved_position){"@99.1"}, RESUME_GO, "@99.1");
}
END_TEST

START_TEST(the_seals_of_its_own_cluster_decide_whether_a_position_has_lost_events)
{
    expect(&RESTORED_TWICE, SECOND, "@10.1,20.2", RESUME_RESTORED, "@10.1,20.2");
    expect(&RESTORED_TWICE, FIRST, "@4.1", RESUME_RESTORED, "@4.1");
    expect(&RESTORED_TWICE, SECOND, "@11.1,3.2", RESUME_RESTORED_WITH_LOSS, "@10.1,3.2");
    expect(&RESTORED_TWICE, FIRST, "@4.1,3.2", RESUME_RESTORED_WITH_LOSS, "@4.1");
    ck_assert_str_eq(lineage_relate(&RESTORED_TWICE, FIRST).former, FIRST);
}
END_TEST

START_TEST(a_stranger_and_a_descendant_are_foreign)
{
    expect(&RESTORED_TWICE, STRANGER, "@", RESUME_FOREIGN, NULL);
    expect(&(struct lineage){FIRST}, SECOND, "@4.1", RESUME_FOREIGN, NULL);
}
END_TEST

START_TEST(a_node_that_cannot_tell_yet_refuses_nothing_for_good)
{
    struct lineage catching_up = RESTORED_TWICE;
    catching_up.is_incomplete = true;
    expect(&catching_up, STRANGER, "@4.1", RESUME_WAIT, NULL);
    expect(&catching_up, FIRST, "@4.1", RESUME_WAIT, NULL);
    expect(&(struct lineage){NONE}, FIRST, "@4.1", RESUME_WAIT, NULL);
}
END_TEST

START_TEST(without_seals_an_ancestor_cannot_go_on)
{
    const struct lineage node = {.cluster = SECOND, .formers = {FIRST}, .formers_count = 1};
    expect(&node, FIRST, "@4.1", RESUME_UNTOLD, NULL);
    expect(&node, STRANGER, "@4.1", RESUME_FOREIGN, NULL);
}
END_TEST

START_TEST(a_damaged_cursor_gets_no_verdict)
{
    struct buffer cut = {0};
    struct buffer next = {0};
    struct resumption found;
    ck_assert_int_eq(cursor_to_opaque("@100000.1,5.2,7.3", THIRD, &cut), 0);
    cut.data[cut.length - 4] = '\0';
    const char *const texts[] = {"", "1.1", "@1", "@1.1~!", "c", (const char *)cut.data};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const struct saved_position saved = {texts[i]};
        ck_assert_int_eq(position_resume(&RESTORED_TWICE, saved, &next, &found), ERR_INVALID);
        ck_assert_ptr_null(next.data);
    }
    buffer_deinit(&cut);
}
END_TEST

START_TEST(seals_count_only_if_hello_has_them_all)
{
    struct uuid uuids[3];
    struct buffer seals = {0};
    struct lineage_texts texts = {0};
    struct version_vector vector = {0};
    ck_assert(!uuid_parse(THIRD, uuids) && !uuid_parse(SECOND, uuids + 1) &&
              !uuid_parse(FIRST, uuids + 2));
    for (uint16_t told = 0; told <= 2; told++) {
        struct lineage node =
            lineage_decode(bytes_of(uuids, sizeof *uuids), bytes_of(uuids + 1, 2 * sizeof *uuids),
                           buffer_bytes(&seals), &texts);
        ck_assert_str_eq(node.cluster, THIRD);
        ck_assert_pstr_eq(lineage_relate(&node, SECOND).seals, told == 2 ? "@5.1" : NULL);
        ck_assert_pstr_eq(lineage_relate(&node, FIRST).seals, told == 2 ? "@5.1,5.2" : NULL);
        ck_assert_int_eq(version_vector_set(&vector, told + 1, 5), 0);
        ck_assert_int_eq(version_vector_encode(&vector, &seals), 0);
    }
    version_vector_deinit(&vector);
    buffer_deinit(&texts.seals);
    buffer_deinit(&seals);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/position_resume");
    suite_add(suite, a_position_of_this_cluster_or_of_none_goes_on_unchanged);
    suite_add(suite, the_seals_of_its_own_cluster_decide_whether_a_position_has_lost_events);
    suite_add(suite, a_stranger_and_a_descendant_are_foreign);
    suite_add(suite, a_node_that_cannot_tell_yet_refuses_nothing_for_good);
    suite_add(suite, without_seals_an_ancestor_cannot_go_on);
    suite_add(suite, a_damaged_cursor_gets_no_verdict);
    suite_add(suite, seals_count_only_if_hello_has_them_all);
    return check_main(suite);
}
