// One command at a time, over a connection of its own, by hand.
#include "tests/simulation/faults/admin.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    PATIENCE_MS = 8000,       // during faults, so that some commands are abandoned and repeated
    CALM_PATIENCE_MS = 12000, // a retirement names the missing members only after 10 s
    PAUSE_MS = 200,
};

struct order {
    enum cluster_request_kind which;
    uint16_t actor;
    unsigned machine;
    uint64_t first; // LOST
    uint64_t last;
    struct uuid node;      // RETIRE: the node whose disk was lost, or zero
    bool is_forced;        // RETIRE
    bool is_force_advised; // by an answer
};

struct admin {
    struct endpoint endpoint;
    struct world *world;
    struct order *orders; // the first is under way
    uint32_t orders_count;
    uint32_t orders_capacity;
    struct buffer in;
    struct happening next; // tries, or gives up and tries again
    char answer[400];
};

// The first order is done, or the others have their turn.
static void take_first(struct admin *admin, bool is_done)
{
    struct order first = admin->orders[0];
    admin->orders_count--;
    memmove(admin->orders, admin->orders + 1, admin->orders_count * sizeof first);
    if (!is_done) {
        admin->orders[admin->orders_count++] = first;
    }
}

// The answer of the one that did it was lost.
static bool is_rescued(const struct admin *admin, const struct order *order)
{
    const struct world *world = admin->world;
    const struct machine *machine =
        order->which == CLUSTER_RESCUE ? world->machines[order->machine] : NULL;
    return machine && machine->branch_actor != 0 &&
           machine->identity.actor != machine->branch_actor &&
           strstr(admin->answer, "nothing to rescue") != NULL;
}

// Whether the actor was retired, and no member's disk has that event any more.
static bool is_retirement_lost(const struct world *world, uint32_t actor)
{
    const struct history_strand *strand = world->history.strands[actor];
    if (!strand || !strand->is_retired || strand->is_series) {
        return false;
    }
    struct version_vector held = {0};
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor != 0) {
            machine_raise_to_held(world->machines[i], &held);
        }
    }
    bool is_lost = history_seal_in(&world->history, (uint16_t)actor, &held) == COUNTER_MAX;
    version_vector_deinit(&held);
    return is_lost;
}

static bool has_lost_retirement(const struct world *world)
{
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        if (is_retirement_lost(world, actor)) {
            return true;
        }
    }
    return false;
}

// A lost retirement can leave two members that are gone, and each would be asked about the other.
static bool has_other_gone(const struct admin *admin, uint16_t retiring)
{
    const struct world *world = admin->world;
    bool is_repeated = is_retirement_lost(world, retiring);
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        const struct history_strand *strand = world->history.strands[actor];
        bool is_gone = strand && strand->is_lossy && admin_is_retiring(admin, (uint16_t)actor);
        if (actor != retiring && (is_retirement_lost(world, actor) || (is_repeated && is_gone))) {
            return true;
        }
    }
    return false;
}

// Only the advice in an answer to this order counts. The operator waits until all others can be
// asked.
static bool may_force(const struct admin *admin, const struct order *order)
{
    struct world *world = admin->world;
    return order->which == CLUSTER_RETIRE && world->is_calm && order->is_force_advised &&
           history_strand(&world->history, order->actor)->is_lossy;
}

static void take_reply(struct admin *admin, const struct reply *reply)
{
    struct order *order = &admin->orders[0];
    if (reply->kind == REPLY_HELLO) {
        return;
    }
    bool is_done = reply->kind == REPLY_CLUSTER;
    struct bytes text = is_done ? reply->cluster_status.text : reply->error.text;
    snprintf(admin->answer, sizeof admin->answer, "%.*s", (int)text.length,
             text.length > 0 ? (const char *)text.data : "");
    world_trace(admin->world, is_done ? "done" : "not done", order->which, order->actor,
                order->machine);
    if (admin->world->is_traced) {
        printf("    %s\n", admin->answer);
    }
    bool is_new_advice = !order->is_force_advised && strstr(admin->answer, "--force") != NULL;
    order->is_force_advised |= is_new_advice;
    is_done |= is_rescued(admin, order);
    // A node that never became a member has nothing that could be retired.
    is_done |= admin->world->is_calm && strstr(admin->answer, "no member has actor") != NULL;
    is_done |= order->machine != UINT32_MAX && strstr(admin->answer, "no event in that range");
    // lost_range.c repeats the order while the machine reports the damage.
    is_done |= strstr(admin->answer, "this node has not given up") != NULL;
    // The other retirement would take ten seconds to fail as well, so this one keeps its turn.
    bool keeps_turn =
        !is_done && is_new_advice && may_force(admin, order) && has_other_gone(admin, order->actor);
    if (!keeps_turn) {
        take_first(admin, is_done);
    }
    network_close(&admin->endpoint);
    schedule_set(&admin->world->schedule, &admin->next, world_after_ms(admin->world, PAUSE_MS));
}

