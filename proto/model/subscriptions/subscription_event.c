// Every node folds these events into what a subscription is, and all must come to the same: so the
// layout is fixed, and what is refused here is refused everywhere.

#include "proto/model/subscriptions/subscription_event.h"

#include <assert.h>

#include "proto/model/events/namespace.h"
#include "proto/model/removal/accounted.h"

enum {
    LAYOUT_VERSION = 1,
    HEAD_LENGTH = 2, // version, kind
    FIELD_HEAD_LENGTH = 4,
    EXTENSION_LENGTH = 8 + EVENT_ID_KEY_LENGTH, // the backoff and the origin
};

// --- To bytes ----------------------------------------------------------------------------------

static int append_field(struct bytes field, struct buffer *out)
{
    uint8_t length[FIELD_HEAD_LENGTH];
    store_be32(length, (uint32_t)field.length);
    int err = buffer_append(out, bytes_of(length, sizeof length));
    return err ? err : buffer_append(out, field);
}

static int append_extension(const struct subscription_event *event, struct buffer *out)
{
    uint8_t extension[EXTENSION_LENGTH + 1];
    store_be32(extension, event->definition.backoff.delay_ms);
    store_be32(extension + 4, event->definition.backoff.max_ms);
    event_id_encode_key(event->origin, extension + 8);
    extension[EXTENSION_LENGTH] = 1; // present only for an explicit delay of 0
    size_t length = event->definition.backoff.is_none ? sizeof extension : EXTENSION_LENGTH;
    return append_field(bytes_of(extension, length), out);
}

// The backoff is stored outside the definition.
// The pause and the rate limit are only in tunings.
static int append_made(const struct subscription_event *event, struct buffer *out)
{
    struct subscription_definition definition = event->definition;
    bool is_extended = retry_backoff_is_set(definition.backoff) || definition.backoff.is_none ||
                       !event_id_is_none(event->origin);
    definition.backoff = (struct retry_backoff){0};
    definition.is_paused = definition.rate_events = definition.rate_period_ms = 0;
    int err = subscription_definition_encode(&definition, out);
    err = err ? err : append_field(event->start, out);
    if (err == 0 && (is_extended || event->accounted.length > 0)) {
        err = append_field(event->accounted, out);
    }
    return err || !is_extended ? err : append_extension(event, out);
}

static int append_tuning(const struct tuning *tuning, struct buffer *out)
{
    uint8_t encoded[TUNING_LENGTH + TUNING_MORE_LENGTH];
    tuning_encode(tuning, encoded);
    tuning_encode_more(tuning, encoded + TUNING_LENGTH);
    return buffer_append(
        out, bytes_of(encoded, tuning_has_more(tuning) ? sizeof encoded : TUNING_LENGTH));
}

static int append_checkpoint(const struct subscription_event *event, struct buffer *out)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(event->generation, key);
    int err = buffer_append(out, bytes_of(key, sizeof key));
    err = err ? err : buffer_append(out, event->position);
    return err ? err : buffer_append(out, event->tail);
}

int subscription_event_encode(const struct subscription_event *event, struct buffer *out)
{
    size_t before = out->length;
    uint8_t head[HEAD_LENGTH] = {LAYOUT_VERSION, (uint8_t)event->kind};
    int err = buffer_append(out, bytes_of(head, sizeof head));
    switch (event->kind) {
    case SUBSCRIPTION_CREATED:
    case SUBSCRIPTION_RESET:
        err = err ? err : append_made(event, out);
        break;
    case SUBSCRIPTION_CHECKPOINT:
        err = err ? err : append_checkpoint(event, out);
        break;
    case SUBSCRIPTION_TUNED:
        err = err ? err : append_tuning(&event->tuning, out);
        break;
    case SUBSCRIPTION_DELETED:
        break;
    }
    if (err == 0 && out->length - before > SUBSCRIPTION_EVENT_BYTES_MAX) {
        err = ERR_LIMIT;
    }
    if (err) {
        out->length = before;
    }
    return err;
}

// --- From bytes --------------------------------------------------------------------------------

static bool take_field(struct bytes *rest, struct bytes *field_out)
{
    if (rest->length < FIELD_HEAD_LENGTH ||
        load_be32(rest->data) > rest->length - FIELD_HEAD_LENGTH) {
        return false;
    }
    *field_out = bytes_of(rest->data + FIELD_HEAD_LENGTH, load_be32(rest->data));
    size_t used = FIELD_HEAD_LENGTH + field_out->length;
    *rest = bytes_of(rest->data + used, rest->length - used);
    return true;
}

