// An answer of the leader leaves when a majority of the voters have its events in their logs. So
// they may be lost only if a majority of those voters have lost their disks since. A local read can
// also see a slot that is in fewer logs, which a seal may cut off.
#include "tests/simulation/checks/series_book.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/cluster/member_event.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

void series_book_deinit(struct series_book *book)
{
    free(book->terms);
    free(book->promises);
    free(book->losses);
}

// The TERM that was in force when a chunk of the series was chosen.
static const struct term_event *term_before(const struct series_book *book, struct event_id id)
{
    uint32_t i = book->terms_count;
    while (i > 0 && (book->terms[i - 1].id.actor != id.actor ||
                     book->terms[i - 1].id.counter >= id.counter)) {
        i--;
    }
    assert(i > 0);
    return &book->terms[i - 1];
}

const struct term_event *series_book_newest(const struct series_book *book)
{
    return book->terms_count > 0 ? &book->terms[book->terms_count - 1] : NULL;
}

bool series_book_had_majority(const struct series_book *book, uint16_t actor)
{
    for (uint32_t i = 0; i < book->terms_count; i++) {
        const struct voters *voters = &book->terms[i].voters;
        uint32_t count = 0;
        for (uint32_t k = 0; k < voters->count; k++) {
            uint16_t voter = voters->items[k].actor;
            count += voter == actor || history_strand(&book->world->history, voter)->is_retired;
        }
        if (voters_find(voters, actor) && count >= voters_majority(voters)) {
            return true;
        }
    }
    return false;
}

bool series_book_has_forced_voter(const struct series_book *book, struct event_id id)
{
    const struct voters *voters = &term_before(book, id)->voters;
    for (uint32_t i = 0; i < voters->count; i++) {
        if (history_strand(&book->world->history, voters->items[i].actor)->is_forced) {
            return true;
        }
    }
    return false;
}

static void add_term(struct series_book *book, const struct term_event *term)
{
    book->terms =
        memory_grow(book->terms, &book->terms_capacity, book->terms_count + 1, sizeof *term);
    book->terms[book->terms_count++] = *term;
}

static void count_changes(struct world *world, const struct term_event *old,
                          const struct term_event *term)
{
    for (uint32_t i = 0; i < old->voters.count; i++) {
        const struct voter *now = voters_find(&term->voters, old->voters.items[i].actor);
        if (!now) {
            world_note(world, RARE_VOTER_DROPPED);
        } else if (now->incarnation != old->voters.items[i].incarnation) {
            world_note(world, RARE_VOTER_REPLACED);
        }
    }
    if (term->voters.count > old->voters.count) {
        world_note(world, RARE_VOTER_ADDED);
    }
    if (old->id.counter > 0 && old->leader != term->leader) {
        world_note(world, RARE_LEADER_CHANGED);
    }
}

static void take_member_event(struct series_book *book, struct member_event *member)
{
    struct world *world = book->world;
    struct history_strand *strand = history_strand(&world->history, member->actor);
    if (member->kind == MEMBER_ADMITTED) {
        strand->is_series = member->is_series;
    }
    if (member->kind == MEMBER_ADMITTED && member->is_series) {
        if (member->term.previous != 0) {
            world_note(world, RARE_SERIES_CONTINUED);
        }
        // After a restore the actor of a lost series is used again, above that series' chunks.
        uint64_t end = strand->chunks_count > 0 ? strand->chunks[strand->chunks_count - 1].last : 0;
        member->term.id = (struct event_id){.counter = end, .actor = member->actor};
        if (strand->is_retired &&
            history_is_lost(&world->history, strand->seals[strand->seals_count - 1].id)) {
            strand->is_retired = strand->is_forced = strand->is_sealed = false;
            strand->seal = 0; // it was that of the lost series
        }
        add_term(book, &member->term);
        world_trace(world, "series", member->actor, member->term.voters.count, 0);
    } else if (member->kind == MEMBER_RETIRED && strand->is_series) {
        world_note(world, RARE_SERIES_SEALED);
    }
}

void series_book_take(struct series_book *book, struct event_id id, const struct event *event)
{
    struct member_event member;
    struct term_event term;
    if (bytes_equal(event->name, bytes_of_text(MEMBERS_NAMESPACE))) {
        memory_must(member_event_decode(event->data, &member));
        take_member_event(book, &member);
    } else if (bytes_equal(event->name, bytes_of_text(TERMS_NAMESPACE))) {
        memory_must(term_event_decode(event->data, &term));
        term.id = id;
        count_changes(book->world, term_before(book, id), &term);
        add_term(book, &term);
        world_trace(book->world, "term", term.leader, id.counter, term.voters.count);
    }
}

