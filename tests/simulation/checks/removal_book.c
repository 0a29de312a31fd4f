// An event is marked as removed as soon as any disk holds a removal that takes it. From then on it
// may be missing anywhere, and it must be missing at the machines that hold such a removal.
#include "tests/simulation/checks/removal_book.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/cluster/format.h"
#include "proto/model/cluster/member_event.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/removal/ttl.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/commit/commit.h"
#include "storage/removal/gone_records.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/check_dots.h"
#include "tests/simulation/checks/check_group_notices.h"
#include "tests/simulation/checks/device_book.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define LEARNT_NS ((int64_t)1000000)       // a loop learns of a commit within this time
#define IN_FLIGHT_NS ((int64_t)1000000000) // an undisturbed event arrives within this time
#define STORED_NS ((int64_t)200000000) // an event that was read is stored again within this time

void removal_book_deinit(struct removal_book *book)
{
    for (uint32_t i = 0; i < book->removals_count; i++) {
        removal_deinit(&book->removals[i].removal);
        version_vector_deinit(&book->removals[i].sources);
        position_deinit(&book->removals[i].finished_by);
    }
    free(book->removals);
    version_vector_deinit(&book->given_up);
    free(book->policies);
    free(book->requests);
    free(book->steps);
}

void removal_book_note_step(struct removal_book *book, const struct step *step)
{
    book->steps =
        memory_grow(book->steps, &book->steps_capacity, book->steps_count + 1, sizeof *step);
    book->steps[book->steps_count++] = *step;
}

void removal_book_end_steps(struct removal_book *book, uint32_t first, uint32_t count)
{
    assert(first + count <= book->steps_count);
    for (uint32_t i = first; i < first + count; i++) {
        book->steps[i].name = bytes_of_text("");
    }
}

void removal_book_note_request(struct removal_book *book, const struct request_remove *request)
{
    book->requests = memory_grow(book->requests, &book->requests_capacity, book->requests_count + 1,
                                 sizeof *request);
    book->requests[book->requests_count++] = *request;
}

static bool is_named(struct bytes actors, uint16_t actor)
{
    for (size_t at = 0; at < actors.length; at += sizeof actor) {
        if (load_be16(actors.data + at) == actor) {
            return true;
        }
    }
    return false;
}

void removal_book_note_answer(struct removal_book *book, const struct reply_removed *answer)
{
    for (uint32_t i = 0; i < book->removals_count; i++) {
        struct known_removal *known = &book->removals[i];
        for (unsigned k = 0;
             event_id_compare(known->id, answer->id) == 0 && k < book->world->machines_count; k++) {
            uint16_t actor = book->world->machines[k]->identity.actor;
            known->is_reported_at[k] = !is_named(answer->unreached, actor);
        }
    }
}

void removal_book_note_spared(struct removal_book *book, const struct machine *machine)
{
    struct event_id above = machine->store->commit->branches.spared;
    if (above.actor != 0) {
        book->spared[machine->index].above = above;
        book->spared[machine->index].until_ns = INT64_MAX;
    } else if (book->spared[machine->index].until_ns == INT64_MAX) {
        book->spared[machine->index].until_ns = book->world->schedule.now.ns;
    }
}

