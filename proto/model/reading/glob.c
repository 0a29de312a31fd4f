// A pattern becomes components (between slashes), a component tokens: runs of literal bytes, '?',
// '*' and classes. The literal bytes before the first wildcard are compared at once; only names
// that begin with them are looked at further, from the component where they end.
//
// Matching has two levels. Within a component, the last '*' passed is the only one that is ever
// reconsidered (what an earlier one took cannot matter any more): p tokens against n bytes take at
// most p x n steps. Across components, '**' may stop at several places, and as it must not pass a
// component with a leading dot, the first place is not always a good one; so all of them are
// followed at once: a set of bits says which components of the pattern may come next, and each
// component of the name leads from one set to the next. No pair of components is compared twice, so
// the whole takes at most the sum of their products, pattern x name. Nothing recurs or allocates.

#include "proto/model/reading/glob.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/utf8.h"
#include "proto/model/events/namespace.h"

enum token_kind {
    TOKEN_LITERAL,   // `length` of the literals from `offset`
    TOKEN_ANY,       // one character
    TOKEN_STAR,      // any characters
    TOKEN_CLASS,     // one of `length` of the ranges from `offset`
    TOKEN_CLASS_NOT, // none of them
};

struct token {
    uint16_t kind;
    uint16_t offset;
    uint16_t length;
};

struct component {
    uint16_t token_first;
    uint16_t tokens_count;
    uint16_t literal_offset; // where it begins in the literals
    bool is_double_star;
    bool accepts_dot; // its first literal, before any wildcard but a '*', begins with a dot
};

struct range {
    uint32_t low;
    uint32_t high;
};

// One allocation. The literals hold the slashes too, so that their beginning is the prefix.
struct glob {
    bool is_everything;
    bool is_exact;
    bool is_system;
    bool includes_dots; // it matches every name that has the prefix
    uint16_t prefix_length;
    uint16_t prefix_component; // the component that has the first wildcard
    uint16_t components_count;
    uint16_t tokens_count;
    uint16_t ranges_count;
    uint16_t literals_length;
    struct range *ranges;
    struct component *components;
    struct token *tokens;
    uint8_t *literals;
};

enum { STATE_WORDS = PATTERN_BYTES_MAX / 64 + 1 };
static_assert(PATTERN_BYTES_MAX + 1 < STATE_WORDS * 64, "a bit for each component and the end");
static_assert(PATTERN_BYTES_MAX >= NAMESPACE_BYTES_MAX, "any name can be written as a pattern");

// A character and its length; what is not UTF-8 stands for itself, apart from all characters.
static size_t wide_character_at(struct bytes text, size_t at, uint32_t *character_out)
{
    const uint8_t *in = text.data + at;
    switch (utf8_sequence(in, text.length - at)) {
    case 1:
        *character_out = in[0];
        return 1;
    case 2:
        *character_out = (in[0] & 0x1fu) << 6 | (in[1] & 0x3fu);
        return 2;
    case 3:
        *character_out = (in[0] & 0x0fu) << 12 | (in[1] & 0x3fu) << 6 | (in[2] & 0x3fu);
        return 3;
    case 4:
        *character_out =
            (in[0] & 0x07u) << 18 | (in[1] & 0x3fu) << 12 | (in[2] & 0x3fu) << 6 | (in[3] & 0x3fu);
        return 4;
    default:
        *character_out = 0x110000u + in[0];
        return 1;
    }
}

static inline size_t character_at(struct bytes text, size_t at, uint32_t *character_out)
{
    *character_out = text.data[at];
    return *character_out < 0x80 ? 1 : wide_character_at(text, at, character_out);
}

static size_t count_byte(struct bytes text, char byte)
{
    size_t count = 0;
    for (size_t i = 0; i < text.length; i++) {
        count += text.data[i] == (uint8_t)byte;
    }
    return count;
}

// Room for whatever `pattern` can become.
static struct glob *glob_new(struct bytes pattern)
{
    size_t components = count_byte(pattern, '/') + 1;
    size_t classes = count_byte(pattern, '[');
    size_t wildcards = count_byte(pattern, '*') + count_byte(pattern, '?') + classes;
    size_t tokens = 2 * wildcards + components;
    size_t ranges = classes > 0 ? pattern.length : 0;
    struct glob *glob = calloc(1, sizeof *glob + ranges * sizeof(struct range) +
                                      components * sizeof(struct component) +
                                      tokens * sizeof(struct token) + pattern.length);
    if (glob) {
        glob->ranges = (struct range *)(glob + 1);
        glob->components = (struct component *)(glob->ranges + ranges);
        glob->tokens = (struct token *)(glob->components + components);
        glob->literals = (uint8_t *)(glob->tokens + tokens);
    }
    return glob;
}

