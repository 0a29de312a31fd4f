// Every node must make the same of a definition, so what is not understood in full is refused.

#include "proto/model/subscriptions/subscription_definition.h"

#include <assert.h>

enum {
    FIXED_LENGTH = 44, // what stands before the texts
    ENTRY_HEAD_LENGTH = 3,
    MATCH_HEAD_LENGTH = 5,
    BACKOFF_LENGTH = 8,
    ANY_LENGTH = 2,     // a bit for each attribute that is an alternative
    PACING_LENGTH = 12, // the pause and the rate limit
    FLAG_STABLE_ORDER = 1 << 0,
    FLAG_TRANSIENT = 1 << 1,
    FLAG_NUMBERED = 1 << 2,
    FLAG_BACKOFF = 1 << 3,
    FLAG_ANY = 1 << 4,
    FLAG_PACING = 1 << 5,
    FLAG_NO_DELAY = 1 << 6, // only in a node's memory: events and rows carry it elsewhere
    FLAGS_KNOWN = (1 << 7) - 1,
    KIND_PATTERN = 0, // of an entry
    KIND_NAME = 1,
    KIND_DOT_PATTERN = 2, // with DOTS_MATCHED
    DEFAULT_ATTEMPTS = 10,
    DEFAULT_ACK_WAIT_MS = 30000,
    DEFAULT_CHECKPOINT_EVERY = 1000,
    DEFAULT_CHECKPOINT_AFTER_MS = 1000,
    DEFAULT_QUEUE = 1000,
};

static_assert(PATTERN_BYTES_MAX <= UINT16_MAX && NAMESPACE_BYTES_MAX <= PATTERN_BYTES_MAX,
              "a pattern's or name's length fits into two bytes");
static_assert(ATTRIBUTE_NAME_BYTES_MAX <= UINT8_MAX, "a key's length fits into a byte");
static_assert(ATTRIBUTE_MATCHES_MAX <= 8 * ANY_LENGTH, "each attribute has a bit");

void subscription_definition_init(struct subscription_definition *definition)
{
    *definition = (struct subscription_definition){
        .concurrency = GROUP_CONSUMERS_MAX,
        .attempts = DEFAULT_ATTEMPTS,
        .ack_wait_ms = DEFAULT_ACK_WAIT_MS,
        .checkpoint_every = DEFAULT_CHECKPOINT_EVERY,
        .checkpoint_after_ms = DEFAULT_CHECKPOINT_AFTER_MS,
        .queue = DEFAULT_QUEUE,
    };
}

static int check_filters(const struct subscription_definition *definition, struct reason *reason)
{
    if (definition->entries_count > PATTERNS_MAX) {
        return reason_set(reason, ERR_INVALID, "a subscription can have at most %d patterns",
                          PATTERNS_MAX);
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        size_t length = definition->entries[i].text.length;
        if (length == 0 || length > PATTERN_BYTES_MAX) {
            return reason_set(reason, ERR_INVALID, "a pattern must have 1 to %d bytes, not %zu",
                              PATTERN_BYTES_MAX, length);
        }
    }
    return attribute_matches_check(definition->attributes, definition->attributes_count, reason);
}

static bool has_sound_key(const struct subscription_definition *definition)
{
    uint32_t components = definition->key_components;
    size_t attribute = definition->key_attribute.length;
    switch (definition->key) {
    case GROUP_KEY_NONE:
    case GROUP_KEY_NAMESPACE:
        return components == 0 && attribute == 0;
    case GROUP_KEY_COMPONENTS:
        return components >= 1 && components <= GROUP_COMPONENTS_MAX && attribute == 0;
    case GROUP_KEY_ATTRIBUTE:
        return components == 0 && attribute >= 1 && attribute <= ATTRIBUTE_NAME_BYTES_MAX;
    }
    return false;
}

static int check_pacing(const struct subscription_definition *definition, struct reason *reason)
{
    if (definition->is_paused > 1) {
        return reason_set(reason, ERR_INVALID, "paused must be 0 or 1");
    }
    if ((definition->rate_events == 0) != (definition->rate_period_ms == 0) ||
        definition->rate_events > RATE_EVENTS_MAX ||
        definition->rate_period_ms > RATE_PERIOD_MS_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "a rate limit must be 1 to %d events in a period of 1ms to 1d",
                          RATE_EVENTS_MAX);
    }
    return 0;
}

