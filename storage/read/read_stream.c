// The events of a numbered stream are scattered over the log, so loading it costs a lookup and a
// decompression for each event. Applications load the same streams again and again. So the first
// step of such a read is cached under its name, start and limits. The next read with the same key
// takes these events, adds the newer ones, and stores both parts together. The newer events come
// from the recent blocks if stream_news.h can tell where they are, and otherwise from the log.
//
// Nothing invalidates an entry. Instead, each use searches the removals since the previous use.
// Streams with plain events are always read from the log, so that each read can report them.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/compress.h"
#include "proto/base/planted.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/page_walk.h"
#include "storage/numbered_names.h"
#include "storage/read/readers.h"
#include "storage/read/steps.h"
#include "storage/removal/gone_notice.h"

// Fewer or denser events are cheap to read from the log. The simulator caches them too.
enum {
    EVENTS_MIN = IS_CHECKED ? 1 : 4,
    COUNTERS_PER_EVENT_MIN = IS_CHECKED ? 1 : 8,
};

// New events stay plain up to this fraction of the compressed ones. Otherwise a stream would be
// compressed again after each append.
enum { COMPRESSED_PER_TAIL_BYTE = 8 };

struct stream_load {
    struct store *store;
    struct read *read;
    struct bytes name;
    struct hash128 key;
    uint64_t number_max;
    bool has_limit;
    uint64_t ordinal; // the published one, which includes the read's upper bound
    struct cached_stream cached;

    // The events after the cached ones that the recent blocks have given.
    struct buffer news;
    uint32_t news_count;
    struct event_id last_id; // of the cached events and these
};

static void load_deinit(struct stream_load *load)
{
    cached_stream_deinit(&load->cached);
    buffer_deinit(&load->news);
}

// Only a series has numbered events. The result is a view of the vector.
static struct version_vector series_of(const struct version_vector *vector)
{
    struct version_vector series = {.entries = vector->entries, .count = vector->count};
    for (; series.count > 0 && series.entries->actor < SERIES_ACTOR_MIN; series.count--) {
        series.entries++;
    }
    return series;
}

static struct hash128 hash_pair(struct hash128 hash, uint64_t first, uint64_t second, uint64_t seed)
{
    const uint64_t words[] = {load_be64(hash.bytes), load_be64(hash.bytes + 8), first, second};
    return hash128_keyed(bytes_of(words, sizeof words), seed);
}

static struct hash128 key_of(const struct read *read, struct bytes name, uint64_t number_min,
                             uint64_t seed)
{
    const struct version_vector start = series_of(&read->lower);
    struct hash128 key = hash_pair(hash128_keyed(name, seed), number_min, start.count, seed);
    for (uint32_t i = 0; i < start.count; i++) {
        key = hash_pair(key, start.entries[i].actor, start.entries[i].counter, seed);
    }
    return hash_pair(key, read->canonical.events_max, read->bytes_max, seed);
}

// The cache does not know where slots end, so it cannot find safe points.
bool read_is_stream_load(const struct read *read)
{
    uint64_t number_min;
    uint64_t number_max;
    return read->kind == READ_CANONICAL && !read->state && read->canonical.safe.events_min == 0 &&
           read->filter && !filter_wants_system(read->filter) &&
           filter_only_numbers(read->filter, &number_min, &number_max);
}

// Returns false if the step cannot use the cache.
static bool load_init(struct stream_load *load, struct store *store, struct read *read)
{
    uint64_t number_min;
    *load = (struct stream_load){
        .store = store, .read = read, .has_limit = read->canonical.events_max > 0};
    if (!read_is_stream_load(read) ||
        !filter_only_numbers(read->filter, &number_min, &load->number_max) ||
        !filter_only_name(read->filter, &load->name) ||
        numbered_names_is_mixed(store->numbered_names, load->name) ||
        !readers_find_ordinal(store, &read->upper, &load->ordinal)) {
        return false;
    }
    load->key = key_of(read, load->name, number_min, store->config.seed);
    return true;
}

