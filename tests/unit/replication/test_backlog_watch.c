// The watch at actor 1 of five members, over links that the test describes. Actor 2 is its
// neighbour, and 3 to 5 are the other site.

#include "replication/backlog_watch.h"
#include "replication/fitness.h"
#include "replication/replica.h"
#include "tests/unit/check_main.h"

enum { SELF = 1, NEIGHBOUR = 2, MEMBERS = 5, FRAME_BYTES = 256 * KIB };

static struct {
    struct backlog_watch watch;
    struct instant now;
    struct version_vector stored;
    struct version_vector held[MEMBERS + 1]; // by actor
    bool lags[MEMBERS + 1];
    bool is_down[MEMBERS + 1];
    bool has_slow_line;
} world;

uint32_t replica_links(const struct replica *replica, struct replica_link links_out[LINKS_MAX])
{
    uint32_t count = 0;
    for (uint16_t actor = NEIGHBOUR; actor <= MEMBERS; actor++) {
        if (!world.is_down[actor]) {
            links_out[count++] = (struct replica_link){
                .id = actor, .actor = actor, .lags = world.lags[actor], .held = &world.held[actor]};
        }
    }
    return count;
}

uint64_t replica_takes_up_to(const struct replica *replica, uint16_t actor)
{
    return UINT64_MAX;
}

bool replica_sees_slow_line(const struct replica *replica)
{
    return world.has_slow_line;
}

struct indirect_members replica_indirect_members(const struct replica *replica)
{
    return (struct indirect_members){0};
}

static uint64_t nothing_sent(const void *context, uint64_t link, uint16_t actor)
{
    return 0;
}

static void pass_ms(int64_t ms)
{
    static const struct version_vector NONE;
    for (int64_t passed = 0; passed < ms; passed += 50) {
        world.now = instant_add(world.now, duration_ms(50));
        backlog_watch_turn(&world.watch, &(struct backlog_facts){.now = world.now,
                                                                 .actor = SELF,
                                                                 .members_count = MEMBERS,
                                                                 .has_new_reports = true,
                                                                 .stored = &world.stored,
                                                                 .shown = &world.stored,
                                                                 .missing = &NONE,
                                                                 .sent_up_to = nothing_sent});
    }
}

static void hold(uint16_t member, uint16_t actor, uint64_t counter)
{
    struct version_vector *vector = member == SELF ? &world.stored : &world.held[member];
    ck_assert_int_eq(version_vector_set(vector, actor, counter), 0);
}

// The neighbour's next event arrives. Returns its counter.
static uint64_t receive(size_t bytes)
{
    uint64_t counter = version_vector_get(&world.stored, NEIGHBOUR) + 1;
    hold(NEIGHBOUR, NEIGHBOUR, counter);
    hold(SELF, NEIGHBOUR, counter);
    backlog_watch_note_chunks(&world.watch, (struct event_id){counter, NEIGHBOUR}, counter - 1,
                              bytes);
    return counter;
}

static bool is_held(uint16_t actor, uint64_t counter)
{
    return backlog_watch_is_held(&world.watch, (struct event_id){counter, actor});
}

static struct replica_log_state log_state(void)
{
    struct replica_log_state log = {0};
    backlog_watch_fill_log_state(&world.watch, &log);
    return log;
}

static void setup(void)
{
    memset(&world, 0, sizeof world);
    backlog_watch_init(&world.watch, 0);
    pass_ms(50);
}

static void teardown(void)
{
    backlog_watch_deinit(&world.watch);
    version_vector_deinit(&world.stored);
    for (unsigned i = 0; i <= MEMBERS; i++) {
        version_vector_deinit(&world.held[i]);
    }
}

START_TEST(a_small_rest_of_another_strand_passes_and_an_import_does_not)
{
    uint64_t small = receive(1000);
    uint64_t large = receive(FRAME_BYTES);
    pass_ms(50);
    ck_assert(is_held(NEIGHBOUR, small));
    ck_assert(!is_held(NEIGHBOUR, large));
    ck_assert_uint_eq(backlog_watch_find_unheld(&world.watch, &world.stored), NEIGHBOUR);
    pass_ms(2200);
    ck_assert(!is_held(NEIGHBOUR, small));
    ck_assert_int_eq(log_state().to_send, BACKLOG_LASTING);
    hold(4, NEIGHBOUR, large); // with the writer and this node, that is a majority
    pass_ms(100);
    ck_assert(is_held(NEIGHBOUR, large));
    ck_assert_int_eq(log_state().to_send, BACKLOG_NONE);
}
END_TEST

START_TEST(the_rest_grows_with_the_rate_of_the_majority)
{
    for (int i = 0; i < 20; i++) {
        hold(3, NEIGHBOUR, receive(FRAME_BYTES));
        pass_ms(50);
    }
    ck_assert(is_held(NEIGHBOUR, receive(3 * (size_t)FRAME_BYTES)));
    ck_assert(!is_held(NEIGHBOUR, receive(3 * (size_t)FRAME_BYTES)));
}
END_TEST

START_TEST(events_from_before_the_start_have_no_known_size)
{
    hold(SELF, NEIGHBOUR, 7);
    hold(3, NEIGHBOUR, 6);
    pass_ms(50);
    ck_assert(is_held(NEIGHBOUR, 6));
    ck_assert(!is_held(NEIGHBOUR, 7));
}
END_TEST

