// A numbered group applies trims in memory. No trimmed event goes out, and no other is skipped.

#include "server/session/subscription/subscription.h"
#include "tests/unit/server/durable/named_fixture.h"

int __real_group_offer(struct group *group, const struct group_run *run);
int __wrap_group_offer(struct group *group, const struct group_run *run);

static struct taker taker;
static bool next_offer_fails;

// An offer may run out of memory after it has opened events.
int __wrap_group_offer(struct group *group, const struct group_run *run)
{
    int err = __real_group_offer(group, run);
    if (next_offer_fails) {
        next_offer_fails = false;
        return ERR_MEMORY;
    }
    return err;
}

static void attach_at_coordinator(uint32_t in_flight_max)
{
    struct reason reason = {0};
    taker = (struct taker){
        .recipient = {.ops = &TAKER_OPS, .in_flight_max = in_flight_max, .actor = 9},
        .events = calloc(TAKEN_MAX, sizeof *taker.events),
    };
    ck_assert_ptr_nonnull(taker.events);
    groups_credit(&taker.recipient, MIB);
    ck_assert_int_eq(groups_attach(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME),
                                   &taker.recipient, &reason),
                     0);
    cluster_pass_ms(&fixture, 100);
}

static void trim_before(uint64_t number)
{
    remove_events(STEP_TRIM_BEFORE, number);
    cluster_pass_ms(&fixture, 100);
}

// The group still holds the block, because later events wait in it.
START_TEST(a_trimmed_event_that_comes_back_unsent_does_not_go_out)
{
    begin_named(false, 9);
    attach_at_coordinator(2);
    ck_assert_uint_eq(taker.count, 2);
    const struct event_id id = taker.events[0].id;
    trim_before(2);
    groups_give_back(&taker.recipient, &(struct done_range){id.actor, id.counter, id.counter});
    cluster_pass_ms(&fixture, 100);
    ck_assert_uint_eq(taker.count, 3);
    ck_assert_uint_eq(taker.events[2].id.counter, id.counter + 2);
    ck_assert_uint_eq(taker.notices, 1);
    taker_deinit(&taker);
}
END_TEST

START_TEST(an_attached_consumer_can_acknowledge_a_trimmed_event)
{
    begin_named(false, 9);
    attach_at_coordinator(2);
    trim_before(6);
    ck_assert_uint_eq(taker.notices, 1);
    ck_assert_uint_eq(taker_ack(&taker, 0, 2), 2);
    cluster_pass_ms(&fixture, 100);
    ck_assert_uint_eq(taker.count, 4);
    ck_assert_uint_eq(taker.events[2].id.counter, taker.events[0].id.counter + 5);
    taker_deinit(&taker);
}
END_TEST

// Runs the reader's delayed read. The reader does not see it yet.
static struct read *intercept_read(void)
{
    struct cluster_node *node = &fixture.nodes[coordinator];
    ck_assert(store_step_read(node->store));
    store_port_refresh(node->service->port);
    struct read *read = store_port_take_read(node->service->port);
    ck_assert(read && read->owner == READ_OF_SUBSCRIPTION);
    return read;
}

static void finish_read(struct read *read)
{
    fixture.nodes[coordinator].service->in_flight--;
    fixture.nodes[coordinator].is_woken = true;
    subscription_read_completed(read);
    cluster_pass_ms(&fixture, 100);
}

// The reader passes the trim silently, so the notice must come from the group. In the second run
// the offer fails, and its events go out before the next reader could report the trim.
START_TEST(a_trim_in_a_kept_block_causes_a_notice)
{
    begin_named(false, 9);
    trim_before(2); // the leader reads for its first trim
    fixture.nodes[coordinator].next_read = instant_add(fixture.now, duration_ms(100000));
    attach_at_coordinator(100);
    finish_read(intercept_read()); // it brings only the notice of that trim
    struct read *read = intercept_read();
    ck_assert_uint_eq(read->block->events, 8);
    trim_before(4);
    ck_assert_uint_eq(taker.notices, 1);
    next_offer_fails = _i;
    finish_read(read);
    ck_assert(!next_offer_fails);
    ck_assert_uint_eq(taker.notices, 2);
    fixture.nodes[coordinator].next_read = fixture.now;
    cluster_pass_ms(&fixture, 2 * HOST_RETRY_MS);
    ck_assert_uint_eq(taker.count, 6);
    taker_deinit(&taker);
}
END_TEST

START_TEST(a_trim_ends_the_leases_of_its_events)
{
    begin_named(_i, 9);
    EXPECT(take_named("a", 3), "1 2 3 ");
    trim_before(3);
    EXPECT(LIST(), "3a#1 ");
    EXPECT(take_named("a", 1), "4 ");
    ck_assert_uint_gt(got_notice_length, 0);
}
END_TEST

START_TEST(a_trim_of_finished_events_causes_no_notice)
{
    definition.queue = _i ? 4 : 100;
    begin_named(false, 9);
    EXPECT(take_named("a", 3), "1 2 3 ");
    ck_assert_uint_eq(ack_digits("123"), 3);
    produce(&fixture, 2); // plain events are not the group's
    trim_before(4);
    EXPECT(take_named("a", 9), "4 5 6 7 8 9 ");
    ck_assert_uint_eq(got_notice_length, 0);
}
END_TEST

START_TEST(events_after_a_trim_and_a_delete_of_the_last_number_go_out)
{
    definition.queue = _i ? 4 : 100;
    begin_named(false, 20);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(20);
    trim_before(19);
    delete_event(19); // the namespace is empty now
    add_events(2);
    EXPECT(take_named("a", 9), "21 22 ");
    ck_assert_uint_gt(got_notice_length, 0);
    cluster_pass_ms(&fixture, 2000);
    EXPECT(LIST(), "21a#1 22a#1 ");
}
END_TEST

int main(void)
{
    const TTest *twice[] = {
        a_trim_in_a_kept_block_causes_a_notice,
        a_trim_ends_the_leases_of_its_events,
        a_trim_of_finished_events_causes_no_notice,
        events_after_a_trim_and_a_delete_of_the_last_number_go_out,
    };
    const TTest *once[] = {
        a_trimmed_event_that_comes_back_unsent_does_not_go_out,
        an_attached_consumer_can_acknowledge_a_trimmed_event,
    };
    return run_worker_tests("group_trims", prepare_numbered, twice,
                            sizeof twice / sizeof(const TTest *), once,
                            sizeof once / sizeof(const TTest *));
}