static bool is_limit_reached(const struct stream_load *load)
{
    return load->has_limit && load->read->canonical.events_max == 0;
}

static bool is_step_full(const struct stream_load *load)
{
    return is_limit_reached(load) || load->read->block->length >= load->read->bytes_max;
}

// --- Using an entry ----------------------------------------------------------------------------

// Whether `outer` includes all ids of `inner` up to `last`, in canonical order.
static bool includes_through(const struct version_vector *outer, const struct version_vector *inner,
                             struct event_id last)
{
    for (uint32_t i = 0; i < inner->count; i++) {
        const struct version_entry *entry = &inner->entries[i];
        const struct event_id missing = {.counter = version_vector_get(outer, entry->actor) + 1,
                                         .actor = entry->actor};
        if (missing.counter <= entry->counter && event_id_compare(missing, last) <= 0) {
            return false;
        }
    }
    return true;
}

// Whether the log would give the read exactly the cached events first.
static bool is_prefix_of_read(const struct stream_load *load)
{
    const struct cached_stream *cached = &load->cached;
    const struct read *read = load->read;
    const struct version_vector upper = series_of(&read->upper);
    return cached->gone_serial <= read->view.hides_by && cached->last_number <= load->number_max &&
           includes_through(&upper, &cached->covered, cached->last_id) &&
           includes_through(&cached->covered, &upper, cached->last_id) &&
           gone_proves_intact(load->store, read->filter, &read->lower, &cached->covered,
                              cached->gone_serial);
}

static struct bytes compressed_head(const struct cached_stream *cached)
{
    return bytes_of(cached->compressed->data, cached->compressed->length - cached->tail_length);
}

static bool find_entry(struct stream_load *load)
{
    bool is_found = stream_cache_get(load->store->readers->streams, &load->key, &load->cached);
    load->last_id = load->cached.last_id;
    return is_found;
}

// Returns the cached events and the news, or NULL if there is no memory.
static struct block *unpack_events(const struct stream_load *load)
{
    const struct cached_stream *cached = &load->cached;
    struct block *block = block_new(BLOCK_SLICES, cached->plain_length + load->news.length);
    if (!block) {
        return NULL;
    }
    const struct bytes head = compressed_head(cached);
    const size_t tail_at = cached->plain_length - cached->tail_length;
    int err = decompress_block(head, block->data, tail_at);
    assert(err == 0);
    memcpy(block->data + tail_at, head.data + head.length, cached->tail_length);
    if (load->news_count > 0) {
        memcpy(block->data + cached->plain_length, load->news.data, load->news.length);
    }
    block->length = cached->plain_length + load->news.length;
    block->events = cached->events_count + load->news_count;
    return block;
}

// Gives the read these events and moves it past them. The other strands follow, as in
// read_canonical.c.
static int deliver_events(const struct stream_load *load)
{
    const struct cached_stream *cached = &load->cached;
    struct read *read = load->read;
    assert(!read->block);
    read->block = unpack_events(load);
    if (!read->block) {
        return ERR_MEMORY;
    }
    const struct version_vector upper = series_of(&read->upper);
    for (uint32_t i = 0; i < upper.count; i++) {
        const struct version_entry *end = &upper.entries[i];
        uint64_t covered = version_vector_get(&cached->covered, end->actor);
        if (version_vector_raise(&read->lower, end->actor,
                                 covered < end->counter ? covered : end->counter)) {
            return ERR_MEMORY;
        }
    }
    if (gone_view_reports(&read->view) && read->view.hides_by > 0 &&
        version_vector_merge_up_to(&read->lower, &read->upper, load->last_id.counter - 1)) {
        return ERR_MEMORY;
    }
    if (load->has_limit) {
        assert(read->block->events <= read->canonical.events_max);
        read->canonical.events_max -= read->block->events;
    }
    read->done = is_limit_reached(load) || version_vector_includes(&read->lower, &upper);
    return version_vector_copy(&read->vector, &read->lower);
}

