// The admission of a series, and its seal.

#include "tests/unit/check_main.h"
#include "tests/unit/replication/series_fixture.h"

static void consent(uint16_t from, uint64_t incarnation)
{
    ck_assert_int_eq(fixture.ask[from].kind, ASK_SERIES);
    const struct peer_answer answer = {.token = fixture.ask[from].token, .counter = incarnation};
    fixture_send(from, (struct peer_message){PEER_ANSWER, .answer = answer});
}

static enum peer_answer_result ask(enum peer_ask_kind kind, uint16_t actor, uint64_t counter)
{
    const struct peer_ask question = {.token = 7, .kind = kind, .actor = actor, .counter = counter};
    fixture.answer[2].token = 0;
    fixture_send(2, (struct peer_message){PEER_ASK, .ask = question});
    ck_assert_uint_eq(fixture.answer[2].token, 7);
    return fixture.answer[2].result;
}

START_TEST(a_series_needs_the_consent_of_every_member)
{
    struct reason why;
    fixture_open_without_series();
    fixture_step((struct replica_event){.kind = REPLICA_WANT_SERIES});
    consent(2, INCARNATION_2);
    fixture_run(1500);
    ck_assert(!fixture.written.is_series);
    replica_series_why_not(fixture.replica, &why);
    ck_assert_ptr_nonnull(strstr(why.text, "actor 3"));
    consent(3, INCARNATION_3);
    ck_assert(fixture.written.is_series && fixture.written.actor == SERIES);
    ck_assert(!fixture.written.term.is_unused);
    ck_assert_uint_eq(fixture.written.term.voters.count, 3);
    ck_assert_uint_eq(voters_find(&fixture.written.term.voters, 3)->incarnation, INCARNATION_3);
    fixture_close();
}
END_TEST

START_TEST(consents_do_not_outlive_a_change_of_members)
{
    fixture_open_without_series();
    fixture_step((struct replica_event){.kind = REPLICA_WANT_SERIES});
    consent(2, INCARNATION_2);
    fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED, .actor = 3});
    fixture_run(500);
    ck_assert(!fixture.written.is_series); // actor 3 may have admitted a series that 2 knows by now
    consent(2, INCARNATION_2);
    ck_assert(fixture.written.is_series);
    fixture_close();
}
END_TEST

START_TEST(a_member_consents_to_one_series_only)
{
    fixture_open_without_series();
    ck_assert_int_eq(ask(ASK_SERIES, SERIES, 2 << 16), ANSWER_REFUSED); // the asker knows too few
    fixture_step((struct replica_event){.kind = REPLICA_WANT_SERIES});
    ck_assert_int_eq(ask(ASK_SERIES, SERIES + 1, 3 << 16), ANSWER_REFUSED);
    fixture_close();

    fixture_open();
    ck_assert_int_eq(ask(ASK_SERIES, SERIES + 1, 3 << 16), ANSWER_REFUSED);
    fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED, .actor = SERIES, .seal = 9});
    ck_assert_int_eq(ask(ASK_SERIES, SERIES + 1, 3 << 16 | SERIES), ANSWER_REFUSED);
    const struct strand_head sealed = {.actor = SERIES, .last = 9};
    fixture_step((struct replica_event){.kind = REPLICA_COMMITTED, .committed = {&sealed, 1}});
    ck_assert_int_eq(ask(ASK_SERIES, SERIES + 1, 3 << 16 | SERIES), ANSWER_OK);
    fixture_close();
}
END_TEST

START_TEST(a_member_that_has_consented_expects_a_leader_for_a_while)
{
    fixture_open_without_series();
    ck_assert(!replica_series_has_majority(fixture.replica));
    ck_assert_int_eq(ask(ASK_SERIES, SERIES, 3 << 16), ANSWER_OK);
    ck_assert(replica_series_has_majority(fixture.replica));
    fixture_run(5000);
    ck_assert(!replica_series_has_majority(fixture.replica));
    fixture_close();
}
END_TEST

