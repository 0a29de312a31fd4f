// A machine keeps its disk until `leave` has succeeded there, so no acknowledged event is lost. The
// exception is the victim of `retire`: if it is cut off, it loses the events after its seal.
//
// Members that agree on a leave never all get fenced, so `rescue --force` is rarely needed. The
// operator also uses it when it is merely impatient.
#include "tests/simulation/faults/departures.h"

#include <stdlib.h>
#include <sys/param.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/consumer.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/faults/upkeep.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    RANDOM_SALT = 0xde9a27,
    COMMAND_ID = 2,
    DEPARTURES_MAX = 6, // in one run: each may add an actor
    PATIENCE_MS = 12000,
    REPAIR_MS = 120000,
    POLL_MS = 50,
};

// The operator's terminal for one machine.
struct terminal {
    struct plain_client client;
    struct departures *departures;
    enum cluster_request_kind command;
    uint16_t retired_last; // the actor of the last repair by `retire`
    struct instant abandon_at;
    unsigned unanswered; // commands, including the abandoned ones
};

struct departures {
    struct world *world;
    struct random random;
    struct happening next;
    struct terminal *terminals;
    struct machine *victim; // of `retire`, until it is replaced; NULL: none
    unsigned count;
    bool is_finishing;
};

static bool by_chance(struct departures *departures, unsigned percent)
{
    return random_below(&departures->random, 100) < percent;
}

static struct machine *draw_machine(struct departures *departures)
{
    struct world *world = departures->world;
    return world->machines[random_below(&departures->random, world->machines_count)];
}

static const struct replica *replica_of(const struct machine *machine)
{
    return machine->is_up ? machine->service->cluster->replica : NULL;
}

// --- Commands ------------------------------------------------------------------------------------

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct terminal *terminal = container_of(client, struct terminal, client);
    struct departures *departures = terminal->departures;
    struct machine *machine = departures->world->machines[client->machine];
    if (reply->id != COMMAND_ID) {
        return;
    }
    terminal->unanswered--;
    bool is_done = reply->kind == REPLY_CLUSTER;
    world_trace(departures->world, is_done ? "done" : "not done", terminal->command,
                machine->identity.actor, machine->index);
    plain_client_close(client);
    // The operator does not save the victim's events after its seal.
    is_done |= machine == departures->victim && reply->kind == REPLY_ERROR &&
               memmem(reply->error.text.data, reply->error.text.length, "its events after", 16);
    if (!is_done || terminal->command != CLUSTER_LEAVE) {
        return;
    }
    if (machine != departures->victim) {
        upkeep_replace_left(machine);
        return;
    }
    machine_crash(machine, true);
    machine_wipe(machine);
    machine->has_lost_events = true;
    machine->is_given_up = false;
    departures->victim = NULL;
    schedule_set(&machine->world->schedule, &machine->start, world_after_ms(machine->world, 100));
}

static void on_closed(struct plain_client *client)
{
}

static const struct plain_client_ops TERMINAL_OPS = {.take = on_reply, .closed = on_closed};

// Abandons the command that is running at this machine.
static void send_command(struct departures *departures, const struct machine *machine,
                         struct request_cluster command)
{
    struct terminal *terminal = &departures->terminals[machine->index];
    struct request request = {.kind = REQUEST_CLUSTER, .id = COMMAND_ID, .cluster = command};
    plain_client_close(&terminal->client);
    if (plain_client_connect(&terminal->client, machine->index)) {
        world_trace(departures->world, "order", command.which, command.actor, machine->index);
        plain_client_send(&terminal->client, &request);
        terminal->command = command.which;
        terminal->unanswered++;
        terminal->abandon_at = world_after_ms(departures->world, PATIENCE_MS);
    }
}

static bool is_terminal_busy(const struct departures *departures, const struct machine *machine)
{
    const struct terminal *terminal = &departures->terminals[machine->index];
    return plain_client_is_connected(&terminal->client) &&
           !instant_reached(terminal->abandon_at, departures->world->schedule.now);
}

// A node also runs a command that the operator has abandoned. After a freeze or on a slow path it
// reads the command late, and looks well until then.
static bool may_have_unread_command(const struct departures *departures,
                                    const struct machine *machine)
{
    struct world *world = departures->world;
    const struct path *path = network_path(&world->network, machine->index, machine->index);
    int64_t delayed_until_ns = MAX(machine->frozen_until.ns, path->slow_until.ns);
    return departures->terminals[machine->index].unanswered > 0 &&
           world->schedule.now.ns < delayed_until_ns + duration_ms(POLL_MS).ns;
}

