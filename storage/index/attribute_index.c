// Postings collect in a tail, which becomes a segment when it is full or old. The head says how
// many segments count, and which events they cover; a start adds all later events again.
//
// The head never covers more than the stored state of the index of names. A start compares that
// state with the log, and empties the disk if they differ. So does a release that knows nothing of
// attributes. After a run of such a release, the head is therefore right or gone.
//
// Head: format (1), seed (8), the digest of the keys that are left out (8), segments (4), vector.

#include <assert.h>
#include <sys/param.h>

#include "proto/base/planted.h"
#include "storage/index/internal.h"

enum {
    HEAD_FORMAT = 1,
    HEAD_FIXED_LENGTH = 21,
    MEMORY_PER_POSTING =
        64, // a posting takes 12 to 28 bytes, and up to 16 more while it is written
    SEGMENT_POSTINGS_MAX = IS_CHECKED ? 24 : 1 << 19,
    CHUNK_POSTINGS_MAX = 2 * CHUNK_EVENTS_MAX * ATTRIBUTES_MAX, // with a margin
    // A start should not have to add many more events again than for the names.
    OLD_TAIL_EVENTS = IS_CHECKED ? 64 : 3 << 16,
    OLD_HEAD_EVENTS = IS_CHECKED ? 16 : 1 << 14, // if none has a posting
    CLEARED_PER_STEP = 1024,
};

void attribute_index_init(struct attribute_index *attributes, uint64_t memory_bytes_max)
{
    *attributes = (struct attribute_index){
        .segment_postings =
            (uint32_t)MIN(memory_bytes_max / MEMORY_PER_POSTING + 1, SEGMENT_POSTINGS_MAX),
    };
    pthread_mutex_init(&attributes->lock, NULL);
}

void attribute_index_deinit(struct attribute_index *attributes)
{
    attribute_keys_deinit(&attributes->unindexed);
    attribute_tail_unref(attributes->tail);
    buffer_deinit(&attributes->next_key);
    buffer_deinit(&attributes->segments);
    version_vector_deinit(&attributes->written);
    version_vector_deinit(&attributes->vector);
    pthread_mutex_destroy(&attributes->lock);
}

uint64_t attribute_index_bytes(const struct attribute_index *attributes)
{
    return attribute_tail_bytes(attributes->tail) + attributes->segments.capacity;
}

static uint32_t segments_count(const struct attribute_index *attributes)
{
    return (uint32_t)(attributes->segments.length / sizeof(struct attribute_segment));
}

static void drop_tail(struct attribute_index *attributes)
{
    attribute_tail_unref(attributes->tail);
    attributes->tail = NULL;
    attributes->tail_postings = 0;
    attributes->tail_events = 0;
    attributes->is_full = false;
}

// --- Opening -------------------------------------------------------------------------------------

static void forget_all(struct attribute_index *attributes)
{
    drop_tail(attributes);
    buffer_clear(&attributes->segments);
    buffer_clear(&attributes->next_key);
    version_vector_clear(&attributes->written);
    version_vector_clear(&attributes->vector);
    attributes->is_head_stale = false;
    attributes->phase = ATTRIBUTES_CLEARING;
}

static int load_head(struct index *index, struct buffer *room)
{
    struct attribute_index *attributes = &index->attributes;
    struct bytes head;
    int err = attribute_value_get(index->disk, ATTRIBUTE_HEAD_KEY, room, &head);
    if (err) {
        return err;
    }
    if (head.length < HEAD_FIXED_LENGTH || head.data[0] != HEAD_FORMAT ||
        load_be64(head.data + 9) != attributes->unindexed.digest) {
        return ERR_VERSION;
    }
    attributes->seed = load_be64(head.data + 1);
    const uint32_t count = load_be32(head.data + 17);
    struct bytes rest = bytes_of(head.data + HEAD_FIXED_LENGTH, head.length - HEAD_FIXED_LENGTH);
    err = version_vector_decode(&rest, &attributes->written);
    if (!err && !version_vector_includes(&index->state.vector, &attributes->written)) {
        return ERR_CORRUPT;
    }
    for (uint32_t number = 0; !err && number < count; number++) {
        struct attribute_segment segment;
        err = attribute_segment_load(index->disk, number, room, &segment);
        if (!err) {
            err = buffer_append(&attributes->segments, bytes_of(&segment, sizeof segment));
        }
    }
    return err ? err : version_vector_copy(&attributes->vector, &attributes->written);
}

