// Strands that fork: found, kept apart from the last common chunk on, and rescued.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/model/cluster/cut_record.h"
#include "proto/model/cluster/spare_record.h"
#include "replication/replica_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/running_network.h"

static const char *alarm_text(const struct network *network, int node, const char *code)
{
    const struct replica *replica = network->nodes[node].replica;
    for (uint32_t i = 0; i < replica_alarms(replica)->count; i++) {
        if (strcmp(alarm_code(replica_alarms(replica)->alarms[i].kind), code) == 0) {
            return replica_alarms(replica)->alarms[i].text.text;
        }
    }
    return NULL;
}

static void command(struct network *network, int node, struct replica_command command)
{
    network->nodes[node].has_answer = false;
    command.token = 77;
    struct replica_event event = {.kind = REPLICA_COMMAND, .command = command};
    network_step(network, node, &event);
}

static bool third_has_answer(struct network *network)
{
    return network->nodes[2].has_answer;
}

static bool first_has_answer(struct network *network)
{
    return network->nodes[0].has_answer;
}

// All know where; node 2's copy of its own strand, actor 3, is another behind `common` of `length`.
static bool is_quarantined_everywhere(struct network *network)
{
    for (int i = 0; i < 3; i++) {
        const char *text = alarm_text(network, i, "forked_strand");
        if (!text || !strstr(text, "forked after")) {
            return false;
        }
    }
    return true;
}

