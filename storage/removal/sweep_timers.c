// Drops the SETs of fired and cancelled timers, and the notes that no member needs any more. They
// go without a removal, like superseded checkpoints. A pass walks the lists of timer_lists.h, and
// lists a chunk again for its next record.
//
// A fired SET goes by this node's own position, so that an erasure need not wait for other members.
// A cancelled SET goes only when all members hold its CANCEL, because a seal could otherwise leave
// the timer waiting on some of them. A note goes only by the position that all members hold. So no
// member ever has a SET without the record that has ended it, whatever is sealed later.
//
// The positions come from the index, never from the log: the key of a fired timer must have passed
// to its event before the SET goes.

#include "storage/indexer/indexer.h"
#include "storage/read/passage.h"
#include "storage/removal/sweep_state.h"

enum { PASS_EVERY_MS = IS_CHECKED ? 250 : 10000 };

int sweep_timers_open(struct store *store)
{
    struct sweep_timers *timers = &store->sweep->timers;
    bool has_entries;
    timers->batch = TIMER_TIMES_NONE;
    timers->added = TIMER_TIMES_NONE;
    timers->erasures = 1; // the last run may have left one
    int err = timer_lists_have_entries(store->log, &has_entries);
    atomic_store(&timers->has_any, has_entries);
    return err ? err : passage_held(store, &timers->erased);
}

bool store_has_timers(struct store *store)
{
    return atomic_load(&store->sweep->timers.has_any);
}

// --- The rows ------------------------------------------------------------------------------------

struct sweep_rows {
    struct row_reader reader;
    struct sealed_tails tails;
};

// rows_close must follow in any case. 0, SWEEP_IDLE if the rows cannot answer now, ERR_MEMORY.
static int rows_open(struct store *store, struct sweep_rows *rows)
{
    rows->tails = (struct sealed_tails){0};
    if (row_reader_open(&rows->reader, store->index) || sealed_tails_find(store, &rows->tails)) {
        return ERR_MEMORY;
    }
    rows->reader.hidden_from = &rows->tails.firsts;
    return store_has_index(store) && rows->reader.watermark.is_usable ? 0 : SWEEP_IDLE;
}

// Takes the result of the lookups. After damage, the sweep waits for the new index.
static int rows_close(struct store *store, struct sweep_rows *rows, int result)
{
    row_reader_close(&rows->reader);
    sealed_tails_deinit(&rows->tails);
    if (result < 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
        return SWEEP_IDLE;
    }
    return result;
}

static bool includes_series(const struct version_vector *vector, const struct version_vector *part)
{
    for (uint32_t i = 0; i < part->count; i++) {
        const struct version_entry entry = part->entries[i];
        if (entry.actor >= SERIES_ACTOR_MIN &&
            version_vector_get(vector, entry.actor) < entry.counter) {
            return false;
        }
    }
    return true;
}

// --- One step of a list --------------------------------------------------------------------------

// Returns the time under which the record is listed, or UINT64_MAX if it is not of this list.
static uint64_t judge_record(const struct sweep_timers *timers, const struct event *record,
                             struct event_id id, bool *goes_out)
{
    struct timer_row timer;
    struct timer_note note;
    if (timers->list == TIMER_LIST_SETS && timer_set_decode(record, id, &timer)) {
        *goes_out = timer_place_compare(timer.place, timers->position) <= 0;
        return timer.place.due_ms;
    }
    if (timers->list == TIMER_LIST_NOTES && timer_note_decode(record, &note)) {
        *goes_out = timer_note_kept_until_ms(&note) <= timers->bounds.of[TIMER_LIST_NOTES];
        return timer_note_kept_until_ms(&note);
    }
    *goes_out = false;
    return UINT64_MAX;
}

// Adds the records that may go to the targets, and sets the time of the chunk's next visit.
static int judge_chunk(struct store *store, const struct chunk_place *place,
                       struct sweep_targets *targets, uint64_t *next_ms_out)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct chunk_header header;
    struct reason ignored;
    struct bytes body;
    buffer_clear(&edit->chunk);
    int err = chunk_load(store, place->actor, place->first, &edit->chunk, &header, &ignored);
    if (err == 0) {
        err = chunk_body(&header, buffer_bytes(&edit->chunk), &edit->plain, &body);
    }
    if (err) {
        return err;
    }
    *next_ms_out = UINT64_MAX;
    for (struct event_id id = {header.first, header.actor}; body.length > 0; id.counter++) {
        struct event record;
        bool goes;
        event_next_trusted(&body, &record);
        uint64_t time_ms = judge_record(&store->sweep->timers, &record, id, &goes);
        if (goes) {
            sweep_targets_add(targets, id, true);
        } else if (time_ms < *next_ms_out) {
            *next_ms_out = time_ms;
        }
    }
    return 0;
}

