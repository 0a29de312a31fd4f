// A candidate and leader of the series, against scripted voters.

#include "tests/unit/check_main.h"
#include "tests/unit/replication/series_fixture.h"

static void propose(uint64_t counter)
{
    struct proposal slot = fixture_slot(NULL, counter);
    fixture_step((struct replica_event){.kind = REPLICA_PROPOSE, .slot = slot.block});
    proposal_clear(&slot);
}

static uint64_t promise_up_to(uint64_t clock)
{
    const struct promise own = {.actor = 1, .counter = clock};
    fixture_step((struct replica_event){.kind = REPLICA_PROMISED, .promised = own});
    return promises_heard(fixture.replica, SERIES);
}

START_TEST(a_candidate_promises_to_itself_last)
{
    fixture_open();
    fixture_stand();
    struct peer_voting vote = fixture_grant(3, VOTING_PREPARE);
    fixture_run(2000);
    ck_assert(!fixture.is_writing);
    fixture_send_voting(3, vote);
    ck_assert(fixture.is_writing);
    fixture_close();
}
END_TEST

START_TEST(a_new_leader_proposes_the_slot_with_the_highest_ballot_again)
{
    fixture_open();
    fixture_stand();
    struct proposal slots[] = {fixture_slot(NULL, 200), fixture_slot(NULL, 300)};
    for (uint16_t from = 2; from <= 3; from++) {
        struct peer_voting vote = fixture_grant(from, VOTING_PREPARE);
        vote.other.random = from - 2 == _i;
        vote.slot = proposal_bytes(&slots[from - 2]);
        fixture_send_voting(from, vote);
    }
    fixture_finish_write(0);
    ck_assert(bytes_equal(fixture.voting[2][VOTING_ACCEPT].slot, proposal_bytes(&slots[_i])));
    fixture_finish_round();
    fixture_finish_round();
    ck_assert_uint_eq(fixture.head.last, slots[_i].last);
    ck_assert(fixture_status().phase == SERIES_OPENING && fixture.slots[2].is_term);
    proposal_clear(&slots[0]);
    proposal_clear(&slots[1]);
    fixture_close();
}
END_TEST

