// Answers questions about a pattern without trying names: whether two patterns overlap, whether one
// covers the other, and which names a search can skip. Where the answer is not certain, it is the
// one that makes the caller look at the names.

#include <assert.h>

#include "proto/model/reading/glob_state.h"

// --- Comparing patterns --------------------------------------------------------------------------

static struct bytes prefix_of(const struct glob *glob)
{
    bool ignored;
    return glob_prefix(glob, &ignored);
}

static bool begins_with(struct bytes text, struct bytes prefix)
{
    return text.length >= prefix.length && memcmp(text.data, prefix.data, prefix.length) == 0;
}

// It may be wrong only by saying true, for a component of a name in LINK_FOLDER.
static bool component_may_match(const struct glob *glob, const struct component *component,
                                struct bytes text)
{
    return glob_component_matches(glob, component, text, glob->dots == DOTS_SKIPPED);
}

static bool has_literal_dot(const struct glob *glob, size_t first_component)
{
    for (size_t i = first_component; i < glob->components_count; i++) {
        if (glob->components[i].accepts_dot) {
            return true;
        }
    }
    return false;
}

// No wildcard matches the dot of LINK_FOLDER, under any rule.
static bool may_match_links(const struct glob *glob)
{
    return glob->dots != DOTS_MATCHED_BUT_LINKS && glob_prefix_allows_links(glob) &&
           (glob->includes_dots || has_literal_dot(glob, 0));
}

static bool spares_all_of(const struct glob *glob, const struct glob *other)
{
    return glob->dots == DOTS_MATCHED_BUT_LINKS &&
           link_folder_has(other->literals, other->prefix_length);
}

// Whether `literal` has no wildcard, and `other` does not match its text.
static bool component_excludes(const struct glob *glob, const struct component *literal,
                               const struct glob *other_glob, const struct component *other)
{
    const struct token *token = &glob->tokens[literal->token_first];
    return literal->tokens_count == 1 && token->kind == TOKEN_LITERAL &&
           !component_may_match(other_glob, other,
                                bytes_of(glob->literals + token->offset, token->length));
}

// Compares the components from one end of the patterns, up to the first "**".
static bool ends_may_overlap(const struct glob *a, const struct glob *b, bool is_from_back)
{
    for (size_t i = 0; i < a->components_count && i < b->components_count; i++) {
        const struct component *x = &a->components[is_from_back ? a->components_count - 1 - i : i];
        const struct component *y = &b->components[is_from_back ? b->components_count - 1 - i : i];
        if (x->is_double_star || y->is_double_star) {
            return true;
        }
        if (component_excludes(a, x, b, y) || component_excludes(b, y, a, x)) {
            return false;
        }
    }
    const struct glob *longer = a->components_count > b->components_count ? a : b;
    size_t common = (longer == a ? b : a)->components_count;
    size_t left = longer->components_count - common;
    return left == 0 || longer->components[is_from_back ? left - 1 : common].is_double_star;
}

bool glob_may_overlap(const struct glob *a, const struct glob *b)
{
    if (a->is_exact || b->is_exact) {
        return a->is_exact ? glob_matches(b, prefix_of(a)) : glob_matches(a, prefix_of(b));
    }
    if (a->is_system != b->is_system || spares_all_of(a, b) || spares_all_of(b, a)) {
        return false;
    }
    if (a->is_everything || b->is_everything) {
        return true;
    }
    return (begins_with(prefix_of(a), prefix_of(b)) || begins_with(prefix_of(b), prefix_of(a))) &&
           ends_may_overlap(a, b, false) && ends_may_overlap(a, b, true);
}

static bool is_same_pattern(const struct glob *a, const struct glob *b)
{
    return a->components_count == b->components_count && a->tokens_count == b->tokens_count &&
           a->ranges_count == b->ranges_count &&
           bytes_equal(bytes_of(a->literals, a->literals_length),
                       bytes_of(b->literals, b->literals_length)) &&
           memcmp(a->components, b->components, a->components_count * sizeof *a->components) == 0 &&
           memcmp(a->tokens, b->tokens, a->tokens_count * sizeof *a->tokens) == 0 &&
           memcmp(a->ranges, b->ranges, a->ranges_count * sizeof *a->ranges) == 0;
}

