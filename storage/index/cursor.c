// A cursor selects the namespaces that its filter matches, once, and merges their sources in a
// heap by chunk key. It is opened only when that promises to be cheaper than scanning the log:
// estimates say how many chunks would be fetched, and the groups how many blocks looked at. A
// short scan also limits the walk through the names.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"

enum {
    SELECTED_MAX = 4096,
    EXAMINED_MIN = 65536, // names; beyond it as many as a scan of the log is worth
    EXAMINED_EVENTS = 64,
    EXAMINED_PER_SELECTED = 8, // so many names that do not match cost as much as one that does
    SAMPLED_MAX = 64,          // namespaces whose hits are estimated
    HITS_AHEAD_MAX = 65536,    // over all sources
    HITS_AHEAD_EACH_MAX = 1024,
    HITS_AHEAD_EACH_MIN = 16,
};

// Nanoseconds, measured roughly; only their ratios matter.
enum { COST_SCAN_EVENT = 50, COST_SCAN_CHUNK = 300, COST_HIT = 8000, COST_BLOCK = 1000 };
enum { COST_NAME = 2000 }; // with its share of the estimate, the source and the first seek
enum { COST_DECODED_HIT = 100 };

struct index_cursor {
    struct index *index;
    uint32_t generation;
    struct index_view *view;
    struct source_read read;
    struct index_source *sources;
    struct index_source **heap;
    uint32_t sources_count;
    uint32_t heap_count;
    bool is_placed;
    int failed;
};

struct index_selection {
    uint32_t *numbers; // ascending
    uint32_t count;
    uint64_t hits;                            // estimated
    struct index_extent extents[SAMPLED_MAX]; // of all numbers, if they are not more
};

static int compare_numbers(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left;
    uint32_t b = *(const uint32_t *)right;
    return a < b ? -1 : a > b;
}

static uint64_t whole_scan_cost(const struct index_state *state, struct index_scan scan)
{
    return state->events * COST_SCAN_EVENT + state->chunks * (COST_SCAN_CHUNK + scan.chunk_ns);
}

// Returns how many names cost as much as a scan of a part of the log, or UINT64_MAX.
static uint64_t affordable_names(const struct index_state *state, struct index_scan scan)
{
    if (scan.is_ruled_out || scan.counters == 0 || scan.counters >= state->events) {
        return UINT64_MAX;
    }
    uint64_t names = whole_scan_cost(state, scan) / state->events * scan.counters / COST_NAME;
    return names > PATTERNS_MAX ? names : PATTERNS_MAX;
}

// The numbers of all names that match. INDEX_SCAN: too many of them, or too many to look at.
static int select_names(struct index *index, const struct index_view *view,
                        const struct filter *filter, struct index_scan scan,
                        struct index_selection *selection)
{
    struct name_walk walk;
    uint64_t affordable = affordable_names(&view->state, scan);
    uint64_t examined_max = view->state.events / EXAMINED_EVENTS;
    examined_max = examined_max < EXAMINED_MIN ? EXAMINED_MIN : examined_max;
    if (affordable < examined_max / EXAMINED_PER_SELECTED) {
        examined_max = affordable * EXAMINED_PER_SELECTED;
    }
    int result = name_walk_open(&walk, index, filter, view->state.names, examined_max);
    if (result) {
        return result;
    }
    name_walk_seek(&walk, bytes_of("", 0));
    struct bytes name;
    uint32_t number;
    while ((result = name_walk_next(&walk, &name, &number)) == 0) {
        if (selection->count == SELECTED_MAX || selection->count == affordable) {
            result = NAME_WALK_PAUSE;
            break;
        }
        selection->numbers[selection->count++] = number;
    }
    name_walk_close(&walk);
    qsort(selection->numbers, selection->count, sizeof *selection->numbers, compare_numbers);
    return result < 0 ? result : result == NAME_WALK_PAUSE ? INDEX_SCAN : 0;
}

