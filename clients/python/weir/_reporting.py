"""Puts a processor into `weir followers`, with a bookmark that follows its stored position.

The processor never reads the bookmark, and no failure here reaches it. All copies of a processor
share one bookmark. It moves only while it has a lag, because each move is an event in the log.
"""

import contextlib
import json
import re
import threading
import time
from collections.abc import AsyncIterator, Callable

from ._cluster import Cluster, log
from ._errors import Conflict, Denied, NotFound, WeirError
from ._http import Request

TICK_SECONDS = 0.5
FIRST_REPORT_SECONDS = 1.0  # so that failing at each start never looks well
INTERVAL_SECONDS = 15.0  # until a node names one
TIMEOUT_SECONDS = 20.0
LAST_REPORT_SECONDS = 2.0
POLL_SECONDS = 0.01
LABEL_LENGTH_MAX = 64
REASON_LENGTH_MAX = 480


def _hash(text: str) -> str:
    """FNV-1a. The JavaScript package must arrive at the same name."""
    value = 0x811C9DC5
    for byte in text.encode(errors="surrogateescape"):
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return f"{value:08x}"


class Reporter:
    """The reports of one call of `process`."""

    def __init__(
        self, cluster: Cluster, position: str, patterns: list[str], cursor: Callable[[], str]
    ) -> None:
        """`cursor` returns the cursor of the stored position."""
        label = "-".join(re.findall(r"\w+", position, re.ASCII))[-LABEL_LENGTH_MAX:]
        self._name = f"process.{label}.{_hash(position)}"
        key = f"attribute:processor-{_hash(position)}"
        self._definition: dict[str, object] = {"namespace": patterns, "group-key": key}
        self._cluster = Cluster(cluster.runtime, cluster.nodes, cluster.identity, TIMEOUT_SECONDS)
        self._cursor = cursor
        self._checked: str | None = None  # the last cursor that the bookmark was compared with
        self._interval = INTERVAL_SECONDS
        self._due = 0.0
        self._is_denied = False
        self._sending = threading.Lock()
        self._blamed: tuple[Exception, str] | None = None

    def blame(self, error: Exception, event_id: str) -> None:
        """Notes that the handler has raised this error."""
        self._blamed = error, event_id

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Reports in the background, and at the end the error of the block."""
        self._due = time.monotonic() + FIRST_REPORT_SECONDS
        stop = self._cluster.runtime.repeat(TICK_SECONDS, self._tick)
        try:
            try:
                yield
            finally:
                stop()
        except Exception as error:
            await self._send_last(self._describe(error)[:REASON_LENGTH_MAX])
            raise

    def _describe(self, error: Exception) -> str:
        """Leaves out the messages of the application, which may contain secrets."""
        kind = type(error).__name__
        if self._blamed and self._blamed[0] is error:
            return f"the handler has failed with {kind} at the event {self._blamed[1]}"
        return f"{kind}: {error.detail if isinstance(error, WeirError) else 'see its log'}"

    async def _tick(self) -> None:
        if time.monotonic() >= self._due and self._sending.acquire(blocking=False):
            try:
                await self._send(None)
                self._due = time.monotonic() + self._interval
            finally:
                self._sending.release()

    async def _send_last(self, reason: str) -> None:
        """Waits for a report that is under way, which would otherwise replace the reason."""
        deadline = time.monotonic() + LAST_REPORT_SECONDS
        while not self._sending.acquire(blocking=False) and time.monotonic() < deadline:
            await self._cluster.runtime.sleep(POLL_SECONDS)
        self._cluster.timeout = LAST_REPORT_SECONDS
        await self._send(reason)

    async def _send(self, reason: str | None) -> None:
        if self._is_denied:
            return
        try:
            exists = await self._report(reason)
            if await (self._move() if exists else self._create()):
                await self._report(reason)  # a move discards the stored report
        except WeirError as error:
            self._is_denied = isinstance(error, Denied)
            log.debug("cannot report for the bookmark %s: %s", self._name, error)

    async def _report(self, reason: str | None) -> bool:
        """Returns False if the bookmark does not exist."""
        body = json.dumps({"reason": reason, "ended": reason is not None}).encode()
        request = Request("POST", f"/followers/{self._name}/report", body=body)
        try:
            self._interval = (await self._cluster.call(request))["report_every_ms"] / 1000
        except NotFound:
            return False
        return True

    async def _create(self) -> bool:
        query = self._definition | {"from": self._cursor()}
        await self._cluster.call(Request("PUT", f"/subscriptions/{self._name}", query))
        return True

    async def _move(self) -> bool:
        cursor, path = self._cursor(), f"/subscriptions/{self._name}"
        if cursor == self._checked:
            return False
        query: dict[str, object] = {**self._definition, "from": cursor}
        try:
            row = await self._cluster.call(Request("PUT", path, query))
        except Conflict:  # a run that never stored a position may have had other patterns
            row = await self._cluster.call(Request("GET", path))
            if row["group_key"] != query["group-key"]:
                raise
            await self._cluster.call(Request("DELETE", path))
            return await self._create()
        has_lag: bool = row["lag_events"] != 0
        if has_lag:
            await self._cluster.call(Request("POST", f"{path}/reset", {"from": cursor}))
        self._checked = cursor
        return has_lag
