// Reads one event: by its id, or as the matching event next to an id.

#include "proto/base/limits.h"
#include "storage/read/steps.h"
#include "storage/removal/hidden.h"

static int event_load(struct store *store, struct read *read, struct event_id id,
                      const struct chunk_place *place)
{
    struct chunk_header header;
    struct buffer chunk = {0};
    struct buffer scratch = {0};
    uint64_t hidden = 0;
    uint64_t position = (uint64_t)1 << (id.counter - place->first);
    int result = chunk_load(store, place->actor, place->first, &chunk, &header, &read->reason);
    if (result == 0) {
        result = chunk_hidden(store, read->view.hides_by, &header, buffer_bytes(&chunk), &scratch,
                              &hidden, &read->reason);
    }
    if (result == 0 && (hidden & position) != 0) {
        result = STORE_NOT_FOUND;
    }
    if (result == 0) {
        result = block_of_event(&header, buffer_bytes(&chunk), position, &read->block);
    }
    buffer_deinit(&chunk);
    buffer_deinit(&scratch);
    return result;
}

static int event_find(struct store *store, struct read *read, struct event_id id)
{
    struct disk_iterator *strands;
    struct chunk_place place;
    if (id.counter > version_vector_get(&read->upper, id.actor)) {
        return STORE_NOT_FOUND;
    }
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = strand_find(strands, id.actor, id.counter, &place);
    disk_iterator_close(strands);
    if (result == STRAND_NONE ||
        (result == 0 &&
         (place.record.last < id.counter || place.record.is_hollow || place.record.is_empty))) {
        return STORE_NOT_FOUND;
    }
    return result == 0 ? event_load(store, read, id, &place) : result;
}

int read_step_event(struct store *store, struct read *read)
{
    assert(read->kind == READ_EVENT);
    return event_find(store, read, read->event.id);
}

// The first matching event behind the id, by a canonical read of one event.
static int neighbor_next(struct store *store, struct read *read)
{
    int result = 0;
    read->done = false;
    if (read->state == NULL) {
        result = vector_up_to(store, read->neighbor.position, false, &read->upper, &read->lower);
        read->bytes_max = BLOCK_BYTES_MAX;
    }
    if (result == 0) {
        struct read_canonical one_event = {.events_max = 1, .slices_only = true};
        result = read_step_canonical(store, read, &one_event);
    }
    if (result != 0 || (!read->done && read->block == NULL)) {
        return result;
    }
    read->done = true;
    read_park(read);
    return read->block == NULL ? STORE_NOT_FOUND : 0;
}

int read_step_neighbor(struct store *store, struct read *read)
{
    assert(read->kind == READ_NEIGHBOR);
    if (read->neighbor.direction > 0) {
        return neighbor_next(store, read);
    }
    int result = read_step_backward(store, read, read->neighbor.position, 1, &read->neighbor.found);
    if (result != 0 || !read->done) {
        return result;
    }
    if (event_id_is_none(read->neighbor.found)) {
        return STORE_NOT_FOUND;
    }
    read->neighbor.position = read->neighbor.found;
    result = event_find(store, read, read->neighbor.found);
    // If the event was removed during the search, the next step looks for the event before it.
    read->done = result != STORE_NOT_FOUND;
    return read->done ? result : 0;
}
