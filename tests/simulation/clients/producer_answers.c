// Judges what an answer says of its produce, and tells the history. A refusal settles nothing if an
// earlier attempt is in doubt.
#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/clients/producer_state.h"
#include "tests/simulation/clients/stragglers.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/harness/machine.h"

// --- Stored produces ---------------------------------------------------------------------------

// Counts the disks that hold the event, may have held it before they rotted, or had it when they
// were replaced. A member that leaves takes its copy along, also while its report travels.
static unsigned holders(const struct world *world, struct event_id id,
                        const struct history_produce *produce)
{
    unsigned count = produce->lost_copies;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        uint32_t held = id.actor < machine->held_capacity ? machine->held[id.actor] : 0;
        const struct history_strand *strand = branch_strand(machine, id.actor);
        bool is_held = held > 0 && branch_lacks(machine, id) == produce->is_on_branch &&
                       strand->chunks[held - 1].last >= id.counter;
        count += is_held || machine->is_rotten;
    }
    return count;
}

static void check_acked(struct producer *producer, uint32_t number,
                        const struct reply_produced *told)
{
    struct world *world = producer->world;
    struct history_produce *produce = &world->history.produces[number];
    produce->told = told->first;
    produce->nodes_durable = (uint16_t)told->nodes_durable;
    produce->state = PRODUCE_ACKED;
    world->history.acked++;
    if (produce->machine == producer->machine) {
        causes_note_acknowledged(world, produce);
    }
    if (!(told->remarks & REMARK_REPEATED)) {
        ticks_note_acknowledged(world, produce);
    }
    if (produce->stored != produce->count || event_id_compare(produce->first, told->first) != 0 ||
        told->count != produce->count) {
        world_violation(world, "durability",
                        "produce %u (%u events) was acknowledged as %" PRIu64
                        ".%u, on disks are %u events from %" PRIu64 ".%u on",
                        number, produce->count, told->first.counter, told->first.actor,
                        produce->stored, produce->first.counter, produce->first.actor);
        return;
    }
    struct event_id last = {.counter = told->first.counter + told->count - 1,
                            .actor = told->first.actor};
    unsigned holding = holders(world, last, produce);
    if (told->nodes_durable > 1 && !world->options.old_disks && holding < told->nodes_durable) {
        world_violation(world, "durability",
                        "event %" PRIu64 ".%u is said to be on %u nodes, and is on %u",
                        last.counter, last.actor, told->nodes_durable, holding);
    }
}

// A produce that waited for other events must get a higher id than they have.
static void check_above(struct producer *producer, uint32_t number, uint64_t above)
{
    struct event_id told = producer->world->history.produces[number].told;
    if (told.counter <= above) {
        world_violation(producer->world, "after",
                        "produce %u was to wait until m%u holds all up to counter %" PRIu64
                        ", and was accepted as event %" PRIu64 ".%u",
                        number, producer->machine, above, told.counter, told.actor);
    }
}

// The token must have had the right to write these events when they were sent.
static void check_rights(const struct producer *producer, const struct outstanding *outstanding)
{
    const struct world *world = producer->world;
    const struct machine *machine = world->machines[producer->machine];
    const struct history_produce *produce = &world->history.produces[outstanding->number];
    uint32_t needed = 0;
    for (uint32_t i = 0; i < produce->count; i++) {
        needed |= 1U << (ACCESS_WRITES + produce_name_at(produce, i));
    }
    if (producer->token && machine->is_up && machine->life == producer->life) {
        access_book_check(world->access, machine, producer->token->hash, needed,
                          outstanding->sent_at);
    }
}

static void note_last_id(struct producer *producer, const struct reply_produced *told)
{
    const struct event_id last = {told->first.counter + told->count - 1, told->first.actor};
    if (event_id_compare(last, producer->last_id.id) > 0) {
        producer->last_id.id = last;
    }
}

