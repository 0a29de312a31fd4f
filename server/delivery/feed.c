// Follows the log, one chunk at a time. Matching pauses while a reader that it has woken has not
// skipped yet. So each reader is at its first match, or at a gap, before the feed can lose either,
// and a reader that then has to read from the store does not begin far back.
//
// A reader that loses a match must read by itself, which costs far more than its share of the feed.
// So a full feed waits for the loop to send, and it loads the chunks that leave the store's cache
// meanwhile. That is one scan for all readers, whatever their filters are.
//
// A chunk with holes makes a gap, because the feed cannot tell whom the missing events concern. So
// does a backlog that is too long to load. The feed then continues after the newest chunk, because
// all readers will read up to there anyway.

#include "server/delivery/feed.h"

#include <assert.h>

#include "proto/model/numbered/numbered.h"
#include "storage/store.h"

enum {
    CHUNK_WORK = 8,
    BYTES_PER_WORK = 256,
    // A mark costs about as much as storing a hundred events. So with many readers each one reports
    // its progress less often.
    EVENTS_PER_MARK_MIN = 1024,
    READERS_PER_TURN = 24, // a busy loop serves at least so many
    YIELD_ROUNDS_MAX = 4,
    YIELD_TURNS_MIN = 16,
    // A feed that cannot keep up must not delay its readers without bound. Few readers are also
    // quicker by themselves, if the index helps them.
    LOADED_CHUNKS_PER_READER = 1024,
    LOADED_CHUNKS_MAX = 65536,
};

// Without memory the vector stays lower, which only delays stable order.
static void leave_out_all(struct feed *feed)
{
    (void)!version_vector_merge(&feed->left_out, store_port_shown(feed->port));
}

void feed_init(struct feed *feed, struct store_port *port, struct step_budget *budget,
               size_t bytes_max, uint64_t seed)
{
    uint64_t ordinal = store_port_causal(port)->ordinal + 1;
    *feed = (struct feed){
        .port = port,
        .budget = budget,
        .bytes_max = bytes_max,
        .head = {.first = ordinal, .ordinal = ordinal},
    };
    filter_table_init(&feed->table, seed);
    list_init(&feed->backlog);
    list_init(&feed->chunks.list);
    list_init(&feed->idle);
    list_init(&feed->watching);
    list_init(&feed->bounded);
    list_init(&feed->matched);
    list_init(&feed->at_gap);
    list_init(&feed->reminded);
    leave_out_all(feed);
}

void feed_deinit(struct feed *feed)
{
    assert(feed->readers_count == 0 && feed->chunks.bytes == 0);
    assert(feed->load.state != LOAD_PENDING);
    filter_table_deinit(&feed->table);
    read_deinit(&feed->load.read);
    version_vector_deinit(&feed->left_out);
    block_unref(feed->current.source.block);
    buffer_deinit(&feed->current.scratch);
    buffer_deinit(&feed->chunks.body);
    version_vector_deinit(&feed->head.passed);
    version_vector_deinit(&feed->before_gap.passed);
    selection_scratch_deinit(&feed->scratch);
    version_vector_deinit(&feed->passed);
    buffer_deinit(&feed->merged);
}

// --- Gaps --------------------------------------------------------------------------------------

static void close_block(struct feed *feed)
{
    block_unref(feed->current.source.block);
    feed->current.source.block = NULL;
}

// A load that is in the store must come back first.
static void drop_load(struct feed *feed)
{
    if (feed->load.state == LOAD_DONE) {
        read_deinit(&feed->load.read);
    }
    feed->load.state = feed->load.state == LOAD_PENDING ? LOAD_PENDING : LOAD_NONE;
}

static void leave_gap(struct feed *feed)
{
    uint64_t ordinal_next = store_port_causal(feed->port)->ordinal + 1;
    assert(ordinal_next >= feed->head.ordinal);
    struct version_vector reused = feed->before_gap.passed;
    version_vector_clear(&reused);
    feed->before_gap = feed->head;
    feed->head = (struct arrival_point){ordinal_next, ordinal_next, reused};
    feed->is_inside_slot = false;
    feed->restart_ordinal = 0;
    leave_out_all(feed);
    close_block(feed);
    drop_load(feed);
    list_append_all(&feed->at_gap, &feed->idle);
    list_append_all(&feed->at_gap, &feed->watching);
    list_append_all(&feed->at_gap, &feed->reminded);
}

