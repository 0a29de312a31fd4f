// Names are in byte order on the disk, so a pattern's literal beginning is a range of them, and so
// is each subtree. From a name that does not match, a walk jumps to the nearest text at which a
// pattern may match again. So `/shop/*/order/7` costs two jumps for each shop, however many orders
// there are. The last key is not a name: a walk that ends without having met it, or a name after
// all its ranges, was cut short by damage.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/events/namespace.h"

enum {
    PAGE_EXAMINED_MAX = 16384,
    NAMES_PER_SEEK = 8, // stepping over so many costs as much as a seek
    CANDIDATE_BYTES_MAX = NAMESPACE_BYTES_MAX + PATTERN_BYTES_MAX + 1,
};

struct candidate {
    size_t length;
    uint8_t text[CANDIDATE_BYTES_MAX];
};

const struct bytes INDEX_NAMES_END = {.data = (const uint8_t *)"\xff", .length = 1};

int name_walk_open(struct name_walk *walk, const struct index *index, const struct filter *filter,
                   uint32_t names, uint64_t examined_max)
{
    *walk = (struct name_walk){
        .filter = filter, .emptied = &index->emptied, .names = names, .examined_max = examined_max};
    return disk_iterator_open(index->disk, INDEX_NAMESPACES, DISK_READ_POINT, &walk->iterator);
}

void name_walk_close(struct name_walk *walk)
{
    if (walk->iterator) {
        disk_iterator_close(walk->iterator);
    }
    walk->iterator = NULL;
}

static struct bytes candidate_bytes(const struct candidate *candidate)
{
    return bytes_of(candidate->text, candidate->length);
}

static void candidate_append(struct candidate *candidate, struct bytes part)
{
    assert(part.length <= sizeof candidate->text - candidate->length);
    if (part.length > 0) {
        memcpy(candidate->text + candidate->length, part.data, part.length);
        candidate->length += part.length;
    }
}

// Finds the lowest text from `name` on at which the filter may match. False if there is none.
static bool find_candidate(const struct filter *filter, struct bytes name,
                           struct candidate *candidate_out)
{
    bool is_found = false;
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        struct glob_candidate parts;
        if (!glob_next_candidate(filter_glob(filter, i), name, &parts)) {
            continue;
        }
        struct candidate next;
        next.length = 0;
        candidate_append(&next, parts.head);
        candidate_append(&next, parts.tail);
        candidate_append(&next, parts.end);
        if (!is_found ||
            bytes_compare(candidate_bytes(&next), candidate_bytes(candidate_out)) < 0) {
            candidate_out->length = 0;
            candidate_append(candidate_out, candidate_bytes(&next));
        }
        is_found = true;
    }
    return is_found;
}

void name_walk_seek(struct name_walk *walk, struct bytes name)
{
    struct candidate first;
    bool is_ahead =
        name.length == 0 && walk->filter && find_candidate(walk->filter, bytes_of("", 0), &first);
    struct bytes from = is_ahead ? candidate_bytes(&first) : name;
    // A client may send any bytes. A walk that began behind the last key would report damage.
    bool is_behind_all = bytes_compare(from, INDEX_NAMES_END) >= 0;
    disk_iterator_seek(walk->iterator, is_behind_all ? INDEX_NAMES_END : from);
    if (name.length > 0 && !is_behind_all && disk_iterator_is_valid(walk->iterator) &&
        bytes_equal(disk_iterator_key(walk->iterator), name)) {
        disk_iterator_next(walk->iterator);
    }
    walk->is_begun = true;
}

static int name_check(const struct name_walk *walk, struct bytes name, bool *is_match_out,
                      uint32_t *number_out)
{
    *is_match_out = walk->filter ? filter_matches(walk->filter, name) : !namespace_is_system(name);
    if (!*is_match_out) {
        return 0;
    }
    int err = index_number_decode(disk_iterator_value(walk->iterator), number_out);
    *is_match_out = !err && *number_out < walk->names &&
                    !(walk->emptied && emptied_has(walk->emptied, *number_out));
    return err;
}