// Returns whether the answer names the events of this produce, as they were first stored.
static bool is_own_answer(struct world *world, const struct outstanding *outstanding,
                          const struct reply_produced *told)
{
    const struct history_produce *produce = &world->history.produces[outstanding->number];
    if (!(told->remarks & REMARK_REPEATED)) {
        return true;
    }
    if (produce->local_key != 0) {
        return once_check_key_answer(world, outstanding->number, told) == outstanding->number &&
               event_id_compare(told->first, produce->first) == 0;
    }
    if (!outstanding->is_in_doubt) {
        world_violation(world, "tags", "the only attempt of produce %u is answered as a repeat",
                        outstanding->number);
    }
    return true;
}

static void take_produced(struct producer *producer, struct outstanding *outstanding,
                          const struct reply_produced *told)
{
    struct world *world = producer->world;
    const uint32_t number = outstanding->number;
    const struct history_produce *produce = &world->history.produces[number];
    world_trace(world, "acked", producer->machine, number, told->first.counter);
    bool is_own = is_own_answer(world, outstanding, told);
    if (is_own) {
        check_acked(producer, number, told);
        check_above(producer, number, outstanding->above);
    } else if (!outstanding->is_in_doubt && produce->stored > 0) {
        world_violation(world, "keys", "produce %u is stored, and its answer names another",
                        number);
    }
    check_rights(producer, outstanding);
    if (outstanding->request.replicas == 0) {
        second_copy_check(world, &(struct default_answer){.produce = number,
                                                          .machine = producer->machine,
                                                          .sent_ns = outstanding->sent_at.ns,
                                                          .has_remarks = !producer->http,
                                                          .told = told});
    }
    if (is_own && produce->pipeline != 0) {
        once_check_order(world, number);
    }
    note_last_id(producer, told);
    producer->idle_lane = outstanding->request.tag.attempt.lane;
    producer->has_idle_lane = true;
    enum produce_state other = outstanding->is_in_doubt ? PRODUCE_UNKNOWN : PRODUCE_REFUSED;
    producer_finish(producer, outstanding, is_own ? PRODUCE_ACKED : other);
}

// --- Errors ------------------------------------------------------------------------------------

static void take_error(struct producer *producer, struct outstanding *outstanding,
                       const struct reply *reply)
{
    struct world *world = producer->world;
    const uint32_t number = outstanding->number;
    enum wire_error code = reply->error.code;
    bool is_unknown = code == WIRE_UNKNOWN_OUTCOME || code == WIRE_INTERNAL;
    world_trace(world, "refused", producer->machine, number, code);
    if (world->is_traced) {
        printf("    %.*s\n", (int)reply->error.text.length, reply->error.text.data);
    }
    once_check_refusal(world, &(struct refused_attempt){.produce = number,
                                                        .machine = producer->machine,
                                                        .sent_ns = outstanding->sent_at.ns,
                                                        .tag = &outstanding->request.tag,
                                                        .is_duplicated = outstanding->is_duplicated,
                                                        .reply = reply});
    if (producer->stragglers && (is_unknown || outstanding->is_in_doubt)) {
        if (code == WIRE_UNSETTLED) {
            producer_finish(producer, outstanding, PRODUCE_UNKNOWN);
        } else {
            outstanding->is_sent = is_unknown; // a refusal adds no node to the next repeat
        }
        producer_disconnect(producer);
        return;
    }
    if (!is_unknown && world->history.produces[number].stored > 0) {
        world_violation(world, "durability", "produce %u is stored, and was refused: %.*s", number,
                        (int)reply->error.text.length, reply->error.text.data);
    }
    producer_finish(producer, outstanding, is_unknown ? PRODUCE_UNKNOWN : PRODUCE_REFUSED);
}

void producer_take_answer(struct producer *producer, const struct reply *reply)
{
    for (unsigned i = 0; i < producer->outstanding_count; i++) {
        struct outstanding *outstanding = &producer->outstanding[i];
        if (reply->id != PRODUCE_REQUEST_ID_FIRST + (uint64_t)outstanding->number) {
            continue;
        }
        if (reply->kind == REPLY_PRODUCED) {
            take_produced(producer, outstanding, &reply->produced);
        } else {
            take_error(producer, outstanding, reply);
        }
        return;
    }
    world_violation(producer->world, "simulator",
                    "an answer to nothing: kind %u id %" PRIu64 " code %u", reply->kind, reply->id,
                    reply->kind == REPLY_ERROR ? reply->error.code : 0);
}