void feed_restart(struct feed *feed)
{
    feed->restart_ordinal = store_port_causal(feed->port)->ordinal + 1;
}

int feed_copy_passed(const struct feed *feed, struct version_vector *passed_out)
{
    int err = version_vector_copy(passed_out, &feed->left_out);
    return err ? err : version_vector_merge(passed_out, &feed->head.passed);
}

// --- Blocks ------------------------------------------------------------------------------------

// Readers of everything lose nothing by reading the store themselves.
static bool is_worth_loading(const struct feed *feed)
{
    uint64_t behind = store_port_causal(feed->port)->ordinal + 1 - feed->head.ordinal;
    return !filter_table_is_empty(&feed->table) && behind <= LOADED_CHUNKS_MAX &&
           behind <= (uint64_t)feed->readers_count * LOADED_CHUNKS_PER_READER;
}

struct read *feed_begin_load(struct feed *feed)
{
    struct feed_load *load = &feed->load;
    if (load->state != LOAD_WANTED) {
        return NULL;
    }
    assert(!feed->current.source.block);
    read_deinit(&load->read);
    read_init(&load->read, READ_SHOWN);
    load->read.shown.ordinal = feed->head.ordinal;
    load->read.shown.ordinal_end = store_port_causal(feed->port)->ordinal;
    load->state = LOAD_PENDING;
    return &load->read;
}

void feed_end_load(struct feed *feed)
{
    assert(feed->load.state == LOAD_PENDING);
    feed->load.state = LOAD_DONE;
}

static void open_loaded(struct feed *feed)
{
    struct read *read = &feed->load.read;
    struct feed_chunk *current = &feed->current;
    current->source = (struct shown_chunks){
        .block = read->block, .end = read->block->length, .is_stale = read->shown.has_removed};
    current->gone_serial = read->view.hides_by;
    current->removed = (const void *)read->shown.removed.data;
    read->block = NULL;
    feed->load.state = LOAD_NONE;
}

enum opening { BLOCK_OPEN, BLOCK_LOADING, BLOCK_MISSING };

// A stale block does not tell which of its events are removed, so it comes last.
static enum opening open_block(struct feed *feed)
{
    struct feed_chunk *current = &feed->current;
    struct feed_load *load = &feed->load;
    bool has_tried = load->state == LOAD_DONE && load->read.shown.ordinal == feed->head.ordinal;
    if (has_tried && load->read.block) {
        open_loaded(feed);
        return BLOCK_OPEN;
    }
    drop_load(feed);
    current->gone_serial = store_port_gone_serial(feed->port);
    current->removed = NULL;
    bool is_found = store_find_shown(feed->port, feed->head.ordinal, &current->source);
    if ((is_found && !current->source.is_stale) || has_tried || !is_worth_loading(feed)) {
        return is_found ? BLOCK_OPEN : BLOCK_MISSING;
    }
    close_block(feed);
    load->state = load->state == LOAD_PENDING ? LOAD_PENDING : LOAD_WANTED;
    return BLOCK_LOADING;
}

// --- One chunk ---------------------------------------------------------------------------------

static size_t encoded_length(const struct chunk_header *header)
{
    return CHUNK_HEADER_LENGTH + (size_t)header->encoded_length;
}

// Decodes the chunk at the head, and looks its events up. ERR_MEMORY, ERR_CORRUPT.
static int begin_chunk(struct feed *feed, int64_t *work)
{
    struct feed_chunk *current = &feed->current;
    const uint8_t *encoded = current->source.block->data + current->source.offset;
    chunk_header_load(encoded, &current->header);
    *work -= CHUNK_WORK;
    if (filter_table_is_empty(&feed->table)) {
        return 0;
    }
    feed->chunks.decodes_count++;
    int err = chunk_body(&current->header, bytes_of(encoded, encoded_length(&current->header)),
                         &current->scratch, &current->body);
    if (err) {
        return err;
    }
    struct bytes rest = current->body;
    for (unsigned i = 0; i < current->header.count; i++) {
        event_next_trusted(&rest, &current->events[i]);
    }
    *work -= (int64_t)(current->body.length / BYTES_PER_WORK);
    filter_table_look_up(&feed->table, current->events, current->header.count,
                         current->header.timestamp_ms, work);
    return 0;
}