// Moves from a name that does not match to the next that may. Returns false if there is none.
static bool skip_names(struct name_walk *walk, struct bytes name)
{
    struct disk_iterator *iterator = walk->iterator;
    struct candidate candidate;
    if (!walk->filter || name.length > NAMESPACE_BYTES_MAX) {
        disk_iterator_next(iterator);
        return true;
    }
    if (!find_candidate(walk->filter, name, &candidate)) {
        return false;
    }
    for (unsigned i = 0; i < NAMES_PER_SEEK; i++) {
        disk_iterator_next(iterator);
        if (!disk_iterator_is_valid(iterator) ||
            bytes_compare(disk_iterator_key(iterator), candidate_bytes(&candidate)) >= 0) {
            return true;
        }
        walk->examined++;
    }
    disk_iterator_seek(iterator, candidate_bytes(&candidate));
    walk->examined += NAMES_PER_SEEK;
    return true;
}

int name_walk_next(struct name_walk *walk, struct bytes *name_out, uint32_t *number_out)
{
    struct disk_iterator *iterator = walk->iterator;
    if (walk->is_begun) {
        walk->is_begun = false;
    } else {
        disk_iterator_next(iterator);
    }
    while (disk_iterator_is_valid(iterator)) {
        struct bytes name = disk_iterator_key(iterator);
        if (bytes_equal(name, INDEX_NAMES_END) ||
            (walk->last_name.length > 0 && bytes_compare(name, walk->last_name) > 0)) {
            return NAME_WALK_END;
        }
        bool is_match;
        *name_out = name;
        int err = name_check(walk, name, &is_match, number_out);
        if (err || is_match) {
            return err;
        }
        if (++walk->examined >= walk->examined_max) {
            return NAME_WALK_PAUSE;
        }
        if (!skip_names(walk, name)) {
            return NAME_WALK_END;
        }
    }
    int err = disk_iterator_status(iterator);
    return err ? err : ERR_CORRUPT;
}

// A page: its names first, so that groups are looked at once each, then the rows.
struct page_entry {
    size_t name_at; // in names
    uint16_t name_length;
    uint32_t number;
    struct posting_totals totals;
};

struct page {
    struct page_entry *entries;
    struct page_entry **by_number;
    uint32_t count;
    struct buffer names;
    bool more;
};

static void page_deinit(struct page *page)
{
    free(page->entries);
    free(page->by_number);
    buffer_deinit(&page->names);
}

static int page_add(struct page *page, struct bytes name, uint32_t number)
{
    struct page_entry *entry = &page->entries[page->count];
    *entry = (struct page_entry){
        .name_at = page->names.length,
        .name_length = (uint16_t)name.length,
        .number = number,
    };
    page->by_number[page->count] = entry;
    page->count++;
    return buffer_append(&page->names, name);
}

// Gathers names; the name to go on behind, when there are more, goes to `next_name`.
static int page_gather(struct page *page, struct name_walk *walk, uint32_t rows_max,
                       struct buffer *next_name)
{
    for (;;) {
        struct bytes name;
        uint32_t number;
        int result = name_walk_next(walk, &name, &number);
        if (result < 0 || result == NAME_WALK_END) {
            return result < 0 ? result : 0;
        }
        if (result == NAME_WALK_PAUSE) {
            page->more = true;
            buffer_clear(next_name);
            return buffer_append(next_name, name);
        }
        if (page->count == rows_max) {
            const struct page_entry *last = &page->entries[page->count - 1];
            page->more = true;
            buffer_clear(next_name);
            return buffer_append(next_name,
                                 bytes_of(page->names.data + last->name_at, last->name_length));
        }
        result = page_add(page, name, number);
        if (result) {
            return result;
        }
    }
}

static int compare_numbers(const void *left, const void *right)
{
    const struct page_entry *a = *(struct page_entry *const *)left;
    const struct page_entry *b = *(struct page_entry *const *)right;
    return a->number < b->number ? -1 : a->number > b->number;
}