// --- Newer events from the recent blocks -------------------------------------------------------

static bool has_all_wanted(const struct stream_load *load)
{
    return load->has_limit &&
           load->cached.events_count + load->news_count == load->read->canonical.events_max;
}

// Returns false at anything but the stream's next number, and without memory.
static bool take_news_of_chunk(struct stream_load *load, const struct news_search *search,
                               const struct chunk_header *header, struct bytes body)
{
    uint64_t positions = 0;
    const struct bytes whole = body;
    for (unsigned i = 0; i < header->count && !has_all_wanted(load); i++) {
        const uint64_t counter = header->first + i;
        struct event event;
        struct event_number number;
        event_next_trusted(&body, &event);
        if (counter <= search->after || counter > search->last ||
            !bytes_equal(event.name, load->name)) {
            continue;
        }
        if (!event_number_of(&event, &number)) {
            return false;
        }
        if (number.number > load->number_max) {
            continue;
        }
        if (number.number != load->cached.last_number + load->news_count + 1) {
            return false;
        }
        positions |= (uint64_t)1 << i;
        load->news_count++;
        load->last_id = (struct event_id){.counter = counter, .actor = header->actor};
    }
    return positions == 0 || slices_append(&load->news, header, whole, positions) == 0;
}

static bool take_news(struct stream_load *load, const struct news_search *search)
{
    struct news_walk walk = {.store = load->store, .search = search, .ordinal_max = load->ordinal};
    bool is_taken = true;
    while (is_taken && !has_all_wanted(load) && news_walk_next(&walk)) {
        is_taken = take_news_of_chunk(load, search, &walk.header, walk.body);
    }
    is_taken = is_taken && !walk.has_failed;
    news_walk_deinit(&walk);
    return is_taken && load->cached.plain_length + load->news.length <= load->read->bytes_max;
}

// Returns how many series the read has not finished after the cached events, and sets the rest of
// one of them.
static unsigned find_unfinished(const struct stream_load *load, struct news_search *search)
{
    const struct version_vector upper = series_of(&load->read->upper);
    unsigned count = 0;
    for (uint32_t i = 0; i < upper.count; i++) {
        const struct version_entry end = upper.entries[i];
        const uint64_t lower = version_vector_get(&load->read->lower, end.actor);
        const uint64_t covered = version_vector_get(&load->cached.covered, end.actor);
        if (lower < end.counter && covered < end.counter) {
            search->actor = end.actor;
            search->after = lower > covered ? lower : covered;
            search->last = end.counter;
            count++;
        }
    }
    return count;
}

// Returns true if the cached events and the news are the whole step. It does not change the read.
static bool complete_from_memory(struct stream_load *load)
{
    struct store *store = load->store;
    struct cached_stream *cached = &load->cached;
    struct news_search search = {.name = load->name};
    const unsigned unfinished = find_unfinished(load, &search);
    if (unfinished == 0 || has_all_wanted(load) || cached->plain_length >= load->read->bytes_max) {
        return true;
    }
    if (unfinished == 1 && stream_news_find(store->readers->news, store, load->ordinal, &search) &&
        take_news(load, &search) &&
        version_vector_raise(&cached->covered, search.actor,
                             has_all_wanted(load) ? load->last_id.counter : search.last) == 0) {
        return true;
    }
    buffer_clear(&load->news);
    load->news_count = 0;
    load->last_id = cached->last_id;
    return false;
}

// --- Newer events from the log -----------------------------------------------------------------

static struct block *join_bytes(struct bytes first, struct bytes second)
{
    struct block *block = block_new(BLOCK_SLICES, first.length + second.length);
    if (block) {
        memcpy(block->data, first.data, first.length);
        memcpy(block->data + first.length, second.data, second.length);
        block->length = first.length + second.length;
    }
    return block;
}

static struct block *join_blocks(const struct block *first, const struct block *second)
{
    assert(first->kind == BLOCK_SLICES && second->kind == BLOCK_SLICES);
    struct block *block = join_bytes(block_bytes(first), block_bytes(second));
    if (block) {
        block->events = first->events + second->events;
    }
    return block;
}

