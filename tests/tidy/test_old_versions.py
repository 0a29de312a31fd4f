#!/usr/bin/env python3
"""No page, header or message names a version of weir before the last release.

The releases are the sections of the changelog whose heading names a commit. Only full numbers
count, because short ones are mostly durations, ids or versions of protocols. Tests, and comments in
.c files, may name the version that wrote some data.
"""

import re

import tidy

HISTORY = {"CHANGELOG.md", "debian/changelog", "docs/upgrading-old.md"}
# Words before the number that show it to be another program's version.
OTHER_PROGRAMS = ("eredis ",)

WHOLE_FOLDERS = ("docs/", "deploy/", "tools/", "debian/", "server/frontend/http/console/")
SOURCES = (".c", ".py", ".js", ".ts", ".go", ".java", ".rs", ".ex", ".rb", ".cs")
TESTS = re.compile(r"(^|/)tests?/|_test\.go$")
RELEASE = re.compile(r"^## (\d+\.\d+\.\d+) \([0-9a-f]+\)$", re.MULTILINE)
NUMBER = re.compile(r"(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)")


def words_of(root: str, path: str) -> str:
    """The part of the file that users read, on its original lines."""
    if path in HISTORY or path.endswith((".png", ".svg")):
        return ""
    if path.endswith(".md") or path.startswith(WHOLE_FOLDERS):
        return tidy.read(root, path)
    if TESTS.search(path) or not path.endswith((".h", *SOURCES)):
        return ""
    text = tidy.read(root, path)
    # The packages have no headers: their comments are their reference.
    return tidy.c_without_comments(text, keep_strings=True) if path.endswith(".c") else text


def check(root: str) -> list[str]:
    last, *older = RELEASE.findall(tidy.read(root, "CHANGELOG.md"))
    found = []
    for path in tidy.files(root):
        text = words_of(root, path)
        found += [
            f"{path}:{tidy.line_of(text, match.start())}: {match[0]} is older than {last}: "
            "describe the data instead, or move the text to docs/upgrading-old.md"
            for match in NUMBER.finditer(text)
            if match[0] in older and not text.endswith(OTHER_PROGRAMS, 0, match.start())
        ]
    return found


def sample(files: dict[str, str]) -> dict[str, str]:
    """Version 1.2.0 is being prepared, so 1.1.0 is the last release."""
    return {"CHANGELOG.md": "## 1.2.0\n## 1.1.0 (c3)\n## 1.0.0 (b2)\n## 0.1.0 (a1)\n", **files}


BAD = [
    ("a page", sample({"docs/a.md": "It needs a node newer than 1.0.0.\n"})),
    ("a README", sample({"clients/go/README.md": "Nodes of 0.1.0 refuse it\n"})),
    ("a man page", sample({"docs/man/a.3": "Nodes of 1.0.0 refuse it\n"})),
    ("an example configuration", sample({"deploy/weir.yaml": "# not in 0.1.0\n"})),
    ("a comment in a header", sample({"client/a.h": "// 0 from nodes up to 1.0.0\n"})),
    ("a message in C", sample({"server/a.c": 'say("upgrade 1.0.0");\n'})),
    ("a message in a package", sample({"clients/js/src/a.js": "fail(`upgrade 1.0.0`);\n"})),
]
GOOD = [
    ("the last release", sample({"docs/a.md": "Go back to 1.1.0.\n"})),
    ("the page on old versions", sample({"docs/upgrading-old.md": "From 1.0.0\n"})),
    ("a comment in a .c file", sample({"storage/a.c": "// 1.0.0 wrote no owner\n"})),
    ("a test", sample({"tests/a.py": '"1.0.0"\n', "clients/go/a_test.go": '"1.0.0"\n'})),
    ("other numbers", sample({"docs/a.md": "10.1.0.0/16, 1.0.0.1, 11.0.0, eredis 1.0.0\n"})),
]

if __name__ == "__main__":
    tidy.run("old versions", check, BAD, GOOD)
