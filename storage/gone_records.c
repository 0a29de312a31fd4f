// Pending records are sorted by serial, so that a start reads them in order. Settled records are
// sorted by name, so that a consumer of one namespace finds its removals with one seek.

#include "storage/gone_records.h"

#include "proto/base/planted.h"
#include "storage/store_state.h"

#define META_GONE "gone"
#define META_PENDING "pending/"
#define META_SETTLED "removal/"
#define META_BY_SERIAL "settled/"
#define META_LOST "lost/"

enum {
    PREFIX_LENGTH = 8,
    SERIAL_LENGTH = 8,
    KEY_BYTES_MAX = PREFIX_LENGTH + 1 + NAMESPACE_BYTES_MAX + 1 + SERIAL_LENGTH,
    BATCH_BYTES = 256 * KIB,
};
static_assert(PATTERN_BYTES_MAX <= NAMESPACE_BYTES_MAX, "a key holds any pattern");

struct key {
    uint8_t bytes[KEY_BYTES_MAX];
    size_t length;
};

static void key_add(struct key *key, struct bytes bytes)
{
    assert(bytes.length <= sizeof key->bytes - key->length);
    if (bytes.length > 0) {
        memcpy(key->bytes + key->length, bytes.data, bytes.length);
    }
    key->length += bytes.length;
}

static struct bytes key_end(struct key *key, uint64_t serial)
{
    uint8_t bytes[SERIAL_LENGTH];
    store_be64(bytes, serial);
    key_add(key, bytes_of(bytes, sizeof bytes));
    return bytes_of(key->bytes, key->length);
}

static struct bytes serial_key(struct key *key, const char *prefix, uint64_t serial)
{
    key->length = 0;
    key_add(key, bytes_of_text(prefix));
    return key_end(key, serial);
}

static struct bytes pending_key(struct key *key, uint64_t serial)
{
    return serial_key(key, META_PENDING, serial);
}

static struct bytes lost_key(struct key *key, struct done_range range)
{
    uint8_t actor[2];
    store_be16(actor, range.actor);
    key->length = 0;
    key_add(key, bytes_of_text(META_LOST));
    key_add(key, bytes_of(actor, sizeof actor));
    (void)key_end(key, range.first);
    return key_end(key, range.last);
}

static struct bytes settled_prefix(struct key *key, const struct filter_entry *names,
                                   bool is_whole_name)
{
    key->length = 0;
    key_add(key, bytes_of_text(names->is_exact ? META_SETTLED "n" : META_SETTLED "p"));
    key_add(key, names->text);
    key_add(key, bytes_of("", is_whole_name ? 1 : 0));
    return bytes_of(key->bytes, key->length);
}

static struct bytes settled_key(struct key *key, const struct pending_removal *settled)
{
    (void)settled_prefix(key, &settled->removal.names, true);
    return key_end(key, settled->serial);
}

// --- Writing -------------------------------------------------------------------------------------

int gone_put_state(struct disk_batch *batch, const struct gone_state *state)
{
    struct buffer value = {0};
    uint8_t serials[2 * SERIAL_LENGTH];
    store_be64(serials, state->serial);
    store_be64(serials + SERIAL_LENGTH, state->unexplained_serial);
    bool has_failed = buffer_append(&value, bytes_of(serials, sizeof serials)) ||
                      version_vector_encode(&state->ids, &value) ||
                      version_vector_encode(&state->bound, &value) ||
                      version_vector_encode(&state->unexplained, &value) ||
                      version_vector_encode(&state->needed, &value);
    if (!has_failed) {
        disk_batch_put(batch, LOG_META, bytes_of_text(META_GONE), buffer_bytes(&value));
    }
    buffer_deinit(&value);
    return has_failed ? ERR_MEMORY : 0;
}

