// The commit's part in removals. It records each removal in the batch that stores its event, and
// starts to hide by it before the event is published. It also keeps removed events out of the cache
// of recent blocks, so that the code that follows that cache never has to hide anything.

#include "proto/base/planted.h"
#include "proto/model/cluster/member_event.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"
#include "storage/key_tally.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/sweep.h"

struct gone_state *commit_change_gone(struct store *store)
{
    // Only the commit changes the state, so it may read it without the lock.
    if (!store->commit->has_changed_gone &&
        gone_state_copy(&store->commit->gone, &store->gone->state)) {
        return NULL;
    }
    store->commit->has_changed_gone = true;
    store->commit->must_write = true;
    return &store->commit->gone;
}

int commit_add_removal(struct store *store, struct event_id id, struct bytes data)
{
    struct pending_removal *pending;
    struct gone_state *state = commit_change_gone(store);
    if (!state) {
        return ERR_MEMORY;
    }
    int err = pending_removal_new(state->serial + 1, id, data, &pending);
    if (err) {
        return err == ERR_MEMORY ? err : 0; // every node ignores a malformed removal
    }
    int result = commit_spare_events(store, pending, data);
    if (result != 0) {
        pending_removal_free(pending);
        return result < 0 ? result : version_vector_raise(&state->ids, id.actor, id.counter);
    }
    state->serial++;
    list_append(&store->commit->removals, &pending->link);
    if (version_vector_raise(&state->ids, id.actor, id.counter) ||
        (!pending->removal.is_behind_seals &&
         removal_raise_bound(&pending->removal, &state->bound))) {
        return ERR_MEMORY;
    }
    return gone_put_pending(store->commit->batch, pending);
}

int commit_add_removals(struct store *store, const struct chunk_header *header, struct bytes chunk)
{
    struct buffer scratch = {0};
    struct bytes body;
    int err = chunk_body(header, chunk, &scratch, &body);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        if (bytes_equal(event.name, bytes_of_text(REMOVALS_NAMESPACE))) {
            struct event_id id = {.counter = header->first + i, .actor = header->actor};
            err = commit_add_removal(store, id, event.data);
        }
    }
    buffer_deinit(&scratch);
    return err;
}

// Whether the log holds these removals. One that arrived as a hole does not count until the later
// removal of the same actor that superseded it is here too.
static bool holds_removals(const struct store *store, const struct version_vector *removals)
{
    const struct version_vector *held = &store->published.vector;
    return version_vector_includes(held, removals) &&
           !gone_may_lack_successors(&store->gone->state, held, removals) &&
           !own_branches_reach(&store->commit->branches, removals);
}

static const struct gone_state *newest_state(const struct store *store)
{
    return store->commit->has_changed_gone ? &store->commit->gone : &store->gone->state;
}

// Notes the holes as doubted if one of their `removals` may lie in a skipped range of this actor. A
// removal takes only events below its own counter.
static int doubt_holes(struct store *store, uint16_t actor, const struct version_vector *removals,
                       struct done_range holes)
{
    uint64_t first = version_vector_get(&newest_state(store)->skipped_firsts, actor);
    uint64_t last = version_vector_get(&newest_state(store)->skipped_lasts, actor);
    uint64_t removal = version_vector_get(removals, actor);
    // An earlier removal may have arrived as a hole, because a lost one had replaced it.
    bool may_be_replaced =
        removal > 0 && version_vector_get(&newest_state(store)->doubted, actor) > 0;
    if ((removal < first && !may_be_replaced) || holes.first >= last) {
        return 0;
    }
    uint64_t end = holes.last < last ? holes.last : last;
    struct gone_state *state = commit_change_gone(store);
    if (!state || version_vector_raise(&state->ids, actor, removal < last ? removal : last) ||
        version_vector_raise(&state->doubted, holes.actor, end) ||
        version_vector_raise(&state->bound, holes.actor, end)) {
        return ERR_MEMORY;
    }
    state->doubted_serial = ++state->serial;
    return 0;
}

// Later holes lie above the first, except those of a repair, whose removals this log has applied.
static int note_first_hole(struct gone_state *state, struct done_range holes)
{
    return version_vector_get(&state->unexplained, holes.actor) == 0
               ? version_vector_set(&state->unexplained_firsts, holes.actor, holes.first)
               : 0;
}

// Keeps `orphaned` complete. The new holes' removals are in `needed` already, but the holes are not
// yet in `unexplained`: a vector cannot tell where they begin.
static int note_orphans(struct gone *gone, struct gone_state *state, struct done_range holes)
{
    for (uint32_t i = 0; i < state->needed.count; i++) {
        const struct version_entry removal = state->needed.entries[i];
        if (removal.counter > state->orphaned_below && gone_is_after_seal(gone, removal)) {
            state->orphaned_below = removal.counter;
            if (version_vector_merge_up_to(&state->orphaned, &state->unexplained,
                                           removal.counter)) {
                return ERR_MEMORY;
            }
        }
    }
    return holes.first < state->orphaned_below
               ? version_vector_raise(&state->orphaned, holes.actor, holes.last)
               : 0;
}

