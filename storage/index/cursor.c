// A cursor has a source for each group of the namespaces that its filter matches. It reads the
// places of all sources at one window at a time, so it reads nothing far ahead. A place may reach
// beyond the next one, so hits are pending until no unread place can lie before them.
//
// A cursor is opened only when that promises to be cheaper than scanning the log: estimates say how
// many chunks would be fetched, and the groups how many blocks looked at. The cost of the scan also
// limits the walk through the names. A condition on attributes competes with both: if it is the
// cheapest, the cursor passes its calls on to an attribute cursor.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "storage/index/attribute_cursor.h"

enum {
    SELECTED_MAX = 4096,
    EXAMINED_MIN = 65536, // names; beyond it as many as a scan of the log is worth
    EXAMINED_EVENTS = 64, // for each name, if the walk cannot pause and is repeated at each opening
    EXAMINED_PER_SELECTED = 8, // so many names that do not match cost as much as one that does
    SAMPLED_MAX = 64,          // namespaces whose hits are estimated
    PLACES_PER_STEP = IS_CHECKED ? 1 : 256,
};

// Nanoseconds, measured roughly; only their ratios matter.
enum { COST_SCAN_EVENT = 50, COST_SCAN_CHUNK = 300, COST_HIT = 8000, COST_BLOCK = 1000 };
enum { COST_NAME = 2000 }; // with its share of the estimate, the source and the first seek
enum { COST_DECODED_HIT = 100 };
// The simulator's logs are short and its attributes are common, but it must use their index.
enum { COST_ATTRIBUTE_HIT = IS_CHECKED ? 200 : COST_HIT, COST_LOOKUP = IS_CHECKED ? 200 : 4000 };
enum { COST_MATCH = 100 }; // of an event's attributes, in a scan

enum { BACKWARD_LAG_MAX = IS_CHECKED ? 64 : 1 << 16 }; // events

struct index_cursor {
    struct index *index;
    uint32_t generation;
    struct index_view *view;
    struct version_vector watermark;     // of the selection; the view may be newer
    struct attribute_cursor *attributes; // NULL: the hits are those of the names
    uint64_t attributes_ns;              // while opening: what that cursor would cost
    struct source_read read;
    struct index_source *sources;
    uint32_t sources_count;
    struct buffer tail_hits; // struct index_hit: those that are not on the disk, sorted
    struct buffer pending; // struct index_hit: read and not taken, sorted so that the next is last
    uint64_t window;       // the nearest at which a source stands
    bool has_window;
    uint64_t first;         // of the last seek
    uint32_t windows_count; // that were read since then
    bool may_pause;
    bool is_placed;
    int failed;
};

// The selected namespaces, and what a sample tells of them.
struct selected {
    const uint32_t *numbers; // ascending
    uint32_t count;
    uint64_t hits;                            // estimated
    struct index_extent extents[SAMPLED_MAX]; // of all numbers, if they are not more
};

// --- Opening -------------------------------------------------------------------------------------

static uint64_t whole_scan_cost(const struct index_state *state, struct index_scan scan)
{
    return state->events * COST_SCAN_EVENT + state->chunks * (COST_SCAN_CHUNK + scan.chunk_ns);
}

// The search for names may cost about as much as the scan that it is meant to save.
static struct selection_limits limits_of(const struct index_cursor *cursor, struct index_scan scan)
{
    const struct index_state *state = &cursor->view->state;
    uint64_t examined = scan.selection
                            ? whole_scan_cost(state, scan) / COST_NAME * EXAMINED_PER_SELECTED
                            : state->events / EXAMINED_EVENTS;
    struct selection_limits limits = {
        .selected_max = SELECTED_MAX,
        .examined_max = examined > EXAMINED_MIN ? examined : EXAMINED_MIN,
        .may_pause = scan.selection != NULL,
    };
    if (!cursor->attributes &&
        (scan.is_ruled_out || scan.counters == 0 || scan.counters >= state->events)) {
        return limits;
    }
    uint64_t names =
        (cursor->attributes ? cursor->attributes_ns
                            : whole_scan_cost(state, scan) / state->events * scan.counters) /
        COST_NAME;
    names = names > PATTERNS_MAX ? names : PATTERNS_MAX;
    if (names < limits.selected_max) {
        limits.selected_max = names;
    }
    if (names < limits.examined_max / EXAMINED_PER_SELECTED) {
        limits.examined_max = names * EXAMINED_PER_SELECTED;
    }
    return limits;
}

