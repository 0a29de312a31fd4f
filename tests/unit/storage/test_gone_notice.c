// A read reports the removals and lost ranges that it would pass, before it passes them.

#include <sys/param.h>

#include "proto/model/cluster/member_event.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/removal/gone_notice.h"
#include "storage/removal/gone_names.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

static struct log_fixture fixture;
static struct read step;
static struct accounted accounted; // of each new read
static enum read_holes holes;

// The log has the events 1 to 100 of actor 1.
static void begin(void)
{
    fixture_init(&fixture, 3);
    fixture_open(&fixture);
    fixture_produce(&fixture, 100);
    step = (struct read){0};
    holes = HOLES_AWAITED;
}

static void end(void)
{
    read_deinit(&step);
    accounted_deinit(&accounted);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

static void remove_range(const char *names, uint64_t first, uint64_t last)
{
    struct removal removal = {.names = {bytes_of_text(names), !strchr(names, '*')}};
    ck_assert_int_eq(position_add(&removal.position, 1, first, last), 0);
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
}

static void erase(const char *name, uint64_t counter)
{
    struct removal removal = {.names = {bytes_of_text(name), true}, .is_erasure = true};
    ck_assert_int_eq(position_add(&removal.position, 1, counter, counter), 0);
    fixture_remove(&fixture, &removal);
    removal_deinit(&removal);
}

// Moves the records of all removals as the sweep does, but leaves the chunks alone.
static void settle_records(void)
{
    struct gone *gone = fixture.store->gone;
    struct disk_batch *batch = disk_batch_new(fixture.log);
    LIST_FOR_EACH(&gone->pending, link)
    {
        struct pending_removal *pending = container_of(link, struct pending_removal, link);
        ck_assert_int_eq(gone_put_settled(batch, pending), 0);
        gone_drop(gone, &pending, 1);
    }
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
}

static const char *next_report(void)
{
    static char names[64];
    block_unref(step.block);
    step.block = NULL;
    fixture_read(&fixture, &step);
    ck_assert_int_eq(step.result, 0);
    ck_assert(step.gone.names.length == 0 || (!step.block && !step.done));
    snprintf(names, sizeof names, "%.*s", (int)step.gone.names.length,
             step.gone.names.length > 0 ? (const char *)step.gone.names.data : "");
    return names;
}

// Returns the names that the first step of a new read reports.
static const char *report(const char *pattern, uint64_t lower, uint64_t upper, uint64_t serial)
{
    read_deinit(&step);
    read_init(&step, READ_CANONICAL);
    step.filter = pattern ? fixture_filter(pattern) : NULL;
    step.view.mode = VIEW_REPORTS;
    step.view.told_serial = serial;
    step.view.holes = holes;
    ck_assert_int_eq(accounted_copy(&step.view.accounted, &accounted), 0);
    ck_assert_int_eq(version_vector_set(&step.lower, 1, lower), 0);
    ck_assert_int_eq(version_vector_set(&step.upper, 1, upper), 0);
    return next_report();
}

static void check_who_is_told(const char *pattern, const char *names, bool covers_filter)
{
    const char *told = report(pattern, 0, 100, 0);
    ck_assert_str_eq(told, names);
    ck_assert_int_eq(step.gone.covers_filter, covers_filter);
}

static void check_reports(void)
{
    check_who_is_told("/kind0/*", "/kind0/**", true);
    check_who_is_told("/kind1/name1", "/kind1/name1", true);
    check_who_is_told("/kind1/*", "/kind1/name1", false);
    check_who_is_told("/kind1/name10", "", false);
    check_who_is_told("/kind2/**", "", false);
    ck_assert_str_ne(report(NULL, 0, 100, 0), "");
    ck_assert_uint_eq(step.gone.flags, GONE_SEVERAL | GONE_PARTLY | GONE_MAYBE);
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 70);
    const char *told = next_report();
    ck_assert_str_eq(told, "");
    ck_assert_ptr_nonnull(step.block);
    ck_assert_str_eq(report(NULL, 50, 100, 0), "/kind1/name1");
    ck_assert_str_eq(report(NULL, 70, 100, 0), "");
    ck_assert_str_eq(report("/kind0/*", 0, 100, 1), "");
}

