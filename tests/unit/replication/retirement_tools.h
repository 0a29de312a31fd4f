// Commands and questions for the tests of retiring and leaving.
#pragma once

#include <string.h>

#include "tests/unit/check_main.h"
#include "tests/unit/replication/replica_network.h"

static inline struct network *network_of(int count)
{
    struct network *network = network_new(count, test_seed(), true);
    network_start_all(network);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_run(network, 3000); // of two connections between a pair one has gone
    ck_assert(network_run_until(network, network_is_meshed, 20000));
    return network;
}

static inline void command(struct network *network, int node, enum cluster_command_kind kind,
                           uint16_t actor, bool is_forced)
{
    network->nodes[node].has_answer = false;
    struct replica_event event = {.kind = REPLICA_COMMAND};
    event.command =
        (struct replica_command){.token = 77, .kind = kind, .actor = actor, .is_forced = is_forced};
    network_step(network, node, &event);
}

static inline bool first_has_answer(struct network *network)
{
    return network->nodes[0].has_answer;
}

static inline bool third_has_answer(struct network *network)
{
    return network->nodes[2].has_answer;
}

static inline struct replica_member member_of(struct network *network, int node, uint16_t actor)
{
    struct replica_member member = {0};
    const struct replica *replica = network->nodes[node].replica;
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        replica_member_at(replica, i, &member);
        if (member.actor == actor) {
            return member;
        }
    }
    ck_abort_msg("no member");
    return member;
}

static inline bool has_alarm(const struct network *network, int node, const char *code)
{
    const struct replica *replica = network->nodes[node].replica;
    for (uint32_t i = 0; i < replica_alarms(replica)->count; i++) {
        if (strcmp(alarm_code(replica_alarms(replica)->alarms[i].kind), code) == 0) {
            return true;
        }
    }
    return false;
}

// Leaves the fence of an interrupted retirement at a node. Commands there then skip the agreement.
static inline void fence_at(struct network *network, int node, int asker, uint16_t actor)
{
    const struct peer_message question = {.kind = PEER_ASK,
                                          .ask = {.token = 1, .kind = ASK_FENCE, .actor = actor}};
    network_send(network, asker, node, &question);
    network_run(network, 100);
    ck_assert_int_eq(member_of(network, node, actor).state, MEMBER_RETIRING);
}