int subscription_definition_check(const struct subscription_definition *definition,
                                  struct reason *reason)
{
    int err = check_filters(definition, reason);
    if (err) {
        return err;
    }
    if (!has_sound_key(definition)) {
        return reason_set(reason, ERR_INVALID,
                          "a group key must be the namespace, 1 to %d of its components, or an "
                          "attribute with a name of 1 to %d bytes",
                          GROUP_COMPONENTS_MAX, ATTRIBUTE_NAME_BYTES_MAX);
    }
    if (definition->is_numbered &&
        (definition->entries_count != 1 || !definition->entries[0].is_exact ||
         definition->key != GROUP_KEY_NONE)) {
        return reason_set(reason, ERR_INVALID,
                          "a subscription to numbered events needs one exact namespace, and cannot "
                          "have a group key");
    }
    if (definition->concurrency == 0 || definition->concurrency > GROUP_CONSUMERS_MAX) {
        return reason_set(reason, ERR_INVALID, "the concurrency must be from 1 to %d, not %u",
                          GROUP_CONSUMERS_MAX, (unsigned)definition->concurrency);
    }
    if (definition->ack_wait_ms == 0 || definition->checkpoint_every == 0 ||
        definition->checkpoint_after_ms == 0 || definition->queue == 0) {
        return reason_set(
            reason, ERR_INVALID,
            "ack wait, checkpoint every, checkpoint after and queue must be at least 1");
    }
    return check_pacing(definition, reason);
}

void subscription_definition_set_dots(struct subscription_definition *definition,
                                      enum dot_rule dots)
{
    assert(dots == DOTS_SKIPPED || dots == DOTS_MATCHED);
    filter_entries_set_dots(definition->entries, definition->entries_count, dots);
}

enum dot_rule subscription_definition_dots(const struct subscription_definition *definition)
{
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        if (!definition->entries[i].is_exact && definition->entries[i].dots != DOTS_SKIPPED) {
            return DOTS_MATCHED;
        }
    }
    return DOTS_SKIPPED;
}

bool subscription_definition_skips_dots(const struct subscription_definition *definition)
{
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        const struct filter_entry *entry = &definition->entries[i];
        if (!entry->is_exact && glob_pattern_skips_dots(entry->text, entry->dots)) {
            return true;
        }
    }
    return false;
}

static bool has_match(const struct subscription_definition *definition,
                      const struct attribute_match *wanted)
{
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        const struct attribute_match *match = &definition->attributes[i];
        if (match->is_any == wanted->is_any && bytes_equal(match->name, wanted->name) &&
            bytes_equal(match->value, wanted->value)) {
            return true;
        }
    }
    return false;
}

// The order of the attributes does not count: a program may take them from a set.
static bool filters_equal(const struct subscription_definition *a,
                          const struct subscription_definition *b)
{
    for (uint32_t i = 0; i < a->entries_count; i++) {
        if (a->entries[i].is_exact != b->entries[i].is_exact ||
            !bytes_equal(a->entries[i].text, b->entries[i].text)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < a->attributes_count; i++) {
        if (!has_match(b, &a->attributes[i]) || !has_match(a, &b->attributes[i])) {
            return false;
        }
    }
    return true;
}

bool subscription_definition_equal(const struct subscription_definition *a,
                                   const struct subscription_definition *b)
{
    return a->entries_count == b->entries_count && a->attributes_count == b->attributes_count &&
           filters_equal(a, b) && a->timestamp_min_ms == b->timestamp_min_ms &&
           a->is_stable_order == b->is_stable_order && a->is_transient == b->is_transient &&
           a->is_numbered == b->is_numbered && a->key == b->key &&
           a->key_components == b->key_components &&
           bytes_equal(a->key_attribute, b->key_attribute) && a->concurrency == b->concurrency &&
           a->attempts == b->attempts && a->ack_wait_ms == b->ack_wait_ms &&
           a->checkpoint_every == b->checkpoint_every &&
           a->checkpoint_after_ms == b->checkpoint_after_ms && a->queue == b->queue &&
           a->backoff.delay_ms == b->backoff.delay_ms && a->backoff.is_none == b->backoff.is_none &&
           retry_backoff_max_ms(a->backoff) == retry_backoff_max_ms(b->backoff);
}

void subscription_definition_hide_queue(struct subscription_definition *definition)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        if (!definition->attributes[i].is_any) {
            definition->attributes[kept++] = definition->attributes[i];
        }
    }
    definition->attributes_count = kept;
    definition->is_paused = definition->rate_events = definition->rate_period_ms = 0;
}

// --- Bytes -------------------------------------------------------------------------------------

static uint16_t any_bits(const struct subscription_definition *definition)
{
    unsigned bits = 0;
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        bits |= (unsigned)definition->attributes[i].is_any << i;
    }
    return (uint16_t)bits;
}

