// A reader must not believe that a group has no blocks in a window because the disk shows none. So
// it is told what there is: a place is a span of windows of one part, 64 places are a sheet, and a
// page of a sheet says for each of 64 groups in which of the places it has blocks. How many sheets
// there are, what windows and parts they span and how many groups they know is in the state, in
// memory. From there on every key is known before it is read, and one that is missing is damage.
//
// The last sheet, which is not full, is in memory, too. It is written with each part, and never
// changed once it is full; so a reader may look at pages at any time, whatever was added since.
//
// Page: places (1), then first window and part of each (varints), then 8 bytes for each group,
// big-endian: bit i for place i. If any place has several windows, 128 is added to the first byte,
// and each place has a third varint: its last window above its first.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "storage/index/varint.h"

enum {
    PAGE_KEY_LENGTH = 8,
    PAGE_GROUPS = 64,
    PAGE_IS_WIDE = 128,
    PAGE_BYTES_MAX = 1 + 3 * SHEET_PLACES * VARINT_LENGTH_MAX + 8 * PAGE_GROUPS,
};

static void page_key(uint32_t sheet, uint32_t page, uint8_t out[PAGE_KEY_LENGTH])
{
    store_be32(out, sheet);
    store_be32(out + 4, page);
}

// --- The last sheet ------------------------------------------------------------------------------

struct sheet *sheet_new(const struct sheet *before, uint32_t groups)
{
    assert(!before || before->bounds.groups <= groups);
    struct sheet *sheet = calloc(1, sizeof *sheet + groups * sizeof sheet->blocks[0]);
    if (!sheet) {
        return NULL;
    }
    if (before) {
        // Field by field: readers count their references to `before` meanwhile.
        sheet->places_count = before->places_count;
        sheet->bounds = before->bounds;
        memcpy(sheet->places, before->places, sizeof sheet->places);
        memcpy(sheet->blocks, before->blocks, before->bounds.groups * sizeof sheet->blocks[0]);
    } else {
        sheet->bounds.window_first = UINT64_MAX;
    }
    atomic_init(&sheet->references, 1);
    sheet->bounds.groups = groups;
    return sheet;
}

struct sheet *sheet_ref(struct sheet *sheet)
{
    atomic_fetch_add_explicit(&sheet->references, 1, memory_order_relaxed);
    return sheet;
}

void sheet_unref(struct sheet *sheet)
{
    if (sheet && atomic_fetch_sub_explicit(&sheet->references, 1, memory_order_acq_rel) == 1) {
        free(sheet);
    }
}

void sheet_add(struct sheet *sheet, const struct block_place *place)
{
    struct sheet_bounds *bounds = &sheet->bounds;
    assert(sheet->places_count < SHEET_PLACES && place->part >= bounds->part_last);
    sheet->places[sheet->places_count++] = *place;
    bounds->part_last = place->part;
    if (place->windows.first < bounds->window_first) {
        bounds->window_first = place->windows.first;
    }
    if (place->windows.last > bounds->window_last) {
        bounds->window_last = place->windows.last;
    }
}

static uint8_t *places_put(uint8_t *out, const struct sheet *sheet)
{
    bool is_wide = false;
    for (uint32_t i = 0; i < sheet->places_count; i++) {
        is_wide |= sheet->places[i].windows.last > sheet->places[i].windows.first;
    }
    *out++ = (uint8_t)(sheet->places_count + (is_wide ? PAGE_IS_WIDE : 0));
    for (uint32_t i = 0; i < sheet->places_count; i++) {
        const struct block_place *place = &sheet->places[i];
        out = varint_put(out, place->windows.first);
        out = varint_put(out, place->part);
        if (is_wide) {
            out = varint_put(out, place->windows.last - place->windows.first);
        }
    }
    return out;
}

int index_sheet_put(struct index *index, uint32_t number, const struct sheet *sheet)
{
    uint8_t places[PAGE_BYTES_MAX];
    uint8_t *at = places_put(places, sheet);
    int err = 0;
    for (uint32_t from = 0; !err && from < sheet->bounds.groups; from += PAGE_GROUPS) {
        uint8_t key[PAGE_KEY_LENGTH];
        uint8_t *end = at;
        for (uint32_t i = from; i < sheet->bounds.groups && i < from + PAGE_GROUPS; i++) {
            store_be64(end, sheet->blocks[i]);
            end += 8;
        }
        page_key(number, from / PAGE_GROUPS, key);
        err = index_batch_put(index, INDEX_SHEETS, bytes_of(key, sizeof key),
                              bytes_of(places, (size_t)(end - places)));
    }
    return err;
}

