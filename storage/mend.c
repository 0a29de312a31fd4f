// Mending a damaged file of chunks: all that is in it is written once more, and then it is dropped.
//
// That takes that every chunk whose key lies in the file's range can be read, here or because a
// member's copy has taken its place: what cannot is reported, and the next attempt waits until it
// is repaired. Which chunks there are is in the strands' records; that none is passed over is in
// the chain: each chunk names the end of the one before it, from the last one below the range to
// the first one above it, or to the strand's end. Only the sweep changes a chunk that can be read,
// and it runs on this thread, so writing a chunk again needs no order with the commits.
//
// The process may die at any point. Until the file is dropped nothing is missing, and the next
// attempt starts over. Dropping it can bring back chunks that it said were deleted; a note in the
// log says so beforehand, and the next start deletes them again before anybody reads.
#include "proto/model/events/chunk.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

#define BATCH_BYTES (256 * 1024)

enum { NOTE_LENGTH = 2 * EVENT_ID_KEY_LENGTH }; // the first and the last key of a range

struct mend {
    struct store *store;
    struct disk_iterator *strands;
    struct disk_batch *batch; // NULL: only looks
    struct buffer first;      // keys of the range
    struct buffer last;
    struct buffer chunk;
    uint64_t bytes;
    bool is_whole;
};

static int mend_write(struct mend *mend, size_t bytes_min)
{
    if (mend->batch == NULL || disk_batch_bytes(mend->batch) < bytes_min) {
        return 0;
    }
    int result = disk_write(mend->store->log, mend->batch);
    disk_batch_clear(mend->batch);
    return result;
}

// One chunk, which must follow `before`. ERR_* only where nobody can tell.
static int mend_chunk(struct mend *mend, const struct chunk_place *place, uint64_t before)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct chunk_header header;
    struct reason ignored;
    if (store_is_interrupted(mend->store)) {
        return ERR_CLOSED;
    }
    buffer_clear(&mend->chunk);
    int result =
        chunk_load(mend->store, place->actor, place->first, &mend->chunk, &header, &ignored);
    if (result == ERR_CORRUPT) {
        mend->is_whole = false;
        return 0;
    }
    if (result != 0) {
        return result;
    }
    mend->is_whole &= header.prev == before && chunk_last(&header) == place->record.last;
    mend->bytes += mend->chunk.length;
    if (mend->batch != NULL) {
        event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor}, key);
        disk_batch_put(mend->batch, LOG_CHUNKS, bytes_of(key, sizeof key),
                       buffer_bytes(&mend->chunk));
    }
    return mend_write(mend, BATCH_BYTES);
}

// What a strand has from the range's first counter to the first place behind it. `end`: where the
// strand ends at least.
static int mend_strand(struct mend *mend, uint16_t actor, uint64_t end)
{
    uint64_t first = event_id_decode_key(mend->first.data).counter;
    uint64_t last = event_id_decode_key(mend->last.data).counter;
    struct chunk_place place;
    uint64_t before = 0;
    int result = first > 1 ? strand_find(mend->strands, actor, first - 1, &place) : STRAND_NONE;
    if (result == 0) {
        before = place.record.last;
    }
    if (result >= 0) {
        result = strand_find_from(mend->strands, actor, first, &place);
    }
    while (result == 0) {
        if (!place.record.is_hollow) {
            result = mend_chunk(mend, &place, before);
        }
        before = place.record.last;
        if (result != 0 || place.first > last) {
            return result;
        }
        disk_iterator_next(mend->strands);
        result = strand_at(mend->strands, actor, &place);
    }
    mend->is_whole &= before >= end;
    return result == STRAND_NONE ? 0 : result;
}

