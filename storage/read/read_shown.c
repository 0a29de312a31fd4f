// Loads chunks in the order of delivery, after they have left the cache of recent blocks. The
// delivery map leads to their arrival ordinals, and the arrivals lead to the chunks.

#include <assert.h>

#include "storage/read/steps.h"
#include "storage/removal/hidden.h"

enum { CHUNKS_PER_STEP_MAX = 2048 };

struct shown_step {
    struct store *store;
    struct read *read;
    struct disk_iterator *arrivals;
    struct disk_iterator *log_chunks;
    struct buffer chunks;
    struct buffer scratch;
    size_t length; // of the accepted part of `chunks`
    uint32_t chunks_count;
    uint32_t events;
};

static bool is_step_full(const struct shown_step *step)
{
    const struct read *read = step->read;
    return step->length >= read->bytes_max || step->chunks_count == CHUNKS_PER_STEP_MAX ||
           read->shown.ordinal + step->chunks_count > read->shown.ordinal_end;
}

// Adds the chunk at the iterator. STORE_NOT_FOUND if it has another ordinal, or has holes.
static int add_chunk(struct shown_step *step, uint64_t arrival_ordinal)
{
    struct read *read = step->read;
    if (!disk_iterator_is_valid(step->arrivals)) {
        return STORE_NOT_FOUND;
    }
    struct bytes key = disk_iterator_key(step->arrivals);
    struct bytes value = disk_iterator_value(step->arrivals);
    if (key.length != ARRIVAL_KEY_LENGTH || value.length != ARRIVAL_VALUE_LENGTH ||
        load_be64(key.data) != arrival_ordinal) {
        return STORE_NOT_FOUND;
    }
    const struct arrival arrival = arrival_decode(value.data);
    const struct event_id first = {.counter = arrival.first, .actor = arrival.actor};
    struct chunk_header header;
    int err = chunk_load_near(step->store, step->log_chunks, first, &step->chunks, &header,
                              &read->reason);
    if (err || header.gone != 0) {
        return err ? err : STORE_NOT_FOUND;
    }
    uint64_t removed;
    const struct bytes chunk =
        bytes_of(step->chunks.data + step->length, step->chunks.length - step->length);
    err = chunk_hidden(step->store, read->view.hides_by, &header, chunk, &step->scratch, &removed,
                       &read->reason);
    if (err || buffer_append(&read->shown.removed, bytes_of(&removed, sizeof removed))) {
        return err ? err : ERR_MEMORY;
    }
    read->shown.has_removed |= removed != 0;
    step->length = step->chunks.length;
    step->chunks_count++;
    step->events += header.count;
    return 0;
}

// Adds the next chunks that have also arrived one after the other.
static int add_run(struct shown_step *step)
{
    uint64_t ordinal = step->read->shown.ordinal + step->chunks_count;
    struct delivery_run run;
    if (!delivery_map_find(&step->store->delivery_map, ordinal, &run)) {
        return STORE_NOT_FOUND;
    }
    uint64_t arrival = run.arrival + (ordinal - run.ordinal);
    uint8_t key[ARRIVAL_KEY_LENGTH];
    store_be64(key, arrival);
    disk_iterator_seek(step->arrivals, bytes_of(key, sizeof key));
    for (; arrival < run.arrival + run.count && !is_step_full(step); arrival++) {
        int result = add_chunk(step, arrival);
        if (result != 0) {
            return result;
        }
        disk_iterator_next(step->arrivals);
    }
    return 0;
}

static int make_block(const struct shown_step *step)
{
    struct block *block = block_new(BLOCK_CHUNKS, step->length);
    if (!block) {
        return ERR_MEMORY;
    }
    memcpy(block->data, step->chunks.data, step->length);
    block->length = step->length;
    block->chunks = step->chunks_count;
    block->events = step->events;
    step->read->block = block;
    return 0;
}

int read_step_shown(struct store *store, struct read *read)
{
    assert(read->kind == READ_SHOWN && read->view.mode == VIEW_NEWEST);
    assert(!read->block && read->shown.removed.length == 0);
    assert(read->bytes_max > 0 && read->shown.ordinal <= read->shown.ordinal_end);
    struct shown_step step = {.store = store, .read = read};
    read->done = true;
    int result = disk_iterator_open(store->log, LOG_ARRIVALS, DISK_READ_POINT, &step.arrivals);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_POINT, &step.log_chunks);
    }
    while (result == 0 && !is_step_full(&step)) {
        result = add_run(&step);
    }
    if (step.chunks_count > 0) {
        reason_clear(&read->reason); // the next read meets the obstacle again
        result = make_block(&step);
    }
    disk_iterator_close(step.arrivals);
    disk_iterator_close(step.log_chunks);
    buffer_deinit(&step.chunks);
    buffer_deinit(&step.scratch);
    return result;
}