// Fills the rest of the step from the log.
static int append_from_log(struct store *store, struct read *read)
{
    struct block *older = read->block;
    const uint64_t events_max = read->canonical.events_max;
    read->block = NULL;
    read->bytes_max -= older->length;
    int err = read_step_canonical(store, read, &read->canonical);
    read->bytes_max += older->length;
    struct block *newer = read->block;
    read->block = err == 0 && newer ? join_blocks(older, newer) : block_ref(older);
    block_unref(newer);
    block_unref(older);
    if (err != ERR_CORRUPT) {
        return read->block ? err : ERR_MEMORY;
    }
    // The cached events are delivered first, and the next step reports the damage.
    read_park(read);
    reason_clear(&read->reason);
    read->canonical.events_max = events_max;
    read->done = false;
    return version_vector_copy(&read->lower, &read->vector);
}

// Appends the events between two counters of the last cached event's series. It must have no wanted
// event between the read's position and `first`. The read is done if it has reached `last` or its
// limit.
static int append_range(struct stream_load *load, uint64_t first, uint64_t last, bool scans)
{
    const uint16_t actor = load->cached.last_id.actor;
    struct read *read = load->read;
    if (version_vector_raise(&read->lower, actor, first <= last ? first - 1 : last) ||
        version_vector_copy(&read->vector, &read->lower)) {
        return ERR_MEMORY;
    }
    read->done = version_vector_get(&read->lower, actor) >= last;
    if (read->done) {
        return 0;
    }
    const struct version_vector upper = read->upper;
    const bool skips_index = read->canonical.skips_index;
    struct version_entry end = {.actor = actor, .counter = last};
    read->upper = (struct version_vector){.entries = &end, .count = 1};
    read->canonical.skips_index = scans;
    int err = append_from_log(load->store, read);
    read_park(read);
    read->upper = upper;
    read->canonical.skips_index = skips_index;
    return err;
}

// The rows are cheaper to ask than the postings, and closer to the end of the log. So they narrow
// the rest of the read to two ranges: the stream's new events, and the chunks that they lack.
static int append_newer_events(struct stream_load *load)
{
    struct read *read = load->read;
    struct later_events later = {.actor = load->cached.last_id.actor,
                                 .after = load->cached.last_id.counter};
    struct news_search rest;
    // A later series may use the same numbers again.
    if (find_unfinished(load, &rest) != 1 || rest.actor != later.actor ||
        !rows_find_later(load->store, load->name, load->cached.last_number, &later)) {
        return append_from_log(load->store, read);
    }
    const uint64_t end = version_vector_get(&read->upper, later.actor);
    if (later.first > 0) {
        int err = append_range(load, later.first, later.last < end ? later.last : end,
                               later.are_adjacent);
        if (err || !read->done || is_step_full(load)) {
            read->done = is_limit_reached(load);
            return err;
        }
    }
    return append_range(load, later.indexed + 1, end, true);
}

// --- Storing an entry --------------------------------------------------------------------------

// Returns NULL if there is no memory.
static struct block *compress_slices(struct bytes slices)
{
    size_t bound = compress_bound(slices.length);
    uint8_t *state = malloc(compress_state_bytes() + bound);
    if (!state) {
        return NULL;
    }
    uint8_t *out = state + compress_state_bytes();
    size_t length = compress_block(state, slices, out, bound);
    struct block *block = block_new(BLOCK_SLICES, length);
    if (block) {
        memcpy(block->data, out, length);
        block->length = length;
    }
    free(state);
    return block;
}

