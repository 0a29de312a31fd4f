// Drops superseded checkpoints of durable subscriptions. Their fold keeps only the last checkpoint
// of each writer for each generation. A pass reads the system chunks from the newest to the
// oldest, so every checkpoint but the first that it meets for these three is superseded.

#include "proto/base/planted.h"
#include "proto/model/subscription_event.h"
#include "storage/removal/sweep_state.h"

enum {
    SEEN_MAX = 65536,     // checkpoints of further writers and generations all stay
    CHUNKS_PER_PASS = 64, // new system chunks that a pass waits for, at least
    KEY_LENGTH = SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH,
};

// A checkpoint that stays.
struct seen {
    struct hash128 hash; // of its subscription, generation and writer
    uint64_t counter;
};

static struct hash128 hash_of(struct bytes name, struct event_id generation, uint16_t writer)
{
    uint8_t key[sizeof(struct hash128) + EVENT_ID_KEY_LENGTH + 2];
    struct hash128 hash = hash128(name);
    memcpy(key, hash.bytes, sizeof hash.bytes);
    event_id_encode_key(generation, key + sizeof hash.bytes);
    store_be16(key + sizeof key - 2, writer);
    return hash128(bytes_of(key, sizeof key));
}

// Finds the newest checkpoint with this hash, which is `met` itself if it is the first.
static int find_newest(struct buffer *list, const struct seen *met, uint64_t *counter_out)
{
    size_t low = 0;
    size_t high = list->length / sizeof *met;
    while (low < high) {
        size_t middle = (low + high) / 2;
        struct seen seen;
        memcpy(&seen, list->data + middle * sizeof seen, sizeof seen);
        int order = memcmp(seen.hash.bytes, met->hash.bytes, sizeof seen.hash.bytes);
        if (order == 0) {
            *counter_out = seen.counter;
            return 0;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    *counter_out = met->counter;
    if (list->length / sizeof *met == SEEN_MAX) {
        return 0;
    }
    if (buffer_reserve(list, sizeof *met)) {
        return ERR_MEMORY;
    }
    uint8_t *place = list->data + low * sizeof *met;
    memmove(place + sizeof *met, place, list->length - low * sizeof *met);
    memcpy(place, met, sizeof *met);
    list->length += sizeof *met;
    return 0;
}

static int judge_event(struct sweep_checkpoints *pass, const struct event *event,
                       struct event_id id, struct sweep_targets *targets)
{
    const struct bytes prefix = bytes_of_text(SUBSCRIPTIONS_NAMESPACE);
    struct subscription_event decoded;
    uint64_t newest;
    if (event->name.length < prefix.length ||
        memcmp(event->name.data, prefix.data, prefix.length) != 0 ||
        subscription_event_decode(event->data, &decoded) != 0 ||
        decoded.kind != SUBSCRIPTION_CHECKPOINT) {
        return 0;
    }
    struct seen met = {hash_of(event->name, decoded.generation, id.actor), id.counter};
    int err = find_newest(&pass->seen, &met, &newest);
    if (err == 0 && (newest > id.counter || IS_PLANTED(PLANTED_SWEEP_TAKES_CHECKPOINT))) {
        sweep_targets_add(targets, id, true);
    }
    return err;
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
    for (unsigned i = header.count; i-- > 0 && err == 0;) {
        struct event_id id = {.counter = header.first + i, .actor = header.actor};
        err = judge_event(&store->sweep->checkpoints, &events[i], id, targets);
    }
    return err;
}

// Reads some chunks before *before, which is lowered. It becomes the none id at the end.
static int find_superseded(struct store *store, struct event_id *before,
                           struct sweep_targets *targets)
{
    uint8_t start[KEY_LENGTH] = META_SYSTEM;
    struct disk_iterator *iterator;
    int err = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &iterator);
    if (err) {
        return err;
    }
    event_id_encode_key(*before, start + SYSTEM_PREFIX_LENGTH);
    disk_iterator_seek_for_prev(iterator, bytes_of(start, sizeof start));
    for (unsigned i = 0; err == 0 && i < SWEEP_STEP_CHUNKS &&
                         targets->count + CHUNK_EVENTS_MAX <= SWEEP_STEP_CHUNKS;
         i++) {
        struct bytes key =
            disk_iterator_is_valid(iterator) ? disk_iterator_key(iterator) : bytes_of(NULL, 0);
        if (key.length != KEY_LENGTH || memcmp(key.data, start, SYSTEM_PREFIX_LENGTH) != 0) {
            *before = (struct event_id){0};
            err = disk_iterator_status(iterator);
            break;
        }
        if (memcmp(key.data, start, KEY_LENGTH) != 0) {
            size_t count = targets->count;
            *before = event_id_decode_key(key.data + SYSTEM_PREFIX_LENGTH);
            err = judge_chunk(store, *before, targets);
            store->sweep->checkpoints.chunks_kept += targets->count == count;
        }
        disk_iterator_previous(iterator);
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

// The next pass waits for as many new system chunks as this one read in vain, so that all passes
// together read each chunk about twice.
int sweep_step_checkpoints(struct store *store)
{
    struct sweep_checkpoints *pass = &store->sweep->checkpoints;
    if (event_id_is_none(pass->before)) {
        uint64_t stored = atomic_load(&store->sweep->system_chunks);
        if (stored < pass->next_at) {
            return SWEEP_IDLE;
        }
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
        pass->next_at += CHUNKS_PER_PASS + pass->chunks_kept;
        buffer_deinit(&pass->seen);
    }
    return 0;
}