static bool has_pacing(const struct subscription_definition *definition)
{
    return definition->is_paused != 0 || definition->rate_events != 0;
}

static size_t encoded_length(const struct subscription_definition *definition)
{
    size_t length = FIXED_LENGTH + definition->key_attribute.length;
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        length += ENTRY_HEAD_LENGTH + definition->entries[i].text.length;
    }
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        const struct attribute_match *match = &definition->attributes[i];
        length += MATCH_HEAD_LENGTH + match->name.length + match->value.length;
    }
    return length + (any_bits(definition) != 0 ? ANY_LENGTH : 0U) +
           (retry_backoff_is_set(definition->backoff) ? BACKOFF_LENGTH : 0U) +
           (has_pacing(definition) ? PACING_LENGTH : 0U);
}

static void store_fixed(uint8_t *at, const struct subscription_definition *definition)
{
    unsigned flags = (definition->is_stable_order ? FLAG_STABLE_ORDER : 0U) |
                     (definition->is_transient ? FLAG_TRANSIENT : 0U) |
                     (definition->is_numbered ? FLAG_NUMBERED : 0U) |
                     (retry_backoff_is_set(definition->backoff) ? FLAG_BACKOFF : 0U) |
                     (definition->backoff.is_none ? FLAG_NO_DELAY : 0U) |
                     (any_bits(definition) != 0 ? FLAG_ANY : 0U) |
                     (has_pacing(definition) ? FLAG_PACING : 0U);
    store_be16(at, (uint16_t)flags);
    at[2] = (uint8_t)definition->key;
    at[3] = (uint8_t)definition->key_components;
    store_be64(at + 4, definition->timestamp_min_ms);
    store_be32(at + 12, definition->concurrency);
    store_be32(at + 16, definition->attempts);
    store_be32(at + 20, definition->ack_wait_ms);
    store_be32(at + 24, definition->checkpoint_every);
    store_be32(at + 28, definition->checkpoint_after_ms);
    store_be32(at + 32, definition->queue);
    store_be32(at + 36, (uint32_t)definition->key_attribute.length);
    store_be16(at + 40, (uint16_t)definition->entries_count);
    store_be16(at + 42, (uint16_t)definition->attributes_count);
}

static uint8_t *store_text(uint8_t *at, struct bytes text)
{
    if (text.length > 0) {
        memcpy(at, text.data, text.length);
    }
    return at + text.length;
}

// The parts that are there only if a flag says so.
static void store_flagged(uint8_t *at, const struct subscription_definition *definition)
{
    if (any_bits(definition) != 0) {
        store_be16(at, any_bits(definition));
        at += ANY_LENGTH;
    }
    if (retry_backoff_is_set(definition->backoff)) {
        store_be32(at, definition->backoff.delay_ms);
        store_be32(at + 4, definition->backoff.max_ms);
        at += BACKOFF_LENGTH;
    }
    if (has_pacing(definition)) {
        store_be32(at, definition->is_paused);
        store_be32(at + 4, definition->rate_events);
        store_be32(at + 8, definition->rate_period_ms);
    }
}

int subscription_definition_encode(const struct subscription_definition *definition,
                                   struct buffer *out)
{
    assert(subscription_definition_check(definition, NULL) == 0);
    size_t length = encoded_length(definition);
    int err = buffer_reserve(out, length);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    store_fixed(at, definition);
    at = store_text(at + FIXED_LENGTH, definition->key_attribute);
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        const struct filter_entry *entry = &definition->entries[i];
        assert(entry->dots != DOTS_MATCHED_BUT_LINKS);
        at[0] = entry->is_exact               ? KIND_NAME
                : entry->dots == DOTS_MATCHED ? KIND_DOT_PATTERN
                                              : KIND_PATTERN;
        store_be16(at + 1, (uint16_t)entry->text.length);
        at = store_text(at + ENTRY_HEAD_LENGTH, entry->text);
    }
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        const struct attribute_match *match = &definition->attributes[i];
        at[0] = (uint8_t)match->name.length;
        store_be32(at + 1, (uint32_t)match->value.length);
        at = store_text(store_text(at + MATCH_HEAD_LENGTH, match->name), match->value);
    }
    store_flagged(at, definition);
    out->length += length;
    return 0;
}

static bool take(struct bytes *rest, size_t length, struct bytes *taken_out)
{
    if (length > rest->length) {
        return false;
    }
    *taken_out = bytes_of(rest->data, length);
    *rest = bytes_of(rest->data + length, rest->length - length);
    return true;
}

