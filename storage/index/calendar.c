// The rows are in INDEX_ROWS, and each value ends with the check of row_format.h:
//   'd', place, SET                  -> offset in its chunk (1), length (4), target
//   'd', place, CANCEL, record       -> nothing
//   't', length (2), target, as 'd'  -> the same without the target
//   'c', timer's id, record          -> due time (8), target
//   'f', record, inverted            -> the position
// "Record" is the id of a note. A CANCEL sorts directly before its SET, so a walk needs no lookup.
// No row is ever changed: a seal can hide a record, and another one can then replace it.

#include "storage/index/calendar.h"

#include <assert.h>

#include "proto/model/event_encoding.h"
#include "storage/index/internal.h"

enum {
    KIND_CANCEL = 0,
    KIND_SET = 1,
    SET_FIELDS_LENGTH = 5,
    VALUE_BYTES_MAX = TIMER_PLACE_LENGTH + TIMER_TARGET_BYTES_MAX + ROW_CHECK_LENGTH,
};
static_assert(3 + TIMER_TARGET_BYTES_MAX + TIMER_PLACE_LENGTH + 1 + EVENT_ID_KEY_LENGTH <=
                  ROW_KEY_BYTES_MAX,
              "the longest key fits");

struct bytes calendar_indexed_name(struct bytes name, struct shared_name *room)
{
    if (!namespace_is_timer(name)) {
        return name;
    }
    uint64_t hash = hash64(name);
    memcpy(room->text, TIMER_PREFIX, sizeof TIMER_PREFIX - 1);
    for (size_t i = sizeof TIMER_PREFIX - 1; i < sizeof room->text - 1; i++, hash >>= 4) {
        room->text[i] = (char)('a' + hash % 16);
    }
    return bytes_of(room->text, sizeof room->text - 1);
}

// --- Keys --------------------------------------------------------------------------------------

static void key_begin(struct row_key *key, uint8_t kind)
{
    key->bytes[0] = kind;
    key->length = key->prefix_length = 1;
}

static void key_add_id(struct row_key *key, struct event_id id)
{
    event_id_encode_key(id, key->bytes + key->length);
    key->length += EVENT_ID_KEY_LENGTH;
}

static struct event_id invert_id(struct event_id id)
{
    return (struct event_id){.counter = ~id.counter, .actor = (uint16_t)~id.actor};
}

// An empty target gives the key among all timers.
static void key_of_place(struct row_key *key, struct bytes target, struct timer_place place)
{
    assert(target.length <= TIMER_TARGET_BYTES_MAX);
    key_begin(key, target.length > 0 ? 't' : 'd');
    if (target.length > 0) {
        store_be16(key->bytes + 1, (uint16_t)target.length);
        put_bytes(key->bytes + 3, target);
        key->prefix_length = 3 + target.length;
    }
    timer_place_encode(place, key->bytes + key->prefix_length);
    key->length = key->prefix_length + TIMER_PLACE_LENGTH;
}

static void key_of_cancels(struct row_key *key, struct event_id timer)
{
    key_begin(key, 'c');
    key_add_id(key, timer);
    key->prefix_length = key->length;
}

// --- Writing -----------------------------------------------------------------------------------

static int put_row(struct index *index, const struct row_key *key, struct bytes fields,
                   struct bytes target)
{
    uint8_t value[VALUE_BYTES_MAX];
    uint8_t *end = put_bytes(put_bytes(value, fields), target);
    return index_batch_put(index, INDEX_ROWS, row_key_bytes(key),
                           row_value_finish(row_key_bytes(key), value, end));
}

int calendar_put_set(struct index *index, const struct timer_row *timer, uint64_t first,
                     uint32_t length)
{
    const struct bytes none = bytes_of("", 0);
    uint8_t fields[SET_FIELDS_LENGTH] = {(uint8_t)(timer->place.id.counter - first)};
    store_be32(fields + 1, length);
    struct row_key key;
    key_of_place(&key, none, timer->place);
    key.bytes[key.length++] = KIND_SET;
    int err = put_row(index, &key, bytes_of(fields, sizeof fields), timer->event.name);
    if (err) {
        return err;
    }
    key_of_place(&key, timer->event.name, timer->place);
    key.bytes[key.length++] = KIND_SET;
    return put_row(index, &key, bytes_of(fields, sizeof fields), none);
}

static int put_cancel(struct index *index, const struct timer_note *note, struct event_id id)
{
    const struct bytes none = bytes_of("", 0);
    const struct bytes targets[] = {none, note->target};
    struct row_key key;
    for (size_t i = 0; i < 2; i++) {
        key_of_place(&key, targets[i], note->place);
        key.bytes[key.length++] = KIND_CANCEL;
        key_add_id(&key, id);
        int err = put_row(index, &key, none, none);
        if (err) {
            return err;
        }
    }
    uint8_t due[8];
    store_be64(due, note->place.due_ms);
    key_of_cancels(&key, note->place.id);
    key_add_id(&key, id);
    return put_row(index, &key, bytes_of(due, sizeof due), note->target);
}

int calendar_put_note(struct index *index, const struct timer_note *note, struct event_id id)
{
    if (note->kind == TIMER_CANCEL) {
        return put_cancel(index, note, id);
    }
    uint8_t position[TIMER_PLACE_LENGTH];
    timer_place_encode(note->place, position);
    struct row_key key;
    key_begin(&key, 'f');
    key_add_id(&key, invert_id(id));
    return put_row(index, &key, bytes_of(position, sizeof position), bytes_of("", 0));
}

// --- Reading -----------------------------------------------------------------------------------

static bool sees_record(const struct row_reader *reader, struct event_id record)
{
    return record.counter <= row_reader_counter_max(reader, record.actor);
}

