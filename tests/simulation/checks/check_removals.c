// The checks at the end of a run that forgets. They look at the disks, not at the nodes' answers.
#include <inttypes.h>
#include <sys/param.h>

#include "server/session/node.h"
#include "storage/disk/disk.h"
#include "storage/removal/sweep_state.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/device_book.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/clients/remover.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    SWEPT_MS = 15000,
    POLL_MS = 250,
    HOUR_MS = 3600000,
    OVERDUE_MS = 3000,       // keepers take events no later than this
    LIMIT_SLACK_EVENTS = 64, // they remove whole chunks
    FREED_EVENTS_MIN = 100,  // fewer events may take less space than their removal
};

// --- Erasure -------------------------------------------------------------------------------------

struct search {
    const struct machine *machine;
    const struct known_removal *known;
    const struct version_vector *held;
    struct event_id found;
    unsigned family;
};

// The SET has the data of its fired event.
static bool is_firing_erased(const struct search *search, const struct history_event *set)
{
    const struct world *world = search->machine->world;
    const struct timer_ending *ending =
        timer_book_find_ending(&world->timers, set->timer, search->machine);
    return ending && version_vector_covers(search->held, ending->id) &&
           known_removal_takes(search->known, ending->id.actor,
                               history_find(&world->history, ending->id));
}

static bool is_erased(const struct search *search, uint16_t actor,
                      const struct history_event *event)
{
    const struct history_event *original =
        event->kind == KIND_PARKED ? history_find(&search->machine->world->history, event->was)
                                   : NULL;
    return version_vector_covers(search->held, (struct event_id){event->counter, actor}) &&
           (known_removal_takes(search->known, actor, event) ||
            (event->kind == KIND_TIMER && is_firing_erased(search, event)) ||
            (original && known_removal_takes(search->known, event->was.actor, original)));
}

static bool has_erased_event(struct search *search, struct bytes value)
{
    struct chunk_header header;
    if (chunk_header_parse(value, &header) != 0) {
        return false;
    }
    const struct history_strand *strand = branch_strand(search->machine, header.actor);
    uint32_t chunk = history_chunk_at(strand, chunk_last(&header));
    struct hash128 hash = chunk_hash(value.data);
    if (chunk == UINT32_MAX || !hash128_equal(&hash, &strand->chunks[chunk].hash)) {
        return false; // a slot that was not chosen
    }
    for (uint32_t i = 0; i < header.count; i++) {
        const struct history_event *event = &strand->events[strand->chunks[chunk].event_first + i];
        if (!(header.gone >> i & 1) && is_erased(search, header.actor, event)) {
            search->found = (struct event_id){.counter = event->counter, .actor = header.actor};
            return true;
        }
    }
    return false;
}

// A voter's record in `meta` contains whole chunks.
static bool test_value(void *context, unsigned family, struct bytes value)
{
    struct search *search = context;
    size_t starts = family == LOG_CHUNKS ? 1 : family == LOG_META ? value.length : 0;
    search->family = family;
    for (size_t at = 0; at < starts && at + CHUNK_HEADER_LENGTH <= value.length; at++) {
        if (has_erased_event(search, bytes_of(value.data + at, value.length - at))) {
            return true;
        }
    }
    return false;
}

void check_erased(struct machine *machine, const struct known_removal *known,
                  const struct version_vector *held)
{
    struct search search = {.machine = machine, .known = known, .held = held};
    if (disk_medium_search(machine->log_medium, test_value, &search)) {
        world_violation(machine->world, "erased",
                        "event %" PRIu64 ".%u is still in the family %s of m%u, after the erasure "
                        "of removal %" PRIu64 ".%u",
                        search.found.counter, search.found.actor, LOG_FAMILY_NAMES[search.family],
                        machine->index, known->id.counter, known->id.actor);
    }
}

void check_tree_removed(struct machine *machine, const struct request_remove *request,
                        const struct version_vector *held)
{
    const uint32_t names = remove_names(request);
    for (uint32_t k = 0; k < held->count; k++) {
        const struct version_entry entry = held->entries[k];
        const struct history_strand *strand = branch_strand(machine, entry.actor);
        uint64_t seal = history_seal_in(&machine->world->history, entry.actor,
                                        &machine->store->published.vector);
        for (uint32_t i = history_event_above(strand, MIN(entry.counter, seal)); i-- > 0;) {
            const struct history_event *event = &strand->events[i];
            if ((names >> event->name & 1) && event->removed_ns == 0) {
                world_violation(machine->world, "removed",
                                "m%u has removed the tree %.*s without event %" PRIu64 ".%u of %s",
                                machine->index, (int)request->name.length, request->name.data,
                                event->counter, entry.actor, HISTORY_NAMES[event->name]);
                return;
            }
        }
    }
    if (request->is_now) {
        const struct known_removal whole = {
            .names = names, .targets = names, .removal.position.vector = *held};
        check_erased(machine, &whole, held);
    }
    world_note(machine->world, RARE_TREE_REMOVED);
}