static void on_readable(struct endpoint *endpoint)
{
    struct admin *admin = container_of(endpoint, struct admin, endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(buffer_append(&admin->in, bytes));
        network_consume(endpoint, bytes.length);
    }
    struct bytes rest = buffer_bytes(&admin->in);
    struct bytes message;
    struct reply reply;
    struct reason reason;
    size_t needed;
    while (admin->endpoint.connection &&
           frame_next(&rest, FRAME_BYTES_MAX, &message, &needed) == 0) {
        memory_must(reply_decode(message, &reply, &reason));
        take_reply(admin, &reply);
    }
    buffer_consume(&admin->in, admin->in.length - rest.length);
    if (admin->endpoint.connection && network_has_ended(endpoint)) {
        network_close(endpoint);
        schedule_set(&admin->world->schedule, &admin->next, world_after_ms(admin->world, PAUSE_MS));
    }
}

static void on_writable(struct endpoint *endpoint)
{
}

static const struct endpoint_ops OPERATOR_OPS = {.readable = on_readable, .writable = on_writable};

static unsigned whom(const struct admin *admin, const struct order *order)
{
    const struct world *world = admin->world;
    if (order->machine != UINT32_MAX) {
        return order->machine;
    }
    unsigned start = (unsigned)random_below(&admin->world->random, world->machines_count);
    for (unsigned i = 0; i < world->machines_count; i++) {
        unsigned candidate = (start + i) % world->machines_count;
        uint16_t actor = world->machines[candidate]->identity.actor;
        // Newcomers cannot join meanwhile, and the attempts at members take long.
        if (actor != order->actor && (actor != 0 || !has_lost_retirement(world))) {
            return candidate;
        }
    }
    return start;
}

// A voter whose disk is lost is retired only by force if it had a majority without the remaining
// members.
static bool needs_force(const struct admin *admin, const struct order *order)
{
    return may_force(admin, order) &&
           (series_book_had_majority(&admin->world->series, order->actor) ||
            has_other_gone(admin, order->actor));
}

// A newcomer may lose its actor to another node before it becomes a member. The operator sees that
// in the status of the asked machine, and does not retire the other node.
static bool names_other_node(const struct machine *asked, const struct order *order)
{
    if (!asked->is_up || uuid_is_zero(&order->node)) {
        return false;
    }
    const struct member *member =
        membership_of_actor(&asked->service->cluster->replica->members, order->actor);
    return member && !uuid_equal(&member->node, &order->node);
}

static void on_next(struct happening *happening)
{
    struct admin *admin = container_of(happening, struct admin, next);
    struct world *world = admin->world;
    if (admin->endpoint.connection) {
        take_first(admin, false); // no answer
    }
    network_close(&admin->endpoint);
    buffer_clear(&admin->in);
    if (admin->orders_count == 0) {
        return;
    }
    const struct order *order = &admin->orders[0];
    unsigned machine = whom(admin, order);
    schedule_set(&world->schedule, happening, world_after_ms(world, PAUSE_MS));
    if (names_other_node(world->machines[machine], order)) {
        take_first(admin, true);
        return;
    }
    if (machine_accept(world->machines[machine], &admin->endpoint)) {
        struct buffer out = {0};
        struct request request = {.kind = REQUEST_HELLO, .id = 1};
        request.hello = (struct request_hello){
            .version_min = 1, .version_max = 1, .client_name = bytes_of_text("admin")};
        memory_must(request_encode(&request, &out));
        request = (struct request){.kind = REQUEST_CLUSTER, .id = 2};
        request.cluster.which = order->which;
        request.cluster.actor = order->actor;
        request.cluster.first = order->first;
        request.cluster.last = order->last;
        request.cluster.is_forced = order->is_forced || needs_force(admin, order);
        memory_must(request_encode(&request, &out));
        network_write(&admin->endpoint, buffer_bytes(&out));
        buffer_deinit(&out);
        world_trace(world, "order", order->which, order->actor, machine);
        schedule_set(&world->schedule, happening,
                     world_after_ms(world, world->is_calm ? CALM_PATIENCE_MS : PATIENCE_MS));
    }
}