static void cut(uint16_t actor)
{
    fixture_step((struct replica_event){.kind = REPLICA_LINK_DOWN, .link_down = {.id = actor}});
}

static void connect_as_new_version(uint16_t actor)
{
    cut(actor);
    fixture_link_up(actor, PEER_KNOWS_UNUSED_SERIES);
}

START_TEST(three_connected_members_choose_voters_without_a_client)
{
    fixture_open_without_series();
    connect_as_new_version(2);
    connect_as_new_version(3);
    fixture_run(200);
    consent(2, INCARNATION_2);
    consent(3, INCARNATION_3);
    ck_assert(fixture.written.is_series && fixture.written.term.is_unused);
    ck_assert_uint_eq(fixture.written.term.voters.count, 3);
    fixture_close();
}
END_TEST

START_TEST(no_voters_are_chosen_unless_three_members_are_ready)
{
    enum { ABSENT, OLD, FULL, RETIRED };
    fixture_open_without_series();
    connect_as_new_version(2);
    if (_i != OLD) {
        connect_as_new_version(3);
    }
    if (_i == ABSENT) {
        cut(3);
    } else if (_i == FULL) {
        fixture_send(3, (struct peer_message){PEER_NOTE, .note = {.flags = NOTE_CANNOT_STORE}});
    } else if (_i == RETIRED) {
        fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED, .actor = 3});
    }
    fixture_run(10000);
    ck_assert_int_ne(fixture.ask[2].kind, ASK_SERIES);
    fixture_close();
}
END_TEST

START_TEST(a_refused_choice_is_repeated_at_a_falling_rate)
{
    fixture_open_without_series();
    connect_as_new_version(2);
    connect_as_new_version(3);
    uint32_t rounds = 0;
    for (int ms = 0; ms < 60000; ms += 10) {
        fixture.ask[2] = (struct peer_ask){0};
        fixture_run(10);
        if (fixture.ask[2].kind == ASK_SERIES) {
            const struct peer_answer no = {.token = fixture.ask[2].token, .result = ANSWER_REFUSED};
            fixture_send(2, (struct peer_message){PEER_ANSWER, .answer = no});
            const struct peer_answer yes = {.token = fixture.ask[3].token, .counter = 1};
            fixture_send(3, (struct peer_message){PEER_ANSWER, .answer = yes});
            rounds++;
        }
    }
    ck_assert(rounds > 10 && rounds < 60);
    fixture_close();
}
END_TEST

static void store_numbered_event(void)
{
    struct proposal slot = fixture_slot(NULL, fixture_status().counter + 1);
    fixture_step((struct replica_event){.kind = REPLICA_PROPOSE, .slot = slot.block});
    fixture_finish_round();
    fixture_step((struct replica_event){.kind = REPLICA_PROPOSE});
    fixture_finish_round();
    ck_assert_uint_eq(fixture.head.last, slot.last);
    proposal_clear(&slot);
}

START_TEST(a_series_is_unused_until_its_first_numbered_event)
{
    fixture_open_unused();
    fixture_lead();
    fixture_restart(false);
    fixture_lead();
    ck_assert(series_is_unused(fixture.replica));
    store_numbered_event();
    ck_assert(!series_is_unused(fixture.replica));
    fixture_restart(false);
    fixture_lead();
    ck_assert(!series_is_unused(fixture.replica));
    fixture_close();
}
END_TEST

START_TEST(a_series_is_sealed_when_a_majority_can_never_vote_again)
{
    fixture_open();
    fixture_send_status(2, INCARNATION_2 + 1, (struct ballot){0});
    fixture_run(5000);
    ck_assert_int_ne(fixture.ask[2].kind, ASK_FENCE);
    fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED, .actor = 3});
    fixture_run(1000);
    ck_assert(fixture.ask[2].kind == ASK_FENCE && fixture.ask[2].actor == SERIES);
    fixture_close();
}
END_TEST