// Node 2 is stopped, and has other chunks of its strand after the first `common` ones.
static struct network *network_with_branch(uint32_t length, uint32_t common)
{
    struct network *network = network_of(3);
    for (uint32_t i = 0; i < length; i++) {
        network->nodes[2].clock += i % 7 == 0 ? 1000 : 0;
        network_produce(network, 2, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 2);
    network->nodes[2].branch[3] = 1;
    network->nodes[2].common[3] = common > 0 ? network->strands[3].counters[common - 1] : 0;
    return network;
}

// The other nodes have the chunks after `swept_after`, up to `swept_last`, as one empty range.
static struct network *forked_and_swept(uint32_t length, uint32_t common, uint32_t swept_after,
                                        uint32_t swept_last)
{
    struct network *network = network_with_branch(length, common);
    for (int i = 0; i < 2 && swept_last > 0; i++) {
        network->nodes[i].swept_first = network->strands[3].counters[swept_after];
        network->nodes[i].swept_end = network->strands[3].counters[swept_last - 1];
    }
    network_start(network, 2);
    ck_assert(network_run_until(network, is_quarantined_everywhere, 20000));
    return network;
}

static struct network *forked(uint32_t length, uint32_t common)
{
    return forked_and_swept(length, common, 0, 0);
}

// The end of the last common chunk that is not inside an empty range of either side.
static uint64_t last_comparable(const struct network *network, uint32_t common)
{
    uint64_t ours = network->nodes[2].swept_chunks;
    uint64_t theirs = network->nodes[0].swept_chunks;
    uint64_t inside = (ours & ours >> 1) | (theirs & theirs >> 1);
    while (common > 0 && inside >> (common - 1) & 1) {
        common--;
    }
    return common > 0 ? network->strands[3].counters[common - 1] : 0;
}

START_TEST(the_search_for_a_fork_finds_common_chunks_between_empty_ranges)
{
    enum { LENGTH = 30, ROUNDS = 40 };
    struct random random;
    random_init(&random, test_seed());
    for (int round = 0; round < ROUNDS; round++) {
        uint32_t common = (uint32_t)random_below(&random, LENGTH);
        struct network *network = network_with_branch(LENGTH, common);
        uint64_t all = ((uint64_t)1 << LENGTH) - 1;
        uint64_t theirs = random_u64(&random);
        theirs |= random_u64(&random);
        network->nodes[0].swept_chunks = network->nodes[1].swept_chunks = theirs & all;
        network->nodes[2].swept_chunks = round % 2 ? random_u64(&random) & all : 0;
        network_start(network, 2);
        ck_assert(network_run_until(network, is_quarantined_everywhere, 20000));
        for (int i = 0; i < 3; i++) {
            ck_assert_uint_eq(replica_send_limit(network->nodes[i].replica, 3),
                              last_comparable(network, common));
        }
        network_free(network);
    }
}
END_TEST

START_TEST(the_search_for_a_fork_passes_an_empty_range_on_either_side)
{
    for (uint32_t common = 4; common < 20; common += 14) {
        struct network *network = forked_and_swept(20, common, 5, 17);
        for (int i = 0; i < 3; i++) {
            ck_assert_uint_eq(replica_send_limit(network->nodes[i].replica, 3),
                              network->nodes[2].common[3]);
        }
        network_free(network);
    }
}
END_TEST

START_TEST(last_common_chunk_is_found)
{
    for (uint32_t common = 0; common < 20; common += 3) {
        struct network *network = forked(20, common);
        for (int i = 0; i < 3; i++) {
            ck_assert_uint_eq(replica_send_limit(network->nodes[i].replica, 3),
                              network->nodes[2].common[3]);
            ck_assert_int_eq(may_produce(network, i), i != 2);
        }
        network_free(network);
    }
}
END_TEST

static bool owner_is_quarantined(struct network *network)
{
    const char *text = alarm_text(network, 2, "forked_strand");
    return text && strstr(text, "forked after");
}

START_TEST(owner_that_went_on_alone_finds_others_behind_it)
{
    struct network *network = network_of(3);
    for (uint32_t i = 0; i < 10; i++) {
        network_produce(network, 2, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
    }
    for (int i = 0; i < 2; i++) {
        network->nodes[i].held[3] -= 3; // less than the owner, and behind the 4th other events
    }
    network->nodes[2].branch[3] = 1;
    network->nodes[2].common[3] = network->strands[3].counters[3];
    for (int i = 0; i < 3; i++) {
        network_start(network, i);
    }
    ck_assert(network_run_until(network, owner_is_quarantined, 20000));
    ck_assert(!may_produce(network, 2));
    ck_assert_uint_eq(replica_send_limit(network->nodes[2].replica, 3),
                      network->nodes[2].common[3]);
    network_free(network);
}
END_TEST

START_TEST(reverted_owner_whose_head_is_in_a_lost_range_fetches_its_strand_back)
{
    struct network *network = network_of(3);
    for (uint32_t i = 0; i < 10; i++) {
        network_produce(network, 2, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 2);
    network->nodes[2].held[3] = 5;
    for (int i = 0; i < 2; i++) {
        network->nodes[i].swept_first = network->strands[3].counters[2];
        network->nodes[i].swept_end = network->strands[3].counters[7];
    }
    network_start(network, 2);
    network_run(network, 20000);
    ck_assert_ptr_null(alarm_text(network, 2, "forked_strand"));
    ck_assert(network_is_level(network) && all_produce(network));
    network_free(network);
}
END_TEST

static bool owner_searches(struct network *network)
{
    return fork_search_of(network->nodes[2].replica, 3) != NULL;
}

START_TEST(search_ends_when_the_only_member_with_the_other_history_is_retired)
{
    struct network *network = network_with_branch(20, 4);
    network_stop(network, 0);
    network->nodes[0].held[3] = 4;
    network->is_dark_actor[3] = true; // this network ignores the limits of senders
    network_start(network, 2);
    ck_assert(network_run_until(network, owner_searches, 20000));
    network_stop(network, 1);
    network_start(network, 0);
    network_run(network, 20000);
    ck_assert(owner_searches(network) && !may_produce(network, 2));
    const struct member_event retired = {
        .kind = MEMBER_RETIRED, .actor = 2, .seal = network_held(network, 0, 2)};
    network_produce(network, 0, &retired);
    ck_assert(network_run_until(network, owner_is_quarantined, 20000));
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    network_run(network, 20000);
    ck_assert_uint_eq(network->nodes[2].reissued, 3);
    ck_assert_uint_eq(network->nodes[2].reissued_above, network->nodes[2].common[3]);
    network_free(network);
}
END_TEST

START_TEST(quarantine_survives_a_restart)
{
    struct network *network = forked(10, 4);
    uint64_t common = network->nodes[2].common[3];
    network_stop(network, 0);
    network_stop(network, 1);
    network_stop(network, 2);
    for (int i = 0; i < 3; i++) {
        network_start(network, i);
        ck_assert_uint_eq(replica_send_limit(network->nodes[i].replica, 3), common);
    }
    ck_assert(!may_produce(network, 2));
    network_free(network);
}
END_TEST

static bool is_rescued(struct network *network)
{
    return network->nodes[2].actor != 3 && all_produce(network);
}

START_TEST(rescue_gives_a_new_actor_and_issues_the_branch_again)
{
    struct network *network = forked(10, 4);
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(network_run_until(network, third_has_answer, 60000));
    ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    uint16_t actor = network->nodes[2].actor;
    ck_assert_uint_eq(actor, 4);
    ck_assert_uint_eq(network->nodes[2].reissued, 3);
    ck_assert_uint_eq(network->nodes[2].reissued_above, network->nodes[2].common[3]);
    ck_assert_uint_eq(network->strands[actor].length, 6);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert(network_run_until(network, network_is_level, 20000));
    for (int i = 0; i < 2; i++) {
        ck_assert_uint_eq(network->nodes[i].held[3], 10); // their branch stays
        struct replica_member member = {0};
        for (uint32_t k = 0; k < replica_members_count(network->nodes[i].replica); k++) {
            struct replica_member each = {0};
            replica_member_at(network->nodes[i].replica, k, &each);
            member = each.actor == 3 ? each : member;
        }
        ck_assert_int_eq(member.state, MEMBER_GONE);
        ck_assert_uint_eq(member.seal, network->strands[3].counters[9]);
        ck_assert_ptr_null(alarm_text(network, i, "forked_strand"));
        ck_assert_uint_eq(replica_send_limit(network->nodes[i].replica, 3), member.seal);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_produce(network, 2, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_free(network);
}
END_TEST

START_TEST(repeated_seal_leaves_the_advice_to_restart_after_a_rescue)
{
    struct network *network = forked(10, 4);
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(network_run_until(network, third_has_answer, 60000));
    // The branch ends above this seal.
    const struct member_event repeated = {.kind = MEMBER_RETIRED, .actor = 3, .seal = 1};
    membership_of_actor(&network->nodes[2].replica->members, 3)->seal = repeated.seal;
    network_produce(network, 0, &repeated);
    network_run(network, 1000);
    ck_assert_ptr_nonnull(alarm_text(network, 2, "forked_strand"));
    network_free(network);
}
END_TEST

START_TEST(rescue_goes_on_after_a_crash)
{
    struct random random;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(50); round++) {
        struct network *network = forked(6, 2);
        command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
        network_run(network, (int64_t)random_below(&random, 200));
        network_stop(network, 2);
        network_start(network, 2);
        network_run(network, 10000);
        if (network->nodes[2].actor == 3) {
            command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
        }
        ck_assert(network_run_until(network, is_rescued, 60000));
        ck_assert_uint_gt(network->strands[network->nodes[2].actor].length, 3);
        network_free(network);
    }
}
END_TEST

static bool third_reissues(struct network *network)
{
    return network->nodes[2].reissued != 0;
}

static struct network *crashed_in_reissue(void)
{
    struct network *network = forked(10, 4);
    network->nodes[2].is_reissue_slow = true;
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(network_run_until(network, third_reissues, 60000));
    network_stop(network, 2);
    network->nodes[2].reissued = 0;
    return network;
}

START_TEST(rescue_that_restarts_alone_waits_for_the_removals_of_a_member)
{
    struct network *network = crashed_in_reissue();
    network_stop(network, 0);
    network_stop(network, 1);
    network_start(network, 2);
    network_run(network, 20000);
    ck_assert_uint_eq(network->nodes[2].reissued, 0);
    ck_assert_ptr_nonnull(strstr(alarm_text(network, 2, "forked_strand"), "rescue continues"));
    network_start(network, 0);
    network_produce(network, 0, NULL);
    ck_assert(network_run_until(network, third_reissues, 20000));
    ck_assert_uint_eq(network_held(network, 2, 1), network_held(network, 0, 1));
    network_free(network);
}
END_TEST

START_TEST(restarted_rescue_does_not_log_the_advice_to_rescue)
{
    struct network *network = crashed_in_reissue();
    const struct network_node *node = &network->nodes[2];
    struct replica_address peers[PEER_ADDRESSES_MAX];
    const struct replica_config config = network_config(network, 2, peers);
    struct replica *replica;
    bool is_logged = false;
    ck_assert_int_eq(replica_new(&config, &replica), 0);
    for (uint32_t i = 0; i <= node->records_count; i++) {
        struct replica_event event = {.kind = REPLICA_START};
        if (i < node->records_count) {
            const struct network_record *record = &node->records[i];
            event.kind = REPLICA_RECORD_FOUND;
            event.record.key = bytes_of(record->key, record->key_length);
            event.record.value = bytes_of(record->value, record->value_length);
        }
        ck_assert_int_eq(replica_step(replica, &event, &network->actions), 0);
        for (uint32_t k = 0; k < network->actions.count; k++) {
            const struct replica_action *action = &network->actions.items[k];
            const char *text = action->kind == REPLICA_REPORT ? action->report.text.text : "";
            ck_assert_ptr_null(strstr(text, "weir cluster rescue"));
            is_logged |= strstr(text, "rescue continues") != NULL;
        }
    }
    ck_assert(is_logged);
    replica_free(replica);
    network_free(network);
}
END_TEST

START_TEST(rescue_keeps_the_fork_of_an_actor_that_is_retired_meanwhile)
{
    struct network *network = crashed_in_reissue();
    network->nodes[2].held[3] = 7; // the branch ends below the seal
    const struct member_event retired = {
        .kind = MEMBER_RETIRED, .actor = 3, .seal = network_held(network, 0, 3)};
    network_produce(network, 0, &retired);
    network_start(network, 2);
    ck_assert(network_run_until(network, third_reissues, 20000));
    ck_assert_uint_eq(network->nodes[2].reissued_above, network->nodes[2].common[3]);
    network_free(network);
}
END_TEST

START_TEST(restored_directory_is_rescued)
{
    struct network *network = network_of(3);
    struct network_node *node = &network->nodes[2];
    struct network_node backup = *node;
    network_produce(network, 2, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 2);
    network_start(network, 2);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_stop(network, 2);
    node->run = backup.run;
    memcpy(node->runs, backup.runs, sizeof node->runs);
    node->runs_count = backup.runs_count;
    node->run.number--;
    node->held[3] = 0;
    network_start(network, 2);
    network_run(network, 8000);
    ck_assert(!may_produce(network, 2));
    ck_assert_ptr_nonnull(alarm_text(network, 2, "copy"));
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(network_run_until(network, third_has_answer, 60000));
    ck_assert_msg(node->answer == 0, "%s", node->answer_text.text);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_eq(node->actor, 4);
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_ptr_null(alarm_text(network, 2, "copy"));
    ck_assert_ptr_null(alarm_text(network, 0, "copy"));
    network_produce(network, 2, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_free(network);
}
END_TEST

// What the log of node 2 does at its next start: its branch of the strand of actor 3 goes.
static void cut_branch(struct network *network)
{
    struct network_node *node = &network->nodes[2];
    uint64_t counter = UINT64_MAX;
    for (uint32_t i = 0; i < node->records_count; i++) {
        const struct network_record *record = &node->records[i];
        bool is_it = record->key_length == CUT_RECORD_KEY_BYTES &&
                     memcmp(record->key, CUT_RECORD_KEY "\0\3", record->key_length) == 0;
        counter = is_it ? load_be64(record->value) : counter;
    }
    ck_assert_uint_eq(counter, node->common[3]);
    while (network_held(network, 2, 3) > counter) {
        node->held[3]--;
    }
    node->branch[3] = 0;
}

static bool has_other_branch(struct network *network)
{
    return network->nodes[2].held[3] == 10 && !alarm_text(network, 2, "forked_strand") &&
           !alarm_text(network, 2, "sealed_tail");
}

START_TEST(original_restarts_while_its_copy_is_linked)
{
    struct network *network = network_of(3);
    const struct network_node *original = &network->nodes[1];
    struct network_node *copy = &network->nodes[2];
    network_stop(network, 1);
    network_stop(network, 2);
    copy->node = original->node;
    copy->actor = original->actor;
    copy->run = original->run;
    copy->runs_count = original->runs_count;
    memcpy(copy->runs, original->runs, sizeof copy->runs);
    network_start(network, 1);
    network_run(network, 3000);
    network_start(network, 2);
    network_run(network, 3000);
    network_stop(network, 1);
    network_start(network, 1);
    network_run(network, 15000);
    ck_assert(!may_produce(network, 2));
    uint64_t before = network_held(network, 0, original->actor);
    network_produce(network, 1, NULL);
    network_stop(network, 2);
    network_run(network, 5000);
    ck_assert_uint_gt(network_held(network, 0, original->actor), before);
    network_free(network);
}
END_TEST

START_TEST(reverted_copy_that_went_on_alone_is_rescued_with_its_branch)
{
    struct network *network = network_of(3);
    struct network_node *node = &network->nodes[2];
    struct network_node snapshot = *node;
    for (uint32_t i = 0; i < 10; i++) {
        network_produce(network, 2, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 2);
    network_start(network, 2);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_stop(network, 2);
    node->run = snapshot.run;
    memcpy(node->runs, snapshot.runs, sizeof node->runs);
    node->runs_count = snapshot.runs_count;
    node->run.number--;
    node->held[3] = 7; // less than the others, and behind the 4th other events
    node->branch[3] = 1;
    node->common[3] = network->strands[3].counters[3];
    network_start(network, 2);
    ck_assert(network_run_until(network, owner_is_quarantined, 20000));
    ck_assert_ptr_nonnull(alarm_text(network, 2, "copy"));
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(network_run_until(network, third_has_answer, 60000));
    ck_assert_msg(node->answer == 0, "%s", node->answer_text.text);
    ck_assert_uint_eq(node->reissued_above, node->common[3]);
    ck_assert_uint_eq(network->strands[node->actor].length, 3);
    ck_assert_ptr_nonnull(strstr(alarm_text(network, 2, "forked_strand"), "Restart"));
    command(network, 2,
            (struct replica_command){.kind = COMMAND_LOST,
                                     .actor = 3,
                                     .first = network->strands[3].counters[6] + 1,
                                     .last = network->strands[3].counters[9]});
    ck_assert(third_has_answer(network));
    ck_assert_int_eq(node->answer, ERR_INVALID); // the others hold that
    network_stop(network, 2);
    cut_branch(network);
    network_start(network, 2);
    ck_assert(network_run_until(network, has_other_branch, 20000));
    network_free(network);
}
END_TEST

// Node 2 has issued three events alone, after one that all hold. The others are stopped.
static struct network *with_unconfirmed_events(void)
{
    struct network *network = network_of(3);
    network_produce(network, 2, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
    }
    network_start(network, 2);
    ck_assert(network_run_until(network, all_produce, 60000));
    for (int i = 0; i < 3; i++) {
        network_produce(network, 2, NULL);
    }
    network_run(network, 100);
    return network;
}

START_TEST(head_inside_swept_unconfirmed_events_is_a_fork_unless_they_were_sent)
{
    for (int variant = 0; variant < 8; variant++) {
        bool was_linked = variant & 1;
        bool restarts = variant & 2;
        bool is_newer = variant & 4; // the swept events were issued after that link
        struct network *network = with_unconfirmed_events();
        const struct network_strand *strand = &network->strands[3];
        if (was_linked) {
            network->is_dark_actor[3] = true;
            network_start(network, 0);
            network_run(network, 3000);
            ck_assert_int_eq(network_links(network, 2), 1);
            network_stop(network, 0);
        }
        if (restarts) {
            network_stop(network, 2);
            network_start(network, 2);
        }
        network_run(network, 10000);
        for (int i = 0; is_newer && i < 3; i++) {
            network_produce(network, 2, NULL);
        }
        network_run(network, 100);
        network->is_dark_actor[3] = false;
        network->nodes[0].held[3] = strand->length - 2;
        network->nodes[2].swept_first = strand->counters[strand->length - 3];
        network->nodes[2].swept_end = strand->counters[strand->length - 1];
        network_start(network, 0);
        network_run(network, 10000);
        ck_assert_int_eq(may_produce(network, 2), was_linked && !is_newer);
        network_free(network);
    }
}
END_TEST

START_TEST(link_to_a_lagging_member_hides_no_fork_in_swept_events)
{
    struct network *network = with_unconfirmed_events();
    const struct network_strand *strand = &network->strands[3];
    network->is_dark_actor[3] = true;
    network->nodes[2].cannot_dial = true; // so no second link comes and goes
    network_start(network, 1);
    network_run(network, 500);
    ck_assert_int_eq(network_links(network, 2), 1);
    network->nodes[0].held[3] = strand->length - 2;
    network->nodes[2].swept_first = strand->counters[strand->length - 3];
    network->nodes[2].swept_end = strand->counters[strand->length - 1];
    network_start(network, 0);
    network_run(network, 10000);
    ck_assert(!may_produce(network, 2));
    network_free(network);
}
END_TEST

// The rescue has begun without node 0, which lacks so many of the three events.
static struct network *rescuing_unconfirmed_events(uint32_t lacking)
{
    struct network *network = with_unconfirmed_events();
    struct network_node *node = &network->nodes[2];
    network_stop(network, 2);
    network->nodes[0].held[3] = network->strands[3].length - lacking;
    node->run.number = 0; // the members remember another first run
    node->runs_count = 0;
    network_start(network, 2);
    network_start(network, 1);
    network_run(network, 20000);
    ck_assert_ptr_nonnull(alarm_text(network, 2, "copy"));
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    uint64_t common = network_held(network, 1, 3);
    ck_assert_uint_eq(replica_send_limit(node->replica, 3), common);
    network->is_dark_actor[3] = true; // this network does not heed the limit
    network_start(network, 0);
    return network;
}

static bool third_has_new_actor(struct network *network)
{
    return network->nodes[2].actor != 3;
}

// The deletion of the record of spared events can overtake the record of the rescue.
static void crash_without_spare_record(struct network *network)
{
    struct network_node *node = &network->nodes[2];
    network->is_dark_actor[2] = true; // the rescue waits for this event
    network_produce(network, 1, NULL);
    ck_assert(network_run_until(network, third_has_new_actor, 60000));
    ck_assert_int_eq(node->replica->forking.rescue.phase, RESCUE_ADMITTING);
    network_stop(network, 2);
    for (uint32_t i = 0; i < node->records_count; i++) {
        struct network_record *record = &node->records[i];
        if (bytes_equal(bytes_of(record->key, record->key_length),
                        bytes_of_text(SPARE_RECORD_KEY))) {
            free(record->value);
            *record = node->records[--node->records_count];
            break;
        }
    }
    network->is_dark_actor[2] = false;
    network_start(network, 2);
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
}

START_TEST(rescue_issues_unconfirmed_events_again_unless_a_member_has_them)
{
    for (int variant = 0; variant < 4; variant++) {
        bool is_shared = variant & 1;
        struct network *network = rescuing_unconfirmed_events(is_shared ? 1 : 3);
        struct network_node *node = &network->nodes[2];
        uint64_t common = network_held(network, 1, 3);
        if (variant & 2) {
            crash_without_spare_record(network);
        }
        ck_assert(network_run_until(network, third_has_answer, 60000));
        ck_assert_msg(node->answer == 0, "%s", node->answer_text.text);
        ck_assert_uint_eq(node->reissued, is_shared ? 0 : 3);
        ck_assert_uint_eq(replica_send_limit(node->replica, 3),
                          is_shared ? network_held(network, 2, 3) : common);
        network_free(network);
    }
}
END_TEST

START_TEST(rescue_compares_before_an_empty_range_in_which_a_copy_ends)
{
    for (int variant = 0; variant < 3; variant++) {
        bool is_ours = variant < 2;     // otherwise the member has the range, and the longer copy
        bool has_earlier = variant > 0; // an unconfirmed event precedes the range
        struct network *network = rescuing_unconfirmed_events(is_ours);
        struct network_node *node = &network->nodes[2];
        uint32_t confirmed = network->nodes[1].held[3];
        crash_without_spare_record(network);
        network_stop(network, 2);
        node->held[3] -= !is_ours;
        network->nodes[is_ours ? 2 : 0].swept_chunks = (has_earlier ? 6U : 7U) << confirmed;
        network_start(network, 2);
        ck_assert(network_run_until(network, third_reissues, 60000));
        ck_assert_uint_eq(node->reissued_above,
                          network->strands[3].counters[confirmed - 1 + has_earlier]);
        network_free(network);
    }
}
END_TEST

START_TEST(restarted_rescue_does_not_take_another_history_for_its_own)
{
    for (int variant = 0; variant < 3; variant++) { // the member has as much, less, or more
        struct network *network = rescuing_unconfirmed_events(variant == 1);
        struct network_node *node = &network->nodes[2];
        crash_without_spare_record(network);
        network_stop(network, 2);
        node->held[3] -= variant == 2;
        node->branch[3] = 1;
        // In the first variant, the member shares one of the unconfirmed events.
        node->common[3] = network->strands[3].counters[network->nodes[1].held[3] - (variant > 0)];
        network_start(network, 2);
        ck_assert(network_run_until(network, third_reissues, 60000));
        ck_assert_uint_eq(node->reissued_above, node->common[3]);
        network_free(network);
    }
}
END_TEST

START_TEST(sound_strand_is_not_rescued)
{
    struct network *network = network_of(3);
    command(network, 2, (struct replica_command){.kind = COMMAND_RESCUE});
    ck_assert(third_has_answer(network));
    ck_assert_int_eq(network->nodes[2].answer, ERR_INVALID);
    ck_assert(may_produce(network, 2));
    network_free(network);
}
END_TEST

START_TEST(lost_range_is_hollow_on_every_node)
{
    struct network *network = network_of(3);
    command(network, 0,
            (struct replica_command){.kind = COMMAND_LOST, .actor = 2, .first = 5, .last = 4});
    ck_assert_int_eq(network->nodes[0].answer, ERR_INVALID);
    const struct replica_command lost = {.kind = COMMAND_LOST, .actor = 2, .first = 5, .last = 9};
    command(network, 0, lost);
    ck_assert_int_eq(network->nodes[0].answer, ERR_INVALID); // its own node says: never issued
    network_block(network, 0, 1, true);
    network_run(network, 3000);
    command(network, 0, lost);
    ck_assert(network_run_until(network, first_has_answer, 1000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    network_run(network, 1000);
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(network->nodes[i].hollowed, 1);
    }
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("forking");
    suite_add(suite, the_search_for_a_fork_finds_common_chunks_between_empty_ranges);
    suite_add(suite, the_search_for_a_fork_passes_an_empty_range_on_either_side);
    suite_add(suite, last_common_chunk_is_found);
    suite_add(suite, owner_that_went_on_alone_finds_others_behind_it);
    suite_add(suite, search_ends_when_the_only_member_with_the_other_history_is_retired);
    suite_add(suite, quarantine_survives_a_restart);
    suite_add(suite, reverted_owner_whose_head_is_in_a_lost_range_fetches_its_strand_back);
    suite_add(suite, rescue_gives_a_new_actor_and_issues_the_branch_again);
    suite_add(suite, repeated_seal_leaves_the_advice_to_restart_after_a_rescue);
    suite_add(suite, rescue_goes_on_after_a_crash);
    suite_add(suite, rescue_that_restarts_alone_waits_for_the_removals_of_a_member);
    suite_add(suite, restarted_rescue_does_not_log_the_advice_to_rescue);
    suite_add(suite, rescue_keeps_the_fork_of_an_actor_that_is_retired_meanwhile);
    suite_add(suite, restored_directory_is_rescued);
    suite_add(suite, original_restarts_while_its_copy_is_linked);
    suite_add(suite, reverted_copy_that_went_on_alone_is_rescued_with_its_branch);
    suite_add(suite, head_inside_swept_unconfirmed_events_is_a_fork_unless_they_were_sent);
    suite_add(suite, link_to_a_lagging_member_hides_no_fork_in_swept_events);
    suite_add(suite, rescue_issues_unconfirmed_events_again_unless_a_member_has_them);
    suite_add(suite, rescue_compares_before_an_empty_range_in_which_a_copy_ends);
    suite_add(suite, restarted_rescue_does_not_take_another_history_for_its_own);
    suite_add(suite, sound_strand_is_not_rescued);
    suite_add(suite, lost_range_is_hollow_on_every_node);
    return check_main(suite);
}
