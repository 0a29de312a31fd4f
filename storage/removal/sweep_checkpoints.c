// Drops superseded events of durable subscriptions. A pass reads the system chunks from the newest
// to the oldest. The fold keeps only the last checkpoint of each writer for each generation, so
// every checkpoint but the first that the pass meets for these three is superseded. A checkpoint
// that may be on a branch supersedes none from before the fork, because a rescue cuts the branch
// off.
//
// A reset or deletion is a barrier: it supersedes the earlier creations, resets and deletions of
// its name, and their checkpoints. The last deletion of a name stays, because a member that comes
// back from an old backup still has the creation.
//
// A tuning outlives resets. A deletion supersedes it, and so does a tuning of the same options.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/cluster/format.h"
#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/change_copies.h"
#include "storage/removal/gone.h"
#include "storage/removal/sweep_state.h"

enum {
    IDS_MAX = 4 * SUBSCRIPTIONS_MAX, // the events of further hashes all stay
    SLOTS_FIRST = 64,
    CHUNKS_PER_PASS = 64, // new system chunks that a pass waits for, at least
    // A moved chunk or a dropped removal leaves a tombstone in the list, which later passes must
    // skip. So many of them make a pass wait for one more chunk.
    TOMBSTONES_PER_CHUNK = 16,
    TOMBSTONES_MAX = 16384, // compactions drop the older ones
    KEY_LENGTH = SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH,
};

// --- The newest ids ------------------------------------------------------------------------------

struct newest_id {
    struct hash128 hash;
    struct event_id id; // none in a free slot
    bool is_deletion;
};

static void newest_ids_deinit(struct newest_ids *ids)
{
    free(ids->slots);
    *ids = (struct newest_ids){0};
}

void sweep_checkpoints_deinit(struct sweep_checkpoints *pass)
{
    newest_ids_deinit(&pass->seen);
    newest_ids_deinit(&pass->barriers);
}

// Returns the slot that has the hash, or the free slot for it.
static struct newest_id *slot_of(const struct newest_ids *ids, const struct hash128 *hash)
{
    assert(ids->count < ids->slots_count);
    for (uint64_t at = load_be64(hash->bytes);; at++) {
        struct newest_id *slot = &ids->slots[at & (ids->slots_count - 1)];
        if (event_id_is_none(slot->id) || hash128_equal(&slot->hash, hash)) {
            return slot;
        }
    }
}

static bool has_newer(const struct newest_ids *ids, const struct hash128 *hash, struct event_id id)
{
    return ids->count > 0 && event_id_compare(slot_of(ids, hash)->id, id) > 0;
}

static int grow_ids(struct newest_ids *ids)
{
    struct newest_ids old = *ids;
    size_t count = old.slots_count > 0 ? 2 * old.slots_count : SLOTS_FIRST;
    struct newest_id *slots = calloc(count, sizeof *slots);
    if (!slots) {
        return ERR_MEMORY;
    }
    ids->slots = slots;
    ids->slots_count = count;
    for (size_t i = 0; i < old.slots_count; i++) {
        if (!event_id_is_none(old.slots[i].id)) {
            *slot_of(ids, &old.slots[i].hash) = old.slots[i];
        }
    }
    free(old.slots);
    return 0;
}

// The event must not be older than the id that the hash has. ERR_MEMORY.
static int note_newest(struct newest_ids *ids, const struct hash128 *hash,
                       const struct subscription_event *event)
{
    if (ids->count < IDS_MAX && 2 * ids->count >= ids->slots_count && grow_ids(ids)) {
        return ERR_MEMORY;
    }
    struct newest_id *slot = slot_of(ids, hash);
    bool is_new = event_id_is_none(slot->id);
    if (!is_new || ids->count < IDS_MAX) {
        *slot = (struct newest_id){*hash, event->id, event->kind == SUBSCRIPTION_DELETED};
        ids->count += is_new;
    }
    return 0;
}

// --- Events --------------------------------------------------------------------------------------

static bool is_after(struct event_id id, struct event_id last)
{
    return id.actor == last.actor && id.counter > last.counter;
}

static bool may_be_on_branch(struct gone *gone, struct event_id id)
{
    pthread_rwlock_rdlock(&gone->lock);
    bool may_be = is_after(id, gone->branches.spared) || is_after(id, gone->branches.rescued);
    pthread_rwlock_unlock(&gone->lock);
    return may_be;
}

static struct hash128 hash_of(struct hash128 name, struct event_id generation, uint16_t writer,
                              bool is_branch)
{
    uint8_t key[sizeof name.bytes + EVENT_ID_KEY_LENGTH + 3];
    memcpy(key, name.bytes, sizeof name.bytes);
    event_id_encode_key(generation, key + sizeof name.bytes);
    store_be16(key + sizeof key - 3, writer);
    key[sizeof key - 1] = is_branch;
    return hash128(bytes_of(key, sizeof key));
}

static bool is_held_by_all(struct sweep *sweep, struct event_id id)
{
    pthread_mutex_lock(&sweep->lock);
    bool is_held = version_vector_covers(&sweep->held_by_all, id);
    pthread_mutex_unlock(&sweep->lock);
    return is_held;
}

