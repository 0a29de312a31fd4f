// An event has few attributes and a subscription few matches: each match walks the attributes.

#include "proto/model/reading/attribute_match.h"

#include "proto/base/limits.h"
#include "proto/model/events/event.h"

int attribute_matches_check(const struct attribute_match *matches, uint32_t count,
                            struct reason *reason)
{
    if (count > ATTRIBUTE_MATCHES_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "a subscription can ask for at most %d attributes, not %u",
                          ATTRIBUTE_MATCHES_MAX, (unsigned)count);
    }
    size_t any_bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct attribute_match *match = &matches[i];
        if (match->name.length == 0 || match->name.length > ATTRIBUTE_NAME_BYTES_MAX ||
            match->value.length > ATTRIBUTES_BYTES_MAX) {
            return reason_set(
                reason, ERR_INVALID,
                "an attribute's name must have 1 to %d bytes, and its value at most %d",
                ATTRIBUTE_NAME_BYTES_MAX, (int)ATTRIBUTES_BYTES_MAX);
        }
        if (!utf8_is_valid(match->name)) {
            return reason_set(reason, ERR_INVALID, "an attribute's name is not UTF-8");
        }
        any_bytes += match->is_any ? match->value.length : 0;
    }
    if (any_bytes > ATTRIBUTES_BYTES_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "the values of \"any of\" can have at most %d bytes together, not %zu",
                          (int)ATTRIBUTES_BYTES_MAX, any_bytes);
    }
    return 0;
}

static bool match_one(const struct attribute_match *match, struct bytes pairs, size_t count)
{
    if (attribute_key_is_system(match->name)) {
        return false;
    }
    for (; count > 0; count--) {
        struct attribute attribute;
        if (attributes_next(&pairs, &attribute)) {
            return false;
        }
        if (bytes_equal(attribute.key, match->name) && bytes_equal(attribute.value, match->value)) {
            return true;
        }
    }
    return false;
}

// Tries the alternatives that have the name of matches[first], and marks them in `tried`.
static bool match_any(const struct attribute_match *matches, uint32_t count, uint32_t first,
                      struct bytes pairs, size_t pairs_count, uint32_t *tried)
{
    bool is_met = false;
    for (uint32_t i = first; i < count; i++) {
        if (matches[i].is_any && bytes_equal(matches[i].name, matches[first].name)) {
            *tried |= 1U << i;
            is_met = is_met || match_one(&matches[i], pairs, pairs_count);
        }
    }
    return is_met;
}

bool attribute_matches_all(const struct attribute_match *matches, uint32_t count,
                           struct bytes attributes)
{
    size_t pairs = 0;
    if (count > 0 && (attributes.length == 0 || attributes_begin(&attributes, &pairs))) {
        return false;
    }
    uint32_t tried = 0;
    for (uint32_t i = 0; i < count; i++) {
        bool is_met = matches[i].is_any ? (tried >> i & 1) || match_any(matches, count, i,
                                                                        attributes, pairs, &tried)
                                        : match_one(&matches[i], attributes, pairs);
        if (!is_met) {
            return false;
        }
    }
    return true;
}

uint32_t attribute_matches_count_any(const struct attribute_match *matches, uint32_t count)
{
    uint32_t any_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        any_count += matches[i].is_any;
    }
    return any_count;
}

enum { SHOWN_BYTES_MAX = 32 };

struct shown {
    char text[SHOWN_BYTES_MAX + sizeof "..."];
};

static struct shown show_bytes(struct bytes bytes)
{
    struct shown shown = {0};
    for (size_t i = 0; i < bytes.length && i < SHOWN_BYTES_MAX; i++) {
        shown.text[i] = (char)(ascii_is_printable(&bytes.data[i], 1) ? bytes.data[i] : '?');
    }
    if (bytes.length > SHOWN_BYTES_MAX) {
        memcpy(shown.text + SHOWN_BYTES_MAX, "...", sizeof "...");
    }
    return shown;
}

bool attribute_matches_conflict(const struct attribute_match *matches, uint32_t count,
                                const char *any_option, struct reason *warning)
{
    for (const struct attribute_match *later = matches; later < matches + count; later++) {
        for (const struct attribute_match *first = matches; first < later; first++) {
            if (first->is_any || later->is_any || !bytes_equal(first->name, later->name) ||
                bytes_equal(first->value, later->value)) {
                continue;
            }
            const struct shown name = show_bytes(first->name);
            const struct shown values[] = {show_bytes(first->value), show_bytes(later->value)};
            reason_set(warning, 0, "an event must have both %s=%s and %s=%s; for either, use %s",
                       name.text, values[0].text, name.text, values[1].text, any_option);
            return true;
        }
    }
    return false;
}