static bool take_fixed(struct bytes *rest, struct subscription_definition *definition)
{
    struct bytes fixed;
    if (!take(rest, FIXED_LENGTH, &fixed)) {
        return false;
    }
    const uint8_t *at = fixed.data;
    uint16_t flags = load_be16(at);
    definition->is_stable_order = flags & FLAG_STABLE_ORDER;
    definition->is_transient = flags & FLAG_TRANSIENT;
    definition->is_numbered = flags & FLAG_NUMBERED;
    definition->backoff.is_none = flags & FLAG_NO_DELAY;
    definition->key = (enum group_key_kind)at[2];
    definition->key_components = at[3];
    definition->timestamp_min_ms = load_be64(at + 4);
    definition->concurrency = load_be32(at + 12);
    definition->attempts = load_be32(at + 16);
    definition->ack_wait_ms = load_be32(at + 20);
    definition->checkpoint_every = load_be32(at + 24);
    definition->checkpoint_after_ms = load_be32(at + 28);
    definition->queue = load_be32(at + 32);
    definition->entries_count = load_be16(at + 40);
    definition->attributes_count = load_be16(at + 42);
    return (flags & ~FLAGS_KNOWN) == 0 &&
           take(rest, load_be32(at + 36), &definition->key_attribute);
}

static bool take_entries(struct bytes *rest, struct subscription_definition *definition)
{
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        struct filter_entry *entry = &definition->entries[i];
        struct bytes head;
        if (!take(rest, ENTRY_HEAD_LENGTH, &head) || head.data[0] > KIND_DOT_PATTERN ||
            !take(rest, load_be16(head.data + 1), &entry->text)) {
            return false;
        }
        entry->is_exact = head.data[0] == KIND_NAME;
        entry->dots = head.data[0] == KIND_DOT_PATTERN ? DOTS_MATCHED : DOTS_SKIPPED;
    }
    return true;
}

static bool take_attributes(struct bytes *rest, struct subscription_definition *definition)
{
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        struct attribute_match *match = &definition->attributes[i];
        struct bytes head;
        if (!take(rest, MATCH_HEAD_LENGTH, &head) || !take(rest, head.data[0], &match->name) ||
            !take(rest, load_be32(head.data + 1), &match->value)) {
            return false;
        }
    }
    return true;
}

static bool take_backoff(struct bytes *rest, struct retry_backoff *backoff)
{
    struct bytes taken;
    if (!take(rest, BACKOFF_LENGTH, &taken)) {
        return false;
    }
    backoff->delay_ms = load_be32(taken.data);
    backoff->max_ms = load_be32(taken.data + 4);
    return retry_backoff_is_set(*backoff);
}

static bool take_any(struct bytes *rest, struct subscription_definition *definition)
{
    struct bytes taken;
    if (!take(rest, ANY_LENGTH, &taken)) {
        return false;
    }
    unsigned bits = load_be16(taken.data);
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        definition->attributes[i].is_any = bits >> i & 1;
    }
    return bits != 0 && bits == any_bits(definition);
}

static bool take_pacing(struct bytes *rest, struct subscription_definition *definition)
{
    struct bytes taken;
    if (!take(rest, PACING_LENGTH, &taken)) {
        return false;
    }
    definition->is_paused = load_be32(taken.data);
    definition->rate_events = load_be32(taken.data + 4);
    definition->rate_period_ms = load_be32(taken.data + 8);
    return has_pacing(definition);
}

static bool take_flagged(struct bytes *rest, uint16_t flags,
                         struct subscription_definition *definition)
{
    return (!(flags & FLAG_ANY) || take_any(rest, definition)) &&
           (!(flags & FLAG_BACKOFF) || take_backoff(rest, &definition->backoff)) &&
           (!(flags & FLAG_PACING) || take_pacing(rest, definition));
}

int subscription_definition_decode(struct bytes *rest,
                                   struct subscription_definition *definition_out)
{
    struct subscription_definition definition = {0};
    struct bytes left = *rest;
    if (!take_fixed(&left, &definition) || definition.entries_count > PATTERNS_MAX ||
        definition.attributes_count > ATTRIBUTE_MATCHES_MAX || !take_entries(&left, &definition) ||
        !take_attributes(&left, &definition) ||
        !take_flagged(&left, load_be16(rest->data), &definition) ||
        subscription_definition_check(&definition, NULL) != 0) {
        return ERR_INVALID;
    }
    *definition_out = definition;
    *rest = left;
    return 0;
}
