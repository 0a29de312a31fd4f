// The key of a copy has the event's id, and the strand's record says whether the copy still counts.
// A copy of access has only the event's data, as in version 1.0.0. The others have the whole event.
// Only the copies of subscriptions are ever deleted, because the other changes are few.

#include "storage/change_copies.h"

#include "proto/model/access/access_event.h"
#include "proto/model/events/namespace.h"
#include "proto/model/removal/policy.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/store_state.h"

#define META_ACCESS "access/"
#define META_CHANGE "change/"

enum { PREFIX_LENGTH = sizeof META_ACCESS - 1 };
static_assert(sizeof META_ACCESS == sizeof META_CHANGE, "the keys have one length");

struct copy_key {
    uint8_t bytes[PREFIX_LENGTH + EVENT_ID_KEY_LENGTH];
};

static struct bytes key_of(const char *prefix, struct event_id id, struct copy_key *key)
{
    memcpy(key->bytes, prefix, PREFIX_LENGTH);
    event_id_encode_key(id, key->bytes + PREFIX_LENGTH);
    return bytes_of(key->bytes, sizeof key->bytes);
}

// A lost checkpoint only makes a subscription deliver events again.
static bool is_other_change(const struct event *event)
{
    struct subscription_event decoded;
    if (!namespace_is_subscription(event->name)) {
        return bytes_equal(event->name, bytes_of_text(RETENTION_NAMESPACE));
    }
    return subscription_event_decode(event->data, &decoded) == 0 &&
           decoded.kind != SUBSCRIPTION_CHECKPOINT;
}

int change_copies_add(struct disk_batch *batch, const struct chunk_header *header,
                      struct bytes chunk)
{
    if (!(header->flags & CHUNK_HAS_SYSTEM) || chunk_is_empty(header)) {
        return 0;
    }
    struct buffer scratch = {0};
    struct bytes body;
    int err = chunk_body(header, chunk, &scratch, &body);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        const struct event_id id = {.counter = header->first + i, .actor = header->actor};
        const struct bytes rest = body;
        struct event event;
        struct copy_key key;
        event_next_trusted(&body, &event);
        if (bytes_equal(event.name, bytes_of_text(ACCESS_NAMESPACE))) {
            disk_batch_put(batch, LOG_META, key_of(META_ACCESS, id, &key), event.data);
        } else if (is_other_change(&event)) {
            disk_batch_put(batch, LOG_META, key_of(META_CHANGE, id, &key),
                           bytes_of(rest.data, rest.length - body.length));
        }
    }
    buffer_deinit(&scratch);
    return err;
}

void change_copies_drop(struct disk_batch *batch, struct event_id id)
{
    struct copy_key key;
    disk_batch_delete(batch, LOG_META, key_of(META_CHANGE, id, &key));
}

// --- Reading -------------------------------------------------------------------------------------

static const char *const PREFIXES[] = {META_ACCESS, META_CHANGE};
enum { PREFIXES_COUNT = sizeof PREFIXES / sizeof *PREFIXES };

struct copy_visitor {
    struct store *store;
    store_event_found *found;
    void *context;
    const char *prefix;
    bool is_lost; // else the chunk is only damaged
};

// Returns 1 if the event's chunk was last readable under a version up to 1.0.0, or 0. ERR_*.
static int is_in_old_chunk(struct store *store, struct event_id id)
{
    static_assert(sizeof META_SYSTEM == sizeof META_ACCESS, "the keys have one length");
    struct buffer mark = {0};
    int result = DISK_NOT_FOUND;
    for (unsigned i = 0; i < CHUNK_EVENTS_MAX && i < id.counter && result == DISK_NOT_FOUND; i++) {
        const struct event_id first = {.counter = id.counter - i, .actor = id.actor};
        struct copy_key key;
        result = disk_get(store->log, LOG_META, key_of(META_SYSTEM, first, &key), &mark);
    }
    bool is_copied =
        result == 0 && bytes_equal(buffer_bytes(&mark), bytes_of_text(SYSTEM_CHUNK_COPIED));
    buffer_deinit(&mark);
    return result == 0 || result == DISK_NOT_FOUND ? !is_copied : result;
}

struct switch_search {
    struct uuid about;
    bool is_found;
};

static int note_if_switch(void *context, struct bytes key, struct bytes value)
{
    struct switch_search *search = context;
    struct access_event event;
    (void)key;
    search->is_found |= access_event_decode(value, &event) == 0 &&
                        event.kind == ACCESS_SWITCHED_ON &&
                        memcmp(&event.about, &search->about, sizeof event.about) == 0;
    return 0;
}

// Version 1.0.0 ignored the copies in a lost range, and an upgrade must not let more clients in. So
// only the end of a token counts there. Returns 1 if this copy of access does not count, or 0.
// ERR_*.
static int is_given_up(struct store *store, struct event_id id, struct bytes copy)
{
    struct access_event event;
    int is_old = is_in_old_chunk(store, id);
    if (is_old != 1 || access_event_decode(copy, &event) != 0 || event.kind != ACCESS_ENDED) {
        return is_old;
    }
    struct switch_search search = {.about = event.about};
    int err = store_visit_meta(store, bytes_of_text(META_ACCESS), note_if_switch, &search);
    return err ? err : search.is_found;
}

