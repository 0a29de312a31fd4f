// Looks at every commit of every machine, and at what recovery finds: the checks of identity,
// durability and order that can be made there and then.
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "proto/model/events/thin_chunk.h"
#include "server/session/node.h"
#include "storage/commit/commit.h"
#include "storage/disk/disk.h"
#include "storage/keys.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/faults/upgrade.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"

// No clock gets so far above the counter that the age of the cluster gives.
#define POISON_COUNTER ((uint64_t)1 << 49)

static uint32_t *held_of(struct machine *machine, uint16_t actor)
{
    machine->held =
        memory_grow(machine->held, &machine->held_capacity, actor + 1U, sizeof *machine->held);
    return &machine->held[actor];
}

// A chunk that nobody has seen: only its owner makes those, above everything that was promised.
static void check_new(struct machine *machine, const struct history_strand *strand,
                      const struct chunk_header *header)
{
    struct world *world = machine->world;
    const struct history *history = &world->history;
    struct event_id stable = {.counter = history->stable_counter, .actor = history->stable_actor};
    struct event_id id = {.counter = header->first, .actor = header->actor};
    if (strand->is_series) {
        series_book_check_new(&world->series, machine, header);
    } else if (machine->store->config.actor != header->actor) {
        world_violation(world, "identity",
                        "m%u holds a chunk %" PRIu64 ".%u that its owner does not", machine->index,
                        header->first, header->actor);
    }
    if (id.counter <= history->lost_counter) {
        world_violation(world, "identity",
                        "m%u issues %" PRIu64 ".%u, and ids up to %" PRIu64
                        " had been issued before it was restored",
                        machine->index, id.counter, id.actor, history->lost_counter);
    }
    if (machine->is_given_up && !strand->is_series) {
        return; // nobody else takes it any more
    }
    if (!strand->is_branch && event_id_compare(id, stable) <= 0) {
        world_violation(world, "order",
                        "event %" PRIu64 ".%u was issued when %" PRIu64
                        ".%u had been delivered in stable order",
                        id.counter, id.actor, stable.counter, stable.actor);
    }
    for (unsigned i = 0; i < world->machines_count && !world->options.is_large; i++) {
        const struct machine *other = world->machines[i];
        uint64_t frontier = other->node ? atomic_load(&other->node->view.frontier) : 0;
        bool sees = other == machine || !strand->is_branch; // what others were promised is broken
        if (sees && other->node && atomic_load(&other->node->view.has_cluster) &&
            id.counter <= frontier) {
            world_violation(world, "order",
                            "event %" PRIu64 ".%u was issued below the frontier %" PRIu64 " of m%u",
                            id.counter, id.actor, frontier, i);
        }
    }
}

static void check_applied(struct machine *machine, const struct chunk_header *header)
{
    struct world *world = machine->world;
    if (machine->node && atomic_load(&machine->node->view.has_cluster) &&
        header->first <= atomic_load(&machine->node->view.frontier)) {
        world_violation(world, "order",
                        "m%u comes to hold event %" PRIu64 ".%u below its own frontier %" PRIu64,
                        machine->index, header->first, header->actor,
                        (uint64_t)atomic_load(&machine->node->view.frontier));
    }
}

// What was issued and is lost with all disks that had it: the strand goes on behind that.
static void pass_lost(struct machine *machine, const struct history_strand *strand,
                      const struct chunk_header *header)
{
    uint32_t *held = held_of(machine, header->actor);
    while (*held < strand->chunks_count && strand->chunks[*held].is_lost) {
        (*held)++;
    }
}

static void hold_next(struct machine *machine, struct history_strand *strand, uint16_t actor,
                      uint64_t gone)
{
    struct world *world = machine->world;
    uint32_t chunk = (*held_of(machine, actor))++;
    upgrade_check_chunk(machine, &strand->chunks[chunk], actor);
    strand->chunks[chunk].last_at = world->schedule.now;
    strand->chunks[chunk].machines++;
    removal_book_hold(&world->removals, machine, strand, actor, chunk, gone);
    ledgers_hold(world, machine->index, actor, chunk);
    if (gone != 0) {
        ledgers_miss(world, machine->index, actor, chunk);
    }
    access_book_hold(world->access, machine->index, actor, chunk);
}

