// Building a commit: appended runs become chunks, and chunks of other nodes are taken over, in
// blocks of memory and in the batch that is about to be written.
//
// Runs of encoded events are handled, never single ones: a chunk's body is a view of the append's
// own bytes wherever its runs lie back to back, and is copied only when several appends share a
// chunk. Only a produce with events of MQTT's folders is walked, and cut where they begin and end:
// readers take or skip a chunk as a whole, so it never mixes the system's events with others.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/compress.h"
#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/namespace.h"
#include "proto/model/events/thin_chunk.h"
#include "storage/change_copies.h"
#include "storage/commit/commit.h"
#include "storage/removal/sweep.h"
#include "storage/removal/ttl_list.h"

struct head *head_touch(struct store *store, uint16_t actor)
{
    struct commit_undo *undo = store->commit->undo;
    struct head *head = heads_get(&store->commit->heads, actor);
    if (head == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < undo->heads_count; i++) {
        if (undo->heads[i].actor == actor) {
            return head;
        }
    }
    if (undo->heads_count == undo->heads_capacity) {
        size_t capacity = undo->heads_capacity == 0 ? 4 : undo->heads_capacity * 2;
        struct head *heads = realloc(undo->heads, capacity * sizeof *heads);
        if (heads == NULL) {
            return NULL;
        }
        undo->heads = heads;
        undo->heads_capacity = capacity;
    }
    undo->heads[undo->heads_count++] = *head;
    return head;
}

static int blocks_add(struct store *store, struct block *block)
{
    if (store->commit->blocks_count == store->commit->blocks_capacity) {
        size_t capacity =
            store->commit->blocks_capacity == 0 ? 16 : store->commit->blocks_capacity * 2;
        struct block **blocks = realloc(store->commit->blocks, capacity * sizeof *blocks);
        if (blocks == NULL) {
            return ERR_MEMORY;
        }
        store->commit->blocks = blocks;
        store->commit->blocks_capacity = capacity;
    }
    store->commit->blocks[store->commit->blocks_count++] = block;
    return 0;
}

// Makes room for a chunk of at most `length` bytes at the end of the builder's block.
static int builder_reserve(struct builder *builder, size_t length)
{
    if (builder->block != NULL && builder->block->capacity - builder->block->length >= length) {
        return 0;
    }
    size_t capacity = builder->bytes_left + length;
    if (capacity > BLOCK_BYTES_MAX) {
        capacity = length > BLOCK_BYTES_MAX ? length : BLOCK_BYTES_MAX;
    }
    struct block *block = block_new(BLOCK_CHUNKS, capacity);
    if (block == NULL) {
        return ERR_MEMORY;
    }
    if (blocks_add(builder->store, block) != 0) {
        block_unref(block);
        return ERR_MEMORY;
    }
    block->ordinal_first = builder->store->commit->ordinal + 1;
    builder->block = block;
    return 0;
}

static int list_chunk(struct store *store, const struct chunk_header *header, struct bytes chunk)
{
    struct disk_batch *batch = store->commit->batch;
    bool is_unlisted = false;
    if (header->flags & CHUNK_HAS_SYSTEM) {
        int err = sweep_list_timers(store, batch, header, chunk, &is_unlisted);
        if (err) {
            return err;
        }
        if (is_unlisted && header->actor < SERIES_ACTOR_MIN) {
            sweep_note_mqtt(store, batch);
        }
        if (is_unlisted) {
            removal_chunks_add_timers(batch, header, &store->commit->totals);
        } else {
            strand_list_system_chunk(batch, (struct event_id){header->first, header->actor});
        }
    }
    sweep_note_chunk(store, batch, header, is_unlisted);
    return 0;
}

