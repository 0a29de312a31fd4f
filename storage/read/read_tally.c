// Counts the events that retention policies limit, without copying them. A whole chunk of which
// every event matches is counted from its header; only the others are decoded.

#include <stdlib.h>

#include "proto/base/list.h"
#include "proto/model/removal/ttl.h"
#include "storage/read/source.h"
#include "storage/read/steps.h"
#include "storage/store_state.h"

struct tallying {
    struct read_state state;
    struct chunk_source *source;
    struct filter_cache *cache;
    struct buffer scratch;
};

static void tallying_free(struct read_state *state)
{
    struct tallying *tallying = container_of(state, struct tallying, state);
    source_close(tallying->source);
    filter_cache_free(tallying->cache);
    buffer_deinit(&tallying->scratch);
    free(tallying);
}

static int tallying_open(struct store *store, struct read *read)
{
    struct tallying *tallying = calloc(1, sizeof *tallying);
    if (!tallying) {
        return ERR_MEMORY;
    }
    tallying->state.free = tallying_free;
    read->state = &tallying->state;
    tallying->cache = filter_cache_new(read->filter, store->config.seed);
    if (!tallying->cache) {
        return ERR_MEMORY;
    }
    return source_open(store, read->filter, &read->lower, &read->upper, read->view.hides_by,
                       &tallying->source);
}

static int tally_append(struct buffer *out, const struct tally *tally, struct bytes name)
{
    int err = buffer_append(out, bytes_of(tally, sizeof *tally));
    return err ? err : buffer_append(out, name);
}

// `tally` has the positions of the matching events, and no bytes yet.
static int append_decoded(struct read *read, struct tally tally, struct bytes body, bool has_bytes)
{
    uint64_t counter = tally.first;
    for (uint64_t left = tally.positions; left != 0; left >>= 1, counter++) {
        struct event event;
        if (event_next(&body, &event)) {
            return ERR_CORRUPT;
        }
        if (!(left & 1)) {
            continue;
        }
        tally.bytes += has_bytes ? (uint32_t)event.encoded.length : 0;
        const struct tally single = {.first = counter,
                                     .positions = 1,
                                     .timestamp_ms = tally.timestamp_ms,
                                     .bytes = (uint32_t)event.encoded.length,
                                     .actor = tally.actor,
                                     .name_length = (uint16_t)event.name.length,
                                     .has_ttl =
                                         read->tally.tells_events && event_due_ms(&event, 1) != 0};
        if (read->tally.tells_events && tally_append(&read->tally.tallies, &single, event.name)) {
            return ERR_MEMORY;
        }
    }
    return read->tally.tells_events ? 0
                                    : tally_append(&read->tally.tallies, &tally, bytes_of(NULL, 0));
}

static int tally_chunk(struct read *read, struct tallying *tallying,
                       const struct source_chunk *chunk)
{
    const struct chunk_header *header = &chunk->header;
    bool is_system = (header->flags & CHUNK_HAS_SYSTEM) != 0;
    if (chunk->positions == 0 || (is_system && !filter_wants_system(read->filter)) ||
        filter_excludes_time(read->filter, header->timestamp_ms)) {
        return 0;
    }
    struct tally tally = {.first = header->first,
                          .positions = chunk->positions,
                          .timestamp_ms = header->timestamp_ms,
                          .actor = header->actor};
    bool is_matched = (chunk->is_exact_match && !filter_has_conditions(read->filter)) ||
                      (!is_system && filter_is_everything(read->filter));
    if (is_matched && chunk->positions == chunk_positions(header) && !read->tally.tells_events) {
        tally.bytes = header->plain_length;
        return tally_append(&read->tally.tallies, &tally, bytes_of(NULL, 0));
    }
    struct bytes body;
    int err = chunk_body(header, chunk->chunk, &tallying->scratch, &body);
    if (err) {
        return err;
    }
    if (!is_matched) {
        tally.positions &= filter_positions(tallying->cache, body, header->count);
    }
    bool has_bytes = header->first > version_vector_get(&read->lower, header->actor);
    return tally.positions == 0 ? 0 : append_decoded(read, tally, body, has_bytes);
}

// Every chunk that begins below the one at the source's place is passed, whatever its actor.
static int pass_up_to(struct read *read, const struct chunk_header *next)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < read->upper.count; i++) {
        const struct version_entry *entry = &read->upper.entries[i];
        uint64_t passed = next->first - 1 < entry->counter ? next->first - 1 : entry->counter;
        err = version_vector_raise(&read->vector, entry->actor, passed);
    }
    return err;
}

static int tally_chunks(struct read *read, struct tallying *tallying)
{
    for (uint64_t count = 0;;) {
        struct source_chunk chunk;
        int result = source_current(tallying->source, &chunk, &read->reason);
        if (result == SOURCE_END) {
            read->done = true;
            return version_vector_merge(&read->vector, &read->upper);
        }
        if (result == SOURCE_PAUSE) {
            continue; // pass_up_to keeps such runs short, and needs a chunk to do so
        }
        if (result != 0) {
            return result;
        }
        const struct chunk_header *header = &chunk.header;
        if (count++ >= read->tally.chunks_max || read->tally.tallies.length >= read->bytes_max) {
            result = source_verify(tallying->source, &read->reason);
            return result != 0 ? result : pass_up_to(read, header);
        }
        uint64_t upper = version_vector_get(&read->upper, header->actor);
        uint64_t last = chunk_last(header) < upper ? chunk_last(header) : upper;
        result = tally_chunk(read, tallying, &chunk);
        if (result != 0 || (result = version_vector_raise(&read->vector, header->actor, last))) {
            return result;
        }
        source_next(tallying->source);
    }
}

int read_step_tally(struct store *store, struct read *read)
{
    assert(read->kind == READ_TALLY);
    assert(read->filter && read->tally.chunks_max > 0);
    buffer_clear(&read->tally.tallies);
    read->done = false;
    int err = version_vector_copy(&read->vector, &read->lower);
    if (err == 0 && !read->state) {
        err = tallying_open(store, read);
    }
    if (err) {
        return err;
    }
    return tally_chunks(read, container_of(read->state, struct tallying, state));
}
