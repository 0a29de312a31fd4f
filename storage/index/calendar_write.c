// Puts the records of timers into the index, in the indexing thread.

#include "storage/index/calendar_keys.h"
#include "storage/index/internal.h"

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