// Puts the chunk that stands at the end of the builder's block into the batch and moves its head.
static int builder_put(struct builder *builder, const struct chunk_header *header, size_t length)
{
    struct store *store = builder->store;
    const uint8_t *chunk = builder->block->data + builder->block->length - length;
    struct head *head = head_touch(store, header->actor);
    if (head == NULL) {
        return ERR_MEMORY;
    }
    assert(header->prev == head->last || IS_PLANTED(PLANTED_IGNORE_PREV));
    assert(header->first > head->last && chunk_last(header) <= COUNTER_MAX);
    head->last = chunk_last(header);
    head->hash = chunk_hash(chunk);
    if (header->timestamp_ms > head->timestamp_ms_max) {
        head->timestamp_ms_max = header->timestamp_ms;
    }
    store->commit->ordinal++;
    if (holdback_add(&store->commit->holdback, header, store->commit->ordinal,
                     builder->block->length - length)) {
        return ERR_MEMORY;
    }
    strand_put_unlisted_chunk(store->commit->batch, header, bytes_of(chunk, length),
                              head->timestamp_ms_max, store->commit->ordinal);
    store->commit->must_write = true;
    store->commit->has_thin_chunk |= header->gone != 0;
    int result = list_chunk(store, header, bytes_of(chunk, length));
    if (result != 0) {
        return result;
    }
    builder->block->chunks++;
    builder->block->events += chunk_events(header);
    store->commit->totals.chunks++;
    store->commit->totals.events += chunk_events(header);
    store->commit->totals.system_events += chunk_system_events(header);
    store->commit->totals.bytes += header->plain_length;
    if (builder->has_ttl || (header->flags & CHUNK_HAS_SYSTEM)) { // parked events may have a TTL
        int err = ttl_list_add(store->ttl, store->commit->batch, header, bytes_of(chunk, length));
        if (err) {
            return err;
        }
    }
    if (!(header->flags & CHUNK_HAS_SYSTEM)) {
        return 0;
    }
    if (change_copies_add(store->commit->batch, header, bytes_of(chunk, length))) {
        return ERR_MEMORY;
    }
    return commit_add_removals(store, header, bytes_of(chunk, length));
}

// Makes room for a chunk of this node of at most `length` bytes and begins its header.
static int builder_begin_chunk(struct builder *builder, size_t length,
                               struct chunk_header *header_out)
{
    struct store *store = builder->store;
    const struct head *head = head_touch(store, store->config.actor);
    if (head == NULL || builder_reserve(builder, length) != 0) {
        return ERR_MEMORY;
    }
    assert(store->config.actor != 0);
    *header_out = (struct chunk_header){.flags = builder->flags,
                                        .actor = store->config.actor,
                                        .prev = head->last,
                                        .prev_hash = head->hash,
                                        .timestamp_ms = builder->now_ms};
    return 0;
}

// What a chunk is appended through: the builder's block, which is not to grow, for
// builder_begin_chunk has made room for `length` bytes.
static struct buffer builder_view(const struct builder *builder, size_t length)
{
    struct block *block = builder->block;
    assert(block->capacity - block->length >= length);
    return (struct buffer){
        .data = block->data, .length = block->length, .capacity = block->capacity};
}

// The chunk was appended through `out`, a view of the builder's block: it is put into the batch.
static int builder_end_chunk(struct builder *builder, const struct chunk_header *header,
                             const struct buffer *out, size_t consumed)
{
    struct block *block = builder->block;
    assert(out->data == block->data && out->length <= block->capacity);
    size_t length = out->length - block->length;
    block->length = out->length;
    builder->bytes_left -= consumed < builder->bytes_left ? consumed : builder->bytes_left;
    return builder_put(builder, header, length);
}

int builder_close_chunk(struct builder *builder, uint32_t open)
{
    struct chunk_header header;
    if (builder->count == 0) {
        return 0;
    }
    size_t need = CHUNK_HEADER_LENGTH + compress_bound(builder->body.length);
    int result = builder_begin_chunk(builder, need, &header);
    if (result != 0) {
        return result;
    }
    header.count = builder->count;
    header.first = builder->first;
    header.open = open;
    struct buffer out = builder_view(builder, need);
    void *state = builder->store->commit->compress_state;
    bool may_compress = chunk_is_worth_compressing(builder->body);
    result = chunk_append(&out, &header, builder->body, may_compress ? state : NULL);
    if (result != 0) {
        return result;
    }
    builder->count = 0;
    return builder_end_chunk(builder, &header, &out, builder->body.length);
}

// Adds bytes to the open chunk's body: in place when they follow it in memory, else by copying.
static int builder_extend_body(struct builder *builder, struct bytes run)
{
    struct buffer *scratch = &builder->store->commit->body;
    if (builder->count == 0) {
        builder->body = run;
        return 0;
    }
    if (builder->body.data + builder->body.length == run.data) {
        builder->body.length += run.length;
        return 0;
    }
    if (builder->body.data != scratch->data) {
        buffer_clear(scratch);
        if (buffer_append(scratch, builder->body) != 0) {
            return ERR_MEMORY;
        }
    }
    if (buffer_append(scratch, run) != 0) {
        return ERR_MEMORY;
    }
    builder->body = buffer_bytes(scratch);
    return 0;
}