static int tell_copy(const struct copy_visitor *visitor, struct event_id id, struct bytes copy)
{
    if (visitor->is_lost && strcmp(visitor->prefix, META_ACCESS) == 0) {
        int result = is_given_up(visitor->store, id, copy);
        if (result != 0) {
            return result == 1 ? 0 : result;
        }
    }
    struct event event = {.name = bytes_of_text(ACCESS_NAMESPACE), .data = copy};
    if (strcmp(visitor->prefix, META_CHANGE) == 0 && event_next(&copy, &event) != 0) {
        return ERR_CORRUPT;
    }
    return visitor->found(visitor->context, event.name, id, event.data);
}

static int visit_event(struct copy_visitor *visitor, struct event_id id)
{
    struct buffer copy = {0};
    int result = DISK_NOT_FOUND;
    for (size_t i = 0; i < PREFIXES_COUNT && result == DISK_NOT_FOUND; i++) {
        struct copy_key key;
        visitor->prefix = PREFIXES[i];
        result = disk_get(visitor->store->log, LOG_META, key_of(PREFIXES[i], id, &key), &copy);
    }
    if (result == 0) {
        result = tell_copy(visitor, id, buffer_bytes(&copy));
    } else if (result == DISK_NOT_FOUND) {
        result = 0;
    }
    buffer_deinit(&copy);
    return result;
}

int change_copies_visit(struct store *store, struct event_id first, store_event_found *found,
                        void *context)
{
    struct copy_visitor visitor = {.store = store, .found = found, .context = context};
    struct chunk_place place;
    int result = strand_place_of(store, first.actor, first.counter, &place);
    if (result != 0 && result != ERR_CORRUPT) {
        return result == STRAND_NONE ? 0 : result;
    }
    visitor.is_lost = result == 0 && place.record.is_hollow;
    // If the record is damaged or hollow, some events may be visited twice, which changes no fold.
    uint64_t last = first.counter + CHUNK_EVENTS_MAX - 1;
    if (result == 0 && place.record.last < last) {
        last = place.record.last;
    }
    for (struct event_id id = first; id.counter <= last; id.counter++) {
        int err = visit_event(&visitor, id);
        if (err) {
            return err;
        }
    }
    return 0;
}

// --- Lost ranges ---------------------------------------------------------------------------------

// Returns 1 if the event with this key was given up, and 0 if not or if its record is damaged.
// ERR_*.
static int find_lost_place(struct store *store, struct bytes key, struct chunk_place *place_out)
{
    if (key.length != EVENT_ID_KEY_LENGTH) {
        return 0;
    }
    const struct event_id id = event_id_decode_key(key.data);
    int result = strand_place_of(store, id.actor, id.counter, place_out);
    if (result == STRAND_NONE || result == ERR_CORRUPT) {
        return 0;
    }
    return result < 0 ? result : place_out->record.is_hollow;
}

static int tell_if_lost(void *context, struct bytes key, struct bytes value)
{
    const struct copy_visitor *visitor = context;
    struct chunk_place place;
    int is_lost = find_lost_place(visitor->store, key, &place);
    return is_lost == 1 ? tell_copy(visitor, event_id_decode_key(key.data), value) : is_lost;
}

int store_lost_changes(struct store *store, store_event_found *found, void *context)
{
    for (size_t i = 0; i < PREFIXES_COUNT; i++) {
        struct copy_visitor visitor = {.store = store,
                                       .found = found,
                                       .context = context,
                                       .prefix = PREFIXES[i],
                                       .is_lost = true};
        int err = store_visit_meta(store, bytes_of_text(PREFIXES[i]), tell_if_lost, &visitor);
        if (err) {
            return err;
        }
    }
    return 0;
}

struct uncopied_loss {
    struct store *store;
    struct event_id last;
};

static int note_if_uncopied(void *context, struct bytes key, struct bytes value)
{
    struct uncopied_loss *loss = context;
    struct chunk_place place;
    if (bytes_equal(value, bytes_of_text(SYSTEM_CHUNK_COPIED))) {
        return 0;
    }
    int is_lost = find_lost_place(loss->store, key, &place);
    if (is_lost != 1) {
        return is_lost;
    }
    const struct event_id last = {.counter = place.record.last, .actor = place.actor};
    loss->last = event_id_compare(last, loss->last) > 0 ? last : loss->last;
    return 0;
}

int store_find_uncopied_loss(struct store *store, struct event_id *last_out)
{
    struct uncopied_loss loss = {.store = store};
    int err = store_visit_meta(store, bytes_of_text(META_SYSTEM), note_if_uncopied, &loss);
    if (err == 0) {
        *last_out = loss.last;
    }
    return err;
}