START_TEST(a_candidate_refuses_a_vote_whose_slot_has_an_impossible_counter)
{
    fixture_open();
    fixture_stand();
    struct proposal slot = fixture_slot(NULL, (uint64_t)1 << 50);
    struct peer_voting vote = fixture_grant(3, VOTING_PREPARE);
    vote.slot = proposal_bytes(&slot);
    fixture_send_voting(3, vote);
    ck_assert_uint_eq(fixture.dropped, 3);
    ck_assert(!fixture.is_writing);
    fixture_send_voting(2, fixture_grant(2, VOTING_PREPARE));
    fixture_finish_write(0);
    ck_assert(fixture.slots[2].is_term);
    ck_assert_uint_lt(fixture.slots[2].last, slot.last);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(a_slot_is_confirmed_only_by_the_round_after_it)
{
    fixture_open();
    fixture_lead();
    propose(500);
    fixture_finish_round();
    struct series_status status = fixture_status();
    ck_assert(status.must_propose && status.head == 500 && status.confirmed_head < 500);
    fixture_step((struct replica_event){.kind = REPLICA_PROPOSE});
    fixture_finish_round();
    ck_assert_uint_eq(fixture_status().confirmed_head, 500);
    ck_assert_uint_eq(fixture.head.last, 500);
    fixture_close();
}
END_TEST

START_TEST(a_vote_counts_only_for_its_ballot_serial_and_incarnation)
{
    fixture_open();
    fixture_lead();
    propose(500);
    fixture_finish_write(0);
    struct peer_voting wrong = fixture_grant(2, VOTING_ACCEPT);
    *(_i == 0 ? &wrong.ballot.random : _i == 1 ? &wrong.serial : &wrong.incarnation) -= 1;
    fixture_send_voting(2, wrong);
    ck_assert(!fixture_status().may_propose);
    fixture_finish_round();
    ck_assert(fixture_status().may_propose);
    fixture_close();
}
END_TEST

static void note_head(uint16_t from)
{
    const struct note_entry entry = {SERIES, fixture.head.last, fixture.head.hash};
    fixture_send(from, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
}

static void send_flags(uint32_t flags)
{
    fixture_send_voting(
        2,
        (struct peer_voting){.step = VOTING_STATUS, .flags = flags, .incarnation = INCARNATION_2});
}

// Leaves a round open that only the leader has voted for. Returns the length of its slot.
static size_t open_round_with_slot(uint32_t flags_of_2)
{
    fixture_open();
    fixture_lead();
    send_flags(flags_of_2);
    fixture.slots_bytes[2] = fixture.slots_bytes[3] = 0;
    propose(500);
    fixture_finish_write(0);
    return fixture.slots_bytes[3];
}

START_TEST(a_slot_crosses_a_slow_link_once)
{
    size_t length = open_round_with_slot(VOTING_ABLE);
    struct peer_voting vote = fixture_grant(2, VOTING_ACCEPT);
    note_head(2);
    fixture_run(30000);
    struct peer_voting probe_vote = fixture_grant(2, VOTING_ACCEPT);
    fixture_send_voting(2, vote);
    fixture_send_voting(2, probe_vote);
    ck_assert(fixture_status().may_propose);
    ck_assert_uint_eq(fixture.slots_bytes[2], length);
    ck_assert_uint_eq(fixture.slots_bytes[3], length);
    fixture_close();
}
END_TEST

START_TEST(a_voter_that_has_dropped_the_slot_gets_it_once_more)
{
    size_t length = open_round_with_slot(VOTING_ABLE);
    note_head(2);
    fixture_run(1000);
    struct peer_voting probe_vote = fixture_grant(2, VOTING_ACCEPT);
    for (int i = 0; i < 3; i++) {
        fixture_send_voting(2, probe_vote);
    }
    ck_assert(!fixture_status().may_propose);
    ck_assert_uint_eq(fixture.slots_bytes[2], 2 * length);
    fixture_finish_round();
    ck_assert(fixture_status().may_propose);
    fixture_close();
}
END_TEST

START_TEST(no_probe_replaces_the_slot_at_a_voter_that_catches_up)
{
    open_round_with_slot(VOTING_ABLE);
    fixture_run(3000);
    ck_assert_uint_gt(fixture.voting[2][VOTING_ACCEPT].slot.length, 0);
    fixture_close();
}
END_TEST

START_TEST(a_voter_that_is_full_or_cannot_vote_gets_the_slot_when_it_has_recovered)
{
    size_t length = open_round_with_slot(_i == 0 ? VOTING_ABLE | VOTING_DISK_FULL : 0);
    size_t before = _i == 0 ? length : 0;
    note_head(2);
    for (int i = 0; i < 4; i++) {
        fixture_run(300);
        fixture_send_voting(2, fixture_grant(2, VOTING_ACCEPT));
    }
    ck_assert_uint_eq(fixture.slots_bytes[2], before);
    send_flags(VOTING_ABLE);
    fixture_run(250);
    fixture_send_voting(2, fixture_grant(2, VOTING_ACCEPT));
    ck_assert_uint_eq(fixture.slots_bytes[2], before + length);
    fixture_close();
}
END_TEST

START_TEST(a_candidate_asks_for_the_accepted_slot_again_only_if_its_request_was_dropped)
{
    const struct peer_voting *sent = &fixture.voting[2][VOTING_PREPARE];
    fixture_open();
    fixture_stand();
    const struct peer_voting first = *sent;
    for (int i = 0; i < 10; i++) {
        fixture_run(250);
        ck_assert(sent->head == COUNTER_MAX && ballot_equal(sent->ballot, first.ballot));
    }
    fixture_send_voting(2, fixture_grant(2, VOTING_PREPARE));
    ck_assert(!fixture.is_writing); // the vote for a probe lacks the slot, so it must not count
    ck_assert(sent->head == first.head && sent->serial == first.serial);
    fixture_close();
}
END_TEST

START_TEST(promises_stay_below_the_open_slot_and_the_lease)
{
    fixture_open();
    fixture_lead();
    propose(500);
    ck_assert_uint_eq(promise_up_to(900), 499);
    fixture_finish_round();
    ck_assert_uint_eq(promise_up_to(900), 499); // chosen, but not in the log
    fixture_step((struct replica_event){.kind = REPLICA_PROPOSE});
    fixture_finish_round();
    uint64_t lease = fixture.term.lease;
    ck_assert_uint_eq(promise_up_to(lease + 5), lease);
    fixture_finish_round();
    fixture_finish_round();
    ck_assert_uint_gt(fixture.term.id.counter, lease); // renewed
    fixture_close();
}
END_TEST

START_TEST(a_large_cluster_renews_its_lease_for_events_and_not_for_ticks)
{
    fixture_open();
    fixture_lead();
    const uint64_t counter = fixture.term.lease + 5;
    for (uint16_t actor = 4; actor <= 9; actor++) {
        fixture_tell_member((struct member_event){.kind = MEMBER_ADMITTED, .actor = actor});
        const struct promise promise = {.actor = actor, .counter = counter};
        fixture_send(2, (struct peer_message){PEER_PROMISES, .promises = {&promise, 1}});
    }
    (void)promise_up_to(counter);
    fixture_run(100);
    ck_assert(fixture_status().may_propose);
    const struct note_entry entry = {.actor = 4, .counter = counter};
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    fixture_run(100);
    fixture_finish_round();
    fixture_finish_round();
    ck_assert_uint_gt(fixture.term.lease, counter);
    fixture_close();
}
END_TEST

// On slow disks, the next tick has passed the new lease before its TERM is stored.
START_TEST(renewals_of_the_lease_leave_time_for_requests)
{
    fixture_open();
    fixture_lead();
    (void)promise_up_to(fixture.term.lease + 5);
    fixture_run(500);
    fixture_finish_round();
    const uint64_t counter = 4 * fixture.term.lease;
    fixture.replica->clock = counter;
    fixture_finish_round();
    fixture_run(400);
    ck_assert(fixture_status().may_propose);
    ck_assert_int_le(leading_deadline(fixture.replica).ns, fixture.now.ns + duration_ms(100).ns);
    fixture_run(600);
    fixture_finish_round();
    fixture_finish_round();
    ck_assert_uint_gt(fixture.term.lease, counter);
    fixture_close();
}
END_TEST

START_TEST(the_next_term_begins_above_the_lease)
{
    fixture_open();
    fixture_lead();
    uint64_t lease = fixture.term.lease;
    fixture_restart(false);
    fixture_lead();
    ck_assert_uint_gt(fixture.term.id.counter, lease);
    fixture_close();
}
END_TEST

// The driver reports the events of a chunk before the head that it moves. A chunk that a former
// source has sent may still arrive, while this node is opening its term or serving.
START_TEST(a_later_term_of_another_leader_ends_the_term_before_the_head_moves)
{
    fixture_open();
    fixture_lead();
    struct term_event later = fixture.term;
    if (_i == 1) {
        fixture_restart(false);
        fixture_stand();
        fixture_send_voting(2, fixture_grant(2, VOTING_PREPARE));
        fixture_finish_write(0);
        ck_assert_int_eq(fixture_status().phase, SERIES_OPENING);
    }
    later.leader = 2;
    later.id.counter = later.lease + 5;
    later.lease += COUNTER_LEASE_STEP;
    fixture_step((struct replica_event){.kind = REPLICA_TERM_EVENT, .term = later});
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    ck_assert_uint_lt(promise_up_to(later.id.counter), later.id.counter);
    fixture_close();
}
END_TEST

START_TEST(a_changed_incarnation_is_replaced_and_ends_the_term)
{
    fixture_open();
    fixture_lead();
    struct ballot before = fixture_status().ballot;
    const struct note_entry entry = {SERIES, fixture.head.last, fixture.head.hash};
    fixture_send_status(3, 34, (struct ballot){0});
    fixture_run(1000);
    ck_assert(fixture_status().may_propose); // it has not caught up yet
    fixture_send(3, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    fixture_run(500);
    fixture_finish_round();
    fixture_finish_round();
    ck_assert_uint_eq(voters_find(&fixture.term.voters, 3)->incarnation, 34);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    fixture_run(500);
    ck_assert_int_gt(ballot_compare(fixture.voting[2][VOTING_PREPARE].ballot, before), 0);
    fixture_close();
}
END_TEST

START_TEST(a_leader_that_cannot_serve_says_so)
{
    fixture_open();
    fixture_lead();
    ck_assert_uint_ne(fixture.voting[2][VOTING_STATUS].ballot.round, 0);
    if (_i == 0) {
        fixture.is_silent[2] = fixture.is_silent[3] = true;
    } else if (_i == 1) {
        propose(500); // the write never ends
    } else if (_i == 2) {
        fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log = {.is_full = true}});
    } else {
        const struct strand_head foreign = {.actor = SERIES, .last = fixture.head.last + 9};
        fixture_step((struct replica_event){.kind = REPLICA_COMMITTED, .committed = {&foreign, 1}});
    }
    fixture_run(1600);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].ballot.round, 0);
    fixture_close();
}
END_TEST