// Makes a chunk of a run that came compressed.
static int builder_add_compressed(struct builder *builder, struct append_run run,
                                  const uint8_t *bytes, uint32_t open)
{
    struct chunk_header header;
    size_t need = CHUNK_HEADER_LENGTH + (size_t)run.compressed_length;
    int result = builder_begin_chunk(builder, need, &header);
    if (result != 0) {
        return result;
    }
    header.count = run.count;
    header.first = builder->store->commit->clock + 1;
    header.open = open;
    struct buffer out = builder_view(builder, need);
    result =
        chunk_append_compressed(&out, &header, bytes_of(bytes, run.compressed_length), run.length);
    if (result != 0) {
        return result;
    }
    builder->store->commit->clock += run.count;
    return builder_end_chunk(builder, &header, &out, run.compressed_length);
}

// Adds a plain run to the open chunk, which has room for it.
static int builder_add_plain(struct builder *builder, struct append_run run, const uint8_t *bytes)
{
    if (builder_extend_body(builder, bytes_of(bytes, run.length)) != 0) {
        return ERR_MEMORY;
    }
    if (builder->count == 0) {
        builder->first = builder->store->commit->clock + 1;
    }
    builder->count += run.count;
    builder->store->commit->clock += run.count;
    return 0;
}

static bool run_fits(const struct builder *builder, struct append_run run)
{
    return run.compressed_length == 0 && builder->count + run.count <= CHUNK_EVENTS_MAX &&
           builder->body.length + run.length <= CHUNK_BODY_BYTES_CLOSE;
}

// Adds a run of an append, of which `left` events are not in chunks yet.
static int builder_add_run(struct builder *builder, const struct append *append,
                           struct append_run run, const uint8_t *bytes, uint16_t flags,
                           uint32_t left)
{
    assert(run.count > 0 && run.count <= CHUNK_EVENTS_MAX && run.count <= left);
    if (builder->count > 0 && (flags != builder->flags || !run_fits(builder, run))) {
        bool is_between_produces = left == append->events || append->is_separate;
        int err = builder_close_chunk(builder, is_between_produces ? 0 : left);
        if (err) {
            return err;
        }
    }
    builder->flags = flags;
    uint32_t open = append->is_separate ? 0 : left - run.count;
    return run.compressed_length > 0 ? builder_add_compressed(builder, run, bytes, open)
                                     : builder_add_plain(builder, run, bytes);
}

// Returns the first events of a plain run that are all the system's, or all not, and their flags.
static struct append_run run_front(struct append_run run, const uint8_t *bytes, uint16_t *flags_out)
{
    assert(run.compressed_length == 0);
    struct append_run front = {0};
    for (struct bytes rest = bytes_of(bytes, run.length); rest.length > 0; front.count++) {
        struct event event;
        event_next_trusted(&rest, &event);
        uint16_t flags = namespace_is_system(event.name) ? CHUNK_HAS_SYSTEM : 0;
        if (front.count > 0 && flags != *flags_out) {
            break;
        }
        *flags_out = flags;
        front.length += (uint32_t)event.encoded.length;
    }
    return front;
}

static int builder_add_runs(struct builder *builder, struct append *append, uint16_t flags)
{
    uint32_t left = append->events;
    const uint8_t *at = append->bytes.data;
    append->first = builder->store->commit->clock + !IS_PLANTED(PLANTED_REUSE_COUNTER);
    append->actor = builder->store->config.actor;
    for (uint32_t i = 0; i < append->runs_count; i++) {
        struct append_run rest = append->runs[i];
        do {
            struct append_run run = append->has_mqtt ? run_front(rest, at, &flags) : rest;
            int err = builder_add_run(builder, append, run, at, flags, left);
            if (err) {
                return err;
            }
            left -= run.count;
            at += run.compressed_length > 0 ? run.compressed_length : run.length;
            rest.count -= run.count;
            rest.length -= run.length;
        } while (rest.count > 0);
    }
    assert(left == 0 && at == append->bytes.data + append->bytes.length);
    return 0;
}

static int builder_add_system(struct builder *builder, struct append *append)
{
    int result = builder_close_chunk(builder, 0);
    if (result == 0) {
        result = builder_add_runs(builder, append, CHUNK_HAS_SYSTEM);
    }
    return result == 0 ? builder_close_chunk(builder, 0) : result;
}

