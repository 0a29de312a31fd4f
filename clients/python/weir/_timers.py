"""Lists waiting timers."""

from collections import deque
from urllib.parse import quote

from ._cluster import Cluster
from ._events import Timer
from ._http import Request

PAGE_TIMERS = 1000


def timer_path(id: str) -> str:
    return "/timers/" + quote(id, safe="")


class TimerPages:
    """The timers of a list. A page may be empty although more pages follow."""

    def __init__(
        self, cluster: Cluster, pattern: str | None, wait_for: str | None, linearizable: bool
    ) -> None:
        self._cluster = cluster
        self._query = {
            "namespace": pattern,
            "wait-for": wait_for,
            "linearizable": linearizable,
            "limit": PAGE_TIMERS,
        }
        self._timers: deque[Timer] = deque()
        self._has_more = True

    async def next(self) -> Timer | None:
        while not self._timers and self._has_more:
            page = await self._cluster.call(Request("GET", "/timers", self._query))
            self._timers.extend(map(Timer, page["timers"]))
            self._query["from"] = page["next"]
            self._has_more = page["next"] is not None
        return self._timers.popleft() if self._timers else None

    async def close(self) -> None:
        pass