// Takes all chunks of an empty range but the last, whose hash the range has.
static void pass_empty(struct machine *machine, struct history_strand *strand,
                       const struct chunk_header *header)
{
    uint32_t *held = held_of(machine, header->actor);
    while (*held + 1 < strand->chunks_count && strand->chunks[*held].last < chunk_last(header)) {
        world_note(machine->world, RARE_RANGE_RECEIVED);
        hold_next(machine, strand, header->actor, UINT64_MAX);
    }
}

// Returns true if the series has forked, now or before, in a run that allows it.
static bool notes_fork(struct machine *machine, const struct chunk_header *header,
                       const struct hash128 *hash)
{
    struct series_book *book = &machine->world->series;
    const struct history_strand *strand = branch_strand(machine, header->actor);
    uint32_t held = *held_of(machine, header->actor);
    if (book->may_fork && !book->is_forked && strand->is_series && held < strand->chunks_count &&
        !hash128_equal(hash, &strand->chunks[held].hash)) {
        world_trace(machine->world, "forked", machine->index, header->actor, header->first);
        book->is_forked = true;
        book->fork = (struct series_fork){
            .common = header->prev,
            .first = {.counter = header->first, .actor = header->actor},
            .hash = *hash,
        };
    }
    return book->is_forked;
}

// One chunk that a machine holds from now on.
static void take_chunk(struct machine *machine, const struct chunk_header *header,
                       struct bytes chunk)
{
    struct world *world = machine->world;
    uint32_t *held = held_of(machine, header->actor);
    struct hash128 hash = chunk_hash(chunk.data);
    if (notes_fork(machine, header, &hash)) {
        return;
    }
    branch_look(machine, header, &hash);
    struct history_strand *strand = branch_strand(machine, header->actor);
    uint64_t end = *held > 0 ? strand->chunks[*held - 1].last : 0;
    world_trace(world, "commit", machine->index, header->actor, header->first);
    if (strand->is_series) {
        voting_watch_write(&world->voting, machine);
    }
    if (world_is_told(world)) {
        struct event_id first = {.counter = header->first, .actor = header->actor};
        narrate_events(world, first, chunk_last(header), "is on the disk of m%u", machine->index);
    }
    if (!chunk_is_empty(header)) { // a range that was cut begins right after the head
        check_applied(machine, header);
    }
    // A node that is alone takes its counters from its clock, which may be years ahead.
    bool follows_clock = world->machines_count == 1 && world->options.wrong_clock;
    uint64_t counter_max = world->age_ms * COUNTERS_PER_MS_MAX + POISON_COUNTER;
    if (header->first > counter_max && !machine->is_poisoned && !follows_clock) {
        world_violation(world, "poison",
                        "m%u holds event %" PRIu64 ".%u, whose counter comes from nowhere",
                        machine->index, header->first, header->actor);
    }
    if (header->prev != end) {
        world_violation(world, "order",
                        "m%u holds actor %u up to %" PRIu64 " and takes chunk %" PRIu64
                        ", which follows %" PRIu64,
                        machine->index, header->actor, end, header->first, header->prev);
        return;
    }
    bool is_received =
        strand->is_series || history_chunk_at(strand, chunk_last(header)) != UINT32_MAX;
    causes_note_chunk(machine, header->actor, is_received);
    pass_lost(machine, strand, header);
    if (chunk_is_empty(header)) {
        pass_empty(machine, strand, header);
    } else if (header->gone != 0) {
        world_note(world, RARE_THIN_RECEIVED);
    }
    if (*held == strand->chunks_count) {
        check_new(machine, strand, header);
        history_add_chunk(&world->history, machine, strand, header, chunk);
        strand->chunks[*held].format = upgrade_format_of_new(machine, strand);
    } else if (!hash128_equal(&hash, &strand->chunks[*held].hash)) {
        world_violation(world, "identity",
                        "m%u (actor %u) holds other events as %" PRIu64
                        ".%u than were issued under that id",
                        machine->index, machine->store->config.actor, header->first, header->actor);
        return;
    }
    if (machine->identity.actor != 0 && !strand->is_retired) {
        strand->chunks[*held].torn_by = 0; // a member has it again
    }
    hold_next(machine, strand, header->actor, chunk_is_empty(header) ? UINT64_MAX : header->gone);
}

static void take_block(struct machine *machine, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    uint64_t ordinal = block->ordinal_first;
    struct chunk_header header;
    struct bytes chunk;
    while (rest.length > 0 && !machine->world->violation.check) {
        int result = chunk_next(&rest, &header, &chunk);
        assert(result == 0);
        if (ordinal > machine->observed) {
            take_chunk(machine, &header, chunk);
            machine->observed = ordinal;
        }
        ordinal++;
    }
}