static bool has_prefix(struct bytes name, const char *prefix)
{
    return name.length >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

static bool has_name(const struct known_removal *known, const struct history_event *event)
{
    if (event->device_name) {
        return names_have(&known->text, event->device_name);
    }
    return event->kind == KIND_TIMER
               ? known->targets >> event->target & 1
               : (known->names >> event->name & 1) &&
                     (event->name != NAME_SYSTEM || event->kind == KIND_PARKED);
}

bool known_removal_takes(const struct known_removal *known, uint16_t actor,
                         const struct history_event *event)
{
    uint64_t due_ms = known->removal.due_ms;
    bool is_due = known->removal.is_behind_seals ? event->timestamp_ms < due_ms
                                                 : event->due_ms != 0 && event->due_ms <= due_ms;
    return (due_ms == 0 || is_due) && has_name(known, event) &&
           (!known->removal.is_transient || event->kind == KIND_MESSAGE) &&
           (known->removal.trimmed.length == 0 || event->number.number > 0) &&
           position_is_done(&known->removal.position, (struct event_id){event->counter, actor});
}

const struct known_removal *removal_book_find_held(const struct machine *machine, uint16_t actor,
                                                   const struct history_event *event,
                                                   int64_t before_ns)
{
    const struct removal_book *book = &machine->world->removals;
    for (uint32_t i = 0; event->removed_ns > 0 && i < book->removals_count; i++) {
        int64_t held_ns = book->removals[i].held_ns[machine->index];
        if (held_ns > 0 && held_ns < before_ns && event->removed_ns < before_ns &&
            known_removal_takes(&book->removals[i], actor, event)) {
            return &book->removals[i];
        }
    }
    return NULL;
}

// --- New events ----------------------------------------------------------------------------------

static void mark_event(struct world *world, const struct known_removal *known, uint16_t actor,
                       struct history_event *event)
{
    if (!known_removal_takes(known, actor, event)) {
        return;
    }
    event->removed_ns = event->removed_ns > 0 ? event->removed_ns : known->at_ns;
    event->is_erased |= known->removal.is_erasure;
    if (event->produce < world->history.produces_count) {
        world->history.produces[event->produce].removed[event->place / 64] |= (uint64_t)1
                                                                              << event->place % 64;
    }
}

// The removals of the other history must not take the events of a branch before its rescue.
static bool is_spared(const struct machine *owner, const struct known_removal *known,
                      struct event_id id)
{
    return branch_lacks(owner, id) && !owner->branch->is_saved && !known->is_on_branch;
}

static void mark_branch(const struct machine *owner, const struct known_removal *known)
{
    struct history_strand *strand = owner->branch;
    for (uint32_t i = 0; strand && i < strand->events_count; i++) {
        struct event_id id = {strand->events[i].counter, owner->branch_actor};
        if (!is_spared(owner, known, id)) {
            mark_event(owner->world, known, id.actor, &strand->events[i]);
        }
    }
}

void removal_book_release_branch(struct removal_book *book, const struct machine *owner)
{
    owner->branch->is_saved = true;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        struct known_removal known = book->removals[i];
        known.at_ns = book->world->schedule.now.ns;
        mark_branch(owner, &known);
    }
}

// A removal on a branch names the ids of that branch, not those of the other machines' copy.
static void mark_events(struct world *world, const struct known_removal *known,
                        const struct machine *writer)
{
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        struct history_strand *strand = world->history.strands[actor];
        for (uint32_t i = 0; strand && i < strand->events_count; i++) {
            struct event_id id = {strand->events[i].counter, (uint16_t)actor};
            if (!known->is_on_branch || !branch_lacks(writer, id)) {
                mark_event(world, known, id.actor, &strand->events[i]);
            }
        }
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        mark_branch(world->machines[i], known);
    }
}

// A node that never gets a removal relies on this, to tell which holes that removal may have made.
static void check_takes_only_older(struct world *world, const struct known_removal *known)
{
    const struct position *position = &known->removal.position;
    for (uint32_t i = 0; i < position_spans_count(position); i++) {
        const struct done_range span = position_span(position, i);
        if (span.last >= known->id.counter) {
            world_violation(world, "removal", "%" PRIu64 ".%u reaches the later id %" PRIu64 ".%u",
                            known->id.counter, known->id.actor, span.last, span.actor);
        }
    }
}

static void add_removal(struct removal_book *book, const struct machine *writer,
                        struct known_removal known)
{
    if (!known.is_loss && !known.removal.is_behind_seals) {
        check_takes_only_older(book->world, &known);
    }
    mark_events(book->world, &known, writer);
    book->removals = memory_grow(book->removals, &book->removals_capacity, book->removals_count + 1,
                                 sizeof known);
    book->removals[book->removals_count++] = known;
}

