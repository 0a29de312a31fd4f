// The feed of one loop: it matches each new chunk once against the filters of all readers, keeps
// the matches until they are taken, and wakes only the readers that have some.
//
// All ordinals here count the chunks in the order of delivery (struct causal_view).
//
// feed.c follows the log, feed_reader.c keeps the readers, and feed_take.c makes their blocks.
#pragma once

#include "server/delivery/match_queue.h"
#include "server/delivery/selection.h"
#include "storage/store.h"

struct step_budget;

enum { PROGRESS_EVENTS = 65536 }; // a reader reports its position after so many without a match

// A subscription embeds this. Its `ordinal` is valid also if it does not follow the feed.
struct feed_reader {
    uint64_t ordinal;          // of the next chunk; only feed_move changes it
    struct match_queue *queue; // NULL unless it follows the feed
    uint64_t match;            // the number of its next match
    struct list_node queue_link;
    struct list_node feed_link;
    uint64_t idle_since;    // the feed's `events_count`
    bool seeks_produce_end; // its next item stops at the first end of a produce or slot
};

// The chunk that is being matched. That may take several turns.
struct feed_chunk {
    struct shown_chunks source; // from this chunk on; its block is NULL between runs of chunks
    uint64_t gone_serial;
    const uint64_t *removed; // of this chunk and the next ones, if they were loaded; or NULL
    struct chunk_header header;
    struct buffer scratch;
    struct bytes body; // empty unless it is decoded
    struct event events[CHUNK_EVENTS_MAX];
};

enum load_state {
    LOAD_NONE,
    LOAD_WANTED,
    LOAD_PENDING, // in the store
    LOAD_DONE,
};

// The feed's own read of chunks that have left the store's cache.
struct feed_load {
    enum load_state state;
    struct read read;
};

struct feed {
    struct store_port *port;
    struct step_budget *budget;
    size_t bytes_max; // of `chunks`

    struct filter_table table;
    struct tree queues;             // by the hash of their filters
    uint64_t queues_serial;         // orders equal hashes
    struct match_queue *everything; // needs no decoding, so it is not in the table; may be NULL
    struct list_node backlog;       // queues with matches
    struct live_chunks chunks;

    struct arrival_point head;
    struct arrival_point before_gap; // the head when chunks were last left out
    struct version_vector left_out;  // includes all chunks before the last gap's end, and no others
    uint64_t restart_ordinal;        // see feed_restart; 0: none is due
    bool is_inside_slot;             // the last chunk of a series did not complete its slot
    uint64_t events_count;
    struct feed_chunk current;
    struct feed_load load;
    bool is_full;         // matching pauses until feed_make_room has ended that
    uint32_t yields_left; // turns, while it is full

    uint32_t readers_count;
    struct list_node idle;     // readers, the longest waiting first
    struct list_node watching; // FEED_WAIT_CHUNKS
    struct list_node bounded;  // FEED_WAIT_BOUND
    struct list_node matched;  // woken by a match; linked by `queue_link`
    struct list_node at_gap;   // woken by a gap
    struct list_node reminded; // woken for any other reason

    // scratch
    struct selection_scratch scratch;
    struct version_vector passed;
    struct buffer merged;
};

// `bytes_max` bounds the matches that wait.
void feed_init(struct feed *feed, struct store_port *port, struct step_budget *budget,
               size_t bytes_max, uint64_t seed);
void feed_deinit(struct feed *feed); // no reader may follow it, and no load be in the store

// Whether the chunk at the head is partly matched.
static inline bool feed_is_confirming(const struct feed *feed)
{
    return feed->current.body.length > 0;
}

// Whether a removal may have taken an event of the match. It must then be read from the store.
static inline bool feed_is_stale(const struct feed *feed, const struct match_queue *queue,
                                 uint64_t number)
{
    const struct match *match = match_queue_at(queue, number);
    const struct filter *filter = queue == feed->everything ? NULL : queue->filter;
    return live_chunk_is_stale(match->chunk, feed->port, filter, match->positions);
}

// Returns the next reader that is woken by a match or a gap, and matches new chunks to find one.
// The caller must let it skip before the next call. Lowers the budget `work`, as in filter_table.h.
// Returns NULL if the feed has reached the port's ordinal, is full or needs a load, or if the
// budget has run out.
struct feed_reader *feed_advance(struct feed *feed, int64_t *work);

// Call it once a turn. A full feed yields while the loop has work that may take matches, but only
// for a few rounds of its readers. Otherwise it gives up its oldest matches, and goes on.
void feed_make_room(struct feed *feed, bool has_unsent);