// --- Pages ---------------------------------------------------------------------------------------

static bool place_take(const uint8_t **at, const uint8_t *end, bool is_wide,
                       struct block_place *place_out)
{
    uint64_t first;
    uint64_t part;
    uint64_t further = 0;
    if (!varint_take(at, end, &first) || !varint_take(at, end, &part) ||
        (is_wide && !varint_take(at, end, &further)) || first > POSTING_WINDOW_MAX ||
        further > POSTING_WINDOW_MAX - first || part > UINT32_MAX) {
        return false;
    }
    *place_out = (struct block_place){.windows = {first, first + further}, .part = (uint32_t)part};
    return true;
}

// The blocks of the groups in a page, of which there are `groups`, in the first `places_count`
// places.
static int page_decode(struct bytes value, uint32_t places_count, uint32_t groups,
                       struct block_place places[SHEET_PLACES], uint64_t blocks[PAGE_GROUPS])
{
    const uint8_t *at = value.data;
    const uint8_t *end = value.data + value.length;
    if (value.length == 0) {
        return ERR_CORRUPT;
    }
    const bool is_wide = *at >= PAGE_IS_WIDE;
    const uint32_t written = *at++ % PAGE_IS_WIDE;
    if (written < places_count || written > SHEET_PLACES) {
        return ERR_CORRUPT;
    }
    for (uint32_t i = 0; i < written; i++) {
        if (!place_take(&at, end, is_wide, &places[i])) {
            return ERR_CORRUPT;
        }
    }
    if ((size_t)(end - at) % 8 != 0 || (size_t)(end - at) / 8 < groups) {
        return ERR_CORRUPT;
    }
    uint64_t known = places_count == SHEET_PLACES ? UINT64_MAX : ((uint64_t)1 << places_count) - 1;
    for (uint32_t i = 0; i < groups; i++) {
        blocks[i] = load_be64(at + 8 * (size_t)i) & known;
    }
    return 0;
}

static int page_read(struct disk *disk, uint32_t sheet, uint32_t page, struct buffer *value)
{
    uint8_t key[PAGE_KEY_LENGTH];
    page_key(sheet, page, key);
    buffer_clear(value);
    int result = disk_get(disk, INDEX_SHEETS, bytes_of(key, sizeof key), value);
    return result == DISK_NOT_FOUND ? ERR_CORRUPT : result;
}

int index_sheet_load(struct index *index)
{
    const struct index_state *state = &index->state;
    uint32_t groups = groups_of_names(state->names);
    uint32_t places_count = state->places_count;
    struct block_place places[SHEET_PLACES];
    struct buffer *value = &index->scratch.value;
    struct sheet *sheet = sheet_new(NULL, groups);
    int err = sheet ? 0 : ERR_MEMORY;
    for (uint32_t from = 0; !err && places_count > 0 && from < groups; from += PAGE_GROUPS) {
        uint32_t count = groups - from < PAGE_GROUPS ? groups - from : PAGE_GROUPS;
        err = page_read(index->disk, state->sheets_count, from / PAGE_GROUPS, value);
        err = err ? err
                  : page_decode(buffer_bytes(value), places_count, count, places,
                                sheet->blocks + from);
    }
    for (uint32_t i = 0; !err && i < places_count; i++) {
        if (places[i].part < sheet->bounds.part_last) {
            err = ERR_CORRUPT;
        } else {
            sheet_add(sheet, &places[i]);
        }
    }
    if (err) {
        sheet_unref(sheet);
        return err;
    }
    sheet_unref(index->sheet);
    index->sheet = sheet;
    return 0;
}

// --- Finding places ------------------------------------------------------------------------------

static const struct sheet_bounds *bounds_of(const struct index_view *view, uint32_t sheet)
{
    return sheet < view->state.sheets_count ? &view->state.sheets[sheet] : &view->sheet->bounds;
}

