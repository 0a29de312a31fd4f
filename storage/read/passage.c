// The usual chunk costs one look-up of its strand and one comparison. Records and heads are looked
// at only where something seems to be missing, and for strands whose end was not reached.
#include "storage/read/passage.h"

#include <stdlib.h>

const struct event_id PASSAGE_END = {.counter = UINT64_MAX, .actor = UINT16_MAX};

int passage_held(struct store *store, struct version_vector *held_out)
{
    pthread_mutex_lock(&store->published.lock);
    int result = version_vector_copy(held_out, &store->published.vector);
    pthread_mutex_unlock(&store->published.lock);
    return result;
}

int passage_init(struct passage *passage, const struct version_vector *lower,
                 const struct version_vector *upper, const struct version_vector *held)
{
    *passage = (struct passage){0};
    if (upper->count == 0) {
        return 0;
    }
    passage->strands = malloc(upper->count * sizeof *passage->strands);
    if (passage->strands == NULL) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < upper->count; i++) {
        const struct version_entry *entry = &upper->entries[i];
        uint64_t from = version_vector_get(lower, entry->actor);
        if (from < entry->counter) {
            passage->strands[passage->count++] =
                (struct passed_strand){.actor = entry->actor,
                                       .lower = from,
                                       .passed = from,
                                       .upper = entry->counter,
                                       .held = version_vector_get(held, entry->actor)};
        }
    }
    return 0;
}

void passage_deinit(struct passage *passage)
{
    free(passage->strands);
    *passage = (struct passage){0};
}

int passage_begin_at(struct disk_iterator *strands, struct passage *passage, struct event_id place)
{
    for (uint32_t i = 0; i < passage->count; i++) {
        struct passed_strand *strand = &passage->strands[i];
        struct chunk_place before;
        uint64_t first_max = place.counter - (strand->actor >= place.actor && place.counter > 0);
        int result = strand_find(strands, strand->actor, first_max, &before);
        if (result < 0) {
            return result;
        }
        if (result == 0 && before.record.last > strand->passed) {
            strand->passed = before.record.last;
        }
    }
    return 0;
}

struct passed_strand *passage_find(struct passage *passage, uint16_t actor)
{
    uint32_t low = 0;
    uint32_t high = passage->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (passage->strands[middle].actor < actor) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == passage->count || passage->strands[low].actor != actor) {
        return NULL;
    }
    passage->recent = low;
    return &passage->strands[low];
}

int passage_missing(uint16_t actor, uint64_t above, uint64_t last, struct reason *reason)
{
    return reason_set(reason, ERR_CORRUPT,
                      "events of actor %u above counter %llu, up to %llu, are missing from this "
                      "node's disk: restore the data directory, or read from another node",
                      actor, (unsigned long long)above, (unsigned long long)last);
}

// The place of the first event behind what was passed. 0, STRAND_NONE, ERR_*.
static int place_behind(struct disk_iterator *strands, const struct passed_strand *strand,
                        struct chunk_place *place_out)
{
    int result = strand_find(strands, strand->actor, strand->passed + 1, place_out);
    if (result == STRAND_NONE) {
        return strand_find_from(strands, strand->actor, strand->passed + 1, place_out);
    }
    if (result == 0 && place_out->record.last <= strand->passed) {
        disk_iterator_next(strands);
        result = strand_at(strands, strand->actor, place_out);
    }
    return result;
}

// The same over hollow and empty ranges, which are passed. An empty range has the ordinal of its
// last chunk, so a read by arrival does not meet a range that contains its upper bound.
static int next_place(struct disk_iterator *strands, struct passed_strand *strand,
                      struct chunk_place *place_out)
{
    int result = place_behind(strands, strand, place_out);
    while (result == 0 && (place_out->record.is_hollow || place_out->record.is_empty)) {
        strand->passed = place_out->record.last;
        result = place_behind(strands, strand, place_out);
    }
    return result;
}

int passage_cross(struct store *store, struct disk_iterator *strands, struct passed_strand *strand,
                  uint64_t prev, struct reason *reason)
{
    struct chunk_place place;
    int result = next_place(strands, strand, &place);
    if (result < 0 || strand->passed >= prev) {
        return result < 0 ? result : 0;
    }
    return result == 0 && place.first <= prev
               ? store_corrupt(store, strand->actor, place.first, reason)
               : passage_missing(strand->actor, strand->passed, prev, reason);
}

