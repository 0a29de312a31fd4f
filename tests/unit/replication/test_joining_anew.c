// A restored backup: it founds a cluster of its own, which the old one does not notice, or joins
// the one that it is from.

#include <stdlib.h>
#include <string.h>

#include "proto/model/cluster/cut_record.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/replica_network.h"

enum { OLD = 2, RESTORED = 2, FRESH = 3, COUNT = 4, SOON_MS = 30000, UNHEARD = 1 << 30 };

// Nodes 0 and 1 are members and hold the same, node 2 has a backup of it, node 3 is new.
static struct network *network_with_backup(uint64_t seed)
{
    struct network *network = network_new(COUNT, seed, true);
    for (int i = OLD; i < COUNT; i++) {
        struct network_node *node = &network->nodes[i];
        node->actor = 0;
        node->cluster = (struct uuid){{0}};
        memset(node->held, 0, sizeof node->held);
        network->strands[1].events[i - 1].kind = 0; // its admission
    }
    network_start(network, 0);
    network_start(network, 1);
    network_run(network, 6000);
    ck_assert(may_produce(network, 0) && may_produce(network, 1));
    network_produce(network, 0, NULL);
    network_produce(network, 1, NULL);
    network_run(network, 1000);
    struct network_node *backup = &network->nodes[RESTORED];
    memcpy(backup->held, network->nodes[0].held, sizeof backup->held);
    backup->clock = network->nodes[0].clock;
    backup->clock_unheard = UNHEARD;
    return network;
}

static bool are_two_clusters(struct network *network)
{
    const struct network_node *restored = &network->nodes[RESTORED];
    const struct network_node *fresh = &network->nodes[FRESH];
    return may_produce(network, RESTORED) && may_produce(network, FRESH) &&
           uuid_equal(&restored->cluster, &fresh->cluster) &&
           replica_active_count(restored->replica) == 2 &&
           replica_active_count(fresh->replica) == 2 &&
           memcmp(restored->held, fresh->held, sizeof restored->held) == 0;
}

// The identity of a backup is written when it has an actor: until then each start is its first.
static void restart_node(struct network *network, int node)
{
    network_stop(network, node);
    if (node == RESTORED && network->nodes[node].actor == 0) {
        network->nodes[node].run.number = 0;
    }
    network_start(network, node);
}

START_TEST(backup_founds_a_cluster_whatever_happens)
{
    struct random random;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(200); round++) {
        struct network *network = network_with_backup(random_u64(&random));
        for (int old = 0; old < OLD; old++) {
            network_block(network, old, FRESH, true);
            network->nodes[old].cannot_dial = true; // they were given the address of a new node
        }
        uint64_t links_up = network->nodes[0].links_up + network->nodes[1].links_up;
        uint64_t clock = network->nodes[RESTORED].clock;
        network_start(network, RESTORED);
        network_start(network, FRESH);
        for (int i = 0; i < 5; i++) {
            network_run(network, (int64_t)random_below(&random, 40));
            restart_node(network, random_below(&random, 4) == 0 ? FRESH : RESTORED);
        }
        ck_assert(network_run_until(network, are_two_clusters, SOON_MS));
        const struct network_node *restored = &network->nodes[RESTORED];
        ck_assert(!uuid_equal(&restored->cluster, &network->nodes[0].cluster));
        ck_assert_uint_gt(restored->actor, OLD);
        ck_assert_uint_gt(network->strands[restored->actor].counters[0], UNHEARD);
        ck_assert_uint_lt(clock, UNHEARD);
        ck_assert_uint_eq(replica_alarms(restored->replica)->count, 0);
        network_produce(network, FRESH, NULL);
        network_run(network, 3000);
        uint64_t last = network_held(network, FRESH, network->nodes[FRESH].actor);
        ck_assert_uint_ge(replica_frontier(restored->replica), last);
        ck_assert_uint_eq(network->nodes[0].links_up + network->nodes[1].links_up, links_up);
        ck_assert(may_produce(network, 0) && may_produce(network, 1));
        network_free(network);
    }
}
END_TEST

// Readers would wait for its removal, and new events of that actor would pass for it.
START_TEST(actor_that_only_a_missing_removal_names_is_retired)
{
    struct network *network = network_with_backup(test_seed());
    struct network_node *restored = &network->nodes[RESTORED];
    struct version_entry removal = {.actor = OLD + 1, .counter = 7};
    restored->missing_removals = (struct version_vector){.entries = &removal, .count = 1};
    network_start(network, RESTORED);
    network_run(network, 6000);
    ck_assert(may_produce(network, RESTORED));
    ck_assert_uint_gt(restored->actor, removal.actor);
    struct replica_member member;
    replica_member_at(restored->replica, OLD, &member);
    ck_assert_uint_eq(member.actor, removal.actor);
    ck_assert_int_eq(member.state, MEMBER_GONE);
    network_free(network);
}
END_TEST

