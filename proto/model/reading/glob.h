// Namespace patterns. Case-sensitive: '*' and '?' match within one path component; '**' as a whole
// component matches any number of components (none included; at the end it matches everything
// below, not the name itself); [abc] [a-z] [!a] are classes; '\' takes the next character
// literally. '**' and '/**/*' match everything, names without a slash and with dots included. Names
// that begin with "/$" are matched only by patterns that themselves begin with "/$", and
// `/$weir/access` by its name alone.
#pragma once

#include "proto/base/bytes.h"

struct glob;

// How wildcards treat a dot at the beginning of a component. The rule is chosen once, and is then
// sent and stored with the pattern, so that a pattern means the same on every node and for ever.
enum dot_rule {
    DOTS_SKIPPED, // the dot must be matched literally; the only rule before FORMAT_DOTS
    DOTS_MATCHED, // it is a character like any other, except in names below /.links
    // For policies and their removals. As DOTS_MATCHED, but no name below /.links matches, not even
    // "**", unless the pattern begins with "/.links".
    DOTS_MATCHED_BUT_LINKS,
};

// Compiles a pattern. ERR_INVALID ("/**foo", "/***", an unclosed class, a trailing backslash,
// empty, not UTF-8, control characters) or ERR_LIMIT, with a reason that shows the place.
int glob_compile_with(struct bytes pattern, enum dot_rule dots, struct glob **glob_out,
                      struct reason *reason) MUST_CHECK;

// The same with DOTS_SKIPPED, for checking a pattern or finding its prefix.
int glob_compile(struct bytes pattern, struct glob **glob_out, struct reason *reason) MUST_CHECK;

// A glob that matches this name alone, whatever characters it has. Errors of namespace_validate.
int glob_of_name(struct bytes name, struct glob **glob_out, struct reason *reason) MUST_CHECK;

// Makes a subtree such as "/files/**" also match names with leading dots in their components.
// Returns false, and changes nothing, if the glob is not a subtree below a literal prefix.
bool glob_include_dots(struct glob *glob);

void glob_free(struct glob *glob);

// At most pattern x name steps, usually pattern + name: no pattern can make it slow.
bool glob_matches(const struct glob *glob, struct bytes name);

// Returns the lowest rule under which the pattern matches the same names. That is DOTS_SKIPPED for
// a name, for everything, and below "/$" and /.links.
enum dot_rule glob_dot_rule(const struct glob *glob);

// Whether a valid pattern misses names because of its rule. Listings say so.
bool glob_pattern_skips_dots(struct bytes pattern, enum dot_rule dots);

// Whether it matches everything (but the system's names), without looking at them.
bool glob_is_everything(const struct glob *glob);

// The literal bytes with which every match begins (possibly empty), and whether the pattern is
// wholly literal, so that the prefix is the only match. Valid as long as the glob.
struct bytes glob_prefix(const struct glob *glob, bool *is_exact_out);

// Literal bytes that one component of every match has. Each may be empty.
struct glob_component {
    struct bytes start;
    struct bytes end;
    struct bytes inner; // the longest run between two wildcards
    bool is_literal;    // `start` and `end` are the whole component
};

// Describes the components from the first wildcard on. Returns false if there are at most `i`.
bool glob_component_after_prefix(const struct glob *glob, size_t i,
                                 struct glob_component *component_out);

// The text `head` + `tail` + `end`, whose parts are views of a name and of a glob.
struct glob_candidate {
    struct bytes head;
    struct bytes tail;
    struct bytes end;
};

// For a search through names in byte order: finds a text such that no name between `name`,
// inclusive, and that text matches. It is `name` itself if nothing can be skipped. Returns false if
// neither `name` nor any later name matches.
bool glob_next_candidate(const struct glob *glob, struct bytes name,
                         struct glob_candidate *candidate_out);

// Returns false if it is certain that no name matches both.
bool glob_may_overlap(const struct glob *a, const struct glob *b);

// Returns true if it is certain that `outer` matches every name that `inner` matches.
bool glob_covers(const struct glob *outer, const struct glob *inner);
