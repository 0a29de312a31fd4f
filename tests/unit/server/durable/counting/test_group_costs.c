// The work of a group for one request does not grow with its other workers or pending events.

#include "server/durable/core/group_state.h"
#include "tests/unit/server/durable/named_fixture.h"

enum { WORKERS = 200, MANY = 1000 };

// Calls of the functions that are linked with --wrap.
static struct calls {
    unsigned group_in_flight;
    unsigned group_counts;
    unsigned group_position;
    unsigned group_merge;
    unsigned group_next_pending;
    unsigned host_turn;
    unsigned kept_notice_set;
    unsigned store_port_list_removed;
    unsigned subscription_fold_definition;
    unsigned subscription_fold_position;
} calls;

#define COUNT(type, name, parameters, ...)                                                         \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters                                                                  \
    {                                                                                              \
        calls.name++;                                                                              \
        __VA_ARGS__;                                                                               \
    }

COUNT(uint32_t, group_in_flight, (struct group * group, consumer_id id),
      return __real_group_in_flight(group, id))
COUNT(struct group_counts, group_counts, (const struct group *group),
      return __real_group_counts(group))
COUNT(int, group_position, (const struct group *group, struct position *out),
      return __real_group_position(group, out))
COUNT(int, group_merge, (struct group * group, const struct position *done, struct instant now),
      return __real_group_merge(group, done, now))
COUNT(bool, group_next_pending,
      (struct group * group, struct event_number from, struct group_numbered *out),
      return __real_group_next_pending(group, from, out))
COUNT(bool, host_turn, (struct hosting * hosting), return __real_host_turn(hosting))
COUNT(int, kept_notice_set, (struct kept_notice * kept, const struct gone_notice *notice),
      return __real_kept_notice_set(kept, notice))
COUNT(bool, store_port_list_removed,
      (struct store_port * port, const struct filter *filter, const struct version_vector *upper,
       uint64_t serial, struct position *out),
      return __real_store_port_list_removed(port, filter, upper, serial, out))
COUNT(void, subscription_fold_definition,
      (const struct subscription_fold *fold, struct subscription_definition *out),
      __real_subscription_fold_definition(fold, out))
COUNT(int, subscription_fold_position, (const struct subscription_fold *fold, struct position *out),
      return __real_subscription_fold_position(fold, out))

static void begin_counting(void)
{
    cluster_settle(&fixture);
    calls = (struct calls){0};
}

static struct hosting *hosted(void)
{
    return durable_find(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME))->hosting;
}

// Leaves every second one of so many events pending at "a", and the last one at "b".
static void leave_pending(uint32_t count)
{
    uint8_t id[PENDING_ID_LENGTH];
    definition.queue = count;
    begin_named(false, count);
    take_named("a", count - 1);
    ck_assert_uint_eq(got_events, count - 1);
    take_named("b", 1);
    for (uint32_t number = 2; number < count; number += 2) {
        pending_id_encode(id_of(number), id);
        EXPECT(PENDING(PENDING_ACK, "", .ids = bytes_of(id, sizeof id)), "");
    }
    cluster_pass_ms(&fixture, 5000);
}

static const char *name_of(unsigned number)
{
    static char name[16];
    snprintf(name, sizeof name, "%u", number);
    return name;
}

START_TEST(blocked_workers_cost_nothing_until_they_get_events_or_time_out)
{
    static struct worker workers[WORKERS];
    definition.concurrency = WORKERS;
    begin_named(false, 0);
    for (unsigned i = 0; i < WORKERS; i++) {
        worker_open(&workers[i], coordinator);
        session_set_features(workers[i].session, FEATURE_NUMBERS);
        ask_named(&workers[i], name_of(i), 1, i + 1 < WORKERS ? 20000 : 10000);
    }
    cluster_pass_ms(&fixture, 100);
    begin_counting();
    add_events(1);
    EXPECT(named_answer(&workers[0]), "1 ");
    ck_assert_uint_eq(ack_digits("1"), 1);
    ck_assert_uint_lt(calls.group_in_flight + calls.group_counts, WORKERS / 2);
    holders_check(hosted());
    cluster_pass_ms(&fixture, 10000);
    EXPECT(named_answer(&workers[WORKERS - 1]), "");
    EXPECT(named_answer(&workers[1]), "open");
    holders_check(hosted());
    cluster_pass_ms(&fixture, 10000);
    for (unsigned i = 0; i < WORKERS; i++) {
        EXPECT(named_answer(&workers[i]), i == 0 || i + 1 == WORKERS ? "open" : "");
        worker_close(&workers[i]);
    }
}
END_TEST