int builder_add_produce(struct builder *builder, struct append *append)
{
    const struct store *store = builder->store;
    bool is_system = append->kind == APPEND_SYSTEM;
    uint64_t events = (uint64_t)append->events + (append->system_event.length > 0);
    append->result = store->config.actor == 0                      ? ERR_INVALID
                     : events > COUNTER_MAX - store->commit->clock ? ERR_LIMIT
                                                                   : 0;
    if (append->result != 0) {
        return 0;
    }
    builder->has_ttl |= append->has_ttl;
    int result =
        is_system ? builder_add_system(builder, append) : builder_add_runs(builder, append, 0);
    if (result != 0 || append->system_event.length == 0) {
        return result;
    }
    const struct append_run run = {.length = (uint32_t)append->system_event.length, .count = 1};
    struct append last = {
        .bytes = append->system_event, .runs = &run, .runs_count = 1, .events = 1};
    return builder_add_system(builder, &last);
}

// --- Chunks of other nodes -----------------------------------------------------------------------

// Whether the chunk that is held at this place is of the commit that is being built: it is not on
// the disk yet, and nothing to compare with.
static bool is_pending(const struct store *store, const struct chunk_header *header)
{
    const struct commit_undo *undo = store->commit->undo;
    for (size_t i = 0; i < undo->heads_count; i++) {
        if (undo->heads[i].actor == header->actor) {
            return chunk_last(header) > undo->heads[i].last;
        }
    }
    return false;
}

// Whether this chunk, at or below the head, is the one that is held. 0, STORE_FORK, ERR_*.
static int chunk_is_held(struct store *store, const struct chunk_header *header,
                         struct hash128 hash, const struct head *head)
{
    if (chunk_last(header) == head->last) {
        return hash128_equal(&hash, &head->hash) ? 0 : STORE_FORK;
    }
    if (is_pending(store, header)) {
        return 0;
    }
    struct hash128 held;
    struct chunk_place place;
    commit_begin_reading(store);
    int result = strand_place_of(store, header->actor, chunk_last(header), &place);
    if (result != 0) {
        return result == STRAND_NONE ? STORE_FORK : result;
    }
    if (place.record.is_hollow) {
        return 0; // nothing to compare with
    }
    if (place.record.last != chunk_last(header)) {
        return place.record.is_empty ? 0 : STORE_FORK; // a range keeps only its last hash
    }
    result = strand_chunk_hash(store, header->actor, place.first, &place, &held);
    if (result != 0) {
        return result == ERR_CORRUPT ? 0 : result;
    }
    return hash128_equal(&hash, &held) ? 0 : STORE_FORK;
}

// Whether the chunk can stand on `head`. 0, STORE_GAP, STORE_FORK.
static int chunk_follows(const struct chunk_header *header, const struct head *head)
{
    if (header->prev > head->last) {
        return IS_PLANTED(PLANTED_IGNORE_PREV) ? 0 : STORE_GAP;
    }
    if (chunk_straddles(header, head->last)) {
        return 0; // the sender no longer has the hash to compare with
    }
    if (header->first <= head->last || header->prev < head->last) {
        return STORE_FORK;
    }
    return hash128_equal(&header->prev_hash, &head->hash) ? 0 : STORE_FORK;
}

struct follow {
    struct head held; // the actor's head before them
    struct head head; // with them
    struct chunk_header header;
    struct hash128 hash; // of the last one looked at
    size_t count;
    size_t skip; // so many at the front are held already
};

static int follow_next(struct store *store, struct follow *follow, struct bytes *rest)
{
    struct bytes chunk;
    int result = chunk_next(rest, &follow->header, &chunk);
    if (result != 0) {
        return result;
    }
    if (follow->count == 0) {
        const struct head *known = heads_get(&store->commit->heads, follow->header.actor);
        if (known == NULL) {
            return ERR_MEMORY;
        }
        follow->held = follow->head = *known;
    }
    if (follow->header.actor != follow->head.actor) {
        return ERR_INVALID;
    }
    follow->hash = chunk_hash(chunk.data);
    if (chunk_last(&follow->header) <= follow->head.last) {
        if (follow->skip < follow->count) {
            return ERR_INVALID; // behind one that is not held
        }
        follow->skip++;
    } else {
        result = chunk_follows(&follow->header, &follow->head);
        if (result != 0 && !(result == STORE_FORK && IS_PLANTED(PLANTED_FORK_OVERWRITES))) {
            return result;
        }
        follow->head.last = chunk_last(&follow->header);
        follow->head.hash = follow->hash;
    }
    follow->count++;
    return 0;
}

