// The key of a copy has the event's id, and its value is the event's data. Copies are never
// deleted: these events are few, and the strand's record says whether a copy still counts.

#include "storage/commit/access_copies.h"

#include "proto/model/namespace.h"
#include "storage/commit/commit.h"
#include "storage/store_state.h"

#define META_ACCESS "access/"

struct copy_key {
    uint8_t bytes[sizeof META_ACCESS - 1 + EVENT_ID_KEY_LENGTH];
};

static struct bytes key_of(struct event_id id, struct copy_key *key)
{
    memcpy(key->bytes, META_ACCESS, sizeof META_ACCESS - 1);
    event_id_encode_key(id, key->bytes + sizeof META_ACCESS - 1);
    return bytes_of(key->bytes, sizeof key->bytes);
}

int access_copies_add(struct store *store, const struct chunk_header *header, struct bytes chunk)
{
    assert(header->flags & CHUNK_HAS_SYSTEM);
    struct buffer scratch = {0};
    struct bytes body;
    int err = chunk_body(header, chunk, &scratch, &body);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        struct event event;
        struct copy_key key;
        event_next_trusted(&body, &event);
        if (bytes_equal(event.name, bytes_of_text(ACCESS_NAMESPACE))) {
            struct event_id id = {.counter = header->first + i, .actor = header->actor};
            disk_batch_put(store->commit->batch, LOG_META, key_of(id, &key), event.data);
        }
    }
    buffer_deinit(&scratch);
    return err;
}

int access_copies_add_missing(void *context, struct bytes space, struct event_id id,
                              struct bytes data)
{
    struct store *store = context;
    struct copy_key key;
    struct buffer copy = {0};
    assert(bytes_equal(space, bytes_of_text(ACCESS_NAMESPACE)));
    int result = disk_get(store->log, LOG_META, key_of(id, &key), &copy);
    buffer_deinit(&copy);
    if (result != DISK_NOT_FOUND) {
        return result;
    }
    disk_batch_put(store->commit->batch, LOG_META, key_of(id, &key), data);
    return 0;
}

static int visit_copy(struct store *store, struct event_id id, store_event_found *found,
                      void *context)
{
    struct copy_key key;
    struct buffer copy = {0};
    int result = disk_get(store->log, LOG_META, key_of(id, &key), &copy);
    if (result == 0) {
        result = found(context, bytes_of_text(ACCESS_NAMESPACE), id, buffer_bytes(&copy));
    } else if (result == DISK_NOT_FOUND) {
        result = 0;
    }
    buffer_deinit(&copy);
    return result;
}

int access_copies_visit(struct store *store, struct event_id first, store_event_found *found,
                        void *context)
{
    struct chunk_place place;
    int result = strand_get(store->log, first, &place);
    if (result == STRAND_NONE || (result == 0 && place.record.is_hollow)) {
        return 0;
    }
    if (result != 0 && result != ERR_CORRUPT) {
        return result;
    }
    // If the record is damaged too, some events may be visited twice, which changes no access.
    uint64_t last = result == 0 ? place.record.last : first.counter + CHUNK_EVENTS_MAX - 1;
    for (struct event_id id = first; id.counter <= last; id.counter++) {
        int err = visit_copy(store, id, found, context);
        if (err) {
            return err;
        }
    }
    return 0;
}