START_TEST(pending_and_settled_removals_are_told_to_the_filters_that_they_overlap)
{
    begin();
    remove_range("/kind0/**", 1, 50);
    remove_range("/kind1/name1", 1, 70);
    check_reports();
    settle_records();
    check_reports();
    fixture.store->gone->state.serial += 5000; // the search now goes by name
    check_reports();
    end();
}
END_TEST

START_TEST(a_notice_says_erased_only_if_no_other_loss_is_among_them)
{
    begin();
    remove_range("/.links/site", 1, 1);
    for (uint64_t i = 2; i < 90; i++) {
        char name[32];
        snprintf(name, sizeof name, "/kind0/name%d", (int)i);
        erase(name, i);
    }
    ck_assert_str_ne(report(NULL, 0, 100, 0), "");
    ck_assert(step.gone.flags & GONE_ERASED);
    remove_range("/kind1/name1", 91, 91);
    erase("/kind1/name2", 92);
    settle_records();
    ck_assert_str_ne(report(NULL, 0, 100, 0), "");
    ck_assert(!(step.gone.flags & GONE_ERASED));
    ck_assert_str_ne(report("/kind0/*", 0, 100, 0), "");
    ck_assert(step.gone.flags & GONE_ERASED);
    end();
}
END_TEST

START_TEST(a_removal_beyond_the_bound_is_told_by_a_later_read)
{
    begin();
    remove_range("/kind0/**", 1, 10);
    remove_range("/kind1/**", 80, 80);
    ck_assert_str_eq(report(NULL, 10, 79, 0), "");
    ck_assert_uint_eq(step.view.told_serial, 1);
    ck_assert_str_eq(report(NULL, 79, 100, step.view.told_serial), "/kind1/**");
    ck_assert_uint_eq(step.gone.flags, GONE_PARTLY | GONE_MAYBE);
    ck_assert_uint_eq(step.view.told_serial, 2);
    end();
}
END_TEST

START_TEST(a_notice_that_is_cut_short_includes_all_removals)
{
    begin();
    for (unsigned i = 0; i < 90; i++) {
        remove_range(i % 2 ? "/a" : "/b", 100 - i, 100 - i);
    }
    ck_assert_str_ne(report(NULL, 0, 100, 0), "");
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 100);
    end();
}
END_TEST

START_TEST(a_notice_of_one_name_includes_no_removal_of_other_names)
{
    begin();
    for (unsigned i = 1; i <= 80; i++) {
        remove_range(i % 2 ? "/a" : "/*", i, i);
    }
    remove_range("/b", 95, 95);
    ck_assert_str_ne(report("/a", 0, 100, 0), "");
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 80);
    end();
}
END_TEST

// Gives up the ten counters after the log's end, with the member event that says so.
static void give_up(void)
{
    const struct hash128 hash = {{1}};
    const struct member_event lost = {.kind = MEMBER_LOST, .actor = 2, .first = 1, .last = 10};
    struct append hollow = {.kind = APPEND_HOLLOW, .actor = 2, .first = 1, .last = 10};
    hollow.bytes = bytes_of(hash.bytes, sizeof hash.bytes);
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), 0);
    ck_assert_int_eq(fixture_submit(&fixture, &hollow), 0);
    struct buffer data = {0};
    struct buffer event = {0};
    ck_assert_int_eq(member_event_encode(&lost, &data), 0);
    ck_assert_int_eq(event_append(&event, bytes_of_text(MEMBERS_NAMESPACE), buffer_bytes(&data),
                                  (struct bytes){0}),
                     0);
    const struct append_run run = {.length = (uint32_t)event.length, .count = 1};
    struct append append = {.kind = APPEND_SYSTEM, .bytes = buffer_bytes(&event), .runs = &run};
    append.runs_count = append.events = 1;
    ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
    buffer_deinit(&data);
    buffer_deinit(&event);
}

