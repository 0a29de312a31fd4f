// Alternatives have an option of their own, so a node that does not know them refuses the request.

#include "proto/wire/filter_fields.h"

#include <assert.h>

#include "proto/wire/envelope.h"

_Static_assert(PATTERNS_TOTAL_MAX == PATTERNS_MAX, "a request holds as many as a filter takes");

static enum entry_kind kind_of(const struct filter_entry *entry)
{
    assert(entry->dots != DOTS_MATCHED_BUT_LINKS);
    if (entry->is_exact) {
        return ENTRY_NAME;
    }
    return entry->dots == DOTS_MATCHED ? ENTRY_DOT_PATTERN : ENTRY_PATTERN;
}

void pack_filter(struct pack *pack, const struct filter_entry *entries, uint32_t count)
{
    assert(count <= PATTERNS_TOTAL_MAX);
    pack_array(pack, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_array(pack, 2);
        pack_uint(pack, kind_of(&entries[i]));
        pack_text(pack, entries[i].text);
    }
}

uint32_t unpack_filter(struct unpack *unpack, struct filter_entry *entries)
{
    uint32_t count = unpack_array(unpack, "filter");
    if (count > PATTERNS_TOTAL_MAX) {
        unpack_fail(unpack, ERR_LIMIT, "filter", "has more than 64 entries");
    }
    for (uint32_t i = 0; i < count && !unpack->err; i++) {
        uint32_t more = unpack_array_of(unpack, 2, "filter's entry");
        uint64_t kind = unpack_uint(unpack, UINT64_MAX, "filter's entry's kind");
        if (kind > ENTRY_DOT_PATTERN) {
            unpack_fail(unpack, ERR_UNSUPPORTED, "filter's entry's kind", "is unknown");
        }
        entries[i].is_exact = kind == ENTRY_NAME;
        entries[i].dots = kind == ENTRY_DOT_PATTERN ? DOTS_MATCHED : DOTS_SKIPPED;
        entries[i].text = unpack_text(unpack, "filter's entry's text");
        unpack_skip(unpack, more, "filter's entry");
    }
    return unpack->err ? 0 : count;
}

void pack_attributes(struct pack *pack, const struct attribute_match *matches, uint32_t count,
                     bool is_any)
{
    assert(count <= ATTRIBUTE_MATCHES_MAX);
    uint32_t any_count = attribute_matches_count_any(matches, count);
    pack_array(pack, is_any ? any_count : count - any_count);
    for (uint32_t i = 0; i < count; i++) {
        if (matches[i].is_any == is_any) {
            pack_array(pack, 2);
            pack_text(pack, matches[i].name);
            pack_bin(pack, matches[i].value);
        }
    }
}

void unpack_attributes(struct unpack *unpack, struct attribute_match *matches, uint32_t *count,
                       bool is_any)
{
    uint32_t added = unpack_array(unpack, "attributes");
    if (added > ATTRIBUTE_MATCHES_MAX - *count) {
        unpack_fail(unpack, ERR_LIMIT, "attributes", "has more than 16 entries");
    }
    for (uint32_t i = 0; i < added && !unpack->err; i++) {
        struct attribute_match *match = &matches[*count + i];
        uint32_t more = unpack_array_of(unpack, 2, "an attribute");
        match->name = unpack_text(unpack, "an attribute's name");
        match->value = unpack_bin(unpack, "an attribute's value");
        match->is_any = is_any;
        unpack_skip(unpack, more, "an attribute");
    }
    *count = unpack->err ? 0 : *count + added;
}