void glob_free(struct glob *glob)
{
    free(glob);
}

struct parser {
    struct glob *glob;
    struct bytes pattern;
    size_t at;
    struct reason *reason;
};

static struct component *current_component(struct parser *parser)
{
    return &parser->glob->components[parser->glob->components_count - 1];
}

static void begin_component(struct parser *parser)
{
    struct glob *glob = parser->glob;
    glob->components[glob->components_count++] = (struct component){
        .token_first = glob->tokens_count,
        .literal_offset = glob->literals_length,
    };
}

// The first wildcard ends the prefix.
static void end_prefix(struct parser *parser)
{
    struct glob *glob = parser->glob;
    if (glob->is_exact) {
        glob->is_exact = false;
        glob->prefix_length = glob->literals_length;
        glob->prefix_component = glob->components_count - 1;
    }
}

static void add_token(struct parser *parser, enum token_kind kind, size_t offset, size_t length)
{
    struct glob *glob = parser->glob;
    struct component *component = current_component(parser);
    const struct token *first = &glob->tokens[component->token_first];
    bool is_leading =
        component->tokens_count == 0 || (component->tokens_count == 1 && first->kind == TOKEN_STAR);
    if (kind == TOKEN_LITERAL) {
        component->accepts_dot |= is_leading && glob->literals[offset] == '.';
    } else {
        end_prefix(parser);
    }
    glob->tokens[glob->tokens_count++] =
        (struct token){.kind = kind, .offset = (uint16_t)offset, .length = (uint16_t)length};
    component->tokens_count++;
}

static void add_literal(struct parser *parser, uint8_t byte)
{
    struct glob *glob = parser->glob;
    size_t offset = glob->literals_length;
    glob->literals[glob->literals_length++] = byte;
    if (byte == '/') {
        begin_component(parser);
        return;
    }
    struct token *last = glob->tokens + glob->tokens_count - 1;
    if (current_component(parser)->tokens_count > 0 && last->kind == TOKEN_LITERAL) {
        last->length++;
    } else {
        add_token(parser, TOKEN_LITERAL, offset, 1);
    }
}

static int parse_stars(struct parser *parser)
{
    const uint8_t *pattern = parser->pattern.data;
    size_t start = parser->at;
    while (parser->at < parser->pattern.length && pattern[parser->at] == '*') {
        parser->at++;
    }
    struct component *component = current_component(parser);
    if (parser->at - start == 1) {
        add_token(parser, TOKEN_STAR, 0, 0);
        return 0;
    }
    bool ends = parser->at == parser->pattern.length || pattern[parser->at] == '/';
    if (parser->at - start > 2 || component->tokens_count > 0 || !ends) {
        return reason_set(
            parser->reason, ERR_INVALID,
            "\"**\" at byte %zu of the pattern must be a whole component, as in /a/**", start);
    }
    end_prefix(parser);
    component->is_double_star = true;
    if (parser->glob->components_count > 1 && component[-1].is_double_star) {
        parser->glob->components_count--; // two in a row are one
    }
    return 0;
}

// One character of a class, behind which the parser then stands; false: the pattern has ended.
static bool parse_class_character(struct parser *parser, uint32_t *character_out)
{
    struct bytes pattern = parser->pattern;
    if (parser->at < pattern.length && pattern.data[parser->at] == '\\') {
        parser->at++;
    }
    if (parser->at >= pattern.length) {
        return false;
    }
    parser->at += character_at(pattern, parser->at, character_out);
    return true;
}

// Whether a '-' stands here that is not the last of its class.
static bool is_at_range(const struct parser *parser)
{
    const uint8_t *at = parser->pattern.data + parser->at;
    size_t left = parser->pattern.length - parser->at;
    return left >= 2 && at[0] == '-' && at[1] != ']';
}