// A backup reads strand after strand, and could miss both a change and its barrier.
static bool is_before_barrier(struct sweep *sweep, struct hash128 name, struct event_id id)
{
    return has_newer(&sweep->checkpoints.barriers, &name, id) &&
           atomic_load(&sweep->stub_holds) == 0;
}

static bool is_before_deletion(struct sweep *sweep, struct hash128 name, struct event_id id)
{
    return is_before_barrier(sweep, name, id) &&
           slot_of(&sweep->checkpoints.barriers, &name)->is_deletion;
}

// The key of a name's newest tuning of these options.
static struct hash128 tunings_hash(struct hash128 name, uint32_t options)
{
    return hash_of(name, (struct event_id){0}, (uint16_t)options, false);
}

static int judge_change(struct sweep *sweep, struct hash128 name,
                        const struct subscription_event *change, struct sweep_targets *targets)
{
    struct newest_ids *barriers = &sweep->checkpoints.barriers;
    bool is_tuning = change->kind == SUBSCRIPTION_TUNED;
    const struct hash128 key = is_tuning ? tunings_hash(name, change->tuning.given) : name;
    if (is_before_barrier(sweep, key, change->id) ||
        (is_tuning && is_before_deletion(sweep, name, change->id))) {
        sweep_targets_add(targets, change->id, true);
        change_copies_drop(sweep->edit.batch, change->id);
    }
    bool is_new_barrier = change->kind != SUBSCRIPTION_CREATED &&
                          !has_newer(barriers, &key, change->id) &&
                          is_held_by_all(sweep, change->id);
    return is_new_barrier ? note_newest(barriers, &key, change) : 0;
}

static int judge_checkpoint(struct store *store, struct hash128 name,
                            const struct subscription_event *checkpoint,
                            struct sweep_targets *targets)
{
    struct sweep *sweep = store->sweep;
    struct newest_ids *seen = &sweep->checkpoints.seen;
    struct hash128 hash = hash_of(name, checkpoint->generation, checkpoint->id.actor,
                                  may_be_on_branch(store->gone, checkpoint->id));
    if (has_newer(seen, &hash, checkpoint->id) ||
        is_before_barrier(sweep, name, checkpoint->generation) ||
        IS_PLANTED(PLANTED_SWEEP_TAKES_CHECKPOINT)) {
        sweep_targets_add(targets, checkpoint->id, true);
        return 0;
    }
    return note_newest(seen, &hash, checkpoint);
}

static int judge_event(struct store *store, const struct event *event, struct event_id id,
                       struct sweep_targets *targets)
{
    struct subscription_event decoded;
    if (!namespace_is_subscription(event->name) ||
        subscription_event_decode(event->data, &decoded) != 0) {
        return 0;
    }
    decoded.id = id;
    return decoded.kind == SUBSCRIPTION_CHECKPOINT
               ? judge_checkpoint(store, hash128(event->name), &decoded, targets)
               : judge_change(store->sweep, hash128(event->name), &decoded, targets);
}

// --- Passes --------------------------------------------------------------------------------------

// Takes a chunk that holds only removals off the list that a start and the next passes read.
static bool move_removals(struct sweep *sweep, const struct chunk_header *header,
                          const struct event *events)
{
    struct sweep_edit *edit = &sweep->edit;
    if (chunk_system_events(header) == 0) {
        return false;
    }
    for (unsigned i = 0; i < header->count; i++) {
        if (!(header->gone >> i & 1) &&
            !bytes_equal(events[i].name, bytes_of_text(REMOVALS_NAMESPACE))) {
            return false;
        }
    }
    const struct event_id first = {.counter = header->first, .actor = header->actor};
    edit->removal_events +=
        removal_chunks_set(edit->log, edit->batch, first, (uint8_t)chunk_system_events(header));
    edit->is_empty = false;
    sweep->checkpoints.chunks_moved++;
    return true;
}

// A damaged chunk is left for a later pass.
static int judge_chunk(struct store *store, struct event_id first, struct sweep_targets *targets)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct event events[CHUNK_EVENTS_MAX];
    struct chunk_header header;
    struct reason ignored;
    struct bytes body;
    if (!version_vector_covers(&edit->held, first)) {
        return 0;
    }
    buffer_clear(&edit->chunk);
    int err = chunk_load_hit(store, first.actor, first.counter, &edit->chunk, &header, &ignored);
    if (err == 0) {
        err = chunk_body(&header, buffer_bytes(&edit->chunk), &edit->plain, &body);
    }
    if (err) {
        return err == ERR_CORRUPT ? 0 : err;
    }
    for (unsigned i = 0; i < header.count; i++) {
        event_next_trusted(&body, &events[i]);
    }
    if (move_removals(store->sweep, &header, events)) {
        return 0;
    }
    for (unsigned i = header.count; i-- > 0 && err == 0;) {
        struct event_id id = {.counter = header.first + i, .actor = header.actor};
        err = judge_event(store, &events[i], id, targets);
    }
    return err;
}

