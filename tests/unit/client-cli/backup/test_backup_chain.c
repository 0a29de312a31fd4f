// When the size of a generation calls for a new one.

#include "client-cli/backup/backup_chain.h"

#include "tests/unit/check_main.h"

static bool is_bloated(uint64_t first_mib, uint64_t first_log_mib, uint64_t mib, uint64_t log_mib)
{
    const struct backup_head head = {
        .first_bytes = first_mib * MIB, .first_log_bytes = first_log_mib * MIB, .bytes = mib * MIB};
    return backup_head_is_bloated(&head, log_mib * MIB);
}

START_TEST(a_large_generation_of_twice_the_log_is_bloated)
{
    ck_assert(is_bloated(10, 20, 2001, 1000));
    ck_assert(is_bloated(9000, 9000, 9000, 10));
    ck_assert(!is_bloated(10, 20, 2000, 1000));
    ck_assert(!is_bloated(10, 20, 1000, 1));
}
END_TEST

START_TEST(a_log_that_compresses_well_does_not_renew_without_end)
{
    ck_assert(!is_bloated(5000, 1000, 5000, 1000));
    ck_assert(!is_bloated(5000, 1000, 50000, 10000));
    ck_assert(is_bloated(5000, 1000, 10001, 1000));
}
END_TEST

START_TEST(an_unknown_size_of_the_log_does_not_count)
{
    ck_assert(!is_bloated(5000, 1000, 5000, 0));
    ck_assert(!is_bloated(5000, 0, 5000, 1000));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/backup_chain");
    suite_add(suite, a_large_generation_of_twice_the_log_is_bloated);
    suite_add(suite, a_log_that_compresses_well_does_not_renew_without_end);
    suite_add(suite, an_unknown_size_of_the_log_does_not_count);
    return check_main(suite);
}
