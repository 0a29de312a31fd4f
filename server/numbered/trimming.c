// Both windows may be replaced or dropped at any time. A floor, or the deletes of a queue, move
// forwards through the runs. If few events lie ahead, the leader's own appends refill that window,
// and the index is never asked. The window of gaps is needed only up to the last stored gap.

#include "server/numbered/trimming.h"

#include <assert.h>
#include <stdlib.h>

// Workers delete out of order, so the gaps near the highest deleted number are likely to grow. The
// others are stored some at a time, because their removals then share a chunk. The simulator's
// streams are short.
enum {
    RECENT_NUMBERS = IS_CHECKED ? 1 : 256,
    STORED_TOGETHER_MIN = IS_CHECKED ? 1 : 8,
    RECENT_GAPS_MAX = IS_CHECKED ? 2 : 64,
};

static struct row *rows_of(const struct number_runs *runs)
{
    return (struct row *)(void *)runs->rows.data;
}

static size_t rows_count(const struct number_runs *runs)
{
    return runs->rows.length / sizeof(struct row);
}

void trimming_free(struct trimming *trimming)
{
    if (trimming) {
        trimmed_deinit(&trimming->trimmed);
        buffer_deinit(&trimming->window.gaps);
        buffer_deinit(&trimming->runs.rows);
        buffer_deinit(&trimming->absent.gaps);
        free(trimming);
    }
}

size_t trimming_bytes(const struct trimming *trimming)
{
    return sizeof *trimming + trimming->trimmed.gaps.capacity + trimming->window.gaps.capacity +
           trimming->runs.rows.capacity + trimming->absent.gaps.capacity;
}

bool trimming_has_only_floor(const struct trimming *trimming)
{
    const struct trimmed *trimmed = &trimming->trimmed;
    return trimming->is_loaded && !trimmed->is_floor_vague && trimmed->deleted_number == 0 &&
           trimmed->gap_numbers == 0;
}

// --- Gaps --------------------------------------------------------------------------------------

// Returns a list that has all gaps from this number to *last_out, or NULL.
static const struct buffer *gaps_from(const struct trimming *trimming, uint64_t number,
                                      uint64_t *last_out)
{
    const struct gaps_window *window = &trimming->window;
    if (number > trimming->trimmed.stored_last) {
        *last_out = UINT64_MAX;
        return &trimming->trimmed.gaps;
    }
    *last_out = window->last;
    return window->first <= number && number <= window->last ? &window->gaps : NULL;
}

bool trimming_find_gap(const struct trimming *trimming, uint64_t number, struct gap *gap_out)
{
    const struct gap *gap = gaps_find(&trimming->trimmed.gaps, number);
    if (!gap && number > trimming->trimmed.floor) {
        uint64_t last;
        const struct buffer *gaps = gaps_from(trimming, number, &last);
        if (!gaps) {
            return false;
        }
        gap = gaps_find(gaps, number);
    }
    *gap_out = gap ? *gap : (struct gap){0};
    return true;
}

uint64_t trimming_next_gap_counter(const struct trimming *trimming, uint64_t number)
{
    uint64_t last;
    const struct buffer *gaps = gaps_from(trimming, number, &last);
    assert(gaps);
    size_t at = gaps_index_from(gaps, number);
    return at < gaps_count(gaps) ? gaps_items(gaps)[at].first_counter : UINT64_MAX;
}

bool trimming_walk(struct trimming *trimming, uint64_t last, uint64_t count,
                   struct kept_prefix *prefix_out)
{
    assert(count > 0);
    struct kept_prefix at = trimming->walked;
    if (at.number <= trimming->trimmed.floor || at.number > last || at.kept >= count) {
        at = (struct kept_prefix){trimming->trimmed.floor};
    }
    while (at.number < last) {
        uint64_t end;
        const struct buffer *gaps = gaps_from(trimming, at.number + 1, &end);
        if (!gaps) {
            trimming->walked = at;
            return false;
        }
        end = end < last ? end : last;
        uint64_t kept = gaps_count_kept(gaps, at.number, end);
        if (kept >= count - at.kept) {
            at = (struct kept_prefix){gaps_skip_kept(gaps, at.number, count - at.kept), count};
            break;
        }
        at = (struct kept_prefix){end, at.kept + kept};
    }
    *prefix_out = at;
    return true;
}