// The first actor from `actor` on that has a strand. 0, STRAND_NONE, ERR_*.
static int mend_next_actor(struct mend *mend, uint32_t actor, uint16_t *actor_out)
{
    uint8_t key[STRAND_KEY_LENGTH];
    uint64_t ignored;
    if (actor > UINT16_MAX) {
        return STRAND_NONE;
    }
    strand_key_encode((uint16_t)actor, 0, key);
    disk_iterator_seek(mend->strands, bytes_of(key, sizeof key));
    if (!disk_iterator_is_valid(mend->strands)) {
        int result = disk_iterator_status(mend->strands);
        return result != 0 ? result : STRAND_NONE;
    }
    struct bytes found = disk_iterator_key(mend->strands);
    if (found.length != STRAND_KEY_LENGTH) {
        return ERR_CORRUPT;
    }
    strand_key_decode(found.data, actor_out, &ignored);
    return 0;
}

// All strands; with a batch everything is written once more.
static int mend_pass(struct mend *mend)
{
    struct strand_ends ends = {0};
    uint32_t ends_seen = 0;
    uint16_t actor = 0;
    pthread_mutex_lock(&mend->store->published.lock);
    int result = strand_ends_copy(&ends, &mend->store->published.ends);
    pthread_mutex_unlock(&mend->store->published.lock);
    result = result != 0 ? result
                         : disk_iterator_open(mend->store->log, LOG_STRANDS, DISK_READ_POINT,
                                              &mend->strands);
    if (result != 0) {
        strand_ends_deinit(&ends);
        return result;
    }
    mend->is_whole = true;
    while (result == 0 && (result = mend_next_actor(mend, actor + 1U, &actor)) == 0) {
        bool is_published = ends_seen < ends.count && ends.entries[ends_seen].actor == actor;
        result = mend_strand(mend, actor, is_published ? ends.entries[ends_seen].last : 0);
        ends_seen += is_published;
    }
    mend->is_whole &= ends_seen == ends.count;
    disk_iterator_close(mend->strands);
    strand_ends_deinit(&ends);
    return result != STRAND_NONE ? result : mend_write(mend, 1);
}

// --- What deletions in the file had hidden in older files ----------------------------------------

// Notes the file's range. An older note stays part of it: the files there could not be read yet.
static int mend_note(struct mend *mend)
{
    struct buffer note = {0};
    uint8_t range[NOTE_LENGTH];
    memcpy(range, mend->first.data, EVENT_ID_KEY_LENGTH);
    memcpy(range + EVENT_ID_KEY_LENGTH, mend->last.data, EVENT_ID_KEY_LENGTH);
    int result = disk_get(mend->store->log, LOG_META, bytes_of_text(META_DROPPED), &note);
    if (result == 0 && note.length == NOTE_LENGTH) {
        const uint8_t *last = note.data + EVENT_ID_KEY_LENGTH;
        if (memcmp(note.data, range, EVENT_ID_KEY_LENGTH) < 0) {
            memcpy(range, note.data, EVENT_ID_KEY_LENGTH);
        }
        if (memcmp(last, range + EVENT_ID_KEY_LENGTH, EVENT_ID_KEY_LENGTH) > 0) {
            memcpy(range + EVENT_ID_KEY_LENGTH, last, EVENT_ID_KEY_LENGTH);
        }
    }
    buffer_deinit(&note);
    if (result < 0) {
        return result;
    }
    disk_batch_put(mend->batch, LOG_META, bytes_of_text(META_DROPPED),
                   bytes_of(range, sizeof range));
    return mend_write(mend, 1);
}

// Deletes the chunks of the range that no strand names. The strands are looked at in a later state
// than the chunks, so each new chunk has its record.
static int sweep_range(struct disk_iterator *chunks, struct disk_iterator *strands,
                       const uint8_t *range, struct disk_batch *batch)
{
    struct chunk_place place;
    int result = 0;
    for (disk_iterator_seek(chunks, bytes_of(range, EVENT_ID_KEY_LENGTH));
         result == 0 && disk_iterator_is_valid(chunks); disk_iterator_next(chunks)) {
        struct bytes key = disk_iterator_key(chunks);
        if (key.length != EVENT_ID_KEY_LENGTH ||
            memcmp(key.data, range + EVENT_ID_KEY_LENGTH, EVENT_ID_KEY_LENGTH) > 0) {
            break;
        }
        struct event_id id = event_id_decode_key(key.data);
        result = strand_find(strands, id.actor, id.counter, &place);
        bool is_named = result == 0 && place.first == id.counter && !place.record.is_hollow;
        if (result >= 0 && !is_named) {
            disk_batch_delete(batch, LOG_CHUNKS, key);
        }
        result = result == STRAND_NONE ? 0 : result;
    }
    return result != 0 ? result : disk_iterator_status(chunks);
}

