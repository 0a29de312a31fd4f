// Each machine has a vector of the events that clients have seen there, which is closed under
// causes. A produce gets a copy of it. Nothing is taken from the nodes' own records of causes.
//
// The exceptions go by the chunks on the disks. A node may be waiting for a chunk from the moment
// at which that chunk exists elsewhere and the node receives a chunk of another strand.
#include "tests/simulation/checks/check_causes.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define TIMEOUT_NS ((int64_t)CLUSTER_TIMEOUT_MS_DEFAULT * 1000000) // the lowest of any node
#define UNNOTICED_NS (TIMEOUT_NS / 2) // a process may take this much of a pause for a late timer

static_assert(HOSTS_WITH_PATHS_MAX <= 16, "given_up_by has a bit for each machine");

struct strand_wait {
    uint32_t chunks;  // the machine may be waiting until it holds this many
    int64_t since_ns; // by running_ns
};

// An event that a machine has relayed or got from a coordinator, and does not show yet.
struct lack {
    struct event_id id;
    int64_t since_ns;  // its arrival, or the last moment at which the machine's disk was full
    bool is_overtaken; // its causes are marked
};

struct machine_causes {
    struct version_vector seen;
    struct lack *lacks;
    uint32_t lacks_count;
    uint32_t lacks_capacity;
    struct strand_wait *waits; // by actor
    uint32_t waits_capacity;
    int64_t replaced_ns; // of the machine, at its last start
    int64_t paused_ns;   // the sum of the pauses before the latest
    int64_t pause_from_ns;
    int64_t pause_until_ns;
    struct { // the wait that causes_visible saw last
        uint32_t life;
        uint64_t held_first;
        struct event_id head; // of the awaited strand
        int64_t since_ns;     // by running_ns
        int64_t needed_ns;    // since then, giving it up would have helped
    } stall;
};

struct cause_book {
    struct machine_causes machines[HOSTS_WITH_PATHS_MAX];
    struct version_vector stored; // by any machine at any time, also on a branch
};

struct cause_book *cause_book_new(const struct world *world)
{
    if (world->options.nodes > HOSTS_WITH_PATHS_MAX || world->options.is_dialogue) {
        return NULL;
    }
    return memory_new(1, sizeof(struct cause_book));
}

void cause_book_free(struct cause_book *book)
{
    for (unsigned i = 0; book && i < HOSTS_WITH_PATHS_MAX; i++) {
        version_vector_deinit(&book->machines[i].seen);
        free(book->machines[i].lacks);
        free(book->machines[i].waits);
    }
    if (book) {
        version_vector_deinit(&book->stored);
    }
    free(book);
}

// Returns NULL if the history does not describe this machine.
static struct machine_causes *state_of(const struct machine *machine)
{
    const struct world *world = machine->world;
    if (!world->causes || machine->is_trial || world->series.is_forked) {
        return NULL;
    }
    return &world->causes->machines[machine->index];
}

static void add_lack(const struct machine *machine, struct machine_causes *state,
                     struct event_id id)
{
    if (machine->store && version_vector_covers(&machine->store->published.causal.shown, id)) {
        return;
    }
    for (uint32_t i = 0; i < state->lacks_count; i++) {
        if (event_id_compare(state->lacks[i].id, id) == 0) {
            return;
        }
    }
    state->lacks = memory_grow(state->lacks, &state->lacks_capacity, state->lacks_count + 1,
                               sizeof *state->lacks);
    state->lacks[state->lacks_count++] =
        (struct lack){.id = id, .since_ns = machine->world->schedule.now.ns};
}

// --- What clients see --------------------------------------------------------------------------

const struct version_vector *causes_of(const struct world *world, const struct history_event *event)
{
    static const struct version_vector NONE;
    const struct history *history = &world->history;
    return event->produce < history->produces_count ? &history->produces[event->produce].causes
                                                    : &NONE;
}

// A strand is shown in order, so its earlier events above the counter `known` count too.
static void add_causes(const struct world *world, struct event_id id, uint64_t known,
                       struct version_vector *out)
{
    const struct history_strand *strand = world->history.strands[id.actor];
    for (uint32_t i = history_event_above(strand, known);
         i < strand->events_count && strand->events[i].counter <= id.counter; i++) {
        const struct history_event *event = &strand->events[i];
        if (event->place == 0 && event->name != NAME_SYSTEM && event->was.actor == 0) {
            memory_must(version_vector_merge(out, causes_of(world, event)));
        }
    }
}