// No record leads on inside the bounds. That is right if the strand ends here, or if what comes
// next follows what was passed.
static int verify_end(struct store *store, struct passed_strand *strand, int found,
                      const struct chunk_place *next, struct reason *reason)
{
    struct chunk_header header;
    struct buffer chunk = {0};
    if (strand->passed >= strand->held) {
        return 0;
    }
    if (found == STRAND_NONE) {
        return passage_missing(strand->actor, strand->passed, strand->held, reason);
    }
    int result = chunk_load(store, strand->actor, next->first, &chunk, &header, reason);
    buffer_deinit(&chunk);
    if (result == ERR_CORRUPT) { // it lies outside the bounds, and can tell nothing
        reason_clear(reason);
        return 0;
    }
    return result == 0 && header.prev > strand->passed
               ? passage_missing(strand->actor, strand->passed, header.prev, reason)
               : result;
}

static int strand_verify(struct store *store, struct disk_iterator *strands,
                         struct passed_strand *strand, struct event_id place, struct reason *reason)
{
    struct chunk_place next;
    int result = next_place(strands, strand, &next);
    if (result < 0 || strand->passed >= strand->upper) {
        return result < 0 ? result : 0;
    }
    bool is_inside = result == 0 && next.first <= strand->upper;
    strand->next = is_inside ? next.first : UINT64_MAX;
    struct event_id id = {.counter = strand->next, .actor = strand->actor};
    if (is_inside && event_id_compare(id, place) < 0) {
        return store_corrupt(store, strand->actor, next.first, reason);
    }
    return is_inside ? 0 : verify_end(store, strand, result, &next, reason);
}

int passage_verify(struct store *store, struct disk_iterator *strands, struct passage *passage,
                   struct event_id place, struct reason *reason)
{
    int result = 0;
    if (passage_is_planted_blind(store)) {
        return 0;
    }
    for (uint32_t i = 0; i < passage->count && result == 0; i++) {
        struct passed_strand *strand = &passage->strands[i];
        struct event_id next = {.counter = strand->next, .actor = strand->actor};
        if (strand->passed < strand->upper &&
            (strand->next == 0 || event_id_compare(next, place) < 0)) {
            result = strand_verify(store, strands, strand, place, reason);
        }
    }
    return result;
}

// --- Backwards -----------------------------------------------------------------------------------

void passage_turn(struct passage *passage)
{
    for (uint32_t i = 0; i < passage->count; i++) {
        passage->strands[i].passed = passage->strands[i].upper;
    }
}

// The chunk that holds `passed`, or the last before it, over hollow ranges. 0, STRAND_NONE, ERR_*.
static int previous_place(struct disk_iterator *strands, struct passed_strand *strand,
                          struct chunk_place *place_out)
{
    int result = strand_find(strands, strand->actor, strand->passed, place_out);
    while (result == 0 && place_out->record.is_hollow) {
        strand->passed = place_out->first - 1;
        result = strand_find(strands, strand->actor, strand->passed, place_out);
    }
    return result;
}

int passage_meet_backward(struct store *store, struct disk_iterator *strands,
                          struct passed_strand *strand, const struct chunk_header *header,
                          struct reason *reason)
{
    struct chunk_place place;
    if (chunk_last(header) != strand->passed) {
        int result = previous_place(strands, strand, &place);
        if (result < 0) {
            return result;
        }
        if (result == 0 && place.first > header->first) {
            return store_corrupt(store, strand->actor, place.first, reason);
        }
    }
    strand->passed = header->prev;
    return 0;
}

int passage_verify_backward(struct store *store, struct disk_iterator *strands,
                            struct passage *passage, struct event_id place, struct reason *reason)
{
    int result = 0;
    for (uint32_t i = 0; i < passage->count && result >= 0; i++) {
        struct passed_strand *strand = &passage->strands[i];
        struct chunk_place previous;
        result = strand->passed > 0 ? previous_place(strands, strand, &previous) : STRAND_NONE;
        struct event_id id = {.counter = previous.first, .actor = strand->actor};
        if (result == 0 && event_id_compare(id, place) > 0) {
            result = store_corrupt(store, strand->actor, previous.first, reason);
        }
    }
    return result < 0 ? result : 0;
}
