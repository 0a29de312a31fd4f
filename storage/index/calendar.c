// Reads the calendar. calendar_keys.h describes its rows.

#include "storage/index/calendar.h"

#include "proto/model/events/event_encoding.h"
#include "storage/index/calendar_keys.h"
#include "storage/index/internal.h"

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