void causes_note_shown(struct world *world, unsigned machine, struct event_id id, int64_t asked_ns)
{
    assert(machine < world->machines_count);
    const struct machine *shower = world->machines[machine];
    struct machine_causes *state = state_of(shower);
    if (!state || version_vector_covers(&state->seen, id) || asked_ns < shower->replaced_ns ||
        branch_lacks(shower, id) || !history_find(&world->history, id)) {
        return;
    }
    add_causes(world, id, version_vector_get(&state->seen, id.actor), &state->seen);
    memory_must(version_vector_raise(&state->seen, id.actor, id.counter));
    add_lack(shower, state, id);
}

void causes_note_sent(struct world *world, struct history_produce *produce)
{
    const struct machine_causes *state = state_of(world->machines[produce->machine]);
    produce->sent_ns = world->schedule.now.ns;
    if (state) {
        memory_must(version_vector_copy(&produce->causes, &state->seen));
    }
}

void causes_note_acknowledged(struct world *world, const struct history_produce *produce)
{
    assert(produce->state == PRODUCE_ACKED && produce->count > 0);
    const struct event_id last = {.counter = produce->told.counter + produce->count - 1,
                                  .actor = produce->told.actor};
    if (!produce->is_on_branch) {
        causes_note_shown(world, produce->machine, last, produce->sent_ns);
    }
}

// --- What machines do --------------------------------------------------------------------------

// A clock that stands still while the machine is down or frozen.
static int64_t running_ns(const struct machine_causes *state, int64_t now_ns)
{
    int64_t pause_ns = MIN(now_ns, state->pause_until_ns) - state->pause_from_ns;
    return now_ns - state->paused_ns - MAX(pause_ns, 0);
}

void causes_note_pause(const struct machine *machine)
{
    struct machine_causes *state = state_of(machine);
    if (!state) {
        return;
    }
    int64_t now_ns = machine->world->schedule.now.ns;
    state->paused_ns = now_ns - running_ns(state, now_ns);
    state->pause_from_ns = machine->is_up ? now_ns + UNNOTICED_NS : now_ns;
    state->pause_until_ns = machine->is_up ? machine->frozen_until.ns : INT64_MAX;
}

static uint32_t chunks_held(const struct machine *machine, uint32_t actor)
{
    return actor < machine->held_capacity ? machine->held[actor] : 0;
}

// Marks the chunks of this strand for which the machine has waited long enough.
static void mark_given_up(const struct machine *machine, uint32_t actor)
{
    const struct world *world = machine->world;
    const struct machine_causes *state = state_of(machine);
    if (!state || actor >= state->waits_capacity ||
        running_ns(state, world->schedule.now.ns) - state->waits[actor].since_ns < TIMEOUT_NS) {
        return;
    }
    for (uint32_t i = chunks_held(machine, actor); i < state->waits[actor].chunks; i++) {
        world->history.strands[actor]->chunks[i].given_up_by |= (uint16_t)(1U << machine->index);
    }
}

static void begin_waits(const struct machine *machine, struct machine_causes *state,
                        uint16_t except)
{
    const struct history *history = &machine->world->history;
    state->waits = memory_grow(state->waits, &state->waits_capacity, history->strands_count,
                               sizeof *state->waits);
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        struct strand_wait *wait = &state->waits[actor];
        if (!history->strands[actor] || actor == except) {
            continue;
        }
        if (chunks_held(machine, actor) >= wait->chunks) {
            wait->since_ns = running_ns(state, machine->world->schedule.now.ns);
        }
        wait->chunks = history->strands[actor]->chunks_count;
    }
}

void causes_note_relayed(const struct machine *machine, struct event_id id)
{
    struct machine_causes *state = state_of(machine);
    if (state) {
        add_lack(machine, state, id);
    }
}

// Marks the chunks of a strand, up to `last`, that the machine does not show yet.
static void mark_unshown(const struct machine *machine, struct version_entry last)
{
    const struct history *history = &machine->world->history;
    const struct history_strand *strand =
        last.actor < history->strands_count ? history->strands[last.actor] : NULL;
    uint64_t visible = version_vector_get(&machine->store->published.causal.shown, last.actor);
    for (uint32_t k = strand ? strand->chunks_count : 0;
         k > 0 && strand->chunks[k - 1].last > visible; k--) {
        if (strand->chunks[k - 1].first <= last.counter) {
            strand->chunks[k - 1].overtaken_at |= (uint16_t)(1U << machine->index);
        }
    }
}

