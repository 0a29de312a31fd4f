// An entry's block has the facts, the slice and the gaps. Nothing invalidates an entry. Instead,
// each use looks at the names of the removals since the previous use, and at the chunks that have
// arrived with this name. The latter go by ordinal, because a late event may have a lower id.

#include "storage/read/newest.h"

#include <assert.h>

#include "proto/base/limits.h"
#include "proto/model/events/slice.h"
#include "storage/read/readers.h"
#include "storage/read/steps.h"
#include "storage/removal/removed_names.h"

enum { GAPS_BYTES_MAX = 4 * KIB };

struct newest_head {
    struct newest_facts facts;
    size_t slice_length;
};

void newest_deinit(struct newest *newest)
{
    block_unref(newest->data);
    newest->data = NULL;
}

static struct hash128 hash_of(const struct store *store, struct newest_key key)
{
    return hash128_keyed(key.name, store->config.seed + 1 + key.kind);
}

static void unpack_entry(struct block *data, struct log_moment moment, struct newest *newest_out)
{
    struct newest_head head;
    memcpy(&head, data->data, sizeof head);
    const size_t gaps_at = sizeof head + head.slice_length;
    *newest_out = (struct newest){
        .moment = moment,
        .facts = head.facts,
        .slice = bytes_of(data->data + sizeof head, head.slice_length),
        .gaps = bytes_of(data->data + gaps_at, data->length - gaps_at),
        .data = data,
    };
}

static void append_bytes(struct block *block, struct bytes bytes)
{
    if (bytes.length > 0) {
        memcpy(block->data + block->length, bytes.data, bytes.length);
        block->length += bytes.length;
    }
}

// Returns NULL if there is no memory.
static struct block *pack_entry(const struct store *store, const struct newest *newest)
{
    assert(newest->facts.trimmed.gaps.data == NULL);
    const bool is_small = newest->slice.length <= store->config.quick_load_bytes_max;
    const struct newest_head head = {newest->facts, is_small ? newest->slice.length : 0};
    struct block *data =
        block_new(BLOCK_SLICES, sizeof head + head.slice_length + newest->gaps.length);
    if (data) {
        append_bytes(data, bytes_of(&head, sizeof head));
        append_bytes(data, bytes_of(newest->slice.data, head.slice_length));
        append_bytes(data, newest->gaps);
    }
    return data;
}

static void store_entry(struct store *store, const struct hash128 *hash, struct block *data,
                        struct log_moment moment)
{
    const struct cached_stream entry = {
        .compressed = data, .ordinal = moment.ordinal, .gone_serial = moment.gone_serial};
    stream_cache_put(store->readers->streams, hash, &entry);
    readers_fit_streams(store);
}

void newest_put(struct store *store, struct newest_key key, const struct newest *newest)
{
    struct block *data = newest->gaps.length <= GAPS_BYTES_MAX ? pack_entry(store, newest) : NULL;
    if (data) {
        const struct hash128 hash = hash_of(store, key);
        store_entry(store, &hash, data, newest->moment);
        block_unref(data);
    }
}

bool newest_get(struct store *store, struct newest_key key, struct newest *newest_out)
{
    const struct hash128 hash = hash_of(store, key);
    struct cached_stream entry = {0};
    if (!stream_cache_get(store->readers->streams, &hash, &entry)) {
        return false;
    }
    const struct log_moment moment = {entry.ordinal, entry.gone_serial};
    unpack_entry(block_ref(entry.compressed), moment, newest_out);
    cached_stream_deinit(&entry);
    return true;
}

// --- Following the log -------------------------------------------------------------------------

// Returns false at anything but the next number. If no event is left, the floor is unknown.
static bool take_number(struct newest_facts *facts, struct event_id id, const struct event *event)
{
    struct event_number number;
    if (id.actor < SERIES_ACTOR_MIN || !event_number_of(event, &number) ||
        event_id_is_none(facts->last.id) || number.number != facts->last.number + 1 ||
        (facts->has_length && trimmed_length(&facts->trimmed, facts->trimmed.version) == 0)) {
        return false;
    }
    facts->last = (struct row){.id = id, .number = number.number, .time_ms = number.time_ms};
    facts->trimmed.version = number.number;
    facts->trimmed.time_ms = number.time_ms;
    return true;
}

// Replaces `slice` if the chunk has a newer event.
static bool take_chunk(struct newest_key key, const struct news_walk *walk,
                       struct newest_facts *facts, struct buffer *slice)
{
    const struct chunk_header *header = &walk->header;
    uint64_t position = 0;
    struct bytes rest = walk->body;
    for (unsigned i = 0; i < header->count; i++) {
        const struct event_id id = {.counter = header->first + i, .actor = header->actor};
        struct event event;
        event_next_trusted(&rest, &event);
        if (!bytes_equal(event.name, key.name)) {
            continue;
        }
        if (key.kind == NEWEST_NUMBER && !take_number(facts, id, &event)) {
            return false;
        }
        if (key.kind == NEWEST_NUMBER || event_id_compare(id, facts->last.id) > 0) {
            facts->last.id = id;
            position = (uint64_t)1 << i;
        }
    }
    if (position == 0) {
        return true;
    }
    buffer_clear(slice);
    return slices_append(slice, header, walk->body, position) == 0;
}

// Returns false if the recent blocks cannot tell, and then the entry must be dropped.
static bool follow_log(struct store *store, struct newest_key key, uint64_t ordinal,
                       struct newest *newest)
{
    struct news_search search = {
        .name = key.name, .after = newest->moment.ordinal, .last = ordinal};
    struct news_walk walk = {.store = store, .search = &search, .ordinal_max = ordinal};
    struct buffer slice = {0};
    bool is_followed = stream_news_find(store->readers->arrivals, store, ordinal, &search);
    while (is_followed && news_walk_next(&walk)) {
        is_followed = take_chunk(key, &walk, &newest->facts, &slice);
    }
    is_followed = is_followed && !walk.has_failed;
    news_walk_deinit(&walk);
    newest->moment.ordinal = ordinal;
    if (is_followed && slice.length > 0) {
        newest->slice = buffer_bytes(&slice);
        struct block *data = pack_entry(store, newest);
        newest_deinit(newest);
        is_followed = data != NULL;
        if (data) {
            unpack_entry(data, newest->moment, newest);
        }
    }
    buffer_deinit(&slice);
    return is_followed;
}

static bool update_entry(struct store *store, struct newest_key key, struct log_moment moment,
                         struct newest *newest)
{
    const struct hash128 hash = hash_of(store, key);
    if (gone_may_concern_name(store->gone, key.name, newest->moment.gone_serial,
                              moment.gone_serial) ||
        (newest->moment.ordinal < moment.ordinal &&
         !follow_log(store, key, moment.ordinal, newest))) {
        stream_cache_remove(store->readers->streams, &hash);
        return false;
    }
    newest->moment.gone_serial = moment.gone_serial;
    store_entry(store, &hash, newest->data, newest->moment);
    return true;
}

bool newest_get_at(struct store *store, struct newest_key key, struct log_moment moment,
                   struct newest *newest_out)
{
    struct newest newest;
    if (!newest_get(store, key, &newest)) {
        return false;
    }
    const struct log_moment stored = newest.moment;
    const bool is_current =
        stored.gone_serial == moment.gone_serial && stored.ordinal >= moment.ordinal;
    if (!is_current &&
        (stored.gone_serial > moment.gone_serial || !update_entry(store, key, moment, &newest))) {
        newest_deinit(&newest);
        return false;
    }
    *newest_out = newest;
    return true;
}
