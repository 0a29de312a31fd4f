// Sweeps the chunks in DUE_REVISIT again when their time has come, so that their stubs can go.

#include "storage/removal/sweep_state.h"

#define DAMAGE_RETRY_MS ((uint64_t)3600 * 1000)

// The entry of a chunk that is not published yet stays in the list.
static int revisit_chunks(struct store *store, const struct due_entry *entries, size_t count,
                          uint64_t now_ms)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct sweep_targets targets = {0};
    for (size_t i = 0; i < count; i++) {
        if (version_vector_covers(&edit->held, entries[i].chunk)) {
            due_list_delete(edit->batch, DUE_REVISIT, entries[i]);
            sweep_targets_add(&targets, entries[i].chunk, false);
            edit->is_empty = false;
        }
    }
    int err = sweep_edit_chunks(store, &targets);
    if (err) {
        return err;
    }
    for (size_t i = 0; i < targets.count; i++) {
        struct event_id id = targets.items[i].id;
        uint64_t damaged = version_vector_get(&edit->damaged, id.actor);
        if (damaged != 0 && id.counter >= damaged) {
            sweep_revisit_at(edit, now_ms + DAMAGE_RETRY_MS, id);
        }
    }
    return sweep_edit_write(store);
}

// A walk goes on after the entries that it has deleted, and so passes each tombstone once.
int sweep_step_revisits(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct due_entry entries[SWEEP_STEP_CHUNKS];
    uint64_t now_ms = sweep_time_for_stubs(sweep);
    size_t count;
    size_t due = 0;
    if (atomic_exchange(&sweep->has_new_revisits, false)) {
        sweep->revisit_ms = 0;
    }
    if (now_ms == 0 || (!sweep->is_revisiting && sweep->revisit_ms > now_ms)) {
        return SWEEP_IDLE;
    }
    if (!sweep->is_revisiting) {
        sweep->is_revisiting = true;
        sweep->revisited = (struct due_entry){0};
        sweep->revisit_ms = UINT64_MAX;
    }
    int result = due_list_read(store->log, DUE_REVISIT, sweep->revisited, SWEEP_STEP_CHUNKS,
                               entries, &count);
    if (result != 0) {
        return result;
    }
    while (due < count && entries[due].time_ms <= now_ms) {
        due++;
    }
    if (due == 0) {
        if (count > 0 && entries[0].time_ms < sweep->revisit_ms) {
            sweep->revisit_ms = entries[0].time_ms;
        }
        sweep->is_revisiting = false;
        return sweep->revisit_ms > now_ms ? SWEEP_IDLE : 0;
    }
    result = sweep_edit_begin(store);
    if (result == 0) {
        result = revisit_chunks(store, entries, due, now_ms);
    }
    sweep_edit_end(store);
    if (result == 0) {
        sweep->revisited = entries[due - 1];
    }
    return result;
}