// A node learns the causes of a relayed event only with its chunk, so it gives them up with it.
static void mark_causes(const struct machine *machine, struct event_id id)
{
    if (!history_find(&machine->world->history, id)) {
        return;
    }
    struct version_vector causes = {0};
    add_causes(machine->world, id,
               version_vector_get(&machine->store->published.causal.shown, id.actor), &causes);
    for (uint32_t i = 0; i < causes.count; i++) {
        mark_unshown(machine, causes.entries[i]);
    }
    version_vector_deinit(&causes);
}

// Marks the relayed events of a strand that the machine's own new events may overtake for its own
// readers. All produces that wait for one strand share the deadline of its oldest missing event.
static void mark_overtaken(const struct machine *machine, struct machine_causes *state,
                           uint16_t actor)
{
    uint64_t seen = version_vector_get(&state->seen, actor);
    for (uint32_t i = 0; i < state->lacks_count; i++) {
        struct lack *lack = &state->lacks[i];
        if (lack->id.actor != actor) {
            continue;
        }
        seen = MAX(seen, lack->id.counter);
        if (!lack->is_overtaken) {
            lack->is_overtaken = true;
            mark_causes(machine, lack->id);
        }
    }
    mark_unshown(machine, (struct version_entry){.actor = actor, .counter = seen});
}

static bool is_full(const struct machine *machine)
{
    return store_space_changes(machine->store) % 2 != 0;
}

static bool has_lack_of(const struct lack *lacks, uint32_t count, uint16_t actor)
{
    uint32_t i = 0;
    while (i < count && lacks[i].id.actor != actor) {
        i++;
    }
    return i < count;
}

void causes_note_chunk(const struct machine *machine, uint16_t actor, bool is_received)
{
    struct machine_causes *state = state_of(machine);
    if (!state) {
        return;
    }
    memory_must(version_vector_raise(&machine->world->causes->stored, actor,
                                     version_vector_get(&machine->store->published.vector, actor)));
    if (actor < state->waits_capacity) {
        mark_given_up(machine, actor);
        state->waits[actor].since_ns = running_ns(state, machine->world->schedule.now.ns);
    }
    if (is_received) {
        begin_waits(machine, state, actor);
    }
}

// A copied disk or a backup may come from any machine that had given a cause up.
static void inherit_given_up(const struct machine *machine, uint32_t actor)
{
    const struct world *world = machine->world;
    const struct history_strand *strand = world->history.strands[actor];
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (i != machine->index) {
            mark_given_up(world->machines[i], actor);
        }
    }
    for (uint32_t i = 0; i < strand->chunks_count; i++) {
        if (strand->chunks[i].given_up_by != 0) {
            strand->chunks[i].given_up_by |= (uint16_t)(1U << machine->index);
        }
    }
}

void causes_note_start(const struct machine *machine)
{
    const struct history *history = &machine->world->history;
    const struct version_vector *found = &machine->store->published.vector;
    struct machine_causes *state = state_of(machine);
    if (!state) {
        return;
    }
    causes_note_pause(machine);
    memory_must(version_vector_merge(&machine->world->causes->stored, found));
    bool is_replaced = state->replaced_ns != machine->replaced_ns;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        if (!history->strands[actor]) {
            continue;
        }
        const struct history_strand *strand = branch_strand(machine, (uint16_t)actor);
        uint64_t end = version_vector_get(found, (uint16_t)actor);
        for (uint32_t i = chunks_held(machine, actor); i > 0 && strand->chunks[i - 1].last > end;
             i--) {
            strand->chunks[i - 1].was_cut_off = true;
        }
        if (is_replaced && found->count > 0) {
            inherit_given_up(machine, actor);
        }
    }
    if (is_replaced) {
        state->replaced_ns = machine->replaced_ns;
        version_vector_clear(&state->seen);
        state->lacks_count = 0;
        free(state->waits);
        state->waits = NULL;
        state->waits_capacity = 0;
        begin_waits(machine, state, 0);
    }
}

// --- Holding back ------------------------------------------------------------------------------

// Whether some machine has stored an event below this counter that this machine lacks.
static bool lacks_event_below(const struct machine *machine, uint64_t counter)
{
    const struct world *world = machine->world;
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        const struct history_strand *strand = world->history.strands[actor];
        uint64_t head = version_vector_get(&machine->store->published.vector, (uint16_t)actor);
        if (strand && head + 1 < counter &&
            head < version_vector_get(&world->causes->stored, (uint16_t)actor)) {
            return true;
        }
    }
    return false;
}