// Without a request, erased bytes leave within an hour.
static void check_erased_in_time(struct world *world)
{
    struct machine *machine = world->machines[world->options.seed % world->machines_count];
    machine->sweeping.skipped_ms += HOUR_MS;
    world_pass(world, 1500);
    // The compaction takes a step for each few keys, so a large log needs longer.
    for (int64_t ms = 0; ms < SWEPT_MS && machine->is_up && machine->store->sweep->job.is_running;
         ms += POLL_MS) {
        world_pass(world, POLL_MS);
    }
    for (uint32_t i = 0; machine->is_up && i < world->removals.removals_count; i++) {
        const struct known_removal *known = &world->removals.removals[i];
        if (known->removal.is_erasure && known->held_ns[machine->index] > 0) {
            check_erased(machine, known, &machine->store->published.vector);
        }
    }
}

// --- At rest -------------------------------------------------------------------------------------

// Whether the removal went with a disk or a torn log.
static bool is_lost(const struct world *world, const struct known_removal *known)
{
    const struct history_strand *strand = world->history.strands[known->id.actor];
    if (known->is_on_branch || !history_find(&world->history, known->id)) {
        return strand->is_lossy;
    }
    uint32_t index = history_event_above(strand, known->id.counter - 1);
    return (strand->is_lossy && history_chunk_of(strand, index)->is_lost) ||
           machines_have_lost(world, known->id.actor, index);
}

// A lost removal binds only the machines that still obey it. Parked copies go only by erasures.
static bool is_taken_at(const struct machine *machine, uint16_t actor,
                        const struct history_event *event, bool needs_erasure)
{
    struct world *world = machine->world;
    for (uint32_t i = 0; i < world->removals.removals_count; i++) {
        const struct known_removal *known = &world->removals.removals[i];
        bool is_held = known->held_ns[machine->index] > 0;
        if ((!needs_erasure || known->removal.is_erasure) &&
            known_removal_takes(known, actor, event) && (is_held || !is_lost(world, known))) {
            return true;
        }
    }
    exception_note(world, EXCEPTION_REMOVAL_LOST);
    return false;
}

static bool must_be_gone(const struct machine *machine, uint16_t actor,
                         const struct history_event *event)
{
    if (event->kind == KIND_TIMER &&
        timer_book_find_ending(&machine->world->timers, event->timer, machine)) {
        return true;
    }
    if (event->kind == KIND_PARKED && event->removed_ns == 0) {
        const struct history_event *original = history_find(&machine->world->history, event->was);
        return original && original->is_erased &&
               is_taken_at(machine, event->was.actor, original, true);
    }
    return event->removed_ns > 0 && is_taken_at(machine, actor, event, false);
}

static bool find_unswept(struct machine *machine, uint16_t actor, struct disk_iterator *strands,
                         struct event_id *id_out)
{
    const struct history_strand *strand = branch_strand(machine, actor);
    for (uint32_t k = 0; k < machine->held[actor]; k++) {
        const struct history_chunk *chunk = &strand->chunks[k];
        struct chunk_place place;
        if (chunk->is_lost || strand_find(strands, actor, chunk->first, &place) != 0) {
            continue; // check_disks finds a missing record
        }
        uint64_t gone = place.record.is_empty ? UINT64_MAX : place.record.gone;
        removal_book_check_holes(machine, strand, actor, k, gone);
        for (uint32_t i = 0; i <= chunk->last - chunk->first; i++) {
            const struct history_event *event = &strand->events[chunk->event_first + i];
            if (!(gone >> i & 1) && must_be_gone(machine, actor, event)) {
                *id_out = (struct event_id){.counter = event->counter, .actor = actor};
                return true;
            }
        }
    }
    return false;
}

