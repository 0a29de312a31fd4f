// Rows stand back to back, each with its name, cursor and definition behind its numbers.

#include "proto/model/subscriptions/subscription_row.h"

#include <assert.h>

enum { FIXED_LENGTH = 104, CONSUMER_LENGTH = 39 };

// Released clients refuse a definition with an unknown flag, but ignore such a flag of the row.
enum { FLAG_NUMBERED = 1 << 1, FLAG_NO_DELAY = 1 << 5, FLAG_DOTS = 1 << 6 };

// A row cannot grow, so the upper bits of its flags hold the number of delayed events.
enum { DELAYED_SHIFT = 14, DELAYED_MAX = UINT32_MAX >> DELAYED_SHIFT };
enum { FLAGS_MASK = (1 << DELAYED_SHIFT) - 1 };
static_assert(DELAYED_MAX >= 2 * GROUP_OPEN_MAX, "all open events of a group may be delayed");

static void store_fixed(uint8_t *at, const struct subscription_row *row)
{
    event_id_encode_key(row->generation, at);
    store_be64(at + 10, row->lag_events);
    store_be64(at + 18, row->lag_ms);
    store_be32(at + 26, row->voids);
    event_id_encode_key(row->void_last, at + 30);
    uint32_t delayed = row->delayed < DELAYED_MAX ? (uint32_t)row->delayed : DELAYED_MAX;
    store_be32(at + 40, (row->flags & FLAGS_MASK) | delayed << DELAYED_SHIFT);
    store_be16(at + 44, row->coordinator);
    store_be32(at + 46, row->consumers);
    store_be64(at + 50, row->in_flight);
    store_be64(at + 58, row->waiting);
    store_be64(at + 66, row->delivered);
    store_be64(at + 74, row->redelivered);
    store_be64(at + 82, row->acked);
    store_be64(at + 90, row->parked);
    store_be16(at + 98, (uint16_t)row->name.length);
    store_be32(at + 100, (uint32_t)row->cursor.length);
}

void subscription_row_set_lag(struct buffer *rows, uint64_t lag_events, bool is_complete)
{
    assert(rows->length >= FIXED_LENGTH);
    uint32_t flags = load_be32(rows->data + 40) & ~(uint32_t)SUBSCRIPTION_ROW_LAG_UNKNOWN;
    if (lag_events == 0 && !is_complete) {
        flags |= SUBSCRIPTION_ROW_LAG_UNKNOWN;
    }
    if (is_complete && lag_events < flags >> DELAYED_SHIFT) {
        flags = (flags & FLAGS_MASK) | (uint32_t)lag_events << DELAYED_SHIFT;
    }
    store_be64(rows->data + 10, lag_events);
    store_be32(rows->data + 40, flags);
}

// A name that repeats the pattern before it only marks a whole subtree (see filter_new).
static void drop_subtree_marks(struct subscription_definition *definition)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        struct filter_entry entry = definition->entries[i];
        struct filter_entry *before = kept > 0 ? &definition->entries[kept - 1] : NULL;
        bool is_mark = before && entry.is_exact && !before->is_exact &&
                       bytes_equal(entry.text, before->text) && entry.text.length > 3 &&
                       memcmp(entry.text.data + entry.text.length - 3, "/**", 3) == 0;
        if (is_mark) {
            before->dots = DOTS_MATCHED;
        } else {
            definition->entries[kept++] = entry;
        }
    }
    definition->entries_count = kept;
}

int subscription_row_append(struct buffer *out, const struct subscription_row *row)
{
    assert(row->name.length <= UINT16_MAX && row->cursor.length <= UINT32_MAX);
    size_t before = out->length;
    int err = buffer_reserve(out, FIXED_LENGTH);
    if (err) {
        return err;
    }
    struct subscription_row sent = *row;
    sent.flags |= row->definition.is_numbered ? FLAG_NUMBERED : 0U;
    sent.flags |= row->definition.backoff.is_none ? FLAG_NO_DELAY : 0U;
    sent.definition.is_numbered = sent.definition.backoff.is_none = false;
    drop_subtree_marks(&sent.definition);
    bool matches_dots = subscription_definition_dots(&sent.definition) == DOTS_MATCHED &&
                        !subscription_definition_skips_dots(&sent.definition);
    sent.flags |= matches_dots ? FLAG_DOTS : 0U;
    subscription_definition_set_dots(&sent.definition, DOTS_SKIPPED);
    store_fixed(out->data + out->length, &sent);
    out->length += FIXED_LENGTH;
    err = buffer_append(out, row->name);
    err = err ? err : buffer_append(out, row->cursor);
    err = err ? err : subscription_definition_encode(&sent.definition, out);
    if (err) {
        out->length = before;
    }
    return err;
}

