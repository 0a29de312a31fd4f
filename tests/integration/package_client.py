"""Runs the same test with each of the packages in clients/.

Each package has a program in package_adapters/, which gets the URLs of the nodes as arguments. It
reads one JSON command per line, {"do": NAME, ...}, and answers with any number of {"item": ...},
followed by {"ok": ...} or {"error": CLASS, "detail": ...}. A caller's error has the class Mistake.
"""

import functools
import json
import os
import pathlib
import subprocess
import sys

from weir_test import SLOWNESS, Process, expect, expect_equal, slow_test, test

ADAPTERS = pathlib.Path(__file__).resolve().parent / "package_adapters"
PACKAGES = {
    "python": [sys.executable, "-B", str(ADAPTERS / "adapter.py"), "blocking"],
    "asyncio": [sys.executable, "-B", str(ADAPTERS / "adapter.py"), "asyncio"],
    "javascript": ["node", str(ADAPTERS / "adapter.mjs")],
}
# Only Debian's Python sees Debian's uvloop.
COMMANDS = PACKAGES | {"uvloop": ["/usr/bin/python3", "-B", str(ADAPTERS / "adapter.py"), "uvloop"]}


class Client:
    """A running adapter."""

    def __init__(self, package, *nodes, timeout=30 * SLOWNESS, token=None, cluster=None):
        self.package = package
        urls = [f"http://127.0.0.1:{node.port}" for node in nodes]
        env = {"ADAPTER_TIMEOUT": str(timeout), **({"WEIR_TOKEN": token} if token else {})}
        env |= {"ADAPTER_CLUSTER": cluster} if cluster else {}
        self.process = Process([*COMMANDS[package], *urls], env=env, stdin=subprocess.PIPE)
        self.taken = 0

    def send(self, do, **arguments):
        self.process.popen.stdin.write(json.dumps({"do": do, **arguments}).encode() + b"\n")
        return self

    def line(self):
        self.process.stdout.wait_count(self.taken + 1, seconds=45)
        self.taken += 1
        return json.loads(self.process.stdout.lines()[self.taken - 1])

    def take(self, kind):
        line = self.line()
        expect(kind in line, f"{self.package} did not answer with {kind}", line)
        return line[kind]

    def ask(self, do, **arguments):
        return self.send(do, **arguments).take("ok")

    def fails(self, error, do, **arguments):
        """Returns the line of the error."""
        line = self.send(do, **arguments).line()
        expect_equal(line.get("error"), error, f"the error of {do} in {line}")
        return line

    def items(self):
        """Returns the items up to the successful end of the command."""
        found = []
        while "item" in (line := self.line()):
            found.append(line["item"])
        expect("ok" in line, f"{self.package} has failed", line)
        return found


def scenario(function):
    """Makes a test for each package. AsyncWeir shares its logic with Weir, so it runs seldom."""
    for package in COMMANDS:
        each = functools.partial(function, package=package)
        each.__name__ = f"{package}_{function.__name__}"
        (slow_test if package in ("asyncio", "uvloop") else test)(each)


def texts(node, namespace):
    return [event["data"] for event in node.events("-n", namespace)]


def numbers(count):
    return [str(number) for number in range(1, count + 1)]


def remove(node, id):
    node.weir("rm", "--yes", id, "--socket", os.path.join(node.data, "socket"))
