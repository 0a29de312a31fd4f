// A reader's position is an ordinal. While it waits, that position falls behind the head and costs
// nothing. Skipping brings it up to date in one step, with the vector of an arrival point.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "server/delivery/feed.h"
#include "storage/store.h"

// --- Queues ------------------------------------------------------------------------------------

static struct match_queue *find_queue(struct feed *feed, const struct filter *filter, uint64_t hash)
{
    struct tree_node *node = tree_at_or_below(&feed->queues, hash, UINT64_MAX);
    for (; node && node->high == hash; node = node->previous) {
        struct match_queue *queue = container_of(node, struct match_queue, by_filter);
        if (bytes_equal(filter_key(queue->filter), filter_key(filter))) {
            return queue;
        }
    }
    return NULL;
}

// Returns NULL without memory.
static struct match_queue *add_queue(struct feed *feed, struct filter *filter, uint64_t hash)
{
    struct match_queue *queue = calloc(1, sizeof *queue);
    if (!queue) {
        return NULL;
    }
    if (filter_is_everything(filter) && !filter_wants_system(filter)) {
        assert(!feed->everything);
        feed->everything = queue;
    } else if (filter_table_add(&feed->table, &queue->entry, filter)) {
        free(queue);
        return NULL;
    }
    queue->filter = filter_ref(filter);
    queue->complete_from = feed->head.ordinal + feed_is_confirming(feed);
    queue->by_filter = (struct tree_node){.high = hash, .low = ++feed->queues_serial};
    list_init(&queue->waiting);
    list_init(&queue->backlog_link);
    tree_insert(&feed->queues, &queue->by_filter);
    return queue;
}

static void remove_queue(struct feed *feed, struct match_queue *queue)
{
    assert(queue->first == queue->end && list_is_empty(&queue->waiting));
    if (queue == feed->everything) {
        feed->everything = NULL;
    } else {
        filter_table_remove(&feed->table, &queue->entry);
    }
    tree_remove(&feed->queues, &queue->by_filter);
    filter_unref(queue->filter);
    free(queue);
}

// --- Following ---------------------------------------------------------------------------------

void feed_reader_init(struct feed_reader *reader)
{
    *reader = (struct feed_reader){0};
    list_init(&reader->queue_link);
    list_init(&reader->feed_link);
}

int feed_follow(struct feed *feed, struct feed_reader *reader, struct filter *filter)
{
    assert(!reader->queue && reader->ordinal >= feed->head.ordinal + feed_is_confirming(feed));
    uint64_t hash = hash64_keyed(filter_key(filter), feed->table.seed);
    struct match_queue *queue = find_queue(feed, filter, hash);
    reader->queue = queue ? queue : add_queue(feed, filter, hash);
    if (!reader->queue) {
        return ERR_MEMORY;
    }
    reader->match = match_queue_enter(reader->queue);
    feed->readers_count++;
    return 0;
}

void feed_unfollow(struct feed *feed, struct feed_reader *reader)
{
    struct match_queue *queue = reader->queue;
    feed_stop_waiting(reader);
    if (!queue) {
        return;
    }
    reader->queue = NULL;
    feed->readers_count--;
    match_queue_leave(queue, reader->match);
    if (queue->readers_count == 0) {
        remove_queue(feed, queue);
    }
}

// --- Moving ------------------------------------------------------------------------------------

void feed_move(struct feed_reader *reader, uint64_t ordinal)
{
    assert(ordinal >= reader->ordinal);
    reader->ordinal = ordinal;
    if (reader->queue) {
        reader->match = match_queue_pass(reader->queue, reader->match, ordinal);
    }
}

// Returns false if the point cannot be reached from the reader's ordinal.
static bool skip_to(struct feed_reader *reader, const struct arrival_point *point,
                    const struct version_vector **passed_out)
{
    if (reader->ordinal < point->first || reader->ordinal > point->ordinal) {
        return false;
    }
    *passed_out = reader->ordinal < point->ordinal ? &point->passed : NULL;
    reader->ordinal = point->ordinal;
    return true;
}

enum feed_outlook feed_skip(struct feed *feed, struct feed_reader *reader,
                            const struct version_vector **passed_out)
{
    const struct match_queue *queue = reader->queue;
    assert(queue);
    *passed_out = NULL;
    feed_move(reader, reader->ordinal); // it may have been ahead of the feed, or lost matches
    if (reader->ordinal >= feed->head.ordinal) {
        return FEED_NOTHING;
    }
    if (reader->ordinal < queue->complete_from) {
        return FEED_LOST;
    }
    struct live_chunk *next =
        reader->match < queue->end ? match_queue_at(queue, reader->match)->chunk : NULL;
    if (!skip_to(reader, next ? &next->before : &feed->head, passed_out)) {
        (void)skip_to(reader, &feed->before_gap, passed_out);
        return FEED_GAP;
    }
    if (!next) {
        return FEED_NOTHING;
    }
    return feed_is_stale(feed, queue, reader->match) ? FEED_LOST : FEED_MATCH;
}

bool feed_is_complete(const struct feed *feed, const struct feed_reader *reader)
{
    return reader->queue && reader->ordinal >= reader->queue->complete_from &&
           reader->ordinal >= feed->head.first && reader->ordinal >= feed->restart_ordinal;
}

bool feed_pass_cursor(struct feed *feed, struct feed_reader *reader,
                      const struct version_vector *cursor)
{
    assert(feed_is_complete(feed, reader));
    feed_move(reader, reader->ordinal);
    for (uint64_t number = reader->match; number < reader->queue->end; number++) {
        const struct match *match = match_queue_at(reader->queue, number);
        const struct chunk_header *header = &match->chunk->header;
        uint64_t passed = chunk_positions_up_to(header, version_vector_get(cursor, header->actor));
        if (match->positions & ~passed) {
            feed_move(reader, match->chunk->before.ordinal);
            return true;
        }
    }
    if (reader->ordinal < feed->head.ordinal) {
        feed_move(reader, feed->head.ordinal);
    }
    return false;
}

// --- Waiting -----------------------------------------------------------------------------------

static struct list_node *list_of(struct feed *feed, enum feed_wait wait)
{
    switch (wait) {
    case FEED_WAIT_MATCH:
        return &feed->idle;
    case FEED_WAIT_CHUNKS:
        return &feed->watching;
    case FEED_WAIT_BOUND:
        break;
    }
    return &feed->bounded;
}

void feed_wait(struct feed *feed, struct feed_reader *reader, enum feed_wait wait)
{
    if (feed_reader_is_waiting(reader)) {
        return;
    }
    list_append(list_of(feed, wait), &reader->feed_link);
    reader->idle_since = feed->events_count;
    if (wait != FEED_WAIT_BOUND) {
        assert(reader->queue);
        list_append(&reader->queue->waiting, &reader->queue_link);
    }
}

void feed_stop_waiting(struct feed_reader *reader)
{
    list_remove(&reader->queue_link);
    list_remove(&reader->feed_link);
}

void feed_remind(struct feed *feed, enum feed_wait wait)
{
    list_append_all(&feed->reminded, list_of(feed, wait));
}
