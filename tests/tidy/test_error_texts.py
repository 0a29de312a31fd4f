#!/usr/bin/env python3
"""No program decides by an error's text, but by its code and detail."""

import re

import tidy

# The only phrases that a line may search for.
PHRASES = (
    "there is nothing at this path",  # a node that lacks a path sends no detail
    "Likely cause: ",  # a message of a package quotes this sentence
    "before secure TLS connection",  # an error of Node.js, which has no code
)
REWORDING = "proto/model/requests/error_text.c"  # it only rewords texts for people
# These files read the texts of other programs, or weir's own formats.
OTHER_TEXTS = re.compile(r"/(bucket/|amqp|kafka|postgres|disk_rocksdb|backup_list|command_help)")
TESTS = re.compile(r"(^|/)tests?/|_test\.go$")

# A search in the text of a result, or for a phrase.
C_SEARCH = re.compile(
    r"\b(strstr|strcasestr|memmem)\([^;,]*(\.|->)(text|remark)\b"
    r'|\b(strstr|strcasestr|strncmp|memcmp)\([^;,]*,\s+("[^"\n]*[a-z] [^"\n]*"|TEXT_\w+)'
)
TEXT = r"(\b[dD]etail|\bmessage|getMessage\(\)|\.Error\(\)|\berror\.to_string\(\))"
METHODS = "includes|contains|starts_?[wW]ith|ends_?[wW]ith|strip_prefix|match|matches|indexOf|find"
SEARCH = re.compile(
    rf"{TEXT}\??\.({METHODS})\(|{TEXT} =~|[\"'] (not )?in [\w.\[\"]*{TEXT}"
    rf"|(Contains|HasPrefix|CutPrefix|contains\?|starts_with\?|/\.test|re\.search)\(.*{TEXT}"
    r'|"detail" => "[^"]*" <>|message: "[^"]*" <> _'
)


def check(root: str) -> list[str]:
    found = []
    for path in tidy.files(root, ".c", ".py", ".js", ".go", ".java", ".rs", ".ex"):
        if path == REWORDING or OTHER_TEXTS.search(path) or TESTS.search(path):
            continue
        text, search = tidy.read(root, path), SEARCH
        if path.endswith(".c"):
            text, search = tidy.c_without_comments(text, keep_strings=True), C_SEARCH
        for match in search.finditer(text):
            line = tidy.line_of(text, match.start())
            if any(phrase in text.split("\n")[line - 1] for phrase in PHRASES):
                continue
            found.append(f"{path}:{line}: searches a text; add a detail (docs/protocol.md#details)")
    return found


BAD = [
    ("the text of a result", {"client-cli/a.c": "bool a = strstr(end->text, WORDS);\n"}),
    ("a phrase", {"client/a.c": 'bool a = strstr(why, "needs a token");\n'}),
    ("Python", {"clients/python/a.py": 'a = "gone" in error.detail\n'}),
    ("JavaScript", {"server/console/a.js": 'problem.message.includes("gone");\n'}),
    ("Go", {"clients/go/a.go": 'strings.Contains(refusal.Detail, "gone")\n'}),
    ("Java", {"clients/java/A.java": 'e.getMessage().matches(".*gone");\n'}),
    ("Rust", {"clients/rust/a.rs": 'error.to_string().starts_with("gone")\n'}),
    ("Elixir", {"clients/elixir/a.ex": 'error.message =~ "gone"\n'}),
    ("a clause of Elixir", {"clients/elixir/a.ex": 'def a(%{"detail" => "gone" <> _}), do: 1\n'}),
]
GOOD = [
    ("an unknown path", {"clients/go/a.go": f'strings.HasPrefix(e.Detail, "{PHRASES[0]}")\n'}),
    ("an address", {"client/a.c": 'bool a = strstr(text, "://");\n'}),
    ("a test", {"tests/unit/a.c": 'bool a = strstr(end->text, "are gone");\n'}),
]

if __name__ == "__main__":
    tidy.run("searches in error texts", check, BAD, GOOD)