// The bytes after the start are optional, so they cannot make the event invalid.
static bool take_start(struct bytes *rest, struct subscription_event *event)
{
    struct bytes accounted;
    if (!take_field(rest, &event->start)) {
        return false;
    }
    if (take_field(rest, &accounted) && accounted_is_well_formed(accounted)) {
        event->accounted = accounted;
    }
    struct bytes extension;
    if (take_field(rest, &extension) && extension.length >= EXTENSION_LENGTH) {
        struct retry_backoff *backoff = &event->definition.backoff;
        backoff->delay_ms = load_be32(extension.data);
        backoff->max_ms = load_be32(extension.data + 4);
        backoff->is_none = backoff->delay_ms == 0 && extension.length > EXTENSION_LENGTH &&
                           extension.data[EXTENSION_LENGTH] == 1;
        event->origin = event_id_decode_key(extension.data + 8);
    }
    struct bytes end = event->start;
    return version_vector_skip(&end) == 0 && end.length == 0;
}

static bool take_generation(struct bytes *rest, struct event_id *generation_out)
{
    if (rest->length < EVENT_ID_KEY_LENGTH) {
        return false;
    }
    struct event_id id = event_id_decode_key(rest->data);
    if (id.actor == 0 || id.counter == 0 || id.counter > COUNTER_MAX) {
        return false;
    }
    *generation_out = id;
    *rest = bytes_of(rest->data + EVENT_ID_KEY_LENGTH, rest->length - EVENT_ID_KEY_LENGTH);
    return true;
}

static bool take_position(struct bytes *rest, struct bytes *position_out)
{
    struct bytes behind = *rest;
    if (position_skip(&behind) != 0) {
        return false;
    }
    *position_out = bytes_of(rest->data, rest->length - behind.length);
    *rest = behind;
    return true;
}

static bool take_tuning(struct bytes encoded, struct tuning *tuning)
{
    if (encoded.length < TUNING_LENGTH) {
        return false;
    }
    *tuning = tuning_decode(encoded.data);
    if (tuning_has_more(tuning)) {
        if (encoded.length < TUNING_LENGTH + TUNING_MORE_LENGTH) {
            return false;
        }
        tuning_decode_more(tuning, encoded.data + TUNING_LENGTH);
    }
    return tuning_check(tuning, NULL) == 0;
}

static bool take_content(struct bytes *rest, struct subscription_event *event)
{
    switch (event->kind) {
    case SUBSCRIPTION_CREATED:
    case SUBSCRIPTION_RESET:
        return subscription_definition_decode(rest, &event->definition) == 0 &&
               !retry_backoff_is_set(event->definition.backoff) &&
               !event->definition.backoff.is_none && event->definition.is_paused == 0 &&
               event->definition.rate_events == 0 && take_start(rest, event);
    case SUBSCRIPTION_CHECKPOINT:
        return take_generation(rest, &event->generation) && take_position(rest, &event->position);
    case SUBSCRIPTION_TUNED:
        return take_tuning(*rest, &event->tuning);
    case SUBSCRIPTION_DELETED:
        return true;
    }
    return false;
}

int subscription_event_decode(struct bytes data, struct subscription_event *event_out)
{
    if (data.length == 0 || data.data[0] == 0) {
        return ERR_INVALID;
    }
    if (data.data[0] != LAYOUT_VERSION) {
        return ERR_VERSION;
    }
    if (data.length < HEAD_LENGTH || data.length > SUBSCRIPTION_EVENT_BYTES_MAX) {
        return ERR_INVALID;
    }
    struct bytes rest = bytes_of(data.data + HEAD_LENGTH, data.length - HEAD_LENGTH);
    struct subscription_event event = {.kind = (enum subscription_event_kind)data.data[1]};
    if (!take_content(&rest, &event)) {
        return ERR_INVALID;
    }
    if (event.kind == SUBSCRIPTION_CHECKPOINT) {
        event.tail = rest;
    }
    *event_out = event;
    return 0;
}

// --- Names -------------------------------------------------------------------------------------

bool subscription_name_is_valid(struct bytes name, struct reason *reason)
{
    int err = 0;
    if (name.length == 0 || name.length > SUBSCRIPTION_NAME_BYTES_MAX) {
        err = reason_set(reason, ERR_INVALID,
                         "a subscription's name must have 1 to %d bytes, not %zu",
                         SUBSCRIPTION_NAME_BYTES_MAX, name.length);
    } else if (name.data[0] == '.') {
        err = reason_set(reason, ERR_INVALID, "a subscription's name must not begin with a dot");
    } else if (memchr(name.data, '/', name.length)) {
        err = reason_set(reason, ERR_INVALID, "a subscription's name must not contain '/'");
    } else if (namespace_validate(name, NULL) != 0) {
        err = reason_set(reason, ERR_INVALID,
                         "a subscription's name must be UTF-8 without control characters");
    }
    return err == 0;
}
