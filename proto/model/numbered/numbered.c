// The leader's attributes come first in an event, "$n" before "$by", so reading or removing them
// never walks the user's attributes. Validation refuses them in any other place.

#include "proto/model/numbered/numbered.h"

#include "proto/base/hmac.h"
#include "proto/model/events/event_encoding.h"
#include "proto/model/removal/ttl.h"

enum {
    NUMBER_LENGTH = 16,
    ORIGIN_HEAD_LENGTH = 5,                        // kind and count
    ORIGIN_NAMED_LENGTH = ORIGIN_HEAD_LENGTH + 16, // and epoch and sequence
    ORIGIN_BYTES_MAX = ORIGIN_NAMED_LENGTH + PRODUCER_BYTES_MAX,
};

static_assert(3 * MSGPACK_HEAD_MAX + sizeof ATTRIBUTE_NUMBER + NUMBER_LENGTH + sizeof ATTRIBUTE_BY +
                      ORIGIN_BYTES_MAX <=
                  NUMBERED_ATTRIBUTES_BYTES_MAX,
              "the reserve holds both attributes and a longer head of the array");

// --- Requests ----------------------------------------------------------------------------------

static int producer_check(const struct produce_conditions *conditions, struct reason *reason)
{
    bool is_key = conditions->producer_kind == PRODUCER_KEY;
    size_t length = conditions->producer.length;
    if (length == 0 || length > PRODUCER_BYTES_MAX) {
        return reason_set(reason, ERR_INVALID, "the %s has %zu bytes, but must have 1 to %d",
                          is_key ? "key" : "producer's name", length, PRODUCER_BYTES_MAX);
    }
    if (conditions->epoch > SEQUENCE_MAX || conditions->sequence > SEQUENCE_MAX) {
        return reason_set(reason, ERR_INVALID, "the epoch and the sequence must be at most %llu",
                          (unsigned long long)SEQUENCE_MAX);
    }
    return 0;
}

int produce_conditions_check(const struct produce_conditions *conditions, struct reason *reason)
{
    if ((unsigned)conditions->expect > EXPECT_VERSION) {
        return reason_set(reason, ERR_INVALID, "the kind of expectation %u is unknown",
                          (unsigned)conditions->expect);
    }
    if ((unsigned)conditions->producer_kind > PRODUCER_NAMED) {
        return reason_set(reason, ERR_INVALID, "the kind of producer %u is unknown",
                          (unsigned)conditions->producer_kind);
    }
    if (conditions->version > SEQUENCE_MAX) {
        return reason_set(reason, ERR_INVALID, "the expected version must be at most %llu",
                          (unsigned long long)SEQUENCE_MAX);
    }
    if (conditions->producer_kind != PRODUCER_NAMED &&
        (conditions->epoch != 0 || conditions->sequence != 0)) {
        return reason_set(reason, ERR_INVALID, "an epoch or a sequence needs a named producer");
    }
    if (conditions->producer_kind != PRODUCER_NONE) {
        return producer_check(conditions, reason);
    }
    if (conditions->expect == EXPECT_NO_NUMBER) {
        return reason_set(reason, ERR_INVALID,
                          "the request needs an expected version, a key or a producer");
    }
    return 0;
}

void key_hash(struct bytes key, uint8_t out[KEY_HASH_LENGTH])
{
    uint8_t digest[HMAC_LENGTH];
    int err = sha256(key, digest);
    assert(err == 0);
    memcpy(out, digest, KEY_HASH_LENGTH);
}

void local_key_hash(struct bytes key, uint8_t out[KEY_HASH_LENGTH])
{
    enum { PREFIX_LENGTH = PRODUCER_BYTES_MAX + 1 }; // of zeros; no key is so long
    uint8_t prefixed[PREFIX_LENGTH + PRODUCER_BYTES_MAX] = {0};
    assert(key.length >= 1 && key.length <= PRODUCER_BYTES_MAX);
    memcpy(prefixed + PREFIX_LENGTH, key.data, key.length);
    key_hash(bytes_of(prefixed, PREFIX_LENGTH + key.length), out);
}

// --- Reading attributes ------------------------------------------------------------------------

// The attributes of an event that have not been read yet.
struct attribute_rest {
    struct bytes encoded;
    size_t count;
};

static struct attribute_rest rest_of(const struct event *event)
{
    struct attribute_rest rest = {.encoded = event->attributes};
    int err = attributes_begin(&rest.encoded, &rest.count);
    assert(err == 0);
    return rest;
}