// A policy may be vague, and so may a time to live with a pattern and no list: that is a summary,
// or its list was too long. An `rm` says itself whether its count has seen all of its position.
// A rescue cuts the branch out of a removal, and cannot know at which event the rest ends.
static bool may_be_vague(const struct removal *removal, const struct machine *writer)
{
    if (removal->is_erasure && removal->details.length == 0) {
        return writer->branch && removal->position.vector.count > 0;
    }
    if (removal->is_erasure) {
        return !details_have_flag(removal->details, DETAILS_COMPLETE);
    }
    if (removal->due_ms != 0) {
        bool is_cut = writer->branch && removal->details.length == DETAILS_HEAD_LENGTH;
        return (!removal->names.is_exact || is_cut) && !removal_has_list(removal);
    }
    return removal->trimmed.length == 0;
}

// The leader cannot know the id of an event that another removal has taken before the trim.
static bool trims_to_removed_event(const struct removal_book *book,
                                   const struct known_removal *trim)
{
    const struct history *history = &book->world->history;
    struct trimmed trimmed = {0};
    if (trimmed_is_stored_gap(trim->removal.trimmed)) {
        return false;
    }
    memory_must(trimmed_decode(trim->removal.trimmed, &trimmed));
    uint64_t floor = trimmed.floor;
    trimmed_deinit(&trimmed);
    for (uint16_t actor = 1; floor > 0 && actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && strand->is_series && i < strand->events_count; i++) {
            const struct history_event *event = &strand->events[i];
            bool is_floor = event->number.number == floor && (trim->names >> event->name & 1);
            for (uint32_t k = 0; is_floor && k < book->removals_count; k++) {
                if (book->removals[k].removal.trimmed.length == 0 &&
                    known_removal_takes(&book->removals[k], actor, event)) {
                    return true;
                }
            }
        }
    }
    return false;
}

static bool knew_all(const struct removal_book *book, const struct machine *writer)
{
    int64_t before_ns = book->world->schedule.now.ns - IN_FLIGHT_NS;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        int64_t came_ns = book->removals[i].came_ns[writer->index];
        if (book->removals[i].at_ns < before_ns && (came_ns == 0 || came_ns > before_ns)) {
            return false;
        }
    }
    return writer->frozen_until.ns < before_ns;
}

// Whether it is the copy of a removal whose event was given up. The copy has the sources of the
// original, which include neither the original nor other members' copies.
static bool repeats_lost_removal(const struct removal_book *book, const struct known_removal *copy)
{
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        if (!known->is_loss && !known->is_on_branch && known->names == copy->names &&
            position_equal(&known->removal.position, &copy->removal.position) &&
            history_is_lost(&book->world->history, known->id)) {
            return true;
        }
    }
    return false;
}

// A member names only the newest removal of each actor with its holes.
bool removal_book_may_have_skipped(const struct removal_book *book, unsigned machine)
{
    for (uint32_t i = 0; book->has_skipped[machine] && i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        const struct history_strand *strand = book->world->history.strands[known->id.actor];
        for (uint32_t k = 0; !known->is_loss && k < strand->chunks_count; k++) {
            if (strand->chunks[k].is_lost && strand->chunks[k].first <= known->id.counter) {
                return true;
            }
        }
    }
    return false;
}

// Whether the writer got holes before a source, and may still have lacked it during its count.
static bool had_unknown_holes(const struct removal_book *book, const struct machine *writer,
                              const struct version_vector *sources)
{
    int64_t before_ns = book->world->schedule.now.ns - IN_FLIGHT_NS;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *source = &book->removals[i];
        int64_t came_ns = source->came_ns[writer->index];
        if (source->is_after_hole[writer->index] && source->id.actor != writer->identity.actor &&
            source->id.counter == version_vector_get(sources, source->id.actor) &&
            (came_ns == 0 || came_ns > before_ns)) {
            return true;
        }
    }
    return false;
}

