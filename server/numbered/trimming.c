// The window only holds facts that never change, so it may be replaced or dropped at any time. A
// floor moves forwards through it. If a trim keeps few events, the leader's own appends refill the
// window, and the index is never asked.

#include "server/numbered/trimming.h"

#include <stdlib.h>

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
        buffer_deinit(&trimming->runs.rows);
        free(trimming);
    }
}

size_t trimming_bytes(const struct trimming *trimming)
{
    return sizeof *trimming + trimming->trimmed.gaps.capacity + trimming->runs.rows.capacity;
}

void trimming_note_events(struct trimming *trimming, struct event_number first, struct event_id id,
                          uint32_t count)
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
    } else if (rows_count(runs) >= NUMBER_RUNS_MAX ||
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