// Nobody will bring them. A node that waited for them would wait for ever.
START_TEST(events_of_a_retired_member_that_the_backup_lacks_are_given_up)
{
    struct network *network = network_with_backup(test_seed());
    struct network_node *restored = &network->nodes[RESTORED];
    const struct member_event retired = {
        .kind = MEMBER_RETIRED,
        .actor = 2,
        .by = network->nodes[0].node,
        .seal = network_held(network, 0, 2),
        .seal_hash = network_hash(2, network_held(network, 0, 2), 0),
    };
    network_produce(network, 0, &retired);
    memcpy(restored->held, network->nodes[0].held, sizeof restored->held);
    restored->held[2]--;
    network_start(network, RESTORED);
    network_run(network, SOON_MS);
    ck_assert_uint_eq(restored->hollowed, 1);
    ck_assert(!may_produce(network, RESTORED));
    restored->held[2]++; // as the log counts a range that is lost
    restart_node(network, RESTORED);
    network_run(network, SOON_MS);
    ck_assert(may_produce(network, RESTORED));
    network_produce(network, RESTORED, NULL);
    network_run(network, 1000);
    ck_assert_uint_ge(replica_frontier(restored->replica),
                      network_held(network, RESTORED, restored->actor));
    network_free(network);
}
END_TEST

START_TEST(actor_of_the_backup_is_refused)
{
    struct network *network = network_with_backup(test_seed());
    struct replica_address peers[PEER_ADDRESSES_MAX];
    network->nodes[RESTORED].run.number = 1;
    for (uint16_t wanted = 0; wanted <= OLD + 1; wanted++) {
        network->nodes[RESTORED].wanted = wanted;
        struct replica_config config = network_config(network, RESTORED, peers);
        const struct strand_head head = {.actor = 1, .last = 1};
        const struct strand_head heads[] = {head, {.actor = 2, .last = 2}};
        config.heads = heads;
        config.heads_count = 2;
        struct replica *replica;
        ck_assert_int_eq(replica_new(&config, &replica), 0);
        struct reason why = {0};
        ck_assert_int_eq(replica_may_begin(replica, &why), wanted == 0 || wanted > OLD);
        replica_free(replica);
    }
    network_free(network);
}
END_TEST

static bool is_one_cluster(struct network *network)
{
    return may_produce(network, RESTORED) && network_is_level(network);
}

START_TEST(backup_joins_its_cluster_and_fetches_the_rest)
{
    struct network *network = network_with_backup(test_seed());
    struct network_node *restored = &network->nodes[RESTORED];
    restored->home = network->nodes[0].cluster;
    uint32_t fetched = network->strands[1].length + network->strands[2].length;
    network_start(network, RESTORED);
    ck_assert(network_run_until(network, is_one_cluster, SOON_MS));
    ck_assert(uuid_equal(&restored->cluster, &network->nodes[0].cluster));
    ck_assert_uint_lt(restored->chunks_in, fetched);
    network_free(network);
}
END_TEST

// The cluster lost events that the backup has, and went on without them. Their strand would be
// stopped for everybody if this node became a member.
START_TEST(backup_with_another_branch_stays_out)
{
    for (uint32_t ahead = 0; ahead <= 2; ahead++) {
        struct network *network = network_with_backup(test_seed());
        struct network_node *restored = &network->nodes[RESTORED];
        restored->home = network->nodes[0].cluster;
        restored->branch[2] = 1;
        restored->common[2] = network->strands[2].counters[0];
        network_produce(network, 1, NULL);
        network_produce(network, 1, NULL);
        network_run(network, 1000);
        restored->held[2] = 2 + ahead; // less than the cluster has, as much, or more
        network->strands[2].length = 4;
        network->strands[2].counters[3] = network->strands[2].counters[2] + 1;
        network_start(network, RESTORED);
        network_run(network, SOON_MS);
        ck_assert_uint_eq(restored->actor, 0);
        ck_assert_uint_eq(replica_alarms(restored->replica)->count, 1);
        ck_assert_str_eq(alarm_code(replica_alarms(restored->replica)->alarms[0].kind),
                         "forked_strand");
        ck_assert(may_produce(network, 0) && may_produce(network, 1));
        ck_assert_uint_eq(replica_alarms(network->nodes[1].replica)->count, 0);
        network_free(network);
    }
}
END_TEST