// Whether the series is held back, or the strand of a member that has a link to the machine.
static bool holds_back_reachable(const struct machine *machine)
{
    const struct version_vector *held = &machine->store->published.vector;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(machine->service->cluster->replica, links);
    for (uint32_t i = 0; i < held->count; i++) {
        const struct event_id head = {held->entries[i].counter, held->entries[i].actor};
        bool is_reachable = head.actor >= SERIES_ACTOR_MIN;
        for (uint32_t k = 0; k < count; k++) {
            is_reachable |= links[k].actor == head.actor;
        }
        if (is_reachable && !version_vector_covers(&machine->store->published.causal.shown, head)) {
            return true;
        }
    }
    return false;
}

// A cause may come through another member, so that member's lines count too. The request for it,
// and the credit, go the other way.
static bool has_busy_line(const struct machine *machine, int64_t since_ns)
{
    struct world *world = machine->world;
    bool has_relay = replica_indirect_members(machine->service->cluster->replica).count > 0;
    for (unsigned to = 0; to < world->machines_count; to++) {
        for (unsigned i = 0; (has_relay || to == machine->index) && i < world->machines_count;
             i++) {
            if (network_is_backed_up(&world->network, i, to, since_ns) ||
                network_is_backed_up(&world->network, to, i, since_ns)) {
                return true;
            }
        }
    }
    return false;
}

// A cause that stands still must be given up soon if that helps. Otherwise it may be awaited for
// 32 s each while it may be on a slow line, and while only unreachable members' events wait.
static void check_stall(const struct machine *machine, struct machine_causes *state)
{
    // No node's cluster_timeout exceeds 6 s.
    enum { STALL_MS_MAX = 8000, PATIENCE_MS_MAX = 2 * 32000, COMMITS_MAX = 8 };
    const struct causal_view *view = &machine->store->published.causal;
    uint16_t actor = view->missing.entries[0].actor;
    const struct event_id head = {version_vector_get(&machine->store->published.vector, actor),
                                  actor};
    int64_t now_ns = running_ns(state, machine->world->schedule.now.ns);
    int64_t limit_ns = duration_ms(STALL_MS_MAX).ns + COMMITS_MAX * machine->commit_ns;
    if (state->stall.life != machine->life || state->stall.held_first != view->held_first ||
        event_id_compare(state->stall.head, head) != 0 || is_full(machine)) {
        state->stall.life = machine->life;
        state->stall.held_first = view->held_first;
        state->stall.head = head;
        state->stall.since_ns = state->stall.needed_ns = now_ns;
    }
    if (!holds_back_reachable(machine) ||
        has_busy_line(machine, machine->world->schedule.now.ns - limit_ns)) {
        state->stall.needed_ns = now_ns;
    }
    if (now_ns - state->stall.needed_ns > limit_ns ||
        now_ns - state->stall.since_ns > limit_ns + duration_ms(PATIENCE_MS_MAX).ns) {
        world_violation(machine->world, "liveness",
                        "m%u has held events back for %.1f s, and got nothing of actor %u",
                        machine->index, (double)(now_ns - state->stall.since_ns) / 1e9, actor);
    }
}

// A full machine cannot fetch a cause, so that time is no excuse for giving it up.
void causes_observe_turn(const struct machine *machine)
{
    struct machine_causes *state = state_of(machine);
    if (!state) {
        return;
    }
    int64_t now_ns = machine->world->schedule.now.ns;
    for (uint32_t actor = 1; is_full(machine) && actor < state->waits_capacity; actor++) {
        mark_given_up(machine, actor);
        state->waits[actor].since_ns = running_ns(state, now_ns);
    }
    if (machine->store->published.causal.missing.count > 0) {
        check_stall(machine, state);
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < state->lacks_count; i++) {
        struct lack *lack = &state->lacks[i];
        lack->since_ns = is_full(machine) ? now_ns : lack->since_ns;
        if (now_ns - lack->since_ns >= TIMEOUT_NS &&
            !has_lack_of(state->lacks, kept, lack->id.actor)) {
            mark_overtaken(machine, state, lack->id.actor);
        }
        if (!version_vector_covers(&machine->store->published.causal.shown, lack->id)) {
            state->lacks[kept++] = *lack;
        }
    }
    state->lacks_count = kept;
}