static void read_details(struct known_removal *known)
{
    struct bytes entries = details_entries(known->removal.details);
    struct detail detail;
    while (details_next(&entries, &detail)) {
        if (detail.kind == DETAIL_SOURCE) {
            memory_must(
                version_vector_raise(&known->sources, detail.range.actor, detail.range.last));
        } else if (detail.kind == DETAIL_FINISHED_BY) {
            memory_must(position_add(&known->finished_by, detail.range.actor, detail.range.last,
                                     detail.range.last));
        }
    }
}

static void note_stored_gaps(const struct machine *writer, struct bytes trimmed)
{
    if (trimmed_is_stored_gap(trimmed)) {
        world_note(writer->world, RARE_GAP_STORED);
    }
}

static void take_removal(struct removal_book *book, const struct machine *writer,
                         struct known_removal known, struct bytes data)
{
    memory_must(removal_decode(data, &known.removal));
    known.pattern = hash64(known.removal.names.text);
    known.names = names_matching(&known.removal.names);
    known.text = names_text_of(&known.removal.names);
    if (namespace_is_timer(known.removal.names.text)) {
        known.targets = 1U << history_name_of(timer_target_of(known.removal.names.text));
    }
    known.may_be_vague = may_be_vague(&known.removal, writer) ||
                         (known.removal.trimmed.length > 0 && trims_to_removed_event(book, &known));
    known.has_sources = details_have_sources(known.removal.details);
    read_details(&known);
    known.had_unknown_holes =
        known.removal.is_erasure && had_unknown_holes(book, writer, &known.sources);
    known.had_doubts = known.removal.is_erasure && known.has_sources &&
                       removal_book_may_have_skipped(book, writer->index);
    known.branch_actor = writer->branch ? writer->branch_actor : 0;
    known.writer_knew_all = knew_all(book, writer) && !repeats_lost_removal(book, &known);
    if (known.removal.due_ms != 0 && known.has_sources) {
        world_note(book->world, RARE_LISTS_SUMMARISED);
    }
    note_stored_gaps(writer, known.removal.trimmed);
    known.removal.details = bytes_of(NULL, 0);
    known.removal.names.text = bytes_of(NULL, 0);
    known.removal.trimmed.data = NULL; // only its length is used
    known.at_ns = book->world->schedule.now.ns;
    world_trace(book->world, "removal", known.id.actor, known.id.counter, known.names);
    dots_check_removal(writer, &known);
    removal_check_cause(book, writer, &known);
    for (unsigned i = 0; i < book->world->ledgers_count; i++) {
        group_notices_check_removal(book->world->ledgers[i], &known);
    }
    add_removal(book, writer, known);
}

// A range that is given up counts as a removal of all names, so readers need a notice to pass it.
// The series book judges the losses of a series.
static void take_loss(struct removal_book *book, const struct machine *writer, struct event_id id,
                      struct bytes data)
{
    struct member_event member;
    memory_must(member_event_decode(data, &member));
    struct history_strand *strand = history_strand(&book->world->history, member.actor);
    if (member.kind == MEMBER_LOST) {
        memory_must(version_vector_raise(&book->given_up, member.actor, member.last));
    }
    if (member.kind != MEMBER_LOST || strand->is_series) {
        return;
    }
    struct known_removal known = {
        .id = id, .names = UINT32_MAX, .is_loss = true, .at_ns = book->world->schedule.now.ns};
    memory_must(position_add(&known.removal.position, member.actor, member.first, member.last));
    for (uint32_t i = 0; i < strand->chunks_count; i++) {
        struct history_chunk *chunk = &strand->chunks[i];
        chunk->is_lost |= chunk->first >= member.first && chunk->last <= member.last;
    }
    add_removal(book, writer, known);
}

static void take_policy(struct removal_book *book, const struct machine *writer,
                        struct known_policy known, const struct event *event)
{
    struct bytes data = event->data;
    memory_must(policy_next(&data, &known.policy));
    const struct filter_entry names = policy_names(&known.policy);
    known.pattern = hash64(names.text);
    known.names = names_matching(&names);
    known.is_deletion = !policy_has_limit(&known.policy);
    known.policy.glob = bytes_of(NULL, 0);
    for (struct bytes name; policy_next_name(&known.policy.done_by, &name);) {
        known.done_by |= 1U << ledger_named(book->world, name)->index;
    }
    world_trace(book->world, "policy", known.id.actor, known.id.counter, known.names);
    dots_check_policy(writer, &known, event_was(event).actor != 0);
    book->policies = memory_grow(book->policies, &book->policies_capacity, book->policies_count + 1,
                                 sizeof known);
    book->policies[book->policies_count++] = known;
}