// --- Promises ----------------------------------------------------------------------------------

static void check_kept(struct world *world, const struct series_promise *given, uint64_t first)
{
    const struct promise *promise = &given->promise;
    if (first > promise->head && first <= promise->counter) {
        world_violation(world, "order",
                        "event %" PRIu64 ".%u exists, and m%u has promised that the series has "
                        "nothing after %" PRIu64 " up to %" PRIu64,
                        first, promise->actor, given->machine, promise->head, promise->counter);
    }
}

void series_book_check_promise(struct series_book *book, unsigned machine,
                               const struct promise *promise)
{
    const struct history_strand *strand = history_strand(&book->world->history, promise->actor);
    if (!strand->is_series) {
        return;
    }
    struct series_promise given = {.promise = *promise, .machine = machine};
    struct series_promise *last =
        book->promises_count > 0 ? &book->promises[book->promises_count - 1] : NULL;
    uint32_t next = history_event_above(strand, promise->head);
    if (next < strand->events_count) {
        if (!strand->is_lossy ||
            strand->events[next].counter <= machines_hold(book->world, promise->actor)) {
            check_kept(book->world, &given, strand->events[next].counter);
        }
    } else if (last && last->promise.actor == promise->actor &&
               last->promise.head == promise->head) {
        *last = promise->counter > last->promise.counter ? given : *last;
    } else {
        book->promises = memory_grow(book->promises, &book->promises_capacity,
                                     book->promises_count + 1, sizeof given);
        book->promises[book->promises_count++] = given;
    }
}

// The leader takes a rescued node for its former actor, until it has the admission of the new one.
static bool is_or_was_voter(const struct machine *machine, const struct voters *voters)
{
    bool is_voter = voters_find(voters, machine->store->config.actor) != NULL;
    for (uint32_t i = 0; machine->is_up && !is_voter && i < voters->count; i++) {
        const struct replica *replica = machine->service->cluster->replica;
        is_voter = forking_was_ours(replica, voters->items[i].actor) &&
                   retiring_is_fenced(replica, voters->items[i].actor);
    }
    return is_voter;
}

void series_book_check_new(struct series_book *book, const struct machine *machine,
                           const struct chunk_header *header)
{
    struct event_id id = {.counter = header->first, .actor = header->actor};
    if (!is_or_was_voter(machine, &term_before(book, id)->voters)) {
        world_violation(book->world, "identity",
                        "m%u is not a voter, and the first to hold chunk %" PRIu64 ".%u",
                        machine->index, id.counter, id.actor);
    }
    // Later chunks lie above this one, so its predecessors' promises are done with.
    uint32_t kept = 0;
    for (uint32_t i = 0; i < book->promises_count; i++) {
        const struct series_promise *given = &book->promises[i];
        if (given->promise.actor == id.actor && given->promise.head < id.counter) {
            check_kept(book->world, given, id.counter);
        } else {
            book->promises[kept++] = *given;
        }
    }
    book->promises_count = kept;
}

// --- Losses ------------------------------------------------------------------------------------

void series_book_lose_disk(struct series_book *book, uint16_t actor)
{
    struct history *history = &book->world->history;
    history_strand(history, actor)->lost_at = book->world->schedule.now;
    for (uint32_t i = 0; i < book->terms_count; i++) {
        if (voters_find(&book->terms[i].voters, actor)) {
            history_strand(history, book->terms[i].id.actor)->is_lossy = true;
        }
    }
}

static bool has_lost_majority(const struct series_book *book, uint16_t series,
                              const struct history_chunk *chunk)
{
    const struct voters *voters =
        &term_before(book, (struct event_id){.counter = chunk->first, .actor = series})->voters;
    uint32_t lost = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct history_strand *own =
            history_strand(&book->world->history, voters->items[i].actor);
        lost += own->lost_at.ns >= chunk->first_at.ns || voters->items[i].actor == chunk->torn_by;
    }
    return lost >= voters_majority(voters);
}

