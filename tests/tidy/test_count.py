#!/usr/bin/env python3
"""The summary line of tests/run counts each test once, and hides no failure."""

import json
import os
import shutil
import subprocess
import tempfile

import tidy


def summary(*runs):
    """(last line, exit status) of tests/count, for runs given as (name, result, output)."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as log:
        for name, result, stdout in runs:
            print(json.dumps({"name": name, "result": result, "stdout": stdout}), file=log)
        log.flush()
        command = [os.path.join(tidy.ROOT, "tests", "count"), log.name]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return ended.stdout.splitlines()[-1], ended.returncode


GOOD = ("weir:unit / a", "OK", "ok 1 - a.c:one:one: Passed\nok 2 - a.c:two:two: Passed\n")
BAD = ("weir:threads / a", "FAIL", "not ok 1 - a.c:one:one: 1 != 2\nok 2 - a.c:two:two: Passed\n")
CASES = [
    ("three builds count once", [GOOD] * 3, "2 passed, 0 failed"),
    ("a failure under one build counts", [GOOD, BAD, GOOD], "1 passed, 1 failed"),
    ("a crash between subtests counts", [GOOD, ("a", "ERROR", GOOD[2])], "2 passed, 1 failed"),
    ("subtests with one title count each", [("a", "OK", "ok 1 x\nok 2 x\n")], "2 passed, 0 failed"),
    ("a skipped test does not pass", [GOOD, ("b", "OK", "ok 1 x # SKIP\n")], "2 passed, 0 failed"),
    ("a file without tests is no test", [GOOD, ("b", "OK", "1..0\n")], "2 passed, 0 failed"),
    ("a test without TAP counts", [("a", "OK", ""), ("b", "TIMEOUT", "")], "1 passed, 1 failed"),
]

# Logs one test that passes, and exits with $STATUS: not 0 if it was killed before the other tests.
MESON = """#!/bin/sh
[ "$1" = test ] || exit 0
mkdir -p build-test/meson-logs
echo '{"name": "a", "result": "OK"}' >build-test/meson-logs/tidy.json
exit "$STATUS"
"""


def run_statuses(*runs):
    """Exit statuses of a copy of tests/run, for runs given as (meson's status, options...)."""
    with tempfile.TemporaryDirectory() as root:
        os.mkdir(os.path.join(root, "tests"))
        for name in ("run", "count"):
            shutil.copy(os.path.join(tidy.ROOT, "tests", name), os.path.join(root, "tests"))
        with open(os.path.join(root, "meson"), "w", encoding="utf-8") as file:
            file.write(MESON)
        os.chmod(file.name, 0o700)
        statuses = []
        for status, *options in runs:
            command = [os.path.join(root, "tests", "run"), "--no-install", "tidy", *options]
            env = {**os.environ, "PATH": f"{root}:{os.environ['PATH']}", "STATUS": str(status)}
            ended = subprocess.run(command, env=env, capture_output=True, timeout=60, check=False)
            statuses.append(ended.returncode)
        return statuses


RUNS = [
    ("a part whose meson was killed fails", [(137,)], [1]),
    ("--continue keeps a part that passed", [(0,), (137, "--continue")], [0, 0]),
    ("--continue repeats an unfinished part", [(0,), (137,), (137, "--continue")], [0, 1, 1]),
]

if __name__ == "__main__":
    report = tidy.Report()
    for title, runs, line in CASES:
        got = summary(*runs)
        report.result(got == (line, 0 if line.endswith(" 0 failed") else 1), title, [got])
    for title, runs, statuses in RUNS:
        got = run_statuses(*runs)
        report.result(got == statuses, title, [got])
    report.finish()
