// Neighbouring runs are joined, so a node that delivers in the order of arrival has a single run.

#include "storage/causal/delivery_map.h"

#include <assert.h>

enum { RUNS_BYTES_MAX = 32768 * sizeof(struct delivery_run) };

void delivery_map_init(struct delivery_map *map)
{
    *map = (struct delivery_map){0};
    pthread_mutex_init(&map->lock, NULL);
}

void delivery_map_deinit(struct delivery_map *map)
{
    buffer_deinit(&map->runs);
    pthread_mutex_destroy(&map->lock);
}

static void add_run(struct buffer *runs, const struct delivery_run *run)
{
    if (runs->length > 0) {
        struct delivery_run *last = (void *)(runs->data + runs->length - sizeof *last);
        assert(last->ordinal + last->count <= run->ordinal);
        if (last->ordinal + last->count == run->ordinal &&
            last->arrival + last->count == run->arrival) {
            last->count += run->count;
            return;
        }
    }
    if (runs->length == RUNS_BYTES_MAX) {
        buffer_consume(runs, RUNS_BYTES_MAX / 2);
    }
    (void)!buffer_append(runs, bytes_of(run, sizeof *run));
}

void delivery_map_add(struct delivery_map *map, const struct delivery_run *runs, size_t count)
{
    pthread_mutex_lock(&map->lock);
    for (size_t i = 0; i < count; i++) {
        if (runs[i].arrival != 0) {
            add_run(&map->runs, &runs[i]);
        }
    }
    pthread_mutex_unlock(&map->lock);
}

bool delivery_map_find(struct delivery_map *map, uint64_t ordinal, struct delivery_run *run_out)
{
    pthread_mutex_lock(&map->lock);
    const struct delivery_run *runs = (void *)map->runs.data;
    size_t low = 0;
    size_t high = map->runs.length / sizeof *runs;
    // Most lookups are for the newest run.
    for (size_t middle = high - 1; low < high; middle = low + (high - low) / 2) {
        if (ordinal < runs[middle].ordinal) {
            high = middle;
        } else if (ordinal >= runs[middle].ordinal + runs[middle].count) {
            low = middle + 1;
        } else {
            *run_out = runs[middle];
            break;
        }
    }
    pthread_mutex_unlock(&map->lock);
    return low < high;
}