// Returns NULL without memory.
static struct live_chunk *keep_chunk(struct feed *feed, bool needs_source)
{
    const struct feed_chunk *current = &feed->current;
    struct live_chunk *chunk = live_chunk_new(&feed->chunks, &feed->head, &current->header);
    if (!chunk) {
        return NULL;
    }
    uint64_t unknown = current->source.is_stale ? UINT64_MAX : 0;
    chunk->removed = current->removed ? *current->removed : unknown;
    chunk->arrival = current->removed || current->source.is_stale ? 0 : current->source.arrival;
    chunk->is_stale = current->source.is_stale;
    chunk->gone_serial = current->gone_serial;
    if (needs_source) {
        live_chunk_keep_source(chunk, current->source.block, current->source.offset,
                               current->source.end);
    }
    if (current->body.length > 0 && live_chunk_keep_body(chunk, current->body)) {
        live_chunk_unref(chunk);
        return NULL;
    }
    return chunk;
}

// Without memory, the readers are woken all the same, and read the match from the store.
static void add_match(struct feed *feed, struct match_queue *queue, struct live_chunk *chunk,
                      uint64_t positions)
{
    list_append_all(&feed->matched, &queue->waiting);
    if (!chunk || match_queue_push(queue, chunk, positions)) {
        match_queue_drop_before(queue, feed->head.ordinal);
        queue->complete_from = feed->head.ordinal + 1;
    } else if (list_is_empty(&queue->backlog_link)) {
        list_append(&feed->backlog, &queue->backlog_link);
    }
}

static void add_matches(struct feed *feed, int64_t *work)
{
    const struct chunk_header *header = &feed->current.header;
    bool is_for_everything = feed->everything && !(header->flags & CHUNK_HAS_SYSTEM) &&
                             feed->everything->complete_from <= feed->head.ordinal;
    uint64_t positions;
    struct table_filter *entry = filter_table_take_match(&feed->table, &positions);
    if (!entry && !is_for_everything) {
        return;
    }
    struct live_chunk *chunk = keep_chunk(feed, is_for_everything);
    if (is_for_everything) {
        add_match(feed, feed->everything, chunk, chunk_positions(header));
    }
    for (; entry; entry = filter_table_take_match(&feed->table, &positions)) {
        add_match(feed, container_of(entry, struct match_queue, entry), chunk, positions);
        *work -= 1;
    }
    live_chunk_unref(chunk);
}

// Moves the head past the chunk. ERR_MEMORY.
static int end_chunk(struct feed *feed)
{
    struct feed_chunk *current = &feed->current;
    const struct chunk_header *header = &current->header;
    current->body = (struct bytes){0};
    if (version_vector_raise(&feed->head.passed, header->actor, chunk_last(header))) {
        return ERR_MEMORY;
    }
    feed->head.ordinal++;
    feed->events_count += header->count;
    if (header->actor >= SERIES_ACTOR_MIN) {
        feed->is_inside_slot = header->open > 0;
    }
    current->source.arrival++;
    current->removed = current->removed ? current->removed + 1 : NULL;
    current->source.offset += encoded_length(header);
    if (current->source.offset == current->source.end) {
        close_block(feed);
    }
    return 0;
}

// --- Advancing ---------------------------------------------------------------------------------

// A full feed frees a quarter at once, because that visits every queue with matches.
static size_t excess_bytes(const struct feed *feed)
{
    size_t kept = feed->bytes_max / 4 * 3;
    return feed->chunks.bytes > kept ? feed->chunks.bytes - kept : 0;
}