// Puts the deletions of up to `count` keys into the batch, and notes the next key or the end.
static int list_outdated(struct index *index, struct disk_batch *batch, unsigned count)
{
    struct attribute_index *attributes = &index->attributes;
    struct buffer *next = &attributes->next_key;
    struct disk_iterator *keys;
    int err = disk_iterator_open(index->disk, INDEX_POSTINGS, DISK_READ_POINT, &keys);
    if (err) {
        return err;
    }
    disk_iterator_seek(keys, next->length > 0 ? buffer_bytes(next) : ATTRIBUTE_HEAD_KEY);
    buffer_clear(next);
    for (; disk_iterator_is_valid(keys) && attribute_index_has_key(disk_iterator_key(keys));
         disk_iterator_next(keys)) {
        if (count-- == 0) {
            err = buffer_append(next, disk_iterator_key(keys));
            break;
        }
        disk_batch_delete(batch, INDEX_POSTINGS, disk_iterator_key(keys));
    }
    err = err ? err : disk_iterator_status(keys);
    disk_iterator_close(keys);
    return err;
}

static void end_clearing_if_done(struct attribute_index *attributes)
{
    if (attributes->next_key.length == 0) {
        attributes->phase = attributes->unindexed.has_all ? ATTRIBUTES_OFF : ATTRIBUTES_ADDING;
    }
}

static int load_or_begin(struct index *index)
{
    struct attribute_index *attributes = &index->attributes;
    struct buffer room = {0};
    forget_all(attributes);
    int err = load_head(index, &room);
    buffer_deinit(&room);
    if (!err) {
        attributes->phase = ATTRIBUTES_ADDING;
        return 0;
    }
    forget_all(attributes);
    attributes->seed = hash64_keyed(ATTRIBUTE_HEAD_KEY, index->seed);
    if (err != ERR_MEMORY) {
        err = list_outdated(index, NULL, 0);
    }
    if (!err) {
        end_clearing_if_done(attributes);
    }
    return err == ERR_MEMORY ? err : 0; // the first write meets any other error again
}

int index_attributes_open(struct index *index, const char *const *unindexed)
{
    assert(index->attributes.phase == ATTRIBUTES_CLOSED);
    int err = attribute_keys_init(&index->attributes.unindexed, unindexed);
    return err ? err : load_or_begin(index);
}

int index_attributes_open_like(struct index *index, const struct index *first)
{
    assert(index->attributes.phase == ATTRIBUTES_CLOSED);
    struct attribute_keys *keys = &index->attributes.unindexed;
    *keys = first->attributes.unindexed;
    keys->patterns = (struct buffer){0};
    int err = buffer_append(&keys->patterns, buffer_bytes(&first->attributes.unindexed.patterns));
    return err ? err : load_or_begin(index);
}

int index_attributes_reload(struct index *index)
{
    return index->attributes.phase == ATTRIBUTES_CLOSED ? 0 : load_or_begin(index);
}

// --- Adding --------------------------------------------------------------------------------------

uint64_t index_attributes_reached(const struct index *index, uint16_t actor)
{
    return version_vector_get(&index->attributes.vector, actor);
}

bool index_attributes_find_lag(const struct index *index, struct event_id *reached)
{
    const struct version_vector *names = &index->added.vector;
    struct event_id lowest = {.counter = UINT64_MAX};
    for (uint32_t i = 0; index->attributes.phase == ATTRIBUTES_ADDING && i < names->count; i++) {
        const uint16_t actor = names->entries[i].actor;
        const struct event_id id = {index_attributes_reached(index, actor), actor};
        if (id.counter < names->entries[i].counter && event_id_compare(id, *reached) > 0 &&
            event_id_compare(id, lowest) < 0) {
            lowest = id;
        }
    }
    *reached = lowest;
    return lowest.actor != 0;
}

