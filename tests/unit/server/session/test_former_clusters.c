// The list of former clusters is the same in whatever order their events arrive.

#include "proto/model/events/version_vector.h"
#include "server/cluster/former_seals.h"
#include "server/session/former_clusters.h"
#include "tests/unit/check_main.h"

START_TEST(the_newest_are_kept_in_order_and_once)
{
    enum { RESTORES = FORMER_CLUSTERS_MAX + 7 }; // a prime, so each stride visits all
    for (unsigned stride = 1; stride < RESTORES; stride++) {
        struct former_clusters formers = {0};
        ck_assert(!former_clusters_add(&formers, &(struct uuid){{0}}, 5));
        for (unsigned i = 0; i < 2 * RESTORES; i++) {
            uint8_t restore = (uint8_t)(1 + i * stride % RESTORES);
            bool is_added = former_clusters_add(&formers, &(struct uuid){{restore}},
                                                1000 * (uint64_t)restore + i);
            ck_assert(!is_added || i < RESTORES);
        }
        ck_assert_uint_eq(formers.count, FORMER_CLUSTERS_MAX);
        for (unsigned i = 0; i < formers.count; i++) {
            ck_assert_uint_eq(formers.clusters[i].bytes[0], RESTORES - i);
        }
    }
}
END_TEST

// Actor 4 restores cluster 1, and lacks the end of actor 2. Actor 6 then restores cluster 2.
static const struct member_event history[] = {
    {MEMBER_RETIRED, {.counter = 30, .actor = 1}, .actor = 2, .seal = 20},
    {MEMBER_LOST, {.counter = 50, .actor = 1}, .actor = 3, .first = 35, .last = 40},
    {MEMBER_RETIRED, {.counter = 100, .actor = 4}, .actor = 1, .seal = 50, .former = {{1}}},
    {MEMBER_LOST, {.counter = 101, .actor = 4}, .actor = 2, .first = 16, .last = 20},
    {MEMBER_RETIRED, {.counter = 102, .actor = 4}, .actor = 3, .seal = 40, .former = {{1}}},
    {MEMBER_RETIRED, {.counter = 120, .actor = 4}, .actor = 5, .seal = 110},
    {MEMBER_RETIRED, {.counter = 200, .actor = 6}, .actor = 4, .seal = 130, .former = {{2}}},
};

static void expect_seals(struct bytes *encoded, const char *text)
{
    struct version_vector found = {0};
    struct version_vector expected = {0};
    ck_assert_int_eq(version_vector_decode(encoded, &found), 0);
    ck_assert_int_eq(version_vector_parse(bytes_of_text(text), &expected, NULL), 0);
    ck_assert_msg(version_vector_equal(&found, &expected), "the seals are not %s", text);
    version_vector_deinit(&found);
    version_vector_deinit(&expected);
}

START_TEST(seals_cover_the_events_that_each_restore_has_brought)
{
    enum { COUNT = sizeof history / sizeof *history }; // a prime, so each stride visits all
    for (unsigned stride = 1; stride < COUNT; stride++) {
        struct former_clusters formers = {0};
        struct former_seals seals = {0};
        for (unsigned i = 1; i <= 2 * COUNT; i++) {
            const struct member_event *event = &history[i * stride % COUNT];
            former_clusters_add(&formers, &event->former, event->id.counter);
            ck_assert_int_eq(former_seals_note(&seals, event), 0);
        }
        struct buffer encoded = {0};
        ck_assert_int_eq(former_seals_encode(&seals, &formers, &encoded), 0);
        struct bytes rest = buffer_bytes(&encoded);
        expect_seals(&rest, "@50.1,20.2,40.3,130.4,110.5");
        expect_seals(&rest, "@50.1,15.2,40.3");
        ck_assert_uint_eq(rest.length, 0);
        buffer_deinit(&encoded);
        former_seals_deinit(&seals);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/former_clusters");
    suite_add(suite, the_newest_are_kept_in_order_and_once);
    suite_add(suite, seals_cover_the_events_that_each_restore_has_brought);
    return check_main(suite);
}