static void check_loss_is_told(void)
{
    ck_assert_uint_eq(store_port_gone_serial(fixture.port), 1);
    ck_assert_str_eq(report("/a", 0, 100, 0), ""); // actor 2 is outside its bound
    ck_assert_int_eq(version_vector_set(&step.upper, 2, 10), 0);
    step.view.hides_by = 0;
    read_park(&step);
    const char *told = next_report();
    ck_assert_str_eq(told, "**");
    ck_assert_uint_eq(step.gone.flags, GONE_LOST | GONE_PARTLY);
    read_deinit(&step);
}

START_TEST(a_lost_range_is_told_even_if_an_older_version_gave_it_up)
{
    static const char key[] = "lost/\0\2\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\12";
    begin();
    give_up();
    check_loss_is_told();
    struct disk_batch *batch = disk_batch_new(fixture.log);
    disk_batch_delete(batch, LOG_META, bytes_of(key, sizeof key - 1));
    disk_batch_delete(batch, LOG_META, bytes_of_text("gone"));
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
    for (unsigned i = 0; i < 2; i++) {
        fixture_close(&fixture);
        fixture_open(&fixture);
        check_loss_is_told();
    }
    end();
}
END_TEST

START_TEST(a_read_waits_at_holes_for_their_removals_unless_these_cannot_come)
{
    begin();
    struct gone_state *state = &fixture.store->gone->state;
    state->serial = state->unexplained_serial = 1;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->bound, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 2, 7), 0);
    ck_assert_str_eq(report("/a", 39, 100, 0), "");
    ck_assert(!step.done && version_vector_equal(&step.gone.awaited, &state->needed));
    ck_assert_str_eq(report("/a", 40, 100, 0), "");
    ck_assert_uint_eq(step.gone.awaited.count, 0);
    holes = HOLES_REPORTED;
    ck_assert_str_eq(report("/a", 39, 100, 0), "**");
    holes = HOLES_AWAITED;
    ck_assert_int_eq(store_note_seal(fixture.store, 2, 6), 0);
    ck_assert_str_eq(report("/a", 39, 100, 0), "**");
    ck_assert_uint_eq(step.gone.flags, GONE_PARTLY | GONE_MAYBE);
    const char *again = next_report();
    ck_assert_str_eq(again, "");
    end();
}
END_TEST

START_TEST(doubted_holes_have_only_the_skipped_removals_as_sources)
{
    begin();
    struct gone_state *state = &fixture.store->gone->state;
    state->serial = state->doubted_serial = 1;
    ck_assert_int_eq(version_vector_set(&state->doubted, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->bound, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->skipped_lasts, 2, 50), 0);
    ck_assert_int_eq(version_vector_set(&state->ids, 2, 70), 0);
    ck_assert_int_eq(version_vector_set(&state->ids, 3, 80), 0);
    ck_assert_str_eq(report("/a", 39, 100, 0), "**");
    ck_assert_uint_eq(version_vector_get(&step.gone.sources, 2), 50);
    ck_assert_uint_eq(step.gone.sources.count, 1);
    ck_assert(step.gone.has_doubts);
    end();
}
END_TEST

START_TEST(a_reader_that_knows_a_removal_is_not_told_of_its_copy)
{
    begin();
    struct buffer details = {0};
    ck_assert_int_eq(details_begin(&details, DETAILS_COMPLETE), 0);
    ck_assert_int_eq(details_add(&details, &(struct detail){DETAIL_TAKEN, {1, 50, 50}}), 0);
    ck_assert_int_eq(details_add(&details, &(struct detail){DETAIL_ORIGINAL, {2, 93, 93}}), 0);
    struct removal copy = {.names = {bytes_of_text("/a"), true}, .details = buffer_bytes(&details)};
    ck_assert_int_eq(position_add(&copy.position, 1, 1, 50), 0);
    fixture_remove(&fixture, &copy);
    ck_assert_int_eq(version_vector_set(&accounted.removals, 2, 92), 0);
    ck_assert_str_eq(report("/a", 0, 100, 0), "/a");
    ck_assert_int_eq(version_vector_set(&accounted.removals, 2, 93), 0);
    ck_assert_str_eq(report("/a", 0, 100, 0), "");
    removal_deinit(&copy);
    buffer_deinit(&details);
    end();
}
END_TEST

