// All numbers are big-endian.
//
// A SET has the event's data. Its attributes are "$by" if it has a key, "$timer" (u64 due time, u64
// time to live, u8 flags), and the user's. A note's data is u8 version, u8 kind, the place, and
// for a CANCEL the target. A row is the id, u64 due time, u64 time to live,
// u8 flags, u32 length, and the event.

#include "proto/model/numbered/timer.h"

#include "proto/model/events/event_encoding.h"
#include "proto/model/removal/ttl.h"

enum {
    PREFIX_LENGTH = sizeof TIMER_PREFIX - 1,
    TERMS_LENGTH = 17, // due time, time to live and flags
    ROW_HEAD_LENGTH = EVENT_ID_KEY_LENGTH + TERMS_LENGTH + 4,
    NOTE_VERSION = 1,
    NOTE_HEAD_LENGTH = 2 + TIMER_PLACE_LENGTH,
    FLAG_NUMBERED = 1 << 0,
    FLAG_CANCELLED = 1 << 1,
    FLAG_CUT = 1 << 2,
};

void timer_place_encode(struct timer_place place, uint8_t out[TIMER_PLACE_LENGTH])
{
    store_be64(out, place.due_ms);
    event_id_encode_key(place.id, out + 8);
}

struct timer_place timer_place_decode(const uint8_t encoded[TIMER_PLACE_LENGTH])
{
    return (struct timer_place){load_be64(encoded), event_id_decode_key(encoded + 8)};
}

// --- Attributes --------------------------------------------------------------------------------

bool timer_is_id_text(struct bytes value)
{
    for (size_t i = 0; i < value.length; i++) {
        if (value.data[i] < '0' || value.data[i] > '9') {
            return false;
        }
    }
    return value.length == EVENT_ID_TEXT_LENGTH;
}

struct attribute_list {
    struct attribute items[ATTRIBUTES_MAX + 2];
    size_t count;
};

// Adds the user's attributes of a well-formed event, which has at most ATTRIBUTES_MAX.
static void add_users(struct attribute_list *list, const struct event *event)
{
    struct bytes rest = event->attributes;
    size_t count;
    int err = attributes_begin(&rest, &count);
    assert(err == 0 && count <= ATTRIBUTES_MAX);
    for (; count > 0; count--) {
        struct attribute attribute;
        err = attributes_next(&rest, &attribute);
        assert(err == 0);
        if (!attribute_key_is_system(attribute.key) &&
            !bytes_equal(attribute.key, bytes_of_text(ATTRIBUTE_TIMER))) {
            list->items[list->count++] = attribute;
        }
    }
}

static size_t count_attributes(const struct event *event)
{
    struct bytes rest = event->attributes;
    size_t count;
    int err = attributes_begin(&rest, &count);
    assert(err == 0);
    return count;
}

static int append_event(struct buffer *out, struct bytes name, struct bytes data,
                        const struct attribute_list *list, const struct event_origin *origin)
{
    struct buffer attributes = {0};
    int err = attributes_append(&attributes, list->items, list->count, (struct event_id){0});
    if (err == 0) {
        const struct event event = {
            .name = name, .data = data, .attributes = bytes_of(attributes.data, attributes.length)};
        err = event_append_numbered(out, &event, NULL, origin);
    }
    buffer_deinit(&attributes);
    return err;
}

int timer_check_target(struct bytes name, struct reason *reason)
{
    if (name.length > TIMER_TARGET_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "the namespace has %zu bytes, the maximum is %d for a timer", name.length,
                          TIMER_TARGET_BYTES_MAX);
    }
    return 0;
}