int commit_add_hole(struct store *store, const struct append *append, struct done_range chunk)
{
    if (!append->removals || IS_PLANTED(PLANTED_HOLE_UNMARKED)) {
        return 0;
    }
    for (uint32_t i = 0; i < newest_state(store)->skipped_lasts.count; i++) {
        uint16_t actor = newest_state(store)->skipped_lasts.entries[i].actor;
        int err = doubt_holes(store, actor, append->removals, chunk);
        if (err) {
            return err;
        }
    }
    if (holds_removals(store, append->removals)) {
        return 0;
    }
    struct gone_state *state = commit_change_gone(store);
    if (!state || note_first_hole(state, chunk) ||
        version_vector_merge(&state->needed, append->removals) ||
        note_orphans(store->gone, state, chunk) ||
        version_vector_raise(&state->unexplained, chunk.actor, chunk.last) ||
        version_vector_raise(&state->bound, chunk.actor, chunk.last)) {
        return ERR_MEMORY;
    }
    state->unexplained_serial = ++state->serial;
    if (append->kind == APPEND_REPAIR) {
        state->repaired_serial = state->serial;
    }
    return 0;
}

int commit_skip_lost(struct store *store, struct done_range range)
{
    struct gone_state *state = commit_change_gone(store);
    if (!state || version_vector_raise(&state->skipped_lasts, range.actor, range.last)) {
        return ERR_MEMORY;
    }
    uint64_t first = version_vector_get(&state->skipped_firsts, range.actor);
    if ((first == 0 || range.first < first) &&
        version_vector_set(&state->skipped_firsts, range.actor, range.first)) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < state->unexplained.count; i++) {
        const struct version_entry holes = state->unexplained.entries[i];
        int err = doubt_holes(store, range.actor, &state->needed,
                              (struct done_range){holes.actor, 1, holes.counter});
        if (err) {
            return err;
        }
    }
    return 0;
}

int commit_add_lost(struct store *store, struct done_range range)
{
    if (gone_find_lost(store, range) == 0) {
        return 0;
    }
    struct gone_state *state = commit_change_gone(store);
    if (!state || version_vector_raise(&state->bound, range.actor, range.last)) {
        return ERR_MEMORY;
    }
    gone_put_lost(store->commit->batch, range, ++state->serial);
    state->losses += lost_range_digest(range);
    return 0;
}

// Whether the log holds all needed removals that can still arrive, and its state does not say so.
static bool can_explain_holes(struct store *store, const struct version_vector *held)
{
    const struct gone_state *state = newest_state(store);
    if (state->needed.count == 0 || store->config.is_read_only ||
        own_branches_reach(&store->commit->branches, &state->needed)) {
        return false;
    }
    bool has_arrivals = false;
    for (uint32_t i = 0; i < state->needed.count; i++) {
        const struct version_entry removal = state->needed.entries[i];
        if (version_vector_get(held, removal.actor) >= removal.counter) {
            has_arrivals = true;
        } else if (removal.counter > state->orphaned_below ||
                   !gone_is_after_seal(store->gone, removal)) {
            return false;
        }
    }
    return has_arrivals || !version_vector_includes(&state->orphaned, &state->unexplained);
}

// Leaves only the orphaned holes unexplained, and only their removals needed. ERR_MEMORY.
static int explain_holes(struct gone_state *state, const struct version_vector *held)
{
    for (uint32_t i = state->needed.count; i-- > 0;) {
        const struct version_entry removal = state->needed.entries[i];
        if (version_vector_get(held, removal.actor) >= removal.counter &&
            version_vector_set(&state->needed, removal.actor, 0)) {
            return ERR_MEMORY;
        }
    }
    if (state->needed.count == 0 || state->orphaned.count == 0) {
        version_vector_clear(&state->needed);
        version_vector_clear(&state->orphaned);
        state->orphaned_below = 0;
    }
    return version_vector_copy(&state->unexplained, &state->orphaned);
}

int commit_put_gone(struct store *store)
{
    const struct version_vector *held =
        commit_has_moved(store) ? &store->commit->vector : &store->published.vector;
    if (can_explain_holes(store, held)) {
        struct gone_state *state = commit_change_gone(store);
        if (!state || explain_holes(state, held)) {
            return ERR_MEMORY;
        }
    }
    struct commit *commit = store->commit;
    if (!commit->has_changed_gone) {
        return 0;
    }
    int err = gone_put_mark(commit->batch, store->gone->state.serial, &commit->gone);
    return err ? err : gone_put_state(commit->batch, &commit->gone);
}