START_TEST(backup_that_ends_in_a_lost_range_joins)
{
    struct network *network = network_with_backup(test_seed());
    struct network_node *restored = &network->nodes[RESTORED];
    restored->home = network->nodes[0].cluster;
    uint64_t head = network_held(network, 1, 2);
    network_produce(network, 1, NULL);
    network_run(network, 1000);
    for (int i = 0; i < OLD; i++) {
        network->nodes[i].swept_first = head;
        network->nodes[i].swept_end = head + 1;
    }
    network_start(network, RESTORED);
    ck_assert(network_run_until(network, is_one_cluster, SOON_MS));
    network_free(network);
}
END_TEST

START_TEST(backup_joins_no_other_cluster)
{
    struct network *network = network_with_backup(test_seed());
    struct network_node *restored = &network->nodes[RESTORED];
    restored->home = restored->node; // any other
    network_start(network, RESTORED);
    network_run(network, SOON_MS);
    ck_assert_uint_eq(restored->actor, 0);
    ck_assert_uint_gt(restored->drops[REFUSAL_CLUSTER], 0);
    ck_assert_ptr_nonnull(strstr(replica_phase(restored->replica), "backup"));
    network_free(network);
}
END_TEST

enum { LEFTOVERS = 3 };

// Actor 2 has issued events that only the backup has, and is gone. It was retired without them.
static struct network *network_with_leftovers(void)
{
    struct network *network = network_with_backup(test_seed());
    network_block(network, 0, 1, true);
    for (int i = 0; i < LEFTOVERS; i++) {
        network_produce(network, 1, NULL);
    }
    memcpy(network->nodes[RESTORED].held, network->nodes[1].held, sizeof network->nodes[1].held);
    network->nodes[RESTORED].clock = network->nodes[1].clock;
    network_stop(network, 1);
    struct replica_event retire = {.kind = REPLICA_COMMAND};
    retire.command = (struct replica_command){.token = 1, .kind = COMMAND_RETIRE, .actor = 2};
    network_step(network, 0, &retire);
    network_run(network, SOON_MS);
    ck_assert(network->nodes[0].has_answer && network->nodes[0].answer == 0);
    ck_assert_uint_eq(network->nodes[0].held[2] + LEFTOVERS, network->nodes[RESTORED].held[2]);
    return network;
}

static bool stored_again(struct network *network, int node)
{
    const struct replica *replica = network->nodes[node].replica;
    for (uint32_t i = 0; i < replica_alarms(replica)->count; i++) {
        if (strcmp(alarm_code(replica_alarms(replica)->alarms[i].kind), "stored_again") == 0) {
            return true;
        }
    }
    return false;
}

// The node starts again, and its log does what the record says.
static void restart_with_cut(struct network *network, int node)
{
    struct network_node *self = &network->nodes[node];
    network_stop(network, node);
    for (uint32_t i = 0; i < self->records_count; i++) {
        const struct network_record *record = &self->records[i];
        if (record->value_length == CUT_RECORD_VALUE_BYTES &&
            memcmp(record->key, CUT_RECORD_KEY "\0\2", CUT_RECORD_KEY_BYTES) == 0) {
            while (network_held(network, node, 2) > load_be64(record->value)) {
                self->held[2]--;
            }
        }
    }
    network_start(network, node);
}

START_TEST(events_behind_a_seal_are_issued_again)
{
    for (int joins = 0; joins <= 1; joins++) {
        struct network *network = network_with_leftovers();
        struct network_node *restored = &network->nodes[RESTORED];
        restored->home = joins ? network->nodes[0].cluster : restored->home;
        if (!joins) { // the backup is of a time when the actor was retired
            restored->held[1] = network->nodes[0].held[1];
            network_stop(network, 0);
        }
        network_start(network, RESTORED);
        network_run(network, SOON_MS);
        ck_assert(may_produce(network, RESTORED) && stored_again(network, RESTORED));
        ck_assert_uint_eq(restored->reissued, 2);
        ck_assert_uint_eq(restored->reissued_above, network_held(network, 0, 2));
        uint32_t issued = network->strands[restored->actor].length;
        ck_assert_uint_ge(issued, LEFTOVERS);
        restart_with_cut(network, RESTORED);
        network->strands[2].length = network->nodes[0].held[2];
        ck_assert(network_run_until(network, network_is_level, SOON_MS));
        network_run(network, SOON_MS);
        const struct alarm_set *alarms = replica_alarms(restored->replica);
        ck_assert_uint_eq(alarms->count, !joins); // a founder has peers, and none has joined it
        ck_assert(joins || alarms->alarms[0].kind == ALARM_RESTORED_ALONE);
        ck_assert_uint_eq(network->strands[restored->actor].length, issued);
        network_free(network);
    }
}
END_TEST