static int put_removal(struct disk_batch *batch, struct bytes key,
                       const struct pending_removal *pending)
{
    struct buffer value = {0};
    uint8_t id[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(pending->id, id);
    int err = buffer_append(&value, bytes_of(id, sizeof id));
    if (err == 0) {
        err = removal_encode(&pending->removal, &value);
    }
    if (err == 0) {
        disk_batch_put(batch, LOG_META, key, buffer_bytes(&value));
    }
    buffer_deinit(&value);
    return err;
}

int gone_put_pending(struct disk_batch *batch, const struct pending_removal *pending)
{
    struct key key;
    return put_removal(batch, pending_key(&key, pending->serial), pending);
}

int gone_put_settled(struct disk_batch *batch, const struct pending_removal *pending)
{
    struct key key;
    int err = put_removal(batch, settled_key(&key, pending), pending);
    if (err == 0) {
        err = put_removal(batch, serial_key(&key, META_BY_SERIAL, pending->serial), pending);
    }
    if (err == 0) {
        gone_delete_pending(batch, pending);
    }
    return err;
}

void gone_delete_pending(struct disk_batch *batch, const struct pending_removal *pending)
{
    struct key key;
    disk_batch_delete(batch, LOG_META, pending_key(&key, pending->serial));
}

void gone_delete_settled(struct disk_batch *batch, const struct pending_removal *settled)
{
    struct key key;
    disk_batch_delete(batch, LOG_META, settled_key(&key, settled));
    disk_batch_delete(batch, LOG_META, serial_key(&key, META_BY_SERIAL, settled->serial));
}

void gone_put_lost(struct disk_batch *batch, struct done_range range, uint64_t serial)
{
    struct key key;
    uint8_t value[SERIAL_LENGTH];
    store_be64(value, serial);
    disk_batch_put(batch, LOG_META, lost_key(&key, range), bytes_of(value, sizeof value));
}

// --- Reading -------------------------------------------------------------------------------------

// Takes over the removal.
typedef int record_found(void *context, struct pending_removal *removal);

struct record_visitor {
    record_found *found;
    void *context;
};

static int record_visit(void *context, struct bytes key, struct bytes value)
{
    const struct record_visitor *visitor = context;
    struct pending_removal *removal;
    if (key.length < PREFIX_LENGTH + SERIAL_LENGTH || value.length < EVENT_ID_KEY_LENGTH) {
        return ERR_CORRUPT;
    }
    struct bytes data =
        bytes_of(value.data + EVENT_ID_KEY_LENGTH, value.length - EVENT_ID_KEY_LENGTH);
    int err = pending_removal_new(load_be64(key.data + key.length - SERIAL_LENGTH),
                                  event_id_decode_key(value.data), data, &removal);
    if (err) {
        return err == ERR_INVALID ? ERR_CORRUPT : err;
    }
    return visitor->found(visitor->context, removal);
}

// Visits the keys with this prefix from the iterator's place on.
static int visit_keys(struct disk_iterator *iterator, struct bytes prefix,
                      store_record_found *found, void *context)
{
    for (; disk_iterator_is_valid(iterator); disk_iterator_next(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (key.length < prefix.length || memcmp(key.data, prefix.data, prefix.length) != 0) {
            break;
        }
        int result = found(context, key, disk_iterator_value(iterator));
        if (result != 0) {
            return result;
        }
    }
    return disk_iterator_status(iterator);
}

// Visits the keys with this prefix, beginning at `from`.
static int each_key(struct store *store, struct bytes prefix, struct bytes from,
                    store_record_found *found, void *context)
{
    struct disk_iterator *iterator;
    int result = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &iterator);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek(iterator, from);
    result = visit_keys(iterator, prefix, found, context);
    disk_iterator_close(iterator);
    return result;
}

static int each_record(struct store *store, struct bytes prefix, record_found *found, void *context)
{
    struct record_visitor visitor = {.found = found, .context = context};
    return each_key(store, prefix, prefix, record_visit, &visitor);
}

struct visitor {
    removal_found *found;
    void *context;
};

static int lend_removal(void *context, struct pending_removal *removal)
{
    const struct visitor *visitor = context;
    int result = visitor->found(visitor->context, removal);
    pending_removal_free(removal);
    return result;
}

int gone_each_settled(struct store *store, const struct filter_entry *names, bool is_whole_name,
                      removal_found *found, void *context)
{
    struct key key;
    struct visitor visitor = {.found = found, .context = context};
    return each_record(store, settled_prefix(&key, names, is_whole_name), lend_removal, &visitor);
}

void settled_reader_deinit(struct settled_reader *reader)
{
    disk_iterator_close(reader->iterator);
    buffer_deinit(&reader->passed);
}

int settled_reader_visit(struct settled_reader *reader, struct disk *log,
                         const struct filter_entry *names, removal_found *found, void *context)
{
    struct key key;
    struct bytes prefix = settled_prefix(&key, names, true);
    struct visitor visitor = {.found = found, .context = context};
    struct record_visitor lender = {.found = lend_removal, .context = &visitor};
    int result = reader->iterator
                     ? 0
                     : disk_iterator_open(log, LOG_META, DISK_READ_POINT, &reader->iterator);
    if (result != 0) {
        return result;
    }
    if (reader->passed.length == 0 || bytes_compare(prefix, buffer_bytes(&reader->passed)) <= 0 ||
        (disk_iterator_is_valid(reader->iterator) &&
         bytes_compare(disk_iterator_key(reader->iterator), prefix) < 0)) {
        disk_iterator_seek(reader->iterator, prefix);
    }
    buffer_clear(&reader->passed);
    result = visit_keys(reader->iterator, prefix, record_visit, &lender);
    return result != 0 ? result : buffer_append(&reader->passed, prefix);
}

int gone_each_settled_after(struct store *store, uint64_t after, removal_found *found,
                            void *context)
{
    struct key key;
    struct visitor visitor = {.found = found, .context = context};
    struct record_visitor lender = {.found = lend_removal, .context = &visitor};
    return each_key(store, bytes_of_text(META_BY_SERIAL),
                    serial_key(&key, META_BY_SERIAL, after + 1), record_visit, &lender);
}

int gone_find_lost(struct store *store, struct done_range range)
{
    struct key key;
    struct buffer value = {0};
    int result = disk_get(store->log, LOG_META, lost_key(&key, range), &value);
    buffer_deinit(&value);
    return result;
}

struct lost_visitor {
    lost_range_found *found;
    void *context;
};

static int lost_visit(void *context, struct bytes key, struct bytes value)
{
    const struct lost_visitor *visitor = context;
    struct bytes rest = bytes_of(key.data + strlen(META_LOST), key.length - strlen(META_LOST));
    struct done_range range;
    if (value.length != SERIAL_LENGTH || done_range_next(&rest, &range)) {
        return ERR_CORRUPT;
    }
    return visitor->found(visitor->context, load_be64(value.data), range);
}

int gone_each_lost(struct store *store, lost_range_found *found, void *context)
{
    struct lost_visitor visitor = {.found = found, .context = context};
    struct bytes prefix = bytes_of_text(META_LOST);
    return each_key(store, prefix, prefix, lost_visit, &visitor);
}

struct unsettling {
    struct disk *log;
    struct disk_batch *batch;
};

static int unsettle_removal(void *context, struct pending_removal *removal)
{
    const struct unsettling *unsettling = context;
    struct disk_batch *batch = unsettling->batch;
    int err = gone_put_pending(batch, removal);
    if (err == 0) {
        gone_delete_settled(batch, removal);
    }
    pending_removal_free(removal);
    if (err == 0 && disk_batch_bytes(batch) >= BATCH_BYTES) {
        err = disk_write(unsettling->log, batch);
        disk_batch_clear(batch);
    }
    return err;
}

int gone_unsettle_all(struct store *store)
{
    if (IS_PLANTED(PLANTED_SETTLED_AFTER_LOSS)) {
        return 0;
    }
    struct unsettling unsettling = {.log = store->log, .batch = disk_batch_new(store->log)};
    if (!unsettling.batch) {
        return ERR_MEMORY;
    }
    int err = each_record(store, bytes_of_text(META_SETTLED), unsettle_removal, &unsettling);
    if (err == 0) {
        err = disk_write(store->log, unsettling.batch);
    }
    disk_batch_free(unsettling.batch);
    return err;
}

static int state_decode(struct bytes value, struct gone_state *state)
{
    const size_t serials = 2 * (size_t)SERIAL_LENGTH;
    if (value.length < serials) {
        return ERR_CORRUPT;
    }
    state->serial = load_be64(value.data);
    state->unexplained_serial = load_be64(value.data + SERIAL_LENGTH);
    struct bytes rest = bytes_of(value.data + serials, value.length - serials);
    struct version_vector *vectors[] = {&state->ids, &state->bound, &state->unexplained,
                                        &state->needed};
    for (size_t i = 0; i < sizeof vectors / sizeof vectors[0]; i++) {
        int err = version_vector_decode(&rest, vectors[i]);
        if (err) {
            return err == ERR_INVALID ? ERR_CORRUPT : err;
        }
    }
    return 0;
}

static int collect_removal(void *context, struct pending_removal *removal)
{
    list_append(context, &removal->link);
    return 0;
}

int gone_load(struct store *store)
{
    struct buffer value = {0};
    struct gone_state state = {0};
    struct list_node removals;
    list_init(&removals);
    int result = disk_get(store->log, LOG_META, bytes_of_text(META_GONE), &value);
    if (result == 0) {
        result = state_decode(buffer_bytes(&value), &state);
    }
    if (result == 0) {
        result = each_record(store, bytes_of_text(META_PENDING), collect_removal, &removals);
    }
    if (result == 0) {
        store->published.gone_serial = state.serial;
        gone_add(&store->gone, &removals, &state);
    }
    pending_removals_free(&removals);
    gone_state_deinit(&state);
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}