static bool span_meets(struct window_span span, uint64_t window_first, uint64_t window_last)
{
    return (span.first > window_first ? span.first : window_first) <=
           (span.last < window_last ? span.last : window_last);
}

static bool extent_has(const struct index_extent *extent, const struct block_place *place)
{
    return place->part >= extent->part_first ||
           span_meets(place->windows, extent->window_first, extent->window_last);
}

// Whether a place of the extent can overlap these windows in a sheet. It may meet the extent in
// other windows than these.
static bool extent_meets(const struct index_extent *extent, const struct sheet_bounds *bounds,
                         uint64_t window_first, uint64_t window_last)
{
    const struct block_place all = {.windows = {bounds->window_first, bounds->window_last},
                                    .part = bounds->part_last};
    return span_meets(all.windows, window_first, window_last) && extent_has(extent, &all);
}

bool index_places_reach(const struct index_view *view, const struct index_extent *extent,
                        enum index_direction direction, uint64_t window, uint64_t *reach_out)
{
    bool is_forward = direction == INDEX_FORWARD;
    bool is_found = false;
    for (uint32_t sheet = 0; sheet <= view->state.sheets_count; sheet++) {
        const struct sheet_bounds *bounds = bounds_of(view, sheet);
        uint64_t end = is_forward ? bounds->window_last : bounds->window_first;
        if (extent_meets(extent, bounds, is_forward ? window : 0,
                         is_forward ? UINT64_MAX : window) &&
            (!is_found || (is_forward ? end < *reach_out : end > *reach_out))) {
            *reach_out = end;
            is_found = true;
        }
    }
    return is_found;
}

// A source would skip a place that reaches beyond its sheet, as if it had read it.
static int places_check(const struct block_place *places, const struct sheet_bounds *bounds)
{
    for (uint32_t i = 0; i < SHEET_PLACES; i++) {
        if (places[i].windows.first < bounds->window_first ||
            places[i].windows.last > bounds->window_last) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

static int sheet_find(struct group_read *read, uint32_t sheet, struct block_place *places,
                      uint64_t *blocks_out)
{
    const struct index_view *view = read->view;
    if (sheet == view->state.sheets_count) {
        memcpy(places, view->sheet->places, sizeof view->sheet->places);
        *blocks_out = view->sheet->blocks[read->group];
        return 0;
    }
    uint64_t blocks[PAGE_GROUPS];
    uint32_t in_page = read->group % PAGE_GROUPS;
    int err = page_read(read->disk, sheet, read->group / PAGE_GROUPS, &read->value);
    err = err ? err
              : page_decode(buffer_bytes(&read->value), SHEET_PLACES, in_page + 1, places, blocks);
    *blocks_out = err ? 0 : blocks[in_page];
    return err ? err : places_check(places, bounds_of(view, sheet));
}

static int place_compare(const void *left, const void *right)
{
    const struct block_place *a = left;
    const struct block_place *b = right;
    if (a->windows.first != b->windows.first) {
        return a->windows.first < b->windows.first ? -1 : 1;
    }
    return a->part < b->part ? -1 : a->part > b->part;
}

int index_places_find(struct group_read *read, const struct index_extent *extent,
                      uint64_t window_first, uint64_t window_last, struct buffer *places_out)
{
    int err = 0;
    buffer_clear(places_out);
    for (uint32_t sheet = 0; !err && sheet <= read->view->state.sheets_count; sheet++) {
        const struct sheet_bounds *bounds = bounds_of(read->view, sheet);
        struct block_place places[SHEET_PLACES];
        uint64_t blocks;
        if (read->group >= bounds->groups ||
            !extent_meets(extent, bounds, window_first, window_last)) {
            continue;
        }
        err = sheet_find(read, sheet, places, &blocks);
        for (; !err && blocks != 0; blocks &= blocks - 1) {
            const struct block_place *place = &places[__builtin_ctzll(blocks)];
            if (span_meets(place->windows, window_first, window_last) &&
                extent_has(extent, place)) {
                err = buffer_append(places_out, bytes_of(place, sizeof *place));
            }
        }
    }
    if (!err && places_out->length > 0) {
        qsort(places_out->data, places_out->length / sizeof(struct block_place),
              sizeof(struct block_place), place_compare);
    }
    return err;
}