static int seek_key(struct row_reader *reader, const struct row_key *key)
{
    int err = row_reader_prepare(reader);
    if (err == 0) {
        disk_iterator_seek(reader->iterator, row_key_bytes(key));
    }
    return err;
}

// Takes the row at the iterator, if it has the prefix of `key`. 0, ROW_NONE, ERR_*.
static int row_at(const struct row_reader *reader, const struct row_key *key,
                  struct bytes *suffix_out, struct bytes *value_out)
{
    int result = row_reader_check_prefix(reader, key);
    if (result != 0) {
        return result;
    }
    struct bytes found = disk_iterator_key(reader->iterator);
    *suffix_out = bytes_of(found.data + key->prefix_length, found.length - key->prefix_length);
    *value_out = disk_iterator_value(reader->iterator);
    return row_value_verify(found, value_out);
}

int calendar_walk_begin(struct calendar_walk *walk, struct row_reader *reader, struct bytes target,
                        struct timer_place after)
{
    walk->reader = reader;
    walk->target = target;
    walk->passed = after;
    key_of_place(&walk->key, target, after);
    return seek_key(reader, &walk->key);
}

static int entry_decode(const struct calendar_walk *walk, struct bytes suffix, struct bytes value,
                        struct calendar_entry *entry, struct event_id *record_out)
{
    const size_t set_length = TIMER_PLACE_LENGTH + 1;
    if (suffix.length < set_length) {
        return ERR_CORRUPT;
    }
    *entry = (struct calendar_entry){.place = timer_place_decode(suffix.data)};
    if (suffix.length == set_length + EVENT_ID_KEY_LENGTH) {
        entry->is_cancelled = true;
        *record_out = event_id_decode_key(suffix.data + set_length);
        return 0;
    }
    if (suffix.length != set_length || value.length < SET_FIELDS_LENGTH) {
        return ERR_CORRUPT;
    }
    entry->first = entry->place.id.counter - value.data[0];
    entry->length = load_be32(value.data + 1);
    entry->target = walk->target.length > 0 ? walk->target
                                            : bytes_of(value.data + SET_FIELDS_LENGTH,
                                                       value.length - SET_FIELDS_LENGTH);
    *record_out = entry->place.id;
    return 0;
}

int calendar_walk_peek(struct calendar_walk *walk, struct calendar_entry *entry_out)
{
    struct bytes suffix;
    struct bytes value;
    int result;
    while ((result = row_at(walk->reader, &walk->key, &suffix, &value)) == 0) {
        struct event_id record;
        if (entry_decode(walk, suffix, value, entry_out, &record)) {
            return ERR_CORRUPT;
        }
        if (timer_place_compare(entry_out->place, walk->passed) > 0 &&
            sees_record(walk->reader, record)) {
            return 0;
        }
        disk_iterator_next(walk->reader->iterator);
    }
    return result;
}

int calendar_find_cancel(struct row_reader *reader, struct event_id timer,
                         struct timer_note *cancel_out)
{
    struct row_key key;
    struct bytes suffix;
    struct bytes value;
    key_of_cancels(&key, timer);
    int result = seek_key(reader, &key);
    while (result == 0 && (result = row_at(reader, &key, &suffix, &value)) == 0) {
        if (suffix.length != EVENT_ID_KEY_LENGTH || value.length <= 8) {
            return ERR_CORRUPT;
        }
        if (sees_record(reader, event_id_decode_key(suffix.data))) {
            *cancel_out = (struct timer_note){.kind = TIMER_CANCEL,
                                              .place = {load_be64(value.data), timer},
                                              .target = bytes_of(value.data + 8, value.length - 8)};
            return 0;
        }
        disk_iterator_next(reader->iterator);
    }
    return result;
}

int row_reader_timer_is_cancelled(struct row_reader *reader, struct event_id timer,
                                  bool *is_cancelled_out)
{
    struct timer_note cancel;
    int result = calendar_find_cancel(reader, timer, &cancel);
    *is_cancelled_out = result == 0;
    return result == ROW_NONE ? 0 : result;
}

// The highest counter of a series that the reader sees inside the vector.
static uint64_t highest_counter(const struct row_reader *reader,
                                const struct version_vector *inside)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < inside->count; i++) {
        const struct version_entry entry = inside->entries[i];
        uint64_t seen = row_reader_counter_max(reader, entry.actor);
        seen = seen < entry.counter ? seen : entry.counter;
        highest = entry.actor >= SERIES_ACTOR_MIN && seen > highest ? seen : highest;
    }
    return highest;
}

int row_reader_timer_position(struct row_reader *reader, const struct version_vector *inside,
                              struct timer_place *position_out)
{
    struct row_key key;
    struct bytes suffix;
    struct bytes value;
    inside = inside ? inside : &reader->watermark.vector;
    *position_out = (struct timer_place){0};
    key_begin(&key, 'f');
    key_add_id(&key, invert_id((struct event_id){highest_counter(reader, inside), UINT16_MAX}));
    int result = seek_key(reader, &key);
    while (result == 0 && (result = row_at(reader, &key, &suffix, &value)) == 0) {
        if (suffix.length != EVENT_ID_KEY_LENGTH || value.length != TIMER_PLACE_LENGTH) {
            return ERR_CORRUPT;
        }
        const struct event_id record = invert_id(event_id_decode_key(suffix.data));
        if (sees_record(reader, record) && version_vector_covers(inside, record)) {
            *position_out = timer_place_decode(value.data);
            return 0;
        }
        disk_iterator_next(reader->iterator);
    }
    return result == ROW_NONE ? 0 : result;
}