// The end of the run of numbers in one group that begins at `from`.
static uint32_t group_end(const struct index_selection *selection, uint32_t from,
                          uint64_t members_out[GROUP_BITMAP_WORDS])
{
    uint32_t group = selection->numbers[from] / GROUP_MEMBERS;
    uint32_t end = from;
    memset(members_out, 0, GROUP_BITMAP_WORDS * sizeof *members_out);
    for (; end < selection->count && selection->numbers[end] / GROUP_MEMBERS == group; end++) {
        bitmap_set(members_out, selection->numbers[end] % GROUP_MEMBERS);
    }
    return end;
}

static uint32_t groups_count(const struct index_selection *selection)
{
    uint64_t members[GROUP_BITMAP_WORDS];
    uint32_t groups = 0;
    for (uint32_t i = 0; i < selection->count; i = group_end(selection, i, members)) {
        groups++;
    }
    return groups;
}

// Finds the extents of a sample of the namespaces. If `counts_hits`, it also estimates how many
// chunks hold matching events.
static int estimate_selection(const struct index_cursor *cursor, struct index_selection *selection,
                              bool counts_hits)
{
    uint32_t count = selection->count;
    uint32_t sampled = count < SAMPLED_MAX ? count : SAMPLED_MAX;
    uint32_t numbers[SAMPLED_MAX];
    uint64_t sum = 0;
    if (count == 0 || (count > SAMPLED_MAX && !counts_hits)) {
        return 0;
    }
    for (uint32_t i = 0; i < sampled; i++) {
        numbers[i] = selection->numbers[(uint64_t)i * count / sampled];
    }
    for (uint32_t from = 0, end = 0; from < sampled; from = end) {
        while (end < sampled && numbers[end] / GROUP_MEMBERS == numbers[from] / GROUP_MEMBERS) {
            end++;
        }
        int err = index_group_estimate(cursor->read.disk, cursor->view, numbers + from, end - from,
                                       counts_hits ? &sum : NULL, selection->extents + from);
        if (err) {
            return err;
        }
    }
    selection->hits = sum * count / sampled;
    return 0;
}

// Bounds shorten both ways alike, so this compares them for the whole log.
static int decide(const struct index_cursor *cursor, const struct index_selection *selection,
                  struct index_scan scan)
{
    const struct index_state *state = &cursor->view->state;
    uint32_t groups = groups_count(selection);
    uint64_t merge = selection->hits * COST_HIT + (uint64_t)groups * state->parts * COST_BLOCK;
    if (scan.step_hits > 0) { // each opening selects the names, and decodes a window of their hits
        uint64_t windows = (state->events >> POSTING_WINDOW_BITS) + 1;
        merge +=
            selection->hits / scan.step_hits *
            (selection->count * (uint64_t)COST_NAME + selection->hits / windows * COST_DECODED_HIT);
    }
    return merge > whole_scan_cost(state, scan) ? INDEX_SCAN : 0;
}

static int add_tail_source(struct index_cursor *cursor, const struct index_selection *selection)
{
    struct index_source *source = &cursor->sources[cursor->sources_count];
    source->is_memory = true;
    source->is_exhausted = true;
    for (uint32_t i = 0; i < selection->count; i++) {
        int err = index_tail_hits(cursor->view, selection->numbers[i], &source->hits);
        if (err) {
            index_source_deinit(source);
            return err;
        }
    }
    index_hits_sort(&source->hits, 0);
    cursor->sources_count++;
    return 0;
}

// What holds for all of several namespaces.
static struct index_extent group_extent(const struct index_selection *selection, uint32_t from,
                                        uint32_t end)
{
    struct index_extent extent = {0};
    if (selection->count > SAMPLED_MAX) {
        return extent; // not all are known
    }
    assert(from < end && end <= SAMPLED_MAX);
    extent = selection->extents[from];
    for (uint32_t i = from + 1; i < end; i++) {
        const struct index_extent *other = &selection->extents[i];
        if (other->window_first < extent.window_first) {
            extent.window_first = other->window_first;
        }
        if (other->window_last > extent.window_last) {
            extent.window_last = other->window_last;
        }
        if (other->part_first < extent.part_first) {
            extent.part_first = other->part_first;
        }
    }
    return extent;
}

