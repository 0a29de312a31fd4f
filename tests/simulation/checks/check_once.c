// Nothing is taken from the nodes' tables or rows. A machine has a local key if its log has the
// last event of a produce with that key, also a removed one.
#include "tests/simulation/checks/check_once.h"

#include <assert.h>
#include <inttypes.h>

#include "proto/model/cluster/format.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { NO_PRODUCE = UINT32_MAX, NEIGHBOURS_MAX = 400 }; // in the history, for the order

// --- Local keys --------------------------------------------------------------------------------

static bool share_key(const struct history_produce *a, const struct history_produce *b)
{
    return a->local_key != 0 && a->local_key == b->local_key && a->name == b->name;
}

// A removed event keeps its key for REQUEST_KEPT_MS, by clocks that may be wrong.
static bool may_key_have_ended(const struct world *world, const struct history_produce *produce)
{
    return produce_is_removed_at(produce, produce->count - 1) &&
           (world->options.wrong_clock || world->options.clock_jumps ||
            world->schedule.now.ns - produce->stored_ns >= duration_ms(REQUEST_KEPT_MS).ns);
}

static bool has_key_of(const struct machine *machine, const struct history_produce *produce)
{
    const struct history *history = &machine->world->history;
    if (produce->stored < produce->count || produce->is_on_branch ||
        may_key_have_ended(machine->world, produce)) {
        return false;
    }
    struct event_id id = {produce->first.counter + produce->count - 1, produce->first.actor};
    id = history_id_now(history, id);
    const struct history_strand *strand = history->strands[id.actor];
    uint32_t held = id.actor < machine->held_capacity ? machine->held[id.actor] : 0;
    return held > 0 && !branch_lacks(machine, id) && !history_is_lost(history, id) &&
           branch_strand(machine, id.actor)->chunks[held - 1].last >= id.counter &&
           !(strand->is_retired && id.counter > strand->seal);
}

// Returns another produce whose key the machine has. With `only_own`, the machine has stored it.
static uint32_t find_same_key(const struct machine *machine, uint32_t number, bool only_own)
{
    const struct history *history = &machine->world->history;
    const struct history_produce *produce = &history->produces[number];
    for (uint32_t i = 0; produce->local_key != 0 && i < history->produces_count; i++) {
        const struct history_produce *other = &history->produces[i];
        if (i != number && share_key(produce, other) && has_key_of(machine, other) &&
            (!only_own || other->first.actor == machine->store->config.actor)) {
            return i;
        }
    }
    return NO_PRODUCE;
}

static void check_key_is_new(struct world *world, uint32_t number, const struct machine *writer,
                             const struct history_attempt *attempt)
{
    const struct history_produce *produces = world->history.produces;
    uint32_t other = attempt->same_key;
    if (other == NO_PRODUCE || !has_key_of(writer, &produces[other])) {
        other = find_same_key(writer, number, true);
    }
    if (other != NO_PRODUCE) {
        world_violation(world, "keys",
                        "m%u stores produce %u as %" PRIu64 ".%u, although it had that local key "
                        "in produce %u, stored as %" PRIu64 ".%u",
                        writer->index, number, produces[number].first.counter,
                        produces[number].first.actor, other, produces[other].first.counter,
                        produces[other].first.actor);
    }
    if (identity_format(&writer->identity) < FORMAT_LOCAL_KEYS) {
        world_violation(world, "format", "m%u stores a local key before the upgrade",
                        writer->index);
    }
}

// The copy of an event that is stored again counts as a produce of one event.
static bool is_end_of(const struct history_strand *strand, const struct history_produce *produces,
                      const struct reply_produced *told, uint32_t *number_out)
{
    uint64_t last = told->first.counter + told->count - 1;
    uint32_t index = history_event_above(strand, last - 1);
    const struct history_event *event = &strand->events[index];
    if (index == strand->events_count || event->counter != last || event->produce == NO_PRODUCE) {
        return false;
    }
    *number_out = event->produce;
    return event->place + 1U == produces[event->produce].count &&
           told->count == (event->was.actor != 0 ? 1 : produces[event->produce].count);
}