void series_book_tear_chunk(struct series_book *book, uint16_t actor, uint16_t series,
                            uint32_t chunk)
{
    struct history_strand *strand = history_strand(&book->world->history, series);
    assert(strand->is_series && chunk < strand->chunks_count);
    strand->chunks[chunk].torn_by = actor;
    strand->is_lossy |= has_lost_majority(book, series, &strand->chunks[chunk]);
}

bool series_book_is_torn_off(const struct series_book *book, uint16_t actor)
{
    const struct history_strand *strand = history_strand(&book->world->history, actor);
    uint32_t next = history_event_above(strand, strand->seal);
    if (next == strand->events_count) {
        return false;
    }
    const struct history_chunk *chunk = history_chunk_of(strand, next);
    return chunk->torn_by != 0 && has_lost_majority(book, actor, chunk);
}

static bool has_stayed(const struct machine *machine, uint16_t actor,
                       const struct history_chunk *chunk)
{
    const struct history_strand *strand = machine->world->history.strands[actor];
    // An answer can arrive after its node has stopped.
    bool is_held =
        machine->store
            ? chunk->last <= version_vector_get(&machine->store->published.vector, actor)
            : actor < machine->held_capacity && chunk - strand->chunks < machine->held[actor];
    return is_held && !chunk->is_lost && (!strand->is_sealed || chunk->last <= strand->seal);
}

bool series_book_has_stayed(const struct machine *machine, struct event_id id)
{
    if (event_id_is_none(id)) {
        return false;
    }
    const struct history_strand *strand = machine->world->history.strands[id.actor];
    return has_stayed(machine, id.actor,
                      history_chunk_of(strand, history_event_above(strand, id.counter - 1)));
}

bool series_book_admits_loss(const struct series_book *book, const struct machine *machine,
                             struct event_id id)
{
    const struct history_strand *strand = history_strand(&book->world->history, id.actor);
    for (uint32_t i = 0; strand->is_series && i < strand->chunks_count; i++) {
        const struct history_chunk *chunk = &strand->chunks[i];
        if (chunk->first <= id.counter && id.counter <= chunk->last) {
            return !has_stayed(machine, id.actor, chunk) &&
                   has_lost_majority(book, id.actor, chunk);
        }
    }
    return false;
}

static struct instant next_that_stayed(const struct machine *machine, struct instant after)
{
    const struct history *history = &machine->world->history;
    struct instant next = INSTANT_NEVER;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && strand->is_series && i < strand->chunks_count; i++) {
            const struct history_chunk *chunk = &strand->chunks[i];
            if (chunk->first_at.ns > after.ns && has_stayed(machine, (uint16_t)actor, chunk)) {
                next = instant_earlier(next, chunk->first_at);
            }
        }
    }
    return next;
}

void series_book_settle(struct series_book *book, const struct machine *machine)
{
    const struct history *history = &book->world->history;
    book->losses_count = 0;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && strand->is_series && i < strand->chunks_count; i++) {
            const struct history_chunk *chunk = &strand->chunks[i];
            if (has_stayed(machine, (uint16_t)actor, chunk)) {
                continue;
            }
            if (i > 0 && !has_stayed(machine, (uint16_t)actor, chunk - 1)) {
                book->losses[book->losses_count - 1].last = chunk->last;
                continue;
            }
            struct series_loss loss = {
                .first = {.counter = chunk->first, .actor = (uint16_t)actor},
                .last = chunk->last,
                .from = chunk->first_at,
                .until = next_that_stayed(machine, chunk->first_at),
                .is_admitted = has_lost_majority(book, (uint16_t)actor, chunk),
            };
            book->losses = memory_grow(book->losses, &book->losses_capacity, book->losses_count + 1,
                                       sizeof loss);
            book->losses[book->losses_count++] = loss;
            world_note(book->world, loss.is_admitted ? RARE_LOSS_EXCUSED : RARE_TAIL_CUT);
        }
    }
}

bool series_loss_overlaps(const struct series_loss *loss, const struct operation *operation)
{
    return operation->answered_at.ns >= loss->from.ns && operation->sent_at.ns <= loss->until.ns;
}

const struct series_loss *series_book_loss_during(const struct series_book *book,
                                                  const struct operation *operation)
{
    const struct series_loss *found = NULL;
    for (uint32_t i = 0; i < book->losses_count && !(found && found->is_admitted); i++) {
        const struct series_loss *loss = &book->losses[i];
        if ((loss->is_admitted || operation_is_read(operation)) &&
            series_loss_overlaps(loss, operation)) {
            found = loss;
        }
    }
    return found;
}