int timer_check(const struct event *event, struct reason *reason)
{
    const size_t bytes_max =
        ATTRIBUTES_BYTES_MAX - NUMBERED_ATTRIBUTES_BYTES_MAX - TIMER_GROWTH_BYTES;
    size_t count = count_attributes(event);
    if (count > TIMER_ATTRIBUTES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "the event has %zu attributes, the maximum is %d for a timer", count,
                          TIMER_ATTRIBUTES_MAX);
    }
    if (event->attributes.length > bytes_max) {
        return reason_set(reason, ERR_LIMIT,
                          "the attributes have %zu bytes, the maximum is %zu for a timer",
                          event->attributes.length, bytes_max);
    }
    return timer_check_target(event->name, reason);
}

// --- Timers ------------------------------------------------------------------------------------

static void store_terms(uint8_t at[TERMS_LENGTH], const struct timer_row *row)
{
    store_be64(at, row->place.due_ms);
    store_be64(at + 8, row->ttl_ms);
    at[16] = (uint8_t)((row->is_numbered ? FLAG_NUMBERED : 0) |
                       (row->is_cancelled ? FLAG_CANCELLED : 0) | (row->is_cut ? FLAG_CUT : 0));
}

static struct timer_row load_terms(const uint8_t at[TERMS_LENGTH], struct event_id id)
{
    return (struct timer_row){
        .place = {load_be64(at), id},
        .ttl_ms = load_be64(at + 8),
        .is_numbered = at[16] & FLAG_NUMBERED,
        .is_cancelled = at[16] & FLAG_CANCELLED,
        .is_cut = at[16] & FLAG_CUT,
    };
}

int timer_set_append(struct buffer *out, const struct event *event, uint64_t due_ms,
                     bool is_numbered, const struct event_origin *origin)
{
    assert(event->name.length <= TIMER_TARGET_BYTES_MAX);
    uint8_t name[NAMESPACE_BYTES_MAX];
    put_bytes(put_bytes(name, bytes_of_text(TIMER_PREFIX)), event->name);
    const struct timer_row row = {
        .place.due_ms = due_ms, .ttl_ms = event_ttl_ms(event), .is_numbered = is_numbered};
    uint8_t terms[TERMS_LENGTH];
    store_terms(terms, &row);
    struct attribute_list list;
    list.count = 1;
    list.items[0] = (struct attribute){.key = bytes_of_text(ATTRIBUTE_TIMER_SET),
                                       .value = bytes_of(terms, sizeof terms)};
    add_users(&list, event);
    return append_event(out, bytes_of(name, PREFIX_LENGTH + event->name.length), event->data, &list,
                        origin);
}

struct bytes timer_target_of(struct bytes name)
{
    if (name.length <= PREFIX_LENGTH || !namespace_is_timer(name)) {
        return bytes_of(NULL, 0);
    }
    return bytes_of(name.data + PREFIX_LENGTH, name.length - PREFIX_LENGTH);
}

bool timer_set_decode(const struct event *record, struct event_id id, struct timer_row *row_out)
{
    struct bytes target = timer_target_of(record->name);
    struct bytes rest = record->attributes;
    struct attribute terms;
    size_t count;
    if (target.length == 0 || attributes_begin(&rest, &count) || count > ATTRIBUTES_MAX ||
        attributes_next(&rest, &terms) ||
        (bytes_equal(terms.key, bytes_of_text(ATTRIBUTE_BY)) && attributes_next(&rest, &terms)) ||
        !bytes_equal(terms.key, bytes_of_text(ATTRIBUTE_TIMER_SET)) ||
        terms.value.length != TERMS_LENGTH || (terms.value.data[16] & ~FLAG_NUMBERED) != 0) {
        return false;
    }
    *row_out = load_terms(terms.value.data, id);
    row_out->event =
        (struct event){.name = target, .data = record->data, .attributes = record->attributes};
    return row_out->ttl_ms <= TTL_MS_MAX;
}