START_TEST(a_postponed_removal_holds_back_only_the_account_of_its_actor)
{
    begin();
    remove_range("/a", 50, 50);
    struct gone_state *state = &fixture.store->gone->state;
    ck_assert_int_eq(version_vector_set(&state->ids, 2, 80), 0);
    ck_assert_int_eq(version_vector_set(&state->postponed, 2, 70), 0);
    ck_assert_str_eq(report("/a", 0, 100, 0), "/a");
    ck_assert_uint_eq(version_vector_get(&step.view.accounted.removals, 1), 101);
    ck_assert_uint_eq(version_vector_get(&step.view.accounted.removals, 2), 69);
    end();
}
END_TEST

START_TEST(a_reader_is_not_told_of_what_it_has_accounted_for)
{
    uint64_t serial;
    begin();
    remove_range("/a", 50, 50);
    give_up();
    ck_assert_int_eq(store_port_account_all(fixture.port, &accounted, &serial), 0);
    ck_assert_uint_eq(store_port_accounted_serial(fixture.port, &accounted), serial);
    ck_assert_str_eq(report("/a", 0, 100, 0), "");
    remove_range("/a", 60, 60);
    ck_assert_uint_eq(store_port_accounted_serial(fixture.port, &accounted), serial);
    ck_assert_str_eq(report("/a", 0, 100, 0), "/a");
    ck_assert_uint_eq(step.gone.flags, GONE_PARTLY);
    ck_assert_int_eq(accounted_copy(&accounted, &step.view.accounted), 0);
    fixture_close(&fixture);
    fixture_open(&fixture);
    ck_assert_uint_eq(store_port_accounted_serial(fixture.port, &accounted), serial + 1);
    ck_assert_str_eq(report("/a", 0, 100, 0), "");
    end();
}
END_TEST

static void note_last(void *context, struct event_id id, uint64_t timestamp_ms,
                      const struct event *event)
{
    (void)timestamp_ms;
    (void)event;
    *(struct event_id *)context = id;
}

// Otherwise the reader would be told of later removals below its last event.
START_TEST(a_step_passes_all_strands_up_to_its_last_event)
{
    begin();
    for (unsigned i = 0; i < 60; i++) {
        fixture_replicate(&fixture, i % 2, 2);
        fixture_produce(&fixture, 9);
    }
    remove_range("/other", 1, 1);
    read_init(&step, READ_CANONICAL);
    step.filter = _i ? fixture_filter("/kind0/*") : NULL;
    step.view.mode = VIEW_REPORTS;
    step.view.told_serial = gone_serial(fixture.store->gone);
    step.bytes_max = 200;
    ck_assert_int_eq(version_vector_copy(&step.upper, store_port_vector(fixture.port)), 0);
    struct event_id last = {0};
    while (!step.done) {
        ck_assert_str_eq(next_report(), "");
        if (step.block) {
            block_visit(step.block, note_last, &last);
        }
        for (uint32_t i = 0; last.counter > 0 && i < step.upper.count; i++) {
            const struct version_entry upper = step.upper.entries[i];
            ck_assert_uint_ge(version_vector_get(&step.vector, upper.actor),
                              MIN(upper.counter, last.counter - (upper.actor > last.actor)));
        }
    }
    ck_assert_uint_gt(last.counter, 100);
    end();
}
END_TEST

// Notes holes up to this id, whose removal 7.2 has not arrived.
static void add_holes(uint16_t actor, uint64_t last)
{
    struct gone_state *state = &fixture.store->gone->state;
    ck_assert_int_eq(version_vector_set(&state->unexplained, actor, last), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 2, 7), 0);
}

START_TEST(a_notice_is_accounted_for_while_the_holes_of_another_actor_lack_their_removal)
{
    begin();
    remove_range("/a", 50, 50);
    add_holes(2, 5);
    ck_assert_str_eq(report("/a", 0, 100, 0), "/a");
    ck_assert_int_eq(accounted_copy(&accounted, &step.view.accounted), 0);
    ck_assert_str_eq(report("/a", 0, 100, 0), "");
    end();
}
END_TEST