// Passes over a range that was given up, if the strand goes on with one.
static bool take_hollow(struct machine *machine, uint16_t actor)
{
    struct history_strand *strand = branch_strand(machine, actor);
    uint32_t *held = held_of(machine, actor);
    uint64_t end = *held > 0 ? strand->chunks[*held - 1].last : 0;
    struct disk_iterator *strands;
    struct chunk_place place;
    memory_must(disk_iterator_open(machine->log, LOG_STRANDS, DISK_READ_POINT, &strands));
    bool is_hollow = strand_find_from(strands, actor, end + 1, &place) == 0 &&
                     place.first == end + 1 && place.record.is_hollow;
    disk_iterator_close(strands);
    if (is_hollow) {
        causes_note_chunk(machine, actor, true);
    }
    while (is_hollow && *held < strand->chunks_count &&
           strand->chunks[*held].last <= place.record.last) {
        if (!strand->chunks[*held].is_lost) { // otherwise the removal book has it
            history_lose_chunk(strand, *held);
        }
        (*held)++;
    }
    machine->world->removals.has_skipped[machine->index] |= is_hollow;
    return is_hollow;
}

// An ordinal without a chunk.
static void take_hollow_somewhere(struct machine *machine)
{
    const struct version_vector *vector = &machine->store->published.vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        if (take_hollow(machine, vector->entries[i].actor)) {
            return;
        }
    }
    world_violation(machine->world, "order", "m%u has an ordinal of nothing", machine->index);
}

// The disk's faults are meant for the machine: a read that failed is repeated.
static bool get(struct machine *machine, unsigned column, struct bytes key, struct buffer *out)
{
    int err = disk_get(machine->log, column, key, out);
    err = err == ERR_IO ? disk_get(machine->log, column, key, out) : err;
    memory_must(err == DISK_NOT_FOUND ? 0 : err);
    return err == 0;
}

// A large commit: its first chunks have left the cache.
static void take_arrival(struct machine *machine, uint64_t ordinal)
{
    struct buffer buffer = {0};
    struct chunk_header header;
    uint8_t ordinal_key[ARRIVAL_KEY_LENGTH];
    uint8_t key[EVENT_ID_KEY_LENGTH];
    store_be64(ordinal_key, ordinal);
    machine->observed = ordinal;
    if (!get(machine, LOG_ARRIVALS, bytes_of(ordinal_key, sizeof ordinal_key), &buffer)) {
        take_hollow_somewhere(machine);
        return;
    }
    struct arrival arrival = arrival_decode(buffer.data);
    event_id_encode_key((struct event_id){.counter = arrival.first, .actor = arrival.actor}, key);
    buffer_clear(&buffer);
    bool is_there = get(machine, LOG_CHUNKS, bytes_of(key, sizeof key), &buffer);
    memory_must(is_there ? chunk_header_parse(buffer_bytes(&buffer), &header) : ERR_NOT_FOUND);
    take_chunk(machine, &header, buffer_bytes(&buffer));
    buffer_deinit(&buffer);
}

// Returns a zeroed record if the machine has none.
static struct strand_record record_at(struct machine *machine, uint16_t actor, uint64_t counter)
{
    struct chunk_place place;
    int result = strand_place_of(machine->store, actor, counter, &place);
    if (result == ERR_IO) { // a fault that was meant for the machine
        result = strand_place_of(machine->store, actor, counter, &place);
    }
    return result == 0 ? place.record : (struct strand_record){0};
}

// Whether the machine has only empty ranges from the start of this chunk's produce up to the chunk.
static bool is_empty_so_far(struct machine *machine, uint16_t actor, uint32_t index)
{
    const struct history_chunk *chunks = branch_strand(machine, actor)->chunks;
    for (; record_at(machine, actor, chunks[index].last).is_empty; index--) {
        if (index == 0 || chunks[index - 1].is_complete) {
            return true;
        }
    }
    return false;
}

// A damaged header says nothing.
static bool is_stored_as_open(struct machine *machine, uint16_t actor, uint64_t counter)
{
    struct chunk_place place;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct buffer chunk = {0};
    struct chunk_header header = {0};
    if (strand_place_of(machine->store, actor, counter, &place) != 0) {
        return false;
    }
    event_id_encode_key((struct event_id){.counter = place.first, .actor = actor}, key);
    bool is_read =
        disk_get(machine->store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk) == 0 &&
        chunk_header_parse(buffer_bytes(&chunk), &header) == 0;
    buffer_deinit(&chunk);
    return is_read && header.open > 0;
}

