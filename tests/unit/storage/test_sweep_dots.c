// Removals with the same pattern but different rules for dots are swept and kept apart.

#include "proto/model/removal/removal.h"
#include "storage/indexer/indexer_state.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static struct log_fixture fixture;

static void produce(const char *name)
{
    struct buffer bytes = {0};
    ck_assert_int_eq(
        event_append(&bytes, bytes_of_text(name), bytes_of_text("data"), (struct bytes){0}), 0);
    const struct append_run run = {.length = (uint32_t)bytes.length, .count = 1};
    struct append append = {.kind = APPEND_PRODUCE,
                            .bytes = buffer_bytes(&bytes),
                            .runs = &run,
                            .runs_count = 1,
                            .events = 1};
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    buffer_deinit(&bytes);
}

static void remove_held(const char *pattern, enum dot_rule dots)
{
    struct removal removal = {.names = {.text = bytes_of_text(pattern), .dots = dots}};
    ck_assert_int_eq(position_cover(&removal.position, store_port_vector(fixture.port)), 0);
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
}

// Returns the number of events that are left on the disk, including removals.
static uint64_t sweep(void)
{
    struct store_status status;
    for (unsigned steps = 0; store_step_sweep(fixture.store, 1); steps++) {
        ck_assert_uint_lt(steps, 1000);
    }
    store_status(fixture.store, &status);
    ck_assert_uint_eq(status.removals_waiting, 0);
    return status.events;
}

// The bits of _i choose the order of the rules, and whether the first removal is settled before the
// second one arrives.
START_TEST(neither_rule_stands_in_for_the_other)
{
    enum { OTHER_EVENTS = 3000 }; // so that the sweep uses the index, and skips chunks
    bool is_old_first = _i & 1;
    fixture_init(&fixture, 1);
    fixture_open(&fixture);
    // Both rules take the first name, only the new one the second, and only the old one the third.
    static const char *const names[] = {"/.users/al", "/.users/.bob", "/.links/x"};
    for (unsigned i = 0; i < OTHER_EVENTS; i++) {
        if (i % 1000 == 0) {
            produce(names[i / 1000]);
        }
        produce("/other");
    }
    fixture_index(&fixture);
    fixture.store->indexer->is_flush_due = true; // the sweep scans what is not flushed
    fixture_index(&fixture);
    remove_held("/.*/**", is_old_first ? DOTS_SKIPPED : DOTS_MATCHED_BUT_LINKS);
    if (_i & 2) {
        ck_assert_uint_eq(sweep(), OTHER_EVENTS + 2);
    }
    remove_held("/.*/**", is_old_first ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED);
    ck_assert_uint_eq(sweep(), OTHER_EVENTS + 2); // both removals stay
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sweep_dots");
    suite_add_loop(suite, neither_rule_stands_in_for_the_other, 0, 4);
    return check_main(suite);
}