static void note_change(struct trimming *trimming)
{
    trimming->changes++;
    trimming->walked = (struct kept_prefix){0};
}

// If the list cannot take the number, the next trim by length reads it anew.
static void note_absent(struct absent_numbers *absent, uint64_t number)
{
    if (gaps_count(&absent->gaps) == 0) {
        return;
    }
    if (gaps_count(&absent->gaps) >= 2 * (size_t)ABSENT_RUNS_MAX ||
        buffer_reserve(&absent->gaps, sizeof(struct gap))) {
        buffer_deinit(&absent->gaps);
        *absent = (struct absent_numbers){0};
        return;
    }
    gaps_add(&absent->gaps, (struct gap){.first = number, .last = number});
}

void trimming_delete(struct trimming *trimming, struct event_number number, struct gap gap)
{
    struct gaps_window *window = &trimming->window;
    trimmed_delete(&trimming->trimmed, number.number, number.time_ms, gap);
    note_change(trimming);
    note_absent(&trimming->absent, number.number);
    const struct gap *joined = gaps_find(&trimming->trimmed.gaps, number.number);
    if (!joined || joined->first > window->last || joined->last < window->first) {
        return;
    }
    if (gaps_count(&window->gaps) >= 2 * (size_t)WINDOW_GAPS_MAX ||
        buffer_reserve(&window->gaps, sizeof gap)) {
        buffer_deinit(&window->gaps);
        *window = (struct gaps_window){0};
        return;
    }
    gaps_add(&window->gaps, *joined);
}

void trimming_raise_floor(struct trimming *trimming, struct kept_prefix prefix, uint64_t counter)
{
    trimmed_raise_floor(&trimming->trimmed, prefix.number, counter, prefix.kept);
    note_change(trimming);
    struct buffer *absent = &trimming->absent.gaps;
    if (gaps_index_from(absent, trimming->trimmed.floor + 1) == gaps_count(absent)) {
        buffer_deinit(absent);
    }
}

size_t trimming_count_gaps_to_store(const struct trimming *trimming)
{
    const struct trimmed *trimmed = &trimming->trimmed;
    size_t count = gaps_count(&trimmed->gaps);
    size_t old = trimmed->deleted_number > RECENT_NUMBERS
                     ? gaps_index_from(&trimmed->gaps, trimmed->deleted_number - RECENT_NUMBERS)
                     : 0;
    old = old >= STORED_TOGETHER_MIN ? old : 0;
    return count - old > RECENT_GAPS_MAX ? count - RECENT_GAPS_MAX / 2 : old;
}

uint64_t trimming_last_excess(const struct trimming *trimming, uint64_t version, uint64_t keep,
                              uint64_t *more_out)
{
    const struct absent_numbers *absent = &trimming->absent;
    assert(gaps_count(&absent->gaps) > 0);
    uint64_t floor = trimming->trimmed.floor;
    uint64_t after = absent->after > floor ? absent->after : floor;
    uint64_t surviving = gaps_count_kept(&absent->gaps, after, version);
    *more_out = surviving < keep && after > floor ? keep - surviving : 0;
    if (*more_out > 0) {
        return after;
    }
    uint64_t excess = surviving > keep ? surviving - keep : 0;
    return gaps_skip_kept(&absent->gaps, after, excess + 1) - 1;
}

// --- Runs --------------------------------------------------------------------------------------

