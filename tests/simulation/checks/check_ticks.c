// A node that starts without its members can only guess their tick. The members also tick
// differently while they disagree on who is a member, or one of them has a broken clock. Nothing is
// judged from then until they have met again.

#include "tests/simulation/checks/check_ticks.h"

#include <inttypes.h>
#include <sys/param.h>

#include "proto/model/cluster/tick.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world.h"

enum { APART_MS = 3000 };

void ticks_observe_turn(struct machine *machine)
{
    const struct replica *replica = machine->service->cluster->replica;
    struct ticks_view view = machine->ticks;
    bool has_guessed = false;
    if (replica->starting.phase == STARTING_DONE && view.started_life != machine->life) {
        view.started_life = machine->life;
        has_guessed = replica->starting.lacks_answers || !replica->starting.has_answer;
    }
    view.members_count = atomic_load(&machine->node->view.members);
    view.actor = machine->identity.actor;
    if (has_guessed || machine->is_poisoned || view.actor != machine->ticks.actor ||
        view.members_count != machine->ticks.members_count) {
        machine->world->ticks.is_judged = false;
    }
    machine->ticks = view;
}

// The highest id may be that of a retired node, which no member will ever hear of. So a member's
// clock must have reached that id, and not only its tick.
static bool do_members_agree(const struct world *world)
{
    uint64_t lowest = UINT64_MAX;
    uint64_t highest = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (machine->ticks.members_count != world->machines_count || machine->is_poisoned) {
            return false;
        }
        if (machine->is_up && machine->ticks.started_life == machine->life) {
            lowest = MIN(lowest, store_clock(machine->store));
            highest = MAX(highest, store_clock(machine->store));
        }
    }
    return tick_of(lowest) == tick_of(highest) && highest >= world->ticks.highest.counter;
}

// Returns NULL if all samples are younger.
static const struct ticks_sample *find_sample(const struct ticks_book *book, int64_t before_ns)
{
    for (uint64_t age = 1; age <= MIN(book->samples_count, TICKS_SAMPLES); age++) {
        const struct ticks_sample *sample =
            &book->samples[(book->samples_count - age) % TICKS_SAMPLES];
        if (sample->at_ns < before_ns) {
            return sample;
        }
    }
    return NULL;
}

static void judge_id(struct world *world, const struct history_produce *produce)
{
    const struct ticks_book *book = &world->ticks;
    const struct ticks_sample *sample =
        find_sample(book, produce->sent_ns - duration_ms(APART_MS).ns);
    if (book->is_judged && produce->sent_ns > book->judged_since_ns && sample &&
        event_id_compare(produce->told, sample->highest) < 0) {
        world_violation(world, "ticks",
                        "a produce that was sent to m%u at %.3f s has the id %" PRIu64
                        ".%u, but %" PRIu64 ".%u had been acknowledged by %.3f s",
                        produce->machine, (double)produce->sent_ns / 1e9, produce->told.counter,
                        produce->told.actor, sample->highest.counter, sample->highest.actor,
                        (double)sample->at_ns / 1e9);
    }
}

void ticks_note_acknowledged(struct world *world, const struct history_produce *produce)
{
    struct ticks_book *book = &world->ticks;
    const int64_t now_ns = world->schedule.now.ns;
    judge_id(world, produce);
    if (event_id_compare(produce->told, book->highest) > 0) {
        book->highest = produce->told;
    }
    const struct ticks_sample *newest = find_sample(book, INT64_MAX);
    if (newest && now_ns - newest->at_ns < duration_ms(TICKS_SAMPLE_MS).ns) {
        return;
    }
    book->samples[book->samples_count++ % TICKS_SAMPLES] =
        (struct ticks_sample){now_ns, book->highest};
    if (!book->is_judged && do_members_agree(world)) {
        book->is_judged = true;
        book->judged_since_ns = now_ns;
    }
}