// Moves the watermark, and with it the end of the tail's postings.
static int show_to_readers(struct attribute_index *attributes, struct event_id last,
                           unsigned events)
{
    pthread_mutex_lock(&attributes->lock);
    int err = version_vector_raise(&attributes->vector, last.actor, last.counter);
    attributes->tail_postings = attributes->tail ? attributes->tail->postings_count : 0;
    attributes->tail_events += events;
    pthread_mutex_unlock(&attributes->lock);
    return err;
}

int index_attributes_pass(struct index *index, uint16_t actor, uint64_t last)
{
    return show_to_readers(&index->attributes, (struct event_id){last, actor}, 1);
}

static bool is_next(const struct index *index, const struct chunk_header *header)
{
    const uint64_t reached = index_attributes_reached(index, header->actor);
    return index->attributes.phase == ATTRIBUTES_ADDING && header->prev <= reached &&
           chunk_last(header) > reached;
}

int index_attributes_add_bare(struct index *index, const struct chunk_header *header)
{
    const struct event_id last = {chunk_last(header), header->actor};
    return is_next(index, header) ? show_to_readers(&index->attributes, last, header->count) : 0;
}

// The tail has room for the rest of the indexer's step after it is due to be written.
static int begin_tail(struct attribute_index *attributes)
{
    const uint32_t due = attributes->segment_postings;
    struct attribute_tail *tail =
        attribute_tail_new(due + due / 4 + CHUNK_POSTINGS_MAX, attribute_segment_bits(due));
    pthread_mutex_lock(&attributes->lock);
    attributes->tail = tail;
    pthread_mutex_unlock(&attributes->lock);
    return tail ? 0 : ERR_MEMORY;
}

// Puts an event's postings after the tail's, and raises *count. Sets `is_full` if they do not fit.
static int stage_event(struct attribute_index *attributes, struct bytes pairs, unsigned position,
                       uint32_t *count)
{
    size_t left = 0;
    int err = attributes_begin(&pairs, &left);
    for (; !err && left > 0; left--) {
        struct attribute attribute;
        err = attributes_next(&pairs, &attribute);
        if (err || attribute_keys_have(&attributes->unindexed, attribute.key)) {
            continue;
        }
        if (!attributes->tail && begin_tail(attributes)) {
            return ERR_MEMORY;
        }
        struct attribute_tail *tail = attributes->tail;
        if (tail->postings_count + *count == tail->capacity) {
            attributes->is_full = true;
            return 0;
        }
        struct tail_posting *posting = &tail->postings[tail->postings_count + (*count)++];
        posting->hash = attribute_hash(attributes->seed, attribute.key, attribute.value);
        posting->event = position;
    }
    assert(err == 0); // event_next has checked them
    return 0;
}

int index_attributes_add(struct index *index, const struct chunk_header *header, struct bytes body)
{
    struct attribute_index *attributes = &index->attributes;
    if (!is_next(index, header) || attributes->is_full) {
        return 0;
    }
    uint32_t count = 0;
    for (unsigned position = 0; !chunk_is_empty(header) && position < header->count; position++) {
        struct event event;
        event_next_trusted(&body, &event);
        if (event.attributes.length == 0 || (header->gone >> position & 1)) {
            continue;
        }
        int err = stage_event(attributes, event.attributes, position, &count);
        if (err || attributes->is_full) {
            return err;
        }
    }
    if (count > 0) {
        attribute_tail_add_chunk(attributes->tail, (struct event_id){header->first, header->actor},
                                 count);
    }
    return show_to_readers(attributes, (struct event_id){chunk_last(header), header->actor},
                           header->count);
}

// --- Writing -------------------------------------------------------------------------------------

