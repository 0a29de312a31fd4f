// A vector of causes is an upper bound: its sender made it after the chunks. But a cause always has
// a lower counter than its effect. So a group waits only for the groups inside its vector that end
// below its first counter, and no two groups wait for each other.
//
// Merged groups can wait for each other. So a plan begins with all groups, and cuts each strand
// before the first group that lacks a cause, until nothing changes. All strands merge at the same
// counters, so such a cycle cannot reach from the oldest groups to the newest.
//
// The record has these vectors: the first held-back counter of each strand, the known causes, the
// skipped causes, the causes of the accepted slots, and those of each held-back strand. It may end
// after the third, and each strand then waits for all known causes. After a restart, the held-back
// events of a strand are one merged group, which holdback_show can split.

#include "storage/causal/holdback.h"

#include "storage/causal/held_strand.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

// --- Strands -----------------------------------------------------------------------------------

static size_t strands_count(const struct holdback *holdback)
{
    return holdback->strands.length / sizeof(struct held_strand);
}

static struct held_strand *strand_at(const struct holdback *holdback, size_t i)
{
    return (struct held_strand *)(void *)holdback->strands.data + i;
}

// Returns the index of the first strand whose actor is not lower.
static size_t strand_index(const struct holdback *holdback, uint16_t actor)
{
    size_t low = 0;
    size_t high = strands_count(holdback);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strand_at(holdback, middle)->actor < actor) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct held_strand *find_strand(const struct holdback *holdback, uint16_t actor)
{
    size_t i = strand_index(holdback, actor);
    bool is_there = i < strands_count(holdback) && strand_at(holdback, i)->actor == actor;
    return is_there ? strand_at(holdback, i) : NULL;
}

// Returns NULL without memory.
static struct held_strand *find_or_add_strand(struct holdback *holdback, uint16_t actor)
{
    struct held_strand *strand = find_strand(holdback, actor);
    if (strand || buffer_reserve(&holdback->strands, sizeof *strand)) {
        return strand;
    }
    size_t i = strand_index(holdback, actor);
    strand = strand_at(holdback, i);
    memmove(strand + 1, strand, (strands_count(holdback) - i) * sizeof *strand);
    holdback->strands.length += sizeof *strand;
    *strand = (struct held_strand){.actor = actor};
    return strand;
}

// Frees the empty strands, and takes all other groups as committed.
static void settle_strands(struct holdback *holdback)
{
    size_t kept = 0;
    for (size_t i = 0; i < strands_count(holdback); i++) {
        struct held_strand *strand = strand_at(holdback, i);
        strand->committed_count = held_strand_count(strand);
        strand->forced_last = 0;
        if (strand->committed_count > 0) {
            *strand_at(holdback, kept++) = *strand;
        } else {
            assert(strand->causes_bytes == 0);
            buffer_deinit(&strand->groups);
        }
    }
    holdback->strands.length = kept * sizeof(struct held_strand);
}

static size_t used_bytes(const struct holdback *holdback)
{
    size_t bytes = 0;
    for (size_t i = 0; i < strands_count(holdback); i++) {
        bytes += strand_at(holdback, i)->groups.length + strand_at(holdback, i)->causes_bytes;
    }
    return bytes;
}

static void bound_memory(struct holdback *holdback)
{
    if (used_bytes(holdback) <= holdback->bytes_max) {
        return;
    }
    for (unsigned bits = 3; bits < 64 && used_bytes(holdback) > holdback->bytes_max / 2;
         bits += 2) {
        for (size_t i = 0; i < strands_count(holdback); i++) {
            held_strand_merge(strand_at(holdback, i), bits);
        }
    }
}

// --- Building a commit -------------------------------------------------------------------------

int holdback_begin(struct holdback *holdback)
{
    holdback_clear_causes(holdback);
    return causal_view_copy(&holdback->plan, &holdback->view);
}

