"""A fault proxy whose lines have a rate, and hold about as few bytes as real lines do.

FaultProxy takes megabytes from a sender at once, so each message waits for seconds after a backlog,
however little the sender queues. Here a line holds about 100 kB, and the sender keeps the rest.
"""

import collections
import contextlib
import itertools
import socket
import time
from collections.abc import Iterator

from harness.fault_proxy import FaultProxy, Flow, Pair

RECEIVE_BUFFER_BYTES = 32 * 1024  # the kernel doubles it
SEGMENT_BYTES = 1448  # as on Ethernet. The kernel sizes the sender's buffer by it

Line = tuple[int, int]  # the sending and the receiving node


def line_of(pair: Pair, flow: Flow) -> Line:
    return (pair.dialler, pair.node) if flow.source is pair.client else (pair.node, pair.dialler)


class NarrowLines(FaultProxy):
    """Each direction between two nodes is a line of its own, which their connections share."""

    piece_bytes = 16 * 1024
    waiting_bytes_max = 32 * 1024

    def __init__(self) -> None:
        self.bytes_per_second: dict[Line, float] = {}
        self.free_at: dict[Line, float] = collections.defaultdict(float)
        self.shared: dict[Line, Line] = {}  # the line whose time it uses
        self.carried: dict[Line, int] = collections.Counter()
        self.seconds_left: dict[Line, float] = {}  # of the lines that are rationed
        super().__init__()

    def limit(self, one: int, other: int, mbit: float) -> None:
        """Sets the rate of both directions, in Mbit/s."""
        with self.lock:
            for line in ((one, other), (other, one)):
                self.bytes_per_second[line] = mbit * 1e6 / 8

    def share(self, site: list[int], other_site: list[int]) -> None:
        """Lets all lines between the sites take turns, as if they were one line."""
        with self.lock:
            for senders, receivers in ((site, other_site), (other_site, site)):
                for line in itertools.product(senders, receivers):
                    self.shared[line] = (senders[0], receivers[0])

    def rejoin_pair(self, one: int, other: int) -> None:
        """Undoes part() for these two nodes."""
        with self.lock:
            self.parted.discard(frozenset((one, other)))

    def lift_limits(self) -> None:
        with self.lock:
            self.bytes_per_second.clear()

    @contextlib.contextmanager
    def rationed(self, seconds: float = 0) -> Iterator[None]:
        """Within the block, each limited line carries only so many seconds' worth of bytes."""
        with self.lock:
            assert not self.seconds_left, "the lines are rationed already"
            self.seconds_left = dict.fromkeys(self.bytes_per_second, seconds)
        try:
            yield
        finally:
            with self.lock:
                self.seconds_left.clear()
            self._wake()

    def renew_ration(self, seconds: float) -> None:
        """The unused part of the last ration lapses, and an excess counts against the new one."""
        with self.lock:
            for line, left in self.seconds_left.items():
                self.seconds_left[line] = min(left, 0) + seconds
        self._wake()

    def carried_bytes(self) -> collections.Counter[Line]:
        """The bytes that each line has taken from its sender so far."""
        with self.lock:
            return collections.Counter(self.carried)

    def _new_socket(self) -> socket.socket:
        new = socket.socket()
        new.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        new.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        return new

    def _take(self, pair: Pair, flow: Flow, data: bytes) -> None:
        line = line_of(pair, flow)
        self.carried[line] += len(data)
        start = time.monotonic()
        if rate := self.bytes_per_second.get(line):
            if line in self.seconds_left:
                self.seconds_left[line] -= len(data) / rate
            line = self.shared.get(line, line)
            start = max(start, self.free_at[line])
            self.free_at[line] = start + len(data) / rate
        rule = self._rule_of(pair, flow)
        flow.waiting.append((start + (rule.delay if rule else 0), data))
        flow.size += len(data)

    def _has_room(self, pair: Pair, flow: Flow) -> bool:
        is_spent = self.seconds_left.get(line_of(pair, flow), 0) < 0
        return not is_spent and bool(super()._has_room(pair, flow))

    def _move_flow(self, pair: Pair, flow: Flow, now: float) -> float | None:
        was_full = flow.size >= self.waiting_bytes_max
        wait: float | None = super()._move_flow(pair, flow, now)
        # Only the next turn reads from the sender again.
        return 0 if was_full and flow.size < self.waiting_bytes_max else wait