// A strand may end inside a produce only where the operator has given up a part of that produce:
// with the lost range itself, or right before it. The cut of a branch may also take an empty range
// that begins inside a produce; branch_is_over has checked that its events are all removed.
// A range that was rebuilt without a copy cannot know that a produce begins in it, which is
// harmless because no event of that produce is shown.
static bool may_end_with(struct machine *machine, uint16_t actor, uint32_t index)
{
    const struct history_strand *strand = branch_strand(machine, actor);
    const struct history_chunk *chunk = &strand->chunks[index];
    const struct event_id end = {.counter = chunk->last, .actor = actor};
    if (chunk->is_complete || event_id_compare(end, machine->branch_cut) == 0 ||
        (is_empty_so_far(machine, actor, index) &&
         !is_stored_as_open(machine, actor, chunk->last))) {
        return true;
    }
    bool is_rest_lost = index + 1 < strand->chunks_count && chunk[1].is_lost;
    if (!is_rest_lost && !(chunk->is_lost && record_at(machine, actor, chunk->last).is_hollow)) {
        return false;
    }
    exception_note(machine->world, EXCEPTION_PRODUCE_CUT);
    return true;
}

static void check_complete(struct machine *machine)
{
    const struct version_vector *vector = &machine->store->published.vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        uint16_t actor = vector->entries[i].actor;
        const struct history_strand *strand = branch_strand(machine, actor);
        uint32_t held = *held_of(machine, actor);
        uint64_t end = held > 0 ? strand->chunks[held - 1].last : 0;
        if (end != vector->entries[i].counter) {
            world_violation(machine->world, "order",
                            "m%u says that it holds actor %u up to %" PRIu64
                            ", its log ends at %" PRIu64,
                            machine->index, actor, vector->entries[i].counter, end);
        } else if (held > 0 && !may_end_with(machine, actor, held - 1)) {
            world_violation(machine->world, "subscription",
                            "m%u shows half a produce of actor %u, up to %" PRIu64, machine->index,
                            actor, end);
        }
    }
}

void observe_appends(const struct machine *machine)
{
    const struct store *store = machine->store;
    for (const struct append *append = store->commit->queue.appends.first; append;
         append = append->next) {
        struct bytes rest = append->bytes;
        struct chunk_header header;
        struct bytes chunk;
        while (machine->world->options.forgets &&
               (append->kind == APPEND_CHUNKS || append->kind == APPEND_REPAIR) &&
               rest.length > 0 && chunk_next(&rest, &header, &chunk) == 0) {
            uint64_t head = version_vector_get(&store->published.vector, header.actor);
            if (append->kind == APPEND_REPAIR && header.gone != 0) {
                world_note(machine->world, RARE_THIN_REPAIR);
                removal_book_note_holes(&machine->world->removals, machine);
            } else if (chunk_straddles(&header, head)) {
                world_note(machine->world, RARE_RANGE_CUT);
            }
        }
    }
}

// The history has the events of one cluster, as long as its series has not forked.
static bool is_observed(const struct machine *machine)
{
    const struct world *world = machine->world;
    return !machine->is_trial && !world->options.is_dialogue && !world->series.is_forked;
}

void observe_commit(struct machine *machine)
{
    struct store *store = machine->store;
    if (!is_observed(machine)) {
        return;
    }
    ledgers_look_for_mended(machine);
    removal_book_note_spared(&machine->world->removals, machine);
    if (machine->observed == store->published.ordinal) {
        return;
    }
    while (machine->observed < store->published.ordinal && !machine->world->violation.check) {
        struct block *block = recent_find(&store->recent, machine->observed + 1);
        if (block) {
            take_block(machine, block);
            block_unref(block);
        } else {
            take_arrival(machine, machine->observed + 1);
        }
    }
    if (!machine->world->series.is_forked) {
        removal_book_check_commit(&machine->world->removals, machine);
        check_complete(machine);
    }
}

// --- Recovery ----------------------------------------------------------------------------------