START_TEST(a_hole_that_may_be_a_superseded_removal_is_not_accounted_for)
{
    begin();
    remove_range("/a", 50, 50);
    const struct event_id hole = {.counter = 40, .actor = 1};
    add_holes(hole.actor, hole.counter);
    ck_assert_str_eq(report("/a", 40, 100, 0), "/a");
    ck_assert(!version_vector_covers(&step.view.accounted.removals, hole));
    end();
}
END_TEST

START_TEST(a_later_removal_does_not_make_the_earlier_ones_new)
{
    begin();
    remove_range("/a", 10, 10);
    remove_range("/a", 20, 20);
    remove_range("/a", 30, 30);
    uint64_t last = version_vector_get(&fixture.store->gone->state.ids, 1);
    ck_assert_uint_eq(store_port_gone_before(fixture.port, last), 2);
    ck_assert_uint_eq(store_port_gone_before(fixture.port, last + 1), 3);
    end();
}
END_TEST

START_TEST(a_removal_that_is_put_off_is_not_accounted_for_until_it_is_told)
{
    begin();
    remove_range("/a", 80, 80);
    ck_assert_str_eq(report("/a", 0, 50, 0), "");
    ck_assert(accounted_is_empty(&step.view.accounted));
    remove_range("/a", 20, 20);
    read_park(&step);
    version_vector_clear(&step.lower);
    const char *told = next_report();
    ck_assert_str_eq(told, "/a");
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 80);
    ck_assert(version_vector_equal(&step.view.accounted.removals, &fixture.store->gone->state.ids));
    end();
}
END_TEST

START_TEST(removed_events_behind_a_seal_are_no_loss)
{
    begin();
    ck_assert_int_eq(store_note_seal(fixture.store, 1, 100), 0);
    remove_range("/a", 150, 150);
    remove_range("/b", 50, 50);
    ck_assert_str_eq(report(NULL, 0, 100, 0), "/b");
    ck_assert_uint_eq(step.gone.flags, GONE_PARTLY);
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 50);
    end();
}
END_TEST

START_TEST(a_removal_behind_a_seal_needs_a_notice_while_a_member_lacks_the_seal)
{
    begin();
    store_set_seals_spreading(fixture.store, true);
    ck_assert_int_eq(store_note_seal(fixture.store, 1, 100), 0);
    remove_range("/a", 150, 150);
    ck_assert_str_eq(report(NULL, 0, 100, 0), "");
    ck_assert_uint_eq(step.view.accounted.removals.count, 0);
    remove_range("/a", 50, 50);
    ck_assert_str_eq(report(NULL, 0, 100, 0), "/a");
    ck_assert_uint_eq(step.gone.flags & GONE_MAYBE, 0);
    ck_assert_uint_eq(version_vector_get(&step.gone.up_to, 1), 150);
    end();
}
END_TEST

// The holes lie before the reader's position, and their removal is event 7 of actor 9.
START_TEST(a_removal_after_a_seal_does_not_keep_other_removals_unaccounted)
{
    begin();
    struct gone_state *state = &fixture.store->gone->state;
    state->serial = state->unexplained_serial = 1;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 9, 7), 0);
    remove_range("/a", 60, 60);
    ck_assert_str_eq(report(NULL, 50, 100, 0), "/a");
    ck_assert_uint_eq(version_vector_get(&step.view.accounted.removals, 1), 0);
    ck_assert_int_eq(store_note_seal(fixture.store, 9, 6), 0);
    ck_assert_str_eq(report(NULL, 50, 100, 0), "/a");
    ck_assert_uint_gt(version_vector_get(&step.view.accounted.removals, 1), 100);
    end();
}
END_TEST

// The log has the needed removal of actor 1, after its seal. That of actor 9 is on its way.
START_TEST(a_removal_in_the_own_tail_does_not_end_the_wait_for_others)
{
    begin();
    remove_range("/a", 60, 60);
    struct gone_state *state = &fixture.store->gone->state;
    state->unexplained_serial = state->serial;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, 40), 0);
    ck_assert_int_eq(version_vector_copy(&state->needed, &state->ids), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 9, 7), 0);
    ck_assert_int_eq(store_note_seal(fixture.store, 1, 100), 0);
    ck_assert_int_eq(store_hide_tail(fixture.store, 1, 100), 0);
    ck_assert_str_eq(report(NULL, 0, 100, 0), "");
    ck_assert_uint_eq(version_vector_get(&step.gone.awaited, 9), 7);
    end();
}
END_TEST

