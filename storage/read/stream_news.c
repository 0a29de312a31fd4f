// A ring has a note for each name in each chunk. The notes of one bucket are linked backwards, so a
// search stops at the first note that is too old. Searches follow the log, so a node without loads
// pays nothing, and each chunk is decoded once for all streams.
//
// Each chunk names the end of its predecessor. That proves that the notes lack no chunk: after any
// gap, whatever its cause, they begin anew. They hold no events, so removals do not concern them.
// A removal drops the recent blocks that it touches, and the caller then does not find those.
//
// For NEWS_OF_ALL, the log is like one strand whose counters are the ordinals.

#include "storage/read/stream_news.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/numbered/numbered.h"
#include "storage/read/steps.h"

enum {
    NOTES_MIN = 8,
    NOTES_MAX = 1 << 16,
    BEHIND_CHUNKS_MAX = 1024, // loads are then too rare to pay for following
    PASSED_CHUNK_WORK = 128,
    SEARCHED_NOTES_MAX = 512,
};

struct note {
    uint64_t previous; // the number of its bucket's previous note
    uint64_t last;     // the chunk's last counter
    uint64_t ordinal;
    uint32_t offset;
    uint32_t hash;
};

struct stream_news {
    pthread_mutex_t lock;
    enum news_scope scope;
    uint64_t seed;
    uint64_t ordinal; // of the last chunk that was looked at
    uint16_t actor;
    uint64_t after;  // the notes cover the actor's counters above this one
    uint64_t last;   // up to this one
    uint64_t oldest; // notes are numbered from 1; those from here to `next` are valid
    uint64_t next;
    size_t capacity;
    struct note *notes; // each at its number's remainder
    uint64_t *buckets;  // the number of each one's newest note
    struct buffer scratch;
};

static const size_t NOTE_BYTES = sizeof(struct note) + sizeof(uint64_t);

struct stream_news *stream_news_new(enum news_scope scope, uint64_t bytes_max, uint64_t seed)
{
    struct stream_news *news = malloc(sizeof *news);
    if (!news) {
        return NULL;
    }
    *news = (struct stream_news){
        .scope = scope, .seed = seed, .oldest = 1, .next = 1, .capacity = NOTES_MIN};
    while (news->capacity < NOTES_MAX && 2 * news->capacity * NOTE_BYTES <= bytes_max) {
        news->capacity *= 2;
    }
    pthread_mutex_init(&news->lock, NULL);
    news->notes = calloc(news->capacity, sizeof *news->notes);
    news->buckets = calloc(news->capacity, sizeof *news->buckets);
    if (!news->notes || !news->buckets) {
        stream_news_free(news);
        return NULL;
    }
    return news;
}

void stream_news_free(struct stream_news *news)
{
    if (news) {
        pthread_mutex_destroy(&news->lock);
        buffer_deinit(&news->scratch);
        free(news->notes);
        free(news->buckets);
        free(news);
    }
}

static struct note *note_at(const struct stream_news *news, uint64_t number)
{
    assert(news->oldest <= number && number < news->next);
    return &news->notes[number & (news->capacity - 1)];
}

static uint32_t hash_of(const struct stream_news *news, struct bytes name)
{
    return (uint32_t)hash64_keyed(name, news->seed);
}

static uint64_t *bucket_of(const struct stream_news *news, uint32_t hash)
{
    return &news->buckets[hash & (news->capacity - 1)];
}

// --- Following ---------------------------------------------------------------------------------

static void add_note(struct stream_news *news, struct note note)
{
    uint64_t *bucket = bucket_of(news, note.hash);
    const struct note *newest = *bucket >= news->oldest ? note_at(news, *bucket) : NULL;
    if (newest && newest->ordinal == note.ordinal && newest->hash == note.hash) {
        return;
    }
    if (news->next - news->oldest == news->capacity) {
        news->after = note_at(news, news->oldest)->last;
        news->oldest++;
    }
    note.previous = *bucket;
    *bucket = news->next++;
    *note_at(news, *bucket) = note;
}

// Returns the work. A chunk that is too large to decode here leaves a gap.
static uint64_t follow_chunk(struct stream_news *news, const struct chunk_header *header,
                             const struct block *block, size_t offset)
{
    const struct bytes chunk =
        bytes_of(block->data + offset, CHUNK_HEADER_LENGTH + (size_t)header->encoded_length);
    const bool is_of_all = news->scope == NEWS_OF_ALL;
    const bool has_no_names = is_of_all && (header->flags & CHUNK_HAS_SYSTEM);
    struct bytes body = {0};
    if (!has_no_names &&
        ((!is_of_all && header->actor < SERIES_ACTOR_MIN) || chunk_work(header) > NEWS_WORK_MAX ||
         chunk_body(header, chunk, &news->scratch, &body))) {
        return PASSED_CHUNK_WORK;
    }
    assert(header->gone == 0 && offset <= UINT32_MAX);
    const uint16_t actor = is_of_all ? 0 : header->actor;
    const uint64_t previous = is_of_all ? news->ordinal - 1 : header->prev;
    if (actor != news->actor || previous != news->last) {
        news->actor = actor;
        news->after = previous;
        news->oldest = news->next;
    }
    news->last = is_of_all ? news->ordinal : chunk_last(header);
    struct note note = {.last = news->last, .ordinal = news->ordinal, .offset = (uint32_t)offset};
    while (body.length > 0) {
        struct event event;
        event_next_trusted(&body, &event);
        note.hash = hash_of(news, event.name);
        add_note(news, note);
    }
    return has_no_names ? PASSED_CHUNK_WORK : chunk_work(header);
}