START_TEST(no_seal_begins_while_a_member_is_away)
{
    fixture_open();
    fixture.incarnation++; // as if the admission named an earlier incarnation of this node
    fixture_restart(false);
    fixture_step((struct replica_event){.kind = REPLICA_LINK_DOWN, .link_down = {.id = 3}});
    fixture_send_status(2, INCARNATION_2 + 1, (struct ballot){0});
    fixture_run(5000);
    ck_assert_int_ne(fixture.ask[2].kind, ASK_FENCE);
    struct reason why;
    replica_series_why_not(fixture.replica, &why);
    ck_assert_ptr_nonnull(strstr(why.text, "needs every member"));
    fixture_close();
}
END_TEST

START_TEST(a_voter_hands_its_numbered_events_over_before_it_is_retired)
{
    fixture_open();
    fixture_lead();
    ck_assert_int_eq(ask(ASK_FENCE, 1, 0), ANSWER_LATER);
    const uint8_t key[] = {'f', 'e', 'n', 'c', 'e', '/', 0, 1};
    fixture_step((struct replica_event){.kind = REPLICA_SAVED, .saved = {bytes_of(key, 8)}});
    for (int i = 0; i < 4; i++) {
        fixture_run(500);
        fixture_step((struct replica_event){.kind = REPLICA_PROMISED, .promised = {1, 100}});
    }
    ck_assert_int_eq(ask(ASK_FENCE, 1, 0), ANSWER_LATER);
    const struct note_entry entry = {SERIES, fixture.head.last, fixture.head.hash};
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    ck_assert_int_eq(ask(ASK_FENCE, 1, 0), ANSWER_OK);
    fixture_close();
}
END_TEST

// Commands the retirement of an actor whose link has ended. Actor 2 agrees and fences, if it can.
static void retire_absent(uint16_t actor, bool is_forced)
{
    const uint8_t key[] = {'f', 'e', 'n', 'c', 'e', '/', 0, (uint8_t)actor};
    const struct replica_command command = {
        .token = 1, .kind = COMMAND_RETIRE, .actor = actor, .is_forced = is_forced};
    fixture.written = (struct member_event){0};
    fixture_step((struct replica_event){.kind = REPLICA_LINK_DOWN, .link_down = {.id = actor}});
    fixture_step((struct replica_event){.kind = REPLICA_COMMAND, .command = command});
    fixture_send(2, (struct peer_message){PEER_ANSWER, .answer = {.token = fixture.ask[2].token}});
    fixture_run(100);
    fixture_step((struct replica_event){.kind = REPLICA_SAVED, .saved = {bytes_of(key, 8)}});
    fixture_send(2, (struct peer_message){PEER_ANSWER, .answer = {.token = fixture.ask[2].token}});
    fixture_run(11000);
}

// Actor 2 may not hear that actor 3 is retired, and go on acknowledging with it.
START_TEST(a_voter_that_has_a_majority_with_retired_voters_is_retired_only_by_force)
{
    fixture_open();
    retire_absent(3, false);
    ck_assert(fixture.written.kind == MEMBER_RETIRED && fixture.written.actor == 3);
    fixture_tell_member(fixture.written);
    retire_absent(2, false);
    ck_assert_int_eq(fixture.written.actor, 0);
    ck_assert_int_eq(fixture.answered, ERR_TIMEOUT);
    if (_i == 1) { // now actor 2 has no majority without this node
        const struct term_event term = {
            .id = {.counter = 5, .actor = SERIES},
            .voters = {{{1, fixture.incarnation}, {2, INCARNATION_2}}, 2},
        };
        fixture_step((struct replica_event){.kind = REPLICA_TERM_EVENT, .term = term});
    }
    retire_absent(2, _i == 0);
    ck_assert(fixture.written.kind == MEMBER_RETIRED && fixture.written.actor == 2);
    ck_assert_int_eq(fixture.written.is_forced, _i == 0);
    fixture_close();
}
END_TEST

