"""Three or five members of which one is sick, their clients, and backlogs on their lines.

test_backlog.py and tests/bench/sick_member share this.
"""

import contextlib
import itertools
import os
import threading
from collections.abc import Callable, Iterable, Iterator
from http.client import HTTPException

import steady_clients
from harness import wire
from harness.cluster import Cluster, Node
from harness.http_requests import Answer, ask, post
from harness.narrow_lines import NarrowLines
from harness.redis_cluster import leader_and_followers
from harness.weir_test import expect, wait_until
from steady_clients import PATIENCE, Client

MB = 1_000_000
EVENT_BYTES = 1000
SMALL_PRODUCE_BYTES = 64_000
IMPORTED = "/imported"
KEYED_PAUSE_SECONDS = 0.1


def produce_keyed(node: Node, namespace: str, key: str) -> Answer:
    """Makes one attempt. The key is also the event's data."""
    headers = {"Idempotency-Key": key}
    return ask(node, "POST", f"/events{namespace}", key, headers, None, PATIENCE)


def import_events(
    node: Node,
    size: int,
    produce_bytes: int = SMALL_PRODUCE_BYTES,
    replicas: int = 1,
    before_produce: Callable[[int], None] = lambda size: None,
) -> None:
    """Stores `size` bytes of plain events that do not compress."""
    count = produce_bytes // EVENT_BYTES
    empty = wire.event(IMPORTED, bytes(EVENT_BYTES))
    head = empty[:-EVENT_BYTES]
    with wire.Connection(node) as connection:
        for _ in range(0, size, produce_bytes):
            data = os.urandom(count * EVENT_BYTES)  # each call lets all other threads take a turn
            starts = range(0, len(data), EVENT_BYTES)
            events = b"".join(head + data[start : start + EVENT_BYTES] for start in starts)
            before_produce(produce_bytes)
            reply = connection.ask(wire.PRODUCE, None, count, events, replicas, seconds=PATIENCE)
            expect(reply[0] == wire.R_PRODUCED, "the import has failed", reply)


# --- Clients of the healthy members ---------------------------------------------------------------


class Plain(Client):
    """Keeps no connection, so it can begin right after its node's start."""

    kind = "plain"

    def step(self, value: str) -> None:
        def is_stored() -> bool:
            answer = post(self.node, f"/events{self.namespace}", value, status=None)
            expect(answer.status in (201, 503), "a plain produce has failed", answer)
            return bool(answer.status == 201)

        wait_until(is_stored, "a plain produce is stored", PATIENCE)


class Numbered(steady_clients.Numbered):
    def step(self, value: str) -> None:
        number = self.send(self.node, value)["number"]
        expect(number == len(self.acknowledged) + 1, "a wrong number", value, number)


class Tail(steady_clients.Tail):
    """Gets plain events from the other healthy member."""

    def step(self, value: str) -> None:
        post(self.peer, f"/events{self.namespace}", value)
        self.process.stdout.wait_count(len(self.acknowledged) + 1, PATIENCE)


class VersionRead(Client):
    """Reads the newest version of the namespace that the other healthy member numbers."""

    kind = "version"

    def step(self, value: str) -> None:
        def is_answered() -> bool:
            target = f"/namespaces?namespace=/numbered{self.peer.number}&linearizable"
            answer = ask(self.node, "GET", target, status=None, seconds=PATIENCE)
            expect(answer.status in (200, 503), "a version read has failed", answer)
            return bool(answer.status == 200)

        wait_until(is_answered, "a version read is answered", PATIENCE)

    def check(self) -> None:
        """It stores nothing."""


class Timer(Client):
    """Sets a short timer, and waits for its event."""

    kind = "timer"

    def open(self) -> None:
        self.tail = self.node.weir_start("consume", "-n", self.namespace, "--tail", "-o", "raw")

    def step(self, value: str) -> None:
        def is_set() -> bool:
            answer = produce_keyed(self.node, f"{self.namespace}?delay=20ms", value)
            expect(answer.status in (201, 503, 520), "a timer was refused", answer)
            return bool(answer.status == 201)

        wait_until(is_set, "a timer is set", PATIENCE)
        self.tail.stdout.wait_count(len(self.acknowledged) + 1, PATIENCE)


class Worker(steady_clients.Worker):
    """The other healthy member coordinates its subscription."""

    def open(self) -> None:
        self.coordinator = self.peer
        super().open()


class WorkerOfSick(steady_clients.Worker):
    """The sick member coordinates its subscription at first."""

    kind = "worker_of_sick"


KINDS = (steady_clients.Plain, Tail, Numbered, VersionRead, Timer, Worker)
KINDS_AFTER_RESTART = (Plain, *KINDS[1:])


# --- The client of the sick member ----------------------------------------------------------------