// Whether these chunks follow what is held of their actor, as a whole: 0, STORE_DUPLICATE (all of
// them are held), STORE_GAP, STORE_FORK, ERR_*. *skip_out: how many at their front are held
// already. Where a chunk follows those its `prev_hash` speaks for them; where none does, the last
// of them is compared with what is held.
static int chunks_follow(struct store *store, const struct append *append, size_t *skip_out)
{
    struct follow follow = {0};
    struct bytes rest = append->bytes;
    while (rest.length > 0) {
        int result = follow_next(store, &follow, &rest);
        if (result != 0) {
            return result;
        }
    }
    if (follow.count == 0) {
        return ERR_INVALID;
    }
    *skip_out = follow.skip;
    if (follow.skip == follow.count) {
        int result = chunk_is_held(store, &follow.header, follow.hash, &follow.held);
        return result != 0 ? result : STORE_DUPLICATE;
    }
    uint64_t clock = store->commit->clock;
    return follow.head.last > clock && follow.head.last - clock > COUNTER_JUMP_MAX ? ERR_LIMIT : 0;
}

static int builder_add_chunk(struct builder *builder, const struct chunk_header *header,
                             struct bytes chunk)
{
    if (builder_reserve(builder, chunk.length) != 0) {
        return ERR_MEMORY;
    }
    memcpy(builder->block->data + builder->block->length, chunk.data, chunk.length);
    builder->block->length += chunk.length;
    if (IS_PLANTED(PLANTED_FORK_OVERWRITES)) {
        struct head *head = head_touch(builder->store, header->actor);
        if (head != NULL) {
            head->last = header->prev; // the last writer wins
        }
    }
    int result = builder_put(builder, header, chunk.length);
    if (result == 0 && chunk_last(header) > builder->store->commit->clock) {
        builder->store->commit->clock = chunk_last(header);
    }
    return result;
}

// Adds a chunk that follows the head. An empty range that begins below the head is cut.
static int builder_add_following(struct builder *builder, const struct chunk_header *header,
                                 struct bytes chunk)
{
    const struct head *head = heads_get(&builder->store->commit->heads, header->actor);
    assert(head != NULL); // follow_next has added it
    if (!chunk_straddles(header, head->last)) {
        return builder_add_chunk(builder, header, chunk);
    }
    struct buffer rest = {0};
    int err = empty_range_append_rest(&rest, header, chunk, head->last, &head->hash);
    if (err) {
        return err;
    }
    struct chunk_header cut;
    chunk_header_load(rest.data, &cut);
    err = builder_add_chunk(builder, &cut, buffer_bytes(&rest));
    buffer_deinit(&rest);
    return err;
}

int builder_add_chunks(struct builder *builder, struct append *append)
{
    struct bytes rest = append->bytes;
    struct chunk_header header;
    struct bytes chunk;
    size_t skip = 0;
    int result = builder_close_chunk(builder, 0);
    if (result != 0) {
        return result;
    }
    builder->has_ttl |= append->has_ttl;
    append->result = chunks_follow(builder->store, append, &skip);
    if (append->result != 0) {
        return 0;
    }
    struct holdback *holdback = &builder->store->commit->holdback;
    chunk_header_load(rest.data, &header);
    result = holdback_set_causes(holdback, header.actor, append->causes);
    if (result == 0 && header.actor == builder->store->config.actor) {
        result = commit_forget_tags(builder->store, append); // the disk had lost these events
    }
    for (size_t i = 0; rest.length > 0 && result == 0; i++) {
        result = chunk_next(&rest, &header, &chunk);
        assert(result == 0);
        // The holes come first, because a removal of the same chunk may have replaced one of them.
        if (i >= skip && header.gone != 0) {
            uint64_t first = header.first + (unsigned)__builtin_ctzll(header.gone);
            const struct done_range range = {header.actor, first, chunk_last(&header)};
            result = commit_add_hole(builder->store, append, range);
        }
        if (i >= skip && result == 0) {
            result = builder_add_following(builder, &header, chunk);
        }
    }
    holdback_clear_causes(holdback);
    return result;
}