START_TEST(of_two_dead_voters_of_an_unused_series_only_the_first_needs_force)
{
    enum { UNUSED, USED, FIRST_NOT_FORCED };
    fixture_open_unused();
    fixture_lead();
    if (_i == USED) {
        store_numbered_event();
    }
    if (_i != FIRST_NOT_FORCED) {
        cut(2);
    }
    retire_absent(3, _i != FIRST_NOT_FORCED);
    ck_assert_int_eq(fixture.written.actor, 3);
    fixture_tell_member(fixture.written);
    retire_absent(2, false);
    ck_assert_int_eq(fixture.written.actor, _i == UNUSED ? 2 : 0);
    fixture_close();
}
END_TEST

START_TEST(a_voter_needs_force_while_a_linked_node_holds_more_of_an_unused_series)
{
    fixture_open_unused();
    fixture_tell_member(
        (struct member_event){.kind = MEMBER_RETIRED, .actor = 3, .is_forced = true});
    ck_assert_uint_eq(retiring_optional_actor(fixture.replica, 2), 2);
    const struct note_entry entry = {.actor = SERIES, .counter = 50};
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    ck_assert_uint_eq(retiring_optional_actor(fixture.replica, 2), 0);
    fixture_close();
}
END_TEST

START_TEST(an_unused_series_needs_no_voter_to_stay)
{
    const struct replica_command command = {.token = 1, .kind = COMMAND_RETIRE, .actor = 3};
    (_i == 0 ? fixture_open : fixture_open_unused)();
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.flags = NOTE_CANNOT_STORE}});
    fixture_step((struct replica_event){.kind = REPLICA_COMMAND, .command = command});
    for (uint16_t actor = 2; actor <= 3; actor++) {
        const struct peer_answer answer = {.token = fixture.ask[actor].token};
        fixture_send(actor, (struct peer_message){PEER_ANSWER, .answer = answer});
    }
    fixture_run(100);
    ck_assert_int_eq(retiring_is_fenced(fixture.replica, 3), _i == 1);
    fixture_close();
}
END_TEST

START_TEST(the_seal_of_an_unused_series_gives_way_to_a_retirement)
{
    const struct replica_command command = {
        .token = 1, .kind = COMMAND_RETIRE, .actor = 2, .is_forced = true};
    (_i == 0 ? fixture_open : fixture_open_unused)();
    fixture_send_status(2, INCARNATION_2 + 1, (struct ballot){0});
    fixture_send_status(3, INCARNATION_3 + 1, (struct ballot){0});
    fixture_run(1000);
    ck_assert(fixture.ask[2].kind == ASK_FENCE && fixture.ask[2].actor == SERIES);
    fixture_step((struct replica_event){.kind = REPLICA_COMMAND, .command = command});
    ck_assert_int_eq(fixture.answered, _i == 0 ? ERR_BUSY : 0);
    ck_assert_int_eq(retiring_is_fenced(fixture.replica, 2), _i == 1);
    fixture_close();
}
END_TEST

START_TEST(commands_that_could_lose_numbered_events_are_refused)
{
    const struct replica_command commands[] = {
        {.token = 1, .kind = COMMAND_RETIRE, .actor = SERIES, .is_forced = true},
        {.token = 2, .kind = COMMAND_LOST, .actor = SERIES, .first = 1, .last = 200},
    };
    fixture_open();
    fixture_lead();
    fixture_step((struct replica_event){.kind = REPLICA_COMMAND, .command = commands[_i]});
    ck_assert_int_eq(fixture.answered, ERR_INVALID);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADING);
    fixture_close();
}
END_TEST