uint32_t once_check_key_answer(struct world *world, uint32_t number,
                               const struct reply_produced *told)
{
    const struct history_produce *produces = world->history.produces;
    uint32_t named;
    for (uint32_t i = 0; i < world->history.produces_count; i++) { // also on a branch
        if (share_key(&produces[number], &produces[i]) && produces[i].stored == told->count &&
            event_id_compare(produces[i].first, told->first) == 0) {
            return i;
        }
    }
    if (is_end_of(history_strand(&world->history, told->first.actor), produces, told, &named) &&
        share_key(&produces[number], &produces[named])) {
        return named;
    }
    world_violation(world, "keys",
                    "produce %u is answered as a repeat of %u events from %" PRIu64
                    ".%u on, which are not a produce with its local key",
                    number, told->count, told->first.counter, told->first.actor);
    return NO_PRODUCE;
}

// --- Attempts ----------------------------------------------------------------------------------

void once_note_attempt(struct world *world, uint32_t number, unsigned machine,
                       const struct produce_tag *tag)
{
    struct history_produce *produce = &world->history.produces[number];
    struct history_produce sent = {.machine = (uint16_t)machine};
    causes_note_sent(world, &sent);
    produce->attempts = memory_grow(produce->attempts, &produce->attempts_capacity,
                                    produce->attempts_count + 1, sizeof *produce->attempts);
    produce->attempts[produce->attempts_count++] = (struct history_attempt){
        .machine = machine,
        .disk_life = world->machines[machine]->disk_life,
        .lost_disks = machines_lost_disks(world),
        .same_key = find_same_key(world->machines[machine], number, false),
        .asks_all = lane_attempt_is_repeat(&tag->attempt) && tag->nodes_count == 0,
        .sent_ns = sent.sent_ns,
        .causes = sent.causes,
    };
}

// Which of its attempts a machine has stored is not known. The first demands the least.
void once_note_stored(struct world *world, uint32_t number, const struct machine *writer)
{
    struct history_produce *produce = &world->history.produces[number];
    const struct history_attempt *attempt = produce->attempts;
    while (attempt->machine != writer->index || attempt->disk_life != writer->disk_life) {
        if (++attempt == produce->attempts + produce->attempts_count) {
            attempt = produce->attempts; // it has come with a copied disk
            break;
        }
    }
    produce->machine = (uint16_t)attempt->machine;
    produce->disk_life = attempt->disk_life;
    produce->lost_disks = attempt->lost_disks;
    produce->sent_ns = attempt->sent_ns;
    memory_must(version_vector_copy(&produce->causes, &attempt->causes));
    if (produce->local_key != 0 && attempt->machine == writer->index) {
        check_key_is_new(world, number, writer, attempt);
    }
}

void once_judge_double(struct world *world, uint32_t number, const struct machine *writer)
{
    const struct history_produce *produce = &world->history.produces[number];
    for (uint32_t i = 0; i < produce->attempts_count; i++) {
        const struct history_attempt *attempt = &produce->attempts[i];
        if (world->health.machines[attempt->machine].lied_ns > attempt->sent_ns) {
            exception_end_run(world, EXCEPTION_TAG_LOST);
            return;
        }
        if (attempt->asks_all && attempt->sent_ns <= produce->stored_ns &&
            world->health.machines[writer->index].joined_ns > produce->stored_ns) {
            exception_end_run(world, EXCEPTION_TAG_AT_NEWCOMER);
            return;
        }
    }
    world_violation(world, "tags",
                    "produce %u is stored as %" PRIu64
                    ".%u by m%u, and again by m%u, after %u attempts",
                    number, produce->first.counter, produce->first.actor, produce->machine,
                    writer->index, produce->attempts_count);
}

// --- Answers -----------------------------------------------------------------------------------

// Such a node issues its own counters again.
static bool has_lied_between(const struct world *world, const struct history_produce *earlier,
                             const struct history_produce *later)
{
    return earlier->told.actor == later->told.actor &&
           world->health.machines[later->machine].lied_ns > earlier->stored_ns;
}