static int parse_class(struct parser *parser)
{
    struct glob *glob = parser->glob;
    struct bytes pattern = parser->pattern;
    size_t start = parser->at++;
    size_t ranges_first = glob->ranges_count;
    bool is_not = parser->at < pattern.length && pattern.data[parser->at] == '!';
    parser->at += is_not;
    for (;;) {
        bool is_first = glob->ranges_count == ranges_first;
        if (parser->at < pattern.length && pattern.data[parser->at] == ']' && !is_first) {
            break;
        }
        struct range range;
        bool is_there = parse_class_character(parser, &range.low);
        range.high = range.low;
        if (is_there && is_at_range(parser)) {
            parser->at++;
            is_there = parse_class_character(parser, &range.high);
        }
        if (!is_there) {
            return reason_set(parser->reason, ERR_INVALID,
                              "the character class at byte %zu of the pattern has no closing ']'",
                              start);
        }
        if (range.high < range.low) {
            return reason_set(
                parser->reason, ERR_INVALID,
                "the character class at byte %zu of the pattern has a range that runs backwards",
                start);
        }
        glob->ranges[glob->ranges_count++] = range;
    }
    parser->at++;
    add_token(parser, is_not ? TOKEN_CLASS_NOT : TOKEN_CLASS, ranges_first,
              glob->ranges_count - ranges_first);
    return 0;
}

static int parse_element(struct parser *parser)
{
    switch (parser->pattern.data[parser->at]) {
    case '*':
        return parse_stars(parser);
    case '[':
        return parse_class(parser);
    case '?':
        add_token(parser, TOKEN_ANY, 0, 0);
        parser->at++;
        return 0;
    case '\\':
        parser->at++;
        if (parser->at == parser->pattern.length) {
            return reason_set(parser->reason, ERR_INVALID, "the pattern ends with a backslash");
        }
        break;
    }
    add_literal(parser, parser->pattern.data[parser->at++]);
    return 0;
}

static int parse(struct parser *parser)
{
    struct glob *glob = parser->glob;
    glob->is_exact = true;
    begin_component(parser);
    while (parser->at < parser->pattern.length) {
        int err = parse_element(parser);
        if (err) {
            return err;
        }
    }
    if (glob->is_exact) {
        glob->prefix_length = glob->literals_length;
    }
    glob->is_system = namespace_is_system(bytes_of(glob->literals, glob->prefix_length));
    glob->is_everything = bytes_equal(parser->pattern, bytes_of_text("**")) ||
                          bytes_equal(parser->pattern, bytes_of_text("/**/*"));
    return 0;
}

static int pattern_validate(struct bytes pattern, struct reason *reason)
{
    if (pattern.length == 0) {
        return reason_set(reason, ERR_INVALID, "the pattern is empty");
    }
    if (pattern.length > PATTERN_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "the pattern has %zu bytes, the maximum is %d",
                          pattern.length, PATTERN_BYTES_MAX);
    }
    for (size_t at = 0; at < pattern.length;) {
        if (utf8_sequence(pattern.data + at, pattern.length - at) == 0) {
            return reason_set(reason, ERR_INVALID, "the pattern is not valid UTF-8 at byte %zu",
                              at);
        }
        uint32_t character;
        size_t step = character_at(pattern, at, &character);
        if (character < 0x20 || (character >= 0x7f && character < 0xa0)) {
            return reason_set(reason, ERR_INVALID,
                              "the pattern has a control character (0x%02x) at byte %zu",
                              (unsigned)character, at);
        }
        at += step;
    }
    return 0;
}

int glob_compile(struct bytes pattern, struct glob **glob_out, struct reason *reason)
{
    int err = pattern_validate(pattern, reason);
    if (err) {
        return err;
    }
    struct glob *glob = glob_new(pattern);
    if (!glob) {
        return ERR_MEMORY;
    }
    struct parser parser = {.glob = glob, .pattern = pattern, .reason = reason};
    err = parse(&parser);
    if (err) {
        glob_free(glob);
        return err;
    }
    *glob_out = glob;
    return 0;
}

int glob_of_name(struct bytes name, struct glob **glob_out, struct reason *reason)
{
    int err = namespace_validate(name, reason);
    if (err) {
        return err;
    }
    struct glob *glob = glob_new(name);
    if (!glob) {
        return ERR_MEMORY;
    }
    memcpy(glob->literals, name.data, name.length);
    glob->is_exact = true;
    glob->is_system = namespace_is_system(name);
    glob->literals_length = (uint16_t)name.length;
    glob->prefix_length = (uint16_t)name.length;
    *glob_out = glob;
    return 0;
}