static int sweep_noted(struct store *store, const uint8_t *range)
{
    struct disk_iterator *chunks = NULL;
    struct disk_iterator *strands = NULL;
    struct disk_batch *batch = disk_batch_new(store->log);
    int result = batch == NULL
                     ? ERR_MEMORY
                     : disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    }
    if (result == 0) {
        result = sweep_range(chunks, strands, range, batch);
    }
    if (result == 0) {
        disk_batch_delete(batch, LOG_META, bytes_of_text(META_DROPPED));
        result = disk_write(store->log, batch);
    }
    disk_iterator_close(strands);
    disk_iterator_close(chunks);
    if (batch != NULL) {
        disk_batch_free(batch);
    }
    return result;
}

int store_sweep_dropped(struct store *store)
{
    struct buffer note = {0};
    int result = disk_get(store->log, LOG_META, bytes_of_text(META_DROPPED), &note);
    if (result == 0) {
        result = note.length == NOTE_LENGTH ? sweep_noted(store, note.data) : ERR_CORRUPT;
    }
    buffer_deinit(&note);
    return result == DISK_NOT_FOUND ? 0 : result;
}

// --- One file ------------------------------------------------------------------------------------

// Chunks that the sweep has deleted can come back with the drop. No reader may see them.
static int mend_drop(struct mend *mend)
{
    struct store *store = mend->store;
    bool may_be_swept = gone_serial(store->gone) > 0;
    if (may_be_swept) {
        pthread_rwlock_wrlock(&store->chunks_lock);
    }
    int result = disk_drop_range(store->log, LOG_CHUNKS, buffer_bytes(&mend->first),
                                 buffer_bytes(&mend->last));
    if (result == 0) {
        result = store_sweep_dropped(store);
    }
    if (may_be_swept) {
        pthread_rwlock_unlock(&store->chunks_lock);
    }
    return result;
}

static int mend_file(struct mend *mend)
{
    struct disk *log = mend->store->log;
    mend->batch = disk_batch_new(log);
    int result = mend->batch == NULL ? ERR_MEMORY : mend_pass(mend);
    if (result == 0 && mend->is_whole) {
        result = mend_note(mend);
        result = result == 0 ? disk_sync(log) : result;
        result = result == 0 ? mend_drop(mend) : result;
    }
    if (mend->batch != NULL) {
        disk_batch_free(mend->batch);
    }
    return result;
}

// What is written anew takes its room twice, in the log of writes and in a table, until the file
// is dropped. A look at the file that found no room says how much there must be for the next.
static bool has_room(struct store *store, uint64_t bytes)
{
    store->mend_bytes = bytes;
    return disk_free_bytes(store->log) >= store->config.reserve_bytes + 2 * bytes;
}

bool store_step_mend(struct store *store)
{
    struct mend mend = {.store = store};
    pthread_mutex_lock(&store->damage.lock);
    bool is_readable = store->damage.open == 0;
    pthread_mutex_unlock(&store->damage.lock);
    bool has_mended = false;
    if (is_readable && store_refusal(store, NULL) == 0 && has_room(store, store->mend_bytes) &&
        disk_damaged_range(store->log, LOG_CHUNKS, &mend.first, &mend.last) == 0 &&
        mend.first.length == EVENT_ID_KEY_LENGTH && mend.last.length == EVENT_ID_KEY_LENGTH &&
        mend_pass(&mend) == 0 && mend.is_whole && has_room(store, mend.bytes) &&
        disk_hold(store->log, LOG_CHUNKS, true)) {
        has_mended = mend_file(&mend) == 0 && mend.is_whole;
        (void)disk_hold(store->log, LOG_CHUNKS, false);
    }
    buffer_deinit(&mend.first);
    buffer_deinit(&mend.last);
    buffer_deinit(&mend.chunk);
    return has_mended;
}