void removal_book_note_policies(struct removal_book *book, unsigned machine, struct bytes changes,
                                bool is_receipt)
{
    while (changes.length > 0) {
        struct event_id id;
        struct policy policy;
        memory_must(policy_next_change(&changes, &id, &policy));
        for (uint32_t i = 0; i < book->policies_count; i++) {
            struct known_policy *known = &book->policies[i];
            if (event_id_compare(known->id, id) != 0) {
                continue;
            }
            known->is_told[machine] = true;
            if (is_receipt && known->receipt_ns[machine] == 0) {
                known->receipt_ns[machine] = book->world->schedule.now.ns;
            }
        }
    }
}

void removal_book_note_clone(struct removal_book *book, unsigned from, unsigned to)
{
    for (uint32_t i = 0; i < book->policies_count; i++) {
        book->policies[i].is_told[to] = book->policies[i].is_told[from];
    }
}

static void check_reissued(const struct machine *writer, const struct history_event *again)
{
    struct world *world = writer->world;
    const struct history_strand *strand = branch_strand(writer, again->was.actor);
    uint32_t index = history_event_above(strand, again->was.counter - 1);
    int64_t before_ns = world->schedule.now.ns - STORED_NS;
    if (index == strand->events_count || writer->frozen_until.ns > before_ns) {
        return;
    }
    const struct known_removal *known =
        removal_book_find_held(writer, again->was.actor, &strand->events[index], before_ns);
    if (known) {
        world_violation(world, "removed",
                        "m%u issues event %" PRIu64 ".%u again, although it holds removal %" PRIu64
                        ".%u",
                        writer->index, again->was.counter, again->was.actor, known->id.counter,
                        known->id.actor);
    }
}

// Also notes the subscription or the target that the event is about.
static enum event_kind classify_event(const struct event *event, struct event_id id,
                                      struct history_event *added)
{
    struct subscription_event about;
    if (bytes_equal(event->name, bytes_of_text(REMOVALS_NAMESPACE))) {
        return KIND_REMOVAL;
    }
    if (has_prefix(event->name, PARKED_NAMESPACE)) {
        return KIND_PARKED;
    }
    if (namespace_is_timer(event->name)) {
        added->target = history_name_of(timer_target_of(event->name));
        return KIND_TIMER;
    }
    if (!namespace_is_subscription(event->name) ||
        subscription_event_decode(event->data, &about) != 0) {
        return KIND_OTHER;
    }
    added->subscription = hash64(event->name);
    added->generation = about.kind == SUBSCRIPTION_CHECKPOINT ? about.generation : id;
    if (about.kind == SUBSCRIPTION_CHECKPOINT) {
        return KIND_CHECKPOINT;
    }
    added->tuned = (uint8_t)about.tuning.given;
    return about.kind == SUBSCRIPTION_CREATED ? KIND_CREATION
           : about.kind == SUBSCRIPTION_TUNED ? KIND_TUNING
           : about.kind == SUBSCRIPTION_RESET ? KIND_RESET
                                              : KIND_DELETION;
}