START_TEST(a_slow_leader_stays_if_the_others_have_no_majority)
{
    fixture_open();
    fixture_lead();
    fixture.is_silent[3] = true;
    fixture_run(VOTER_SILENT_MS);
    propose(500); // the write never ends
    fixture_run(3000);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    fixture_close();
}
END_TEST

START_TEST(a_slow_leader_stays_longer_among_slow_voters)
{
    fixture_open();
    fixture_lead();
    fixture_send_voting(2, (struct peer_voting){.step = VOTING_STATUS,
                                                .flags = VOTING_ABLE | VOTING_DISK_SLOW,
                                                .incarnation = INCARNATION_2});
    propose(500); // the write never ends
    ck_assert(!fixture_status().has_slow_voters);
    fixture_run(8000);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    ck_assert(fixture_status().has_slow_voters);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].flags, VOTING_ABLE | VOTING_DISK_SLOW);
    fixture_run(3000);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    fixture_close();
}
END_TEST

// Each single write may be too short to count as stalled.
START_TEST(a_node_with_a_slow_disk_leads_only_if_the_others_have_no_quick_majority)
{
    fixture_open();
    fixture_lead();
    fixture_send_voting(2, (struct peer_voting){.step = VOTING_STATUS,
                                                .flags = VOTING_ABLE | VOTING_DISK_SLOW,
                                                .incarnation = INCARNATION_2});
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log.is_slow = true});
    fixture_run(1000);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    uint64_t round = fixture.voting[3][VOTING_PREPARE].ballot.round;
    fixture_send_status(2, INCARNATION_2, (struct ballot){0});
    fixture_run(3000);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    ck_assert_uint_eq(fixture.voting[3][VOTING_PREPARE].ballot.round, round);
    fixture_close();
}
END_TEST

