// The table of each namespace's newest events, for the limit `last`.

#include "server/retention/newest_events.h"
#include "tests/unit/check_main.h"

// A trim leaves the events without a number, and the table does not know which these are.
START_TEST(a_namespace_is_read_again_after_a_trim)
{
    const struct bytes name = bytes_of_text("/a");
    struct newest_events table;
    newest_events_init(&table, 9, 0, 1);
    for (uint64_t counter = 1; counter <= 3; counter++) {
        const struct tally tally = {.first = counter, .actor = 60001, .positions = 1};
        ck_assert_int_eq(newest_events_add(&table, &tally, name), 0);
    }
    ck_assert(list_is_empty(&table.due));
    struct removal trim = {.names = {.text = name, .is_exact = true},
                           .trimmed = bytes_of_text("any")};
    ck_assert_int_eq(position_add(&trim.position, 60001, 1, 2), 0);
    newest_events_note_removal(&table, &trim, NULL);
    ck_assert(!list_is_empty(&table.due));
    ck_assert(container_of(table.due.next, struct newest_entry, link)->is_partial);
    removal_deinit(&trim);
    newest_events_deinit(&table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("newest_events");
    suite_add(suite, a_namespace_is_read_again_after_a_trim);
    return check_main(suite);
}