// Actor 2 stays ahead of this node or behind it. The longer copy has `found` at the lower head.
static void compare_with_second(bool is_ahead, struct hash128 found)
{
    uint64_t head = fixture.head.last;
    const struct note_entry entry = {SERIES, is_ahead ? head + 9 : head - 9, fixture.head.hash};
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    fixture_run(600);
    if (is_ahead) {
        ck_assert(fixture.ask[2].kind == ASK_HEAD && fixture.ask[2].counter == head);
        const struct peer_answer answer = {
            .token = fixture.ask[2].token, .counter = head, .hash = found};
        fixture_send(2, (struct peer_message){PEER_ANSWER, .answer = answer});
        return;
    }
    uint64_t token = link_find(fixture.replica, 2)->comparison.looked_up;
    ck_assert_uint_ne(token, 0);
    fixture_step((struct replica_event){
        .kind = REPLICA_FOUND, .found = {.token = token, .counter = entry.counter, .hash = found}});
}

START_TEST(both_the_longer_and_the_shorter_copy_find_a_fork)
{
    fixture_open();
    fixture_lead();
    const struct hash128 found[] = {{{1}}, fixture.head.hash, {{0}}}; // other, same, swept
    bool is_forked = _i / 2 == 0;
    compare_with_second(_i % 2, found[_i / 2]);
    struct replica_member verdict = {0};
    link_verify(fixture.replica, link_find(fixture.replica, 2), &verdict);
    ck_assert_int_eq(verdict.verified == VERIFIED_DIVERGED, is_forked);
    ck_assert_int_eq(fixture_status().phase, is_forked ? SERIES_LEADERLESS : SERIES_LEADING);
    const struct alarm_set *alarms = replica_alarms(fixture.replica);
    ck_assert_uint_eq(alarms->count, is_forked);
    ck_assert(!is_forked || alarms->alarms[0].kind == ALARM_FORKED_STRAND);
    fixture_close();
}
END_TEST

START_TEST(a_lower_answer_shows_a_fork)
{
    bool is_sealed = _i & 1;
    bool is_zero = _i & 2;
    fixture_open();
    fixture_lead();
    uint64_t head = fixture.head.last;
    const struct note_entry entry = {SERIES, head + 9, {{2}}};
    if (is_sealed) {
        fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED,
                                                  .actor = SERIES,
                                                  .seal = entry.counter,
                                                  .seal_hash = entry.hash});
    }
    fixture_send(2, (struct peer_message){PEER_NOTE, .note = {.entries = &entry, .count = 1}});
    fixture_run(600);
    ck_assert(fixture.ask[2].kind == ASK_HEAD && fixture.ask[2].counter == head);
    const struct peer_answer answer = {
        .token = fixture.ask[2].token, .counter = is_zero ? 0 : head - 1, .hash = {{!is_zero}}};
    fixture_send(2, (struct peer_message){PEER_ANSWER, .answer = answer});
    ck_assert_ptr_nonnull(strand_limit_of(fixture.replica, SERIES, LIMIT_FORKED));
    ck_assert_uint_ne(series_diverged_member(fixture.replica, SERIES), 0);
    fixture_close();
}
END_TEST

START_TEST(a_seal_leaves_the_quarantine_to_the_history_that_it_drops)
{
    fixture_open();
    fixture_lead();
    compare_with_second(false, (struct hash128){{1}});
    bool is_ours = _i == 0;
    fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED,
                                              .actor = SERIES,
                                              .seal = fixture.head.last - (is_ours ? 0 : 9),
                                              .seal_hash = fixture.head.hash});
    fixture_run(1000);
    ck_assert_uint_eq(replica_alarms(fixture.replica)->count, !is_ours);
    ck_assert_int_eq(replica_send_limit(fixture.replica, SERIES) == fixture.head.last, is_ours);
    fixture_close();
}
END_TEST

// Returns the text of the alarm no_leader, or NULL if it is not raised.
static const char *no_leader_alarm(void)
{
    const struct alarm_set *set = replica_alarms(fixture.replica);
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == ALARM_NO_LEADER) {
            return set->alarms[i].text.text;
        }
    }
    return NULL;
}

