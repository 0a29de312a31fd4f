// The layout is in docs/protocol.md: a version, a head of fixed numbers, and parts that each begin
// with their length. Decoding checks every part, so that its users need not.

#include "proto/model/mqtt/session_record.h"

#include <stdio.h>

#include "proto/model/events/event_encoding.h"
#include "proto/model/removal/ttl.h"

enum {
    RECORD_VERSION = 1,
    FLAG_CLEAN_START = 1,
    FLAG_WITNESS = 2,
    PREFIX_LENGTH = sizeof SESSIONS_PREFIX - 1,
    ACTOR_DIGITS_MAX = 5,
    HEAD_LENGTH = 3 + 3 * EVENT_ID_KEY_LENGTH + 4 * 8 + 4 * 4 + 2 * HMAC_LENGTH + 2,
    PARTS_COUNT = 11,
    FILTER_HEAD_LENGTH = 1 + 4 + EVENT_ID_KEY_LENGTH,
    PART_HEAD_LENGTH = 4,
};

static_assert(PREFIX_LENGTH + SESSION_KEY_LENGTH + 1 + ACTOR_DIGITS_MAX < SESSION_NAME_BYTES_MAX,
              "a name fits, with its NUL");

static const char HEX_DIGITS[] = "0123456789abcdef";

int session_key_init(struct session_key *key, struct bytes client_id)
{
    uint8_t hash[HMAC_LENGTH];
    int err = sha256(client_id, hash);
    if (err) {
        return err;
    }
    for (size_t i = 0; i < SESSION_KEY_LENGTH / 2; i++) {
        key->text[2 * i] = HEX_DIGITS[hash[i] >> 4];
        key->text[2 * i + 1] = HEX_DIGITS[hash[i] & 0x0f];
    }
    return 0;
}

static bool has_only_digits(const uint8_t *text, size_t length, size_t base)
{
    for (size_t i = 0; i < length; i++) {
        if (!memchr(HEX_DIGITS, text[i], base)) {
            return false;
        }
    }
    return true;
}

bool session_key_of_name(struct bytes name, struct session_key *key_out)
{
    const size_t actor_at = PREFIX_LENGTH + SESSION_KEY_LENGTH + 1;
    if (name.length <= actor_at || name.length > actor_at + ACTOR_DIGITS_MAX ||
        memcmp(name.data, SESSIONS_PREFIX, PREFIX_LENGTH) != 0 || name.data[actor_at - 1] != '/' ||
        !has_only_digits(name.data + PREFIX_LENGTH, SESSION_KEY_LENGTH, 16) ||
        !has_only_digits(name.data + actor_at, name.length - actor_at, 10)) {
        return false;
    }
    memcpy(key_out->text, name.data + PREFIX_LENGTH, SESSION_KEY_LENGTH);
    return true;
}

struct bytes session_key_pattern(const struct session_key *key, char room[SESSION_NAME_BYTES_MAX])
{
    snprintf(room, SESSION_NAME_BYTES_MAX, SESSIONS_PREFIX "%.*s/**", SESSION_KEY_LENGTH,
             key->text);
    return bytes_of_text(room);
}

static uint8_t *put_number(uint8_t *at, uint64_t number, size_t length)
{
    while (length-- > 0) {
        *at++ = (uint8_t)(number >> 8 * length);
    }
    return at;
}

static uint8_t *put_id(uint8_t *at, struct event_id id)
{
    return put_number(put_number(at, id.counter, 8), id.actor, 2);
}

static uint8_t *put_part(uint8_t *at, struct bytes part)
{
    assert(part.length <= UINT32_MAX);
    return put_bytes(put_number(at, part.length, PART_HEAD_LENGTH), part);
}

// After a failure, all fields are 0 or empty.
struct part_reader {
    struct bytes rest;
    bool has_failed;
};

static struct bytes take_bytes(struct part_reader *reader, size_t length)
{
    struct bytes rest = reader->rest;
    reader->has_failed |= length > rest.length;
    if (reader->has_failed) {
        return (struct bytes){0};
    }
    reader->rest = bytes_of(rest.data + length, rest.length - length);
    return bytes_of(rest.data, length);
}

