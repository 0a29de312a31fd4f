// Each event that a new removal is the first to take needs a cause: a request, a step, a part of a
// transaction, a policy that can be in force at the writer, a time to live, or the erasure of the
// original of a parked copy, or a later event in one of MQTT's folders. The rules restate
// docs/retention.md. Ages count from an event's timestamp to the true time.
#include <inttypes.h>
#include <stdlib.h>

#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/checks/removal_book.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    CLOCK_SLACK_MS = 2,  // for rounding
    CONFIRMED_MS = 3000, // a keeper's pass, and its commit, take less time
    HEARD_MS = 200,      // a keeper learns of an event in its log within this time
    DAY_MS = 24 * 3600 * 1000,
};

// The matching events that lie outside a removal.
struct survivors {
    uint64_t events;
    uint64_t bytes;
};

struct name_match {
    struct event_id id; // lost events come after all others
    uint64_t bytes;     // after sum_matches, with those of all later matches
};

struct judging {
    const struct removal_book *book;
    const struct machine *writer;
    const struct known_removal *known;
    uint64_t now_ms;
    struct survivors survivors;
    struct name_match *matches; // newest first
    uint32_t matches_count;
    uint32_t matches_capacity;
};

static uint64_t true_time_ms(const struct world *world)
{
    return world_true_ms(world, world->schedule.now) + CLOCK_SLACK_MS;
}

// A clock that is ahead may be believed only at the times that sweeping_look notes.
static uint64_t highest_time_ms(const struct machine *writer)
{
    const struct world *world = writer->world;
    int64_t now_ns = world->schedule.now.ns;
    uint64_t true_ms = true_time_ms(world);
    int64_t since_ns = writer->sweeping.unconfirmed_ns > writer->frozen_until.ns
                           ? writer->sweeping.unconfirmed_ns
                           : writer->frozen_until.ns;
    if (writer->sweeping.ahead_ms == 0 || now_ns > since_ns + (int64_t)CONFIRMED_MS * 1000000) {
        return true_ms;
    }
    // Only after a start can the log's own timestamps confirm a jump of more than a day.
    bool is_doubted =
        writer->sweeping.ahead_ms > DAY_MS && writer->sweeping.ahead_life == writer->life;
    return is_doubted ? true_ms : true_ms + (uint64_t)writer->sweeping.ahead_ms;
}

// A lost event has no name any more, and may have matched.
static bool is_lost(const struct history_event *event)
{
    return event->name == NAME_SYSTEM && event->produce != UINT32_MAX;
}

static bool may_be_of_age_limit(const struct judging *judging)
{
    const struct known_removal *known = judging->known;
    for (uint32_t i = 0; i < judging->book->policies_count; i++) {
        const struct known_policy *policy = &judging->book->policies[i];
        if (policy->pattern == known->pattern && policy->policy.age_ms != 0) {
            return !known->removal.names.is_exact;
        }
    }
    return false;
}

// Counts the matching events that lie outside the removal. Lists all matching ones if count_after
// may need them.
static void count_survivors(struct judging *judging)
{
    const struct history *history = &judging->book->world->history;
    bool lists_matches = may_be_of_age_limit(judging);
    for (uint16_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand =
            history->strands[actor] ? branch_strand(judging->writer, actor) : NULL;
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            const struct history_event *event = &strand->events[i];
            if (!is_lost(event) && !(judging->known->names >> event->name & 1)) {
                continue;
            }
            if (is_lost(event) || !known_removal_takes(judging->known, actor, event)) {
                judging->survivors.events++;
                judging->survivors.bytes += event->length;
            }
            if (lists_matches) {
                judging->matches =
                    memory_grow(judging->matches, &judging->matches_capacity,
                                judging->matches_count + 1, sizeof(struct name_match));
                judging->matches[judging->matches_count++] =
                    (struct name_match){.id = {is_lost(event) ? UINT64_MAX : event->counter, actor},
                                        .bytes = event->length};
            }
        }
    }
}

static int compare_newest_first(const void *left, const void *right)
{
    return event_id_compare(((const struct name_match *)right)->id,
                            ((const struct name_match *)left)->id);
}

static void sum_matches(struct judging *judging)
{
    if (judging->matches_count > 1) {
        qsort(judging->matches, judging->matches_count, sizeof(struct name_match),
              compare_newest_first);
    }
    for (uint32_t i = 1; i < judging->matches_count; i++) {
        judging->matches[i].bytes += judging->matches[i - 1].bytes;
    }
}