void removal_book_take(struct removal_book *book, const struct machine *writer,
                       struct history_strand *strand, uint16_t actor, const struct event *event)
{
    struct history_event *added = &strand->events[strand->events_count - 1];
    struct event_id id = {.counter = added->counter, .actor = actor};
    added->name_at_issue = added->name;
    added->kind = added->name == NAME_SYSTEM ? classify_event(event, id, added) : KIND_OTHER;
    added->due_ms = event_due_ms(event, added->timestamp_ms);
    added->length = (uint32_t)event->encoded.length;
    if (book->world->options.devices) {
        device_book_take(book->world->device_book, writer, id, added, event);
    }
    if (added->kind == KIND_REMOVAL) {
        added->removal = book->removals_count;
        take_removal(book, writer,
                     (struct known_removal){.id = id, .is_on_branch = strand->is_branch},
                     event->data);
    } else if (bytes_equal(event->name, bytes_of_text(RETENTION_NAMESPACE))) {
        uint32_t chunk = strand->is_branch ? UINT32_MAX : strand->chunks_count - 1;
        take_policy(book, writer, (struct known_policy){.id = id, .chunk = chunk}, event);
    } else if (bytes_equal(event->name, bytes_of_text(MEMBERS_NAMESPACE))) {
        take_loss(book, writer, id, event->data);
    } else if (added->name != NAME_SYSTEM && added->was.actor != 0) {
        check_reissued(writer, added);
    }
    for (uint32_t i = 0; i < book->removals_count; i++) {
        if (!strand->is_branch || !is_spared(writer, &book->removals[i], id)) {
            mark_event(book->world, &book->removals[i], actor, added);
        }
    }
}

// --- Machines ------------------------------------------------------------------------------------

// A removal on a branch may replace one from before the fork. The branch is cut off later, so the
// rescue must have stored a removal under the new actor that takes all that the replaced one took.
static bool is_replaced_by_rescue(const struct removal_book *book, uint16_t actor,
                                  const struct history_event *event)
{
    if (event->kind != KIND_REMOVAL) {
        return false;
    }
    const struct known_removal *earlier = &book->removals[event->removal];
    for (uint32_t i = event->removal + 1; i < book->removals_count; i++) {
        const struct known_removal *later = &book->removals[i];
        if (later->branch_actor == actor && later->id.actor != actor &&
            later->names == earlier->names &&
            later->removal.names.is_exact == earlier->removal.names.is_exact &&
            removal_covers(&later->removal, &earlier->removal)) {
            return true;
        }
    }
    return false;
}

// Whatever the leader leaves out of a trim, the later removals of its series must still take it.
static void check_swept_trim(const struct machine *machine, const struct history_event *event)
{
    const struct removal_book *book = &machine->world->removals;
    const struct known_removal *swept = &book->removals[event->removal];
    if (swept->removal.trimmed.length == 0) {
        return;
    }
    struct removal later = {.names = swept->removal.names, .trimmed = bytes_of_text("a trim")};
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        if (known->names == swept->names && known->removal.trimmed.length > 0 &&
            known->id.actor == swept->id.actor && known->id.counter > swept->id.counter) {
            memory_must(position_merge(&later.position, &known->removal.position));
        }
    }
    if (!removal_covers(&later, &swept->removal)) {
        world_violation(machine->world, "removed",
                        "m%u has swept trim %" PRIu64 ".%u, which no later removals cover",
                        machine->index, swept->id.counter, swept->id.actor);
    }
    removal_deinit(&later);
    if (trimmed_is_stored_gap(swept->removal.trimmed)) {
        world_note(machine->world, RARE_STORED_GAP_SWEPT);
    }
}

void removal_book_check_holes(const struct machine *machine, const struct history_strand *strand,
                              uint16_t actor, uint32_t chunk, uint64_t gone)
{
    const struct history_chunk *known = &strand->chunks[chunk];
    for (uint32_t i = 0; gone != 0 && !known->is_lost && i <= known->last - known->first; i++) {
        const struct history_event *event = &strand->events[known->event_first + i];
        if (!(gone >> i & 1) || event->removed_ns > 0) {
            continue;
        }
        if (event->kind == KIND_REMOVAL && strand->is_series) {
            check_swept_trim(machine, event);
        } else if (event->kind == KIND_REMOVAL) {
            dots_check_swept(machine, &machine->world->removals.removals[event->removal]);
        }
        if (history_may_be_superseded(&machine->world->history, strand, known->event_first + i) ||
            is_replaced_by_rescue(&machine->world->removals, actor, event) ||
            removal_has_outlived_name(&machine->world->removals, event)) {
            world_note(machine->world, event->kind == KIND_REMOVAL ? RARE_REMOVAL_SWEPT
                                       : event->kind == KIND_TIMER ? RARE_TIMER_SWEPT
                                       : event->kind == KIND_CANCEL || event->kind == KIND_FIRED
                                           ? RARE_TIMER_NOTE_SWEPT
                                       : event->kind == KIND_CHECKPOINT ? RARE_CHECKPOINT_SWEPT
                                                                        : RARE_CHANGE_SWEPT);
        } else {
            world_violation(machine->world, "kept",
                            "m%u has a hole in place of event %" PRIu64
                            ".%u, which no removal takes",
                            machine->index, event->counter, actor);
        }
    }
}