static uint64_t take_number(struct part_reader *reader, size_t length)
{
    struct bytes bytes = take_bytes(reader, length);
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.length; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

// Takes an event's id, or none.
static struct event_id take_id(struct part_reader *reader)
{
    struct event_id id = {.counter = take_number(reader, 8)};
    id.actor = (uint16_t)take_number(reader, 2);
    reader->has_failed |= id.counter > COUNTER_MAX || (id.counter == 0) != (id.actor == 0);
    return id;
}

static struct bytes take_part(struct part_reader *reader)
{
    return take_bytes(reader, take_number(reader, PART_HEAD_LENGTH));
}

int record_filter_append(struct buffer *out, const struct record_filter *filter)
{
    assert(filter->text.length > 0);
    int err = buffer_reserve(out, FILTER_HEAD_LENGTH + 2 * PART_HEAD_LENGTH + filter->text.length +
                                      filter->start.length);
    if (err) {
        return err;
    }
    uint8_t *at = put_number(out->data + out->length, filter->options, 1);
    at = put_id(put_number(at, filter->subscription_id, 4), filter->dot);
    at = put_part(put_part(at, filter->text), filter->start);
    out->length = (size_t)(at - out->data);
    return 0;
}

static struct record_filter take_filter(struct part_reader *reader)
{
    struct record_filter filter = {.options = (uint8_t)take_number(reader, 1)};
    filter.subscription_id = (uint32_t)take_number(reader, 4);
    filter.dot = take_id(reader);
    filter.text = take_part(reader);
    filter.start = take_part(reader);
    return filter;
}

struct record_filter record_filter_next(struct bytes *rest)
{
    struct part_reader reader = {.rest = *rest};
    struct record_filter filter = take_filter(&reader);
    assert(!reader.has_failed);
    *rest = reader.rest;
    return filter;
}

int record_witness_append(struct buffer *out, const struct record_witness *witness)
{
    assert(witness->receipts.length % RECEIPT_LENGTH == 0);
    int err =
        buffer_reserve(out, EVENT_ID_KEY_LENGTH + PART_HEAD_LENGTH + witness->receipts.length);
    if (err) {
        return err;
    }
    uint8_t *at = put_part(put_id(out->data + out->length, witness->connection), witness->receipts);
    out->length = (size_t)(at - out->data);
    return 0;
}

static struct record_witness take_witness(struct part_reader *reader)
{
    struct record_witness witness = {.connection = take_id(reader)};
    witness.receipts = take_part(reader);
    reader->has_failed |= witness.receipts.length % RECEIPT_LENGTH != 0;
    return witness;
}

struct record_witness record_witness_next(struct bytes *rest)
{
    struct part_reader reader = {.rest = *rest};
    struct record_witness witness = take_witness(&reader);
    assert(!reader.has_failed);
    *rest = reader.rest;
    return witness;
}

static uint8_t *put_head(uint8_t *at, const struct session_record *record)
{
    *at++ = RECORD_VERSION;
    *at++ = (uint8_t)record->state;
    *at++ = (record->is_clean_start || record->state == RECORD_DELETED ? FLAG_CLEAN_START : 0) |
            (record->is_witness ? FLAG_WITNESS : 0);
    at = put_id(put_id(at, record->connection), record->clean_start);
    at = put_number(at, record->nonce, 8);
    at = put_number(at, record->connected_ms, 8);
    at = put_number(at, record->ended_ms, 8);
    at = put_number(at, record->keep_until_ms, 8);
    at = put_number(at, record->expiry_s, 4);
    at = put_number(at, record->will_delay_s, 4);
    at = put_number(at, record->will_events, 4);
    at = put_number(at, record->filters_count, 4);
    at = put_bytes(at, bytes_of(record->login.token_hash, HMAC_LENGTH));
    at = put_bytes(at, bytes_of(record->login.rights_hash, HMAC_LENGTH));
    return put_id(put_number(at, record->first_packet_id, 2), record->forgotten);
}

static struct bytes vector_or_empty(struct bytes encoded)
{
    return encoded.length > 0 ? encoded : bytes_of_text("\x80"); // msgpack's empty map
}

int session_record_append(struct buffer *out, const struct session_record *record,
                          const struct session_key *key, uint16_t actor, uint64_t now_ms)
{
    assert(record->client_id.length <= CLIENT_ID_BYTES_MAX);
    assert(record->receipts.length % RECEIPT_LENGTH == 0);
    assert((record->will.length == 0) == (record->will_events == 0));
    assert((record->filters.length == 0) == (record->filters_count == 0));
    const struct bytes parts[PARTS_COUNT] = {
        record->client_id,
        record->login.name,
        record->address,
        record->will,
        vector_or_empty(record->cursor),
        vector_or_empty(record->seen),
        record->filters,
        record->receipts,
        record->deliveries,
        record->witnesses,
        vector_or_empty(record->discarded),
    };
    size_t length = HEAD_LENGTH;
    for (size_t i = 0; i < PARTS_COUNT; i++) {
        length += PART_HEAD_LENGTH + parts[i].length;
    }
    int err = buffer_reserve(out, 4 * MSGPACK_HEAD_MAX + SESSION_NAME_BYTES_MAX +
                                      TTL_ATTRIBUTE_BYTES + length);
    if (err) {
        return err;
    }
    char name[SESSION_NAME_BYTES_MAX];
    snprintf(name, sizeof name, SESSIONS_PREFIX "%.*s/%u", SESSION_KEY_LENGTH, key->text, actor);
    uint8_t *at = put_text(put_array(out->data + out->length, 3), bytes_of_text(name));
    *at = MSGPACK_BIN32;
    at = put_head(put_number(at + 1, length, 4), record);
    for (size_t i = 0; i < PARTS_COUNT; i++) {
        at = put_part(at, parts[i]);
    }
    uint8_t room[TTL_LENGTH];
    uint64_t ttl_ms = record->keep_until_ms > now_ms ? record->keep_until_ms - now_ms : 1;
    struct attribute ttl = ttl_encode(ttl_ms < TTL_MS_MAX ? ttl_ms : TTL_MS_MAX, room);
    at = put_sized(put_text(put_array(at, 2), ttl.key), MSGPACK_BIN8, ttl.value);
    out->length = (size_t)(at - out->data);
    return 0;
}

static bool take_head(struct part_reader *reader, struct event_id id, struct session_record *record)
{
    uint64_t version = take_number(reader, 1);
    uint64_t state = take_number(reader, 1);
    uint64_t flags = take_number(reader, 1);
    if (reader->rest.length < HEAD_LENGTH - 3 || version != RECORD_VERSION ||
        state > RECORD_REPEAT || flags > (FLAG_CLEAN_START | FLAG_WITNESS)) {
        return false;
    }
    record->state = (enum record_state)state;
    struct event_id connection = take_id(reader);
    struct event_id clean_start = take_id(reader);
    record->connection = event_id_is_none(connection) ? id : connection;
    record->clean_start = flags & FLAG_CLEAN_START ? record->connection : clean_start;
    record->nonce = take_number(reader, 8);
    uint64_t connected_ms = take_number(reader, 8);
    record->connected_ms = connected_ms != 0 ? connected_ms : record->timestamp_ms;
    record->ended_ms = take_number(reader, 8);
    record->keep_until_ms = take_number(reader, 8);
    record->expiry_s = (uint32_t)take_number(reader, 4);
    record->will_delay_s = (uint32_t)take_number(reader, 4);
    record->will_events = (uint32_t)take_number(reader, 4);
    record->filters_count = (uint32_t)take_number(reader, 4);
    put_bytes(record->login.token_hash, take_bytes(reader, HMAC_LENGTH));
    put_bytes(record->login.rights_hash, take_bytes(reader, HMAC_LENGTH));
    record->first_packet_id = (uint16_t)take_number(reader, 2);
    record->forgotten = take_id(reader);
    record->is_witness = flags & FLAG_WITNESS;
    return !reader->has_failed;
}

static bool is_vector(struct bytes encoded)
{
    return encoded.length > 0 && version_vector_skip(&encoded) == 0 && encoded.length == 0;
}

static bool are_filters(struct bytes filters, uint32_t count)
{
    struct part_reader reader = {.rest = filters};
    for (uint32_t i = 0; i < count; i++) {
        struct record_filter filter = take_filter(&reader);
        if (reader.has_failed || filter.text.length == 0 || !utf8_is_valid(filter.text) ||
            filter.subscription_id >= (uint32_t)1 << 28 ||
            (filter.start.length > 0 && !is_vector(filter.start))) {
            return false;
        }
    }
    return reader.rest.length == 0;
}

static bool are_witnesses(struct bytes witnesses)
{
    struct part_reader reader = {.rest = witnesses};
    while (reader.rest.length > 0 && !reader.has_failed) {
        (void)take_witness(&reader);
    }
    return !reader.has_failed;
}

// The node produces a will without asking for rights, so it may reach no other system name.
static bool is_will(struct bytes events, uint32_t count)
{
    const size_t prefix_length = sizeof RETAINED_PREFIX - 1;
    for (uint32_t i = 0; i < count; i++) {
        struct event event;
        if (event_next(&events, &event) ||
            event_validate(&event, EVENT_DATA_BYTES_CEILING, true, NULL)) {
            return false;
        }
        bool is_copy = event.name.length > prefix_length &&
                       memcmp(event.name.data, RETAINED_PREFIX, prefix_length) == 0;
        if (namespace_is_system(event.name) && !is_copy) {
            return false;
        }
    }
    return events.length == 0;
}

int session_record_decode(const struct event *event, struct event_id id, uint64_t timestamp_ms,
                          struct session_record *record_out)
{
    struct session_key key;
    struct session_record record = {.id = id, .timestamp_ms = timestamp_ms};
    struct part_reader reader = {.rest = event->data};
    if (!session_key_of_name(event->name, &key) || !take_head(&reader, id, &record)) {
        return ERR_INVALID;
    }
    record.client_id = take_part(&reader);
    record.login.name = take_part(&reader);
    record.address = take_part(&reader);
    record.will = take_part(&reader);
    record.cursor = take_part(&reader);
    record.seen = take_part(&reader);
    record.filters = take_part(&reader);
    record.receipts = take_part(&reader);
    record.deliveries = take_part(&reader);
    record.witnesses = take_part(&reader);
    record.discarded = take_part(&reader);
    if (reader.has_failed || reader.rest.length > 0 ||
        record.client_id.length > CLIENT_ID_BYTES_MAX || !utf8_is_valid(record.client_id) ||
        !is_will(record.will, record.will_events) || !is_vector(record.cursor) ||
        !is_vector(record.seen) || !is_vector(record.discarded) ||
        !are_filters(record.filters, record.filters_count) ||
        record.receipts.length % RECEIPT_LENGTH != 0 || !are_witnesses(record.witnesses) ||
        (record.state == RECORD_REPEAT && record.receipts.length != RECEIPT_LENGTH) ||
        record.deliveries.length % EVENT_ID_KEY_LENGTH != 0) {
        return ERR_INVALID;
    }
    *record_out = record;
    return 0;
}

bool session_record_is_newer(const struct session_record *a, const struct session_record *b)
{
    int order = event_id_compare(a->connection, b->connection);
    return (order != 0 ? order : event_id_compare(a->id, b->id)) > 0;
}

bool session_record_is_resumable(const struct session_record *record, uint64_t now_ms)
{
    if (record->expiry_s == 0 || record->state == RECORD_DELETED) {
        return false;
    }
    return record->state == RECORD_CONNECTED || now_ms <= record->ended_ms ||
           now_ms - record->ended_ms < (uint64_t)record->expiry_s * 1000;
}
