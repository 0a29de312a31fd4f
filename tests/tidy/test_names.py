#!/usr/bin/env python3
"""Names can be searched for.

A struct is defined once in what is built into the server, and few static functions have one word.
"""

import collections
import re

import tidy

SERVER = ("proto/", "replication/", "server/", "storage/")
FOLDERS = (*SERVER, "client/", "client-cli/")
# The session's and the group's: neither sees the other.
DEFINED_TWICE = {"consumer"}
# Static functions whose name is a single word, such as `take`. Lower it whenever you can.
ONE_WORD_MAX = 310
SLACK = 20  # so many fewer lower the limit

STRUCT = re.compile(r"^struct (\w+)\s*\{", re.MULTILINE)
STATIC = re.compile(r"^static [\w \t*]*?\b([a-z0-9]+)\([^;{}]*\)\s*\{", re.MULTILINE)


def check(root, one_word_max=ONE_WORD_MAX):
    found = []
    homes = collections.defaultdict(list)
    count = 0
    for path in tidy.files(root, ".c", ".h"):
        if not path.startswith(FOLDERS):
            continue
        text = tidy.c_without_comments(tidy.read(root, path))
        count += len(STATIC.findall(text))
        for match in STRUCT.finditer(text) if path.startswith(SERVER) else ():
            homes[match[1]].append(f"{path}:{tidy.line_of(text, match.start())}")
    found += [
        f"struct {name} is defined {len(places)} times: {', '.join(places)}"
        for name, places in homes.items()
        if len(places) > 1 and name not in DEFINED_TWICE
    ]
    if count > one_word_max:
        found.append(f"{count} static functions have one word, at most {one_word_max} may")
    if root == tidy.ROOT and count <= one_word_max - SLACK:
        found.append(f"{count} static functions have one word: lower the limit of {one_word_max}")
    return found


BAD = [
    (
        "a struct that is defined twice",
        {"proto/a.c": "struct a {\n};\n", "server/b.c": "struct a {\n};\n"},
    ),
    (
        "more static functions of one word than there may be",
        {"proto/a.c": "static int take(void)\n{\n}\n" * (ONE_WORD_MAX + 1)},
    ),
]
GOOD = [("a struct that is declared", {"proto/a.h": "struct a;\nstruct a {\n};\n"})]

if __name__ == "__main__":
    tidy.run("names", check, BAD, GOOD)