// The second one finds what the first has issued, and issues only the rest.
START_TEST(two_nodes_with_the_same_backup_both_have_their_turn)
{
    struct network *network = network_with_leftovers();
    struct network_node *second = &network->nodes[FRESH];
    for (int i = RESTORED; i <= FRESH; i++) {
        network->nodes[i].home = network->nodes[0].cluster;
        memmove(network->nodes[i].held, network->nodes[RESTORED].held, sizeof second->held);
        network->nodes[i].clock = network->nodes[RESTORED].clock;
        network_start(network, i);
        network_run(network, i == RESTORED ? 0 : SOON_MS);
    }
    ck_assert(may_produce(network, RESTORED) && may_produce(network, FRESH));
    ck_assert(stored_again(network, RESTORED) && stored_again(network, FRESH));
    restart_with_cut(network, RESTORED);
    restart_with_cut(network, FRESH);
    network->strands[2].length = network->nodes[0].held[2];
    ck_assert(network_run_until(network, network_is_level, SOON_MS));
    network_free(network);
}
END_TEST

static bool is_founding(const struct replica_actions *actions)
{
    for (uint32_t i = 0; i < actions->count; i++) {
        if (actions->items[i].kind == REPLICA_BECOME) {
            return true;
        }
    }
    return false;
}

// A new node and its only configured peer, which says hello without a cluster.
static struct replica *fresh_with_linked_peer(struct network *network)
{
    const struct replica_address peer = {.text = "node:1"};
    const struct replica_config config = {
        .now = network->now,
        .node = {{1}},
        .run = {.number = 1, .random = 1},
        .peers = &peer,
        .peers_count = 1,
    };
    const struct peer_hello hello = {
        .version_min = 1, .version_max = 1, .abilities = PEER_ABILITIES, .node = {{2}}};
    struct replica *replica = NULL;
    ck_assert_int_eq(replica_new(&config, &replica), 0);
    struct replica_event event = {.kind = REPLICA_START, .now = network->now};
    ck_assert_int_eq(replica_step(replica, &event, &network->actions), 0);
    ck_assert_uint_eq(network->actions.count, 1);
    ck_assert_int_eq(network->actions.items[0].kind, REPLICA_CONNECT);
    uint64_t dial = network->actions.items[0].connect.dial;
    event = (struct replica_event){.kind = REPLICA_LINK_UP, .now = network->now};
    event.link_up = (struct replica_link_up){.id = 1, .dial = dial, .hello = &hello};
    ck_assert_int_eq(replica_step(replica, &event, &network->actions), 0);
    return replica;
}

// A restored node says hello like a new one, and ends the link at once if it founds a cluster.
START_TEST(new_node_founds_nothing_before_its_peer_has_said_that_it_holds_nothing)
{
    struct network *network = network_new(1, test_seed(), false);
    for (uint32_t held = 0; held <= 1; held++) {
        struct replica *replica = fresh_with_linked_peer(network);
        ck_assert(!is_founding(&network->actions));
        const struct note_entry entry = {.actor = 1, .counter = 1};
        const struct peer_message message = {
            .kind = PEER_NOTE,
            .note = {.flags = NOTE_WHOLE, .entries = &entry, .count = held},
        };
        struct replica_event event = {.kind = REPLICA_MESSAGE, .now = network->now};
        event.message.link = 1;
        event.message.message = &message;
        ck_assert_int_eq(replica_step(replica, &event, &network->actions), 0);
        event = (struct replica_event){.kind = REPLICA_TICK, .now = replica_deadline(replica)};
        ck_assert_int_eq(replica_step(replica, &event, &network->actions), 0);
        ck_assert_int_eq(is_founding(&network->actions), held == 0);
        replica_free(replica);
    }
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("joining_anew");
    suite_add(suite, backup_founds_a_cluster_whatever_happens);
    suite_add(suite, events_of_a_retired_member_that_the_backup_lacks_are_given_up);
    suite_add(suite, actor_that_only_a_missing_removal_names_is_retired);
    suite_add(suite, actor_of_the_backup_is_refused);
    suite_add(suite, backup_joins_its_cluster_and_fetches_the_rest);
    suite_add(suite, backup_with_another_branch_stays_out);
    suite_add(suite, backup_that_ends_in_a_lost_range_joins);
    suite_add(suite, backup_joins_no_other_cluster);
    suite_add(suite, events_behind_a_seal_are_issued_again);
    suite_add(suite, two_nodes_with_the_same_backup_both_have_their_turn);
    suite_add(suite, new_node_founds_nothing_before_its_peer_has_said_that_it_holds_nothing);
    return check_main(suite);
}
