#!/usr/bin/env python3
"""C files look as .clang-format says.

usage: test_format.py [TREE]   (without TREE: only the files that have changed in this clone)
"""

import os
import shutil
import subprocess
import sys

import tidy

CLANG_FORMAT = shutil.which("clang-format-14")  # other versions format differently


def changed_files():
    """The files that differ from the remote's, or else from the last commit's; None without git."""
    script = """base=$(git merge-base HEAD origin/HEAD || git rev-parse HEAD) &&
        git diff --name-only --relative $base -- && git ls-files --others --exclude-standard"""
    result = subprocess.run(script, shell=True, cwd=tidy.ROOT, capture_output=True, text=True)
    return set(result.stdout.splitlines()) if result.returncode == 0 else None


def check(root):
    paths = tidy.files(root, ".c", ".h")
    if root == tidy.ROOT and len(sys.argv) == 1 and (changed := changed_files()) is not None:
        paths = [path for path in paths if path in changed]
    style = os.path.join(tidy.ROOT, ".clang-format")
    found = []
    for i in range(0, len(paths), 50):
        result = subprocess.run(
            [CLANG_FORMAT, "--dry-run", "-Werror", f"--style=file:{style}", *paths[i : i + 50]],
            cwd=root,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        found += [line for line in result.stderr.splitlines() if "error:" in line]
        if result.returncode and not found:
            found += result.stderr.splitlines()
    return found


BAD = [("an indent of two", {"a.c": "int f(void)\n{\n  return 1;\n}\n"})]
GOOD = [("our style", {"a.c": "int f(void)\n{\n    return 1;\n}\n"})]

if __name__ == "__main__":
    if not CLANG_FORMAT:
        print("1..0 # SKIP clang-format-14 is not installed")
        sys.exit(0)
    tidy.run("format", check, BAD, GOOD)
