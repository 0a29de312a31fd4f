// The inside of a compiled pattern, which glob.c and glob_compare.c share.
#pragma once

#include "proto/base/link_folder.h"
#include "proto/model/reading/glob.h"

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
    enum dot_rule dots; // see glob_dot_rule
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

// Whether it is a literal prefix and "**".
static inline bool glob_is_subtree(const struct glob *glob)
{
    size_t last = glob->components_count - 1u;
    return !glob->is_exact && glob->prefix_component == last &&
           glob->components[last].is_double_star;
}

// Whether a name in LINK_FOLDER can begin with the glob's prefix.
static inline bool glob_prefix_allows_links(const struct glob *glob)
{
    size_t common =
        glob->prefix_length < sizeof LINK_FOLDER ? glob->prefix_length : sizeof LINK_FOLDER;
    return memcmp(glob->literals, LINK_FOLDER "/", common) == 0;
}

// Matches one component of a name. With `skips_dots`, wildcards do not match a leading dot.
bool glob_component_matches(const struct glob *glob, const struct component *component,
                            struct bytes text, bool skips_dots);
