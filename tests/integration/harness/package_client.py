"""Runs the same test with each of the packages in clients/.

Each package has a program in package_adapters/, which gets the URLs of the nodes as arguments. It
reads one JSON command per line, {"do": NAME, ...}, and answers with any number of {"item": ...},
followed by {"ok": ...} or {"error": CLASS, "detail": ...}. A caller's error has the class Mistake.

The tests take Python and JavaScript, or the package that WEIR_TEST_PACKAGE names. The adapters for
Go, Java, Rust and Elixir have only the commands of test_package_scenarios.py,
test_package_conditions.py, test_package_logins.py and test_package_repeats.py.

`produce` and `produce_batch` take `local`, a boolean. Their results have `id`, `repeated` and
`nodes`, and so has each success in the result of `produce_many`.
"""

import functools
import json
import os
import subprocess
import sys

from harness.toolchains import ADAPTERS, adapter
from harness.weir_test import SLOWNESS, Process, Server, expect, expect_equal, slow_test, test

COMPILED = ("go", "java", "rust", "elixir")
COMMANDS = {
    "python": [sys.executable, "-B", str(ADAPTERS / "adapter.py"), "blocking"],
    "asyncio": [sys.executable, "-B", str(ADAPTERS / "adapter.py"), "asyncio"],
    "javascript": ["node", str(ADAPTERS / "adapter.mjs")],
    # Only Debian's Python sees Debian's uvloop.
    "uvloop": ["/usr/bin/python3", "-B", str(ADAPTERS / "adapter.py"), "uvloop"],
}
VARIABLES = {
    "ca": ["ADAPTER_CA", "NODE_EXTRA_CA_CERTS"],
    "certificate": ["ADAPTER_CERTIFICATE"],  # PEM with the key; for Java, PKCS #12
    "cluster": ["ADAPTER_CLUSTER"],
    "max_connections": ["ADAPTER_MAX_CONNECTIONS"],
    "token": ["WEIR_TOKEN"],
    "token_file": ["ADAPTER_TOKEN_FILE"],
}
CHOSEN = os.environ.get("WEIR_TEST_PACKAGE")
PACKAGES = [CHOSEN] if CHOSEN else ["python", "asyncio", "javascript"]
# The unit of the timeouts that a test waits for. A virtual machine's first request is slow,
# and the part `languages` runs beside compilers.
MOMENT = 3 if CHOSEN in COMPILED else SLOWNESS


class Client:
    """A running adapter."""

    wait_seconds = 45  # for each line

    def __init__(self, package, *nodes, timeout=30 * SLOWNESS, base="http://127.0.0.1", **options):
        """See VARIABLES. A token function reads token_file, and obeys `fail` and `hang` there."""
        self.package = package
        env = {"ADAPTER_TIMEOUT": str(timeout)}
        for name, value in options.items():
            env |= dict.fromkeys(VARIABLES[name], str(value)) if value else {}
        command = [str(adapter(package))] if package in COMPILED else COMMANDS[package]
        urls = [f"{base}:{node.port}" for node in nodes]
        self.process = Process([*command, *urls], env=env, stdin=subprocess.PIPE)
        self.offset = 0  # of the next line in its output

    def send(self, do, **arguments):
        self.process.popen.stdin.write(json.dumps({"do": do, **arguments}).encode() + b"\n")
        return self

    def line(self):
        output, begin = self.process.stdout, self.offset
        self.offset = output.wait(
            lambda: output.data.find(b"\n", begin) + 1, "a line", self.wait_seconds
        )
        return json.loads(output.data[begin : self.offset])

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
    for package in [CHOSEN] if CHOSEN else COMMANDS:
        each = functools.partial(function, package=package)
        each.__name__ = f"{package}_{function.__name__}"
        (slow_test if package in ("asyncio", "uvloop") else test)(each)


def subscribe(node, name, *options):
    node.weir("subscriptions", "create", name, "-n", f"/{name}", *options)


def shown(node: Server, name: str) -> dict:
    return json.loads(node.weir("subscriptions", "show", name, "--output", "json").stdout)


def work(client: Client, subscription: str, **options: object) -> list[tuple[str, int]]:
    """Returns the text and the attempt of each job."""
    jobs = client.send("work", subscription=subscription, **options).items()
    return [(job["text"], job["attempt"]) for job in jobs]


def texts(node, namespace):
    return [event["data"] for event in node.events("-n", namespace)]


def numbers(count):
    return [str(number) for number in range(1, count + 1)]


def remove(node, id):
    node.weir("rm", "--yes", id, "--socket", os.path.join(node.data, "socket"))