static struct survivors count_after(const struct judging *judging, struct event_id after)
{
    uint32_t low = 0;
    for (uint32_t high = judging->matches_count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        if (event_id_compare(judging->matches[middle].id, after) > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return (struct survivors){low, low > 0 ? judging->matches[low - 1].bytes : 0};
}

uint32_t remove_names(const struct request_remove *request)
{
    return request->is_tree
               ? names_of_tree(request->name)
               : names_matching(&(struct filter_entry){.text = request->name, .is_exact = true});
}

static bool is_requested(const struct judging *judging, struct event_id id,
                         const struct history_event *event)
{
    for (uint32_t i = 0; i < judging->book->requests_count; i++) {
        const struct request_remove *request = &judging->book->requests[i];
        if (!event_id_is_none(request->event)) {
            const struct history_event *named =
                history_find(&judging->book->world->history, request->event);
            if (event_id_compare(request->event, id) == 0 ||
                (named && event_id_compare(named->was, id) == 0)) {
                return true;
            }
        } else if ((remove_names(request) >> event->name & 1) &&
                   (event_id_is_none(request->before_id) ||
                    event_id_compare(id, request->before_id) < 0) &&
                   (request->before_time_ms == 0 ||
                    event->timestamp_ms < request->before_time_ms)) {
            return true;
        }
    }
    return false;
}

// Only an `rm` without a bound erases timers.
static bool is_target_removed(const struct removal_book *book, const struct history_event *timer)
{
    for (uint32_t i = 0; i < book->requests_count; i++) {
        const struct request_remove *request = &book->requests[i];
        if (remove_is_unbounded(request) && (remove_names(request) >> timer->target & 1)) {
            return true;
        }
    }
    return false;
}

// Counts the later numbered events of the namespace, also the removed ones.
static uint64_t count_later(const struct history *history, const struct history_event *event)
{
    uint64_t count = 0;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            const struct history_event *other = &strand->events[i];
            count += other->name == event->name && other->number.number > 0 &&
                     other->counter > event->counter;
        }
    }
    return count;
}

// A transaction with events can trim only in the slot that has them, which has just been written.
static bool may_trim_now(const struct world *world, const struct operation *operation)
{
    if (operation->count == 0) {
        return !operation_is_answered(operation) || operation->error == WIRE_UNKNOWN_OUTCOME;
    }
    const struct history_produce *produce = &world->history.produces[operation->produce];
    if (produce->stored != produce->count) {
        return false;
    }
    return history_stored_at(&world->history, produce->first).ns == world->schedule.now.ns;
}

static bool is_trimmed_by_transaction(struct world *world, const struct history_event *event,
                                      uint64_t later)
{
    for (uint32_t i = world->operations.count; i-- > 0;) {
        const struct operation *operation = &world->operations.items[i];
        for (uint32_t k = 0; k < operation->parts.count; k++) {
            const struct part *part = &operation->parts.items[k];
            bool is_taken = part->kind == PART_TRIM_KEEP ? later >= part->number
                                                         : event->number.number < part->number;
            if (part_kind_is_trim(part->kind) && part->name == event->name && is_taken &&
                may_trim_now(world, operation)) {
                world_note(world, RARE_TRANSACTION_TRIMMED);
                return true;
            }
        }
    }
    return false;
}

static bool is_trimmed(const struct removal_book *book, const struct history_event *event)
{
    uint64_t later = count_later(&book->world->history, event);
    for (uint32_t i = 0; i < book->steps_count; i++) {
        const struct step *step = &book->steps[i];
        int order =
            event_number_compare(event->number, (struct event_number){step->number, step->time_ms});
        bool is_taken = step->kind == STEP_TRIM_LENGTH   ? later >= step->number
                        : step->kind == STEP_TRIM_BEFORE ? order < 0
                                                         : order == 0;
        if (is_taken && bytes_equal(step->name, bytes_of_text(HISTORY_NAMES[event->name]))) {
            return true;
        }
    }
    return is_trimmed_by_transaction(book->world, event, later);
}

static bool reaches_size(const struct policy *policy, struct survivors survivors)
{
    return (policy->events > 0 && survivors.events >= policy->events) ||
           (policy->bytes > 0 && survivors.bytes >= policy->bytes);
}

static bool has_stored(const struct machine *writer, const struct known_policy *known)
{
    return known->came_ns[writer->index] > 0 ||
           version_vector_covers(&writer->store->published.vector, known->id);
}

