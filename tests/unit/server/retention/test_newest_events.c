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

// The position of a real list has no events of other names. Here it shows which names are visited.
START_TEST(a_removal_with_a_list_visits_only_the_listed_names)
{
    static const char *const NAMES[] = {"/a/listed", "/a/other"};
    struct newest_events table;
    struct glob *glob;
    struct reason reason;
    struct buffer list = {0};
    struct removal removal = {.names.text = bytes_of_text("/a/**"), .due_ms = 1};
    newest_events_init(&table, 9, 0, 1);
    for (uint64_t i = 0; i < 2; i++) {
        const struct tally tally = {.first = i + 1, .actor = 1, .positions = 1, .has_ttl = true};
        ck_assert_int_eq(newest_events_add(&table, &tally, bytes_of_text(NAMES[i])), 0);
    }
    const struct detail listed = {DETAIL_TAKEN, {1, 1, 1}, bytes_of_text(NAMES[0])};
    const struct detail unknown = {DETAIL_TAKEN, {1, 3, 3}, bytes_of_text("/a/unknown")};
    ck_assert_int_eq(details_begin(&list, DETAILS_COMPLETE | DETAILS_NAMED), 0);
    ck_assert_int_eq(details_add(&list, &unknown), 0);
    ck_assert_int_eq(details_add(&list, &listed), 0);
    ck_assert_int_eq(position_add(&removal.position, 1, 1, 3), 0);
    ck_assert_int_eq(glob_compile(removal.names.text, &glob, &reason), 0);
    removal.details = buffer_bytes(&list);
    newest_events_note_removal(&table, &removal, glob);
    ck_assert_uint_eq(table.due_count, 1);
    const struct newest_entry *due = container_of(table.due.next, struct newest_entry, link);
    ck_assert(bytes_equal(bytes_of(due->name, due->name_length), listed.name) && due->count == 0);
    removal.details = (struct bytes){0};
    newest_events_note_removal(&table, &removal, glob);
    ck_assert_uint_eq(table.due_count, 2);
    glob_free(glob);
    buffer_deinit(&list);
    removal_deinit(&removal);
    newest_events_deinit(&table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("newest_events");
    suite_add(suite, a_namespace_is_read_again_after_a_trim);
    suite_add(suite, a_removal_with_a_list_visits_only_the_listed_names);
    return check_main(suite);
}