// The entry of a damaged or unpublished chunk stays, and the next pass tries again.
static int take_chunk(struct store *store, struct due_entry entry, struct sweep_targets *targets)
{
    struct sweep_timers *timers = &store->sweep->timers;
    struct sweep_edit *edit = &store->sweep->edit;
    struct due_entry next = {UINT64_MAX, entry.chunk};
    struct chunk_place place;
    int result = sweep_edit_look_up(store, entry.chunk, &place);
    bool is_published = version_vector_covers(&edit->held, entry.chunk);
    if (result == 0 && !place.record.is_empty && !place.record.is_hollow) {
        result = is_published ? judge_chunk(store, &place, targets, &next.time_ms) : ERR_CORRUPT;
    }
    if (result == ERR_CORRUPT && is_published && sweep_note_damage(&edit->damaged, entry.chunk)) {
        return ERR_MEMORY;
    }
    if (result == ERR_CORRUPT) {
        next = entry;
        atomic_store(&timers->is_at_rest, false);
    } else if (result < 0) {
        return result;
    }
    timer_times_lower(&timers->floors, timers->list, next.time_ms);
    if (next.time_ms != entry.time_ms) {
        due_list_delete(edit->batch, timer_list_name(timers->list), entry);
        edit->is_empty = false;
    }
    if (next.time_ms != entry.time_ms && next.time_ms != UINT64_MAX) {
        due_list_put(edit->batch, timer_list_name(timers->list), next);
    }
    return 0;
}

// A seal may hide the CANCEL. That SET stays until the position passes it.
static int take_cancelled(struct store *store, const struct due_entry *entries, size_t count,
                          struct sweep_targets *targets)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct sweep_rows rows;
    int result = rows_open(store, &rows);
    if (result == 0 && rows.reader.watermark.ordinal < store->sweep->timers.ordinal) {
        result = SWEEP_IDLE; // the index is being built again
    }
    for (size_t i = 0; result == 0 && i < count; i++) {
        bool is_cancelled;
        result = row_reader_timer_is_cancelled(&rows.reader, entries[i].chunk, &is_cancelled);
        if (result == 0 && is_cancelled) {
            sweep_targets_add(targets, entries[i].chunk, true);
        }
        due_list_delete(edit->batch, DUE_CANCELLED, entries[i]);
        edit->is_empty = false;
    }
    return rows_close(store, &rows, result);
}