struct admin *admin_new(struct world *world)
{
    struct admin *admin = memory_new(1, sizeof *admin);
    admin->world = world;
    admin->endpoint.ops = &OPERATOR_OPS;
    admin->next.happen = on_next;
    return admin;
}

void admin_free(struct admin *admin)
{
    network_close(&admin->endpoint);
    schedule_clear(&admin->world->schedule, &admin->next);
    buffer_deinit(&admin->in);
    free(admin->orders);
    free(admin);
}

static void put(struct admin *admin, struct order order)
{
    admin->orders = memory_grow(admin->orders, &admin->orders_capacity, admin->orders_count + 1,
                                sizeof *admin->orders);
    admin->orders[admin->orders_count++] = order;
    if (admin->orders_count == 1) {
        schedule_set(&admin->world->schedule, &admin->next, world_after_ms(admin->world, PAUSE_MS));
    }
}

void admin_order(struct admin *admin, enum cluster_request_kind which, uint16_t actor,
                 unsigned machine)
{
    put(admin, (struct order){.which = which, .actor = actor, .machine = machine});
}

void admin_retire_lost_node(struct admin *admin, uint16_t actor, struct uuid node)
{
    put(admin, (struct order){
                   .which = CLUSTER_RETIRE, .actor = actor, .machine = UINT32_MAX, .node = node});
}

void admin_give_up_tails(struct admin *admin, const struct machine *machine, uint16_t except)
{
    struct world *world = admin->world;
    const struct replica *replica = machine->is_up ? machine->service->cluster->replica : NULL;
    for (uint32_t i = 0; replica && i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        const struct history_strand *strand = history_strand(&world->history, member.actor);
        // The replica learns of a commit only in its next turn.
        uint64_t held = version_vector_get(&machine->store->published.vector, member.actor);
        if (member.state == MEMBER_GONE && held < member.seal && strand->is_lossy &&
            member.actor != except) {
            world_trace(world, "lost", member.actor, held + 1, member.seal);
            admin_order_lost(admin, member.actor, held + 1, member.seal, UINT32_MAX);
        }
    }
}

void admin_repeat_lost_retirements(struct admin *admin)
{
    for (uint32_t actor = 1; actor < admin->world->history.strands_count; actor++) {
        if (is_retirement_lost(admin->world, actor) && !admin_is_retiring(admin, (uint16_t)actor)) {
            admin_order(admin, CLUSTER_RETIRE, (uint16_t)actor, UINT32_MAX);
        }
    }
}

void admin_order_forced(struct admin *admin, uint16_t actor, unsigned machine)
{
    put(admin, (struct order){
                   .which = CLUSTER_RETIRE, .actor = actor, .machine = machine, .is_forced = true});
}

void admin_order_lost(struct admin *admin, uint16_t actor, uint64_t first, uint64_t last,
                      unsigned machine)
{
    put(admin, (struct order){.which = CLUSTER_LOST,
                              .actor = actor,
                              .machine = machine,
                              .first = first,
                              .last = last});
}

bool admin_is_retiring(const struct admin *admin, uint16_t actor)
{
    bool is_retiring = false;
    for (uint32_t i = 0; i < admin->orders_count; i++) {
        enum cluster_request_kind which = admin->orders[i].which;
        is_retiring |=
            (which == CLUSTER_RETIRE || which == CLUSTER_LEAVE) && admin->orders[i].actor == actor;
    }
    return is_retiring;
}

bool admin_is_retiring_any(const struct admin *admin)
{
    for (uint32_t i = 0; i < admin->orders_count; i++) {
        if (admin->orders[i].which == CLUSTER_RETIRE) {
            return true;
        }
    }
    return false;
}

bool admin_is_idle(const struct admin *admin)
{
    return admin->orders_count == 0;
}

const char *admin_last_answer(const struct admin *admin)
{
    return admin->answer;
}