int holdback_set_slot_causes(struct holdback *holdback, const struct version_vector *causes)
{
    if (version_vector_merge(&holdback->slots, causes)) {
        return ERR_MEMORY;
    }
    return version_vector_merge(&holdback->plan.known, causes);
}

void holdback_clear_causes(struct holdback *holdback)
{
    version_vector_clear(&holdback->causes);
}

int holdback_set_causes(struct holdback *holdback, uint16_t actor,
                        const struct version_vector *causes)
{
    holdback_clear_causes(holdback);
    if (!causes) {
        return 0;
    }
    if (version_vector_copy(&holdback->causes, causes) ||
        version_vector_set(&holdback->causes, actor, 0)) {
        return ERR_MEMORY;
    }
    version_vector_drop_covered(&holdback->causes, &holdback->plan.shown);
    return version_vector_merge(&holdback->plan.known, &holdback->causes);
}

int holdback_add(struct holdback *holdback, const struct chunk_header *header, uint64_t arrival,
                 size_t offset)
{
    assert(arrival > 0 && offset <= UINT32_MAX);
    struct held_strand *strand = find_or_add_strand(holdback, header->actor);
    if (!strand || version_vector_set(&holdback->waived, header->actor, 0)) {
        return ERR_MEMORY;
    }
    // An empty range may stand for many produces, so it does not say where one of them ends.
    bool is_range = chunk_is_empty(header);
    uint64_t produce_last = chunk_last(header) + (is_range ? 0 : header->open);
    size_t count = held_strand_count(strand);
    struct held_group *open =
        count > strand->committed_count ? held_strand_at(strand, count - 1) : NULL;
    if (open && header->first <= open->oldest_last && open->arrival + open->chunks == arrival) {
        open->last = chunk_last(header);
        open->oldest_last = is_range ? open->oldest_last : produce_last;
        open->chunks++;
        return 0;
    }
    const struct held_group group = {
        .first = header->first,
        .last = chunk_last(header),
        .oldest_last = produce_last,
        .newest_first = header->first,
        .arrival = arrival,
        .chunks = 1,
        .offset = (uint32_t)offset,
    };
    return held_strand_push(strand, group, &holdback->causes, &holdback->plan.shown);
}

int holdback_skip(struct holdback *holdback, struct event_id cause)
{
    if (version_vector_raise(&holdback->plan.skipped, cause.actor, cause.counter)) {
        return ERR_MEMORY;
    }
    return version_vector_raise(&holdback->waived, cause.actor, cause.counter);
}

// Whether the strand is stored up to this counter, and can be shown up to there.
static bool can_show(const struct holdback *holdback, struct version_entry end)
{
    if (end.counter <= version_vector_get(&holdback->plan.shown, end.actor)) {
        return true;
    }
    const struct held_strand *strand = find_strand(holdback, end.actor);
    size_t i = strand ? held_strand_find(strand, end.counter - 1) : 0;
    if (!strand || i == held_strand_count(strand)) {
        return false;
    }
    const struct held_group *group = held_strand_at(strand, i);
    return group->last == end.counter || (group->arrival == 0 && group->first <= end.counter);
}

int holdback_show(struct holdback *holdback, const struct version_vector *events,
                  const struct version_vector *skipped)
{
    for (uint32_t i = 0; i < events->count; i++) {
        if (!can_show(holdback, events->entries[i])) {
            return HOLDBACK_MISFIT;
        }
    }
    for (uint32_t i = 0; i < events->count; i++) {
        const struct version_entry end = events->entries[i];
        if (end.counter <= version_vector_get(&holdback->plan.shown, end.actor)) {
            continue;
        }
        struct held_strand *strand = find_strand(holdback, end.actor);
        size_t group = held_strand_find(strand, end.counter - 1);
        if (held_strand_at(strand, group)->last > end.counter &&
            held_strand_split(strand, group, end.counter)) {
            return ERR_MEMORY;
        }
        strand->forced_last = MAX(strand->forced_last, end.counter);
    }
    if (version_vector_merge(&holdback->plan.skipped, skipped)) {
        return ERR_MEMORY;
    }
    return version_vector_merge(&holdback->plan.known, skipped);
}

