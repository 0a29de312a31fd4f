"""Runs examples/bank against three nodes that are killed, paused and partitioned, and audits it.

The run consists of rounds. During a round, faults hit the nodes and the bank, while a second
process audits the accounts. The bank's clients check the sum after each read of new events, and a
reader at each node checks it in whole reads over HTTP. After a round, everything is healed, the
bank must make progress, and every node must pass the audit.
"""

import os
import random
import re
import threading
import time
from collections.abc import Callable
from http.client import HTTPConnection, HTTPException

from harness.cluster import Cluster, Node
from harness.faults import Faults
from harness.weir_test import BUILD, Process, expect, expect_equal, processes, wait_until

BANK = os.path.join(BUILD, "examples", "bank")
ROUND_SECONDS = 20
CHECK_EVERY_SECONDS = 2
READ_EVERY_SECONDS = 0.05
FREEZE_SECONDS_MAX = 8
SUM = 800
TERM = "this node leads numbered events"

Log = Callable[[str], None]


class Bank:
    """The processes of the bank, and the receipts that they have printed."""

    def __init__(self, folder: str, ports: list[int]) -> None:
        self.folder = folder
        self.addresses = [f"127.0.0.1:{port}" for port in ports]
        self.runs: list[Process] = []

    def run(self, transfers: int) -> Process:
        self.runs.append(Process([BANK, "run", str(transfers), *self.addresses]))
        return self.runs[-1]

    def receipts_count(self) -> int:
        return sum(run.stdout.newlines for run in self.runs)

    def audit(self, *addresses: str, more_receipts: str = "") -> Process:
        """Starts an audit with the receipts so far. Only one audit may run at a time."""
        path = os.path.join(self.folder, "receipts")
        with open(path, "w", encoding="ascii") as receipts:
            receipts.writelines(line + "\n" for run in self.runs for line in run.stdout.lines())
            receipts.write(more_receipts)
        with open(path, encoding="ascii") as receipts:
            return Process([BANK, "audit", *(addresses or self.addresses)], stdin=receipts)


def succeed(process: Process) -> str:
    """Waits for the process, and returns its output."""
    status = process.wait(90)
    command = " ".join(process.arguments[1:])
    expect(status == 0, f"bank {command} exits with {status}: {process.stderr.text()}")
    return process.stdout.text()


def read_sum(port: int) -> int | None:
    """Adds up an ordinary read of all accounts. Returns None if the node gives no whole answer."""
    connection = HTTPConnection("127.0.0.1", port, timeout=2 * FREEZE_SECONDS_MAX)
    try:
        connection.request("GET", "/events?namespace=/accounts/**")
        body = connection.getresponse().read()
    except (OSError, HTTPException):
        return None
    finally:
        connection.close()
    if b'"mark":"end"' not in body:
        return None
    return sum(map(int, re.findall(rb'"data":"([-+]\d+)"', body)))


class Reader(threading.Thread):
    """Reads the accounts at one node again and again, whatever happens to that node."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self.port = port
        self.sums: list[int] = []
        self.stopping = threading.Event()
        wait_until(lambda: read_sum(port), "the opened accounts")
        self.start()

    def run(self) -> None:
        while not self.stopping.wait(READ_EVERY_SECONDS):
            if (found := read_sum(self.port)) is not None:
                self.sums.append(found)

    def check(self) -> None:
        expect_equal(set(self.sums), {SUM}, f"the sums that were read at port {self.port}")


def is_frozen(node: Node) -> bool:
    with open(f"/proc/{node.process.pid}/stat", encoding="ascii") as stat:
        return stat.read().rpartition(")")[2].split()[0] == "T"


class BankFaults(Faults):
    """The usual faults, of which many hit the leader, and kill -9 of the bank's clients."""

    def __init__(self, cluster: Cluster, bank: Bank, seed: int, log: Log) -> None:
        super().__init__(cluster, random.Random(seed), log, FREEZE_SECONDS_MAX)
        self.bank = bank
        self.clients = bank.run(2**63)
        self.kinds += [(self.isolate, 4), (self.kill_clients, 3)]
        self.aimed = 0

    def leader(self) -> Node | None:
        for node in self.cluster.running():
            if not is_frozen(node) and node.cluster_status()["leader"] == node.number:
                return node
        return None

    def some_node(self) -> Node:
        node, is_aimed = super().some_node(), self.chance.random() < 0.5
        leader = self.leader() if is_aimed else None
        self.aimed += leader is not None
        return leader or node

    def isolate(self) -> None:
        """No link of a node closes, but no byte passes. Its clients still reach it."""
        node, seconds = self.some_node().number, self.while_short() + 1
        for other in self.cluster.nodes.keys() - {node}:
            self.rule(node, other, seconds, {"stopped": False}, stopped=True)
            self.rule(other, node, seconds, {"stopped": False}, stopped=True)

    def check_clients(self) -> None:
        said = self.clients.stderr.text()
        expect(self.clients.is_running() and not said, f"the bank's clients have failed: {said}")

    def kill_clients(self) -> None:
        self.check_clients()
        self.log("kill -9 of the bank")
        self.clients.kill()
        self.clients = self.bank.run(2**63)