// Until the removal of actor 1 is here, a notice could not account for the removals that it names.
START_TEST(a_removal_that_never_comes_does_not_end_the_wait_for_others)
{
    begin();
    struct gone_state *state = &fixture.store->gone->state;
    state->serial = state->unexplained_serial = 1;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 1, 101), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 9, 7), 0);
    ck_assert_int_eq(store_note_seal(fixture.store, 9, 6), 0);
    ck_assert_str_eq(report(NULL, 0, 100, 0), "");
    ck_assert(!store_port_misses_only_sealed(fixture.port, &step.gone.awaited));
    ck_assert_uint_eq(version_vector_get(&step.gone.awaited, 1), 101);
    remove_range("/a", 60, 60);
    ck_assert(store_port_misses_only_sealed(fixture.port, &step.gone.awaited));
    ck_assert_str_eq(report(NULL, 0, 100, 0), "/a");
    ck_assert_uint_ge(version_vector_get(&step.view.accounted.removals, 1), 101);
    end();
}
END_TEST

// Actor 9 is an earlier series that ends at `earlier_head`, unless that is 0.
static void trim_up_to(struct trimmed trimmed, uint64_t earlier_head)
{
    struct removal removal = {.names = {bytes_of_text("/a"), .is_exact = true}};
    struct series_spans spans = {0};
    struct buffer numbers = {0};
    ck_assert_int_eq(version_vector_set(&spans.heads, 1, 100), 0);
    ck_assert_int_eq(version_vector_set(&spans.heads, 9, earlier_head), 0);
    ck_assert_int_eq(trimmed_position(&trimmed, &spans, &removal.position), 0);
    ck_assert_int_eq(trimmed_encode(&trimmed, &numbers), 0);
    removal.trimmed = buffer_bytes(&numbers);
    fixture_remove(&fixture, &removal);
    buffer_deinit(&numbers);
    version_vector_deinit(&spans.heads);
    removal_deinit(&removal);
}

START_TEST(a_trim_is_certain_only_if_it_ends_at_a_known_event)
{
    begin();
    trim_up_to(
        (struct trimmed){.version = 9, .floor = 2, .floor_counter = 49, .is_floor_vague = true}, 0);
    ck_assert_str_eq(report("/a", 49, 100, 0), "/a");
    ck_assert_uint_eq(step.gone.flags, GONE_MAYBE);
    trim_up_to((struct trimmed){.version = 9, .floor = 3, .floor_counter = 51}, 0);
    ck_assert_str_eq(report("/a", 49, 100, 0), "/a");
    ck_assert_uint_eq(step.gone.flags, 0);
    end();
}
END_TEST

static uint32_t flags_for_cursor(const char *cursor)
{
    read_deinit(&step);
    read_init(&step, READ_CANONICAL);
    step.view.mode = VIEW_REPORTS;
    ck_assert_int_eq(version_vector_parse(bytes_of_text(cursor), &step.lower, NULL), 0);
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@100.1,6.9"), &step.upper, NULL), 0);
    ck_assert_str_eq(next_report(), "/a");
    return step.gone.flags;
}

START_TEST(a_trim_is_not_certain_of_the_end_of_an_earlier_series)
{
    const uint64_t heads[] = {6, 8, 60}; // the leader may hold events after the seal
    begin();
    ck_assert_int_eq(store_note_seal(fixture.store, 9, 6), 0);
    trim_up_to((struct trimmed){.version = 9, .floor = 3, .floor_counter = 51}, heads[_i]);
    ck_assert_uint_eq(flags_for_cursor("@51.1,4.9"), GONE_MAYBE);
    ck_assert_uint_eq(flags_for_cursor("@50.1,4.9"), 0);
    ck_assert_uint_ge(version_vector_get(&step.gone.up_to, 9), 6);
    ck_assert_uint_eq(version_vector_get(&step.gone.certain, 9), 0);
    end();
}
END_TEST

