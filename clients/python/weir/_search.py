"""A reader's search for a better node, which runs beside its reading."""

import contextlib
import functools
import time

from ._cluster import Cluster
from ._http import Exchange, Node, Request
from ._runtime import Task

PROBE_SECONDS_MIN = 2.0
PAUSE_SECONDS = 5.0
POLL_SECONDS = 1.0


class Search:
    """Each address has its own probe, so a silent one delays neither the reader nor the others.

    The better node must know the subscription whose path is `needed`.
    """

    def __init__(self, cluster: Cluster, needed: str | None = None) -> None:
        self._cluster = cluster
        self._needed = needed
        self._probes: dict[Node, Task] = {}
        self._found: list[Node] = []
        self._next_round = 0.0

    def change_node(self, reach: int | None) -> bool:
        """Changes to a node that was found to reach more members, or else searches on.

        `reach` is from the node's last answer, and None unless it is cut off. This never waits.
        """
        cluster = self._cluster
        if reach is None or len(cluster.nodes) == 1:
            self.stop()
        elif self._found:
            cluster.change_to(self._found[0])
            self.stop()
            return True
        elif time.monotonic() >= self._next_round:
            self._next_round = time.monotonic() + PAUSE_SECONDS
            for node in cluster.nodes:
                if node not in self._probes or self._probes[node].done():
                    probe = functools.partial(self._probe, node, reach, self._found)
                    self._probes[node] = cluster.runtime.start(probe)
        return False

    def limit_wait(self, seconds: float) -> float:
        """Shortens a worker's poll during a search, because it changes nodes only between polls."""
        return min(seconds, POLL_SECONDS) if self._probes else seconds

    def stop(self) -> None:
        probes, self._probes, self._found, self._next_round = self._probes, {}, [], 0.0
        for probe in probes.values():
            probe.cancel()

    async def _probe(self, node: Node, reach: int, found: list[Node]) -> None:
        ready = Request("GET", "/readyz", {"read": True, "reach": reach + 1})
        with contextlib.suppress(OSError):
            if await self._accepts(node, ready) and (
                self._needed is None or await self._accepts(node, Request("GET", self._needed))
            ):
                found.append(node)

    async def _accepts(self, node: Node, request: Request) -> bool:
        """The connection is never shared, because `stop` may end it at any time."""
        seconds = max(PROBE_SECONDS_MIN, self._cluster.silence_limit)
        exchange = Exchange(node, await node.connect(seconds), seconds)
        with contextlib.closing(exchange):
            await exchange.start(self._cluster.identity.named(request))
        return exchange.status == 200