static bool is_subtree(const struct glob *glob)
{
    size_t last = glob->components_count - 1u;
    return !glob->is_exact && glob->prefix_component == last &&
           glob->components[last].is_double_star;
}

bool glob_include_dots(struct glob *glob)
{
    glob->includes_dots = is_subtree(glob);
    return glob->includes_dots;
}

static bool class_holds(const struct glob *glob, const struct token *token, uint32_t character)
{
    const struct range *range = glob->ranges + token->offset;
    for (size_t i = 0; i < token->length; i++) {
        if (character >= range[i].low && character <= range[i].high) {
            return true;
        }
    }
    return false;
}

// How many bytes of the text at `at` the token takes; 0: it does not match there. Not for '*'.
static size_t token_take(const struct glob *glob, const struct token *token, struct bytes text,
                         size_t at)
{
    if (at == text.length) {
        return 0;
    }
    if (token->kind == TOKEN_LITERAL) {
        bool is_same = token->length <= text.length - at &&
                       memcmp(text.data + at, glob->literals + token->offset, token->length) == 0;
        return is_same ? token->length : 0;
    }
    uint32_t character;
    size_t step = character_at(text, at, &character);
    bool is_match = token->kind == TOKEN_ANY ||
                    class_holds(glob, token, character) == (token->kind == TOKEN_CLASS);
    return is_match ? step : 0;
}

static bool component_matches(const struct glob *glob, const struct component *component,
                              struct bytes text)
{
    const struct token *token = glob->tokens + component->token_first;
    const struct token *end = token + component->tokens_count;
    if (text.length > 0 && text.data[0] == '.') {
        if (!component->accepts_dot) {
            return false;
        }
        token += token->kind == TOKEN_STAR; // which can take nothing here
    }
    size_t at = 0;
    const struct token *retry = NULL; // behind the last '*', and
    size_t retry_at = 0;              // where in the text it was last tried
    for (;;) {
        if (token < end && token->kind == TOKEN_STAR) {
            retry = ++token;
            retry_at = at;
        }
        if (token == end && (at == text.length || token == retry)) {
            return true;
        }
        size_t step = token < end ? token_take(glob, token, text, at) : 0;
        if (step > 0) {
            at += step;
            token++;
            continue;
        }
        if (!retry || retry_at == text.length) {
            return false;
        }
        uint32_t skipped;
        retry_at += character_at(text, retry_at, &skipped);
        at = retry_at;
        token = retry;
    }
}

// Bit i: component i of the pattern may be the next to match; bit components_count: all have.
struct states {
    uint64_t words[STATE_WORDS];
};

static inline void add_state(const struct glob *glob, struct states *states, size_t i)
{
    states->words[i / 64] |= (uint64_t)1 << i % 64;
    if (i + 1 < glob->components_count && glob->components[i].is_double_star) {
        i++; // it may stand for nothing, but not at the end
        states->words[i / 64] |= (uint64_t)1 << i % 64;
    }
}

// The states after component i of the pattern, in turn, has met this component of the name.
static inline void step_state(const struct glob *glob, size_t i, struct bytes text,
                              struct states *next)
{
    if (i == glob->components_count) {
        return;
    }
    const struct component *component = &glob->components[i];
    if (!component->is_double_star) {
        if (component_matches(glob, component, text)) {
            add_state(glob, next, i + 1);
        }
        return;
    }
    if (text.length > 0 && text.data[0] == '.') {
        return;
    }
    add_state(glob, next, i);
    if (i + 1 == glob->components_count) {
        add_state(glob, next, i + 1);
    }
}

// Steps all states; false: none is left.
static inline bool step_states(const struct glob *glob, struct states *states, size_t words,
                               struct bytes text)
{
    struct states next;
    uint64_t any = 0;
    for (size_t word = 0; word < words; word++) {
        next.words[word] = 0;
    }
    for (size_t word = 0; word < words; word++) {
        for (uint64_t bits = states->words[word]; bits; bits &= bits - 1) {
            step_state(glob, word * 64 + (size_t)__builtin_ctzll(bits), text, &next);
        }
    }
    for (size_t word = 0; word < words; word++) {
        states->words[word] = next.words[word];
        any |= next.words[word];
    }
    return any != 0;
}