static uint64_t follow_block(struct stream_news *news, const struct block *block, uint64_t work)
{
    size_t offset = 0;
    for (uint64_t ordinal = block->ordinal_first; offset < block->length && work < NEWS_WORK_MAX;
         ordinal++) {
        struct chunk_header header;
        chunk_header_load(block->data + offset, &header);
        if (ordinal > news->ordinal) {
            news->ordinal = ordinal;
            work += follow_chunk(news, &header, block, offset);
        }
        offset += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    }
    return work;
}

// A block that a removal of another name has dropped may still be among the store's newest.
static struct block *find_block(const struct stream_news *news, struct store *store)
{
    struct block *block = recent_find(&store->recent, news->ordinal + 1);
    return block || news->scope == NEWS_OF_SERIES ? block
                                                  : recent_find(&store->news, news->ordinal + 1);
}

static void follow_recent(struct stream_news *news, struct store *store, uint64_t ordinal)
{
    if (ordinal > news->ordinal + BEHIND_CHUNKS_MAX) {
        news->ordinal = ordinal;
    }
    for (uint64_t work = 0; news->ordinal < ordinal && work < NEWS_WORK_MAX;) {
        struct block *block = find_block(news, store);
        if (block) {
            work = follow_block(news, block, work);
            block_unref(block);
        } else {
            news->ordinal++;
            work += PASSED_CHUNK_WORK;
        }
    }
}

// --- Searching ---------------------------------------------------------------------------------

static bool search_notes(const struct stream_news *news, struct news_search *search)
{
    if (search->actor != news->actor || search->after < news->after || search->last > news->last) {
        return false;
    }
    const uint32_t hash = hash_of(news, search->name);
    uint64_t number = *bucket_of(news, hash);
    uint64_t found = 0; // colliding names can give a chunk several notes of one name
    search->places_count = 0;
    for (unsigned i = 0; number >= news->oldest && note_at(news, number)->last > search->after;
         i++) {
        const struct note *note = note_at(news, number);
        const bool is_wanted = note->hash == hash && note->ordinal != found;
        if (i == SEARCHED_NOTES_MAX || (is_wanted && search->places_count == NEWS_PLACES_MAX)) {
            return false;
        }
        if (is_wanted) {
            found = note->ordinal;
            search->places[search->places_count++] = (struct news_place){found, note->offset};
        }
        number = note->previous;
    }
    return true;
}

bool stream_news_find(struct stream_news *news, struct store *store, uint64_t ordinal,
                      struct news_search *search)
{
    assert(news->scope == NEWS_OF_ALL ? search->actor == 0 : search->actor >= SERIES_ACTOR_MIN);
    assert(search->after < search->last);
    pthread_mutex_lock(&news->lock);
    follow_recent(news, store, ordinal);
    bool is_complete = search_notes(news, search);
    pthread_mutex_unlock(&news->lock);
    return is_complete;
}

bool news_walk_next(struct news_walk *walk)
{
    const struct news_search *search = walk->search;
    assert(!walk->has_failed);
    if (walk->taken_count == search->places_count) {
        return false;
    }
    const struct news_place place = search->places[search->places_count - ++walk->taken_count];
    if (place.ordinal > walk->ordinal_max) {
        return false;
    }
    block_unref(walk->block);
    walk->block = recent_find(&walk->store->recent, place.ordinal);
    if (!walk->block) {
        walk->has_failed = true;
        return false;
    }
    struct chunk_header *header = &walk->header;
    chunk_header_load(walk->block->data + place.offset, header);
    assert(search->actor == 0 || header->actor == search->actor);
    const struct bytes chunk = bytes_of(walk->block->data + place.offset,
                                        CHUNK_HEADER_LENGTH + (size_t)header->encoded_length);
    walk->work += chunk_work(header);
    walk->has_failed =
        walk->work > NEWS_WORK_MAX || chunk_body(header, chunk, &walk->scratch, &walk->body) != 0;
    return !walk->has_failed;
}

void news_walk_deinit(struct news_walk *walk)
{
    block_unref(walk->block);
    buffer_deinit(&walk->scratch);
}

uint64_t stream_news_bytes(struct stream_news *news)
{
    pthread_mutex_lock(&news->lock);
    uint64_t used = news->next - 1 < news->capacity ? news->next - 1 : news->capacity;
    uint64_t bytes = used * NOTE_BYTES + news->scratch.capacity;
    pthread_mutex_unlock(&news->lock);
    return bytes;
}