// For each group one source, and one over the tail.
static int add_sources(struct index_cursor *cursor, const struct index_selection *selection)
{
    size_t count_max = (size_t)selection->count + 1;
    cursor->sources = calloc(count_max, sizeof *cursor->sources);
    cursor->heap = calloc(count_max, sizeof(struct index_source *));
    if (!cursor->sources || !cursor->heap) {
        return ERR_MEMORY;
    }
    uint32_t end;
    for (uint32_t i = 0; i < selection->count; i = end) {
        struct index_source *source = &cursor->sources[cursor->sources_count++];
        source->group = selection->numbers[i] / GROUP_MEMBERS;
        end = group_end(selection, i, source->members);
        source->extent = group_extent(selection, i, end);
    }
    size_t ahead = HITS_AHEAD_MAX / (cursor->sources_count + 1);
    ahead = ahead > HITS_AHEAD_EACH_MAX ? HITS_AHEAD_EACH_MAX : ahead;
    cursor->read.hits_wanted_max = ahead < HITS_AHEAD_EACH_MIN ? HITS_AHEAD_EACH_MIN : ahead;
    return add_tail_source(cursor, selection);
}

static int cursor_build(struct index_cursor *cursor, const struct filter *filter,
                        struct index_scan scan)
{
    struct index *index = cursor->index;
    struct index_selection selection = {
        .numbers = malloc(SELECTED_MAX * sizeof *selection.numbers),
    };
    if (!selection.numbers) {
        return ERR_MEMORY;
    }
    int result = select_names(index, cursor->view, filter, scan, &selection);
    if (result == 0) {
        result = estimate_selection(cursor, &selection, !scan.is_ruled_out);
    }
    if (result == 0 && !scan.is_ruled_out) {
        result = decide(cursor, &selection, scan);
    }
    if (result == 0) {
        result = add_sources(cursor, &selection);
    }
    free(selection.numbers);
    return result;
}

static int cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                       struct index_cursor **cursor_out, struct version_vector *watermark_out)
{
    struct index_cursor *cursor = calloc(1, sizeof *cursor);
    if (!cursor) {
        return ERR_MEMORY;
    }
    cursor->index = index;
    cursor->generation = index_read_begin_new(index);
    cursor->view = index_view_take(index);
    cursor->read.disk = index->disk;
    cursor->read.view = cursor->view;
    int result = cursor_build(cursor, filter, scan);
    index_read_end(index);
    if (result == 0) {
        result = version_vector_copy(watermark_out, &cursor->view->state.vector);
    }
    if (result) {
        index_cursor_close(cursor);
        return result;
    }
    *cursor_out = cursor;
    return 0;
}

int index_cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                      struct index_cursor **cursor_out, struct version_vector *watermark_out)
{
    if (!filter || filter_is_every_name(filter)) {
        return INDEX_SCAN;
    }
    return cursor_open(index, filter, scan, cursor_out, watermark_out);
}

int index_cursor_open_merging(struct index *index, const struct filter *filter,
                              struct index_cursor **cursor_out,
                              struct version_vector *watermark_out)
{
    const struct index_scan never = {.is_ruled_out = true};
    return cursor_open(index, filter, never, cursor_out, watermark_out);
}

void index_cursor_close(struct index_cursor *cursor)
{
    if (!cursor) {
        return;
    }
    for (uint32_t i = 0; i < cursor->sources_count; i++) {
        index_source_deinit(&cursor->sources[i]);
    }
    free(cursor->sources);
    free(cursor->heap);
    buffer_deinit(&cursor->read.value);
    index_view_release(cursor->index, cursor->view);
    free(cursor);
}

// Whether a's hit is read before b's.
static bool is_before(const struct index_cursor *cursor, const struct index_source *a,
                      const struct index_source *b)
{
    int order = index_hit_compare(index_source_hit(a), index_source_hit(b));
    return cursor->read.direction == INDEX_FORWARD ? order < 0 : order > 0;
}