static bool is_swept(struct machine *machine, struct reason *why_not)
{
    struct disk_iterator *strands;
    struct store_status status;
    struct event_id id = {0};
    bool is_found = false;
    memory_must(disk_iterator_open(machine->log, LOG_STRANDS, DISK_READ_POINT, &strands));
    for (uint32_t actor = 1; actor < machine->held_capacity && !is_found; actor++) {
        is_found = machine->held[actor] > 0 && find_unswept(machine, (uint16_t)actor, strands, &id);
    }
    disk_iterator_close(strands);
    if (is_found) {
        (void)reason_set(why_not, 0, "event %" PRIu64 ".%u is still in the log of m%u", id.counter,
                         id.actor, machine->index);
        return false;
    }
    store_status(machine->store, &status);
    (void)reason_set(why_not, 0, "%" PRIu64 " removals wait at m%u", status.removals_waiting,
                     machine->index);
    return status.removals_waiting == 0;
}

// The events that a machine holds, and no removal takes.
struct remainder {
    uint64_t events;
    uint64_t bytes;
    uint64_t by_name_max;
    uint64_t oldest_ms;
    uint64_t due_ms; // the earliest
};

static struct remainder find_remainder(const struct machine *machine, uint32_t names)
{
    const struct version_vector *held = &machine->store->published.vector;
    struct remainder left = {.oldest_ms = UINT64_MAX, .due_ms = UINT64_MAX};
    uint64_t by_name[NAMES_COUNT + 1] = {0};
    for (uint32_t k = 0; k < held->count; k++) {
        const struct history_strand *strand = branch_strand(machine, held->entries[k].actor);
        uint64_t seal = history_seal_in(&machine->world->history, held->entries[k].actor, held);
        uint32_t count = history_event_above(strand, MIN(held->entries[k].counter, seal));
        for (const struct history_event *event = strand->events; count-- > 0; event++) {
            if (event->removed_ns > 0 || !(names >> event->name & 1)) {
                continue;
            }
            left.events++;
            left.bytes += event->length;
            by_name[event->name]++;
            left.by_name_max = MAX(left.by_name_max, by_name[event->name]);
            left.oldest_ms = MIN(left.oldest_ms, event->timestamp_ms);
            left.due_ms = event->due_ms > 0 ? MIN(left.due_ms, event->due_ms) : left.due_ms;
        }
    }
    return left;
}

// A change after a seal is void, although the log keeps it until the node's next start.
static bool is_held(const struct machine *machine, const struct known_policy *known)
{
    const struct history *history = &machine->world->history;
    const struct version_vector *held = &machine->store->published.vector;
    return known->chunk != UINT32_MAX &&
           !history->strands[known->id.actor]->chunks[known->chunk].is_lost &&
           version_vector_covers(held, known->id) &&
           known->id.counter <= history_seal_in(history, known->id.actor, held);
}

static bool is_in_force(const struct machine *machine, const struct known_policy *known)
{
    const struct removal_book *book = &machine->world->removals;
    for (uint32_t i = 0; i < book->policies_count; i++) {
        const struct known_policy *other = &book->policies[i];
        if (other->pattern == known->pattern && event_id_compare(other->id, known->id) > 0 &&
            is_held(machine, other)) {
            return false;
        }
    }
    return is_held(machine, known);
}

// A wrong clock may delay removals for as long as it is wrong.
static bool is_within_limits(const struct machine *machine, struct reason *why_not)
{
    const struct world *world = machine->world;
    bool has_time = !world->options.clock_jumps && !world->options.wrong_clock;
    uint64_t before_ms = world->wall_ms + (uint64_t)(world->schedule.now.ns / 1000000) - OVERDUE_MS;
    if (has_time && find_remainder(machine, (1U << NAMES_COUNT) - 1).due_ms < before_ms) {
        (void)reason_set(why_not, 0, "an event has outlived its time to live");
        return false;
    }
    for (uint32_t i = 0; i < world->removals.policies_count; i++) {
        const struct known_policy *known = &world->removals.policies[i];
        const struct policy *policy = &known->policy;
        struct remainder left = find_remainder(machine, known->names);
        uint64_t slack_bytes = LIMIT_SLACK_EVENTS * (world->options.event_bytes_max + 100ULL);
        if (is_in_force(machine, known) &&
            ((policy->age_ms > 0 && has_time && left.oldest_ms < before_ms - policy->age_ms) ||
             (policy->events > 0 && left.events > policy->events + LIMIT_SLACK_EVENTS) ||
             (policy->bytes > 0 && left.bytes > policy->bytes + slack_bytes) ||
             (policy->last > 0 && left.by_name_max > policy->last))) {
            (void)reason_set(why_not, 0,
                             "%" PRIu64 " events of %" PRIu64 " bytes exceed policy %" PRIu64 ".%u",
                             left.events, left.bytes, known->id.counter, known->id.actor);
            return false;
        }
    }
    return true;
}