static int count_visit(void *context, const struct pending_removal *removal)
{
    ++*(unsigned *)context;
    return 0;
}

// Returns whether memory has sufficed, and checks the listed events of /keys/7.
static bool list_removed(uint64_t serial, unsigned spans)
{
    struct filter *filter = fixture_filter("/keys/7");
    struct position removed = {0};
    bool is_listed = store_port_list_removed(fixture.port, filter, store_port_vector(fixture.port),
                                             serial, &removed);
    ck_assert(!is_listed || position_spans_count(&removed) == spans);
    position_deinit(&removed);
    filter_unref(filter);
    return is_listed;
}

START_TEST(a_search_for_one_name_does_not_visit_the_new_removals_of_others)
{
    enum { KEYS = 200 };
    unsigned visits = 0;
    bool is_complete;
    begin();
    remove_range("/keys/7", 10, 10);
    settle_records();
    remove_range("/keys/*", 20, 20);
    for (unsigned i = 0; i < KEYS; i++) {
        char name[32];
        snprintf(name, sizeof name, "/keys/%u", i);
        remove_range(name, 30, 30);
    }
    ck_assert_int_eq(gone_each_new(fixture.store->gone, 1, bytes_of_text("/keys/7"), count_visit,
                                   &visits, &is_complete),
                     0);
    ck_assert(is_complete);
    ck_assert_uint_lt(visits, KEYS / 10);
    ck_assert(!list_removed(0, 0));
    ck_assert(list_removed(1, 2));
    ck_assert(list_removed(2, 1));
    ck_assert(list_removed(KEYS, 0));
    settle_records();
    ck_assert(!list_removed(2, 0));
    end();
}
END_TEST

START_TEST(a_search_for_one_name_from_an_old_serial_does_not_visit_the_removals_of_others)
{
    unsigned visits = 0;
    bool is_complete;
    begin();
    remove_range("/keys/settled", 10, 10);
    settle_records();
    remove_range("/folder/*", 20, 20);
    for (unsigned i = 0; i < GONE_LINGERING_MAX; i++) {
        char name[32];
        snprintf(name, sizeof name, "/keys/%u", i);
        remove_range(name, 30, 30);
    }
    ck_assert_int_eq(gone_each_new(fixture.store->gone, 0, bytes_of_text("/keys/7"), count_visit,
                                   &visits, &is_complete),
                     0);
    ck_assert(!is_complete);
    ck_assert_uint_lt(visits, GONE_LINGERING_MAX / 10);
    check_who_is_told("/keys/7", "/keys/7", false);
    check_who_is_told("/keys/settled", "/keys/settled", false);
    check_who_is_told("/folder/a", "/folder/*", false);
    check_who_is_told("/keys/other", "", false);
    end();
}
END_TEST

static int count_overlap(void *context, const struct pending_removal *found)
{
    *(unsigned *)context += names_may_overlap(step.filter, found);
    return 0;
}

static void random_text(struct random *random, char *text, size_t size)
{
    static const char *const PARTS[] = {"/",  "/",   "/",    "a",    "a",    "B", "0",
                                        " ",  "é",   "$",    "]",    "*",    "?", "**",
                                        "\\", "\\[", "[aB]", "[!a]", "/**/*"};
    text[0] = '\0';
    for (uint64_t left = 1 + random_below(random, 4); left > 0; left--) {
        size_t length = strlen(text);
        snprintf(text + length, size - length, "%s",
                 PARTS[random_below(random, sizeof PARTS / sizeof *PARTS)]);
    }
}

static void settle_random_patterns(struct random *random, uint64_t count)
{
    struct disk_batch *batch = disk_batch_new(fixture.log);
    for (uint64_t serial = 1; serial <= count; serial++) {
        char text[32];
        struct reason ignored;
        random_text(random, text, sizeof text);
        struct pending_removal settled = {
            .serial = serial, .id = {serial, 1}, .removal.names.text = bytes_of_text(text)};
        if (glob_compile(bytes_of_text(text), &settled.glob, &ignored) == 0 &&
            !namespace_is_system(bytes_of_text(text))) {
            ck_assert_int_eq(position_add(&settled.removal.position, 1, 1, 1), 0);
            ck_assert_int_eq(gone_put_settled(batch, &settled), 0);
        }
        removal_deinit(&settled.removal);
        glob_free(settled.glob);
    }
    ck_assert_int_eq(disk_write(fixture.log, batch), 0);
    disk_batch_free(batch);
}

