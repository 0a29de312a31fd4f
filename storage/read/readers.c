#include "storage/read/readers.h"

#include <stdlib.h>

enum { FIRST_STEPS = 4 }; // a small read may need some, for example to report removals

static const unsigned TURN_STEPS_MAX[LANES_COUNT] = {
    [LANE_LOOKUP] = 256, [LANE_DIRECT] = 16, [LANE_SEARCH] = 1, [LANE_LONG] = 1};

static uint64_t bytes_max_of(const struct store_config *config)
{
    enum { BYTES_DEFAULT = 16 << 20 };
    return config->latest_bytes_max > 0 ? config->latest_bytes_max : BYTES_DEFAULT;
}

struct readers *readers_new(const struct store_config *config)
{
    const uint64_t seed = config->seed;
    struct readers *readers = calloc(1, sizeof *readers);
    struct empty_prefixes *empty_prefixes = readers ? empty_prefixes_new(seed) : NULL;
    struct kept_counts *kept_counts = empty_prefixes ? kept_counts_new(seed) : NULL;
    struct stream_cache *streams = kept_counts ? stream_cache_new() : NULL;
    const uint64_t bytes_max = bytes_max_of(config);
    struct stream_news *news =
        streams ? stream_news_new(NEWS_OF_SERIES, bytes_max / 16, seed) : NULL;
    struct stream_news *arrivals = news ? stream_news_new(NEWS_OF_ALL, bytes_max / 16, seed) : NULL;
    struct intact_names *intact = arrivals ? intact_names_new(bytes_max / 64, seed) : NULL;
    if (intact == NULL) {
        stream_news_free(arrivals);
        stream_news_free(news);
        stream_cache_free(streams);
        kept_counts_free(kept_counts);
        empty_prefixes_free(empty_prefixes);
        free(readers);
        return NULL;
    }
    readers->empty_prefixes = empty_prefixes;
    readers->kept_counts = kept_counts;
    readers->streams = streams;
    readers->news = news;
    readers->arrivals = arrivals;
    readers->intact_names = intact;
    pthread_mutex_init(&readers->lock, NULL);
    store_condition_init(&readers->changed);
    for (unsigned i = 0; i < LANES_COUNT; i++) {
        read_list_init(&readers->lanes[i]);
    }
    return readers;
}

void readers_free(struct readers *readers)
{
    if (readers == NULL) {
        return;
    }
    empty_prefixes_free(readers->empty_prefixes);
    kept_counts_free(readers->kept_counts);
    stream_cache_free(readers->streams);
    stream_news_free(readers->news);
    stream_news_free(readers->arrivals);
    intact_names_free(readers->intact_names);
    pthread_mutex_destroy(&readers->lock);
    pthread_cond_destroy(&readers->changed);
    free(readers);
}

uint64_t readers_bytes_max(const struct store *store)
{
    return bytes_max_of(&store->config);
}

void readers_fit_streams(struct store *store)
{
    uint64_t bytes_max = readers_bytes_max(store);
    uint64_t taken = atomic_load(&store->readers->latest_bytes);
    stream_cache_shrink(store->readers->streams, taken < bytes_max ? bytes_max - taken : 0);
}

bool readers_find_ordinal(struct store *store, const struct version_vector *vector,
                          uint64_t *ordinal_out)
{
    pthread_mutex_lock(&store->published.lock);
    *ordinal_out = store->published.ordinal;
    bool is_included = version_vector_includes(&store->published.vector, vector);
    pthread_mutex_unlock(&store->published.lock);
    return is_included;
}

bool read_may_search(const struct filter *filter)
{
    if (filter == NULL || filter_is_everything(filter)) {
        return false;
    }
    struct bytes name;
    uint64_t min;
    uint64_t max;
    return !filter_only_name(filter, &name) ||
           (filter_has_conditions(filter) && !filter_only_numbers(filter, &min, &max));
}

static enum read_lane lane_of(const struct read *read)
{
    if (read->kind == READ_EVENT || read->kind == READ_CHUNK || read->kind == READ_ROWS ||
        read->kind == READ_START || read->view.mode == VIEW_REPORTS_ONLY) {
        return LANE_LOOKUP;
    }
    if (read->kind == READ_STRAND) {
        return LANE_DIRECT;
    }
    if (read->steps_count >= FIRST_STEPS) {
        return LANE_LONG;
    }
    return read_may_search(read->filter) ? LANE_SEARCH : LANE_DIRECT;
}

void readers_add(struct readers *readers, struct read *read)
{
    enum read_lane lane = lane_of(read);
    pthread_mutex_lock(&readers->lock);
    read_list_add(&readers->lanes[lane], read);
    pthread_mutex_unlock(&readers->lock);
    pthread_cond_signal(&readers->changed);
}

// Returns the lane of the next step, which is empty only if all lanes are.
static enum read_lane next_lane(const struct readers *readers)
{
    bool is_turn_over = readers->turn_steps == TURN_STEPS_MAX[readers->lane];
    unsigned lane = (readers->lane + is_turn_over) % LANES_COUNT;
    for (unsigned i = 1; i < LANES_COUNT && readers->lanes[lane].first == NULL; i++) {
        lane = (lane + 1) % LANES_COUNT;
    }
    return lane;
}

struct read *readers_first(const struct readers *readers)
{
    return readers->lanes[next_lane(readers)].first;
}

struct read *readers_take(struct readers *readers)
{
    pthread_mutex_lock(&readers->lock);
    enum read_lane lane = next_lane(readers);
    struct read *read = read_list_take(&readers->lanes[lane]);
    if (read != NULL) {
        bool continues = lane == readers->lane && readers->turn_steps < TURN_STEPS_MAX[lane];
        readers->turn_steps = continues ? readers->turn_steps + 1 : 1;
        readers->lane = lane;
    }
    pthread_mutex_unlock(&readers->lock);
    return read;
}

void readers_interrupt(struct readers *readers)
{
    pthread_mutex_lock(&readers->lock);
    readers->interrupted = true;
    pthread_mutex_unlock(&readers->lock);
    pthread_cond_broadcast(&readers->changed);
}

void store_wait_read(struct store *store)
{
    struct readers *readers = store->readers;
    pthread_mutex_lock(&readers->lock);
    while (readers_first(readers) == NULL && !readers->interrupted) {
        pthread_cond_wait(&readers->changed, &readers->lock);
    }
    pthread_mutex_unlock(&readers->lock);
}