static bool is_finished(const struct judging *judging, const struct known_policy *known,
                        struct event_id id, const struct history_event *event)
{
    const struct machine *writer = judging->writer;
    struct world *world = judging->book->world;
    int64_t before_ns = writer->sweeping.queued_ns - (int64_t)HEARD_MS * 1000000;
    uint64_t keep_ms = known->policy.keep_ms;
    if (known->done_by == 0 || !has_stored(writer, known) ||
        (keep_ms != 0 && event->timestamp_ms + keep_ms > judging->now_ms)) {
        return false;
    }
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        struct ledger_place place;
        if ((known->done_by >> i & 1) &&
            !(ledger_find(world->ledgers[i], id, &place) &&
              ledger_has_finished(world->ledgers[i], writer->index,
                                  writer->frozen_until.ns < before_ns ? before_ns : 0, place))) {
            return false;
        }
    }
    world_note(world, RARE_FINISHED_REMOVED);
    return true;
}

static bool is_over_limit(const struct judging *judging, const struct known_policy *known,
                          struct event_id id, const struct history_event *event)
{
    const struct policy *policy = &known->policy;
    if (judging->known->removal.names.is_exact) {
        return (known->names >> event->name & 1) && policy->last > 0 &&
               judging->survivors.events >= policy->last;
    }
    if (known->pattern != judging->known->pattern || known->names != judging->known->names) {
        return false;
    }
    if (is_finished(judging, known, id, event)) {
        return true;
    }
    if (policy->age_ms == 0) {
        return reaches_size(policy, judging->survivors);
    }
    // The age limit may take the later events that made this one exceed the size limit.
    return event->timestamp_ms + policy->age_ms <= judging->now_ms ||
           reaches_size(policy, count_after(judging, id));
}

bool policy_must_be_known(const struct machine *writer, const struct known_policy *known)
{
    const struct history_strand *strand = writer->world->history.strands[known->id.actor];
    if (known->chunk == UINT32_MAX || strand->chunks[known->chunk].is_lost ||
        (strand->is_retired && known->id.counter > strand->seal) ||
        branch_lacks(writer, known->id)) {
        return false;
    }
    int64_t before_ns = writer->sweeping.queued_ns - (int64_t)HEARD_MS * 1000000;
    int64_t came_ns = known->came_ns[writer->index]; // 0 if it is in the commit of the removal
    int64_t receipt_ns = known->receipt_ns[writer->index];
    bool has_held = came_ns > 0 && came_ns < before_ns &&
                    version_vector_covers(&writer->store->published.vector, known->id);
    bool has_confirmed = receipt_ns > 0 && receipt_ns < before_ns;
    return (has_held || has_confirmed) && writer->frozen_until.ns < before_ns;
}

bool policy_can_be_in_force(const struct machine *writer, const struct known_policy *known)
{
    const struct removal_book *book = &writer->world->removals;
    for (uint32_t i = 0; i < book->policies_count; i++) {
        const struct known_policy *other = &book->policies[i];
        if (other->pattern == known->pattern && event_id_compare(other->id, known->id) > 0 &&
            policy_must_be_known(writer, other)) {
            return false;
        }
    }
    return has_stored(writer, known) || known->is_told[writer->index];
}

// MQTT's folders keep the last event of each name, until it expires. The writer must hold it.
static bool is_replaced(const struct judging *judging, struct event_id id,
                        const struct history_event *event)
{
    const struct version_vector *held = &judging->writer->store->published.vector;
    for (uint32_t k = 0; k < held->count; k++) {
        uint16_t actor = held->entries[k].actor;
        const struct history_strand *strand = branch_strand(judging->writer, actor);
        for (uint32_t i = history_event_above(strand, id.counter - 1);
             i < strand->events_count && strand->events[i].counter <= held->entries[k].counter;
             i++) {
            const struct history_event *later = &strand->events[i];
            if (later->device_name == event->device_name &&
                event_id_compare((struct event_id){later->counter, actor}, id) > 0) {
                return true;
            }
        }
    }
    return false;
}

// A node that is short of space removes messages of QoS 0 early. No other message expires.
static bool is_evicted(const struct judging *judging, const struct history_event *event)
{
    const struct machine *writer = judging->writer;
    int64_t before_ns = writer->world->schedule.now.ns - duration_ms(CONFIRMED_MS).ns;
    return event->kind == KIND_MESSAGE && judging->known->removal.is_transient &&
           writer->was_full &&
           (writer->full_until.ns > before_ns || writer->frozen_until.ns > before_ns);
}