START_TEST(a_search_skips_no_pattern_that_overlaps_its_filter)
{
    struct random random;
    random_init(&random, test_seed());
    begin();
    settle_random_patterns(&random, 1000);
    for (unsigned i = 0; i < 500; i++) {
        char texts[2][32];
        struct filter_entry entries[2];
        struct reason ignored;
        for (size_t j = 0; j < 2; j++) {
            random_text(&random, texts[j], sizeof texts[j]);
            entries[j] = (struct filter_entry){bytes_of_text(texts[j]), random_below(&random, 2)};
        }
        if (filter_new(entries, i % 4 ? 1 : 2, &step.filter, &ignored) != 0) {
            continue;
        }
        unsigned all = 0;
        unsigned found = 0;
        struct record_reader reader = {.has_limit = i % 3 != 0};
        ck_assert_int_eq(
            gone_each_settled(fixture.log, &(struct filter_entry){0}, false, count_overlap, &all),
            0);
        ck_assert_int_eq(
            record_reader_seek_patterns(&reader, fixture.log, names_shared_prefix(step.filter)), 0);
        ck_assert_int_eq(record_reader_visit(&reader, count_overlap, &found), 0);
        ck_assert_uint_eq(found, all);
        record_reader_deinit(&reader);
        filter_unref(step.filter);
        step.filter = NULL;
    }
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gone_notice");
    suite_add(suite, pending_and_settled_removals_are_told_to_the_filters_that_they_overlap);
    suite_add(suite, a_notice_says_erased_only_if_no_other_loss_is_among_them);
    suite_add(suite, a_removal_beyond_the_bound_is_told_by_a_later_read);
    suite_add(suite, a_notice_that_is_cut_short_includes_all_removals);
    suite_add(suite, a_notice_of_one_name_includes_no_removal_of_other_names);
    suite_add(suite, a_lost_range_is_told_even_if_an_older_version_gave_it_up);
    suite_add(suite, a_read_waits_at_holes_for_their_removals_unless_these_cannot_come);
    suite_add(suite, doubted_holes_have_only_the_skipped_removals_as_sources);
    suite_add(suite, a_reader_that_knows_a_removal_is_not_told_of_its_copy);
    suite_add(suite, a_postponed_removal_holds_back_only_the_account_of_its_actor);
    suite_add(suite, a_reader_is_not_told_of_what_it_has_accounted_for);
    suite_add(suite, a_notice_is_accounted_for_while_the_holes_of_another_actor_lack_their_removal);
    suite_add(suite, a_hole_that_may_be_a_superseded_removal_is_not_accounted_for);
    suite_add(suite, a_later_removal_does_not_make_the_earlier_ones_new);
    suite_add(suite, a_removal_that_is_put_off_is_not_accounted_for_until_it_is_told);
    suite_add(suite, removed_events_behind_a_seal_are_no_loss);
    suite_add(suite, a_removal_behind_a_seal_needs_a_notice_while_a_member_lacks_the_seal);
    suite_add(suite, a_removal_after_a_seal_does_not_keep_other_removals_unaccounted);
    suite_add(suite, a_removal_in_the_own_tail_does_not_end_the_wait_for_others);
    suite_add(suite, a_removal_that_never_comes_does_not_end_the_wait_for_others);
    suite_add_loop(suite, a_step_passes_all_strands_up_to_its_last_event, 0, 2);
    suite_add(suite, a_trim_is_certain_only_if_it_ends_at_a_known_event);
    suite_add_loop(suite, a_trim_is_not_certain_of_the_end_of_an_earlier_series, 0, 3);
    suite_add(suite, a_search_for_one_name_does_not_visit_the_new_removals_of_others);
    suite_add(suite,
              a_search_for_one_name_from_an_old_serial_does_not_visit_the_removals_of_others);
    suite_add(suite, a_search_skips_no_pattern_that_overlaps_its_filter);
    return check_main(suite);
}