static bool is_target(const struct sweep_targets *targets, struct event_id id)
{
    for (size_t i = 0; i < targets->count; i++) {
        if (event_id_compare(targets->items[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

// Lists a cancelled SET again if its chunk is damaged or has not arrived, for the next pass. The
// edit knows only the first damaged chunk of each strand, so the later entries stay too.
// An entry without a valid CANCEL does not stay, because its SET may never arrive.
static void keep_unswept(struct sweep *sweep, const struct due_entry *entries, size_t count,
                         const struct sweep_targets *targets)
{
    struct sweep_edit *edit = &sweep->edit;
    for (size_t i = 0; i < count; i++) {
        const struct event_id set = entries[i].chunk;
        uint64_t damaged = version_vector_get(&edit->damaged, set.actor);
        bool is_unswept =
            (damaged != 0 && set.counter >= damaged) || !version_vector_covers(&edit->held, set);
        if (is_unswept && is_target(targets, set)) {
            due_list_put(edit->batch, DUE_CANCELLED, entries[i]);
            timer_times_lower(&sweep->timers.floors, TIMER_LIST_CANCELLED, entries[i].time_ms);
            atomic_store(&sweep->timers.is_at_rest, false);
        }
    }
}

// Takes some of the entries, and lowers *count to their number.
static int take_entries(struct store *store, const struct due_entry *entries, size_t *count)
{
    struct sweep_targets targets = {0};
    int result = 0;
    if (store->sweep->timers.list == TIMER_LIST_CANCELLED) {
        result = take_cancelled(store, entries, *count, &targets);
    } else {
        size_t taken = 0;
        while (result == 0 && taken < *count &&
               targets.count + CHUNK_EVENTS_MAX <= SWEEP_TARGETS_MAX) {
            result = take_chunk(store, entries[taken++], &targets);
        }
        *count = taken;
    }
    if (result == 0) {
        result = sweep_edit_chunks(store, &targets);
    }
    if (result == 0 && store->sweep->timers.list == TIMER_LIST_CANCELLED) {
        keep_unswept(store->sweep, entries, *count, &targets);
    }
    if (store->sweep->timers.list == TIMER_LIST_SETS && store->sweep->edit.damaged.count > 0) {
        store->sweep->timers.damage = TIMERS_DAMAGE_MET;
    }
    return result != 0 ? result : sweep_edit_write(store);
}

// --- Passes --------------------------------------------------------------------------------------

// Moves to the first list from this one on that has due entries, or ends the pass.
static void go_to_list(struct sweep *sweep, enum timer_list list)
{
    struct sweep_timers *timers = &sweep->timers;
    while (list < TIMER_LISTS_COUNT && timers->floors.of[list] > timers->bounds.of[list]) {
        list++;
    }
    timers->list = list;
    timers->is_passing = list < TIMER_LISTS_COUNT;
    if (timers->is_passing) {
        timers->taken = (struct due_entry){.time_ms = timers->floors.of[list]};
        timers->floors.of[list] = UINT64_MAX;
    } else {
        if (timers->damage == TIMERS_SOUND) {
            timers->passed_erasures = timers->passing_erasures;
        }
        timers->next_pass_ms = sweep->now_ms + PASS_EVERY_MS;
    }
}

// The entries are read before the edit begins, so that it sees the chunks of all of them.
static int pass_step(struct store *store)
{
    struct sweep_timers *timers = &store->sweep->timers;
    struct due_entry entries[SWEEP_STEP_CHUNKS];
    size_t count;
    size_t due = 0;
    int result = due_list_read(store->log, timer_list_name(timers->list), timers->taken,
                               SWEEP_STEP_CHUNKS, entries, &count);
    if (result != 0) {
        return result;
    }
    while (due < count && entries[due].time_ms <= timers->bounds.of[timers->list]) {
        due++;
    }
    if (due == 0) {
        timer_times_lower(&timers->floors, timers->list,
                          count > 0 ? entries[0].time_ms : UINT64_MAX);
        go_to_list(store->sweep, timers->list + 1);
        return 0;
    }
    result = sweep_edit_begin(store);
    if (result == 0) {
        result = take_entries(store, entries, &due);
    }
    sweep_edit_end(store);
    if (result == 0) {
        timers->taken = entries[due - 1];
    }
    return result;
}

// Sets the bounds of a pass. Sets *is_final_out if they cannot rise without new records.
static int find_bounds(struct sweep_timers *timers, struct row_reader *reader,
                       const struct version_vector *held, const struct version_vector *held_by_all,
                       bool *is_final_out)
{
    const struct version_vector *indexed = &reader->watermark.vector;
    struct timer_place settled;
    int err = row_reader_timer_position(reader, NULL, &timers->position);
    if (err == 0) {
        err = row_reader_timer_position(reader, held_by_all, &settled);
    }
    if (err) {
        return err;
    }
    timers->bounds = (struct timer_times){
        {[TIMER_LIST_SETS] = timers->position.due_ms, [TIMER_LIST_NOTES] = settled.due_ms}};
    for (uint32_t i = 0; i < indexed->count; i++) {
        const struct version_entry entry = indexed->entries[i];
        uint64_t *bound = &timers->bounds.of[TIMER_LIST_CANCELLED];
        uint64_t counter = version_vector_get(held_by_all, entry.actor);
        counter = counter < entry.counter ? counter : entry.counter;
        *bound = entry.actor >= SERIES_ACTOR_MIN && counter > *bound ? counter : *bound;
    }
    timers->ordinal = reader->watermark.ordinal;
    bool may_leave_cancels = timers->floors.of[TIMER_LIST_CANCELLED] != UINT64_MAX &&
                             !includes_series(held_by_all, indexed);
    *is_final_out = includes_series(indexed, held) && !may_leave_cancels &&
                    timer_place_compare(settled, timers->position) == 0;
    return 0;
}

// A damaged chunk that the index has passed over may hold the newest FIRED. Call this after the
// rows are open. 0, SWEEP_IDLE while the index catches up with a repair, ERR_MEMORY.
static int find_unindexed(struct store *store, enum timers_damage *damage_out)
{
    struct buffer passed = {0};
    struct damaged_chunk chunk;
    uint64_t changes;
    int err = damage_unindexed(&store->damage, &passed, &changes);
    *damage_out = TIMERS_SOUND;
    for (size_t at = 0; err == 0 && at < passed.length; at += sizeof chunk) {
        memcpy(&chunk, passed.data + at, sizeof chunk);
        *damage_out = chunk.actor >= SERIES_ACTOR_MIN ? TIMERS_DAMAGE_MET : *damage_out;
    }
    buffer_deinit(&passed);
    return *damage_out != TIMERS_SOUND && damage_mended(&store->damage, &chunk) ? SWEEP_IDLE : err;
}

// 0, SWEEP_IDLE if the rows lack events that were erased, ERR_MEMORY.
static int pass_begin(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_timers *timers = &sweep->timers;
    struct version_vector held = {0};
    struct version_vector held_by_all = {0};
    struct sweep_rows rows;
    const unsigned repairs = atomic_load(&sweep->repairs);
    enum timers_damage damage = TIMERS_SOUND;
    bool is_final = false;
    atomic_store(&timers->is_at_rest, true); // first, so that no commit's news is overwritten
    pthread_mutex_lock(&sweep->lock);
    for (enum timer_list list = 0; list < TIMER_LISTS_COUNT; list++) {
        timer_times_lower(&timers->floors, list, timers->added.of[list]);
    }
    timers->added = TIMER_TIMES_NONE;
    int result = version_vector_copy(&held_by_all, &sweep->held_by_all);
    pthread_mutex_unlock(&sweep->lock);
    if (result == 0 && (result = passage_held(store, &held)) == 0) {
        result = rows_open(store, &rows);
        if (result == 0) {
            result = find_unindexed(store, &damage);
        }
        if (result == 0) {
            result = includes_series(&rows.reader.watermark.vector, &timers->erased)
                         ? find_bounds(timers, &rows.reader, &held, &held_by_all, &is_final)
                         : SWEEP_IDLE;
        }
        result = rows_close(store, &rows, result);
    }
    version_vector_deinit(&held);
    version_vector_deinit(&held_by_all);
    if (!is_final || damage != TIMERS_SOUND) {
        atomic_store(&timers->is_at_rest, false);
    }
    if (result == 0) {
        timers->passing_erasures = timers->erasures;
        timers->damage = damage;
        timers->repairs = repairs;
        go_to_list(sweep, 0);
    }
    return result;
}

// A backup would meet the hole of a SET whose FIRED it lacks, and would need another round.
int sweep_step_timers(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_timers *timers = &sweep->timers;
    if (!store_has_timers(store) || atomic_load(&sweep->stub_holds) > 0) {
        return SWEEP_IDLE;
    }
    if (timers->is_passing) {
        return pass_step(store);
    }
    bool is_due = !atomic_load(&timers->is_at_rest) && sweep->now_ms >= timers->next_pass_ms;
    return is_due ? pass_begin(store) : SWEEP_IDLE;
}

// --- Erasures ------------------------------------------------------------------------------------

int sweep_timers_note_erasure(struct sweep_timers *timers, const struct version_vector *held)
{
    timers->erasures++;
    return version_vector_copy(&timers->erased, held);
}

bool sweep_timers_delay_erasure(struct store *store)
{
    const struct sweep_timers *timers = &store->sweep->timers;
    return store_has_timers(store) && timers->passed_erasures != timers->erasures;
}

// After damage, another pass begins with a repair, a new request, or at its usual time.
// An erasure does not wait for a backup, which fetches another round after it has met holes.
int sweep_timers_step_for_erasure(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_timers *timers = &sweep->timers;
    if (!timers->is_passing && timers->repairs == atomic_load(&sweep->repairs)) {
        if (timers->damage == TIMERS_DAMAGE_MET) {
            timers->damage = TIMERS_DAMAGE_REPORTED;
            sweep_report_damage(store);
            return 0;
        }
        if (timers->damage == TIMERS_DAMAGE_REPORTED && sweep->now_ms < timers->next_pass_ms) {
            return SWEEP_IDLE;
        }
    }
    int result = timers->is_passing ? pass_step(store) : pass_begin(store);
    if (result == SWEEP_IDLE && indexer_is_broken(store)) {
        struct reason reason;
        reason_set(&reason, ERR_IO,
                   "the timers that have fired may still hold removed events, and cannot be found "
                   "without the index (see weir status). They are erased once it works again");
        sweep_report_failure(store, ERR_IO, &reason);
    }
    return result;
}