static bool has_cause(const struct judging *judging, struct event_id id,
                      const struct history_event *event)
{
    const struct removal_book *book = judging->book;
    if (event->kind == KIND_TIMER) {
        return judging->known->removal.is_erasure && is_target_removed(book, event);
    }
    if (judging->known->removal.due_ms != 0 && !judging->known->removal.is_behind_seals) {
        world_note(book->world, RARE_TTL_ENDED);
        return event->due_ms <= judging->now_ms || is_evicted(judging, event);
    }
    if (event->device_name) {
        return event->kind != KIND_MESSAGE &&
               (is_replaced(judging, id, event) ||
                (event->due_ms != 0 && event->due_ms <= judging->now_ms));
    }
    if (event->kind == KIND_PARKED) {
        const struct history_event *original = history_find(&book->world->history, event->was);
        world_note(book->world, RARE_PARKED_COPY_ERASED);
        return original && original->is_erased;
    }
    if (judging->known->removal.trimmed.length > 0) {
        world_note(book->world, RARE_TRIMMED);
        return is_trimmed(book, event);
    }
    if (judging->known->removal.is_erasure) {
        return is_requested(judging, id, event);
    }
    for (uint32_t i = 0; i < book->policies_count; i++) {
        if (is_over_limit(judging, &book->policies[i], id, event) &&
            policy_can_be_in_force(judging->writer, &book->policies[i])) {
            return true;
        }
    }
    return false;
}

static bool has_cause_by_fast_clock(struct judging judging, struct event_id id,
                                    const struct history_event *event)
{
    judging.now_ms = highest_time_ms(judging.writer);
    if (!has_cause(&judging, id, event)) {
        return false;
    }
    exception_note(judging.book->world, EXCEPTION_CLOCK_AHEAD);
    return true;
}

// A clock that was ahead is judged when the removal is written.
static bool takes_expired(const struct world *world, const struct known_removal *known)
{
    uint64_t now_ms = world->options.clock_jumps ? UINT64_MAX : true_time_ms(world);
    for (uint16_t actor = 1; actor < world->history.strands_count; actor++) {
        const struct history_strand *strand = world->history.strands[actor];
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            const struct history_event *event = &strand->events[i];
            if ((event->kind == KIND_RECORD || event->kind == KIND_RETAINED) &&
                event->due_ms != 0 && event->due_ms <= now_ms &&
                known_removal_takes(known, actor, event)) {
                return true;
            }
        }
    }
    return false;
}

static bool has_reached_all(const struct world *world, const struct known_removal *known)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (known->came_ns[i] == 0 && machine->replaced_ns == 0 && !machine->is_leaving) {
            return false;
        }
    }
    return true;
}

bool removal_has_outlived_name(const struct removal_book *book, const struct history_event *event)
{
    for (uint32_t i = event->removal; event->kind == KIND_REMOVAL && i < book->removals_count;
         i++) {
        const struct known_removal *swept = &book->removals[event->removal];
        const struct known_removal *last = &book->removals[i];
        if (last->pattern == swept->pattern && last->removal.names.is_exact &&
            removal_covers(&last->removal, &swept->removal) && has_reached_all(book->world, last) &&
            takes_expired(book->world, last)) {
            return true;
        }
    }
    return false;
}

static void judge_strand(const struct judging *judging, const struct history_strand *strand,
                         uint16_t actor)
{
    const struct known_removal *known = judging->known;
    for (uint32_t i = 0; i < strand->events_count; i++) {
        const struct history_event *event = &strand->events[i];
        struct event_id id = {.counter = event->counter, .actor = actor};
        if (event->removed_ns == 0 && known_removal_takes(known, actor, event) &&
            !has_cause(judging, id, event) && !has_cause_by_fast_clock(*judging, id, event)) {
            world_violation(
                judging->book->world, "kept",
                "event %" PRIu64 ".%u is taken by removal %" PRIu64
                ".%u of m%u without a cause; %" PRIu64 " events of %" PRIu64 " bytes stay",
                id.counter, id.actor, known->id.counter, known->id.actor, judging->writer->index,
                judging->survivors.events, judging->survivors.bytes);
            return;
        }
    }
}

void removal_check_cause(const struct removal_book *book, const struct machine *writer,
                         const struct known_removal *known)
{
    const struct history *history = &book->world->history;
    struct judging judging = {
        .book = book, .writer = writer, .known = known, .now_ms = true_time_ms(book->world)};
    if (writer->wall_offset_ms > 0 && !known->removal.is_erasure) {
        world_note(book->world, RARE_KEEPER_CLOCK_AHEAD);
    }
    count_survivors(&judging);
    sum_matches(&judging);
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        if (history->strands[actor]) {
            judge_strand(&judging, branch_strand(writer, (uint16_t)actor), (uint16_t)actor);
        }
    }
    free(judging.matches);
}