// --- Careless commands ---------------------------------------------------------------------------

static void choose_victim(struct departures *departures, struct machine *victim)
{
    struct world *world = departures->world;
    departures->victim = victim;
    victim->is_given_up = true;
    history_strand(&world->history, victim->identity.actor)->is_lossy = true;
    for (unsigned i = 0; i < world->consumers_count; i++) {
        consumer_leave(world->consumers[i], victim->index);
    }
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        ledger_leave(world->ledgers[i], victim->index);
    }
}

static void order_departure(struct departures *departures)
{
    struct world *world = departures->world;
    struct machine *machine = draw_machine(departures);
    const struct replica *replica = replica_of(machine);
    const struct request_cluster leave = {.which = CLUSTER_LEAVE};
    departures->count++;
    if (by_chance(departures, 25)) { // as from a hook that stops every node
        for (unsigned i = 0; i < world->machines_count; i++) {
            send_command(departures, world->machines[i], leave);
        }
    } else if (by_chance(departures, 60)) {
        send_command(departures, machine, leave);
    } else if (!departures->victim && replica && joining_is_member(replica) &&
               replica->retiring.rejoining.command == 0) {
        choose_victim(departures, machine);
        send_command(
            departures, draw_machine(departures),
            (struct request_cluster){.which = CLUSTER_RETIRE, .actor = machine->identity.actor});
    }
}

// --- Repairs -------------------------------------------------------------------------------------

// Returns an active member that the machine has fenced, or 0. It prefers the first after `last`.
static uint16_t find_fenced_member(const struct replica *replica, uint16_t last)
{
    uint16_t found = 0;
    for (uint32_t i = 0; i < replica->members.count && found <= last; i++) {
        const struct member *member = &replica->members.members[i];
        if (member_is_active_node(member) && retiring_is_fenced(replica, member->actor) &&
            !uuid_equal(&member->node, &replica->config.node) &&
            (found == 0 || member->actor > last)) {
            found = member->actor;
        }
    }
    return found;
}

static bool does_any_produce(const struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct replica *replica = replica_of(world->machines[i]);
        if (replica && replica_may_produce(replica, NULL)) {
            return true;
        }
    }
    return false;
}

// `rescue --force` breaks stable order if a member retires the node's actor unseen, as its question
// says. The operator rules that out: no member has written that event, or is about to.
static bool may_force_rescue(const struct departures *departures, const struct machine *machine)
{
    struct world *world = departures->world;
    const struct replica *own = machine->service->cluster->replica;
    uint16_t actor = joining_is_member(own) || own->joining.phase == JOINING_ASKING
                         ? own->actor
                         : rejoining_former_actor(own);
    if (actor == 0 || history_strand(&world->history, actor)->is_retired ||
        (machine == departures->victim && !departures->is_finishing)) {
        return false;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct replica *replica = replica_of(world->machines[i]);
        if (!replica || replica->retiring.retirement.actor == actor) {
            return false;
        }
    }
    return true;
}

// The same rule in the other order: the operator retires no actor during its forced rescue. The
// node ends its links to introduce its new actor, and a member would take it for absent.
static bool is_in_forced_rescue(const struct world *world, const struct replica *retirer,
                                uint16_t actor)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct replica *replica = replica_of(world->machines[i]);
        if (!replica) {
            continue;
        }
        const struct rejoining *rejoining = &replica->retiring.rejoining;
        bool is_running = rejoining->mode != REJOINING_ASKS && rejoining->former_actor == actor;
        bool is_unseen = rejoining_former_actor(replica) == actor &&
                         rejoining_admits_itself(replica) &&
                         !membership_of_actor(&retirer->members, replica->actor);
        if (is_running || is_unseen) {
            return true;
        }
    }
    return false;
}