static void load_fixed(const uint8_t *at, struct subscription_row *row)
{
    row->generation = event_id_decode_key(at);
    row->lag_events = load_be64(at + 10);
    row->lag_ms = load_be64(at + 18);
    row->voids = load_be32(at + 26);
    row->void_last = event_id_decode_key(at + 30);
    row->flags = load_be32(at + 40) & FLAGS_MASK;
    row->delayed = load_be32(at + 40) >> DELAYED_SHIFT;
    row->coordinator = load_be16(at + 44);
    row->consumers = load_be32(at + 46);
    row->in_flight = load_be64(at + 50);
    row->waiting = load_be64(at + 58);
    row->delivered = load_be64(at + 66);
    row->redelivered = load_be64(at + 74);
    row->acked = load_be64(at + 82);
    row->parked = load_be64(at + 90);
    row->name.length = load_be16(at + 98);
    row->cursor.length = load_be32(at + 100);
}

static bool take(struct bytes *rest, struct bytes *view)
{
    if (view->length > rest->length) {
        return false;
    }
    view->data = rest->data;
    *rest = bytes_of(rest->data + view->length, rest->length - view->length);
    return true;
}

int subscription_row_next(struct bytes *rest, struct subscription_row *row_out)
{
    if (rest->length < FIXED_LENGTH) {
        return ERR_INVALID;
    }
    struct subscription_row row;
    load_fixed(rest->data, &row);
    struct bytes left = bytes_of(rest->data + FIXED_LENGTH, rest->length - FIXED_LENGTH);
    if (!take(&left, &row.name) || !take(&left, &row.cursor)) {
        return ERR_INVALID;
    }
    struct bytes cursor = row.cursor;
    if (version_vector_skip(&cursor) != 0 || cursor.length != 0 ||
        subscription_definition_decode(&left, &row.definition) != 0) {
        return ERR_INVALID;
    }
    row.definition.is_numbered = row.flags & FLAG_NUMBERED;
    row.definition.backoff.is_none = row.flags & FLAG_NO_DELAY;
    subscription_definition_set_dots(&row.definition,
                                     row.flags & FLAG_DOTS ? DOTS_MATCHED : DOTS_SKIPPED);
    row.flags &= ~(uint32_t)(FLAG_NUMBERED | FLAG_NO_DELAY | FLAG_DOTS);
    if (subscription_definition_check(&row.definition, NULL)) {
        return ERR_INVALID;
    }
    *row_out = row;
    *rest = left;
    return 0;
}

// --- Consumers ---------------------------------------------------------------------------------

int subscription_consumer_append(struct buffer *out, const struct subscription_consumer *consumer)
{
    assert(consumer->client.length <= CONSUMER_CLIENT_BYTES_MAX);
    int err = buffer_reserve(out, CONSUMER_LENGTH + consumer->client.length);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    store_be64(at, consumer->id);
    store_be16(at + 8, consumer->actor);
    store_be32(at + 10, consumer->in_flight);
    store_be64(at + 14, consumer->attached_ms);
    store_be64(at + 22, consumer->delivered);
    store_be64(at + 30, consumer->acked);
    at[38] = (uint8_t)consumer->client.length;
    if (consumer->client.length > 0) {
        memcpy(at + CONSUMER_LENGTH, consumer->client.data, consumer->client.length);
    }
    out->length += CONSUMER_LENGTH + consumer->client.length;
    return 0;
}

int subscription_consumer_next(struct bytes *rest, struct subscription_consumer *consumer_out)
{
    if (rest->length < CONSUMER_LENGTH) {
        return ERR_INVALID;
    }
    const uint8_t *at = rest->data;
    struct bytes left = bytes_of(at + CONSUMER_LENGTH, rest->length - CONSUMER_LENGTH);
    struct subscription_consumer consumer = {
        .id = load_be64(at),
        .actor = load_be16(at + 8),
        .in_flight = load_be32(at + 10),
        .attached_ms = load_be64(at + 14),
        .delivered = load_be64(at + 22),
        .acked = load_be64(at + 30),
        .client.length = at[38],
    };
    if (!take(&left, &consumer.client)) {
        return ERR_INVALID;
    }
    *consumer_out = consumer;
    *rest = left;
    return 0;
}
