#!/usr/bin/env python3
"""The tests of a released version that say what clients see, run against today's programs."""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from released import VERSIONS, Programs, each_version
from weir_test import BUILD, expect, main

FILES = ("cli", "cli_subscriptions", "cluster_cli", "filters", "session", "subscriptions", "wire")

# Tests that fail since a wrong result was corrected, or since people read other words: why.
CORRECTED = {version: {} for version in VERSIONS}
CORRECTED["6bf7308"] = {
    "events survive a restart": "ids leave a gap then: a restored directory gives none out twice",
    "a reset gives another start": "a consumer says no more that its subscription was there",
    "keys and concurrency are kept": "the same",
    "what was printed does not come again": "the same",
    "marks are lines of json or said": "its node does not know the ping that asks for the end",
    "subscriptions are listed and shown": "lag counts the events that are wanted, not all others",
    # `weir cluster` asks first whether it needs the node's own socket
    "verify asks again until all are equal": "its node answers a ping with another kind",
    "verify names where members diverged": "the same",
    "status succeeds whatever it has to say": "the same",
    "a command says what was done or why not": "the same",
    "a terminal is asked first": "the same",
}
CORRECTED["b3eeece"] = {
    "an import takes late copies for what they are": "its node does not say who the members are",
}


def failures(version, tests, name):
    """What fails in one file of tests."""
    ended = subprocess.run(
        [sys.executable, os.path.join(tests, f"test_{name}.py")],
        env={**os.environ, "WEIR_BUILD": BUILD}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, errors="replace", timeout=180, check=False,
    )  # fmt: skip
    results = re.split(r"^(?=ok |not ok )", ended.stdout, flags=re.MULTILINE)
    expect(len(results) > 3, f"test_{name}.py did not run", ended.stderr[-2000:])
    for result in results:
        title = re.match(r"not ok \d+ - (.*)", result)
        if title and title[1] not in CORRECTED[version]:
            yield f"test_{name}.py: {result[:1500]}"


@each_version
def the_tests_of_that_day_pass(_, version):
    tests = os.path.join(Programs(version).source, "tests", "integration")
    with ThreadPoolExecutor(3) as pool:  # they mostly wait
        found = pool.map(lambda name: list(failures(version, tests, name)), FILES)
        what = "\n".join(failure for failed in found for failure in failed)
    expect(not what, f"if these correct a wrong result, CORRECTED names them:\n{what}")


if __name__ == "__main__":
    main()