// Takes the next attribute if it has this key and a binary value.
static bool rest_take(struct attribute_rest *rest, const char *key, struct bytes *value_out)
{
    struct bytes encoded = rest->encoded;
    struct attribute attribute;
    if (rest->count == 0 || attributes_next(&encoded, &attribute) != 0 || attribute.value_is_text ||
        !bytes_equal(attribute.key, bytes_of_text(key))) {
        return false;
    }
    *rest = (struct attribute_rest){.encoded = encoded, .count = rest->count - 1};
    *value_out = attribute.value;
    return true;
}

static bool number_decode(struct bytes value, struct event_number *number_out)
{
    if (value.length != NUMBER_LENGTH) {
        return false;
    }
    uint64_t number = load_be64(value.data);
    if (number == 0 || number > SEQUENCE_MAX) {
        return false;
    }
    *number_out = (struct event_number){.number = number, .time_ms = load_be64(value.data + 8)};
    return true;
}

static bool origin_decode(struct bytes value, struct event_origin *origin_out)
{
    struct event_origin origin = {0};
    if (value.length == ORIGIN_HEAD_LENGTH + KEY_HASH_LENGTH && value.data[0] == PRODUCER_KEY) {
        origin.kind = PRODUCER_KEY;
        origin.producer = bytes_of(value.data + ORIGIN_HEAD_LENGTH, KEY_HASH_LENGTH);
    } else if (value.length > ORIGIN_NAMED_LENGTH && value.length <= ORIGIN_BYTES_MAX &&
               value.data[0] == PRODUCER_NAMED) {
        origin.kind = PRODUCER_NAMED;
        origin.epoch = load_be64(value.data + ORIGIN_HEAD_LENGTH);
        origin.sequence = load_be64(value.data + ORIGIN_HEAD_LENGTH + 8);
        origin.producer =
            bytes_of(value.data + ORIGIN_NAMED_LENGTH, value.length - ORIGIN_NAMED_LENGTH);
    } else {
        return false;
    }
    origin.count = load_be32(value.data + 1);
    if (origin.count == 0 || origin.count > PRODUCE_EVENTS_MAX || origin.epoch > SEQUENCE_MAX ||
        origin.sequence > SEQUENCE_MAX) {
        return false;
    }
    *origin_out = origin;
    return true;
}

bool event_number_of(const struct event *event, struct event_number *number_out)
{
    // Reads by number call this for every event, so the form that the leader writes is not parsed.
    static const uint8_t HEAD[] = {MSGPACK_FIXSTR | 2, '$', 'n', MSGPACK_BIN8, NUMBER_LENGTH};
    const uint8_t *at = event->attributes.data;
    if (event->attributes.length >= 1 + sizeof HEAD + NUMBER_LENGTH &&
        (at[0] & 0xf0) == MSGPACK_FIXARRAY && memcmp(at + 1, HEAD, sizeof HEAD) == 0) {
        return number_decode(bytes_of(at + 1 + sizeof HEAD, NUMBER_LENGTH), number_out);
    }
    struct attribute_rest rest = rest_of(event);
    struct bytes value;
    return rest_take(&rest, ATTRIBUTE_NUMBER, &value) && number_decode(value, number_out);
}

bool event_origin_of(const struct event *event, struct event_origin *origin_out)
{
    struct attribute_rest rest = rest_of(event);
    struct bytes value;
    rest_take(&rest, ATTRIBUTE_NUMBER, &value);
    return rest_take(&rest, ATTRIBUTE_BY, &value) && origin_decode(value, origin_out);
}

// --- Validating --------------------------------------------------------------------------------

int event_check_room(const struct event *event, struct reason *reason)
{
    size_t count = rest_of(event).count;
    if (count > ATTRIBUTES_MAX - NUMBERED_ATTRIBUTES) {
        return reason_set(reason, ERR_LIMIT,
                          "the event has %zu attributes, the maximum is %d with an expected "
                          "version, a key or a producer",
                          count, ATTRIBUTES_MAX - NUMBERED_ATTRIBUTES);
    }
    if (event->attributes.length > ATTRIBUTES_BYTES_MAX - NUMBERED_ATTRIBUTES_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "the attributes have %zu bytes, the maximum is %zu with an expected "
                          "version, a key or a producer",
                          event->attributes.length,
                          (size_t)ATTRIBUTES_BYTES_MAX - NUMBERED_ATTRIBUTES_BYTES_MAX);
    }
    return 0;
}