START_TEST(a_lagging_majority_does_not_open_the_gate_unless_it_needs_this_node)
{
    hold(SELF, SELF, 9);
    hold(NEIGHBOUR, SELF, 9);
    world.lags[3] = world.lags[4] = world.lags[5] = true;
    pass_ms(50);
    ck_assert(!is_held(SELF, 9));
    world.is_down[4] = world.is_down[5] = true;
    pass_ms(50);
    ck_assert(is_held(SELF, 9));
}
END_TEST

START_TEST(a_returning_link_closes_the_gate_and_a_strand_that_never_moves_opens_it)
{
    world.is_down[3] = world.is_down[4] = world.is_down[5] = true;
    uint64_t last = receive(FRAME_BYTES);
    pass_ms(60000);
    world.is_down[3] = false;
    pass_ms(9000);
    ck_assert(!is_held(NEIGHBOUR, last));
    pass_ms(2000);
    ck_assert(is_held(NEIGHBOUR, last));
}
END_TEST

START_TEST(a_frame_on_a_slow_line_may_take_32_s_before_the_gate_opens)
{
    world.has_slow_line = true;
    hold(SELF, SELF, 9);
    uint64_t last = receive(FRAME_BYTES);
    pass_ms(31000);
    ck_assert(!is_held(NEIGHBOUR, last) && !is_held(SELF, 9));
    pass_ms(2000);
    ck_assert(is_held(NEIGHBOUR, last) && is_held(SELF, 9));
}
END_TEST

START_TEST(a_slow_line_does_not_close_the_gate_for_a_stuck_strand_again)
{
    hold(SELF, SELF, 9);
    pass_ms(11000);
    ck_assert(is_held(SELF, 9));
    world.has_slow_line = true;
    pass_ms(100);
    ck_assert(is_held(SELF, 9));
}
END_TEST

START_TEST(a_backlog_lasts_once_two_samples_in_a_row_are_late)
{
    hold(SELF, SELF, 1);
    pass_ms(1200);
    hold(SELF, SELF, 100);
    hold(3, SELF, 1);
    hold(4, SELF, 1);
    pass_ms(900);
    ck_assert_int_eq(log_state().to_send, BACKLOG_BRIEF);
    pass_ms(200);
    ck_assert_int_eq(log_state().to_send, BACKLOG_LASTING);
    world.lags[3] = world.lags[4] = true; // it does not take that back
    pass_ms(200);
    ck_assert_int_eq(log_state().to_send, BACKLOG_LASTING);
}
END_TEST

START_TEST(an_event_that_is_lost_with_its_writer_does_not_close_the_gate_for_ever)
{
    uint64_t head = receive(1000);
    hold(3, NEIGHBOUR, head);
    world.is_down[NEIGHBOUR] = true;
    hold(4, NEIGHBOUR, head);
    pass_ms(3000);
    ck_assert(!is_held(NEIGHBOUR, head + 1));
    pass_ms(8000);
    ck_assert(is_held(NEIGHBOUR, head + 1));
}
END_TEST

START_TEST(a_node_is_far_behind_while_it_lacks_what_a_majority_has_held_for_long)
{
    hold(NEIGHBOUR, NEIGHBOUR, 1000);
    hold(3, NEIGHBOUR, 1000);
    pass_ms(8000);
    ck_assert(!log_state().is_far_behind);
    hold(4, NEIGHBOUR, 1000);
    pass_ms(4000);
    ck_assert(!log_state().is_far_behind);
    pass_ms(2000);
    ck_assert(log_state().is_far_behind);
    hold(SELF, NEIGHBOUR, 1000);
    pass_ms(100);
    ck_assert(!log_state().is_far_behind);
}
END_TEST

START_TEST(a_node_that_always_lacks_only_the_newest_events_is_not_far_behind)
{
    for (uint64_t counter = 1000; counter < 1020; counter++) {
        hold(NEIGHBOUR, NEIGHBOUR, counter + 1);
        hold(3, NEIGHBOUR, counter + 1);
        hold(4, NEIGHBOUR, counter + 1);
        hold(SELF, NEIGHBOUR, counter);
        pass_ms(1000);
        ck_assert(!log_state().is_far_behind);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replication/backlog_watch");
    TCase *test_case = tcase_create("watch");
    tcase_add_checked_fixture(test_case, setup, teardown);
    tcase_add_test(test_case, a_small_rest_of_another_strand_passes_and_an_import_does_not);
    tcase_add_test(test_case, the_rest_grows_with_the_rate_of_the_majority);
    tcase_add_test(test_case, events_from_before_the_start_have_no_known_size);
    tcase_add_test(test_case, a_lagging_majority_does_not_open_the_gate_unless_it_needs_this_node);
    tcase_add_test(test_case,
                   a_returning_link_closes_the_gate_and_a_strand_that_never_moves_opens_it);
    tcase_add_test(test_case,
                   a_node_is_far_behind_while_it_lacks_what_a_majority_has_held_for_long);
    tcase_add_test(test_case, a_frame_on_a_slow_line_may_take_32_s_before_the_gate_opens);
    tcase_add_test(test_case, a_slow_line_does_not_close_the_gate_for_a_stuck_strand_again);
    tcase_add_test(test_case, a_backlog_lasts_once_two_samples_in_a_row_are_late);
    tcase_add_test(test_case,
                   an_event_that_is_lost_with_its_writer_does_not_close_the_gate_for_ever);
    tcase_add_test(test_case, a_node_that_always_lacks_only_the_newest_events_is_not_far_behind);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
