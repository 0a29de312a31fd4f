// These characters are valid in names, so such a pattern is never rewritten or refused.

#include "client-cli/common/pattern_hint.h"

#include <string.h>

static bool has_part(const char *pattern, char part)
{
    for (const char *at = strchr(pattern, part); at; at = strchr(at + 1, part)) {
        if ((at == pattern || strchr("/.", at[-1])) && (at[1] == '\0' || at[1] == '/')) {
            return true;
        }
    }
    return false;
}

static const char *hint_for(const char *pattern)
{
    if (has_part(pattern, '#') || has_part(pattern, '>')) {
        return "# and > are not wildcards; for any depth use **, as in '/sales/**'";
    }
    if (has_part(pattern, '+')) {
        return "+ is not a wildcard; for one part of a name use *, as in '/sales/*/paid'";
    }
    const char *brace = strchr(pattern, '{');
    const char *comma = brace ? strchr(brace, ',') : NULL;
    return comma && strchr(comma, '}')
               ? "braces do not list alternatives; use a separate pattern for each"
               : NULL;
}

void pattern_hint(const struct cli *cli, const char *const *patterns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *hint = hint_for(patterns[i]);
        if (hint) {
            cli_remark(cli, "in '%s', %s", patterns[i], hint);
        }
    }
}

const char *pattern_hint_suffix(const char *pattern, bool is_whole)
{
    if (pattern[strspn(pattern, "0123456789")] == '\0') {
        return ": -n takes a namespace; for a number of events use `weir last N'";
    }
    if (!strchr("/*", pattern[0])) {
        return ": most names begin with '/'";
    }
    bool is_name = !strpbrk(pattern, "*?[") && !hint_for(pattern);
    return is_whole && is_name ? ": for the namespaces below it, end the pattern with /**" : "";
}