// Does what the alarms of the machine advise.
static void repair_machine(struct departures *departures, const struct machine *machine)
{
    const struct replica *replica = replica_of(machine);
    if (!replica || replica->actor == 0 || is_terminal_busy(departures, machine)) {
        return;
    }
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_fenced = retiring_is_fenced(replica, replica->actor);
    bool is_rejoining = !joining_is_member(replica) && rejoining_former_actor(replica) != 0;
    bool is_last_hope = !does_any_produce(departures->world);
    bool may_stay = is_last_hope || (machine != departures->victim && by_chance(departures, 60));
    if ((self && self->is_retired) || (is_fenced && !may_stay)) {
        send_command(departures, machine, (struct request_cluster){.which = CLUSTER_LEAVE});
    } else if (is_fenced || is_rejoining) {
        bool is_forced =
            (is_last_hope || by_chance(departures, 50)) && may_force_rescue(departures, machine);
        send_command(departures, machine,
                     (struct request_cluster){.which = CLUSTER_RESCUE, .is_forced = is_forced});
    } else if (departures->is_finishing && find_fenced_member(replica, 0) != 0) {
        uint16_t *actor = &departures->terminals[machine->index].retired_last;
        *actor = find_fenced_member(replica, *actor); // each alarm gets its turn
        if (!is_in_forced_rescue(departures->world, replica, *actor)) {
            send_command(departures, machine,
                         (struct request_cluster){.which = CLUSTER_RETIRE, .actor = *actor});
        }
    }
}

static void on_next(struct happening *happening)
{
    struct departures *departures = container_of(happening, struct departures, next);
    struct world *world = departures->world;
    if (!departures->is_finishing && departures->count < DEPARTURES_MAX &&
        by_chance(departures, 12)) {
        order_departure(departures);
    } else {
        const struct machine *machine = draw_machine(departures);
        if (!departures->is_finishing && by_chance(departures, 20)) {
            plain_client_close(&departures->terminals[machine->index].client);
        }
        repair_machine(departures, machine);
    }
    int64_t pause_ms = 1 + (int64_t)random_below(&departures->random, 600);
    schedule_set(&world->schedule, happening, world_after_ms(world, pause_ms));
}

// Returns the first machine that needs the operator, or NULL.
static const struct machine *find_unwell_machine(const struct departures *departures,
                                                 struct reason *why)
{
    const struct world *world = departures->world;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct replica *replica = replica_of(machine);
        (void)reason_set(why, 0, "a retirement has not finished");
        if (!replica || !replica_may_produce(replica, why) || find_fenced_member(replica, 0) != 0 ||
            rejoining_former_actor(replica) != 0 || replica->retiring.agreement.command != 0 ||
            membership_active_count(&replica->members) != world->machines_count ||
            is_terminal_busy(departures, machine) || may_have_unread_command(departures, machine)) {
            return machine;
        }
    }
    return NULL;
}

// --- Life ----------------------------------------------------------------------------------------

struct departures *departures_new(struct world *world)
{
    struct departures *departures = memory_new(1, sizeof *departures);
    departures->world = world;
    departures->next.happen = on_next;
    departures->terminals = memory_new(world->machines_count, sizeof *departures->terminals);
    random_init(&departures->random, world->options.seed ^ RANDOM_SALT);
    for (unsigned i = 0; i < world->machines_count; i++) {
        departures->terminals[i].departures = departures;
        plain_client_init(&departures->terminals[i].client, world, &TERMINAL_OPS, "operator");
    }
    return departures;
}

void departures_free(struct departures *departures)
{
    schedule_clear(&departures->world->schedule, &departures->next);
    for (unsigned i = 0; i < departures->world->machines_count; i++) {
        plain_client_deinit(&departures->terminals[i].client);
    }
    free(departures->terminals);
    free(departures);
}

void departures_start(struct departures *departures)
{
    struct world *world = departures->world;
    if (world->options.scenario == SCENARIO_DEPARTURES) {
        schedule_set(&world->schedule, &departures->next, world_after_ms(world, 1000));
    }
}

void departures_finish(struct departures *departures)
{
    struct world *world = departures->world;
    if (world->options.scenario != SCENARIO_DEPARTURES) {
        return;
    }
    departures->is_finishing = true;
    struct reason why = {0};
    const struct machine *unwell = find_unwell_machine(departures, &why);
    for (int64_t ms = 0; unwell && ms < REPAIR_MS && world_pass(world, POLL_MS); ms += POLL_MS) {
        unwell = find_unwell_machine(departures, &why);
    }
    if (unwell && !world->violation.check) {
        world_violation(world, "liveness", "m%u is not repaired after %d ms: %s", unwell->index,
                        REPAIR_MS, why.text);
    }
    schedule_clear(&world->schedule, &departures->next);
    if (departures->victim) {
        departures->victim->is_given_up = false; // its retirement was refused, or it was rescued
    }
}
