"""A producer and checks for the tests that upgrade a cluster under load."""

import contextlib
import re
import subprocess
import threading
from collections import Counter
from collections.abc import Iterable

from harness.weir_test import SLOWNESS, Failure, Process, Server, expect, expect_equal

PATIENCE = 90


def hosts_of(nodes: Iterable[Server]) -> str:
    return ",".join(f"127.0.0.1:{node.port}" for node in nodes)


def expect_same(actual: Iterable, wanted: Iterable, what: str) -> None:
    """In any order, but equally often."""
    actual, wanted = Counter(actual), Counter(wanted)
    missing, extra = list(wanted - actual), list(actual - wanted)
    expect(actual == wanted, f"{what} differ", {"missing": missing[:9]}, {"extra": extra[:9]})


class Producer:
    """Sends the lines 1, 2, ... until `finish`."""

    def __init__(
        self, weir: str, hosts: str, namespace: str, *options: str, pace: int = 50
    ) -> None:
        """`pace` limits the lines per second, so that the followers keep up on a busy machine."""
        self.namespace, self.is_numbered, self.sent = namespace, "--expect" in options, 0
        self.pace = pace
        command = (weir, "-H", hosts, "produce", "-n", namespace, "--lines", "-", *options)
        self.process = Process(command, stdin=subprocess.PIPE)
        self.finishing = threading.Event()
        self.thread = threading.Thread(target=self._send, daemon=True)
        self.thread.start()

    def _send(self) -> None:
        with contextlib.suppress(BrokenPipeError, Failure):  # the test notices the lack of progress
            while not self.finishing.wait(SLOWNESS / self.pace):
                self.sent += 1
                self.process.popen.stdin.write(b"%d\n" % self.sent)
                self.process.stdout.wait_count(self.sent - 10, PATIENCE)

    def wait_for_progress(self) -> None:
        self.process.stdout.wait_count(self.sent + 20, PATIENCE)

    def finish(self) -> None:
        self.finishing.set()
        self.thread.join()
        self.process.popen.stdin.close()
        status = self.process.wait(PATIENCE)
        expect(status == 0, f"the producer of {self.namespace} exited with {status}")

    def check(self, node: Server) -> None:
        """Each acknowledged id has its line, and no more are doubled than the command says."""
        events = node.events("-n", self.namespace)
        stored = {event["id"]: int(event["data"]) for event in events}
        lines = list(range(1, self.sent + 1))
        found = [stored.get(line.split()[0]) for line in self.process.stdout.lines()]
        expect_equal(found, lines, f"acknowledged lines of {self.namespace}")
        said = re.findall(r"(\d+) events? \w+ sent again, and may be", self.process.stderr.text())
        doubled = len(events) - self.sent
        expect(doubled <= sum(map(int, said)), f"{doubled} lines of {self.namespace} are doubled")
        print(f"# {self.namespace}: {self.sent} lines, {doubled} doubled")
        if self.is_numbered:
            expect_equal([event["number"] for event in events], lines, "numbers")
            expect_equal(list(stored.values()), lines, "order of the numbered lines")


def check_copies(source: Server, target: Server, pattern: str) -> None:
    originals, copies = source.events("-n", pattern), target.events("-n", pattern)
    expect_same(
        ((copy["attributes"]["original-id"], copy["namespace"], copy["data"]) for copy in copies),
        ((event["id"], event["namespace"], event["data"]) for event in originals),
        f"the copies of {pattern}",
    )
