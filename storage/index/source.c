// A source reads the postings of one group, a place at a time. It finds the places of about one
// sheet ahead, so it always knows its next window without reading any blocks. A place is read once,
// at the window where the read enters it: its near end, or the window of a seek that leads into it.

#include "storage/index/internal.h"

#include <stdlib.h>

static int hit_compare(const void *left, const void *right)
{
    return index_hit_compare(left, right);
}

void index_hits_sort(struct buffer *buffer)
{
    struct index_hit *hits = (struct index_hit *)(void *)buffer->data;
    size_t count = buffer->length / sizeof *hits;
    bool is_sorted = true;
    for (size_t i = 1; i < count && is_sorted; i++) {
        is_sorted = hit_compare(&hits[i - 1], &hits[i]) < 0;
    }
    if (is_sorted) {
        return;
    }
    qsort(hits, count, sizeof *hits, hit_compare);
    size_t kept = 0;
    for (size_t i = 1; i < count; i++) {
        if (hit_compare(&hits[kept], &hits[i]) == 0) {
            hits[kept].positions |= hits[i].positions;
        } else {
            hits[++kept] = hits[i];
        }
    }
    buffer->length = (kept + 1) * sizeof *hits;
}

void index_source_deinit(struct index_source *source)
{
    buffer_deinit(&source->places);
}

static int read_section(void *context, uint8_t member, const struct posting_block *block,
                        struct bytes bytes)
{
    struct buffer *hits = context;
    struct posting_section section;
    struct index_hit hit;
    int result = posting_section_parse(block, bytes, &section);
    while (result == 0 && (result = posting_section_next(&section, &hit)) == 0) {
        result = buffer_append(hits, bytes_of(&hit, sizeof hit));
    }
    return result == POSTING_END ? 0 : result;
}

// The result borrows the read's scratch buffer, which the caller must put back.
static struct group_read group_read_of(const struct index_source *source, struct source_read *read)
{
    return (struct group_read){
        .disk = read->disk,
        .view = read->view,
        .wanted = source->members,
        .group = source->group,
        .section = read_section,
        .context = &read->hits,
        .value = read->value,
    };
}

static uint64_t near_end(const struct block_place *place, enum index_direction direction)
{
    return direction == INDEX_FORWARD ? place->windows.first : place->windows.last;
}

static int place_compare_backward(const void *left, const void *right)
{
    uint64_t a = near_end(left, INDEX_BACKWARD);
    uint64_t b = near_end(right, INDEX_BACKWARD);
    return a > b ? -1 : a < b;
}

// Orders the places that were found from `near` on. Those that begin before it were read already,
// unless the read begins there.
static void places_arrange(struct index_source *source, enum index_direction direction,
                           uint64_t near)
{
    struct block_place *places = (struct block_place *)(void *)source->places.data;
    const size_t count = source->places.length / sizeof *places;
    if (direction == INDEX_BACKWARD && count > 1) {
        qsort(places, count, sizeof *places, place_compare_backward);
    }
    source->places_from = 0;
    while (near != source->window_sought && source->places_from < count &&
           index_is_before(direction, near_end(&places[source->places_from], direction), near)) {
        source->places_from++;
    }
}

// Returns NULL if all the places that were found have been read.
static const struct block_place *next_place(const struct index_source *source)
{
    const struct block_place *places = (const void *)source->places.data;
    const size_t count = source->places.length / sizeof *places;
    return source->places_from < count ? &places[source->places_from] : NULL;
}

// Unless there is a next place, finds further ones in the direction of the read, if there are any.
static int places_find(struct index_source *source, struct source_read *read)
{
    bool is_forward = read->direction == INDEX_FORWARD;
    struct group_read group = group_read_of(source, read);
    int err = 0;
    while (!err && !next_place(source) && source->window_next <= POSTING_WINDOW_MAX) {
        uint64_t near = source->window_next;
        uint64_t far;
        if (!index_places_reach(read->view, &source->extent, read->direction, near, &far)) {
            break;
        }
        source->window_next = is_forward ? far + 1 : far - 1; // below 0: beyond the maximum
        err = index_places_find(&group, &source->extent, is_forward ? near : far,
                                is_forward ? far : near, &source->places);
        places_arrange(source, read->direction, near);
    }
    read->value = group.value;
    return err;
}

int index_source_seek(struct index_source *source, struct source_read *read, uint64_t window)
{
    source->window_sought = window;
    source->window_next = window;
    buffer_clear(&source->places);
    return places_find(source, read);
}

bool index_source_window(const struct index_source *source, enum index_direction direction,
                         uint64_t *window_out)
{
    const struct block_place *place = next_place(source);
    if (!place) {
        return false;
    }
    const uint64_t near = near_end(place, direction);
    const uint64_t sought = source->window_sought;
    *window_out = index_is_before(direction, near, sought) ? sought : near;
    return true;
}

int index_source_read(struct index_source *source, struct source_read *read, uint64_t window)
{
    struct group_read group = group_read_of(source, read);
    uint64_t next;
    int err = 0;
    while (!err && index_source_window(source, read->direction, &next) && next == window) {
        err = group_read_place(&group, next_place(source));
        source->places_from++;
        read->places_count++;
    }
    read->value = group.value;
    return err ? err : places_find(source, read);
}