void causes_visible(const struct machine *machine, struct version_vector *out)
{
    version_vector_clear(out);
    if (!machine->store) {
        return;
    }
    machine_raise_to_held(machine, out);
    const struct version_vector *shown = &machine->store->published.causal.shown;
    const struct version_vector *held = &machine->store->published.vector;
    struct machine_causes *state = state_of(machine);
    version_vector_cut(out, shown);
    for (uint32_t i = 0; state && i < held->count; i++) {
        const struct event_id head = {held->entries[i].counter, held->entries[i].actor};
        if (version_vector_covers(shown, head)) {
            continue;
        }
        if (!lacks_event_below(machine, version_vector_highest(held))) {
            world_violation(machine->world, "causes",
                            "m%u holds event %" PRIu64 ".%u back, but lacks no earlier event",
                            machine->index, head.counter, head.actor);
        }
        return;
    }
}

// --- Verdicts ----------------------------------------------------------------------------------

// Returns EXCEPTIONS_COUNT if no exception applies.
static enum exception find_exception(const struct machine *machine, struct event_id effect,
                                     struct event_id cause)
{
    const struct history *history = &machine->world->history;
    const struct history_strand *strand = history->strands[cause.actor];
    if (history_find(history, effect)->was.actor != 0) {
        return EXCEPTION_EFFECT_STORED_AGAIN;
    }
    for (uint32_t i = 0; i < strand->seals_count; i++) {
        if (cause.counter > strand->seals[i].seal) {
            return EXCEPTION_CAUSE_SET_ASIDE;
        }
    }
    if (branch_lacks(machine, cause)) {
        return EXCEPTION_CAUSE_SET_ASIDE;
    }
    const struct history_chunk *chunk =
        history_chunk_of(strand, history_event_above(strand, cause.counter - 1));
    if (chunk->was_cut_off) {
        return EXCEPTION_CAUSE_CUT_OFF;
    }
    mark_given_up(machine, cause.actor);
    if ((chunk->given_up_by >> machine->index & 1) && event_id_compare(cause, effect) < 0) {
        return EXCEPTION_CAUSE_GIVEN_UP;
    }
    // Another writer names the cause only through a relayed job, if it has overtaken that too.
    unsigned writer = history->produces[history_find(history, effect)->produce].machine;
    if ((chunk->overtaken_at >> machine->index & 1) && (chunk->overtaken_at >> writer & 1) &&
        event_id_compare(cause, effect) < 0) {
        return EXCEPTION_CAUSE_ONLY_RELAYED;
    }
    return EXCEPTIONS_COUNT;
}

void causes_judge_reversal(struct world *world, unsigned machine, const char *who,
                           struct event_id effect, struct event_id cause)
{
    const struct history *history = &world->history;
    const struct history_event *event = history_find(history, effect);
    assert(machine < world->machines_count && event && history_find(history, cause));
    if (!state_of(world->machines[machine])) {
        return;
    }
    enum exception exception = find_exception(world->machines[machine], effect, cause);
    if (exception != EXCEPTIONS_COUNT) {
        exception_note(world, exception);
        return;
    }
    const struct history_produce *produce = &history->produces[event->produce];
    world_violation(world, "causes",
                    "%s at m%u gets event %" PRIu64 ".%u before its cause %" PRIu64
                    ".%u. The effect was sent to m%u at %.6f s, after clients there had seen that "
                    "strand, or its effects, up to counter %" PRIu64,
                    who, machine, effect.counter, effect.actor, cause.counter, cause.actor,
                    produce->machine, (double)produce->sent_ns / 1e9,
                    version_vector_get(&produce->causes, cause.actor));
}

void passed_causes_deinit(struct passed_causes *passed)
{
    free(passed->by_actor);
    *passed = (struct passed_causes){0};
}

const struct passed_cause *passed_causes_take(struct passed_causes *passed,
                                              const struct world *world, struct event_id id)
{
    const struct history_event *event = history_find(&world->history, id);
    assert(event);
    const struct version_vector *causes = causes_of(world, event);
    passed->by_actor = memory_grow(passed->by_actor, &passed->capacity,
                                   world->history.strands_count, sizeof *passed->by_actor);
    for (uint32_t i = 0; i < causes->count; i++) {
        const struct version_entry cause = causes->entries[i];
        // Other checkers judge the order within a strand.
        if (cause.actor != id.actor && cause.counter > passed->by_actor[cause.actor].counter) {
            passed->by_actor[cause.actor] = (struct passed_cause){
                .counter = cause.counter, .effect = id, .at_ns = world->schedule.now.ns};
        }
    }
    return id.counter <= passed->by_actor[id.actor].counter ? &passed->by_actor[id.actor] : NULL;
}