bool glob_covers(const struct glob *outer, const struct glob *inner)
{
    if (inner->is_exact) {
        return glob_matches(outer, prefix_of(inner));
    }
    if (outer->is_exact || outer->is_system != inner->is_system) {
        return false;
    }
    if (outer->is_everything || inner->is_everything) {
        return outer->is_everything;
    }
    bool is_below = glob_is_subtree(outer) && begins_with(prefix_of(inner), prefix_of(outer));
    if (outer->includes_dots) {
        return is_below;
    }
    if (outer->dots == DOTS_SKIPPED) {
        return inner->dots == DOTS_SKIPPED && !inner->includes_dots &&
               (is_same_pattern(outer, inner) ||
                (is_below && !has_literal_dot(inner, outer->prefix_component)));
    }
    if (may_match_links(inner)) {
        return outer->dots == DOTS_MATCHED && !inner->includes_dots &&
               is_same_pattern(outer, inner);
    }
    return is_below || is_same_pattern(outer, inner);
}

// --- Skipping names ------------------------------------------------------------------------------

// The first text after all names that begin with the first `length` bytes, which end with a slash.
static struct glob_candidate after_subtree(struct bytes name, size_t length)
{
    assert(length > 0 && name.data[length - 1] == '/');
    static_assert('/' + 1 == '0', "ASCII");
    return (struct glob_candidate){.head = bytes_of(name.data, length - 1),
                                   .end = bytes_of_text("0")};
}

// Compares the name, from `at` on, with a literal component and the slash after it, if it has one.
// Returns false if they agree.
static bool literal_skips(const struct glob *glob, size_t i, struct bytes name, size_t at,
                          struct glob_candidate *candidate_out)
{
    const struct component *component = &glob->components[i];
    bool is_last = i + 1 == glob->components_count;
    size_t length = glob->tokens[component->token_first].length + !is_last;
    struct bytes literal = bytes_of(glob->literals + component->literal_offset, length);
    struct bytes rest = bytes_of(name.data + at, name.length - at);
    if (is_last ? bytes_equal(rest, literal) : begins_with(rest, literal)) {
        return false;
    }
    *candidate_out = bytes_compare(rest, literal) < 0
                         ? (struct glob_candidate){.head = bytes_of(name.data, at), .tail = literal}
                         : after_subtree(name, at);
    return true;
}

// Up to the first "**", the components of the pattern and of the name pair up. The first pair that
// does not match says what can be skipped.
static struct glob_candidate candidate_inside_prefix(const struct glob *glob, struct bytes name)
{
    struct glob_candidate candidate = {.head = name};
    size_t at = glob->components[glob->prefix_component].literal_offset;
    for (size_t i = glob->prefix_component; !glob->components[i].is_double_star; i++) {
        const struct component *component = &glob->components[i];
        bool is_literal = component->tokens_count == 1 &&
                          glob->tokens[component->token_first].kind == TOKEN_LITERAL;
        if (is_literal && literal_skips(glob, i, name, at, &candidate)) {
            break;
        }
        const uint8_t *slash = memchr(name.data + at, '/', name.length - at);
        if (!slash) {
            break;
        }
        struct bytes text = bytes_of(name.data + at, (size_t)(slash - name.data) - at);
        at += text.length + 1;
        if (i + 1 == glob->components_count || !component_may_match(glob, component, text)) {
            return after_subtree(name, at);
        }
    }
    return candidate;
}

bool glob_next_candidate(const struct glob *glob, struct bytes name,
                         struct glob_candidate *candidate_out)
{
    struct bytes prefix = prefix_of(glob);
    if (glob->is_exact || !begins_with(name, prefix)) {
        *candidate_out = (struct glob_candidate){.tail = prefix};
        return bytes_compare(name, prefix) <= 0;
    }
    *candidate_out = glob->is_everything ? (struct glob_candidate){.head = name}
                                         : candidate_inside_prefix(glob, name);
    return true;
}
