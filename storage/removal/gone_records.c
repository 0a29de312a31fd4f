// Pending records are sorted by serial, so that a start reads them in order. Settled records are
// sorted by name, so that a consumer of one namespace finds its removals with one seek.

#include "storage/removal/gone_records.h"

#include "proto/base/planted.h"
#include "proto/model/cluster/spare_record.h"
#include "storage/store_state.h"

#define META_GONE "gone"
#define META_PENDING "pending/"
#define META_SETTLED "removal/"
#define META_SYSTEM_PATTERNS META_SETTLED "p/$weir" // and a slash, which sorts just before "0"
#define META_BY_SERIAL "settled/"
#define META_LOST "lost/"
#define META_EXPIRED "expired/"
#define META_GAPS META_SETTLED "g"
#define META_NUMBERS "numbers/"

enum {
    PREFIX_LENGTH = 8,
    SERIAL_LENGTH = 8,
    KEY_BYTES_MAX =
        PREFIX_LENGTH + 1 + NAMESPACE_BYTES_MAX + 1 + EVENT_ID_KEY_LENGTH + SERIAL_LENGTH,
    EXPIRED_TAIL_LENGTH = 1 + EVENT_ID_KEY_LENGTH + SERIAL_LENGTH, // of a key, after the name
    EXPIRED_VALUE_LENGTH = EVENT_ID_KEY_LENGTH + 8,
    LIST_MARK = 1, // no name or pattern contains this byte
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

static struct bytes lists_prefix(struct key *key, struct bytes pattern)
{
    const uint8_t mark = LIST_MARK;
    (void)settled_prefix(key, &(struct filter_entry){.text = pattern}, false);
    key_add(key, bytes_of(&mark, 1));
    return bytes_of(key->bytes, key->length);
}

// Begins a key in META_GAPS or META_NUMBERS, up to the serial.
static struct bytes gap_prefix(struct key *key, const char *prefix, struct bytes name,
                               uint64_t last)
{
    key->length = 0;
    key_add(key, bytes_of_text(prefix));
    key_add(key, name);
    key_add(key, bytes_of("", 1));
    return key_end(key, last);
}

static struct bytes numbers_key(struct key *key, const struct pending_removal *settled,
                                const struct gap *gap)
{
    (void)gap_prefix(key, META_NUMBERS, settled->removal.names.text, gap->last);
    return key_end(key, settled->serial);
}

static struct bytes settled_key(struct key *key, const struct pending_removal *settled)
{
    struct gap gap;
    if (pending_removal_gap(settled, &gap)) {
        (void)gap_prefix(key, META_GAPS, settled->removal.names.text, gap.last_counter);
        return key_end(key, settled->serial);
    }
    const struct filter_entry *names = &settled->removal.names;
    (void)(removal_has_list(&settled->removal) ? lists_prefix(key, names->text)
                                               : settled_prefix(key, names, true));
    return key_end(key, settled->serial);
}

static struct bytes expired_prefix(struct key *key, struct bytes name, bool is_whole_name)
{
    key->length = 0;
    key_add(key, bytes_of_text(META_EXPIRED));
    key_add(key, name);
    key_add(key, bytes_of("", is_whole_name ? 1 : 0));
    return bytes_of(key->bytes, key->length);
}

static struct bytes expired_key(struct key *key, const struct detail *detail, uint64_t serial)
{
    uint8_t id[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(
        (struct event_id){.counter = detail->range.last, .actor = detail->range.actor}, id);
    (void)expired_prefix(key, detail->name, true);
    key_add(key, bytes_of(id, sizeof id));
    return key_end(key, serial);
}

static struct bytes list_entries(const struct removal *removal)
{
    return removal_has_list(removal) ? details_entries(removal->details) : bytes_of(NULL, 0);
}

// --- Writing -------------------------------------------------------------------------------------

// This part follows the others, and only in a log with a skipped range or orphaned holes.
static int doubts_encode(const struct gone_state *state, struct buffer *out)
{
    uint8_t serial[SERIAL_LENGTH];
    store_be64(serial, state->doubted_serial);
    bool has_failed = buffer_append(out, bytes_of(serial, sizeof serial)) ||
                      version_vector_encode(&state->skipped_firsts, out) ||
                      version_vector_encode(&state->skipped_lasts, out) ||
                      version_vector_encode(&state->doubted, out);
    if (!has_failed && state->orphaned_below != 0) { // 1.0.0 ignores these bytes
        uint8_t below[sizeof state->orphaned_below];
        store_be64(below, state->orphaned_below);
        has_failed = buffer_append(out, bytes_of(below, sizeof below)) ||
                     version_vector_encode(&state->orphaned, out);
    }
    return has_failed ? ERR_MEMORY : 0;
}

int gone_put_state(struct disk_batch *batch, const struct gone_state *state)
{
    struct buffer value = {0};
    uint8_t serials[2 * SERIAL_LENGTH];
    store_be64(serials, state->serial);
    store_be64(serials + SERIAL_LENGTH, state->unexplained_serial);
    bool has_doubts = state->skipped_lasts.count > 0 || state->orphaned_below != 0;
    bool has_failed = buffer_append(&value, bytes_of(serials, sizeof serials)) ||
                      version_vector_encode(&state->ids, &value) ||
                      version_vector_encode(&state->bound, &value) ||
                      version_vector_encode(&state->unexplained, &value) ||
                      version_vector_encode(&state->needed, &value) ||
                      (has_doubts && doubts_encode(state, &value));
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

static void put_list(struct disk_batch *batch, const struct pending_removal *settled)
{
    struct bytes entries = list_entries(&settled->removal);
    struct detail detail;
    struct key key;
    uint8_t value[EXPIRED_VALUE_LENGTH];
    event_id_encode_key(settled->id, value);
    while (details_next(&entries, &detail)) {
        store_be64(value + EVENT_ID_KEY_LENGTH, detail.range.first);
        disk_batch_put(batch, LOG_META, expired_key(&key, &detail, settled->serial),
                       bytes_of(value, sizeof value));
    }
}

static void put_numbers(struct disk_batch *batch, const struct pending_removal *settled)
{
    struct gap gap;
    struct key key;
    uint8_t value[EVENT_ID_KEY_LENGTH + GAP_LENGTH];
    if (pending_removal_gap(settled, &gap)) {
        event_id_encode_key(settled->id, value);
        gap_encode(&gap, value + EVENT_ID_KEY_LENGTH);
        disk_batch_put(batch, LOG_META, numbers_key(&key, settled, &gap),
                       bytes_of(value, sizeof value));
    }
}

int gone_put_settled(struct disk_batch *batch, const struct pending_removal *pending)
{
    struct key key;
    int err = put_removal(batch, settled_key(&key, pending), pending);
    if (err == 0) {
        err = put_removal(batch, serial_key(&key, META_BY_SERIAL, pending->serial), pending);
    }
    if (err == 0) {
        put_list(batch, pending);
        put_numbers(batch, pending);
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
    struct gap gap;
    if (pending_removal_gap(settled, &gap)) {
        disk_batch_delete(batch, LOG_META, numbers_key(&key, settled, &gap));
    }
    struct bytes entries = list_entries(&settled->removal);
    struct detail detail;
    while (details_next(&entries, &detail)) {
        disk_batch_delete(batch, LOG_META, expired_key(&key, &detail, settled->serial));
    }
}

void gone_put_lost(struct disk_batch *batch, struct done_range range, uint64_t serial)
{
    struct key key;
    uint8_t value[SERIAL_LENGTH];
    store_be64(value, serial);
    disk_batch_put(batch, LOG_META, lost_key(&key, range), bytes_of(value, sizeof value));
}

// --- Reading -------------------------------------------------------------------------------------

void record_reader_deinit(struct record_reader *reader)
{
    disk_iterator_close(reader->iterator);
    buffer_deinit(&reader->prefix);
    *reader = (struct record_reader){0};
}

static void seek_in_prefix(struct disk_iterator *iterator, struct bytes prefix, struct bytes from)
{
    struct key limit;
    limit.length = 0;
    key_add(&limit, prefix);
    while (limit.bytes[limit.length - 1] == UINT8_MAX) {
        limit.length--; // every prefix begins with text
    }
    limit.bytes[limit.length - 1]++;
    disk_iterator_seek_below(iterator, from, bytes_of(limit.bytes, limit.length));
}

// Stands the reader at `from`. No seek is needed if it has passed an earlier prefix, and found no
// key between the two.
static int reader_seek(struct record_reader *reader, struct disk *log, struct bytes prefix,
                       struct bytes from)
{
    enum disk_read_pattern pattern = reader->has_limit ? DISK_READ_RANGES : DISK_READ_POINT;
    int err = reader->iterator ? 0 : disk_iterator_open(log, LOG_META, pattern, &reader->iterator);
    if (err) {
        return err;
    }
    if (reader->has_limit) {
        seek_in_prefix(reader->iterator, prefix, from);
    } else if (!reader->has_passed || bytes_compare(from, buffer_bytes(&reader->prefix)) <= 0 ||
               (disk_iterator_is_valid(reader->iterator) &&
                bytes_compare(disk_iterator_key(reader->iterator), from) < 0)) {
        disk_iterator_seek(reader->iterator, from);
    }
    reader->has_passed = false;
    reader->skips_lists = false;
    reader->skips_system = false;
    reader->wanted = (struct pattern_skip){0};
    reader->is_entry_taken = false;
    buffer_clear(&reader->prefix);
    return buffer_append(&reader->prefix, prefix);
}

// Returns 0 if the reader stands at a key with its prefix, RECORDS_END, or an error.
static int reader_settle(struct record_reader *reader)
{
    if (!disk_iterator_is_valid(reader->iterator)) {
        int err = disk_iterator_status(reader->iterator);
        reader->has_passed = err == 0;
        return err ? err : RECORDS_END;
    }
    struct bytes key = disk_iterator_key(reader->iterator);
    reader->has_passed = key.length < reader->prefix.length ||
                         memcmp(key.data, reader->prefix.data, reader->prefix.length) != 0;
    return reader->has_passed ? RECORDS_END : 0;
}

int record_reader_seek_name(struct record_reader *reader, struct disk *log,
                            const struct filter_entry *names, bool is_whole_name)
{
    struct key key;
    struct bytes prefix = settled_prefix(&key, names, is_whole_name);
    reader->has_passed &= is_whole_name && reader->is_whole_name;
    reader->is_whole_name = is_whole_name;
    int err = reader_seek(reader, log, prefix, prefix);
    reader->skips_lists = true;
    return err;
}

int record_reader_seek_patterns(struct record_reader *reader, struct disk *log,
                                struct pattern_skip wanted)
{
    int err = record_reader_seek_name(reader, log, &(struct filter_entry){0}, false);
    reader->wanted = wanted;
    return err;
}

// Seeks in any case, because the reader may have passed keys with this prefix.
static int reader_seek_anew(struct record_reader *reader, struct disk *log, struct bytes prefix,
                            struct bytes from)
{
    reader->has_passed = false;
    reader->is_whole_name = false;
    return reader_seek(reader, log, prefix, from);
}

int record_reader_seek_lists(struct record_reader *reader, struct disk *log, struct bytes pattern)
{
    struct key key;
    struct bytes prefix = lists_prefix(&key, pattern);
    return reader_seek_anew(reader, log, prefix, prefix);
}

static int seek_gap(struct record_reader *reader, struct disk *log, const char *prefix,
                    struct bytes name, uint64_t last)
{
    struct key key;
    struct bytes from = gap_prefix(&key, prefix, name, last);
    return reader_seek_anew(reader, log, bytes_of(from.data, from.length - sizeof last), from);
}

int record_reader_seek_gaps(struct record_reader *reader, struct disk *log, struct bytes name,
                            uint64_t counter)
{
    return seek_gap(reader, log, META_GAPS, name, counter);
}

int record_reader_seek_all_gaps(struct record_reader *reader, struct disk *log, struct bytes prefix)
{
    struct key key = {0};
    key_add(&key, bytes_of_text(META_GAPS));
    key_add(&key, prefix);
    return reader_seek_anew(reader, log, bytes_of(key.bytes, key.length),
                            bytes_of(key.bytes, key.length));
}

int record_reader_seek_numbers(struct record_reader *reader, struct disk *log, struct bytes name,
                               uint64_t number)
{
    return seek_gap(reader, log, META_NUMBERS, name, number);
}

int record_reader_next_numbers(struct record_reader *reader, struct event_id *removal_out,
                               struct gap *gap_out)
{
    int result = reader_settle(reader);
    if (result != 0) {
        return result;
    }
    struct bytes value = disk_iterator_value(reader->iterator);
    if (value.length != EVENT_ID_KEY_LENGTH + GAP_LENGTH ||
        gap_decode(value.data + EVENT_ID_KEY_LENGTH, gap_out)) {
        return ERR_CORRUPT;
    }
    *removal_out = event_id_decode_key(value.data);
    disk_iterator_next(reader->iterator);
    return 0;
}

int record_reader_seek_serial(struct record_reader *reader, struct disk *log, uint64_t after)
{
    struct key key;
    return reader_seek_anew(reader, log, bytes_of_text(META_BY_SERIAL),
                            serial_key(&key, META_BY_SERIAL, after + 1));
}

static void reader_skip_to(struct record_reader *reader, struct bytes key)
{
    if (reader->has_limit) {
        seek_in_prefix(reader->iterator, buffer_bytes(&reader->prefix), key);
    } else {
        disk_iterator_seek(reader->iterator, key);
    }
}

// Returns whether it has moved the reader on, because this record's pattern is not wanted.
static bool reader_skip_pattern(struct record_reader *reader, struct bytes found)
{
    size_t around = reader->prefix.length + 1 + SERIAL_LENGTH;
    if (reader->wanted.prefix.length == 0 || found.length <= around ||
        found.length - around > PATTERN_BYTES_MAX) {
        return false;
    }
    struct key key;
    uint8_t scratch[PATTERN_SKIP_BYTES_MAX];
    struct bytes pattern = bytes_of(found.data + reader->prefix.length, found.length - around);
    const struct filter_entry next = {.text = pattern_skip_next(&reader->wanted, pattern, scratch)};
    // The result is empty for a wanted pattern. After a damaged key it may not lie ahead.
    struct bytes target = settled_prefix(&key, &next, false);
    if (bytes_compare(target, found) <= 0) {
        return false;
    }
    reader_skip_to(reader, target);
    return true;
}

// Returns 0 if the reader stands at the record of a selected removal, RECORDS_END, or an error.
static int reader_find_removal(struct record_reader *reader)
{
    int result;
    while ((result = reader_settle(reader)) == 0) {
        struct bytes found = disk_iterator_key(reader->iterator);
        if (found.length < PREFIX_LENGTH + SERIAL_LENGTH || found.length > KEY_BYTES_MAX ||
            disk_iterator_value(reader->iterator).length < EVENT_ID_KEY_LENGTH) {
            return ERR_CORRUPT;
        }
        if (reader_skip_pattern(reader, found)) {
            continue;
        }
        struct bytes system = bytes_of_text(META_SYSTEM_PATTERNS "/");
        if (reader->skips_system && found.length > system.length &&
            memcmp(found.data, system.data, system.length) == 0) {
            reader_skip_to(reader, bytes_of_text(META_SYSTEM_PATTERNS "0"));
            continue;
        }
        size_t mark_at = found.length - SERIAL_LENGTH - 1;
        if (!reader->skips_lists || found.data[mark_at] != LIST_MARK) {
            return 0;
        }
        struct key after = {0};
        key_add(&after, bytes_of(found.data, mark_at + 1));
        after.bytes[mark_at]++;
        reader_skip_to(reader, bytes_of(after.bytes, after.length));
    }
    return result;
}

int record_reader_measure_next(struct record_reader *reader, struct event_id *id_out,
                               size_t *length_out)
{
    int result = reader_find_removal(reader);
    if (result != 0) {
        return result;
    }
    struct bytes value = disk_iterator_value(reader->iterator);
    *id_out = event_id_decode_key(value.data);
    *length_out = value.length;
    disk_iterator_next(reader->iterator);
    return 0;
}

int record_reader_next(struct record_reader *reader, struct pending_removal **removal_out)
{
    int result = reader_find_removal(reader);
    if (result != 0) {
        return result;
    }
    struct bytes key = disk_iterator_key(reader->iterator);
    struct bytes value = disk_iterator_value(reader->iterator);
    struct bytes data =
        bytes_of(value.data + EVENT_ID_KEY_LENGTH, value.length - EVENT_ID_KEY_LENGTH);
    result = pending_removal_new(load_be64(key.data + key.length - SERIAL_LENGTH),
                                 event_id_decode_key(value.data), data, removal_out);
    disk_iterator_next(reader->iterator);
    return result == ERR_INVALID ? ERR_CORRUPT : result;
}

static int expired_decode(struct bytes key, struct bytes value, struct expired_entry *entry_out)
{
    if (key.length <= PREFIX_LENGTH + EXPIRED_TAIL_LENGTH || value.length != EXPIRED_VALUE_LENGTH) {
        return ERR_CORRUPT;
    }
    const uint8_t *tail = key.data + key.length - EXPIRED_TAIL_LENGTH;
    struct event_id last = event_id_decode_key(tail + 1);
    *entry_out = (struct expired_entry){
        .serial = load_be64(tail + 1 + EVENT_ID_KEY_LENGTH),
        .removal = event_id_decode_key(value.data),
        .detail =
            {
                .kind = DETAIL_TAKEN,
                .range = {last.actor, load_be64(value.data + EVENT_ID_KEY_LENGTH), last.counter},
                .name = bytes_of(key.data + PREFIX_LENGTH,
                                 key.length - PREFIX_LENGTH - EXPIRED_TAIL_LENGTH),
            },
    };
    return 0;
}

int record_reader_seek_expired(struct record_reader *reader, struct disk *log, struct bytes name,
                               bool is_whole_name)
{
    struct key key;
    struct bytes prefix = expired_prefix(&key, name, is_whole_name);
    return reader_seek_anew(reader, log, prefix, prefix);
}

int record_reader_next_expired(struct record_reader *reader, struct expired_entry *entry_out)
{
    if (reader->is_entry_taken) {
        disk_iterator_next(reader->iterator);
    }
    int result = reader_settle(reader);
    reader->is_entry_taken = result == 0;
    return result != 0 ? result
                       : expired_decode(disk_iterator_key(reader->iterator),
                                        disk_iterator_value(reader->iterator), entry_out);
}

int record_reader_find_expired(struct record_reader *reader, struct disk *log, struct bytes name,
                               uint64_t counter, bool *is_found_out)
{
    struct key key;
    struct expired_entry entry;
    const struct detail from = {.range.last = counter, .name = name};
    struct bytes from_key = expired_key(&key, &from, 0);
    struct bytes prefix = bytes_of(key.bytes, PREFIX_LENGTH + name.length + 1);
    // After an earlier name, the reader may stand at the right key already.
    reader->has_passed &=
        reader->is_whole_name && bytes_compare(prefix, buffer_bytes(&reader->prefix)) > 0;
    reader->is_whole_name = true;
    int result = reader_seek(reader, log, prefix, from_key);
    if (result == 0) {
        result = record_reader_next_expired(reader, &entry);
    }
    *is_found_out = result == 0;
    return result == RECORDS_END ? 0 : result;
}

int gone_find_lost(struct store *store, struct done_range range)
{
    struct key key;
    struct buffer value = {0};
    int result = disk_get(store->log, LOG_META, lost_key(&key, range), &value);
    buffer_deinit(&value);
    return result;
}

int gone_read_spared(struct store *store, struct event_id *spared_out)
{
    struct buffer value = {0};
    int result =
        disk_get(store->log, LOG_META, bytes_of_text(META_RECORD SPARE_RECORD_KEY), &value);
    if (result == 0) {
        *spared_out = spare_record_decode(buffer_bytes(&value));
    }
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}

int record_reader_seek_lost(struct record_reader *reader, struct disk *log)
{
    return reader_seek_anew(reader, log, bytes_of_text(META_LOST), bytes_of_text(META_LOST));
}

int record_reader_next_lost(struct record_reader *reader, uint64_t *serial_out,
                            struct done_range *range_out)
{
    int result = reader_settle(reader);
    if (result != 0) {
        return result;
    }
    struct bytes key = disk_iterator_key(reader->iterator);
    struct bytes value = disk_iterator_value(reader->iterator);
    struct bytes rest =
        bytes_of(key.data + reader->prefix.length, key.length - reader->prefix.length);
    if (value.length != SERIAL_LENGTH || done_range_next(&rest, range_out) != 0) {
        return ERR_CORRUPT;
    }
    *serial_out = load_be64(value.data);
    disk_iterator_next(reader->iterator);
    return 0;
}

typedef int record_change(struct disk_batch *batch, const struct pending_removal *removal,
                          const void *context);

// Calls `change` for each removal whose key has the prefix, and writes in batches of bounded size.
static int change_records(struct disk *log, const char *prefix, record_change *change,
                          const void *context)
{
    struct record_reader reader = {0};
    struct pending_removal *removal;
    struct bytes from = bytes_of_text(prefix);
    struct disk_batch *batch = disk_batch_new(log);
    int result = batch ? reader_seek(&reader, log, from, from) : ERR_MEMORY;
    while (result == 0 && (result = record_reader_next(&reader, &removal)) == 0) {
        result = change(batch, removal, context);
        pending_removal_free(removal);
        if (result == 0 && disk_batch_bytes(batch) >= BATCH_BYTES) {
            result = disk_write(log, batch);
            disk_batch_clear(batch);
        }
    }
    record_reader_deinit(&reader);
    if (result == RECORDS_END) {
        result = disk_write(log, batch);
    }
    disk_batch_free(batch);
    return result;
}

static int unsettle_removal(struct disk_batch *batch, const struct pending_removal *removal,
                            const void *context)
{
    gone_delete_settled(batch, removal);
    return gone_put_pending(batch, removal);
}

int gone_unsettle_all(struct store *store)
{
    if (IS_PLANTED(PLANTED_SETTLED_AFTER_LOSS)) {
        return 0;
    }
    return change_records(store->log, META_SETTLED, unsettle_removal, NULL);
}

static int delete_if_after(struct disk_batch *batch, const struct pending_removal *removal,
                           const void *context)
{
    const struct event_id *last = context;
    if (removal->id.actor == last->actor && removal->id.counter > last->counter) {
        gone_delete_pending(batch, removal);
    }
    return 0;
}

int gone_delete_after(struct store *store, struct event_id last)
{
    return change_records(store->log, META_PENDING, delete_if_after, &last);
}

static int vectors_decode(struct bytes *rest, struct version_vector *const *vectors, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        int err = version_vector_decode(rest, vectors[i]);
        if (err) {
            return err == ERR_INVALID ? ERR_CORRUPT : err;
        }
    }
    return 0;
}

static int orphans_decode(struct bytes value, struct gone_state *state)
{
    const size_t head = sizeof state->orphaned_below;
    if (value.length < head) {
        return ERR_CORRUPT;
    }
    state->orphaned_below = load_be64(value.data);
    struct bytes rest = bytes_of(value.data + head, value.length - head);
    struct version_vector *orphaned = &state->orphaned;
    return vectors_decode(&rest, &orphaned, 1);
}

static int doubts_decode(struct bytes value, struct gone_state *state)
{
    if (value.length < SERIAL_LENGTH) {
        return ERR_CORRUPT;
    }
    state->doubted_serial = load_be64(value.data);
    struct bytes rest = bytes_of(value.data + SERIAL_LENGTH, value.length - SERIAL_LENGTH);
    struct version_vector *vectors[] = {&state->skipped_firsts, &state->skipped_lasts,
                                        &state->doubted};
    int err = vectors_decode(&rest, vectors, sizeof vectors / sizeof vectors[0]);
    return err || rest.length == 0 ? err : orphans_decode(rest, state);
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
    int err = vectors_decode(&rest, vectors, sizeof vectors / sizeof vectors[0]);
    return err || rest.length == 0 ? err : doubts_decode(rest, state);
}

static int load_pending(struct disk *log, struct list_node *removals)
{
    struct record_reader reader = {0};
    struct pending_removal *removal;
    struct bytes prefix = bytes_of_text(META_PENDING);
    int result = reader_seek(&reader, log, prefix, prefix);
    while (result == 0 && (result = record_reader_next(&reader, &removal)) == 0) {
        list_append(removals, &removal->link);
    }
    record_reader_deinit(&reader);
    return result == RECORDS_END ? 0 : result;
}

static int add_to_digest(void *context, uint64_t serial, struct done_range range)
{
    struct gone_state *state = context;
    state->losses += lost_range_digest(range);
    return 0;
}

// A damaged table must not prevent a start. No reader has that digest, so each meets the damage.
static int load_digest(struct store *store, struct gone_state *state)
{
    int result = gone_each_lost(store->log, add_to_digest, state);
    if (result == ERR_CORRUPT) {
        state->losses = UINT32_MAX;
    }
    return result == ERR_CORRUPT ? 0 : result;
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
        result = load_pending(store->log, &removals);
    }
    if (result == 0) {
        result = load_digest(store, &state);
    }
    if (result == 0) {
        store->published.gone_serial = state.serial;
        atomic_store(&store->hole_marks.of_all, state.serial);
        gone_add(store->gone, &removals, &state);
        result = gone_load_marks(store);
    }
    pending_removals_free(&removals);
    gone_state_deinit(&state);
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}