// Actor 2 outbids this node, whose promise takes `write_ms`, and never wins. Returns the time from
// that promise to this node's next candidacy.
static int64_t wait_after_rival_ms(int64_t write_ms)
{
    struct peer_voting *own = &fixture.voting[3][VOTING_PREPARE];
    const struct peer_voting rival = {.step = VOTING_PREPARE, .ballot = {own->ballot.round + 1}};
    fixture_send_voting(2, rival);
    for (int64_t ms = 0; ms < write_ms; ms += 250) {
        fixture_run(250);
        fixture_send_voting(2, rival); // a candidate repeats its request
    }
    fixture_finish_write(0);
    int64_t waited_ms = 0;
    for (; own->ballot.round < rival.ballot.round && waited_ms < 60000; waited_ms += 10) {
        fixture_run(10);
    }
    return waited_ms;
}

START_TEST(a_slow_voter_gives_a_rival_the_time_for_its_own_promise)
{
    fixture_open();
    fixture_stand();
    int64_t waited_ms = wait_after_rival_ms(2000);
    ck_assert(waited_ms > 4000 && waited_ms < 5000);
    fixture_close();
}
END_TEST

START_TEST(waits_grow_with_each_failed_candidacy_until_there_is_a_leader)
{
    const int64_t least_ms[] = {500, 1000, 2000, 4000, 4000};
    fixture_open();
    fixture_stand();
    for (size_t i = 0; i < sizeof least_ms / sizeof *least_ms; i++) {
        int64_t waited_ms = wait_after_rival_ms(0);
        ck_assert(waited_ms > least_ms[i] && waited_ms < least_ms[i] + 400);
    }
    fixture_send_status(2, INCARNATION_2, (struct ballot){.round = 99});
    fixture_stand();
    ck_assert_int_lt(wait_after_rival_ms(0), 900);
    fixture_close();
}
END_TEST