// Drops the first half of a full window if the deletes have passed it. Returns whether it has room.
static bool make_room_for_run(struct trimming *trimming, uint32_t runs_max)
{
    struct number_runs *runs = &trimming->runs;
    size_t count = rows_count(runs);
    if (count < runs_max) {
        return true;
    }
    if (count < 4 || rows_of(runs)[count * 3 / 4].number > trimming->trimmed.deleted_number) {
        return false;
    }
    runs->first = rows_of(runs)[count / 2 - 1].number + 1;
    runs->has_bound = false;
    runs->rows.length -= count / 2 * sizeof(struct row);
    memmove(runs->rows.data, rows_of(runs) + count / 2, runs->rows.length);
    return true;
}

void trimming_note_events(struct trimming *trimming, struct event_number first, struct event_id id,
                          uint32_t count, uint32_t runs_max)
{
    struct number_runs *runs = &trimming->runs;
    if (runs->last + 1 != first.number) {
        return;
    }
    struct row row = {
        .id = {.counter = id.counter + count - 1, .actor = id.actor},
        .number = first.number + count - 1,
        .time_ms = first.time_ms,
        .count = count,
    };
    struct row *last = rows_count(runs) > 0 ? &rows_of(runs)[rows_count(runs) - 1] : NULL;
    if (last && last->number + 1 == first.number && last->time_ms == first.time_ms &&
        last->id.actor == id.actor && last->id.counter + 1 == id.counter &&
        last->count <= UINT32_MAX - count) {
        row.count += last->count;
        *last = row;
    } else if (!make_room_for_run(trimming, runs_max) ||
               buffer_append(&runs->rows, bytes_of(&row, sizeof row))) {
        return;
    }
    runs->last = row.number;
}

// Returns the index of the first run whose last event does not sort before `bound`. Times are
// compared only if `has_time`.
static size_t find_run(const struct number_runs *runs, struct event_number bound, bool has_time)
{
    size_t low = 0;
    size_t high = rows_count(runs);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct row *row = &rows_of(runs)[middle];
        struct event_number last = {row->number, has_time ? row->time_ms : bound.time_ms};
        if (event_number_compare(last, bound) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void trimming_drop_runs(struct trimming *trimming)
{
    struct number_runs *runs = &trimming->runs;
    uint64_t floor = trimming->trimmed.floor;
    if (floor < runs->first) {
        return;
    }
    size_t bytes = find_run(runs, (struct event_number){floor + 1}, false) * sizeof(struct row);
    if (bytes > 0) {
        runs->rows.length -= bytes;
        memmove(runs->rows.data, runs->rows.data + bytes, runs->rows.length);
    }
    runs->first = floor + 1;
    runs->last = runs->last > floor ? runs->last : floor;
}

bool trimming_find_number(const struct trimming *trimming, uint64_t number, struct row *row_out)
{
    const struct number_runs *runs = &trimming->runs;
    size_t at = find_run(runs, (struct event_number){number}, false);
    if (number < runs->first || at == rows_count(runs)) {
        return false;
    }
    *row_out = rows_of(runs)[at];
    uint64_t back = row_out->number - number;
    back = back < row_out->count ? back : row_out->count - 1;
    row_out->number -= back;
    row_out->id.counter -= back;
    return true;
}

bool trimming_find_before(const struct trimming *trimming, struct event_number bound,
                          uint64_t *number_out)
{
    const struct number_runs *runs = &trimming->runs;
    size_t at = find_run(runs, bound, true);
    if (at == rows_count(runs)) {
        return false;
    }
    const struct row *row = &rows_of(runs)[at];
    uint64_t first = row->number - (row->count - 1);
    bool is_inside = row->time_ms == bound.time_ms && bound.number > first;
    *number_out = (is_inside ? bound.number : first) - 1;
    // Events before the window may also sort after the bound, unless it was fetched for this bound.
    return is_inside || at > 0 || runs->first <= trimming->trimmed.floor + 1 ||
           (runs->has_bound && event_number_compare(bound, runs->bound) >= 0);
}
