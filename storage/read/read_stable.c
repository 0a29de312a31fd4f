// Where a reader in stable order goes on behind a single id: everything up to it in canonical
// order, but no part of a produce. Produces are not marked inside chunks, so what is never cut is a
// group: chunks of one actor up to one that ends complete. Where the id cuts a group, everything
// from its first event on is left out, of all actors; that may cut another one, which begins lower
// still.
#include "storage/read/steps.h"
#include "storage/store_state.h"

static int chunk_header_load_at(struct store *store, const struct chunk_place *place,
                                struct chunk_header *header_out, struct reason *reason)
{
    struct buffer chunk = {0};
    int result = chunk_load(store, place->actor, place->first, &chunk, header_out, reason);
    buffer_deinit(&chunk);
    return result;
}

// The first counter of the group that `counter` lies in and does not end, or 0. An empty range may
// stand for many groups. It continues a group only if the produce before it reaches further.
static int group_cut(struct store *store, struct disk_iterator *strands, uint16_t actor,
                     uint64_t counter, struct reason *reason, uint64_t *first_out)
{
    struct chunk_place place;
    bool is_after_range = false;
    *first_out = 0;
    int result = strand_find(strands, actor, counter, &place);
    for (; result == 0 && !place.record.is_hollow; result = strand_at(strands, actor, &place)) {
        struct chunk_header header;
        if (!place.record.is_empty) {
            result = chunk_header_load_at(store, &place, &header, reason);
            if (result != 0) {
                return result;
            }
            uint64_t last = chunk_last(&header);
            bool goes_on = last + header.open > (is_after_range ? counter : last);
            if (!goes_on && last <= counter) {
                return 0;
            }
            *first_out = place.first;
            counter = place.first - 1;
        }
        is_after_range = place.record.is_empty;
        disk_iterator_previous(strands);
    }
    return result == STRAND_NONE ? 0 : result;
}

// The lowest id at which a group begins that the vector cuts; none: all are whole.
static int vector_cut(struct store *store, struct read *read, struct event_id *cut_out)
{
    struct disk_iterator *strands;
    *cut_out = (struct event_id){0};
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    for (uint32_t i = 0; i < read->vector.count && result == 0; i++) {
        const struct version_entry *entry = &read->vector.entries[i];
        struct event_id first = {.actor = entry->actor};
        result =
            group_cut(store, strands, entry->actor, entry->counter, &read->reason, &first.counter);
        if (result == 0 && first.counter > 0 &&
            (event_id_is_none(*cut_out) || event_id_compare(first, *cut_out) < 0)) {
            *cut_out = first;
        }
    }
    disk_iterator_close(strands);
    return result;
}

// Lowers the read's id to before the first event of `upper` that is not in `lower`.
static int stay_in_lower(struct store *store, struct read *read)
{
    struct disk_iterator *strands;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    for (uint32_t i = 0; i < read->upper.count && result >= 0; i++) {
        const struct version_entry upper = read->upper.entries[i];
        uint64_t lower = version_vector_get(&read->lower, upper.actor);
        if (lower >= upper.counter) {
            continue;
        }
        struct chunk_place place;
        result = strand_find_next(strands, upper.actor, lower + 1, &place);
        uint64_t before = result == 0 && place.first > lower ? place.first - 1 : lower;
        if (before < read->start.id.counter) {
            read->start.id = (struct event_id){.counter = before, .actor = ACTORS_MAX};
        }
    }
    disk_iterator_close(strands);
    return result < 0 ? result : 0;
}

int read_step_stable(struct store *store, struct read *read)
{
    assert(read->kind == READ_START);
    struct event_id cut;
    int result = read->start.stays_in_lower ? stay_in_lower(store, read) : 0;
    if (result == 0) {
        result = vector_up_to(store, read->start.id, false, &read->upper, &read->vector);
    }
    while (result == 0 && (result = vector_cut(store, read, &cut)) == 0 && !event_id_is_none(cut)) {
        result = vector_up_to(store, cut, true, &read->upper, &read->vector);
        read->start.id = (struct event_id){.counter = cut.counter - 1, .actor = ACTORS_MAX};
    }
    return result;
}