// The newest entries of the list of system chunks between two ids.
struct list_window {
    size_t count;                           // of all entries between them
    struct event_id ids[SWEEP_STEP_CHUNKS]; // a ring
};

static int window_read(struct disk_iterator *iterator, struct event_id from, struct event_id before,
                       struct list_window *window)
{
    uint8_t start[KEY_LENGTH] = META_SYSTEM;
    uint8_t end[KEY_LENGTH] = META_SYSTEM;
    const struct bytes limit = bytes_of(end, sizeof end);
    event_id_encode_key(from, start + SYSTEM_PREFIX_LENGTH);
    event_id_encode_key(before, end + SYSTEM_PREFIX_LENGTH);
    window->count = 0;
    disk_iterator_seek_below(iterator, bytes_of(start, sizeof start), limit);
    for (; disk_iterator_is_valid(iterator); disk_iterator_next(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (bytes_compare(key, limit) >= 0) {
            return 0;
        }
        if (key.length == KEY_LENGTH) {
            window->ids[window->count++ % SWEEP_STEP_CHUNKS] =
                event_id_decode_key(key.data + SYSTEM_PREFIX_LENGTH);
        }
    }
    return disk_iterator_status(iterator);
}

static bool has_room(const struct sweep_targets *targets, unsigned judged)
{
    return judged < SWEEP_STEP_CHUNKS && targets->count + CHUNK_EVENTS_MAX <= SWEEP_STEP_CHUNKS;
}

// Reads some chunks before *before, which is lowered. It becomes the none id at the end.
// The list is mostly tombstones, and RocksDB searches its memtable again for each step backwards.
// So the list is read forwards, in windows of growing length.
static int find_superseded(struct store *store, struct event_id *before,
                           struct sweep_targets *targets)
{
    struct sweep_checkpoints *pass = &store->sweep->checkpoints;
    struct disk_iterator *iterator;
    int err = disk_iterator_open(store->log, LOG_META, DISK_READ_RANGES, &iterator);
    if (err) {
        return err;
    }
    const uint64_t highest = version_vector_highest(&store->sweep->edit.held);
    if (before->counter > highest) {
        *before = (struct event_id){.counter = highest + 1};
    }
    unsigned judged = 0;
    for (uint64_t length = SWEEP_STEP_CHUNKS;
         err == 0 && !event_id_is_none(*before) && has_room(targets, judged); length *= 2) {
        const struct event_id from = {before->counter > length ? before->counter - length : 0, 0};
        struct list_window window;
        err = window_read(iterator, from, *before, &window);
        for (; err == 0 && window.count > 0 && has_room(targets, judged); judged++) {
            uint64_t count = targets->count + pass->chunks_moved;
            *before = window.ids[--window.count % SWEEP_STEP_CHUNKS];
            err = judge_chunk(store, *before, targets);
            pass->chunks_kept += targets->count + pass->chunks_moved == count;
        }
        *before = window.count == 0 ? from : *before;
    }
    disk_iterator_close(iterator);
    return err;
}

static int pass_step(struct store *store, struct event_id *before)
{
    struct sweep_targets targets = {0};
    int result = sweep_edit_begin(store);
    if (result == 0) {
        result = find_superseded(store, before, &targets);
    }
    if (result == 0) {
        result = sweep_edit_chunks(store, &targets);
    }
    if (result == 0) {
        result = sweep_edit_write(store);
    }
    sweep_edit_end(store);
    return result;
}

static bool knows_members(struct sweep *sweep)
{
    pthread_mutex_lock(&sweep->lock);
    bool is_known = sweep->held_by_all.count > 0;
    pthread_mutex_unlock(&sweep->lock);
    return is_known;
}

// The next pass waits for as many new system chunks as this one read in vain, so that all passes
// together read each chunk about twice. The first pass after a start knows no barriers, unless the
// members have answered by then, so it is repeated.
int sweep_step_checkpoints(struct store *store)
{
    struct sweep_checkpoints *pass = &store->sweep->checkpoints;
    if (event_id_is_none(pass->before)) {
        uint64_t stored = atomic_load(&store->sweep->system_chunks);
        bool is_repeated = !pass->knows_members && knows_members(store->sweep);
        if (stored < pass->next_at && !is_repeated) {
            return SWEEP_IDLE;
        }
        pass->knows_members |= is_repeated;
        pass->before = (struct event_id){.counter = COUNTER_MAX, .actor = UINT16_MAX};
        pass->chunks_kept = 0;
        pass->next_at = stored;
    }
    struct event_id before = pass->before;
    int result = pass_step(store, &before);
    if (result != 0) {
        return result;
    }
    pass->before = before;
    if (event_id_is_none(before)) {
        uint64_t tombstones = pass->chunks_moved + pass->removals_dropped;
        tombstones = tombstones < TOMBSTONES_MAX ? tombstones : TOMBSTONES_MAX;
        pass->next_at += CHUNKS_PER_PASS + pass->chunks_kept + tombstones / TOMBSTONES_PER_CHUNK;
        newest_ids_deinit(&pass->seen);
        if (pass->barriers.count == IDS_MAX) {
            newest_ids_deinit(&pass->barriers); // makes room for the newest ones
        }
    }
    return 0;
}