// --- Planning ----------------------------------------------------------------------------------

// Whether the group may depend on events of the cause's strand that are not stored.
static bool is_missing(const struct holdback *holdback, const struct held_group *group,
                       struct version_entry cause)
{
    const struct held_strand *strand = find_strand(holdback, cause.actor);
    uint64_t head = strand ? held_strand_at(strand, held_strand_count(strand) - 1)->last
                           : version_vector_get(&holdback->plan.shown, cause.actor);
    return head < cause.counter && head + 1 < group->newest_first &&
           version_vector_get(&holdback->waived, cause.actor) < cause.counter;
}

static bool must_wait(const struct holdback *holdback, const struct held_group *group)
{
    for (uint32_t i = 0; group->causes && i < group->causes->count; i++) {
        const struct version_entry cause = group->causes->entries[i];
        const struct held_strand *strand = find_strand(holdback, cause.actor);
        if (strand && strand->released_count < held_strand_count(strand)) {
            const struct held_group *next = held_strand_at(strand, strand->released_count);
            if (next->first <= cause.counter && next->oldest_last < group->newest_first) {
                return true;
            }
        } else if (is_missing(holdback, group, cause)) {
            return true;
        }
    }
    return false;
}

// Lowers the strand's released_count to its first group that must wait. All later groups must wait
// too, so it can bisect. Returns whether the count has changed.
static bool cut_strand(const struct holdback *holdback, struct held_strand *strand)
{
    size_t low = 0;
    size_t high = strand->released_count;
    for (size_t middle = high - 1; low < high; middle = low + (high - low) / 2) {
        const struct held_group *group = held_strand_at(strand, middle);
        if (group->last > strand->forced_last && must_wait(holdback, group)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    bool is_cut = high < strand->released_count;
    strand->released_count = high;
    return is_cut;
}

static void choose_released(struct holdback *holdback)
{
    for (size_t i = 0; i < strands_count(holdback); i++) {
        strand_at(holdback, i)->released_count = held_strand_count(strand_at(holdback, i));
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < strands_count(holdback); i++) {
            has_changed |= cut_strand(holdback, strand_at(holdback, i));
        }
    }
}

struct released_group {
    struct event_id first;
    const struct held_group *group;
};

static int compare_released(const void *a, const void *b)
{
    return event_id_compare(((const struct released_group *)a)->first,
                            ((const struct released_group *)b)->first);
}

// Gives the released groups their delivery ordinals, in the order of their first ids.
static int plan_runs(struct holdback *holdback)
{
    buffer_clear(&holdback->released);
    buffer_clear(&holdback->runs);
    for (size_t i = 0; i < strands_count(holdback); i++) {
        const struct held_strand *strand = strand_at(holdback, i);
        for (size_t k = 0; k < strand->released_count; k++) {
            const struct held_group *group = held_strand_at(strand, k);
            const struct released_group entry = {{group->first, strand->actor}, group};
            if (buffer_append(&holdback->released, bytes_of(&entry, sizeof entry))) {
                return ERR_MEMORY;
            }
        }
    }
    struct released_group *released = (void *)holdback->released.data;
    size_t count = holdback->released.length / sizeof *released;
    if (count > 1 && strands_count(holdback) > 1) {
        qsort(released, count, sizeof *released, compare_released);
    }
    for (size_t i = 0; i < count; i++) {
        const struct held_group *group = released[i].group;
        const struct delivery_run run = {holdback->plan.ordinal + 1, group->arrival, group->chunks,
                                         group->offset};
        holdback->plan.ordinal += run.count;
        if (buffer_append(&holdback->runs, bytes_of(&run, sizeof run))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Enters one strand into the plan's view. Adds it to `firsts` if some of its events stay hidden.
static int plan_strand(struct holdback *holdback, const struct held_strand *strand,
                       struct version_vector *firsts)
{
    struct causal_view *plan = &holdback->plan;
    size_t released = strand->released_count;
    if (released > 0 && version_vector_set(&plan->shown, strand->actor,
                                           held_strand_at(strand, released - 1)->last)) {
        return ERR_MEMORY;
    }
    if (released == held_strand_count(strand)) {
        return 0;
    }
    uint64_t first = held_strand_at(strand, released)->first;
    plan->held_first = plan->held_first == 0 || first < plan->held_first ? first : plan->held_first;
    const struct held_group *newest = held_strand_at(strand, held_strand_count(strand) - 1);
    for (uint32_t i = 0; i < newest->causes->count; i++) {
        const struct version_entry cause = newest->causes->entries[i];
        if (is_missing(holdback, newest, cause) &&
            version_vector_raise(&plan->missing, cause.actor, cause.counter)) {
            return ERR_MEMORY;
        }
    }
    return version_vector_set(firsts, strand->actor,
                              version_vector_get(&plan->shown, strand->actor) + 1);
}

static int plan_record(struct holdback *holdback, const struct version_vector *firsts)
{
    const struct causal_view *plan = &holdback->plan;
    struct buffer *record = &holdback->planned_record;
    buffer_clear(record);
    if (plan->known.count == 0 && holdback->slots.count == 0) {
        return 0;
    }
    if (version_vector_encode(firsts, record) || version_vector_encode(&plan->known, record) ||
        version_vector_encode(&plan->skipped, record) ||
        version_vector_encode(&holdback->slots, record)) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < firsts->count; i++) {
        const struct held_strand *strand = find_strand(holdback, firsts->entries[i].actor);
        const struct held_group *newest = held_strand_at(strand, held_strand_count(strand) - 1);
        if (version_vector_encode(newest->causes, record)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int holdback_plan(struct holdback *holdback)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector firsts = {0};
    struct causal_view *plan = &holdback->plan;
    choose_released(holdback);
    plan->held_first = 0;
    version_vector_clear(&plan->missing);
    for (size_t i = 0; i < strands_count(holdback); i++) {
        if (plan_strand(holdback, strand_at(holdback, i), &firsts)) {
            return ERR_MEMORY;
        }
    }
    // Every wait leads to a missing cause, which either arrives or is given up.
    assert((plan->held_first > 0) == (plan->missing.count > 0));
    version_vector_drop_covered(&plan->known, &plan->shown);
    version_vector_drop_covered(&plan->skipped, &plan->shown);
    plan->version++;
    return plan_record(holdback, &firsts) ? ERR_MEMORY : plan_runs(holdback);
}

void holdback_apply(struct holdback *holdback)
{
    const struct causal_view view = holdback->view;
    const struct buffer record = holdback->record;
    assert(holdback->plan.version == view.version + 1);
    holdback->view = holdback->plan;
    holdback->plan = view;
    holdback->record = holdback->planned_record;
    holdback->planned_record = record;
    for (size_t i = 0; i < strands_count(holdback); i++) {
        held_strand_remove(strand_at(holdback, i), 0, strand_at(holdback, i)->released_count);
    }
    settle_strands(holdback);
    bound_memory(holdback);
}

void holdback_undo(struct holdback *holdback)
{
    for (size_t i = 0; i < strands_count(holdback); i++) {
        struct held_strand *strand = strand_at(holdback, i);
        held_strand_remove(strand, strand->committed_count, held_strand_count(strand));
    }
    settle_strands(holdback);
    version_vector_cut(&holdback->waived, &holdback->view.skipped);
}

// --- Life --------------------------------------------------------------------------------------

// The recovery may have cut a strand off before its held-back events.
static int restore_strand(struct holdback *holdback, struct version_entry first, uint64_t head)
{
    if (head < first.counter) {
        return 0;
    }
    const struct held_group merged = {
        .first = first.counter,
        .last = head,
        .oldest_last = first.counter,
        .newest_first = head,
        .chunks = 1,
    };
    struct held_strand *strand = find_or_add_strand(holdback, first.actor);
    if (!strand || holdback_set_causes(holdback, first.actor,
                                       strand_causes_of(&holdback->recorded.held, first.actor))) {
        return ERR_MEMORY;
    }
    return held_strand_push(strand, merged, &holdback->causes, &holdback->plan.shown);
}

// `rest` is the record after its third vector.
static int restore_causes(struct holdback *holdback, const struct version_vector *firsts,
                          struct bytes rest)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector causes = {0};
    struct recorded_causes *recorded = &holdback->recorded;
    bool is_by_strand = rest.length > 0;
    int err = is_by_strand ? version_vector_decode(&rest, &recorded->slots) : 0;
    for (uint32_t i = 0; i < firsts->count && err == 0; i++) {
        err = is_by_strand ? version_vector_decode(&rest, &causes)
                           : version_vector_copy(&causes, &holdback->plan.known);
        if (err == 0 && strand_causes_raise(&recorded->held, firsts->entries[i].actor, &causes)) {
            err = ERR_MEMORY;
        }
    }
    return err ? err : version_vector_copy(&holdback->slots, &recorded->slots);
}

static int restore_record(struct holdback *holdback, const struct version_vector *held,
                          struct bytes record)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector firsts = {0};
    struct causal_view *plan = &holdback->plan;
    struct version_vector *const parts[] = {&firsts, &plan->known, &plan->skipped};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        int err = version_vector_decode(&record, parts[i]);
        if (err) {
            return err;
        }
    }
    int err = restore_causes(holdback, &firsts, record);
    if (err) {
        return err;
    }
    for (uint32_t i = 0; i < firsts.count; i++) {
        const struct version_entry first = firsts.entries[i];
        if (version_vector_get(held, first.actor) >= first.counter &&
            version_vector_set(&plan->shown, first.actor, first.counter - 1)) {
            return ERR_MEMORY;
        }
    }
    for (uint32_t i = 0; i < firsts.count; i++) {
        const struct version_entry first = firsts.entries[i];
        if (restore_strand(holdback, first, version_vector_get(held, first.actor))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int holdback_open(struct holdback *holdback, const struct version_vector *held, uint64_t ordinal,
                  struct bytes record, size_t bytes_max)
{
    assert(holdback->view.version == 0);
    holdback->bytes_max = bytes_max;
    holdback->plan.ordinal = ordinal;
    if (version_vector_copy(&holdback->plan.shown, held)) {
        return ERR_MEMORY;
    }
    int err = record.length > 0 ? restore_record(holdback, held, record) : 0;
    if (err) {
        return err;
    }
    if (holdback_plan(holdback)) {
        return ERR_MEMORY;
    }
    holdback_apply(holdback);
    buffer_clear(&holdback->record); // the planned record was not written
    return buffer_append(&holdback->record, record);
}

void holdback_deinit(struct holdback *holdback)
{
    for (size_t i = 0; i < strands_count(holdback); i++) {
        held_strand_remove(strand_at(holdback, i), 0, held_strand_count(strand_at(holdback, i)));
    }
    settle_strands(holdback);
    causal_view_deinit(&holdback->view);
    causal_view_deinit(&holdback->plan);
    version_vector_deinit(&holdback->waived);
    version_vector_deinit(&holdback->causes);
    version_vector_deinit(&holdback->slots);
    version_vector_deinit(&holdback->recorded.slots);
    strand_causes_deinit(&holdback->recorded.held);
    buffer_deinit(&holdback->strands);
    buffer_deinit(&holdback->runs);
    buffer_deinit(&holdback->released);
    buffer_deinit(&holdback->record);
    buffer_deinit(&holdback->planned_record);
}