static bool is_head_due(const struct index *index)
{
    return index->attributes.is_head_stale &&
           version_vector_includes(&index->state.vector, &index->attributes.written);
}

// An old tail waits for a part of the names, so that the head can follow at once.
static bool is_tail_due(const struct index *index)
{
    const struct attribute_index *attributes = &index->attributes;
    if (attributes->tail_postings >= (attributes->is_full ? 1 : attributes->segment_postings)) {
        return true;
    }
    return attributes->tail_events >= (attributes->tail ? OLD_TAIL_EVENTS : OLD_HEAD_EVENTS) &&
           version_vector_includes(&index->state.vector, &attributes->vector);
}

bool index_attributes_want_write(const struct index *index)
{
    return index->attributes.phase == ATTRIBUTES_CLEARING || is_head_due(index) ||
           is_tail_due(index);
}

static int put_head(const struct attribute_index *attributes, struct disk_batch *batch)
{
    uint8_t fixed[HEAD_FIXED_LENGTH] = {HEAD_FORMAT};
    store_be64(fixed + 1, attributes->seed);
    store_be64(fixed + 9, attributes->unindexed.digest);
    store_be32(fixed + 17, segments_count(attributes));
    struct buffer head = {0};
    int err = buffer_append(&head, bytes_of(fixed, sizeof fixed));
    if (!err) {
        err = version_vector_encode(&attributes->written, &head);
    }
    if (!err) {
        err = attribute_value_put(batch, ATTRIBUTE_HEAD_KEY, &head);
    }
    buffer_deinit(&head);
    return err;
}

static int write_head(struct index *index, struct disk_batch *batch)
{
    int err = put_head(&index->attributes, batch);
    if (!err) {
        err = disk_write(index->disk, batch);
    }
    index->attributes.is_head_stale = err != 0;
    return err;
}

// The head is the first key to go, so a start goes on after a crash.
static int clear_some(struct index *index, struct disk_batch *batch)
{
    int err = list_outdated(index, batch, CLEARED_PER_STEP);
    if (!err) {
        err = disk_write(index->disk, batch);
    }
    if (err) {
        buffer_clear(&index->attributes.next_key);
        return err;
    }
    end_clearing_if_done(&index->attributes);
    return 0;
}

static int write_tail(struct index *index)
{
    struct attribute_index *attributes = &index->attributes;
    struct attribute_segment segment = {.number = segments_count(attributes),
                                        .events = attributes->tail_events};
    const size_t length = attributes->tail_postings > 0 ? sizeof segment : 0;
    struct version_vector written = {0};
    int err = version_vector_copy(&written, &attributes->vector);
    if (!err && length > 0) {
        err = attribute_segment_write(index->disk, attributes->tail, &segment);
    }
    pthread_mutex_lock(&attributes->lock);
    if (!err) {
        err = buffer_append(&attributes->segments, bytes_of(&segment, length));
    }
    if (!err) {
        drop_tail(attributes);
    }
    pthread_mutex_unlock(&attributes->lock);
    if (err) {
        version_vector_deinit(&written);
        return err;
    }
    version_vector_deinit(&attributes->written);
    attributes->written = written;
    attributes->is_head_stale = true;
    return 0;
}

int index_attributes_write(struct index *index)
{
    assert(index_attributes_want_write(index));
    const bool is_clearing = index->attributes.phase == ATTRIBUTES_CLEARING;
    int err = is_clearing || is_head_due(index) ? 0 : write_tail(index);
    if (err || (!is_clearing && !is_head_due(index))) {
        return err;
    }
    struct disk_batch *batch = disk_batch_new(index->disk);
    if (!batch) {
        return ERR_MEMORY;
    }
    err = is_clearing ? clear_some(index, batch) : write_head(index, batch);
    disk_batch_free(batch);
    return err;
}

int index_attributes_write_all(struct index *index)
{
    int err = index->attributes.tail_events > 0 ? write_tail(index) : 0;
    return err || !is_head_due(index) ? err : index_attributes_write(index);
}
