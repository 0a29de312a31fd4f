"""A load balancer for HTTP, which loses, delays or refuses the produces that a test chooses."""

import contextlib
import itertools
import json
import re
import socket
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass

from harness.http_front import HttpFront, Seen, read_answer
from harness.weir_test import Server


@dataclass(frozen=True)
class Fate:
    """What happens to one attempt at a produce."""

    reaches_node: bool = True
    answer: bytes | None = None  # replaces the node's answer
    cut_after: int | None = None  # bytes of the answer, after which the connection is closed
    stalls: bool = False  # after the cut, the connection stays open and silent
    spares_refusals: bool = False  # the node's refusals pass whole


def _canned(status: int, kind: str, body: str) -> bytes:
    head = f"HTTP/1.1 {status} No\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\n\r\n"
    return (head + body).encode()


def refusal(status: int, kind: str) -> Fate:
    """A problem in the form of a node's."""
    problem = {"type": f"urn:weir:{kind}", "title": "No", "status": status, "detail": kind}
    return Fate(False, _canned(status, "application/problem+json", json.dumps(problem)))


PASS = Fate()
LOST_REQUEST = Fate(reaches_node=False, cut_after=0)
LOST_ANSWER = Fate(cut_after=0)
LOST_SUCCESS = Fate(cut_after=0, spares_refusals=True)
WITHHELD_ANSWER = Fate(cut_after=0, stalls=True)
BAD_GATEWAY = Fate(answer=_canned(502, "text/html", "<p>No</p>"))
THROTTLED = Fate(False, _canned(429, "text/html", "<p>No</p>"))


@dataclass
class Attempt:
    """A request that produces. `status` is that of the node's answer, or 0."""

    request: Seen
    whole: bytes
    status: int = 0

    @property
    def body(self) -> bytes:
        return self.whole.partition(b"\r\n\r\n")[2]

    @property
    def query(self) -> dict[str, str]:
        query = urllib.parse.urlsplit(self.request.target).query
        return dict(urllib.parse.parse_qsl(query, keep_blank_values=True))

    @property
    def tag(self) -> tuple[str, int, int]:
        """Its lane, the number of the first attempt, and its own number."""
        lane, first, number = self.request.headers["weir-tag"].split(".")
        return lane, int(first), int(number)

    @property
    def expected_node(self) -> str | None:
        return self.request.headers.get("if-weir-node")

    @property
    def is_repeat(self) -> bool:
        return "repeat" in self.query

    @property
    def age_ms(self) -> int:
        return int(self.query["repeat"].split(".")[0])

    @property
    def earlier_nodes(self) -> list[str]:
        return self.query["repeat"].split(".")[1:]

    def deliver(self, node: Server) -> int:
        """Sends it late, and returns the status."""
        with node.connect() as server:
            server.sendall(self.whole)
            return int(read_answer(server).split()[1])


class Balancer(HttpFront):
    """Each request goes to the next of `nodes`. With one node, it is only an unreliable line."""

    def __init__(self, *nodes: Server) -> None:
        self.nodes = list(nodes)
        self.attempts: list[Attempt] = []
        self.fate: Callable[[Attempt], Fate] = lambda _: PASS  # it may block
        self.node_for: Callable[[Seen], Server] = self._next_node
        self.hides_node = False  # removes Weir-Node, which the last release does not send
        self._turns = itertools.count()
        super().__init__(nodes[0])

    def plan(self, *fates: Fate, then: Fate = PASS) -> None:
        """Sets the fates of the next attempts, and forgets the earlier attempts."""
        self.attempts = []
        planned = iter(fates)
        self.fate = lambda _: next(planned, then)

    def _next_node(self, _: Seen) -> Server:
        return self.nodes[next(self._turns) % len(self.nodes)]

    def _serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, client.makefile("rb") as reader:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                request, whole = self._read_request(reader)
                self.requests.append(request)
                if request.is_produce:
                    self._produce(client, Attempt(request, whole))
                    continue
                with self.node_for(request).connect(timeout=60) as server:
                    server.sendall(whole)
                    if self.hides_node:
                        client.sendall(self._shown(read_answer(server)))
                    else:
                        self._relay_answer(client, server)

    def _produce(self, client: socket.socket, attempt: Attempt) -> None:
        self.attempts.append(attempt)
        fate, answer = self.fate(attempt), b""
        if fate.reaches_node:
            with self.node_for(attempt.request).connect(timeout=60) as server:
                server.sendall(attempt.whole)
                answer = self._shown(read_answer(server))
            attempt.status = int(answer.split()[1])
            if fate.spares_refusals and attempt.status >= 400:
                fate = PASS
        self._closed.wait(self.latency)
        client.sendall((fate.answer or answer)[: fate.cut_after])
        if fate.stalls:
            client.recv(1)
        if fate.cut_after is not None:
            raise ConnectionError

    def _shown(self, answer: bytes) -> bytes:
        return re.sub(rb"(?i)\r\nweir-node:[^\r]*", b"", answer) if self.hides_node else answer