void once_check_order(struct world *world, uint32_t number)
{
    const struct history *history = &world->history;
    const struct history_produce *acked = &history->produces[number];
    for (uint32_t i = number > NEIGHBOURS_MAX ? number - NEIGHBOURS_MAX : 0;
         i < history->produces_count; i++) {
        const struct history_produce *other = &history->produces[i];
        const struct history_produce *earlier = i < number ? other : acked;
        const struct history_produce *later = i < number ? acked : other;
        if (other->state == PRODUCE_ACKED && other->writer == acked->writer &&
            other->pipeline == acked->pipeline && !earlier->may_be_overtaken &&
            event_id_compare(earlier->told, later->told) > 0 &&
            !has_lied_between(world, earlier, later)) {
            world_violation(world, "tags",
                            "produce %u has the id %" PRIu64 ".%u, but produce %u, which its "
                            "client sent later, has %" PRIu64 ".%u",
                            i < number ? i : number, earlier->told.counter, earlier->told.actor,
                            i < number ? number : i, later->told.counter, later->told.actor);
        }
    }
}

struct witnesses {
    bool are_sound; // with their links to the asked machine
    bool may_forget;
    bool are_members; // to the asked machine
};

static bool is_retired_at(const struct machine *asked, uint16_t actor)
{
    const struct member *member =
        asked->node ? membership_of_actor(&asked->service->cluster->replica->members, actor) : NULL;
    return member && member->is_retired;
}

static struct witnesses look_at_witnesses(struct world *world, const struct refused_attempt *asked)
{
    const struct produce_tag *tag = asked->tag;
    struct witnesses found = {.are_sound = true, .may_forget = world->options.lanes_max > 0};
    uint32_t named_count = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        bool is_named = produce_tag_names(tag, &world->machines[i]->identity.node);
        named_count += is_named && !is_retired_at(world->machines[asked->machine],
                                                  world->machines[i]->identity.actor);
        if (is_named || tag->nodes_count == 0 || i == asked->machine) {
            found.are_sound &= health_is_pair_sound(world, asked->machine, i, asked->sent_ns);
            found.may_forget |= health_of(world, i)->may_forget;
        }
    }
    found.are_members = named_count >= tag->nodes_count &&
                        health_of(world, asked->machine)->miscounted_ns < asked->sent_ns;
    return found;
}

void once_check_refusal(struct world *world, const struct refused_attempt *refused)
{
    enum wire_error code = refused->reply->error.code;
    if (code != WIRE_OUT_OF_REACH && code != WIRE_UNSETTLED) {
        return;
    }
    struct witnesses witnesses = look_at_witnesses(world, refused);
    bool is_justified = code == WIRE_OUT_OF_REACH
                            ? !witnesses.are_sound || !witnesses.are_members ||
                                  (witnesses.may_forget && refused->tag->nodes_count == 0)
                            : witnesses.may_forget || !witnesses.are_members;
    bool is_obsolete = code == WIRE_UNSETTLED && refused->is_duplicated;
    if (!is_obsolete && !(is_justified && lane_attempt_is_repeat(&refused->tag->attempt))) {
        struct bytes text = refused->reply->error.text;
        world_violation(world, "tags", "m%u answers an attempt of produce %u with %s: %.*s",
                        refused->machine, refused->produce, wire_error_name(code), (int)text.length,
                        text.data);
    }
}

void once_check_given_up(struct world *world, uint32_t number, unsigned machine)
{
    const struct history_produce *produce = &world->history.produces[number];
    assert(produce->attempts_count > 0);
    if (!produce->may_be_overtaken && !health_of(world, machine)->may_forget &&
        machines_lost_disks(world) == 0 &&
        health_are_all_sound(world, machine, produce->attempts[0].sent_ns)) {
        world_violation(world, "tags", "%u attempts do not settle produce %u, without any fault",
                        produce->attempts_count, number);
    }
}