void commit_undo_gone(struct store *store)
{
    pending_removals_free(&store->commit->removals);
    store->commit->has_changed_gone = false;
}

// Returns the highest ordinal of a chunk that the new removals may touch, or UINT64_MAX if it
// cannot be found.
static uint64_t newest_touched(struct store *store)
{
    struct version_vector bound = {0};
    struct disk_iterator *strands = NULL;
    uint64_t ordinal = 0;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    LIST_FOR_EACH(&store->commit->removals, link)
    {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (result == 0) {
            result = removal_raise_bound(&pending->removal, &bound);
        }
    }
    for (uint32_t i = 0; result >= 0 && i < bound.count; i++) {
        struct chunk_place place;
        result = strand_find(strands, bound.entries[i].actor, bound.entries[i].counter, &place);
        if (result == 0) {
            uint64_t touched = place.record.is_hollow ? UINT64_MAX : place.record.ordinal;
            ordinal = touched > ordinal ? touched : ordinal;
        }
    }
    if (strands) {
        disk_iterator_close(strands);
    }
    version_vector_deinit(&bound);
    return result < 0 ? UINT64_MAX : ordinal;
}

bool commit_has_urgent_removals(struct store *store)
{
    size_t count = atomic_load(&store->gone->pending_count);
    LIST_FOR_EACH(&store->commit->removals, link)
    {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (pending->removal.trimmed.length == 0 || ++count >= SWEEP_TRIMS_GATHERED) {
            return true;
        }
    }
    return false;
}

static void publish_removals(struct store *store)
{
    if (!list_is_empty(&store->commit->removals) && !IS_PLANTED(PLANTED_CACHE_KEEPS_GONE)) {
        recent_drop_up_to(&store->recent, newest_touched(store));
    }
    key_tally_note_removals(store->keys, &store->commit->removals, &store->commit->gone);
    hole_marks_note(&store->hole_marks, &store->commit->removals);
    gone_add(store->gone, &store->commit->removals, &store->commit->gone);
    store->commit->has_changed_gone = false;
}

// The postponed removals come first, because readers go on when their events are no longer spared.
void commit_publish_gone(struct store *store)
{
    if (store->commit->has_changed_gone) {
        publish_removals(store);
    }
    gone_set_branches(store->gone, &store->commit->branches);
}

bool commit_may_cache(struct store *store, const struct block *block)
{
    if (!store->commit->has_thin_chunk && atomic_load(&store->gone->pending_count) == 0) {
        return true;
    }
    for (size_t at = 0; at < block->length;) {
        struct chunk_header header;
        chunk_header_load(block->data + at, &header);
        if (header.gone != 0 || gone_may_hide(store->gone, &header)) {
            return false;
        }
        at += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    }
    return true;
}

// --- Ranges that an older version gave up --------------------------------------------------------

#define META_LOST_RECORDED "lost recorded"

static int member_event_found(void *context, struct bytes space, struct event_id id,
                              struct bytes data)
{
    struct member_event event;
    if (member_event_decode(data, &event) || event.kind != MEMBER_LOST) {
        return 0;
    }
    struct store *store = context;
    struct disk_iterator *strands;
    struct chunk_place place;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = strand_find(strands, event.actor, event.last, &place);
    disk_iterator_close(strands);
    if (result != 0 || !place.record.is_hollow || place.record.last < event.last) {
        return result < 0 ? result : 0;
    }
    return commit_add_lost(store, (struct done_range){event.actor, event.first, event.last});
}

static int write_old_losses(struct store *store)
{
    int err = store_system_events(store, MEMBERS_NAMESPACE, member_event_found, store);
    if (err == 0 && store->commit->has_changed_gone) {
        err = gone_put_state(store->commit->batch, &store->commit->gone);
    }
    if (err) {
        return err;
    }
    disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_LOST_RECORDED),
                   bytes_of_text("1"));
    return disk_write(store->log, store->commit->batch);
}

int commit_record_old_losses(struct store *store)
{
    if (store->config.is_read_only || store->commit->ordinal == 0) {
        return 0;
    }
    struct buffer value = {0};
    int result = disk_get(store->log, LOG_META, bytes_of_text(META_LOST_RECORDED), &value);
    buffer_deinit(&value);
    if (result == DISK_NOT_FOUND) {
        result = write_old_losses(store);
        disk_batch_clear(store->commit->batch);
    }
    if (result != 0) {
        commit_undo_gone(store);
        return result == ERR_CORRUPT ? 0 : result; // a damaged table must not prevent a start
    }
    commit_publish_gone(store);
    store->published.gone_serial = store->gone->state.serial;
    return 0;
}