// Returns false if the events are not worth caching, or if there is no memory. The block begins
// with the events that are cached already.
static bool set_events(struct cached_stream *cached, const struct block *block)
{
    if (block->events < EVENTS_MIN || block->length > 2 * BLOCK_BYTES_MAX) {
        return false;
    }
    assert(block->length > cached->plain_length);
    const struct bytes added =
        bytes_of(block->data + cached->plain_length, block->length - cached->plain_length);
    for (struct bytes rest = added; rest.length > 0;) {
        struct slice slice;
        int err = slice_next(&rest, &slice);
        assert(err == 0);
        cached->first_counter = cached->first_counter > 0 ? cached->first_counter : slice.first;
        cached->last_id =
            (struct event_id){.counter = slice.first + slice.count - 1, .actor = slice.actor};
    }
    const uint64_t counters = cached->last_id.counter - cached->first_counter + 1;
    if (counters / COUNTERS_PER_EVENT_MIN < block->events) {
        return false;
    }
    struct block *old = cached->compressed;
    const size_t tail_length = cached->tail_length + added.length;
    bool extends = old && tail_length <= compressed_head(cached).length / COMPRESSED_PER_TAIL_BYTE;
    cached->compressed =
        extends ? join_bytes(block_bytes(old), added) : compress_slices(block_bytes(block));
    cached->tail_length = extends ? tail_length : 0;
    block_unref(old);
    cached->plain_length = block->length;
    cached->events_count = block->events;
    cached->last_number = slices_last_number(added);
    return cached->compressed != NULL;
}

// A limit or a highest number may have left out events after the last one.
static int set_covered(struct stream_load *load)
{
    const struct read *read = load->read;
    struct cached_stream *cached = &load->cached;
    const struct version_vector upper = series_of(&read->upper);
    bool is_limited = load->number_max < UINT64_MAX || is_limit_reached(load);
    if (read->done && !is_limited) {
        return version_vector_copy(&cached->covered, &upper);
    }
    version_vector_clear(&cached->covered);
    if (version_vector_merge_before(&cached->covered, &upper, cached->last_id)) {
        return ERR_MEMORY;
    }
    return version_vector_raise(&cached->covered, cached->last_id.actor, cached->last_id.counter);
}

static void cache_step(struct stream_load *load)
{
    const struct block *block = load->read->block;
    struct cached_stream *cached = &load->cached;
    if (!block || (block->events != cached->events_count && !set_events(cached, block)) ||
        set_covered(load)) {
        return;
    }
    cached->gone_serial = load->read->view.hides_by;
    numbered_names_add(load->store->numbered_names, load->name); // the table may have forgotten it
    stream_cache_put(load->store->readers->streams, &load->key, cached);
    readers_fit_streams(load->store);
}

// --- The step ----------------------------------------------------------------------------------

static int load_step(struct stream_load *load)
{
    struct read *read = load->read;
    if (find_entry(load) && !is_prefix_of_read(load)) {
        stream_cache_remove(load->store->readers->streams, &load->key);
        cached_stream_deinit(&load->cached);
    }
    if (!load->cached.compressed) {
        return read_step_canonical(load->store, read, &read->canonical);
    }
    const bool is_complete = complete_from_memory(load);
    int err = deliver_events(load);
    return err || is_complete ? err : append_newer_events(load);
}

int read_step_stream(struct store *store, struct read *read)
{
    assert(read->kind == READ_CANONICAL);
    struct stream_load load;
    if (!load_init(&load, store, read)) {
        return read_step_canonical(store, read, &read->canonical);
    }
    int err = load_step(&load);
    if (err == 0 && !read->canonical.has_skipped_plain) {
        cache_step(&load);
    }
    load_deinit(&load);
    return err;
}

// With an older serial, the search of the removals might read the disk.
int read_step_cached_stream(struct store *store, struct read *read)
{
    const size_t bytes_max = store->config.quick_load_bytes_max;
    struct stream_load load;
    int result = STREAM_NEEDS_READER;
    if (load_init(&load, store, read) && find_entry(&load) &&
        load.cached.plain_length <= bytes_max && load.cached.gone_serial == read->view.hides_by &&
        is_prefix_of_read(&load) && complete_from_memory(&load)) {
        result = deliver_events(&load);
    }
    if (result == 0) {
        cache_step(&load);
    }
    load_deinit(&load);
    return result;
}