START_TEST(a_node_with_damage_in_the_series_does_not_stand)
{
    fixture_open();
    fixture_step(
        (struct replica_event){.kind = REPLICA_LOG_STATE, .log = {.is_series_damaged = true}});
    fixture_send_status(2, INCARNATION_2, (struct ballot){0});
    fixture_run(2000);
    ck_assert_uint_eq(fixture.voting[2][VOTING_PREPARE].ballot.round, 0);
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE});
    fixture_stand();
    fixture_close();
}
END_TEST

START_TEST(a_leader_without_rows_makes_way_for_a_single_voter_that_has_them)
{
    const uint32_t flags[] = {0, VOTING_LACKS_ROWS, VOTING_DISK_FULL};
    fixture_open();
    fixture_lead();
    fixture.is_silent[3] = true; // the majority needs this node, as with two voters
    fixture_run(VOTER_SILENT_MS);
    fixture_send_voting(2, (struct peer_voting){.step = VOTING_STATUS,
                                                .flags = VOTING_ABLE | flags[_i],
                                                .incarnation = INCARNATION_2});
    fixture.voting[2][VOTING_PREPARE].ballot.round = 0;
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log = {.lacks_rows = true}});
    fixture_run(2000);
    ck_assert_int_eq(fixture_status().phase, _i == 0 ? SERIES_LEADERLESS : SERIES_LEADING);
    ck_assert_uint_eq(fixture.voting[2][VOTING_PREPARE].ballot.round, 0);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].flags, VOTING_ABLE | VOTING_LACKS_ROWS);
    fixture_close();
}
END_TEST

START_TEST(a_leader_names_the_full_voter_that_its_majority_needs)
{
    fixture_open();
    fixture_lead();
    fixture_send_voting(2, (struct peer_voting){.step = VOTING_STATUS,
                                                .flags = VOTING_ABLE | VOTING_DISK_FULL,
                                                .incarnation = INCARNATION_2});
    ck_assert(!fixture_status().lacks_space && replica_series_has_majority(fixture.replica));
    fixture.is_silent[3] = true;
    fixture_run(VOTER_SILENT_MS + NO_LEADER_ALARM_MS + 1000);
    ck_assert(fixture_status().lacks_space && !replica_series_has_majority(fixture.replica));
    struct buffer lines = {0};
    ck_assert_int_eq(alarm_append_lines(replica_alarms(fixture.replica), &lines), 0);
    ck_assert_int_eq(buffer_append(&lines, bytes_of("", 1)), 0);
    ck_assert_ptr_nonnull(strstr((const char *)lines.data, "no_leader: no majority"));
    ck_assert_ptr_nonnull(strstr((const char *)lines.data, "disk of actor 2, or start actor 3"));
    buffer_deinit(&lines);

    propose(500);
    fixture_finish_write(0);
    ck_assert(!fixture_status().is_blocked);
    fixture_run(1500);
    ck_assert(fixture_status().phase == SERIES_LEADING && fixture_status().is_blocked);
    fixture_close();
}
END_TEST

START_TEST(the_cluster_timeout_scales_the_waits_for_voters_and_the_disk)
{
    fixture_open();
    fixture.replica->config.cluster_timeout_ms = 6000;
    fixture_lead();
    if (_i == 0) {
        fixture.is_silent[2] = fixture.is_silent[3] = true;
    } else {
        propose(500); // the write never ends
    }
    fixture_run(3900);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    fixture_run(800);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    fixture_close();
}
END_TEST

static void tell_backlog(bool is_to_send)
{
    struct replica_log_state log = {0};
    *(is_to_send ? &log.to_send : &log.to_fetch) = BACKLOG_BRIEF;
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log = log});
}

START_TEST(a_leader_with_a_backlog_resigns_only_when_it_has_no_open_request)
{
    fixture_open();
    fixture_lead();
    fixture_step((struct replica_event){.kind = REPLICA_MAKE_WAY});
    ck_assert(fixture_status().phase == SERIES_LEADING && !fixture_status().should_make_way);
    tell_backlog(_i);
    fixture_run(2000);
    ck_assert(fixture_status().phase == SERIES_LEADING && fixture_status().should_make_way);
    fixture_step((struct replica_event){.kind = REPLICA_MAKE_WAY});
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    fixture_close();
}
END_TEST