int timer_fired_append(struct buffer *out, const struct timer_row *row)
{
    assert(!row->is_cut);
    char id[EVENT_ID_TEXT_LENGTH + 1];
    uint8_t ttl[TTL_LENGTH];
    struct attribute_list list;
    list.count = 0;
    add_users(&list, &row->event);
    event_id_format(row->place.id, id);
    list.items[list.count++] = (struct attribute){
        .key = bytes_of_text(ATTRIBUTE_TIMER), .value = bytes_of_text(id), .value_is_text = true};
    if (row->ttl_ms != 0) {
        list.items[list.count++] = ttl_encode(row->ttl_ms, ttl);
    }
    struct event_origin origin;
    bool has_key = event_origin_of(&row->event, &origin);
    origin.count = 1; // its neighbours are not the other events of its request
    return append_event(out, row->event.name, row->event.data, &list, has_key ? &origin : NULL);
}

int timer_row_append(struct buffer *out, const struct timer_row *row)
{
    uint8_t head[ROW_HEAD_LENGTH] = {0};
    event_id_encode_key(row->place.id, head);
    store_terms(head + EVENT_ID_KEY_LENGTH, row);
    struct attribute_list list;
    list.count = 0;
    add_users(&list, &row->event);
    struct event_origin origin;
    bool has_key = event_origin_of(&row->event, &origin);
    size_t start = out->length;
    if (buffer_append(out, bytes_of(head, sizeof head)) ||
        append_event(out, row->event.name, row->event.data, &list, has_key ? &origin : NULL)) {
        out->length = start;
        return ERR_MEMORY;
    }
    size_t event_at = start + ROW_HEAD_LENGTH;
    store_be32(out->data + event_at - 4, (uint32_t)(out->length - event_at));
    return 0;
}

int timer_row_next(struct bytes *rest, struct timer_row *row_out)
{
    if (rest->length < ROW_HEAD_LENGTH) {
        return ERR_INVALID;
    }
    const uint8_t *head = rest->data;
    size_t left = rest->length - ROW_HEAD_LENGTH;
    size_t length = load_be32(head + ROW_HEAD_LENGTH - 4);
    struct timer_row row = load_terms(head + EVENT_ID_KEY_LENGTH, event_id_decode_key(head));
    struct bytes encoded = bytes_of(head + ROW_HEAD_LENGTH, length);
    if (length > left || event_next(&encoded, &row.event) || encoded.length > 0 ||
        count_attributes(&row.event) > ATTRIBUTES_MAX) {
        return ERR_INVALID;
    }
    *row_out = row;
    *rest = bytes_of(head + ROW_HEAD_LENGTH + length, left - length);
    return 0;
}

// --- Notes -------------------------------------------------------------------------------------

int timer_note_append(struct buffer *out, const struct timer_note *note)
{
    uint8_t data[NOTE_HEAD_LENGTH + TIMER_TARGET_BYTES_MAX];
    size_t length = NOTE_HEAD_LENGTH + note->target.length;
    assert(length <= sizeof data && (note->kind == TIMER_CANCEL) == (note->target.length > 0));
    data[0] = NOTE_VERSION;
    data[1] = (uint8_t)note->kind;
    timer_place_encode(note->place, data + 2);
    put_bytes(data + NOTE_HEAD_LENGTH, note->target);
    return event_append_plain(out, bytes_of_text(CALENDAR_NAMESPACE), bytes_of(data, length));
}

bool timer_note_decode(const struct event *record, struct timer_note *note_out)
{
    struct bytes data = record->data;
    if (!namespace_is_calendar(record->name) || data.length < NOTE_HEAD_LENGTH ||
        data.length > NOTE_HEAD_LENGTH + TIMER_TARGET_BYTES_MAX || data.data[0] != NOTE_VERSION) {
        return false;
    }
    const struct timer_note note = {
        .kind = data.length > NOTE_HEAD_LENGTH ? TIMER_CANCEL : TIMER_FIRED,
        .place = timer_place_decode(data.data + 2),
        .target = bytes_of(data.data + NOTE_HEAD_LENGTH, data.length - NOTE_HEAD_LENGTH),
    };
    *note_out = note;
    return data.data[1] == note.kind;
}