void removal_book_note_holes(struct removal_book *book, const struct machine *machine)
{
    for (uint32_t i = 0; i < book->removals_count; i++) {
        struct known_removal *known = &book->removals[i];
        known->is_after_hole[machine->index] |= known->came_ns[machine->index] == 0;
    }
}

void removal_book_hold(struct removal_book *book, const struct machine *machine,
                       const struct history_strand *strand, uint16_t actor, uint32_t chunk,
                       uint64_t gone)
{
    const struct history_chunk *known = &strand->chunks[chunk];
    removal_book_check_holes(machine, strand, actor, chunk, gone);
    if (gone != 0) {
        removal_book_note_holes(book, machine);
    }
    for (uint32_t i = 0; i < book->policies_count; i++) {
        struct known_policy *policy = &book->policies[i];
        if (policy->id.actor == actor && policy->id.counter >= known->first &&
            policy->id.counter <= known->last) {
            policy->came_ns[machine->index] = book->world->schedule.now.ns;
        }
    }
    for (uint32_t i = 0; (book->removals_count > 0 || gone != 0) && i <= known->last - known->first;
         i++) {
        const struct history_event *event = &strand->events[known->event_first + i];
        if (event->kind == KIND_REMOVAL) {
            struct known_removal *removal = &book->removals[event->removal];
            removal->came_ns[machine->index] = book->world->schedule.now.ns;
            removal->held_ns[machine->index] = gone >> i & 1 ? 0 : book->world->schedule.now.ns;
        } else if (event->kind == KIND_TIMER) {
            book->world->timers.events[event->timer].came_as_hole |= gone >> i & 1;
        } else if ((gone >> i & 1) && (event->name != NAME_SYSTEM || event->kind == KIND_MESSAGE) &&
                   !removal_book_find_held(machine, actor, event, INT64_MAX)) {
            book->hole = (struct event_id){.counter = event->counter, .actor = actor};
        }
    }
}

void removal_book_hold_lost(struct removal_book *book, const struct machine *machine,
                            uint16_t actor, uint64_t last)
{
    for (uint32_t i = 0; i < book->removals_count; i++) {
        struct known_removal *known = &book->removals[i];
        if (known->is_loss && known->held_ns[machine->index] == 0 &&
            position_is_done(&known->removal.position, (struct event_id){last, actor})) {
            known->held_ns[machine->index] = book->world->schedule.now.ns;
            known->came_ns[machine->index] = book->world->schedule.now.ns;
        }
    }
}

void removal_book_check_commit(struct removal_book *book, const struct machine *machine)
{
    struct event_id id = book->hole;
    book->hole = (struct event_id){0};
    if (event_id_is_none(id) || book->world->options.cloned_disks ||
        removal_book_find_held(machine, id.actor, history_find(&book->world->history, id),
                               INT64_MAX)) {
        return;
    }
    world_note(book->world, RARE_HOLE_BEFORE_REMOVAL);
    const struct gone_state *state = &machine->store->gone->state;
    bool is_doubted = removal_book_may_have_skipped(book, machine->index) &&
                      version_vector_covers(&state->doubted, id);
    if (!is_doubted && !version_vector_covers(&state->unexplained, id)) {
        world_violation(book->world, "subscription",
                        "m%u has a hole in place of event %" PRIu64
                        ".%u, without a removal or a note of it",
                        machine->index, id.counter, id.actor);
    }
}

