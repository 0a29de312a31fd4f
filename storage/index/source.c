// A source reads the postings of one group, a window at a time. It finds the places of about one
// sheet ahead, so it always knows its next window without reading that window's blocks.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

static const struct block_place *places_of(const struct buffer *places)
{
    return (const struct block_place *)(const void *)places->data;
}

static int hit_compare(const void *left, const void *right)
{
    const struct index_hit *a = left;
    const struct index_hit *b = right;
    return event_id_compare((struct event_id){.counter = a->first, .actor = a->actor},
                            (struct event_id){.counter = b->first, .actor = b->actor});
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

// Finds the next places in the direction of the read, if there are any.
static int places_find(struct index_source *source, struct source_read *read)
{
    bool is_forward = read->direction == INDEX_FORWARD;
    struct group_read group = group_read_of(source, read);
    int err = 0;
    source->places_from = 0;
    source->places_to = 0;
    while (!err && source->places_to == 0 && source->window_next <= POSTING_WINDOW_MAX) {
        uint64_t near = source->window_next;
        uint64_t far;
        if (!index_places_reach(read->view, &source->extent, read->direction, near, &far)) {
            break;
        }
        source->window_next = is_forward ? far + 1 : far - 1; // below 0: beyond the maximum
        err = index_places_find(&group, &source->extent, is_forward ? near : far,
                                is_forward ? far : near, &source->places);
        source->places_to = source->places.length / sizeof(struct block_place);
    }
    read->value = group.value;
    return err;
}

int index_source_seek(struct index_source *source, struct source_read *read, uint64_t window)
{
    source->window_next = window;
    return places_find(source, read);
}

static const struct block_place *next_place(const struct index_source *source,
                                            enum index_direction direction)
{
    assert(source->places_from < source->places_to);
    size_t at = direction == INDEX_FORWARD ? source->places_from : source->places_to - 1;
    return &places_of(&source->places)[at];
}

bool index_source_window(const struct index_source *source, enum index_direction direction,
                         uint64_t *window_out)
{
    if (source->places_from == source->places_to) {
        return false;
    }
    *window_out = next_place(source, direction)->window;
    return true;
}

int index_source_read(struct index_source *source, struct source_read *read)
{
    bool is_forward = read->direction == INDEX_FORWARD;
    uint64_t window = next_place(source, read->direction)->window;
    struct group_read group = group_read_of(source, read);
    int err = 0;
    while (!err && source->places_from < source->places_to &&
           next_place(source, read->direction)->window == window) {
        err = group_read_place(&group, next_place(source, read->direction));
        source->places_from += is_forward;
        source->places_to -= !is_forward;
        read->places_count++;
    }
    read->value = group.value;
    return err || source->places_from < source->places_to ? err : places_find(source, read);
}