// Returns a read that the caller must submit to the store, or NULL.
struct read *feed_begin_load(struct feed *feed);
void feed_end_load(struct feed *feed); // the read has come back

// Sets the vector to the events of the chunks before the head. ERR_MEMORY.
int feed_copy_passed(const struct feed *feed, struct version_vector *passed_out) MUST_CHECK;

// Returns the next reader that is woken for another reason, or NULL.
struct feed_reader *feed_take_reminded(struct feed *feed);

// Leaves out all chunks up to the port's ordinal, and forgets which events have passed. Call it
// when the hidden events have changed.
void feed_restart(struct feed *feed);

// --- Readers -----------------------------------------------------------------------------------

void feed_reader_init(struct feed_reader *reader);

// Collects the filter's matches for the reader, whose ordinal must be after the port's. ERR_MEMORY.
int feed_follow(struct feed *feed, struct feed_reader *reader, struct filter *filter) MUST_CHECK;
void feed_unfollow(struct feed *feed, struct feed_reader *reader); // also if it does not follow

// Raises the reader's ordinal. That may free the chunks that it has passed.
void feed_move(struct feed_reader *reader, uint64_t ordinal);

enum feed_outlook {
    FEED_NOTHING, // the reader is at the head
    FEED_MATCH,   // its next chunk can be taken
    FEED_LOST,    // a match was given up, or may have removed events: read from the store
    FEED_GAP,     // the next chunks were not matched: read from the store
};

// Moves the reader past the chunks without a match. Sets *passed_out to events that it has now
// passed, or to NULL. That vector is valid until the next call for this feed.
enum feed_outlook feed_skip(struct feed *feed, struct feed_reader *reader,
                            const struct version_vector **passed_out);

enum feed_wait {
    FEED_WAIT_MATCH,  // also woken by a gap, and now and then to report its progress
    FEED_WAIT_CHUNKS, // also woken whenever the feed has caught up, and by feed_remind
    FEED_WAIT_BOUND,  // woken by feed_remind alone
};

// Does nothing if the reader is already waiting. Waking ends the wait.
void feed_wait(struct feed *feed, struct feed_reader *reader, enum feed_wait wait);
void feed_stop_waiting(struct feed_reader *reader);

static inline bool feed_reader_is_waiting(const struct feed_reader *reader)
{
    return !list_is_empty(&reader->feed_link);
}

// Wakes all readers with this wait.
void feed_remind(struct feed *feed, enum feed_wait wait);

// --- Taking ------------------------------------------------------------------------------------

struct feed_item {
    struct block_part part; // with a reference for the caller; its block is NULL without events
    bool ends_slot;         // no transaction continues in a later item
    bool ends_produce;      // no later item has a match of the same produce or slot; false: unknown
    uint64_t ordinal_next;  // after the item
    const struct version_vector *passed; // up to there; valid until the next call for this feed
};

// These two make the item at the reader's ordinal, and do not move the reader. Their errors are
// ERR_MEMORY and ERR_CORRUPT.

// Takes slices. The outlook must be FEED_MATCH.
int feed_take_slices(struct feed *feed, const struct feed_reader *reader,
                     struct feed_item *item_out) MUST_CHECK;

// For a reader of everything: takes published chunks, if that is cheaper than slices. Works with
// any outlook while the store caches the chunk, and returns FEED_NOT_CACHED otherwise.
enum { FEED_NOT_CACHED = 1 };
int feed_take_chunks(struct feed *feed, const struct feed_reader *reader,
                     struct feed_item *item_out) MUST_CHECK;

bool feed_is_cached(struct feed *feed, const struct feed_reader *reader); // its next chunk

// --- Canonical order ---------------------------------------------------------------------------

// Whether the feed still has all of the reader's matches from its ordinal to the head.
bool feed_is_complete(const struct feed *feed, const struct feed_reader *reader);

// Moves such a reader past the matches that the cursor includes. Returns whether any are left.
bool feed_pass_cursor(struct feed *feed, struct feed_reader *reader,
                      const struct version_vector *cursor);

// Merges such a reader's matches above `lower` and inside `upper` into canonical order. Sets
// *block_out to NULL if no event is in that range. Returns false if the events must be read from
// the store instead, because they are too large, may have been removed, or need more memory.
bool feed_merge(struct feed *feed, const struct feed_reader *reader,
                const struct version_vector *lower, const struct version_vector *upper,
                struct block **block_out);