static int end_walk(void *context, const struct pending_removal *removal)
{
    return 1;
}

void removal_book_begin_life(struct removal_book *book, const struct machine *machine, bool has_cut)
{
    const struct filter_entry every_name = {.text = bytes_of_text(""), .is_exact = true};
    if (has_cut && gone_each_settled(machine->log, &every_name, false, end_walk, NULL) > 0) {
        world_violation(book->world, "removed", "m%u has cut a strand, and keeps a removal settled",
                        machine->index);
    }
    const struct version_vector *held = &machine->store->published.vector;
    bool may_be_clone = book->world->options.cloned_disks && machine->may_have_lost;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        if (may_be_clone || !version_vector_covers(held, book->removals[i].id)) {
            book->removals[i].held_ns[machine->index] = 0;
            book->removals[i].came_ns[machine->index] = 0;
        }
    }
    // A receipt outlasts a crash, but not a wiped, restored or damaged disk.
    if (held->count == 0 || machine->may_have_lost || machine->is_rotten || has_cut) {
        for (uint32_t i = 0; i < book->policies_count; i++) {
            book->policies[i].receipt_ns[machine->index] = 0;
        }
    }
}

// --- Readers -------------------------------------------------------------------------------------

static bool is_undisturbed(struct world *world, unsigned from, unsigned to, int64_t since_ns)
{
    const struct path *path = network_path(&world->network, from, to);
    return world->machines[to]->frozen_until.ns < since_ns && !path->is_blocked &&
           path->blocked_until.ns < since_ns && path->slow_until.ns < since_ns &&
           path->latency_ns == world->network.sound.latency_ns;
}

// Whether the machine spared this event of its own from all removals that it held at that time, and
// no `rm` has claimed otherwise. Only an `rm` names events that its writer does not hold.
static bool is_postponed(const struct machine *machine, uint16_t actor,
                         const struct history_event *event, int64_t before_ns)
{
    const struct removal_book *book = &machine->world->removals;
    struct event_id above = book->spared[machine->index].above;
    bool may_serve = actor == machine->identity.actor && actor == above.actor &&
                     event->counter > above.counter &&
                     book->spared[machine->index].until_ns >= before_ns;
    for (uint32_t i = 0; may_serve && i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        int64_t held_ns = known->held_ns[machine->index];
        may_serve = held_ns == 0 || held_ns >= before_ns ||
                    !known_removal_takes(known, actor, event) ||
                    (known->removal.is_erasure && known->id.actor != actor &&
                     !known->is_reported_at[machine->index]);
    }
    return may_serve;
}

void removal_book_check_served(struct world *world, const struct serving *serving, uint16_t actor,
                               const struct history_event *event)
{
    if (event->removed_ns == 0) {
        return;
    }
    const struct machine *machine = world->machines[serving->machine];
    int64_t since_ns = world->schedule.now.ns - serving->waited_ns - IN_FLIGHT_NS;
    int64_t before_ns = serving->asked_ns - LEARNT_NS;
    if (since_ns > before_ns && !serving->is_held_up &&
        is_undisturbed(world, serving->machine, serving->host, since_ns) &&
        is_undisturbed(world, serving->host, serving->machine, since_ns) &&
        is_undisturbed(world, serving->host, serving->host, since_ns)) {
        before_ns = since_ns;
    }
    const struct known_removal *known = removal_book_find_held(machine, actor, event, before_ns);
    if (!known || machine->frozen_until.ns >= before_ns) {
        return;
    }
    if (is_postponed(machine, actor, event, before_ns)) {
        exception_note(world, EXCEPTION_REMOVAL_POSTPONED);
    } else {
        world_violation(world, "removed",
                        "%s gets event %" PRIu64 ".%u from m%u, which has held removal %" PRIu64
                        ".%u since %.6f s",
                        serving->who, event->counter, actor, machine->index, known->id.counter,
                        known->id.actor, (double)known->held_ns[machine->index] / 1e9);
    }
}
