#!/usr/bin/env python3
"""The tests of the last release that say what clients see, run against today's programs."""

import glob
import os
import pathlib
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from harness.released import Programs
from harness.weir_test import BUILD, ROOT, expect, main, slow_test

FILES = ("cli", "cli_subscriptions", "cluster_cli", "filters", "session", "subscriptions", "wire")

# Where a test relies on something that the release's manual did not promise: (file, old, new).
# Empty both lists when the next release is recorded.
EDITS = (
    # Its scripted node announces no features, unlike a real node of that release.
    ("cluster_cli", '1, "weir test", 0, 1,', '1, "weir test", message[5], 1,'),
    # It looks into a cursor, which the manual says to treat as opaque text.
    ("cli", 'expect_equal(status["cursor"], "@3.1", "cursor")', 'expect(status["cursor"], "")'),
    # It gives each benchmark the options of the others.
    ("cli", '"100", "--connections", "2", "--in-flight", "100"),', '"100"),  # edited'),
    (
        "cli",
        '*("--batch", "10", "--namespaces", "10", "--consumers", "2", "--rate", "100"),',
        '*(("--rate", "100") if kind in ("latency", "fanout") else ()),',
    ),
    # The changelog's steps: a consumer creates its subscription only with a filter...
    *(
        ("cli_subscriptions", f'"--subscription", {rest}', f'"-n**", "--subscription=" + {rest}')
        for rest in (
            *('"s", "--output", "raw")', '"s", "--output", "raw"]', '"s", "--output", "json"'),
            *('"s", "--ack", "manual"', '"s", "--attempts"', '"s", "--", ', '"s", "-l", "2"'),
            *('"s", "-j", "2"', '"t", "-l"', '"run"', "name, *options"),
        )
    ),
    ("cli_subscriptions", "--subscription s --output", "--subscription s -n** --output"),
    ("cli_subscriptions", '"--subscription=s", "-l3"', '"--subscription=s", "-n**", "-l3"'),
    (
        "cli_subscriptions",
        '    return server.weir("consume", "--subscription", name, ',
        '    is_new = server.weir("subscriptions", "show", name, status=None).status != 0\n'
        '    options += ("-n**",) if is_new and "-n" not in options else ()\n'
        '    return server.weir("consume", "--subscription=" + name, ',
    ),
    # ...and must not name another one.
    ("cli_subscriptions", '(("-n", "/a", "-n", "/b*", "-n", "/c"), "--namespace"),', "# edited"),
)

# Today's packages cannot reply at that release's nodes, so its worker's own list of jobs counts.
WITHOUT_REPLIES = (
    ("package_scenarios", "batch=5, reply=True)", "batch=5)"),
    (
        "package_scenarios",
        'functools.partial(texts, nodes[0], f"/{package}/reply")',
        'lambda: {json.loads(x)["item"]["text"] for x in runs[package][2].process.stdout.lines()}',
    ),
)


def find_test(tests, name):
    [path] = glob.glob(f"{glob.escape(tests)}/*/test_{name}.py")
    return path


def edit_tests(tests, edits):
    for name, old, new in edits:
        path = pathlib.Path(find_test(tests, name))
        text = path.read_text("utf-8").replace(old, new)
        expect(new in text, f"test_{name}.py lacks the text to edit", old)
        edited = path.with_suffix(f".{os.getpid()}")
        edited.write_text(text, "utf-8")
        edited.replace(path)  # a run with another build may be reading it


def failures(tests, name, build=BUILD):
    """What fails in one file of tests."""
    ended = subprocess.run(
        [sys.executable, find_test(tests, name)],
        env={**os.environ, "WEIR_BUILD": build, "WEIR_TESTS": "quick"}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, errors="replace", timeout=500, check=False,
    )  # fmt: skip
    results = re.split(r"^(?=ok |not ok )", ended.stdout, flags=re.MULTILINE)
    is_complete = len(results) > 3 and results[0].strip() == f"1..{len(results) - 1}"
    expect(is_complete, f"test_{name}.py did not run to its end", ended.stderr[-2000:])
    for result in results:
        if result.startswith("not ok "):
            yield f"test_{name}.py: {result[:1500]}"


@slow_test
def the_tests_of_that_day_pass(_):
    tests = os.path.join(Programs().source, "tests", "integration")
    edit_tests(tests, EDITS)
    with ThreadPoolExecutor(3) as pool:  # they mostly wait
        found = pool.map(lambda name: list(failures(tests, name)), FILES)
        what = "\n".join(failure for failed in found for failure in failed)
    expect(not what, f"tests of the last release fail:\n{what}")


@slow_test
def old_packages_work_with_new_nodes_and_the_other_way_round(folder):
    """The release's scenarios use the packages in the folder clients/ of their own tree."""
    programs = Programs()
    old_tests = os.path.join(programs.source, "tests", "integration")
    copied_tests = shutil.copytree(old_tests, f"{folder}/tests/integration", symlinks=True)
    os.symlink(os.path.join(ROOT, "clients"), os.path.join(folder, "clients"))
    edit_tests(copied_tests, WITHOUT_REPLIES)

    def run(title, tests, build):
        return [f"{title}: {text}" for text in failures(tests, "package_scenarios", build)]

    with ThreadPoolExecutor(2) as pool:
        old = pool.submit(run, "old packages", old_tests, BUILD)
        new = pool.submit(run, "new packages", copied_tests, programs.build)
        what = "\n".join(old.result() + new.result())
    expect(not what, f"tests of the last release fail:\n{what}")


if __name__ == "__main__":
    main()
