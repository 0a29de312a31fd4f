// The list of former clusters is the same in whatever order their events arrive.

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

int main(void)
{
    Suite *suite = suite_create("server/former_clusters");
    suite_add(suite, the_newest_are_kept_in_order_and_once);
    return check_main(suite);
}