class KeyedWriter:
    """Makes keyed produces in a thread, each with a new key and one attempt."""

    namespace = "/keyed"

    def __init__(self, node: Node) -> None:
        self.node = node
        self.statuses: dict[str, int | None] = {}  # by key; None if the node has not answered
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self) -> None:
        for key in map(str, itertools.count()):
            try:
                self.statuses[key] = produce_keyed(self.node, self.namespace, key).status
            except (OSError, HTTPException):
                self.statuses[key] = None
            if self.stopping.wait(KEYED_PAUSE_SECONDS):
                return

    def keys_with(self, status: int) -> set[str]:
        return {key for key, got in list(self.statuses.items()) if got == status}


# --- The cluster ----------------------------------------------------------------------------------


class Members:
    """A cluster on NarrowLines, with a sick member and a healthy majority."""

    def __init__(self, cluster: Cluster, sick: Node, healthy: list[Node]) -> None:
        self.cluster, self.sick, self.healthy = cluster, sick, healthy
        self.lines: NarrowLines = cluster.proxy

    @contextlib.contextmanager
    def clients(
        self, kinds: Iterable[type[Client]] = KINDS, nodes: list[Node] | None = None
    ) -> Iterator[list[Client]]:
        """Runs a client of each kind at each healthy member, or at these. Each has made a step."""
        nodes = nodes or self.healthy
        places = list(zip(nodes, nodes[1:] + nodes[:1], strict=True))
        with running([kind(*place, self.sick) for kind in kinds for place in places]) as clients:
            wait_until(lambda: have_made(clients, [1] * len(clients)), "first steps", PATIENCE)
            yield clients

    @contextlib.contextmanager
    def keyed_writer(self, node: Node | None = None) -> Iterator[KeyedWriter]:
        """Writes at the sick member, or at this one."""
        writer = KeyedWriter(node or self.sick)
        writer.thread.start()
        try:
            yield writer
        finally:
            writer.stopping.set()


class Trio(Members):
    """If the sick member follows, the first healthy member leads."""

    def __init__(self, cluster: Cluster, role: str) -> None:
        nodes = leader_and_followers(cluster)
        super().__init__(cluster, nodes.pop({"leader": 0, "follower": 2}[role]), nodes)

    def limit_sick_lines(self, mbit: float, second_mbit: float | None = None) -> None:
        for node, rate in zip(self.healthy, (mbit, second_mbit or mbit), strict=True):
            self.lines.limit(self.sick.number, node.number, rate)

    def set_sick_rules(self, **rule: float) -> None:
        for node in self.healthy:
            self.lines.rule(self.sick.number, node.number, **rule)
            self.lines.rule(node.number, self.sick.number, **rule)

    def sent_bytes(self) -> list[int]:
        """The bytes that the sick member has sent to each healthy member."""
        carried = self.lines.carried_bytes()
        return [carried[self.sick.number, node.number] for node in self.healthy]

    def fetched_bytes(self) -> list[int]:
        """The bytes that the sick member has got from each healthy member."""
        carried = self.lines.carried_bytes()
        return [carried[node.number, self.sick.number] for node in self.healthy]


class Sites(Members):
    """Five members: three healthy ones, and a far pair of the sick member and its neighbour.

    If the pair follows, the first healthy member leads. Otherwise the neighbour does.
    """

    def __init__(self, cluster: Cluster, role: str, mbit: float) -> None:
        nodes = leader_and_followers(cluster, voters=5)
        self.neighbour: Node = nodes.pop({"leader": 0, "follower": 4}[role])
        super().__init__(cluster, nodes.pop(), nodes)
        self.far = [self.neighbour, self.sick]
        for node in self.healthy:
            self.limit_far_lines(node, mbit)

    def limit_far_lines(self, node: Node, mbit: float) -> None:
        for far in self.far:
            self.lines.limit(far.number, node.number, mbit)

    def cut(self) -> list[tuple[int, int]]:
        """Parts the sites. Returns their lines from the far side, by healthy member."""
        near, far = ([node.number for node in site] for site in (self.healthy, self.far))
        self.lines.part(near, far)
        return [(sender, receiver) for receiver in near for sender in far]

    def write_effect(self) -> None:
        """Stores an event at the neighbour that has all of the sick member's events as causes."""
        post(self.sick, "/events/marker")
        ask(self.neighbour, "GET", "/events/marker?follow&limit=1", seconds=PATIENCE)
        post(self.neighbour, "/events/effect")

    def has_effect(self, node: Node) -> bool:
        """Whether the node has stored that event, which it cannot show during the backlog."""
        return bool(ask(node, "GET", "/namespaces?namespace=/effect").body.strip())

    def wait_for_effect(self, node: Node) -> None:
        wait_until(lambda: self.has_effect(node), f"node {node.number} has the effect", PATIENCE)


@contextlib.contextmanager
def running(clients: list[Client]) -> Iterator[list[Client]]:
    """Starts the clients, and tells them to stop at the end."""
    try:
        for client in clients:
            client.thread.start()
        yield clients
    finally:
        for client in clients:
            client.stopping.set()


def have_made(clients: list[Client], steps: list[int]) -> bool:
    for client in clients:
        client.expect_no_failure()
    return all(len(client.step_ends) >= goal for client, goal in zip(clients, steps, strict=True))