// Chunks of one strand above what was published: a commit whose outcome was unknown.
static void take_unseen(struct machine *machine, uint16_t actor)
{
    struct history_strand *strand = branch_strand(machine, actor);
    struct disk_iterator *strands;
    struct chunk_place place;
    memory_must(disk_iterator_open(machine->log, LOG_STRANDS, DISK_READ_POINT, &strands));
    for (;;) {
        uint32_t held = *held_of(machine, actor);
        uint64_t from = held > 0 ? strand->chunks[held - 1].last + 1 : 1;
        if (strand_find_from(strands, actor, from, &place) != 0) {
            break;
        }
        if (place.record.is_hollow) {
            take_hollow(machine, actor);
            continue;
        }
        struct buffer chunk = {0};
        struct chunk_header header;
        uint8_t key[EVENT_ID_KEY_LENGTH];
        event_id_encode_key((struct event_id){.counter = place.first, .actor = actor}, key);
        int err = disk_get(machine->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk);
        err = err == 0 ? chunk_header_parse(buffer_bytes(&chunk), &header) : err;
        if (err != 0) {
            world_violation(machine->world, "restart", "m%u has recovered no chunk %" PRIu64,
                            machine->index, place.first);
        } else {
            take_chunk(machine, &header, buffer_bytes(&chunk));
        }
        buffer_deinit(&chunk);
        if (err != 0 || machine->world->violation.check) {
            break;
        }
    }
    disk_iterator_close(strands);
}

// A node whose seal lies inside an empty range cuts off all of that range, and pulls it again.
static uint64_t pass_empty_to_seal(const struct history_strand *strand, uint64_t counter)
{
    for (uint32_t i = history_event_above(strand, counter);
         strand->is_sealed && i < strand->events_count && counter < strand->seal; i++) {
        const struct history_event *event = &strand->events[i];
        if (event->removed_ns == 0 &&
            (event->kind == KIND_OTHER || event->kind == KIND_PARKED || event->device_name)) {
            break;
        }
        counter = event->counter;
    }
    return counter;
}

// What was published before a crash is still there.
static void check_recovered(struct machine *machine, uint16_t actor)
{
    struct world *world = machine->world;
    const struct history_strand *strand = branch_strand(machine, actor);
    uint32_t *held = held_of(machine, actor);
    uint64_t published = *held > 0 ? strand->chunks[*held - 1].last : 0;
    uint64_t found = version_vector_get(&machine->store->published.vector, actor);
    if (found < published && !machine->may_have_lost && !machine->is_rotten &&
        !history_lives_on(strand, pass_empty_to_seal(strand, found), published)) {
        world_violation(world, "durability",
                        "event %" PRIu64 ".%u was on the disk of m%u, which after a crash holds "
                        "that actor's events up to %" PRIu64,
                        published, actor, machine->index, found);
    } else if (found < published) {
        uint32_t chunk = history_chunk_at(strand, found);
        *held = found == 0 ? 0 : chunk + 1;
    } else if (found > published) {
        take_unseen(machine, actor);
    }
}

void observe_recovery(struct machine *machine)
{
    const struct version_vector *vector = &machine->store->published.vector;
    if (!is_observed(machine)) {
        return;
    }
    if (machine->store->published.ordinal < machine->observed && !machine->is_rotten) {
        world_violation(machine->world, "order",
                        "the ordinals of m%u go back from %" PRIu64 " to %" PRIu64, machine->index,
                        machine->observed, machine->store->published.ordinal);
    }
    causes_note_start(machine);
    removal_book_begin_life(&machine->world->removals, machine,
                            machine->has_found_loss || branch_is_over(machine));
    machine->observed = machine->store->published.ordinal;
    for (uint32_t i = 0; i < vector->count; i++) {
        held_of(machine, vector->entries[i].actor);
    }
    bool is_branch_over = branch_is_over(machine);
    for (uint32_t actor = 0; actor < machine->held_capacity; actor++) {
        bool is_known = is_branch_over && actor == machine->branch_actor;
        if (!is_known &&
            (machine->held[actor] > 0 || version_vector_get(vector, (uint16_t)actor) > 0)) {
            check_recovered(machine, (uint16_t)actor);
        }
    }
    if (is_branch_over) {
        check_rescue_of(machine);
        uint64_t last = version_vector_get(vector, machine->branch_actor);
        machine->held[machine->branch_actor] =
            last == 0 ? 0 : history_chunk_at(machine->branch, last) + 1;
        machine->branch_cut = (struct event_id){.counter = last, .actor = machine->branch_actor};
        machine->may_fork = false;
        branch_drop(machine);
    }
    machine->may_have_lost = false;
    machine->world->removals.hole = (struct event_id){0}; // a backup does not tell of such holes
    ledgers_begin_life(machine);
    check_complete(machine);
}
