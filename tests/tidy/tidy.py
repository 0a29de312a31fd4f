"""What the tidy tests share: the tree's files, C without comments, and a TAP report.

A tidy test is one rule, `check(root) -> list of violations`, and samples that prove that it can
fail: trees, written as {path: text}, in which the rule must or must not find something.
"""

import os
import re
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

IGNORED_FOLDERS = {".git", "__pycache__", "weir-data", "node_modules", "target", "_build", "obj"}

COMMENT_OR_LITERAL = re.compile(
    r"""//[^\n]* | /\*.*?(?:\*/|\Z) | "(?:\\.|[^"\\\n])*. | '(?:\\.|[^'\\\n])*.""",
    re.DOTALL | re.VERBOSE,
)
NOT_NEWLINE = re.compile(r"[^\n]")


def files(root, *endings):
    """Paths of the files below root, relative and sorted, that end in one of `endings`."""
    found = []
    for folder, folders, names in os.walk(root):
        folders[:] = [
            name
            for name in folders
            if name not in IGNORED_FOLDERS and name != "build" and not name.startswith("build-")
        ]
        for name in names:
            if name != ".git" and (not endings or name.endswith(endings)):  # a file in worktrees
                found.append(os.path.relpath(os.path.join(folder, name), root))
    return sorted(found)


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8", errors="replace") as file:
        return file.read()


def scripts(root):
    """(path, first line) of every text file that begins with #!."""
    for path in files(root):
        full = os.path.join(root, path)
        if os.path.islink(full) or not os.path.isfile(full):
            continue
        with open(full, "rb") as file:
            if file.read(2) == b"#!" and not path.endswith(".rs"):  # there it is an attribute
                yield path, file.readline().decode("utf-8", "replace").strip()


def python_files(root):
    """Paths of the Python modules and scripts, with or without a suffix."""
    paths = [path for path, first_line in scripts(root) if "python" in first_line]
    return sorted({*paths, *files(root, ".py")})


def c_without_comments(text, keep_strings=False):
    """The C text with comments, and unless asked the insides of literals, as blanks; lines stay."""

    def blank(match):
        found = match[0]
        if found[0] == "/":
            return NOT_NEWLINE.sub(" ", found)
        return found if keep_strings else found[0] + NOT_NEWLINE.sub(" ", found[1:-1]) + found[-1]

    return COMMENT_OR_LITERAL.sub(blank, text)


def line_of(text, position):
    return text.count("\n", 0, position) + 1


def write_tree(root, tree):
    for path, text in tree.items():
        full = os.path.join(root, path)
        os.makedirs(os.path.dirname(full), exist_ok=True)
        with open(full, "w", encoding="utf-8") as file:
            file.write(text)


class Report:
    """TAP on stdout."""

    def __init__(self):
        self.count = 0
        self.failed = 0

    def result(self, good, name, details=()):
        self.count += 1
        print(f"{'ok' if good else 'not ok'} {self.count} - {name}")
        if not good:
            self.failed += 1
            for line in details:
                print(f"# {line}")

    def skip(self, name, why):
        self.count += 1
        print(f"ok {self.count} - {name} # SKIP {why}")

    def finish(self):
        print(f"1..{self.count}")
        sys.stdout.flush()
        sys.exit(1 if self.failed else 0)


def run(name, check, bad, good=()):
    """Runs the rule over its samples and then over the tree given as argument (or our own)."""
    report = Report()
    for title, tree in bad:
        with tempfile.TemporaryDirectory() as folder:
            write_tree(folder, tree)
            report.result(check(folder), f"{name}: notices {title}", ["found nothing"])
    for title, tree in good:
        with tempfile.TemporaryDirectory() as folder:
            write_tree(folder, tree)
            found = check(folder)
            report.result(not found, f"{name}: allows {title}", found)
    found = check(sys.argv[1] if len(sys.argv) > 1 else ROOT)
    report.result(not found, f"{name}: holds in the tree", found)
    report.finish()
