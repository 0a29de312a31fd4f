// The histogram against a plain list of events that arrive in any order, and that other removals
// thin out.

#include "proto/base/random.h"
#include "server/retention/histogram.h"
#include "tests/unit/check_main.h"

enum { EVENTS = 20000, LIMIT = 2000, RUN = 50 };

static struct histogram histogram;
static bool is_live[EVENTS + 1]; // by counter

static void count_between(uint64_t first, uint64_t last, bool is_recount)
{
    for (uint64_t counter = first; counter <= last && counter <= EVENTS; counter++) {
        if (is_live[counter]) {
            histogram_add(&histogram, &(struct tally){.first = counter, .positions = 1},
                          is_recount);
        }
    }
}

static void remove_between(uint64_t first, uint64_t last)
{
    memset(is_live + first, 0, last - first + 1);
    histogram_mark_stale(&histogram, first, last);
}

static unsigned live_count(void)
{
    unsigned count = 0;
    for (unsigned counter = 1; counter <= EVENTS; counter++) {
        count += is_live[counter];
    }
    return count;
}

static void enforce(void)
{
    while (histogram_prepare_cut(&histogram) && histogram_has_stale(&histogram)) {
        uint64_t last;
        for (uint64_t first = 1; histogram_take_stale(&histogram, &first, &last);
             first = last + 1) {
            count_between(first, last, true);
        }
    }
    uint64_t cut = histogram_prepare_cut(&histogram) ? histogram_find_cut(&histogram) : 0;
    unsigned before = live_count();
    if (cut != 0) {
        remove_between(1, cut);
        ck_assert_uint_ge(live_count(), LIMIT);
        ck_assert_uint_ge(before - live_count(), LIMIT / 100);
    }
    ck_assert_uint_le(live_count(), LIMIT + 3 * LIMIT / 100);
}

START_TEST(a_cut_keeps_the_limit_and_little_more)
{
    struct random random;
    unsigned arrived[2] = {0, 0}; // the even and the odd runs are two strands
    random_init(&random, test_seed() + (unsigned)_i);
    histogram_init(&histogram, (struct amount){.events = LIMIT});
    memset(is_live, 0, sizeof is_live);
    while (arrived[0] + arrived[1] < EVENTS / RUN) {
        unsigned strand = (unsigned)random_below(&random, 2);
        uint64_t runs = 1 + random_below(&random, _i % 2 == 0 ? 4 : 150);
        for (; runs > 0 && arrived[strand] < EVENTS / RUN / 2; runs--) {
            uint64_t first = 1 + (2 * (uint64_t)arrived[strand]++ + strand) * RUN;
            memset(is_live + first, 1, RUN);
            count_between(first, first + RUN - 1, false);
        }
        uint64_t first = 1 + random_below(&random, EVENTS - 300);
        remove_between(first, first + random_below(&random, 300));
        enforce();
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("histogram");
    suite_add_loop(suite, a_cut_keeps_the_limit_and_little_more, 0, 20);
    return check_main(suite);
}