START_TEST(leases_cost_nothing_until_they_end)
{
    static struct lease leases[WORKERS];
    definition.concurrency = WORKERS;
    begin_named(false, WORKERS);
    for (unsigned i = 0; i < WORKERS; i++) {
        take(&first, name_of(i), 1);
        leases[i] = first.leases[0];
    }
    begin_counting();
    EXPECT(settle(&first, SETTLE_ACK, &leases[7], 1), "0");
    ck_assert_uint_lt(calls.group_in_flight, WORKERS / 2);
    ck_assert_uint_eq(hosted()->holders_count, WORKERS - 1);
    holders_check(hosted());
}
END_TEST

START_TEST(an_overdue_named_holder_leaves_with_its_last_event)
{
    begin_named(false, 3);
    EXPECT(take_named("a", 2), "1 2 ");
    EXPECT(take_named("b", 1), "3 ");
    cluster_pass_ms(&fixture, NAMED_HOLDER_IDLE_MS + 1000);
    EXPECT(take_named("b", 1), "");
    ck_assert_uint_eq(ack_digits("13"), 2);
    ck_assert_uint_eq(hosted()->named_count, 2);
    ck_assert_uint_eq(ack_digits("2"), 1);
    EXPECT(SUMMARY(), "0b#0 ");
    holders_check(hosted());
}
END_TEST

START_TEST(requests_do_not_decode_the_definition_of_an_open_group)
{
    begin_named(false, 2);
    EXPECT(take_named("a", 1), "1 ");
    begin_counting();
    EXPECT(take_named("a", 1), "2 ");
    ck_assert_uint_eq(ack_digits("12"), 2);
    ck_assert_uint_eq(calls.subscription_fold_definition, 0);
}
END_TEST

START_TEST(a_named_take_of_a_waiting_event_needs_one_turn)
{
    begin_named(false, 3);
    EXPECT(take_named("a", 1), "1 ");
    begin_counting();
    EXPECT(take_named("a", 1), "2 ");
    ck_assert_uint_eq(calls.host_turn, 1);
}
END_TEST

START_TEST(the_removal_of_a_finished_event_is_listed_once)
{
    begin_named(false, 3);
    EXPECT(take_named("a", 3), "1 2 3 ");
    ck_assert_uint_eq(ack_digits("2"), 1);
    begin_counting();
    delete_event(2);
    EXPECT(LIST(), "1a#1 3a#1 ");
    ck_assert_uint_eq(calls.store_port_list_removed, 1);
}
END_TEST

START_TEST(a_list_by_key_decodes_no_position)
{
    struct session_item item;
    struct subscription_row row;
    begin_named(false, 0);
    create_named(&fixture, "group@key", &definition);
    cluster_pass_ms(&fixture, 100);
    begin_counting();
    submit(&first, &(struct request){REQUEST_SUBSCRIPTIONS,
                                     .subscriptions = {.which = SUBSCRIPTIONS_LIST,
                                                       .is_by_key = true,
                                                       .first_key = bytes_of_text("key"),
                                                       .last_key = bytes_of_text("key")}});
    cluster_settle(&fixture);
    ck_assert(session_take(first.session, &item) && item.head.kind == REPLY_SUBSCRIPTIONS);
    ck_assert_int_eq(subscription_row_next(&item.head.subscriptions.rows, &row), 0);
    ck_assert(bytes_equal(row.name, bytes_of_text("group@key")) && row.definition.is_numbered);
    ck_assert_uint_eq(item.head.subscriptions.rows.length, 0);
    ck_assert_uint_eq(calls.subscription_fold_position, 0);
}
END_TEST

START_TEST(removing_an_open_event_builds_no_position_and_is_told)
{
    leave_pending(MANY);
    begin_counting();
    delete_event(3);
    ck_assert_uint_eq(calls.group_position, 0);
    EXPECT(PENDING(PENDING_LIST, "", .events_max = 2), "1a#1 5a#1 ");
    take(&first, "c", 1);
    ck_assert(first.has_notice);
    remove_events(STEP_DELETE, 4);
    take(&first, "d", 1);
    ck_assert(!first.has_notice);
}
END_TEST