class BankRun:
    """One run on a cluster that is ready."""

    def __init__(self, cluster: Cluster, seed: int, say: Log) -> None:
        self.cluster, self.say = cluster, say
        self.bank = Bank(cluster.folder, [node.port for node in cluster.nodes.values()])
        succeed(self.bank.run(0))
        self.faults = BankFaults(cluster, self.bank, seed, self.log)
        self.readers = [Reader(node.port) for node in cluster.nodes.values()]
        self.checker = self.bank.audit()
        self.checks = 0
        self.check_at = 0.0

    def log(self, text: str) -> None:
        with open(os.path.join(self.cluster.folder, "faults"), "a", encoding="utf-8") as log:
            log.write(f"{time.time():.3f} {text}\n")

    def tend(self) -> None:
        self.faults.check_clients()
        self.faults.tend()
        if not self.checker.is_running() and time.monotonic() >= self.check_at:
            succeed(self.checker)
            self.checks += 1
            self.checker = self.bank.audit()
            self.check_at = time.monotonic() + CHECK_EVERY_SECONDS

    def settle(self) -> str:
        """Heals the cluster, and returns the result of the audit at every node."""
        self.log("heal")
        self.faults.heal()
        for process in processes:
            status = process.popen.poll()
            expect(status in (None, 0, -9), f"{process.arguments} exits with {status}")
        self.cluster.wait_ready()
        goal = self.bank.receipts_count() + 100
        wait_until(lambda: self.bank.receipts_count() >= goal, "transfers after the faults", 30)
        self.faults.check_clients()
        self.faults.clients.kill()
        succeed(self.checker)

        def finish() -> list[str] | None:
            """A transfer of the killed clients may still be on its way."""
            results = [succeed(self.bank.audit(address)) for address in self.bank.addresses]
            return results if len(set(results)) == 1 else None

        results = wait_until(finish, "the same result at every node", 30)
        for reader in self.readers:
            reader.check()
        self.cluster.wait_equal()
        return results[0].strip()

    def run(self, seconds: int) -> None:
        for first in range(0, seconds, ROUND_SECONDS):
            if first > 0:
                self.faults.clients = self.bank.run(2**63)
            length = min(ROUND_SECONDS, seconds - first)
            end, before = time.monotonic() + length, self.bank.receipts_count()
            wait_until(lambda: self.tend() or time.monotonic() >= end, "a round", length + 60)
            during = self.bank.receipts_count() - before
            self.say(f"{first + length} s: {during} receipts under faults; {self.settle()}")
        terms = sum(process.stderr.text().count(TERM) for process in processes)
        self.say(f"faults: {self.faults.counts}; aimed at the leader: {self.faults.aimed}")
        self.say(f"leaders' terms: {terms}; audits under faults: {self.checks}")
        self.say(f"whole reads at each node: {[len(reader.sums) for reader in self.readers]}")


def run_bank(folder: str, seed: int, seconds: int, say: Log) -> None:
    """Raises Failure at the first violation."""
    with Cluster(folder, 3) as cluster:
        run = BankRun(cluster, seed, say)
        try:
            run.run(seconds)
        finally:
            for reader in run.readers:
                reader.stopping.set()