int event_validate_numbered(const struct event *event, uint64_t data_bytes_max,
                            struct reason *reason)
{
    // The second validation refuses a namespace of the system, which the first one allows.
    struct event bare = {.name = event->name, .data = event->data};
    int err = event_validate(event, data_bytes_max, true, reason);
    if (err == 0) {
        err = event_validate(&bare, data_bytes_max, false, reason);
    }
    if (err) {
        return err;
    }
    struct attribute_rest rest = rest_of(event);
    struct bytes value;
    struct event_number number;
    struct event_origin origin;
    if (rest_take(&rest, ATTRIBUTE_NUMBER, &value) && !number_decode(value, &number)) {
        return reason_set(reason, ERR_INVALID, "the attribute \"$n\" is malformed");
    }
    if (rest_take(&rest, ATTRIBUTE_BY, &value) && !origin_decode(value, &origin)) {
        return reason_set(reason, ERR_INVALID, "the attribute \"$by\" is malformed");
    }
    struct attribute attribute;
    for (; rest.count > 0 && attributes_next(&rest.encoded, &attribute) == 0; rest.count--) {
        if (attribute.key.data[0] == '$' && !attribute_is_ttl(&attribute)) {
            return reason_set(reason, ERR_INVALID,
                              "the system's attribute \"%.*s\" is unknown or out of place",
                              (int)attribute.key.length, (const char *)attribute.key.data);
        }
    }
    return 0;
}

int event_validate_plain(const struct event *event, uint64_t data_bytes_max, struct reason *reason)
{
    struct event_number number;
    struct event_origin origin;
    int err = event_validate(event, data_bytes_max, false, reason);
    if (err == 0 || event_validate_numbered(event, data_bytes_max, reason) != 0) {
        return err;
    }
    if (event_number_of(event, &number) || !event_origin_of(event, &origin) ||
        origin.kind != PRODUCER_KEY) {
        return reason_set(reason, err, "an event outside a series has a number or a producer");
    }
    return 0;
}

// --- Writing -----------------------------------------------------------------------------------

static uint8_t *put_number(uint8_t *at, const struct event_number *number)
{
    assert(number->number >= 1 && number->number <= SEQUENCE_MAX);
    uint8_t value[NUMBER_LENGTH];
    store_be64(value, number->number);
    store_be64(value + 8, number->time_ms);
    at = put_text(at, bytes_of_text(ATTRIBUTE_NUMBER));
    return put_sized(at, MSGPACK_BIN8, bytes_of(value, sizeof value));
}

static uint8_t *put_origin(uint8_t *at, const struct event_origin *origin)
{
    assert(origin->count >= 1 && origin->producer.length >= 1);
    uint8_t value[ORIGIN_BYTES_MAX];
    uint8_t *end = value + ORIGIN_HEAD_LENGTH;
    value[0] = (uint8_t)origin->kind;
    store_be32(value + 1, origin->count);
    if (origin->kind == PRODUCER_NAMED) {
        assert(origin->producer.length <= PRODUCER_BYTES_MAX);
        store_be64(end, origin->epoch);
        store_be64(end + 8, origin->sequence);
        end = value + ORIGIN_NAMED_LENGTH;
    } else {
        assert(origin->kind == PRODUCER_KEY && origin->producer.length == KEY_HASH_LENGTH);
    }
    end = put_bytes(end, origin->producer);
    const size_t length = (size_t)(end - value);
    assert(length <= sizeof value);
    at = put_text(at, bytes_of_text(ATTRIBUTE_BY));
    return put_sized(at, MSGPACK_BIN8, bytes_of(value, length));
}

// Appends the event with the leader's attributes, if any, and then those of `rest`.
static int append_with(struct buffer *out, const struct event *event, struct attribute_rest rest,
                       const struct event_number *number, const struct event_origin *origin)
{
    int err = buffer_reserve(out, 4 * MSGPACK_HEAD_MAX + event->name.length + event->data.length +
                                      NUMBERED_ATTRIBUTES_BYTES_MAX + rest.encoded.length);
    if (err) {
        return err;
    }
    size_t count = rest.count + (number != NULL) + (origin != NULL);
    uint8_t *at = put_array(out->data + out->length, count > 0 ? 3 : 2);
    at = put_text(at, event->name);
    at = put_sized(at, MSGPACK_BIN8, event->data);
    if (count > 0) {
        at = put_array(at, 2 * count);
        at = number ? put_number(at, number) : at;
        at = origin ? put_origin(at, origin) : at;
        at = put_bytes(at, rest.encoded);
    }
    out->length = (size_t)(at - out->data);
    return 0;
}

int event_append_numbered(struct buffer *out, const struct event *event,
                          const struct event_number *number, const struct event_origin *origin)
{
    return append_with(out, event, rest_of(event), number, origin);
}

int event_append_stripped(struct buffer *out, const struct event *event)
{
    struct attribute_rest rest = rest_of(event);
    struct bytes ignored;
    rest_take(&rest, ATTRIBUTE_NUMBER, &ignored);
    rest_take(&rest, ATTRIBUTE_BY, &ignored);
    return append_with(out, event, rest, NULL, NULL);
}