static void give_up_oldest(struct feed *feed)
{
    size_t excess = excess_bytes(feed);
    uint64_t ordinal = 0;
    LIST_FOR_EACH(&feed->chunks.list, link)
    {
        const struct live_chunk *chunk = container_of(link, struct live_chunk, link);
        size_t bytes = chunk->bytes + (size_t)chunk->references * MATCH_BYTES;
        ordinal = chunk->before.ordinal + 1;
        if (bytes >= excess) {
            break;
        }
        excess -= bytes;
    }
    LIST_FOR_EACH(&feed->backlog, link)
    {
        match_queue_drop_before(container_of(link, struct match_queue, backlog_link), ordinal);
    }
}

// Readers of everything do not count, because they can go on from the store's cache.
static void become_full(struct feed *feed)
{
    uint32_t readers = 0;
    LIST_FOR_EACH(&feed->backlog, link)
    {
        const struct match_queue *queue = container_of(link, struct match_queue, backlog_link);
        readers += queue == feed->everything ? 0 : queue->readers_count;
    }
    if (readers == 0) {
        give_up_oldest(feed);
        return;
    }
    feed->is_full = true;
    feed->yields_left = YIELD_TURNS_MIN + readers / READERS_PER_TURN * YIELD_ROUNDS_MAX;
}

void feed_make_room(struct feed *feed, bool has_unsent)
{
    if (feed->is_full && excess_bytes(feed) > 0) {
        if (has_unsent && feed->yields_left > 0) {
            feed->yields_left--;
            return;
        }
        give_up_oldest(feed);
    }
    feed->is_full = false;
}

static void remind_idle_readers(struct feed *feed)
{
    uint64_t period = (uint64_t)feed->readers_count * EVENTS_PER_MARK_MIN;
    period = period > PROGRESS_EVENTS ? period : PROGRESS_EVENTS;
    LIST_FOR_EACH(&feed->idle, link)
    {
        const struct feed_reader *reader = container_of(link, struct feed_reader, feed_link);
        if (feed->events_count - reader->idle_since < period) {
            return;
        }
        list_remove(link);
        list_append(&feed->reminded, link);
    }
}

// Returns false if the feed has caught up, or must wait.
static bool match_chunk(struct feed *feed, int64_t *work)
{
    uint64_t ordinal_end = store_port_causal(feed->port)->ordinal + 1;
    if (!feed_is_confirming(feed)) {
        if (feed->restart_ordinal > 0 ||
            (feed->readers_count == 0 && feed->head.ordinal < ordinal_end)) {
            leave_gap(feed);
            return true;
        }
        if (feed->head.ordinal == ordinal_end) {
            return false;
        }
        if (!feed->is_full && feed->chunks.bytes > feed->bytes_max) {
            become_full(feed);
        }
        if (feed->is_full) {
            return false;
        }
        enum opening opening = feed->current.source.block ? BLOCK_OPEN : open_block(feed);
        if (opening == BLOCK_LOADING) {
            return false;
        }
        if (opening == BLOCK_MISSING || begin_chunk(feed, work) != 0) {
            leave_gap(feed);
            return true;
        }
    }
    if (!filter_table_confirm(&feed->table, work)) {
        return true;
    }
    add_matches(feed, work);
    if (end_chunk(feed) != 0) {
        leave_gap(feed);
    } else if (feed->head.ordinal == ordinal_end) {
        feed_remind(feed, FEED_WAIT_CHUNKS);
    }
    remind_idle_readers(feed);
    return true;
}

static struct feed_reader *end_wait(struct feed_reader *reader)
{
    feed_stop_waiting(reader);
    return reader;
}

struct feed_reader *feed_advance(struct feed *feed, int64_t *work)
{
    while (*work > 0) {
        if (!list_is_empty(&feed->matched)) {
            return end_wait(container_of(feed->matched.next, struct feed_reader, queue_link));
        }
        if (!list_is_empty(&feed->at_gap)) {
            return end_wait(container_of(feed->at_gap.next, struct feed_reader, feed_link));
        }
        if (!match_chunk(feed, work)) {
            break;
        }
    }
    return NULL;
}

struct feed_reader *feed_take_reminded(struct feed *feed)
{
    struct list_node *link = list_first(&feed->reminded);
    return link ? end_wait(container_of(link, struct feed_reader, feed_link)) : NULL;
}