// The end of the run of numbers in one group that begins at `from`.
static uint32_t group_end(const struct selected *selection, uint32_t from,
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

static uint32_t groups_count(const struct selected *selection)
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
static int estimate_selection(const struct index_cursor *cursor, struct selected *selection,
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
static int decide(const struct index_cursor *cursor, const struct selected *selection,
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
    if (!cursor->attributes) {
        return merge > whole_scan_cost(state, scan) ? INDEX_SCAN : 0;
    }
    const uint64_t shares = scan.counters > 0 ? MAX(state->events / scan.counters, 1) : 1;
    return merge / shares > cursor->attributes_ns ? INDEX_SCAN : 0;
}

static int add_tail_hits(struct index_cursor *cursor, const struct selected *selection)
{
    for (uint32_t i = 0; i < selection->count; i++) {
        int err = index_tail_hits(cursor->view, selection->numbers[i], &cursor->tail_hits);
        if (err) {
            return err;
        }
    }
    index_hits_sort(&cursor->tail_hits);
    return 0;
}

// What holds for all of several namespaces.
static struct index_extent group_extent(const struct selected *selection, uint32_t from,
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

static int add_sources(struct index_cursor *cursor, const struct selected *selection)
{
    if (selection->count == 0) {
        return 0;
    }
    cursor->sources = calloc(groups_count(selection), sizeof *cursor->sources);
    if (!cursor->sources) {
        return ERR_MEMORY;
    }
    uint32_t end;
    for (uint32_t i = 0; i < selection->count; i = end) {
        struct index_source *source = &cursor->sources[cursor->sources_count++];
        source->group = selection->numbers[i] / GROUP_MEMBERS;
        end = group_end(selection, i, source->members);
        source->extent = group_extent(selection, i, end);
    }
    return add_tail_hits(cursor, selection);
}

static int cursor_build(struct index_cursor *cursor, const struct filter *filter,
                        struct index_scan scan, struct index_selection *names)
{
    const struct selection_limits limits = limits_of(cursor, scan);
    int result = index_select(cursor->index, cursor->view, filter, limits, names);
    if (result != 0) {
        return result;
    }
    struct selected selection = {
        .numbers = (const uint32_t *)(const void *)names->numbers.data,
        .count = (uint32_t)(names->numbers.length / sizeof *selection.numbers),
    };
    result = estimate_selection(cursor, &selection, !scan.is_ruled_out);
    if (result == 0 && !scan.is_ruled_out) {
        result = decide(cursor, &selection, scan);
    }
    if (result == 0) {
        result = add_sources(cursor, &selection);
    }
    return result != 0 ? result : version_vector_copy(&cursor->watermark, &names->watermark);
}

// Counts the events between the bounds that the index has for names, but not for attributes.
static uint64_t attributes_lag(const struct index_cursor *cursor, struct index_scan scan)
{
    const struct version_vector *watermark = attribute_cursor_watermark(cursor->attributes);
    uint64_t lag = 0;
    for (uint32_t i = 0; i < scan.upper->count; i++) {
        const uint16_t actor = scan.upper->entries[i].actor;
        const uint64_t lower = scan.lower ? version_vector_get(scan.lower, actor) : 0;
        const uint64_t covered = version_vector_get(watermark, actor);
        const uint64_t named = version_vector_get(&cursor->view->state.vector, actor);
        const uint64_t end = MIN(scan.upper->entries[i].counter, named);
        lag += end - MIN(end, MAX(lower, covered));
    }
    return MIN(lag, cursor->view->state.events);
}

// Opens an attribute cursor, if that promises to be cheaper than the scan. It is also kept for a
// value that appears only late, because a short read would scan most of the log. A backward read
// would begin by scanning all the lag, so it must be short.
static int consider_attributes(struct index_cursor *cursor, const struct filter *filter,
                               struct index_scan scan)
{
    struct attribute_estimate estimate;
    int err = attribute_cursor_open(cursor->index, filter, scan, &cursor->attributes, &estimate);
    if (err || !cursor->attributes) {
        return err;
    }
    const struct index_state *state = &cursor->view->state;
    const uint64_t event_ns =
        COST_MATCH + (state->events > 0 ? whole_scan_cost(state, scan) / state->events : 0);
    const uint64_t events = scan.counters > 0 ? MIN(scan.counters, UINT32_MAX) : state->events + 1;
    const uint64_t scan_ns = MIN(events, state->events + BACKWARD_LAG_MAX) * event_ns;
    const uint64_t lag = attributes_lag(cursor, scan);
    const uint64_t cost_ns =
        estimate.lookups * COST_LOOKUP + estimate.hits * COST_ATTRIBUTE_HIT + lag * event_ns;
    const bool is_better =
        cost_ns < scan_ns || scan.is_ruled_out || (scan.lower && estimate.begins_empty);
    cursor->attributes_ns = scan.is_ruled_out ? cost_ns : MIN(cost_ns, scan_ns);
    if (!is_better || (!scan.lower && lag > BACKWARD_LAG_MAX)) {
        attribute_cursor_close(cursor->attributes);
        cursor->attributes = NULL;
    }
    return 0;
}

// Chooses the cheapest of the names, a condition and the scan.
static int cursor_choose(struct index_cursor *cursor, const struct filter *filter,
                         struct index_scan scan, struct index_selection *names)
{
    if (!scan.upper) {
        return cursor_build(cursor, filter, scan, names);
    }
    int result = consider_attributes(cursor, filter, scan);
    if (result != 0) {
        return result;
    }
    scan.is_ruled_out &= !cursor->attributes;
    result = filter_is_every_name(filter) ? INDEX_SCAN : cursor_build(cursor, filter, scan, names);
    if (result == INDEX_SCAN && cursor->attributes) {
        return version_vector_copy(&cursor->watermark,
                                   attribute_cursor_watermark(cursor->attributes));
    }
    attribute_cursor_close(cursor->attributes);
    cursor->attributes = NULL;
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
    cursor->may_pause = scan.selection != NULL;
    struct index_selection own = {0};
    int result = cursor_choose(cursor, filter, scan, scan.selection ? scan.selection : &own);
    index_read_end(index);
    index_selection_deinit(&own);
    if (result == 0) {
        result = version_vector_copy(watermark_out, &cursor->watermark);
    }
    if (result) {
        index_cursor_close(cursor);
        return result;
    }
    *cursor_out = cursor;
    return 0;
}

bool index_may_serve(const struct filter *filter)
{
    uint32_t attributes_count = 0;
    if (filter) {
        (void)filter_attribute_matches(filter, &attributes_count);
    }
    return filter && (attributes_count > 0 || !filter_is_every_name(filter));
}

int index_cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                      struct index_cursor **cursor_out, struct version_vector *watermark_out)
{
    if (!index_may_serve(filter) || (filter_is_every_name(filter) && !scan.upper)) {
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
    attribute_cursor_close(cursor->attributes);
    version_vector_deinit(&cursor->watermark);
    buffer_deinit(&cursor->tail_hits);
    buffer_deinit(&cursor->pending);
    buffer_deinit(&cursor->read.hits);
    buffer_deinit(&cursor->read.value);
    index_view_release(cursor->index, cursor->view);
    free(cursor);
}

bool index_cursor_matches_names(const struct index_cursor *cursor)
{
    return cursor->attributes == NULL;
}

// --- Moving --------------------------------------------------------------------------------------

// Merges sorted hits into the pending ones, except those before the seek. Pending hits beyond the
// farthest of them do not move, so a wide place costs nothing while narrow ones are read inside it.
static int pending_add(struct index_cursor *cursor, const struct buffer *sorted)
{
    const enum index_direction direction = cursor->read.direction;
    const bool is_forward = direction == INDEX_FORWARD;
    const struct index_hit *hits = (const void *)sorted->data;
    size_t count = sorted->length / sizeof *hits;
    while (count > 0 &&
           index_is_before(direction, hits[is_forward ? 0 : count - 1].first, cursor->first)) {
        hits += is_forward;
        count--;
    }
    int err = buffer_reserve(&cursor->pending, count * sizeof *hits);
    if (err) {
        return err;
    }
    struct index_hit *pending = (void *)cursor->pending.data;
    size_t unmoved = cursor->pending.length / sizeof *hits;
    cursor->pending.length += count * sizeof *hits;
    for (size_t i = 0; i < count; i++) {
        const struct index_hit *hit = &hits[is_forward ? i : count - 1 - i];
        const size_t left = count - i;
        while (unmoved > 0 && (index_hit_compare(&pending[unmoved - 1], hit) < 0) == is_forward) {
            unmoved--;
            pending[unmoved + left] = pending[unmoved];
        }
        pending[unmoved + left - 1] = *hit;
    }
    return 0;
}

// Takes the next pending hit. False if there is none, or if an unread place may precede it.
static bool pending_take(struct index_cursor *cursor, struct index_hit *hit_out)
{
    const struct index_hit *pending = (const void *)cursor->pending.data;
    size_t count = cursor->pending.length / sizeof *pending;
    if (count == 0) {
        return false;
    }
    struct index_hit hit = pending[count - 1];
    if (cursor->has_window && !index_is_before(cursor->read.direction,
                                               hit.first >> POSTING_WINDOW_BITS, cursor->window)) {
        return false;
    }
    for (; count > 0 && index_hit_compare(&pending[count - 1], &hit) == 0; count--) {
        hit.positions |= pending[count - 1].positions;
    }
    cursor->pending.length = count * sizeof *pending;
    *hit_out = hit;
    return true;
}

static void find_window(struct index_cursor *cursor)
{
    const enum index_direction direction = cursor->read.direction;
    cursor->has_window = false;
    for (uint32_t i = 0; i < cursor->sources_count; i++) {
        uint64_t window;
        if (index_source_window(&cursor->sources[i], direction, &window) &&
            (!cursor->has_window || index_is_before(direction, window, cursor->window))) {
            cursor->window = window;
            cursor->has_window = true;
        }
    }
}

static int cursor_seek(struct index_cursor *cursor, uint64_t first, enum index_direction direction)
{
    cursor->first = first;
    cursor->read.direction = direction;
    cursor->windows_count = 0;
    cursor->is_placed = true;
    if (cursor->attributes) {
        cursor->failed = attribute_cursor_seek(cursor->attributes, first, direction);
        return cursor->failed;
    }
    buffer_clear(&cursor->pending);
    cursor->failed = pending_add(cursor, &cursor->tail_hits);
    for (uint32_t i = 0; !cursor->failed && i < cursor->sources_count; i++) {
        cursor->failed =
            index_source_seek(&cursor->sources[i], &cursor->read, first >> POSTING_WINDOW_BITS);
    }
    find_window(cursor);
    return cursor->failed;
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

// After an error the cursor gives no more hits, because a part of them must not pass for the whole.
static int read_window(struct index_cursor *cursor)
{
    struct source_read *read = &cursor->read;
    const uint64_t window = cursor->window;
    buffer_clear(&read->hits);
    for (uint32_t i = 0; i < cursor->sources_count; i++) {
        int err = index_source_read(&cursor->sources[i], read, window);
        if (err) {
            return err;
        }
    }
    find_window(cursor);
    assert(!cursor->has_window || index_is_before(read->direction, window, cursor->window));
    cursor->windows_count++;
    index_hits_sort(&read->hits);
    return pending_add(cursor, &read->hits);
}

// A caller may seek again after each pause, back to a chunk that began in the previous window. Two
// windows after each seek ensure that it gets further.
static bool must_pause(const struct index_cursor *cursor)
{
    return cursor->may_pause && cursor->windows_count >= 2 &&
           cursor->read.places_count >= PLACES_PER_STEP;
}

static int cursor_take(struct index_cursor *cursor, struct index_hit *hit_out)
{
    const enum index_direction direction = cursor->read.direction;
    if (cursor->attributes && !cursor->failed) {
        int result = attribute_cursor_take(cursor->attributes, hit_out);
        cursor->failed = MIN(result, 0);
        return result;
    }
    while (!cursor->failed) {
        struct index_hit hit;
        while (pending_take(cursor, &hit)) {
            if (hit.first <= version_vector_get(&cursor->watermark, hit.actor)) {
                *hit_out = hit;
                return 0;
            }
        }
        if (!cursor->has_window) {
            return INDEX_END;
        }
        if (must_pause(cursor)) {
            uint64_t first = cursor->window << POSTING_WINDOW_BITS;
            uint64_t last = first | (((uint64_t)1 << POSTING_WINDOW_BITS) - 1);
            *hit_out = (struct index_hit){.first = direction == INDEX_FORWARD ? first : last};
            return INDEX_PAUSE;
        }
        cursor->failed = read_window(cursor);
    }
    return cursor->failed;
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

void index_cursor_continue(struct index_cursor *cursor)
{
    cursor->read.places_count = 0;
    if (cursor->attributes) {
        attribute_cursor_continue(cursor->attributes);
    }
}