START_TEST(a_leader_with_a_backlog_stays_unless_the_others_are_a_healthy_majority)
{
    const uint32_t flags[] = {VOTING_ABLE | VOTING_BACKLOG, VOTING_ABLE | VOTING_DISK_FULL,
                              VOTING_ABLE | VOTING_DISK_SLOW, 0};
    fixture_open();
    fixture_lead();
    fixture_send_voting(3, (struct peer_voting){.step = VOTING_STATUS,
                                                .flags = flags[_i],
                                                .incarnation = INCARNATION_3});
    tell_backlog(true);
    ck_assert(!fixture_status().should_make_way);
    fixture_step((struct replica_event){.kind = REPLICA_MAKE_WAY});
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    fixture_close();
}
END_TEST

START_TEST(a_voter_with_a_backlog_stands_only_after_3_s_without_a_leader)
{
    const struct peer_voting *prepare = &fixture.voting[2][VOTING_PREPARE];
    fixture_open();
    tell_backlog(_i);
    fixture_send_status(2, INCARNATION_2, (struct ballot){0});
    fixture_send_status(3, INCARNATION_3, (struct ballot){0});
    fixture_run(2900);
    ck_assert_uint_eq(prepare->ballot.round, 0);
    fixture_lead(); // within another second
    fixture_run(29000);
    ck_assert(fixture_status().phase == SERIES_LEADING && !fixture_status().should_make_way);
    fixture_run(1100);
    ck_assert(fixture_status().should_make_way);
    fixture_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leading");
    suite_add(suite, a_candidate_promises_to_itself_last);
    suite_add_loop(suite, a_new_leader_proposes_the_slot_with_the_highest_ballot_again, 0, 2);
    suite_add(suite, a_candidate_refuses_a_vote_whose_slot_has_an_impossible_counter);
    suite_add(suite, a_slot_is_confirmed_only_by_the_round_after_it);
    suite_add_loop(suite, a_vote_counts_only_for_its_ballot_serial_and_incarnation, 0, 3);
    suite_add(suite, a_slot_crosses_a_slow_link_once);
    suite_add(suite, a_voter_that_has_dropped_the_slot_gets_it_once_more);
    suite_add(suite, no_probe_replaces_the_slot_at_a_voter_that_catches_up);
    suite_add_loop(suite, a_voter_that_is_full_or_cannot_vote_gets_the_slot_when_it_has_recovered,
                   0, 2);
    suite_add(suite, a_candidate_asks_for_the_accepted_slot_again_only_if_its_request_was_dropped);
    suite_add(suite, promises_stay_below_the_open_slot_and_the_lease);
    suite_add(suite, a_large_cluster_renews_its_lease_for_events_and_not_for_ticks);
    suite_add(suite, renewals_of_the_lease_leave_time_for_requests);
    suite_add(suite, the_next_term_begins_above_the_lease);
    suite_add_loop(suite, a_later_term_of_another_leader_ends_the_term_before_the_head_moves, 0, 2);
    suite_add(suite, a_changed_incarnation_is_replaced_and_ends_the_term);
    suite_add_loop(suite, a_leader_that_cannot_serve_says_so, 0, 4);
    suite_add(suite, a_slow_leader_stays_if_the_others_have_no_majority);
    suite_add(suite, a_slow_leader_stays_longer_among_slow_voters);
    suite_add(suite, a_node_with_a_slow_disk_leads_only_if_the_others_have_no_quick_majority);
    suite_add(suite, a_slow_voter_gives_a_rival_the_time_for_its_own_promise);
    suite_add(suite, waits_grow_with_each_failed_candidacy_until_there_is_a_leader);
    suite_add(suite, a_node_with_damage_in_the_series_does_not_stand);
    suite_add_loop(suite, a_leader_without_rows_makes_way_for_a_single_voter_that_has_them, 0, 3);
    suite_add(suite, a_leader_names_the_full_voter_that_its_majority_needs);
    suite_add_loop(suite, the_cluster_timeout_scales_the_waits_for_voters_and_the_disk, 0, 2);
    suite_add_loop(suite, a_leader_with_a_backlog_resigns_only_when_it_has_no_open_request, 0, 2);
    suite_add_loop(suite, a_leader_with_a_backlog_stays_unless_the_others_are_a_healthy_majority, 0,
                   4);
    suite_add_loop(suite, a_voter_with_a_backlog_stands_only_after_3_s_without_a_leader, 0, 2);
    return check_main(suite);
}