// MQTT's folders keep one event of each name.
static bool are_folders_trimmed(const struct machine *machine, struct reason *why_not)
{
    const struct world *world = machine->world;
    const struct version_vector *held = &machine->store->published.vector;
    for (uint32_t n = 0; n < world->device_book->names_count; n++) {
        const char *name = world->device_book->names[n];
        unsigned left = 0;
        for (uint32_t k = 0; k < held->count; k++) {
            const struct history_strand *strand = branch_strand(machine, held->entries[k].actor);
            for (uint32_t i = history_event_above(strand, held->entries[k].counter); i-- > 0;) {
                const struct history_event *event = &strand->events[i];
                left += event->device_name == name && event->kind != KIND_MESSAGE &&
                        event->removed_ns == 0;
            }
        }
        if (left > 1) {
            (void)reason_set(why_not, 0, "%s has %u events", name, left);
            return false;
        }
    }
    return true;
}

static bool is_at_rest(struct world *world, struct reason *why_not)
{
    if (!check_is_converged(world)) {
        (void)reason_set(why_not, 0, "the machines do not hold the same");
        return false;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (!is_swept(world->machines[i], why_not)) {
            return false;
        }
    }
    return is_within_limits(world->machines[0], why_not) &&
           are_folders_trimmed(world->machines[0], why_not);
}

void check_swept(struct world *world)
{
    struct reason why_not;
    for (int64_t ms = 0; world->options.forgets && !is_at_rest(world, &why_not); ms += POLL_MS) {
        if (ms >= SWEPT_MS) {
            world_violation(world, "swept", "%s, %d ms after all was quiet", why_not.text,
                            SWEPT_MS);
        }
        if (!world_pass(world, POLL_MS + world_between(world, 0, POLL_MS / 10))) {
            return;
        }
    }
}

// --- A full disk ---------------------------------------------------------------------------------

static bool add_length(void *context, unsigned family, struct bytes value)
{
    *(uint64_t *)context += family == LOG_META ? 0 : value.length;
    return false;
}

// Includes the replaced values that are not compacted yet. Leaves out `meta`, where a compaction
// notes each of its steps: these few kilobytes can exceed all that a simulated log has to free.
static uint64_t log_bytes(const struct machine *machine)
{
    uint64_t bytes = 0;
    (void)disk_medium_search(machine->log_medium, add_length, &bytes);
    return bytes;
}

// The disk stays full until the log has shrunk. Meanwhile the node refuses the others' removals.
static void check_frees_itself(struct world *world)
{
    struct machine *machine = world->machines[world->options.seed % world->machines_count];
    struct request request = {.kind = REQUEST_RETENTION};
    request.retention.which = RETENTION_SET;
    request.retention.policy = (struct policy){.glob = bytes_of_text("**"), .events = 1};
    const struct filter_entry taken = {request.retention.policy.glob,
                                       .dots = DOTS_MATCHED_BUT_LINKS};
    if (!atomic_load(&machine->node->view.may_produce) ||
        find_remainder(machine, names_matching(&taken)).events <
            FREED_EVENTS_MIN + LIMIT_SLACK_EVENTS) {
        return;
    }
    uint64_t used = log_bytes(machine);
    machine_fill_disk(machine, machine->store->config.reserve_bytes / 2);
    world_pass(world, POLL_MS);
    remover_send(world->remover, machine->index, &request);
    for (int64_t ms = 0; world_pass(world, POLL_MS) && log_bytes(machine) >= used; ms += POLL_MS) {
        if (ms >= SWEPT_MS) {
            world_violation(
                world, "freed",
                "the full disk of m%u has no more room after %d ms: its log had %" PRIu64
                " bytes, and has %" PRIu64,
                machine->index, SWEPT_MS, used, log_bytes(machine));
        }
    }
    world_note(world, RARE_FULL_DISK_FREED);
    machine_free_disk(machine);
    check_swept(world);
}

void check_space_returns(struct world *world)
{
    if (!world->options.forgets || world->violation.check) {
        return;
    }
    check_erased_in_time(world);
    if (world->options.policies && world_chance(world, 30) && !world->violation.check) {
        check_frees_itself(world);
    }
}