static int page_count(struct page *page, struct disk *disk, const struct index_view *view)
{
    qsort(page->by_number, page->count, sizeof(struct page_entry *), compare_numbers);
    uint32_t i = 0;
    int err = 0;
    while (!err && i < page->count) {
        struct posting_totals totals[GROUP_MEMBERS];
        uint64_t wanted[GROUP_BITMAP_WORDS] = {0};
        uint32_t group = page->by_number[i]->number / GROUP_MEMBERS;
        uint32_t end = i;
        for (; end < page->count && page->by_number[end]->number / GROUP_MEMBERS == group; end++) {
            bitmap_set(wanted, page->by_number[end]->number % GROUP_MEMBERS);
        }
        err = index_group_totals(disk, view, group, wanted, totals);
        for (; !err && i < end; i++) {
            page->by_number[i]->totals = totals[page->by_number[i]->number % GROUP_MEMBERS];
        }
    }
    return err;
}

static int page_rows(const struct page *page, struct buffer *rows_out)
{
    size_t length_before = rows_out->length;
    for (uint32_t i = 0; i < page->count; i++) {
        const struct page_entry *entry = &page->entries[i];
        const struct posting_totals *totals = &entry->totals;
        struct namespace_row row = {
            .name = bytes_of(page->names.data + entry->name_at, entry->name_length),
            .events = totals->events,
            .bytes = totals->bytes,
            .first = totals->first,
            .last = totals->last,
            .first_timestamp_ms = totals->first_timestamp_ms,
            .last_timestamp_ms = totals->last_timestamp_ms,
        };
        int err = namespace_row_append(rows_out, &row);
        if (err) {
            rows_out->length = length_before;
            return err;
        }
    }
    return 0;
}

static int page_read(struct page *page, struct disk *disk, const struct index_view *view,
                     struct name_walk *walk, uint32_t rows_max, struct buffer *next_name_out)
{
    // Most pages have few rows, and clearing the room for all would cost more than reading them.
    page->entries = malloc(rows_max * sizeof *page->entries);
    page->by_number = malloc(rows_max * sizeof(struct page_entry *));
    if (!page->entries || !page->by_number) {
        return ERR_MEMORY;
    }
    int err = page_gather(page, walk, rows_max, next_name_out);
    return err ? err : page_count(page, disk, view);
}

// As of one view; INDEX_OUTDATED: it is too old.
static int page_of_view(struct index *index, const struct index_view *view,
                        const struct filter *filter, struct name_range range, uint32_t rows_max,
                        struct buffer *rows_out, bool *more_out, struct buffer *next_name_out)
{
    struct page page = {0};
    struct name_walk walk = {0};
    int result = name_walk_open(&walk, index, filter, view->state.names, PAGE_EXAMINED_MAX);
    if (result == 0) {
        walk.last_name = range.last;
        walk.emptied = range.includes_emptied ? NULL : walk.emptied;
        name_walk_seek(&walk, range.after);
        result = page_read(&page, index->disk, view, &walk, rows_max, next_name_out);
    }
    result = result ? result : page_rows(&page, rows_out);
    if (result == 0) {
        *more_out = page.more;
    }
    name_walk_close(&walk);
    page_deinit(&page);
    return result;
}

int index_watermark(struct index *index, struct version_vector *vector_out, uint64_t *ordinal_out)
{
    (void)index_read_begin_new(index);
    struct index_view *view = index_view_take(index);
    *ordinal_out = view->state.ordinal;
    int err = version_vector_copy(vector_out, &view->state.vector);
    index_view_release(index, view);
    index_read_end(index);
    return err;
}

int index_names_page(struct index *index, const struct filter *filter, struct bytes after_name,
                     uint32_t rows_max, struct buffer *rows_out, bool *more_out,
                     struct buffer *next_name_out)
{
    const struct name_range range = {.after = after_name};
    return index_names_in_range(index, filter, range, rows_max, rows_out, more_out, next_name_out);
}

int index_names_in_range(struct index *index, const struct filter *filter, struct name_range range,
                         uint32_t rows_max, struct buffer *rows_out, bool *more_out,
                         struct buffer *next_name_out)
{
    int result = INDEX_OUTDATED;
    rows_max = rows_max < 1 ? 1 : rows_max > INDEX_PAGE_ROWS_MAX ? INDEX_PAGE_ROWS_MAX : rows_max;
    (void)index_read_begin_new(index);
    while (result == INDEX_OUTDATED) {
        struct index_view *view = index_view_take(index);
        result =
            page_of_view(index, view, filter, range, rows_max, rows_out, more_out, next_name_out);
        index_view_release(index, view);
    }
    index_read_end(index);
    return result;
}