static void sift_down(struct index_cursor *cursor, uint32_t at)
{
    struct index_source **heap = cursor->heap;
    for (;;) {
        uint32_t next = 2 * at + 1;
        if (next >= cursor->heap_count) {
            return;
        }
        if (next + 1 < cursor->heap_count && is_before(cursor, heap[next + 1], heap[next])) {
            next++;
        }
        if (!is_before(cursor, heap[next], heap[at])) {
            return;
        }
        struct index_source *source = heap[at];
        heap[at] = heap[next];
        heap[next] = source;
        at = next;
    }
}

static int cursor_seek(struct index_cursor *cursor, uint64_t first, enum index_direction direction)
{
    cursor->read.first = first;
    cursor->read.direction = direction;
    cursor->heap_count = 0;
    cursor->is_placed = true;
    cursor->failed = 0;
    for (uint32_t i = 0; i < cursor->sources_count; i++) {
        struct index_source *source = &cursor->sources[i];
        int err = index_source_rewind(source, &cursor->read);
        if (err) {
            cursor->failed = err;
            return err;
        }
        if (index_source_hit(source)) {
            cursor->heap[cursor->heap_count++] = source;
        }
    }
    for (uint32_t i = cursor->heap_count / 2; i-- > 0;) {
        sift_down(cursor, i);
    }
    return 0;
}

static int cursor_seek_locked(struct index_cursor *cursor, uint64_t first,
                              enum index_direction direction)
{
    int err = index_read_begin(cursor->index, cursor->generation);
    if (!err) {
        err = cursor_seek(cursor, first, direction);
        index_read_end(cursor->index);
    }
    return err;
}

int index_cursor_seek(struct index_cursor *cursor, uint64_t first)
{
    return cursor_seek_locked(cursor, first, INDEX_FORWARD);
}

int index_cursor_seek_backward(struct index_cursor *cursor, uint64_t first)
{
    return cursor_seek_locked(cursor, first, INDEX_BACKWARD);
}

static int advance_top(struct index_cursor *cursor)
{
    struct index_source *top = cursor->heap[0];
    int err = index_source_advance(top, &cursor->read);
    if (err) {
        cursor->failed = err;
        return err;
    }
    if (!index_source_hit(top)) {
        cursor->heap[0] = cursor->heap[--cursor->heap_count];
    }
    sift_down(cursor, 0);
    return 0;
}

// An error in the middle of a chunk's hits must not show a part of them as the whole.
static int cursor_take(struct index_cursor *cursor, struct index_hit *hit_out)
{
    if (cursor->failed) {
        return cursor->failed;
    }
    if (cursor->heap_count == 0) {
        return INDEX_END;
    }
    struct index_hit hit = *index_source_hit(cursor->heap[0]);
    for (;;) {
        int err = advance_top(cursor);
        if (err) {
            return err;
        }
        if (cursor->heap_count == 0) {
            break;
        }
        const struct index_hit *next = index_source_hit(cursor->heap[0]);
        if (index_hit_compare(next, &hit) != 0) {
            break;
        }
        hit.positions |= next->positions;
    }
    *hit_out = hit;
    return 0;
}

static int cursor_move(struct index_cursor *cursor, uint64_t begin, enum index_direction direction,
                       struct index_hit *hit_out)
{
    int result = index_read_begin(cursor->index, cursor->generation);
    if (result) {
        return result;
    }
    if (!cursor->is_placed) {
        result = cursor_seek(cursor, begin, direction);
    }
    assert(cursor->read.direction == direction);
    result = result ? result : cursor_take(cursor, hit_out);
    index_read_end(cursor->index);
    return result;
}

int index_cursor_next(struct index_cursor *cursor, struct index_hit *hit_out)
{
    return cursor_move(cursor, 0, INDEX_FORWARD, hit_out);
}

int index_cursor_previous(struct index_cursor *cursor, struct index_hit *hit_out)
{
    return cursor_move(cursor, UINT64_MAX, INDEX_BACKWARD, hit_out);
}