START_TEST(removing_a_pending_event_keeps_the_blocks_of_other_events)
{
    begin_named(false, 2);
    EXPECT(take_named("a", 2), "1 2 ");
    add_events(2);
    add_events(2);
    delete_event(1);
    size_t held_bytes = hosted()->held_bytes;
    ck_assert_uint_gt(held_bytes, 0);
    delete_event(5);
    ck_assert(hosted()->held_bytes > 0 && hosted()->held_bytes < held_bytes);
    EXPECT(take_named("a", 9), "3 4 6 ");
}
END_TEST

START_TEST(holders_get_no_letter_for_a_notice)
{
    begin_named(false, WORKERS);
    for (unsigned i = 0; i < WORKERS; i++) {
        take_named(name_of(i), 1);
    }
    begin_counting();
    delete_event(1);
    ck_assert_uint_lt(calls.kept_notice_set, 10);
    take(&first, "plain", 1);
    ck_assert(first.has_notice);
}
END_TEST

START_TEST(a_holder_finds_its_events_without_looking_up_the_others)
{
    leave_pending(MANY);
    EXPECT(PENDING(PENDING_CLAIM, "b", .ids = ids_of("93")), "9 3 ");
    begin_counting();
    EXPECT(PENDING(PENDING_RESEND, "b", .events_max = 9), "3 9 1000 ");
    EXPECT(PENDING(PENDING_LIST_HOLDER, "b", .first = id_of(4), .events_max = 1), "9b#3 ");
    ck_assert_uint_eq(got.next.number, MANY);
    EXPECT(PENDING(PENDING_LIST_HOLDER, "a", .first = id_of(2), .events_max = 3),
           "5a#1 7a#1 11a#1 ");
    EXPECT(PENDING(PENDING_DELETE_HOLDER, "b", .events_max = 1), "");
    ck_assert_uint_eq(got.count, 3);
    ck_assert_uint_lt(calls.group_next_pending, 20);
}
END_TEST

START_TEST(a_group_does_not_merge_its_own_checkpoints)
{
    begin_named(false, 3);
    EXPECT(take_named("a", 3), "1 2 3 ");
    uint64_t tails = hosted()->handover.tails_count;
    begin_counting();
    ck_assert_uint_eq(ack_digits("2"), 1);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_gt(hosted()->handover.tails_count, tails);
    ck_assert_uint_eq(calls.group_merge, 0);
}
END_TEST

static void note_lag(void *lag, int err, uint64_t events)
{
    ck_assert_int_eq(err, 0);
    *(uint64_t *)lag = events;
}

START_TEST(a_lag_that_needs_no_read_needs_no_position)
{
    uint64_t lag = 0;
    leave_pending(MANY);
    begin_counting();
    groups_count_lag(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME), note_lag,
                     &lag);
    ck_assert_uint_eq(lag, MANY / 2 + 1);
    ck_assert_uint_eq(calls.group_position, 0);
}
END_TEST

START_TEST(an_idle_group_frees_the_memory_of_its_finished_events)
{
    uint8_t id[PENDING_ID_LENGTH];
    leave_pending(MANY);
    const struct pool *segments = &hosted()->group->segments_pool;
    ck_assert_uint_ge(segments->used_count, MANY / 2);
    for (uint32_t number = 1; number < MANY; number += 2) {
        pending_id_encode(id_of(number), id);
        EXPECT(PENDING(PENDING_ACK, "", .ids = bytes_of(id, sizeof id)), "");
    }
    cluster_pass_ms(&fixture, HOST_SHRINK_MS);
    ck_assert_uint_eq(segments->used_count, 1);
    ck_assert_uint_le(segments->free_count, SPARE_ITEMS_MAX);
    EXPECT(LIST(), "1000b#1 ");
}
END_TEST

int main(void)
{
    const TTest *once[] = {
        blocked_workers_cost_nothing_until_they_get_events_or_time_out,
        leases_cost_nothing_until_they_end,
        an_overdue_named_holder_leaves_with_its_last_event,
        requests_do_not_decode_the_definition_of_an_open_group,
        a_named_take_of_a_waiting_event_needs_one_turn,
        the_removal_of_a_finished_event_is_listed_once,
        a_list_by_key_decodes_no_position,
        removing_an_open_event_builds_no_position_and_is_told,
        removing_a_pending_event_keeps_the_blocks_of_other_events,
        holders_get_no_letter_for_a_notice,
        a_holder_finds_its_events_without_looking_up_the_others,
        a_group_does_not_merge_its_own_checkpoints,
        a_lag_that_needs_no_read_needs_no_position,
        an_idle_group_frees_the_memory_of_its_finished_events,
    };
    return run_worker_tests("group costs", prepare_numbered, NULL, 0, once,
                            sizeof once / sizeof(const TTest *));
}