START_TEST(a_minute_without_a_leader_raises_an_alarm)
{
    fixture_open();
    fixture_run(59000); // the other voters have sent no status
    ck_assert_ptr_null(no_leader_alarm());
    fixture_run(2000);
    ck_assert_ptr_nonnull(no_leader_alarm());
    ck_assert_ptr_nonnull(strstr(no_leader_alarm(), "reaches 1 of 3 voters"));
    if (_i == 0) {
        fixture_lead();
    } else if (_i == 1) {
        fixture_send_status(2, INCARNATION_2, (struct ballot){.round = 1});
    } else {
        fixture_tell_member((struct member_event){.kind = MEMBER_RETIRED, .actor = SERIES});
    }
    ck_assert_ptr_null(no_leader_alarm());
    fixture_run(61000);
    ck_assert_ptr_null(no_leader_alarm());
    fixture_close();
}
END_TEST

START_TEST(an_unused_series_lacks_its_leader_without_an_alarm_until_a_client_waits)
{
    fixture_open_unused();
    fixture_run(NO_LEADER_ALARM_MS + 1000);
    const struct note_entry newer_term = {.actor = SERIES, .counter = 50};
    fixture_send(3, (struct peer_message){PEER_NOTE, .note = {.entries = &newer_term, .count = 1}});
    ck_assert_ptr_null(no_leader_alarm());
    fixture_step((struct replica_event){.kind = REPLICA_WANT_SERIES});
    fixture_run(10000);
    ck_assert_ptr_nonnull(no_leader_alarm());
    fixture_lead();
    ck_assert_ptr_null(no_leader_alarm());
    cut(2);
    cut(3);
    fixture_run(NO_LEADER_ALARM_MS + 1000);
    ck_assert_ptr_null(no_leader_alarm());
    fixture_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("series");
    suite_add(suite, a_series_needs_the_consent_of_every_member);
    suite_add(suite, consents_do_not_outlive_a_change_of_members);
    suite_add(suite, a_member_consents_to_one_series_only);
    suite_add(suite, a_series_is_sealed_when_a_majority_can_never_vote_again);
    suite_add(suite, no_seal_begins_while_a_member_is_away);
    suite_add(suite, a_voter_hands_its_numbered_events_over_before_it_is_retired);
    suite_add_loop(suite, a_voter_that_has_a_majority_with_retired_voters_is_retired_only_by_force,
                   0, 2);
    suite_add_loop(suite, both_the_longer_and_the_shorter_copy_find_a_fork, 0, 6);
    suite_add_loop(suite, a_lower_answer_shows_a_fork, 0, 4);
    suite_add_loop(suite, a_seal_leaves_the_quarantine_to_the_history_that_it_drops, 0, 2);
    suite_add_loop(suite, commands_that_could_lose_numbered_events_are_refused, 0, 2);
    suite_add_loop(suite, a_minute_without_a_leader_raises_an_alarm, 0, 3);
    suite_add(suite, a_member_that_has_consented_expects_a_leader_for_a_while);
    suite_add(suite, three_connected_members_choose_voters_without_a_client);
    suite_add_loop(suite, no_voters_are_chosen_unless_three_members_are_ready, 0, 4);
    suite_add(suite, a_refused_choice_is_repeated_at_a_falling_rate);
    suite_add(suite, a_series_is_unused_until_its_first_numbered_event);
    suite_add(suite, a_voter_needs_force_while_a_linked_node_holds_more_of_an_unused_series);
    suite_add(suite, an_unused_series_lacks_its_leader_without_an_alarm_until_a_client_waits);
    suite_add_loop(suite, of_two_dead_voters_of_an_unused_series_only_the_first_needs_force, 0, 3);
    suite_add_loop(suite, an_unused_series_needs_no_voter_to_stay, 0, 2);
    suite_add_loop(suite, the_seal_of_an_unused_series_gives_way_to_a_retirement, 0, 2);
    return check_main(suite);
}