// Inlined for a fixed number of words, of which one is nearly always enough.
static inline __attribute__((always_inline)) bool components_match(const struct glob *glob,
                                                                   struct bytes name, size_t words)
{
    struct states states;
    for (size_t word = 0; word < words; word++) {
        states.words[word] = 0;
    }
    add_state(glob, &states, glob->prefix_component);
    size_t at = glob->components[glob->prefix_component].literal_offset;
    for (;;) {
        const uint8_t *start = name.data + at;
        const uint8_t *slash = memchr(start, '/', name.length - at);
        size_t length = slash ? (size_t)(slash - start) : name.length - at;
        if (!step_states(glob, &states, words, bytes_of(start, length)) || !slash) {
            break;
        }
        at += length + 1;
    }
    size_t end = glob->components_count;
    return states.words[end / 64] >> end % 64 & 1;
}

// Compares the literal at the end of the pattern, if it has one. This rejects most names at once.
static bool end_may_match(const struct glob *glob, struct bytes name)
{
    const struct component *last = &glob->components[glob->components_count - 1];
    if (last->tokens_count == 0) {
        return true;
    }
    const struct token *token = &glob->tokens[last->token_first + last->tokens_count - 1];
    return token->kind != TOKEN_LITERAL ||
           (token->length <= name.length &&
            token_take(glob, token, name, name.length - token->length) > 0);
}

bool glob_matches(const struct glob *glob, struct bytes name)
{
    if (namespace_is_system(name) &&
        (!glob->is_system || (!glob->is_exact && namespace_is_hidden(name)))) {
        return false;
    }
    if (glob->is_everything) {
        return true;
    }
    if (name.length < glob->prefix_length ||
        memcmp(name.data, glob->literals, glob->prefix_length) != 0) {
        return false;
    }
    if (glob->is_exact) {
        return name.length == glob->prefix_length;
    }
    if (glob->includes_dots) {
        return true;
    }
    if (!end_may_match(glob, name)) {
        return false;
    }
    return glob->components_count < 64 ? components_match(glob, name, 1)
                                       : components_match(glob, name, STATE_WORDS);
}

bool glob_is_everything(const struct glob *glob)
{
    return glob->is_everything;
}

struct bytes glob_prefix(const struct glob *glob, bool *is_exact_out)
{
    *is_exact_out = glob->is_exact;
    return bytes_of(glob->literals, glob->is_everything ? 0 : glob->prefix_length);
}

static struct bytes literal_of(const struct glob *glob, const struct token *token)
{
    return token->kind == TOKEN_LITERAL ? bytes_of(glob->literals + token->offset, token->length)
                                        : (struct bytes){0};
}

bool glob_component_after_prefix(const struct glob *glob, size_t i,
                                 struct glob_component *component_out)
{
    if (glob->is_exact || glob->prefix_component + i >= glob->components_count) {
        return false;
    }
    const struct component *component = &glob->components[glob->prefix_component + i];
    const struct token *tokens = glob->tokens + component->token_first;
    *component_out = (struct glob_component){0};
    if (component->tokens_count > 0) {
        component_out->start = literal_of(glob, &tokens[0]);
        component_out->end = literal_of(glob, &tokens[component->tokens_count - 1]);
        component_out->is_literal = component->tokens_count == 1 && tokens->kind == TOKEN_LITERAL;
    }
    for (size_t at = 1; at + 1 < component->tokens_count; at++) {
        struct bytes literal = literal_of(glob, &tokens[at]);
        if (literal.length > component_out->inner.length) {
            component_out->inner = literal;
        }
    }
    return true;
}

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

// Whether `literal` has no wildcard, and `other` does not match its text.
static bool component_excludes(const struct glob *glob, const struct component *literal,
                               const struct glob *other_glob, const struct component *other)
{
    const struct token *token = &glob->tokens[literal->token_first];
    return literal->tokens_count == 1 && token->kind == TOKEN_LITERAL &&
           !component_matches(other_glob, other,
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
    if (a->is_system != b->is_system) {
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
    if (outer->includes_dots || inner->includes_dots) {
        return outer->includes_dots && begins_with(prefix_of(inner), prefix_of(outer));
    }
    if (is_same_pattern(outer, inner)) {
        return true;
    }
    size_t last = outer->components_count - 1u;
    if (!is_subtree(outer) || !begins_with(prefix_of(inner), prefix_of(outer))) {
        return false;
    }
    for (size_t i = last; i < inner->components_count; i++) {
        if (inner->components[i].accepts_dot) {
            return false; // "**" does not match a component with a leading dot
        }
    }
    return true;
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
        if (i + 1 == glob->components_count || !component_matches(glob, component, text)) {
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
