// Finds the chunks that removals with a due time may touch, by walking the list DUE_TTL up to that
// time. The walk deletes each entry, and the edit lists the chunk again if it still has events with
// a time to live. So entries that a repair or a loss has left behind disappear as well.

#include "storage/removal/sweep_state.h"

// The strand has no record at this id. That is damage, unless the next chunk shows that the strand
// has no such event: a loss may leave the entry of a chunk that never came back.
static int check_missing(struct store *store, struct event_id id)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct chunk_place next;
    struct chunk_header header;
    struct reason ignored;
    int result = strand_find_from(edit->strands, id.actor, id.counter, &next);
    if (result == 0 && next.record.is_hollow) {
        return 0;
    }
    if (result == 0) {
        buffer_clear(&edit->chunk);
        result = chunk_load(store, next.actor, next.first, &edit->chunk, &header, &ignored);
    }
    if (result == STRAND_NONE || result == ERR_CORRUPT ||
        (result == 0 && header.prev >= id.counter)) {
        return sweep_note_damage(&edit->damaged, id);
    }
    return result;
}

static int take_entry(struct store *store, struct due_entry entry, struct sweep_targets *targets)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct chunk_place place;
    if (!version_vector_covers(&edit->held, entry.chunk)) {
        return 0;
    }
    due_list_delete(edit->batch, DUE_TTL, entry);
    edit->is_empty = false;
    int result = sweep_edit_find(edit, entry.chunk, &place);
    if (result == 0) {
        sweep_targets_add(targets, entry.chunk, false);
    }
    return result == STRAND_NONE ? check_missing(store, entry.chunk) : result;
}

// The edit knows only the first damaged chunk of each strand, so all later entries stay too.
static void keep_damaged(struct sweep_edit *edit, const struct due_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t damaged = version_vector_get(&edit->damaged, entries[i].chunk.actor);
        if (damaged != 0 && entries[i].chunk.counter >= damaged) {
            due_list_put(edit->batch, DUE_TTL, entries[i]);
        }
    }
}

int sweep_edit_due(struct store *store, uint64_t due_ms, struct due_entry *last)
{
    struct due_entry entries[SWEEP_STEP_CHUNKS];
    struct sweep_targets targets = {0};
    size_t count;
    size_t due = 0;
    int err = due_list_read(store->log, DUE_TTL, *last, SWEEP_STEP_CHUNKS, entries, &count);
    for (; err == 0 && due < count && entries[due].time_ms <= due_ms; due++) {
        err = take_entry(store, entries[due], &targets);
    }
    if (err || due == 0) {
        return err ? err : SWEEP_IDLE;
    }
    err = sweep_edit_chunks(store, &targets);
    keep_damaged(&store->sweep->edit, entries, due);
    *last = entries[due - 1];
    return err;
}
